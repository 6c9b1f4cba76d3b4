//! A candidate run for reproducing the failure, and its smaller variants.

use crate::batch::RunCommand;
use faults::{Entry, LoadChange, LoadMix, PartitionShape, Target, Trigger};
use reader::output::terminal::status::count;
use records::values::duration;
use runner::plans::Plan;
use std::path::{Path, PathBuf};
use std::time::Duration;
use workloads::Emphasis;

/// The minimum work phase of an initial trial.
const LEAST_TIME: Duration = Duration::from_secs(6);
/// How often an initial trial repeats its faults, if that fits in [`USUAL_TIME`].
const USUAL_REPEATS: u32 = 6;
const USUAL_TIME: Duration = Duration::from_secs(30);
/// How often an initial trial repeats its faults, however long that takes.
const LEAST_REPEATS: u32 = 2;
/// The lowest rate that shrinking tries, in operations per second.
const LEAST_RATE: u32 = 100;
/// The allowance for the fault-free periods at the start and end of a run.
const QUIET_TIME: Duration = Duration::from_secs(4);

/// Faults that are injected whenever the cluster is healthy, with the settings of the run.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Candidate {
    /// The faults, with ids from 1. Their times are relative to the moment the cluster becomes healthy.
    pub(super) faults: Vec<Entry>,
    pub(super) clients: usize,
    pub(super) rate: u32,
    pub(super) keys: usize,
    pub(super) nodes: u16,
    pub(super) time: Duration,
    pub(super) election: Duration,
    /// The flags that are not shrunk.
    pub(super) fixed: RunCommand,
}

/// Returns how long clients work before the first fault, so that the nodes have something to lose.
pub(super) fn lead_in(election: Duration) -> Duration {
    Duration::from_millis(election.as_millis() as u64)
}

/// Returns a trigger with its times moved by `shift`.
pub(super) fn delayed(trigger: Trigger, shift: impl Fn(Duration) -> Duration) -> Trigger {
    match trigger {
        Trigger::At { time } => Trigger::At { time: shift(time) },
        Trigger::OnLeaderChange { armed, after, latest } => {
            Trigger::OnLeaderChange { armed: shift(armed), after, latest: shift(latest) }
        }
    }
}

/// Returns a partition that isolates the leader, if `entry` is a partition of another shape.
fn isolating_leader(entry: &Entry) -> Option<Entry> {
    if entry.fault != "partition" || entry.shape == Some(PartitionShape::Isolate) {
        return None;
    }
    let shape = Some(PartitionShape::Isolate);
    let how = serde_json::Value::Null;
    let mut plain = Entry { shape, how, target: Target::Leader, ..entry.clone() };
    // Of the options in `how`, keep only the kind of node and the load change.
    if let Some(kind) = entry.kind() {
        plain.set_kind(kind);
    }
    plain.set_load_change(entry.load_change());
    Some(plain)
}

/// Returns a work phase, in whole seconds, in which `faults` can be injected several times.
fn time_to_repeat(faults: &[Entry]) -> Duration {
    let round_time = faults.iter().map(Entry::latest_end).max().unwrap_or_default();
    let usual_time = (round_time * USUAL_REPEATS).min(USUAL_TIME);
    let time_for_faults = usual_time.max(round_time * LEAST_REPEATS);
    Duration::from_secs((time_for_faults + QUIET_TIME).as_secs())
}

