//! The places in which the user's programs run: the clients' host, or a service that the launcher runs.

use crate::records::{ASSERTIONS_VARIABLE, RunFolder};
use crate::systems::{NodeCommand, RetriedCommand};
use faults::netns::NamespaceHandle;
use history::NodeId;
use std::path::PathBuf;

/// A place in which programs run. Each execution has a number that is unique in the run.
pub(crate) trait Location: Send + Sync {
    /// Returns the node that runs here, if any.
    fn node(&self) -> Option<NodeId> {
        None
    }

    /// Returns the command that runs a program here, and the file to which the program writes its assertions.
    fn prepare(&self, command: NodeCommand, execution: u64) -> (RetriedCommand, PathBuf);

    /// Cleans up after that command, which may have been cancelled. Returns whether the program had started.
    fn finish(&self, _execution: u64, _is_cancelled: bool) -> bool {
        true
    }
}

/// This machine: the clients' host if the test's network has one.
pub(crate) struct ClientsHost {
    pub(crate) host: Option<NamespaceHandle>,
    pub(crate) folder: RunFolder,
}

impl Location for ClientsHost {
    fn prepare(&self, mut command: NodeCommand, execution: u64) -> (RetriedCommand, PathBuf) {
        let file = self.folder.program_assertions(execution);
        let file = std::path::absolute(&file).unwrap_or(file);
        command.env.push((ASSERTIONS_VARIABLE.to_owned(), file.display().to_string()));
        (RetriedCommand::on(self.host.clone(), command), file)
    }
}
