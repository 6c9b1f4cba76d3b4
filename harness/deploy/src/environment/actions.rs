//! Kills, restarts, pauses and resumes nodes, and returns evidence of the effect: the
//! state of the process afterwards, and not just that a signal was sent.

use crate::launcher::{LaunchError, NodeDisks, NodeSignal};
use crate::node_process::sighting;
use crate::process_log::Intent;
use crate::{DeployError, Deployment, Inner, KILL_LIMIT, NodeProcess};
use faults::clock::Skew;
use faults::disk::{DiskCommand, DiskReply, FlippedBit, Sightings, TruncatedFile, WatchCommand};
use faults::{CpuShare, ObservedProcess, ProcessState, ProcessUsage};
use history::NodeId;
use std::time::{Duration, Instant};

/// How often to check whether a killed node's ports are closed.
const PORTS_PAUSE: Duration = Duration::from_millis(5);
/// How long to wait for a process to stop or resume after the signal.
const STATE_LIMIT: Duration = Duration::from_secs(2);

impl Deployment {
    /// Kills the node with SIGKILL, and returns once its process has been reaped. The page cache
    /// survives, so this does not test whether the node synced its data.
    ///
    /// # Errors
    /// The node is not running, or has not ended in time.
    pub fn kill(&self, node: NodeId) -> Result<ObservedProcess, DeployError> {
        let pid = self
            .inner
            .process_log
            .lock()
            .record_intent(node, Intent::Kill)
            .ok_or(DeployError::NotRunning(node))?;
        if let Err(error) = self.inner.signal(node, NodeSignal::Kill) {
            // After a timeout the signal may still be sent, so keep the intent.
            if matches!(error, LaunchError::Refused(_)) {
                self.inner.process_log.lock().forget_intent(node, Intent::Kill);
            }
            return Err(error.into());
        }
        self.launcher().await_exit(NodeProcess { node, pid }, KILL_LIMIT)?;
        self.inner.await_closed_ports(node)?;
        Ok(sighting(node, pid, ProcessState::Gone))
    }

    /// Starts a dead node with its existing data, and returns once it is ready. Does nothing if the
    /// node is running.
    ///
    /// # Errors
    /// The node did not become ready in time. The error has the end of its log.
    pub fn restart(&self, node: NodeId) -> Result<ObservedProcess, DeployError> {
        let process = self.inner.restart(node)?;
        Ok(sighting(node, process.pid, self.launcher().state(process)))
    }

    /// Stops the node with SIGSTOP, and returns once all its threads are seen to be stopped.
    ///
    /// # Errors
    /// The node is not running, or did not stop in time.
    pub fn pause(&self, node: NodeId) -> Result<ObservedProcess, DeployError> {
        self.inner.signal_and_confirm(node, NodeSignal::Stop)
    }

    /// Resumes the node with SIGCONT, and returns once none of its threads is stopped.
    ///
    /// # Errors
    /// The node is not running, or did not resume in time.
    pub fn resume(&self, node: NodeId) -> Result<ObservedProcess, DeployError> {
        self.inner.signal_and_confirm(node, NodeSignal::Continue).or_else(|error| {
            // A process that has exited by itself has run.
            let pid = self.inner.pid_before_restart(node).ok_or(error)?;
            Ok(sighting(node, pid, ProcessState::Running))
        })
    }

    /// Sends a command to a node's disk. After a command that makes a sync fail, the node is
    /// allowed to exit.
    ///
    /// # Errors
    /// The node has no simulated disk, or the disk does not answer in time.
    pub(crate) fn request_disk(
        &self,
        node: NodeId,
        order: DiskCommand,
    ) -> Result<DiskReply, DeployError> {
        if matches!(
            order,
            DiskCommand::FailSync | DiskCommand::FailEverySync | DiskCommand::FailNewFileSync
        ) {
            self.inner.process_log.lock().record_intent(node, Intent::PermitExit);
        }
        let reply = self.inner.disks()?.request(node, order).map_err(DeployError::Disk)?;
        self.follow_power_loss(node, order);
        Ok(reply)
    }

