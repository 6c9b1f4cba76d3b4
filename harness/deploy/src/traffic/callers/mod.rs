//! Finds the node that opened a connection, for nodes that share this machine's network.
//!
//! The kernel reports the socket at the caller's end ([`sock_diag`]), and `/proc` shows which
//! processes hold it. A node's processes are those that the audit assigns to it: its process group
//! and all their descendants.
//!
//! | holders of the socket | answer |
//! |---|---|
//! | one or more processes of one node (forked processes hold it too) | that node |
//! | processes of two nodes | unknown |
//! | none: the socket was closed, or its process has ended | unknown, without further checks |
//! | no process of a node, in [`MAX_SEARCHES`] checks (a process that has just started may not be registered yet) | unknown |
//!
//! Invariants: no answer is a guess. Every request is answered after at most [`MAX_SEARCHES`]
//! checks and the pauses between them. At most [`MAX_PENDING`] requests wait; further ones are
//! answered as unknown. A single thread handles all requests, and checks the processes once for all
//! requests that are due. A caller that is hard to find therefore delays no other request.
//!
//! The process list is cached, and refreshed when no listed process holds the caller's socket. A
//! listed process counts only if its ID has not been reused. This module does not notice if another
//! node receives a copy of a socket after the last refresh, but the audit does.

mod sock_diag;

use crate::audit::snapshot;
use faults::BoxFuture;
use history::NodeId;
use mechanisms::proxy::{AcceptedConnection, AddressBlock, Callers};
use parking_lot::Mutex;
use records::CallerStats;
use sock_diag::SockDiag;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{SocketAddr, SocketAddrV4, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The maximum number of searches for the node that holds a socket.
const MAX_SEARCHES: u32 = 8;
/// The initial backoff between searches for a socket's holder. It doubles after each search.
const PAUSE: Duration = Duration::from_millis(2);
/// The maximum number of pending requests.
const MAX_PENDING: usize = 4096;
/// How many recent response times to keep.
const MAX_TIMES: usize = 65_536;

/// Returns the running nodes, each with the ID of its process group leader.
pub(crate) type Running = Box<dyn Fn() -> BTreeMap<NodeId, i32> + Send>;

/// Finds the nodes that open connections. See the [module](self).
pub(super) struct CallerFinder {
    requests: SyncSender<Request>,
    stats: Arc<Mutex<LookupStats>>,
}

/// A request to find the node that opened a connection, with the channel for the answer.
struct Request {
    call: AcceptedConnection,
    since: Instant,
    reply: oneshot::Sender<Option<NodeId>>,
}

/// Statistics about the answers so far.
#[derive(Default)]
struct LookupStats {
    found: CallerStats,
    /// Response times in microseconds. Once there are [`MAX_TIMES`], a new time replaces the
    /// oldest.
    times: Vec<u32>,
}

impl CallerFinder {
    /// Starts the lookup thread, which exits when this value is dropped.
    ///
    /// # Errors
    /// The kernel does not support `sock_diag`, or the thread cannot be started.
    pub(super) fn start(running: Running) -> io::Result<Self> {
        let sock_diag = SockDiag::open()?;
        let (requests, queue) = sync_channel(MAX_PENDING);
        let stats = Arc::<Mutex<LookupStats>>::default();
        let search = SocketSearch { sock_diag, running, known: Vec::new() };
        let theirs = Arc::clone(&stats);
        let answering = move || serve(search, &queue, &theirs);
        std::thread::Builder::new().name("callers".to_owned()).spawn(answering)?;
        Ok(Self { requests, stats })
    }

    /// Returns the statistics so far.
    pub(super) fn found(&self) -> CallerStats {
        let stats = self.stats.lock();
        let mut times = stats.times.clone();
        times.sort_unstable();
        let at = |percent: usize| times.get(times.len() * percent / 100).copied().unwrap_or(0);
        CallerStats { p50_us: at(50), p99_us: at(99), ..stats.found }
    }
}

impl Callers for CallerFinder {
    fn who(&self, call: AcceptedConnection) -> BoxFuture<'_, Option<NodeId>> {
        let (reply, answer) = oneshot::channel();
        let asked = self.requests.try_send(Request { call, since: Instant::now(), reply });
        Box::pin(async move {
            match asked {
                // The thread answers every request, because it ends only after `self` was dropped.
                Ok(()) => answer.await.ok().flatten(),
                Err(_) => None,
            }
        })
    }
}

