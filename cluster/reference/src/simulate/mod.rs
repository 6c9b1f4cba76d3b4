//! Runs the reference cluster in simulated time, and converts the results of `cluster::simulator`.
//!
//! This module does not check histories: it converts the simulator's history to an ordinary
//! [`History`], which the caller checks. If the simulator itself finds a violation of a Raft
//! invariant, the result names the invariant and the time, with a description. The simulator of
//! shards checks the answers itself, so its episodes have an empty history.

mod promises;

use cluster::bug::{Bug, Bugs, LayerBug};
use cluster::shard::{SHARDS_MAX, simulator as shard_simulator};
use cluster::simulator::{
    self, Action, Call, ClientEvent, Facts, Outcome, Plan, SECOND, Step, Time,
};
use faults::class_name;
use history::{Event, Header, History, Kind, Nanos, NodeId, Order, Process};
use promises::BrokenPromise;
use records::values::exit::Failure;
use serde_json::{Value, json};
use std::fmt::Display;
use std::time::Duration;

/// The maximum number of simulations to run when shrinking a failing episode.
const MAX_SHRINK_RUNS: usize = 100;
/// The number of shards if a bug needs them and no flag says how many.
const SHARDS_OF_BUGS: u32 = 4;

/// The settings of a simulation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSimulation {
    /// The seed. The same settings and seed give the same simulation.
    pub seed: u64,
    /// The number of nodes, 3 to 7.
    pub nodes: u64,
    /// The simulated time of all episodes together, in seconds.
    pub seconds: u64,
    /// The seeded bug of the nodes, if any.
    pub bug: Option<String>,
}

/// The layers that the simulated nodes run around the Raft core.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Layers {
    /// The number of relays of each leader.
    pub relays: Option<u32>,
    /// The number of shards with which each cluster starts.
    pub shards: Option<u32>,
}

/// The result of one simulated cluster.
#[derive(Debug)]
pub struct Episode {
    /// What repeats the episode; `None` with shards, whose episodes cannot be shrunk.
    replay: Option<(Plan, simulator::Layers)>,
    promise: Option<BrokenPromise>,
    /// With shards, the steps that lead to the violation.
    steps: Vec<Step>,
    /// How many faults of each kind were injected.
    faults: Vec<(&'static str, u64)>,
    /// The number of the episode, from 0.
    pub number: u64,
    /// The violated Raft invariant, if any, with a description and the simulated time of the
    /// violation.
    pub broken: Option<(String, String, Duration)>,
    /// The operations of the clients.
    pub history: History,
    /// How often each kind of event happened, by name.
    pub event_counts: Vec<(&'static str, u64)>,
    /// How often the code of the bug ran, and how often it changed the behaviour.
    pub marks: (u64, u64),
    /// The length of the episode, in simulated time.
    pub simulated: Duration,
}

/// A failing episode after shrinking.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShrunkEpisode {
    /// The crashes and other actions that remain after shrinking, each with its time.
    pub actions: Vec<String>,
    /// The number of actions before shrinking.
    pub of: usize,
    /// The nodes that stay broken at the end of the episode.
    pub broken: Vec<String>,
    /// The steps that break the invariant, each with its time. Empty if only the history is wrong.
    pub steps: Vec<String>,
}

impl Episode {
    /// Returns the promise that [`Self::broken`] describes.
    pub fn broken_promise(&self) -> Option<BrokenPromise> {
        self.promise
    }