    pub(crate) fn watch_disk(
        &self,
        node: NodeId,
        command: WatchCommand,
    ) -> Result<Sightings, DeployError> {
        self.inner.disks()?.watch(node, command).map_err(DeployError::Disk)
    }

    /// Flips one bit in a file of a dead node. The node may then refuse to start.
    ///
    /// # Errors
    /// The files cannot be read or written.
    pub fn flip(&self, node: NodeId, seed: u64) -> Result<Option<FlippedBit>, DeployError> {
        self.damage(node, |disks| disks.flip(node, seed))
    }

    /// Cuts the end off a file of a dead node. The node may then refuse to start.
    pub(crate) fn truncate(
        &self,
        node: NodeId,
        seed: u64,
    ) -> Result<Option<TruncatedFile>, DeployError> {
        self.damage(node, |disks| disks.truncate(node, seed))
    }

    /// Lets `act` damage a node's files. Unless it has found nothing to damage, the node counts as damaged, also
    /// after an error.
    fn damage<T>(
        &self,
        node: NodeId,
        act: impl FnOnce(&dyn NodeDisks) -> std::io::Result<Option<T>>,
    ) -> Result<Option<T>, DeployError> {
        let done = act(self.inner.disks()?);
        if !matches!(done, Ok(None)) {
            let mut log = self.inner.process_log.lock();
            log.set_damaged(node, true);
            if self.is_damage_lasting() {
                // Many servers refuse damaged files by an abort.
                log.permit_aborts();
            }
        }
        done.map_err(|error| DeployError::Disk(error.to_string()))
    }

    fn is_damage_lasting(&self) -> bool {
        self.tested_system().profile().faults.survives_damage_anywhere
    }

    /// Undoes the last damage to the files of a dead node. Returns `false` if nothing had to be restored.
    ///
    /// # Errors
    /// The files cannot be read or written.
    pub fn flip_back(&self, node: NodeId) -> Result<bool, DeployError> {
        let turned = self.inner.disks()?.flip_back(node);
        let turned = turned.map_err(|error| DeployError::Disk(error.to_string()))?;
        if !self.is_damage_lasting() {
            self.inner.process_log.lock().set_damaged(node, false);
        }
        Ok(turned)
    }

    /// Returns the nodes whose files may be damaged.
    pub(crate) fn damaged_nodes(&self) -> Vec<NodeId> {
        self.inner.process_log.lock().damaged()
    }

    /// Returns the nodes that have no process, are still starting, or have left and not yet joined again.
    pub(crate) fn dead_nodes(&self) -> Vec<NodeId> {
        let nodes = self.nodes();
        let log = self.inner.process_log.lock();
        nodes
            .into_iter()
            .filter(|node| log.addresses(*node).is_none() || log.may_exit(*node))
            .collect()
    }

    /// Makes everything durable that the nodes have written to simulated disks.
    pub fn write_back_disks(&self) -> Result<(), DeployError> {
        self.launcher()
            .abilities()
            .disks
            .map_or(Ok(()), NodeDisks::write_back)
            .map_err(DeployError::Disk)?;
        self.inner.outside.lock().work_start = Some(self.inner.settings.clock.elapsed());
        Ok(())
    }

    /// Like [`write_back_disks`](Self::write_back_disks), but leaves out what only the servers themselves have written.
    pub fn write_back_set_up(&self) -> Result<(), DeployError> {
        let has_mounts = self.launcher().abilities().disks.is_some_and(NodeDisks::are_mounted);
        if !has_mounts || self.tested_system().profile().nodes.containers.is_some() {
            return self.write_back_disks();
        }
        for node in self.nodes() {
            // The disk makes durable what scripts and tools have changed so far.
            self.watch_disk(node, WatchCommand::EndSetUp)?;
        }
        self.inner.outside.lock().work_start = Some(self.inner.settings.clock.elapsed());
        Ok(())
    }

