//! The subreaper: a process between the harness and a program that the harness starts. It ends all
//! descendants of the program.
//!
//! A program may start other processes, move them into sessions of their own, and end before them.
//! A process group does not include such processes. Therefore the new process forks once more
//! between fork and exec. The child becomes the program. The parent becomes the subreaper,
//! which adopts every orphaned descendant. The subreaper kills all its descendants and then
//! exits when one of these things happens:
//! - The program has ended. The subreaper then exits with the same status, so the harness sees how the
//!   program ended. If the program may leave processes behind and has succeeded, the subreaper reports that
//!   instead, and stays as long as they do.
//! - [`end`] was called.
//! - The thread that started the subreaper has ended, for example because the harness was killed.
//!
//! The subreaper never calls exec. It only makes system calls, blocks all signals, and closes all
//! inherited descriptors. If the subreaper itself is killed, the kernel kills the program.
//!
//! The subreaper cannot kill processes that it lacks permission to signal, such as those of another
//! user. It gives up on them after [`REAP_LIMIT`].

use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::poll::{PollTimeout, poll};
use nix::sys::prctl::{set_child_subreaper, set_dumpable, set_name, set_pdeathsig};
use nix::sys::signal::{
    SaFlags, SigAction, SigHandler, SigSet, SigmaskHow, Signal, kill, killpg, sigaction,
    sigprocmask,
};
use nix::sys::stat::Mode;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{ForkResult, Pid, fork, getpid, getppid, read, setpgid};
use std::io;
use std::os::fd::RawFd;
use std::time::{Duration, Instant};

/// How long to wait for the descendants to end after SIGKILL.
const REAP_LIMIT: Duration = Duration::from_millis(1500);
/// How often to check for remaining descendants, in milliseconds.
const POLL_INTERVAL_MS: u16 = 2;
/// The size of the buffer for the list of children, in bytes. Children that do not fit are found by
/// the next check.
const LIST_BYTES: usize = 4096;

/// Forks. The calling process becomes the subreaper, and the call returns only in the child, which
/// goes on to exec the program. Must be called between fork and exec. `harness` is the process that
/// forked the caller. With `success`, the program may leave processes behind, and that descriptor gets a byte when it has
/// succeeded.
///
/// # Errors
/// A system call failed, or the harness has already ended.
pub(super) fn become_subreaper(harness: Pid, success: Option<RawFd>) -> io::Result<()> {
    // Block all signals first, so that the parent-death signal does not kill the subreaper.
    sigprocmask(SigmaskHow::SIG_BLOCK, Some(&SigSet::all()), None)?;
    set_pdeathsig(Signal::SIGTERM)?;
    check_parent(harness)?;
    set_child_subreaper(true)?;
    let subreaper = getpid();
    // SAFETY: this process has a single thread, because it was forked and has not called exec. Both
    // resulting processes only make system calls until they call exec or exit.
    match unsafe { fork() }? {
        ForkResult::Parent { child } => watch(child, success),
        ForkResult::Child => {
            sigprocmask(SigmaskHow::SIG_SETMASK, Some(&SigSet::empty()), None)?;
            // The program leads a process group of its own.
            setpgid(Pid::from_raw(0), Pid::from_raw(0))?;
            set_pdeathsig(Signal::SIGKILL)?;
            check_parent(subreaper)
        }
    }
}

/// Tells a subreaper to end its descendants and itself. `pid` is the subreaper, which must be a child of
/// this process that has not been reaped.
pub(super) fn end(pid: u32) {
    if let Ok(pid) = i32::try_from(pid) {
        // This fails only if the process has already ended.
        let _ = kill(Pid::from_raw(pid), Signal::SIGTERM);
    }
}

/// Checks that the parent is still alive. If it died before `set_pdeathsig` was called, no signal
/// will come.
pub(super) fn check_parent(parent: Pid) -> io::Result<()> {
    if getppid() == parent { Ok(()) } else { Err(Errno::ESRCH.into()) }
}

