//! The protocol of Redis, in its version RESP2.
//!
//! Each operation is one command. `ROLE` goes before it in the same packet, because a replica answers reads from its
//! stale copy: such an answer is dropped, and the operation goes to the master.

use super::routing::{self, ANSWER_LIMIT_BYTES, Call, Reply, RoutingClient, Transport, unknown};
use super::{HostNames, Protocol, ProtocolSettings};
use crate::systems::{
    ClientObservers, ClientProfile, ClientSettings, NodeStatus, Probe, Role, SetUpError,
};
use history::NodeId;
use redis_protocol::resp2::types::{OwnedFrame as Frame, Resp2Frame};
use redis_protocol::resp2::{decode::decode, encode::encode};
use serde_json::Value;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;
use workloads::{BoxFuture, ClientError, KvClient};

/// A compare-and-set. Its only write comes last, so an error of the script means that nothing was written.
const CAS: &str = "if redis.call('GET', KEYS[1]) ~= ARGV[1] then return 0 end \
    redis.call('SET', KEYS[1], ARGV[2]) return 1";
/// The errors with which a server refuses a command before it executes it. All others leave the outcome unknown.
const REFUSALS: [&str; 10] = [
    "busy",
    "clusterdown",
    "loading",
    "masterdown",
    "misconf",
    "noauth",
    "noperm",
    "noreplicas",
    "oom",
    "tryagain",
];
/// The decoder calls itself for each nested list, so an answer with more lists could overflow the stack.
const MAX_LISTS: usize = 64;
/// How much is read at once.
const READ_BYTES: usize = 16 << 10;
/// The timeout of one attempt to log in before the first operation.
const LOGIN_LIMIT: Duration = Duration::from_secs(5);

/// The words of a command.
type Command = Vec<String>;

fn command(words: &[&str]) -> Command {
    words.iter().map(|word| (*word).to_owned()).collect()
}

/// Sets up `protocol = "redis"`.
pub(in crate::systems) fn create(
    settings: &ProtocolSettings<'_>,
) -> Result<Box<dyn Protocol>, String> {
    settings.table.allow(&["protocol", "user", "password", "database", "wait"])?;
    let login = [&settings.user, &settings.password].map(Option::as_deref);
    let auth = match login {
        [None, None] => None,
        [None, Some(password)] => Some(command(&["AUTH", password])),
        [Some(user), password] => Some(command(&["AUTH", user, password.unwrap_or_default()])),
    };
    let select =
        settings.number("database")?.map(|number| command(&["SELECT", &number.to_string()]));
    let greeting = auth.into_iter().chain(select).chain([command(&["PING"])]).collect();
    let commands = Commands { greeting, replicas: settings.number("wait")?.unwrap_or(0) };
    Ok(Box::new(Redis { commands: Arc::new(commands), hosts: Arc::clone(&settings.hosts) }))
}

struct Redis {
    commands: Arc<Commands>,
    hosts: Arc<HostNames>,
}

impl Protocol for Redis {
    fn clients(&self) -> ClientProfile {
        let commands = Arc::clone(&self.commands);
        ClientProfile {
            workloads: vec!["kv", "register", "set", "counter", "queue", "unordered-queue"],
            set_up: Some(Arc::new(move |nodes| Box::pin(try_login(Arc::clone(&commands), nodes)))),
            ..ClientProfile::default()
        }
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(RoutingClient::new(&self.commands, &self.hosts, settings, observers))
    }

    fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(RoleProbe { commands: Arc::clone(&self.commands), address, connection: None })
    }
}

/// Logs in on each node, so that a wrong password ends the run at once.
async fn try_login(
    commands: Arc<Commands>,
    nodes: BTreeMap<NodeId, SocketAddr>,
) -> Result<(), SetUpError> {
    let may_have_replicas = nodes.len() > 1;
    for (node, address) in nodes {
        let greet = async {
            let (mut connection, error) = commands.greet(address).await?;
            let role = connection.ask(&[command(&["ROLE"])]).await?;
            Ok((role.iter().filter_map(error_of).any(|it| it.starts_with("NOPERM")), error))
        };
        let greeted = timeout(LOGIN_LIMIT, greet).await;
        let greeted = greeted.unwrap_or_else(|_| Err("no answer in time".to_owned()));
        let (why, is_final) = match greeted {
            Ok((true, None)) if may_have_replicas => {
                let why = format!(
                    "{node}: the user may not call `ROLE`, which tells a replica from a master; allow it with `+role`"
                );
                return Err(SetUpError { why, is_final: true });
            }
            Ok((_, None)) => continue,
            Ok((_, Some(error))) => {
                let is_final =
                    ["WRONGPASS", "NOAUTH", "ERR"].iter().any(|it| error.starts_with(it));
                (error, is_final)
            }
            Err(why) => (why, false),
        };
        let advice = "; check `user`, `password` and `database` under `client`";
        let why = format!("{node}: {why}{}", if is_final { advice } else { "" });
        return Err(SetUpError { why, is_final });
    }
    Ok(())
}

