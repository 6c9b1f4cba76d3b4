//! Launches nodes as containers that already exist.
//!
//! The supervisor runs `docker start --attach` for each start of a container. That process appends the container's
//! output to its log and ends with the container's exit code, so it stands for the container: its process ID is the one
//! in receipts. Signals go through the engine, and the engine is asked for the evidence.

use super::container::Container;
use super::docker::{ContainerState, Docker, exit_status};
use super::hooks::{Hooks, Task};
use super::images::Recreation;
use super::processes::{follow_if_running, follow_start, signal_behind_shell};
use super::supervision::ProjectSupervisor;
use crate::assertions::STOP_FAULTS;
use crate::launcher::{
    Abilities, DiskSet, EntryPoint, ExitHook, ExitStatus, FaultCommands, Inspection, LaunchError,
    LaunchStep, Launcher, Location, NodeClocks, NodeCommands, NodeSignal, ProcessExit, Services,
    Variants,
};
use crate::supervisor::{Spawn, evidence};
use crate::{DeployError, KILL_LIMIT, NodeProcess};
use faults::disk::Confined;
use faults::{CpuShare, ProcessState, ProcessUsage};
use history::NodeId;
use mechanisms::netns::Namespaces;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};
use systems::{NodeSpec, System};

/// How long the engine may take to start a container.
const START_LIMIT: Duration = Duration::from_secs(60);
/// How often to ask whether a container has reached a state.
const POLL_INTERVAL: Duration = Duration::from_millis(40);

/// What the launcher needs to know of a container, beyond [`Container`].
#[derive(Debug, Default)]
pub(super) struct LaunchDetails {
    /// The signal that asks the container to shut down, if it is not SIGTERM.
    pub(super) stop_signal: Option<String>,
    /// The container's address in each network, by the engine's name of the network.
    pub(super) addresses: BTreeMap<String, Ipv4Addr>,
    /// The link that all replicas of the service mount, because they cannot mount different paths. The engine follows
    /// it at each start, so it points to the folder of the replica that holds the lock.
    pub(super) link: Option<Arc<Mutex<PathBuf>>>,
    pub(super) hooks: Arc<Hooks>,
}

/// The launcher of containers.
pub(super) struct ContainerLauncher {
    disks: DiskSet,
    clocks: NodeClocks,
    commands: FaultCommands,
    supervisor: ProjectSupervisor,
    wiring: Vec<LaunchDetails>,
    exits: Arc<ExitTracker>,
    /// The `post_start` hooks of every start so far, each with the index of its container.
    tasks: Mutex<Vec<(usize, Task)>>,
    /// Runs the `pre_stop` hooks of the containers that are no nodes.
    services_stop: Once,
    /// What the user should know about the containers that are no nodes.
    pub(super) warnings: Mutex<BTreeSet<String>>,
    /// Locked while a container is being replaced, and so may not exist.
    pub(super) recreation: Mutex<Option<Recreation>>,
}

/// Learns how containers end. The supervisor's reader thread shares it.
struct ExitTracker {
    docker: Docker,
    containers: Vec<Container>,
    /// The latest start of each container, by its index.
    lives: Mutex<BTreeMap<usize, ContainerStart>>,
    /// How each process ended, or why it does not tell how its container ended.
    ended: Mutex<BTreeMap<(usize, i32), Result<ExitStatus, String>>>,
    hook: Mutex<Option<ExitHook>>,
}

/// One start of a container.
#[derive(Clone, Copy, Debug, Default)]
struct ContainerStart {
    pid: i32,
    /// Whether the engine has been seen to run the container.
    is_up: bool,
    is_paused: bool,
    is_killed: bool,
}

/// How far the latest start of a container has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Starting,
    /// The container runs. The process ID tells its starts apart.
    Up(i32),
    /// The container has ended. `None` if the engine does not say how.
    Ended(Option<ExitStatus>),
}

