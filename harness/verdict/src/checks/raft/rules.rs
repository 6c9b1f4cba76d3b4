//! Passes each record to the rules that it concerns.

use super::acknowledgements::Acknowledgements;
use super::assumptions::Assumptions;
use super::commits::Commits;
use super::elections::Elections;
use super::entries::ShownEntries;
use super::gaps::FilledFields;
use super::later_terms::LaterTerms;
use super::places::Places;
use super::proof::RaftMessage;
use super::results::RuleResults;
use super::voters::Voters;
use crate::RaftRule;
use faults::message::calls::{
    CallEvent, CallRecord, RaftAnswer, RaftCall, RaftReading, RaftRequest, SentEntry,
};
use history::{Nanos, NodeId};

/// Judges the records of a run's calls one by one, in their order.
#[derive(Debug, Default)]
pub struct RaftRules {
    elections: Elections,
    acknowledgements: Acknowledgements,
    places: Places,
    entries: ShownEntries,
    commits: Commits,
    voters: Voters,
    later_terms: LaterTerms,
    pub(super) filled: FilledFields,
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
            CallEvent::Reading(ref reading) => self.on_reading(reading),
            CallEvent::Request { call, ref entries, leader } => {
                let message = RaftMessage { time, call, answer: None };
                self.on_message(message, entries);
                self.on_request(message, entries, leader);
            }
            CallEvent::Answer { call, answer } => {
                let message = RaftMessage { time, call, answer: Some(answer) };
                self.on_message(message, &[]);
                self.on_answer(message, answer);
            }
            CallEvent::Other { from, to } => self.on_other_call(from, to, time),
            // The system file overrules such a sign.
            CallEvent::Reconfiguration { .. } if self.voters.are_stated() => {}
            CallEvent::Reconfiguration { ref sign } => {
                let why = format!(
                    "{}, when {sign}; if the voters never change, say so with `raft.voters`",
                    since()
                );
                self.results.leave_out(RaftRule::counts_majority, &why);
            }
            CallEvent::Exit { node } => self.results.note_exit(node, time),
            CallEvent::Unread => {
                self.unread += 1;
                self.later_terms.on_unread();
                let why = format!("{}, when a message could not be read", since());
                self.results.leave_out(RaftRule::needs_every_message, &why);
            }
            CallEvent::Forgetting { ref fault, ref nodes } => {
                self.on_forgetting(nodes, &format!("{}, because of the fault `{fault}`", since()));
            }
            CallEvent::Full => {
                self.results.leave_out(|_| true, &format!("{}, when the record was full", since()));
            }
            CallEvent::Failure { .. } => {}
        }

        self.results.review_suspicions();
    }

    fn on_reading(&mut self, reading: &RaftReading) {
        self.voters.state(reading);
        let assumptions = Assumptions(reading.clone());
        for rule in RaftRule::ALL {
            if let Some(why) = assumptions.missing_for(rule) {
                self.results.leave_out(|other| other == rule, &format!("because {why}"));
            }
        }
        self.results.assumptions = assumptions;
    }

    fn on_message(&mut self, message: RaftMessage, entries: &[SentEntry]) {
        self.messages += u64::from(self.results.judges_any());
        self.filled.on_message(message, entries);
        self.later_terms.on_message(message);
    }

    fn on_request(
        &mut self,
        message: RaftMessage,
        entries: &[SentEntry],
        named_leader: Option<u32>,
    ) {
        let Self { elections, acknowledgements, commits, voters, results, .. } = self;
        let RaftCall { from, to, term, request, .. } = message.call;
        voters.on_request(message);
        let previous = match request {
            RaftRequest::Append { previous, .. } => previous,
            RaftRequest::Vote { last } => {
                elections.on_candidacy(message, last.index);
                commits.on_candidacy(from, last);
                return acknowledgements.judge_candidacy(message, last, results);
            }
        };

        acknowledgements.on_contact(to, term, from);
        // A follower that passes on its leader's append is not judged as a leader.
        if elections.is_passed_on(message.call, named_leader)
            || (named_leader.is_none() && elections.suspect_rival(message, results))
        {
            return acknowledgements.distrust(to, term);
        }
        let is_first = !elections.has_appended(message.call);
        elections.on_append(message, named_leader, voters, results);

        // Even a late append must agree with itself.
        let is_to_witness = voters.is_witness(to);
        let is_in_place = self.places.judge(message, previous, entries, is_to_witness, results);
        let is_outdated = self.later_terms.is_outdated(message.call);
        if is_outdated || !is_in_place || is_to_witness {
            acknowledgements.distrust(to, term);
        }
        if is_outdated {
            return;
        }

        let candidacy = elections.candidacy(term, from).copied();
        if is_first
            && let Some(candidacy) = candidacy
            && let RaftRequest::Vote { last } = candidacy.call.request
        {
            acknowledgements.compare_bases(last, previous, results);
            commits.judge_new_leader(candidacy, message, &acknowledgements.base, results);
        }
        // Systems disagree on the index before the first entry, so an append from the start is not compared.
        if is_in_place && previous.index >= 1 && !entries.is_empty() {
            self.entries.on_append(message, previous, entries, is_to_witness, commits, results);
        }
        commits.on_append(message, candidacy.is_some(), voters, results);
    }

    fn on_answer(&mut self, message: RaftMessage, answer: RaftAnswer) {
        if answer.is_accepted {
            self.voters.on_acceptance(message);
        }
        self.elections.on_answer(message, answer, &mut self.results);
        self.acknowledgements.on_answer(message, answer, &mut self.results);
        self.commits.on_answer(message, answer, &self.voters);
    }

    /// Either end of such a call may replace the log of the other: by a snapshot, or by entries that a follower fetches.
    fn on_other_call(&mut self, from: NodeId, to: NodeId, time: Nanos) {
        self.later_terms.on_other_call(from, to);
        self.voters.note_other_call(from, to, time);
        for (leader, follower) in [(from, to), (to, from)] {
            if let Some(term) = self.elections.last_possible_lead(leader) {
                self.acknowledgements.on_contact(follower, term, leader);
            }
        }
    }

    /// Without `nodes`, any node may forget.
    fn on_forgetting(&mut self, nodes: &[NodeId], why: &str) {
        self.results.leave_out(|rule| nodes.is_empty() || !rule.is_local(), why);
        self.results.excuse(nodes, why);
    }
}
