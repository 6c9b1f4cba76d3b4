//! Finds out whether this machine allows clock faults, by giving a child process a wrong clock.

use super::NodeClock;
use faults::clock::Skew;
use nix::sys::signal::{Signal, kill};
use nix::unistd::{ForkResult, fork};
use std::io::{self, Read, Write};
use std::os::unix::net::UnixStream;
use std::sync::LazyLock;
use std::time::{Duration, SystemTime};

const STEP: Duration = Duration::from_secs(86_400);
const ANSWER_LIMIT: Duration = Duration::from_secs(10);

/// Checks that the clocks of this process's descendants can be changed. The error is a sentence fragment.
pub(crate) fn probe() -> Result<(), String> {
    static RESULT: LazyLock<Result<(), String>> = LazyLock::new(|| {
        super::vdso::Vdso::get()?;
        try_on_child().map_err(|error| {
            format!(
                "this machine does not let the harness change the clocks of its own processes ({error}); that needs \
                 `ptrace` (kernel.yama.ptrace_scope of at most 1, or 2 for root; no debugger on the nodes) and \
                 writes to /proc/PID/mem (proc_mem.force_override=always)"
            )
        })
    });
    RESULT.clone()
}

/// Forks a child, sets its wall clock ahead, and asks the child whether it sees that.
fn try_on_child() -> io::Result<()> {
    let (mut ours, mut theirs) = UnixStream::pair()?;
    [&ours, &theirs].iter().try_for_each(|end| end.set_read_timeout(Some(ANSWER_LIMIT)))?;
    let ahead = SystemTime::now() + STEP / 2;

    // SAFETY: the child only makes system calls and reads the clock.
    let ForkResult::Parent { child } = unsafe { fork() }? else {
        // The child waits until its clock is set, and then answers 1 if the clock is ahead.
        drop(ours);
        let _ = theirs.read_exact(&mut [0]);
        let _ = theirs.write_all(&[u8::from(SystemTime::now() > ahead)]);
        // The tracer would reap a child that ends before it is killed.
        let _ = theirs.read_exact(&mut [0]);
        // SAFETY: ends the child without running the parent's exit handlers.
        unsafe { nix::libc::_exit(0) }
    };

    drop(theirs);
    let clock = NodeClock::new(move || vec![child.as_raw()]);
    let mut is_ahead = [0];
    let result = clock
        .set(Skew { step_ms: STEP.as_millis() as i64, rate_ppm: 0 })
        .and_then(|()| ours.write_all(&[0]))
        .and_then(|()| ours.read_exact(&mut is_ahead));

    let _ = kill(child, Signal::SIGKILL);
    let _ = nix::sys::wait::waitpid(child, None);
    drop(clock);

    result?;
    if is_ahead == [1] { Ok(()) } else { Err(io::Error::other("a child read the right time")) }
}
