//! Connections that coalesce small writes until the next flush.
//!
//! The HTTP/2 implementation (`h2`) writes messages of 256 bytes or more directly from their
//! buffers, before it looks at the next frame. A single answer of this size then takes two system
//! calls and two packets. If a connection reports that it does not support vectored writes, `h2`
//! instead coalesces frames of up to 1 KiB. `h2` then splits larger frames into several writes,
//! which this module buffers until the next flush.
//!
//! The buffer is emptied at every flush and never exceeds [`BUFFER_SIZE`].

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use bytes::{Buf, BytesMut};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// The size of the buffer in bytes. It holds a full HTTP/2 frame plus the smaller frames before it.
const BUFFER_SIZE: usize = 32 << 10;

/// A connection that buffers writes until it is flushed.
pub(super) struct BufferedConnection<C> {
    connection: C,
    buffer: BytesMut,
}

impl<C> BufferedConnection<C> {
    pub(super) fn new(connection: C) -> BufferedConnection<C> {
        BufferedConnection { connection, buffer: BytesMut::new() }
    }
}

impl<C: AsyncWrite + Unpin> BufferedConnection<C> {
    /// Writes the whole buffer.
    fn poll_write_buffer(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        while self.buffer.has_remaining() {
            let written = Pin::new(&mut self.connection).poll_write(context, &self.buffer);
            match ready!(written)? {
                0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
                // Clearing the buffer allows its memory to be reused.
                written if written == self.buffer.len() => self.buffer.clear(),
                written => self.buffer.advance(written),
            }
        }
        Poll::Ready(Ok(()))
    }
}

impl<C: AsyncWrite + Unpin> AsyncWrite for BufferedConnection<C> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        if self.buffer.len() + bytes.len() > BUFFER_SIZE {
            ready!(self.poll_write_buffer(context))?;
        }
        if bytes.len() > BUFFER_SIZE {
            return Pin::new(&mut self.connection).poll_write(context, bytes);
        }
        self.buffer.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_buffer(context))?;
        Pin::new(&mut self.connection).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(self.poll_write_buffer(context))?;
        Pin::new(&mut self.connection).poll_shutdown(context)
    }
}

impl<C: AsyncRead + Unpin> AsyncRead for BufferedConnection<C> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.connection).poll_read(context, buffer)
    }
}

#[cfg(test)]
mod tests {
    use std::future::poll_fn;
    use std::time::Duration;

    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::time::timeout;

    use super::*;

    /// A connection that records each write, and accepts at most `most` bytes per write.
    struct RecordingConnection {
        most: usize,
        writes: Vec<Vec<u8>>,
        is_shut: bool,
    }

    impl AsyncWrite for RecordingConnection {
        fn poll_write(
            mut self: Pin<&mut Self>,
            _: &mut Context<'_>,
            bytes: &[u8],
        ) -> Poll<io::Result<usize>> {
            let taken = bytes.len().min(self.most);
            self.writes.push(bytes[..taken].to_vec());
            Poll::Ready(Ok(taken))
        }

        fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            Poll::Ready(Ok(()))
        }

        fn poll_shutdown(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
            self.is_shut = true;
            Poll::Ready(Ok(()))
        }

        fn is_write_vectored(&self) -> bool {
            true
        }
    }

    fn buffered(most: usize) -> BufferedConnection<RecordingConnection> {
        BufferedConnection::new(RecordingConnection { most, writes: Vec::new(), is_shut: false })
    }

    #[tokio::test]
    async fn what_comes_before_a_flush_leaves_in_one_write() {
        let mut buffered = buffered(usize::MAX);
        for round in [&b"abc"[..], &b"de"[..]] {
            buffered.write_all(round).await.unwrap();
            buffered.write_all(b"!").await.unwrap();
            assert!(buffered.connection.writes.iter().all(|write| write.ends_with(b"!")));
            buffered.flush().await.unwrap();
        }
        assert_eq!(buffered.connection.writes, [&b"abc!"[..], &b"de!"[..]]);

        buffered.flush().await.unwrap();
        assert_eq!(buffered.connection.writes.len(), 2, "nothing is written when nothing waits");
        assert!(!buffered.is_write_vectored(), "or HTTP/2 would flush after each small message");
    }

    #[tokio::test]
    async fn no_more_waits_than_there_is_room_for_and_the_order_stays() {
        let mut buffered = buffered(1000);
        let lengths = [10, BUFFER_SIZE - 10, 1, BUFFER_SIZE + 1, BUFFER_SIZE, 5];
        let mut all = Vec::new();
        for (number, length) in lengths.into_iter().enumerate() {
            let bytes: Vec<u8> = (0..length).map(|at| (at * 7 + number) as u8).collect();
            buffered.write_all(&bytes).await.unwrap();
            assert!(buffered.buffer.len() <= BUFFER_SIZE);
            all.extend(bytes);
        }

        buffered.shutdown().await.unwrap();
        assert!(buffered.connection.is_shut && buffered.buffer.is_empty());
        assert!(buffered.connection.writes.concat() == all, "bytes were lost, or changed places");
    }

    #[tokio::test]
    async fn a_connection_that_takes_nothing_is_an_error() {
        let mut buffered = buffered(0);
        buffered.write_all(b"abc").await.unwrap();
        assert_eq!(buffered.flush().await.unwrap_err().kind(), io::ErrorKind::WriteZero);
    }

    #[tokio::test(start_paused = true)]
    async fn what_a_full_connection_does_not_take_goes_with_the_next_flush() {
        let (near, mut far) = tokio::io::duplex(4);
        let mut buffered = BufferedConnection::new(near);
        let result = async {
            buffered.write_all(b"abcdef").await.unwrap();
            let is_full = poll_fn(|context| {
                Poll::Ready(Pin::new(&mut buffered).poll_flush(context).is_pending())
            });
            let is_full = is_full.await;
            let mut four = [0; 4];
            far.read_exact(&mut four).await.unwrap();
            buffered.write_all(b"g").await.unwrap();
            buffered.flush().await.unwrap();
            let mut rest = [0; 3];
            far.read_exact(&mut rest).await.unwrap();
            (is_full, four, rest)
        };
        // Without the buffer, the first write would block until the other end reads.
        let result = timeout(Duration::from_secs(5), result).await.unwrap();
        assert_eq!(result, (true, *b"abcd", *b"efg"));
    }
}
