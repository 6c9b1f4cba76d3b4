//! The names under which the fields of the paper are found. They are folded, and an earlier one is preferred.

use super::fields::Field;

/// How to find one field.
pub(super) struct Spelling {
    /// The key under `raft` that names the field.
    pub(super) key: &'static str,
    /// The names that can mean nothing else.
    pub(super) clear: &'static str,
    /// The names that are only a guess.
    pub(super) vague: &'static str,
    /// Whether a field has the right type.
    pub(super) fits: fn(&Field) -> bool,
}

const fn integer(key: &'static str, clear: &'static str, vague: &'static str) -> Spelling {
    Spelling { key, clear, vague, fits: Field::is_integer }
}

const fn flag(key: &'static str, clear: &'static str, vague: &'static str) -> Spelling {
    Spelling { key, clear, vague, fits: Field::is_flag }
}

pub(super) const TERM: Spelling =
    integer("term", "term currentterm curterm candidateterm leaderterm termnumber", "");
pub(super) const LAST_LOG_INDEX: Spelling =
    integer("lastLogIndex", "lastlogindex lastlogidx lastindex lastidx", "lastlogentry logindex");
pub(super) const LAST_LOG_TERM: Spelling =
    integer("lastLogTerm", "lastlogterm lastterm", "logterm");
pub(super) const PRE_VOTE: Spelling = flag("preVote", "prevote isprevote", "");
pub(super) const VOTE_GRANTED: Spelling = flag(
    "voteGranted",
    "votegranted isvotegranted granted isgranted grantvote",
    "vote voted success issuccess accepted result ok status",
);
pub(super) const PREV_LOG_INDEX: Spelling = integer(
    "prevLogIndex",
    "prevlogindex prevlogidx previouslogindex previndex previdx previousindex prevlogentry",
    "",
);
pub(super) const PREV_LOG_TERM: Spelling =
    integer("prevLogTerm", "prevlogterm previouslogterm prevterm previousterm", "");
pub(super) const ENTRIES: Spelling = Spelling {
    key: "entries",
    clear: "entries logentries logs",
    vague: "entry log",
    fits: Field::is_entry_list,
};
pub(super) const LEADER_COMMIT: Spelling = integer(
    "leaderCommit",
    "leadercommit leadercommitindex leadercommitidx commitindex commitidx committedindex commit",
    "committed",
);
pub(super) const SUCCESS: Spelling =
    flag("success", "success issuccess succeeded successful", "accepted result ok status ack");
/// This field only makes the rules more lenient, so no name is a guess. An index that says what is on the disk comes first.
pub(super) const MATCH_INDEX: Spelling = integer(
    "matchIndex",
    "durableindex durableidx persistedindex persistedidx syncedindex syncedidx flushedindex flushedidx \
     storedindex storedidx ackedindex ackedidx ackindex ackedlength ack durable persisted synced flushed stored acked \
     matchindex matchidx matchedindex matched lastreceived lastlogindex lastindex lastlog index",
    "",
);
pub(super) const ENTRY_TERM: Spelling = integer(
    "term",
    "term logterm entryterm currentterm curterm candidateterm leaderterm termnumber",
    "termreceived",
);
pub(super) const INDEX: Spelling = integer("index", "index idx logindex entryindex", "");

/// The fields of a command. All that an entry has are taken.
pub(super) const COMMAND: &str =
    "command commandbytes cmd data appdata payload op operation key value";
/// The field by which an append names its leader.
pub(super) const LEADER_ID: &str = "leaderid leader leadername leaderaddr leaderaddress";

/// Returns the place of a folded name in a list.
pub(super) fn rank(list: &str, name: &str) -> Option<usize> {
    list.split(' ').position(|listed| listed == name)
}
