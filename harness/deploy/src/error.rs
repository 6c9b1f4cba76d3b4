//! The errors of a deployment, and how they are shown to the user.

use super::leak::Leak;
use super::supervisor::SupervisorError;
use history::NodeId;
use std::path::PathBuf;

/// How many leaks (connections that bypass the proxies) an error lists, in addition to the first.
const LISTED_LEAKS: usize = 9;
/// The hint to show when nodes bypass the proxies.
const BYPASS_HINT: &str = "tell each node only the addresses that the harness gives it, also to pass on to its peers and to clients; \
    start all its processes from its own command, in the network it is started in, and hand sockets to no other node";

/// An error while starting a cluster or acting on a node.
#[derive(Debug, thiserror::Error)]
pub enum DeployError {
    /// The proxies could not be started.
    #[error("the proxies could not be started: {0}")]
    Hub(String),
    /// The nodes cannot have network namespaces of their own.
    #[error("the nodes need network namespaces: {0}")]
    Namespaces(String),
    /// The nodes cannot share this machine's network.
    #[error("the nodes cannot share the network of this machine: {0}")]
    Shared(String),
    /// The nodes' disks could not be mounted, or were too small.
    #[error("{0}")]
    Disk(String),
    /// The nodes cannot have clocks of their own.
    #[error("the nodes cannot be given clocks of their own: {0}")]
    Clocks(String),
    /// A node did not become ready.
    #[error("{node} {reason}")]
    NotReady {
        /// The node.
        node: NodeId,
        /// Why the node counts as not ready, such as "did not become ready in 10 s".
        reason: String,
        /// The lines of the node's log that best explain why it did not become ready.
        log_lines: Vec<String>,
        /// The path of the node's whole log.
        log: PathBuf,
        /// What the user can do about the failure, if the log shows its cause.
        advice: Option<String>,
    },
    /// The supervisor failed.
    #[error(transparent)]
    Guardian(#[from] SupervisorError),
    /// The node is not running, but the action needs a running node.
    #[error("{0} is not running")]
    NotRunning(NodeId),
    /// A signal had no visible effect on a node.
    #[error("{node} was sent {signal} and is not {wanted}: {seen}")]
    NotSeen {
        /// The node.
        node: NodeId,
        /// The signal.
        signal: &'static str,
        /// The expected state.
        wanted: &'static str,
        /// The state that was seen.
        seen: String,
    },
    /// A node's data could not be wiped for its replacement.
    #[error("the data of {node} could not be removed: {reason}")]
    NotWiped {
        /// The node.
        node: NodeId,
        /// The reason.
        reason: String,
    },
    /// The node cannot be replaced again, because its peers have no address for another
    /// replacement.
    #[error(
        "{node} was replaced {incarnations} times, and its peers know of no further replacement"
    )]
    NoMoreIncarnations {
        /// The node.
        node: NodeId,
        /// How many times the node has been replaced.
        incarnations: u32,
    },
    /// Some connections between nodes bypass the proxies. The list is never empty.
    #[error("nodes reach each other past the proxies, so no cut of this run holds: {}", first_leak(.0))]
    Bypassed(Vec<Leak>),
    /// The audit for connections that bypass the proxies could not run.
    #[error("whether nodes reach each other past the proxies cannot be seen: {0}")]
    Unaudited(String),
    /// The deployment has no such node.
    #[error("there is no {0}")]
    NoSuchNode(NodeId),
}

impl From<DeployError> for records::values::exit::Failure {
    fn from(error: DeployError) -> Self {
        let failure = Self::environment(error.to_string());
        match error {
            DeployError::NotReady { log_lines, log, advice, .. } => {
                let failure = advice.into_iter().fold(failure, Self::hint);
                failure.details(log_lines).hint(format!("its whole log is {}", log.display()))
            }
            // The message already names the first leak.
            DeployError::Bypassed(leaks) => failure
                .details(leaks.iter().skip(1).take(LISTED_LEAKS).map(Leak::to_string))
                .hint(BYPASS_HINT),
            DeployError::Unaudited(_) => failure
                .hint("run the nodes as the user that runs the harness, or the harness as root"),
            _ => failure,
        }
    }
}

/// Describes the first leak.
fn first_leak(leaks: &[Leak]) -> String {
    leaks.first().map(Leak::to_string).unwrap_or_default()
}
