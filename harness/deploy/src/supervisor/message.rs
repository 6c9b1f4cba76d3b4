//! The protocol between the harness and its supervisor: JSON lines over a socket pair. Lines and
//! queues are bounded on both sides, so neither side can exhaust the other's memory.

use super::confinement::Confinement;
use faults::CpuShare;
use history::NodeId;
use mechanisms::netns::{HostNames, Machine};
use records::values::exit_status::ExitStatus;
use records::values::secrets::Secret;
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use systems::Workplace;

/// The maximum length of a line, in bytes. A longer line is a protocol error.
pub(super) const LINE_LIMIT_BYTES: usize = 256 * 1024;

/// How to start one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Spawn {
    /// The node to start.
    pub node: NodeId,
    /// The program to run. `/proc/self/exe` means the harness binary, because the supervisor runs it too.
    pub program: PathBuf,
    /// The arguments, without the program's name.
    pub args: Vec<String>,
    /// Variables to add to the inherited environment.
    pub env: Vec<(String, String)>,
    /// The file to which standard output and standard error are appended.
    pub log: PathBuf,
    /// The network namespace of the node; `None` for the namespace of the supervisor.
    #[serde(default)]
    pub network: Option<NamespacePaths>,
}

/// What a node finds around itself, beyond what [`Spawn`] says.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Surroundings {
    /// The names of the hosts in the node's network.
    pub(crate) names: Option<HostNames>,
    /// The node's own boot id and folders.
    pub(crate) machine: Option<Machine>,
    /// The node's working directory and user. `None` means those of the supervisor.
    pub(crate) workplace: Option<Workplace>,
    /// The folder of the simulated disk that receives the node's calls of `sync` and `syncfs`.
    pub(crate) disk: Option<PathBuf>,
    /// Set for a second server of the node, which must not touch the live one.
    pub(crate) confinement: Option<Confinement>,
    /// Whether the node is paused before its first instruction, until SIGCONT.
    #[serde(default)]
    pub(crate) is_held: bool,
    /// Whether the command may be a wrapper, so that the server must be looked for behind it.
    #[serde(default)]
    pub(crate) may_wrap_server: bool,
    /// The exit codes with which the command asks to be started again.
    #[serde(default)]
    pub(crate) restart_codes: Vec<i32>,
}

/// The namespaces that a node enters before exec. Each path is a link below `/proc` to an open
/// descriptor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NamespacePaths {
    /// The user namespace that owns the network namespace, unless it is the initial one.
    pub user: Option<PathBuf>,
    /// The network namespace.
    pub net: PathBuf,
}

/// A signal that the supervisor sends to a node's process group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum NodeSignal {
    /// SIGKILL: the node ends at once and flushes nothing.
    Kill,
    /// SIGSTOP.
    Stop,
    /// SIGCONT.
    Continue,
    /// SIGTERM: the node shuts down gracefully.
    Terminate,
}

/// A request from the harness.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Request {
    /// Start a node.
    Spawn {
        /// The ID of the request.
        id: u64,
        /// How to start the node.
        spawn: Spawn,
        /// What the node finds around itself.
        #[serde(default)]
        surroundings: Box<Surroundings>,
    },
    /// Signal a node's process group.
    Signal {
        /// The ID of the request.
        id: u64,
        /// The node.
        node: NodeId,
        /// The signal.
        signal: NodeSignal,
    },
    /// Throttle a node's CPU by alternately stopping and resuming its process group. Any signal to
    /// the node removes the limit.
    Ration {
        /// The ID of the request.
        id: u64,
        /// The node.
        node: NodeId,
        /// How long the node runs and how long it is stopped in each cycle. `None` removes the
        /// limit.
        ration: Option<CpuShare>,
    },
    /// Remove these files at the end of the run, once every process that may use them has exited.
    #[serde(rename = "sweep")]
    RemoveAtEnd {
        /// The ID of the request.
        id: u64,
        /// The files.
        files: Vec<PathBuf>,
    },
    /// Like `RemoveAtEnd`, for a folder with all that it holds.
    RemoveFolderAtEnd {
        /// The ID of the request.
        id: u64,
        /// The folder.
        folder: PathBuf,
    },
    /// Run a command of the harness at the end of the run, in place of an earlier such command.
    RunAtEnd {
        /// The ID of the request.
        id: u64,
        /// The arguments, without the program's name.
        args: Vec<String>,
    },
    /// Mask this secret too in the logs of later children.
    Mask {
        /// The ID of the request.
        id: u64,
        /// The secret.
        secret: Secret,
    },
    /// Start the process that serves the disks.
    Disks {
        /// The ID of the request.
        id: u64,
        /// Whether to enter a mount namespace first.
        is_private: bool,
        /// The user namespace that must own the mount namespace, as a link below `/proc`.
        user: Option<PathBuf>,
    },
}

