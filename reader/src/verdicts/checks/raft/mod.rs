//! The check `raft`: the messages between the nodes keep the rules of Raft.
//!
//! Read `rule` first, then `rules`, which passes each message to `elections`, `acknowledgements`, `entries` and `commits`.
//! These report to `results`, with a `proof`. Reads and the applied state do not show in messages, and are not judged.
//!
//! **No rule may accuse a correct Raft.** So each allows the safe variants that we know, and a request never proves
//! that its sender *still* has a term or a log. Only the latest terms and entries are remembered, which bounds the memory
//! and the time for each message. A message about earlier ones is not judged.

mod acknowledgements;
mod commits;
mod elections;
mod entries;
mod proof;
mod results;
mod rule;
mod rules;
#[cfg(test)]
mod tests;

pub(crate) use proof::RaftProof;
pub use rules::RaftRules;

use super::coverage::counted;
use crate::verdicts::RaftRule;
use crate::verdicts::fact::FactKey;
use crate::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature, UNTESTED_KINDS};
use crate::verdicts::{Check, CheckName, Verdict};
use records::values::text::thousands;
use results::RuleCoverage;
use std::collections::BTreeMap;

/// The first violation of each rule, the earliest first.
pub(crate) const PROOFS: FactKey<Vec<RaftProof>> = FactKey::new("proofs");
/// How far each rule was judged.
pub(crate) const RULES: FactKey<BTreeMap<RaftRule, RuleCoverage>> = FactKey::new("rules");

impl RaftRules {
    /// Returns the result for the records so far.
    pub fn check(&self) -> Check {
        let proofs = &self.results.proofs;
        let mut rules = self.results.coverage.clone();
        for rule in RaftRule::ALL {
            rules.entry(rule).or_default();
        }
        let is_any_judged = rules.values().any(|coverage| coverage.messages > 0);
        let mut check = match proofs.first() {
            Some(first) => Check::of(CheckName::Raft, Verdict::Invalid, &first.headline),
            None if !is_any_judged => self.undecided(),
            None => Check::of(CheckName::Raft, Verdict::Valid, self.summary(&rules)),
        };
        if proofs.is_empty() {
            check.warnings = omissions(&rules);
        }
        if let Some(first) = proofs.first() {
            check.set_moment(first.steps.last().map(|step| step.time).unwrap_or_default());
            check.set_failures(proofs.iter().map(failure));
            check.set_broken_rule(first.rule.promise());
            check = check.at_nodes(&[first.node]).with(PROOFS, proofs.clone());
        }
        let untested =
            rules.iter().filter(|(_, rule)| rule.messages == 0 || rule.left_out.is_some());
        check.set(UNTESTED_KINDS, untested.map(|(rule, _)| FailureKind::Raft(*rule)).collect());
        check.with(RULES, rules).fact("messages", self.messages)
    }

    fn summary(&self, rules: &BTreeMap<RaftRule, RuleCoverage>) -> String {
        let judged = Vec::from_iter(rules.values().filter(|coverage| coverage.messages > 0));
        let messages = thousands(self.messages);
        let text = format!(
            "{} of {} rules were judged, and held on {messages} messages",
            judged.len(),
            rules.len()
        );
        match judged.iter().filter(|coverage| coverage.left_out.is_some()).count() {
            0 => text,
            partly => format!("{text}; {partly} of them only for a part of the run"),
        }
    }

    fn undecided(&self) -> Check {
        let (message, hint) = match (self.messages, self.unread) {
            (0, 0) if self.results.judges_any() => (
                "no RequestVote or AppendEntries passed the relays".to_owned(),
                "list the port of these calls under `ports.peers`, and switch TLS off",
            ),
            (_, 0) => (
                "no message could have broken a rule".to_owned(),
                "let the run go on for longer, with faults that keep the nodes' data",
            ),
            (_, unread) => (
                format!("{} could not be read", counted(unread, "message")),
                "switch the compression of gRPC off, and check that `raft` names the file of these nodes",
            ),
        };
        Check {
            hints: vec![hint.to_owned()],
            ..Check::of(CheckName::Raft, Verdict::Unknown, message)
        }
    }
}

/// Returns one warning for each reason for which rules were left out.
fn omissions(rules: &BTreeMap<RaftRule, RuleCoverage>) -> Vec<String> {
    let mut by_reason = BTreeMap::<_, Vec<String>>::new();
    for (rule, coverage) in rules {
        if let Some(why) = &coverage.left_out {
            by_reason.entry(why).or_default().push(rule.code());
        }
    }
    let warning = |(why, codes): (&String, Vec<String>)| match codes.len() == rules.len() {
        true => format!("no rule of Raft was judged {why}"),
        false => format!("some rules of Raft were not judged {why}: {}", codes.join(", ")),
    };
    by_reason.into_iter().map(warning).collect()
}

fn failure(proof: &RaftProof) -> DistinctFailure {
    let signature = Signature::new(FailureKind::Raft(proof.rule), "");
    DistinctFailure {
        headline: proof.headline.clone(),
        time: proof.steps.last().map(|step| step.time),
        seen_right: proof.steps.first().map(|step| step.time),
        ..DistinctFailure::new(signature, Gravity::WrongAnswer, proof.rule.title())
    }
}
