//! Describes a shrunk run as reproduction steps that the system's maintainers can follow without
//! this tool.

use super::candidate::Candidate;
use faults::{Entry, Heal, Partition, PartitionShape, PeerScope, Target, Trigger};
use plans::{ClientCounts, Plan};
use records::values::duration::text;
use records::values::text::counted;
use verdict::failures::Finding;
use verdict::{VerdictDocument, explanation};

/// The number of the step that waits for a healthy cluster. The faults follow it.
const WAIT_STEP: u64 = 3;

/// The options with which a fault does the work of another class too.
const SIDE_EFFECTS: [(&str, &str); 4] = [
    ("alone_percent", "cuts its nodes off from their peers"),
    ("restart", "kills and restarts its nodes"),
    ("slow_ms", "slows the fsyncs before it"),
    ("clients", "affects the clients' connections"),
];

/// Returns the steps in order. `example` is the verdict of a run that followed them, and had `failure`.
pub(super) fn steps(
    candidate: &Candidate,
    plan: &Plan,
    example: &VerdictDocument,
    failure: &Finding,
) -> Vec<String> {
    let mut cluster_step = cluster(candidate, plan);
    let mut clients_step = clients(candidate, plan);
    let mut steps = Vec::new();
    let time = text(candidate.time);
    if candidate.faults.is_empty() {
        steps.extend([cluster_step, clients_step]);
        steps.push(format!("Go on for up to {time}. No fault is needed."));
    } else {
        // Only a system whose elections the harness times gets this further client.
        let follows_handovers =
            plan.system().profile().nodes.takes_settings && plan.tuning().follows_handovers;
        if follows_handovers
            && workloads::by_name(&plan.workload).is_some_and(|workload| workload.is_key_value())
        {
            clients_step += " After each election, also write a new key through the new leader, and read it through the old one.";
        }
        if plan.shards.is_some() {
            cluster_step += " Below, the leader and the followers are those of a busy shard.";
        }

        steps.extend([cluster_step, clients_step]);
        steps.push(match plan.has_only_programs() {
            true => "Leave the nodes time to recover.".to_owned(),
            false => "Wait until clients get answers and all nodes have caught up.".to_owned(),
        });

        let kinds = Vec::from_iter(plan.kinds.iter().map(|planned| planned.kind.clone()));
        for entry in &candidate.faults {
            let kind = faults::NodeKind::of(entry, &kinds);
            let eligible_nodes = kind.map_or(candidate.nodes.into(), |kind| kind.nodes.len());
            steps.push(fault(entry, eligible_nodes));
        }
        steps.push(format!(
            "When all faults have ended, repeat from step {WAIT_STEP}, for up to {time}."
        ));
    }

    steps.push(expectation(plan, example, failure));
    steps
}

/// Says what the faults of `candidate` do beyond what the names of their classes suggest.
pub(super) fn side_effects(candidate: &Candidate) -> Vec<String> {
    let mut effects = Vec::new();
    for entry in &candidate.faults {
        let options = entry.class_options();
        let is_set = |name: &str| options.get(name).and_then(|value| option(name, value)).is_some();
        let of_options = SIDE_EFFECTS.iter().filter(|(name, _)| is_set(name));
        let of_load = entry.load_change().map(|_| "changes the load");

        for effect in of_options.map(|(_, effect)| *effect).chain(of_load) {
            let text = format!("the {} also {effect}", entry.fault);
            if !effects.contains(&text) {
                effects.push(text);
            }
        }
    }
    effects
}

/// Returns the last step: what the system promises, and how `example` broke the promise.
fn expectation(plan: &Plan, example: &VerdictDocument, failure: &Finding) -> String {
    let broken = failure.check_in(example);
    let promise =
        broken.map(|check| explanation::promise(check, plan.workload())).unwrap_or_default();
    format!("Expected: {promise} Observed, for example: {}.", failure.headline)
}

/// Returns the step that starts the nodes, with their settings.
fn cluster(candidate: &Candidate, plan: &Plan) -> String {
    let settings = settings(candidate, plan);
    let with = if settings.is_empty() { "" } else { ", with " };
    format!(
        "Start {} of {}{with}{}.",
        counted(candidate.nodes.into(), "node"),
        plan.system().name(),
        settings.join(", ")
    )
}

