//! Counts how often each moment was seen and struck, in one run or in many.

use super::Moment;
use crate::class_name;
use crate::random::Random;
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The most moments on disks, and the most others. Names with random letters could otherwise add moments without end.
const MOMENT_LIMIT: usize = 500;
/// A step is rare if the most frequent moment came so many times as often, and a line also if it came at most so often.
/// A change of names or lengths always counts as rare.
const RARITY: u128 = 50;
/// A rare step gets so many strikes for each that a common one gets, which faults by the clock meet too.
const RARE_STRIKES: u128 = 3;
/// A moment that came so often is a part of the usual work.
const USUAL: u64 = 50;

/// A moment of a step, with its counts for one class.
struct Candidate<'a> {
    moment: &'a Moment,
    tries: u128,
    seen: u128,
}

/// A moment that a class should strike.
pub(crate) struct WantedMoment {
    pub(crate) moment: Moment,
    /// How often the class has tried its step, weighted.
    pub(crate) tries: u64,
    pub(crate) is_rare: bool,
}

/// Chooses the least tried moment of a step, or `None` if no moment was seen. `seen` counts the
/// whole step, and `most_seen` the most frequent moment of the catalog.
fn next_of_step(
    step: &[Candidate<'_>],
    seen: u128,
    most_seen: u128,
    in_restart: bool,
) -> Option<WantedMoment> {
    let next = step
        .iter()
        .filter(|candidate| candidate.seen > 0)
        .min_by_key(|candidate| (candidate.tries, Reverse(candidate.seen), candidate.moment))?;
    let moment = next.moment;
    let is_seldom = seen * RARITY <= most_seen || (!moment.is_on_disk() && seen <= RARITY);
    let is_rare = !in_restart && (is_seldom || moment.follows_layout_change());
    let step_tries: u128 = step.iter().map(|candidate| candidate.tries).sum();
    // A try at a common step counts several times, so rare steps get more turns.
    let weighted_tries = if is_rare { step_tries } else { step_tries * RARE_STRIKES };
    let tries = weighted_tries.min(u32::MAX.into()) as u64;
    Some(WantedMoment { moment: moment.clone(), tries, is_rare })
}

/// What is known about one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct MomentRecord {
    /// How often a running node reached the moment.
    pub seen: u64,
    /// How often a restarting node did.
    pub seen_in_restart: u64,
    /// How often each class of faults struck there. Strikes in a restart count apart, as `kill in restart`.
    pub struck: BTreeMap<String, u64>,
    /// How often a restart was made for this moment.
    pub restarts: u64,
    /// How many of its crash states were tried beside the run.
    pub states: u64,
}

impl MomentRecord {
    /// Returns whether the moment was struck, or one of its crash states was tried.
    #[must_use]
    pub fn is_tried(&self) -> bool {
        !self.struck.is_empty() || self.states > 0
    }

    /// Returns the key of a strike in [`Self::struck`].
    pub(crate) fn key(class: &str, in_restart: bool) -> String {
        format!("{class}{}", if in_restart { " in restart" } else { "" })
    }
}

/// The size of a catalog at a time of the run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatalogGrowth {
    /// The time since the start of the run.
    pub seconds: u64,
    /// How many different moments were seen.
    pub seen: usize,
    /// How many of them were struck.
    pub struck: usize,
}

/// The moments of a system.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MomentCatalog(BTreeMap<Moment, MomentRecord>);