    /// Returns how many faults of each kind were injected.
    pub fn faults(&self) -> &[(&'static str, u64)] {
        &self.faults
    }

    /// Returns an episode with fewer actions, and how it fails. That episode breaks the same promise, or none if this
    /// one breaks none, and its history `is_alike`. An episode with shards cannot be shrunk.
    pub fn shrunk(
        &self,
        mut is_alike: impl FnMut(History) -> bool,
    ) -> Option<(Self, ShrunkEpisode)> {
        let (plan, layers) = self.replay.clone()?;
        let fails_alike = |outcome: &Outcome| {
            let promise =
                outcome.violation.as_ref().map(|found| BrokenPromise::of_raft(found.promise));
            promise == self.promise && translate(&outcome.history).is_ok_and(&mut is_alike)
        };
        let (small, outcome) = simulator::shrink_with(&plan, layers, MAX_SHRINK_RUNS, fails_alike)?;

        let actions = small.actions.iter().flatten().map(|(time, action)| timed(*time, action));
        let steps = simulator::explain(&small, layers);
        let described = ShrunkEpisode {
            actions: actions.collect(),
            of: plan.actions.as_ref().map_or(0, Vec::len),
            broken: outcome.broken,
            steps: steps.iter().map(|(time, text)| timed(*time, text)).collect(),
        };
        Some((episode(small, layers).ok()?, described))
    }

    /// Returns how an episode with shards fails. It has no list of actions.
    pub fn unshrunk(&self) -> ShrunkEpisode {
        let steps = self.steps.iter().map(|(time, text)| timed(*time, text)).collect();
        ShrunkEpisode { actions: Vec::new(), of: 0, broken: Vec::new(), steps }
    }
}

fn timed(time: Time, what: &dyn Display) -> String {
    format!("{:>8.3} s  {what}", Duration::from_micros(time).as_secs_f64())
}

impl StoreSimulation {
    /// Returns an iterator over the episodes. Each episode is a new cluster, which is simulated
    /// when the iterator reaches it.
    ///
    /// # Errors
    /// The bug does not exist, or a number is out of range.
    pub fn episodes(&self) -> Result<impl Iterator<Item = Result<Episode, Failure>>, Failure> {
        self.episodes_with(self.complete(Layers::default())?)
    }

    /// Adds the shards that the bug needs to the layers, and checks the layers.
    ///
    /// # Errors
    /// A number is out of range, or the layers do not go with each other or with the bug.
    pub fn complete(&self, Layers { relays, shards }: Layers) -> Result<Layers, Failure> {
        let needs_shards = self.bugs()?.layers().any(is_in_shards);
        let shards = shards.or(needs_shards.then_some(SHARDS_OF_BUGS));

        // The leader and at least one follower are not relays.
        let max_relays = self.nodes.max(3) - 2;
        let (text, hint) = match (relays, shards, &self.bug) {
            (Some(_), Some(_), _) => (
                "`--relays` cannot be simulated with shards".to_owned(),
                "the groups of shards use no relays; leave `--relays` out".to_owned(),
            ),
            (Some(relays), ..) if u64::from(relays) > max_relays => (
                format!("{relays} in `--relays` leaves no follower to pass entries on to"),
                format!("{} nodes can have at most {max_relays}", self.nodes),
            ),
            (_, Some(shards), _) if !(1..=SHARDS_MAX).contains(&shards) => (
                format!("{shards} in `--shards` is out of range"),
                format!("give it 1 to {SHARDS_MAX}"),
            ),
            (_, Some(_), Some(bug)) if !needs_shards => (
                format!("`{bug}` is no bug of the shards: nothing would be found with `--shards`"),
                "leave `--shards` out".to_owned(),
            ),
            _ => return Ok(Layers { relays, shards }),
        };
        Err(Failure::usage(text).hint(hint))
    }

    /// Like [`StoreSimulation::episodes`], with layers around the Raft core.
    pub fn episodes_with(
        &self,
        Layers { relays, shards }: Layers,
    ) -> Result<Box<dyn Iterator<Item = Result<Episode, Failure>> + Send + Sync>, Failure> {
        let bugs = self.bugs()?;
        if !(3..=simulator::NODES_MAX).contains(&self.nodes) {
            let text = format!("{} nodes in `--nodes`: the simulator plays 3 to 7", self.nodes);
            return Err(Failure::usage(text));
        }
        let shortest = simulator::SHORTEST / SECOND;
        if self.seconds < shortest {
            let text = format!("{} in `--seconds` is too short", self.seconds);
            return Err(Failure::usage(text).hint(format!("give it at least {shortest}")));
        }
        if let Some(shards) = shards {
            let plans =
                shard_simulator::episodes(self.seed, self.nodes, shards, self.seconds, bugs);
            return Ok(Box::new(plans.map(|plan| episode_with_shards(&plan))));
        }
        let mut layers = simulator::Layers::default();
        layers.relays = relays.unwrap_or(0);
        let plans = simulator::episodes(self.seed, self.nodes, self.seconds, bugs);
        Ok(Box::new(plans.map(move |plan| episode(plan, layers))))
    }

