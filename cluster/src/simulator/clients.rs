//! The simulated clients. They read, write, compare-and-set and delete, retry after errors, and
//! record the results.
//!
//! Some clients always use the same node, which forwards requests to the leader if necessary. For
//! each node, one of these clients only reads, so that a deposed leader also receives reads. The
//! other clients follow the leader.
//!
//! The results follow the same rules as for real clients. An answer completes the operation.
//! Without an answer, the operation failed if every attempt was rejected; otherwise its outcome is
//! unknown. After an unknown outcome, the client continues as a new process with a new session.

use super::event_queue::{EventQueue, SimulationEvent};
use super::random::{Purpose, Random};
use super::requests::{Call, Reply, Request, RequestKind};
use super::{MS, Plan, SECOND, Time};
use crate::raft::NodeId;

/// The timeout of one attempt.
const ATTEMPT_TIMEOUT: Time = 500 * MS;
/// The timeout of an operation, which may take several attempts.
const OPERATION_TIMEOUT: Time = 2 * SECOND;
/// The target rate of all clients together, assuming instant answers. With faults, the actual rate
/// is a little over 100 per second.
const OPERATIONS_PER_SECOND: u64 = 420;
/// The number of keys in use at a time.
const KEYS: u64 = 8;
/// A key is retired after this many operations.
const KEY_OPERATIONS_MAX: u64 = 300;
/// A key is retired after this many operations with an unknown outcome.
const KEY_UNKNOWN_MAX: u64 = 10;

/// The kind of a history event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The operation was invoked.
    Invoke,
    /// The operation happened.
    Ok,
    /// The operation did not happen.
    Fail,
    /// The operation may or may not have happened, or may happen later.
    Info,
}

/// A history event: the invocation or completion of an operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClientEvent {
    /// The simulated time.
    pub time: Time,
    /// The process ID. It is not reused after [`Kind::Info`].
    pub process: u64,
    /// The node that received the last attempt.
    pub node: NodeId,
    /// The kind of the event.
    pub kind: Kind,
    /// The operation.
    pub call: Call,
    /// The value returned by a successful read; `None` if the key does not exist.
    pub value: Option<i64>,
    /// Why the operation failed, or why its outcome is unknown. `mismatch` means that a
    /// compare-and-set found another value.
    pub error: Option<&'static str>,
}

#[derive(Clone, Debug)]
struct Client {
    process: u64,
    /// The node that this client always uses, if any.
    pinned: Option<NodeId>,
    only_reads: bool,
    target: NodeId,
    /// The number of the current attempt. Answers to earlier attempts are ignored.
    attempt: u64,
    /// The session; 0 if none is open.
    session: u64,
    sequence: u64,
    current: Option<CurrentOperation>,
}

/// The current operation.
#[derive(Clone, Copy, Debug)]
struct CurrentOperation {
    call: Call,
    deadline: Time,
    may_have_happened: bool,
}

#[derive(Clone, Copy, Debug)]
struct KeyState {
    name: u64,
    used: u64,
    unknown: u64,
    last: Option<i64>,
}

/// The simulated clients of a cluster.
pub(super) struct Clients {
    nodes: u64,
    /// Whether the read-only clients use lease reads.
    leases: bool,
    random: Random,
    clients: Vec<Client>,
    keys: Vec<KeyState>,
    next_key: u64,
    next_value: i64,
    next_process: u64,
    pub(super) history: Vec<ClientEvent>,
    /// Whether the clients have stopped starting new operations.
    pub(super) stopped: bool,
    /// When a write was last acknowledged.
    pub(super) last_change: Time,
}

impl Clients {
    /// Creates the clients for a cluster with up to this many nodes.
    pub(super) fn new(plan: &Plan, nodes: u64) -> Clients {
        // One pinned reader per node comes first, then two pinned writers. The rest follow the leader.
        let client = |number: u64| Client {
            process: number,
            pinned: (number < nodes + 2).then_some(1 + number % nodes),
            only_reads: number < nodes,
            target: 1 + number % nodes,
            attempt: 0,
            session: 0,
            sequence: 0,
            current: None,
        };

        let count = 2 * nodes + 2;
        let key = |name| KeyState { name, used: 0, unknown: 0, last: None };
        Clients {
            nodes,
            leases: plan.has_leases(),
            random: Random::new(plan.seed, plan.episode, Purpose::Clients),
            clients: (0..count).map(client).collect(),
            keys: (0..KEYS).map(key).collect(),
            next_key: KEYS,
            next_value: 1,
            next_process: count,
            history: Vec::new(),
            stopped: false,
            last_change: 0,
        }
    }

