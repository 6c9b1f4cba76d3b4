//! Makes sure that a project is removed, by the supervisor's process or else by the harness.

use super::docker::Docker;
use super::removal::Removal;
use crate::launcher::LaunchError;
use crate::supervisor::Supervisor;
use parking_lot::Mutex;
use std::os::unix::net::UnixDatagram;

/// The supervisor of a project, which removes the project when it is dropped.
pub(super) struct ProjectSupervisor {
    pub(super) process: Supervisor,
    pub(super) docker: Docker,
    pub(super) removal: Removal,
    /// The reservations of the project's subnets.
    pub(super) reservations: Mutex<Vec<UnixDatagram>>,
}

impl ProjectSupervisor {
    /// Ends the supervisor. If it could not remove the project, for example because it was killed, tries that here.
    pub(super) fn close(&self) -> Result<(), LaunchError> {
        let closed = self.process.close().or_else(|_| {
            let left =
                |why| LaunchError::LeftRunning(format!("{why}; `harness clean` tries again"));
            self.removal.execute(&self.docker).map(drop).map_err(left)
        });
        self.reservations.lock().clear();
        closed
    }
}

impl Drop for ProjectSupervisor {
    fn drop(&mut self) {
        // Errors cannot be returned here. Callers that need them close the launcher.
        let _ = self.close();
    }
}
