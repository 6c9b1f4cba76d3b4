//! Converts between the released traits of a system and [`crate::System`], in both directions.

use super::{
    Addressing, Administrator, ClientFactory, ClientObservers, ClientSettings, Companion, Failure,
    FaultTolerance, Isolation, MarkCount, NodeAddresses, NodeCommand, NodeProgram, NodeSettings,
    NodeSpec, Probe, ProtocolMarks, SeededBug, System, Timing,
};
use crate::{Installation, NodeProfile, Profile, Setting};
use faults::disk::Promises;
use faults::{Budget, Capability};
use parking_lot::Mutex;
use records::plan::built_in::{self, KnownBug};
use std::any::Any;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use workloads::{KvClient, Workload};

/// A system that implements the released traits. Only a deployment can be given one, so its profile has only what a
/// deployment reads.
struct Adapted(&'static dyn System, Profile);

/// Wraps a system with the released traits. Its profile has only what a deployment reads.
pub fn adapt(old: &'static dyn System) -> &'static dyn crate::System {
    let mut profile = Profile::new(old.name(), old.about());
    profile.nodes = NodeProfile {
        addressing: old.wiring(),
        ready_limit: old.ready_limit(),
        is_killed_at_the_end: old.is_killed_at_the_end(),
        crash_marks: old.crash_marks().to_vec(),
        protocol_marks: Box::new(|token| {
            old.protocol_marks(&NodeSettings { token: token.to_owned(), ..NodeSettings::default() })
        }),
        ..NodeProfile::default()
    };
    profile.faults.disk_promises = old.disk_promises();
    profile.administrator = Box::new(|| old.administrator());
    profile.read_bug_counters = Box::new(|files| old.marks(files));
    Box::leak(Box::new(Adapted(old, profile)))
}

impl crate::System for Adapted {
    fn profile(&self) -> &Profile {
        &self.1
    }

    fn command(&self, spec: &crate::NodeSpec) -> NodeCommand {
        self.0.command(&spec.into())
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        self.0.client(settings, observers)
    }

    fn probe(&self, spec: Option<&crate::NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        self.0.probe(spec.map(NodeSpec::from).as_ref(), address)
    }

    fn ready(&self, line: &str) -> Result<NodeAddresses, String> {
        self.0.ready(line)
    }

    fn stop(&self, spec: &crate::NodeSpec, address: SocketAddr, pid: i32, limit: Duration) {
        self.0.stop(&spec.into(), address, pid, limit);
    }

    fn check_prerequisites(&self) -> Result<Installation, Failure> {
        Ok(Installation { version: Some(self.0.version()), warning: None })
    }
}

/// Returns a system with the released traits. The same system always gives the same value.
pub fn released(new: &'static dyn crate::System) -> &'static dyn System {
    static KNOWN: Mutex<Vec<&Current>> = Mutex::new(Vec::new());
    if let Some(Adapted(old, _)) = (new as &dyn Any).downcast_ref() {
        return *old;
    }
    let mut known = KNOWN.lock();
    // Values of different types have the same address if they have no size.
    let identity = |value: &dyn Any| (std::ptr::from_ref(value).addr(), value.type_id());
    if let Some(same) = known.iter().find(|adapter| identity(adapter.0) == identity(new)) {
        return *same;
    }
    let current = Box::leak(Box::new(Current(new)));
    known.push(current);
    current
}

/// A system that implements the current trait.
struct Current(&'static dyn crate::System);

/// The types that get the released traits: the built-in systems, and any system as [`Current`].
pub trait AsSystem: Sync {
    fn system(&self) -> &dyn crate::System;
}

impl AsSystem for Current {
    fn system(&self) -> &dyn crate::System {
        self.0
    }
}

impl<T: crate::System> AsSystem for T {
    fn system(&self) -> &dyn crate::System {
        self
    }
}

/// Implements methods of a released trait, each with an expression in which `$system` is the current system.
macro_rules! methods {
    ($system:ident; $(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty = $body:expr;)*) => {
        $(fn $name(&self, $($argument: $type),*) -> $result {
            let $system = self.system();
            $body
        })*
    };
}

impl<T: AsSystem> System for T {
    methods! { it;
        fn name() -> &str = it.name();
        fn about() -> &str = &it.profile().about;
        fn version() -> String = it.version();
        fn has_own_version() -> bool = it.profile().version_note.is_none();
        fn machine() -> Result<(), Failure> = it.check_prerequisites().map(drop);
        fn warning() -> Option<String> = it.check_prerequisites().ok()?.warning;
        fn stale_read_bug(version: &str) -> Option<String> = known_bugs(it, version).0;
        fn lease_bug(version: &str) -> Option<String> = known_bugs(it, version).1;
        fn companion(seed: u64) -> std::io::Result<Option<Companion>> =
            it.profile().companion.map(|start| start(seed)).transpose();
        fn administrator() -> Option<Box<dyn Administrator>> = (it.profile().administrator)();
        fn bugs() -> Vec<SeededBug> = it.profile().bugs.clone();
        fn marks(files: &[PathBuf]) -> Vec<MarkCount> = (it.profile().read_bug_counters)(files);
    }
}

/// Returns the descriptions of the known bugs with stale reads and with leases.
fn known_bugs(system: &dyn crate::System, version: &str) -> (Option<String>, Option<String>) {
    let mut found = (None, None);
    for bug in built_in::find(system.name())
        .into_iter()
        .flat_map(|built_in| (built_in.known_bugs)(version))
    {
        match bug {
            KnownBug::StaleReadAfterPause(text) => found.0 = Some(text),
            KnownBug::EarlyLeaseExpiry(text) => found.1 = Some(text),
        }
    }
    found
}

impl<T: AsSystem> NodeProgram for T {
    methods! { it;
        fn check_nodes(nodes: u16) -> Result<(), Failure> = it.check(Setting::Nodes(nodes));
        fn default_nodes() -> Option<u16> = it.profile().nodes.default_count;
        fn wiring() -> Addressing = it.profile().nodes.addressing.clone();
        fn has_leaders() -> bool = it.profile().nodes.has_leaders;
        fn node_names() -> Option<&'static str> = it.profile().nodes.names;
        fn timing() -> Timing = it.profile().nodes.timing;
        fn fastest_timing() -> Timing = it.profile().nodes.fastest_timing.unwrap_or(it.profile().nodes.timing);
        fn check_timing(timing: Timing) -> Result<(), Failure> = it.check(Setting::Timing(timing));
        fn has_pre_vote() -> bool = it.profile().nodes.has_pre_vote;
        fn takes_settings() -> bool = it.profile().nodes.takes_settings;
        fn snapshot_every(rate: u32) -> Option<u64> = (it.profile().nodes.snapshot_every)(rate);
        fn program() -> Option<PathBuf> = it.profile().nodes.program.clone();
        fn ready_limit() -> Option<Duration> = it.profile().nodes.ready_limit;
        fn command(spec: &NodeSpec) -> NodeCommand = it.command(&spec.into());
        fn ready(line: &str) -> Result<NodeAddresses, String> = it.ready(line);
        fn stop(spec: &NodeSpec, address: SocketAddr, pid: i32, limit: Duration) -> () =
            it.stop(&spec.into(), address, pid, limit);
        fn is_killed_at_the_end() -> bool = it.profile().nodes.is_killed_at_the_end;
        fn probe(spec: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> =
            it.probe(spec.map(Into::into).as_ref(), address);
        fn crash_marks() -> &[String] = &it.profile().nodes.crash_marks;
        fn protocol_marks(settings: &NodeSettings) -> Option<ProtocolMarks> =
            (it.profile().nodes.protocol_marks)(&settings.token);
    }
}

impl<T: AsSystem> ClientFactory for T {
    methods! { it;
        fn workloads() -> &[&str] = &it.profile().clients.workloads;
        fn default_workload() -> &str = it.profile().clients.default_workload;
        fn consistency(workload: &dyn Workload, nodes: u16) -> Option<&'static str> = it.consistency(workload, nodes);
        fn isolation() -> Option<Isolation> = it.profile().clients.isolation;
        fn check_clients(clients: usize, nodes: u16) -> Result<(), Failure> =
            it.check(Setting::Clients { clients, nodes });
        fn is_store() -> bool = it.profile().clients.is_store;
        fn operations() -> Option<&[&'static str]> = it.profile().clients.operations.as_deref();
        fn has_revisions() -> bool = it.profile().clients.has_revisions;
        fn has_leases() -> bool = it.profile().clients.has_leases;
        fn client(settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> =
            it.client(settings, observers);
    }
}

impl<T: AsSystem> FaultTolerance for T {
    methods! { it;
        fn powers() -> &[Capability] = &it.profile().faults.capabilities;
        fn only_by_name(capability: Capability) -> Option<&'static str> = it.profile().faults.why_only_by_name(capability);
        fn fault_budget(nodes: u16) -> Budget = it.fault_budget(nodes);
        fn does_not_survive(class: &str) -> Option<&'static str> = it.profile().faults.why_not_survived(class);
        fn disk_promises() -> Promises = it.profile().faults.disk_promises;
        fn recovery_limit(election: Duration) -> Duration = it.profile().faults.recovery.limit(election);
        fn claims_recovery() -> bool = it.profile().faults.recovery.is_claimed;
    }
}
