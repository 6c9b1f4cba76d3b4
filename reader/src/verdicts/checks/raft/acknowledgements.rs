//! The rules that a node's later votes and candidacies must respect the entries that it has acknowledged (§5.3, §5.4.1).
//!
//! A later leader may replace these entries, by an append or by a snapshot that the harness cannot read. So an
//! acknowledgement counts only until any later leader has called the node, whether or not the call arrived.

use super::proof::{RaftMessage, entry};
use super::results::RuleResults;
use crate::verdicts::RaftRule::{ForgottenEntries, KeptTail, VoteForOutdatedLog};
use faults::message::calls::{Position, RaftAnswer, RaftCall, RaftRequest};
use history::NodeId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Acknowledgements(BTreeMap<NodeId, Following>);

/// A node's relation to the latest leader that has called it.
#[derive(Debug)]
struct Following {
    term: i64,
    /// `None` if two nodes have led this term.
    leader: Option<NodeId>,
    /// The last entry that the node has acknowledged to that leader, and the acknowledgement.
    acknowledged: Option<(Position, RaftMessage)>,
}

impl Acknowledgements {
    /// Notes that a node that may lead `term` has called `follower`.
    pub(super) fn on_contact(&mut self, follower: NodeId, term: i64, leader: NodeId) {
        let new = Following { term, leader: Some(leader), acknowledged: None };
        match self.0.get(&follower) {
            Some(known) if known.term > term => {}
            Some(known) if known.term == term && known.leader == new.leader => {}
            Some(known) if known.term == term => {
                self.0.insert(follower, Following { leader: None, ..new });
            }
            _ => {
                self.0.insert(follower, new);
            }
        }
    }

    /// Forgets what a node has acknowledged to a leader that sends entries to the wrong place.
    pub(super) fn distrust(&mut self, follower: NodeId) {
        if let Some(following) = self.0.get_mut(&follower) {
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
        match request {
            _ if !answer.is_accepted => {}
            RaftRequest::Vote { last } => self.judge_vote(message, last, results),
            // A heartbeat may skip the comparison of logs, and systems disagree on the index before the first entry.
            RaftRequest::Append {
                count: 1.., previous: Position { index: 1.., .. }, last, ..
            } => {
                let is_whole = answer.matched.is_none_or(|matched| matched >= last.index);
                if let Some(following) = self.0.get_mut(&to)
                    && (following.term, following.leader) == (term, Some(from))
                    && following.acknowledged.is_none_or(|(known, _)| known < last)
                    && is_whole
                    && last.term > 0
                {
                    following.acknowledged = Some((last, message));
                }
            }
            RaftRequest::Append { .. } => {}
        }
    }

    /// Judges a request for a vote. `last` is the last entry of the candidate's log.
    pub(super) fn judge_candidacy(
        &self,
        message: RaftMessage,
        last: Position,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: node, term, .. } = message.call;
        let Some((least, acknowledgement)) = self.before(node, term) else { return };
        let judges_tail = results.judges(KeptTail, node);
        let judges_loss = results.judges(ForgottenEntries, node);
        let rule = match last.index >= least.index {
            _ if last >= least => return,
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
        results.accuse(rule, node, headline, &[acknowledgement, message]);
    }

    fn judge_vote(&self, message: RaftMessage, last: Position, results: &mut RuleResults) {
        let RaftCall { from: candidate, to: node, term, .. } = message.call;
        if let Some((least, acknowledgement)) = self.before(node, term)
            && results.judges(VoteForOutdatedLog, node)
            && last < least
        {
            let and = results.and(node, &acknowledgement, &message);
            let headline = format!(
                "{node} acknowledged {}{and} voted in term {term} for {candidate}, whose log ends at {}",
                entry(least),
                entry(last)
            );
            results.accuse(VoteForOutdatedLog, node, headline, &[acknowledgement, message]);
        }
    }

    /// Returns an entry that a node still had when it entered `term`, with its acknowledgement.
    fn before(&self, node: NodeId, term: i64) -> Option<(Position, RaftMessage)> {
        self.0.get(&node).filter(|following| following.term < term)?.acknowledged
    }
}
