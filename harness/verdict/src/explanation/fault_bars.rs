//! Chooses the faults that are drawn with each violation.

use super::{EXPLAINED, Origin, Window, effects, needed_rows};
use crate::evidence::facts::{Facts, Injection};
use crate::{Check, CheckName, OperationRow};
use history::Nanos;

/// The words, the start and the end of a fault in a drawing.
pub type FaultBar = (String, Nanos, Option<Nanos>);

/// Stores the faults to draw with each violation: the suspects that its [`Origin`] names, or else those of its proof.
pub(crate) fn add_fault_bars(checks: &mut [Check], facts: &Facts<'_>) {
    if facts.injections.is_empty() {
        return;
    }
    let effects = effects(facts.injections, facts.observations);
    // A crash state has chosen its own faults.
    for check in checks.iter_mut().filter(|check| !check.is(CheckName::States)) {
        let is_named = Origin::fault_filter(check);
        for number in 0..check.violations.len().min(EXPLAINED) {
            // The origin describes only the first violation.
            let shown = if number == 0 && Origin::of(check).has_faults() {
                Vec::from_iter(effects.iter().filter(|fault| is_named(fault.start)).cloned())
            } else {
                let window = Window::of_violation(check, number);
                window.map_or(Vec::new(), |window| window.suspects(&effects, facts.observations))
            };
            let bars = Vec::from_iter(shown.iter().flat_map(Injection::bars));
            let bars = bars_during(bars, &needed_rows(check, number));
            check.details.fault_bars.push(bars);
        }
    }
}

/// Returns the bars that overlap the time span of these operations, in the order of their starts.
fn bars_during(mut bars: Vec<Injection>, rows: &[&OperationRow]) -> Vec<FaultBar> {
    let from = rows.iter().map(|row| row.invoked).min();
    let to = rows.iter().map(|row| row.completed.unwrap_or(row.invoked)).max();
    let Some((from, to)) = from.zip(to) else { return Vec::new() };
    bars.retain(|bar| bar.overlaps(from, to));
    bars.sort_by_key(|bar| bar.start);
    bars.iter().map(|bar| (bar.summary(), bar.start, bar.end)).collect()
}

/// Returns the faults and the repeated request to draw with a violation.
pub fn fault_bars(check: &Check, number: usize) -> Vec<FaultBar> {
    let faults = check.details.fault_bars.get(number).into_iter().flatten();
    let repeats = check.details.repeats.iter().filter(|(violation, _)| *violation == number);
    faults.chain(repeats.map(|(_, bar)| bar)).cloned().collect()
}
