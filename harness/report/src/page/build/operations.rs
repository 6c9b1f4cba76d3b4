//! Chooses the operations that the report draws, and assigns each to a row of the drawing, called a
//! lane.

use super::sample::choose;
use crate::drawing::describe;
use crate::page::clock::AxisClock;
use crate::page::content::{Lane, Operations, Row};
use crate::terminal::status::thousands;
use history::{History, Operation, Outcome, Process};
use records::values::text::label;
use std::collections::{BTreeMap, BTreeSet};

/// The codes by which a [`Row`] tells the page's scripts its outcome.
const OK: u8 = 0;
const FAIL: u8 = 1;
const INFO: u8 = 2;

/// The maximum length of a key or error, in characters.
const NAME_LIMIT: usize = 48;

/// The maximum number of lanes. Further processes share the last lane.
const LANES_LIMIT: usize = 200;

/// Returns the operations to draw, always including those whose index is in `proofs`. `clients` has the
/// processes of each client, if the run has recorded them.
pub(super) fn operations(
    history: &History,
    clients: &[Vec<u64>],
    proofs: &BTreeSet<u64>,
    clock: AxisClock,
) -> Operations {
    let all = &history.operations;
    // For the position of each drawn operation, how many operations it stands for.
    let weights = choose(all, proofs, clock);
    let drawn = || weights.keys().map(|&place| &all[place]);
    let (lanes, lane_of) = lanes_of_clients(clients, drawn(), clock);

    let mut page = Operations { total: all.len(), lanes, ..Operations::default() };
    let mut key_places = BTreeMap::new();
    let mut error_places = BTreeMap::new();
    for operation in drawn() {
        let Process::Client(process) = operation.process else { continue };
        let (start, end) = clock.span(operation);
        let (outcome, error) = match &operation.outcome {
            Outcome::Ok { .. } => (OK, None),
            Outcome::Fail { error, .. } => (FAIL, error.as_ref()),
            Outcome::Info { error, .. } => (INFO, error.as_ref()),
        };
        // Each key and error is stored once in the page, and rows refer to it by index.
        let key = operation.key.as_ref().map(|key| place(key, &mut key_places, &mut page.keys));
        let error = error.map(|error| place(error, &mut error_places, &mut page.errors));
        page.rows.push(Row(
            operation.index,
            lane_of.get(&process).copied().unwrap_or_default(),
            process,
            start,
            end,
            outcome,
            key,
            operation.node.map(|node| node.0),
            describe(history, operation),
            error,
        ));
    }

    if page.rows.len() < page.total {
        page.weights = weights.into_values().collect();
        page.sampled = format!(
            "{} of {} operations are drawn and searched: the violations with their surroundings, the slowest \
             operations, all with a rare error, and an even sample of the rest. `harness report --as trace` writes all.",
            thousands(page.rows.len() as u64),
            thousands(page.total as u64)
        );
    }
    page
}

/// Interns `name` and returns its index in `names`.
fn place(name: &str, places: &mut BTreeMap<String, usize>, names: &mut Vec<String>) -> usize {
    if let Some(&place) = places.get(name) {
        return place;
    }
    names.push(label(name, NAME_LIMIT));
    places.insert(name.to_owned(), names.len() - 1);
    names.len() - 1
}

/// Gives each of the `clients` a lane. The other processes share the [`lanes`] after these.
fn lanes_of_clients<'a>(
    clients: &[Vec<u64>],
    all: impl Iterator<Item = &'a Operation>,
    clock: AxisClock,
) -> (Vec<Lane>, BTreeMap<u64, usize>) {
    // `own` holds the lanes that belong to one client each.
    let mut own =
        Vec::from_iter(clients.iter().map(|processes| Lane { processes: processes.clone() }));
    own.sort_by_key(|lane| lane.processes.first().copied());
    let mut lane_of = BTreeMap::new();
    for (place, lane) in own.iter().enumerate() {
        lane_of.extend(lane.processes.iter().map(|process| (*process, place)));
    }

    let has_lane = |operation: &Operation| matches!(operation.process, Process::Client(process) if lane_of.contains_key(&process));
    let (shared, shared_lane_of) = lanes(all.filter(|operation| !has_lane(operation)), clock);
    lane_of.extend(shared_lane_of.into_iter().map(|(process, lane)| (process, own.len() + lane)));
    ([own, shared].concat(), lane_of)
}

/// Assigns processes to as few lanes as possible, so that the processes of a lane do not overlap. A worker gets a new
/// process after each unknown outcome, so a lane usually shows one worker.
///
/// Returns the lanes, and the index of the lane of each process. Beyond [`LANES_LIMIT`], processes share a lane anyway.
fn lanes<'a>(
    mut all: impl Iterator<Item = &'a Operation>,
    clock: AxisClock,
) -> (Vec<Lane>, BTreeMap<u64, usize>) {
    let mut lanes: Vec<Lane> = Vec::new();
    let mut free_from: Vec<u64> = Vec::new();
    let mut lane_of = BTreeMap::new();
    for ProcessSpan { process, start, end } in process_spans(&mut all, clock) {
        // Prefer the most recently freed lane, which most likely belongs to the same worker.
        let free = (0..lanes.len())
            .filter(|&lane| free_from[lane] <= start)
            .max_by_key(|&lane| (free_from[lane], std::cmp::Reverse(lane)));
        let lane = match free {
            Some(lane) => lane,
            None if lanes.len() < LANES_LIMIT => {
                lanes.push(Lane::default());
                free_from.push(0);
                lanes.len() - 1
            }
            None => LANES_LIMIT - 1,
        };

        free_from[lane] = end.max(free_from[lane]);
        lanes[lane].processes.push(process);
        lane_of.insert(process, lane);
    }
    sort_lanes(&mut lanes, &mut lane_of);
    (lanes, lane_of)
}

