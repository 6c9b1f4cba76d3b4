//! The memory of a series: which action has begun inside or right after which other, and on which node.

use crate::environment::Receipt;
use crate::fault::Fault;
use crate::fault::excludes;
use crate::moments::PlayMemory;

/// When an action begins, in relation to another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Timing {
    Inside,
    After,
}

/// Which node an action hits, in relation to another one.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Same,
    Other,
}

/// Returns the name under which a pair of actions is remembered.
fn pair(first: &str, second: &str, timing: Timing, place: Place) -> String {
    let timing = match timing {
        Timing::Inside => "inside",
        Timing::After => "after",
    };
    let place = if place == Place::Same { "there" } else { "elsewhere" };
    [second, timing, first, place].join(" ")
}

/// Remembers the pair that two faults have formed, if the second began inside the first or soon after it.
pub(super) fn remember_pair(played: &mut PlayMemory, first: &Receipt, second: &Receipt) {
    const SOON_NANOS: u64 = 500_000_000;
    let Some(healed) = first.healed else { return };
    if first.injected < second.injected && second.injected.0 < healed.0 + SOON_NANOS {
        let timing = if second.injected < healed { Timing::Inside } else { Timing::After };
        let shares_node = second.nodes.iter().any(|node| first.nodes.contains(node));
        let place = if shares_node { Place::Same } else { Place::Other };
        played.remember(pair(&first.fault, &second.fault, timing, place));
    }
}

/// Returns whether the classes allow this pair, and the series has not played it lately.
pub(super) fn is_new(
    played: &PlayMemory,
    first: &dyn Fault,
    second: &dyn Fault,
    timing: Timing,
    place: Place,
) -> bool {
    let is_twin = first.name() == second.name() && !first.class().several_at_once;
    let cannot_overlap = is_twin || place == Place::Same && excludes(first, second);
    let is_possible = timing == Timing::After || !cannot_overlap;
    is_possible && !played.contains(&pair(first.name(), second.name(), timing, place))
}

/// Counts the new pairs that `first` can form with these actions.
pub(super) fn count_new(played: &PlayMemory, first: &dyn Fault, actions: &[&dyn Fault]) -> usize {
    let mut count = 0;
    for second in actions {
        for timing in [Timing::Inside, Timing::After] {
            for place in [Place::Same, Place::Other] {
                count += usize::from(is_new(played, first, *second, timing, place));
            }
        }
    }
    count
}