impl ContainerLauncher {
    pub(super) fn new(
        supervisor: ProjectSupervisor,
        disks: DiskSet,
        containers: Vec<Container>,
        wiring: Vec<LaunchDetails>,
    ) -> Self {
        let exits = Arc::new(ExitTracker {
            docker: supervisor.docker.clone(),
            containers,
            lives: Mutex::default(),
            ended: Mutex::default(),
            hook: Mutex::default(),
        });

        let heard = Arc::clone(&exits);
        supervisor.process.on_exit(Box::new(move |exit| heard.record(exit)));

        Self {
            disks,
            clocks: NodeClocks::default(),
            commands: FaultCommands::default(),
            supervisor,
            wiring,
            exits,
            tasks: Mutex::default(),
            services_stop: Once::new(),
            warnings: Mutex::default(),
            recreation: Mutex::default(),
        }
    }

    pub(super) fn containers(&self) -> &[Container] {
        &self.exits.containers
    }

    pub(super) fn docker(&self) -> &Docker {
        &self.supervisor.docker
    }

    pub(super) fn hooks(&self, index: usize) -> &Arc<Hooks> {
        &self.wiring[index].hooks
    }

    /// Returns the `post_start` hooks of a container's latest start.
    pub(super) fn latest_task(&self, index: usize) -> Option<Task> {
        self.tasks.lock().iter().rfind(|(owner, _)| *owner == index).map(|(_, task)| task.clone())
    }

    /// Begins the `post_start` hooks of a container. A hook that ends with its container has not failed.
    fn begin_post_start(&self, index: usize, pid: i32) {
        let hooks = Arc::clone(self.hooks(index));
        let exits = Arc::clone(&self.exits);
        if hooks.provisions.post_start.is_empty() {
            return;
        }
        let task = Task::spawn(move || {
            let Err(why) = hooks.post_start() else { return Ok(()) };
            let is_running = exits.docker.state(&hooks.id).is_ok_and(|state| state.running);
            let life = exits.lives.lock().get(&index).copied();
            let is_same_start = life.is_some_and(|life| life.pid == pid && !life.is_killed);
            if is_running && is_same_start { Err(why) } else { Ok(()) }
        });
        self.tasks.lock().push((index, task));
    }

    /// Runs the `pre_stop` hooks of a container, if it is running. The test is over, so a failure changes nothing.
    fn run_pre_stop(&self, index: usize, limit: Duration) {
        if matches!(self.phase(index), Phase::Up(_))
            && let Err(why) = self.hooks(index).pre_stop(limit)
        {
            let name = &self.containers()[index].name;
            self.warnings.lock().insert(format!("the container {name} {why}"));
        }
    }

    /// Starts a container, and returns once it runs or has ended. Its `post_start` hooks may still be running then.
    ///
    /// Returns the ID of the `docker start` process that stands for the container.
    pub(super) fn start_container(&self, index: usize) -> Result<i32, LaunchError> {
        let container = &self.exits.containers[index];
        // The replicas of a service mount the same link. The lock keeps it at this replica's folder during the start.
        let link = self.wiring[index].link.as_deref().map(Mutex::lock);
        if let Some(link) = &link {
            let _ = Confined::entry(link).remove();
            std::os::unix::fs::symlink(&container.folder, &**link).map_err(|error| {
                LaunchError::Refused(format!("link {}: {error}", link.display()))
            })?;
        }

        self.exits.lives.lock().remove(&index);
        let docker = self.docker();
        let id = &container.id;
        follow_start(docker, id, container.node, &self.clocks);
        let pid = self.supervisor.process.spawn(Spawn {
            node: self.exits.key(index),
            program: self.docker().program.clone(),
            args: ["start", "--attach", &container.id].map(str::to_owned).into(),
            env: Vec::new(),
            log: container.log.clone(),
            network: None,
        })?;
        self.exits.lives.lock().insert(index, ContainerStart { pid, ..ContainerStart::default() });

        let deadline = Instant::now() + START_LIMIT;
        while Instant::now() < deadline {
            match self.await_end(index, pid, POLL_INTERVAL) {
                // The container has neither ended nor begun to run.
                Err(LaunchError::Timeout { .. })
                    if !follow_if_running(docker, id, container.node, &self.clocks) => {}
                // The container has ended already, or it runs.
                Ok(_) | Err(LaunchError::Timeout { .. }) => {
                    self.update(index, |life| life.is_up = true);
                    self.begin_post_start(index, pid);
                    return Ok(pid);
                }
                Err(error) => return Err(error),
            }
        }

        Err(LaunchError::Timeout {
            what: format!("the engine did not start {}", container.name),
            limit: START_LIMIT,
        })
    }

