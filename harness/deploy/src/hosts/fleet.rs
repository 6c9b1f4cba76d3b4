//! All hosts of one run: which node is where, what comes back from them, and their end.

use super::archive::Spool;
use super::connection::{CALL_LIMIT, Call, Connection, Listener, TRANSFER_LIMIT};
use super::protocol::{FromAgent, NodeRequest, OutputFile, Request};
use crate::launcher::{ExitHook, ExitStatus, FileKind, LaunchError, ProcessExit, assertion_file};
use crate::{Clock, DeploySettings, HostRecord, NodeProcess};
use history::{Nanos, NodeId};
use mechanisms::packets::MAIN_PART;
use parking_lot::{Condvar, Mutex};
use recording::logs::StampedLog;
use recording::ring::{self, machine_time};
use records::RunFolder;
use records::plan::placement;
use records::values::exit::Failure;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Write};
use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::sync::watch;

/// How long the hosts may take to remove the run.
const LEAVE_LIMIT: Duration = Duration::from_secs(30);
/// How long to wait for that if a host has been lost. The others may be out of reach as well, and clean up by themselves.
const LEAVE_LIMIT_AFTER_LOSS: Duration = Duration::from_secs(2);

/// The hosts of one run. Dropping it ends their agents.
pub(super) struct Fleet {
    pub(super) hosts: Vec<Host>,
    folder: RunFolder,
    files: BTreeMap<NodeId, NodeFiles>,
    /// What this machine's steady clock read at the start of the run.
    origin: u64,
    pub(super) on_exit: OnceLock<ExitHook>,
    exits: Mutex<BTreeMap<NodeProcess, ExitStatus>>,
    /// Notified after an exit or a loss.
    changed: Condvar,
    pub(super) loss: watch::Sender<Option<Failure>>,
    /// What has been fetched. The lock keeps two archives out of one spool.
    fetched: Mutex<Vec<FileKind>>,
}

/// One host. Its part of the packet network has the number after its index.
pub(super) struct Host {
    pub(super) connection: Arc<Connection>,
    nodes: Vec<NodeId>,
    spool: Spool,
    /// How many datagrams its agent has dropped, as far as is known.
    pub(super) dropped: AtomicU64,
}

/// Where the output of a node goes.
struct NodeFiles {
    log: Mutex<StampedLog>,
    assertions: PathBuf,
}

impl Host {
    pub(super) fn record(&self) -> HostRecord {
        let clock = self.connection.clock.lock();
        let (steady_clock_ahead_ns, clock_error_ns) = clock.offset();
        HostRecord {
            name: self.connection.host.clone(),
            nodes: self.nodes.clone(),
            steady_clock_ahead_ns,
            wall_clock_ahead_ns: clock.wall_ahead,
            clock_error_ns,
            dropped_datagrams: self.dropped.load(Ordering::Relaxed),
        }
    }
}

impl Fleet {
    /// Places the nodes on the connected hosts, creates their logs in the run folder, and begins to listen to the
    /// agents.
    pub(super) fn new(
        connections: Vec<Arc<Connection>>,
        settings: &DeploySettings,
        clock: &Clock,
    ) -> Result<Arc<Self>, Failure> {
        let folder =
            settings.folder.clone().ok_or_else(|| Failure::usage("hosts need a run folder"))?;
        let unwritable =
            |error| Failure::environment(format!("the run folder cannot be written: {error}"));

        let host_count = connections.len();
        let nodes = settings.nodes.len() as u16;
        let mut hosts = Vec::new();
        for (index, connection) in connections.into_iter().enumerate() {
            let spool = Spool::create(&folder.transfer()).map_err(unwritable)?;
            let nodes = placement(index, host_count, nodes);
            let dropped = AtomicU64::new(0);
            hosts.push(Host { connection, nodes, spool, dropped });
        }

        let mut files = BTreeMap::new();
        for (node, paths) in &settings.nodes {
            let log = Mutex::new(StampedLog::create(&folder, *node).map_err(unwritable)?);
            files.insert(
                *node,
                NodeFiles { log, assertions: assertion_file(&*settings.system, &paths.data) },
            );
        }

        let fleet = Arc::new(Self {
            hosts,
            folder,
            files,
            // The time of this machine at which the run's clock read zero.
            origin: machine_time().saturating_sub(clock().0),
            on_exit: OnceLock::new(),
            exits: Mutex::default(),
            changed: Condvar::new(),
            loss: watch::Sender::new(None),
            fetched: Mutex::default(),
        });

        for (index, host) in fleet.hosts.iter().enumerate() {
            let inbox = Inbox { fleet: Arc::downgrade(&fleet), index };
            let listener = host.connection.listener.get_or_init(|| Box::new(inbox));
            // The connection may have ended before it had a listener.
            if host.connection.ended().is_some() {
                listener.lost();
            }
        }

        Ok(fleet)
    }

