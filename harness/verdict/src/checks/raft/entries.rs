//! The rules about the logs that leaders show in their appends (§5.3, §5.4).

use super::assumptions::Guess;
use super::commits::Commits;
use super::proof::{RaftMessage, entry};
use super::results::{RuleResults, Violation, forget_oldest};
use crate::RaftRule::{CommittedEntryLost, KeptTail, LogMismatch};
use faults::message::calls::{Position, RaftCall, RaftField, SentEntry};
use history::NodeId;
use std::collections::BTreeMap;

/// How many entries are remembered. An entry counts once for each leader that sends it.
const ENTRY_LIMIT: usize = 65_536;
/// With how many of the latest leaders an entry is compared.
const COMPARED_LEADERS: usize = 8;

/// The entries that leaders have shown, by their index and by the term and the name of the leader.
#[derive(Debug, Default)]
pub(super) struct ShownEntries(BTreeMap<(i64, i64, NodeId), ShownEntry>);

#[derive(Clone, Copy, Debug)]
struct ShownEntry {
    position: Position,
    /// `None` for the previous entry of an append, and for an entry that is sent without its command.
    command: Option<u32>,
    message: RaftMessage,
}

impl ShownEntries {
    /// Judges and remembers the entries that follow `previous` in an append.
    pub(super) fn on_append(
        &mut self,
        message: RaftMessage,
        previous: Position,
        entries: &[SentEntry],
        is_to_witness: bool,
        commits: &Commits,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, term, .. } = message.call;
        let mut shown = vec![ShownEntry { position: previous, command: None, message }];
        for (sent, offset) in entries.iter().zip(1..) {
            let position =
                Position { term: sent.term, index: previous.index.saturating_add(offset) };
            // The hash 0 means that the entry has no command. What a witness gets is not compared.
            let command = Some(sent.command).filter(|hash| *hash != 0 && !is_to_witness);
            shown.push(ShownEntry { position, command, message });
        }
        // The term 0 means that the entry does not state its term.
        shown.retain(|shown_entry| shown_entry.position.term > 0);

        if let Some([before, after]) =
            shown.windows(2).find(|pair| pair[1].position < pair[0].position)
            && results.judges(KeptTail, leader)
        {
            let before = entry(before.position);
            let after = entry(after.position);
            let headline =
                format!("{leader} had {after} behind {before}, while it led term {term}");
            let messages = vec![message];
            results.accuse(Violation {
                rule: KeptTail,
                node: leader,
                headline,
                messages,
                guesses: vec![],
            });
        }

        // Each pair is an entry that was shown before, and one of this append at the same index.
        let pairs = Vec::from_iter(shown.iter().flat_map(|new| self.at_index_of(new)));
        judge_matching(&pairs, leader, results);
        judge_completeness(&pairs, leader, commits, results);

        for new in shown {
            let known = self.0.entry((new.position.index, term, leader)).or_insert(new);
            // An entry that was first shown without its command gives way to a later sighting.
            if known.command.is_none() {
                *known = new;
            }
        }
        forget_oldest(&mut self.0, ENTRY_LIMIT);
    }

    /// Pairs the entries that were shown at the index of `new` with it.
    fn at_index_of(&self, new: &ShownEntry) -> impl Iterator<Item = (ShownEntry, ShownEntry)> {
        let index = new.position.index;
        let known =
            self.0.range((index, i64::MIN, NodeId(0))..=(index, i64::MAX, NodeId(u16::MAX)));
        known.rev().take(COMPARED_LEADERS).map(|(_, known)| (*known, *new))
    }
}

fn judge_matching(pairs: &[(ShownEntry, ShownEntry)], leader: NodeId, results: &mut RuleResults) {
    if pairs.is_empty() || !results.judges(LogMismatch, leader) {
        return;
    }

    // Other terms prove more than other bytes, so they are sought first.
    let has_changed = |(known, new): &&(ShownEntry, ShownEntry)| {
        let has_same_leader =
            (known.message.call.from, known.message.call.term) == (leader, new.message.call.term);
        known.position != new.position && has_same_leader
    };
    let has_other_command = |(known, new): &&(ShownEntry, ShownEntry)| {
        known.position == new.position
            && known.command.zip(new.command).is_some_and(|(a, b)| a != b)
    };
    let Some((known, new)) =
        pairs.iter().find(has_changed).or_else(|| pairs.iter().find(has_other_command))
    else {
        return;
    };

    let RaftCall { from: first, term, .. } = known.message.call;
    let earlier = entry(known.position);
    let (headline, guesses) = if known.position == new.position {
        (
            format!("{first} sent {earlier}, and {leader} sent it with another command"),
            vec![Guess::Encoding],
        )
    } else {
        (
            format!(
                "{leader} sent {earlier} and {}, while it led term {term}",
                entry(new.position)
            ),
            vec![],
        )
    };
    let messages = vec![known.message, new.message];
    results.accuse(Violation { rule: LogMismatch, node: leader, headline, messages, guesses });
}

/// Checks that this leader has not replaced an entry that an earlier leader has committed.
fn judge_completeness(
    pairs: &[(ShownEntry, ShownEntry)],
    leader: NodeId,
    commits: &Commits,
    results: &mut RuleResults,
) {
    for (known, new) in pairs.iter().filter(|(known, new)| known.position != new.position) {
        let RaftCall { from: committer, term: earlier_term, .. } = known.message.call;
        let term = new.message.call.term;
        if let Some((commit, announcement)) = commits.announced_by(earlier_term, committer)
            && earlier_term < term
            && known.position.index <= commit
            && results.judges(CommittedEntryLost, leader)
        {
            let headline = format!(
                "{committer} committed {}, and {leader} led term {term} with {}",
                entry(known.position),
                entry(new.position)
            );
            let messages = vec![known.message, announcement, new.message];
            // If the commit index counts from another base, the entry at exactly that index may be uncommitted.
            let is_off_by_one = known.position.index == commit;
            let guess =
                if is_off_by_one { commits.base.guess(RaftField::LeaderCommit) } else { None };
            let guesses = Vec::from_iter(guess);
            return results.accuse(Violation {
                rule: CommittedEntryLost,
                node: leader,
                headline,
                messages,
                guesses,
            });
        }
    }
}
