//! Finds a legal order for a counter that goes up and down.
//!
//! The values do not determine the order of the reads here, so the order is built call by call. All
//! calls that can come next are open at the same time. A read whose value is the current sum is
//! placed at once, without loss of generality. With many clients, an add is placed only when it
//! ends or when a read needs it (see `due`). With few clients, every open add is tried. Among adds
//! of the same amount, the one that ends first comes first.
//!
//! A *legal prefix*, or partial solution, is a legal order of some of the calls. The algorithm
//! compares the prefixes that wait for the same call to end, and continues with the most promising
//! ones. A prefix is promising if it explains many reads, if its open adds end late, and if its sum
//! is near the values of the reads that have to be explained soon. If no prefix is left, the
//! algorithm backtracks and retries with a wider beam.

mod due;

use super::history::{History, UNENDED};
use super::order::cost;
use super::trail::{START, Trail};
use crate::{Budget, Halt, sort};
use std::collections::BTreeMap;

/// The initial beam width: how many partial solutions are extended each time a call ends.
const WIDTH: usize = 16;
/// The maximum beam width, reached after several failures.
const WIDEST: usize = 1_024;
/// A restart point is recorded each time this many calls have ended.
const ENDS: usize = 128;
/// The number of restart points that are kept.
const PLACES: usize = 12;
/// How many of the most recent adds of unknown outcome to keep as candidates.
const MOST_UNKNOWN: usize = 64;
/// The reward for each explained read. The unit is arbitrary: doubling the time that an add can
/// still wait is worth 16. These weights were tuned on randomly generated histories.
const EXPLAINED: i64 = 77;
/// The penalty for each add of unknown outcome that a partial solution uses.
const UNKNOWN: i64 = 231;
/// The weight of the penalty for the distance between the current sum and the value of an open
/// read.
const DISTANCE: i64 = 62;
/// The weight of the penalty for the same distance, relative to the largest change that the
/// available adds allow.
const SHARE: i64 = 77;
const BYTES_PER_STEP: usize = 48;
const BYTES_PER_PREFIX: usize = 1_024;

/// An add, or a read with its value.
struct Call {
    place: u32,
    start: u32,
    end: u32,
    amount: i64,
    value: Option<i64>,
}

/// A legal order of some of the calls, and the open calls that can follow.
#[derive(Clone, Default)]
struct LegalPrefix {
    sum: i64,
    /// The number of calls that have been opened so far. Calls are opened in the order of their
    /// starts.
    started: usize,
    /// The open adds that are not in the order yet. Adds of unknown outcome are in `unknown`
    /// instead, and open reads are in `reads`.
    adds: Vec<u32>,
    unknown: Vec<u32>,
    reads: Vec<u32>,
    explained: i64,
    /// The number of adds of unknown outcome in the order.
    used: i64,
    promise: i64,
    step: u32,
}

impl LegalPrefix {
    fn is_like(&self, other: &Self) -> bool {
        self.sum == other.sum
            && self.started == other.started
            && self.adds == other.adds
            && self.reads == other.reads
            && self.unknown == other.unknown
    }
}

/// Partial solutions, by the earliest end among their open calls.
type PrefixesByEnd = BTreeMap<u32, Vec<LegalPrefix>>;

/// The width of the beam, and the points from which the search can retry with a wider beam.
struct Retries {
    width: usize,
    /// Snapshots of all partial solutions, the oldest first.
    restart_points: Vec<PrefixesByEnd>,
    /// How many restart points the next retry skips.
    points_to_drop: usize,
    /// The latest end that the narrow beam has reached.
    farthest: u32,
    /// Counts the ends of calls, to space the restart points.
    ends_passed: usize,
}

impl Retries {
    fn new() -> Self {
        Self {
            width: WIDTH,
            restart_points: Vec::new(),
            points_to_drop: 1,
            farthest: 0,
            ends_passed: 0,
        }
    }

    /// Widens the beam, and returns the partial solutions to continue from. Each retry goes further
    /// back. `None` if the widest beam has failed.
    fn restart(&mut self) -> Option<PrefixesByEnd> {
        if self.width == WIDEST {
            return None;
        }
        self.width *= 4;
        let kept = self.restart_points.len().saturating_sub(self.points_to_drop).max(1);
        self.restart_points.truncate(kept);
        self.points_to_drop += 1;
        // Not 0, which would save the same restart point again.
        self.ends_passed = 1;
        Some(self.restart_points.last().expect("the beginning is one").clone())
    }

