//! Recognises a command that starts its server in the background and ends.
//!
//! The end of that command would count as a crash of the node, although the mistake is in the system's file.

use crate::Deployment;
use records::values::exit::Failure;

/// What the user can do.
pub(super) const ADVICE: &str = "`start` and `restart` must stay in the foreground: remove `&`, `nohup` and options such as \
    `--daemonize`, or use the server's option for that, such as `--foreground`; a script should end with `exec SERVER`";
/// Continues a sentence that starts with the node.
pub(super) const REASON: &str = "went into the background: its command ended with exit code 0 and left processes, which were killed";

impl Deployment {
    /// Returns the error of the run if the command of a node has gone into the background.
    pub fn background_failure(&self) -> Option<Failure> {
        self.tested_system().lifecycle()?;
        let node = *self.inner.process_log.lock().in_background().first()?;
        Some(self.inner.not_ready(node, REASON.to_owned()).into())
    }
}
