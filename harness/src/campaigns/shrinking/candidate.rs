//! A candidate run for reproducing the failure, and its smaller variants.

use super::settings::DrawnSetting;
use crate::campaigns::batch::RunCommand;
use faults::{Entry, LoadChange, LoadMix, PartitionShape, Target, Trigger, class_name};
use plans::{Plan, schedule_text, scripts_text};
use records::values::duration;
use records::values::text::counted;
use std::collections::BTreeSet;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;
use workloads::Emphasis;
use workloads::api::Script;

/// The minimum work phase of a trial.
const LEAST_TIME: Duration = Duration::from_secs(4);
/// The work phase of a first trial, which has time for a brief round to repeat.
const FIRST_TIME: Duration = Duration::from_secs(8);
/// The pause that faults always keep between a heal and the next injection.
const LEAST_PAUSE: Duration = Duration::from_secs(1);
/// A class with at most this heal time, such as a partition or a pause, restarts no node.
const QUICK_HEAL: Duration = Duration::from_millis(100);
/// The fewest clients that shrinking tries.
const LEAST_CLIENTS: usize = 2;
/// The lowest rate that shrinking tries, in operations per second.
const LEAST_RATE: u32 = 100;
/// How long a run needs before its first round and after its last.
const QUIET_TIME: Duration = Duration::from_millis(2200);

/// Faults that are injected whenever the cluster is healthy, with the settings of the run.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Candidate {
    /// The faults, with ids from 1. Their times are relative to the moment the cluster becomes healthy.
    pub(super) faults: Vec<Entry>,
    pub(super) clients: usize,
    pub(super) rate: u32,
    pub(super) keys: usize,
    /// Whether no new key may replace these.
    pub(super) has_bounded_keys: bool,
    /// The fewest keys that a variant may have.
    pub(super) least_keys: usize,
    pub(super) nodes: u16,
    pub(super) time: Duration,
    pub(super) election: Duration,
    /// What the objects of the workload `api` get in place of drawn requests.
    pub(super) scripts: Vec<Script>,
    /// The same requests as the server's own commands, for each script. Empty if no run has recorded them.
    pub(super) commands: Vec<Vec<String>>,
    /// The settings that the seed of the failed run chose.
    pub(super) settings: Vec<DrawnSetting>,
    /// The flags that are not shrunk.
    pub(super) fixed: RunCommand,
}

/// A candidate that is derived from another.
pub(super) struct Variant {
    /// What is different, such as `without pause`. The search tries no change twice.
    pub(super) change: String,
    pub(super) candidate: Candidate,
}

