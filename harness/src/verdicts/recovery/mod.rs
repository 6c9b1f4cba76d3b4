//! The check `recovery`: after the last heal, the whole system must serve requests again within its limit. Within the
//! same limit, every node must catch up, and any membership change must complete.
//!
//! The limit is measured from the first attempt after the heal. In a long run, minutes may pass after the heal before a
//! client writes through a given node. These minutes do not count as a delay.
//!
//! A system may also be stuck only in part: `keys` and `shards` look for that.

mod attempts;
mod keys;
mod shards;
#[cfg(test)]
mod tests;

pub(super) use attempts::asked;

use super::causes::errors::ErrorCounts;
use super::causes::starvation::{self, Wait};
use super::facts::Facts;
use super::{Check, CheckName, Reason, Verdict, Violation};
use crate::records::event::Phase;
use crate::records::shards::ShardRecord;
use crate::records::{ExitCause, Observed};
use crate::values::duration::short;
use crate::values::text::capitalized;
use attempts::Requirement;
use history::{Nanos, NodeId};
use std::time::Duration;
use workloads::Properties;

/// Checks that a write and a read succeeded through every live node within the limit after the last heal. A read-only
/// or write-only workload needs only that kind of operation. Missing the limit makes the verdict invalid. The verdict
/// is unknown if a busy machine explains the delay, the run ended too soon, no operation was invoked, or the
/// system states no limit.
#[must_use]
pub(crate) fn recovery(facts: &Facts<'_>) -> Check {
    recovery_of(facts, &facts.properties(), &[], &[])
}

/// Something that did not happen within the limit.
struct Delay {
    reason: Reason,
    message: String,
    /// What was seen, as sentences without capitals and full stops.
    evidence: Vec<String>,
    waits: Vec<Wait>,
}

/// Like [`recovery`], for a workload that need not be built in, and with the lines of `shards.jsonl`. Nodes
/// `without_clients` need not serve.
pub(super) fn recovery_of(
    facts: &Facts<'_>,
    properties: &Properties,
    shards: &[ShardRecord],
    without_clients: &[NodeId],
) -> Check {
    let mut checks = Vec::new();
    // A node that is down may rightly take its keys with it.
    let is_whole = live_and_down(facts).0.len() == usize::from(facts.nodes);
    if let Some(calm) = facts.calm_since().filter(|_| is_whole) {
        checks.extend(shards::delays(facts, shards, calm).into_iter().map(|one| one.judge(facts)));
    }
    let undisturbed = facts.injections.is_empty().then(Nanos::default);
    let calm = facts.calm_since().or(undisturbed).filter(|_| is_whole);
    let key = calm.and_then(|calm| keys::stuck_key(facts, properties, calm));
    checks.push(whole_system(facts, properties, without_clients));
    checks.extend(key.map(|one| one.judge(facts)));
    let rank = |check: &Check| (check.verdict, check.reason().is_some());
    let worse = |first, next| if rank(&next) > rank(&first) { next } else { first };
    checks.into_iter().reduce(worse).expect("one check was pushed")
}

/// Returns whether the check is invalid for a run in progress, and no further attempts can change that.
pub(super) fn is_stuck(facts: &Facts<'_>, properties: &Properties, shards: &[ShardRecord]) -> bool {
    let check = recovery_of(facts, properties, shards, &[]);
    let is_overdue = |one: &Requirement<'_>| {
        one.wait.is_some_and(|wait| {
            !wait.has_ended && time_between(wait.from, wait.to) >= facts.recovery_limit
        })
    };
    // The whole system fails the check as soon as anything is unanswered, even if it was only just asked for.
    let has_had_its_time = |healed| {
        let live = live_and_down(facts).0;
        attempts::requirements(facts, properties, &live, healed).iter().any(is_overdue)
    };
    check.verdict == Verdict::Invalid
        && (check.reason() != Some(Reason::NotServed)
            || facts.last_heal().is_some_and(has_had_its_time))
}

fn time_between(from: Nanos, to: Nanos) -> Duration {
    Duration::from_nanos(to.0.saturating_sub(from.0))
}

