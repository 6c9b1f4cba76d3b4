//! Chooses the sources of the reads that have several candidates, the *ambiguous* reads.
//!
//! An anomaly among the other reads is certain, so the search looks for one first. It then guesses
//! that each session reads from one log, as far behind as it can, because an old source obliges
//! the session to little. Wrong guesses are repaired by a random walk, as in `WalkSAT`: each anomaly
//! moves one of its reads to a nearby candidate. The walk judges only a window of the history, at
//! first a small one, so the cost of a repair does not depend on the length of the history.
//!
//! The walk proves nothing. A model holds only if the whole history passes, and it is violated only
//! if `backtracking` says so.

use super::anomaly::{Anomaly, Link};
use super::backtracking;
use super::execution::{INITIAL, NONE, UNWRITTEN, with_causes};
use super::model::Model;
use super::operation::Operation;
use super::route::judge;
use super::sources::Candidates;
use crate::hash::{Table, hash};
use crate::{Budget, Halt};

/// How many operations the smallest window has on each side of its middle.
const SMALLEST_RADIUS: u32 = 32;
/// The ratio between the sizes of windows.
const GROWTH: u32 = 4;
/// After how many moves of one read the walk gives up.
const MAX_MOVES: u32 = 200;
/// How often the walk may give up before the whole history is left to `backtracking`.
const ATTEMPTS: usize = 4;
/// A history of at most this length needs no walk.
const SHORT: usize = 16;
/// The steps for each operation that are spent on the hope that the store has one log.
const LOG_STEPS: u64 = 400;
/// How many earlier candidates the first guess looks at.
const CONCURRENT_WRITES: usize = 16;
/// Among how many earlier candidates a move looks for a write that a fault has delayed.
const SLOW_WRITES: usize = 2000;

/// Returns an anomaly unless the model holds for some choice of the sources.
pub(super) fn search(
    candidates: &Candidates<'_>,
    model: Model,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    let is_regular = model == Model::ReadAfterWrite;
    let mut guess = if is_regular { candidates.freshest() } else { candidates.latest() };
    // Only the unambiguous reads have a source here.
    let certain = guess_only(candidates, &guess, &|_| false);
    let mut found = judge(candidates.operations, &certain, model, budget)?;

    let suits_walk = model.has_sessions() && guess.len() > SHORT;
    if found.is_none() && certain != guess && suits_walk {
        let first = oldest(candidates, &certain);
        let new_walk = |model| Walk {
            candidates,
            model,
            first: &first,
            sources: first.clone(),
            moves: Vec::new(),
        };

        // The strongest model implies the others, and shows a wrong guess in the smallest window.
        let repair_as_ordered =
            |budget: &mut Budget<'_>| new_walk(Model::OrderedSequential).repair_all(budget);
        if budget.at_most(LOG_STEPS * first.len() as u64, repair_as_ordered) == Ok(true) {
            return Ok(None);
        }

        let mut walk = new_walk(model);
        for attempt in 0..ATTEMPTS {
            if walk.repair_all(budget)? {
                return Ok(None);
            }

            // The reads that stopped the walk may violate the model without the other guesses.
            // Each attempt halves the number of moves that makes a read a suspect.
            let is_suspect = |read: u32| walk.moves[read as usize] >= MAX_MOVES >> attempt;
            let suspects = guess_only(candidates, &guess, &is_suspect);
            found = backtracking::search(candidates, suspects, model, budget)?;
            if found.is_some() {
                break;
            }
        }
        guess = walk.sources;
    }

    // Without ambiguous reads, the first verdict is final.
    if found.is_some() || certain == guess {
        return Ok(found.map(|anomaly| with_causes(anomaly, &[&guess])));
    }
    backtracking::search(candidates, guess, model, budget)
}

/// Copies `guess`, but leaves the ambiguous reads that `is_kept` rejects without a source.
fn guess_only(
    candidates: &Candidates<'_>,
    guess: &[u32],
    is_kept: &dyn Fn(u32) -> bool,
) -> Vec<u32> {
    let mut sources = guess.to_vec();
    for (read, source) in (0..).zip(&mut sources) {
        if !is_kept(read) && candidates.is_ambiguous(read) {
            *source = NONE;
        }
    }
    sources
}

