//! Starts a run: opens the files, starts the nodes behind their proxies, and starts everything that observes them.

use crate::context::{RunContext, record_node_events};
use crate::monitors::audits::Audits;
use crate::monitors::client_notes::RunNotes;
use crate::monitors::fail_fast::RaftWatch;
use crate::monitors::limits::LimitWatch;
use crate::monitors::sampler::{Sampler, note_starvation};
use crate::nemesis::NemesisHooks;
use crate::observer::groups::ObservedCluster;
use crate::observer::{ClusterView, Nodes, Observer};
use crate::signals::Signals;
use crate::waiting::show_wait;
use crate::worker::{Clients, WorkerContext, affinity, with_reuse};
use crate::{Host, NewClient, RunOptions, crash_states, load, programs};
use deploy::launcher::OnWait;
use deploy::{Clock, DeploySettings, Deployment, DeploymentRecord, HostRecord, NodePaths};
use faults::Capability;
use history::{Header, NodeId};
use plans::Plan;
use recording::calls::CallLog;
use recording::logs::Stamper;
use recording::recorder::{Journal, JsonLines, Recorder, RevisionLog, RunClock};
use records::event::{Event, Phase, Sink};
use records::recovery::RecoveryClaim;
use records::values::exit::Failure;
use records::values::seed::Seed;
use records::{Observed, RunFolder, start_file, write_json_unmasked};
use serde::Serialize;
use serde_json::json;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;
use systems::{
    ClientObservers, ClientSettings, Companion, Groups, KindProfile, NodeSettings, OneGroup, Route,
    System,
};
use tokio::time::Instant;
use workloads::{KvClient, Workload};

/// Starts the nodes, and blocks until they are ready.
pub(crate) type Launch =
    Box<dyn FnOnce(DeploySettings, Clock, OnWait<'_>) -> Result<Deployment, Failure> + Send>;

/// Everything that exists before the run starts: plan, folder, options.
pub(crate) struct RunSetup<'a> {
    pub(crate) host: &'a Host,
    pub(crate) plan: &'a Plan,
    pub(crate) folder: &'a RunFolder,
    pub(crate) options: &'a RunOptions,
    pub(crate) sink: Arc<dyn Sink>,
    pub(crate) launch: Launch,
    pub(crate) signals: Signals,
    pub(crate) clock: RunClock,
}

