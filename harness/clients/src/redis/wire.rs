//! Sends commands and reads answers in RESP2.

use crate::routing::{ANSWER_LIMIT_BYTES, TOO_LONG};
use recording::exchanges;
use redis_protocol::resp2::types::{OwnedFrame as Frame, Resp2Frame};
use redis_protocol::resp2::{decode::decode, encode::encode};
use serde_json::{Map, Value};
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Waker};
use systems::connector::{Connector, Stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

/// The decoder calls itself for each nested list, so a deeper answer could overflow the stack.
const MAX_DEPTH: usize = 64;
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
            if self.input.len() > ANSWER_LIMIT_BYTES {
                return Err(TOO_LONG.to_owned());
            }
            if is_too_deep(&self.input) {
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

/// Returns whether the first answer in `input`, which may be incomplete, nests more than [`MAX_DEPTH`] lists.
fn is_too_deep(mut input: &[u8]) -> bool {
    // How many elements each open list still lacks.
    let mut open = vec![1];
    while let Some(lacking) = open.last_mut()
        && let Some(end) = input.windows(2).position(|pair| pair == b"\r\n")
    {
        *lacking -= 1;
        let (line, rest) = input.split_at(end + 2);
        input = rest;
        match (line[0], String::from_utf8_lossy(&line[1..]).trim().parse::<usize>()) {
            (b'*', _) if open.len() > MAX_DEPTH => return true,
            (b'*', Ok(length)) => open.push(length),
            (b'$', Ok(length)) => input = rest.get(length.saturating_add(2)..).unwrap_or_default(),
            _ => {}
        }
        while open.last() == Some(&0) {
            open.pop();
        }
    }
    false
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
            let Ok(text) = str::from_utf8(bytes) else {
                return bytes.escape_ascii().to_string().into();
            };
            text.parse::<i64>().map_or_else(|_| text.into(), Value::from)
        }
    }
}

/// Returns the elements of a list. Any other value has none.
pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

/// Reads a list in which names and values alternate.
pub(super) fn fields(list: &Value) -> Map<String, Value> {
    let (pairs, _) = items(list).as_chunks();
    pairs.iter().map(|[name, value]| (text_of(name), value.clone())).collect()
}

pub(super) fn text_of(value: &Value) -> String {
    value.as_str().map_or_else(|| value.to_string(), str::to_owned)
}
