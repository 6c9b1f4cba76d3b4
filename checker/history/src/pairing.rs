//! Pairs each completion with its invocation, and refuses impossible sequences of events.
//!
//! This module never repairs a history. An event that cannot follow the previous ones is refused
//! with a reason, because the program that wrote it may have made other mistakes too.
//!
//! Pairing is the only part of reading that cannot run in parallel, so it does little more per
//! event than look up the process. Names are interned only for invocations, because a completion
//! must repeat them.

use crate::name::NameInterner;
use crate::operation::Unusual;
use crate::{Event, Kind, Nanos, NodeId, Operation, Outcome, Process};
use serde_json::Value;
use std::collections::HashMap;

/// How the events of a history are ordered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// By timestamp. Used for native histories, which are recorded with a single clock. Events with
    /// equal times are concurrent.
    Time,
    /// By position in the file. Used for histories from other tools, whose clocks are unreliable.
    Position,
}

/// An event that borrows its strings. `V` is the form in which its value was read.
#[derive(Debug)]
#[non_exhaustive]
pub struct BorrowedEvent<'a, V = Value> {
    /// See [`Event::index`].
    pub index: u64,
    /// See [`Event::time`].
    pub time: Nanos,
    /// See [`Event::process`].
    pub process: Process,
    /// See [`Event::kind`].
    pub kind: Kind,
    /// See [`Event::f`].
    pub f: &'a str,
    /// See [`Event::key`].
    pub key: Option<&'a str>,
    /// See [`Event::value`].
    pub value: V,
    pub(crate) node: Option<NodeId>,
    pub(crate) error: Option<&'a str>,
}

impl<'a> BorrowedEvent<'a> {
    /// Borrows the strings of an event and takes its value, leaving null.
    pub(crate) fn of(event: &'a mut Event) -> Self {
        Self {
            index: event.index,
            time: event.time,
            process: event.process,
            kind: event.kind,
            f: &event.f,
            key: event.key.as_deref(),
            value: event.value.take(),
            node: event.node,
            error: event.error.as_deref(),
        }
    }

    /// Converts this into an owned event.
    pub(crate) fn into_event(self) -> Event {
        Event {
            index: self.index,
            time: self.time,
            process: self.process,
            kind: self.kind,
            f: self.f.to_owned(),
            key: self.key.map(str::to_owned),
            value: self.value,
            node: self.node,
            error: self.error.map(str::to_owned),
        }
    }
}

/// The operations so far, and what each process is doing.
pub(crate) struct Pairing {
    order: Order,
    previous: Option<(u64, Nanos)>,
    clients: ClientStates,
    names: NameInterner,
    operations: Vec<Operation>,
    nemesis: Vec<Event>,
    has_equal_times: bool,
}

/// What a client process is doing.
#[derive(Clone, Copy)]
enum ClientState {
    /// No operation is open. The last one ended at this time or position.
    Idle(u64),
    /// An operation is open. Holds its position in the list of operations.
    Open(usize),
    /// The operation with this event index ended with an unknown outcome. The process must not
    /// invoke another one.
    Retired(u64),
}

/// The initial state of a process. No operation starts at `u64::MAX`, so this never sets
/// `has_equal_times`.
const NEW_CLIENT: ClientState = ClientState::Idle(u64::MAX);

impl Default for Pairing {
    fn default() -> Self {
        Self::new(Order::Position)
    }
}

impl Pairing {
    pub(crate) fn new(order: Order) -> Self {
        Self {
            order,
            previous: None,
            clients: ClientStates::default(),
            names: NameInterner::new(),
            operations: Vec::new(),
            nemesis: Vec::new(),
            has_equal_times: false,
        }
    }

