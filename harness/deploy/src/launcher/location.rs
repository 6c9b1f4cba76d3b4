//! The places in which the user's programs run: the clients' host, or a service that the launcher runs.

use super::ExitStatus;
use crate::assertions::{self, SDK_FILE, STOP_FAULTS_VARIABLE};
use faults::disk::Confined;
use history::NodeId;
use mechanisms::netns::NamespaceHandle;
use records::RunFolder;
use std::path::PathBuf;
use std::{fs, io};
use systems::{NodeCommand, RetriedCommand};

/// A place in which programs run. Each execution has a number that is unique in the run.
pub trait Location: Send + Sync {
    /// Returns the node that runs here, if any.
    fn node(&self) -> Option<NodeId> {
        None
    }

    /// Returns the command that runs a program here, and the files of assertions that only this program writes.
    fn prepare(
        &self,
        command: NodeCommand,
        execution: u64,
    ) -> io::Result<(RetriedCommand, Vec<PathBuf>)>;

    /// Removes what [`Self::prepare`] has created, after those files are gone.
    fn remove_folder(&self, _execution: u64) {}

    /// Cleans up after that command, which may have been cancelled. Returns whether the program had started.
    fn finish(&self, _execution: u64, _is_cancelled: bool) -> bool {
        true
    }
}

/// The main process of a service that is no node.
pub struct EntryPoint {
    /// The name under which its assertions are recorded.
    pub name: String,
    /// Whether its name or its command says that it is a workload.
    pub is_driver: bool,
    /// `None` while it runs. Otherwise how it ended, if that is known.
    pub exit: Option<Option<ExitStatus>>,
}

/// This machine: the clients' host if the test's network has one.
pub struct ClientsHost {
    pub host: Option<NamespaceHandle>,
    pub folder: RunFolder,
}

impl ClientsHost {
    /// Creates what all programs need. Dropping the host removes it.
    pub fn open(&self) -> io::Result<()> {
        assertions::write_stop_faults(&self.folder.stop_faults())
    }
}

impl Drop for ClientsHost {
    fn drop(&mut self) {
        // The file exists only in a run with programs.
        let _ = Confined::entry(&self.folder.stop_faults()).remove();
    }
}

impl Location for ClientsHost {
    fn prepare(
        &self,
        mut command: NodeCommand,
        execution: u64,
    ) -> io::Result<(RetriedCommand, Vec<PathBuf>)> {
        let folder = std::path::absolute(self.folder.program_assertions(execution))?;
        fs::create_dir(&folder)?;
        Confined::entry(&folder).close_to_others();
        let file = folder.join(SDK_FILE);
        let stop_faults = std::path::absolute(self.folder.stop_faults())?;
        command.env.extend(assertions::variables(&file));
        command.env.push((STOP_FAULTS_VARIABLE.to_owned(), stop_faults.display().to_string()));
        Ok((RetriedCommand::on(self.host.clone(), command), assertions::files(file).into()))
    }

    /// The folder stays if the program has left other files in it.
    fn remove_folder(&self, execution: u64) {
        let _ = Confined::entry(&self.folder.program_assertions(execution)).remove_empty_folder();
    }
}
