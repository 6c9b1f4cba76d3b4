//! Lets the clients contend for a few keys at full speed, without any fault.

use super::source::{Proposal, RoundSource, RunState};
use crate::entry::LoadMix;
use crate::moments::MomentLog;

#[derive(Default)]
pub(super) struct Stretches;

impl RoundSource for Stretches {
    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal> {
        run.composer.playback.heavy_load(LoadMix::Contention)?;
        let stretch = run.fit(Vec::new())?;
        log.exploration.get_or_insert_default().stretches += 1;
        Some(stretch)
    }
}
