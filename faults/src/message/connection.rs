//! Relays one connection between two nodes, as one HTTP/2 connection with each of them.
//!
//! The relay answers the dialling node only after the target has answered a ping. Over a held link, a new
//! connection therefore hangs as it would without a relay. If either connection ends, so does the other.

use super::call;
use super::relay_link::RelayLink;
use bytes::Bytes;
use h2::client::SendRequest;
use h2::{Ping, client, server};
use std::sync::Arc;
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
/// The flow control window of a stream, in bytes.
const STREAM_WINDOW: u32 = 1 << 20;
const CONNECTION_WINDOW: u32 = 4 << 20;
/// The maximum number of concurrent calls on a connection.
const MAX_CALLS: u32 = 128;
/// The limit on cancelled calls per connection. It is above the HTTP/2 library's default, because callers cancel every
/// call whose reply the relay drops.
const MAX_RESETS: usize = 4096;

type CallerConnection = server::Connection<TcpStream, Bytes>;
type TargetConnection = client::Connection<TcpStream, Bytes>;

async fn dial(relay: &RelayLink) -> std::io::Result<TcpStream> {
    let Some(namespace) = &relay.namespace else { return TcpStream::connect(relay.upstream).await };
    TcpSocket::from_std_stream(namespace.stream_socket()?.into()).connect(relay.upstream).await
}

/// Relays one connection until either side closes it.
/// `down` is the connection from the dialling node, and `up` is the connection to the target.
pub(super) async fn relay_connection(relay: Arc<RelayLink>, down: TcpStream) {
    let connecting = timeout(CONNECT_LIMIT, dial(&relay)).await;
    let Ok(Ok(up)) = connecting else { return };
    let no_delay = down.set_nodelay(true).and_then(|()| up.set_nodelay(true));
    let Ok(Ok(Some((sender, up, down)))) = timeout(HANDSHAKE_LIMIT, handshake(up, down)).await
    else {
        return;
    };
    if no_delay.is_ok() {
        relay.set_sender(sender.clone());
        serve(relay, sender, up, down).await;
    }
}

/// Performs the HTTP/2 handshake with the target and then, once the target has answered, with the dialling node.
///
/// Returns the handle that opens calls at the target, and both connections. Returns `None` if the
/// target closes its connection first.
async fn handshake(
    target: TcpStream,
    caller: TcpStream,
) -> Result<Option<(SendRequest<Bytes>, TargetConnection, CallerConnection)>, h2::Error> {
    let (sender, mut target) = client::Builder::new()
        .initial_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .enable_push(false)
        .max_concurrent_reset_streams(MAX_RESETS)
        .max_local_error_reset_streams(Some(MAX_RESETS))
        .handshake(target)
        .await?;
    let Some(mut pings) = target.ping_pong() else { return Ok(None) };
    tokio::select! {
        ended = &mut target => return ended.map(|()| None),
        pong = pings.ping(Ping::opaque()) => { pong?; }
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
    let caller = tokio::select! {
        ended = &mut target => return ended.map(|()| None),
        caller = &mut caller => caller?,
    };
    Ok(Some((sender, target, caller)))
}

/// Forwards calls until the caller closes its connection, or until shortly after the target does.
async fn serve(
    relay: Arc<RelayLink>,
    sender: SendRequest<Bytes>,
    mut target: TargetConnection,
    mut caller: CallerConnection,
) {
    let mut calls = JoinSet::new();
    let mut close_at = None;
    // Calls that lost their target. They are kept, because dropping one would reset it, whereas the
    // caller should see its connection close.
    let mut unanswered = Vec::new();
    loop {
        // No further reply can come, so only wait for the last ones to be flushed.
        if calls.is_empty() && !unanswered.is_empty() {
            close_at = close_at.map(|close_at: Instant| close_at.min(Instant::now() + FLUSH_TIME));
        }
        tokio::select! {
            ended = &mut target, if close_at.is_none() => {
                if ended.is_err() {
                    return;
                }
                caller.graceful_shutdown();
                close_at = Some(Instant::now() + DRAIN_LIMIT);
            }
            accepted = caller.accept() => {
                let Some(Ok((request, respond))) = accepted else { return };
                calls.spawn(call::forward_call(Arc::clone(&relay), sender.clone(), request, respond));
            }
            Some(call) = calls.join_next() => unanswered.extend(call.ok().flatten()),
            () = sleep_until(close_at.unwrap_or_else(Instant::now)), if close_at.is_some() => return,
        }
    }
}