    /// Rejects bugs in code that no simulation runs: a missing layer, an unused operation, or real files. A passing
    /// simulation would prove nothing about them.
    ///
    /// # Errors
    /// The selected bug cannot be simulated.
    pub fn check_bug_is_simulated(&self) -> Result<(), Failure> {
        let name = self.bug.as_deref().unwrap_or_default();
        let is_simulated = |bug: LayerBug| bug == LayerBug::RelayAcksForOthers || is_in_shards(bug);
        if !self.bugs()?.layers().all(is_simulated) {
            let text = format!("`{name}` is in a layer that no simulated node has");
            let hint = format!("real processes have it: `harness hunt --bugs {name}`");
            return Err(Failure::usage(text).hint(hint));
        }

        let (real_file, hint) = match self.bugs()?.iter().next() {
            // Simulated clients use plain keys and locks. This bug needs another workload.
            Some(bug) if !bug.needs().locks && !super::workloads_for(bug).is_empty() => {
                let workload = super::workloads_for(bug)[0];
                let text = format!("`{name}` is in an operation that no simulated client uses");
                return Err(Failure::usage(text)
                    .hint(format!("`harness run --workload {workload} --bug {name}` finds it")));
            }
            Some(Bug::FsyncRetry) => {
                ("the log's file", "`harness run --faults disk-error,kill --bug fsync-retry`")
            }
            Some(Bug::EnospcAck) => {
                ("the log's file", "`harness run --faults disk-full,kill --bug enospc-ack`")
            }
            Some(Bug::SnapshotInPlace) => (
                "the snapshot's file",
                "`harness run --faults kill --snapshot-every 50 --bug snapshot-in-place`",
            ),
            _ => return Ok(()),
        };

        Err(Failure::usage(format!(
            "`{name}` is in the code of {real_file}, which no simulated node has: nothing would be found"
        ))
        .hint(format!("real processes have it: {hint}")))
    }