/// Returns for each operation the next certain source that its session reads on the same key,
/// or `NONE` if the session writes the key first or has no such read.
fn next_certain_sources(operations: &[Operation], certain: &[u32]) -> Vec<u32> {
    let mut next = certain.to_vec();
    let mut versions = Table::<(u32, u32), u32>::default();
    for (source, operation) in next.iter_mut().zip(operations).rev() {
        let version = versions.entry((operation.session, operation.key)).or_insert(NONE);
        // Going backwards, a certain read sets the version, and a plain write resets it to `NONE`.
        if *source != NONE || operation.write.is_some() {
            *version = *source;
        }
        *source = *version;
    }
    next
}

/// Guesses for each read the oldest candidate that a log in real-time order allows, unless the
/// session certainly reads an even older one afterwards.
///
/// `certain` holds the sources of the unambiguous reads. The *floor* of a session is the position
/// in the history up to which it has seen the log.
fn oldest(candidates: &Candidates<'_>, certain: &[u32]) -> Vec<u32> {
    let next_certain = next_certain_sources(candidates.operations, certain);
    // The write that each session last saw or made on each key.
    let mut versions = Table::<(u32, u32), u32>::default();
    let mut sources = candidates.latest();
    // The acknowledged writes of each key, and the last write that each session has seen.
    let mut logs = Table::<u32, Vec<u32>>::default();
    let mut floors = Table::<u32, u32>::default();

    for (position, operation) in (0_u32..).zip(candidates.operations) {
        let source = &mut sources[position as usize];
        let next_certain = next_certain[position as usize];
        let log = logs.entry(operation.key).or_default();
        let floor = floors.entry(operation.session).or_default();
        let version = versions.entry((operation.session, operation.key)).or_insert(INITIAL);

        if operation.write.is_some() || operation.is_final {
            *floor = position;
        }
        if candidates.is_ambiguous(position) {
            *source =
                oldest_current(candidates, position, log, *floor, *version).unwrap_or(*source);
            let reads_older_next = after(next_certain) < after(*source);
            if reads_older_next && fits(candidates, position, next_certain) {
                *source = next_certain;
            }
        }

        let reads_a_write = *source < UNWRITTEN;
        if reads_a_write {
            *floor = (*floor).max(*source);
        }

        let is_write = operation.write.is_some();
        *version = if is_write { position } else { *source };
        if is_write && !operation.is_unknown {
            log.push(position);
        }
    }
    sources
}

/// Returns the likely source of `read`, preferring an old source that is *current*: no write that
/// the session has seen had certainly replaced it.
///
/// `log` lists the acknowledged writes of the key, which the session has seen up to the position
/// `floor`. `version` is the write that the session last saw or made on the key.
fn oldest_current(
    candidates: &Candidates<'_>,
    read: u32,
    log: &[u32],
    floor: u32,
    version: u32,
) -> Option<u32> {
    let at = |index: u32| &candidates.operations[index as usize];
    let mut seen = log[..log.partition_point(|write| *write <= floor)].iter().copied();
    let last_seen_write = seen.rfind(|write| *write == floor || at(*write).end < at(floor).start);

    // A write of unknown outcome probably took effect within the next two writes.
    let end = |write: u32| {
        if !at(write).is_unknown {
            return at(write).end;
        }
        let following = log.partition_point(|logged| *logged < write);
        log.get(following + 1).map_or(u64::MAX, |later| at(*later).end)
    };
    let is_current = |source: &u32| {
        last_seen_write.is_none_or(|last| *source != INITIAL && end(*source) >= at(last).start)
    };

    let may_be_unchanged = fits(candidates, read, version) && is_current(&version);
    let unchanged = may_be_unchanged.then_some(version);
    let likely_sources = || {
        let (early, late) = candidates.around(read, floor + 1);
        unchanged.into_iter().chain(early.take(CONCURRENT_WRITES).filter(is_current)).chain(late)
    };

    // A write that a fault delays usually takes effect just before it ends.
    let has_ended = |source: &u32| *source == INITIAL || end(*source) <= at(read).end;
    likely_sources().find(has_ended).or_else(|| likely_sources().max())
}

