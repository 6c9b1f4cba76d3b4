//! A connection on which a call takes one packet in each direction.
//!
//! Without it, a call takes up to five packets, and each wakes a proxy and its receiver. The HTTP/2 client writes the headers
//! and the body separately. etcd's server sends a ping to estimate the bandwidth, whenever its last one has been
//! answered. So headers wait for their body here, and that ping is answered late. Other pings are answered at once.

use hyper_util::rt::TokioIo;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use systems::connector::{Connector, Stream};
use tokio::io::{AsyncWrite, Join, ReadHalf, WriteHalf};
use tokio::time::Instant;
use tonic::codegen::http::Uri;
use tonic::codegen::{BoxFuture, Service};

/// The frame that answers the bandwidth ping of gRPC for Go.
const PONG: &[u8] = &[0, 0, 8, 6, 1, 0, 0, 0, 0, 2, 4, 16, 16, 9, 14, 7, 7];
/// The first call after this time carries the answer. The server sets no limit.
const PONG_DELAY: Duration = Duration::from_secs(10);

/// Connects a channel to this address.
pub(super) struct Dialer(pub(super) Connector, pub(super) SocketAddr);

impl Service<Uri> for Dialer {
    type Response = TokioIo<Join<ReadHalf<Stream>, CallWriter<WriteHalf<Stream>>>>;
    type Error = io::Error;
    type Future = BoxFuture<Self::Response, io::Error>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, _: Uri) -> Self::Future {
        let Self(connector, address) = self;
        let connector = connector.clone();
        let address = *address;
        Box::pin(async move {
            let (reader, socket) = tokio::io::split(connector.connect(address).await?);
            let writer = CallWriter { socket, held: Vec::new(), pinged: None };
            Ok(TokioIo::new(tokio::io::join(reader, writer)))
        })
    }
}

/// Writes the frames of a call together. Only a write that is exactly one frame is ever held back.
pub(super) struct CallWriter<W> {
    socket: W,
    /// The bytes that go before those of the next write.
    held: Vec<u8>,
    /// Since when a [`PONG`] is owed.
    pinged: Option<Instant>,
}

/// Returns whether `bytes` are one small frame with all headers of a request whose body follows.
fn is_headers(bytes: &[u8]) -> bool {
    const HEADERS: u8 = 1;
    const END_HEADERS: u8 = 4;
    // A frame begins with three bytes of length, its type, its flags and four bytes of stream ID.
    matches!(bytes, [0, 0, length, HEADERS, END_HEADERS, _, _, _, _, rest @ ..] if rest.len() == usize::from(*length))
}

impl<W: AsyncWrite + Unpin> AsyncWrite for CallWriter<W> {
    /// Holds back two kinds of frame, and reports them as written. The answer to the bandwidth ping waits for the first
    /// headers after [`PONG_DELAY`]. Headers wait in `held`, and go out together with the next write.
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let Self { socket, held, pinged } = self.get_mut();
        if bytes == PONG && pinged.is_none() {
            *pinged = Some(Instant::now());
            return Poll::Ready(Ok(bytes.len()));
        }
        if is_headers(bytes) && held.is_empty() {
            if pinged.take_if(|pinged| pinged.elapsed() >= PONG_DELAY).is_some() {
                held.extend_from_slice(PONG);
            }
            held.extend_from_slice(bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        loop {
            let parts = [IoSlice::new(held.as_slice()), IoSlice::new(bytes)];
            let written = ready!(Pin::new(&mut *socket).poll_write_vectored(context, &parts))?;
            let of_held = written.min(held.len());
            held.drain(..of_held);
            // If only held bytes went out, write again: the caller would take a count of 0 for a closed socket.
            if written == 0 || written > of_held {
                return Poll::Ready(Ok(written - of_held));
            }
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().socket).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    #[tokio::test(start_paused = true)]
    async fn only_the_pong_changes_its_place_however_little_the_socket_takes() {
        const HEADERS: &[u8] = &[0, 0, 1, 1, 4, 0, 0, 0, 1, 131];
        const BODY: &[u8] = &[0, 0, 0, 0, 1, 0, 0, 0, 1];
        for capacity in 1..40 {
            let (socket, mut server) = tokio::io::duplex(capacity);
            let write = async move {
                let mut writer = CallWriter { socket, held: Vec::new(), pinged: None };
                writer.write_all(PONG).await.unwrap();
                for _ in 0..3 {
                    writer.write_all(HEADERS).await.unwrap();
                    assert!(writer.held.ends_with(HEADERS));
                    writer.write_all(BODY).await.unwrap();
                    tokio::time::sleep(PONG_DELAY).await;
                }
            };
            let mut heard: Vec<u8> = Vec::new();
            let ((), read) = tokio::join!(write, server.read_to_end(&mut heard));
            read.unwrap();
            assert_eq!(heard, [HEADERS, BODY, PONG, HEADERS, BODY, HEADERS, BODY].concat());
        }
    }
}