    fn bugs(&self) -> Result<Bugs, Failure> {
        let Some(name) = &self.bug else { return Ok(Bugs::NONE) };
        let known: Vec<&str> = Bugs::all().names().collect();
        Bugs::named(name).map_err(|_| Failure::unknown_name("bug", name, "--bug", &known))
    }
}

fn is_in_shards(bug: LayerBug) -> bool {
    !super::shards::workloads_for(bug).is_empty()
}

/// Shrinks a failing episode to the actions needed to reproduce the same failure: a violation of
/// the same invariant, or else a history for which `invalid` returns true.
pub fn shrink(failed: &Episode, mut invalid: impl FnMut(History) -> bool) -> Option<ShrunkEpisode> {
    let (_, described) = failed.shrunk(|history| failed.broken.is_some() || invalid(history))?;
    Some(described)
}

fn episode(plan: Plan, layers: simulator::Layers) -> Result<Episode, Failure> {
    let outcome = simulator::simulate_with(&plan, layers);
    let broken = outcome.violation.as_ref().map(|violation| {
        let time = Duration::from_micros(violation.time);
        (violation.promise.to_string(), violation.text.clone(), time)
    });
    Ok(Episode {
        promise: outcome.violation.as_ref().map(|found| BrokenPromise::of_raft(found.promise)),
        steps: Vec::new(),
        faults: fault_counts(&outcome),
        number: plan.episode,
        broken,
        history: translate(&outcome.history)?,
        event_counts: event_counts(&outcome.facts),
        marks: (outcome.reached, outcome.triggered),
        simulated: Duration::from_micros(outcome.simulated),
        replay: Some((Plan { actions: Some(outcome.actions), ..plan }, layers)),
    })
}

fn episode_with_shards(plan: &shard_simulator::Plan) -> Result<Episode, Failure> {
    let outcome = shard_simulator::simulate(plan);
    let broken = outcome.violation.as_ref().map(|violation| {
        (
            violation.promise.to_owned(),
            violation.text.clone(),
            Duration::from_micros(violation.time),
        )
    });

    let count = |event| outcome.counts.get(event).copied().unwrap_or(0);
    let faults = vec![
        (class_name::CRASH, count("crashes")),
        (class_name::PAUSE, count("pauses")),
        (class_name::PARTITION, count("cuts")),
        ("delay", count("delays")),
        ("lost-message", count("lost frames")),
    ];

    Ok(Episode {
        promise: outcome.violation.as_ref().map(BrokenPromise::of_shards),
        steps: outcome.violation.map(|violation| violation.steps).unwrap_or_default(),
        faults,
        number: plan.episode,
        broken,
        history: translate(&[])?,
        event_counts: outcome.counts.into_iter().collect(),
        marks: (outcome.reached, outcome.triggered),
        simulated: Duration::from_micros(outcome.simulated),
        replay: None,
    })
}

/// Counts the faults of an episode. It ends at a violation, so later actions were not injected.
fn fault_counts(Outcome { facts, actions, simulated, .. }: &Outcome) -> Vec<(&'static str, u64)> {
    let count = |is_counted: fn(&Action) -> bool| {
        actions.iter().filter(|(time, action)| time <= simulated && is_counted(action)).count()
            as u64
    };
    vec![
        (class_name::CRASH, facts.crashes),
        (class_name::PAUSE, facts.pauses),
        (class_name::PARTITION, facts.cuts),
        (class_name::DISK_ERROR, facts.failed_syncs),
        (
            class_name::DISK_SLOW,
            count(|action| matches!(action, Action::Slow { .. } | Action::Stall { .. })),
        ),
        (class_name::CLOCK, count(|action| matches!(action, Action::SetWall { .. }))),
        ("lost-message", facts.messages_lost),
    ]
}

fn event_counts(facts: &Facts) -> Vec<(&'static str, u64)> {
    vec![
        // The first leader is no change.
        ("changes of leader", facts.terms_led.saturating_sub(1)),
        ("crashes", facts.crashes),
        ("writes lost in crashes", facts.batches_lost),
        ("entries committed after a crash", facts.committed_after_crash),
        ("truncated logs", facts.truncations),
        ("refused appends", facts.appends_rejected),
        ("lost messages", facts.messages_lost),
        ("cuts", facts.cuts),
        ("pauses", facts.pauses),
        ("failed syncs", facts.failed_syncs),
        ("snapshots taken", facts.snapshots_taken),
        ("snapshots installed", facts.snapshots_installed),
        ("changes of members", facts.changes),
        ("transfers of leadership", facts.transfers),
    ]
}

fn translate(events: &[ClientEvent]) -> Result<History, Failure> {
    let events = (0..).zip(events).map(|(index, event)| translate_event(index, event)).collect();
    History::from_events(Header::new("kv"), events, Order::Time)
        .map_err(|error| Failure::environment(format!("the simulator's history: {error}")))
}

fn translate_event(index: u64, event: &ClientEvent) -> Event {
    let kind = match event.kind {
        simulator::Kind::Invoke => Kind::Invoke,
        simulator::Kind::Ok => Kind::Ok,
        simulator::Kind::Fail => Kind::Fail,
        simulator::Kind::Info => Kind::Info,
    };
    let (f, value) = match event.call {
        Call::Read { .. } => ("read", event.value.map_or(Value::Null, Value::from)),
        Call::Write { value, .. } => ("write", json!(value)),
        Call::Cas { from, to, .. } => ("cas", json!([from, to])),
        Call::Delete { .. } => ("delete", Value::Null),
    };

    Event {
        index,
        time: Nanos(event.time.saturating_mul(1000)),
        process: Process::Client(event.process),
        kind,
        f: f.to_owned(),
        key: Some(format!("k{}", event.call.key())),
        value,
        node: u16::try_from(event.node).ok().map(NodeId),
        error: event.error.map(str::to_owned),
    }
}
