//! What a launcher runs for a node, and what a `ready` command says about it.

use crate::assertions;
use records::node_assertions;
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use systems::{CommandOutput, Lifecycle, NodeCommand, NodeSpec, System};

/// Which of its commands runs in the place of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum LaunchStep {
    /// The command of a system's file that comes before the first start.
    Prepare,
    Start,
    Restart,
}

impl LaunchStep {
    /// Returns the command, as the machine that has the paths of `spec` runs it. `None` if there is nothing to prepare.
    pub(crate) fn command(self, system: &dyn System, spec: &NodeSpec) -> Option<NodeCommand> {
        let mut command = match (self, system.lifecycle()) {
            (Self::Prepare, lifecycle) => lifecycle?.prepare(spec)?,
            (Self::Restart, Some(lifecycle)) => lifecycle.restart(spec),
            (Self::Start | Self::Restart, _) => system.command(spec),
        };
        command.env.extend(assertions::variables(&assertion_file(system, &spec.data)));
        Some(command)
    }
}

/// Returns the file to which the SDK of the node with this data folder writes its assertions.
pub(crate) fn assertion_file(system: &dyn System, data: &Path) -> PathBuf {
    node_assertions(data, system.lifecycle().is_some_and(Lifecycle::has_folders))
}

/// The result of one run of a node's `ready` command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ReadyCheck {
    Passed,
    /// The command was ended before it had finished.
    Cancelled,
    /// The command failed. The text continues a sentence that starts with the command's name.
    Failed(String),
    /// The command could not be run at all, so another attempt is useless.
    Hopeless(String),
}

impl From<CommandOutput> for ReadyCheck {
    fn from(output: CommandOutput) -> Self {
        if output.is_success() {
            Self::Passed
        } else if output.is_cancelled() {
            Self::Cancelled
        } else if output.is_hopeless() {
            Self::Hopeless(output.failure())
        } else {
            Self::Failed(output.failure())
        }
    }
}