    /// Heals all faults of every disk.
    pub(crate) fn release_disks(&self) {
        if let Some(disks) = self.launcher().abilities().disks {
            disks.release();
        }
    }

    /// Throttles the node's CPU by alternately stopping and resuming it. `None` removes the limit,
    /// and waits until none of the node's threads is stopped.
    ///
    /// # Errors
    /// The node is not running, or did not resume in time.
    pub fn ration(&self, node: NodeId, share: Option<CpuShare>) -> Result<(), DeployError> {
        match share {
            Some(share) => Ok(self.launcher().throttle(node, share)?),
            // SIGCONT also removes the CPU limit.
            None => self.resume(node).map(drop),
        }
    }

    /// Returns the CPU time that the node's process has used, and whether the process is stopped.
    ///
    /// # Errors
    /// The node is not running.
    pub(crate) fn processor_use(&self, node: NodeId) -> Result<ProcessUsage, DeployError> {
        let pid = self.inner.process_log.lock().pid(node);
        let usage = pid.and_then(|pid| self.launcher().usage(NodeProcess { node, pid }));
        usage.ok_or(DeployError::NotRunning(node))
    }

    /// Sends SIGCONT to these nodes, whatever their state, and resets all nodes to the machine's
    /// clocks. Does not check the effect.
    pub fn release(&self, paused: &[NodeId]) {
        for node in paused {
            if self.inner.signal(*node, NodeSignal::Continue).is_ok() {
                self.inner.process_log.lock().paused(*node, false);
            }
        }
        let Some(clocks) = self.launcher().abilities().clocks else { return };
        for node in self.nodes() {
            // Errors are ignored: there is nobody to report them to, and the nodes end soon.
            let _ = clocks.set(node, Skew::default());
        }
    }
}

impl Inner {
    pub(crate) fn disks(&self) -> Result<&dyn NodeDisks, DeployError> {
        let missing = || DeployError::Disk("the launcher cannot reach the nodes' data".to_owned());
        self.launcher.abilities().disks.ok_or_else(missing)
    }

    /// Waits until the ports of a killed node with fixed addresses are closed. An open port shows
    /// that a process was not recognised as the node's, and has survived the kill. Nodes without fixed
    /// addresses get new ports with each start, so there is nothing to wait for.
    pub(crate) fn await_closed_ports(&self, node: NodeId) -> Result<(), DeployError> {
        let Some(fixed) = self.traffic.fixed_addresses(node) else { return Ok(()) };
        let ports = [fixed.own.peer, fixed.own.client];
        let deadline = Instant::now() + KILL_LIMIT;
        while ports.iter().any(|at| self.traffic.is_listening(node, *at)) {
            if Instant::now() >= deadline {
                let seen = "a process still accepts connections at its address, and must have left its process group";
                let signal = "SIGKILL";
                let wanted = "gone";
                let seen = seen.to_owned();
                return Err(DeployError::NotSeen { node, signal, wanted, seen });
            }
            std::thread::sleep(PORTS_PAUSE);
        }
        Ok(())
    }

    /// Sends SIGSTOP or SIGCONT, and waits until the process is seen in the new state.
    fn signal_and_confirm(
        &self,
        node: NodeId,
        signal: NodeSignal,
    ) -> Result<ObservedProcess, DeployError> {
        let pause = signal == NodeSignal::Stop;
        let pid = self.signal(node, signal)?;
        self.process_log.lock().paused(node, pause);
        let (signal, wanted, state) = if pause {
            ("SIGSTOP", "stopped", ProcessState::Stopped)
        } else {
            ("SIGCONT", "running", ProcessState::Running)
        };
        match self.launcher.await_paused(NodeProcess { node, pid }, pause, STATE_LIMIT) {
            Ok(()) => Ok(sighting(node, pid, state)),
            Err(seen) => Err(DeployError::NotSeen { node, signal, wanted, seen }),
        }
    }
}
