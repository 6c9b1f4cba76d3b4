//! `harness agent FOLDER`: runs the nodes of one run on this host, for a harness on its standard input and output.
//!
//! The agent handles each request on a thread of its own. `cache` keeps the copies of systems, `survey` checks what the
//! host allows, `nodes` runs the nodes, and `output` sends back what they write.
//!
//! The agent has no clean-up of its own: it exits as soon as its input ends or falls silent, exactly as if it had been
//! killed. Its supervisor then kills the nodes, the namespaces end with them, and the shell that has started the agent
//! removes `FOLDER` with `agent --ended`. The only port that it opens in the host's network is the UDP port for packets.

mod cache;
mod nodes;
mod output;
mod survey;

use super::connection::wall_time;
use super::protocol::{
    self, FromAgent, HARNESS_SILENCE_LIMIT, MARK, Pipe, Refusal, Request, ToAgent,
};
use crate::launcher::LaunchError;
use cache::Cache;
use nodes::Nodes;
use output::Outbox;
use parking_lot::Mutex;
use recording::ring::machine_time;
use recording::stall::{StallMonitor, WaitMeter};
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use serde::Serialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::{self, BufReader, Write};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::ops::RangeInclusive;
use std::os::fd::AsFd;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use systems::described::ClientKind;
use systems::{Selection, SharedSystem};

/// The UDP ports of agents. Each takes the first free one.
pub(super) const PORTS: RangeInclusive<u16> = 7700..=7799;
/// How many requests may be in progress at a time.
const MAX_CALLS: usize = 512;
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(1);

type Reply = Result<Value, Refusal>;

/// Creates the system that a selection names.
pub type LoadSystem = fn(&Selection, ClientKind) -> Result<SharedSystem, Failure>;

struct Agent {
    load: LoadSystem,
    folder: RunFolder,
    cache: Cache,
    outbox: Arc<Outbox>,
    /// The requests in progress, each with whether it has been cancelled.
    calls: Mutex<BTreeMap<u64, Arc<AtomicBool>>>,
    system: OnceLock<SharedSystem>,
    /// The UDP port, until the packet network takes it.
    socket: Mutex<Option<UdpSocket>>,
    nodes: OnceLock<Nodes>,
    is_closed: AtomicBool,
}

/// Serves the harness until it closes the connection. If the run `has_ended`, only removes its folder.
///
/// # Errors
/// The harness is gone while nodes may still run.
pub fn execute(folder: &Path, has_ended: bool, load: LoadSystem) -> Result<Exit, Failure> {
    let done = if has_ended { cache::remove_run(folder) } else { serve(folder, load) };
    done.map(|()| Exit::Valid)
        .map_err(|error| Failure::environment(format!("the agent has ended: {error}")))
}

/// Starts the heartbeat and handles messages until the input ends. That is an error only while nodes may run.
fn serve(folder: &Path, load: LoadSystem) -> io::Result<()> {
    let pipe = |end| Pipe { end, limit: HARNESS_SILENCE_LIMIT };
    let mut input = BufReader::new(pipe(io::stdin().as_fd().try_clone_to_owned()?));
    let mut output = pipe(io::stdout().as_fd().try_clone_to_owned()?);

    // Nodes without a folder of their own run in the working directory, which must not be the user's home.
    std::env::set_current_dir(folder)?;
    let cache = Cache::open(folder)?;
    let folder = RunFolder::at(folder);
    // If the capabilities cannot be gained, the survey says what the host lacks.
    let _ = mechanisms::disk::namespace::IdMaps::new().gain_capabilities();

    writeln!(output, "{MARK}ready")?;
    let outbox = Arc::new(Outbox::new(output));
    start_heartbeat(Arc::clone(&outbox))?;

    let agent = Agent {
        load,
        folder,
        cache,
        outbox,
        calls: Mutex::default(),
        system: OnceLock::default(),
        socket: Mutex::default(),
        nodes: OnceLock::default(),
        is_closed: AtomicBool::default(),
    };
    // The threads of the calls borrow the agent until the process ends.
    let agent: &'static Agent = Box::leak(Box::new(agent));

    loop {
        match protocol::receive(&mut input) {
            Ok((ToAgent::Call(id, request), _)) => agent.begin(id, request)?,
            Ok((ToAgent::Cancel(id), _)) => {
                if let Some(is_cancelled) = agent.calls.lock().get(&id) {
                    is_cancelled.store(true, Ordering::Relaxed);
                }
            }
            Ok((ToAgent::Archive, bytes)) => agent.cache.spool.append(&bytes)?,
            Err(_) if agent.nodes.get().is_none() || agent.is_closed.load(Ordering::Relaxed) => {
                return Ok(());
            }
            Err(error) => return Err(error),
        }
    }
}

