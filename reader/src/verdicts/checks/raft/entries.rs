//! The rules about the logs that leaders show in their appends (§5.3, §5.4).

use super::commits::Commits;
use super::proof::{RaftMessage, entry};
use super::results::{RuleResults, forget_oldest};
use crate::verdicts::RaftRule::{CommittedEntryLost, KeptTail, LogMismatch, MisplacedEntry};
use faults::message::calls::{Position, RaftCall, SentEntry};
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
    /// `None` for the previous entry of an append.
    command: Option<u32>,
    message: RaftMessage,
}

/// Judges the indexes that the entries of an append carry. Returns whether they follow `previous`.
pub(super) fn judge_places(
    message: RaftMessage,
    previous: Position,
    entries: &[SentEntry],
    results: &mut RuleResults,
) -> bool {
    let RaftCall { from: leader, term, .. } = message.call;
    let first_misfit = |base: i64| {
        let indexes =
            entries.iter().zip(1..).filter_map(|(sent, offset)| Some((sent.index?, offset)));
        indexes.into_iter().find(|(index, offset)| *index != base.saturating_add(*offset))
    };
    // Systems write an empty log as 0 or as -1, whichever index their first entry has.
    let is_at_start = matches!(previous.index, -1 | 0);
    let fits_start = is_at_start && (first_misfit(-1).is_none() || first_misfit(0).is_none());
    let misfit = if fits_start { None } else { first_misfit(previous.index) };
    let has_indexes = entries.iter().any(|sent| sent.index.is_some());
    if has_indexes
        && results.judges(MisplacedEntry, leader)
        && let Some((index, offset)) = misfit
    {
        let before = previous.index.saturating_add(offset - 1);
        let headline =
            format!("{leader} sent entry {index} to follow entry {before}, in term {term}");
        results.accuse(MisplacedEntry, leader, headline, &[message]);
    }
    misfit.is_none()
}

impl ShownEntries {
    /// Judges and remembers the entries that follow `previous` in an append.
    pub(super) fn on_append(
        &mut self,
        message: RaftMessage,
        previous: Position,
        entries: &[SentEntry],
        commits: &Commits,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, term, .. } = message.call;
        let mut shown = vec![ShownEntry { position: previous, command: None, message }];
        for (sent, offset) in entries.iter().zip(1..) {
            let position =
                Position { term: sent.term, index: previous.index.saturating_add(offset) };
            shown.push(ShownEntry { position, command: Some(sent.command), message });
        }
        shown.retain(|shown_entry| shown_entry.position.term > 0);
        if let Some([before, after]) =
            shown.windows(2).find(|pair| pair[1].position < pair[0].position)
            && results.judges(KeptTail, leader)
        {
            let before = entry(before.position);
            let after = entry(after.position);
            let headline =
                format!("{leader} had {after} behind {before}, while it led term {term}");
            results.accuse(KeptTail, leader, headline, &[message]);
        }
        let pairs = Vec::from_iter(shown.iter().flat_map(|new| self.at_index_of(new)));
        judge_matching(&pairs, leader, results);
        judge_completeness(&pairs, leader, commits, results);
        for new in shown {
            let known = self.0.entry((new.position.index, term, leader)).or_insert(new);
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
    for (known, new) in pairs {
        let RaftCall { from: first, term, .. } = known.message.call;
        let has_other_command = known.command.zip(new.command).is_some_and(|(a, b)| a != b);
        let has_same_leader = (first, term) == (leader, new.message.call.term);
        let earlier = entry(known.position);
        let headline = if known.position == new.position && has_other_command {
            format!("{first} sent {earlier}, and {leader} sent it with another command")
        } else if known.position != new.position && has_same_leader {
            format!("{leader} sent {earlier} and {}, while it led term {term}", entry(new.position))
        } else {
            continue;
        };
        return results.accuse(LogMismatch, leader, headline, &[known.message, new.message]);
    }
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
            let messages = [known.message, announcement, new.message];
            return results.accuse(CommittedEntryLost, leader, headline, &messages);
        }
    }
}