    /// Returns the part of the packet network that each node is in.
    pub(super) fn parts(&self) -> BTreeMap<NodeId, u16> {
        let hosts = (MAIN_PART + 1..).zip(&self.hosts);
        hosts.flat_map(|(part, host)| host.nodes.iter().map(move |node| (*node, part))).collect()
    }

    /// Returns the addresses at which each agent may be reached, given those on which they listen.
    pub(super) fn addresses(&self, ports: &[SocketAddr]) -> Vec<Vec<SocketAddr>> {
        let addresses_of = |(host, own): (&Host, &SocketAddr)| {
            // The address in the configuration of `ssh` comes first. It differs behind a NAT.
            let other = host.connection.address.filter(|address| *address != own.ip());
            other
                .map(|address| SocketAddr::new(address, own.port()))
                .into_iter()
                .chain([*own])
                .collect()
        };
        self.hosts.iter().zip(ports).map(addresses_of).collect()
    }

    pub(super) fn host_of(&self, node: NodeId) -> Option<&str> {
        Some(&self.hosts.iter().find(|host| host.nodes.contains(&node))?.connection.host)
    }

    /// Sends a request to the host of a node.
    pub(super) fn begin(
        &self,
        node: NodeId,
        request: NodeRequest,
    ) -> Result<Call<'_>, LaunchError> {
        let host = self.hosts.iter().find(|host| host.nodes.contains(&node));
        let host = host.ok_or_else(|| LaunchError::Refused(format!("there is no {node}")))?;
        Ok(host.connection.begin(Request::Node(node, Box::new(request))))
    }

    /// Sends a request to the host of a node, and waits for its result.
    pub(super) fn ask<T: DeserializeOwned>(
        &self,
        node: NodeId,
        request: NodeRequest,
    ) -> Result<T, LaunchError> {
        self.begin(node, request)?.wait(CALL_LIMIT)
    }

    /// Sends each host the request for its part, and then waits for all results. A refusal names its host.
    pub(super) fn ask_all<T: DeserializeOwned>(
        &self,
        request: impl Fn(u16) -> Request,
    ) -> Result<Vec<T>, LaunchError> {
        self.ask_all_within(CALL_LIMIT, request)
    }

    /// Sends a request to all hosts at once, and returns their replies in order. `request` gets the
    /// number of the host's part of the network; this machine has `MAIN_PART`.
    pub(super) fn ask_all_within<T: DeserializeOwned>(
        &self,
        limit: Duration,
        request: impl Fn(u16) -> Request,
    ) -> Result<Vec<T>, LaunchError> {
        let hosts = (MAIN_PART + 1..).zip(&self.hosts);
        let calls =
            Vec::from_iter(hosts.map(|(part, host)| (host, host.connection.begin(request(part)))));
        let wait = |(host, call): (&Host, Call<'_>)| match call.wait(limit) {
            Err(LaunchError::Refused(why)) => {
                Err(LaunchError::Refused(format!("on the host {}: {why}", host.connection.host)))
            }
            other => other,
        };
        // Every call is awaited even after an error, so that no host is still at work when this returns.
        Vec::from_iter(calls.into_iter().map(wait)).into_iter().collect()
    }

    pub(super) fn await_exit(
        &self,
        process: NodeProcess,
        limit: Duration,
    ) -> Result<ExitStatus, LaunchError> {
        let is_waiting =
            |exits: &mut BTreeMap<_, _>| !exits.contains_key(&process) && self.loss().is_none();
        let mut exits = self.exits.lock();
        self.changed.wait_while_for(&mut exits, is_waiting, limit);
        let status = exits.get(&process).copied();
        status.ok_or_else(|| match self.loss() {
            Some(loss) => LaunchError::Gone(loss.message),
            None => LaunchError::Timeout { what: "no exit".to_owned(), limit },
        })
    }

    /// Returns the failure of the run, if a host has been lost.
    pub(super) fn loss(&self) -> Option<Failure> {
        self.loss.borrow().clone()
    }

    /// Ends the run with this failure, unless there is an earlier one. All agents then remove their nodes.
    pub(super) fn lose(&self, failure: Failure) {
        let failure = failure
            .hint("a run that loses a host is not judged; start it again when all hosts answer");
        let is_first_loss = self.loss.send_if_modified(|loss| {
            let was_unset = loss.is_none();
            loss.get_or_insert(failure);
            was_unset
        });
        if is_first_loss {
            // Taking the lock keeps `await_exit` from missing the notification between its check and its wait.
            drop(self.exits.lock());
            self.changed.notify_all();
            self.hosts.iter().for_each(|host| host.connection.close());
        }
    }

    /// Ends all nodes, and waits for the rest of their logs.
    pub(super) fn close(&self) -> Result<(), LaunchError> {
        let closed = self.ask_all_within::<()>(TRANSFER_LIMIT, |_| Request::Close);
        self.files.values().for_each(|files| files.log.lock().finish());
        closed.map(drop)
    }

    /// Fetches these files of all nodes, unless that has been tried before or a host is lost.
    ///
    /// # Errors
    /// The files of a node cannot be read or written. Those of the other nodes are fetched anyway.
    pub(super) fn fetch(&self, kind: FileKind) -> Result<(), String> {
        let mut fetched = self.fetched.lock();
        if self.loss().is_some() || fetched.contains(&kind) {
            return Ok(());
        }
        fetched.push(kind);
        let nodes =
            self.hosts.iter().flat_map(|host| host.nodes.iter().map(move |node| (host, *node)));
        let fetch = |(host, node)| {
            self.fetch_one(host, node, kind).map_err(|error| format!("{node}: {error}"))
        };
        Vec::from_iter(nodes.map(fetch)).into_iter().collect()
    }

    fn fetch_one(&self, host: &Host, node: NodeId, kind: FileKind) -> Result<(), Box<dyn Error>> {
        let sent = self.begin(node, NodeRequest::SendFiles(kind))?.wait::<()>(TRANSFER_LIMIT);
        // Unpack even after an error, so that the next archive finds an empty spool.
        let unpacked = host.spool.unpack(&self.folder.node(node));
        sent?;
        unpacked?;
        if kind == FileKind::Data {
            let convert = |time| host.connection.clock.lock().convert(time);
            ring::convert_times(&self.folder.node_ring(node), convert)?;
        }
        Ok(())
    }

    /// Ends the agents, and waits until they have removed the run from their hosts.
    pub(super) fn leave(&self) {
        let limit = if self.loss().is_some() { LEAVE_LIMIT_AFTER_LOSS } else { LEAVE_LIMIT };
        let deadline = std::time::Instant::now() + limit;
        self.hosts.iter().for_each(|host| host.connection.close());
        for host in &self.hosts {
            host.connection.ssh.end(deadline.saturating_duration_since(std::time::Instant::now()));
        }
    }

    fn write(&self, node: NodeId, file: OutputFile, time: u64, bytes: &[u8]) -> io::Result<()> {
        let files = self.files.get(&node).ok_or(io::ErrorKind::NotFound)?;
        if file == OutputFile::Log {
            return files.log.lock().append(Nanos(time.saturating_sub(self.origin)), bytes);
        }
        files.assertions.parent().map_or(Ok(()), fs::create_dir_all)?;
        File::options().create(true).append(true).open(&files.assertions)?.write_all(bytes)
    }
}

