//! Judges locks with leases.
//!
//! A *tenure* is the period during which a lock is held with one token. Some answers show that a
//! tenure was in force at some point during the operation: the acquire, an accepted write or
//! release, or a read of the token. Others show that it was over: a refusal, a release, the end of
//! its lease, a free lock, or a greater token in force. The rules:
//!
//! 1. A token is given to one lease, and released once.
//! 2. A tenure or lease that has ended never comes back into force. So tokens increase, and a lock
//!    has one holder at a time.
//! 3. A tenure or lease lasts for its TTL, unless a client may have ended it.
//!
//! A lease may outlive its TTL, because a new leader restarts the timer. So an overdue lock is not
//! a violation, but it makes the verdict unknown if no lock ever expired. A refused acquire proves
//! nothing.

use super::operation::{LockFunction, LockOperation, briefly, lock_name, named, violation};
use crate::promise::{
    ImpossibleAnswers, PromiseViolation, WorkloadVerdict, failed, pluralized, precedes,
};
use crate::{FailureEvidence, Rule};
use history::{Outcome, value_text};
use std::collections::BTreeMap;

/// The percentage of its TTL that a lease must last, measured on the clients' clock. The remainder
/// allows for fast node clocks.
const CERTAIN_PERCENT: u64 = 90;
/// A lock is overdue once it has been held for this many TTLs without a renewal.
const OVERDUE_TTLS: u64 = 6;
const NANOS_PER_MS: u64 = 1_000_000;

type Evidence<'a> = Option<&'a LockOperation<'a>>;

/// What the answers show about one tenure or lease.
#[derive(Clone, Copy, Default)]
struct Lifetime<'a> {
    /// The acquire or the grant.
    creation: Evidence<'a>,
    /// The latest-starting operation that found the tenure or lease in force.
    last_in_force: Evidence<'a>,
    /// The earliest-ending operation that shows the tenure or lease to be over.
    first_over: Evidence<'a>,
    /// The first release or revoke that may have happened.
    first_ending: Evidence<'a>,
    /// The release that was accepted.
    release: Evidence<'a>,
}

fn first_ended<'a>(a: Evidence<'a>, b: Evidence<'a>) -> Evidence<'a> {
    a.into_iter().chain(b).min_by_key(|operation| operation.recorded.end)
}

impl<'a> Lifetime<'a> {
    /// Records an acquire or a grant. Returns the earlier operation that got the same token or
    /// lease, if any.
    fn record_creation(&mut self, operation: &'a LockOperation<'a>) -> Evidence<'a> {
        let earlier = self.creation;
        self.creation.get_or_insert(operation);
        self.last_in_force = Some(operation);
        earlier
    }

    /// Records an operation whose answer says whether the tenure or lease was in force.
    fn record_use(&mut self, operation: &'a LockOperation<'a>) {
        if operation.answered(true) {
            self.last_in_force = Some(operation);
        } else if operation.answered(false) && self.was_created_before(operation) {
            self.record_over(Some(operation));
        }
    }

    /// Records a release or a revoke.
    fn record_ending(&mut self, operation: &'a LockOperation<'a>) {
        if failed(operation.recorded) || operation.answered(false) {
            return;
        }
        self.first_ending.get_or_insert(operation);
        if operation.answer.is_some() && self.was_created_before(operation) {
            self.record_over(Some(operation));
        }
    }

    fn record_over(&mut self, evidence: Evidence<'a>) {
        self.first_over = first_ended(self.first_over, evidence);
    }

    fn was_created_before(&self, operation: &LockOperation<'_>) -> bool {
        self.creation.is_some_and(|creation| precedes(creation.recorded, operation.recorded))
    }

    /// Returns whether a client may have ended the tenure or lease before `operation` completed.
    fn may_be_ended_by(&self, operation: &LockOperation<'_>) -> bool {
        self.first_ending.is_some_and(|ending| !precedes(operation.recorded, ending.recorded))
    }

    /// Returns the last grant or renewal of a lease, and its TTL in milliseconds.
    fn last_renewal(&self) -> Option<(&'a LockOperation<'a>, u64)> {
        let LockFunction::Grant { ttl_ms } = self.creation?.function else { return None };
        Some((self.last_in_force?, ttl_ms))
    }
}

/// What the answers show about one lock.
#[derive(Default)]
struct LockHistory<'a> {
    tenures: BTreeMap<u64, Lifetime<'a>>,
    /// The reads that found the lock free, in the order in which they began.
    free: Vec<&'a LockOperation<'a>>,
}

