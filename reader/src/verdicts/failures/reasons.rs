//! The failures of an invalid check that has recorded none: it can fail in only one way, or an earlier release wrote it.

use super::crash::without_details;
use super::{DistinctFailure, Gravity, Signature};
use crate::verdicts::{Check, CheckName, Reason, fact};
use workloads::Rule;

/// A violation of one of these rules proves a loss of data.
const LOSSES: [Rule; 5] = [
    Rule::LostWrite,
    Rule::LostCommit,
    Rule::ElementLost,
    Rule::InitialElementLost,
    Rule::MessageLost,
];

impl DistinctFailure {
    /// Returns the failure whose kind is the code of a reason.
    pub fn of_reason(reason: Reason) -> Self {
        use Gravity::{DataLoss, Stall, WrongAnswer};
        let (gravity, title) = match reason {
            // A second release is one of the calls that an invalid token must not permit.
            Reason::Broken(Rule::ReleasedTwice) => {
                return Self::of_reason(Reason::Broken(Rule::TokenRevived));
            }
            Reason::Broken(rule) if LOSSES.contains(&rule) => (DataLoss, rule.summary()),
            Reason::Broken(rule) => (WrongAnswer, rule.summary()),
            Reason::RefusedChange => (WrongAnswer, "a change that was refused took effect"),
            Reason::UnwrittenState => {
                (WrongAnswer, "an answer shows a state that no operation produced")
            }
            Reason::ContradictedChange => {
                (WrongAnswer, "an answer contradicts operations that had taken effect")
            }
            Reason::IllegalOrder => (WrongAnswer, "no order of the operations is legal"),
            Reason::WrongAnswer | Reason::UnmatchedAnswers => {
                (WrongAnswer, "an answer does not fit its request")
            }
            Reason::DifferentStates => {
                (WrongAnswer, "nodes hold different states after the same entries")
            }
            Reason::WrongData => (WrongAnswer, "a crash state has wrong data"),
            Reason::NotServed => (Stall, "the cluster stopped serving"),
            Reason::NodeBehind => (Stall, "a node did not rejoin or catch up"),
            Reason::StuckChange => (Stall, "a change of members did not complete"),
            Reason::StuckKey => (Stall, "a key stopped being served"),
            Reason::StuckTransaction => (Stall, "a transaction across shards did not end"),
            Reason::StuckHandover => (Stall, "a split or a move did not end"),
            Reason::StuckShard => (Stall, "a shard did not come to rest"),
            Reason::EndedEarly | Reason::MissingFiles => (Stall, "the run was incomplete"),
        };
        Self::new(Signature::new(reason.code(), ""), gravity, title)
    }
}

/// Returns a failure for the reason or the symptom of a check, and for each later one.
pub(super) fn implied_failures(check: &Check) -> Vec<DistinctFailure> {
    let mut first = of_text(check, check.code().unwrap_or(check.symptom()));
    first.violation = (!check.violations.is_empty()).then_some(0);
    if first.violation.is_none() {
        first.headline.clone_from(&check.message);
    }
    let later = check.get(fact::OTHER_FAILURES).or(check.get(fact::UNEXPLAINED));
    let mut failures = vec![first];
    failures.extend(later.iter().flatten().map(|text| of_text(check, text)));
    failures
}

/// Returns the failure for the code of a reason, or for a symptom.
fn of_text(check: &Check, text: &str) -> DistinctFailure {
    if let Some(reason) = Reason::from_code(text) {
        return DistinctFailure::of_reason(reason);
    }
    let (gravity, detail) = match check.known_name() {
        Some(CheckName::Recovery) => return DistinctFailure::of_reason(Reason::NotServed),
        Some(CheckName::Crashes | CheckName::States) => (Gravity::Crash, without_details(text)),
        Some(CheckName::Protocol) => (Gravity::WrongAnswer, "a node broke its protocol".to_owned()),
        Some(CheckName::Revisions) => {
            (Gravity::WrongAnswer, "the revisions of two answers contradict each other".to_owned())
        }
        // Digits are a part of the name of an assertion or a program.
        Some(CheckName::Assertions | CheckName::Programs) => {
            (Gravity::WrongAnswer, text.to_owned())
        }
        _ => (Gravity::WrongAnswer, without_details(text)),
    };
    DistinctFailure::new(Signature::new(&check.name, &detail), gravity, detail)
}
