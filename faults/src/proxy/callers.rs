//! Identifies the callers of a port that several nodes share, before any bytes are passed on.
//!
//! The proxy knows the two addresses of an accepted connection, but not which process dialled it. The code that starts
//! the nodes knows their processes, and answers through [`Callers`]. The proxy never guesses: if the caller cannot be
//! identified, the connection is reset and counted. While the proxy waits for the answer, it does not read from the
//! connection, but keeps accepting others.

use super::connection::Connection;
use super::counters::count;
use super::port::{CallerState, Port};
use super::proxy_socket::ProxySocket;
use super::{MAX_CONNECTIONS, active_plan::ActivePlan};
use crate::error::BoxFuture;
use crate::network::pace::AcceptPolicy;
use history::NodeId;
use std::net::{SocketAddr, SocketAddrV4};
use std::rc::Rc;
use std::sync::Arc;
use tokio::net::TcpStream;

/// The addresses of a connection that the proxy has accepted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcceptedConnection {
    /// The address of the caller.
    pub from: SocketAddrV4,
    /// The address on which the proxy accepted the connection.
    pub to: SocketAddrV4,
}

/// Identifies the callers of shared ports.
pub trait Callers: Send + Sync {
    /// Returns the node whose process owns the caller's end of the connection. Returns `None` if that end has no owner
    /// any more, or belongs to several nodes or to another program. Must complete in bounded time, and must not block
    /// the calling thread.
    fn who(&self, call: AcceptedConnection) -> BoxFuture<'_, Option<NodeId>>;
}

/// Identifies the caller of an accepted connection, and then handles it like any other connection of that link.
pub(super) async fn admit(
    port: Rc<Port>,
    callers: Arc<dyn Callers>,
    stream: TcpStream,
    active_plan: ActivePlan,
) {
    let shared = active_plan.shared();
    let ends = addresses(&stream);
    let accepted = if shared.connections() < MAX_CONNECTIONS { ends } else { None };
    let mut dialler = ProxySocket::new(stream);
    let registration = shared.register(super::port::next_connection(), None);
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
