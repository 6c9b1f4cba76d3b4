//! The protocol of Redis, in its version RESP2.
//!
//! Each operation is one command, and only a master may answer it: a replica reads from its stale copy, and may keep
//! a write to itself. A known replica gets no operation. A master may be demoted at any time, so a query of its role
//! goes before each operation, in the same packet. `role` has these queries, and `wire` carries the commands.
//!
//! The workload `api` takes its commands from `offer`. Its reads, in `state`, are the only ones that a replica answers.
//!
//! `replies` says what each reply proves.

mod offer;
mod replies;
mod role;
mod state;
mod wire;

use super::routing::{Call, Reply, RoutingClient, Transport, unknown};
use history::NodeId;
use parking_lot::Mutex;
use redis_protocol::resp2::types::OwnedFrame as Frame;
use replies::{error_reply, has_code, has_only_read, operation, reply};
use role::{RoleQuery, ServerRole};
use serde_json::Value;
use state::ReadError;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::connector::{Connector, Preamble};
use systems::described::protocol::{HostNames, Protocol, ProtocolSettings};
use systems::{ClientObservers, ClientProfile, ClientSettings, NodeStatus, Probe, SetUpError};
use tokio::time::timeout;
use wire::{Command, Connection, command, error_of};
use workloads::{BoxFuture, ClientError, KvClient, api};

/// The timeout of one attempt to log in before the first operation.
const LOGIN_LIMIT: Duration = Duration::from_secs(5);
const PREAMBLE: Preamble =
    Preamble { alpn: None, tls_request: None, greeting: Some(b"*1\r\n$4\r\nPING\r\n") };

/// Sets up `protocol = "redis"`.
pub(crate) fn create(settings: &ProtocolSettings<'_>) -> Result<Box<dyn Protocol>, String> {
    settings.table.allow(&["protocol", "user", "password", "database", "wait", "tls"])?;
    let login = [&settings.user, &settings.password].map(Option::as_deref);
    let auth = match login {
        [None, None] => None,
        [None, Some(password)] => Some(command(&["AUTH", password])),
        [Some(user), password] => Some(command(&["AUTH", user, password.unwrap_or_default()])),
    };
    // Database 0 is the default, and proxies have no `SELECT`.
    let database = settings.number("database")?.filter(|number| *number != 0);
    let select = database.map(|number| command(&["SELECT", &number.to_string()]));
    let commands = Commands {
        greeting: auth.into_iter().chain(select).chain([command(&["PING"])]).collect(),
        replicas: settings.number("wait")?.unwrap_or(0),
        servers: Mutex::default(),
        connector: settings.connector(PREAMBLE)?,
    };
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
            workloads: vec![
                "kv",
                "register",
                "set",
                "counter",
                "queue",
                "unordered-queue",
                api::NAME,
            ],
            set_up: Some(Arc::new(move |nodes| Box::pin(try_login(Arc::clone(&commands), nodes)))),
            connector: Some(self.commands.connector.clone()),
            ..ClientProfile::default()
        }
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(RoutingClient::new(&self.commands, &self.hosts, settings, observers))
    }

    fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(RoleProbe { commands: Arc::clone(&self.commands), address, session: None })
    }
}

/// Logs in on each node, so that a wrong password ends the run at once.
async fn try_login(
    commands: Arc<Commands>,
    nodes: BTreeMap<NodeId, SocketAddr>,
) -> Result<(), SetUpError> {
    // An earlier run may have had other servers at these addresses.
    *commands.servers.lock() = KnownServers::default();

    let may_have_replicas = nodes.len() > 1;
    for (node, address) in nodes {
        let session = timeout(LOGIN_LIMIT, commands.connect(address)).await;
        let session =
            session.unwrap_or_else(|_| Err(ConnectError::Failed("no answer in time".to_owned())));
        let session = session.map_err(|why| {
            let is_final = matches!(why, ConnectError::Denied(_));
            let advice = if is_final {
                "; check `user`, `password` and `database` under `client`"
            } else {
                ""
            };
            SetUpError { why: format!("{node}: {why}{advice}"), is_final }
        })?;

        if session.is_role_forbidden && may_have_replicas {
            let why = format!(
                "{node}: the user may not call `ROLE`, which tells a replica from a master; allow it with `+role`"
            );
            return Err(SetUpError { why, is_final: true });
        }
    }
    Ok(())
}

/// A connection after the login.
struct Session {
    connection: Connection,
    address: SocketAddr,
    /// `None` if the server names no role.
    query: Option<RoleQuery>,
    /// The role that the server named last.
    role: ServerRole,
    /// Whether the server would name its role to another user.
    is_role_forbidden: bool,
}

