//! The operations of a history, and a recorder that collects them from several threads.

use crate::Answer;
use crate::linearizable::lock_ignoring_poison;
use std::collections::HashMap;
use std::sync::Mutex;
use std::thread::{self, ThreadId};

/// One call of a history: who made it, when, and with which answer.
///
/// Times are ticks of any one clock. A call precedes another only if it ended *before* the other
/// started, so calls with equal times are concurrent. The client only labels the drawing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Operation<Op, Ret> {
    pub(super) client: u64,
    pub(super) start: u64,
    pub(super) op: Op,
    pub(super) answer: Option<Answer<Ret>>,
}

impl<Op, Ret> Operation<Op, Ret> {
    /// Returns a call that was answered with `ret`.
    ///
    /// # Panics
    /// Panics if `end` is before `start`.
    #[track_caller]
    pub fn completed(client: u64, start: u64, end: u64, op: Op, ret: Ret) -> Self {
        assert!(start <= end, "an operation ends at {end}, before its start at {start}");
        Self { client, start, op, answer: Some(Answer { end, ret }) }
    }

    /// Returns a call of unknown outcome. It may take effect at any time after `start`, or never.
    pub fn open(client: u64, start: u64, op: Op) -> Self {
        Self { client, start, op, answer: None }
    }
}

/// Records the calls of several threads, which share it by reference.
///
/// Each invocation and each completion is one tick. Each thread is one client.
#[derive(Debug)]
pub struct Recorder<Op, Ret> {
    log: Mutex<Log<Op, Ret>>,
}

#[derive(Debug)]
struct Log<Op, Ret> {
    ticks: u64,
    clients: HashMap<ThreadId, u64>,
    operations: Vec<Operation<Op, Ret>>,
}

impl<Op, Ret> Log<Op, Ret> {
    fn tick(&mut self) -> u64 {
        self.ticks += 1;
        self.ticks - 1
    }
}

impl<Op, Ret> Recorder<Op, Ret> {
    /// Returns an empty recorder.
    #[must_use]
    pub fn new() -> Self {
        Self { log: Mutex::new(Log { ticks: 0, clients: HashMap::new(), operations: Vec::new() }) }
    }

    /// Records the start of a call. Make the call after this, and then [complete](OpenCall::complete) it.
    pub fn invoke(&self, op: Op) -> OpenCall<'_, Op, Ret> {
        let thread = thread::current().id();
        let mut log = lock_ignoring_poison(&self.log);
        let next_client = log.clients.len() as u64;
        let client = *log.clients.entry(thread).or_insert(next_client);
        let start = log.tick();
        log.operations.push(Operation::open(client, start, op));
        OpenCall { recorder: self, place: log.operations.len() - 1 }
    }

    /// Returns the calls so far. Those that are not complete have an unknown outcome.
    #[must_use]
    pub fn history(&self) -> Vec<Operation<Op, Ret>>
    where
        Op: Clone,
        Ret: Clone,
    {
        lock_ignoring_poison(&self.log).operations.clone()
    }
}

impl<Op, Ret> Default for Recorder<Op, Ret> {
    fn default() -> Self {
        Self::new()
    }
}

/// A call that has started. If it is dropped, as in a panic, its outcome stays unknown.
#[derive(Debug)]
#[must_use = "a call that is not completed has an unknown outcome, and proves nothing"]
pub struct OpenCall<'a, Op, Ret> {
    recorder: &'a Recorder<Op, Ret>,
    place: usize,
}

impl<Op, Ret> OpenCall<'_, Op, Ret> {
    /// Records the end of the call, and its answer.
    pub fn complete(self, ret: Ret) {
        let mut log = lock_ignoring_poison(&self.recorder.log);
        let end = log.tick();
        log.operations[self.place].answer = Some(Answer { end, ret });
    }
}
