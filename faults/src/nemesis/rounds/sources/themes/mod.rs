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
use crate::class_name;
use crate::classes::registry;
use crate::moments::MomentLog;
use crate::schedule::Schedule;
use crate::target::Target;
use burst::Burst;
use choice::Theme;
use experience::Experience;
use std::collections::BTreeSet;

pub(super) const NAME: &str = "theme";

#[derive(Default)]
pub(super) struct Themes {
    /// The theme that goes on.
    current: Option<Theme>,
    begun: usize,
    /// The name of the last theme, with its classes that have not had an effect in it.
    unproven: Option<(String, BTreeSet<&'static str>)>,
    experience: Experience,
    has_asked_for_stop: bool,
}

impl RoundSource for Themes {
    /// Only some bursts stop a node in an orderly way. If none has in the first half of the run, such a stop is owed.
    fn is_due(&self, run: &RunState<'_>, log: &MomentLog) -> bool {
        let composer = &run.composer;
        let is_on = composer.playback.explores && composer.environment.share(NAME) != Some(0);
        let has_had_stop = self.experience.has_stopped_orderly || self.has_asked_for_stop;
        is_on
            && !has_had_stop
            && log.replayed.is_empty()
            && run.elapsed > composer.settings.work / 2
            && composer.settings.has(class_name::KILL)
            && composer.environment.can_shut_down()
    }

    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal> {
        if self.current.is_none() && self.is_due(run, log) {
            self.has_asked_for_stop = true;
            self.unproven = None;
            return orderly_stop(run);
        }

        let theme = match self.current.take() {
            Some(theme) => theme,
            None => {
                self.begun += 1;
                self.experience.previous.clear();
                log.played.begin_theme();
                let theme = choice::choose(run, &self.experience, &log.played)?;
                let classes = theme.actions.iter().map(|action| action.name());
                self.unproven = Some((theme.name(), classes.collect()));
                theme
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

    /// Adds a burst to the experience, and remembers its theme once each action has had an effect. If the burst began
    /// with maintenance, counts its strike as a crash inside that maintenance.
    fn learn(&mut self, outcome: &RoundOutcome, _run: &RunState<'_>, log: &mut MomentLog) {
        self.experience.add(outcome, &mut log.played);
        if let Some((name, classes)) = &mut self.unproven {
            for receipt in outcome.receipts.iter().filter(|receipt| receipt.effective) {
                classes.remove(receipt.fault.as_str());
            }
            if classes.is_empty() {
                log.played.remember(name.clone());
            }
        }
        if let Some(first) = outcome.receipts.first()
            && registry::by_name(&first.fault).is_some_and(is_maintenance)
        {
            let crashes = &mut log.exploration.get_or_insert_default().maintenance;
            *crashes.entry(first.fault.clone()).or_default() +=
                u64::from(outcome.strike().is_some());
        }
    }
}

/// Proposes to stop any one node as an operator would, and to restart it.
fn orderly_stop(run: &mut RunState<'_>) -> Option<Proposal> {
    let mut stop = run.composer.entry(&[(1, class_name::KILL)], None)?;
    stop.how["orderly"] = true.into();
    let entries = run.composer.round(&stop, &[Target::One])?;
    let fits = entries.iter().all(|entry| entry.latest_end() <= run.left);
    fits.then(|| Proposal::of(Schedule { entries }))
}
