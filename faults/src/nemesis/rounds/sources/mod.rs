//! The sources of rounds. A new source is one file here, and one row in [`SOURCES`].
//!
//! `themes` is the main one, and knows no bug. The others do what chance would seldom do within a run: they walk through
//! all moments, cause many elections, or search for the length of an absence.

mod elections;
mod lags;
mod maintenance;
mod overlaps;
mod planned;
mod promotion;
mod silences;
mod stretches;
pub(super) mod strikes;
mod successions;
mod swaps;
mod themes;

use super::source::RoundSource;
use super::{Playback, composer, convalescence, outcome, source};
use crate::schedule::settings::Settings;

pub(super) const STRIKE: &str = "strike";

/// Each source with its shares of the time. Only their ratios count, among the sources that have a round to offer. Of several obligations, the first in this list is played.
///
/// The columns are a plain run, a plain run of one node that can lose power, and exploring runs of a cluster, of one node,
/// and of one node that can lose power. Such a node has little else to fear.
pub(super) const SOURCES: [Row; 13] = [
    row::<planned::Replay>("replay", [0; 5]),
    row::<planned::Outage>("outage", [0; 5]),
    row::<strikes::Strikes>(STRIKE, [20, 90, 10, 15, 45]),
    row::<planned::Drawn>("drawn", [80, 10, 2, 5, 5]),
    row::<themes::Themes>(themes::NAME, [0, 0, 75, 50, 28]),
    row::<lags::Lags>("absence", [0, 0, 10, 0, 0]),
    row::<successions::Successions>(successions::NAME, [0, 0, 10, 0, 0]),
    row::<maintenance::Maintenance>("maintenance", [0, 0, 10, 10, 7]),
    row::<silences::Silences>("silence", [0, 0, 30, 0, 0]),
    row::<swaps::Swaps>("swap", [0, 0, 3, 0, 0]),
    row::<stretches::Stretches>("stretch", [0, 0, 2, 20, 15]),
    row::<overlaps::Overlaps>(overlaps::NAME, [0, 0, 5, 0, 0]),
    row::<elections::Elections>("election", [0, 0, 190, 0, 0]),
];

pub(super) struct Row {
    pub(super) name: &'static str,
    pub(super) create: fn() -> Box<dyn RoundSource>,
    shares: [u32; 5],
}

const fn row<S: RoundSource + Default + 'static>(name: &'static str, shares: [u32; 5]) -> Row {
    Row { name, create: || Box::new(S::default()), shares }
}

impl Row {
    /// Returns this source's percentage of the time. It depends on whether the run explores or is
    /// plain, and on whether it has a single node, with or without power losses.
    pub(super) fn share(&self, playback: Playback, nodes: usize, settings: &Settings) -> u32 {
        let [plain, plain_with_power, cluster, single, single_with_power] = self.shares;
        let is_single_with_power = nodes == 1 && settings.has(crate::class_name::POWER_LOSS);
        match (playback.explores, is_single_with_power) {
            (false, false) => plain,
            (false, true) => plain_with_power,
            (true, true) => single_with_power,
            (true, false) if nodes == 1 => single,
            (true, false) => cluster,
        }
    }
}
