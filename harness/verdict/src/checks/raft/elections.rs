//! The rules of votes, leaders and terms (§5.1 and §5.2).

use super::assumptions::Guess;
use super::proof::RaftMessage;
use super::results::{RuleResults, Violation, forget_oldest};
use super::voters::{VoterCount, Voters};
use crate::RaftRule::{DoubleVote, TermWentBack, UnelectedLeader};
use faults::message::calls::{RaftAnswer, RaftCall, RaftField, RaftRequest};
use history::NodeId;
use std::collections::BTreeMap;

/// How many terms are remembered.
pub(super) const TERM_LIMIT: usize = 1024;
/// How many of its latest terms are remembered for each node.
const OWN_TERM_LIMIT: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Elections {
    /// The last term that each node may have won.
    last_leads: BTreeMap<NodeId, i64>,
    terms: BTreeMap<i64, Election>,
    /// The leader that each node has named in its own appends.
    own_names: BTreeMap<NodeId, u32>,
    /// The highest term that was dropped from `terms`.
    forgotten_term: Option<i64>,
    /// For each node, the first message by which it has committed itself to each of its latest terms.
    own_terms: BTreeMap<NodeId, BTreeMap<i64, RaftMessage>>,
}

#[derive(Debug, Default)]
struct Election {
    /// The first vote of each node. Leading counts as a vote, but a candidate may safely give up and vote for another.
    votes: BTreeMap<NodeId, RaftMessage>,
    /// The votes that have reached each candidate, by voter.
    received: BTreeMap<NodeId, BTreeMap<NodeId, RaftMessage>>,
    /// The request with the longest log of each candidate. One that crashes before it has stored its term may stand again.
    candidacies: BTreeMap<NodeId, RaftMessage>,
    /// The first append of each node.
    leaders: BTreeMap<NodeId, RaftMessage>,
    /// The leader that the first append of the term names.
    named_leader: Option<u32>,
    /// A node that may have led without a majority, with its voters. A second leader would prove that.
    suspect: Option<(RaftMessage, VoterCount)>,
    has_double_vote: bool,
}

impl Elections {
    pub(super) fn candidacy(&self, term: i64, node: NodeId) -> Option<&RaftMessage> {
        self.terms.get(&term)?.candidacies.get(&node)
    }

    /// Returns the last term that a node may have won.
    pub(super) fn last_possible_lead(&self, node: NodeId) -> Option<i64> {
        self.last_leads.get(&node).copied()
    }

    fn note_possible_lead(&mut self, node: NodeId, term: i64) {
        let last = self.last_leads.entry(node).or_insert(term);
        *last = term.max(*last);
    }

    /// Returns whether the sender of a call has sent an append in this term before.
    pub(super) fn has_appended(&self, call: RaftCall) -> bool {
        self.terms.get(&call.term).is_some_and(|election| election.leaders.contains_key(&call.from))
    }

    /// Returns whether an append that names this leader comes from a follower, which passes it on.
    pub(super) fn is_passed_on(&self, call: RaftCall, leader: Option<u32>) -> bool {
        let named = self.terms.get(&call.term).and_then(|election| election.named_leader);
        // A field that is never filled has one value for all nodes.
        let is_ambiguous = self.own_names.values().filter(|name| Some(**name) == named).count() > 1;
        named.is_some() && named == leader && !is_ambiguous && !self.has_appended(call)
    }

    /// Suspects the sender of an append that names no leader, if another node has led its term and no vote says that
    /// both were elected. Returns whether it did. The sender may be a follower, so the append is judged no further.
    pub(super) fn suspect_rival(&self, message: RaftMessage, results: &mut RuleResults) -> bool {
        let RaftCall { from: node, term, .. } = message.call;
        let Some(election) = self.terms.get(&term).filter(|it| !it.has_double_vote) else {
            return false;
        };
        let Some(rival) = election.leaders.values().next() else { return false };
        let is_guess = !results.assumptions.confirms(Guess::SenderLeads);
        if !is_guess || self.has_appended(message.call) {
            return false;
        }
        if results.judges(UnelectedLeader, node) {
            results.accuse(Violation {
                rule: UnelectedLeader,
                node,
                headline: format!(
                    "{node} sent an append in term {term}, beside {}",
                    rival.call.from
                ),
                messages: vec![*rival, message],
                guesses: vec![Guess::SenderLeads],
            });
        }
        true
    }

