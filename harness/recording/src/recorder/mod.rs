//! The clock and the history writer of a run.
//!
//! A verdict about "before" and "after" is only as good as the timestamps. The recorder follows three rules, and
//! nothing else reads a clock for the history:
//!
//! - **One clock.** Every timestamp is the time since the start of the run on this process's `CLOCK_MONOTONIC`.
//!   Timestamps are strictly increasing (a tie is moved by 1 ns), so lines are in timestamp order.
//! - **An invocation is written before the request is sent.** [`Recorder::invoke`] takes the timestamp, passes the
//!   line to the kernel with one `write(2)`, and only then returns. Even if the harness
//!   is killed at any moment, the history contains the write of every value that a client read.
//! - **A completion gets its timestamp after the answer was read.** [`Recorder::complete`] is called with the answer
//!   in hand.
//!
//! A recorded interval therefore always contains the real one. It may be too wide but never too narrow, so the
//! recorder cannot make a correct system look wrong.
//!
//! The recorder refuses what the format forbids, such as a second open operation of a process or an operation of a
//! process whose last outcome is unknown. Only a mistake in the harness can cause such an event, and the event would
//! make the history impossible to judge. Events are kept in memory only if the history is judged during the run
//! ([`Recorder::keep_events`]). Otherwise they are only counted, because a run may last a day. The recorder does not
//! judge, and it never waits for a disk: lines go to the page cache, which survives the death of this process but not
//! of the machine.
//!
//! `operations` has the steps of one operation.

mod clock;
mod failing_keys;
mod journal;
mod live_counts;
mod operations;
mod revisions;
mod service;

pub use clock::RunClock;
pub use journal::Journal;
pub(crate) use live_counts::LiveCounts;
pub use live_counts::{Count, Counts, Throughput};
pub use records::JsonLines;
pub use revisions::RevisionLog;
pub use service::ServiceLog;

use super::exchanges::ExchangeLog;
use super::live_recovery::LiveRecovery;
use crate::FaultPhase;
use failing_keys::FailingKeys;
use history::{Event, Header, Kind, Nanos, NodeId, Process, Writer};
use parking_lot::{Mutex, MutexGuard};
use records::recovery::{Attempt, Wait};
use records::values::secrets::Secrets;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::sync::OnceLock;
use std::time::Duration;
use workloads::{Completion, Properties, Workload};

/// An event could not be recorded. This ends the run with an error, and nothing is judged.
#[derive(Debug, thiserror::Error)]
pub enum RecordError {
    /// The write failed, for example because the disk is full.
    #[error("the history could not be written: {0}")]
    Write(String),
    /// A caller broke the rule that each process is sequential. This is a harness bug.
    #[error("process {process} {broke}")]
    Protocol {
        /// The process.
        process: Process,
        /// The rule that was broken, worded to complete the error message.
        broke: &'static str,
    },
}

impl From<RecordError> for records::values::exit::Failure {
    fn from(error: RecordError) -> Self {
        Self::environment(error.to_string())
    }
}

/// The clock and the history of one run, shared by workers, the nemesis and the final phases.
pub struct Recorder {
    clock: RunClock,
    secrets: Secrets,
    recovery: LiveRecovery,
    exchanges: Option<ExchangeLog>,
    /// The file `waits.jsonl`, once the [`Journal`] has started it.
    waits: OnceLock<JsonLines>,
    /// Not `parking_lot`'s lock, with which eight threads record 1.7 times as slowly.
    state: Mutex<RecorderState>,
}

type Listener = Box<dyn FnMut(&Event) + Send>;

struct RecorderState {
    writer: Writer<File>,
    /// The last timestamp, in nanoseconds; `None` before the first event.
    last: Option<u64>,
    next_process: u64,
    /// The processes of each client of the work phase, by the client's number.
    processes_of_clients: BTreeMap<usize, Vec<u64>>,
    open: BTreeSet<Process>,
    retired: BTreeSet<Process>,
    /// The number of events.
    recorded: u64,
    /// All events, if [`Recorder::keep_events`] was called.
    events: Option<Vec<Event>>,
    listener: Option<Listener>,
    keys: BTreeSet<String>,
    failing_keys: FailingKeys,
    /// Whether the system gave a malformed answer to an operation.
    has_wrong_answer: bool,
    /// How many `message` faults have started.
    message_faults_started: u64,
    /// How many of them have ended.
    message_faults_ended: u64,
    live_counts: LiveCounts,
    service: ServiceLog,
    /// Set by the first failed write. After that nothing is recorded, so that the history has no gap.
    broken: Option<String>,
}

/// An operation in flight. If it is dropped, it stays open in the history, and its outcome is unknown.
#[derive(Debug)]
#[must_use = "an operation that is never completed stays unknown"]
pub struct OpenOperation {
    process: Process,
    f: &'static str,
    key: Option<String>,
    value: Value,
    asked: Option<NodeId>,
    invoked: Nanos,
    /// Whether [`Recorder::time_out`] has counted the operation.
    has_timed_out: bool,
}