/// Starts everything that the phases need. All nodes serve requests when this returns.
pub(crate) async fn start(setup: RunSetup<'_>) -> Result<RunContext<'_>, Failure> {
    let RunSetup { host, plan, folder, options, sink, launch, signals, clock } = setup;
    let workload = workload(plan)?;
    let nodes: Vec<NodeId> = (1..=plan.nodes).map(NodeId).collect();
    let mut settings = settings(plan, folder, &nodes, options, clock.clone())?;
    let companion = companion(&*settings.system, plan)?;
    settings.node.companion = companion.as_ref().map(|companion| companion.address);

    let raft = RaftWatch::new(options.fail_fast);
    let calls = call_log(&*settings.system, folder, clock, &raft)?;
    settings.calls = calls.as_ref().map(|calls| Arc::clone(&calls.watch));
    let call_watch = settings.calls.clone();

    let header = header(plan, workload);
    let recorder = recorder(plan, folder, options, workload, &header, &settings)?;
    let journal = journal(folder, &recorder)?;
    let receipts = receipts(folder)?;
    let revisions = revisions(host, &*settings.system, folder, &recorder)?;

    let no_thread = |e| Failure::environment(format!("a thread cannot be started: {e}"));
    let is_real = !recorder.clock().is_simulated();
    let sampler = is_real.then(|| Sampler::start(Arc::clone(&journal))).transpose();
    let stamper = is_real.then(|| stamper(&settings, folder, Arc::clone(&recorder))).transpose();
    let sampler = sampler.map_err(no_thread)?;
    let stamper = stamper.map_err(no_thread)?;

    tracing::debug!(nodes = plan.nodes, "waiting until the nodes are ready");
    journal.record(Observed::Phase { phase: Phase::Deploy });
    sink.emit(Duration::from_nanos(recorder.now().0), Event::Started(Phase::Deploy));
    let collector =
        programs::collect(&settings, folder, Arc::clone(&recorder)).map_err(no_thread)?;
    let deployment = deploy(launch, settings, Arc::clone(&recorder), Arc::clone(&sink)).await;
    let deployment = deployment.map_err(|error| note_starvation(sampler.as_deref(), error))?;
    if let Some(sampler) = &sampler {
        sampler.include(deployment.clone());
    }
    record_node_events(&deployment, Arc::clone(&journal), Arc::clone(&collector), call_watch);
    deployment.manage_services();
    let record = record_deployment(plan, folder, &deployment)?;

    let observer = observer(plan, &deployment, &journal);
    let view = observer.view();
    let clients = plan.clients.total();
    let notes = Arc::new(RunNotes::new(Arc::clone(&journal), clients, folder.clients_log()));
    let observers = ClientObservers { notes: notes.clone(), revisions: revisions.clone() };
    let worker_context =
        worker_context(host, plan, workload, &deployment, Arc::clone(&recorder), observers);

    let groups = groups(plan, &deployment, folder, &view, &recorder)?;
    let kinds = observer.kinds.clone();
    let nemesis_hooks =
        NemesisHooks::new(recorder, deployment.clone(), kinds, groups, receipts, &sink, plan.time);
    let audits = Audits::start(deployment.clone(), Arc::clone(&journal), nemesis_hooks.healed());

    let run = RunContext {
        host,
        plan,
        folder,
        options,
        sink,
        workload,
        load: load::choose(plan),
        header,
        nodes,
        limits: LimitWatch::start(deployment.clone(), folder.clone())?,
        deployment,
        record,
        worker_context,
        journal,
        revisions,
        calls,
        raft,
        notes,
        collector,
        observer,
        view,
        nemesis_hooks,
        audits,
        signals,
        has_opened: false,
        sampler,
        stamper,
        companion,
    };
    run.emit(deployed(&run.nodes));
    Ok(run)
}

/// Starts the record of the calls between nodes, if they call each other by gRPC.
fn call_log(
    system: &dyn System,
    folder: &RunFolder,
    clock: RunClock,
    raft: &RaftWatch,
) -> Result<Option<CallLog>, Failure> {
    let claims = &system.profile().faults;
    let start = || CallLog::start(claims.raft.clone(), folder, clock, raft.listener());
    Ok(claims.has_grpc_peers.then(start).transpose()?)
}

/// Starts the history, on the clock of `settings`.
fn recorder(
    plan: &Plan,
    folder: &RunFolder,
    options: &RunOptions,
    workload: &dyn Workload,
    header: &Header,
    settings: &DeploySettings,
) -> Result<Arc<Recorder>, Failure> {
    let recorder =
        Recorder::start_on(settings.clock.clone(), start_file(&folder.history(), Ok)?, header)?;
    let client_profile = &settings.system.profile().clients;
    let recorder =
        recorder.keep_exchanges(client_profile.is_standard || client_profile.detects_repeats);
    recorder.recovery().set_claim(claim(plan, workload));
    // Only `--fail-fast` needs the events in memory.
    Ok(Arc::new(if options.fail_fast { recorder.keep_events() } else { recorder }))
}

fn workload(plan: &Plan) -> Result<&'static dyn Workload, Failure> {
    plan.workload().ok_or_else(|| Failure::usage(format!("unknown workload `{}`", plan.workload)))
}

fn deployed(nodes: &[NodeId]) -> Event {
    Event::Deployed { nodes: nodes.to_vec(), links: nodes.len() * nodes.len().saturating_sub(1) }
}

