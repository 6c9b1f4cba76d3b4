//! One of the two sockets of a connection. All operations are non-blocking.

use nix::sys::socket::{MsgFlags, Shutdown, recv, setsockopt, shutdown, sockopt};
use std::io::{self, ErrorKind};
use std::os::fd::AsRawFd;
use std::task::{Context, Poll};
use tokio::io::Interest;
use tokio::net::TcpStream;

/// The size of the kernel's send buffer for each receiver. Bytes in this buffer have already left the proxy, so a hold
/// cannot stop them. Fixing the size bounds how many can get through.
pub(super) const SEND_BUFFER_BYTES: usize = 256 * 1024;

/// One socket of a connection. Unless it is closed with [`ProxySocket::close`], dropping it resets the connection:
/// a connection that the proxy abandons must not look as if it had ended normally.
#[derive(Debug)]
pub(super) struct ProxySocket {
    stream: Option<TcpStream>,
    /// Whether a read or write has failed because the other end is gone. Bytes that it sent earlier can
    /// still be read.
    pub(super) broken: bool,
}

impl ProxySocket {
    pub(super) fn new(stream: TcpStream) -> Self {
        // These two options are not essential. Setting them only fails if the socket is dead, which the next read or
        // write reports.
        let _ = setsockopt(&stream, sockopt::TcpNoDelay, &true);
        let _ = setsockopt(&stream, sockopt::SndBuf, &SEND_BUFFER_BYTES);
        Self { stream: Some(stream), broken: false }
    }

    /// Returns a placeholder for a target that the proxy has not connected to yet.
    pub(super) fn absent() -> Self {
        Self { stream: None, broken: false }
    }

    /// Returns whether the socket can no longer be read or written.
    pub(super) fn is_gone(&self) -> bool {
        self.stream.is_none() || self.broken
    }

    /// Returns whether the socket is ready for the requested reads or writes. If not, the task is woken
    /// when it is.
    pub(super) fn is_ready(&self, read: bool, write: bool, context: &mut Context<'_>) -> bool {
        let Some(stream) = &self.stream else { return false };
        // An error counts as ready, because the next read or write reports it.
        let readable = read && matches!(stream.poll_read_ready(context), Poll::Ready(_));
        let writable = write && matches!(stream.poll_write_ready(context), Poll::Ready(_));
        readable || writable
    }

    /// Reads bytes. Returns 0 at the end of the stream, and `None` if the read would block.
    pub(super) fn read(&mut self, into: &mut [u8]) -> io::Result<Option<usize>> {
        let mut read = None;
        let last = self.attempt(|stream| {
            stream.try_io(Interest::READABLE, || {
                match recv(stream.as_raw_fd(), into, MsgFlags::empty())? {
                    // After a short read, the socket is drained. Returning `WouldBlock` makes Tokio wait instead of
                    // reading again. Tokio tracks EOF separately, so it is not missed.
                    bytes if bytes > 0 && bytes < into.len() => {
                        read = Some(bytes);
                        Err(ErrorKind::WouldBlock.into())
                    }
                    bytes => Ok(bytes),
                }
            })
        })?;
        Ok(last.or(read))
    }

    /// Writes bytes. Returns how many were written, or `None` if the write would block.
    pub(super) fn write(&mut self, bytes: &[u8]) -> io::Result<Option<usize>> {
        self.attempt(|stream| stream.try_write(bytes))
    }

    /// Runs a read or write. Returns `None` if it would block, and marks the socket as broken if it fails.
    fn attempt(
        &mut self,
        doing: impl FnOnce(&TcpStream) -> io::Result<usize>,
    ) -> io::Result<Option<usize>> {
        let stream =
            self.stream.as_ref().ok_or_else(|| io::Error::from(ErrorKind::NotConnected))?;
        match doing(stream) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(error) if error.kind() == ErrorKind::WouldBlock => Ok(None),
            Err(error) => {
                self.broken = true;
                Err(error)
            }
        }
    }

    /// Returns whether the other end has reset the connection. The socket reports this only once, so the
    /// caller must act on it.
    pub(super) fn was_reset(&mut self) -> bool {
        let error = self.stream.as_ref().map(TcpStream::take_error);
        self.broken |= !matches!(error, None | Some(Ok(None)));
        self.broken
    }

    /// Sends FIN, because nothing more will be written.
    pub(super) fn finish(&mut self) {
        if let Some(stream) = &self.stream {
            // This only fails if the other end is gone, which the next read reports.
            let _ = shutdown(stream.as_raw_fd(), Shutdown::Write);
        }
    }

    /// Resets the connection with an RST.
    pub(super) fn reset(&mut self) {
        if let Some(stream) = self.stream.take() {
            let linger = nix::libc::linger { l_onoff: 1, l_linger: 0 };
            // If this fails, the kernel chooses between FIN and RST, but the connection ends anyway.
            let _ = setsockopt(&stream, sockopt::Linger, &linger);
        }
    }

    /// Closes the socket normally, after everything was delivered in both directions.
    pub(super) fn close(&mut self) {
        self.stream = None;
    }
}

impl Drop for ProxySocket {
    fn drop(&mut self) {
        self.reset();
    }
}
