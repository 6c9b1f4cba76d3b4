//! Lets a ping tell a node whether the other node is reachable.
//!
//! The HTTP/2 library answers every ping that it reads. So the relay takes the pings out of a node's frames, and hands
//! them to the library only after a sign of life from the other node.

use h2::{Ping, PingPong};
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader, DuplexStream, Join};
use tokio::net::TcpStream;
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How long a frame counts as a sign of life. gRPC also pings after data, to size its window. Those pings must end at
/// the relay, because a server that has already sent all its data would answer them with `too_many_pings`.
const SIGN_OF_LIFE: Duration = Duration::from_millis(500);
const MAX_WAITING_PINGS: usize = 64;
const BUFFER_BYTES: usize = 64 << 10;
/// The size of a frame's header, and the places of its type and flags (RFC 9113, section 4.1).
const HEADER_BYTES: usize = 9;
pub(super) const TYPE: usize = 3;
const FLAGS: usize = 4;
const HEADERS: u8 = 1;
pub(super) const SETTINGS: u8 = 4;
const PING: u8 = 6;
const CONTINUATION: u8 = 9;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// A node's connection, as the HTTP/2 library sees it.
pub(super) type Socket = Join<DuplexStream, OwnedWriteHalf>;

/// The way of a node's frames to the library.
struct Inlet {
    pipe: tokio::sync::Mutex<DuplexStream>,
    last_frame: Mutex<Instant>,
}

/// The pings of one node that wait for their answers.
pub(super) struct Pings {
    inlet: Arc<Inlet>,
    waiting: mpsc::Receiver<Vec<u8>>,
    _reader: JoinSet<()>,
}

impl Pings {
    /// Takes the pings out of a connection. Its frames begin after `preface_bytes`.
    pub(super) fn take_from(node: TcpStream, preface_bytes: u64) -> (Self, Socket) {
        let (from_node, to_node) = node.into_split();
        let (pipe, outlet) = tokio::io::duplex(BUFFER_BYTES);
        let inlet = Arc::new(Inlet { pipe: pipe.into(), last_frame: Instant::now().into() });
        let (pings, waiting) = mpsc::channel(MAX_WAITING_PINGS);
        let shared = Arc::clone(&inlet);
        let _reader = JoinSet::from_iter([async move {
            // The library sees any error as the end of the connection.
            drop(shared.fill(from_node, preface_bytes, pings).await);
            drop(shared.pipe.lock().await.shutdown().await);
        }]);
        (Self { inlet, waiting, _reader }, tokio::io::join(outlet, to_node))
    }

    /// Answers the pings of both nodes until their connections end. Each comes with the means to ping that node.
    pub(super) async fn exchange(
        (mut caller, to_caller): (Self, PingPong),
        (mut target, to_target): (Self, PingPong),
    ) {
        tokio::join!(
            caller.inlet.answer(&mut caller.waiting, &target.inlet, to_target),
            target.inlet.answer(&mut target.waiting, &caller.inlet, to_caller),
        );
    }
}

impl Inlet {
    /// Sends the node's pings to `pings`, and all else to the library.
    async fn fill(
        &self,
        node: OwnedReadHalf,
        preface_bytes: u64,
        pings: mpsc::Sender<Vec<u8>>,
    ) -> io::Result<()> {
        let mut node = BufReader::with_capacity(BUFFER_BYTES, node);
        let mut preface = (&mut node).take(preface_bytes);
        tokio::io::copy(&mut preface, &mut *self.pipe.lock().await).await?;

        loop {
            let mut frame = read_frame(&mut node).await?;
            *self.last_frame.lock() = Instant::now();
            if frame[TYPE] == PING && frame[FLAGS] & ACK == 0 {
                pings.send(frame).await.map_err(io::Error::other)?;
                continue;
            }

            let mut pipe = self.pipe.lock().await;
            pipe.write_all(&frame).await?;
            // No ping may come between the frames of a header block.
            while matches!(frame[TYPE], HEADERS | CONTINUATION) && frame[FLAGS] & END_HEADERS == 0 {
                frame = read_frame(&mut node).await?;
                pipe.write_all(&frame).await?;
            }
        }
    }

    /// Hands each ping to the library after a sign of life from the `other` node.
    async fn answer(
        &self,
        pings: &mut mpsc::Receiver<Vec<u8>>,
        other: &Self,
        mut to_other: PingPong,
    ) {
        while let Some(ping) = pings.recv().await {
            let is_recent = other.last_frame.lock().elapsed() < SIGN_OF_LIFE;
            if is_recent || to_other.ping(Ping::opaque()).await.is_ok() {
                // This fails only if the connection has ended.
                drop(self.pipe.lock().await.write_all(&ping).await);
            }
        }
    }
}

async fn read_frame(node: &mut BufReader<OwnedReadHalf>) -> io::Result<Vec<u8>> {
    let mut header = [0; HEADER_BYTES];
    node.read_exact(&mut header).await?;
    let length = u32::from_be_bytes([0, header[0], header[1], header[2]]);
    let mut frame = vec![0; HEADER_BYTES + length as usize];
    frame[..HEADER_BYTES].copy_from_slice(&header);
    node.read_exact(&mut frame[HEADER_BYTES..]).await?;
    Ok(frame)
}
