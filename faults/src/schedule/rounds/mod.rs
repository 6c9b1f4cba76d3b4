//! Draws rounds: short schedules that are played one after the other, each when the cluster has recovered from the
//! previous one ([`crate::Nemesis::play_drawn`]). All random faults are drawn here.
//!
//! A schedule with fixed times must reserve time for the slowest heal, and its next fault may accidentally repair a
//! stuck cluster. Rounds need no such slack, and a stuck cluster stays stuck until the checks detect it.
//!
//! The list begins with an `opening`, which has one fault of each class. Shuffled batches follow. A batch has a round
//! for every recipe and every class. It also has some random fault sequences, to find bugs that no recipe targets.
//! [`RoundOptions`] holds all that differs between systems.
//!
//! `builder` draws one round, and `budget` keeps it within what the system survives. `recipes` and `races` have further
//! recipes, and `shards` those for a system with shards.

mod budget;
mod builder;
mod opening;
mod races;
mod recipes;
mod shards;

pub(crate) use super::budget::restarts_nodes;
pub(crate) use budget::is_within_budget;
pub(crate) use builder::{USUAL_ELECTION, entry_of, scale};

use crate::entry::{Entry, Trigger};
use crate::fault::Fault;
use crate::random::Random;
use crate::schedule::Schedule;
use crate::schedule::recipes::{RECIPES, Recipe, Start};
use crate::schedule::settings::{Intensity, ScheduleError, Settings};
use crate::target::Target;
use builder::RoundBuilder;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The random streams of a list with an opening, and of one without.
const STREAM_WITH_OPENING: u64 = 106;
const STREAM_WITHOUT_OPENING: u64 = 105;
/// The number of rounds at which to stop drawing batches. A longer run repeats the same rounds.
const MAX_ROUNDS: usize = 2000;
/// The number of rounds in a batch for each kind of random sequence (`storm` and `succession`).
const RANDOM_ROUNDS: usize = 5;
/// The most leaders that one round deposes.
const MOST_LEADERS: usize = 6;
/// How many copies of each recipe in [`races::RACES`] a batch holds.
const RACE_ROUNDS: usize = 4;
/// If failovers are measured, every second round is one until the list has so many rounds.
const EARLY_ROUNDS: usize = 24;
/// Later, one in so many rounds is a failover.
const FAILOVER_PERIOD: usize = 8;
/// A single node serves nothing during most faults, so it works for so many times the length of each round before it.
const SINGLE_NODE_REST: u32 = 2;

/// A short schedule of related faults.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Round {
    /// The name of the round: a recipe name, a class name, or that of a sequence such as `storm`.
    pub name: String,
    /// The faults. Their times count from the start of the round, and their ids from 1.
    pub schedule: Schedule,
}

/// How rounds are fitted to a system. The default suits one group of nodes with a leader and unknown timeouts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a system")]
pub struct RoundOptions {
    /// The shortest election timeout, to which all times are scaled. If it is unknown, the times suit a failover of
    /// 500 ms, and are scaled while they are played ([`crate::Playback::is_scaled`]).
    pub election: Option<Duration>,
    /// Whether no node ever takes over from another. No round then waits for a failover or a change of leader.
    pub is_leaderless: bool,
    /// Whether the system has shards. Two of three rounds then aim at transactions across shards or at a handover.
    pub has_shards: bool,
    /// Whether the nodes talk by UDP, which does not hide faults of single packets. These faults then come first.
    pub uses_udp: bool,
    /// Whether the run has time for whole batches, so that it needs no opening.
    pub skips_opening: bool,
    /// Whether the run has time for the whole opening, so that its classes can come in any order.
    pub shuffles_opening: bool,
}

impl RoundOptions {
    fn measures_failover(&self) -> bool {
        self.election.is_none() && !self.is_leaderless
    }

    /// Returns whether the faults of this class come before all others.
    fn favours(&self, fault: &dyn Fault) -> bool {
        self.uses_udp && fault.class().needs_packets
    }
}