impl Session {
    /// Asks for the role, and sends `commands` in the same packet. Returns the last answer.
    async fn ask(&mut self, commands: Vec<Command>) -> Result<Frame, String> {
        let query = self.query.map(RoleQuery::command);
        let mut answers =
            self.connection.ask(&Vec::from_iter(query.into_iter().chain(commands))).await?;
        let role = self.query.map_or(Some(ServerRole::Master), |query| query.read(&answers[0]));
        let last = answers.pop().ok_or("no answer")?;
        match role {
            Some(role) => self.role = role,
            // The command has failed too, and its error is the answer. The known role stays.
            None if error_of(&last).is_some() => {}
            None => return Err("the server no longer names its role".to_owned()),
        }
        Ok(last)
    }
}

/// What the clients of a run have learned about the servers.
#[derive(Default)]
struct KnownServers {
    /// The query that each server answers. It is found before the first fault, which could break connections too.
    queries: BTreeMap<SocketAddr, Option<RoleQuery>>,
    /// The servers without a query that answered their last write with `READONLY`.
    read_only: BTreeSet<SocketAddr>,
    /// The requests of the workload `api`.
    offer: Option<Value>,
}

/// Why no session was opened.
#[derive(Debug, thiserror::Error)]
enum ConnectError {
    /// The server has refused the login, and would refuse it again.
    #[error("{0}")]
    Denied(String),
    /// Another attempt may succeed.
    #[error("{0}")]
    Failed(String),
}

impl ConnectError {
    /// Classifies the error with which a server has answered the greeting.
    fn from_answer(error: &str) -> Self {
        let is_denial =
            ["WRONGPASS", "NOAUTH", "NOPERM", "ERR"].iter().any(|code| error.starts_with(code));
        if is_denial { Self::Denied(error.to_owned()) } else { Self::Failed(error.to_owned()) }
    }
}

/// How the clients of one file talk. It holds a password, so it is not `Debug`.
struct Commands {
    /// The first commands of each connection. The last one is `PING`.
    greeting: Vec<Command>,
    /// How many replicas must confirm each operation.
    replicas: u16,
    servers: Mutex<KnownServers>,
    connector: Connector,
}

impl Commands {
    /// Opens a connection and logs in. An error of the server is returned as it is.
    async fn greet(&self, address: SocketAddr) -> Result<Connection, ConnectError> {
        let mut connection =
            Connection::open(&self.connector, address).await.map_err(ConnectError::Failed)?;
        let mut answers =
            connection.ask_unrecorded(&self.greeting).await.map_err(ConnectError::Failed)?;
        // A server that forbids or lacks `PING` has shown that it is up.
        answers.pop_if(|ping| {
            error_of(ping).is_some_and(|error| {
                error.starts_with("NOPERM") || error.starts_with("ERR unknown")
            })
        });
        answers
            .iter()
            .find_map(error_of)
            .map_or(Ok(connection), |error| Err(ConnectError::from_answer(error)))
    }

    /// Logs in, and finds a query to which the server names its role.
    async fn connect(&self, address: SocketAddr) -> Result<Session, ConnectError> {
        let connection = self.greet(address).await?;
        let mut session = Session {
            connection,
            address,
            query: None,
            role: ServerRole::Master,
            is_role_forbidden: false,
        };

        let known = self.servers.lock().queries.get(&address).copied();
        // A new server gets every query. A known one begins with the query that worked before, or gets none if none did.
        let first_query = known.unwrap_or(Some(RoleQuery::Role));
        for query in RoleQuery::ALL.into_iter().skip_while(|query| Some(*query) != first_query) {
            if let Ok(answers) = session.connection.ask_unrecorded(&[query.command()]).await {
                if let Some(role) = query.read(&answers[0]) {
                    self.servers.lock().queries.entry(address).or_insert(Some(query));
                    return Ok(Session {
                        query: Some(query),
                        role,
                        is_role_forbidden: false,
                        ..session
                    });
                }
                session.is_role_forbidden |= has_code(&answers[0], "NOPERM");
            }

            // Some proxies close the connection on a command that they do not know, with or without an error.
            drop(session.connection);
            session.connection = self.greet(address).await?;
        }

        // No query has worked. A new server is recorded as having none, and counts as a master.
        let has_named_role = self.servers.lock().queries.entry(address).or_default().is_some();
        if has_named_role {
            return Err(ConnectError::Failed("the server no longer names its role".to_owned()));
        }
        Ok(session)
    }

    /// Returns the role of a server that names none. It is a replica for as long as it refuses writes.
    fn infer_role(&self, address: SocketAddr, f: &str, answer: &Frame) -> ServerRole {
        let read_only = &mut self.servers.lock().read_only;
        if has_code(answer, "READONLY") {
            read_only.insert(address);
        } else if error_of(answer).is_none() && !has_only_read(f, answer) {
            read_only.remove(&address);
        }
        if read_only.contains(&address) { ServerRole::Replica(None) } else { ServerRole::Master }
    }

