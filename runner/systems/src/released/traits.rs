//! The released traits of a system.

use super::{
    Addressing, Administrator, ClientObservers, ClientSettings, Companion, Failure, Isolation,
    MarkCount, NodeAddresses, NodeCommand, NodeSettings, NodeSpec, Probe, ProtocolMarks, SeededBug,
    Timing,
};
use faults::disk::Promises;
use faults::{Budget, Capability};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;
use workloads::{KvClient, Workload};

pub trait System: NodeProgram + ClientFactory + FaultTolerance + Sync {
    fn name(&self) -> &str;

    fn about(&self) -> &str;

    fn version(&self) -> String;

    fn has_own_version(&self) -> bool {
        true
    }

    fn machine(&self) -> Result<(), Failure> {
        Ok(())
    }

    fn warning(&self) -> Option<String> {
        None
    }

    fn stale_read_bug(&self, _version: &str) -> Option<String> {
        None
    }

    fn lease_bug(&self, _version: &str) -> Option<String> {
        None
    }

    fn companion(&self, _seed: u64) -> std::io::Result<Option<Companion>> {
        Ok(None)
    }

    fn administrator(&self) -> Option<Box<dyn Administrator>> {
        None
    }

    fn bugs(&self) -> Vec<SeededBug> {
        Vec::new()
    }

    fn marks(&self, _files: &[PathBuf]) -> Vec<MarkCount> {
        Vec::new()
    }
}

pub trait NodeProgram {
    fn check_nodes(&self, _nodes: u16) -> Result<(), Failure> {
        Ok(())
    }

    fn default_nodes(&self) -> Option<u16> {
        None
    }

    fn wiring(&self) -> Addressing {
        Addressing::Pairs
    }

    fn has_leaders(&self) -> bool {
        true
    }

    fn node_names(&self) -> Option<&'static str> {
        None
    }

    fn timing(&self) -> Timing {
        Timing { heartbeat: Duration::from_millis(100), election: Duration::from_millis(300) }
    }

    fn fastest_timing(&self) -> Timing {
        self.timing()
    }

    fn check_timing(&self, _timing: Timing) -> Result<(), Failure> {
        Ok(())
    }

    fn has_pre_vote(&self) -> bool {
        false
    }

    fn takes_settings(&self) -> bool {
        true
    }

    fn snapshot_every(&self, _rate_per_second: u32) -> Option<u64> {
        None
    }

    fn program(&self) -> Option<PathBuf> {
        None
    }

    fn ready_limit(&self) -> Option<Duration> {
        None
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand;

    fn ready(&self, _line: &str) -> Result<NodeAddresses, String> {
        Err("wrote a line where nothing is expected".to_owned())
    }

    fn stop(&self, _spec: &NodeSpec, _address: SocketAddr, _pid: i32, _limit: Duration) {}

    fn is_killed_at_the_end(&self) -> bool {
        false
    }

    fn probe(&self, spec: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe>;

    fn crash_marks(&self) -> &[String] {
        &[]
    }

    fn protocol_marks(&self, _settings: &NodeSettings) -> Option<ProtocolMarks> {
        None
    }
}

pub trait ClientFactory {
    fn workloads(&self) -> &[&str] {
        &["kv", "register"]
    }

    fn default_workload(&self) -> &str {
        "kv"
    }

    fn consistency(&self, _workload: &dyn Workload, _nodes: u16) -> Option<&'static str> {
        None
    }

    fn isolation(&self) -> Option<Isolation> {
        None
    }

    fn check_clients(&self, _clients: usize, _nodes: u16) -> Result<(), Failure> {
        Ok(())
    }

    fn is_store(&self) -> bool {
        false
    }

    fn supports(&self, workload: &dyn Workload) -> bool {
        self.workloads().contains(&workload.name())
            || self.is_store() && workload.on_store().is_some()
    }

    fn operations(&self) -> Option<&[&'static str]> {
        None
    }

    fn has_revisions(&self) -> bool {
        false
    }

    fn has_leases(&self) -> bool {
        false
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient>;
}

pub trait FaultTolerance {
    fn powers(&self) -> &[Capability];

    fn only_by_name(&self, _capability: Capability) -> Option<&'static str> {
        None
    }

    fn fault_budget(&self, nodes: u16) -> Budget;

    fn does_not_survive(&self, _class: &str) -> Option<&'static str> {
        None
    }

    fn disk_promises(&self) -> Promises {
        Promises::Posix
    }

    fn recovery_limit(&self, election: Duration) -> Duration;

    fn claims_recovery(&self) -> bool {
        true
    }
}
