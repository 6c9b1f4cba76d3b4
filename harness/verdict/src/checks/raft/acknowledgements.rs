//! The rules that a node's later votes and candidacies must respect the entries that it has acknowledged (§5.3, §5.4.1).
//!
//! A later leader may replace these entries, by an append or by a snapshot that the harness cannot read. So an
//! acknowledgement counts only until any later leader has called the node, whether or not the call arrived.

use super::assumptions::Guess;
use super::bases::Base;
use super::proof::{RaftMessage, entry};
use super::results::{RuleResults, Violation};
use crate::RaftRule::{ForgottenEntries, KeptTail, VoteForOutdatedLog};
use faults::message::calls::{Position, RaftAnswer, RaftCall, RaftField, RaftRequest};
use history::NodeId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Acknowledgements {
    followers: BTreeMap<NodeId, Following>,
    /// Whether any answer has said how far its log matches. If so, one that does not say acknowledges nothing.
    has_match_indexes: bool,
    /// The base of lastLogIndex.
    pub(super) base: Base,
}

/// A node's relation to the latest leader that has called it.
#[derive(Debug)]
struct Following {
    term: i64,
    /// `None` if two nodes have led this term.
    leader: Option<NodeId>,
    /// The last entry that the node has acknowledged to that leader, and the acknowledgement.
    acknowledged: Option<(Position, RaftMessage)>,
}

/// The last term of a log that is not empty is 0 only if the request leaves it out.
fn has_term(last: Position) -> bool {
    last.term != 0 || last.index < 1
}

impl Acknowledgements {
    /// Notes that a node that may lead `term` has called `follower`.
    pub(super) fn on_contact(&mut self, follower: NodeId, term: i64, leader: NodeId) {
        let new = Following { term, leader: Some(leader), acknowledged: None };
        match self.followers.get(&follower) {
            Some(known) if known.term > term => {}
            Some(known) if known.term == term && known.leader == new.leader => {}
            Some(known) if known.term == term => {
                self.followers.insert(follower, Following { leader: None, ..new });
            }
            _ => {
                self.followers.insert(follower, new);
            }
        }
    }

    /// Forgets what a node has acknowledged in `term`, whose appends may not show their leader's log.
    pub(super) fn distrust(&mut self, follower: NodeId, term: i64) {
        if let Some(following) = self.followers.get_mut(&follower)
            && following.term == term
        {
            following.leader = None;
            following.acknowledged = None;
        }
    }

    pub(super) fn on_answer(
        &mut self,
        message: RaftMessage,
        answer: RaftAnswer,
        results: &mut RuleResults,
    ) {
        let RaftCall { from, to, term, request, .. } = message.call;
        let (previous, count, last) = match request {
            _ if !answer.is_accepted => return,
            RaftRequest::Vote { last } => return self.judge_vote(message, last, results),
            RaftRequest::Append { previous, count, last, .. } => (previous, count, last),
        };

        // From the first match index on, only match indexes count. Forget what was inferred without them.
        if answer.matched.is_some() && !self.has_match_indexes {
            self.has_match_indexes = true;
            self.followers.values_mut().for_each(|following| following.acknowledged = None);
        }

        // A heartbeat may skip the comparison of logs, and systems disagree on the index before the first entry.
        if count == 0 || previous.index < 1 {
            return;
        }

        // A match index may confirm less than the whole request.
        let acknowledged = match answer.matched {
            None if !self.has_match_indexes => last,
            Some(matched) if matched >= last.index => last,
            Some(matched) if matched >= previous.index => previous,
            _ => return,
        };

        // Keep the highest entry that the follower has acknowledged to its current leader.
        if let Some(following) = self.followers.get_mut(&to)
            && (following.term, following.leader) == (term, Some(from))
            && following.acknowledged.is_none_or(|(known, _)| known < acknowledged)
            && acknowledged.term > 0
        {
            following.acknowledged = Some((acknowledged, message));
        }
    }

    /// Learns the base of lastLogIndex from a new leader. Its candidacy and its first append show the same log.
    pub(super) fn compare_bases(
        &mut self,
        last: Position,
        previous: Position,
        results: &mut RuleResults,
    ) {
        if last.term != previous.term {
            return;
        }
        if last.index == previous.index && last.index >= 1 {
            self.base.note_match(last.index);
        } else if last.index.checked_add(1) == Some(previous.index) {
            self.base.note_shift(RaftField::LastLogIndex, results);
        }
    }

    /// Judges a request for a vote. `last` is the last entry of the candidate's log.
    pub(super) fn judge_candidacy(
        &mut self,
        message: RaftMessage,
        last: Position,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: node, term, .. } = message.call;
        // `least` is the last entry that the node has acknowledged, so its log must be at least as up-to-date.
        let Some((least, acknowledgement)) = self.before(node, term).filter(|_| has_term(last))
        else {
            return;
        };

        let judges_tail = results.judges(KeptTail, node);
        let judges_loss = results.judges(ForgottenEntries, node);
        let Some(guesses) = self.find_lag(last, least) else { return };
        // A log that is long enough and still behind ends with an entry of an older term.
        let is_long_enough = last.index.saturating_add(self.base.shift()) >= least.index;
        let rule = match is_long_enough {
            true if judges_tail => KeptTail,
            false if judges_loss => ForgottenEntries,
            _ => return,
        };

        let and = results.and(node, &acknowledgement, &message);
        let headline = format!(
            "{node} acknowledged {}{and} stood for term {term} with a log that ends at {}",
            entry(least),
            entry(last)
        );
        let messages = vec![acknowledgement, message];
        results.accuse(Violation { rule, node, headline, messages, guesses });
    }

    fn judge_vote(&mut self, message: RaftMessage, last: Position, results: &mut RuleResults) {
        let RaftCall { from: candidate, to: node, term, .. } = message.call;
        if let Some((least, acknowledgement)) = self.before(node, term)
            && has_term(last)
            && results.judges(VoteForOutdatedLog, node)
            && let Some(guesses) = self.find_lag(last, least)
        {
            let and = results.and(node, &acknowledgement, &message);
            let headline = format!(
                "{node} acknowledged {}{and} voted in term {term} for {candidate}, whose log ends at {}",
                entry(least),
                entry(last)
            );
            let messages = vec![acknowledgement, message];
            results.accuse(Violation {
                rule: VoteForOutdatedLog,
                node,
                headline,
                messages,
                guesses,
            });
        }
    }

    /// Compares the last entry of a candidate with an acknowledged one. If it is behind, returns the guesses for that.
    fn find_lag(&mut self, last: Position, least: Position) -> Option<Vec<Guess>> {
        let index = last.index.saturating_add(self.base.shift());
        let shown = Position { index, ..last };
        if shown == least {
            self.base.note_match(index);
        }
        if shown >= least {
            return None;
        }

        // A lag of exactly one entry may only mean that lastLogIndex counts from another base.
        let is_off_by_one = shown.term == least.term && index.saturating_add(1) == least.index;
        let guess = if is_off_by_one {
            self.base.note_difference(RaftField::LastLogIndex, index)
        } else {
            None
        };
        Some(Vec::from_iter(guess))
    }

    /// Returns an entry that a node still had when it entered `term`, with its acknowledgement.
    fn before(&self, node: NodeId, term: i64) -> Option<(Position, RaftMessage)> {
        self.followers.get(&node).filter(|following| following.term < term)?.acknowledged
    }
}
