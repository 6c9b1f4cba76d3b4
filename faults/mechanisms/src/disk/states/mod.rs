//! Crash states: what a power loss at a [moment](Moment) would have left, kept while the node goes on.
//!
//! The disk clones its tree at a moment, which shares all pages. The controller takes one such *snapshot* at a time, the
//! least tried and rarest first. `forms` draws the states that a snapshot can leave, and `export` writes one to a folder.
//! Both run on a thread of their own, so the node does not wait for them.
//! `first_start` keeps the snapshots from before the work.

mod export;
mod first_start;
mod forms;
#[cfg(test)]
mod tests;

use super::model::Tree;
use super::model::content::PAGE;
use faults::disk::{StateCommand, StateReply};
use faults::{Moment, Random};
use first_start::FirstStart;
use forms::Snapshot;
use nix::time::{ClockId, clock_gettime};
use std::collections::{BTreeMap, BTreeSet};
use std::panic::AssertUnwindSafe;
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

/// The most snapshots that wait.
const SNAPSHOT_LIMIT: u64 = 64;
/// The most bytes in the files of all waiting snapshots. Their tables of pages take about a hundredth of that.
const FILES_LIMIT_BYTES: u64 = 8 << 30;
/// A snapshot keeps pages alive that the node has replaced, so it is dropped once the node has written this much.
const WRITTEN_LIMIT_BYTES: u64 = 256 << 20;
/// The most situations that are told apart.
const SITUATION_LIMIT: usize = 4096;
/// Cloning takes at most one of so many parts of the time, apart from a burst of new moments.
const TIME_PARTS: u32 = 50;
const BURST: Duration = Duration::from_millis(400);
/// For how many syncs a change of a name or a length is a part of the situation.
const SYNCS_AFTER_CHANGE: u8 = 2;
/// How many times as often the first sync after such a change is tried. Most is unsynced then.
const FIRST_SYNC_WEIGHT: u64 = 4;
/// After a change that has come no more often, even a moment that was tried counts as new.
const RARE_CHANGE: u64 = 2;

/// The last change of a name or a length, and how many syncs have followed it.
type LastChange = Option<(String, u8)>;
/// A moment with what came before. A common sync is rare if it is the first after a file has grown.
type Situation = (Moment, LastChange);

/// A write, divided where a power loss could tear it.
#[derive(Clone, Copy)]
pub(super) struct DividedWrite<'a> {
    pub(super) inode: u64,
    pub(super) offset: u64,
    /// The first part of the data.
    pub(super) kept: &'a [u8],
    /// The rest of the data.
    pub(super) lost: &'a [u8],
}

/// The order in which snapshots are tried. The least is best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_tried: bool,
    /// The weighted turns of the situation.
    turns: u64,
    /// How often its rarest operation came. Threads pair common operations in ever new ways, so a moment is not rare just
    /// because it came once.
    rarest: u64,
    /// The torn states before a sync include those of the writes that it follows, so other moments can wait.
    precedes_no_sync: bool,
}

struct WaitingSnapshot {
    tree: Tree,
    time: Duration,
    rank: Rank,
    /// The bytes that the node had written by then.
    written: u64,
    /// How often the situation has come since it was last taken.
    occurrences: u64,
}

/// The snapshots of one disk.
#[derive(Default)]
pub(super) struct Snapshots {
    /// Whether a node may have been told that data is durable before the tree says so.
    pub(super) is_behind: bool,
    /// `None` while no snapshots are taken.
    random: Option<Random>,
    last_change: LastChange,
    written: u64,
    /// When cloning will be within its share of the time again.
    rested: Option<Instant>,
    /// How often each operation has come.
    seen: BTreeMap<String, u64>,
    tried: BTreeSet<Moment>,
    turns: BTreeMap<Situation, u64>,
    waiting: BTreeMap<Situation, WaitingSnapshot>,
    first_start: FirstStart,
    current: Option<Arc<Snapshot>>,
    baseline: Option<Arc<Snapshot>>,
    writer: AssertUnwindSafe<Option<JoinHandle<StateReply>>>,
}

