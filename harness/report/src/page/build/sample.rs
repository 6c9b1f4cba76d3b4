//! Samples the operations to draw when a history has too many.
//!
//! Counterexamples, their surroundings and the slowest operations are always drawn. The others are grouped by outcome
//! and error. Small groups are drawn completely, and large ones share the remaining rows. Each drawn operation has a
//! weight, the number of operations that it stands for, so that the page can estimate the rate for any filter.

use crate::page::clock::AxisClock;
use history::{Operation, Outcome};
use std::collections::{BTreeMap, BTreeSet};

/// The maximum number of operations to draw.
const ROWS_LIMIT: usize = 12_000;
/// How many operations around the counterexamples to draw.
const NEIGHBOURS: usize = 2_000;
/// How many of the slowest successful operations are drawn. The history is also cut into this many parts, and the
/// slowest operation of each part is drawn.
const SLOWEST: usize = 500;
/// The maximum number of distinct errors that get their own group.
const GROUPS_LIMIT: usize = 50;

/// Returns the chosen positions in `all` with their weights. `proofs` holds the indexes of the counterexamples'
/// operations.
pub(super) fn choose(
    all: &[Operation],
    proofs: &BTreeSet<u64>,
    clock: AxisClock,
) -> BTreeMap<usize, usize> {
    if all.len() <= ROWS_LIMIT {
        return (0..all.len()).map(|place| (place, 1)).collect();
    }
    let certain = neighbours(all, proofs).chain(slowest(all, clock));
    let mut chosen: BTreeMap<usize, usize> = certain.map(|place| (place, 1)).collect();
    let groups = groups(all, &chosen);
    // The smallest group comes first, so the rows that it does not need go to the larger groups.
    for (done, group) in groups.iter().enumerate() {
        let share = ROWS_LIMIT.saturating_sub(chosen.len()) / (groups.len() - done);
        chosen.extend(spread(group, share.min(group.len())));
    }
    chosen
}

fn neighbours(all: &[Operation], proofs: &BTreeSet<u64>) -> impl Iterator<Item = usize> {
    let reach = NEIGHBOURS / 2 / proofs.len().max(1);
    let places = proofs
        .iter()
        .filter_map(|index| all.binary_search_by_key(index, |operation| operation.index).ok());
    places.flat_map(move |place| place.saturating_sub(reach)..all.len().min(place + reach + 1))
}

/// Returns the positions of the slowest operation in each part of the history, and of the slowest overall.
fn slowest(all: &[Operation], clock: AxisClock) -> Vec<usize> {
    let latency = |operation: &Operation| match (&operation.outcome, clock.span(operation)) {
        (Outcome::Ok { .. }, (start, Some(end))) => end - start,
        _ => 0,
    };
    let mut latencies: Vec<(u64, usize)> = all.iter().map(latency).zip(0..).collect();
    let mut places = Vec::new();
    for part in latencies.chunks(all.len().div_ceil(SLOWEST)) {
        if let Some(&(_, place)) = part.iter().max() {
            places.push(place);
        }
    }
    // Of the slowest overall, leave out those that only tie with the runner-up.
    let (_, runner_up, slowest) = latencies.select_nth_unstable(all.len() - SLOWEST - 1);
    let (runner_up_latency, _) = *runner_up;
    for &(latency, place) in slowest.iter() {
        if latency > runner_up_latency {
            places.push(place);
        }
    }
    places
}

/// Groups the positions of the remaining operations by outcome and error, the smallest group first.
///
/// The keys of `chosen` are the positions to leave out. Beyond [`GROUPS_LIMIT`] groups, new errors are grouped by outcome
/// alone.
fn groups(all: &[Operation], chosen: &BTreeMap<usize, usize>) -> Vec<Vec<usize>> {
    // The keys are sorted like the positions, so one pass over both finds the chosen ones.
    let mut taken = chosen.keys().copied().peekable();
    let mut ok = Vec::new();
    let mut others: BTreeMap<(bool, Option<&str>), Vec<usize>> = BTreeMap::new();
    for (place, operation) in all.iter().enumerate() {
        let is_chosen = taken.next_if_eq(&place).is_some();
        if is_chosen {
            continue;
        }
        match &operation.outcome {
            Outcome::Ok { .. } => ok.push(place),
            Outcome::Fail { error, .. } | Outcome::Info { error, .. } => {
                let is_info = matches!(operation.outcome, Outcome::Info { .. });
                let key = (is_info, error.as_deref());
                let has_room = others.len() < GROUPS_LIMIT || others.contains_key(&key);
                others.entry(if has_room { key } else { (is_info, None) }).or_default().push(place);
            }
        }
    }
    let mut groups: Vec<Vec<usize>> = others.into_values().chain([ok]).collect();
    groups.sort_by_key(Vec::len);
    groups
}

/// Takes a stratified sample: splits a group into `count` equal parts and picks one position from each. The offset
/// varies, because a fixed one would always hit the same client if clients take turns.
fn spread(group: &[usize], count: usize) -> impl Iterator<Item = (usize, usize)> {
    (0..count).map(move |number| {
        let part = &group[number * group.len() / count..(number + 1) * group.len() / count];
        // The top 24 bits of a Fibonacci hash serve as a fraction of the part's length.
        let offset = ((number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40) as usize;
        (part[(offset * part.len()) >> 24], part.len())
    })
}
