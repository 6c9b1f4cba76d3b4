//! The ports of the proxy. A port identifies the caller and the target, and treats new connections as the plan says.
//!
//! A port keeps its number for the whole run, no matter how it treats new connections. It therefore has two sockets.
//! The first is only bound, and reserves the number. The second shares the number (`SO_REUSEPORT`) and listens; it can
//! be closed and opened again.
//!
//! - Serve: the port listens.
//! - Reset: the port listens, and resets each connection as soon as it is accepted.
//! - Refuse: the listening socket is closed, so the kernel answers `ECONNREFUSED`. The kernel does
//!   not count such attempts. To verify the refusal, the proxy therefore connects to the port itself
//!   when the refusal begins and just before it ends.
//! - Hang: the accept queue is limited to one entry, which the proxy fills with a connection of its own. The kernel
//!   leaves further attempts unanswered, and counts them.
//!
//! Before a port starts to refuse connections or to leave them unanswered, it accepts all
//! connections that are already established, so that none is lost.
//!
//! A port with several callers ([`Callers`]) always listens, because the caller can only be identified after the
//! connection is accepted. A connection that should get no answer then waits, and one that should be refused is reset.

use super::active_plan::ActivePlan;
use super::callers::{AcceptedConnection, Callers};
use super::connection::Connection;
use super::counters::{add, count};
use super::direction::{Caller, Direction};
use super::proxy_socket::ProxySocket;
use super::route::{Route, SocketNetwork};
use super::shared::{MAX_CONNECTIONS, Shared};
use faults::{AcceptPolicy, ClientConnection};
use history::NodeId;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::socket::{
    Backlog, Shutdown, SockFlag, SockaddrIn, accept4, bind, connect, getsockname, getsockopt,
    setsockopt, shutdown, sockopt,
};
use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::io;
use std::net::{SocketAddr, SocketAddrV4};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::task::{Context, Poll, Waker};
use std::time::{Duration, Instant};
use tokio::net::{TcpListener, TcpStream};

/// Time limit for a connection that the proxy makes to its own port. On loopback, `connect` completes at once, unless
/// the machine is so busy that the kernel defers the packets.
const CONNECT_LIMIT: Duration = Duration::from_millis(500);

/// An open port, which can be sent to the proxy's thread.
#[derive(Debug)]
pub(super) struct OpenPort {
    reservation: OwnedFd,
    listening: OwnedFd,
    network: SocketNetwork,
    pub(super) address: SocketAddrV4,
}

/// Opens a port in `network`. If the port number is 0, the system chooses one.
pub(super) fn open(network: SocketNetwork, at: SocketAddrV4) -> io::Result<OpenPort> {
    let reservation = bound_socket(&network, at)?;
    let address = SocketAddrV4::from(getsockname::<SockaddrIn>(reservation.as_raw_fd())?);
    let listening = bound_socket(&network, address)?;
    listen_with(&listening, Backlog::MAXCONN)?;
    Ok(OpenPort { reservation, listening, network, address })
}

fn bound_socket(network: &SocketNetwork, address: SocketAddrV4) -> io::Result<OwnedFd> {
    let socket = network.stream_socket()?;
    setsockopt(&socket, sockopt::ReusePort, &true)?;
    bind(socket.as_raw_fd(), &SockaddrIn::from(address))?;
    Ok(socket)
}

fn listen_with(socket: &impl AsFd, backlog: Backlog) -> io::Result<()> {
    Ok(nix::sys::socket::listen(socket, backlog)?)
}

/// Which callers may use a port.
pub(super) enum PortCallers {
    /// A single caller, and the route to its target.
    One(Caller, Route),
    /// Several callers with their routes. [`Callers`] identifies the caller of each connection.
    Many(Vec<(Caller, Route)>, Arc<dyn Callers>),
}

/// An open port with its callers, which can be sent to the proxy's thread.
pub(super) struct PortWithCallers {
    pub(super) open: OpenPort,
    pub(super) allowed_callers: PortCallers,
}

