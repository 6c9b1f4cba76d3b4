//! Side information from clients: revisions, and the behaviour of external client programs.

use super::RepeatSchedule;
use crate::described::quoted;
use history::NodeId;
use recording::recorder::RevisionLog;
use std::fmt;
use std::sync::Arc;

/// The receivers of a client's side information.
#[derive(Clone)]
pub struct ClientObservers {
    /// Receives the protocol violations and log output of external client programs.
    pub notes: Arc<dyn ClientNotes>,
    /// Receives the revisions in the answers, if they are recorded.
    pub revisions: Option<Arc<RevisionLog>>,
}

impl ClientObservers {
    /// Creates receivers that discard everything.
    #[must_use]
    pub fn discarding() -> Self {
        Self { notes: Arc::new(NoNotes), revisions: None }
    }
}

/// A protocol violation by an external client program.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProtocolBreach {
    /// The node that the client is pinned to, or the last node that answered it, if known.
    pub node: Option<NodeId>,
    /// What the client did, with the line that it wrote.
    pub what: String,
    /// The request that the client was given, in backticks.
    pub request: Option<String>,
    /// The last lines that the client wrote to standard error, oldest first.
    pub stderr_lines: Vec<String>,
    /// Whether the client was only late. The cause may be outside the client, so the verdict does not depend on it.
    pub is_late: bool,
}

impl ProtocolBreach {
    /// Returns what the client did, with its last line on standard error.
    pub fn text(&self) -> String {
        let Some(last) = self.stderr_lines.last() else { return self.what.clone() };
        format!("{}, and said last {} to standard error", self.what, quoted(last.trim()))
    }
}

impl fmt::Display for ProtocolBreach {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.request {
            Some(request) => write!(f, "{}; it was asked {request}", self.text()),
            None => f.write_str(&self.text()),
        }
    }
}

/// Records the behaviour of external client programs. Clients call these methods during operations,
/// so the methods must not block for long.
pub trait ClientNotes: Send + Sync {
    /// Records that the client broke the protocol.
    fn finding(&self, finding: ProtocolBreach);

    /// Records that the client gave a well-formed answer to an operation, whatever the outcome.
    fn answered(&self);

    /// Records that a process of the client program wrote the line `ready`.
    fn said_ready(&self) {}

    /// Returns whether the client program is known to write the line `ready`.
    fn has_ready_line(&self) -> bool {
        false
    }

    /// Returns the schedule of repeated requests, or `None` while no request may be sent twice.
    fn repeats(&self) -> Option<Arc<RepeatSchedule>> {
        None
    }

    /// Ends the run with an error of the harness, because a built-in client cannot send a request or read an answer.
    fn give_up(&self, _cause: &str) {}

    /// Records that the client wrote `bytes` to its standard error.
    fn log_output(&self, bytes: &[u8]);
}

/// A [`ClientNotes`] that records nothing.
#[derive(Clone, Copy, Debug)]
pub struct NoNotes;

impl ClientNotes for NoNotes {
    fn finding(&self, _: ProtocolBreach) {}

    fn answered(&self) {}

    fn log_output(&self, _: &[u8]) {}
}
