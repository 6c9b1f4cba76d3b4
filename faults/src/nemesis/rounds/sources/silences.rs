//! Silences the leader for several failover times, if the clients hold leases.
//!
//! A lease lasts longer than an election. The other sources are dense, so their faults seldom outlast a lease.

use super::source::{Proposal, RoundSource, RunState};
use crate::class_name;
use crate::entry::whole_milliseconds;
use crate::moments::MomentLog;
use crate::target::Target;

/// The classes that a process survives with its old beliefs. They stop all its threads, some threads, or none.
const CLASSES: [&str; 3] = [class_name::PAUSE, class_name::DISK_HANG, class_name::PARTITION];
/// The longest silence, in failover times. The shortest is half as long.
const FAILOVERS: u32 = 8;
/// No silence takes more than one of so many parts of the run.
const LONGEST_PART: u32 = 30;

#[derive(Default)]
pub(super) struct Silences {
    /// Each class has its turn before any comes again.
    waiting: Vec<&'static str>,
}

impl RoundSource for Silences {
    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        let composer = &mut run.composer;
        let longest = (composer.failover * FAILOVERS).min(composer.settings.work / LONGEST_PART);
        let shortest = longest / 2;
        if !composer.playback.has_leases || shortest <= composer.failover {
            return None;
        }
        if self.waiting.is_empty() {
            self.waiting.extend(CLASSES.into_iter().filter(|class| composer.settings.has(class)));
            composer.random.shuffle(&mut self.waiting);
        }
        let class = self.waiting.pop()?;
        let mut entry = composer.entry(&[(1, class)], None)?;
        entry.duration = whole_milliseconds(composer.random.between(shortest, longest));
        let round = composer.round(&entry, &[Target::Leader])?;
        run.fit(round)
    }
}