/// Returns a phrase for each setting of the nodes, such as `3 shards`.
fn settings(candidate: &Candidate, plan: &Plan) -> Vec<String> {
    // A flag that is not set has no phrase. Otherwise its value takes the place of `{}`.
    let flag = |name, words: &str| Some(words.replace("{}", candidate.fixed.value(name)?));
    let mut settings: Vec<String> = Vec::new();
    if let Some(version) = &plan.version
        && version != "unknown"
    {
        settings.push(format!("version {version}"));
    }
    settings.extend(flag("bin", "the program {}"));
    if !plan.arguments.is_empty() {
        settings.push(format!("the arguments {}", plan.without_secrets().arguments.join(" ")));
    }

    settings.extend(plan.layers().counts().map(|(noun, count)| counted(count.into(), noun)));
    settings.extend(flag("bug", "the seeded bug {}"));
    settings.extend(flag("isolation", "isolation level {}"));

    if plan.system().profile().nodes.takes_settings {
        let heartbeat = text(plan.heartbeat);
        let election = text(plan.election);
        settings.push(format!("a heartbeat of {heartbeat}, an election timeout of {election}"));
    }

    settings.extend(flag("snapshot-every", "a snapshot every {} entries"));
    if plan.snapshot_every.is_some() && plan.varies_snapshots {
        let varied = "a snapshot interval that each start of a node draws anew, between a few and \
                      a thousand entries, and almost no log kept behind a snapshot";
        settings.push(varied.to_owned());
    }

    settings.extend(flag("lease-drift", "lease reads for a clock drift of {} ppm"));
    settings.extend(flag("pre-vote", "no pre-vote"));
    settings.extend(flag("slow-node", "{} slowed down"));
    settings
}

/// Returns the step that describes the work of the clients.
fn clients(candidate: &Candidate, plan: &Plan) -> String {
    if plan.has_only_programs() {
        return format!(
            "Keep the workload running ({}).",
            candidate.fixed.value("workload").unwrap_or_default()
        );
    }
    if !candidate.commands.is_empty() {
        return "Send the commands below to one new object after another, and compare each object's state on all nodes and over time.".to_owned();
    }
    let functions =
        plan.workload().map(|workload| plan.functions(workload).join(", ")).unwrap_or_default();
    let workload = &plan.workload;
    let counts = ClientCounts::divide(candidate.clients, candidate.nodes);
    format!(
        "Let {} send {} operations a second in all ({workload}: {functions}), on {} at a time, with a timeout of {}. Keep {} \
         of them on fixed nodes; the others use any node that serves them.",
        counted(candidate.clients as u64, "client"),
        candidate.rate,
        counted(candidate.keys as u64, "key"),
        text(plan.attempt),
        counts.pinned_readers + counts.pinned,
    )
}

/// Says when a fault begins: at its trigger or, if it is aimed at a moment, at that moment.
fn fault_start(entry: &Entry) -> String {
    let when = match entry.trigger {
        Trigger::At { time } => format!("{} after step {WAIT_STEP}", text(time)),
        Trigger::OnLeaderChange { after, .. } if after.is_zero() => {
            "As soon as a new leader is elected".to_owned()
        }
        Trigger::OnLeaderChange { after, .. } => {
            format!("{} after a new leader is elected", text(after))
        }
    };
    let Some(aim) = entry.aim() else { return when };
    let Some(moment) = aim.any_of.first() else { return when };
    let moment = moment.describe();
    if aim.in_restart {
        format!("{when}, and again in the restart {moment}")
    } else {
        format!("From {when} on, {moment}")
    }
}

/// Returns the step that injects a fault: its time, its action, its heal and its options. `nodes` is the number of nodes
/// from which the target is chosen.
pub(super) fn fault(entry: &Entry, nodes: usize) -> String {
    let when = fault_start(entry);
    let action = match faults::SmallForm::of(&entry.fault, &entry.how) {
        Some(form) => form.reproduction_step().to_owned(),
        None => faults::registry::by_name(&entry.fault)
            .map(|fault| fault.class().reproduction_step.to_owned())
            .unwrap_or_default(),
    };
    let action = action.replace("LINKS", links(entry));
    let action =
        action.replace("NODES", &target(entry, nodes)).replace("TIME", &text(entry.duration));

    let heal = entry.heal.map_or("", |heal| match heal {
        Heal::Deliver => ", then deliver it",
        Heal::Cut => ", then reset those connections",
        Heal::Mixed => ", then deliver it on some connections and reset the others",
    });

    let class_options = entry.class_options();
    let options = class_options
        .as_object()
        .into_iter()
        .flatten()
        .filter_map(|(name, value)| option(name, value));
    let kind = entry.kind().map(|kind| format!("choose among the nodes of the kind {kind}"));
    let options = kind.into_iter().chain(options).chain(entry.load_change().map(load));

    format!(
        "{when}, {action}{heal}{}.",
        options.map(|option| format!("; {option}")).collect::<String>()
    )
}

/// Describes how the clients change their work during a fault.
fn load(load: faults::LoadChange) -> String {
    let operations = match load.mix {
        faults::LoadMix::Contention => "operations on few keys",
        faults::LoadMix::Growth => "mostly writes, also of new keys,",
        faults::LoadMix::Drain => "their operations, with as many removals as possible,",
        faults::LoadMix::OneKey => "operations on one key",
        faults::LoadMix::Usual => "their operations",
    };

    let mut parts = vec![format!(
        "meanwhile, let the clients send {operations} at {} × the rate",
        load.speedup
    )];
    // Equal weights are not worth a mention.
    if let Some(faults::LoadWeights { read, write, cas, delete }) = load.weights
        && [write, cas, delete] != [read; 3]
    {
        parts.push(format!(
            "weighted read × {read}, write × {write}, cas × {cas}, delete × {delete}"
        ));
    }

    parts.extend(load.rest_ms.map(|time| format!("idling and working for {time} ms in turn")));
    let value_bytes = load.value_bytes.filter(|bytes| *bytes > 0);
    parts.extend(value_bytes.map(|bytes| format!("with further values of {bytes} bytes")));
    parts.extend(load.cold_keys.map(|keys| format!("beside {keys} cold keys")));
    parts.join(", ")
}

