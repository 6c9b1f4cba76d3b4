//! The check `recovery`: after the last heal, the whole system must serve requests again within its limit. Within the
//! same limit, every node must catch up, and any membership change must complete.
//!
//! The limit is measured from the first attempt after the heal. In a long run, minutes may pass after the heal before a
//! client writes through a given node. These minutes do not count as a delay.

mod attempts;

pub(super) use attempts::asked;

use super::causes::errors::ErrorCounts;
use super::causes::starvation::{self, Wait};
use super::{Check, CheckName, Facts, Reason, Verdict};
use crate::records::MEMBERS_UNCHANGED;
use crate::records::event::Phase;
use crate::records::{ExitCause, Observed};
use crate::values::duration::short;
use attempts::Requirement;
use history::NodeId;
use std::time::Duration;
use workloads::Properties;

/// Checks that a write and a read succeeded through every live node within the limit after the last heal. A read-only
/// or write-only workload needs only that kind of operation. Missing the limit makes the verdict invalid. The verdict
/// is unknown if a busy machine explains the delay, the run ended too soon, no operation was invoked, or the
/// system states no limit.
#[must_use]
pub fn recovery(facts: &Facts<'_>) -> Check {
    recovery_of(facts, &facts.properties())
}

/// Like [`recovery`], for a workload that need not be built in.
pub(super) fn recovery_of(facts: &Facts<'_>, properties: &Properties) -> Check {
    let limit = facts.recovery_limit;
    let check = |ruling, message| with_limit(facts, ruling, message);
    if facts.injections.is_empty() {
        return check(Verdict::Valid, "nothing was broken, so nothing had to recover".to_owned());
    }
    let stuck = stuck_change(facts).zip(Some(Reason::StuckChange));
    if let Some(((wait, message), reason)) =
        stuck.or_else(|| node_behind(facts).zip(Some(Reason::NodeBehind)))
    {
        return missed_limit(facts, &[wait], reason, message);
    }
    let Some(healed) = facts.last_heal() else {
        return check(Verdict::Unknown, unhealed(facts));
    };
    let (live, down) = live_and_down(facts);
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
    if waits.len() == required.len() && waits.iter().all(|wait| !wait.has_ended) {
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
    let watched = Duration::from_nanos(facts.end().0.saturating_sub(healed.0));
    let missing = missing.join(", ");
    if watched < limit {
        let message = format!(
            "too soon to tell, the run ended {} after the last heal ({missing})",
            short(watched)
        );
        return check(Verdict::Unknown, message);
    }
    let message = format!("{missing} within {} of the last heal", short(limit));
    let mut check = missed_limit(facts, &waits, Reason::NotServed, message);
    check.warnings.extend(missed.first().and_then(|one| errors_of(one)));
    check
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
            let took = Duration::from_nanos(wait.to.0.saturating_sub(wait.from.0));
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
                    true => format!("{} only after {}", one.what, short(took)),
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

/// Judges the waits that missed the recovery limit.
fn missed_limit(facts: &Facts<'_>, waits: &[Wait], reason: Reason, message: String) -> Check {
    let (verdict, excuse) = if !waits.is_empty()
        && waits.iter().all(|wait| starvation::explains(facts, *wait, facts.recovery_limit))
    {
        (Verdict::Unknown, "; but a machine of the run was starved")
    } else if !facts.recovery_claimed {
        (Verdict::Unknown, "; but the system claims no limit")
    } else {
        (Verdict::Invalid, "")
    };
    let mut check = with_limit(facts, verdict, message + excuse);
    check.set_reason(Some(reason));
    check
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
    change.ineffective.as_ref().filter(|why| why.contains(MEMBERS_UNCHANGED))?;
    let since = facts.injections.iter().map(|one| one.end.unwrap_or(one.start)).max()?;
    let given_up = facts.history.nemesis.last()?.time;
    let (node, limit) = (&change.detail, short(facts.recovery_limit));
    let wait = Wait { from: since, to: given_up, has_ended: false };
    (Duration::from_nanos(given_up.0.saturating_sub(since.0)) >= facts.recovery_limit)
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