/// A request that has not been answered yet.
struct PendingRequest {
    request: Request,
    due: Instant,
    searches: u32,
}

/// Answers requests on the finder's thread until the [`CallerFinder`] is dropped.
fn serve(mut search: SocketSearch, requests: &Receiver<Request>, stats: &Mutex<LookupStats>) {
    let mut open: Vec<PendingRequest> = Vec::new();
    loop {
        let next = match open.iter().map(|pending| pending.due).min() {
            None => requests.recv().map_err(|_| RecvTimeoutError::Disconnected),
            Some(due) => requests.recv_timeout(due.saturating_duration_since(Instant::now())),
        };
        match next {
            Ok(request) => {
                let more = requests.try_iter();
                let new = std::iter::once(request).chain(more);
                open.extend(new.map(|request| PendingRequest {
                    due: request.since,
                    request,
                    searches: 0,
                }));
            }
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return,
        }

        let now = Instant::now();
        let (due, later) = open.into_iter().partition(|pending| pending.due <= now);
        open = later;
        open.extend(search_due(&mut search, due, stats));
    }
}

/// Makes one check for all requests that are due. Returns those that need another check.
fn search_due(
    search: &mut SocketSearch,
    due: Vec<PendingRequest>,
    stats: &Mutex<LookupStats>,
) -> Vec<PendingRequest> {
    let connections: Vec<AcceptedConnection> =
        due.iter().map(|pending| pending.request.call).collect();
    let mut again = Vec::new();
    for (mut pending, result) in due.into_iter().zip(search.search(&connections)) {
        pending.searches += 1;
        match result {
            SearchResult::NotFound if pending.searches < MAX_SEARCHES => {
                let backoff_factor: u32 = 1 << (pending.searches - 1);
                pending.due = Instant::now() + PAUSE * backoff_factor;
                again.push(pending);
            }
            _ => reply(pending.request, result, stats),
        }
    }
    again
}

/// Answers a request, and adds its result and its response time to the statistics.
fn reply(request: Request, result: SearchResult, stats: &Mutex<LookupStats>) {
    let elapsed_us = u32::try_from(request.since.elapsed().as_micros()).unwrap_or(u32::MAX);
    let mut stats = stats.lock();
    let counts = &mut stats.found;
    let (counter, caller) = match result {
        SearchResult::Node(node) => (&mut counts.found, Some(node)),
        SearchResult::Gone => (&mut counts.gone, None),
        _ => (&mut counts.unknown, None),
    };
    *counter += 1;
    let answers = counts.found + counts.gone + counts.unknown;
    // `times` is a ring buffer of the latest response times.
    let slot = (answers - 1) as usize % MAX_TIMES;
    match stats.times.get_mut(slot) {
        Some(oldest) => *oldest = elapsed_us,
        None => stats.times.push(elapsed_us),
    }
    drop(stats);
    // The requester may have stopped waiting.
    let _ = request.reply.send(caller);
}

/// The result of one caller lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum SearchResult {
    Node(NodeId),
    SeveralNodes,
    NotFound,
    Gone,
    KernelError,
}

/// Asks the kernel for sockets, and searches the nodes' processes for their holders.
struct SocketSearch {
    sock_diag: SockDiag,
    running: Running,
    /// The cached list of the nodes' processes.
    known: Vec<snapshot::ListedProcess>,
}