impl From<Candidate> for Variant {
    fn from(candidate: Candidate) -> Self {
        Self { change: String::new(), candidate }
    }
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

fn whole_seconds(time: Duration) -> Duration {
    Duration::from_secs(time.as_secs() + u64::from(time.subsec_nanos() > 0))
}

/// Returns when the nodes of a fault are back, at the latest.
pub(super) fn healed(entry: &Entry) -> Duration {
    let class = faults::registry::by_name(&entry.fault);
    entry.latest_end() + class.map_or(Duration::ZERO, |fault| fault.class().heal_time)
}

/// Returns for how long all earlier faults have been healed when each fault begins.
fn pauses(faults: &[Entry]) -> Vec<Duration> {
    let mut busy_until = faults.first().map_or(Duration::ZERO, healed);
    let mut pauses = Vec::new();
    for entry in faults {
        pauses.push(entry.trigger.earliest().saturating_sub(busy_until));
        busy_until = busy_until.max(healed(entry));
    }
    pauses
}

/// Moves faults forward, so that no pause between them exceeds `longest`.
fn shorten_pauses(faults: &mut [Entry], longest: Duration) {
    let mut saved = Duration::ZERO;
    for (pause, entry) in pauses(faults).into_iter().zip(faults) {
        saved += pause.saturating_sub(longest);
        entry.trigger = delayed(entry.trigger, |time| time.saturating_sub(saved));
    }
}

/// Divides `total` items into halves, then quarters, and so on. Each part comes with words such as `without faults 3 to
/// 4 of 8`.
pub(super) fn removals(total: usize, noun: &str) -> Vec<(Range<usize>, String)> {
    let mut removals = Vec::new();
    let mut size = total / 2;
    while size > 0 {
        for start in (0..total).step_by(size) {
            let end = total.min(start + size);
            let change = match end - start {
                1 => format!("without {noun} {end} of {total}"),
                _ => format!("without {noun}s {} to {end} of {total}", start + 1),
            };
            removals.push((start..end, change));
        }
        size /= 2;
    }
    removals
}

/// Returns a partition that isolates the leader, if `entry` is a partition of another shape.
fn isolating_leader(entry: &Entry) -> Option<Entry> {
    if entry.fault != class_name::PARTITION || entry.shape == Some(PartitionShape::Isolate) {
        return None;
    }
    let mut plain = entry.clone();
    plain.shape = Some(PartitionShape::Isolate);
    plain.target = Target::Leader;
    plain.how = serde_json::Value::Null;
    if let Some(kind) = entry.kind() {
        plain.set_kind(kind);
    }
    plain.set_load_change(entry.load_change());
    Some(plain)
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
        ("timeout", Some(duration::text(plan.attempt))),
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
            has_bounded_keys: plan.has_bounded_keys(),
            // A run with one key does not keep the bound.
            least_keys: if plan.has_bounded_keys() { 2 } else { 1 },
            nodes: plan.nodes,
            time: FIRST_TIME,
            election: plan.election,
            scripts: plan.scripts.clone(),
            commands: Vec::new(),
            settings: DrawnSetting::all_of(plan),
            fixed: fixed_flags(plan),
        }
    }

    /// Returns a copy with these faults. Renumbers them, shifts them to the start of the round, and extends the run so
    /// that they fit.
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
        Self { faults, ..self.clone() }.lasting(self.time)
    }

    /// Like [`Self::with_faults`], for some of the candidate's own. Those that were left out leave no idle time behind.
    fn with_fewer(&self, mut faults: Vec<Entry>) -> Self {
        let longest = pauses(&self.faults).into_iter().fold(LEAST_PAUSE, Duration::max);
        shorten_pauses(&mut faults, longest);
        self.with_faults(faults)
    }

    /// Returns the work phase in which the faults are played once, and the failure has its first chance.
    pub(super) fn least_time(&self) -> Duration {
        let round = self.faults.iter().map(healed).max().unwrap_or_default();
        whole_seconds(LEAST_TIME.max(round + QUIET_TIME))
    }

    /// Returns a copy that works for `time`, or for longer if the faults need more time.
    pub(super) fn lasting(&self, time: Duration) -> Self {
        Self { time: whole_seconds(time).max(self.least_time()), ..self.clone() }
    }

    /// Returns a copy with a shorter round. Its faults wait for no moment, and follow each other closely. If a single crash
    /// takes all nodes, they restart at once, because nothing happens while they are down.
    pub(super) fn hurried(&self) -> Self {
        let mut faults = self.faults.clone();
        faults.iter_mut().for_each(|entry| entry.set_aim(None));
        if let [entry] = &mut faults[..]
            && entry.target.size(self.nodes.into()) == usize::from(self.nodes)
            && let Some(class) = faults::registry::by_name(&entry.fault)
            && class.class().tests_crashes
        {
            entry.duration = entry.duration.min(class.class().shortest_duration.max(QUICK_HEAL));
        }
        shorten_pauses(&mut faults, LEAST_PAUSE);
        self.with_faults(faults)
    }

    /// Returns a copy that shows most failures sooner. Its faults are [hurried](Self::hurried), and leave the load alone. Those that
    /// restart no node, or outlast the others, last longer. Requests then meet brief states, such as a restarted node
    /// that is cut off.
    pub(super) fn coarsened(&self, plan: &Plan) -> Self {
        let mut faults = self.faults.clone();
        let end = faults.iter().map(Entry::latest_end).max();
        for entry in &mut faults {
            let outlasts_others = self.faults.len() > 1 && Some(entry.latest_end()) == end;
            entry.set_load_change(None);
            let class = faults::registry::by_name(&entry.fault);
            if outlasts_others || class.is_some_and(|class| class.class().heal_time <= QUICK_HEAL) {
                entry.duration += plan.attempt * 2;
            }
        }
        // If no leader was observed, the node of a single fault may have led, and may not lead in the next run.
        if let [Entry { target: target @ Target::Node(_), .. }] = &mut faults[..]
            && !plan.pacing.is_leaderless
        {
            *target = Target::Leader;
        }
        self.with_faults(faults).hurried()
    }

    pub(super) fn schedule_text(&self) -> String {
        schedule_text(&self.faults) + &scripts_text(&self.scripts)
    }

    pub(super) fn classes(&self) -> BTreeSet<String> {
        self.faults.iter().map(|entry| entry.fault.clone()).collect()
    }

    /// Returns a run without changes of the load, under the contention that some rounds of the plan may have had.
    pub(super) fn stretch(&self, plan: &Plan) -> Option<Self> {
        let load = LoadChange::heavy(LoadMix::Contention, plan.playback().load?);
        if load == LoadChange::default() {
            return None;
        }
        let most = if load.mix == LoadMix::Contention { Emphasis::FEW_KEYS } else { self.keys };
        let rate = self.rate * u32::from(load.speedup.get());
        let keys = self.keys.min(most).max(self.least_keys);
        Some(Self { rate, keys, ..self.clone() })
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
            .with("keys", format!("{}{}", self.keys, if self.has_bounded_keys { "" } else { "+" }))
            .with("nodes", self.nodes)
    }

    /// Describes the size, such as `1 fault, 5 clients, 2 keys, 3 nodes`.
    pub(super) fn size(&self) -> String {
        let work = match &self.scripts[..] {
            [] => (self.keys, "key"),
            [script] => (script.steps.len(), "request"),
            scripts => (scripts.len(), "script"),
        };
        let parts = [
            (self.faults.len(), "fault"),
            (self.clients, "client"),
            work,
            (self.nodes.into(), "node"),
        ];
        parts.map(|(number, noun)| counted(number as u64, noun)).join(", ")
    }

    pub(super) fn described(self, change: impl Into<String>) -> Variant {
        Variant { change: change.into(), candidate: self }
    }

    pub(super) fn without_class(&self, class: &str) -> Variant {
        let kept = self.faults.iter().filter(|entry| entry.fault != class);
        self.with_fewer(kept.cloned().collect()).described(format!("without {class}"))
    }

    /// Returns a variant in which these settings have other values.
    pub(super) fn with_others(&self, settings: &[DrawnSetting]) -> Variant {
        let mut variant = self.clone();
        for setting in settings {
            setting.change_in(&mut variant.fixed.arguments);
        }
        variant.described(match settings {
            [setting] => setting.describe_change(),
            _ => "with other settings".to_owned(),
        })
    }

    /// Returns variants without one class, and variants with half of the faults removed, a quarter, and so on. The
    /// smallest come first.
    pub(super) fn fewer_faults(&self) -> Vec<Variant> {
        let mut variants =
            Vec::from_iter(self.classes().iter().map(|class| self.without_class(class)));
        for (removed, change) in removals(self.faults.len(), "fault") {
            let mut kept = self.faults.clone();
            kept.drain(removed);
            variants.push(self.with_fewer(kept).described(change));
        }
        variants.sort_by_key(|variant| variant.candidate.faults.len());
        self.distinct(variants)
    }

    /// Returns the variants that keep the number of faults.
    pub(super) fn plainer(&self) -> Vec<Variant> {
        let parts =
            [self.fewer_nodes(), self.lighter(), self.plainer_loads(), self.plainer_faults()];
        self.distinct(parts.into_iter().flatten())
    }

    /// Drops the variants that equal this candidate or an earlier variant.
    pub(super) fn distinct(&self, variants: impl IntoIterator<Item = Variant>) -> Vec<Variant> {
        let mut kept: Vec<Variant> = Vec::new();
        for variant in variants {
            let is_repeated = kept.iter().any(|earlier| earlier.candidate == variant.candidate);
            if variant.candidate != *self && !is_repeated {
                kept.push(variant);
            }
        }
        kept
    }

    /// Returns a variant without changes of the load, and then variants in which all loads lack one part.
    fn plainer_loads(&self) -> Vec<Variant> {
        type Removal = fn(&mut LoadChange);
        let removals: [(&str, Removal); 5] = [
            ("with a steady load", |load| *load = LoadChange::default()),
            ("without large values", |load| load.value_bytes = None),
            ("without cold keys", |load| load.cold_keys = None),
            ("with the usual mix of operations", |load| load.weights = None),
            ("without idle times", |load| load.rest_ms = None),
        ];
        let mut variants = Vec::new();
        for (change, remove) in removals {
            let mut variant = self.clone();
            for entry in &mut variant.faults {
                let Some(mut load) = entry.load_change() else { continue };
                remove(&mut load);
                entry.set_load_change((load != LoadChange::default()).then_some(load));
            }
            variants.push(variant.described(change));
        }
        variants
    }

    /// Returns variants with one fault simplified: either it is triggered by the election that the previous fault
    /// causes, or a partition just isolates the leader.
    fn plainer_faults(&self) -> Vec<Variant> {
        let mut variants = Vec::new();
        for (position, entry) in self.faults.iter().enumerate() {
            for (how, simpler) in [
                ("at the election", self.triggered_by_election(position)),
                ("isolating the leader", isolating_leader(entry)),
            ] {
                let Some(simpler) = simpler else { continue };
                let mut faults = self.faults.clone();
                faults[position] = simpler;
                let change = format!("with fault {} {how}", entry.id);
                variants.push(self.with_faults(faults).described(change));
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
        let mut triggered = entry.clone();
        triggered.trigger = Trigger::OnLeaderChange { armed, after: Duration::ZERO, latest: time };
        Some(triggered)
    }

    /// Returns the variant with the lightest load, and one half-way to it. Each changes all parts of the load at once,
    /// because a trial for each part would take longer than the rest of the search.
    fn lighter(&self) -> Vec<Variant> {
        let steady = self.plainer_loads().remove(0).candidate;
        let fewest = self.clients.min(LEAST_CLIENTS);
        let rate = self.rate.min(LEAST_RATE.max(self.rate / 5));
        let lightest = Self { clients: fewest, keys: self.least_keys, rate, ..steady };
        let clients = self.clients.div_ceil(4).max(fewest);
        let keys = self.keys.min(2).max(self.least_keys);
        vec![
            lightest.described(format!("with the lightest load at rate {rate}")),
            Self { clients, keys, ..self.clone() }.described("with a lighter load"),
        ]
    }

    fn fewer_nodes(&self) -> Vec<Variant> {
        let relays = self.fixed.value("relays").and_then(|relays| relays.parse::<u16>().ok());
        let least = relays.map_or(1, |relays| relays + 2);
        let sizes = [1, 3, 5].into_iter().filter(|nodes| (least..self.nodes).contains(nodes));
        let change = |nodes: u16| format!("with {}", counted(nodes.into(), "node"));
        sizes.map(|nodes| Self { nodes, ..self.clone() }.described(change(nodes))).collect()
    }
}