impl<'a> LockHistory<'a> {
    /// Returns `(token, tenure, lease)` for each tenure, greatest token first. Later tenures, ended leases and
    /// reads of a free lock are added as evidence that a tenure was over.
    fn resolve(
        &self,
        leases: &BTreeMap<String, Lifetime<'a>>,
    ) -> Vec<(u64, Lifetime<'a>, Lifetime<'a>)> {
        // The earliest evidence of a greater token. The loop visits the greatest token first.
        let mut successor = None;
        let mut resolved = Vec::new();
        for (token, mut tenure) in
            self.tenures.iter().rev().map(|(token, tenure)| (*token, *tenure))
        {
            let lease = match tenure.creation.map(|acquire| acquire.function) {
                Some(LockFunction::Acquire { lease }) => {
                    leases.get(&value_text(lease)).copied().unwrap_or_default()
                }
                _ => Lifetime::default(),
            };

            let acquire_end =
                tenure.creation.and_then(|acquire| acquire.recorded.end).unwrap_or(u64::MAX);
            let first_free_read =
                self.free.partition_point(|read| read.recorded.start <= acquire_end);
            for evidence in [successor, lease.first_over, self.free.get(first_free_read).copied()] {
                tenure.record_over(evidence);
            }

            successor = first_ended(successor, tenure.creation.or(tenure.last_in_force));
            resolved.push((token, tenure, lease));
        }
        resolved
    }
}

#[derive(Default)]
struct Lifetimes<'a> {
    /// The leases by their ids, as JSON text.
    leases: BTreeMap<String, Lifetime<'a>>,
    locks: BTreeMap<&'a str, LockHistory<'a>>,
}

impl<'a> Lifetimes<'a> {
    /// Records the next operation, in invocation order. Returns the violation if it breaks rule 1.
    fn record(&mut self, operation: &'a LockOperation<'a>) -> Option<PromiseViolation> {
        let lock = self.locks.entry(operation.lock()).or_default();
        let tenures = &mut lock.tenures;
        let leases = &mut self.leases;

        // An earlier operation that got the same token or lease, or released the same token.
        let mut twin = None;
        match operation.function {
            LockFunction::Grant { .. } => {
                twin = leases
                    .entry(value_text(operation.answer?))
                    .or_default()
                    .record_creation(operation)
            }
            LockFunction::Acquire { .. } => {
                let earlier = tenures
                    .entry(operation.token_in_force()?)
                    .or_default()
                    .record_creation(operation);
                // A system may give the holder its own token again.
                twin = earlier.filter(|earlier| earlier.function != operation.function);
            }
            LockFunction::Renew { lease } => {
                leases.entry(value_text(lease)).or_default().record_use(operation)
            }
            LockFunction::Revoke { lease } => {
                leases.entry(value_text(lease)).or_default().record_ending(operation)
            }
            LockFunction::Write { token, .. } => {
                tenures.entry(token).or_default().record_use(operation)
            }
            LockFunction::Release { token } => {
                let tenure = tenures.entry(token).or_default();
                tenure.record_use(operation);
                tenure.record_ending(operation);
                if operation.answered(true) {
                    twin = tenure.release.replace(operation);
                }
            }
            LockFunction::Read => match operation.answer?["token"].as_u64() {
                Some(token) => tenures.entry(token).or_default().last_in_force = Some(operation),
                None => lock.free.push(operation),
            },
        }

        let twin = twin?;
        let sentence = format!(
            "Both {} and {} succeeded, but only one of them may.",
            named(twin),
            named(operation)
        );
        let rule = match operation.function {
            LockFunction::Release { .. } => Rule::ReleasedTwice,
            _ => Rule::IssuedTwice,
        };
        let objects = vec![lock_name(operation.lock())];
        let evidence = FailureEvidence::of_conflict(twin.recorded, [operation.recorded], objects);
        Some(PromiseViolation::new(rule, &[twin.recorded, operation.recorded], sentence, evidence))
    }
}

