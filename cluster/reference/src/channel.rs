//! gRPC channels for streams and rare calls, which cannot hang for longer than one attempt.
//!
//! tonic's own request timeout does not include the wait for a connection, tonic reconnects without
//! a pause, and without keepalive a silent peer is never noticed. Therefore connecting has a
//! timeout, idle connections are pinged, and callers wrap every call in a timeout. After an error
//! or a timeout, callers create a new channel.

use std::net::SocketAddr;
use std::time::Duration;
use tonic::transport::{Channel, Endpoint};

/// The interval between pings, and the timeout for their answers.
const KEEPALIVE: Duration = Duration::from_millis(500);

/// Creates a channel that connects on its first call. Must be called within a Tokio runtime.
pub(super) fn lazy(address: SocketAddr, connect_limit: Duration) -> Channel {
    Endpoint::from_shared(format!("http://{address}"))
        .expect("a socket address is a valid authority")
        .connect_timeout(connect_limit)
        .http2_keep_alive_interval(KEEPALIVE)
        .keep_alive_timeout(KEEPALIVE)
        .keep_alive_while_idle(true)
        .connect_lazy()
}
