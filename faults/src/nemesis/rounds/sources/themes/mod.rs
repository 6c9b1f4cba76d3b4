//! Themes: a few actions that are played densely, under one load.
//!
//! Most bugs need two or three things to meet, and many tries. A run that plays everything once gives them neither. A
//! theme keeps to at most four actions for some tens of failover times. It is played as short *bursts*, which follow
//! each other without a recovery. Each burst is an ordinary round, so it can be replayed and shrunk like any other.
//!
//! `choice` chooses the actions, and `burst` composes the rounds. Both prefer the `pairs` that are new to the series.

mod burst;
mod choice;
mod experience;
mod pairs;

use super::maintenance::is_maintenance;
use super::outcome::RoundOutcome;
use super::source::{Proposal, RoundSource, RunState};
use super::{composer, convalescence, source};
use crate::classes::registry;
use crate::moments::MomentLog;
use burst::Burst;
use choice::Theme;
use experience::Experience;

pub(super) const NAME: &str = "theme";

#[derive(Default)]
pub(super) struct Themes {
    /// The theme that goes on.
    current: Option<Theme>,
    begun: usize,
    experience: Experience,
}

impl RoundSource for Themes {
    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal> {
        let theme = match self.current.take() {
            Some(theme) => theme,
            None => {
                self.begun += 1;
                self.experience.previous.clear();
                choice::choose(run, &self.experience, &mut log.played)?
            }
        };
        let entries = Burst::compose(&theme, &self.experience, run, log)?;
        let length = entries.iter().map(|entry| entry.duration).max()?;
        let has_sequel = run.elapsed + length < theme.end;
        let label = Some(format!("{NAME} {}: {}", self.begun, theme.name()));
        let proposal = Proposal { has_sequel, label, ..run.fit(entries)? };
        self.current = has_sequel.then_some(theme);
        Some(proposal)
    }

    /// Adds a burst to the experience. If the burst began with maintenance, counts its strike as a
    /// crash inside that maintenance.
    fn learn(&mut self, outcome: &RoundOutcome, _run: &RunState<'_>, log: &mut MomentLog) {
        self.experience.add(outcome, &mut log.played);
        if let Some(first) = outcome.receipts.first()
            && registry::by_name(&first.fault).is_some_and(is_maintenance)
        {
            let crashes = &mut log.exploration.get_or_insert_default().maintenance;
            *crashes.entry(first.fault.clone()).or_default() +=
                u64::from(outcome.strike().is_some());
        }
    }
}