    /// Returns what is known about the latest start of a container.
    pub(super) fn phase(&self, index: usize) -> Phase {
        let Some(life) = self.exits.lives.lock().get(&index).copied() else {
            return Phase::Starting;
        };
        match self.exits.ended.lock().get(&(index, life.pid)) {
            Some(ended) => Phase::Ended(ended.clone().ok()),
            None if life.is_up => Phase::Up(life.pid),
            None => Phase::Starting,
        }
    }

    /// Kills a container if it runs, and starts it again.
    pub(super) fn restart_container(&self, index: usize) -> Result<i32, LaunchError> {
        if self.update(index, |life| life.is_killed = true).is_some() {
            // The call fails if the container has just ended by itself.
            let _ = self.docker().call(&["kill", &self.exits.containers[index].id]);
            self.await_output(index);
        }
        self.start_container(index)
    }

    /// Waits briefly until the output of a container that has ended is in its log.
    pub(super) fn await_output(&self, index: usize) {
        let life = self.exits.lives.lock().get(&index).copied();
        let _ = life.map(|life| self.await_end(index, life.pid, KILL_LIMIT));
    }

    /// Waits until the `docker start` with this process ID ends, and returns how its container has ended.
    fn await_end(
        &self,
        index: usize,
        pid: i32,
        limit: Duration,
    ) -> Result<ExitStatus, LaunchError> {
        let exit = self.supervisor.process.await_exit(pid, limit)?;
        let ended = self.exits.ended.lock().get(&(index, pid)).cloned();
        // The exit hook has stored the container's status there, or a failure of the engine.
        ended.unwrap_or(Ok(exit.status)).map_err(LaunchError::Refused)
    }

    fn index(&self, node: NodeId) -> Result<usize, LaunchError> {
        let index = self.exits.containers.iter().position(|container| container.node == Some(node));
        index.ok_or_else(|| LaunchError::Refused(DeployError::NoSuchNode(node).to_string()))
    }

    fn state_of(&self, index: usize) -> Result<ContainerState, String> {
        self.docker().state(&self.exits.containers[index].id)
    }

    fn state_of_node(&self, node: NodeId) -> Result<ContainerState, String> {
        self.state_of(self.index(node).map_err(|error| error.to_string())?)
    }

    /// Changes the record of a container that is running, and returns what it was before.
    fn update(
        &self,
        index: usize,
        change: impl FnOnce(&mut ContainerStart),
    ) -> Option<ContainerStart> {
        let mut lives = self.exits.lives.lock();
        let life = lives
            .get_mut(&index)
            .filter(|life| !self.exits.ended.lock().contains_key(&(index, life.pid)))?;
        let before = *life;
        change(life);
        Some(before)
    }
}

impl ExitTracker {
    /// Returns the name by which the supervisor knows a container. Other containers get numbers that no node has.
    fn key(&self, index: usize) -> NodeId {
        self.containers[index].node.unwrap_or(NodeId(super::COMPOSE_KEY.0 - 1 - index as u16))
    }

