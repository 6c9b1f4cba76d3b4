//! Servers that speak just enough of each protocol, and record the whole requests that they get.

use crate::etcd::api::{Codec, PutRequest, PutResponse};
use parking_lot::Mutex;
use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::task::{Context, Poll};
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture, Service};
use tonic::server::{Grpc, UnaryService};
use tonic::transport::server::TcpIncoming;

type Stream = BufReader<TcpStream>;
/// The start of a command of Redis, and its answer.
type Row = (&'static str, &'static str);
type Requests = Arc<Mutex<Vec<String>>>;

/// A running server.
pub(super) struct Server {
    pub(super) address: SocketAddr,
    requests: Requests,
    task: tokio::task::AbortHandle,
}

impl Server {
    /// Returns the requests since the last call.
    pub(super) fn take_requests(&self) -> Vec<String> {
        std::mem::take(&mut self.requests.lock())
    }

    fn spawn<F: Future<Output: Send> + Send + 'static>(
        serve: impl FnOnce(TcpListener, Requests) -> F,
    ) -> Self {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let requests = Requests::default();
        let task = serve(TcpListener::from_std(listener).unwrap(), Arc::clone(&requests));
        Self { address, requests, task: tokio::spawn(task).abort_handle() }
    }

    pub(super) fn start<F: Future<Output = io::Result<()>> + Send + 'static>(
        serve: impl Fn(Stream, Requests) -> F + Send + 'static,
    ) -> Self {
        Self::spawn(|listener, requests| async move {
            while let Ok((stream, _)) = listener.accept().await {
                stream.set_nodelay(true).unwrap();
                tokio::spawn(serve(BufReader::new(stream), Arc::clone(&requests)));
            }
        })
    }

    /// Answers a command by the first row with which it begins. Without a row, it is a master that says `OK`.
    /// An empty answer closes the connection. Of several rows with one start, all but the last are used once.
    pub(super) fn redis(rows: &[Row]) -> Self {
        let rows =
            [rows, &[("PING", "+PONG"), ("ROLE", "*3\r\n$6\r\nmaster\r\n:0\r\n*0"), ("", "+OK")]]
                .concat();
        let rows = Arc::new(Mutex::new(rows));
        Self::start(move |stream, requests| serve_redis(stream, requests, Arc::clone(&rows)))
    }

    /// Gives all requests this answer. Closes the connection after one without a `content-length`.
    pub(super) fn http(answer: &(impl AsRef<[u8]> + ?Sized)) -> Self {
        let answer = answer.as_ref().to_vec();
        Self::start(move |stream, requests| serve_http(stream, requests, answer.clone()))
    }

    /// Gives all calls this message and status. Without a message, the answer has only headers.
    pub(super) fn grpc(message: Option<&[u8]>, status: &'static str) -> Self {
        let frame = message.map(|bytes| [&[0, 0, 0, 0, bytes.len() as u8], bytes].concat());
        Self::grpc_frames(frame, "identity", status)
    }

    /// Gives all calls this body. A call without a deadline is refused with a reset, as are all for the status `reset`.
    pub(super) fn grpc_frames(
        body: Option<Vec<u8>>,
        coding: &'static str,
        status: &'static str,
    ) -> Self {
        Self::start(move |stream, requests| {
            serve_grpc(stream, requests, body.clone(), coding, status)
        })
    }

    /// Confirms every statement, and returns no rows.
    #[cfg(feature = "postgres")]
    pub(super) fn postgres() -> Self {
        Self::start(serve_postgres)
    }

    /// Puts a proxy that terminates TLS in front of this server.
    pub(super) fn behind(self, acceptor: TlsAcceptor) -> Self {
        let requests = Arc::clone(&self.requests);
        let server = Arc::new(self);
        let mut proxy =
            Self::start(move |stream, _| serve_tls(stream, acceptor.clone(), Arc::clone(&server)));
        proxy.requests = requests;
        proxy
    }

    /// Takes every call for a `Put`.
    pub(super) fn etcd() -> Self {
        Self::spawn(|listener, requests| {
            let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
            tonic::transport::Server::builder().serve_with_incoming(Puts(requests), incoming)
        })
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve_tls(
    mut stream: Stream,
    acceptor: TlsAcceptor,
    server: Arc<Server>,
) -> io::Result<()> {
    // The `SSLRequest` of PostgreSQL.
    if stream.fill_buf().await?.first() == Some(&0) {
        stream.read_u64().await?;
        stream.write_all(b"S").await?;
    }
    let (mut reader, mut writer) = tokio::io::split(acceptor.accept(stream).await?);
    let upstream = TcpStream::connect(server.address).await?;
    upstream.set_nodelay(true)?;
    let (mut answers, mut requests) = upstream.into_split();
    let forward = tokio::spawn(async move { tokio::io::copy(&mut reader, &mut requests).await });
    // Like many servers, this one closes without a `close_notify`.
    let copied = tokio::io::copy(&mut answers, &mut writer).await;
    forward.abort();
    copied.map(drop)
}

async fn line(stream: &mut Stream) -> io::Result<String> {
    let mut line = String::new();
    stream.read_line(&mut line).await?;
    line.strip_suffix("\r\n").map(str::to_owned).ok_or(io::ErrorKind::UnexpectedEof.into())
}

async fn text(stream: &mut Stream, length: usize) -> io::Result<String> {
    let mut bytes = vec![0; length];
    stream.read_exact(&mut bytes).await?;
    Ok(String::from_utf8_lossy_owned(bytes))
}

fn take_answer(rows: &mut Vec<Row>, command: &str) -> &'static str {
    let place = rows.iter().position(|(start, _)| command.starts_with(start)).unwrap();
    let (start, answer) = rows[place];
    if rows.get(place + 1).is_some_and(|(next, _)| *next == start) {
        rows.remove(place);
    }
    answer
}

