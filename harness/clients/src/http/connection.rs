//! Carries one request at a time to a server. There is no pool and no retry, and no redirect is followed.

use crate::grpc;
use crate::response::{ServerAnswer, TOO_LONG};
use crate::routing::ANSWER_LIMIT_BYTES;
use bytes::Bytes;
use http_body_util::{BodyExt, LengthLimitError, Limited};
use hyper::client::conn::http1;
use hyper::header::{HOST, HeaderName};
use hyper::{HeaderMap, Method, Request};
use hyper_util::rt::TokioIo;
use recording::exchanges;
use std::future::poll_fn;
use std::net::SocketAddr;
use systems::connector::{Connector, Preamble};
use tokio::task::AbortHandle;

/// A connection to a server. Dropping it closes the socket.
pub(super) struct Connection {
    sender: Sender,
    driver: AbortHandle,
    address: SocketAddr,
}

enum Sender {
    Http { sender: http1::SendRequest<String>, host: String },
    Grpc { sender: h2::client::SendRequest<Bytes>, origin: String },
}

impl Connection {
    pub(super) async fn open(connector: &Connector, address: SocketAddr) -> Result<Self, String> {
        let stream = connector.connect(address).await.map_err(|error| error.to_string())?;
        let host = connector.host(address);
        if connector.preamble == Preamble::GRPC {
            let handshake = h2::client::handshake(stream).await;
            let (sender, driver) = handshake.map_err(|error| error.to_string())?;
            let scheme = if connector.has_tls() { "https" } else { "http" };
            let sender = Sender::Grpc { sender, origin: format!("{scheme}://{host}") };
            return Ok(Self { sender, driver: tokio::spawn(driver).abort_handle(), address });
        }
        let handshake = http1::handshake(TokioIo::new(stream)).await;
        let (sender, driver) = handshake.map_err(|error| error.to_string())?;
        let sender = Sender::Http { sender, host };
        Ok(Self { sender, driver: tokio::spawn(driver).abort_handle(), address })
    }

    /// Returns whether the connection can take another request.
    pub(super) async fn is_open(&mut self) -> bool {
        match &mut self.sender {
            Sender::Http { sender, .. } => sender.ready().await.is_ok(),
            Sender::Grpc { sender, .. } => {
                poll_fn(|context| sender.poll_ready(context)).await.is_ok()
            }
        }
    }

    /// A server may close the connection after each answer.
    pub(super) async fn reopen_if_closed(&mut self, connector: &Connector) -> Result<(), String> {
        if !self.is_open().await {
            *self = Self::open(connector, self.address).await?;
        }
        Ok(())
    }

    /// Sends a request and reads its answer. Of their headers, only the `shown` ones are noted.
    pub(super) async fn ask(
        &mut self,
        request: Request<String>,
        shown: &[HeaderName],
    ) -> Result<ServerAnswer, String> {
        exchanges::sent(|| describe_request(&request, shown));
        let answer = match &mut self.sender {
            Sender::Http { sender, host } => ask_http(sender, host, request).await?,
            Sender::Grpc { sender, origin } => grpc::call(sender, origin, request).await?,
        };
        exchanges::received(|| {
            let body = answer.text.clone().unwrap_or_else(|| answer.quoted());
            format!("{} {}{body}", answer.status_text(), describe_headers(&answer.headers, shown))
        });
        Ok(answer)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.driver.abort();
    }
}

async fn ask_http(
    sender: &mut http1::SendRequest<String>,
    default_host: &str,
    mut request: Request<String>,
) -> Result<ServerAnswer, String> {
    let host = default_host.parse().map_err(|_| "no valid host".to_owned())?;
    request.headers_mut().entry(HOST).or_insert(host);
    let is_head = request.method() == Method::HEAD;
    let answered = sender.send_request(request).await;
    let (head, body) = answered.map_err(|error| error.to_string())?.into_parts();
    let body = Limited::new(body, ANSWER_LIMIT_BYTES).collect().await;
    if body.as_ref().is_err_and(|error| error.is::<LengthLimitError>()) {
        return Err(TOO_LONG.to_owned());
    }
    let body = body.map_err(|error| error.to_string())?.to_bytes();
    ServerAnswer::new(&head, &body, is_head)
}

pub(super) fn describe_request(request: &Request<String>, shown: &[HeaderName]) -> String {
    let headers = describe_headers(request.headers(), shown);
    format!("{} {} {headers}{}", request.method(), request.uri(), request.body())
}

fn describe_headers(headers: &HeaderMap, shown: &[HeaderName]) -> String {
    let mut parts = Vec::new();
    for (name, value) in headers.iter().filter(|(name, _)| shown.contains(name)) {
        parts.push(format!("[{name}: {}] ", String::from_utf8_lossy(value.as_bytes())));
    }
    parts.sort();
    parts.concat()
}