/// Returns an id for a new connection, unique among all proxies of the process.
fn next_connection() -> u64 {
    static NEXT: AtomicU64 = AtomicU64::new(1);
    NEXT.fetch_add(1, Relaxed)
}

/// One caller of a port, on the proxy's thread.
#[derive(Debug)]
struct CallerState {
    caller: Caller,
    route: Rc<Route>,
    /// How many connections from the caller were accepted. The count identifies each connection in random draws.
    accepted: Cell<u64>,
}

impl CallerState {
    fn new((caller, route): (Caller, Route)) -> Self {
        Self { caller, route: Rc::new(route), accepted: Cell::new(0) }
    }

    /// Returns a value that identifies the caller's next connection in random draws.
    fn next_connection_seed(&self, direction: Direction) -> u64 {
        u64::from(direction.link_number()) << 32 | self.accepted.replace(self.accepted.get() + 1)
    }
}

/// A port, on the proxy's thread.
pub(super) struct Port {
    /// The callers of the port. There is only one unless `callers` is set.
    caller_states: Vec<CallerState>,
    callers: Option<Arc<dyn Callers>>,
    /// The network of the port and of its callers.
    network: SocketNetwork,
    address: SocketAddrV4,
    _reservation: OwnedFd,
    state: RefCell<PortState>,
}

impl std::fmt::Debug for Port {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Port").field("address", &self.address).finish_non_exhaustive()
    }
}

#[derive(Debug)]
struct PortState {
    accept: AcceptPolicy,
    /// The listening socket; `None` while the port refuses connections.
    listener: Option<TcpListener>,
    /// The proxy's own connections that fill the accept queue.
    fillers: Vec<(SocketAddr, OwnedFd)>,
    /// The kernel's count of unanswered attempts when the link's counters were last updated.
    dropped: u32,
    waker: Option<Waker>,
}

impl Port {
    /// Registers an open port with the runtime of the proxy's thread.
    ///
    /// # Errors
    /// If the process has no descriptors left.
    pub(super) fn new(port: PortWithCallers) -> io::Result<Self> {
        let PortWithCallers {
            open: OpenPort { reservation: _reservation, listening, network, address },
            allowed_callers,
        } = port;
        let (allowed_callers, callers) = match allowed_callers {
            PortCallers::One(caller, route) => (vec![(caller, route)], None),
            PortCallers::Many(allowed_callers, callers) => (allowed_callers, Some(callers)),
        };
        let state = PortState {
            accept: AcceptPolicy::Serve,
            listener: Some(TcpListener::from_std(listening.into())?),
            fillers: Vec::new(),
            dropped: 0,
            waker: None,
        };
        let caller_states = allowed_callers.into_iter().map(CallerState::new).collect();
        let state = RefCell::new(state);
        Ok(Self { caller_states, callers, network, address, _reservation, state })
    }

    /// Returns the caller of the port, or `None` if several callers share the port. A shared port can neither leave
    /// connection attempts unanswered nor refuse them.
    pub(super) fn only_caller(&self) -> Option<Caller> {
        if self.callers.is_some() {
            return None;
        }
        self.caller_states.first().map(|caller_state| caller_state.caller)
    }

    /// Returns the caller state for `node`, or `None` if the node may not use the port.
    fn caller_state(&self, node: NodeId) -> Option<&CallerState> {
        self.caller_states.iter().find(|caller_state| caller_state.caller.dialler == Some(node))
    }

    /// Updates the counters of unanswered and refused attempts.
    pub(super) fn update_counters(&self, shared: &Shared) {
        let Some(caller) = self.only_caller() else { return };
        let counters = shared.counters(caller.direction());
        let mut state = self.state.borrow_mut();
        match (state.accept, &state.listener) {
            (AcceptPolicy::Hang, Some(listener)) => {
                let dropped = unanswered_attempts(listener).unwrap_or(state.dropped);
                add(&counters.unanswered, dropped.wrapping_sub(state.dropped) as usize);
                state.dropped = dropped;
            }
            (AcceptPolicy::Refuse, _) if self.is_refused() => count(&counters.verified_refusals),
            _ => {}
        }
    }

