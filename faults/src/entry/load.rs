//! How the clients work during a fault, if not as usual.

use crate::random::Random;
use serde::{Deserialize, Serialize};
use std::num::NonZeroU8;
use std::time::Duration;

/// The most cold keys that are drawn. Maintenance that visits them all must stay brief.
const MOST_COLD_KEYS: u16 = 30_000;
/// The factor for the rate under heavy load. Few systems keep up with it, so their clients never pause.
const FULL_SPEED: NonZeroU8 = NonZeroU8::new(10).expect("it is not zero");

/// Which operations the clients prefer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum LoadMix {
    /// The workload's own mix.
    #[default]
    Usual,
    /// Operations on few keys, so that they conflict.
    Contention,
    /// Writes, many of them to new keys, so that logs and data grow.
    Growth,
    /// Removals, so that queues and sets run empty.
    Drain,
    /// Operations on a single key.
    OneKey,
}

/// The factors for the workload's own weights of operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LoadWeights {
    /// The factor for reads. Clients that only read ignore it.
    pub read: u8,
    /// The factor for writes and appends.
    pub write: u8,
    /// The factor for compare-and-sets.
    pub cas: u8,
    /// The factor for deletes.
    pub delete: u8,
}

impl Default for LoadWeights {
    fn default() -> Self {
        Self { read: 1, write: 1, cas: 1, delete: 1 }
    }
}

/// A change of the clients' work: the option `load` of an entry. The default changes nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct LoadChange {
    /// The factor for the rate of operations.
    pub speedup: NonZeroU8,
    /// Which operations the clients prefer.
    pub mix: LoadMix,
    /// How much more or less often each operation is drawn.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub weights: Option<LoadWeights>,
    /// All clients rest for this long, then work for as long, and so on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rest_ms: Option<u16>,
    /// The size of a further value that writes store, if their client can.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub value_bytes: Option<u16>,
    /// Writes also add keys that are never used again, if their client can, until the run has added this many.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cold_keys: Option<u16>,
}

impl Default for LoadChange {
    fn default() -> Self {
        Self {
            speedup: NonZeroU8::MIN,
            mix: LoadMix::Usual,
            weights: None,
            rest_ms: None,
            value_bytes: None,
            cold_keys: None,
        }
    }
}

/// What a drawn load must leave as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LoadLimits {
    /// Whether it must keep the rate of operations.
    pub keeps_rate: bool,
    /// Whether it must keep the number of keys in use.
    pub keeps_keys: bool,
}

impl LoadChange {
    /// Returns how the clients work hard with this mix.
    #[must_use]
    pub fn heavy(mix: LoadMix, limits: LoadLimits) -> Self {
        let has_fewer_keys = matches!(mix, LoadMix::Contention | LoadMix::OneKey);
        let mix = if limits.keeps_keys && has_fewer_keys { LoadMix::Usual } else { mix };
        // If all clients overlap on one key all the time, its history may be too hard to check.
        let keeps_rate = limits.keeps_rate || mix == LoadMix::OneKey;
        let speedup = if keeps_rate { NonZeroU8::MIN } else { FULL_SPEED };
        Self { speedup, mix, ..Self::default() }
    }

    /// Draws a load. Each optional part is mostly absent, because one extreme hides what another would show.
    pub(crate) fn draw(
        random: &mut Random,
        limits: LoadLimits,
        needs_writes: bool,
        longest_rest: Duration,
    ) -> Self {
        let mix = random.weighted(&[
            (2, LoadMix::Usual),
            (3, LoadMix::Contention),
            (3, LoadMix::Growth),
            (3, LoadMix::Drain),
            (1, LoadMix::OneKey),
        ]);
        let mut load = Self::heavy(mix.unwrap_or_default(), limits);

        if random.chance(50) {
            let least_write_weight = needs_writes.into();
            // Each kind of operation gets the weight 0, 1 or 8.
            let mut draw_weight = || random.weighted(&[(1, 0), (2, 1), (1, 8)]).unwrap_or(1);
            load.weights = Some(LoadWeights {
                read: draw_weight(),
                write: draw_weight().max(least_write_weight),
                cas: draw_weight(),
                delete: draw_weight(),
            });
        }

        if !limits.keeps_rate && !needs_writes && random.chance(30) {
            let rest = random.between(longest_rest / 10, longest_rest);
            load.rest_ms = Some(u16::try_from(rest.as_millis()).unwrap_or(u16::MAX));
        }

        if random.chance(30) {
            load.value_bytes = u16::try_from(random.extreme(u16::MAX.into())).ok();
        }

        if !limits.keeps_keys && random.chance(20) {
            load.cold_keys = Some(MOST_COLD_KEYS >> random.below(5));
        }

        load
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn drawn(keeps_settings: bool, needs_writes: bool) -> Vec<LoadChange> {
        let limits = LoadLimits { keeps_rate: keeps_settings, keeps_keys: keeps_settings };
        let mut random = Random::new(1, 1);
        (0..200)
            .map(|_| LoadChange::draw(&mut random, limits, needs_writes, Duration::from_secs(1)))
            .collect()
    }

    #[test]
    fn drawn_loads_reach_the_extremes_that_their_limits_allow() {
        let reached = |loads: Vec<LoadChange>| {
            [
                loads.iter().filter_map(|load| load.weights).any(|weights| weights.write == 0),
                loads.iter().any(|load| load.rest_ms.is_some()),
                loads.iter().any(|load| load.cold_keys == Some(MOST_COLD_KEYS)),
                loads.iter().any(|load| load.value_bytes == Some(0)),
                loads.iter().any(|load| load.value_bytes == Some(u16::MAX)),
            ]
        };

        // Without limits, every extreme is reached.
        assert_eq!(reached(drawn(false, false)), [true; 5]);
        assert_eq!(
            reached(drawn(true, false)),
            [true, false, false, true, true],
            "fixed keys and a fixed rate rule out cold keys and rests"
        );
        assert_eq!(
            reached(drawn(false, true)),
            [false, false, true, true, true],
            "a load that needs writes neither omits them nor rests"
        );
    }
}