    /// Starts all clients at slightly different times.
    pub(super) fn start(&mut self, queue: &mut EventQueue) {
        for client in 0..self.clients.len() {
            let time = self.random.between(MS, 100 * MS);
            queue.add(time, SimulationEvent::ClientStep { client, attempt: 0 });
        }
    }

    /// Restarts the idle clients after a stop.
    pub(super) fn resume(&mut self, now: Time, queue: &mut EventQueue) {
        self.stopped = false;
        for number in 0..self.clients.len() {
            let Client { attempt, current, .. } = self.clients[number];
            if current.is_none() {
                let time = now + self.random.between(MS, 100 * MS);
                queue.add(time, SimulationEvent::ClientStep { client: number, attempt });
            }
        }
    }

    /// Returns the network delay between a client and a node.
    pub(super) fn network_delay(&mut self) -> Time {
        self.random.between(MS / 10, MS / 2)
    }

    /// Starts the next operation of a client, or retries the current one.
    ///
    /// Does nothing if the client has made another attempt since `attempt`. A client that writes
    /// and has no session opens one first.
    pub(super) fn start_or_retry(
        &mut self,
        now: Time,
        client: usize,
        attempt: u64,
        queue: &mut EventQueue,
    ) {
        let Client { attempt: newest, current, session, only_reads, .. } = self.clients[client];
        let is_idle = current.is_none();
        if attempt != newest || (self.stopped && is_idle) {
            return;
        }
        let needs_session = session == 0 && !only_reads;
        if is_idle && needs_session {
            return self.send_request(now, client, RequestKind::OpenSession, queue);
        }
        if is_idle {
            self.start_operation(now, client);
        }
        if let Some(CurrentOperation { call, .. }) = self.clients[client].current {
            self.send_request(now, client, RequestKind::Call(call), queue);
        }
    }

    /// Chooses the next operation of an idle client, and records its invocation.
    fn start_operation(&mut self, now: Time, client: usize) {
        let only_reads = self.clients[client].only_reads;
        let call = self.choose_call(only_reads);
        let client = &mut self.clients[client];
        client.sequence += 1;
        client.target = client.pinned.unwrap_or(client.target);
        client.current = Some(CurrentOperation {
            call,
            deadline: now + OPERATION_TIMEOUT,
            may_have_happened: false,
        });
        self.history.push(client.event(now, Kind::Invoke, call));
    }

    /// Sends a new attempt of client `number` to its target node, and schedules its timeout.
    fn send_request(
        &mut self,
        now: Time,
        number: usize,
        kind: RequestKind,
        queue: &mut EventQueue,
    ) {
        let arrival = now + self.network_delay();
        let client = &mut self.clients[number];
        client.attempt += 1;
        let Client { attempt, session, sequence, target, .. } = *client;
        // A pinned client cannot turn to the leader, so its node forwards the request.
        let forward = client.pinned.is_some();
        let by_lease = self.leases && client.only_reads;
        let request =
            Request { client: number, attempt, session, sequence, kind, forward, by_lease };
        queue.add(arrival, SimulationEvent::Request { node: target, request });
        queue.add(
            now + ATTEMPT_TIMEOUT,
            SimulationEvent::AttemptTimeout { client: number, attempt },
        );
    }

    /// Handles an attempt that was not answered in time.
    pub(super) fn attempt_timed_out(
        &mut self,
        now: Time,
        client: usize,
        attempt: u64,
        queue: &mut EventQueue,
    ) {
        if self.clients[client].attempt == attempt {
            self.attempt_failed(
                now, client, None, "timeout", /* may_have_happened */ true, queue,
            );
        }
    }

    /// Handles the answer to a client's latest attempt. Answers to earlier attempts are ignored.
    pub(super) fn answered(
        &mut self,
        now: Time,
        client: usize,
        attempt: u64,
        reply: Reply,
        queue: &mut EventQueue,
    ) {
        if self.clients[client].attempt != attempt {
            return;
        }

        let may_have_happened = matches!(reply, Reply::Unknown);
        match reply {
            Reply::Opened(session) => {
                self.clients[client].session = session;
                self.clients[client].sequence = 0;
                self.schedule_next(now + MS, client, queue);
            }
            Reply::NotLeader(leader) => {
                self.attempt_failed(now, client, leader, "not-leader", may_have_happened, queue);
            }
            Reply::Refused(why) => {
                self.attempt_failed(now, client, None, why, may_have_happened, queue)
            }
            Reply::Unknown => {
                self.attempt_failed(now, client, None, "unknown", may_have_happened, queue)
            }
            Reply::Done => self.complete(now, client, Kind::Ok, None, None, queue),
            Reply::Value(value) => self.complete(now, client, Kind::Ok, value, None, queue),
            Reply::Mismatch => {
                self.complete(now, client, Kind::Fail, None, Some("mismatch"), queue)
            }
        }
    }