    /// Changes how new connections are treated. The change is in effect when this returns. Before the port hangs or
    /// refuses, it admits the connections that are already in its queue.
    pub(super) fn set(&self, accept: AcceptPolicy, active_plan: &ActivePlan) -> io::Result<()> {
        let before = self.state.borrow().accept;
        if before == accept {
            return Ok(());
        }

        self.listen_again(before)?;
        if matches!(accept, AcceptPolicy::Hang | AcceptPolicy::Refuse) {
            while let Some(stream) = self.accept_now() {
                self.admit(stream, active_plan);
            }
        }

        let mut state = self.state.borrow_mut();
        match accept {
            AcceptPolicy::Serve | AcceptPolicy::Reset => {}
            AcceptPolicy::Hang => self.fill_queue(&mut state)?,
            AcceptPolicy::Refuse => {
                if let Some(listener) = state.listener.take() {
                    // Closing is not enough: a child process holds a copy of the socket between fork and exec. The
                    // copy would keep listening, and later take a share of the connections to the next socket.
                    shutdown(listener.as_raw_fd(), Shutdown::Both)?;
                }
                if let Some(caller) = self.only_caller()
                    && self.is_refused()
                {
                    count(&active_plan.shared().counters(caller.direction()).verified_refusals);
                }
            }
        }

        state.accept = accept;
        if let Some(waker) = &state.waker {
            waker.wake_by_ref();
        }
        Ok(())
    }

    /// Listens normally again after a hang or a refusal.
    fn listen_again(&self, before: AcceptPolicy) -> io::Result<()> {
        let mut state = self.state.borrow_mut();
        match (before, &state.listener) {
            (AcceptPolicy::Hang, Some(listener)) => listen_with(listener, Backlog::MAXCONN)?,
            (AcceptPolicy::Refuse, None) => {
                let socket = bound_socket(&self.network, self.address)?;
                listen_with(&socket, Backlog::MAXCONN)?;
                state.listener = Some(TcpListener::from_std(socket.into())?);
                state.dropped = 0;
            }
            _ => {}
        }
        state.accept = AcceptPolicy::Serve;
        Ok(())
    }

    /// Fills the accept queue, so that the kernel leaves further connection attempts unanswered.
    fn fill_queue(&self, state: &mut PortState) -> io::Result<()> {
        let Some(listener) = &state.listener else { return Err(io::ErrorKind::NotFound.into()) };
        listen_with(listener, Backlog::new(0)?)?;
        let filler = self.network.stream_socket()?;
        // The connection is in the queue, or on its way there.
        match connect(filler.as_raw_fd(), &SockaddrIn::from(self.address)) {
            Ok(()) | Err(nix::Error::EINPROGRESS) => {}
            Err(error) => return Err(error.into()),
        }
        let begin = Instant::now();
        while !is_full(listener)? {
            if begin.elapsed() > CONNECT_LIMIT {
                return Err(io::Error::other("a port still takes connections"));
            }
            std::thread::sleep(Duration::from_micros(100));
        }
        state.dropped = unanswered_attempts(listener)?;
        let source = SocketAddrV4::from(getsockname::<SockaddrIn>(filler.as_raw_fd())?);
        state.fillers.push((source.into(), filler));
        Ok(())
    }

