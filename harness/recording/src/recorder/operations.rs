//! Records the invocation, the timeout and the completion of an operation.

use super::{Completed, OpenOperation, RecordError, Recorder};
use history::{Event, Kind, Nanos, NodeId, Process};
use records::recovery::{Input, Timeout, WaitRecord};
use workloads::{Completion, Invocation};

impl Recorder {
    /// Records the invocation of an operation by `process`, on `node` if known. When this returns,
    /// the kernel has the line, so the request may be sent.
    ///
    /// # Errors
    /// When the line cannot be written, when `process` has an open operation, or when the outcome
    /// of its last operation is unknown.
    pub fn invoke(
        &self,
        process: Process,
        invocation: &Invocation,
        node: Option<NodeId>,
    ) -> Result<OpenOperation, RecordError> {
        // An argument may repeat an earlier answer, such as the id of a lease.
        let mut value = invocation.value.clone();
        self.secrets.mask_answer(&mut value);

        let mut state = self.lock();
        if state.retired.contains(&process) {
            return Err(RecordError::Protocol {
                process,
                broke: "was retired and may not call again",
            });
        }
        if !state.open.insert(process) {
            return Err(RecordError::Protocol { process, broke: "already has a call open" });
        }

        // `record` fills in the index and the time.
        let invoked = state.record(
            &self.clock,
            Event {
                index: 0,
                time: Nanos(0),
                process,
                kind: Kind::Invoke,
                f: invocation.f.to_owned(),
                key: invocation.key.clone(),
                value: value.clone(),
                node,
                error: None,
            },
        )?;

        self.recovery.step(invoked, Input::Invoked);
        let f = invocation.f;
        let key = invocation.key.clone();
        Ok(OpenOperation { process, f, key, value, asked: node, invoked, has_timed_out: false })
    }

    /// Counts `operation` as unanswered by `node`, although it stays open in the history. Its later outcome says nothing
    /// about the service: it would hide a stall, or be credited to a later period.
    pub fn time_out(&self, operation: &mut OpenOperation, node: Option<NodeId>) {
        let at = self.now();
        let completion = Completion::Info { error: Timeout::ERROR.to_owned() };
        self.recovery.step(at, Input::Completed(operation.attempt(&completion, node, at)));
        operation.has_timed_out = true;

        let OpenOperation { process, f, invoked, .. } = *operation;
        if let Some(waits) = self.waits.get() {
            waits.append(&WaitRecord::Timeout(Timeout { invoked, at, node }));
        }

        let mut state = self.lock();
        state.failing_keys.add(operation.key.as_deref(), f, Kind::Info, invoked);
        state.live_counts.completed(f, Kind::Info, Nanos(at.0.saturating_sub(invoked.0)));
        // The processes of a client do not overlap, and this one will overlap the next.
        for processes in state.processes_of_clients.values_mut() {
            processes.retain(|number| Process::Client(*number) != process);
        }
    }

    /// Records the outcome of `operation`, after the answer was read or the client gave up waiting. `node` is the node
    /// that answered or was asked last.
    ///
    /// # Errors
    /// When the line cannot be written.
    pub fn complete(
        &self,
        operation: OpenOperation,
        completion: &Completion,
        node: Option<NodeId>,
    ) -> Result<Completed, RecordError> {
        let is_in_time = !operation.has_timed_out;
        let ended = self.now();
        if is_in_time {
            self.recovery.step(ended, Input::Completed(operation.attempt(completion, node, ended)));
        }

        let (kind, mut value, mut error) = match completion {
            Completion::Ok(value) => (Kind::Ok, value.clone(), None),
            Completion::Fail { error } => (Kind::Fail, operation.value, Some(error.clone())),
            Completion::Info { error } => (Kind::Info, operation.value, Some(error.clone())),
        };
        match &mut error {
            Some(error) => self.secrets.mask_error(error),
            None => self.secrets.mask_answer(&mut value),
        }

        let mut state = self.lock();
        if !state.open.remove(&operation.process) {
            let broke = "completed a call that is not open";
            return Err(RecordError::Protocol { process: operation.process, broke });
        }

        state.has_wrong_answer |=
            error.as_deref().is_some_and(|error| workloads::wrong_answer(error).is_some());
        // A mismatch is an answer like any other, and says nothing about who accepts writes.
        if is_in_time && error.as_deref() != Some(workloads::MISMATCH) {
            let is_write = state.service.is_write(operation.f, &value);
            state.service.add(node, is_write, kind, operation.invoked);
        }
        if is_in_time {
            state.failing_keys.add(operation.key.as_deref(), operation.f, kind, operation.invoked);
        } else {
            state.failing_keys.add_late(operation.key.as_deref(), operation.f, kind, ended);
        }

        // An operation with an unknown outcome may still take effect, so its process must not invoke another.
        let retired = kind == Kind::Info;
        if retired {
            state.retired.insert(operation.process);
        }

        // `record` fills in the index and the time.
        let time = state.record(
            &self.clock,
            Event {
                index: 0,
                time: Nanos(0),
                process: operation.process,
                kind,
                f: operation.f.to_owned(),
                key: operation.key,
                value,
                node,
                error,
            },
        )?;

        let latency = Nanos(time.0 - operation.invoked.0);
        if is_in_time {
            state.live_counts.completed(operation.f, kind, latency);
        }
        Ok(Completed { latency, retired })
    }
}
