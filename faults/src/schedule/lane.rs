//! Lanes: the per-class sequences of faults in a schedule that is being drawn. Each lane has its own random stream.

use crate::classes::registry;
use crate::fault::{Draft, Fault, Load};
use crate::random::Random;
use crate::schedule::place::{PlacedFault, whole_milliseconds};
use crate::schedule::settings::{Intensity, ScheduleError, Settings};
use std::time::Duration;

/// The random stream of the first fault class in the registry. Each further class uses the next
/// stream.
const LANE_STREAM: u64 = 200;
/// The probability that two faults of one class overlap, if the class permits it, in percent.
const OVERLAP_PERCENT: u64 = 15;
/// The shortest gap that has room for another fault.
const MIN_USABLE_GAP: Duration = Duration::from_secs(3);
/// The gap multiplier for non-core classes.
const RARE_GAPS: u32 = 4;
/// The gap multiplier for classes whose faults mostly accompany other faults. Their lanes add only the unpaired faults.
const UNPAIRED_GAPS: u32 = 10;

/// The number of classes from which a schedule counts as crowded.
pub(super) const MANY_CLASSES: usize = 6;

/// A sequence of faults of one class.
#[derive(Clone)]
pub(super) struct Lane {
    pub(super) fault: &'static dyn Fault,
    pub(super) random: Random,
    /// The earliest time for the next fault of the class.
    pub(super) next: Duration,
    intensity: Intensity,
    gap_factor: u32,
    /// Whether the schedule has other classes too.
    has_others: bool,
    /// Whether the lane starts early and has no longer gaps; see [`Fault::is_examination`].
    pub(super) is_frequent: bool,
}

impl Lane {
    pub(super) fn draft(&mut self, settings: &Settings) -> Draft {
        self.fault.draw(&mut self.random, settings.nodes, &settings.budget)
    }

    /// Like [`wait_after`](Self::wait_after), but does nothing if the lane has room for other faults before `placed`.
    pub(super) fn wait_after_next(&mut self, placed: &PlacedFault) {
        if placed.start() <= self.next + MIN_USABLE_GAP {
            self.wait_after(placed);
        }
    }

    /// Postpones the next fault of the class until some time after `placed`.
    pub(super) fn wait_after(&mut self, placed: &PlacedFault) {
        // Without longer gaps, faults that disable no node, such as snapshots, would fill the whole
        // schedule.
        let is_light = self.has_others && !self.is_frequent && placed.draft.load == Load::Nodes(0);
        let factor = if is_light { self.gap_factor.max(RARE_GAPS) } else { self.gap_factor };
        let gap = whole_milliseconds(self.intensity.gap(&mut self.random)) * factor;
        let overlaps = self.fault.several_at_once() && self.random.chance(OVERLAP_PERCENT);
        let next = if overlaps {
            placed.start() + gap.min(whole_milliseconds(placed.duration / 2))
        } else {
            placed.end() + gap
        };
        self.next = self.next.max(next);
    }
}

/// Returns the warm-up time before the first fault, which lets clients write some data.
pub(super) fn lead(settings: &Settings) -> Duration {
    whole_milliseconds(Duration::from_millis(500).min(settings.work / 30))
}

/// Creates a lane for each class of the settings, in the order of the registry.
pub(super) fn lanes(settings: &Settings) -> Result<Vec<Lane>, ScheduleError> {
    for class in &settings.classes {
        check(class, settings)?;
    }
    let wanted = |fault: &dyn Fault| settings.classes.iter().any(|class| class == fault.name());
    let all: Vec<(u64, &'static dyn Fault)> =
        (LANE_STREAM..).zip(registry::all().iter().copied()).filter(|(_, f)| wanted(*f)).collect();
    let has_core = all.iter().any(|(_, fault)| fault.is_core());
    let is_frequent = |fault: &dyn Fault| fault.is_examination() && all.len() < MANY_CLASSES;
    let lane = |&(stream, fault): &(u64, &'static dyn Fault)| Lane {
        fault,
        random: Random::new(settings.seed, stream),
        next: lead(settings),
        intensity: settings.intensities.get(fault.name()).copied().unwrap_or_default(),
        gap_factor: if fault.pairs_with_isolation() && all.len() > 1 {
            UNPAIRED_GAPS
        } else if has_core && !fault.is_core() && !is_frequent(fault) {
            RARE_GAPS
        } else {
            1
        },
        has_others: all.len() > 1,
        is_frequent: is_frequent(fault),
    };
    Ok(all.iter().map(lane).collect())
}

/// Checks that the class exists and can have an effect on this system.
fn check(class: &str, settings: &Settings) -> Result<(), ScheduleError> {
    let fault =
        registry::by_name(class).ok_or_else(|| ScheduleError::UnknownClass(class.to_owned()))?;
    let no_budget = || "the system declares a fault budget of 0 nodes".to_owned();
    let reason = fault
        .why_ineffective(settings.nodes)
        .or_else(|| fault.why_over_budget(&settings.budget))
        .or_else(|| (settings.budget.down == 0).then(no_budget));
    reason
        .map_or(Ok(()), |reason| Err(ScheduleError::CannotBite { class: class.to_owned(), reason }))
}
