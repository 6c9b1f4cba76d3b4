//! The connections of a bridge: to and from other bridges, from clients, and to the services.
//!
//! The bridge opens one connection to each peer, as soon as there is a message for that peer. Each
//! pair of nodes has its own address to dial. The connection is one-way. A partially written line
//! is resent on the next connection. Lines that were written shortly before a connection breaks may
//! be lost, as on any network. Connection attempts are rate-limited, so a peer that is down costs
//! little. If a write blocks, later messages wait in the queue. A partition ends with a reset of the
//! connection, so the lines that were written during the partition are lost.
//!
//! One connection leads to the services, in both directions. It does not pass through the proxies.
//!
//! The bridge first sends each client its number. The client waits for this greeting, so if the
//! connection fails earlier, no request was sent. A client writes bodies, one per line, and reads
//! whole messages. An empty line asks whether the bridge is alive, and [`topology::REQUEST`] asks
//! the bridge to send the node its topology.

use super::queue::Queue;
use super::router::Router;
use super::topology;
use crate::maelstrom::line::{Line, LineSplitter};
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

/// The minimum interval between attempts to connect to a peer.
const CONNECT_INTERVAL: Duration = Duration::from_millis(50);
/// The timeout of an attempt to connect.
const CONNECT_LIMIT: Duration = Duration::from_secs(2);
/// The timeout for writing a line. A fault may block a link for a long time, but not forever.
const WRITE_LIMIT: Duration = Duration::from_secs(120);
/// The maximum number of open connections, counted separately for peers and clients. Further
/// connections wait to be accepted.
const MAX_CONNECTIONS: usize = 256;
/// The backoff after a transient `accept` error, such as running out of file descriptors.
const PAUSE: Duration = Duration::from_millis(20);
/// Size of the read buffer, in bytes.
const READ_BYTES: usize = 64 * 1024;

/// Sends the messages in `queue` to the peer at `address`. Never returns.
pub(super) async fn send_to_peer(queue: Arc<Queue>, address: SocketAddr) {
    let mut last_dialled: Option<Instant> = None;
    let mut connection: Option<TcpStream> = None;
    loop {
        let mut line = queue.take().await;
        line.push(b'\n');
        loop {
            if connection.as_ref().is_none_or(has_ended) {
                if let Some(last_dialled) = last_dialled {
                    tokio::time::sleep_until(last_dialled + CONNECT_INTERVAL).await;
                }
                last_dialled = Some(Instant::now());
                connection = connect(address).await;
            }
            let Some(stream) = &mut connection else { continue };
            match timeout(WRITE_LIMIT, stream.write_all(&line)).await {
                Ok(Ok(())) => break,
                // The line was not written completely, so the peer has discarded it.
                Ok(Err(_)) | Err(_) => connection = None,
            }
        }
    }
}

/// Carries requests to Maelstrom's services, and their answers back. Never returns. The connection
/// does not pass through the proxies, because Maelstrom never partitions nodes from its services.
pub(super) async fn connect_services(router: Arc<Router>, address: SocketAddr) {
    let queue = router.to_services();
    loop {
        if let Some(stream) = connect(address).await {
            let (reading, mut writing) = stream.into_split();
            let hear = read(reading, |piece| {
                if let Line::Complete(line) = piece {
                    router.handle_service(&line);
                }
            });
            tokio::select! {
                () = hear => {}
                () = write_queued(&queue, &mut writing) => {}
            }
        }
        tokio::time::sleep(CONNECT_INTERVAL).await;
    }
}

/// Writes the messages in `queue` until the connection fails.
async fn write_queued(queue: &Queue, writing: &mut (impl AsyncWrite + Unpin)) {
    loop {
        let mut line = queue.take().await;
        line.push(b'\n');
        if !matches!(timeout(WRITE_LIMIT, writing.write_all(&line)).await, Ok(Ok(()))) {
            return;
        }
    }
}

async fn connect(address: SocketAddr) -> Option<TcpStream> {
    let stream = timeout(CONNECT_LIMIT, TcpStream::connect(address)).await.ok()?.ok()?;
    // Disable Nagle's algorithm. Otherwise a short line may wait for the acknowledgement of the
    // previous one.
    stream.set_nodelay(true).ok()?;
    Some(stream)
}

/// Returns whether the peer has closed the connection, as far as this side knows.
fn has_ended(stream: &TcpStream) -> bool {
    let mut nothing = [0_u8; 64];
    match stream.try_read(&mut nothing) {
        Ok(count) => count == 0,
        Err(error) => error.kind() != io::ErrorKind::WouldBlock,
    }
}

/// Accepts connections from peers and handles their messages. Never returns.
pub(super) async fn receive_from_peers(listener: TcpListener, router: Arc<Router>) {
    accept(listener, move |stream| {
        let router = Arc::clone(&router);
        async move { read(stream, |piece| handle_line(&router, &piece)).await }
    })
    .await;
}

fn handle_line(router: &Router, piece: &Line) {
    if let Line::Complete(line) = piece {
        router.handle_peer(line);
    }
}

/// Accepts connections from clients and handles their requests. Never returns.
pub(super) async fn serve_clients(listener: TcpListener, router: Arc<Router>) {
    accept(listener, move |stream| serve(stream, Arc::clone(&router))).await;
}

/// Tells a client its name, and carries its requests and their answers until the connection ends. An empty line is
/// echoed.
async fn serve(stream: TcpStream, router: Arc<Router>) {
    let (number, answers) = router.add_client();
    let (reading, mut writing) = stream.into_split();
    answers.push(format!(r#"{{"client":"c{number}"}}"#).into_bytes());
    let reader_router = Arc::clone(&router);
    let reader_answers = Arc::clone(&answers);
    let read_requests = read(reading, move |piece| match piece {
        Line::Complete(line) if line.is_empty() => reader_answers.push(Vec::new()),
        Line::Complete(line) if line == topology::REQUEST.as_bytes() => {
            reader_router.request_topology(number)
        }
        Line::Complete(line) => {
            reader_router.handle_client(number, &String::from_utf8_lossy(&line))
        }
        Line::TooLong(_) => {}
    });
    // When one direction ends, the whole connection ends.
    tokio::select! {
        () = read_requests => {}
        () = write_queued(&answers, &mut writing) => {}
    }
    router.remove_client(number);
}

/// Reads lines until the stream ends. Text after the last newline is an incomplete line and is
/// ignored.
async fn read(mut from: impl AsyncRead + Unpin, mut take: impl FnMut(Line)) {
    let mut splitter = LineSplitter::default();
    let mut buffer = vec![0; READ_BYTES];
    while let Ok(count @ 1..) = from.read(&mut buffer).await {
        splitter.push(&buffer[..count]).into_iter().for_each(&mut take);
    }
}

/// Accepts connections, and serves each one in its own task.
async fn accept<F: Future<Output = ()> + Send + 'static>(
    listener: TcpListener,
    serve: impl Fn(TcpStream) -> F,
) {
    let permits = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut served = JoinSet::new();
    loop {
        // The semaphore is never closed, so the `else` branch is unreachable.
        let Ok(permit) = Arc::clone(&permits).acquire_owned().await else { return };
        match listener.accept().await {
            Ok((stream, _)) => {
                let _ = stream.set_nodelay(true);
                let serving = serve(stream);
                served.spawn(async move {
                    serving.await;
                    drop(permit);
                });
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
        while served.try_join_next().is_some() {}
    }
}

#[cfg(test)]
mod tests;
