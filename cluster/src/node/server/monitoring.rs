//! The HTTP server of `--listen-metrics`: `/metrics` for Prometheus, and `/ready` for load balancers.
//!
//! A connection carries one request. The connections are limited in number and in time, so callers
//! that say nothing cannot use up the descriptors that Raft needs.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Method, Response, StatusCode};
use hyper_util::rt::TokioIo;
use prometheus_client::encoding::prometheus_text;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::timeout;

use super::forward::Forwarder;
use super::{DriverHandle, readiness};
use crate::node::config::Config;
use crate::node::descriptors::Shares;
use crate::node::metrics::disk::DiskProbe;
use crate::node::metrics::{self, Sample};
use crate::node::reply::STOPPING;

/// How long a connection may stay open, besides the time that `/ready` may take.
const CONNECTION_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum size of a request in bytes.
const REQUEST_SIZE_MAX: usize = 16 << 10;
/// The minimum time that a node gets to prove that it is ready.
const READY_TIMEOUT_MIN: Duration = Duration::from_secs(1);

/// What the requests of all connections need.
struct Endpoints {
    driver: DriverHandle,
    forwarder: Forwarder,
    disk: DiskProbe,
    ready_timeout: Duration,
}

/// Serves on `listener`, if there is one, until the returned set is dropped.
pub(crate) fn serve(
    config: &Config,
    driver: &DriverHandle,
    forwarder: &Forwarder,
    listener: Option<TcpListener>,
) -> JoinSet<()> {
    let mut server = JoinSet::new();
    if let Some(listener) = listener {
        let endpoints = Endpoints {
            driver: driver.clone(),
            forwarder: forwarder.clone(),
            disk: DiskProbe::new(config.data.clone(), driver.files.clone()),
            // A follower may learn the commit index only from the next heartbeat.
            ready_timeout: config.election.max(READY_TIMEOUT_MIN),
        };
        server.spawn(accept(Arc::new(endpoints), listener));
    }
    server
}

async fn accept(endpoints: Arc<Endpoints>, listener: TcpListener) {
    let mut connections = JoinSet::new();
    let share = Shares::of_process().metrics;
    loop {
        // Further connections wait in the kernel's backlog.
        if connections.len() >= share {
            connections.join_next().await;
        }
        let stream = super::connections::accept(&listener).await;
        connections.spawn(converse(Arc::clone(&endpoints), stream));
    }
}

/// Answers the one request of a connection, within a time limit.
async fn converse(endpoints: Arc<Endpoints>, stream: TcpStream) {
    let limit = CONNECTION_TIMEOUT + endpoints.ready_timeout;
    let service = service_fn(move |request: hyper::Request<_>| {
        let endpoints = Arc::clone(&endpoints);
        let (head, _) = request.into_parts();
        async move { Ok::<_, Infallible>(endpoints.answer(&head.method, head.uri.path()).await) }
    });
    let connection = http1::Builder::new()
        .keep_alive(false)
        .half_close(true)
        .max_buf_size(REQUEST_SIZE_MAX)
        .serve_connection(TokioIo::new(stream), service);
    // A caller that is slow or does not speak HTTP is not worth a line in the log.
    drop(timeout(limit, connection).await);
}

impl Endpoints {
    async fn answer(&self, method: &Method, path: &str) -> Response<String> {
        if method != Method::GET && method != Method::HEAD {
            let mut response = line(StatusCode::METHOD_NOT_ALLOWED, "use GET");
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            return response;
        }
        match path {
            "/metrics" => self.metrics().await,
            "/ready" => {
                match readiness::check(&self.driver, &self.forwarder, self.ready_timeout).await {
                    Ok(()) => line(StatusCode::OK, "ready"),
                    Err(why) => line(StatusCode::SERVICE_UNAVAILABLE, &format!("not ready: {why}")),
                }
            }
            _ => line(StatusCode::NOT_FOUND, "there are only /metrics and /ready"),
        }
    }

    async fn metrics(&self) -> Response<String> {
        let disk = self.disk.usage().await;
        let Some(sample) = self.driver.sample().await else {
            return line(StatusCode::SERVICE_UNAVAILABLE, STOPPING);
        };
        let text = metrics::encode(&sample, &self.driver.metrics, disk);
        response(StatusCode::OK, prometheus_text::CONTENT_TYPE, text)
    }
}

impl DriverHandle {
    /// Returns the state of the driver, or `None` if it has stopped. The driver never waits for the
    /// disk.
    pub(super) async fn sample(&self) -> Option<Sample> {
        let (reply, sample) = oneshot::channel();
        self.samples.send(reply).await.ok()?;
        sample.await.ok()
    }
}

fn line(status: StatusCode, text: &str) -> Response<String> {
    response(status, "text/plain; charset=utf-8", format!("{text}\n"))
}

fn response(status: StatusCode, content_type: &'static str, body: String) -> Response<String> {
    let mut response = Response::new(body);
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}