impl Round {
    /// The name of a user-written round. The nemesis never plays its faults individually.
    pub const WRITTEN: &str = "schedule";
    /// The name of a round with a single fault that lasts until another node has taken over from the leader.
    pub const FAILOVER: &str = "failover";
    /// The name of the round that tests durability by a crash of all nodes.
    pub const OUTAGE: &str = "all-nodes";

    /// Returns the latest time at which the last heal begins, if nothing is delayed.
    #[must_use]
    pub fn length(&self) -> Duration {
        self.schedule.entries.iter().map(Entry::latest_end).max().unwrap_or_default()
    }

    /// Draws enough rounds for the work phase. Unless the system survives an outage
    /// ([`crate::Budget::survives_outage`]), each round stays within its budget, however long a restart takes.
    ///
    /// # Errors
    /// If a class is unknown or cannot have an effect on this cluster.
    pub fn draw(settings: &Settings, options: &RoundOptions) -> Result<Vec<Self>, ScheduleError> {
        let classes = settings.faults()?;
        let options = &RoundOptions {
            is_leaderless: options.is_leaderless || settings.nodes == 1,
            ..*options
        };

        let stream =
            if options.skips_opening { STREAM_WITHOUT_OPENING } else { STREAM_WITH_OPENING };
        let mut random = Random::new(settings.seed, stream);
        let mut rounds = opening::draw(&classes, settings, options, &mut random);
        let opening = rounds.len();
        add_batches(&mut rounds, &classes, settings, options, &mut random);
        if options.has_shards {
            let others = rounds.split_off(opening);
            rounds.extend(shards::interleave(others, settings, options));
        }

        // A single node serves nothing during most faults, so each round begins with a rest.
        if settings.nodes == 1 {
            for round in &mut rounds {
                let rest = round.length() * SINGLE_NODE_REST;
                for entry in &mut round.schedule.entries {
                    entry.trigger = Trigger::At { time: entry.trigger.latest() + rest };
                }
            }
        }

        rounds.retain(|round| !round.length().is_zero() && round.length() <= settings.work);
        Ok(rounds)
    }
}

/// When the deposed leaders of a succession return.
#[derive(Clone, Copy)]
pub(crate) enum LeaderReturn {
    AfterElection,
    DuringElection,
}

/// Draws faults that depose up to so many leaders in a row, for a system with this failover time.
pub(crate) fn succession(
    leaders: usize,
    returns: LeaderReturn,
    failover: Duration,
    settings: &Settings,
    random: &mut Random,
) -> Vec<Entry> {
    let leaders = leaders.min(MOST_LEADERS);
    let mut builder = RoundBuilder::new(settings, random);
    match returns {
        LeaderReturn::AfterElection => builder.add_succession(leaders),
        LeaderReturn::DuringElection => builder.add_contests(leaders),
    }
    let mut schedule = builder.finish("succession", USUAL_ELECTION).schedule;
    let factor = failover.div_duration_f64(USUAL_ELECTION * 2);
    // Longer delays would only make every operation time out.
    scale(&mut schedule, factor, factor.min(1.0), settings);
    budget::trim(&mut schedule.entries, settings);
    schedule.entries
}