impl OpenOperation {
    /// Returns the timestamp of the invocation.
    pub fn invoked(&self) -> Nanos {
        self.invoked
    }

    /// Describes the completed operation for the state machine that follows the recovery.
    fn attempt<'a>(
        &'a self,
        completion: &'a Completion,
        node: Option<NodeId>,
        ended: Nanos,
    ) -> Attempt<'a> {
        let (kind, error, found_nothing) = match completion {
            Completion::Ok(answer) => (Kind::Ok, "", answer.is_null()),
            Completion::Fail { error } => (Kind::Fail, error.as_str(), false),
            Completion::Info { error } => (Kind::Info, error.as_str(), false),
        };
        let f = self.f;
        let key = self.key.as_deref();
        let input = &self.value;
        let invoked = self.invoked;
        let asked = self.asked.or(node);
        Attempt { f, key, input, asked, node, invoked, ended, kind, error, found_nothing }
    }
}

/// The result of [`Recorder::complete`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Completed {
    /// The time from the invocation to the completion.
    pub latency: Nanos,
    /// Whether the outcome is unknown. The process is then retired, and its worker continues with a new process
    /// number.
    pub retired: bool,
}

impl Recorder {
    /// Starts the clock and writes the header line to `file`.
    ///
    /// # Errors
    /// When the header cannot be written.
    pub fn start(file: File, header: &Header) -> Result<Self, RecordError> {
        Self::start_on(RunClock::start(), file, header)
    }

    /// Like [`start`](Self::start), on a clock that is already running.
    pub fn start_on(clock: RunClock, file: File, header: &Header) -> Result<Self, RecordError> {
        let writer = Writer::new(file, header).map_err(|e| RecordError::Write(e.to_string()))?;
        let properties =
            workloads::by_name(&header.workload).map_or(Properties::DEFAULT, Workload::properties);

        Ok(Self {
            clock,
            secrets: Secrets::known(),
            recovery: LiveRecovery::default(),
            exchanges: None,
            waits: OnceLock::new(),
            state: Mutex::new(RecorderState {
                writer,
                last: None,
                next_process: 0,
                processes_of_clients: BTreeMap::new(),
                open: BTreeSet::new(),
                retired: BTreeSet::new(),
                recorded: 0,
                events: None,
                listener: None,
                keys: BTreeSet::new(),
                failing_keys: FailingKeys::default(),
                has_wrong_answer: false,
                message_faults_started: 0,
                message_faults_ended: 0,
                live_counts: LiveCounts::default(),
                service: ServiceLog::new(properties.reads),
                broken: None,
            }),
        })
    }

    /// Returns the secrets that are masked in the history.
    pub fn secrets(&self) -> &Secrets {
        &self.secrets
    }

    /// Chooses whether to keep what built-in clients send and receive.
    pub fn keep_exchanges(self, is_wanted: bool) -> Self {
        Self { exchanges: is_wanted.then(ExchangeLog::default), ..self }
    }

    /// Waits for the answer to the operation that was `invoked` then, and keeps what its client sends and receives.
    pub async fn follow<T>(&self, invoked: Nanos, answer: impl Future<Output = T>) -> T {
        match &self.exchanges {
            Some(log) => log.record(invoked, answer).await,
            None => answer.await,
        }
    }

    /// Returns the lines that were sent and received for an operation, if they are kept.
    pub fn exchanges(&self, invoked: Nanos) -> Option<String> {
        self.exchanges.as_ref()?.get(invoked)
    }

    /// Keeps all events in memory for [`events_from`](Self::events_from). This must be called before the first event.
    #[must_use]
    pub fn keep_events(self) -> Self {
        self.lock().events.get_or_insert_default();
        self
    }

    /// Passes each further event to `listener`, which must not use the recorder.
    pub fn set_listener(&self, listener: Listener) {
        self.lock().listener = Some(listener);
    }

    /// Returns the time since the start of the run, for waits and for files other than the history. Events get their
    /// timestamps when they are written.
    #[must_use]
    pub fn now(&self) -> Nanos {
        // Simulated time stands still between timers, so events whose ties were moved are ahead of it.
        let last = if self.clock.is_simulated() { self.lock().last } else { None };
        self.clock.now().max(Nanos(last.unwrap_or(0)))
    }

    pub fn clock(&self) -> &RunClock {
        &self.clock
    }

    /// Allocates a new process number.
    #[must_use]
    pub fn new_process(&self) -> Process {
        let mut state = self.lock();
        let number = state.next_process;
        state.next_process += 1;
        Process::Client(number)
    }