impl MomentCatalog {
    /// Returns the moments in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&Moment, &MomentRecord)> {
        self.0.iter()
    }

    /// Returns the size of the catalog, as that at the given time.
    #[must_use]
    pub fn size(&self, seconds: u64) -> CatalogGrowth {
        let struck = self.0.values().filter(|record| record.is_tried()).count();
        CatalogGrowth { seconds, seen: self.0.len(), struck }
    }

    /// Changes the record of a moment. A new moment is ignored if the catalog is full.
    pub(crate) fn update(&mut self, moment: &Moment, change: impl FnOnce(&mut MomentRecord)) {
        let is_alike = |other: &&Moment| other.is_on_disk() == moment.is_on_disk();
        if let Some(record) = self.0.get_mut(moment) {
            change(record);
        } else if self.0.keys().filter(is_alike).count() < MOMENT_LIMIT {
            change(self.0.entry(moment.clone()).or_default());
        }
    }

    /// Counts a crash state of this moment that was tried beside the run.
    pub fn count_state(&mut self, moment: &Moment) {
        self.update(moment, |record| record.states += 1);
    }

    /// Returns moments for a class to strike: the least struck first, and among those the rarest.
    ///
    /// The moments of one [step](Moment::step) take turns in one place of the list. Otherwise the chance meetings of two
    /// threads would pass for the rarest moments.
    ///
    /// Only moments that `fits` accepts are returned. With `in_restart`, the counts are those from
    /// restarts of a node.
    pub(crate) fn most_wanted(
        &self,
        class: &str,
        in_restart: bool,
        fits: impl Fn(&Moment) -> bool,
        random: &mut Random,
    ) -> Vec<WantedMoment> {
        let key = MomentRecord::key(class, in_restart);
        let mut steps = BTreeMap::<_, Vec<Candidate<'_>>>::new();
        // Only a power loss can tear a write.
        let is_torn = |moment: &Moment| matches!(moment, Moment::DuringWrite(_));
        let fits =
            |moment: &Moment| fits(moment) && (class == class_name::POWER_LOSS || !is_torn(moment));
        for (moment, record) in self.0.iter().filter(|(moment, _)| fits(moment)) {
            let struck = u128::from(record.struck.get(&key).copied().unwrap_or(0));
            let seen = u128::from(if in_restart { record.seen_in_restart } else { record.seen });
            // A restart that was made for this moment is a try too, with half the weight of a
            // strike.
            let tries = if in_restart { struck * 2 + u128::from(record.restarts) } else { struck };
            steps.entry(moment.step()).or_default().push(Candidate { moment, tries, seen });
        }

        let most_seen = u128::from(self.0.values().map(|record| record.seen).max().unwrap_or(0));
        let mut ranked = Vec::new();
        for step in steps.values() {
            let seen: u128 = step.iter().map(|candidate| candidate.seen).sum();
            let Some(wanted) = next_of_step(step, seen, most_seen, in_restart) else { continue };
            // Among equally tried steps, torn writes go first, however frequent writes are. The rest go
            // by their order of magnitude, and the shuffle breaks ties.
            let rank = (wanted.tries, !is_torn(&wanted.moment), seen.ilog2());
            ranked.push((rank, wanted));
        }

        random.shuffle(&mut ranked);
        ranked.sort_by_key(|(rank, _)| *rank);
        ranked.into_iter().map(|(_, wanted)| wanted).collect()
    }

    /// Returns the moments between disk operations that running nodes reach all the time.
    pub(crate) fn usual(&self) -> Vec<&Moment> {
        let between = self.0.iter().filter(|(moment, _)| matches!(moment, Moment::Between(..)));
        let most = between.clone().map(|(_, record)| record.seen).max().unwrap_or(0);
        let is_usual = |seen| seen >= USUAL && u128::from(seen) * RARITY > u128::from(most);
        between.filter(|(_, record)| is_usual(record.seen)).map(|(moment, _)| moment).collect()
    }

    /// Adds what a run has counted, whose catalog grew from `before` to `after`. Other runs may have added theirs since.
    pub fn add_difference(&mut self, before: &Self, after: &Self) {
        let add =
            |sum: &mut u64, old: u64, new: u64| *sum = sum.saturating_add(new.saturating_sub(old));
        for (moment, new) in &after.0 {
            let old = before.0.get(moment).cloned().unwrap_or_default();
            self.update(moment, |sum| {
                add(&mut sum.seen, old.seen, new.seen);
                add(&mut sum.seen_in_restart, old.seen_in_restart, new.seen_in_restart);
                add(&mut sum.restarts, old.restarts, new.restarts);
                add(&mut sum.states, old.states, new.states);
                for (class, count) in &new.struck {
                    let earlier = old.struck.get(class).copied().unwrap_or(0);
                    add(sum.struck.entry(class.clone()).or_default(), earlier, *count);
                }
            });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn runs_side_by_side_add_only_their_own_counts() {
        let seen = |count| {
            let mut catalog = MomentCatalog::default();
            catalog.update(&Moment::Accept, |record| record.seen = count);
            catalog
        };

        let mut shared = seen(10);
        shared.add_difference(&seen(10), &seen(12));
        shared.add_difference(&seen(10), &seen(15));
        assert_eq!(shared, seen(17), "the two runs add 2 and 5 to the 10 that both began with");
    }

    #[test]
    fn the_unstruck_and_rare_operations_are_wanted_first() {
        let mut catalog = MomentCatalog::default();
        let moments = [
            ("after rename snap, before sync ./", 5, 0),
            ("after write log, before sync log", 900, 0),
            ("after remove old, before sync ./", 1, 1),
            ("after write log, before rename snap", 1, 0),
        ]
        .map(|(text, seen, struck)| {
            let moment = Moment::try_from(text.to_owned()).unwrap();
            let struck = [("kill".to_owned(), struck)].into();
            catalog.update(&moment, |record| (record.seen, record.struck) = (seen, struck));
            moment
        });

        let wanted = catalog.most_wanted("kill", false, |_| true, &mut Random::new(1, 1));
        // The second moment was seen 900 times, so it is not rare. The third comes last: it was struck before.
        assert_eq!(Vec::from_iter(wanted.iter().map(|wanted| wanted.is_rare)), [true, false, true]);
        assert_eq!(Vec::from_iter(wanted.into_iter().map(|wanted| wanted.moment)), moments[..3]);
    }

    #[test]
    fn a_usual_moment_comes_about_as_often_as_the_most_frequent_one() {
        let mut catalog = MomentCatalog::default();
        let moments = [
            ("after sync db, before write log", 900),
            ("after sync log, before write db", 800),
            ("after sync log, before write log", 9000),
            // Too rare beside the most frequent moment.
            ("after sync snap, before write log", 60),
            // Not between two disk operations.
            ("log applied", 9000),
        ]
        .map(|(text, seen)| {
            let moment = Moment::try_from(text.to_owned()).unwrap();
            catalog.update(&moment, |record| record.seen = seen);
            moment
        });

        assert_eq!(catalog.usual(), Vec::from_iter(&moments[..3]));
    }

    #[test]
    fn endless_kinds_of_lines_leave_room_for_the_disk() {
        let mut catalog = MomentCatalog::default();
        (0..2 * MOMENT_LIMIT).for_each(|n| catalog.update(&Moment::Log(n.to_string()), |_| ()));
        catalog.update(&Moment::DuringWrite("a".to_owned()), |_| ());
        assert_eq!(
            catalog.size(0).seen,
            MOMENT_LIMIT + 1,
            "log lines stop at the limit, and the write still gets a place"
        );
    }
}
