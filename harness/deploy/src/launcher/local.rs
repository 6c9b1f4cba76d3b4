//! Launches nodes as processes of this machine, under a [`Supervisor`]. Their states and sockets are
//! read from `/proc`.

use super::clocks::NodeClocks;
use super::disks::DiskSet;
use super::fault_commands::FaultCommands;
use super::side_logs::{FileSearch, NodeLog, SideLogs};
use super::{
    Abilities, ExitHook, ExitStatus, Inspection, LaunchError, LaunchStep, Launcher, NodeCommands,
    NodeSignal, Variants, files,
};
use crate::audit::audit;
use crate::error::DeployError;
use crate::node_process::NodeProcess;
use crate::settings::NodePaths;
use crate::supervisor::confinement::Confinement;
use crate::supervisor::{NamespacePaths, NodeMarks, Spawn, Supervisor, Surroundings, evidence};
use faults::{CpuShare, ProcessState, ProcessUsage};
use history::NodeId;
use mechanisms::disk::namespace::DiskAccess;
use mechanisms::netns::{NamespaceHandle, Namespaces};
use std::collections::BTreeMap;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use systems::{Lifecycle, NodeCommand, NodeSpec, System, Workplace};

/// The launcher of local processes.
pub(crate) struct LocalLauncher {
    pub(crate) disks: DiskSet,
    /// Set in a sandbox.
    pub(crate) confinement: Option<Confinement>,
    supervisor: Supervisor,
    clocks: NodeClocks,
    commands: FaultCommands,
    logs: BTreeMap<NodeId, PathBuf>,
    side_logs: Arc<SideLogs>,
    /// Has no entry for a node that runs in the working directory of the harness.
    workplaces: BTreeMap<NodeId, Workplace>,
}

impl LocalLauncher {
    /// Mounts the nodes' disks if the supervisor serves disks.
    pub(crate) fn new(
        supervisor: Supervisor,
        system: &dyn System,
        nodes: &BTreeMap<NodeId, NodePaths>,
    ) -> Result<Self, DeployError> {
        let disks = DiskSet::new(&supervisor, system, nodes).map_err(DeployError::Disk)?;
        let logs = nodes.iter().map(|(node, paths)| (*node, paths.log.clone())).collect();
        let workplaces = nodes.iter().filter_map(|(node, paths)| {
            Some((*node, system.lifecycle()?.workplace(*node, &paths.data)?))
        });
        let launcher = Self {
            disks,
            confinement: None,
            supervisor,
            clocks: NodeClocks::default(),
            commands: FaultCommands::default(),
            logs,
            side_logs: Arc::default(),
            workplaces: workplaces.collect(),
        };
        // A sandbox sets no hook, and its logs must be completed too.
        launcher.on_exit(Box::new(drop));
        Ok(launcher)
    }

    /// Lets the commands that run beside a node see its simulated disk, if it has one.
    pub(crate) fn attach_disks(&self, namespaces: &Namespaces) -> Result<(), DeployError> {
        let Some((server, socket)) = self.supervisor.disks_pid().zip(self.supervisor.disks())
        else {
            return Ok(());
        };
        for (node, mount_point) in
            self.logs.keys().filter_map(|&node| Some((node, self.disks.mount_point(node)?)))
        {
            let failed = |error| DeployError::Disk(format!("the disk of {node}: {error}"));
            namespaces
                .attach_disk(node, DiskAccess::new(server, socket, mount_point).map_err(failed)?);
        }
        Ok(())
    }
}

impl Launcher for LocalLauncher {
    fn on_exit(&self, hook: ExitHook) {
        let side_logs = Arc::clone(&self.side_logs);
        self.supervisor.on_exit(Box::new(move |exit| {
            side_logs.finish(exit.node);
            hook(exit);
        }));
    }

    /// Spawns the node's command for `step` with the node's network, disk and clocks. Returns its process ID.
    fn start(
        &self,
        system: &dyn System,
        spec: &NodeSpec,
        step: LaunchStep,
    ) -> Result<i32, LaunchError> {
        let node = spec.node;
        let no_such_node = || LaunchError::Refused(DeployError::NoSuchNode(node).to_string());
        let log = self.logs.get(&node).ok_or_else(no_such_node)?.clone();
        let no_command = || LaunchError::Refused(format!("{node} has no `prepare`"));
        let NodeCommand { program, args, env } =
            step.command(system, spec).ok_or_else(no_command)?;

        // The values of the variables are left out, because they may be passwords.
        let variables: Vec<&String> = env.iter().map(|(name, _)| name).collect();
        tracing::debug!(%node, ?program, ?args, ?variables, ?log, "starting a node");

        let network = spec.host.as_ref().map(namespace_paths);
        let names = spec.host.as_ref().and_then(|host| host.names().cloned());
        let machine = spec.host.as_ref().and_then(|host| host.machine().cloned());
        let mut workplace = self.workplaces.get(&node).cloned();
        if let Some(workplace) = &mut workplace
            && let Some(folder) = spec.upgraded_program().and_then(Path::parent)
            && folder.is_absolute()
        {
            workplace.needed.push(folder.to_owned());
        }

        let disk = self.disks.mount_point(node);
        // The process stays paused until it follows the node's clocks, so that it never reads the real time.
        let is_held = self.clocks.is_skewed(node);
        let restart_codes = system.lifecycle().map(|lifecycle| lifecycle.restart_codes(node));
        let surroundings = Surroundings {
            names,
            machine,
            workplace,
            disk,
            confinement: self.confinement.clone(),
            is_held,
            may_wrap_server: system.lifecycle().is_some() && step != LaunchStep::Prepare,
            restart_codes: restart_codes.unwrap_or_default().to_vec(),
        };

        let marks = NodeMarks::new(node, network.as_ref().map(|paths| paths.net.as_path()));
        let node_log = NodeLog::new(&log, &system.profile().nodes.crash_marks);
        let search = FileSearch::new(node_log, &spec.data, &env);

        let spawn = Spawn { node, program, args, env, log, network };
        let pid = self.supervisor.spawn_in(spawn, surroundings)?;

        if let Some(owner) = self.supervisor.pid() {
            let processes = move || marks.processes(owner.cast_signed(), pid);
            self.side_logs.follow(node, search, processes.clone());
            self.clocks.follow(node, processes);
        }
        if is_held {
            // This fails only if the node has been killed meanwhile.
            let _ = self.supervisor.signal(node, NodeSignal::Continue);
        }

        Ok(pid)
    }

