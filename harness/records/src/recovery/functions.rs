//! Finds a function that worked before a fault, and fails after it although its node serves other functions.
//!
//! A failure is *explained* if a healthy system may answer so: it is a conflict or a redirect, the state may forbid the
//! operation, or the function had the same error before the first fault. Only unexplained failures prove a delay. A
//! mismatch or an empty queue is neither a success nor a failure, but it ends a row of failures. Many failures
//! without any success count even so.

use super::{
    Access, Attempt, CalmPeriod, DECLINED, Delay, Duty, LostTime, RecoveryClaim, Streak, is_refusal,
};
use history::{Kind, NodeId};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;
use workloads::MISMATCH;

/// Fewer failures in a row are taken for chance.
const LEAST_UNEXPLAINED: u64 = 5;
pub const LEAST_EXPLAINED: u32 = 20;

/// A function through one node, or through any.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Function {
    pub name: String,
    pub node: Option<NodeId>,
}

impl fmt::Display for Function {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.node {
            Some(node) => write!(f, "{} through {node}", self.name),
            None => f.write_str(&self.name),
        }
    }
}

/// A function, and whether the failures are explained.
type Subject = (Function, bool);

/// The failures of a function since its last success, over all calm periods.
#[derive(Debug, Default)]
struct Failures {
    all: u64,
    /// Those since the last attempt that had nothing to change.
    in_row: u64,
}

#[derive(Debug, Default)]
pub(super) struct FunctionDuties {
    worked: BTreeSet<Function>,
    /// The errors of each function before the first fault.
    usual_errors: BTreeSet<(String, String)>,
    /// The functions that have failed since their last success.
    failures: BTreeMap<Subject, Failures>,
    /// What each node has served in this period. A node that makes changes must also read.
    serving: BTreeSet<(Option<NodeId>, Access)>,
    /// The functions that have succeeded in this period.
    recovered: BTreeSet<Function>,
    streaks: BTreeMap<Subject, Streak>,
}

impl FunctionDuties {
    /// Counts an attempt for its function, both through its node and through any node (`None`).
    ///
    /// `period` is the time without any fault in which the whole attempt lies.
    pub(super) fn add(
        &mut self,
        attempt: &Attempt<'_>,
        period: Option<CalmPeriod>,
        claim: &RecoveryClaim,
    ) {
        let function_via = |node| Function { name: attempt.f.to_owned(), node };
        let access = Access::new(
            attempt.only_reads(claim) || claim.functions.subscriptions.contains(&attempt.f),
        );

        if attempt.is_ok() && period.is_some() {
            // A node that serves changes must also serve reads.
            self.serving.extend([(attempt.node, access), (attempt.node, Access::Read)]);
        }

        // An empty queue, a held lock or a mismatch is neither a success nor a failure.
        let did_nothing = claim.waiting.is_none()
            && attempt.found_nothing
            && claim.functions.null_if_idle.contains(&attempt.f);
        if did_nothing || attempt.error == MISMATCH {
            for node in [None, attempt.node, attempt.asked] {
                self.end_row(&function_via(node));
            }
            return;
        }

        if attempt.is_ok() {
            self.worked.extend([None, attempt.node].map(function_via));
            for node in BTreeSet::from([None, attempt.node, attempt.asked]) {
                self.succeed(function_via(node), attempt, period.is_some());
            }
            return;
        }

        // A node that redirects its clients has done its part.
        if attempt.was_redirected() && attempt.node.is_some() {
            self.succeed(function_via(attempt.node), attempt, period.is_some());
        }

        // A failure counts against the function only while its node serves other operations of this access.
        if let Some(period) = period
            && self.serving.contains(&(attempt.node, access))
        {
            self.add_calm_failure(attempt, period, claim);
        }
    }

    /// Counts a failure against a function that has worked before and has not yet recovered.
    ///
    /// Before the first fault, this only notes the error as usual for the function.
    fn add_calm_failure(
        &mut self,
        attempt: &Attempt<'_>,
        period: CalmPeriod,
        claim: &RecoveryClaim,
    ) {
        let error = (attempt.f.to_owned(), attempt.error.to_owned());
        let is_before_first_fault = period.after.is_none();
        if is_before_first_fault {
            self.usual_errors.insert(error);
            return;
        }
        let is_explained = self.usual_errors.contains(&error) || may_be_right(attempt, claim);
        let function_via = |node| Function { name: attempt.f.to_owned(), node };
        for function in BTreeSet::from([None, attempt.node].map(function_via)) {
            if self.worked.contains(&function) && !self.recovered.contains(&function) {
                self.fail((function, is_explained), attempt, claim.limit);
            }
        }
    }

