//! Prepares commands so that they end when the thread that started them ends, for whatever reason.
//!
//! A [`Program`] leads its own process group, so Ctrl-C in the terminal does not reach it. The caller's direct child is a
//! subreaper, which ends the program together with all its descendants, even those in other groups and sessions.

use super::subreaper;
use crate::NodeCommand;
use mechanisms::netns::NamespaceHandle;
use nix::sys::signal::Signal;
use std::os::fd::RawFd;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;

/// A command, and where it runs.
#[derive(Clone, Debug)]
pub struct Program {
    pub(crate) command: NodeCommand,
    /// The host of the test's network on which the command runs. `None` means this machine's network.
    pub(crate) host: Option<NamespaceHandle>,
    /// The working directory. `None` means that of the harness.
    pub(crate) folder: Option<PathBuf>,
}

impl From<NodeCommand> for Program {
    fn from(command: NodeCommand) -> Self {
        Self { command, host: None, folder: None }
    }
}

impl Program {
    /// Prepares the program to run under a subreaper. With `success`, the program may leave processes behind, and that
    /// descriptor gets a byte once the program has succeeded.
    pub(super) fn under_subreaper(&self, success: Option<RawFd>) -> Command {
        let command = &self.command;
        let host = self.host.clone();
        let mut process = Command::new(&command.program);
        process
            .args(&command.args)
            .envs(command.env.iter().map(|(name, value)| (name, value)))
            .process_group(0);
        if let Some(folder) = &self.folder {
            process.current_dir(folder);
        }
        let harness = nix::unistd::getpid();
        let prepare = move || {
            // Enter the host first, because new credentials reset the parent-death signal.
            host.as_ref().map_or(Ok(()), NamespaceHandle::enter)?;
            subreaper::become_subreaper(harness, success)
        };
        // SAFETY: the closure runs between fork and exec and only makes system calls. It neither
        // allocates memory nor takes a lock.
        unsafe { process.pre_exec(prepare) };
        process
    }
}

/// Prepares a program without arguments. It ends with all its descendants when the thread that spawns it ends.
pub fn command_bound_to_thread(program: PathBuf) -> Command {
    let command = NodeCommand { program, args: Vec::new(), env: Vec::new() };
    Program::from(command).under_subreaper(None)
}

/// Lets the kernel kill a command when the thread that spawns it ends. The command stays in the caller's process group,
/// and its descendants are not killed.
pub fn end_with_thread(command: &mut Command) -> &mut Command {
    let parent = nix::unistd::getpid();
    let prepare = move || {
        nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
        subreaper::check_parent(parent)
    };
    // SAFETY: the closure runs between fork and exec and only makes system calls. It neither
    // allocates memory nor takes a lock.
    unsafe { command.pre_exec(prepare) }
}