/// Judges whether every node has served again and caught up, and whether the members have changed as asked.
fn whole_system(facts: &Facts<'_>, properties: &Properties, without_clients: &[NodeId]) -> Check {
    let limit = facts.recovery_limit;
    let check = |ruling, message| with_limit(facts, ruling, message);
    if facts.injections.is_empty() {
        return check(Verdict::Valid, "nothing was broken, so nothing had to recover".to_owned());
    }
    let stuck = stuck_change(facts).zip(Some(Reason::StuckChange));
    if let Some(((wait, message), reason)) =
        stuck.or_else(|| node_behind(facts).zip(Some(Reason::NodeBehind)))
    {
        return Delay { reason, message, evidence: Vec::new(), waits: vec![wait] }.judge(facts);
    }
    let Some(healed) = facts.last_heal() else {
        return check(Verdict::Unknown, unhealed(facts));
    };
    let (mut live, down) = live_and_down(facts);
    live.retain(|node| !without_clients.contains(node));
    let required = attempts::requirements(facts, properties, &live, healed);
    let Outcomes { last, untried, unseen, mut missing, missed } = Outcomes::of(facts, &required);
    if missing.is_empty() && !untried.is_empty() {
        return check(
            Verdict::Unknown,
            format!("{} was tried after the last heal", untried.join(", ")),
        );
    }
    if missing.is_empty() && !unseen.is_empty() {
        let (what, limit) = (unseen.join(", a "), short(limit));
        return check(
            Verdict::Unknown,
            format!("no client was ready to see a {what} within {limit} of the last heal"),
        );
    }
    let waits: Vec<Wait> = missed.iter().filter_map(|one| one.wait).collect();
    let is_silent = waits.len() == required.len() && waits.iter().all(|wait| !wait.has_ended);
    // If faults keep all nodes down, nothing can be answered.
    if is_silent && (!live.is_empty() || down.is_empty()) {
        missing = vec!["nothing was answered".to_owned()];
    }
    if missing.is_empty() && !down.is_empty() {
        let down: Vec<String> = down.iter().map(NodeId::to_string).collect();
        let message =
            format!("{} still down at the end, due to an injected fault", down.join(", "));
        return check(Verdict::Unknown, message);
    }
    if missing.is_empty() {
        let message = format!("{} after the last heal, limit {}", short(last), short(limit));
        return check(Verdict::Valid, message).fact("seconds", last.as_secs_f64());
    }
    let watched = time_between(healed, facts.end());
    let missing = missing.join(", ");
    if watched < limit {
        let message = format!(
            "too soon to tell, the run ended {} after the last heal ({missing})",
            short(watched)
        );
        return check(Verdict::Unknown, message);
    }
    let message = format!("{missing} within {} of the last heal", short(limit));
    let evidence = Vec::from_iter(missed.first().and_then(|one| errors_of(one)));
    Delay { reason: Reason::NotServed, message, evidence, waits }.judge(facts)
}

/// The requirements, sorted by how they ended.
#[derive(Default)]
struct Outcomes<'a> {
    /// The longest time that a requirement took which was met.
    last: Duration,
    /// What no client tried.
    untried: Vec<String>,
    /// What succeeded, but may have been late, because no client was ready to ask.
    unseen: Vec<&'a str>,
    /// What was late or never succeeded, in words.
    missing: Vec<String>,
    missed: Vec<&'a Requirement<'a>>,
}

