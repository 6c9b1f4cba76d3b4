//! A client that runs as a separate process, written in any language. It has one operation in
//! progress at a time.
//!
//! The process starts when the harness creates the client, and receives operations once it is ready.
//! A process is ready when it has read its first line. If any process of the run has written the line
//! `ready`, a process is ready only when it has written that line too.
//!
//! `protocol` has the messages, `child` the pipes of the process, and `readiness` the wait before an operation.
//!
//! Invariants:
//! - An operation ends as ok or fail only if the process writes exactly one complete line that
//!   answers it in time. After a different line, two lines, a line that is too long, or the end of
//!   the process, the operation ends as info, the harness reports a finding that quotes the line, and
//!   the process is killed.
//! - After silence the operation ends as info. The process is killed unless it has said `reuse`, or
//!   may still be loading its driver. It then gets no operation before its late answer has been read.
//! - A call returns by its deadline, whatever the process does. Everything is under one timeout,
//!   including writes. Only the caller's `patience` extends it, and the process then has a longer `attempt_ms`.
//! - The memory for a process's output is bounded: one line, and the tail of its standard error.
//!
//! Output that arrives between two operations is noticed before the next operation, or when the
//! client is dropped.
//!
//! Any answer may set or withdraw `reuse`. With `reuse`, and at its first operation, a process gets
//! 3 s more for an overdue answer.

pub(super) mod child;
pub(super) mod protocol;
mod readiness;

use super::repeats::{Repeater, RequestId};
use super::request::{ClientRequest, EndedRequest, ModelRequest};
use crate::process::Program;
use crate::{ClientNotes, ClientSettings, ProtocolBreach, Route, patience};
use child::{Process, Reply, UnsolicitedOutput};
use history::NodeId;
use protocol::{LINE_LIMIT_BYTES, quoted};
use records::recovery::Timeout;
use serde_json::Value;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout_at};
use workloads::{BoxFuture, ClientError, ErrorClass, Invocation, KvAnswer, KvClient, KvOperation};

/// The pause after an invalid answer, so that a broken client is not restarted in a tight loop.
const PAUSE: Duration = Duration::from_millis(100);
/// How long to wait for the rest of the standard error output after a process has failed.
const STDERR_LIMIT: Duration = Duration::from_millis(100);

/// The error code of an operation that was not answered in time.
const NO_ANSWER: &str = "client-silent";
/// The error code of an operation that was not sent, because no process was ready.
const NOT_READY: &str = "client-not-ready";

/// A client that runs as a separate process; see the [module](self).
pub(super) struct ChildClient {
    program: Program,
    init: String,
    /// Whether the operations are those of a model.
    has_model: bool,
    nodes: BTreeSet<NodeId>,
    pinned: Option<NodeId>,
    notes: Arc<dyn ClientNotes>,
    conversation: Option<Conversation>,
    /// The ID of the last operation that was sent.
    id: u64,
    /// The node that the answer to the current operation named.
    answered: Option<NodeId>,
    /// Whether requests have the fields for ids. Older programs may reject them.
    pub(super) gets_ids: bool,
    repeater: Repeater,
}

/// A process, and what it has read and said so far.
struct Conversation {
    process: Process,
    /// How many operations the process has received.
    asked: u64,
    /// Whether the process has written the line `ready`.
    has_said_ready: bool,
    /// The last `reuse` that the process has written.
    allows_reuse: bool,
    /// Whether the process has said `ids`.
    sends_ids: bool,
    /// Since when the answer to the last operation is overdue.
    late_since: Option<Instant>,
}

impl Conversation {
    /// Takes note of `line` if it is the line `ready`, which a process writes at most once.
    fn accept_ready(&mut self, line: &str, notes: &dyn ClientNotes) -> bool {
        if self.has_said_ready {
            return false;
        }
        let Some(ready) = protocol::ready(line) else { return false };
        self.has_said_ready = true;
        self.allows_reuse = ready.reuse;
        self.sends_ids = ready.ids;
        notes.said_ready();
        true
    }

    /// Sends a request and waits for a line other than `ready`.
    async fn ask(&mut self, request: &str, notes: &dyn ClientNotes) -> Reply {
        self.process.send(request).await;
        loop {
            match self.process.next_line().await {
                Reply::Line(line) if self.accept_ready(&line, notes) => {}
                reply => return reply,
            }
        }
    }

    /// Returns whether the process is worth waiting for after an operation has timed out. A driver may load or connect
    /// only at the first operation, and would then be as slow in every new process.
    fn may_answer_late(&self) -> bool {
        self.allows_reuse || self.asked == 1
    }
}

