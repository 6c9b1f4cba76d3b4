//! The thread that traces one node, and how other threads reach it.
//!
//! A tracer sleeps in `waitid`, which only a child or a signal handler can end. A library must not install handlers. So
//! the thread has a tiny child, the alarm, which stops itself whenever a timer expires.

use super::table::{Clock, Nanos, SECOND};
use super::thread::{Thread, numbers_in};
use super::tracees::{STOP_LIMIT, Tracees, is_pause};
use super::vdso::Vdso;
use faults::clock::Skew;
use nix::errno::Errno;
use nix::libc::{self, c_int, c_void};
use nix::sys::signal::{SigSet, Signal, kill};
use nix::sys::timerfd::{ClockId, Expiration, TimerFd, TimerFlags, TimerSetTimeFlags};
use nix::sys::wait::{WaitPidFlag, waitpid};
use nix::unistd::Pid;
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::sync::Arc;
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, SyncSender, TryRecvError};
use std::time::Duration;

/// How often a caller waits for [`STOP_LIMIT`] before it gives up.
const MAX_WAITS: usize = 40;
/// A shorter wait costs less in a loop than with the alarm.
const SPIN_LIMIT: Nanos = 30_000;
/// A time that has passed, so that a timer expires at once. 0 would disarm the timer.
const AT_ONCE: Nanos = 1;
const ALARM_STACK_WORDS: usize = 4096;

type Job = Box<dyn FnOnce(&mut Tracees) + Send>;

/// The handle of a tracer's thread. Without it, the thread sets the clocks right, and ends with its last tracee.
pub(super) struct Tracer {
    jobs: Option<SyncSender<Job>>,
    timer: Arc<TimerFd>,
}

impl Tracer {
    pub(super) fn start() -> io::Result<Self> {
        let vdso = Vdso::get().map_err(io::Error::other)?;
        let timer = Arc::new(TimerFd::new(ClockId::CLOCK_MONOTONIC, TimerFlags::TFD_CLOEXEC)?);
        let (jobs, queue) = mpsc::sync_channel(1);
        let shared = Arc::clone(&timer);
        let thread = std::thread::Builder::new().name("clock-tracer".to_owned());
        thread.spawn(move || serve(Tracees::new(vdso), &queue, &shared))?;
        Ok(Self { jobs: Some(jobs), timer })
    }