/// Returns whether `source` is a candidate of `read`.
fn fits(candidates: &Candidates<'_>, read: u32, source: u32) -> bool {
    let (mut up_to_source, _) = candidates.around(read, after(source));
    up_to_source.next() == Some(source)
}

/// Returns the position that follows a source.
fn after(source: u32) -> u32 {
    if source < UNWRITTEN { source + 1 } else { 0 }
}

/// The part that a read plays in an anomaly.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ReadRole {
    /// The read saw a value that had been replaced.
    Stale,
    /// The read only passed on what it saw.
    Relay,
    Other,
}

impl ReadRole {
    /// Returns the part that `read` plays: a stale read saw a replaced value, and a relay only
    /// passed on what it saw.
    fn of(read: u32, anomaly: &Anomaly) -> Self {
        let steps = || anomaly.cases.iter().flatten();
        let is_replaced = |link| matches!(link, Link::Overwrite | Link::AssumedOverwrite);
        let is_stale = anomaly.read == Some(read)
            || steps().any(|step| step.from == read && is_replaced(step.link));
        if is_stale {
            Self::Stale
        } else if steps().any(|step| step.to == read && step.link == Link::ReadFrom) {
            Self::Relay
        } else {
            Self::Other
        }
    }
}

/// A pseudo-random generator for the choices of one move.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u32) -> u32 {
        self.0 = hash(self.0, &[1, 2]);
        self.0 as u32 % bound
    }
}

struct Walk<'a> {
    candidates: &'a Candidates<'a>,
    model: Model,
    sources: Vec<u32>,
    /// How often each read was moved.
    moves: Vec<u32>,
    /// The sources with which the walk began.
    first: &'a [u32],
}