impl ChildClient {
    /// Creates a client and tries to start its process. If that fails, the first call tries again.
    pub(super) fn new(
        program: Program,
        settings: &ClientSettings,
        notes: Arc<dyn ClientNotes>,
    ) -> Self {
        let pinned = match settings.route {
            Route::Node(node) => Some(node),
            Route::Leader => None,
        };
        let attempt = patience::announced(settings.attempt);
        let init = protocol::init(pinned, &settings.addresses, attempt, settings.workload);
        let nodes = settings.addresses.keys().copied().collect();
        let has_model = settings.workload == workloads::ExternalModel::NAME;

        let mut client = Self {
            program,
            init,
            has_model,
            nodes,
            pinned,
            gets_ids: false,
            repeater: Repeater::new(&notes),
            notes,
            conversation: None,
            id: 0,
            answered: None,
        };

        // The pipes of a process need a runtime.
        if tokio::runtime::Handle::try_current().is_ok() {
            client.conversation = client.start().ok();
        }
        client
    }

    fn start(&self) -> Result<Conversation, String> {
        let process = Process::start(&self.program, Some(&self.init), &self.notes);
        let process = process.map_err(|error| {
            let program = self.program.command.program.display();
            format!("the client {program} cannot be started: {error}")
        })?;
        Ok(Conversation {
            process,
            asked: 0,
            has_said_ready: false,
            allows_reuse: false,
            sends_ids: false,
            late_since: None,
        })
    }

    fn last_event(&self) -> String {
        match self.id {
            0 => "before the first operation".to_owned(),
            id => format!("after operation {id} was answered"),
        }
    }

    fn report_finding(&self, what: String, stderr_lines: Vec<String>, asked: Option<&str>) {
        self.notes.finding(self.finding(what, stderr_lines, asked));
    }

    /// Creates a finding that says what the client did, with its last line on standard error and
    /// the request.
    fn finding(
        &self,
        what: String,
        stderr_lines: Vec<String>,
        asked: Option<&str>,
    ) -> ProtocolBreach {
        let node = self.pinned.or(self.answered);
        ProtocolBreach { node, what, request: asked.map(quoted), stderr_lines, is_late: false }
    }

    /// Sends an operation to the process, as often as the repeater says.
    async fn perform<R: ClientRequest>(
        &mut self,
        operation: &R,
        deadline: Instant,
    ) -> Result<R::Output, ClientError> {
        let sends_ids =
            self.conversation.as_ref().is_some_and(|conversation| conversation.sends_ids);
        let mut request = self.repeater.open(operation.fields(), sends_ids, deadline);
        if let Some((late, end)) = self.repeater.late_repeat(&request) {
            late.record(self.send(&EndedRequest(&late.operation), &late.id, true, end)).await;
        }
        loop {
            let outcome = self.send(operation, &request.id, request.is_repeat, deadline).await;
            // An outcome carries the node that answered, because it may be kept while a later copy fails.
            let outcome = outcome.map(|output| (self.answered, output));
            if let Some(outcome) = self.repeater.record(&mut request, outcome).await {
                let (node, output) = outcome?;
                self.answered = node;
                return Ok(output);
            }
        }
    }

    /// Sends an operation to the process and waits for its answer. A process that breaks the protocol is ended.
    async fn send<R: ClientRequest>(
        &mut self,
        operation: &R,
        id: &RequestId,
        is_repeat: bool,
        deadline: Instant,
    ) -> Result<R::Output, ClientError> {
        self.answered = None;

        // Wait for at most half of the time. If the process is not ready by then, a later operation
        // can still use it.
        let ready_deadline =
            Instant::now() + deadline.saturating_duration_since(Instant::now()) / 2;
        let ready = match timeout_at(ready_deadline, self.await_ready()).await {
            Ok(Ok(())) => self.conversation.take(),
            Ok(Err(error)) => return Err(error),
            Err(_) => None,
        };
        let Some(mut conversation) = ready else {
            return Err(ClientError::definite(NOT_READY, "it is not ready yet"));
        };

        conversation.asked += 1;
        self.id += 1;
        let mut fields = operation.fields();
        if self.gets_ids {
            fields["client"] = id.client.clone();
            fields["request"] = id.number.into();
            fields["repeat"] = is_repeat.into();
        }
        let request = protocol::request(self.id, fields);

        let reply = conversation.ask(&request, &*self.notes);
        let reply = patience::timeout_at(deadline, self.pinned, reply).await;
        let (code, why) = match reply {
            Ok(Reply::Line(line)) => match self.parse_answer(&line, &mut conversation, operation) {
                Ok(outcome) => {
                    self.notes.answered();
                    // Without `reuse`, a process relies on being replaced after `info`, also before a repeat.
                    let is_info =
                        matches!(&outcome, Err(error) if error.class == ErrorClass::Indefinite);
                    let is_spent = is_info && conversation.sends_ids && !conversation.allows_reuse;
                    if !is_spent {
                        self.conversation = Some(conversation);
                    }
                    return outcome;
                }
                Err(why) => ("client-answer", why),
            },
            Ok(Reply::TooLong(start)) => {
                let start = quoted(&start);
                let why = format!(
                    "it wrote more than {LINE_LIMIT_BYTES} bytes without an end of line: {start}"
                );
                ("client-answer", why)
            }
            Ok(Reply::End(rest)) => {
                let how = conversation.process.describe_end().await;
                let rest = if rest.is_empty() { rest } else { format!(" after {}", quoted(&rest)) };
                ("client-ended", format!("it {how}{rest}"))
            }
            // A patient process has a longer timeout, so it may still be waiting. Ending it closes its connection.
            Err(_) if patience::is_patient() => {
                let message = "no answer in time".to_owned();
                return Err(ClientError {
                    class: ErrorClass::Indefinite,
                    code: Timeout::ERROR,
                    message,
                });
            }
            Err(_) => return Err(self.give_up(conversation, &request)),
        };

        // The process broke the protocol or ended, so the outcome is unknown.
        let stderr_lines = conversation.process.last_stderr_lines(STDERR_LIMIT).await;
        self.report_finding(why.clone(), stderr_lines, Some(&request));
        drop(conversation);
        sleep(PAUSE.min(deadline.saturating_duration_since(Instant::now()))).await;
        Err(ClientError { class: ErrorClass::Indefinite, code, message: why })
    }