impl SocketSearch {
    /// Looks up the caller of each connection. Lists the processes again if a socket has no known holder.
    fn search(&mut self, calls: &[AcceptedConnection]) -> Vec<SearchResult> {
        let mut lookups = Vec::new();
        let mut wanted = BTreeSet::new();
        for call in calls {
            let lookup = self.sock_diag.inode(call.from, call.to);
            if let Ok(Some(inode)) = lookup {
                wanted.insert(inode);
            }
            lookups.push(lookup);
        }

        let mut nodes_by_inode = holders(&self.known, &wanted);
        if wanted.iter().any(|inode| !nodes_by_inode.contains_key(inode)) {
            self.known = snapshot::processes(&(self.running)()).unwrap_or_default();
            nodes_by_inode = holders(&self.known, &wanted);
        }

        let holder_of = |inode: u64| {
            let Some(nodes) = nodes_by_inode.get(&inode) else { return SearchResult::NotFound };
            match nodes.first() {
                Some(node) if nodes.len() == 1 => SearchResult::Node(*node),
                _ => SearchResult::SeveralNodes,
            }
        };

        let results = lookups.into_iter().map(|lookup| match lookup {
            Ok(Some(inode)) => holder_of(inode),
            Ok(None) => SearchResult::Gone,
            Err(_) => SearchResult::KernelError,
        });
        results.collect()
    }
}

/// Finds the nodes that hold these sockets.
fn holders(
    known: &[snapshot::ListedProcess],
    wanted: &BTreeSet<u64>,
) -> BTreeMap<u64, BTreeSet<NodeId>> {
    let mut holders = BTreeMap::<u64, BTreeSet<NodeId>>::new();
    if wanted.is_empty() {
        return holders;
    }
    for process in known {
        // Skip processes to which access is denied.
        let held = process.sockets().unwrap_or_default();
        let held: Vec<u64> = held.into_iter().filter(|inode| wanted.contains(inode)).collect();
        if !held.is_empty() && process.is_still_running() {
            for inode in held {
                holders.entry(inode).or_default().insert(process.node_process.node);
            }
        }
    }
    holders
}

/// Checks that this machine can find the process that opened a connection, by looking up a
/// connection of the harness itself.
///
/// # Errors
/// Says what is not possible, as a sentence fragment.
pub fn check_caller_search() -> Result<(), String> {
    let cannot = |what: &str, error: io::Error| format!("{what} is not possible here ({error})");
    let address = AddressBlock::reserve().map(|block| block.known(NodeId(1)));
    let address = address.map_err(|e| cannot("reserving addresses of loopback", e))?;
    let call = || -> io::Result<(TcpStream, TcpListener, AcceptedConnection)> {
        let listener = TcpListener::bind((address.ok_or(io::ErrorKind::InvalidInput)?, 0))?;
        let caller = TcpStream::connect(listener.local_addr()?)?;
        let (SocketAddr::V4(from), SocketAddr::V4(to)) =
            (caller.local_addr()?, listener.local_addr()?)
        else {
            return Err(io::ErrorKind::InvalidInput.into());
        };
        Ok((caller, listener, AcceptedConnection { from, to }))
    };
    let (_caller, _listener, AcceptedConnection { from, to }) =
        call().map_err(|e| cannot("using another address of loopback", e))?;
    find_self(from, to)
}

/// Checks that the kernel and `/proc` agree that this process holds the connection.
fn find_self(from: SocketAddrV4, to: SocketAddrV4) -> Result<(), String> {
    let asked = SockDiag::open().and_then(|mut sock_diag| sock_diag.inode(from, to));
    let asked = asked.map_err(|error| {
        format!(
            "asking the kernel who owns a connection (sock_diag) is not possible here ({error})"
        )
    })?;
    let held =
        snapshot::sockets_of_this_process().map_err(|why| format!("/proc is hidden ({why})"))?;
    match asked {
        Some(inode) if held.contains(&inode) => Ok(()),
        _ => Err("the kernel does not report who owns a connection".to_owned()),
    }
}

#[cfg(test)]
mod tests;
