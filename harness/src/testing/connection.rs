//! Turns a user's client into a client of a run: chooses the node, enforces the timeout, and classifies the outcome.
//!
//! Invariants:
//!
//! - An operation fails definitely only if the client says so, or if no client ever saw it.
//! - After an unknown outcome the connection is not used again, so a late answer cannot be taken for another.
//! - The user's code runs on threads of its own, so it cannot hold up the proxies or the recorder.

use super::client::{Answer, Job, Serve};
use engine::NewClient;
use history::NodeId;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use systems::described::ClientRequest;
use systems::{ClientNotes, ClientSettings, ProtocolBreach, Route, patience};
use tokio::sync::{mpsc, oneshot};
use workloads::{
    BoxFuture, CONFLICT, ClientError, ErrorClass, Invocation, KvAnswer, KvClient, KvOperation,
};

/// How long the threads of clients may take to end after a run. Their sockets have been closed by then.
const END_LIMIT: Duration = Duration::from_secs(2);
/// The pause after a client has failed, so that a broken one is not created in a tight loop.
const PAUSE: Duration = Duration::from_millis(20);

/// How many threads may hang in operations that have timed out. Each holds three file descriptors of this process.
const MOST_HANGING: usize = 200;

/// The connections of a run.
pub(super) struct Connections {
    serve: Serve,
    threads: Mutex<Vec<JoinHandle<()>>>,
    /// Every connection that is in use holds a clone.
    in_use: Arc<()>,
}

impl Connections {
    pub(super) fn new(serve: Serve) -> Arc<Self> {
        Arc::new(Self { serve, threads: Mutex::default(), in_use: Arc::default() })
    }

    pub(super) fn factory(self: &Arc<Self>) -> NewClient {
        let connections = Arc::clone(self);
        Arc::new(move |settings, observers| {
            Box::new(RustClient {
                connections: Arc::clone(&connections),
                settings: settings.clone(),
                notes: Arc::clone(&observers.notes),
                moves: 0,
                connection: None,
                asked: None,
            })
        })
    }

    /// Waits for the threads to end. A thread cannot be killed, so one that blocks for ever is left alone.
    pub(super) fn join(&self) {
        let end = Instant::now() + END_LIMIT;
        for thread in std::mem::take(&mut *self.threads.lock()) {
            while !thread.is_finished() && Instant::now() < end {
                std::thread::sleep(Duration::from_millis(1));
            }
            if thread.is_finished() {
                // A panic during an operation has been reported, and any other does not affect the history.
                let _ = thread.join();
            }
        }
    }

    /// Starts a thread that connects to `address` and performs jobs. Returns `None` if too many threads hang.
    fn open(&self, address: SocketAddr) -> Option<Connection> {
        let mut threads = self.threads.lock();
        threads.retain(|thread| !thread.is_finished());
        if threads.len() >= MOST_HANGING + Arc::strong_count(&self.in_use) {
            return None;
        }
        let (jobs, mut queue) = mpsc::unbounded_channel();
        let (refusal, unconnected) = oneshot::channel();
        let serve = Arc::clone(&self.serve);
        let thread = std::thread::Builder::new().name("client".to_owned()).spawn(move || {
            if let Err(error) = serve(address, &mut queue) {
                let _ = refusal.send(error.to_string());
            }
        });
        // Without a thread the channels are closed, and the outcome is unknown as after a panic.
        threads.extend(thread);
        Some(Connection { jobs, unconnected, _in_use: Arc::clone(&self.in_use) })
    }
}

/// The channels to the thread of one connection. Dropping them ends the thread once it is idle.
struct Connection {
    jobs: mpsc::UnboundedSender<Job>,
    /// Receives the error if connecting fails.
    unconnected: oneshot::Receiver<String>,
    _in_use: Arc<()>,
}

struct RustClient {
    connections: Arc<Connections>,
    settings: ClientSettings,
    notes: Arc<dyn ClientNotes>,
    /// How often this client has moved on to the next node.
    moves: usize,
    connection: Option<Connection>,
    asked: Option<NodeId>,
}

impl RustClient {
    /// Returns the node to ask. A client that is not pinned stays with a node until that node refuses.
    fn target(&self) -> NodeId {
        let ClientSettings { route, addresses, first, .. } = &self.settings;
        match route {
            Route::Node(node) => *node,
            Route::Leader => {
                let place = (first + self.moves) % addresses.len();
                *addresses.keys().nth(place).expect("the place is in range")
            }
        }
    }

