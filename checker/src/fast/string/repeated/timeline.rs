//! The time constraints of all epochs. No two epochs on the timeline conflict.

use crate::fast::zones::{Zone, arrange};
use std::collections::BTreeMap;

/// The time constraints of an empty set of calls.
pub(super) const NOTHING: Zone = Zone { first_end: u64::MAX, last_start: 0 };

/// Returns the time constraints of the union of two sets of calls.
pub(super) fn join(a: Zone, b: Zone) -> Zone {
    Zone { first_end: a.first_end.min(b.first_end), last_start: a.last_start.max(b.last_start) }
}

/// Returns the minimum duration of an epoch.
pub(super) fn length(zone: Zone) -> u64 {
    zone.last_start.saturating_sub(zone.first_end)
}

/// The time constraints of the epochs. An epoch is identified by the index of its first call.
pub(super) struct Timeline {
    zones: Vec<Option<Zone>>,
    /// The forward epochs (first end before last start), as a map from first end to last start.
    /// They do not overlap.
    lasting: BTreeMap<(u64, u32), u64>,
    /// All other epochs, as a map from last start to first end.
    others: BTreeMap<(u64, u32), u64>,
}

impl Timeline {
    pub(super) fn new(epochs: usize) -> Self {
        Self { zones: vec![None; epochs], lasting: BTreeMap::new(), others: BTreeMap::new() }
    }

    pub(super) fn contains(&self, epoch: u32) -> bool {
        self.zones[epoch as usize].is_some()
    }

    pub(super) fn insert(&mut self, epoch: u32, zone: Zone) {
        self.zones[epoch as usize] = Some(zone);
        if length(zone) > 0 {
            self.lasting.insert((zone.first_end, epoch), zone.last_start);
        } else {
            self.others.insert((zone.last_start, epoch), zone.first_end);
        }
    }

    pub(super) fn remove(&mut self, epoch: u32) {
        if let Some(zone) = self.zones[epoch as usize].take() {
            self.lasting.remove(&(zone.first_end, epoch));
            self.others.remove(&(zone.last_start, epoch));
        }
    }

    /// Returns the epochs other than `except` that are in conflict with these time constraints:
    /// each must come before the other.
    pub(super) fn conflicts(&self, zone: Zone, except: u32) -> impl Iterator<Item = u32> {
        let Zone { first_end, last_start } = zone;
        let lasting = self.lasting.range(..(last_start, 0)).rev();
        let lasting = lasting.take_while(move |(_, last)| **last > first_end);
        let within = (first_end.saturating_add(1).min(last_start), 0)..(last_start, 0);
        let others = self.others.range(within).filter(move |(_, end)| **end < last_start);
        let epochs = lasting.chain(others).map(|((_, epoch), _)| *epoch);
        epochs.filter(move |epoch| *epoch != except)
    }

    /// Returns the epochs in an order that respects real time.
    pub(super) fn order(&self) -> Vec<u32> {
        let (epochs, zones): (Vec<u32>, Vec<Zone>) =
            (0..).zip(&self.zones).filter_map(|(epoch, zone)| Some((epoch, (*zone)?))).unzip();
        let order = arrange(&zones).map_or(Vec::new(), |arranged| arranged.order());
        order.into_iter().map(|place| epochs[place as usize]).collect()
    }
}