    /// Handles an inconclusive attempt: retries if time remains, and completes the operation
    /// otherwise.
    ///
    /// `number` is the client. Unless it is pinned, it turns to `leader` if the reply named one, or
    /// else to the next node. `why` becomes the error in the history.
    fn attempt_failed(
        &mut self,
        now: Time,
        number: usize,
        leader: Option<NodeId>,
        why: &'static str,
        may_have_happened: bool,
        queue: &mut EventQueue,
    ) {
        let pause = self.random.between(5 * MS, 40 * MS);
        let nodes = self.nodes;
        let client = &mut self.clients[number];
        if client.pinned.is_none() {
            let next_node = 1 + client.target % nodes;
            client.target = leader.unwrap_or(next_node);
        }

        if let Some(current) = &mut client.current {
            let is_write = !matches!(current.call, Call::Read { .. });
            // A read changes nothing, so it can be recorded as failed even if its outcome is unknown.
            current.may_have_happened |= may_have_happened && is_write;
            if now + pause >= current.deadline {
                let kind = if current.may_have_happened { Kind::Info } else { Kind::Fail };
                return self.complete(now, number, kind, None, Some(why), queue);
            }
        }

        self.schedule_next(now + pause, number, queue);
    }

    /// Ends the client's current attempt, and schedules its next step at `time`. Late answers are
    /// ignored.
    fn schedule_next(&mut self, time: Time, client: usize, queue: &mut EventQueue) {
        self.clients[client].attempt += 1;
        queue.add(
            time,
            SimulationEvent::ClientStep { client, attempt: self.clients[client].attempt },
        );
    }

    /// Records how the current operation of client `number` ended, and schedules the next one.
    /// `value` is what a read returned.
    fn complete(
        &mut self,
        now: Time,
        number: usize,
        kind: Kind,
        value: Option<i64>,
        error: Option<&'static str>,
        queue: &mut EventQueue,
    ) {
        let client = &mut self.clients[number];
        let Some(CurrentOperation { call, .. }) = client.current.take() else { return };
        self.history.push(ClientEvent { value, error, ..client.event(now, kind, call) });

        if kind == Kind::Info {
            // The operation stays open for ever, so the client goes on as a new process.
            client.process = self.next_process;
            client.session = 0;
            self.next_process += 1;
        }
        if kind == Kind::Ok && !matches!(call, Call::Read { .. }) {
            self.last_change = now;
        }

        self.update_key(call, kind, value);
        let mean_pause = self.clients.len() as u64 * SECOND / OPERATIONS_PER_SECOND;
        let next = now + self.random.between(mean_pause / 2, mean_pause * 3 / 2);
        self.schedule_next(next, number, queue);
    }

    fn update_key(&mut self, call: Call, kind: Kind, value: Option<i64>) {
        let Some(key) = self.keys.iter_mut().find(|key| key.name == call.key()) else { return };
        key.unknown += u64::from(kind == Kind::Info);
        if kind == Kind::Ok {
            key.last = match call {
                Call::Read { .. } => value,
                Call::Write { value, .. } => Some(value),
                Call::Cas { to, .. } => Some(to),
                Call::Delete { .. } => None,
            };
        }
    }

    /// Draws an operation: 25% reads, 37% writes, 28% compare-and-sets and 10% deletes. First
    /// replaces the drawn key if it is due to retire.
    fn choose_call(&mut self, only_reads: bool) -> Call {
        let place = self.random.below(KEYS) as usize;
        let kind = if only_reads { 0 } else { self.random.below(100) };
        if self.keys[place].used >= KEY_OPERATIONS_MAX
            || self.keys[place].unknown >= KEY_UNKNOWN_MAX
        {
            self.keys[place] = KeyState { name: self.next_key, used: 0, unknown: 0, last: None };
            self.next_key += 1;
        }

        self.keys[place].used += 1;
        let KeyState { name: key, last, .. } = self.keys[place];
        let value = self.next_value;
        match kind {
            0..25 => Call::Read { key },
            25..62 => {
                self.next_value += 1;
                Call::Write { key, value }
            }
            62..90 => {
                self.next_value += 1;
                Call::Cas { key, from: last, to: value }
            }
            _ => Call::Delete { key },
        }
    }
}

impl Client {
    fn event(&self, time: Time, kind: Kind, call: Call) -> ClientEvent {
        let Client { process, target: node, .. } = *self;
        ClientEvent { time, process, node, kind, call, value: None, error: None }
    }
}
