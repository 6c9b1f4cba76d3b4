//! Sends commands and reads answers in RESP2.

use super::super::routing::ANSWER_LIMIT_BYTES;
use crate::recording::exchanges;
use crate::systems::connector::{Connector, Stream};
use redis_protocol::resp2::types::{OwnedFrame as Frame, Resp2Frame};
use redis_protocol::resp2::{decode::decode, encode::encode};
use serde_json::Value;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Waker};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The decoder calls itself for each nested list, so an answer with more lists could overflow the stack.
const MAX_LISTS: usize = 64;
/// How much is read at once.
const READ_BYTES: usize = 16 << 10;

/// The words of a command.
pub(super) type Command = Vec<String>;

pub(super) fn command(words: &[&str]) -> Command {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// A connection to a server.
pub(super) struct Connection {
    stream: Stream,
    /// What has been read and not yet decoded.
    input: Vec<u8>,
}

impl Connection {
    pub(super) async fn open(connector: &Connector, address: SocketAddr) -> Result<Self, String> {
        let stream = connector.connect(address).await.map_err(|error| error.to_string())?;
        Ok(Self { stream, input: Vec::new() })
    }

    /// Returns whether an idle connection has neither ended nor received anything. Does not wait.
    pub(super) fn is_open(&mut self) -> bool {
        pin!(self.stream.read_u8()).poll(&mut Context::from_waker(Waker::noop())).is_pending()
    }

    /// Sends commands together, and returns the answer to each.
    pub(super) async fn ask(&mut self, commands: &[Command]) -> Result<Vec<Frame>, String> {
        commands.iter().for_each(|command| exchanges::sent(|| command.join(" ")));
        let answers = self.ask_unrecorded(commands).await?;
        answers.iter().for_each(|answer| exchanges::received(|| value_of(answer).to_string()));
        Ok(answers)
    }

    /// Sends the commands together, and reads one answer for each. Unlike [`Self::ask`], does not record them, so that
    /// a report cannot show the login.
    pub(super) async fn ask_unrecorded(
        &mut self,
        commands: &[Command],
    ) -> Result<Vec<Frame>, String> {
        let output = encode_commands(commands)?;
        self.stream.write_all(&output).await.map_err(|error| error.to_string())?;
        self.stream.flush().await.map_err(|error| error.to_string())?;
        let mut answers = Vec::new();
        for _ in commands {
            answers.push(self.read().await?);
        }
        if self.input.is_empty() { Ok(answers) } else { Err("an answer too many".to_owned()) }
    }

    /// Reads the next answer.
    async fn read(&mut self) -> Result<Frame, String> {
        loop {
            // A line that begins with `*` opens a list.
            let lists = self.input.windows(2).filter(|pair| *pair == b"\n*").count();
            if self.input.len() > ANSWER_LIMIT_BYTES || lists > MAX_LISTS {
                return Err("the answer is too large".to_owned());
            }
            let decoded = decode(&self.input).map_err(|_| "the answer is not RESP2".to_owned())?;
            if let Some((frame, length)) = decoded {
                self.input.drain(..length);
                return Ok(frame);
            }
            self.input.reserve(READ_BYTES);
            if self.stream.read_buf(&mut self.input).await.map_err(|error| error.to_string())? == 0
            {
                return Err("the connection was closed".to_owned());
            }
        }
    }
}

/// Encodes each command as an array of bulk strings.
fn encode_commands(commands: &[Command]) -> Result<Vec<u8>, String> {
    const INTEGERS_AS_STRINGS: bool = false;
    let mut output = Vec::new();
    for command in commands {
        let words = command.iter().map(|word| Frame::BulkString(word.clone().into()));
        let frame = Frame::Array(words.collect());
        let start = output.len();
        output.resize(start + frame.encode_len(INTEGERS_AS_STRINGS), 0);
        encode(&mut output[start..], &frame, INTEGERS_AS_STRINGS)
            .map_err(|error| error.to_string())?;
    }
    Ok(output)
}

pub(super) fn error_of(frame: &Frame) -> Option<&str> {
    if let Frame::Error(error) = frame { Some(error) } else { None }
}

pub(super) fn value_of(frame: &Frame) -> Value {
    match frame {
        Frame::Null => Value::Null,
        Frame::Integer(number) => (*number).into(),
        Frame::Array(items) => items.iter().map(value_of).collect(),
        Frame::Error(text) => text.as_str().into(),
        Frame::SimpleString(bytes) | Frame::BulkString(bytes) => {
            let text = String::from_utf8_lossy(bytes);
            text.parse::<i64>().map_or_else(|_| text.as_ref().into(), Value::from)
        }
    }
}