/// Starts a thread that reports this host's stalls and lost time at intervals, until the harness is gone.
fn start_heartbeat(outbox: Arc<Outbox>) -> io::Result<()> {
    let mut monitor = StallMonitor::start()?;
    std::thread::Builder::new().name("heartbeat".to_owned()).spawn(move || {
        let mut meter = WaitMeter::start();
        let mut heartbeat = || {
            let stalls = monitor.sample();
            FromAgent::Heartbeat(stalls, meter.sample(&[], &stalls).lost)
        };
        while outbox.send(&heartbeat(), &[]).is_ok() {
            std::thread::sleep(HEARTBEAT_INTERVAL);
        }
    })?;
    Ok(())
}

impl Agent {
    /// Handles a request on a new thread, which also sends the reply.
    fn begin(&'static self, id: u64, request: Request) -> io::Result<()> {
        let mut calls = self.calls.lock();
        let is_cancelled = Arc::new(AtomicBool::new(false));
        if calls.len() == MAX_CALLS {
            return Err(io::Error::other(format!("{MAX_CALLS} requests have not ended")));
        }
        calls.insert(id, Arc::clone(&is_cancelled));
        let handle = move || {
            let reply = self.handle(request, &|| is_cancelled.load(Ordering::Relaxed));
            // If the harness is gone, the main thread notices that too.
            let _ = self.outbox.send(&FromAgent::Reply(id, reply), &[]);
            self.calls.lock().remove(&id);
        };
        std::thread::Builder::new().name("request".to_owned()).spawn(handle).map(drop)
    }

    /// Carries out a request of the harness. `Survey` and `Listen` must precede `Deploy`, which must precede the
    /// requests about nodes, their disks and their network.
    fn handle(&'static self, request: Request, is_cancelled: &dyn Fn() -> bool) -> Reply {
        let too_early = || Refusal::Broken("a request has come too early".to_owned());
        let nodes = || self.nodes.get().ok_or_else(too_early);

        match request {
            Request::Time => value((machine_time(), wall_time())),
            Request::Has(name) => value(self.cache.has(&name)),
            Request::Store(name) => reply(self.cache.store(&name)),
            Request::Survey(copy) => {
                let answer = match survey::survey(&copy, &self.cache, self.load) {
                    Ok((system, facts)) => {
                        self.system.get_or_init(|| system);
                        Ok(facts)
                    }
                    Err(failure) => Err((failure.message, failure.hints)),
                };
                value(answer)
            }
            Request::Listen => {
                let address = listen().and_then(|socket| {
                    let address = socket.local_addr();
                    *self.socket.lock() = Some(socket);
                    address
                });
                reply(address)
            }
            Request::Deploy(orders) => {
                let socket = self.socket.lock().take().ok_or_else(too_early)?;
                let system = self.system.get().ok_or_else(too_early)?;
                let nodes = Nodes::deploy(&**system, *orders, socket, &self.folder, &self.outbox);
                reply(nodes.map(|nodes| _ = self.nodes.set(nodes)))
            }
            Request::Network(request) => {
                value(nodes()?.network.serve(request).map_err(|error| Refusal::Broken(error.0))?)
            }
            Request::Node(node, request) => nodes()?.handle(node, *request, is_cancelled),
            Request::Audit => nodes()?.audit(),
            Request::WriteBackDisks => reply(nodes()?.disks().write_back()),
            Request::ReleaseDisks => {
                nodes()?.disks().release();
                value(())
            }
            Request::Close => {
                let closed = self.nodes.get().map_or(Ok(()), Nodes::close);
                self.is_closed.store(closed.is_ok(), Ordering::Relaxed);
                reply(closed)
            }
        }
    }
}

/// Opens the first free port, on the address at which `ssh` has reached this host.
fn listen() -> io::Result<UdpSocket> {
    let connection = std::env::var("SSH_CONNECTION").unwrap_or_default();
    // The variable holds the client's address and port, and then the server's.
    let address = connection.split(' ').nth(2).and_then(|address| address.parse::<IpAddr>().ok());
    let address = address.ok_or_else(|| {
        io::Error::other("`SSH_CONNECTION` does not say the address of this host")
    })?;
    let ports = Vec::from_iter(PORTS.map(|port| SocketAddr::new(address.to_canonical(), port)));
    UdpSocket::bind(&ports[..]).map_err(|error| {
        io::Error::other(format!("no UDP port in {PORTS:?} can be opened: {error}"))
    })
}

fn value(result: impl Serialize) -> Reply {
    serde_json::to_value(result).map_err(|error| Refusal::Refused(error.to_string()))
}

fn reply(result: Result<impl Serialize, impl ToString>) -> Reply {
    value(result.map_err(|error| Refusal::Refused(error.to_string()))?)
}

/// Like [`reply`], and keeps the kind of the error.
fn launched(result: Result<impl Serialize, LaunchError>) -> Reply {
    value(result.map_err(|error| match error {
        LaunchError::Refused(why) => Refusal::Refused(why),
        LaunchError::Timeout { what, limit } => Refusal::Late(what, limit),
        other => Refusal::Broken(other.to_string()),
    })?)
}
