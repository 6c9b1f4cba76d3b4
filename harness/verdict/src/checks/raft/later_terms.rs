//! Tracks the highest term that each node may have heard of.
//!
//! A sender that has slept through the end of its term may build an append from that term and the node's *present* log and
//! commit index, as hashicorp/raft does. Receivers compare logs as always, so that is safe.

use super::proof::RaftMessage;
use faults::message::calls::RaftCall;
use history::NodeId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct LaterTerms(BTreeMap<NodeId, i64>);

impl LaterTerms {
    /// Returns whether the sender of a request may know a later term than the request has.
    pub(super) fn is_outdated(&self, call: RaftCall) -> bool {
        self.of(call.from) > call.term
    }

    /// Notes a message. It counts as heard even if it never arrives.
    pub(super) fn on_message(&mut self, message: RaftMessage) {
        let RaftCall { from, to, term, .. } = message.call;
        match message.answer {
            None => {
                self.raise(from, term);
                self.raise(to, term);
            }
            // An answer without a term may say it in another way.
            Some(answer) if answer.term == 0 && !answer.is_accepted => {
                self.raise(from, self.of(to))
            }
            Some(answer) => self.raise(from, answer.term),
        }
    }

    /// Notes a call that is not read. It may carry terms both ways.
    pub(super) fn on_other_call(&mut self, from: NodeId, to: NodeId) {
        let highest = self.of(from).max(self.of(to));
        self.raise(from, highest);
        self.raise(to, highest);
    }

    /// Notes that unread messages may have told every node of every term so far.
    pub(super) fn on_unread(&mut self) {
        let highest = self.0.values().copied().max();
        self.0.values_mut().for_each(|term| *term = highest.unwrap_or(*term));
    }

    fn of(&self, node: NodeId) -> i64 {
        self.0.get(&node).copied().unwrap_or(i64::MIN)
    }

    fn raise(&mut self, node: NodeId, term: i64) {
        self.0.insert(node, self.of(node).max(term));
    }
}