/// A message from the supervisor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Notice {
    /// The supervisor has started.
    #[serde(rename = "here")]
    Started,
    /// A process was started. This precedes all other notices about the process.
    Spawned {
        /// The ID of the request.
        id: u64,
        /// The process ID, which an earlier process may have had.
        pid: i32,
    },
    /// Any other request succeeded.
    Done {
        /// The ID of the request.
        id: u64,
        /// The process ID of the node; 0 if the request does not concern a node.
        pid: i32,
    },
    /// A request failed.
    Failed {
        /// The ID of the request.
        id: u64,
        /// Why the request failed, as a sentence fragment.
        reason: String,
    },
    /// A node wrote the first line to its ready pipe.
    Ready {
        /// The node.
        node: NodeId,
        /// The process ID of the node.
        pid: i32,
        /// The line, without its newline.
        line: String,
    },
    /// A node's process ended and was reaped.
    Exited {
        /// The node.
        node: NodeId,
        /// The process ID of the node, which is no longer in use.
        pid: i32,
        /// How the process ended.
        status: ExitStatus,
    },
    /// The supervisor is about to kill everything and exit.
    Leaving {
        /// Why the supervisor exits, as a sentence fragment.
        reason: String,
    },
}

/// Encodes a message as a line.
pub(super) fn line<T: Serialize>(message: &T) -> serde_json::Result<Vec<u8>> {
    let mut bytes = serde_json::to_vec(message)?;
    bytes.push(b'\n');
    Ok(bytes)
}

/// Splits a stream of bytes into lines, and refuses lines that are too long.
#[derive(Debug, Default)]
pub(super) struct LineBuffer {
    pending: Vec<u8>,
}

/// A line is longer than [`LINE_LIMIT_BYTES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("a line of more than {LINE_LIMIT_BYTES} bytes")]
pub(super) struct LineTooLong;

impl LineBuffer {
    /// Adds bytes, and returns the lines that they complete, without their newlines.
    pub(super) fn push(&mut self, bytes: &[u8]) -> Result<Vec<Vec<u8>>, LineTooLong> {
        let mut complete = Vec::new();
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            if self.pending.len() + piece.len() > LINE_LIMIT_BYTES {
                return Err(LineTooLong);
            }
            self.pending.extend_from_slice(piece);
            if self.pending.last() == Some(&b'\n') {
                self.pending.pop();
                complete.push(std::mem::take(&mut self.pending));
            }
        }
        Ok(complete)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_cut_wherever_the_reads_fall() {
        let mut lines = LineBuffer::default();
        assert_eq!(lines.push(b"ab").expect("short"), Vec::<Vec<u8>>::new());
        assert_eq!(lines.push(b"c\nde\nf").expect("short"), vec![b"abc".to_vec(), b"de".to_vec()]);
        assert_eq!(lines.push(b"\n").expect("short"), vec![b"f".to_vec()]);
    }

    #[test]
    fn a_line_that_never_ends_is_refused() {
        let mut lines = LineBuffer::default();
        assert!(lines.push(&vec![b'x'; LINE_LIMIT_BYTES]).is_ok());
        assert_eq!(lines.push(b"x"), Err(LineTooLong));
    }

    #[test]
    fn a_message_survives_its_line() {
        let request = Request::Signal { id: 7, node: NodeId(3), signal: NodeSignal::Stop };
        let bytes = line(&request).expect("plain values");
        assert_eq!(bytes.last(), Some(&b'\n'));
        let back: Request = serde_json::from_slice(&bytes).expect("its own form");
        assert_eq!(back, request);
    }
}
