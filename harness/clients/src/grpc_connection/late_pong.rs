//! Answers the bandwidth ping of gRPC for Go late, so that a call takes one packet in each direction.
//!
//! etcd's server sends that ping with a call whenever its last one has been answered. Each further packet would wake a
//! proxy and its receiver. Other pings are answered at once.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::AsyncWrite;
use tokio::time::Instant;

/// The frame that answers the bandwidth ping.
const PONG: &[u8] = &[0, 0, 8, 6, 1, 0, 0, 0, 0, 2, 4, 16, 16, 9, 14, 7, 7];
/// The first frame after this time follows the answer. The server sets no limit.
const PONG_DELAY: Duration = Duration::from_secs(10);

/// The writing half of an HTTP/2 connection. It holds back a write that is exactly one [`PONG`].
pub(super) struct LatePong<W> {
    socket: W,
    /// Since when a [`PONG`] is owed.
    pinged: Option<Instant>,
    /// What is left of a [`PONG`] that is due.
    due: &'static [u8],
    /// Whether the next write begins a frame. HTTP/2 flushes only whole frames.
    is_flushed: bool,
}

impl<W> LatePong<W> {
    pub(super) fn new(socket: W) -> Self {
        Self { socket, pinged: None, due: &[], is_flushed: false }
    }
}

impl<W: AsyncWrite + Unpin> AsyncWrite for LatePong<W> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Self { socket, pinged, due, is_flushed } = self.get_mut();
        if std::mem::take(is_flushed) {
            // Report the pong as written, but hold it back. It precedes the first write after `PONG_DELAY`.
            if bytes == PONG && pinged.is_none() {
                *pinged = Some(Instant::now());
                return Poll::Ready(Ok(bytes.len()));
            }
            if pinged.take_if(|pinged| pinged.elapsed() >= PONG_DELAY).is_some() {
                *due = PONG;
            }
        }
        while !due.is_empty() {
            match ready!(Pin::new(&mut *socket).poll_write(context, due))? {
                0 => return Poll::Ready(Ok(0)),
                written => *due = &due[written..],
            }
        }
        Pin::new(socket).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.is_flushed = true;
        Pin::new(&mut self.socket).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test(start_paused = true)]
    async fn the_pong_goes_between_later_frames_however_little_the_socket_takes() {
        const HEADERS: &[u8] = &[0, 0, 1, 1, 4, 0, 0, 0, 1, 131];
        for capacity in 1..40 {
            let (socket, mut server) = tokio::io::duplex(capacity);
            let write = async move {
                let mut writer = LatePong::new(socket);
                writer.flush().await.unwrap();
                writer.write_all(PONG).await.unwrap();
                for _ in 0..3 {
                    writer.flush().await.unwrap();
                    writer.write_all(&HEADERS[..4]).await.unwrap();
                    tokio::time::sleep(PONG_DELAY).await;
                    writer.write_all(&HEADERS[4..]).await.unwrap();
                }
            };
            let mut heard: Vec<u8> = Vec::new();
            let ((), read) = tokio::join!(write, server.read_to_end(&mut heard));
            read.unwrap();
            assert_eq!(heard, [HEADERS, PONG, HEADERS, HEADERS].concat());
        }
    }
}