/// The time from the first invocation of a process to its last completion.
struct ProcessSpan {
    process: u64,
    start: u64,
    /// `u64::MAX` if an operation never completed.
    end: u64,
}

/// Returns the span of each client process, the earliest first.
fn process_spans(all: &mut dyn Iterator<Item = &Operation>, clock: AxisClock) -> Vec<ProcessSpan> {
    let mut by_process: BTreeMap<u64, ProcessSpan> = BTreeMap::new();
    for operation in all {
        let Process::Client(process) = operation.process else { continue };
        let (start, end) = clock.span(operation);
        let end = end.unwrap_or(u64::MAX);
        let span = by_process.entry(process).or_insert(ProcessSpan { process, start, end });
        span.start = span.start.min(start);
        span.end = span.end.max(end);
    }
    let mut spans = Vec::from_iter(by_process.into_values());
    spans.sort_by_key(|span| (span.start, span.process));
    spans
}

/// Sorts the lanes by their first processes, and updates the indexes in `lane_of` to match.
fn sort_lanes(lanes: &mut [Lane], lane_of: &mut BTreeMap<u64, usize>) {
    let mut order: Vec<usize> = (0..lanes.len()).collect();
    order.sort_by_key(|&lane| lanes[lane].processes.first().copied());
    let mut place_of = vec![0; lanes.len()];
    for (place, &lane) in order.iter().enumerate() {
        place_of[lane] = place;
    }
    for lane in lane_of.values_mut() {
        *lane = place_of[*lane];
    }
    lanes.sort_by_key(|lane| lane.processes.first().copied());
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Nanos;
    use serde_json::Value;

    /// Returns a read, with times in microseconds. Without an `end`, its client gives up 5 µs after the `start`.
    fn operation(index: u64, process: u64, start: u64, end: Option<u64>) -> Operation {
        Operation {
            index,
            process: Process::Client(process),
            f: "read".into(),
            key: Some("k1".into()),
            input: Value::Null,
            node: None,
            invoked: Nanos(start * 1_000),
            start,
            end,
            outcome: match end {
                Some(end) => {
                    Outcome::Ok { index: index + 1, time: Nanos(end * 1_000), value: Value::Null }
                }
                None => Outcome::Info {
                    index: Some(index + 1),
                    time: Some(Nanos((start + 5) * 1_000)),
                    error: None,
                },
            },
            unusual: None,
        }
    }

    #[test]
    fn a_retired_process_hands_its_lane_on() {
        let all = [
            operation(0, 0, 0, Some(10)),
            operation(2, 1, 1, Some(3)),
            operation(4, 1, 4, None),
            operation(6, 2, 9, Some(12)),
        ];

        let (lanes, lane_of) = lanes(all.iter(), AxisClock::default());
        assert_eq!(lanes.len(), 2, "process 0 overlaps both others");
        assert_eq!(
            lanes[1].processes,
            [1, 2],
            "process 1 never ends its last operation, and process 2 takes its place"
        );
        assert_eq!(lane_of[&2], 1);
    }

    #[test]
    fn a_client_keeps_its_lane_and_lends_it_to_nobody() {
        let all = [
            operation(0, 0, 0, None),
            operation(2, 1, 1, None),
            // By the times alone, this process would follow process 0 or 1.
            operation(4, 2, 7, Some(8)),
            operation(6, 3, 9, Some(12)),
            operation(8, 4, 10, Some(12)),
        ];
        let clients = [vec![0, 4], vec![1, 3]];
        let (lanes, lane_of) = lanes_of_clients(&clients, all.iter(), AxisClock::default());

        let processes = Vec::from_iter(lanes.into_iter().map(|lane| lane.processes));
        assert_eq!(
            processes,
            [vec![0, 4], vec![1, 3], vec![2]],
            "each client has a lane, and process 2 belongs to no client"
        );
        assert_eq!(lane_of, BTreeMap::from([(0, 0), (4, 0), (1, 1), (3, 1), (2, 2)]));
    }

    #[test]
    fn a_sample_keeps_proofs_and_outliers_and_is_even() {
        // Four clients take turns. 99 operations are slow, and one in a thousand has an unknown outcome.
        let end = |n| match n {
            20_001..20_100 => Some(10 * n + 900),
            _ if n % 1_000 == 7 => None,
            _ => Some(10 * n + 5),
        };
        let all: Vec<Operation> =
            (0..44_000).map(|n| operation(2 * n, n % 4, 10 * n, end(n))).collect();

        // The proofs have the operations 31 and 43,999. The sample fills all 12,000 rows, and each row has a weight:
        // the number of operations that it stands for.
        let chosen = choose(&all, &BTreeSet::from([2 * 31, 2 * 43_999]), AxisClock::default());
        assert_eq!((chosen.len(), chosen.values().sum()), (12_000, all.len()));

        // The proofs, their neighbours, the slow operations and the rare outcomes are all drawn.
        let certain =
            (0..500).chain([43_999]).chain(20_001..20_100).chain((7..44_000).step_by(1_000));
        for place in certain {
            assert_eq!(chosen.get(&place), Some(&1), "{place}");
        }

        // Each client has 2,000 of these 8,000 operations. Its weights must add up to that, within 10%.
        for client in 0..4 {
            let own = chosen.range(8_000..16_000).filter(|(place, _)| *place % 4 == client);
            let estimate: usize = own.map(|(_, weight)| weight).sum();
            assert!((1_800..2_200).contains(&estimate), "{estimate}");
        }
    }
}