    /// Notes a request for a vote. `last_index` is that of the candidate's log.
    pub(super) fn on_candidacy(&mut self, message: RaftMessage, last_index: i64) {
        let Some(election) = self.election(message.call.term) else { return };
        let known = election.candidacies.entry(message.call.from).or_insert(message);
        if matches!(known.call.request, RaftRequest::Vote { last } if last.index < last_index) {
            *known = message;
        }
    }

    /// Judges an append that names this leader.
    pub(super) fn on_append(
        &mut self,
        message: RaftMessage,
        named_leader: Option<u32>,
        voters: &mut Voters,
        results: &mut RuleResults,
    ) {
        let RaftCall { from, term, .. } = message.call;
        self.note_term(message);
        self.note_possible_lead(from, term);
        self.own_names.extend(named_leader.map(|name| (from, name)));

        // Only a leader's first append of a term is judged.
        let Some(election) = self.election(term) else { return };
        if election.leaders.contains_key(&from) {
            return;
        }

        election.named_leader = election.named_leader.or(named_leader);
        election.leaders.insert(from, message);
        // This is a second leader of the term, which may turn the suspicion against the first into a proof.
        if let Some((suspect, count)) = election.suspect.take() {
            election.judge_leader(suspect, count, false, results);
        }

        if let Some(received) = election.received.get(&from) {
            // The leader's own vote is not among those that it has received.
            voters.note_election(received.len() + 1);
        }
        let count = voters.count(term, from, election.candidacies.contains_key(&from));
        election.judge_leader(message, count, voters.had_other_call(from, message.time), results);
    }

    pub(super) fn on_answer(
        &mut self,
        message: RaftMessage,
        answer: RaftAnswer,
        results: &mut RuleResults,
    ) {
        // A safe variant may store its term only before it grants a vote or takes entries.
        let is_binding = answer.is_accepted
            && !matches!(message.call.request, RaftRequest::Append { count: 0, .. });
        self.judge_term(message, answer, is_binding, results);
        if !is_binding {
            return;
        }
        self.note_term(message);
        let RaftCall { from, to, term, request, .. } = message.call;
        let RaftRequest::Vote { .. } = request else { return };
        self.note_possible_lead(from, term);
        if let Some(election) = self.election(term) {
            election.judge_vote(message, results);
            if !answer.is_withheld {
                election.received.entry(from).or_default().insert(to, message);
            }
        }
    }

    /// Returns `None` for a term that is forgotten.
    fn election(&mut self, term: i64) -> Option<&mut Election> {
        if Some(term) > self.forgotten_term {
            self.terms.entry(term).or_default();
            self.forgotten_term =
                forget_oldest(&mut self.terms, TERM_LIMIT).or(self.forgotten_term);
        }
        self.terms.get_mut(&term)
    }

    fn note_term(&mut self, message: RaftMessage) {
        let terms = self.own_terms.entry(message.sender()).or_default();
        terms.entry(message.call.term).or_insert(message);
        forget_oldest(terms, OWN_TERM_LIMIT);
    }

