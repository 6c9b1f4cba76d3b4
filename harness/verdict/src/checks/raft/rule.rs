//! The rules of Raft that messages can break, and what each needs in order to be judged.

use crate::RaftRule::{self, *};
use faults::message::calls::RaftField::{self, *};

impl RaftRule {
    pub(super) const ALL: [Self; 11] = [
        DoubleVote,
        UnelectedLeader,
        TermWentBack,
        VoteForOutdatedLog,
        ForgottenEntries,
        KeptTail,
        MisplacedEntry,
        LogMismatch,
        CommitWithoutMajority,
        CommitOfOldTerm,
        CommittedEntryLost,
    ];

    /// Returns the rule as a sentence, with its place in the paper.
    pub fn promise(self) -> &'static str {
        match self {
            DoubleVote => "A node votes for at most one candidate in a term (Raft, §5.2).",
            UnelectedLeader => "A term has at most one leader, elected by a majority (Raft, §5.2).",
            TermWentBack => "A node never returns to an earlier term (Raft, §5.1).",
            VoteForOutdatedLog => {
                "A node votes only for a log that is at least as up-to-date as its own (Raft, §5.4.1)."
            }
            ForgottenEntries => {
                "A node keeps the entries that it has acknowledged, unless a later leader replaces them (Raft, §5.3)."
            }
            KeptTail => "A node deletes a conflicting entry and all that follow it (Raft, §5.3).",
            MisplacedEntry => "The entries of an append follow its previous index (Raft, §5.3).",
            LogMismatch => {
                "An index and a term identify one entry, and a leader never changes its log (Raft, §5.3)."
            }
            CommitWithoutMajority => "A leader commits only what a majority has (Raft, §5.3).",
            CommitOfOldTerm => {
                "A leader commits entries of earlier terms only with one of its own (Raft, §5.4.2)."
            }
            CommittedEntryLost => "Every later leader has each committed entry (Raft, §5.4).",
        }
    }

    /// Returns what went wrong, in words that fit every run.
    pub(super) fn title(self) -> &'static str {
        match self {
            DoubleVote => "a node voted twice in one term",
            UnelectedLeader => "a node led a term that it had not won",
            TermWentBack => "a node returned to an earlier term",
            VoteForOutdatedLog => "a node voted for a candidate with an outdated log",
            ForgottenEntries => "a node lacked entries that it had acknowledged",
            KeptTail => "a node kept entries of an earlier term behind those of a later one",
            MisplacedEntry => "a leader sent entries that do not follow the previous index",
            LogMismatch => "two different entries had one place in the log",
            CommitWithoutMajority => "a leader committed entries that no majority had",
            CommitOfOldTerm => {
                "a leader committed an entry of an earlier term by counting replicas"
            }
            CommittedEntryLost => "a leader lacked a committed entry",
        }
    }

    /// Returns the methods and the fields that the rule reads, besides terms.
    pub(super) fn fields(self) -> &'static [RaftField] {
        match self {
            DoubleVote => &[RequestVote, VoteGranted],
            UnelectedLeader => &[RequestVote, AppendEntries, VoteGranted],
            TermWentBack => &[],
            VoteForOutdatedLog | ForgottenEntries | KeptTail => &[
                RequestVote,
                AppendEntries,
                VoteGranted,
                LastLogIndex,
                LastLogTerm,
                Entries,
                PrevLogIndex,
                PrevLogTerm,
                EntryTerm,
                Success,
            ],
            MisplacedEntry => &[AppendEntries, Entries, PrevLogIndex, Index],
            LogMismatch => &[AppendEntries, Entries, PrevLogIndex, PrevLogTerm, EntryTerm],
            CommitWithoutMajority => {
                &[RequestVote, AppendEntries, Entries, PrevLogIndex, LeaderCommit, Success]
            }
            CommitOfOldTerm => &[
                RequestVote,
                AppendEntries,
                Entries,
                PrevLogIndex,
                PrevLogTerm,
                EntryTerm,
                LeaderCommit,
                Success,
            ],
            // A vote may bring the entries that the candidate lacks.
            CommittedEntryLost => {
                &[RequestVote, AppendEntries, VoteGranted, LastLogIndex, PrevLogIndex, LeaderCommit]
            }
        }
    }

    /// Returns the field that is most likely misread if no message obeys the rule.
    pub(super) fn main_field(self) -> RaftField {
        match self {
            DoubleVote | UnelectedLeader => VoteGranted,
            TermWentBack => Term,
            VoteForOutdatedLog | ForgottenEntries | CommittedEntryLost => LastLogIndex,
            KeptTail => LastLogTerm,
            MisplacedEntry => Index,
            LogMismatch => PrevLogIndex,
            CommitWithoutMajority | CommitOfOldTerm => LeaderCommit,
        }
    }

    /// Returns whether the rule concludes something from a message that was *not* seen.
    pub(super) fn needs_every_message(self) -> bool {
        !matches!(
            self,
            DoubleVote | TermWentBack | MisplacedEntry | LogMismatch | CommittedEntryLost
        )
    }

    pub(super) fn counts_majority(self) -> bool {
        matches!(self, UnelectedLeader | CommitWithoutMajority | CommitOfOldTerm)
    }

    /// Returns whether a node must keep the rule even if other nodes have forgotten their state.
    pub(super) fn is_local(self) -> bool {
        matches!(self, DoubleVote | TermWentBack | MisplacedEntry)
    }

    /// Returns whether a correct implementation of this rule may look wrong once `other` is broken.
    pub(super) fn rests_on(self, other: Self) -> bool {
        match self {
            VoteForOutdatedLog => matches!(other, ForgottenEntries | KeptTail | MisplacedEntry),
            LogMismatch => !matches!(other, LogMismatch | CommitWithoutMajority | CommitOfOldTerm),
            CommitWithoutMajority | CommitOfOldTerm => other == MisplacedEntry,
            CommittedEntryLost => other != self,
            _ => false,
        }
    }
}