    /// Runs `job` on the tracer's thread. `pids` are the processes that it may attach to.
    pub(super) fn run<T: Send + 'static>(
        &self,
        pids: &[i32],
        job: impl FnOnce(&mut Tracees) -> T + Send + 'static,
    ) -> io::Result<T> {
        let (reply, result) = mpsc::sync_channel(1);
        let job: Job = Box::new(move |tracees| drop(reply.send(job(tracees))));
        // A job that cannot be queued is dropped with `reply`, which ends the wait below.
        drop(self.jobs.as_ref().map(|jobs| jobs.try_send(job)));
        // Wake the tracer.
        ring_at(&self.timer, AT_ONCE);
        for _ in 0..MAX_WAITS {
            match result.recv_timeout(STOP_LIMIT) {
                Ok(result) => return Ok(result),
                // An `exec` blocks `ptrace` until the ended threads of its process are reaped.
                Err(RecvTimeoutError::Timeout) => pids.iter().copied().for_each(reap_threads),
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        Err(io::Error::other("the thread that traces the node does not answer"))
    }
}

impl Drop for Tracer {
    fn drop(&mut self) {
        self.jobs = None;
        ring_at(&self.timer, AT_ONCE);
    }
}

/// Reaps the traced threads that have ended. An `exec` in another thread waits for that, and blocks `ptrace` meanwhile.
fn reap_threads(pid: i32) {
    for thread in numbers_in(pid, "task").filter(|thread| *thread != pid) {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/task/{thread}/stat"));
        // The state follows the name, which is in parentheses. `Z` is a zombie.
        if stat.is_ok_and(|stat| stat.rsplit(')').next().is_some_and(|rest| rest.starts_with(" Z")))
        {
            let _ =
                waitpid(Pid::from_raw(thread), Some(WaitPidFlag::WNOHANG | WaitPidFlag::__WALL));
        }
    }
}

/// Wakes the tracer at a steady time of the machine.
fn ring_at(timer: &TimerFd, time: Nanos) {
    let time = Expiration::OneShot(Duration::from_nanos(time as u64).into());
    let _ = timer.set(time, TimerSetTimeFlags::TFD_TIMER_ABSTIME);
}

/// The tracer's loop: resumes the held threads that are due, runs a job, and handles all stops.
fn serve(mut tracees: Tracees, jobs: &Receiver<Job>, timer: &TimerFd) -> io::Result<()> {
    let alarm = Alarm::start(timer)?;
    let mut stops = Vec::new();

    // The whole node waits for this thread. Only root may raise its priority.
    // SAFETY: the call takes only numbers.
    unsafe { libc::setpriority(libc::PRIO_PROCESS, 0, -10) };

    loop {
        // A caller announces a job through the timer. Setting the timer may erase that, so the queue is read afterwards.
        let due = tracees.resume_due();
        let is_due_soon = due.is_some_and(|due| due - Clock::STEADY.now() < SPIN_LIMIT);
        if !is_due_soon && let Some(due) = due {
            ring_at(timer, due);
        }

        let job = jobs.try_recv();
        let mut wait_flags = if is_due_soon || job.is_ok() { libc::WNOHANG } else { 0 };
        match job {
            Ok(job) => job(&mut tracees),
            Err(TryRecvError::Empty) => {}
            // The owner is gone: restore the clocks, and end once no thread is traced.
            Err(TryRecvError::Disconnected) if !tracees.prune() => return Ok(()),
            Err(TryRecvError::Disconnected) => {
                tracees.set(Skew::default());
                tracees.release();
                ring_at(timer, due.unwrap_or(Clock::STEADY.now() + SECOND));
            }
        }

        // The kernel reports threads in a fixed order. All stops are collected first, so that no thread starves.
        while let Some((thread, status)) = wait(None, wait_flags | libc::WNOWAIT) {
            wait_flags = libc::WNOHANG;
            if let Some(status) = status.filter(|status| is_pause(*status)) {
                // The status is not consumed, so `/proc/PID/stat` tells a pause from the other stops.
                let _ = tracees.on_stop(thread, status);
            } else if thread.0 == alarm.pid.as_raw() {
                // Without a status, the alarm has ended.
                status.ok_or(Errno::ECHILD)?;
                kill(alarm.pid, Signal::SIGCONT)?;
            } else {
                stops.extend(wait(Some(thread), wait_flags));
            }
        }

        for (thread, status) in stops.drain(..) {
            match status {
                Some(status) => _ = tracees.on_stop(thread, status),
                None => tracees.on_end(thread),
            }
        }
    }
}

/// Returns a child or tracee of this thread with the status of its stop, or with `None` if it has ended.
fn wait(thread: Option<Thread>, flags: c_int) -> Option<(Thread, Option<i32>)> {
    let (kind, id) = match thread {
        Some(thread) => (libc::P_PID, thread.0.unsigned_abs()),
        None => (libc::P_ALL, 0),
    };
    let flags = flags | libc::WEXITED | libc::WSTOPPED | libc::__WALL | libc::__WNOTHREAD;
    // SAFETY: the structure consists of integers, and stays zero unless the call reports a child.
    unsafe {
        let mut info: libc::siginfo_t = std::mem::zeroed();
        libc::waitid(kind, id, &raw mut info, flags);
        if info.si_pid() == 0 {
            return None;
        }
        let is_stop = matches!(info.si_code, libc::CLD_TRAPPED | libc::CLD_STOPPED);
        let stop_status = is_stop.then_some(info.si_status());
        Some((Thread(info.si_pid()), stop_status))
    }
}

/// A child that shares the memory and the descriptors of this process, and ends with the tracer's thread.
struct Alarm {
    pid: Pid,
    _stack: Vec<[i32; 2]>,
}

impl Alarm {
    /// Starts the child that stops itself each time `timer` expires. It shares this process's
    /// memory and descriptors, and dies with the calling thread, whose signals stay blocked.
    fn start(timer: &TimerFd) -> io::Result<Self> {
        extern "C" fn run(arguments: *mut c_void) -> c_int {
            let mut ticks = 0_u64;
            // SAFETY: the arguments outlive the child. Direct system calls that succeed touch no state of the C library.
            unsafe {
                let [parent, timer] = *arguments.cast::<[i32; 2]>();
                libc::syscall(libc::SYS_prctl, libc::PR_SET_PDEATHSIG, libc::SIGKILL);
                libc::syscall(libc::SYS_setsid);
                while libc::getppid() == parent
                    && libc::syscall(libc::SYS_read, timer, &raw mut ticks, 8) > 0
                {
                    libc::syscall(libc::SYS_kill, libc::getpid(), libc::SIGSTOP);
                }
            }
            0
        }

        // The child inherits the mask, and must run no signal handler. A blocked SIGCHLD would not be discarded, and would
        // wake another thread at every stop.
        let mut signals = SigSet::all();
        signals.remove(Signal::SIGCHLD);
        signals.thread_block()?;

        // The lowest word of the stack serves as the arguments.
        let mut stack = vec![[Pid::this().as_raw(), timer.as_fd().as_raw_fd()]; ALARM_STACK_WORDS];
        let ends = stack.as_mut_ptr_range();
        let flags = libc::CLONE_VM | libc::CLONE_FILES;
        // SAFETY: the stack is freed only after the child has been reaped.
        let pid = unsafe { libc::clone(run, ends.end.cast(), flags, ends.start.cast()) };
        Ok(Self { pid: Pid::from_raw(Errno::result(pid)?), _stack: stack })
    }
}

impl Drop for Alarm {
    fn drop(&mut self) {
        let _ = kill(self.pid, Signal::SIGKILL);
        let _ = waitpid(self.pid, Some(WaitPidFlag::__WALL));
    }
}
