//! Accepts HTTP/2 connections, and passes their calls to the routes of the port.
//!
//! This takes the place of tonic's server, which copies all services of the port for each call, and
//! wraps the call in layers that a node does not use.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use hyper::HeaderMap;
use hyper::body::Incoming;
use hyper::header::HeaderName;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::BoxFuture;
use tonic::codegen::http::{Request, Response};

use super::buffered::BufferedConnection;
use super::routes::Routes;
use super::slots::Slots;
use crate::log::warning;
use crate::node::NodeError;

/// The maximum number of concurrent requests on one connection.
const CONNECTION_STREAMS_MAX: u32 = 2048;
/// The number of requests that a client may cancel on one connection before it is disconnected. A
/// partitioned client cancels all its requests, and the cancellations arrive together when the
/// partition heals. The default of 20 would then close the connection.
const RESETS_MAX: usize = 1 << 16;
/// The HTTP/2 flow control window in bytes.
const FLOW_CONTROL_WINDOW: u32 = 8 << 20;
/// How long a connection may be idle before a keep-alive ping is sent.
const KEEP_ALIVE: Duration = Duration::from_secs(10);
/// The pause after a connection could not be accepted, as when the process has no descriptor left.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
/// The shortest time between two warnings that a port is full.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");

/// Serves a port with at most `share` connections. Never returns, but has the result type of the
/// node's other tasks.
pub(super) async fn serve(routes: Routes, listener: TcpListener, share: usize) -> NodeError {
    let routes = Arc::new(routes);
    let mut server = http2::Builder::new(TokioExecutor::new());
    server
        .timer(TokioTimer::new())
        .auto_date_header(false)
        .max_concurrent_streams(CONNECTION_STREAMS_MAX)
        .initial_stream_window_size(FLOW_CONTROL_WINDOW)
        .initial_connection_window_size(FLOW_CONTROL_WINDOW)
        .keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE)
        .max_pending_accept_reset_streams(RESETS_MAX)
        .max_local_error_reset_streams(RESETS_MAX);

    let mut slots = Slots::new(share);
    let mut next_warning = Instant::now();
    loop {
        let stream = accept(&listener).await;
        if slots.is_full() && next_warning <= Instant::now() {
            warn_of_full_port(&listener, share);
            next_warning = Instant::now() + WARNING_INTERVAL;
        }
        let Some(slot) = slots.take().await else { continue };

        // A connection also works without this option, only more slowly.
        stream.set_nodelay(true).ok();
        let routes = Arc::clone(&routes);
        let called = Arc::new(Notify::new());
        let calls = Arc::clone(&called);
        let service = service_fn(move |request| {
            calls.notify_one();
            call_in_time(&routes, request)
        });
        let stream = TokioIo::new(BufferedConnection::new(stream));
        tokio::spawn(slot.hold(server.serve_connection(stream, service), called));
    }
}

fn warn_of_full_port(listener: &TcpListener, share: usize) {
    let Ok(address) = listener.local_addr() else { return };
    warning!(
        "{address} has {share} connections, all that the limit on open files allows, so it closes \
         unused ones or refuses new ones; look for a caller that leaks connections, or raise \
         `ulimit -Hn`"
    );
}

/// Waits for the next connection.
pub(super) async fn accept(listener: &TcpListener) -> TcpStream {
    loop {
        match listener.accept().await {
            Ok((stream, _)) => return stream,
            Err(_) => sleep(ACCEPT_PAUSE).await,
        }
    }
}

/// Starts a call, and cancels the call if its answer has not begun within the caller's timeout.
fn call_in_time(
    routes: &Routes,
    request: Request<Incoming>,
) -> BoxFuture<Response<Body>, Infallible> {
    let Some(limit) = grpc_timeout(request.headers()) else { return routes.call(request) };
    let answer = timeout(limit, routes.call(request));
    let expired = |_| Ok(Status::deadline_exceeded("Timeout expired").into_http());
    Box::pin(async move { answer.await.unwrap_or_else(expired) })
}

/// Parses the header `grpc-timeout`, a number and a unit. An invalid value sets no timeout.
fn grpc_timeout(headers: &HeaderMap) -> Option<Duration> {
    let text = headers.get(GRPC_TIMEOUT)?.to_str().ok()?;
    let (number, unit) = text.split_at(text.len().checked_sub(1)?);
    let unit = match unit {
        "H" => Duration::from_secs(3600),
        "M" => Duration::from_secs(60),
        "S" => Duration::from_secs(1),
        "m" => Duration::from_millis(1),
        "u" => Duration::from_micros(1),
        "n" => Duration::from_nanos(1),
        _ => return None,
    };
    unit.checked_mul(number.parse().ok()?)
}