/// Returns a command with the settings of `plan` that are not shrunk.
fn fixed_flags(plan: &Plan) -> RunCommand {
    let selection = plan.selection();
    let nodes = &plan.system().profile().nodes;
    // With hosts, the default timing depends on a round trip that each run measures again.
    let default_may_vary = nodes.takes_settings && !plan.hosts.is_empty();
    let differs_from_default =
        (nodes.timing.heartbeat, nodes.timing.election) != (plan.heartbeat, plan.election);
    let pins_timing = default_may_vary || differs_from_default;
    let programs = plan.anchored_programs();
    let shown = |path: PathBuf| path.display().to_string();
    let workload = programs.workload.map_or(plan.workload.clone(), shown);
    let snapshot_every = if plan.varies_snapshots { None } else { plan.snapshot_every };
    let flags = [
        ("system", Some(selection.name)),
        ("bin", selection.program.map(shown)),
        ("upgrade-to", plan.upgrade_flag()),
        ("workload", if programs.model.is_none() { Some(workload) } else { None }),
        ("model", programs.model.map(shown)),
        ("check", programs.check.map(shown)),
        ("isolation", serde_json::json!(plan.isolation).as_str().map(str::to_owned)),
        ("consistency", plan.consistency.clone()),
        ("bug", plan.bug.clone()),
        ("hosts", (!plan.hosts.is_empty()).then(|| plan.hosts.join(","))),
        ("shards", plan.shards.map(|shards| shards.to_string())),
        ("relays", plan.relays.map(|relays| relays.to_string())),
        ("attempt", Some(duration::text(plan.attempt))),
        ("heartbeat", pins_timing.then(|| duration::text(plan.heartbeat))),
        ("election", pins_timing.then(|| duration::text(plan.election))),
        ("snapshot-every", snapshot_every.map(|entries| entries.to_string())),
        ("lease-drift", plan.lease_drift_ppm.map(|ppm| ppm.to_string())),
        ("pre-vote", (plan.pre_vote == Some(false)).then(|| "false".to_owned())),
        ("slow-node", plan.slow_node.map(|node| node.to_string())),
    ];
    let flags = flags.into_iter().filter(|(_, value)| value.is_some());
    let flags = flags.map(|(flag, value)| (flag.to_owned(), value)).collect();
    RunCommand { flags, arguments: selection.arguments }.with_switch("fail-fast", true)
}

impl Candidate {
    /// Returns the settings of a plan, without its faults.
    pub(super) fn from_plan(plan: &Plan) -> Self {
        Self {
            faults: Vec::new(),
            clients: plan.clients.total(),
            // The user's programs ignore the rate and the keys, so there is nothing to shrink.
            rate: if plan.has_only_programs() { 1 } else { plan.rate_per_second },
            keys: if plan.has_only_programs() { 1 } else { plan.keys },
            nodes: plan.nodes,
            time: LEAST_TIME,
            election: plan.election,
            fixed: fixed_flags(plan),
        }
    }

    /// Returns a copy with these faults. Renumbers them, shifts them to the start of the round, and extends the run so
    /// that they can repeat.
    pub(super) fn with_faults(&self, mut faults: Vec<Entry>) -> Self {
        let old_ids: Vec<u64> = faults.iter().map(|entry| entry.id).collect();
        if let Some(first) = faults.first_mut() {
            // The first fault cannot wait for an event, because no earlier fault would cause it.
            first.trigger = Trigger::At { time: first.trigger.earliest() };
        }
        let start = faults.iter().map(|entry| entry.trigger.earliest()).min().unwrap_or_default();
        for (id, entry) in (1..).zip(&mut faults) {
            entry.id = id;
            // `same_as` refers to another fault by its ID, and is dropped if that fault is gone.
            let referenced = old_ids.iter().position(|old| Some(*old) == entry.same_as);
            entry.same_as = referenced.map(|position| position as u64 + 1);
            entry.trigger = delayed(entry.trigger, |time| time - start + lead_in(self.election));
        }
        let time = self.time.max(time_to_repeat(&faults));
        Self { faults, time, ..self.clone() }
    }

    /// Returns a run like the plan's stretches without faults, if it has any.
    pub(super) fn stretch(&self, plan: &Plan) -> Option<Self> {
        let load = plan.playback().heavy_load(LoadMix::Contention)?;
        let most = if load.mix == LoadMix::Contention { Emphasis::FEW_KEYS } else { self.keys };
        let rate = self.rate * u32::from(load.speedup.get());
        Some(Self { rate, keys: self.keys.min(most), time: LEAST_TIME * 2, ..self.clone() })
    }

    /// Returns the command for a run whose faults are in the file `schedule`. The seed is not set.
    pub(super) fn command(&self, schedule: &Path) -> RunCommand {
        let command = self
            .fixed
            .clone()
            .with("schedule", schedule.display())
            .with("time", duration::text(self.time));
        command
            .with("clients", self.clients)
            .with("rate", self.rate)
            .with("keys", self.keys)
            .with("nodes", self.nodes)
    }