    /// Returns whether the port refuses connections at the moment.
    fn is_refused(&self) -> bool {
        let call = || -> io::Result<()> {
            let probe = self.network.stream_socket()?;
            match connect(probe.as_raw_fd(), &SockaddrIn::from(self.address)) {
                Err(nix::Error::EINPROGRESS) => {}
                other => return Ok(other?),
            }
            let limit = PollTimeout::try_from(CONNECT_LIMIT).unwrap_or(PollTimeout::ZERO);
            poll(&mut [PollFd::new(probe.as_fd(), PollFlags::POLLOUT)], limit)?;
            let error = getsockopt(&probe, sockopt::SocketError)?;
            if error == 0 { Ok(()) } else { Err(io::Error::from_raw_os_error(error)) }
        };
        call().is_err_and(|error| error.kind() == io::ErrorKind::ConnectionRefused)
    }

    /// Accepts a waiting connection, if there is one.
    fn accept_now(&self) -> Option<TcpStream> {
        loop {
            let state = self.state.borrow();
            let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
            let accepted = accept4(state.listener.as_ref()?, flags).ok()?;
            drop(state);
            let stream = TcpStream::from_std(accepted.into()).ok()?;
            if !self.is_filler(&stream) {
                return Some(stream);
            }
        }
    }

    /// Returns whether this is one of the proxy's own filler connections. If so, also removes it from `fillers`.
    /// A filler occupies the accept queue while the port hangs.
    fn is_filler(&self, stream: &TcpStream) -> bool {
        let fillers = &mut self.state.borrow_mut().fillers;
        let before = fillers.len();
        if before > 0
            && let Ok(source) = stream.peer_addr()
        {
            fillers.retain(|(filler, _)| *filler != source);
        }
        fillers.len() < before
    }

    /// Polls for a connection that is no filler. While the port hangs or refuses, the task waits for [`Self::set`].
    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<TcpStream>> {
        loop {
            let mut state = self.state.borrow_mut();
            state.waker = Some(context.waker().clone());
            if matches!(state.accept, AcceptPolicy::Hang | AcceptPolicy::Refuse) {
                return Poll::Pending;
            }
            let Some(listener) = &state.listener else { return Poll::Pending };
            let accepted = std::task::ready!(listener.poll_accept(context));
            drop(state);
            match accepted {
                Ok((stream, _)) if self.is_filler(&stream) => {}
                accepted => return Poll::Ready(accepted.map(|(stream, _)| stream)),
            }
        }
    }

    /// Handles a new connection from the only caller of the port.
    fn admit(&self, stream: TcpStream, active_plan: &ActivePlan) {
        let Some(caller_state) = self.caller_states.first() else { return };
        let id = next_connection();
        let directions = caller_state.caller.directions(id);
        let [forth, _] = directions;
        let shared = active_plan.shared();

        let accept = self.state.borrow().accept;
        if accept == AcceptPolicy::Reset || shared.connections() >= MAX_CONNECTIONS {
            let counters = shared.counters(forth);
            count(&counters.dialled);
            count(&counters.refused);
            ProxySocket::new(stream).reset();
            return;
        }

        let Caller { target: node, dialler } = caller_state.caller;
        let is_client = dialler.is_none();
        let client_address = if is_client { stream.peer_addr().ok() } else { None };
        let client = client_address.map(|source| ClientConnection {
            id,
            node,
            source,
            forwarded_bytes: [0; 2],
        });
        let registration = shared.register(id, client);

        let connection_seed = caller_state.next_connection_seed(forth);
        let connection = Connection::new(
            ProxySocket::new(stream),
            directions,
            connection_seed,
            active_plan,
            registration,
        );
        tokio::task::spawn_local(connection.run(node, Rc::clone(&caller_state.route)));
    }
}

/// Accepts connections until the proxy ends.
pub(super) async fn listen(port: Rc<Port>, active_plan: ActivePlan) {
    loop {
        match poll_fn(|context| port.poll_accept(context)).await {
            Ok(stream) => match &port.callers {
                None => port.admit(stream, &active_plan),
                Some(callers) => {
                    let port = Rc::clone(&port);
                    let callers = Arc::clone(callers);
                    tokio::task::spawn_local(identify_and_admit(
                        port,
                        callers,
                        stream,
                        active_plan.clone(),
                    ));
                }
            },
            // Out of file descriptors, or the caller is already gone. Both are transient.
            Err(_) => tokio::time::sleep(Duration::from_millis(20)).await,
        }
    }
}

