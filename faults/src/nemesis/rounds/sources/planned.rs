//! The rounds that were decided before the run: those of the run that it replays, the crash of all nodes, and the drawn ones.

use super::source::{Proposal, RoundSource, RunState};
use super::themes;
use crate::moments::MomentLog;

/// Repeats all rounds of an exploring run in order, except those of a source that the plan has switched off.
#[derive(Default)]
pub(super) struct Replay {
    position: usize,
}

impl RoundSource for Replay {
    fn is_due(&self, run: &RunState<'_>, log: &MomentLog) -> bool {
        run.composer.playback.explores && self.position < log.replayed.len()
    }

    /// Proposes the next round of the replayed run.
    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal> {
        // A label begins with the name of the round's source. The bursts of one theme have the same
        // label.
        let label = |position: usize| log.replayed_sources.get(position);
        let name = |position| label(position)?.split(' ').next();
        // Skip the rounds of sources to which the plan gives no time.
        while name(self.position).and_then(|name| run.composer.environment.share(name)) == Some(0) {
            self.position += 1;
        }
        let position = self.position;
        let round = log.replayed.get(position)?.clone();
        self.position += 1;
        // If this round is the crash of all nodes, that crash is no longer pending.
        run.outage.take_if(|(outage, _)| **outage == round);
        let has_sequel =
            name(position) == Some(themes::NAME) && label(position) == label(position + 1);
        Some(Proposal {
            has_sequel,
            label: label(position).cloned(),
            ..run.pacer.repeat(round, run.left)?.into()
        })
    }
}

#[derive(Default)]
pub(super) struct Outage;

impl RoundSource for Outage {
    fn is_due(&self, run: &RunState<'_>, _log: &MomentLog) -> bool {
        run.outage.is_some_and(|(_, time)| time <= run.elapsed)
    }

    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        run.outage.take().map(|(outage, _)| Proposal::of(outage.clone()))
    }
}

#[derive(Default)]
pub(super) struct Drawn;

impl RoundSource for Drawn {
    fn is_due(&self, run: &RunState<'_>, _log: &MomentLog) -> bool {
        run.pacer.is_behind(run.left)
    }

    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        run.pacer.next(run.left).map(Proposal::from)
    }
}