    fn await_ready(&self, process: NodeProcess, limit: Duration) -> Result<String, LaunchError> {
        self.supervisor.await_ready(process.pid, limit)
    }

    fn signal(&self, node: NodeId, signal: NodeSignal) -> Result<i32, LaunchError> {
        let sent = self.supervisor.signal(node, signal);
        // The kill may be that of a power loss, and a disk cannot lose its power while a file is open.
        if signal == NodeSignal::Kill && self.disks.mount_point(node).is_some() {
            self.commands.end(Some(node));
        }
        sent
    }

    fn state(&self, process: NodeProcess) -> ProcessState {
        match evidence::thread_states(process.pid).as_slice() {
            [] => ProcessState::Gone,
            states if states.contains(&'T') => ProcessState::Stopped,
            _ => ProcessState::Running,
        }
    }

    fn await_paused(
        &self,
        process: NodeProcess,
        is_paused: bool,
        limit: Duration,
    ) -> Result<(), String> {
        let wait = if is_paused { evidence::await_stopped } else { evidence::await_running };
        wait(process.pid, limit).map(drop).map_err(|states| match states.as_slice() {
            [] => "it is gone".to_owned(),
            states => format!("its threads are {states:?}"),
        })
    }

    fn await_exit(&self, process: NodeProcess, limit: Duration) -> Result<ExitStatus, LaunchError> {
        self.supervisor.await_exit(process.pid, limit).map(|exit| exit.status)
    }

    fn throttle(&self, node: NodeId, share: CpuShare) -> Result<(), LaunchError> {
        self.supervisor.ration(node, Some(share)).map(drop)
    }

    fn usage(&self, process: NodeProcess) -> Option<ProcessUsage> {
        let (stopped, cpu) = evidence::stopped_and_cpu(process.pid)?;
        let cpu_ms = u64::try_from(cpu.as_millis()).unwrap_or(u64::MAX);
        Some(ProcessUsage { pid: process.pid.unsigned_abs(), cpu_ms, stopped })
    }

    fn close(&self) -> Result<(), DeployError> {
        let kept = self.disks.copy_files().map_err(DeployError::Disk);
        self.supervisor.close()?;
        kept
    }

    fn abilities(&self) -> Abilities<'_> {
        Abilities {
            commands: self,
            variants: Some(self),
            inspection: Some(self),
            disks: Some(&self.disks),
            clocks: Some(&self.clocks),
            ..Abilities::NONE
        }
    }
}

impl NodeCommands for LocalLauncher {
    fn write_files(
        &self,
        lifecycle: &Lifecycle,
        spec: &NodeSpec,
        in_data: bool,
    ) -> Result<(), String> {
        files::write_all(lifecycle, spec, &self.disks.folder(spec.node, &spec.data), in_data)?;
        // A node that is prepared during the run must not lose these files in the next power loss.
        if in_data { self.disks.write_back_node(spec.node) } else { Ok(()) }
    }

    fn fault_commands(&self) -> Option<&FaultCommands> {
        Some(&self.commands)
    }
}

impl Variants for LocalLauncher {
    fn change_variant(
        &self,
        system: &dyn System,
        old: &NodeSpec,
        new: &NodeSpec,
    ) -> Result<(), LaunchError> {
        let Some(lifecycle) = system.lifecycle() else { return Ok(()) };
        let data = &self.disks.folder(new.node, &new.data);
        files::write_changed(lifecycle, old, new, data).map_err(LaunchError::Refused)
    }

    fn program(&self, process: NodeProcess) -> Option<String> {
        Some(std::fs::read_link(format!("/proc/{}/exe", process.pid)).ok()?.display().to_string())
    }
}

impl Inspection for LocalLauncher {
    fn processes(&self, node: NodeId) -> Vec<i32> {
        self.clocks.processes_of(node)
    }

    fn owner_pid(&self) -> Option<u32> {
        self.supervisor.pid()
    }

    fn audit(
        &self,
        running: &dyn Fn() -> BTreeMap<NodeId, i32>,
        namespaces: Option<&Namespaces>,
    ) -> Result<usize, DeployError> {
        audit(running, namespaces, self.supervisor.pid().and_then(|pid| i32::try_from(pid).ok()))
    }
}

/// Returns the paths by which the supervisor opens a node's namespaces. The paths are links below
/// `/proc` to descriptors that this process holds open.
fn namespace_paths(handle: &NamespaceHandle) -> NamespacePaths {
    let (user, net) = handle.descriptors();
    let link = |fd: BorrowedFd<'_>| {
        PathBuf::from(format!("/proc/{}/fd/{}", std::process::id(), fd.as_raw_fd()))
    };
    NamespacePaths { user: user.map(link), net: link(net) }
}