    /// Adds the next event. The error says why the event cannot follow the previous ones.
    pub(crate) fn push(&mut self, position: u64, line: BorrowedEvent<'_>) -> Result<(), String> {
        self.check_order(&line)?;
        let coordinate = match self.order {
            Order::Time => line.time.0,
            Order::Position => position,
        };
        match (line.process, line.kind) {
            (Process::Nemesis, Kind::Info) => {
                self.nemesis.push(line.into_event());
                Ok(())
            }
            (Process::Nemesis, kind) => {
                Err(format!("the nemesis has an event of type {}, expected info", kind_name(kind)))
            }
            (Process::Client(process), Kind::Invoke) => self.invoke(process, coordinate, line),
            (Process::Client(process), _) => self.complete(process, coordinate, line),
        }
    }

    /// Returns whether some process invoked an operation at the same timestamp as its previous
    /// completion.
    pub(crate) fn has_equal_times(&self) -> bool {
        self.has_equal_times
    }

    pub(crate) fn order(&self) -> Order {
        self.order
    }

    /// Returns the operation that a process has invoked and not completed.
    pub(crate) fn open_operation(&mut self, process: Process) -> Option<&Operation> {
        let Process::Client(process) = process else { return None };
        match *self.clients.get(process) {
            ClientState::Open(place) => Some(&self.operations[place]),
            ClientState::Idle(_) | ClientState::Retired(_) => None,
        }
    }

    /// Lets a process invoke again after an info. If this returns true, the caller must renumber the process later.
    pub(crate) fn revive(&mut self, process: u64) -> bool {
        let client = self.clients.get(process);
        let is_retired = matches!(client, ClientState::Retired(_));
        if is_retired {
            *client = NEW_CLIENT;
        }
        is_retired
    }

    /// Returns the operations, and the events of the nemesis.
    pub(crate) fn finish(self) -> (Vec<Operation>, Vec<Event>) {
        (self.operations, self.nemesis)
    }

    fn check_order(&mut self, line: &BorrowedEvent<'_>) -> Result<(), String> {
        if let Some((index, time)) = self.previous {
            if line.index <= index {
                return Err(format!(
                    "index {} after index {index}, expected a greater one",
                    line.index
                ));
            }
            if self.order == Order::Time && line.time < time {
                return Err(format!(
                    "index {} has time {}, which is before the time {} of index {index}",
                    line.index, line.time.0, time.0
                ));
            }
        }
        self.previous = Some((line.index, line.time));
        Ok(())
    }

    /// Opens an operation. `coordinate` is the time or the position of the event, whichever orders the history.
    fn invoke(
        &mut self,
        process: u64,
        coordinate: u64,
        line: BorrowedEvent<'_>,
    ) -> Result<(), String> {
        let client = self.clients.get(process);
        match client {
            ClientState::Idle(ended) => {
                self.has_equal_times |= *ended == coordinate;
                *client = ClientState::Open(self.operations.len());
            }
            ClientState::Open(open) => {
                let open = self.operations[*open].index;
                return Err(format!(
                    "process {process} invokes again while its operation {open} is open"
                ));
            }
            ClientState::Retired(last) => {
                return Err(format!(
                    "process {process} invokes again although its operation {last} ended as info, \
                     which retires its number"
                ));
            }
        }

        // An operation has no field for an error on its invocation.
        let unusual = line.error.map(|error| {
            let asked_error = Some(self.names.intern(error));
            Box::new(Unusual { asked: line.node, asked_error, ..Unusual::default() })
        });
        self.operations.push(Operation {
            index: line.index,
            process: line.process,
            f: self.names.intern(line.f),
            key: line.key.map(|key| self.names.intern(key)),
            input: line.value,
            node: line.node,
            invoked: line.time,
            start: coordinate,
            end: None,
            outcome: Outcome::Info { index: None, time: None, error: None },
            unusual,
        });
        Ok(())
    }