/// Judges the operations by the rules of this module, and reports all violations, the earliest first.
pub(super) fn judge(operations: &[LockOperation<'_>]) -> WorkloadVerdict {
    let mut impossible = ImpossibleAnswers::default();
    let mut lifetimes = Lifetimes::default();
    let mut violations = Vec::new();
    for operation in operations {
        match operation.why_impossible() {
            Some(why) => impossible.record(operation.recorded, why),
            None => violations.extend(lifetimes.record(operation)),
        }
    }

    for (id, lease) in &lifetimes.leases {
        let name = format!("lease {id}");
        // A lease is both the lifetime to check and the lease that keeps it alive.
        violations.extend(check_lifetime(&name, lease, lease, operations));
    }

    let mut handovers = 0;
    let mut expired = 0;
    let mut overdue = None;
    for (key, lock) in &lifetimes.locks {
        let acquired = lock.tenures.values().filter(|tenure| tenure.creation.is_some()).count();
        handovers += acquired.saturating_sub(1);
        for (token, tenure, lease) in lock.resolve(&lifetimes.leases) {
            let name = format!("token {token} of {}", lock_name(key));
            violations.extend(check_lifetime(&name, &tenure, &lease, operations));
            expired += usize::from(expiry(&tenure, &lease).is_some());
            if is_overdue(&tenure, &lease) {
                overdue.get_or_insert(name);
            }
        }
    }

    let last_operation = |found: &PromiseViolation| found.operations.iter().max().copied();
    violations.sort_by_key(last_operation);
    impossible.and(match overdue {
        _ if !violations.is_empty() => WorkloadVerdict::Invalid(violations),
        Some(name) if expired == 0 => WorkloadVerdict::Unknown(format!(
            "no lease ever expired, and {name} outlived its time to live {OVERDUE_TTLS} times"
        )),
        _ if handovers == 0 => {
            WorkloadVerdict::Untested("no lock changed hands, so nothing was shown".to_owned())
        }
        _ => WorkloadVerdict::Valid(format!(
            "locks changed hands {}, {expired} by expiry; one holder at a time",
            pluralized(handovers, "time")
        )),
    })
}

/// Checks rules 2 and 3 for a tenure and its lease. To check a lease, pass it as both arguments.
fn check_lifetime(
    name: &str,
    lifetime: &Lifetime<'_>,
    lease: &Lifetime<'_>,
    operations: &[LockOperation<'_>],
) -> Option<PromiseViolation> {
    revived(name, lifetime, lease, operations).or_else(|| ended_early(name, lifetime, lease))
}

/// Checks rule 2: nothing is in force after it was over. To check a lease, pass it as both arguments.
fn revived(
    name: &str,
    lifetime: &Lifetime<'_>,
    lease: &Lifetime<'_>,
    operations: &[LockOperation<'_>],
) -> Option<PromiseViolation> {
    let over = lifetime.first_over?;
    let in_force = first_in_force_after(over, lifetime.last_in_force?, operations)?;
    // The grant is needed only if the end of the lease is the evidence.
    let needs_grant = lease.first_over.is_some_and(|end| std::ptr::eq(end, over));
    let grant = if needs_grant { lease.creation } else { None };
    let proof = [grant, lifetime.creation, Some(over), Some(in_force)];
    let rule = if std::ptr::eq(lifetime, lease) { Rule::LeaseRevived } else { Rule::TokenRevived };
    let message = format!("{name} was accepted after it had become invalid");
    let objects = vec![name.to_owned()];
    let later =
        format!("But {} began later, and its answer treats {name} as valid.", briefly(in_force));

    // A refusal or a free lock may be a stale answer itself. Then the later answer is right.
    if over.answered(false) || found_free(over) {
        let sentences = vec![
            format!("{} found that {}.", briefly(over), why_over(over)),
            later,
            "So either the first answer was stale, or the second had to be a refusal.".to_owned(),
        ];
        let creation = lifetime.creation.map(|creation| creation.recorded);
        let evidence = FailureEvidence::of_change(creation, None, in_force.recorded, objects);
        let found = violation(rule, message, &proof, sentences, evidence);
        let headline = format!("One answer showed {name} as invalid, but a later one accepted it");
        return Some(found.with_headline(headline));
    }

    let sentences =
        vec![format!("After {}, {name} was invalid: {}.", briefly(over), why_over(over)), later];
    let evidence =
        FailureEvidence::of_change(Some(over.recorded), None, in_force.recorded, objects);
    let found = violation(rule, message, &proof, sentences, evidence);
    Some(found.with_culprit(in_force.recorded, format!("{name} was no longer valid")))
}

/// Returns the first answer that began after `over`, and found the same tenure or lease in force as the answer `last`.
fn first_in_force_after<'o, 'a>(
    over: &LockOperation<'_>,
    last: &LockOperation<'_>,
    operations: &'o [LockOperation<'a>],
) -> Option<&'o LockOperation<'a>> {
    if !precedes(over.recorded, last.recorded) {
        return None;
    }
    let is_alike = |other: &LockOperation<'_>| match last.token_in_force() {
        Some(token) => other.lock() == last.lock() && other.token_in_force() == Some(token),
        None => other.function == last.function && other.answer == last.answer,
    };
    let [from, to] = [over.recorded.index, last.recorded.index]
        .map(|index| operations.partition_point(|other| other.recorded.index <= index));
    let later = operations[from.min(to - 1)..to]
        .iter()
        .filter(|other| precedes(over.recorded, other.recorded));
    later.filter(|other| is_alike(other)).min_by_key(|other| other.recorded.end)
}

/// Returns the first operation that shows a tenure or lease to have expired: it was over, and no
/// client can have ended it.
fn expiry<'a>(lifetime: &Lifetime<'a>, lease: &Lifetime<'a>) -> Evidence<'a> {
    lease.creation?;
    lifetime
        .first_over
        .filter(|over| !lifetime.may_be_ended_by(over) && !lease.may_be_ended_by(over))
}

/// Checks rule 3: a tenure or lease does not expire before its TTL.
///
/// `lifetime` is the tenure or lease that `name` describes, and `lease` is the lease that keeps it alive.
fn ended_early(
    name: &str,
    lifetime: &Lifetime<'_>,
    lease: &Lifetime<'_>,
) -> Option<PromiseViolation> {
    let over = expiry(lifetime, lease)?;
    let (renewal, ttl_ms) = lease.last_renewal()?;
    let Outcome::Ok { time, .. } = over.recorded.outcome else { return None };

    let nanos_since_renewal = time.0.checked_sub(renewal.recorded.invoked.0);
    let guaranteed_ms = ttl_ms.saturating_mul(CERTAIN_PERCENT) / 100;
    let (when, objection) = match nanos_since_renewal.map(|nanos| nanos / NANOS_PER_MS) {
        Some(ms) if ms >= guaranteed_ms => return None,
        Some(ms) => {
            (format!("only {ms} ms later"), format!("the lease had {} ms left", ttl_ms - ms))
        }
        None => ("even earlier".to_owned(), "the lease was renewed after this".to_owned()),
    };

    let sentences = vec![
        format!(
            "{} made the lease last for {ttl_ms} ms, and no client gave up {name}.",
            briefly(renewal)
        ),
        format!("But {when}, {} found that {}.", briefly(over), why_over(over)),
    ];
    let proof = [lease.creation, Some(renewal), lifetime.creation, Some(over)];
    let message = format!("{name} ended before its time");

    // A renewal that came after the end is not the change that was lost.
    let changes =
        [Some(renewal), lifetime.creation].into_iter().flatten().map(|change| change.recorded);
    let change = changes
        .filter(|change| change.index < over.recorded.index)
        .max_by_key(|change| change.index);

    // A later use of the token does not show how long the lease would last, so it does not narrow the window.
    let evidence = FailureEvidence::of_change(change, None, over.recorded, vec![name.to_owned()]);
    let found = violation(Rule::LeaseEndedEarly, message, &proof, sentences, evidence);
    let headline = format!("The system let {name} expire too early");
    Some(found.with_headline(headline).with_culprit(over.recorded, objection))
}

/// Says how an operation shows that a tenure or lease is over.
fn why_over(over: &LockOperation<'_>) -> &'static str {
    match over.function {
        LockFunction::Renew { .. } | LockFunction::Revoke { .. } => "the lease had ended",
        _ if over.answered(false) => "the token was no longer valid",
        LockFunction::Release { .. } => "the lock was released",
        _ if found_free(over) => "the lock was free",
        _ => "the lock had gone to a greater token",
    }
}

fn found_free(read: &LockOperation<'_>) -> bool {
    read.function == LockFunction::Read && read.answer.is_some_and(|lock| lock["token"].is_null())
}

fn is_overdue(tenure: &Lifetime<'_>, lease: &Lifetime<'_>) -> bool {
    let Some(held) = tenure.last_in_force else { return false };
    let Some((renewal, ttl_ms)) = lease.last_renewal() else { return false };
    let age_ns = held.recorded.invoked.0.saturating_sub(renewal.recorded.invoked.0);
    age_ns / NANOS_PER_MS > ttl_ms.saturating_mul(OVERDUE_TTLS)
}