    /// Notes how a container has ended, and calls the exit hook if it is a node.
    fn record(&self, exit: ProcessExit) {
        let Some(index) = (0..self.containers.len()).find(|index| self.key(*index) == exit.node)
        else {
            return;
        };
        let is_killed = self.lives.lock().get(&index).is_some_and(|life| life.is_killed);
        let ended = match exit.status {
            // The exit code of a kill that the harness has sent needs no confirmation by the engine.
            ExitStatus::Code(code) if is_killed && code == 128 + libc::SIGKILL => {
                Ok(exit_status(code))
            }
            status => self.confirm(&self.containers[index], status),
        };
        self.ended.lock().insert((index, exit.pid), ended.clone());
        // A failure of the engine is not reported as an exit, because the verdict would blame the node for it.
        let is_node = self.containers[index].node.is_some();
        if let Some(hook) = &*self.hook.lock()
            && is_node
            && let Ok(status) = ended
        {
            hook(ProcessExit { status, ..exit });
        }
    }

    /// Checks that a container has ended as `docker start` says.
    fn confirm(&self, container: &Container, said: ExitStatus) -> Result<ExitStatus, String> {
        let name = &container.name;
        let state = self
            .docker
            .state(&container.id)
            .map_err(|why| format!("the container {name} was lost: {why}"))?;
        if !state.error.is_empty() {
            Err(format!("the engine cannot run {name}: {}", state.error))
        } else if state.running || said != ExitStatus::Code(state.exit_code) {
            Err(format!("the container {name} was lost: `docker start` ended ({said}) without it"))
        } else {
            Ok(exit_status(state.exit_code))
        }
    }
}

impl Launcher for Arc<ContainerLauncher> {
    fn on_exit(&self, hook: ExitHook) {
        *self.exits.hook.lock() = Some(hook);
    }

    /// The container has its own command and network, so both arguments are ignored.
    fn start(&self, _: &dyn System, spec: &NodeSpec, _: LaunchStep) -> Result<i32, LaunchError> {
        tracing::debug!(node = %spec.node, "starting a node");
        self.start_container(self.index(spec.node)?)
    }

    fn await_ready(&self, _: NodeProcess, _: Duration) -> Result<String, LaunchError> {
        Err(LaunchError::Refused("is a container, which cannot write a ready line".to_owned()))
    }

    /// Carries out a signal through the engine, and returns the process ID that stands for the container. A server
    /// behind a shell gets the stop signal directly.
    fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, LaunchError> {
        let index = self.index(node)?;
        let life = self.update(index, |life| life.is_killed |= signal == NodeSignal::Kill);
        let life =
            life.ok_or_else(|| LaunchError::Refused(DeployError::NotRunning(node).to_string()))?;

        let stop_signal = self.wiring[index].stop_signal.as_deref().unwrap_or("SIGTERM");
        let docker = self.docker();
        let id = self.containers()[index].id.as_str();

        let command = match signal {
            NodeSignal::Kill => vec!["kill"],
            NodeSignal::Terminate => {
                let is_delivered = signal_behind_shell(docker, id, stop_signal);
                if is_delivered {
                    return Ok(life.pid);
                }
                vec!["kill", "--signal", stop_signal]
            }
            NodeSignal::Stop if !life.is_paused => vec!["pause"],
            NodeSignal::Continue if life.is_paused => vec!["unpause"],
            NodeSignal::Stop | NodeSignal::Continue => return Ok(life.pid),
        };

        // A kill that the engine does not confirm may still take effect.
        docker.call(&[&command[..], &[id]].concat()).map_err(|why| match signal {
            NodeSignal::Kill => LaunchError::Timeout {
                what: format!("{why}; {node} did not end"),
                limit: KILL_LIMIT,
            },
            _ => LaunchError::Refused(why),
        })?;

        if matches!(signal, NodeSignal::Stop | NodeSignal::Continue) {
            self.update(index, |life| life.is_paused = signal == NodeSignal::Stop);
        }
        Ok(life.pid)
    }

    fn state(&self, process: NodeProcess) -> ProcessState {
        match self.state_of_node(process.node) {
            Ok(ContainerState { paused: true, .. }) => ProcessState::Stopped,
            Ok(ContainerState { running: true, .. }) => ProcessState::Running,
            _ => ProcessState::Gone,
        }
    }