impl Drop for Fleet {
    fn drop(&mut self) {
        self.leave();
    }
}

/// Takes what one host sends.
struct Inbox {
    fleet: Weak<Fleet>,
    index: usize,
}

impl Listener for Inbox {
    /// Handles a message of an agent: stores its output or archive `bytes`, or announces the exit of a node.
    fn take(&self, message: FromAgent, bytes: &[u8]) -> io::Result<()> {
        let Some(fleet) = self.fleet.upgrade() else { return Ok(()) };
        let host = &fleet.hosts[self.index];
        let stored = match message {
            FromAgent::Output { node, file, time } => {
                let time = host.connection.clock.lock().convert(time);
                fleet.write(node, file, time, bytes)
            }
            FromAgent::Archive => host.spool.append(bytes),
            FromAgent::Exited { node, pid, status } => {
                if let Some(hook) = fleet.on_exit.get() {
                    hook(ProcessExit { node, pid, status });
                }
                fleet.exits.lock().insert(NodeProcess { node, pid }, status);
                fleet.changed.notify_all();
                Ok(())
            }
            FromAgent::Reply(..) | FromAgent::Heartbeat(..) => Ok(()),
        };
        stored.map_err(|error| {
            io::Error::other(format!("its files cannot be written to the run folder: {error}"))
        })
    }

    fn lost(&self) {
        let Some(fleet) = self.fleet.upgrade() else { return };
        fleet.hosts[self.index].connection.loss().into_iter().for_each(|loss| fleet.lose(loss));
    }
}
