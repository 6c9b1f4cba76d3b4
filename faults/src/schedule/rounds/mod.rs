//! Draws rounds: short schedules that are played one after the other, each when the cluster has recovered from the
//! previous one ([`crate::Nemesis::play_rounds`]).
//!
//! A schedule with fixed times must reserve time for the slowest heal, and its next fault may accidentally repair a
//! stuck cluster. Rounds need no such slack, and a stuck cluster stays stuck until the checks detect it.
//!
//! A round may leave no majority, so [`rounds`] is only for systems that survive this ([`Budget::survives_outage`]), and
//! whose election timeout is known. `paced` draws rounds for all other systems.
//!
//! Rounds are drawn in shuffled batches. A batch has a round for every recipe and every class. It also
//! has some random fault sequences, to find bugs that no recipe targets. `builder` draws one round. `recipes` and
//! `races` have the recipes that only rounds use, and `shards` those for a system with shards.

mod builder;
mod paced;
mod races;
mod recipes;
mod shards;

pub(crate) use builder::scale;
pub(crate) use paced::restarts_nodes;

use crate::entry::Entry;
#[cfg(doc)]
use crate::fault::Budget;
use crate::fault::Fault;
use crate::random::Random;
use crate::schedule::Schedule;
use crate::schedule::lane::lanes;
use crate::schedule::recipes::{RECIPES, Recipe};
use crate::schedule::settings::{ScheduleError, Settings};
use builder::RoundBuilder;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The random stream of all rounds.
const ROUND_STREAM: u64 = 105;
/// The number of rounds at which to stop drawing batches. A longer run repeats the same rounds.
const MAX_ROUNDS: usize = 2000;
/// The number of rounds in a batch for each kind of random sequence (`storm` and `leaders-in-a-row`).
const RANDOM_ROUNDS: usize = 5;
/// How many copies of each recipe in [`races::RACES`] a batch holds.
const RACE_ROUNDS: usize = 4;

/// A short schedule of related faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The name of the round: a recipe name, a class name, or that of a sequence such as `storm`.
    pub name: String,
    /// The faults. Their times count from the start of the round, and their ids from 1.
    pub schedule: Schedule,
}

impl Round {
    /// The name of a user-written round. The nemesis never plays its faults individually.
    pub const WRITTEN: &str = "schedule";

    /// Returns the latest time at which the last heal begins, if nothing is delayed.
    #[must_use]
    pub fn length(&self) -> Duration {
        self.schedule.entries.iter().map(Entry::latest_end).max().unwrap_or_default()
    }
}

#[derive(Clone, Copy)]
enum RoundKind {
    Recipe(&'static Recipe),
    Class(&'static dyn Fault),
    Storm,
    LeadersInARow,
}

impl RoundKind {
    /// Returns the probability, in percent, that this kind of round is moved to the front of the batch.
    ///
    /// The order matters because a short run does not finish the batch. The probability is low for rounds that resemble
    /// other rounds. It is also low for single classes, because the nemesis plays those in any case.
    fn early_percent(self) -> u64 {
        match self {
            Self::Recipe(recipe) if recipes::RECIPES.contains(recipe) => 100,
            Self::Recipe(recipe) if races::RACES.contains(recipe) => 65,
            Self::Recipe(_) | Self::Storm | Self::LeadersInARow => 40,
            Self::Class(_) => 15,
        }
    }
}

/// Draws enough rounds for the work phase. All times are scaled to `election`, the shortest election timeout.
///
/// # Errors
/// If a class is unknown or cannot have an effect on this cluster.
pub fn rounds(settings: &Settings, election: Duration) -> Result<Vec<Round>, ScheduleError> {
    let classes: Vec<&'static dyn Fault> = lanes(settings)?.iter().map(|lane| lane.fault).collect();
    let mut kinds = round_kinds(&classes);
    let mut random = Random::new(settings.seed, ROUND_STREAM);
    let (mut rounds, mut length) = (Vec::new(), Duration::ZERO);
    while !classes.is_empty() && length < settings.work && rounds.len() < MAX_ROUNDS {
        random.shuffle(&mut kinds);
        kinds.sort_by_cached_key(|kind| !random.chance(kind.early_percent()));
        for kind in &kinds {
            let round = draw(*kind, RoundBuilder::new(settings, &mut random), election);
            length += round.length();
            rounds.extend(Some(round).filter(|round| !round.schedule.entries.is_empty()));
        }
    }
    Ok(rounds)
}

fn round_kinds(classes: &[&'static dyn Fault]) -> Vec<RoundKind> {
    let has = |class: &str| classes.iter().any(|fault| fault.name() == class);
    let races = std::iter::repeat_n(races::RACES, RACE_ROUNDS).flatten();
    let recipes = RECIPES
        .iter()
        .chain(recipes::RECIPES)
        .chain(races)
        .filter(|recipe| recipe.is_possible(has));
    let mut kinds: Vec<RoundKind> = recipes.map(RoundKind::Recipe).collect();
    kinds.extend(classes.iter().map(|fault| RoundKind::Class(*fault)));
    kinds.extend([RoundKind::Storm, RoundKind::LeadersInARow].repeat(RANDOM_ROUNDS));
    kinds
}

fn draw(kind: RoundKind, mut builder: RoundBuilder<'_>, election: Duration) -> Round {
    let name = match kind {
        RoundKind::Recipe(recipe) => {
            builder.add_recipe(recipe);
            recipe.name
        }
        RoundKind::Class(fault) => {
            builder.add_class(fault);
            fault.name()
        }
        RoundKind::Storm => {
            builder.add_storm();
            "storm"
        }
        RoundKind::LeadersInARow => {
            builder.add_leaders_in_a_row();
            "leaders-in-a-row"
        }
    };
    Round { name: name.to_owned(), schedule: builder.finish(election) }
}
