//! The relay's side: rebuilds the leader's appends, and returns the answers of the group.
//!
//! A relay does not wait for its own disk or for the other members. It passes each append on at
//! once, and returns together the answers that arrive together.

use std::collections::BTreeMap;

use super::Output;
use super::packet::{AppendHeader, Bundle, Packet};
use super::window::Window;
use crate::raft::{Body, Message, NodeId, Term};

/// The state of a relay.
#[derive(Debug, Default)]
pub(super) struct Forwarder {
    id: NodeId,
    /// The term of the leader whose entries are in the window.
    term: Term,
    window: Window,
    /// The answers that wait for the next flush, by their receiver.
    answers: BTreeMap<NodeId, Vec<Message>>,
    /// Whether the bug `relay-acks-for-others` is enabled.
    acks_for_others: bool,
}

impl Forwarder {
    pub(super) fn new(id: NodeId, acks_for_others: bool) -> Forwarder {
        Forwarder { id, acks_for_others, ..Forwarder::default() }
    }

    /// Discards the entries of earlier leaders. The leader of `term` may have other entries at the
    /// same indexes.
    pub(super) fn forget_before(&mut self, term: Term) {
        if term > self.term {
            self.term = term;
            self.window = Window::default();
        }
    }

    /// Passes on the appends of a bundle from `leader`. Returns those that are for this node.
    ///
    /// A bundle has the entries that this relay lacks, and a header for each append. The appends
    /// are rebuilt from `window`, which keeps the recent entries.
    pub(super) fn unpack(
        &mut self,
        leader: NodeId,
        bundle: Bundle,
        outputs: &mut Vec<Output>,
    ) -> Vec<Message> {
        let Bundle { term, entries, appends } = bundle;
        let mut own = Vec::new();
        self.forget_before(term);
        if term < self.term {
            return own;
        }

        for entry in &entries {
            self.window.insert(entry);
        }

        for AppendHeader { to, base, count, commit } in appends {
            // Entries are missing if an earlier bundle was lost. The append is then lost too.
            let Some(entries) = self.window.after(base.index, count) else { continue };
            let body = Body::Append { base, entries, commit };
            let append = Message { from: leader, to, term, body };
            if to == self.id {
                own.push(append);
                continue;
            }

            outputs.push(Output::Send(to, Packet::Append(append)));
            // Implements the bug `relay-acks-for-others`: the relay forges the follower's answer.
            if self.acks_for_others {
                let body = Body::AppendAccepted { matched: base.index + count };
                self.collect(Message { from: to, to: leader, term, body });
                outputs.push(Output::Forged);
            }
        }

        self.window.trim();
        own
    }

    /// Keeps a member's answer for the next flush.
    pub(super) fn collect(&mut self, answer: Message) {
        self.answers.entry(answer.to).or_default().push(answer);
    }

    /// Returns the collected answers to the leader.
    pub(super) fn flush(&mut self, outputs: &mut Vec<Output>) {
        while let Some((leader, answers)) = self.answers.pop_first() {
            outputs.push(Output::Send(leader, Packet::Answers(answers)));
        }
    }
}