    /// Resets the function's count of failures in a row.
    ///
    /// The function stays a suspect, because it may fail whenever it has something to change.
    fn end_row(&mut self, function: &Function) {
        let rows = self.failures.iter_mut().filter(|((failed, _), _)| failed == function);
        rows.for_each(|(_, failures)| failures.in_row = 0);
    }

    /// Forgets the function's failures. Its first success in a calm period also ends its streaks.
    fn succeed(&mut self, function: Function, attempt: &Attempt<'_>, is_in_period: bool) {
        self.failures.retain(|(failed, _), _| *failed != function);
        if is_in_period && self.recovered.insert(function.clone()) {
            let streaks = self.streaks.iter_mut().filter(|((failed, _), _)| *failed == function);
            streaks.for_each(|(_, streak)| streak.add(attempt, true));
        }
    }

    fn fail(&mut self, subject: Subject, attempt: &Attempt<'_>, limit: Duration) {
        let failures = self.failures.entry(subject.clone()).or_default();
        failures.all += 1;
        failures.in_row += 1;
        let streak = self.streaks.entry(subject).or_insert_with(|| Streak::new(attempt.invoked));
        if streak.has_lapsed(attempt.invoked, limit) {
            streak.restart(attempt.invoked);
        }
        streak.add(attempt, false);
    }

    /// Returns a delay for each function that has failed for the whole limit, and too often for chance.
    pub(super) fn delays(&self, claim: &RecoveryClaim) -> Vec<Delay> {
        let delay = |(subject, streak): (&Subject, &Streak)| {
            let wait = streak.long_wait(claim.limit)?;
            let (function, is_explained) = subject.clone();
            if streak.failures() < least_failures(subject) || claim.may_wait(&function.name) {
                return None;
            }
            Some(Delay { wait, ..streak.delay(Duty::Function { function, is_explained }) })
        };
        self.streaks.iter().filter_map(delay).collect()
    }

    /// Returns the functions that have failed since their last success, and have not had their whole limit.
    pub(super) fn suspects(&self, limit: Duration, lost: &LostTime) -> Vec<Function> {
        let is_decided = |subject: &Subject| {
            self.streaks.get(subject).is_some_and(|streak| {
                streak.failures() >= least_failures(subject)
                    && lost.has_expired(streak.from, streak.failed_until, limit)
            })
        };
        let open = self.failures.keys().filter(|subject| !is_decided(subject));
        open.map(|(function, _)| function.clone()).collect()
    }

    /// Returns the functions that have failed since their last success, too often for chance.
    pub(super) fn failing(&self) -> impl Iterator<Item = (&Function, u64)> {
        let frequent = self.failures.iter().filter(|(subject, failures)| {
            failures.in_row >= least_failures(subject) || failures.all >= u64::from(LEAST_EXPLAINED)
        });
        frequent.map(|((function, _), failures)| (function, failures.all))
    }

    pub(super) fn streaks(&self) -> impl Iterator<Item = &Streak> {
        self.streaks.values()
    }

    pub(super) fn begin_period(&mut self) {
        self.serving.clear();
        self.recovered.clear();
        self.streaks.clear();
    }
}

fn least_failures((_, is_explained): &Subject) -> u64 {
    if *is_explained { LEAST_EXPLAINED.into() } else { LEAST_UNEXPLAINED }
}

/// Returns whether a healthy system may fail like this.
fn may_be_right(attempt: &Attempt<'_>, claim: &RecoveryClaim) -> bool {
    // A model lists the functions that cannot complete in some state. Without a model, only the functions that are
    // known to complete must answer.
    let must_answer = match &claim.waiting {
        Some(waiting) => !waiting.contains(attempt.f),
        None => {
            [claim.functions.reads, claim.functions.unconditional, claim.functions.always_answered]
                .iter()
                .any(|list| list.contains(&attempt.f))
        }
    };
    let names_other_node = attempt.kind == Kind::Fail && attempt.asked != attempt.node;
    !must_answer
        || !is_refusal(attempt.error)
        || attempt.error == DECLINED
        || attempt.was_redirected()
        || names_other_node
}
