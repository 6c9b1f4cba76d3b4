//! Relays one connection between two nodes, as one HTTP/2 connection with each of them.
//!
//! The relay answers the dialling node only after the target has answered a ping. Over a held link, a new
//! connection therefore hangs as it would without a relay. If either connection ends, so does the other.
//! The bytes of any other protocol are only copied.

use super::call;
use super::pings::{Pings, SETTINGS, Socket, TYPE};
use super::relay_link::RelayLink;
use crate::packets::RELAY_TTL;
use bytes::Bytes;
use h2::client::SendRequest;
use h2::{Ping, client, server};
use nix::sys::socket::{setsockopt, sockopt};
use std::io;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::net::{TcpSocket, TcpStream};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep_until, timeout};

/// Time limit for the TCP connection to the target.
const CONNECT_LIMIT: Duration = Duration::from_secs(5);
/// How long the target may take to answer the first ping before the dialling node is disconnected.
const HANDSHAKE_LIMIT: Duration = Duration::from_secs(30);
/// How long pending replies may take after the target has closed its connection.
const DRAIN_LIMIT: Duration = Duration::from_secs(1);
/// How long to flush the last replies if the target has closed its connection with calls unanswered.
const FLUSH_TIME: Duration = Duration::from_millis(2);
const KEEP_ALIVE_SECONDS: u32 = 1;
/// The most that the kernel allows, so that a connection outlasts a partition.
const MAX_KEEP_ALIVES: u32 = 127;
/// The flow control window of a stream, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;
/// The maximum number of concurrent calls on a connection.
const MAX_CALLS: u32 = 4096;
/// The limit on cancelled calls per connection. It is above the HTTP/2 library's default, because callers cancel every
/// call whose reply the relay drops.
const MAX_RESETS: usize = 4096;
/// How every HTTP/2 connection without TLS begins.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
/// How a TLS connection begins: the type of a handshake record, and the major version.
const TLS_START: [u8; 2] = [22, 3];

/// The HTTP/2 connections with both nodes.
struct Connections {
    /// Opens calls at the target.
    sender: SendRequest<Bytes>,
    target: client::Connection<Socket, Bytes>,
    caller: server::Connection<Socket, Bytes>,
    _pings: JoinSet<()>,
}

pub(super) async fn dial(relay: &RelayLink) -> io::Result<TcpStream> {
    let Some(namespace) = &relay.namespace else { return TcpStream::connect(relay.upstream).await };
    let socket = std::net::TcpStream::from(namespace.stream_socket()?);
    socket.set_ttl(RELAY_TTL.into())?;
    // The caller's TCP keep-alives end at the relay, so the relay must notice a target that has lost power.
    setsockopt(&socket, sockopt::KeepAlive, &true)?;
    setsockopt(&socket, sockopt::TcpKeepIdle, &KEEP_ALIVE_SECONDS)?;
    setsockopt(&socket, sockopt::TcpKeepInterval, &KEEP_ALIVE_SECONDS)?;
    setsockopt(&socket, sockopt::TcpKeepCount, &MAX_KEEP_ALIVES)?;
    TcpSocket::from_std_stream(socket).connect(relay.upstream).await
}

/// Relays one connection until either side closes it.
pub(super) async fn relay_connection(
    relay: Arc<RelayLink>,
    mut caller: TcpStream,
) -> io::Result<()> {
    let mut target = timeout(CONNECT_LIMIT, dial(&relay)).await??;
    caller.set_nodelay(true)?;
    target.set_nodelay(true)?;
    if !is_http2(&relay, &caller, &target).await? {
        if tokio::io::copy_bidirectional(&mut caller, &mut target).await.is_err() {
            // Pass the reset on.
            caller.set_zero_linger()?;
            target.set_zero_linger()?;
        }
    } else if let Ok(Some(connections)) =
        timeout(HANDSHAKE_LIMIT, handshake(target, caller)).await?
    {
        relay.set_sender(connections.sender.clone());
        tokio::select! {
            () = relay.breaks.notified() => {}
            () = serve(&relay, connections) => {}
        }
    }
    Ok(())
}