/// Describes a fault option, or returns `None` if the option has no effect.
fn option(name: &str, value: &serde_json::Value) -> Option<String> {
    let value = value.to_string().replace('"', "");
    Some(match (name, value.as_str()) {
        (_, "false" | "0" | "null") | ("accept", "serve") | ("torn", "nothing") => return None,
        // The rest of the step already describes these options.
        ("from" | "orderly" | "connection", _) => return None,
        ("repeats", _) => "do so again and again for that time".to_owned(),
        ("again_ms", _) => format!("in between, start and stop again after {value} ms"),
        ("only", "name") => "choose the next creation, rename or removal".to_owned(),
        ("only", kind) => format!("choose the next {kind}"),
        ("first_start", _) => "that includes what the server wrote in its first start".to_owned(),
        ("accept", how) => format!("new connections: {how}"),
        ("alone_percent", _) => {
            format!(
                "cut it off from its peers for all that time, and let it run again for the last {value} % of it"
            )
        }
        ("together", _) => "the paused nodes reach each other then".to_owned(),
        ("lingers", _) => "let the removed nodes run until then".to_owned(),
        ("stays_cached", _) => "keep the page cache across the restart".to_owned(),
        ("syncs", "first") => "only the first fsync fails".to_owned(),
        ("syncs", "every") => "every fsync of new data fails".to_owned(),
        ("syncs", _) => "only the first fsync of a newly created file fails".to_owned(),
        ("after_rename_ms", _) => format!(
            "before that, wait up to {value} ms for a rename, and stop the disk at one of the next four fsyncs"
        ),
        ("slow_ms", _) => format!("before that, make each fsync {value} ms slower"),
        ("torn", _) => format!("parts of the unsynced writes survive ({value})"),
        ("ms", _) => format!("by {value} ms"),
        _ => match name.strip_suffix("_ms") {
            Some(name) => format!("{name} {value} ms"),
            None => format!("{}: {value}", name.replace('_', " ")),
        },
    })
}

/// Names the nodes that a fault hits.
fn target(entry: &Entry, nodes: usize) -> String {
    let size = entry.target.size(nodes) as u64;
    match (entry.same_as, entry.target) {
        // The faults are numbered from 1, and their steps follow `WAIT_STEP`.
        (Some(id), _) => {
            format!("the node{} of step {}", if size == 1 { "" } else { "s" }, WAIT_STEP + id)
        }
        (_, Target::Node(node)) => node.to_string(),
        (_, Target::All) => "all nodes".to_owned(),
        (_, Target::Leader | Target::LeaderMinority) if size == 1 => "the leader".to_owned(),
        (_, Target::LeaderMinority) => format!("the leader with {}", counted(size - 1, "follower")),
        (_, Target::Follower | Target::Followers) => counted(size, "follower"),
        _ => counted(size, "random node"),
    }
}

/// Names the traffic that a partition holds. The caller replaces `NODES` by the target.
fn links(entry: &Entry) -> &'static str {
    match entry.shape.unwrap_or(PartitionShape::Isolate) {
        PartitionShape::Isolate => match Partition::peer_scope(&entry.how) {
            Some(PeerScope::Replicas) => {
                "all traffic between NODES and the other replicas of its shard"
            }
            Some(PeerScope::OtherNodes) => {
                "all traffic between NODES and the nodes outside its shard"
            }
            Some(PeerScope::Map) => "all traffic between NODES and the leader of the shard map",
            None => "all traffic between NODES and the other nodes",
        },
        PartitionShape::Halves => {
            "all traffic between the largest minority that includes NODES and the other nodes"
        }
        PartitionShape::RandomHalves => "all traffic between two random halves of the cluster",
        PartitionShape::Split => "all traffic between two sides of the cluster",
        PartitionShape::NoMajority => {
            "all traffic between groups of nodes that each lack a majority"
        }
        PartitionShape::MinorityThird => {
            "all traffic between less than a third of the nodes, including NODES, and the others"
        }
        PartitionShape::MajoritiesRing => "traffic so that each node hears a different majority",
        PartitionShape::Bridge => {
            "all traffic between two halves of the cluster, which both still reach NODES,"
        }
        PartitionShape::OneWayIn => "the traffic from the other nodes to NODES",
        PartitionShape::OneWayOut => "the traffic from NODES to the other nodes",
        PartitionShape::OneWayRing => "the traffic from each node to the next in a ring",
    }
}
