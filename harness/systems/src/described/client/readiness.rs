//! Waits until the process of a client can take an operation, and replaces a process that cannot.
//!
//! The wait may be cancelled at any point. It keeps its state in the client, so the next wait continues it.

use super::child::UnsolicitedOutput;
use super::{ChildClient, Conversation, NOT_READY, PAUSE, STDERR_LIMIT, protocol};
use std::time::Duration;
use tokio::time::sleep;
use workloads::ClientError;

/// How long a process may take to become ready.
const START_LIMIT: Duration = Duration::from_secs(60);
/// How long after its deadline a process may still answer, if it has read the request.
const LATE_LIMIT: Duration = Duration::from_secs(3);
/// How often to check whether the process is ready.
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What a process needs before the next operation.
enum Readiness {
    Ready,
    Waiting,
    /// The process has broken no rule, but may not be used again.
    Spent,
    /// The process did not become ready in time. The text says which step it lacks.
    Overdue(String),
    Broken(UnsolicitedOutput),
}

impl ChildClient {
    /// Waits until a process is ready for an operation. Errors are definite, because no operation was sent. A process
    /// that fails is replaced if it has received an operation before. Otherwise the wait fails, because another
    /// process would probably fail in the same way.
    pub(super) async fn await_ready(&mut self) -> Result<(), ClientError> {
        loop {
            let mut conversation = match self.conversation.take() {
                Some(conversation) => conversation,
                None => self.start().map_err(|why| {
                    self.report_finding(why.clone(), Vec::new(), None);
                    ClientError::definite("client-not-started", why)
                })?,
            };

            let why = match self.readiness(&mut conversation) {
                Readiness::Ready => {
                    self.conversation = Some(conversation);
                    return Ok(());
                }
                Readiness::Waiting => {
                    self.conversation = Some(conversation);
                    sleep(POLL_INTERVAL).await;
                    continue;
                }
                // The process is dropped without a finding, and the next pass starts another.
                Readiness::Spent => continue,
                Readiness::Overdue(why) => {
                    self.report_lateness(&conversation, why.clone(), None);
                    why
                }
                Readiness::Broken(output) => {
                    let what = conversation.process.describe(output).await;
                    let why = match conversation.late_since {
                        Some(_) => {
                            format!("it {what}, which is no answer to operation {}", self.id)
                        }
                        None => {
                            format!(
                                "it {what} {}, although it was asked nothing",
                                self.last_event()
                            )
                        }
                    };
                    let stderr_lines = conversation.process.last_stderr_lines(STDERR_LIMIT).await;
                    self.report_finding(why.clone(), stderr_lines, None);
                    why
                }
            };

            // A process that failed before its first operation is not replaced. Any other is, by the next pass.
            if conversation.asked == 0 {
                drop(conversation);
                sleep(PAUSE).await;
                return Err(ClientError::definite(NOT_READY, why));
            }
        }
    }

    /// Decides whether the process can take an operation, without waiting.
    fn readiness(&self, conversation: &mut Conversation) -> Readiness {
        if let Some(unusable) = self.read_pending_output(conversation) {
            return unusable;
        }
        let has_read_input = conversation.process.has_read();
        let is_starting = conversation.process.started.elapsed() < START_LIMIT;
        // The process still owes the answer to an operation that has timed out.
        if let Some(since) = conversation.late_since {
            let may_be_loading = !has_read_input && is_starting;
            let may_still_answer = since.elapsed() < LATE_LIMIT || may_be_loading;
            return if may_still_answer { Readiness::Waiting } else { Readiness::Spent };
        }
        let owes_ready_line = !conversation.has_said_ready && self.notes.has_ready_line();
        let has_started = has_read_input && !owes_ready_line;
        if conversation.asked > 0 || has_started {
            Readiness::Ready
        } else if is_starting {
            Readiness::Waiting
        } else {
            let step =
                if has_read_input { "write the line `ready`" } else { "read its first line" };
            Readiness::Overdue(format!("it did not {step} in {} s", START_LIMIT.as_secs()))
        }
    }

    /// Reads what the process has written since its last operation. Only the line `ready` and a late answer to that
    /// operation are allowed. Returns `Broken` or `Spent` if the output shows that the process must be replaced.
    fn read_pending_output(&self, conversation: &mut Conversation) -> Option<Readiness> {
        while let Some(output) = conversation.process.whole_output() {
            let UnsolicitedOutput::Line(line) = &output else {
                return Some(Readiness::Broken(output));
            };
            if conversation.accept_ready(line, &*self.notes) {
                continue;
            }
            let owes_answer = conversation.late_since.is_some();
            let late_answer = if owes_answer { protocol::late_answer(line, self.id) } else { None };
            let Some(late_answer) = late_answer else { return Some(Readiness::Broken(output)) };
            self.notes.answered();
            conversation.late_since = None;
            conversation.allows_reuse = late_answer.reuse.unwrap_or(conversation.allows_reuse);
            // A process that answers `info` relies on being replaced, unless it has said otherwise.
            // Without `reuse`, only the first answer may be late, while a driver may be loading.
            if !conversation.allows_reuse && (late_answer.is_info || conversation.asked > 1) {
                return Some(Readiness::Spent);
            }
        }
        None
    }
}
