//! Silences a node for lengths around the failover time, at which its return races with timeouts.

use super::composer::BRIEF;
use super::source::{Proposal, RoundSource, RunState};
use crate::entry::{LoadMix, whole_milliseconds};
use crate::moments::MomentLog;
use crate::target::Target;

/// The classes that silence a node. A paused node also returns with its old beliefs and all its timers overdue.
const CLASSES: [(u64, &str); 3] = [(55, "pause"), (30, "partition"), (15, "kill")];
/// A hung disk blocks only the threads that use it, so the node's timers keep running. A hang that ends
/// before the failover is no more than a slow disk.
const STALL: (u64, &str) = (60, "disk-hang");
/// The lengths of faults, in percent of the failover time. The node returns before, during or after an election, or
/// after its sessions and leases have expired too.
const LENGTHS: [(u32, u32); 5] = [(25, 60), (60, 100), (100, 150), (150, 250), (250, 500)];
/// No such fault takes more than one of so many parts of the run.
pub(super) const LONGEST_PART: u32 = 12;

/// The lengths that are still to come. Each has its turn before any comes again.
#[derive(Default)]
pub(super) struct TimeoutSweep(Vec<(u32, u32)>);

impl RoundSource for TimeoutSweep {
    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        let composer = &mut run.composer;
        if self.0.is_empty() {
            self.0 = LENGTHS.to_vec();
            composer.random.shuffle(&mut self.0);
        }
        let ((least, most), percent) = (self.0.pop()?, composer.failover / 100);
        let classes = Vec::from_iter(CLASSES.into_iter().chain((least >= 100).then_some(STALL)));
        let mut entry = composer.entry(&classes, None)?;
        let length = composer.random.between(percent * least, percent * most).max(BRIEF);
        entry.duration = whole_milliseconds(length.min(composer.settings.work / LONGEST_PART));
        let mix = if composer.random.chance(50) { LoadMix::Contention } else { LoadMix::Growth };
        composer.add_load(&mut entry, mix);
        let target = if composer.random.chance(80) { Target::Leader } else { Target::Follower };
        let is_alone = composer.settings_of(&entry).nodes == 1;
        let round = composer.round(&entry, &[if is_alone { Target::One } else { target }])?;
        run.fit(round)
    }
}