/// Identifies the caller of an accepted connection, and then handles it like any other connection of that link.
/// Resets it if the caller is unknown, or if the proxy has too many connections.
async fn identify_and_admit(
    port: Rc<Port>,
    callers: Arc<dyn Callers>,
    stream: TcpStream,
    active_plan: ActivePlan,
) {
    let shared = active_plan.shared();
    let ends = addresses(&stream);
    let accepted = if shared.connections() < MAX_CONNECTIONS { ends } else { None };
    let mut dialler = ProxySocket::new(stream);
    let registration = shared.register(next_connection(), None);

    let who = match accepted {
        Some(accepted) => callers.who(accepted).await,
        None => None,
    };
    let Some(caller_state) = who.and_then(|node| port.caller_state(node)) else {
        shared.count_unknown();
        return dialler.reset();
    };

    let CallerState { caller, route, .. } = caller_state;
    let directions = caller.directions(registration.id);
    let [forth, _] = directions;
    let counters = shared.counters(forth);
    match active_plan.accept(*caller) {
        AcceptPolicy::Serve | AcceptPolicy::Hang => {
            let connection_seed = caller_state.next_connection_seed(forth);
            let connection =
                Connection::new(dialler, directions, connection_seed, &active_plan, registration)
                    .with_identified_caller(*caller);
            connection.run(caller.target, Rc::clone(route)).await;
        }
        accept @ (AcceptPolicy::Reset | AcceptPolicy::Refuse) => {
            count(&counters.dialled);
            count(&counters.refused);
            if accept == AcceptPolicy::Refuse {
                count(&counters.accepted_to_identify);
            }
            dialler.reset();
        }
    }
}

fn addresses(stream: &TcpStream) -> Option<AcceptedConnection> {
    match (stream.peer_addr().ok()?, stream.local_addr().ok()?) {
        (SocketAddr::V4(from), SocketAddr::V4(to)) => Some(AcceptedConnection { from, to }),
        _ => None,
    }
}

/// Returns whether the accept queue is full.
fn is_full(listener: &impl AsRawFd) -> io::Result<bool> {
    // For a listening socket, `tcpi_unacked` is the length of the accept queue and `tcpi_sacked` is its limit. They
    // follow eight one-byte fields and four 32-bit fields.
    let [.., queued, limit]: [u32; 8] =
        socket_option_words(listener, nix::libc::IPPROTO_TCP, nix::libc::TCP_INFO)?;
    Ok(queued > limit)
}

/// Returns how many connection attempts the kernel left unanswered because the accept queue was full.
fn unanswered_attempts(listener: &impl AsRawFd) -> io::Result<u32> {
    // The ninth word is `SK_MEMINFO_DROPS` (linux/sock_diag.h).
    let [.., drops]: [u32; 9] =
        socket_option_words(listener, nix::libc::SOL_SOCKET, nix::libc::SO_MEMINFO)?;
    Ok(drops)
}

/// Reads the first words of a socket option.
fn socket_option_words<const N: usize>(
    socket: &impl AsRawFd,
    level: nix::libc::c_int,
    option: nix::libc::c_int,
) -> io::Result<[u32; N]> {
    let mut words = [0_u32; N];
    let mut size = nix::libc::socklen_t::try_from(size_of_val(&words)).unwrap_or(0);
    // SAFETY: the kernel writes at most `size` bytes, which is the size of `words`, and all bit patterns are valid.
    let result = unsafe {
        nix::libc::getsockopt(
            socket.as_raw_fd(),
            level,
            option,
            words.as_mut_ptr().cast(),
            &raw mut size,
        )
    };
    nix::Error::result(result)?;
    Ok(words)
}