    /// Hands an operation to the connection's thread, and awaits the answer. An error gives up the connection.
    async fn ask(&mut self, op: &Invocation, deadline: Duration) -> Result<Answer, ClientError> {
        let node = self.target();
        self.asked = Some(node);
        let open = || self.connections.open(self.settings.addresses[&node]);
        let Some(mut connection) = self.connection.take().or_else(open) else {
            // Too many threads of abandoned connections are blocked. They end once the server answers or closes them.
            let why = format!(
                "{MOST_HANGING} clients still wait for answers; give the client a read timeout"
            );
            self.notes.log_output(format!("{} at {node}: {why}\n", op.f).as_bytes());
            tokio::time::sleep(PAUSE).await;
            return Err(ClientError::definite("not-connected", why));
        };

        let (reply, answer) = oneshot::channel();
        // If the thread has ended, the job is dropped, which closes `answer`.
        let _ = connection.jobs.send((op.clone(), reply));

        let limit = deadline.min(self.settings.attempt);
        let error = match patience::timeout(limit, Some(node), answer).await {
            Err(_elapsed) => unknown("timeout", format!("no answer within {limit:?}")),
            Ok(Err(_thread_ended)) => match connection.unconnected.try_recv() {
                Ok(why) => ClientError::definite("not-connected", why),
                Err(_) => self.finding("client-panic", "it panicked".to_owned(), op),
            },
            Ok(Ok(client_result)) => match client_result {
                Err(error) => unknown("client-error", error.to_string()),
                Ok(answer) => {
                    self.notes.answered();
                    let is_refused = matches!(answer, Answer::Refused(why) if why != CONFLICT);
                    if is_refused && self.settings.route == Route::Leader {
                        // Drop the connection, and look for the leader at the next node.
                        self.moves += 1;
                    } else {
                        self.connection = Some(connection);
                    }
                    return Ok(answer);
                }
            },
        };

        self.notes.log_output(format!("{} at {node}: {error}\n", op.f).as_bytes());
        self.moves += 1;
        tokio::time::sleep(PAUSE).await;
        Err(error)
    }

    /// Reports a mistake of the client itself. The run can then not be valid.
    fn finding(&self, code: &'static str, what: String, op: &Invocation) -> ClientError {
        let request = Some(format!("`{}`", op.fields()));
        let finding = ProtocolBreach {
            node: self.asked,
            what,
            request,
            stderr_lines: Vec::new(),
            is_late: false,
        };
        let text = finding.to_string();
        self.notes.finding(finding);
        unknown(code, text)
    }

    /// Performs `op`, and accepts only answers that fit `request`.
    async fn perform<R: ClientRequest>(
        &mut self,
        op: &Invocation,
        request: &R,
        deadline: Duration,
    ) -> Result<R::Output, ClientError> {
        let answer = self.ask(op, deadline).await?;
        let output = match &answer {
            Answer::Done => request.ok(None),
            // The value might be `false`, so it must not count as a successful compare-and-set.
            Answer::Value(_) if request.mismatch().is_some() => Err("fits no cas".to_owned()),
            Answer::Value(value) => request.ok(Some(value)),
            Answer::Mismatch => request.mismatch().ok_or_else(|| "fits only a cas".to_owned()),
            Answer::Refused(why) => return Err(ClientError::definite(why, *why)),
        };
        output.map_err(|why| {
            self.finding("client-answer", format!("it returned `{answer:?}`, which {why}"), op)
        })
    }
}

fn unknown(code: &'static str, message: String) -> ClientError {
    ClientError { class: ErrorClass::Indefinite, code, message }
}

/// An operation of a user's workload. Only that workload knows which answers fit.
struct OwnRequest<'a>(&'a Invocation);

impl ClientRequest for OwnRequest<'_> {
    type Output = Value;

    fn fields(&self) -> Value {
        self.0.fields()
    }

    fn ok(&self, value: Option<&Value>) -> Result<Value, String> {
        Ok(value.unwrap_or(&self.0.value).clone())
    }
}

impl KvClient for RustClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        let (f, value) = match operation {
            KvOperation::Read { .. } => ("read", Value::Null),
            KvOperation::Write { value, .. } => ("write", json!(value)),
            KvOperation::Cas { from, to, .. } => ("cas", json!([from, to])),
            KvOperation::Delete { .. } => ("delete", Value::Null),
        };
        let op = Invocation { f, key: Some(operation.key().to_owned()), value };
        Box::pin(async move { self.perform(&op, operation, deadline).await })
    }

    fn request<'a>(
        &'a mut self,
        op: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        Box::pin(async move {
            match workloads::by_name(self.settings.workload) {
                Some(_) => self.perform(op, op, deadline).await,
                None => self.perform(op, &OwnRequest(op), deadline).await,
            }
        })
    }

    /// Chooses the node, so that the invocation in the history names the node that is asked.
    fn ready(&mut self) -> BoxFuture<'_, ()> {
        self.asked = Some(self.target());
        Box::pin(async {})
    }

    fn node(&self) -> Option<NodeId> {
        self.asked
    }
}
