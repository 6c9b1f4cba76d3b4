//! The language of the table: a [`Recipe`] is a row of [`Step`]s, and each step becomes one fault of a round.
//!
//! All times are in milliseconds, for a system whose failover takes 500 ms. `builder` scales them.

use crate::class_name::{PARTITION, SLOW};
use crate::entry::LoadMix;
use crate::moments::Moment;
use crate::network::link::Heal;
use crate::network::shape::PartitionShape;
use crate::target::Target;

/// A combination of faults. A run plays it only if it has the classes of its steps, and claims to survive them.
#[derive(Clone, Copy)]
pub(super) struct Recipe {
    pub(super) name: &'static str,
    /// How often the recipe is drawn, in relation to the others.
    pub(super) weight: u64,
    pub(super) steps: &'static [Step],
    pub(super) need: Option<Need>,
    pub(super) load: Work,
    /// Whether the times follow the failover time of the system.
    pub(super) is_scaled: bool,
    /// Whether the round may also get slow messages or syncs, and a last restart of a node that it has hit.
    pub(super) is_stirred: bool,
    /// Whether every run should play the recipe once.
    pub(super) is_owed: bool,
}

/// What a recipe needs, besides its classes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Need {
    /// Nodes take over from each other.
    Leader,
    /// A node takes over within [`super::QUICK_FAILOVER`].
    QuickFailover,
    /// The largest minority has several nodes, and the system claims to serve without them within a limit.
    Minority,
    /// The run must test a crash of all nodes.
    Outage,
    /// A node can be asked to stop, and the run is long enough to vary its load.
    Shutdown,
    /// The clients hold leases.
    Leases,
    /// The harness reads the messages of Raft.
    Raft,
    Shards,
}

/// How the clients work during a round, if the run may vary that.
#[derive(Clone, Copy)]
pub(super) enum Work {
    Usual,
    Heavy(LoadMix),
    Random,
}

/// One fault of a recipe. The class draws whatever the step leaves open.
#[derive(Clone, Copy)]
pub(super) struct Step {
    pub(super) class: Choice,
    pub(super) target: Option<Target>,
    pub(super) shape: Option<PartitionShape>,
    pub(super) heal: Option<Heal>,
    /// The options of the fault as JSON, or empty.
    pub(super) how: &'static str,
    /// An earlier step whose nodes this step hits, and the probability of that in percent.
    pub(super) same_as: Option<(usize, u64)>,
    pub(super) start: Start,
    /// The range of the delay from `start`.
    pub(super) delay: (u64, u64),
    pub(super) length: Length,
    /// What the fault waits for once it is due. Only the last step that hits nodes may wait.
    pub(super) wait: Option<Wait>,
    /// The probability of an optional step, in percent. A round is played even if such a step is impossible.
    pub(super) chance: Option<u64>,
    /// If set, the step comes once for each such time that the first fault of the round lasts.
    pub(super) interval: Option<u64>,
}

/// The class of a step.
#[derive(Clone, Copy)]
pub(super) enum Choice {
    Class(&'static str),
    /// One of these weighted steps gives the class, the shape, the heal and the options. It gives the target unless the
    /// outer step has one.
    OneOf(&'static [(u64, Step)]),
    /// Like `OneOf`, with the first step whose class the run has.
    FirstOf(&'static [Step]),
    /// The class that the row of the table stands for.
    Subject,
    /// One of a few classes that are drawn for the whole round.
    Theme,
    /// A class that gives a node work beside its service, as a snapshot and most own faults do.
    Maintenance,
}

/// The time from which a step's delay counts. A number is the index of an earlier step, so a first step begins
/// with the round. It is not optional.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Start {
    Round,
    /// A random time within the earlier step.
    Inside(usize),
    AfterHeal(usize),
    /// The delay counts backwards from the heal.
    BeforeHeal(usize),
    /// The first change of leader in the round, or else the first after the heal of this step.
    NewLeader(Option<usize>),
}

/// How long a fault lasts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Length {
    Between(u64, u64),
    /// Just long enough for an effect.
    Brief,
    /// Each order of magnitude up to a few failovers is as likely as any other.
    AnyMagnitude,
    /// The same from one failover up to a fifth of the run.
    Long,
    /// Nearly a fifth of the run.
    Longest,
    /// From the start of the round until the earlier steps have ended.
    Throughout,
}

/// The moment that a fault waits for. If the run knows no such moment, the fault comes by the clock.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    /// Any moment of a healthy node, the least tried first.
    Untried,
    /// A moment of the restart that follows the fault.
    Restart,
    /// A rare disk operation that an earlier step may cause within this time, or else one of the usual work.
    Provoked(u64),
    /// A message of Raft, within this time.
    Message(&'static Moment, u64),
}

pub(super) const fn recipe(name: &'static str, weight: u64, steps: &'static [Step]) -> Recipe {
    Recipe {
        name,
        weight,
        steps,
        need: None,
        load: Work::Usual,
        is_scaled: true,
        is_stirred: false,
        is_owed: false,
    }
}

impl Recipe {
    pub(super) const fn needs(self, need: Need) -> Self {
        Self { need: Some(need), ..self }
    }