    /// Compares an answer with the terms that its node had shown before the call began. A request may be old, so it never
    /// shows that a term went back.
    fn judge_term(
        &self,
        message: RaftMessage,
        answer: RaftAnswer,
        is_binding: bool,
        results: &mut RuleResults,
    ) {
        let RaftCall { to: node, sent, term: asked_term, .. } = message.call;
        // A refusal may leave its term out, or repeat that of the request.
        let term = match answer.term {
            _ if is_binding => asked_term,
            own if own > 0 && own != asked_term => own,
            _ => return,
        };

        let earlier = self.own_terms.get(&node).into_iter().flatten();
        let highest = earlier.rev().find(|(_, shown)| shown.time < sent);
        if let Some((&shown_term, shown)) = highest
            && results.judges(TermWentBack, node)
            && term < shown_term
        {
            let and = results.and(node, shown, &message);
            let action = if is_binding { "accepted a request of" } else { "answered in" };
            let headline =
                format!("{node} was in term {shown_term}{and} then {action} term {term}");
            let messages = vec![*shown, message];
            results.accuse(Violation {
                rule: TermWentBack,
                node,
                headline,
                messages,
                guesses: vec![],
            });
        }
    }
}

impl Election {
    /// Judges a granted vote, or the first append of a leader. Either is a vote for the caller.
    fn judge_vote(&mut self, message: RaftMessage, results: &mut RuleResults) {
        let voter = message.sender();
        let first = *self.votes.entry(voter).or_insert(message);
        let is_double = first.call.from != message.call.from;
        self.has_double_vote |= is_double;
        if results.judges(DoubleVote, voter) && is_double {
            let action = |vote: RaftMessage| match vote.answer {
                Some(_) => format!("voted for {} in term {}", vote.call.from, vote.call.term),
                None => format!("led term {}", vote.call.term),
            };
            let and = results.and(voter, &first, &message);
            let headline = format!("{voter} {}{and} {}", action(first), action(message));
            let messages = vec![first, message];
            results.accuse(Violation {
                rule: DoubleVote,
                node: voter,
                headline,
                messages,
                guesses: vec![],
            });
        }
    }

    /// Judges the first append of a node in this term. `had_other_call` says that it may have got votes by another method.
    fn judge_leader(
        &mut self,
        message: RaftMessage,
        voters: VoterCount,
        had_other_call: bool,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, term, .. } = message.call;
        let received = Vec::from_iter(self.received.get(&leader).into_iter().flatten());
        // The leader has also voted for itself.
        let votes = received.len() + 1;
        if 2 * votes > voters.likely {
            // The call only counts this message as judged by the rule.
            results.judges(UnelectedLeader, leader);
            return self.judge_vote(message, results);
        }
        if self.has_double_vote || !results.judges(UnelectedLeader, leader) {
            return;
        }

        // Under no count of voters may a node lead beside another, or after it has voted for another.
        let rival = self.leaders.values().find(|append| append.call.from != leader);
        let has_voted_for_other =
            self.votes.get(&leader).is_some_and(|vote| vote.call.from != leader);
        let mut guesses = Vec::new();
        if rival.is_none() && !has_voted_for_other {
            guesses.extend((2 * votes > voters.fewest).then_some(Guess::Voters));
            guesses.extend(had_other_call.then_some(Guess::OnlyMethod(RaftField::RequestVote)));
        }

        let mut messages = Vec::from_iter(self.candidacies.get(&leader).copied());
        messages.extend(received.iter().map(|(_, vote)| **vote));
        messages.extend(rival);
        messages.push(message);
        let support = match (self.candidacies.contains_key(&leader), votes) {
            (false, _) => "without asking for votes in it".to_owned(),
            (true, 1) => "with no vote of that term but its own".to_owned(),
            (true, _) => format!("with {votes} of {} votes of that term", voters.likely),
        };
        let beside = rival.map(|rival| format!(", beside {}", rival.call.from)).unwrap_or_default();
        let headline = format!("{leader} led term {term} {support}{beside}");

        self.suspect = (!guesses.is_empty()).then_some((message, voters));
        results.accuse(Violation {
            rule: UnelectedLeader,
            node: leader,
            headline,
            messages,
            guesses,
        });
    }
}