/// Waits until the program ends or the subreaper is told to end it. Then kills all descendants, and exits with the
/// program's status. With `success`, a program that succeeds is reported by a byte on that descriptor, and its
/// descendants may run on until the subreaper is told to end them.
fn watch(program: Pid, success: Option<RawFd>) -> ! {
    // Close all pipes, because the harness and the readers of the program's output wait until every
    // copy is closed.
    // SAFETY: nothing in this process uses the closed descriptors.
    let closed = unsafe { mechanisms::netns::descriptors::close_all_but(success) };
    let _ = set_name(c"subreaper");

    let ended = if closed.is_ok() { await_end(Some(program)) } else { None };
    if ended.is_none() {
        // The program has not been reaped, so its process ID and group ID are not reused.
        let _ = killpg(program, Signal::SIGKILL);
    }

    if let (Some(success), Some(WaitStatus::Exited(_, 0))) = (success, ended) {
        // SAFETY: the descriptor was kept open, and the buffer has one byte.
        unsafe { libc::write(success, [0_u8].as_ptr().cast(), 1) };
        await_end(None);
    }

    end_descendants();
    if let Some(WaitStatus::Signaled(_, signal, _)) = ended {
        end_by_signal(signal);
    }
    let code = if let Some(WaitStatus::Exited(_, code)) = ended { code } else { 1 };
    // SAFETY: this ends only the forked process, at once, without running the exit handlers of the
    // harness.
    unsafe { libc::_exit(code) }
}

/// Reaps children until `program` ends, and returns its status. Returns `None` on SIGTERM, or when no child is left.
/// Without a `program`, only these two end the wait.
fn await_end(program: Option<Pid>) -> Option<WaitStatus> {
    let mut awaited_signals = SigSet::empty();
    awaited_signals.add(Signal::SIGCHLD);
    awaited_signals.add(Signal::SIGTERM);
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::StillAlive) => {
                // If a child has ended since `waitpid`, its SIGCHLD is pending, because the signal
                // is blocked. The wait below then returns at once.
                if awaited_signals.wait() != Ok(Signal::SIGCHLD) {
                    return None;
                }
            }
            Ok(status) if status.pid() == program => return Some(status),
            Ok(_) | Err(Errno::EINTR) => {}
            Err(_) => return None,
        }
    }
}

/// Kills and reaps all descendants. Gives up on those that are still alive after [`REAP_LIMIT`].
fn end_descendants() {
    let deadline = Instant::now() + REAP_LIMIT;
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Err(Errno::ECHILD) => return,
            Ok(WaitStatus::StillAlive) => {
                if Instant::now() >= deadline {
                    return;
                }
                kill_children();
                // A `poll` without descriptors only sleeps.
                let _ = poll(&mut [], PollTimeout::from(POLL_INTERVAL_MS));
            }
            Ok(_) | Err(_) => {}
        }
    }
}

/// Sends SIGKILL to all children, including adopted ones. Their own children are then adopted too.
fn kill_children() {
    let mut list = [0; LIST_BYTES];
    let Ok(file) = open(c"/proc/thread-self/children", OFlag::O_RDONLY, Mode::empty()) else {
        return;
    };
    let count = read(&file, &mut list).unwrap_or(0);
    // The file lists process IDs. They are parsed in place, because the subreaper must not allocate.
    let mut pid = 0_i32;
    for byte in &list[..count] {
        match byte {
            b'0'..=b'9' => pid = pid.wrapping_mul(10).wrapping_add(i32::from(byte - b'0')),
            // Every complete number is followed by a space. A number that is cut off is skipped.
            _ if pid > 1 => {
                let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
                pid = 0;
            }
            _ => pid = 0,
        }
    }
}

/// Re-raises the signal that killed the program. Returns if this process survives the signal.
fn end_by_signal(signal: Signal) {
    // Prevent a core dump, which would show only the subreaper.
    let _ = set_dumpable(false);
    let usual = SigAction::new(SigHandler::SigDfl, SaFlags::empty(), SigSet::empty());
    // SAFETY: the default action runs no code of this program.
    let _ = unsafe { sigaction(signal, &usual) };
    let _ = kill(getpid(), signal);
    let only = SigSet::from_iter([signal]);
    let _ = sigprocmask(SigmaskHow::SIG_UNBLOCK, Some(&only), None);
}