impl Snapshots {
    /// Carries out a command of the controller. `Write` only starts a thread that writes a state to
    /// a folder, and `Poll` fetches its result.
    pub(super) fn execute(&mut self, command: StateCommand) -> StateReply {
        match command {
            StateCommand::Start(seed) => self.random = Some(Random::new(seed, 0)),
            StateCommand::Stop => *self = Self::default(),
            StateCommand::Next | StateCommand::NextNew => {
                let may_repeat = matches!(command, StateCommand::Next);
                return self.take_best(may_repeat).unwrap_or_default();
            }
            StateCommand::KeepBaseline => self.baseline.clone_from(&self.current),
            StateCommand::Tried(moment) => {
                if self.tried.len() < SITUATION_LIMIT {
                    self.tried.insert(moment);
                }
            }
            StateCommand::Write { is_baseline, form, folder } => {
                let snapshot = if is_baseline { &self.baseline } else { &self.current };
                let Some(snapshot) = snapshot.clone() else { return StateReply::Nothing };
                return self.start_writer(snapshot, form, folder);
            }
            StateCommand::Poll => return self.poll_writer(),
            StateCommand::BeginFirstStart => self.first_start.is_in_progress = true,
            StateCommand::NextOfFirstStart => {
                if let Some((moment, time, tree)) = self.first_start.waiting.pop_front() {
                    self.current = Some(Arc::new(Snapshot::without_loss(tree)));
                    return StateReply::Current(moment, time);
                }
            }
        }
        StateReply::Nothing
    }

    /// Takes no more snapshots of the first start. Returns whether they were being taken.
    pub(super) fn end_first_start(&mut self) -> bool {
        std::mem::take(&mut self.first_start.is_in_progress)
    }

    /// Starts a thread that writes state number `form` of a snapshot to `folder`.
    fn start_writer(
        &mut self,
        snapshot: Arc<Snapshot>,
        form: usize,
        folder: PathBuf,
    ) -> StateReply {
        let write = move || {
            let Some((tree, survived)) = snapshot.state(form) else { return StateReply::Nothing };
            match export::write(&tree, &folder) {
                Ok(()) => StateReply::Complete(survived),
                Err(error) => failed(error),
            }
        };
        match std::thread::Builder::new().spawn(write) {
            Ok(writer) => {
                *self.writer = Some(writer);
                StateReply::Writing
            }
            Err(error) => failed(error),
        }
    }

    /// Returns the result of the writing thread if it has ended, without waiting.
    fn poll_writer(&mut self) -> StateReply {
        match self.writer.take_if(|writer| writer.is_finished()) {
            Some(writer) => writer.join().unwrap_or_else(|_| failed("a panic")),
            None if self.writer.is_some() => StateReply::Writing,
            None => StateReply::Nothing,
        }
    }

    /// Makes the waiting snapshot with the best rank the current one, and counts its turn.
    fn take_best(&mut self, may_repeat: bool) -> Option<StateReply> {
        // Rank again with the current counts, because every operation looks rare when it first comes.
        let ranks = Vec::from_iter(self.waiting.keys().map(|situation| self.rank(situation)));
        for (waiting, rank) in self.waiting.values_mut().zip(ranks) {
            waiting.rank = rank;
        }
        let wanted =
            self.waiting.iter().filter(|(_, snapshot)| may_repeat || !snapshot.rank.is_tried);
        let (best, _) = wanted.min_by_key(|(_, waiting)| waiting.rank)?;
        let best = best.clone();
        let WaitingSnapshot { tree, time, .. } = self.waiting.remove(&best)?;
        self.current = Some(Arc::new(Snapshot::new(tree, self.random.as_mut()?.draw())));
        let (moment, last_change) = best.clone();
        // `last_change` is the last change of a name or length, with the number of syncs since. A
        // turn of the first sync costs less, so that sync is tried more often.
        let is_first_sync = moment.precedes_sync() && matches!(last_change, Some((_, 0)));
        let cost = if is_first_sync { 1 } else { FIRST_SYNC_WEIGHT };
        *self.turns.entry(best).or_default() += cost;
        Some(StateReply::Current(moment, time))
    }

    /// Ranks a situation: a moment, with the last change of a name or length before it. The lowest
    /// rank is tried first.
    fn rank(&self, situation: &Situation) -> Rank {
        let (moment, change) = situation;
        let turns = self.turns.get(situation).copied().unwrap_or(0);
        let count = |operation: &str| self.seen.get(operation).copied();
        let changes = change.as_ref().map(|(change, _)| count(change).unwrap_or(0));
        // A moment that was tried counts as new after a rare change. That does not hold if the
        // moment itself names the change, because it is then the same situation on every node.
        let is_new = turns == 0
            && changes.is_some_and(|count| count <= RARE_CHANGE)
            && !moment.follows_layout_change();
        let counts = [count(&operation(moment)), count(&moment.step()), changes];
        Rank {
            is_tried: self.tried.contains(moment) && !is_new,
            turns,
            rarest: counts.into_iter().flatten().min().unwrap_or(0),
            precedes_no_sync: !moment.precedes_sync(),
        }
    }