    pub(super) const fn under(self, load: Work) -> Self {
        Self { load, ..self }
    }

    pub(super) const fn unscaled(self) -> Self {
        Self { is_scaled: false, ..self }
    }

    pub(super) const fn stirred(self) -> Self {
        Self { is_stirred: true, ..self }
    }

    pub(super) const fn owed(self) -> Self {
        Self { is_owed: true, ..self }
    }
}

/// Returns a step of about 100 ms at the start of the round.
pub(super) const fn any(class: Choice) -> Step {
    Step {
        class,
        target: None,
        shape: None,
        heal: None,
        how: "",
        same_as: None,
        start: Start::Round,
        delay: (0, 0),
        length: Length::Between(100, 125),
        wait: None,
        chance: None,
        interval: None,
    }
}

pub(super) const fn fault(class: &'static str, target: Target) -> Step {
    any(Choice::Class(class)).on(target)
}

pub(super) const fn divide(shape: PartitionShape, target: Target) -> Step {
    Step { shape: Some(shape), ..fault(PARTITION, target) }
}

pub(super) const fn isolate(target: Target) -> Step {
    divide(PartitionShape::Isolate, target)
}

/// Delays messages: long enough for a step of the protocol to be interrupted, but not for heartbeats to be missed.
pub(super) const fn delay(target: Target) -> Step {
    fault(SLOW, target).with(r#"{"latency_ms":60,"jitter_ms":30}"#)
}

impl Step {
    pub(super) const fn on(self, target: Target) -> Self {
        Self { target: Some(target), ..self }
    }

    pub(super) const fn with(self, how: &'static str) -> Self {
        Self { how, ..self }
    }

    /// Lets the heal reset the connections, so that what was sent meanwhile is lost.
    pub(super) const fn resetting(self) -> Self {
        Self { heal: Some(Heal::Cut), ..self }
    }

    /// Hits the nodes of an earlier step.
    pub(super) const fn same_as(self, step: usize) -> Self {
        Self { same_as: Some((step, 100)), ..self }
    }

    /// Hits the nodes of an earlier step in half of the rounds.
    pub(super) const fn near(self, step: usize) -> Self {
        Self { same_as: Some((step, 50)), ..self }
    }

    /// Begins within this range after the start of the round.
    pub(super) const fn at(self, soonest: u64, latest: u64) -> Self {
        Self { delay: (soonest, latest), ..self }
    }

    /// Begins at a random time while an earlier step lasts.
    pub(super) const fn inside(self, step: usize) -> Self {
        Self { start: Start::Inside(step), delay: (1, 1), ..self }
    }

    /// Begins within this range after an earlier step is healed.
    pub(super) const fn after(self, step: usize, soonest: u64, latest: u64) -> Self {
        Self { start: Start::AfterHeal(step), delay: (soonest, latest), ..self }
    }

    /// Begins within this range before an earlier step ends.
    pub(super) const fn before_heal(self, step: usize, least: u64, most: u64) -> Self {
        Self { start: Start::BeforeHeal(step), delay: (least, most), ..self }
    }

    pub(super) const fn at_new_leader(
        self,
        after: Option<usize>,
        soonest: u64,
        latest: u64,
    ) -> Self {
        Self { start: Start::NewLeader(after), delay: (soonest, latest), ..self }
    }

    /// Draws the duration from this range.
    pub(super) const fn lasts(self, least: u64, most: u64) -> Self {
        self.length(Length::Between(least, most))
    }

    pub(super) const fn length(self, length: Length) -> Self {
        Self { length, ..self }
    }

    pub(super) const fn awaiting(self, wait: Wait) -> Self {
        Self { wait: Some(wait), ..self }
    }

    /// Repeats the step about once in each `interval` of the first fault, as far as that is possible.
    pub(super) const fn every(self, interval: u64) -> Self {
        Self { interval: Some(interval), ..self.inside(0).sometimes(100) }
    }

    /// Makes the step optional. A round has it with this probability, if it is possible.
    pub(super) const fn sometimes(self, percent: u64) -> Self {
        Self { chance: Some(percent), ..self }
    }
}
