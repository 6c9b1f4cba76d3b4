//! What the clients of a run did: their number, rate, time and keys. A setting follows in brackets if it differs.

use super::words::fact;
use crate::page::content::Fact;
use crate::page::load::PageInputs;
use crate::terminal::status::thousands;
use history::Nanos;
use records::event::Phase;
use records::plan::PlanRecord;
use records::{Observation, Observed};
use std::collections::BTreeSet;
use std::ops::Range;

/// A figure within this share of its setting has met it.
const TOLERANCE: f64 = 0.05;

/// Returns the figures of the work. Those that the run has not recorded are given as planned.
pub(super) fn facts(inputs: &PageInputs, plan: &PlanRecord) -> Vec<Fact> {
    let operations = inputs.history.as_ref().map_or(&[][..], |history| &history.operations);
    let phase = work_phase(&inputs.observations);
    let seconds = phase.as_ref().map(|phase| phase.end.as_seconds() - phase.start.as_seconds());
    let mut facts = vec![fact("clients", plan.clients.total())];

    // The user's programs record no operations, and neither does a history that is lost.
    if let Some((phase, seconds)) = phase.zip(seconds).filter(|_| !operations.is_empty()) {
        let begun = operations.iter().filter(|operation| phase.contains(&operation.invoked));
        facts.push(fact("rate", rate(begun.count() as f64 / seconds, plan.rate_per_second)));
    } else {
        facts.push(fact("planned rate", format!("{} operations/s", plan.rate_per_second)));
    }

    let planned = plan.pacing.min_time.unwrap_or(plan.time).as_secs_f64();
    let at_least = if plan.pacing.min_time.is_some() { "at least " } else { "" };
    facts.push(match seconds {
        Some(seconds) if is_met(seconds, planned) => fact("work", format!("{seconds:.1} s")),
        Some(seconds) => fact("work", format!("{seconds:.1} s (planned: {at_least}{planned} s)")),
        None => fact("planned work", format!("{at_least}{planned} s")),
    });

    let used = operations.iter().filter_map(|operation| operation.key.as_deref());
    let used = BTreeSet::from_iter(used).len();
    if used > 0 {
        facts.push(fact("keys", keys(used, plan)));
    }
    facts
}

/// Returns when the clients worked at the final rate. `None` if that phase has no beginning or no end.
fn work_phase(observations: &[Observation]) -> Option<Range<Nanos>> {
    let is_start = |seen: &Observation| {
        matches!(seen.what, Observed::Phase { phase: Phase::Work } | Observed::Overloaded)
    };
    let (start, later) = observations[observations.iter().rposition(is_start)?..].split_first()?;
    let end = later.iter().find(|seen| matches!(seen.what, Observed::Phase { .. }))?;
    (start.time < end.time).then_some(start.time..end.time)
}

fn is_met(figure: f64, setting: f64) -> bool {
    (figure - setting).abs() <= setting * TOLERANCE
}

fn rate(per_second: f64, planned: u32) -> String {
    let made = match per_second {
        ..10.0 => format!("{per_second:.1} operations/s"),
        _ => format!("{} operations/s", thousands(per_second.round() as u64)),
    };
    match planned {
        0 => format!("{made} (planned: no limit)"),
        _ if is_met(per_second, planned.into()) => made,
        _ => format!("{made} (planned: {})", thousands(planned.into())),
    }
}

fn keys(used: usize, plan: &PlanRecord) -> String {
    let text = thousands(used as u64);
    // Some workloads have a single key, whatever the setting is.
    if used <= plan.keys {
        text
    } else if plan.has_bounded_keys() {
        format!("{text} ({} for the clients, and the harness's own)", plan.keys)
    } else {
        format!("{text} in all ({} at a time)", plan.keys)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_planned_rate_is_shown_only_if_it_was_missed() {
        // The measured rate comes first, and then the planned one. They may differ by 5%.
        assert_eq!(rate(260.2, 500), "260 operations/s (planned: 500)");
        assert_eq!(rate(493.0, 500), "493 operations/s", "random start times explain the rest");
        assert_eq!(rate(0.4, 1), "0.4 operations/s (planned: 1)", "rounding would give 0");
    }

    #[test]
    fn the_work_begins_anew_at_a_lowered_rate_and_ends_with_the_next_phase() {
        let seen = |time, what| Observation { time: Nanos(time), what };
        let observations = [
            seen(1, Observed::Phase { phase: Phase::Work }),
            seen(4, Observed::Overloaded),
            seen(9, Observed::Phase { phase: Phase::Heal }),
            seen(12, Observed::Phase { phase: Phase::Settle }),
        ];

        assert_eq!(
            work_phase(&observations),
            Some(Nanos(4)..Nanos(9)),
            "the work counts from the lowered rate until the heal"
        );
        assert_eq!(work_phase(&observations[..2]), None, "a killed run has no end");
    }
}