/// Starts to ask the nodes for their status, except those that have neither leaders nor replicas.
fn observer(plan: &Plan, deployment: &Deployment, journal: &Arc<Journal>) -> Observer {
    let profile = &plan.system().profile().nodes;
    // The first kind of node is the main kind, and is polled if it has leaders. Any other is polled if it has a
    // probe.
    let further = profile.kinds.iter().skip(1).map(|kind| kind.has_probe);
    let are_polled = [profile.has_leaders].into_iter().chain(further);
    let kinds = plan.system().kinds(plan.nodes).into_iter().map(|kind| kind.nodes);
    let nodes: Arc<dyn Nodes> = Arc::new(deployment.clone());
    let mut observer = Observer::of_kinds(kinds.zip(are_polled), &nodes, journal);
    if profile.may_have_replicas && !profile.has_leaders && observer.kinds[0].nodes.len() > 1 {
        observer.record_replicas(&nodes, journal);
    }
    observer
}

/// Returns what the system promises about its recovery after faults.
fn claim(plan: &Plan, workload: &dyn Workload) -> RecoveryClaim {
    let nodes = || (1..=plan.nodes).map(NodeId);
    let properties = workload.properties();
    let without_clients = KindProfile::without_clients(&plan.kinds);
    RecoveryClaim {
        limit: plan.recovery_limit,
        is_stated: !plan.recovery_unclaimed && !plan.has_only_programs(),
        serving: nodes().filter(|node| !without_clients.contains(node)).collect(),
        replicas: plan.main_kind().map_or_else(|| nodes().collect(), |kind| kind.nodes.clone()),
        kinds: plan.system().kinds(plan.nodes).into_iter().map(|kind| kind.nodes).collect(),
        functions: properties,
        waiting: workload.waiting_functions(),
        may_redirect: plan.has_client_program(),
    }
}

fn journal(folder: &RunFolder, recorder: &Arc<Recorder>) -> Result<Arc<Journal>, Failure> {
    let journal = start_file(&folder.cluster(), |file| Journal::start(Arc::clone(recorder), file))?;
    Ok(Arc::new(start_file(&folder.waits(), |file| journal.with_waits(file))?))
}

fn receipts(folder: &RunFolder) -> Result<JsonLines, Failure> {
    Ok(JsonLines::create(&folder.faults(), &json!({"faults": 1}))?)
}

/// Starts to observe the shards, if the cluster has any.
fn groups(
    plan: &Plan,
    deployment: &Deployment,
    folder: &RunFolder,
    view: &Arc<ClusterView>,
    recorder: &Arc<Recorder>,
) -> Result<Arc<dyn Groups>, Failure> {
    let Some(watch) = plan.system().profile().groups else { return Ok(Arc::new(OneGroup)) };
    let cluster = ObservedCluster { deployment: deployment.clone(), view: Arc::clone(view) };
    watch(Box::new(cluster), folder, recorder, plan.seed.derive("focus"))
}

/// Starts to stamp the logs, except those that the launcher stamps.
fn stamper(
    settings: &DeploySettings,
    folder: &RunFolder,
    clock: Arc<Recorder>,
) -> std::io::Result<Stamper> {
    let skipped = if settings.has_stamped_logs() {
        settings.nodes.keys().map(|node| folder.node_log(*node)).collect()
    } else {
        Vec::new()
    };
    Stamper::start(folder.clone(), skipped, move || clock.now())
}

fn record_deployment(
    plan: &Plan,
    folder: &RunFolder,
    deployment: &Deployment,
) -> Result<DeploymentRecord, Failure> {
    let mut record = DeploymentRecord { directory: plan.directory(), ..deployment.record() };
    let hosts = deployment.hosts();
    if !hosts.is_empty() {
        // This machine may have another version than the hosts, or none.
        record.version = plan.version.clone().unwrap_or(record.version);
    }
    write_deployment(folder, &record, hosts).map(|()| record)
}

/// Writes `deployment.json`, with what is known of the hosts so far.
pub(crate) fn write_deployment(
    folder: &RunFolder,
    record: &DeploymentRecord,
    hosts: Vec<HostRecord>,
) -> Result<(), Failure> {
    #[derive(Serialize)]
    struct Document<'a> {
        #[serde(flatten)]
        record: &'a DeploymentRecord,
        #[serde(skip_serializing_if = "Vec::is_empty")]
        hosts: Vec<HostRecord>,
    }
    Ok(write_json_unmasked(&folder.deployment_json(), &Document { record, hosts })?)
}

