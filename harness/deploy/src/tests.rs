//! Tests the deployment with a launcher that starts no processes and has no optional ability.

use super::launcher::{
    ExitHook, ExitStatus, LaunchError, LaunchStep, Launcher, NodeSignal, ProcessExit,
};
use super::{
    DeployError, DeploySettings, Deployment, NodeControl, NodePaths, NodeProcess, PanicSearch,
    traffic,
};
use faults::disk::DiskCommand;
use faults::samples::FakeEnvironment;
use faults::{CpuShare, ProcessState, ProcessUsage};
use history::{Header, Nanos, NodeId};
use parking_lot::Mutex;
use recording::recorder::{Journal, Recorder};
use records::ExitCause;
use std::assert_matches;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use systems::{
    ClientObservers, ClientSettings, NodeCommand, NodeSpec, Profile, SharedSystem, System,
};
use workloads::KvClient;

const N1: NodeId = NodeId(1);
const N2: NodeId = NodeId(2);
/// The ID of every process, as on hosts that count their processes separately.
const PID: i32 = 7;
const READY_LINE: &str = r#"{"peer": "127.0.0.1:1", "client": "127.0.0.1:2"}"#;

/// How the processes of a [`FakeLauncher`] begin.
#[derive(Clone, Copy, Default)]
enum Start {
    #[default]
    Ready,
    Hang,
    Exit,
}

/// The state of a [`FakeLauncher`], which the test shares.
#[derive(Default)]
struct Machine {
    start: Mutex<Start>,
    ignores_sigterm: bool,
    hook: OnceLock<ExitHook>,
    /// How the current process of each node ended, if it did.
    exits: Mutex<BTreeMap<NodeId, ExitStatus>>,
}

impl Machine {
    fn exit(&self, node: NodeId, status: ExitStatus) {
        self.hook.get().unwrap()(ProcessExit { node, pid: PID, status });
        self.exits.lock().insert(node, status);
    }
}

struct FakeLauncher {
    machine: Arc<Machine>,
    logs: BTreeMap<NodeId, PathBuf>,
}

fn timeout(limit: Duration) -> LaunchError {
    LaunchError::Timeout { what: "nothing".to_owned(), limit }
}

impl Launcher for FakeLauncher {
    fn on_exit(&self, hook: ExitHook) {
        assert!(self.machine.hook.set(hook).is_ok());
    }

    fn start(&self, _: &dyn System, spec: &NodeSpec, _: LaunchStep) -> Result<i32, LaunchError> {
        let node = spec.node;
        self.machine.exits.lock().remove(&node);
        let log = &self.logs[&node];
        let earlier = std::fs::read_to_string(log).unwrap_or_default();
        std::fs::write(log, format!("{earlier}{node} starts\n")).unwrap();
        if matches!(*self.machine.start.lock(), Start::Exit) {
            self.machine.exit(node, ExitStatus::Code(3));
        }
        Ok(PID)
    }

    fn await_ready(&self, _: NodeProcess, limit: Duration) -> Result<String, LaunchError> {
        match *self.machine.start.lock() {
            Start::Ready => Ok(READY_LINE.to_owned()),
            Start::Hang => Err(timeout(limit)),
            Start::Exit => Err(LaunchError::Refused("exited early".to_owned())),
        }
    }

    fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, LaunchError> {
        match signal {
            NodeSignal::Kill => self.machine.exit(node, ExitStatus::Signal(libc::SIGKILL)),
            NodeSignal::Terminate if self.machine.ignores_sigterm => {}
            NodeSignal::Terminate => self.machine.exit(node, ExitStatus::Code(0)),
            NodeSignal::Stop | NodeSignal::Continue => {}
        }
        Ok(PID)
    }

    fn state(&self, _: NodeProcess) -> ProcessState {
        ProcessState::Running
    }

    fn await_paused(&self, _: NodeProcess, _: bool, _: Duration) -> Result<(), String> {
        Ok(())
    }

    fn await_exit(&self, process: NodeProcess, limit: Duration) -> Result<ExitStatus, LaunchError> {
        self.machine.exits.lock().get(&process.node).copied().ok_or_else(|| timeout(limit))
    }

    fn throttle(&self, _: NodeId, _: CpuShare) -> Result<(), LaunchError> {
        Ok(())
    }

    fn usage(&self, _: NodeProcess) -> Option<ProcessUsage> {
        None
    }

    fn close(&self) -> Result<(), DeployError> {
        Ok(())
    }
}

struct FakeSystem(Profile);

impl System for FakeSystem {
    fn profile(&self) -> &Profile {
        &self.0
    }

    fn command(&self, _: &NodeSpec) -> NodeCommand {
        NodeCommand { program: PathBuf::new(), args: Vec::new(), env: Vec::new() }
    }

    fn client(&self, _: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        unreachable!("these tests have no clients")
    }
}