    /// `docker pause` returns, and the engine reports the pause, only once the kernel has frozen all processes.
    fn await_paused(
        &self,
        process: NodeProcess,
        is_paused: bool,
        _: Duration,
    ) -> Result<(), String> {
        match self.state_of_node(process.node)? {
            ContainerState { running: false, .. } => Err("its container has ended".to_owned()),
            ContainerState { paused, .. } if paused == is_paused => Ok(()),
            ContainerState { paused, .. } => {
                Err(format!("its container is {}", if paused { "frozen" } else { "running" }))
            }
        }
    }

    fn await_exit(&self, process: NodeProcess, limit: Duration) -> Result<ExitStatus, LaunchError> {
        self.await_end(self.index(process.node)?, process.pid, limit)
    }

    fn throttle(&self, _: NodeId, _: CpuShare) -> Result<(), LaunchError> {
        Err(LaunchError::Refused("the CPU of a container cannot be rationed".to_owned()))
    }

    fn usage(&self, process: NodeProcess) -> Option<ProcessUsage> {
        let state = self.state_of_node(process.node).ok()?;
        let (_, cpu_time) = evidence::stopped_and_cpu(state.pid)?;
        let cpu_ms = u64::try_from(cpu_time.as_millis()).ok()?;
        Some(ProcessUsage { pid: process.pid.unsigned_abs(), cpu_ms, stopped: state.paused })
    }

    fn close(&self) -> Result<(), DeployError> {
        let kept = self.disks.copy_files().map_err(DeployError::Disk);
        self.supervisor.close()?;
        kept
    }

    /// Removes the folders that took assertions. A folder stays if a container has left other files in it.
    fn leave(&self) {
        let own = self.containers().iter().map(|container| container.folder.as_path());
        own.clone().for_each(|folder| drop(Confined::entry(folder).join(STOP_FAULTS).remove()));
        let all = own.clone().chain(own.filter_map(Path::parent));
        all.for_each(|folder| drop(Confined::entry(folder).remove_empty_folder()));
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            commands: self,
            variants: Some(self),
            services: Some(self),
            inspection: Some(self),
            disks: Some(&self.disks),
            clocks: Some(&self.clocks),
            ..Abilities::NONE
        }
    }
}

impl NodeCommands for Arc<ContainerLauncher> {
    fn fault_commands(&self) -> Option<&FaultCommands> {
        Some(&self.commands)
    }

    /// Runs a node's `pre_stop` hooks. The first call begins with the hooks of all containers that
    /// are no nodes: as in Compose, the services that call the nodes come first.
    fn prepare_stop(
        &self,
        _: &dyn System,
        spec: &NodeSpec,
        _: SocketAddr,
        _: i32,
        limit: Duration,
    ) {
        self.services_stop.call_once(|| {
            let others =
                (0..self.wiring.len()).filter(|index| self.containers()[*index].node.is_none());
            super::side_by_side(others, |index| self.run_pre_stop(index, limit));
        });
        if let Ok(index) = self.index(spec.node) {
            self.run_pre_stop(index, limit);
        }
    }

    fn prepare_shutdown(
        &self,
        _: &dyn System,
        spec: &NodeSpec,
        _: SocketAddr,
        _: i32,
        limit: Duration,
    ) {
        if let Ok(index) = self.index(spec.node) {
            self.run_pre_stop(index, limit);
        }
    }
}