async fn serve_redis(
    mut stream: Stream,
    requests: Requests,
    rows: Arc<Mutex<Vec<Row>>>,
) -> io::Result<()> {
    loop {
        let mut words = Vec::new();
        for _ in 0..line(&mut stream).await?[1..].parse().unwrap() {
            line(&mut stream).await?;
            words.push(line(&mut stream).await?);
        }
        let command = words.join(" ");
        let answer = take_answer(&mut rows.lock(), &command);
        requests.lock().push(command);
        if answer.is_empty() {
            return Ok(());
        }
        stream.write_all(format!("{answer}\r\n").as_bytes()).await?;
    }
}

async fn serve_http(mut stream: Stream, requests: Requests, answer: Vec<u8>) -> io::Result<()> {
    loop {
        let mut lines = vec![line(&mut stream).await?];
        while lines.last().is_some_and(|line| !line.is_empty()) {
            lines.push(line(&mut stream).await?);
        }
        let length = lines.iter().find_map(|line| line.strip_prefix("content-length: "));
        lines.push(text(&mut stream, length.map_or(0, |length| length.parse().unwrap())).await?);
        requests.lock().push(lines.join("\n"));
        stream.write_all(&answer).await?;
        if !String::from_utf8_lossy(&answer).contains("content-length") {
            return Ok(());
        }
    }
}

async fn serve_grpc(
    stream: Stream,
    requests: Requests,
    frame: Option<Vec<u8>>,
    coding: &'static str,
    status: &'static str,
) -> io::Result<()> {
    let mut connection = h2::server::handshake(stream).await.map_err(io::Error::other)?;
    while let Some(Ok((mut request, mut sender))) = connection.accept().await {
        let requests = Arc::clone(&requests);
        let frame = frame.clone();
        tokio::spawn(async move {
            let body = request.body_mut().data().await?.ok()?;
            if status == "reset" || !request.headers().contains_key("grpc-timeout") {
                sender.send_reset(h2::Reason::REFUSED_STREAM);
                return None;
            }

            requests.lock().push(format!("{} {}", request.uri().path(), body[5..].escape_ascii()));
            let end = Response::builder().header("grpc-status", status);
            let end = end.header("grpc-message", "no%20leader").body(()).unwrap();
            let Some(frame) = frame else { return sender.send_response(end, true).ok().map(drop) };

            let head = Response::builder().header("grpc-encoding", coding).body(()).unwrap();
            let mut stream = sender.send_response(head, false).ok()?;
            stream.send_data(frame.into(), false).ok()?;
            stream.send_trailers(end.headers().clone()).ok()
        });
    }
    Ok(())
}

#[cfg(feature = "postgres")]
async fn serve_postgres(mut stream: Stream, requests: Requests) -> io::Result<()> {
    let length = stream.read_u32().await? as usize;
    text(&mut stream, length - 4).await?;
    // AuthenticationOk and ReadyForQuery.
    stream.write_all(b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I").await?;
    while stream.read_u8().await? == b'Q' {
        let length = stream.read_u32().await? as usize;
        let statement = text(&mut stream, length - 4).await?;
        requests.lock().push(statement);
        // CommandComplete and ReadyForQuery.
        stream.write_all(b"C\0\0\0\x0bCOMMIT\0Z\0\0\0\x05I").await?;
    }
    Ok(())
}

#[derive(Clone)]
struct Puts(Requests);

impl UnaryService<PutRequest> for Puts {
    type Response = PutResponse;
    type Future = std::future::Ready<Result<tonic::Response<PutResponse>, tonic::Status>>;

    fn call(&mut self, _: tonic::Request<PutRequest>) -> Self::Future {
        self.0.lock().push("Put".to_owned());
        std::future::ready(Ok(tonic::Response::new(PutResponse::default())))
    }
}

impl Service<Request<Body>> for Puts {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let puts = self.clone();
        let codec = Codec::<PutResponse, PutRequest>::default();
        Box::pin(async move { Ok(Grpc::new(codec).unary(puts, request).await) })
    }
}
