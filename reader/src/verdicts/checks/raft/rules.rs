//! Passes each record to the rules that it concerns.

use super::acknowledgements::Acknowledgements;
use super::commits::Commits;
use super::elections::Elections;
use super::entries::{ShownEntries, judge_places};
use super::proof::RaftMessage;
use super::results::RuleResults;
use crate::verdicts::RaftRule;
use faults::message::calls::{CallEvent, CallRecord, RaftCall, RaftRequest, SentEntry};
use history::NodeId;

/// Judges the records of a run's calls one by one, in their order.
#[derive(Debug, Default)]
pub struct RaftRules {
    elections: Elections,
    acknowledgements: Acknowledgements,
    entries: ShownEntries,
    commits: Commits,
    pub(super) results: RuleResults,
    /// How many requests and answers were read while any rule was judged.
    pub(super) messages: u64,
    /// How many messages could not be read.
    pub(super) unread: u64,
}

impl RaftRules {
    pub fn is_broken(&self) -> bool {
        !self.results.proofs.is_empty()
    }

    pub fn push(&mut self, record: &CallRecord) {
        let time = record.time;
        let since = || format!("from {:.1} s", time.0 as f64 / 1e9);
        match record.event {
            CallEvent::Request { call, ref entries, .. } => {
                self.messages += u64::from(self.results.judges_any());
                self.on_request(RaftMessage { time, call, answer: None }, entries);
            }
            CallEvent::Answer { call, answer } => {
                self.messages += u64::from(self.results.judges_any());
                let message = RaftMessage { time, call, answer: Some(answer) };
                self.elections.on_answer(message, answer, &mut self.results);
                self.acknowledgements.on_answer(message, answer, &mut self.results);
                self.commits.on_answer(
                    message,
                    answer,
                    self.elections.voters(call.term, call.from),
                );
            }
            CallEvent::Other { from, to } => {
                if let Some(term) = self.elections.last_possible_lead(from) {
                    self.acknowledgements.on_contact(to, term, from);
                }
            }
            CallEvent::Exit { node } => self.results.note_exit(node, time),
            CallEvent::Unread => {
                self.unread += 1;
                let why = format!("{}, when a message could not be read", since());
                self.results.leave_out(RaftRule::needs_every_message, &why);
            }
            CallEvent::Forgetting { ref fault, ref nodes } => {
                self.on_forgetting(nodes, &format!("{}, because of the fault `{fault}`", since()));
            }
            CallEvent::Full => {
                self.results.leave_out(|_| true, &format!("{}, when the record was full", since()));
            }
            CallEvent::Failure { .. }
            | CallEvent::Reading(_)
            | CallEvent::Reconfiguration { .. } => {}
        }
    }

    fn on_request(&mut self, message: RaftMessage, entries: &[SentEntry]) {
        let Self { elections, acknowledgements, commits, results, .. } = self;
        let RaftCall { from, to, term, request, .. } = message.call;
        elections.on_request(message, results);
        let previous = match request {
            RaftRequest::Vote { last } => {
                return acknowledgements.judge_candidacy(message, last, results);
            }
            RaftRequest::Append { previous, .. } => previous,
        };
        acknowledgements.on_contact(to, term, from);
        if !judge_places(message, previous, entries, results) {
            acknowledgements.distrust(to);
        } else if previous.index >= 1 && !entries.is_empty() {
            self.entries.on_append(message, previous, entries, commits, results);
        }
        let voters = elections.voters(term, from);
        commits.on_append(message, elections.candidacy(term, from), voters, results);
    }

    /// Without `nodes`, any node may forget.
    fn on_forgetting(&mut self, nodes: &[NodeId], why: &str) {
        self.results.leave_out(|rule| nodes.is_empty() || !rule.is_local(), why);
        self.results.excuse(nodes, why);
    }
}
