//! Collects the operations of a history from several threads or tasks.

use super::Operation;
use crate::Answer;
use crate::threads::lock_ignoring_poison;
use std::collections::HashMap;
use std::sync::Mutex;
use std::thread::{self, ThreadId};

/// Records the calls of several threads, which share it by reference.
///
/// Each invocation and each completion is one tick. Each thread is one client. If the calls of a
/// thread overlap, as those of asynchronous tasks do, the thread has as many clients as it needs.
///
/// A recorder reads no clock. So it also knows the order of events under a simulated clock, such as
/// Tokio's paused one. It takes a lock before and after each call, which can hide a missing memory
/// barrier in the code under test.
#[derive(Debug)]
pub struct Recorder<Op, Ret> {
    log: Mutex<Log<Op, Ret>>,
}

#[derive(Debug)]
struct Log<Op, Ret> {
    ticks: u64,
    client_count: u64,
    /// The clients of each thread that have no open call.
    idle_clients: HashMap<ThreadId, Vec<u64>>,
    /// `None` takes the place of a call that has failed.
    operations: Vec<Option<Operation<Op, Ret>>>,
}

impl<Op, Ret> Log<Op, Ret> {
    fn tick(&mut self) -> u64 {
        self.ticks += 1;
        self.ticks - 1
    }

    /// Returns an idle client of this thread, or else a new one.
    fn take_client(&mut self, thread: ThreadId) -> u64 {
        self.idle_clients.entry(thread).or_default().pop().unwrap_or_else(|| {
            self.client_count += 1;
            self.client_count - 1
        })
    }
}

impl<Op, Ret> Recorder<Op, Ret> {
    /// Returns an empty recorder.
    #[must_use]
    pub fn new() -> Self {
        let idle_clients = HashMap::new();
        Self {
            log: Mutex::new(Log {
                ticks: 0,
                client_count: 0,
                idle_clients,
                operations: Vec::new(),
            }),
        }
    }

    /// Records the start of a call. Make the call after this, and then [complete](OpenCall::complete) it.
    pub fn invoke(&self, op: Op) -> OpenCall<'_, Op, Ret> {
        let thread = thread::current().id();
        let mut log = lock_ignoring_poison(&self.log);
        let client = log.take_client(thread);
        let start = log.tick();
        log.operations.push(Some(Operation::open(client, start, op)));
        OpenCall { recorder: self, place: log.operations.len() - 1, thread, client }
    }

    /// Returns the calls so far. Those that are not complete have an unknown outcome.
    #[must_use]
    pub fn history(&self) -> Vec<Operation<Op, Ret>>
    where
        Op: Clone,
        Ret: Clone,
    {
        lock_ignoring_poison(&self.log).operations.iter().flatten().cloned().collect()
    }
}

impl<Op, Ret> Default for Recorder<Op, Ret> {
    fn default() -> Self {
        Self::new()
    }
}

/// A call that has started. If it is dropped, as in a panic, its outcome stays unknown.
///
/// Drop a call that has timed out. It may then take effect at any later time, or never.
#[derive(Debug)]
#[must_use = "a call that is not completed has an unknown outcome, and proves nothing"]
pub struct OpenCall<'a, Op, Ret> {
    recorder: &'a Recorder<Op, Ret>,
    place: usize,
    thread: ThreadId,
    client: u64,
}

impl<Op, Ret> OpenCall<'_, Op, Ret> {
    /// Records the end of the call, and its answer.
    pub fn complete(self, ret: Ret) {
        let mut log = lock_ignoring_poison(&self.recorder.log);
        let end = log.tick();
        if let Some(operation) = &mut log.operations[self.place] {
            operation.answer = Some(Answer { end, ret });
        }
        log.idle_clients.entry(self.thread).or_default().push(self.client);
    }

    /// Records that the call certainly had no effect, as after the error "not the leader". The call
    /// leaves the history, so an answer that shows its effect is a violation.
    pub fn fail(self) {
        let mut log = lock_ignoring_poison(&self.recorder.log);
        log.operations[self.place] = None;
        log.idle_clients.entry(self.thread).or_default().push(self.client);
    }
}