    /// Notes that `process` belongs to the client of the work phase with this number.
    pub fn assign_process(&self, process: Process, client: usize) {
        if let Process::Client(number) = process {
            self.lock().processes_of_clients.entry(client).or_default().push(number);
        }
    }

    /// Returns the [assigned](Self::assign_process) processes of each client, in order.
    #[must_use]
    pub fn processes_of_clients(&self) -> Vec<Vec<u64>> {
        self.lock().processes_of_clients.values().cloned().collect()
    }

    /// Returns the state machine that follows the recovery of the system.
    pub fn recovery(&self) -> &LiveRecovery {
        &self.recovery
    }

    /// Returns whether a wait for the system that has lasted for `waited` has had its `limit`, not counting lost time.
    pub fn has_expired(&self, waited: Duration, limit: Duration) -> bool {
        let Wait { from, to, .. } = Wait::until(self.now(), waited);
        self.recovery.has_expired(from, to, limit)
    }

    /// Records one step of a fault, as an info event of the nemesis, and returns its timestamp.
    ///
    /// # Errors
    /// When the line cannot be written.
    pub fn nemesis(&self, f: &str, value: Value) -> Result<Nanos, RecordError> {
        let mut state = self.lock();
        if faults::registry::needs(f, faults::Capability::Message) {
            match FaultPhase::from_event(&value) {
                FaultPhase::Start => state.message_faults_started += 1,
                FaultPhase::End => state.message_faults_ended += 1,
            }
        }
        state.record(
            &self.clock,
            Event {
                index: 0,
                time: Nanos(0),
                process: Process::Nemesis,
                kind: Kind::Info,
                f: f.to_owned(),
                key: None,
                value,
                node: None,
                error: None,
            },
        )
    }

    /// Returns the number of the period between `message` faults that the run is in, or `None` during such a fault.
    pub fn period_without_message_faults(&self) -> Option<u64> {
        let state = self.lock();
        Some(state.message_faults_started).filter(|started| *started == state.message_faults_ended)
    }

    /// Returns the number of events.
    #[must_use]
    pub fn len(&self) -> u64 {
        self.lock().recorded
    }

    /// Returns whether there are no events yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the events from index `from` on, in order. The result is empty if events are not kept.
    #[must_use]
    pub fn events_from(&self, from: usize) -> Vec<Event> {
        self.lock()
            .events
            .as_ref()
            .and_then(|events| events.get(from..))
            .unwrap_or_default()
            .to_vec()
    }

    /// Returns the number of distinct keys.
    #[must_use]
    pub fn keys(&self) -> u64 {
        self.lock().keys.len() as u64
    }

    /// Returns the keys whose last reads or writes all failed, over at least `span`. The worst come first.
    pub fn failing_keys(&self, span: Duration) -> Vec<String> {
        self.lock().failing_keys.suspects(span)
    }

    /// Returns whether the system has given a malformed answer to any operation.
    #[must_use]
    pub fn has_wrong_answer(&self) -> bool {
        self.lock().has_wrong_answer
    }

    /// Returns, for each function, how many operations have ended as ok, fail and info so far.
    #[must_use]
    pub fn counts(&self) -> Counts {
        self.lock().live_counts.counts()
    }

    /// Returns when each node last served clients.
    pub fn service(&self) -> ServiceLog {
        self.lock().service.clone()
    }

    /// Returns the rate and latency since the last call, for the live line.
    #[must_use]
    pub fn take_throughput(&self) -> Throughput {
        self.lock().live_counts.take_throughput()
    }

    fn lock(&self) -> MutexGuard<'_, RecorderState> {
        // A panic in another thread leaves at worst an event that was written but not counted.
        self.state.lock()
    }
}

impl RecorderState {
    /// Takes a timestamp, then writes and counts one event.
    fn record(&mut self, clock: &RunClock, mut event: Event) -> Result<Nanos, RecordError> {
        if let Some(why) = &self.broken {
            return Err(RecordError::Write(why.clone()));
        }
        event.time = Nanos(next_timestamp(clock.now().0, self.last));
        event.index = self.recorded;
        if let Err(error) = self.writer.append(&event) {
            self.broken = Some(error.to_string());
            return Err(RecordError::Write(error.to_string()));
        }
        let time = event.time;
        self.last = Some(time.0);
        self.recorded += 1;
        if let Some(key) = event.key.as_ref().filter(|key| !self.keys.contains(*key)) {
            self.keys.insert(key.clone());
        }
        if let Some(listener) = &mut self.listener {
            listener(&event);
        }
        if let Some(events) = &mut self.events {
            events.push(event);
        }
        Ok(time)
    }
}

/// Returns the timestamp of an event at `now`. It is later than `last`, by 1 ns if the clock did not advance.
fn next_timestamp(now: u64, last: Option<u64>) -> u64 {
    now.max(last.map_or(0, |last| last.saturating_add(1)))
}

#[cfg(test)]
mod tests;
