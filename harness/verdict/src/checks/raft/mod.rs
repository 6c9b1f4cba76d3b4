//! The check `raft`: the messages between the nodes keep the rules of Raft.
//!
//! Read `rule` first, then `rules`, which passes each message to `elections`, `acknowledgements`, `places`, `entries` and
//! `commits`. These report to `results`, with a `proof`. Reads and the applied state do not show in messages, and are not judged.
//!
//! **No rule may accuse a correct Raft.** So each allows the safe variants that we know, and a request never proves
//! that its sender *still* has a term or a log. `voters`, `later_terms` and `bases` track what messages leave open, and
//! `assumptions` lists the guesses that make a violation a mere suspicion. `gaps` explains the rules that had nothing to judge.
//!
//! Only the latest terms and entries are remembered, which bounds the memory and the time for each message. A message about
//! earlier ones is not judged.

mod acknowledgements;
mod assumptions;
mod bases;
mod commits;
mod elections;
mod entries;
mod gaps;
mod later_terms;
mod places;
mod proof;
mod results;
mod rule;
mod rules;
#[cfg(test)]
mod tests;
mod voters;

pub use proof::RaftProof;
pub(crate) use results::RuleCoverage;
pub use rules::RaftRules;

use crate::failures::{FailureKind, Finding, Gravity, Signature};
use crate::{Check, CheckName, Doubt, RaftRule, Subject};
use records::values::text::{counted, thousands};
use std::collections::BTreeMap;

impl RaftRules {
    /// Returns the result for the records so far.
    pub fn check(&self) -> Check {
        let mut rules = self.results.coverage.clone();
        for rule in RaftRule::ALL {
            rules.entry(rule).or_default();
        }

        let is_any_judged = rules.values().any(|coverage| coverage.messages > 0);
        let mut check = match self.results.proofs.first() {
            Some(first) => self.invalid(first),
            None if !is_any_judged => Check::doubted(CheckName::Raft, self.undecided()),
            None => Check::passed(CheckName::Raft, self.summary(&rules)),
        };
        self.add_suspicions(&mut check);
        if self.results.proofs.is_empty() {
            check.warnings = self.omissions(&rules);
            let shifts = self.results.shifted.iter();
            check
                .warnings
                .extend(shifts.map(|field| self.results.assumptions.explain_shift(*field)));
            check.details.unjudged = self.unjudged(&rules);
        }

        let is_suspected =
            |rule| self.results.suspicions.iter().any(|(_, proof)| proof.rule == rule);
        let untested = rules.iter().filter(|(rule, coverage)| {
            coverage.messages == 0 || coverage.left_out.is_some() || is_suspected(**rule)
        });
        check.details.untested_kinds = untested.map(|(rule, _)| FailureKind::Raft(*rule)).collect();
        check.details.rules = rules;
        check.figure("messages", self.messages)
    }

    fn invalid(&self, first: &RaftProof) -> Check {
        let mut check = Check::passed(CheckName::Raft, &first.headline);
        check.set_moment(first.time().unwrap_or_default());
        check.set_findings(self.results.proofs.iter().map(failure));
        check.set_broken_rule(first.rule.promise());
        check.details.proofs.clone_from(&self.results.proofs);
        check.at_nodes(&[first.node])
    }

    fn add_suspicions(&self, check: &mut Check) {
        for (guess, proof) in &self.results.suspicions {
            let RaftProof { rule, headline, .. } = proof;
            let text =
                format!("{} may be broken, but that rests on a guess: {headline}", rule.code());
            let remedy = self.results.assumptions.explain(*guess);
            check.hints.push(remedy.clone());
            check.add_doubt(Doubt::suspicious(text, remedy));
            if check.details.suspicions.iter().all(|known| known.rule != *rule) {
                check.details.suspicions.push(proof.clone());
            }
        }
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

    fn undecided(&self) -> Doubt {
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
        Doubt::untested(Subject::of_check(CheckName::Raft), message, hint)
    }

    /// Returns one warning for each event after which rules were left out.
    fn omissions(&self, rules: &BTreeMap<RaftRule, RuleCoverage>) -> Vec<String> {
        let readable =
            rules.iter().filter(|(rule, _)| self.results.assumptions.missing_for(**rule).is_none());
        let reasons =
            readable.filter_map(|(rule, coverage)| Some((*rule, coverage.left_out.clone()?)));
        let warning = |(why, codes): (String, Vec<String>)| match codes.len() == rules.len() {
            true => format!("no rule of Raft was judged {why}"),
            false => format!("some rules of Raft were not judged {why}: {}", codes.join(", ")),
        };
        by_reason(reasons).into_iter().map(warning).collect()
    }

    /// Returns one sentence for each reason for which rules never had a message.
    fn unjudged(&self, rules: &BTreeMap<RaftRule, RuleCoverage>) -> Vec<String> {
        let assumptions = &self.results.assumptions;
        let reasons =
            rules.iter().filter_map(|(rule, coverage)| match assumptions.missing_for(*rule) {
                Some(why) => Some((*rule, why.to_owned())),
                None if coverage.messages > 0 || coverage.left_out.is_some() => None,
                None => Some((*rule, self.filled.why_unjudged(*rule, assumptions))),
            });
        let sentence = |(why, codes): (String, Vec<String>)| format!("{}: {why}", codes.join(", "));
        by_reason(reasons).into_iter().map(sentence).collect()
    }
}

/// Returns the codes of the rules that have each reason.
fn by_reason(reasons: impl Iterator<Item = (RaftRule, String)>) -> BTreeMap<String, Vec<String>> {
    let mut codes = BTreeMap::<_, Vec<_>>::new();
    for (rule, why) in reasons {
        codes.entry(why).or_default().push(rule.code());
    }
    codes
}

fn failure(proof: &RaftProof) -> Finding {
    let signature = Signature::new(FailureKind::Raft(proof.rule), "");
    Finding {
        headline: proof.headline.clone(),
        time: proof.time(),
        seen_right: proof.steps.first().map(|step| step.time),
        ..Finding::new(signature, Gravity::WrongAnswer, proof.rule.title())
    }
}
