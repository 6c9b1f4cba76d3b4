//! Makes failures from codes: that of a kind, that of a reason, or the name of a check.

use super::crash::without_details;
use super::{FailureKind, Finding, Gravity, Signature};
use crate::{Check, CheckName, Reason};
use workloads::Rule;

/// A violation of one of these rules proves a loss of data.
const LOSSES: [Rule; 5] = [
    Rule::LostWrite,
    Rule::LostCommit,
    Rule::ElementLost,
    Rule::InitialElementLost,
    Rule::MessageLost,
];

impl Finding {
    /// Returns the wrong answer of a kind that says all.
    pub fn of_answer_kind(kind: FailureKind) -> Self {
        use Gravity::{DataLoss, WrongAnswer};
        let (gravity, title) = match kind {
            FailureKind::LOST_WRITE => (DataLoss, "an acknowledged write is lost"),
            FailureKind::StaleRead => (WrongAnswer, "a read returned a stale value"),
            FailureKind::MissedWrite => {
                (WrongAnswer, "a write was missed; whether it is lost cannot be told")
            }
            FailureKind::AppliedTwice => {
                (WrongAnswer, "changes took effect more often than they were accepted")
            }
            _ => (WrongAnswer, "a wrong answer whose kind cannot be told"),
        };
        Self::new(Signature::new(kind, ""), gravity, title)
    }

    /// Returns the failure of an invalid check that has no reasons. `code` tells its ways of failing apart. The id
    /// hashes the code, so a code never changes.
    pub fn of_check(check: &Check, code: &str, title: &str) -> Self {
        let signature = Signature::new(FailureKind::from(check.name.clone()), code);
        Self::new(signature, Gravity::WrongAnswer, title).proved_first_by(check)
    }

    /// Returns the finding of a check that has only one way of failing.
    pub(crate) fn of_whole_check(check: &Check) -> Self {
        let title = match check.known_name() {
            Some(CheckName::Protocol) => "a node broke its protocol".to_owned(),
            Some(CheckName::Revisions) => {
                "the revisions of two answers contradict each other".to_owned()
            }
            _ => without_details(check.message.split([':', ';']).next().unwrap_or_default()),
        };
        Self::of_check(check, "", &title)
    }

    /// Makes this the failure that the first violation of `check` proves, or that its message describes.
    pub(crate) fn proved_first_by(self, check: &Check) -> Self {
        match check.violations.is_empty() {
            true => Self { headline: check.message.clone(), ..self },
            false => Self { violation: Some(0), ..self },
        }
    }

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
            Reason::ReportedCorruption => (WrongAnswer, "a server reported corruption"),
            Reason::NotServed => (Stall, "the cluster stopped serving"),
            Reason::NoFailover => {
                (Stall, "the other nodes did not serve while a minority was away")
            }
            Reason::NodeBehind => (Stall, "a node did not rejoin or catch up"),
            Reason::StuckChange => (Stall, "a change of members did not complete"),
            Reason::StuckKey => (Stall, "a key stopped being served"),
            Reason::StuckTransaction => (Stall, "a transaction across shards did not end"),
            Reason::StuckHandover => (Stall, "a split or a move did not end"),
            Reason::StuckShard => (Stall, "a shard did not come to rest"),
            Reason::EndedEarly | Reason::MissingFiles => (Stall, "the run was incomplete"),
        };

        Self::new(Signature::new(FailureKind::Reason(reason), ""), gravity, title)
    }
}
