//! Guesses which write each read saw, if several writes left the same value.
//!
//! A wrong guess does no harm: an order that results from it is checked like any other, and if no
//! order is found, the algorithm declines. So the guesses do not have to be the best ones, only
//! good enough most of the time.
//!
//! A guess can only prove a history legal. But if the algorithm leaves out the reads that may have
//! seen several writes, and the other blocks are in conflict, the history is illegal whatever those
//! reads saw.
//!
//! Two blocks are in conflict if each must come before the other (see `zones`). Initially each read
//! joins the block in which all calls, including the read, overlap for the longest time. Then,
//! while two blocks are in conflict, one of their reads moves to the block that leaves the fewest
//! conflicts. This is a local search with the min-conflicts heuristic, and each step looks at only
//! a few blocks.

use super::history::{BEFORE, NEVER, RegisterHistory};
use super::sources::{Candidates, Sources};
use crate::budget::{Budget, Halt};
use crate::fast::zones::Zone;
use crate::hash::{Table, hash};
use crate::problem::NONE;
use std::collections::{BTreeMap, VecDeque};

/// The maximum number of writes considered for one read.
const MOST_CANDIDATES: usize = 16;
/// The search may move reads between blocks this many times, plus once per read.
const LEAST_MOVES: usize = 1_000;
/// The search gives up after this many conflicts for which no read could be moved.
const MOST_FAILURES: usize = 100;
/// The tabu tenure: for this many moves, a read may not return to a write that it left.
const MOVES_BEFORE_RETRY: usize = 10;

/// Chooses a write for each read that may have seen several. Returns true if no conflict is left.
///
/// The choices are recorded in `sources`. Gives up and returns false if the source of a cas is
/// unclear as well.
pub(super) fn choose_sources(
    history: &RegisterHistory,
    sources: &mut Sources,
    budget: &mut Budget<'_>,
) -> Result<bool, Halt> {
    let mut reads = std::mem::take(&mut sources.unclear);
    let is_cas = |place: &u32| history.calls[*place as usize].leaves().is_some();
    let Some(candidates) = sources.candidates.take() else { return Ok(false) };
    if reads.iter().any(is_cas) {
        return Ok(false);
    }

    budget.spend(8 * history.calls.len() as u64)?;
    reads.sort_unstable_by_key(|place| (history.calls[*place as usize].end, *place));
    let mut blocks = GuessedBlocks::new(history, sources);
    for place in reads {
        budget.spend(MOST_CANDIDATES as u64)?;
        if !blocks.add(place, history, sources, &candidates) {
            return Ok(false);
        }
    }
    if !blocks.resolve_conflicts(budget)? {
        return Ok(false);
    }

    for read in &blocks.reads {
        let source = read.sources[read.chosen];
        sources.of[read.place as usize] = source;
        // A write of unknown outcome has happened if a read saw it. The initial state has no entry.
        if let Some(happened) = sources.happened.get_mut(source as usize) {
            *happened = true;
        }
    }
    Ok(true)
}

/// A read that may have seen one of several writes.
struct Read {
    place: u32,
    span: Zone,
    sources: Vec<u32>,
    chosen: usize,
}

/// A change of the write that a read is assumed to have seen.
#[derive(Clone, Copy)]
struct Move {
    /// An index into [`GuessedBlocks::reads`].
    read: u32,
    /// The new write, as an index into [`Read::sources`].
    chosen: usize,
}

/// For each `(read, write)` pair, the number of the move in which the read last left the write.
type TabuList = Table<(u32, u32), usize>;

/// All blocks (see `grouping`), with a guess for each read that may have seen several writes. A
/// block is identified by the index of one of its writes. The initial state has the index after the
/// last call.
struct GuessedBlocks {
    /// A union-find forest. Each write points to another write of its block. The write that
    /// identifies the block points to itself.
    parents: Vec<u32>,
    /// The time constraints on each block, ignoring the reads that may have seen several writes.
    fixed: Vec<Zone>,
    /// The time constraints on each block, including the reads that are currently assigned to it.
    zones: Vec<Zone>,
    /// For each write, the end of the cas that replaced its state. Reads that started later cannot
    /// have seen the write.
    replaced_at: Vec<u64>,
    /// For each write, whether it certainly happened.
    happened: Vec<bool>,
    reads: Vec<Read>,
    /// For each block, the reads that are currently assigned to it and may move to another block.
    members: Table<u32, Vec<u32>>,
    /// The last start of each forward block (see `zones`), keyed by the bit width of the block's
    /// length and then by its first end. This index finds the blocks that overlap a given moment
    /// without scanning all earlier blocks.
    forward: BTreeMap<u32, BTreeMap<(u64, u32), u64>>,
    /// The first end of each block that is not forward, by last start.
    others: BTreeMap<(u64, u32), u64>,
}