impl<'a> Outcomes<'a> {
    fn of(facts: &Facts<'_>, required: &'a [Requirement<'a>]) -> Self {
        let (limit, settle) = (facts.recovery_limit, facts.phase(Phase::Settle));
        let mut outcomes = Self::default();
        for one in required {
            let Some(wait) = one.wait else {
                outcomes.untried.push(format!("no {}", one.what));
                continue;
            };
            let took = time_between(wait.from, wait.to);
            // A client program may take long to start, also because it waits for the node.
            let unasked = settle.map_or(0, |settle| wait.from.0.saturating_sub(settle.0));
            let was_asked_late = !facts.own_clients && Duration::from_nanos(unasked) > limit;
            let excused = if facts.own_clients { Duration::ZERO } else { one.unasked };
            if wait.has_ended && took <= limit && !was_asked_late {
                outcomes.last = outcomes.last.max(took);
            } else if wait.has_ended && took.saturating_sub(excused) <= limit {
                outcomes.unseen.push(&one.what);
            } else {
                outcomes.missing.push(match wait.has_ended {
                    true => format!("no {} (the first took {})", one.what, short(took)),
                    false => format!("no {}", one.what),
                });
                outcomes.missed.push(one);
            }
        }
        outcomes
    }
}

fn errors_of(missed: &Requirement<'_>) -> Option<String> {
    let errors = ErrorCounts::of(missed.attempts.iter().copied());
    errors.describe(&format!("attempts at a {} after the last heal", missed.what))
}

fn with_limit(facts: &Facts<'_>, verdict: Verdict, message: String) -> Check {
    let limit = facts.recovery_limit.as_secs_f64();
    Check::of(CheckName::Recovery, verdict, message).fact("limit_seconds", limit)
}

impl Delay {
    /// Returns the check, with a proof if the delay is a violation.
    fn judge(self, facts: &Facts<'_>) -> Check {
        let Self { reason, message, evidence, waits } = self;
        let limit = facts.recovery_limit;
        let (verdict, excuse) = if !waits.is_empty()
            && waits.iter().all(|wait| starvation::explains(facts, *wait, limit))
        {
            (Verdict::Unknown, "; but a machine of the run was starved")
        } else if !facts.recovery_claimed {
            (Verdict::Unknown, "; but the system claims no limit")
        } else {
            (Verdict::Invalid, "")
        };
        let mut check = with_limit(facts, verdict, message + excuse);
        check.set_reason(Some(reason));
        if verdict != Verdict::Invalid {
            check.warnings = evidence;
            return check;
        }
        let since = waits.iter().map(|wait| wait.from).min().unwrap_or_default();
        let calm = facts.calm_since().unwrap_or(since);
        let claim = format!(
            "the system claims to recover within {}, and nothing disturbed it after {:.1} s",
            short(limit),
            calm.as_seconds()
        );
        let machine = "no load on the machine explains the delay".to_owned();
        let sentences = [claim].into_iter().chain(evidence).chain([machine]);
        let sentences = sentences.map(|text| capitalized(&text) + ".").collect();
        check.add_violation_at(since, Violation { exact: true, sentences, ..Violation::default() });
        check
    }
}

/// Finds a node that did not catch up although all faults were healed. Also returns the wait for it.
fn node_behind(facts: &Facts<'_>) -> Option<(Wait, String)> {
    facts.last_heal().and(facts.phase(Phase::FinalReads))?;
    let limit = short(facts.recovery_limit);
    facts.observations.iter().find_map(|observation| {
        let Observed::Behind { node, index, target } = observation.what else { return None };
        let place = format!("it reached only index {index}, and others had reached {target}");
        let wait = Wait::given_up(observation.time, facts.recovery_limit);
        Some((wait, format!("{node} did not catch up within {limit} of the last heal: {place}")))
    })
}

/// Finds a membership change that stayed incomplete for the whole recovery limit, while no other fault was in effect.
/// Also returns that period.
fn stuck_change(facts: &Facts<'_>) -> Option<(Wait, String)> {
    let open: Vec<_> = facts.injections.iter().filter(|one| one.end.is_none()).collect();
    let [change] = open[..] else { return None };
    change.cause.filter(|cause| *cause == faults::Cause::MembersUnchanged)?;
    let since = facts.injections.iter().map(|one| one.end.unwrap_or(one.start)).max()?;
    let given_up = facts.history.nemesis.last()?.time;
    let (node, limit) = (&change.detail, short(facts.recovery_limit));
    let wait = Wait { from: since, to: given_up, has_ended: false };
    (time_between(since, given_up) >= facts.recovery_limit)
        .then(|| (wait, format!("{node} could not be replaced within {limit} of the last heal")))
}

/// Returns a sentence about the faults that were not healed: `kill n2 at 5.0 s was never healed`.
fn unhealed(facts: &Facts<'_>) -> String {
    let open = facts.injections.iter().filter(|one| one.end.is_none());
    let open = open.map(|one| {
        let at = one.start.as_seconds();
        format!("{} {} at {at:.1} s was never healed", one.fault, one.detail)
    });
    open.collect::<Vec<_>>().join(", ")
}

/// Returns the nodes whose processes are running, and the nodes that are down because of a fault. A stop at the end of
/// the run does not count. Unexpected exits are left to the check `crashes`.
fn live_and_down(facts: &Facts<'_>) -> (Vec<NodeId>, Vec<NodeId>) {
    let mut down = std::collections::BTreeMap::new();
    for observation in facts.observations {
        match &observation.what {
            Observed::Ready { node } => {
                down.remove(node);
            }
            Observed::Exit { node, cause, .. } if *cause != ExitCause::Stop => {
                down.insert(*node, cause);
            }
            _ => {}
        }
    }
    let live = (1..=facts.nodes).map(NodeId).filter(|node| !down.contains_key(node)).collect();
    let ours = down
        .into_iter()
        .filter(|(_, cause)| matches!(**cause, ExitCause::Fault | ExitCause::Permitted));
    (live, ours.map(|(node, _)| node).collect())
}