fn header(plan: &Plan, workload: &dyn Workload) -> Header {
    let mut header = Header::new(plan.workload.clone());
    header.initial = workload.initial();
    header.consistency.clone_from(&plan.consistency);
    header.seed = Some(plan.seed.to_string());
    header.start = Some(jiff::Timestamp::now().to_string());
    header.operations = (!plan.operations.is_empty()).then(|| plan.operations.clone());
    header
}

/// Launches the nodes on a blocking thread, and shows what the launch waits for.
async fn deploy(
    launch: Launch,
    settings: DeploySettings,
    recorder: Arc<Recorder>,
    sink: Arc<dyn Sink>,
) -> Result<Deployment, Failure> {
    let clock = recorder.clock().clone();
    let start = move || {
        let began = Instant::now();
        let clock = Arc::clone(&recorder);
        let on_wait = |what| show_wait(&*sink, Duration::from_nanos(recorder.now().0), began, what);
        launch(settings, Arc::new(move || clock.now()), &on_wait)
            .inspect(|deployment| deployment.time_restarts_by(Arc::clone(&recorder)))
    };
    let started = clock.spawn_blocking(start).await;
    started.map_err(|e| Failure::environment(format!("the deployment failed: {e}")))?
}

/// Opens the file of revisions, if the system has revisions. Only its own clients report them.
fn revisions(
    host: &Host,
    system: &dyn System,
    folder: &RunFolder,
    recorder: &Arc<Recorder>,
) -> Result<Option<Arc<RevisionLog>>, Failure> {
    if !system.profile().clients.has_revisions || host.client().is_some() {
        return Ok(None);
    }
    let start = |file| RevisionLog::start(Arc::clone(recorder), file);
    Ok(Some(Arc::new(start_file(&folder.revisions(), start)?)))
}

/// Starts the system's auxiliary service, if it has one.
fn companion(system: &dyn System, plan: &Plan) -> Result<Option<Companion>, Failure> {
    let started = system.profile().companion.map(|start| start(plan.seed.derive("companion")));
    started.transpose().map_err(|e| {
        let name = system.name();
        Failure::environment(format!("what {name} needs beside its nodes cannot start: {e}"))
    })
}

/// Returns what all workers share. Their clients come from the `host` if it brings its own, and else from the system.
fn worker_context(
    host: &Host,
    plan: &Plan,
    workload: &'static dyn Workload,
    deployment: &Deployment,
    recorder: Arc<Recorder>,
    observers: ClientObservers,
) -> WorkerContext {
    let system = deployment.tested_system().clone();
    let addresses = deployment.client_addresses();
    let judges_sessions = affinity::judges_sessions(
        workload,
        plan.consistency.as_deref(),
        system.profile().clients.is_store,
    );
    // The user's own client program may not look for the leader.
    let may_miss_leader = plan.has_client_program() && !system.profile().clients.is_standard;

    let of_system = || -> NewClient {
        let host = deployment.clients_host();
        Arc::new(move |settings, observers| system.client_on(host.as_ref(), settings, observers))
    };

    let clients = SystemClients {
        new_client: host.client().unwrap_or_else(of_system),
        session_nodes: if judges_sessions {
            addresses.keys().copied().collect()
        } else {
            Vec::new()
        },
        may_miss_leader,
        addresses,
        claims: deployment.tested_system().profile().faults.clone(),
        attempt: plan.attempt,
        leases: plan.lease_drift_ppm.is_some(),
        workload: workload.name(),
        observers,
        next: AtomicUsize::new(0),
    };
    let clients = with_reuse(Arc::new(clients), plan.has_client_program());
    WorkerContext { workload, recorder, clients, deadline: plan.deadline }
}