impl GuessedBlocks {
    /// Builds the blocks from the calls whose source is known. The tables have an entry for each
    /// call, and a last entry for the initial state.
    fn new(history: &RegisterHistory, sources: &Sources) -> Self {
        let initial = history.initial();
        let mut fixed: Vec<Zone> = Vec::with_capacity(history.calls.len() + 1);
        fixed.extend(history.calls.iter().map(|call| zone(call.start, call.end)));
        fixed.push(zone(BEFORE, BEFORE));
        let mut blocks = Self {
            parents: (0..=initial).collect(),
            fixed,
            zones: Vec::new(),
            replaced_at: vec![NEVER; history.calls.len() + 1],
            happened: sources.happened.iter().copied().chain([true]).collect(),
            reads: Vec::new(),
            members: Table::default(),
            forward: BTreeMap::new(),
            others: BTreeMap::new(),
        };

        for (place, call) in (0_u32..).zip(&history.calls) {
            let source = sources.of[place as usize];
            if source != NONE && sources.happened[place as usize] {
                blocks.merge(place, source);
                if call.leaves().is_some() {
                    blocks.replaced_at[source as usize] = call.end;
                }
            }
        }

        blocks.zones = blocks.fixed.clone();
        // Index each block once, under the write or initial state that identifies it.
        for place in 0..=initial {
            let is_mutator =
                history.calls.get(place as usize).is_none_or(|call| call.leaves().is_some());
            if is_mutator && blocks.parents[place as usize] == place {
                blocks.insert(place);
            }
        }
        blocks
    }

    /// Merges the block of the call at `place` into the block of `source`, the write that it saw.
    fn merge(&mut self, place: u32, source: u32) {
        let own = self.block_of(place);
        let root = self.block_of(source);
        self.fixed[root as usize] = join(self.fixed[root as usize], self.fixed[own as usize]);
        self.parents[own as usize] = root;
    }

    /// Returns the index that identifies a write's block.
    fn block_of(&mut self, mut place: u32) -> u32 {
        while self.parents[place as usize] != place {
            let next = self.parents[place as usize];
            self.parents[place as usize] = self.parents[next as usize];
            place = next;
        }
        place
    }

    /// Returns whether any call of the block happened.
    fn has_happened(&self, block: u32) -> bool {
        self.happened[block as usize] || self.members.contains_key(&block)
    }

    /// Adds a block to the index `forward` or `others`, unless none of its calls happened.
    fn insert(&mut self, block: u32) {
        if !self.has_happened(block) {
            return;
        }
        let Zone { first_end, last_start } = self.zones[block as usize];
        if first_end < last_start {
            // Forward blocks (see `zones`) are grouped by the bit width of their length.
            let of_length = self.forward.entry(bits(last_start - first_end)).or_default();
            of_length.insert((first_end, block), last_start);
        } else {
            self.others.insert((last_start, block), first_end);
        }
    }

    /// Adds a read to a block if `is_member` is set. Otherwise removes the read from the block.
    fn change(&mut self, block: u32, read: u32, is_member: bool) {
        let Zone { first_end, last_start } = self.zones[block as usize];
        // The zone is about to change, so take the block out of both indexes and insert it again.
        let length = last_start.saturating_sub(first_end);
        if let Some(of_length) = self.forward.get_mut(&bits(length)) {
            of_length.remove(&(first_end, block));
        }
        self.others.remove(&(last_start, block));
        let members = self.members.entry(block).or_default();
        match is_member {
            true => members.push(read),
            false => members.retain(|member| *member != read),
        }
        if members.is_empty() {
            self.members.remove(&block);
        }
        self.zones[block as usize] = self.zone_without(block, NONE);
        self.insert(block);
    }

