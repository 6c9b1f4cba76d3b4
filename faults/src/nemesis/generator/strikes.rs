//! Chooses the moments that a fault waits for, from those that the run has learned.
//!
//! A fault waits for many moments at once, so no time is lost on one that does not come. The rare ones have the first
//! half of the wait to themselves.

use super::recipe::Wait;
use super::times::{Pace, ms};
use crate::class_name::POWER_LOSS;
use crate::classes::PowerLoss;
use crate::disk::Torn;
use crate::entry::Entry;
use crate::environment::Receipt;
use crate::moments::{Aim, Moment, MomentCatalog, WantedMoment};
use crate::random::Random;
use std::collections::BTreeMap;
use std::time::Duration;

/// The most moments that a fault waits for in a healthy cluster, and after another fault.
const MOST_UNTRIED: usize = 100;
const MOST_PROVOKED: usize = 30;
/// The most moments of a restart, where they all count at once, and of the usual work.
const MOST_IN_RESTART: usize = 3;
const MOST_USUAL: usize = 4;
/// The usual wait for a moment.
const WAIT: Duration = ms(600);
/// A single node waits so many times as long for a rare disk operation. Each strike restarts it, and it may need that
/// much work for a compaction.
const PATIENCE: u32 = 8;

#[derive(Default)]
pub(super) struct Strikes {
    /// The moments that were known when the last round ended.
    pub(super) catalog: MomentCatalog,
    /// For each rare step, how many usual waits were spent on it in vain.
    vain_waits: BTreeMap<String, u64>,
}

impl Strikes {
    /// Lets an entry wait for a moment, if one is known.
    pub(super) fn aim(
        &self,
        entry: &mut Entry,
        wait: Wait,
        pace: Pace,
        nodes: usize,
        random: &mut Random,
    ) {
        let loses_power = entry.fault == POWER_LOSS;
        // There are far more kinds of log lines than of disk operations, and few of them matter.
        let prefers_disk = random.chance(if loses_power { 90 } else { 75 });
        let is_on_disk = prefers_disk && self.catalog.iter().any(|(moment, _)| moment.is_on_disk());
        let fits = |moment: &Moment| moment.is_on_disk() == is_on_disk;
        let wanted = self.catalog.most_wanted(&entry.fault, wait == Wait::Restart, fits, random);

        let mut aim = match wait {
            Wait::Untried => {
                self.untried(wanted, if nodes == 1 && is_on_disk { PATIENCE } else { 1 })
            }
            Wait::Restart => {
                let any_of = wanted.into_iter().take(MOST_IN_RESTART).map(|wanted| wanted.moment);
                Aim { in_restart: true, ..Aim::new(any_of.collect(), WAIT / 2) }
            }
            Wait::Provoked(within_ms) => self.provoked(wanted, ms(within_ms), random),
            Wait::Message(moment, within_ms) => {
                Aim::new(vec![moment.clone()], pace.scale(ms(within_ms)))
            }
        };
        if aim.any_of.is_empty() {
            return;
        }

        if loses_power {
            // The moment decides when the power goes. Before a restart, slow syncs leave it something to recover.
            PowerLoss::cut_after(&mut entry.how, ms(if aim.in_restart { 20 } else { 0 }));
            if aim.awaited_count > 0 && random.chance(50) {
                // Most can go wrong just before the next sync: later writes may survive without the rare operation.
                aim.any_of[..aim.awaited_count].iter_mut().for_each(Moment::extend_to_sync);
                PowerLoss::set_torn(&mut entry.how, Torn::Subset);
            }
        }
        entry.set_aim(Some(&aim));
    }

    /// Returns an aim at a healthy node. The steps that replace a file come first. Steps that were awaited in vain move
    /// back, so that they cost little time. With rare steps, the wait is `patience` times as long as usual.
    fn untried(&self, mut wanted: Vec<WantedMoment>, patience: u32) -> Aim {
        for candidate in &mut wanted {
            candidate.tries += self.vain_waits.get(&candidate.moment.step()).copied().unwrap_or(0);
            candidate.tries += u64::from(!candidate.moment.replaces_file());
        }
        wanted.sort_by_key(|candidate| candidate.tries);
        wanted.truncate(MOST_UNTRIED);

        let awaited_count = count_least_tried(&wanted);
        let within = if awaited_count > 0 { WAIT * patience } else { WAIT };
        let any_of = wanted.into_iter().map(|candidate| candidate.moment).collect();
        Aim { awaited_count, ..Aim::new(any_of, within) }
    }

    /// Returns an aim at the rare moments that were tried least, and then at some of the usual work.
    fn provoked(
        &self,
        mut wanted: Vec<WantedMoment>,
        within: Duration,
        random: &mut Random,
    ) -> Aim {
        wanted.retain(|candidate| candidate.is_rare);
        let awaited_count =
            if random.chance(70) { count_least_tried(&wanted).min(MOST_PROVOKED) } else { 0 };
        let mut usual = self.catalog.usual();
        random.shuffle(&mut usual);

        let rare = wanted.into_iter().take(awaited_count).map(|candidate| candidate.moment);
        let any_of = rare.chain(usual.into_iter().take(MOST_USUAL).cloned()).collect();
        Aim { awaited_count, ..Aim::new(any_of, within) }
    }

    /// Notes the rare steps for which a round of a single strike has waited in vain.
    pub(super) fn learn(&mut self, round: &[Entry], receipts: &[Receipt]) {
        let [entry] = round else { return };
        let Some(aim) = entry.aim() else { return };
        let awaited = Vec::from_iter(aim.any_of.iter().take(aim.awaited_count).map(Moment::step));
        let struck = receipts.iter().find_map(Receipt::strike).map(|strike| strike.moment.step());

        if let Some(step) = &struck {
            self.vain_waits.remove(step);
        }
        if struck.is_none_or(|step| !awaited.contains(&step)) {
            for step in awaited {
                *self.vain_waits.entry(step).or_default() +=
                    aim.within.div_duration_f64(WAIT).ceil() as u64;
            }
        }
    }
}

/// Counts the rare moments at the head of a list that were tried as seldom as the first.
fn count_least_tried(wanted: &[WantedMoment]) -> usize {
    wanted
        .iter()
        .take_while(|candidate| candidate.is_rare && candidate.tries == wanted[0].tries)
        .count()
}
