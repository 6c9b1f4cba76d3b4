//! Chooses the fault classes and the size of the cluster for `--faults all` and `--faults swarm`.
//!
//! A fixed time may be too short for every class, because a fault must last until the remaining nodes have elected a leader and
//! taken writes. Such a run only plays as many classes as fit, and consecutive seeds choose different ones.

mod description;
pub(super) mod settings;

use faults::{Capability, Fault, Intensity, Random, registry};
use records::plan::{Omission, OmissionCause};
use records::values::duration;
use records::values::seed::Seed;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The run time needed per fault class. Its own round and the recovery take up to half of it, and recipes get the rest.
const TIME_PER_CLASS: Duration = Duration::from_secs(6);
/// The cluster sizes to choose from, weighted by repetition. Some bugs need an even number of nodes, and some need a
/// quorum of only two.
pub(super) const SIZES: [u16; 6] = [5, 5, 5, 3, 4, 6];
/// The sizes for a run that seeks rare states. Rare states take many writes, and a small cluster makes them much sooner.
pub(super) const SMALL_SIZES: [u16; 6] = [3, 3, 3, 3, 4, 5];

/// The IDs of the random streams that this module uses.
const CLASSES_STREAM: u64 = 0;
const SIZES_STREAM: u64 = 1;
const SNAPSHOTS_STREAM: u64 = 2;
const LEASES_STREAM: u64 = 3;

/// Multipliers for the usual snapshot interval. With frequent snapshots, a node that fell behind catches up from a
/// snapshot, which may hide that its own state was wrong.
const SNAPSHOT_FACTORS: [u64; 3] = [1, 6, 30];

/// Returns the cluster size for this seed, or `None` if the system supports none of these.
pub(super) fn nodes(sizes: [u16; 6], seed: Seed, is_possible: impl Fn(u16) -> bool) -> Option<u16> {
    let sizes: Vec<u16> = sizes.into_iter().filter(|&size| is_possible(size)).collect();
    deal(&sizes, 1, seed, SIZES_STREAM).first().copied()
}

/// Returns the snapshot interval for this seed, in entries.
pub(super) fn snapshot_every(seed: Seed, usual: u64) -> u64 {
    let factor = deal(&SNAPSHOT_FACTORS, 1, seed, SNAPSHOTS_STREAM);
    usual * factor.first().copied().unwrap_or(1)
}

/// Returns whether the nodes of a run in fast rounds use leases. Two of three seeds do. Leases need a heartbeat round in
/// every interval and delay the votes of restarted nodes, and both can hide other bugs.
pub(super) fn has_leases(seed: Seed) -> bool {
    deal(&[true, true, false], 1, seed, LEASES_STREAM) == [true]
}

/// Chooses the classes for `--faults all`: all core classes, the `claimed` ones, and some of the others. If the nodes use
/// UDP, faults of single packets count as core classes. Also returns the classes that this seed omits.
pub(super) fn some_of_all(
    available: Vec<String>,
    claimed: &[String],
    uses_udp: bool,
    time: Duration,
    seed: Seed,
) -> (Vec<String>, Vec<Omission>) {
    let is_core = |fault: &dyn Fault| {
        // `message` is available here only if the system's file asks for it.
        let is_asked_for = fault.class().power == Capability::Message;
        fault.class().is_core || is_asked_for || (uses_udp && fault.class().needs_packets)
    };
    let (core, others): (Vec<String>, Vec<String>) = available.into_iter().partition(|class| {
        claimed.contains(class) || registry::by_name(class).is_some_and(is_core)
    });

    let places_for_others = fitting(time).saturating_sub(core.len());
    let drawn = deal(&others, places_for_others, seed, CLASSES_STREAM);

    let count = core.len() + drawn.len();
    let time = duration::text(time);
    let reason =
        format!("{time} has room for only {count} of the classes; a longer `--time` tests more");
    let not_drawn = others.iter().filter(|class| !drawn.contains(class));
    let omitted = not_drawn.map(|class| Omission {
        fault: class.clone(),
        reason: reason.clone(),
        cause: OmissionCause::LeftToOtherSeeds,
    });
    let omitted = omitted.collect();

    let chosen: BTreeSet<String> = core.into_iter().chain(drawn).collect();
    (chosen.into_iter().collect(), omitted)
}

/// Chooses at least one class for `--faults swarm`, and an intensity for each. Every seed omits some classes, because a
/// fault that is always present may mask a bug that another would reveal. The map omits classes with the default
/// intensity.
pub(super) fn swarm(
    available: &[String],
    time: Duration,
    seed: Seed,
) -> (Vec<String>, BTreeMap<String, Intensity>) {
    let mut random = Random::new(seed.derive("swarm"), 0);
    let mut left = available.to_vec();
    random.shuffle(&mut left);

    // One class is always drawn, and each other class half of the time.
    let mut drawn = Vec::from_iter(left.pop());
    for class in left {
        if random.chance(50) {
            drawn.push(class);
        }
    }
    let chosen: BTreeSet<String> = drawn.into_iter().take(fitting(time)).collect();

    let mut intensities = BTreeMap::new();
    for class in &chosen {
        let choices = Intensity::ALL.map(|intensity| (1, intensity));
        let intensity = random.weighted(&choices).unwrap_or_default();
        if intensity != Intensity::default() {
            intensities.insert(class.clone(), intensity);
        }
    }

    (chosen.into_iter().collect(), intensities)
}

/// Returns how many classes fit well into a run, at least one.
fn fitting(time: Duration) -> usize {
    usize::try_from(time.as_millis() / TIME_PER_CLASS.as_millis()).unwrap_or(usize::MAX).max(1)
}

/// Deals `count` values to each consecutive seed, as from a deck of cards that is reshuffled when it runs out. A series
/// of runs therefore covers every value quickly, in varying combinations.
fn deal<T: Clone>(values: &[T], count: usize, seed: Seed, stream: u64) -> Vec<T> {
    let count = count.min(values.len());
    if count == 0 {
        return Vec::new();
    }
    // So many consecutive seeds share one shuffled deck, and each takes its turn at it.
    let seeds = values.len().div_ceil(count);
    let round = seed.0 / seeds as u64;
    let turn = seed.0 % seeds as u64;
    let mut values = values.to_vec();
    Random::new(round, stream).shuffle(&mut values);
    let first = usize::try_from(turn).unwrap_or(0) * count;
    values.iter().cycle().skip(first).take(count).cloned().collect()
}

#[cfg(test)]
mod tests;