#[derive(Clone, Copy)]
enum RoundKind {
    Recipe(&'static Recipe),
    Class(&'static dyn Fault),
    Storm,
    Succession,
}

impl RoundKind {
    /// Returns the probability, in percent, that this kind of round is moved to the front of the batch.
    ///
    /// The order matters because a short run does not finish the batch. The probability is low for rounds that resemble
    /// other rounds. It is also low for single classes, because the nemesis plays those in any case.
    fn early_percent(self, options: &RoundOptions) -> u64 {
        match self {
            Self::Recipe(recipe) if recipes::RECIPES.contains(recipe) => 100,
            Self::Recipe(recipe) if races::RACES.contains(recipe) => 65,
            Self::Succession => 65,
            Self::Recipe(_) | Self::Storm => 40,
            Self::Class(fault) if options.favours(fault) => 100,
            Self::Class(_) => 15,
        }
    }

    /// Returns whether the system has the nodes and the changes of leader that this kind of round needs.
    fn fits(self, settings: &Settings, options: &RoundOptions) -> bool {
        match self {
            Self::Recipe(recipe) if recipe.start == Start::LeaderChange => !options.is_leaderless,
            Self::Recipe(recipe) => {
                settings.nodes > 1 || recipe.steps.iter().all(|step| step.target == Target::All)
            }
            Self::Class(_) => true,
            Self::Storm => settings.nodes > 1,
            Self::Succession => !options.is_leaderless,
        }
    }

    /// Draws a round of this kind. Returns `None` if the budget leaves nothing of it, or only a part of a recipe.
    fn draw(
        self,
        settings: &Settings,
        options: &RoundOptions,
        random: &mut Random,
    ) -> Option<Round> {
        let mut builder = RoundBuilder::new(settings, random);
        let (name, least_entries) = match self {
            Self::Recipe(recipe) => {
                builder.add_recipe(recipe);
                (recipe.name, recipe.steps.len() + usize::from(recipe.start == Start::LeaderChange))
            }
            Self::Class(fault) => {
                builder.add_class(fault);
                (fault.name(), 1)
            }
            Self::Storm => {
                builder.add_storm();
                ("storm", 1)
            }
            Self::Succession => {
                builder.add_succession(MOST_LEADERS);
                ("succession", 1)
            }
        };

        if !options.skips_opening {
            builder.add_companions();
        }

        let mut round = builder.finish(name, options.election.unwrap_or(USUAL_ELECTION));
        budget::trim(&mut round.schedule.entries, settings);
        (round.schedule.entries.len() >= least_entries).then_some(round)
    }
}

/// Adds shuffled batches until they fill the work phase. If the run measures failovers, a failover precedes each
/// early round, and recurs periodically after that.
fn add_batches(
    rounds: &mut Vec<Round>,
    classes: &[&'static dyn Fault],
    settings: &Settings,
    options: &RoundOptions,
    random: &mut Random,
) {
    let mut kinds = batch(classes, settings, options);
    let mut total_length = Duration::ZERO;
    while total_length < settings.work && rounds.len() < MAX_ROUNDS {
        let count_before = rounds.len();
        random.shuffle(&mut kinds);
        // The kinds that win their draw come first, because `false` sorts before `true`.
        kinds.sort_by_cached_key(|kind| !random.chance(kind.early_percent(options)));

        for kind in &kinds {
            let Some(round) = kind.draw(settings, options, random) else { continue };
            let is_failover_due =
                rounds.len() < EARLY_ROUNDS || rounds.len().is_multiple_of(FAILOVER_PERIOD);
            if is_failover_due && options.measures_failover() {
                rounds.extend(opening::failover(settings, options, random));
            }
            total_length += round.length();
            rounds.push(round);
        }

        // No kind of round fits, so another batch would add nothing either.
        if rounds.len() == count_before {
            break;
        }
    }
}

/// Returns the kinds of the rounds in one batch.
fn batch(
    classes: &[&'static dyn Fault],
    settings: &Settings,
    options: &RoundOptions,
) -> Vec<RoundKind> {
    let races = std::iter::repeat_n(races::RACES, RACE_ROUNDS).flatten();
    let recipes = RECIPES.iter().chain(recipes::RECIPES).chain(races);
    let recipes = recipes.filter(|recipe| recipe.is_possible(|class| settings.has(class)));
    let mut kinds: Vec<RoundKind> = recipes.map(RoundKind::Recipe).collect();
    for fault in classes {
        let copies = match settings.intensities.get(fault.name()).copied().unwrap_or_default() {
            Intensity::Rare => 1,
            Intensity::Usual if options.skips_opening => 1,
            Intensity::Usual => 2,
            Intensity::Dense => 8,
        };
        kinds.extend(std::iter::repeat_n(RoundKind::Class(*fault), copies));
    }
    kinds.extend([RoundKind::Storm, RoundKind::Succession].repeat(RANDOM_ROUNDS));
    kinds.retain(|kind| kind.fits(settings, options));
    kinds
}
