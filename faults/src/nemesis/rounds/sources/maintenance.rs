//! Runs the system's maintenance under load, and crashes the node inside it.
//!
//! A class first runs undisturbed, which shows its steps and how long it takes. Later crashes wait for these steps, or
//! come by the clock, because much maintenance only makes the writes that a node makes all the time.

use super::composer::at;
use super::outcome::RoundOutcome;
use super::source::{Proposal, RoundSource, RunState};
use crate::classes::registry;
use crate::entry::Entry;
use crate::fault::{Capability, Fault};
use crate::moments::{Moment, MomentLog};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// How long the clients work hard before the maintenance, and how long it may go on after its command.
const MARGIN: Duration = Duration::from_millis(200);
/// How many moments a crash waits for. With more, the first would always win.
const ARMED: usize = 2;

/// Returns whether a class asks a node for work beside its service, as a snapshot and most own faults do.
pub(super) fn is_maintenance(fault: &dyn Fault) -> bool {
    fault.class().power == Capability::Snapshot && !fault.class().takes_down
}

#[derive(Default)]
pub(super) struct Maintenance {
    /// For each class, the steps and the length of its last undisturbed command.
    known: BTreeMap<String, (BTreeSet<String>, Duration)>,
    turn: usize,
}

impl RoundSource for Maintenance {
    /// Proposes a round of the maintenance class whose turn it is, with a crash if the class has run before.
    fn propose(&mut self, run: &mut RunState<'_>, log: &mut MomentLog) -> Option<Proposal> {
        let composer = &mut run.composer;
        let mut patterns = Vec::from_iter(composer.patterns);
        patterns.retain(|entry| registry::by_name(&entry.fault).is_some_and(is_maintenance));
        let classes = Vec::from_iter(patterns.chunk_by(|a, b| a.fault == b.fault));
        if classes.is_empty() {
            return None;
        }

        let class = classes[self.turn % classes.len()];
        self.turn += 1;
        let pattern = class[composer.random.below(class.len() as u64) as usize];

        let duration = registry::by_name(&pattern.fault)?.class().shortest_duration.max(MARGIN);
        let mut maintenance = Entry { trigger: at(MARGIN), duration, ..composer.copy(pattern) };
        let is_first = !self.known.contains_key(&maintenance.fault);
        let needs_writes = is_first;
        maintenance.set_load_change(composer.any_load(needs_writes, composer.failover));
        let mut round = composer.round(&maintenance, &[maintenance.target])?;

        // The first turn of a class shows its steps and its length. Later turns aim a crash at them.
        if let Some((steps, took)) = self.known.get(&maintenance.fault)
            && let Some(mut crash) = composer.crash(&round, MARGIN * 3 / 4)
        {
            let is_maintenance_step = |moment: &Moment| steps.contains(&moment.step());
            let longest_wait = *took * 2 + duration + MARGIN;
            let is_aimed = composer.random.chance(70)
                && composer.aim_at_rare(
                    &mut crash,
                    &log.catalog,
                    is_maintenance_step,
                    (ARMED, longest_wait),
                );
            if !is_aimed {
                let soonest = *took / 2 + Duration::from_millis(2);
                let delay = composer.random.between(soonest, *took + duration / 4);
                crash.trigger = at(MARGIN + delay);
                crash.same_as = Some(maintenance.id);
            }
            composer.add(&mut round, crash);
        }

        run.fit(round)
    }

    /// Counts the crashes of a round, which follow the maintenance in its receipts. If there was no
    /// crash, remembers the steps of the maintenance and how long it took.
    fn learn(&mut self, outcome: &RoundOutcome, _run: &RunState<'_>, log: &mut MomentLog) {
        let record = log.exploration.get_or_insert_default();
        let [work, crashes @ ..] = &outcome.receipts[..] else { return };
        *record.maintenance.entry(work.fault.clone()).or_default() += crashes.len() as u64;
        if work.effective
            && crashes.is_empty()
            && let Some(done) = work.in_effect
        {
            let took = Duration::from_nanos(done.0.saturating_sub(work.injected.0));
            self.known.insert(work.fault.clone(), (outcome.own_steps(), took));
        }
    }
}