impl Walk<'_> {
    /// Returns whether the walk found sources for which the model holds.
    fn repair_all(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        let count = self.sources.len() as u32;
        // Each round repairs overlapping windows. They grow until they span the whole history.
        let mut radius = SMALLEST_RADIUS;
        self.moves = vec![0; self.sources.len()];
        while judge(self.candidates.operations, &self.sources, self.model, budget)?.is_some() {
            for middle in (0..count).step_by(radius as usize) {
                if !self.repair(middle, radius, budget)? {
                    return Ok(false);
                }
            }
            if radius >= count {
                return Ok(false);
            }
            radius = radius.saturating_mul(GROWTH);
        }
        Ok(true)
    }

    /// Moves reads until a window has no anomaly. Returns false if the walk gives up.
    fn repair(&mut self, middle: u32, radius: u32, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        while let Some(anomaly) = self.judge_window(middle, radius, budget)? {
            let Some(read) = self.move_read(&anomaly, budget.spent()) else { return Ok(false) };
            // The move may cause anomalies nearby, which a smaller window repairs more cheaply.
            if radius > SMALLEST_RADIUS && !self.repair(read, radius / GROWTH, budget)? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Judges the operations of a window together with their sources.
    ///
    /// The window reaches `radius` operations to each side of `middle`. Sources outside it count
    /// only as writes. The anomaly names positions in the whole history.
    fn judge_window(
        &self,
        middle: u32,
        radius: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Anomaly>, Halt> {
        let window = middle.saturating_sub(radius)
            ..middle.saturating_add(radius).min(self.sources.len() as u32);
        let source =
            |index: u32| if window.contains(&index) { self.sources[index as usize] } else { NONE };
        let outside_sources = window
            .clone()
            .map(source)
            .filter(|write| *write < UNWRITTEN && !window.contains(write));
        let mut kept = Vec::from_iter(outside_sources.chain(window.clone()));
        kept.sort_unstable();
        kept.dedup();
        let part = self.standalone_operations(&kept);
        // Markers such as `NONE` are not in `kept`, and stay as they are.
        let place = |index: u32| kept.binary_search(&index).map_or(index, |place| place as u32);
        let sources = Vec::from_iter(kept.iter().map(|index| place(source(*index))));
        let found = judge(&part, &sources, self.model, budget)?;
        Ok(found.map(|anomaly| anomaly.renumbered(|place| kept[place as usize])))
    }

    /// Returns the operations at the positions `kept` as a history of their own, in which no read
    /// is final.
    fn standalone_operations(&self, kept: &[u32]) -> Vec<Operation> {
        // Sessions and keys index arrays, so the window numbers them anew from 0.
        let renumber = |numbers: &mut Table<u32, u32>, old| {
            let next = numbers.len() as u32;
            *numbers.entry(old).or_insert(next)
        };
        let mut sessions = Table::default();
        let mut keys = Table::default();
        Vec::from_iter(kept.iter().map(|index| {
            let operation = self.candidates.operations[*index as usize];
            let session = renumber(&mut sessions, operation.session);
            let key = renumber(&mut keys, operation.key);
            Operation { session, key, is_final: false, ..operation }
        }))
    }

    /// Gives one read of an anomaly another source, and returns the read. The odds of all choices
    /// were tuned on the stores of the tests.
    ///
    /// Returns `None` if the anomaly has no ambiguous read, or if the read has used up its moves.
    fn move_read(&mut self, anomaly: &Anomaly, seed: u64) -> Option<u32> {
        let mut random = Random(seed);
        let named = anomaly.operations.iter().copied();
        let reads = named.filter(|index| self.candidates.is_ambiguous(*index));
        // Prefer the reads that were moved least often, with some noise.
        let read = reads.min_by_key(|read| self.moves[*read as usize] + random.below(16))?;
        let role = ReadRole::of(read, anomaly);
        let nearby = self.nearby_source(read, role, &mut random);
        let far = self.far_source(read, role, anomaly, &mut random);
        let source = &mut self.sources[read as usize];
        let moves = &mut self.moves[read as usize];
        *source = far.filter(|write| write != source).or(nearby).unwrap_or(*source);
        *moves += 1;
        (*moves < MAX_MOVES).then_some(read)
    }

    /// Returns a candidate near the present source of `read`: usually an older candidate for a
    /// relay, and a newer candidate otherwise. The distance grows with the moves of the read.
    fn nearby_source(&self, read: u32, role: ReadRole, random: &mut Random) -> Option<u32> {
        let (early, late) = self.candidates.around(read, after(self.sources[read as usize]));
        let distance = 1 + random.below(1 + self.moves[read as usize] / 16) as usize;
        // The first of the `early` candidates is the present source.
        let older = early.skip(1).take(distance).last();
        let newer = late.take(distance).last();
        let is_relay = role == ReadRole::Relay;
        let follows_rule = random.below(32) > 0;
        let prefers_older = if follows_rule { is_relay } else { !is_relay };
        if prefers_older {
            return older.or(newer);
        }
        // An older source rarely helps a stale read.
        let allows_older = older.is_some() && (role != ReadRole::Stale || random.below(4) == 0);
        if allows_older { newer.or(older) } else { newer }
    }

    /// Draws a source for `read` that may be far from the present source. The four equally likely
    /// choices are the first guess, a write that the anomaly names, a slow write, and nothing.
    fn far_source(
        &self,
        read: u32,
        role: ReadRole,
        anomaly: &Anomaly,
        random: &mut Random,
    ) -> Option<u32> {
        let candidates = self.candidates;
        let source = self.sources[read as usize];
        let stays_stale = role == ReadRole::Stale && self.moves[read as usize] > 16;

        match random.below(4) {
            0 => Some(self.first[read as usize]),
            1 => {
                let named = anomaly.operations.iter().copied();
                let others =
                    named.filter(|write| *write != source && fits(candidates, read, *write));
                others.min_by_key(|_| random.below(16))
            }
            2 if stays_stale => {
                // A slow write began earlier, but was still open when the present source began.
                let at = |index: u32| candidates.operations.get(index as usize);
                let source_start = at(source).map(|write| write.start);
                let overlaps = |index: &u32| match source_start {
                    Some(start) => at(*index).is_some_and(|write| write.end >= start),
                    // The initial value has no start.
                    None => true,
                };
                let (earlier, _) = candidates.around(read, source);
                earlier.take(SLOW_WRITES).filter(overlaps).min_by_key(|_| random.below(16))
            }
            _ => None,
        }
    }
}