    /// Notes that the search has reached the time `end`, and saves a restart point now and then.
    /// The partial solutions in `due` wait for that time, and those in `later` for later times.
    fn record_progress(&mut self, end: u32, due: &[LegalPrefix], later: &PrefixesByEnd) {
        if self.ends_passed.is_multiple_of(ENDS) {
            let mut snapshot = later.clone();
            snapshot.insert(end, due.to_vec());
            self.restart_points.push(snapshot);
            if self.restart_points.len() > PLACES {
                self.restart_points.remove(0);
            }
        }
        self.ends_passed += 1;
        // Well past the point at which the narrow beam failed, the search returns to that beam.
        if end > self.farthest + ENDS as u32 {
            self.width = WIDTH;
            self.points_to_drop = 1;
        }
        if self.width == WIDTH {
            self.farthest = self.farthest.max(end);
        }
    }
}

struct Walk {
    calls: Vec<Call>,
    /// Prefix sums over `calls`, of the positive amounts and of the negative amounts.
    parts: Vec<[i64; 2]>,
    /// Each step has some adds (none in the first step) and the reads that they explain.
    steps: Trail,
}

/// Finds a legal order, as call indices. `None` means that no order was found, although there may
/// be one.
pub(super) fn find(history: &History, budget: &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt> {
    search(history, false, budget)
}

/// Finds a legal order like [`find`], but places an add only when it ends or when a read needs it.
/// This takes less time.
pub(super) fn find_due(
    history: &History,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    search(history, true, budget)
}

/// Runs the beam search. With `only_due`, an add is placed only when it ends or a read needs it.
///
/// Partial solutions are grouped by the time at which their next open call ends, and the earliest
/// group is extended first. Returns the order as call indices, or `None` if even the widest beam
/// fails.
fn search(
    history: &History,
    only_due: bool,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<u32>>, Halt> {
    let mut walk = Walk::new(history);
    let mut first = LegalPrefix::default();
    let explained = walk.open(&mut first, budget)?;
    first.step = walk.steps.push(START, explained);
    let mut prefixes = PrefixesByEnd::from([(walk.next_end(&first), vec![first])]);
    let mut retries = Retries::new();

    loop {
        // If every partial solution has failed, go back to a restart point.
        let Some((end, due_prefixes)) = prefixes.pop_first() else {
            let Some(restart_point) = retries.restart() else { return Ok(None) };
            prefixes = restart_point;
            continue;
        };

        // No answered call is open any more, so the order is complete.
        if end == UNENDED {
            let calls = walk.steps.into_path(due_prefixes[0].step).into_iter().flatten();
            return Ok(Some(calls.map(|call| walk.calls[call as usize].place).collect()));
        }

        retries.record_progress(end, &due_prefixes, &prefixes);
        let copies = retries.restart_points.len() + 1;
        let prefixes_held = prefixes.values().map(Vec::len).sum::<usize>() * copies;
        let bytes = prefixes_held * BYTES_PER_PREFIX + walk.steps.len() * BYTES_PER_STEP;
        budget.hold(bytes as u64)?;

        let width = retries.width;
        match only_due {
            true => walk.pass_due(end, due_prefixes, &mut prefixes, width, budget)?,
            false => walk.pass(end, due_prefixes, &mut prefixes, width, budget)?,
        }
    }
}

impl Walk {
    /// Merges the adds and reads by start. `parts` gets the prefix sums of the positive amounts and
    /// of the negative amounts.
    fn new(history: &History) -> Self {
        let adds = history.adds.iter().map(|add| Call {
            place: add.place,
            start: add.start,
            end: add.end,
            amount: add.amount,
            value: None,
        });
        let reads = history.reads.iter().map(|read| Call {
            place: read.place,
            start: read.start,
            end: read.end,
            amount: 0,
            value: Some(read.value),
        });
        let mut calls: Vec<Call> = adds.chain(reads).collect();
        sort::by_keys(&mut calls, |call| (call.start.into(), call.place.into()));

        let mut up = 0;
        let mut down = 0;
        let mut parts = vec![[0, 0]];
        for call in &calls {
            up += call.amount.max(0);
            down += call.amount.min(0);
            parts.push([up, down]);
        }
        Self { calls, parts, steps: Trail::default() }
    }

    /// Returns the earliest end of an open call. Calls that started by then can come next.
    fn next_end(&self, prefix: &LegalPrefix) -> u32 {
        let open = prefix.adds.iter().chain(&prefix.reads);
        open.map(|call| self.calls[*call as usize].end).min().unwrap_or(UNENDED)
    }

    /// Opens the calls that can come next. Adds the reads whose value is the current sum to the
    /// order, and returns them.
    fn open(&self, prefix: &mut LegalPrefix, budget: &mut Budget<'_>) -> Result<Vec<u32>, Halt> {
        let mut explained = Vec::new();
        loop {
            budget.spend((prefix.adds.len() + prefix.reads.len()) as u64)?;
            let mut end = self.next_end(prefix);
            while let Some(call) = self.calls.get(prefix.started).filter(|call| call.start <= end) {
                // Only a read has a value.
                let list = match (call.value, call.end) {
                    (Some(_), _) => &mut prefix.reads,
                    (None, UNENDED) => &mut prefix.unknown,
                    (None, _) => &mut prefix.adds,
                };
                list.push(prefix.started as u32);
                prefix.started += 1;
                end = end.min(call.end);
            }

            // Forget the oldest adds of unknown outcome. They are treated as not having happened.
            let excess = prefix.unknown.len().saturating_sub(MOST_UNKNOWN);
            prefix.unknown.drain(..excess);

            let explained_before = explained.len();
            prefix.reads.retain(|read| {
                let shows_sum = self.calls[*read as usize].value == Some(prefix.sum);
                explained.extend(shows_sum.then_some(*read));
                !shows_sum
            });

            // A read that was placed may let more calls open, so repeat until none is placed.
            if explained.len() == explained_before {
                prefix.explained += explained_before as i64;
                return Ok(explained);
            }
        }
    }

    /// Returns the score of a partial solution, or `None` if some read can no longer be explained.
    ///
    /// A higher score is better. Explained reads, and open adds that can wait long after the time
    /// `end`, raise it. Used adds of unknown outcome lower it. So does an open read whose value is
    /// far from the sum, the more so if the read ends soon or needs most of the available adds.
    fn promise(&self, prefix: &LegalPrefix, end: u32) -> Option<i64> {
        let call = |call: &u32| &self.calls[*call as usize];
        let mut promise = EXPLAINED * prefix.explained - UNKNOWN * prefix.used;
        let mut up = 0;
        let mut down = 0;
        for add in prefix.adds.iter().chain(&prefix.unknown).map(call) {
            up += add.amount.max(0);
            down += add.amount.min(0);
        }
        promise += prefix.adds.iter().map(|add| cost(call(add).end - end)).sum::<i64>();
        for read in prefix.reads.iter().map(call) {
            let distance = read.value.unwrap_or(0) - prefix.sum;
            // The adds that are not open yet, but start before the read ends, can help as well.
            let [later_up, later_down] = self.unopened_amounts(prefix, read.end);
            let reach = if distance > 0 { up + later_up } else { -(down + later_down) };
            if distance.abs() > reach {
                return None;
            }
            promise -= distance_penalty(distance.abs(), reach, read.end - end);
        }
        Some(promise)
    }

    /// Returns the sum of the positive amounts and the sum of the negative amounts among the adds
    /// that start by `time` and that `prefix` has not opened yet.
    fn unopened_amounts(&self, prefix: &LegalPrefix, time: u32) -> [i64; 2] {
        let by_then = self.calls.partition_point(|call| call.start <= time);
        let [up_so_far, down_so_far] = self.parts[prefix.started];
        let [up_by_then, down_by_then] = self.parts[by_then.max(prefix.started)];
        [up_by_then - up_so_far, down_by_then - down_so_far]
    }

    /// Extends partial solutions in which an open call ends at `end`, until they contain that call.
    ///
    /// At most `width` of them are extended, the best first, in batches of a quarter of that. A
    /// result that lacks the call competes in the next batch. The other results go to `prefixes`.
    fn pass(
        &mut self,
        end: u32,
        mut waiting: Vec<LegalPrefix>,
        prefixes: &mut PrefixesByEnd,
        width: usize,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        let mut tried: Vec<LegalPrefix> = Vec::new();
        while tried.len() < width && !waiting.is_empty() {
            let batch_size = (width / 4).min(width - tried.len());
            let batch = take_best(&mut waiting, batch_size, &tried, budget)?;
            for prefix in &batch {
                for next in self.after(prefix, budget)? {
                    match self.next_end(&next) {
                        next_end if next_end == end => waiting.push(next),
                        later => defer(next, prefixes.entry(later).or_default(), width),
                    }
                }
            }
            tried.extend(batch);
        }
        Ok(())
    }

    /// Returns all partial solutions that extend this one by one more add.
    ///
    /// Only one add of each amount is tried: the one that ends first, or else the newest of unknown
    /// outcome.
    fn after(
        &mut self,
        prefix: &LegalPrefix,
        budget: &mut Budget<'_>,
    ) -> Result<Vec<LegalPrefix>, Halt> {
        let mut adds = prefix.adds.clone();
        adds.sort_by_key(|add| self.calls[*add as usize].end);
        adds.extend(prefix.unknown.iter().rev());
        let mut tried_amounts: Vec<i64> = Vec::new();
        let mut extensions = Vec::new();
        for add in adds {
            let amount = self.calls[add as usize].amount;
            if tried_amounts.contains(&amount) {
                continue;
            }
            tried_amounts.push(amount);
            let mut prefix = prefix.clone();
            let mut calls = Vec::with_capacity(1);
            self.place(add, &mut prefix, &mut calls, budget)?;
            extensions.extend(self.finish_step(prefix, calls, budget)?);
        }
        Ok(extensions)
    }

    /// Appends an open add to a partial solution, and then the reads that the add explains. Records
    /// these calls in `calls`.
    fn place(
        &self,
        add: u32,
        prefix: &mut LegalPrefix,
        calls: &mut Vec<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        let Call { amount, end, .. } = self.calls[add as usize];
        prefix.sum += amount;
        prefix.used += i64::from(end == UNENDED);
        let list = if end == UNENDED { &mut prefix.unknown } else { &mut prefix.adds };
        list.retain(|other| *other != add);
        calls.push(add);
        calls.extend(self.open(prefix, budget)?);
        Ok(())
    }

    /// Scores a partial solution that `calls` were appended to, and records them as one step.
    /// Returns `None` if some read can no longer be explained.
    fn finish_step(
        &mut self,
        prefix: LegalPrefix,
        calls: Vec<u32>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<LegalPrefix>, Halt> {
        budget.spend(4 * (prefix.adds.len() + prefix.reads.len()) as u64)?;
        let Some(promise) = self.promise(&prefix, self.next_end(&prefix)) else { return Ok(None) };
        Ok(Some(LegalPrefix { promise, step: self.steps.push(prefix.step, calls), ..prefix }))
    }
}

/// Returns the penalty for an open read that is `distance` away from the current sum and ends after
/// `time_left`. The available adds can move the sum towards the read by at most `reach`.
fn distance_penalty(distance: i64, reach: i64, time_left: u32) -> i64 {
    // The caps prevent overflow.
    let urgency = distance.min(1 << 20) * DISTANCE / i64::from(8 + time_left.min(1 << 20));
    // `share` is in 64ths of `reach`, so its square is shifted back by 12 bits.
    let share = (distance << 6) / reach.max(1);
    let scarcity = (SHARE * share * share) >> 12;
    urgency + scarcity
}

/// Takes up to `batch_size` of the most promising partial solutions out of `waiting`. Duplicates
/// of these solutions or of the `tried` solutions are dropped on the way.
fn take_best(
    waiting: &mut Vec<LegalPrefix>,
    batch_size: usize,
    tried: &[LegalPrefix],
    budget: &mut Budget<'_>,
) -> Result<Vec<LegalPrefix>, Halt> {
    rank(waiting);
    let mut batch: Vec<LegalPrefix> = Vec::new();
    for prefix in std::mem::take(waiting) {
        budget.spend(1 + (tried.len() + batch.len()) as u64 / 8)?;
        if batch.len() == batch_size {
            waiting.push(prefix);
        } else if !tried.iter().chain(&batch).any(|other| other.is_like(&prefix)) {
            batch.push(prefix);
        }
    }
    Ok(batch)
}

/// Sorts partial solutions, the most promising first.
fn rank(prefixes: &mut [LegalPrefix]) {
    prefixes.sort_by_key(|prefix| std::cmp::Reverse(prefix.promise));
}

/// Adds a partial solution to those that wait for the same end. If they are far more than the beam
/// can take, the less promising ones are dropped.
fn defer(prefix: LegalPrefix, waiting: &mut Vec<LegalPrefix>, width: usize) {
    waiting.push(prefix);
    if waiting.len() > 8 * width {
        rank(waiting);
        waiting.truncate(2 * width);
    }
}
