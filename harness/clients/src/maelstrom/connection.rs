//! A client's connection to the bridge of a node: a greeting, and then lines in both directions.

use super::bridge::TOPOLOGY_REQUEST;
use super::line::{Line, LineSplitter};
use serde_json::Value;
use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Size of the read buffer, in bytes.
const READ_BYTES: usize = 4096;

/// A connection that has received the bridge's greeting. Its methods have no timeouts, so callers
/// must set them.
#[derive(Debug)]
pub(super) struct Connection {
    stream: TcpStream,
    splitter: LineSplitter,
    lines: VecDeque<Vec<u8>>,
}

impl Connection {
    /// Connects, and waits for the bridge's greeting. No request has been sent by then.
    ///
    /// # Errors
    /// The connection failed, or ended before the greeting.
    pub(super) async fn open(address: SocketAddr) -> io::Result<Self> {
        let stream = TcpStream::connect(address).await?;
        stream.set_nodelay(true)?;
        let mut connection =
            Self { stream, splitter: LineSplitter::default(), lines: VecDeque::new() };
        connection.line().await?;
        Ok(connection)
    }

    /// Returns the connection, unless the bridge is known to have closed it. Keeps any late answers
    /// that have arrived.
    pub(super) fn if_still_open(mut self) -> Option<Self> {
        let mut buffer = [0; READ_BYTES];
        loop {
            match self.stream.try_read(&mut buffer) {
                Ok(0) => return None,
                Ok(count) => self.buffer_lines(&buffer[..count]),
                Err(error) => return (error.kind() == io::ErrorKind::WouldBlock).then_some(self),
            }
        }
    }

    /// Sends the body of a request and waits for the answer. `asked` is the number of the request.
    /// Late answers to other requests are dropped.
    ///
    /// # Errors
    /// The connection ended.
    pub(super) async fn ask(&mut self, body: &Value, asked: u64) -> io::Result<Value> {
        self.stream.write_all(format!("{body}\n").as_bytes()).await?;
        loop {
            let line = self.line().await?;
            // An id may have more than 64 bits, and must keep all its digits.
            let Ok(Ok(mut message)) = str::from_utf8(&line).map(history::parse_value) else {
                continue;
            };
            if message["body"]["in_reply_to"] == asked {
                return Ok(message["body"].take());
            }
        }
    }

    /// Waits until the node knows its neighbours. Must be called before the first request.
    ///
    /// # Errors
    /// The connection ended, or the node returned an error.
    pub(super) async fn await_topology(&mut self) -> io::Result<()> {
        self.stream.write_all(format!("{TOPOLOGY_REQUEST}\n").as_bytes()).await?;
        let answer = self.line().await?;
        match answer.is_empty() {
            true => Ok(()),
            false => Err(io::Error::other(String::from_utf8_lossy(&answer))),
        }
    }

    /// Checks that the bridge answers.
    ///
    /// # Errors
    /// The connection ended.
    pub(super) async fn ping(&mut self) -> io::Result<()> {
        self.stream.write_all(b"\n").await?;
        self.line().await.map(drop)
    }

    async fn line(&mut self) -> io::Result<Vec<u8>> {
        loop {
            if let Some(line) = self.lines.pop_front() {
                return Ok(line);
            }
            let mut buffer = [0; READ_BYTES];
            match self.stream.read(&mut buffer).await? {
                0 => return Err(io::ErrorKind::UnexpectedEof.into()),
                count => self.buffer_lines(&buffer[..count]),
            }
        }
    }

    fn buffer_lines(&mut self, bytes: &[u8]) {
        // A bridge never forwards a line that is too long.
        let whole = self.splitter.push(bytes).into_iter().filter_map(|piece| match piece {
            Line::Complete(line) => Some(line),
            Line::TooLong(_) => None,
        });
        self.lines.extend(whole);
    }
}