/// Creates the folders of the nodes, and returns the settings for their start.
pub fn settings(
    plan: &Plan,
    folder: &RunFolder,
    nodes: &[NodeId],
    options: &RunOptions,
    clock: RunClock,
) -> Result<DeploySettings, Failure> {
    let system = plan.system().clone();
    let lost = |e| Failure::environment(format!("the working directory is gone: {e}"));
    let mut paths = BTreeMap::new();
    for node in nodes {
        folder.create_node(*node)?;
        paths.insert(*node, NodePaths::of(folder, *node).map_err(lost)?);
    }

    Ok(DeploySettings {
        clock,
        system,
        nodes: paths,
        typed_secrets: plan.typed_secrets(),
        node: NodeSettings {
            heartbeat: plan.heartbeat,
            election: plan.election,
            segment_bytes: plan.segment_bytes,
            snapshot_every: plan.snapshot_every,
            snapshot_seed: plan.varies_snapshots.then(|| plan.seed.derive("snapshots")),
            replaceable: plan.needs(Capability::Membership),
            lease_drift_ppm: plan.lease_drift_ppm,
            pre_vote: plan.pre_vote,
            bug: plan.bug.clone(),
            companion: None,
            token: token()?,
            layers: plan.layers(),
            variant: plan.upgrade.as_ref().map(|upgrade| upgrade.variant.clone()),
        },
        slow_node: plan.slow_node,
        relays: plan.faults.iter().any(|class| faults::registry::needs(class, Capability::Message)),
        calls: None,
        shared_network: plan.shared_network.is_some(),
        first_start_node: crash_states::first_start_node(plan),
        folder: Some(folder.clone()),
        capture: options.capture.then(|| folder.capture()),
        hosts: plan.host_setup(),
        has_disks: plan.has_disk_faults(),
        recovery_limit: plan.recovery_limit,
    })
}

/// Returns an unguessable random token.
fn token() -> Result<String, Failure> {
    let drawn = Seed::draw();
    let drawn = drawn.map_err(|e| Failure::environment(format!("nothing can be drawn: {e}")))?;
    Ok(format!("{:x}", drawn.0))
}

/// Creates the clients of the workers, which connect through the proxies.
struct SystemClients {
    new_client: NewClient,
    addresses: BTreeMap<NodeId, SocketAddr>,
    /// All nodes if each process must stay with one node; otherwise empty.
    session_nodes: Vec<NodeId>,
    may_miss_leader: bool,
    claims: systems::FaultProfile,
    attempt: Duration,
    /// Whether read-only clients use lease reads. All other reads, including the final ones, are quorum reads.
    leases: bool,
    workload: &'static str,
    /// Receives findings, logs and revisions from the clients.
    observers: ClientObservers,
    /// Counts the clients, so that leader-following clients do not all ask the same node first.
    next: AtomicUsize,
}

impl Clients for SystemClients {
    fn client(&self, node: Option<NodeId>, reader: bool) -> Box<dyn KvClient> {
        let settings = ClientSettings {
            route: node.map_or(Route::Leader, Route::Node),
            addresses: self.addresses.clone(),
            attempt: self.attempt,
            lease_reads: self.leases && reader,
            first: self.next.fetch_add(1, Ordering::Relaxed),
            workload: self.workload,
        };
        (self.new_client)(&settings, &self.observers)
    }

    fn may_repeat_forwarded(&self, is_pinned: bool) -> bool {
        self.claims.may_repeat_forwarded(is_pinned)
    }

    fn session_nodes(&self) -> &[NodeId] {
        &self.session_nodes
    }

    fn may_miss_leader(&self) -> bool {
        self.may_miss_leader
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without these links, all nodes would reach a replacement node through one proxy, and partitions would cut the
    /// wrong links.
    #[test]
    fn nodes_get_a_link_to_each_replacement_in_rounds_too() {
        let mut request = plans::Request::default();
        request.faults = Some("all".to_owned());
        let plan = Plan::resolve(&request, Seed(1)).unwrap();
        let results = tempfile::tempdir().unwrap();
        let folder = RunFolder::create(results.path(), "now", "kv", plan.seed).unwrap();

        let settings =
            settings(&plan, &folder, &[], &RunOptions::default(), RunClock::start()).unwrap();
        assert!(plan.has_rounds() && settings.node.replaceable);
    }
}