    /// Returns the requests of the workload `api`. The first server that describes its commands decides.
    async fn offer(&self, connection: &mut Connection) -> Result<Reply, String> {
        if let Some(known) = self.servers.lock().offer.clone() {
            return Ok(Reply::Done(known));
        }
        let Some(offer) = offer::fetch(connection).await? else {
            let why = "the server does not describe its commands; that needs Redis 7 or later, and the right `+command`";
            return Ok(Reply::Error(ClientError::definite("no-command-docs", why)));
        };
        Ok(Reply::Done(self.servers.lock().offer.get_or_insert(offer).clone()))
    }

    /// Waits until the replicas have everything that the operation has written or seen. Returns `None` if they confirm
    /// it, and otherwise the operation's indefinite error. `Err` means that the connection failed.
    async fn await_replicas(
        &self,
        connection: &mut Connection,
        call: &Call<'_>,
    ) -> Result<Option<ClientError>, String> {
        let mut commands = Vec::new();
        // `WAIT` covers only this connection's writes, so an operation that may have written nothing writes a marker.
        // The braces put the marker into the cluster slot of the key.
        if call.f != "write" {
            let marker = format!("{{{}}}:wait", call.key.unwrap_or_default());
            commands.extend(call.is_key_moving.then(|| command(&["ASKING"])));
            commands.push(command(&["SET", &marker, "1"]));
        }

        // `WAIT` must end before the attempt does, and would take 0 to mean no limit.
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
    type Connection = Session;

    async fn open(&self, address: SocketAddr, _: &Call<'_>, _: bool) -> Result<Session, String> {
        self.connect(address).await.map_err(|error| error.to_string())
    }

    /// A replica is asked for its role again, because it may have been promoted.
    async fn is_open(session: &mut Session) -> bool {
        match session.role {
            ServerRole::Master => session.connection.is_open(),
            ServerRole::Replica(_) => {
                session.ask(Vec::new()).await.is_ok_and(|answer| error_of(&answer).is_none())
            }
        }
    }

    /// Sends an operation, or redirects it if the server is a known replica. If replicas must confirm operations, waits
    /// for them before it reports a result. `Err` means that the connection failed.
    async fn send(&self, session: &mut Session, call: &Call<'_>) -> Result<Reply, String> {
        match (call.workload, call.f, call.key) {
            (api::NAME, api::OFFER, _) => return self.offer(&mut session.connection).await,
            (api::NAME, api::READ, Some(object)) => return read_state(session, object).await,
            _ => {}
        }

        let Some(operation) = operation(call) else {
            return Ok(Reply::Error(ClientError::definite("unsupported", "it has no command")));
        };
        if let ServerRole::Replica(master) = &session.role {
            return Ok(Reply::Redirect { to: master.clone(), is_key_moving: false });
        }

        let commands = if call.is_key_moving {
            vec![command(&["ASKING"]), operation]
        } else {
            vec![operation]
        };
        let answer = session.ask(commands).await?;

        let role = match session.query {
            Some(_) => session.role.clone(),
            None => self.infer_role(session.address, call.f, &answer),
        };
        let reply = reply(call.f, &role, &answer);

        if self.replicas == 0 || !matches!(reply, Reply::Done(_) | Reply::Mismatch) {
            return Ok(reply);
        }
        match self.await_replicas(&mut session.connection, call).await? {
            Some(error) => Ok(Reply::Error(error)),
            None => Ok(reply),
        }
    }
}

async fn read_state(session: &mut Session, object: &str) -> Result<Reply, String> {
    match state::read(&mut session.connection, object).await {
        Ok(state) => Ok(Reply::Done(state)),
        Err(ReadError::Server(error)) => Ok(error_reply(&error, None)),
        Err(ReadError::Connection(why)) => Err(why),
    }
}

/// Asks a server for its role. A master is a leader, and there are no terms.
struct RoleProbe {
    commands: Arc<Commands>,
    address: SocketAddr,
    session: Option<Session>,
}

impl Probe for RoleProbe {
    fn status(&mut self, limit: Duration) -> BoxFuture<'_, Result<NodeStatus, String>> {
        let ask = async move {
            let mut session = match self.session.take() {
                Some(open) => open,
                None => {
                    self.commands.connect(self.address).await.map_err(|error| error.to_string())?
                }
            };
            let Some(query) = session.query else {
                return Err("neither `ROLE`, `INFO` nor `HELLO` names a role; a system without replicas says `failover = \"none\"`".to_owned());
            };
            // Without commands, only the query of the role is sent.
            let answer = session.ask(Vec::new()).await?;
            if let Some(error) = error_of(&answer) {
                return Err(error.to_owned());
            }
            let status = query.status(&session.role, &answer);
            self.session = Some(session);
            Ok(status)
        };
        let late = move |_| format!("no answer in {limit:?}");
        Box::pin(async move { timeout(limit, ask).await.map_err(late)? })
    }
}