impl Variants for Arc<ContainerLauncher> {
    /// Creates the node's container again if the `new` specification gives it another image than the `old` one.
    fn change_variant(
        &self,
        system: &dyn System,
        old: &NodeSpec,
        new: &NodeSpec,
    ) -> Result<(), LaunchError> {
        let index = self.index(new.node)?;
        let recreation = self.recreation.lock();
        let (Some(recreation), Some(project)) = (&*recreation, &system.profile().nodes.containers)
        else {
            return Err(LaunchError::Refused("the containers belong to no project".to_owned()));
        };

        let Container { service, id, .. } = &self.containers()[index];
        let [old, new] = [old, new].map(|spec| {
            let image =
                spec.settings.variant.as_ref().and_then(|variant| variant.images.get(service));
            image.unwrap_or(&project.services[service].image)
        });
        if old == new {
            return Ok(());
        }

        recreation
            .replace(&self.supervisor, project, (service, id), new)
            .map_err(|failure| LaunchError::Refused(failure.message))?;
        self.hooks(index).copy_files().map_err(LaunchError::Refused)
    }

    fn program(&self, process: NodeProcess) -> Option<String> {
        let id = &self.containers()[self.index(process.node).ok()?].id;
        Some(self.docker().inspect(&[id]).ok()?.pop()?.image)
    }
}

impl Services for Arc<ContainerLauncher> {
    fn service(&self, name: &str) -> Option<Arc<dyn Location>> {
        Some(Arc::new(
            self.containers().iter().find(|container| container.service == name)?.clone(),
        ))
    }

    /// The line fails in a container that has no shell, or that has ended after its set-up.
    fn run_in_services(&self, line: &str) -> Vec<(Arc<dyn Location>, String)> {
        let run = |container: &Container| {
            Some((Arc::new(container.clone()) as Arc<dyn Location>, container.shell(line)?))
        };
        super::side_by_side(self.containers().iter(), run).into_iter().flatten().collect()
    }

    fn entry_points(&self) -> Vec<EntryPoint> {
        let others =
            self.containers().iter().enumerate().filter(|(_, container)| container.node.is_none());
        let describe = |(index, container): (usize, &Container)| {
            let exit = match self.phase(index) {
                Phase::Ended(status) => Some(status),
                Phase::Starting | Phase::Up(_) => None,
            };
            EntryPoint { name: container.name.clone(), is_driver: container.is_driver, exit }
        };
        others.map(describe).collect()
    }

    fn warnings(&self) -> Vec<String> {
        let mut warnings = self.warnings.lock().clone();
        for (index, task) in &*self.tasks.lock() {
            if let Some(Err(why)) = task.result() {
                let name = &self.containers()[*index].name;
                let log = self.hooks(*index).log.display();
                warnings.insert(format!(
                    "the container {name} {why} after a restart; the output is in {log}"
                ));
            }
        }
        warnings.into_iter().collect()
    }

    fn foreign_processes(&self) -> Vec<i32> {
        self.clocks.processes()
    }
}

impl Inspection for Arc<ContainerLauncher> {
    fn owner_pid(&self) -> Option<u32> {
        self.supervisor.process.pid()
    }

    /// A container can bypass the harness only through another network, so the audit compares the networks of all
    /// containers with the layout. It counts no socket, and so returns 0. It also fails once the engine has lost a node.
    fn audit(
        &self,
        _: &dyn Fn() -> BTreeMap<NodeId, i32>,
        _: Option<&Namespaces>,
    ) -> Result<usize, DeployError> {
        let containers = &self.exits.containers;
        for ((index, _), ended) in self.exits.ended.lock().iter() {
            if containers[*index].node.is_some()
                && let Err(why) = ended
            {
                return Err(LaunchError::Refused(why.clone()).into());
            }
        }

        let ids: Vec<&str> = containers.iter().map(|container| container.id.as_str()).collect();
        // No upgrade may replace a container while it is inspected.
        let _recreation_guard = self.recreation.lock();
        let inspected = self.docker().inspect(&ids).map_err(LaunchError::Refused)?;
        for ((container, wiring), seen) in containers.iter().zip(&self.wiring).zip(&inspected) {
            if let Some(stray) = seen.stray_address(&wiring.addresses) {
                let why = format!(
                    "the container {} has the address {stray}, which the run did not give it",
                    container.name
                );
                return Err(LaunchError::Refused(why).into());
            }
        }

        Ok(0)
    }
}