    /// Returns the time constraints on a block without one of its reads.
    fn zone_without(&self, block: u32, read: u32) -> Zone {
        let members = self.members.get(&block).map_or(&[][..], |members| members);
        let others = members.iter().filter(|member| **member != read);
        others.fold(self.fixed[block as usize], |zone, member| {
            join(zone, self.reads[*member as usize].span)
        })
    }

    /// Adds a read to the block in which all calls, including the read, overlap for the longest
    /// time. Returns false if the read cannot belong to any block.
    fn add(
        &mut self,
        place: u32,
        history: &RegisterHistory,
        sources: &Sources,
        candidates: &Candidates,
    ) -> bool {
        let call = &history.calls[place as usize];
        let span = zone(call.start, call.end);
        let is_possible = |source: &u32| {
            let writer = history.calls.get(*source as usize);
            // A cas of unknown outcome is not considered, because the write that it saw would have
            // to be guessed as well.
            let is_certain = sources.happened.get(*source as usize).is_none_or(|is| *is);
            let stands_alone = writer.is_none_or(|writer| writer.needs().is_none());
            (is_certain || stands_alone) && self.replaced_at[*source as usize] >= call.start
        };

        let visible = candidates.visible_writes(history, place);
        let sources: Vec<u32> = visible.filter(is_possible).take(MOST_CANDIDATES).collect();
        let longest_overlap =
            (0..sources.len()).max_by_key(|index| self.overlap(sources[*index], span));
        let Some(chosen) = longest_overlap else { return false };

        let block = self.block_of(sources[chosen]);
        self.reads.push(Read { place, span, sources, chosen });
        let is_member = true;
        self.change(block, self.reads.len() as u32 - 1, is_member);
        true
    }

    /// Returns for how long `span` and all calls in the block of `write` are open together. The
    /// result is negative if they never are.
    fn overlap(&mut self, write: u32, span: Zone) -> i128 {
        let block = self.block_of(write);
        let Zone { first_end, last_start } = join(self.zones[block as usize], span);
        i128::from(first_end) - i128::from(last_start)
    }

    /// Returns the blocks that conflict with `zone`, except the two blocks in `but`.
    fn conflicts(&self, zone: Zone, but: [u32; 2]) -> impl Iterator<Item = u32> {
        let Zone { first_end, last_start } = zone;
        // `forward` maps first ends to last starts, in groups by the bit width of the length. That
        // width limits how early an overlapping block can begin.
        let forward = self.forward.iter().flat_map(move |(bits, of_length)| {
            let longest = u64::MAX >> (u64::BITS - bits);
            let from = first_end.saturating_sub(longest).min(last_start);
            of_length.range((from, 0)..(last_start, 0))
        });
        let forward = forward.filter(move |(_, other)| **other > first_end);
        // `others` maps last starts to first ends. Such a block conflicts if it lies within `zone`.
        let within = (first_end.saturating_add(1).min(last_start), 0)..(last_start, 0);
        let others = self.others.range(within).filter(move |(_, other)| **other < last_start);
        forward
            .chain(others)
            .map(|((_, block), _)| *block)
            .filter(move |block| !but.contains(block))
    }

    /// Returns the forward blocks (see `zones`) that conflict with another block.
    fn blocks_in_conflict(&self, budget: &mut Budget<'_>) -> Result<VecDeque<u32>, Halt> {
        let mut blocks = VecDeque::new();
        for &(_, block) in self.forward.values().flat_map(BTreeMap::keys) {
            budget.spend(1)?;
            if self.conflicts(self.zones[block as usize], [block, NONE]).next().is_some() {
                blocks.push_back(block);
            }
        }
        Ok(blocks)
    }