/// A connection to a server.
struct Connection {
    stream: TcpStream,
    /// What has been read and not yet decoded.
    input: Vec<u8>,
}

impl Connection {
    /// Sends commands together, and returns the answer to each.
    async fn ask(&mut self, commands: &[Command]) -> Result<Vec<Frame>, String> {
        let mut output = Vec::new();
        for command in commands {
            let words = command.iter().map(|word| Frame::BulkString(word.clone().into()));
            let (frame, start) = (Frame::Array(words.collect()), output.len());
            output.resize(start + frame.encode_len(false), 0);
            encode(&mut output[start..], &frame, false).map_err(|error| error.to_string())?;
        }
        self.stream.write_all(&output).await.map_err(|error| error.to_string())?;
        let mut answers = Vec::new();
        for _ in commands {
            answers.push(self.read().await?);
        }
        if self.input.is_empty() { Ok(answers) } else { Err("an answer too many".to_owned()) }
    }

    async fn read(&mut self) -> Result<Frame, String> {
        loop {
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

/// How the clients of one file talk. It holds a password, so it is not `Debug`.
struct Commands {
    /// The first commands of each connection.
    greeting: Vec<Command>,
    /// How many replicas must confirm each operation.
    replicas: u16,
}

impl Commands {
    /// Opens a connection and logs in. Returns it with the server's first error.
    async fn greet(&self, address: SocketAddr) -> Result<(Connection, Option<String>), String> {
        let stream = routing::connect(address).await?;
        let mut connection = Connection { stream, input: Vec::new() };
        let answers = connection.ask(&self.greeting).await?;
        Ok((connection, answers.iter().find_map(error_of).map(str::to_owned)))
    }

    /// Waits until the replicas have everything that the operation has written or seen. Returns the error if not.
    async fn await_replicas(
        &self,
        connection: &mut Connection,
        call: &Call<'_>,
    ) -> Result<Option<ClientError>, String> {
        let mut commands = Vec::new();
        // `WAIT` covers only this connection's writes. The braces put the marker into the slot of the key.
        if call.f != "write" {
            let marker = format!("{{{}}}:wait", call.key.unwrap_or_default());
            commands.extend(call.is_key_moving.then(|| command(&["ASKING"])));
            commands.push(command(&["SET", &marker, "1"]));
        }
        let limit_ms = (call.limit / 2).as_millis().max(1).to_string();
        commands.push(command(&["WAIT", &self.replicas.to_string(), &limit_ms]));
        let answers = connection.ask(&commands).await?;
        let why = match (answers.iter().find_map(error_of), answers.last()) {
            (None, Some(Frame::Integer(count))) if *count >= self.replicas.into() => {
                return Ok(None);
            }
            (Some(error), _) => error.to_owned(),
            (None, _) => format!("fewer than {} replicas have confirmed it", self.replicas),
        };
        Ok(Some(unknown("not-replicated", why)))
    }
}

impl Transport for Commands {
    type Connection = Connection;

    async fn open(&self, address: SocketAddr, _: bool) -> Result<Connection, String> {
        let (connection, error) = self.greet(address).await?;
        error.map_or(Ok(connection), Err)
    }

    async fn is_open(connection: &mut Connection) -> bool {
        connection.stream.try_read(&mut [0]).is_err_and(|it| it.kind() == ErrorKind::WouldBlock)
    }

    async fn send(&self, connection: &mut Connection, call: &Call<'_>) -> Result<Reply, String> {
        let Some(operation) = operation(call) else {
            return Ok(Reply::Error(ClientError::definite("unsupported", "it has no command")));
        };
        let asking = call.is_key_moving.then(|| command(&["ASKING"]));
        let commands = [Some(command(&["ROLE"])), asking, Some(operation)];
        let answers = connection.ask(&Vec::from_iter(commands.into_iter().flatten())).await?;
        let [role, .., answer] = &answers[..] else { return Err("no answer".to_owned()) };
        let reply = reply(call.f, master_of(role), answer);
        if self.replicas == 0 || !matches!(reply, Reply::Done(_) | Reply::Mismatch) {
            return Ok(reply);
        }
        Ok(self.await_replicas(connection, call).await?.map_or(reply, Reply::Error))
    }
}

/// Returns the command of an operation.
fn operation(call: &Call<'_>) -> Option<Command> {
    let (key, value) = (call.key?, &call.value.to_string());
    Some(match (call.workload, call.f) {
        ("set", "read") => command(&["SMEMBERS", key]),
        ("set", "add") => command(&["SADD", key, value]),
        ("set", "remove") => command(&["SREM", key, value]),
        ("set", "contains") => command(&["SISMEMBER", key, value]),
        ("counter", "add") => command(&["INCRBY", key, value]),
        (_, "read") => command(&["GET", key]),
        (_, "write") => command(&["SET", key, value]),
        (_, "delete") => command(&["DEL", key]),
        (_, "cas") => {
            let [from, to] = [0, 1].map(|index| call.value[index].to_string());
            command(&["EVAL", CAS, "1", key, &from, &to])
        }
        (_, "enqueue") => command(&["RPUSH", key, value]),
        (_, "dequeue") => command(&["LPOP", key]),
        (_, "drain") => command(&["LPOP", key, &i32::MAX.to_string()]),
        _ => return None,
    })
}

/// Interprets the answer to an operation. `master` is set if the node is a replica.
fn reply(f: &str, master: Option<&str>, answer: &Frame) -> Reply {
    let redirect = |to: Option<&str>, is_key_moving| Reply::Redirect {
        to: to.map(str::to_owned),
        is_key_moving,
    };
    if let Some(error) = error_of(answer) {
        let mut words = error.split(' ');
        let code = words.next().unwrap_or_default().to_ascii_lowercase();
        return match (code.as_str(), REFUSALS.iter().find(|known| **known == code)) {
            ("moved" | "ask", _) => redirect(words.nth(1), code == "ask"),
            ("readonly", _) => redirect(master, false),
            (_, Some(code)) => Reply::Error(ClientError::definite(code, error)),
            (_, None) => Reply::Error(unknown("server-error", error)),
        };
    }
    match (f, answer) {
        ("read" | "contains", _)
        | ("cas", Frame::Integer(0))
        | ("dequeue" | "drain", Frame::Null)
            if master.is_some() =>
        {
            redirect(master, false)
        }
        ("cas", Frame::Integer(0)) => Reply::Mismatch,
        ("contains", Frame::Integer(found)) => Reply::Done((*found != 0).into()),
        ("read" | "dequeue" | "drain", _) => Reply::Done(value_of(answer)),
        ("write", Frame::SimpleString(word)) if word == b"OK" => Reply::Done(Value::Null),
        ("cas", Frame::Integer(1))
        | ("delete" | "add" | "remove" | "enqueue", Frame::Integer(_)) => Reply::Done(Value::Null),
        _ => Reply::Error(ClientError::wrong_answer(value_of(answer).to_string())),
    }
}

fn error_of(frame: &Frame) -> Option<&str> {
    if let Frame::Error(error) = frame { Some(error) } else { None }
}

/// Returns the host of the master, if this is a replica's answer to `ROLE`.
fn master_of(role: &Frame) -> Option<&str> {
    let Frame::Array(fields) = role else { return None };
    let [name, master, ..] = &fields[..] else { return None };
    matches!(name.as_str(), Some("slave" | "replica")).then(|| master.as_str().unwrap_or_default())
}

fn value_of(frame: &Frame) -> Value {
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

/// Asks a server for its role. A master is a leader, and there are no terms.
struct RoleProbe {
    commands: Arc<Commands>,
    address: SocketAddr,
    connection: Option<Connection>,
}

impl Probe for RoleProbe {
    fn status(&mut self, limit: Duration) -> BoxFuture<'_, Result<NodeStatus, String>> {
        let ask = async move {
            let mut connection = match self.connection.take() {
                Some(open) => open,
                None => self.commands.open(self.address, false).await?,
            };
            let answers = connection.ask(&[command(&["ROLE"])]).await?;
            self.connection = Some(connection);
            if let Some(error) = answers.iter().find_map(error_of) {
                return Err(format!("{error}; a system without roles says `failover = \"none\"`"));
            }
            let is_replica = answers.iter().find_map(master_of).is_some();
            Ok(NodeStatus::of(if is_replica { Role::Follower } else { Role::Leader }, 0))
        };
        let late = move |_| format!("no answer in {limit:?}");
        Box::pin(async move { timeout(limit, ask).await.map_err(late)? })
    }
}