/// Looks at the first bytes of a connection without taking them, and notes any protocol other than plain HTTP/2. The
/// wait ends with the connection.
async fn is_http2(relay: &RelayLink, caller: &TcpStream, target: &TcpStream) -> io::Result<bool> {
    let mut start = [0; PREFACE.len()];
    let mut greeting = [0; TYPE + 1];
    let bytes = tokio::select! {
        biased;
        bytes = caller.peek(&mut start) => bytes?,
        // An HTTP/2 server may send its settings first.
        bytes = target.peek(&mut greeting) => match greeting {
            [0, 0, _, SETTINGS] => caller.peek(&mut start).await?,
            _ => bytes?,
        },
    };
    if start.starts_with(&TLS_START) {
        relay.note_untouched("TLS");
    } else if !PREFACE.starts_with(&start[..bytes]) {
        relay.note_untouched("a protocol other than HTTP/2");
    } else if (1..PREFACE.len()).contains(&bytes)
        && let Some(watch) = relay.rules.watch.get()
    {
        watch.note_unread();
    }
    Ok(start == *PREFACE)
}

/// Performs the HTTP/2 handshake with the target and then, once the target has answered, with the dialling node.
/// Returns `None` if the target closes its connection first.
async fn handshake(target: TcpStream, caller: TcpStream) -> Result<Option<Connections>, h2::Error> {
    let (target_pings, target) = Pings::take_from(target, 0);
    let (caller_pings, caller) = Pings::take_from(caller, PREFACE.len() as u64);

    let (sender, mut target) = client::Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .enable_push(false)
        .max_concurrent_reset_streams(MAX_RESETS)
        .max_local_error_reset_streams(Some(MAX_RESETS))
        .handshake(target)
        .await?;

    // The answer to a ping shows that the target is reachable.
    let Some(mut to_target) = target.ping_pong() else { return Ok(None) };
    tokio::select! {
        ended = &mut target => return ended.map(|()| None),
        pong = to_target.ping(Ping::opaque()) => { pong?; }
    }

    let caller = server::Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(MAX_CALLS)
        .max_concurrent_reset_streams(MAX_RESETS)
        .max_pending_accept_reset_streams(MAX_RESETS)
        .max_local_error_reset_streams(Some(MAX_RESETS))
        .handshake(caller);
    let mut caller = std::pin::pin!(caller);
    let mut caller = tokio::select! {
        ended = &mut target => return ended.map(|()| None),
        caller = &mut caller => caller?,
    };

    let Some(to_caller) = caller.ping_pong() else { return Ok(None) };
    let exchange = Pings::exchange((caller_pings, to_caller), (target_pings, to_target));
    Ok(Some(Connections { sender, target, caller, _pings: JoinSet::from_iter([exchange]) }))
}

/// Forwards calls until the caller closes its connection, or until shortly after the target does.
async fn serve(relay: &Arc<RelayLink>, connections: Connections) {
    let Connections { sender, mut target, mut caller, _pings } = connections;
    let mut calls = JoinSet::new();
    let mut close_at = None;
    let mut is_going_away = false;
    // Calls that lost their target. They are kept, because dropping one would reset it, whereas the
    // caller should see its connection close.
    let mut unanswered = Vec::new();

    loop {
        // No further reply can come, so only wait for the last ones to be flushed.
        if calls.is_empty() && !unanswered.is_empty() {
            close_at = close_at.map(|close_at: Instant| close_at.min(Instant::now() + FLUSH_TIME));
        }
        tokio::select! {
            biased;
            ended = &mut target, if close_at.is_none() => {
                if ended.is_err() {
                    return;
                }
                caller.graceful_shutdown();
                close_at = Some(Instant::now() + DRAIN_LIMIT);
            }
            // Passes on a GOAWAY that the branch above has read.
            () = refuses_calls(sender.clone()), if !is_going_away => {
                caller.graceful_shutdown();
                is_going_away = true;
            }
            accepted = caller.accept() => {
                let Some(Ok((request, respond))) = accepted else { return };
                calls.spawn(call::forward_call(Arc::clone(relay), sender.clone(), request, respond));
            }
            Some(call) = calls.join_next() => unanswered.extend(call.ok().flatten()),
            () = sleep_until(close_at.unwrap_or_else(Instant::now)), if close_at.is_some() => return,
        }
    }
}

/// Completes once the target takes no new calls. Nothing wakes it, so poll it after the target's connection.
fn refuses_calls(mut sender: SendRequest<Bytes>) -> impl Future<Output = ()> {
    std::future::poll_fn(move |context| match sender.poll_ready(context) {
        Poll::Ready(Err(_)) => Poll::Ready(()),
        _ => Poll::Pending,
    })
}