    /// Counts a moment before its operation is carried out, and may keep a snapshot of it. Does
    /// nothing before [`StateCommand::Start`], except during a first start.
    ///
    /// Snapshots are kept per situation: the moment, with the last change of a name or length and
    /// the number of syncs since. A snapshot expires once [`WRITTEN_LIMIT_BYTES`] were written
    /// after it.
    pub(super) fn observe(
        &mut self,
        tree: &Tree,
        moment: &Moment,
        write: Option<DividedWrite<'_>>,
    ) {
        if self.first_start.is_in_progress && !self.is_behind {
            self.first_start.observe(tree, moment);
        }
        if self.random.is_none() {
            return;
        }

        // Bound the memory of the counters.
        if self.seen.len().max(self.turns.len()) >= SITUATION_LIMIT {
            self.seen.clear();
            self.turns.clear();
        }
        *self.seen.entry(operation(moment)).or_default() += 1;

        let situation = (moment.clone(), self.last_change.clone());
        let Moment::Between(_, operation) = moment else {
            // In the middle of a write, the snapshot gets the first part of the data.
            self.keep(tree, situation, write);
            return;
        };
        self.keep(tree, situation, None);

        match verb(moment) {
            Some("write") => {
                let length = write.map_or(0, |write| write.kept.len() + write.lost.len());
                self.written += length.max(PAGE) as u64;
                self.waiting
                    .retain(|_, snapshot| self.written - snapshot.written < WRITTEN_LIMIT_BYTES);
            }
            Some("sync") => {
                if let Some((_, syncs)) = &mut self.last_change {
                    *syncs += 1;
                    if *syncs >= SYNCS_AFTER_CHANGE {
                        self.last_change = None;
                    }
                }
            }
            _ => self.last_change = Some((operation.clone(), 0)),
        }
    }

    /// Stores a clone of the tree as the snapshot of `situation`, with the first part of `write`
    /// applied. Returns `None` if nothing was stored.
    ///
    /// Cloning gets a limited share of the time. Each clone moves `rested` ahead by [`TIME_PARTS`]
    /// times its cost, and cloning pauses while that is too far ahead.
    fn keep(
        &mut self,
        tree: &Tree,
        situation: Situation,
        write: Option<DividedWrite<'_>>,
    ) -> Option<()> {
        let rank = self.rank(&situation);
        let began = Instant::now();
        let occurrences = match self.waiting.get_mut(&situation) {
            Some(earlier) => {
                earlier.occurrences += 1;
                earlier.occurrences
            }
            None => 1,
        };

        let rested = self.rested.map_or(began, |rested| rested.max(began));
        let is_new_situation = !rank.is_tried && occurrences == 1;
        let burst = if is_new_situation { BURST } else { BURST / 10 };
        // Each occurrence has the same chance to be the one that is tried.
        let is_drawn = self.random.as_mut()?.below(occurrences) == 0;
        let is_out_of_time = rested > began + burst * TIME_PARTS;
        if self.is_behind || !is_drawn || is_out_of_time {
            return None;
        }

        self.waiting.remove(&situation);
        self.make_room(tree, rank)?;
        let mut tree = tree.clone();
        let written = self.written;
        if let Some(DividedWrite { inode, offset, kept, .. }) = write {
            tree.write(inode, offset, kept).ok()?;
        }
        let time = clock_gettime(ClockId::CLOCK_MONOTONIC).ok()?.into();
        self.waiting.insert(situation, WaitingSnapshot { tree, time, rank, written, occurrences });
        self.rested = Some(rested + began.elapsed() * TIME_PARTS);
        Some(())
    }

    /// Drops the snapshots with the worst (highest) ranks until a clone of `tree` fits in memory.
    /// Returns `None` if that would take a snapshot that is no worse than `rank`.
    fn make_room(&mut self, tree: &Tree, rank: Rank) -> Option<()> {
        let limit = (FILES_LIMIT_BYTES / tree.taken().max(1)).clamp(1, SNAPSHOT_LIMIT);
        while self.waiting.len() as u64 >= limit {
            let (worst, snapshot) = self.waiting.iter().max_by_key(|(_, waiting)| waiting.rank)?;
            if snapshot.rank <= rank {
                return None;
            }
            let worst = worst.clone();
            self.waiting.remove(&worst);
        }
        Some(())
    }
}

/// Returns the operation that is about to be made, or to be divided.
fn operation(moment: &Moment) -> String {
    match moment {
        Moment::Between(_, operation) => operation.clone(),
        other => other.to_string(),
    }
}

/// Returns the kind of operation that is about to be made.
fn verb(moment: &Moment) -> Option<&str> {
    let Moment::Between(_, operation) = moment else { return None };
    operation.split(' ').next()
}

fn failed(why: impl ToString) -> StateReply {
    StateReply::Failed(why.to_string())
}