/// Starts two nodes, with their logs in `folder`.
fn deploy(folder: &Path, machine: &Arc<Machine>) -> Result<Deployment, DeployError> {
    let logs = BTreeMap::from([N1, N2].map(|node| (node, folder.join(node.to_string()))));
    let paths =
        |log: &PathBuf| NodePaths { log: log.clone(), data: PathBuf::new(), marks: PathBuf::new() };

    let system = SharedSystem::Owned(Arc::new(FakeSystem(Profile::new("fake", ""))));
    let nodes = logs.iter().map(|(node, log)| (*node, paths(log))).collect();
    let settings = DeploySettings::new(system, nodes);

    let launcher = FakeLauncher { machine: Arc::clone(machine), logs };
    Deployment::launch(settings, Arc::new(|| Nanos(0)), &drop, |settings, running| {
        Ok((Box::new(launcher), traffic::start(settings, running)?))
    })
}

fn causes(deployment: &Deployment) -> Vec<(NodeId, ExitCause)> {
    deployment.exits().into_iter().map(|exit| (exit.node, exit.cause)).collect()
}

#[test]
fn a_node_that_does_not_become_ready_is_named_with_its_log() {
    for (start, wanted) in
        [(Start::Hang, "n1 did not become ready in 10 s"), (Start::Exit, "n1 exited early")]
    {
        let folder = tempfile::tempdir().unwrap();
        let machine = Arc::new(Machine { start: Mutex::new(start), ..Machine::default() });
        let Err(error) = deploy(folder.path(), &machine) else { panic!("{wanted}") };
        assert_eq!(error.to_string(), wanted);
        let DeployError::NotReady { log, log_lines, .. } = error else { panic!("{error}") };
        assert_eq!((log, log_lines), (folder.path().join("n1"), vec!["n1 starts".to_owned()]));
    }
}

#[test]
fn a_node_that_hangs_in_a_restart_is_killed_and_can_be_restarted_again() {
    let folder = tempfile::tempdir().unwrap();
    let machine = Arc::<Machine>::default();
    let deployment = deploy(folder.path(), &machine).unwrap();

    deployment.kill(N2).unwrap();
    *machine.start.lock() = Start::Hang;
    assert_matches!(deployment.restart(N2), Err(DeployError::NotReady { node: N2, .. }));
    assert_eq!(causes(&deployment), [(N2, ExitCause::Fault), (N2, ExitCause::NotReady)]);

    *machine.start.lock() = Start::Ready;
    deployment.restart(N2).unwrap();
    assert_eq!(deployment.live(), [N1, N2]);
}

#[test]
fn an_exit_that_nobody_requested_is_unexplained() {
    let folder = tempfile::tempdir().unwrap();
    let machine = Arc::<Machine>::default();
    let deployment = deploy(folder.path(), &machine).unwrap();
    assert!(!deployment.has_crashed(&mut PanicSearch::default()));

    machine.exit(N2, ExitStatus::Code(1));
    assert!(deployment.has_crashed(&mut PanicSearch::default()));
    assert_eq!((deployment.live(), deployment.address(N2)), (vec![N1], None));
    assert_eq!(deployment.exits()[0].log, ["n2 starts"]);

    assert!(deployment.stop_blocking(Duration::ZERO).unwrap().forced.is_empty());
    assert_eq!(causes(&deployment), [(N2, ExitCause::Unexplained), (N1, ExitCause::Stop)]);
}

#[test]
fn abilities_that_the_launcher_lacks_are_not_offered_to_faults() {
    let folder = tempfile::tempdir().unwrap();
    let deployment = deploy(folder.path(), &Arc::default()).unwrap();
    assert_matches!(deployment.audit(), Err(DeployError::Unaudited(_)));
    assert_matches!(deployment.request_disk(N1, DiskCommand::Look), Err(DeployError::Disk(_)));

    let file = || tempfile::tempfile().unwrap();
    let recorder = Arc::new(Recorder::start(file(), &Header::new("kv")).unwrap());
    let journal = Arc::new(Journal::start(recorder, file()).unwrap());
    let run = Arc::new(FakeEnvironment::new(2));
    let control = NodeControl::new(deployment.clone(), run.clone(), journal);
    let environment = control.environment(&*run);
    assert!(environment.disks.is_none() && environment.clocks.is_none());

    deployment.pause(N1).unwrap();
    assert_eq!(deployment.live(), [N2]);
    environment.processes.release(&[N1]);
    assert_eq!(deployment.live(), [N1, N2]);
}

#[test]
fn the_traffic_ends_with_the_deployment_even_if_the_exit_hook_is_kept() {
    let folder = tempfile::tempdir().unwrap();
    let machine = Arc::<Machine>::default();
    let deployment = deploy(folder.path(), &machine).unwrap();

    let traffic = Arc::downgrade(&deployment.inner.traffic);
    drop(deployment);
    assert!(traffic.upgrade().is_none());

    // The hook must cope with an exit after the traffic is gone.
    machine.exit(N1, ExitStatus::Code(0));
}

#[test]
fn an_orderly_stop_that_has_to_kill_leaves_a_warning() {
    for ignores_sigterm in [false, true] {
        let folder = tempfile::tempdir().unwrap();
        let machine = Arc::new(Machine { ignores_sigterm, ..Machine::default() });
        let deployment = deploy(folder.path(), &machine).unwrap();
        deployment.shut_down(N2, Duration::ZERO).unwrap();
        assert_eq!(deployment.stop_warnings().len(), usize::from(ignores_sigterm));
    }
}