    /// Ends an operation that was not answered by its deadline.
    fn give_up(&mut self, mut conversation: Conversation, request: &str) -> ClientError {
        let message = "it did not answer before the deadline".to_owned();
        self.report_lateness(&conversation, message.clone(), Some(request));
        if conversation.may_answer_late() && conversation.process.has_whole_request() {
            conversation.late_since = Some(Instant::now());
            self.conversation = Some(conversation);
        }
        ClientError { class: ErrorClass::Indefinite, code: NO_ANSWER, message }
    }

    fn report_lateness(&self, conversation: &Conversation, what: String, asked: Option<&str>) {
        let finding = self.finding(what, conversation.process.stderr_lines(), asked);
        self.notes.finding(ProtocolBreach { is_late: true, ..finding });
    }

    /// Returns the outcome that `line` reports, if it is a valid answer and nothing follows it.
    fn parse_answer<R: ClientRequest>(
        &mut self,
        line: &str,
        conversation: &mut Conversation,
        operation: &R,
    ) -> Result<Result<R::Output, ClientError>, String> {
        let answer = protocol::answer(line, self.id, operation, &self.nodes)
            .map_err(|why| format!("it wrote {}, which {why}", quoted(line)))?;
        // If the process has ended, its answer still counts. The exit is noticed before the next
        // operation.
        if let Some(UnsolicitedOutput::Line(more)) = conversation.process.unsolicited_output() {
            let line = quoted(line);
            let more = quoted(&more);
            return Err(format!("it wrote {line} and then {more}, where one answer was asked for"));
        }
        self.answered = answer.node;
        conversation.allows_reuse = answer.reuse.unwrap_or(conversation.allows_reuse);
        Ok(answer.outcome)
    }
}

impl KvClient for ChildClient {
    fn call<'a>(
        &'a mut self,
        operation: &'a KvOperation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<KvAnswer, ClientError>> {
        Box::pin(self.perform(operation, Instant::now() + deadline))
    }

    fn request<'a>(
        &'a mut self,
        invocation: &'a Invocation,
        deadline: Duration,
    ) -> BoxFuture<'a, Result<Value, ClientError>> {
        let deadline = Instant::now() + deadline;
        if self.has_model {
            return Box::pin(
                async move { self.perform(&ModelRequest(invocation), deadline).await },
            );
        }
        Box::pin(self.perform(invocation, deadline))
    }

    fn ready(&mut self) -> BoxFuture<'_, ()> {
        self.answered = None;
        Box::pin(async {
            // The failure has been reported as a finding, and the next operation tries again.
            let _ = self.await_ready().await;
        })
    }

    fn is_reusable(&self) -> bool {
        let is_reusable = |conversation: &Conversation| {
            conversation.asked == 0
                || conversation.allows_reuse
                || conversation.late_since.is_some()
        };
        self.conversation.as_ref().is_some_and(is_reusable)
    }

    fn stop_retrying(&mut self) {
        self.repeater.is_stopped = true;
    }

    fn resume_retrying(&mut self) {
        self.repeater.is_stopped = false;
    }

    /// A pinned client may follow a redirect, so the node that its answer names comes first.
    fn node(&self) -> Option<NodeId> {
        self.answered.or(self.pinned)
    }
}

impl Drop for ChildClient {
    /// Reports output that no operation has asked for, unless the process owes a late answer.
    fn drop(&mut self) {
        let idle =
            self.conversation.take().filter(|conversation| conversation.late_since.is_none());
        let Some(mut conversation) = idle else { return };
        if let Some(UnsolicitedOutput::Line(line)) = conversation.process.unsolicited_output()
            && !conversation.accept_ready(&line, &*self.notes)
        {
            let after = self.last_event();
            let what = format!("it wrote {} {after}, although it was asked nothing", quoted(&line));
            self.report_finding(what, Vec::new(), None);
        }
    }
}

#[cfg(test)]
mod tests;