    /// Moves reads until no two blocks are in conflict. Returns false if that takes too long.
    fn resolve_conflicts(&mut self, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        let mut waiting = self.blocks_in_conflict(budget)?;
        let mut tabu = TabuList::default();
        let mut moves = 0;
        let mut failures = 0;

        while let Some(block) = waiting.pop_front() {
            if !self.has_happened(block) {
                continue;
            }
            let rivals: Vec<u32> =
                self.conflicts(self.zones[block as usize], [block, NONE]).collect();
            budget.spend(1 + rivals.len() as u64)?;
            if rivals.is_empty() {
                continue;
            }

            moves += 1;
            if moves > LEAST_MOVES + self.reads.len() {
                return Ok(false);
            }

            // The hash picks a rival pseudo-randomly, but the same one in every run.
            let rival = rivals[hash(moves as u64, &[]) as usize % rivals.len()];
            // One move may not end all conflicts of this block, so check it again later.
            waiting.push_back(block);
            if let Some(best) = self.best_move([block, rival], moves, &tabu, budget)? {
                let read = &mut self.reads[best.read as usize];
                let old_write = read.sources[read.chosen];
                let new_write = read.sources[best.chosen];
                read.chosen = best.chosen;
                tabu.insert((best.read, old_write), moves);

                let old_block = self.block_of(old_write);
                let new_block = self.block_of(new_write);
                // The read leaves the old block and joins the new one.
                self.change(old_block, best.read, false);
                self.change(new_block, best.read, true);
                waiting.extend([rival, old_block, new_block]);
            } else {
                failures += 1;
                if failures > MOST_FAILURES {
                    return Ok(false);
                }
            }
        }
        Ok(true)
    }

    /// Returns the move of a read out of these two blocks that leaves the fewest conflicts. `moves`
    /// is the number of this move.
    fn best_move(
        &mut self,
        blocks: [u32; 2],
        moves: usize,
        tabu: &TabuList,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Move>, Halt> {
        let mut best = None;
        let mut best_rank = None;
        for from in blocks {
            let now = self.zones[from as usize];
            let members = self.members.get(&from).cloned().unwrap_or_default();
            for read in members {
                let Read { span, .. } = self.reads[read as usize];
                if span.first_end != now.first_end && span.last_start != now.last_start {
                    // Moving this read would not change the time constraints on the block.
                    continue;
                }

                let without = self.zone_without(from, read);
                // A block whose write has an unknown outcome disappears with its last read.
                let from_survives = self.happened[from as usize] || self.members[&from].len() > 1;
                let remainder = from_survives.then_some(without);
                for chosen in 0..self.reads[read as usize].sources.len() {
                    let source = self.reads[read as usize].sources[chosen];
                    let to = self.block_of(source);
                    let left_at = tabu.get(&(read, source));
                    let is_tabu =
                        left_at.is_some_and(|left_at| moves - left_at <= MOVES_BEFORE_RETRY);
                    if to == from || is_tabu {
                        continue;
                    }

                    let added_conflicts = self.added_conflicts(span, from, remainder, to);
                    budget.spend(8)?;
                    let tie_breaker = hash(moves as u64, &[u64::from(read), chosen as u64]);
                    let rank = (added_conflicts, tie_breaker);
                    if best_rank.is_none_or(|best_rank: (i64, u64)| rank < best_rank) {
                        best_rank = Some(rank);
                        best = Some(Move { read, chosen });
                    }
                }
            }
        }
        Ok(best)
    }

    /// Returns how many more conflicts there are once a read with this `span` has moved between the
    /// blocks `from` and `to`. `remainder` is the zone of `from` afterwards, or `None` if no call
    /// that happened is left in that block.
    fn added_conflicts(&self, span: Zone, from: u32, remainder: Option<Zone>, to: u32) -> i64 {
        let with_other_blocks = |zone: Zone| self.conflicts(zone, [from, to]).count() as i64;
        let old_from = self.zones[from as usize];
        let old_to = self.zones[to as usize];
        let mut before = with_other_blocks(old_from);
        if self.has_happened(to) {
            before += with_other_blocks(old_to) + i64::from(are_in_conflict(old_from, old_to));
        }
        let new_to = join(old_to, span);
        let mut after = with_other_blocks(new_to);
        if let Some(new_from) = remainder {
            after += with_other_blocks(new_from) + i64::from(are_in_conflict(new_from, new_to));
        }
        after - before
    }
}

/// Returns the bit width of `length`, at least 1.
fn bits(length: u64) -> u32 {
    (u64::BITS - length.leading_zeros()).max(1)
}

fn zone(start: u64, end: u64) -> Zone {
    Zone { first_end: end, last_start: start }
}

fn join(a: Zone, b: Zone) -> Zone {
    zone(a.last_start.max(b.last_start), a.first_end.min(b.first_end))
}

/// Returns whether two blocks are in conflict: each must come before the other.
fn are_in_conflict(a: Zone, b: Zone) -> bool {
    a.first_end < b.last_start && b.first_end < a.last_start
}