    /// Describes the size, such as `1 fault, 5 clients, 2 keys, 3 nodes`.
    pub(super) fn size(&self) -> String {
        let parts = [
            (self.faults.len(), "fault"),
            (self.clients, "client"),
            (self.keys, "key"),
            (self.nodes.into(), "node"),
        ];
        parts.map(|(number, noun)| count(number as u64, noun)).join(", ")
    }

    /// Returns variants with half of the faults removed, then a quarter, and so on down to single faults.
    pub(super) fn fewer_faults(&self) -> Vec<Self> {
        let total = self.faults.len();
        let mut variants = Vec::new();
        let mut removed = total / 2;
        while removed > 0 {
            for start in (0..total).step_by(removed) {
                let end = total.min(start + removed);
                let kept = [&self.faults[..start], &self.faults[end..]].concat();
                variants.push(self.with_faults(kept));
            }
            removed /= 2;
        }
        variants
    }

    /// Returns a variant without changes of the load, and then variants in which all loads lack one part.
    fn plainer_loads(&self) -> Vec<Self> {
        let removals: [fn(&mut LoadChange); 5] = [
            |load| *load = LoadChange::default(),
            |load| load.value_bytes = None,
            |load| load.cold_keys = None,
            |load| load.weights = None,
            |load| load.rest_ms = None,
        ];
        let mut variants = Vec::new();
        for remove in removals {
            let mut variant = self.clone();
            for entry in &mut variant.faults {
                let Some(original) = entry.load_change() else { continue };
                let mut load = original;
                remove(&mut load);
                if load != original {
                    let has_effect = load != LoadChange::default();
                    entry.set_load_change(has_effect.then_some(load));
                }
            }
            if variant != *self && !variants.contains(&variant) {
                variants.push(variant);
            }
        }
        variants
    }

    /// Returns variants with one fault simplified: either it is triggered by the election that the previous fault
    /// causes, or a partition just isolates the leader. The [plainer loads](Self::plainer_loads) come first.
    pub(super) fn plainer_faults(&self) -> Vec<Self> {
        let mut variants = self.plainer_loads();
        for (position, entry) in self.faults.iter().enumerate() {
            let simpler_entries = [self.triggered_by_election(position), isolating_leader(entry)];
            for simpler in simpler_entries.into_iter().flatten() {
                let mut faults = self.faults.clone();
                faults[position] = simpler;
                variants.push(self.with_faults(faults));
            }
        }
        variants
    }

    /// Returns the fault at `position`, triggered by a change of leader instead of a time. Returns `None` unless the
    /// previous fault hits the leader more than an election timeout earlier.
    fn triggered_by_election(&self, position: usize) -> Option<Entry> {
        let entry = &self.faults[position];
        let Trigger::At { time } = entry.trigger else { return None };
        let previous = self.faults[..position].last()?;
        let armed = previous.trigger.earliest();
        let hits_leader = matches!(previous.target, Target::Leader | Target::LeaderMinority);
        if !hits_leader || time <= armed + self.election {
            return None;
        }
        let trigger = Trigger::OnLeaderChange { armed, after: Duration::ZERO, latest: time };
        Some(Entry { trigger, ..entry.clone() })
    }

    pub(super) fn fewer_clients(&self) -> Vec<Self> {
        Vec::from_iter(
            (self.clients > 2).then(|| Self { clients: self.clients.div_ceil(2), ..self.clone() }),
        )
    }

    /// Returns variants with fewer keys or a lower rate.
    pub(super) fn fewer_operations(&self) -> Vec<Self> {
        let mut variants = Vec::new();
        for keys in [1, 2] {
            if keys < self.keys {
                variants.push(Self { keys, ..self.clone() });
            }
        }
        if self.rate > LEAST_RATE {
            variants.push(Self { rate: LEAST_RATE.max(self.rate / 5), ..self.clone() });
        }
        variants
    }

    pub(super) fn fewer_nodes(&self) -> Vec<Self> {
        let relays = self.fixed.value("relays").and_then(|relays| relays.parse::<u16>().ok());
        let least = relays.map_or(1, |relays| relays + 2);
        let sizes = [1, 3, 5].into_iter().filter(|nodes| (least..self.nodes).contains(nodes));
        sizes.map(|nodes| Self { nodes, ..self.clone() }).collect()
    }
}
