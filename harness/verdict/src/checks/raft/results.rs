//! What the rules have found so far, and which of them can still be judged.

use super::assumptions::{Assumptions, Guess};
use super::proof::{ProofStep, RaftMessage, RaftProof};
use crate::RaftRule;
use faults::message::calls::RaftField;
use history::{Nanos, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How far a rule was judged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RuleCoverage {
    /// How many messages could have broken the rule.
    pub messages: u64,
    /// Why later messages were not judged, or not those of every node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub left_out: Option<String>,
}

/// Messages that break a rule.
pub(super) struct Violation {
    pub(super) rule: RaftRule,
    pub(super) node: NodeId,
    pub(super) headline: String,
    pub(super) messages: Vec<RaftMessage>,
    /// What the violation rests on, apart from the names of fields.
    pub(super) guesses: Vec<Guess>,
}

#[derive(Clone, Debug, Default)]
pub(super) struct RuleResults {
    pub(super) assumptions: Assumptions,
    /// The earliest first.
    pub(super) proofs: Vec<RaftProof>,
    /// The first violation of each rule that rests on each guess.
    pub(super) suspicions: Vec<(Guess, RaftProof)>,
    /// The fields that count from another base than prevLogIndex.
    pub(super) shifted: Vec<RaftField>,
    /// How many of the judged messages have not obeyed each rule.
    violations: BTreeMap<RaftRule, u64>,
    pub(super) coverage: BTreeMap<RaftRule, RuleCoverage>,
    /// The rules that are broken, or can no longer be judged.
    closed: BTreeSet<RaftRule>,
    /// The nodes that a fault may have made forget their promises.
    excused: BTreeSet<NodeId>,
    /// When the last process of each node ended.
    exits: BTreeMap<NodeId, Nanos>,
}

impl RuleResults {
    /// Returns whether a message of `node` is judged by a rule, and counts it if so.
    pub(super) fn judges(&mut self, rule: RaftRule, node: NodeId) -> bool {
        let is_open = !self.closed.contains(&rule) && !self.excused.contains(&node);
        self.coverage.entry(rule).or_default().messages += u64::from(is_open);
        is_open
    }

    pub(super) fn judges_any(&self) -> bool {
        self.closed.len() < RaftRule::ALL.len()
    }

    /// Records a violation in a message that was [judged](Self::judges): as a proof, or as a suspicion if it rests on a guess.
    pub(super) fn accuse(&mut self, violation: Violation) {
        let Violation { rule, node, headline, messages, mut guesses } = violation;
        *self.violations.entry(rule).or_default() += 1;

        guesses.splice(..0, self.assumptions.guessed_name(rule, &messages));
        // If no message has obeyed the rule yet, its field may mean something else in this system.
        if !self.was_obeyed(rule) {
            guesses.push(Guess::Meaning(rule.main_field()));
        }
        let guess = guesses.into_iter().find(|guess| !self.assumptions.confirms(*guess));
        // Only the first suspicion is kept for each rule and guess.
        if self.suspicions.iter().any(|(known, proof)| (Some(*known), proof.rule) == (guess, rule))
        {
            return;
        }

        let mut steps = Vec::from_iter(messages.iter().map(RaftMessage::step));
        if let [first, .., last] = &messages[..]
            && let Some(time) = self.exit_between(node, first, last)
        {
            steps.push(ProofStep { time, from: node, to: None, text: "restarts".to_owned() });
        }
        steps.sort_by_key(|step| step.time);

        let proof = RaftProof { rule, node, headline, steps };
        match guess {
            Some(guess) => self.suspicions.push((guess, proof)),
            None => self.prove(proof),
        }
    }

    /// Makes a proof of each suspicion that only waited for a message that obeys its rule.
    pub(super) fn review_suspicions(&mut self) {
        while let Some(place) = self.suspicions.iter().position(|(guess, proof)| {
            matches!(guess, Guess::Meaning(_)) && self.was_obeyed(proof.rule)
        }) {
            let (_, proof) = self.suspicions.remove(place);
            self.prove(proof);
        }
    }

    /// Notes that a field counts from another base, and drops the suspicions that this explains.
    pub(super) fn adopt_shift(&mut self, field: RaftField) {
        self.shifted.push(field);
        self.suspicions.retain(|(guess, _)| *guess != Guess::Base(field));
    }

    fn was_obeyed(&self, rule: RaftRule) -> bool {
        let judged = self.coverage.get(&rule).map_or(0, |coverage| coverage.messages);
        judged > self.violations.get(&rule).copied().unwrap_or(0)
    }

    /// Later violations of a broken rule may be consequences, so they are not sought.
    fn prove(&mut self, proof: RaftProof) {
        let rule = proof.rule;
        self.proofs.push(proof);
        self.proofs.sort_by_key(RaftProof::time);
        self.suspicions.retain(|(_, suspicion)| suspicion.rule != rule);
        self.closed.insert(rule);
        self.leave_out(|other| other.rests_on(rule), &format!("after {}", rule.title()));
    }

    /// Returns the words that join two actions of a node: `, restarted, and` or `, and`.
    pub(super) fn and(
        &self,
        node: NodeId,
        first: &RaftMessage,
        last: &RaftMessage,
    ) -> &'static str {
        if self.exit_between(node, first, last).is_some() { ", restarted, and" } else { ", and" }
    }

    fn exit_between(&self, node: NodeId, first: &RaftMessage, last: &RaftMessage) -> Option<Nanos> {
        self.exits.get(&node).copied().filter(|exit| (first.time..=last.time).contains(exit))
    }

    pub(super) fn note_exit(&mut self, node: NodeId, time: Nanos) {
        self.exits.insert(node, time);
    }

    /// Stops judging some rules. `why` completes "Not judged …".
    pub(super) fn leave_out(&mut self, is_affected: impl Fn(RaftRule) -> bool, why: &str) {
        for rule in RaftRule::ALL.into_iter().filter(|rule| is_affected(*rule)) {
            if self.closed.insert(rule) {
                self.coverage.entry(rule).or_default().left_out = Some(why.to_owned());
            }
        }
    }

    /// Stops judging these nodes by any rule.
    pub(super) fn excuse(&mut self, nodes: &[NodeId], why: &str) {
        self.excused.extend(nodes);
        for rule in RaftRule::ALL.into_iter().filter(|rule| !self.closed.contains(rule)) {
            let left_out = &mut self.coverage.entry(rule).or_default().left_out;
            left_out.get_or_insert_with(|| format!("{why}, on the nodes that it hit"));
        }
    }
}

/// Keeps a table within a limit, by forgetting its lowest keys. Returns the highest key that it forgot.
pub(super) fn forget_oldest<K: Ord, V>(table: &mut BTreeMap<K, V>, limit: usize) -> Option<K> {
    let mut forgotten = None;
    while table.len() > limit {
        forgotten = table.pop_first().map(|(key, _)| key);
    }
    forgotten
}