    /// Closes the open operation of a process, which must have the event's function and key.
    fn complete(
        &mut self,
        process: u64,
        coordinate: u64,
        line: BorrowedEvent<'_>,
    ) -> Result<(), String> {
        let client = self.clients.get(process);
        let ClientState::Open(place) = *client else {
            return Err(format!(
                "{} of process {process}, which has no open operation",
                kind_name(line.kind)
            ));
        };
        let operation = &mut self.operations[place];

        let same_key = match (&operation.key, line.key) {
            (Some(invoked), Some(completed)) => invoked.equals(completed),
            (None, None) => true,
            _ => false,
        };
        if !same_key || !operation.f.equals(line.f) {
            return Err(explain_mismatch(process, operation, &line));
        }

        *client = match line.kind {
            // The operation gets no end, because it may still take effect at any later time.
            Kind::Info => ClientState::Retired(operation.index),
            _ => {
                operation.end = Some(coordinate);
                ClientState::Idle(coordinate)
            }
        };
        record_completion(operation, line, &mut self.names);
        Ok(())
    }
}

/// Records a completion in its operation.
///
/// What has no field in the operation goes into its [`Unusual`] part, which is allocated only when needed: a node other
/// than the invocation's, the error of an ok, and the value of a fail or info that differs from the input.
fn record_completion(operation: &mut Operation, line: BorrowedEvent<'_>, names: &mut NameInterner) {
    let index = line.index;
    let time = line.time;
    let error = line.error.map(|error| names.intern(error));

    let invoked_node = operation.node;
    operation.node = line.node.or(invoked_node);
    let mut unusual = operation.unusual.take();
    if invoked_node != line.node {
        unusual.get_or_insert_default();
    }

    let mut keep_if_different = |value: Value| {
        if value != operation.input {
            unusual.get_or_insert_default().value = Some(value);
        }
    };
    operation.outcome = match line.kind {
        Kind::Ok => {
            if error.is_some() {
                unusual.get_or_insert_default().ok_error = error;
            }
            Outcome::Ok { index, time, value: line.value }
        }
        Kind::Fail => {
            keep_if_different(line.value);
            Outcome::Fail { index, time, error }
        }
        // The value of an info is not an answer. As in a fail, the value usually repeats the
        // argument, and is stored only if it differs.
        // An invocation never gets here.
        Kind::Info | Kind::Invoke => {
            keep_if_different(line.value);
            Outcome::Info { index: Some(index), time: Some(time), error }
        }
    };

    if let Some(unusual) = &mut unusual {
        unusual.asked = invoked_node;
        unusual.answered = line.node;
    }
    operation.unusual = unusual;
}

/// Explains why this completion does not belong to this operation.
fn explain_mismatch(process: u64, operation: &Operation, line: &BorrowedEvent<'_>) -> String {
    let kind = kind_name(line.kind);
    let index = operation.index;
    if operation.f != line.f {
        let f = line.f;
        let invoked = &operation.f;
        format!("{kind} of `{f}`, but process {process} had invoked `{invoked}` (index {index})")
    } else {
        let said = describe_key(line.key);
        let invoked = describe_key(operation.key.as_deref());
        format!(
            "{kind} with {said}, but process {process} had invoked with {invoked} (index {index})"
        )
    }
}

/// Processes numbered below this limit are stored in a vector, at sixteen bytes each.
const DENSE_LIMIT: u64 = 1 << 16;

/// The state of each process. Native histories number their processes from 0, but foreign histories
/// may use any numbers.
#[derive(Default)]
struct ClientStates {
    dense: Vec<ClientState>,
    sparse: HashMap<u64, ClientState>,
}

impl ClientStates {
    fn get(&mut self, process: u64) -> &mut ClientState {
        if process >= DENSE_LIMIT {
            return self.sparse.entry(process).or_insert(NEW_CLIENT);
        }
        let place = process as usize;
        if place >= self.dense.len() {
            self.dense.resize(place + 1, NEW_CLIENT);
        }
        &mut self.dense[place]
    }
}

fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Invoke => "invoke",
        Kind::Ok => "ok",
        Kind::Fail => "fail",
        Kind::Info => "info",
    }
}

fn describe_key(key: Option<&str>) -> String {
    key.map_or_else(|| "no key".to_owned(), |key| format!("key `{key}`"))
}
