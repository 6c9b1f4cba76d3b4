//! The rules of the commit index (§5.3, §5.4).
//!
//! A leader may announce an index that a majority has acknowledged up to an entry of its own term, or that all voters have.
//! It may also announce what an earlier leader could have committed, even if that leader was never seen to.

use super::elections::TERM_LIMIT;
use super::proof::{RaftMessage, entry};
use super::results::{RuleResults, forget_oldest};
use crate::verdicts::RaftRule::{CommitOfOldTerm, CommitWithoutMajority, CommittedEntryLost};
use faults::message::calls::{Position, RaftAnswer, RaftCall, RaftRequest};
use history::NodeId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Commits {
    /// By the term and the name of the leader.
    leaderships: BTreeMap<(i64, NodeId), Leadership>,
    /// What may have been committed before the first append, or in a term that is forgotten.
    inherited: Option<i64>,
    /// Whether any entry has shown its term. Opaque entries do not.
    knows_terms: bool,
    /// The last term that was dropped from `leaderships`.
    forgotten_term: Option<i64>,
}

#[derive(Debug, Default)]
struct Leadership {
    /// The highest index that each follower has acknowledged, and the acknowledgement.
    matches: BTreeMap<NodeId, (i64, RaftMessage)>,
    /// Like `matches`, for the acknowledgements that reach into the leader's own term.
    own_matches: BTreeMap<NodeId, (i64, RaftMessage)>,
    /// The highest index that the leader may have committed.
    may_commit: i64,
    /// The highest commit index that it has announced, and the first append with that index.
    announced: Option<(i64, RaftMessage)>,
}

/// Returns the highest index that so many followers have, with the acknowledgement of the last of them.
fn reach(
    matches: &BTreeMap<NodeId, (i64, RaftMessage)>,
    followers: usize,
) -> Option<(i64, RaftMessage)> {
    let mut sorted = Vec::from_iter(matches.values().copied());
    sorted.sort_by_key(|(index, _)| std::cmp::Reverse(*index));
    sorted.get(followers.checked_sub(1)?).copied()
}

impl Commits {
    pub(super) fn announced_by(&self, term: i64, leader: NodeId) -> Option<(i64, RaftMessage)> {
        self.leaderships.get(&(term, leader))?.announced
    }

    /// Judges an append. `candidacy` is its leader's request for votes.
    pub(super) fn on_append(
        &mut self,
        message: RaftMessage,
        candidacy: Option<&RaftMessage>,
        voters: usize,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, term, request, .. } = message.call;
        let RaftRequest::Append { previous, count, last, commit } = request else { return };
        self.knows_terms |= count > 0 && last.term > 0;
        self.inherited.get_or_insert(previous.index.max(commit));
        if Some(term) <= self.forgotten_term {
            return;
        }
        if !self.leaderships.contains_key(&(term, leader))
            && let Some(candidacy) = candidacy
        {
            self.judge_new_leader(*candidacy, message, results);
        }
        let announced = self.leaderships.entry((term, leader)).or_default().announced;
        if commit > announced.map_or(0, |(index, _)| index) {
            // A leader without other voters needs no acknowledgement.
            if voters > 1 {
                self.judge_commit(message, commit, voters, results);
            }
            let leadership = self.leaderships.entry((term, leader)).or_default();
            leadership.announced = Some((commit, message));
            leadership.may_commit = leadership.may_commit.max(commit);
        }
        if self.leaderships.len() > TERM_LIMIT {
            let oldest = self.leaderships.values().next().map(|oldest| oldest.may_commit);
            self.inherited = self.inherited.max(oldest);
            self.forgotten_term =
                forget_oldest(&mut self.leaderships, TERM_LIMIT).map(|(term, _)| term);
        }
    }

    /// Notes an answer. Even that to a heartbeat counts, because some leaders count it.
    pub(super) fn on_answer(&mut self, message: RaftMessage, answer: RaftAnswer, voters: usize) {
        let RaftCall { from: leader, to: follower, term, request, .. } = message.call;
        let RaftRequest::Append { last, .. } = request else { return };
        if !answer.is_accepted || answer.is_withheld {
            return;
        }
        let index = last.index.max(answer.matched.unwrap_or(0));
        let Some(leadership) = self.leaderships.get_mut(&(term, leader)) else {
            self.inherited = self.inherited.max(Some(index));
            return;
        };
        let note = |matches: &mut BTreeMap<NodeId, (i64, RaftMessage)>| {
            if matches.get(&follower).is_none_or(|(known, _)| *known < index) {
                matches.insert(follower, (index, message));
            }
        };
        note(&mut leadership.matches);
        let is_known_as_old = (1..term).contains(&last.term) && index == last.index;
        if !is_known_as_old {
            note(&mut leadership.own_matches);
        }
        let by_majority = reach(&leadership.own_matches, (voters / 2).max(1));
        let by_all = reach(&leadership.matches, voters.saturating_sub(1).max(1));
        for (index, _) in by_majority.into_iter().chain(by_all) {
            leadership.may_commit = leadership.may_commit.max(index);
        }
    }

    fn judge_commit(
        &self,
        message: RaftMessage,
        commit: i64,
        voters: usize,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, term, .. } = message.call;
        let judges_majority = results.judges(CommitWithoutMajority, leader);
        let judges_term = self.knows_terms && results.judges(CommitOfOldTerm, leader);
        let mut earlier = self.leaderships.range(..=(term, NodeId(u16::MAX))).rev();
        if Some(commit) <= self.inherited || earlier.any(|(_, one)| commit <= one.may_commit) {
            return;
        }
        let backing = reach(&self.leaderships[&(term, leader)].matches, voters / 2);
        let messages =
            Vec::from_iter(backing.map(|(_, answer)| answer).into_iter().chain([message]));
        let action = format!("{leader} committed entry {commit} in term {term}");
        let (rule, objection) = match backing {
            Some((index, _)) if index >= commit => {
                (CommitOfOldTerm, "before a majority had any entry of that term".to_owned())
            }
            Some((index, _)) => (
                CommitWithoutMajority,
                format!("but a majority had only acknowledged entry {index}"),
            ),
            None => (CommitWithoutMajority, "before a majority had acknowledged any".to_owned()),
        };
        let is_judged = if rule == CommitOfOldTerm { judges_term } else { judges_majority };
        if is_judged {
            results.accuse(rule, leader, format!("{action}, {objection}"), &messages);
        }
    }

    /// Compares the log with which a leader was elected with what earlier leaders have committed.
    fn judge_new_leader(
        &self,
        candidacy: RaftMessage,
        append: RaftMessage,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, term, request, .. } = candidacy.call;
        let RaftRequest::Vote { last: last @ Position { index, .. } } = request else { return };
        let earlier =
            self.leaderships.range(..(term, NodeId(0))).filter_map(|(_, one)| one.announced);
        if let Some((commit, announcement)) = earlier.max_by_key(|(commit, _)| *commit)
            && results.judges(CommittedEntryLost, leader)
            && index < commit
        {
            let RaftCall { from: committer, term: earlier_term, .. } = announcement.call;
            let headline = format!(
                "{committer} committed entry {commit} in term {earlier_term}, and {leader} won term {term} with a log that ends at {}",
                entry(last)
            );
            results.accuse(
                CommittedEntryLost,
                leader,
                headline,
                &[announcement, candidacy, append],
            );
        }
    }
}
