//! Simulated time for tests with real sockets and several threads. The unit tests of `cluster` and
//! the tests of `faults` use this file too.
//!
//! Tokio's paused clock jumps whenever its own runtime is idle, even if another thread is about to
//! answer. This clock takes a step only when *every* thread of the process sleeps. A busy machine
//! therefore causes no timeout, and an expired timeout proves that nothing was under way. Each
//! test runs in a process of its own, so that it does not wait for the threads of other tests.
//!
//! A test has `#[tokio::test(start_paused = true)]`, and begins with `simulate_time!()`. Further
//! runtimes start paused too, and call [`follow`]. A loop that polls must sleep, or time stands
//! still. All other timers stay real; see [`stand_still_until`].

#![allow(clippy::print_stdout, reason = "the test runner captures it")]

use std::cell::RefCell;
use std::fs::File;
use std::io::Write;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::sync::{LazyLock, mpsc};
use std::time::{Duration, Instant};

use nix::time::ClockId;
use tokio::sync::watch;

/// The resolution of simulated timers.
const STEP: Duration = Duration::from_millis(10);
/// A test hangs if its threads do not come to rest for this much real time.
const HANG_LIMIT: Duration = Duration::from_secs(120);
/// The environment variable that is set in the process of a single test.
const ALONE: &str = "TEST_RUNS_ALONE";
const TASKS: &str = "/proc/self/task";

static STANDS_STILL: AtomicBool = AtomicBool::new(false);

/// Runs the rest of the test in a process of its own, and in simulated time.
macro_rules! simulate_time {
    () => {
        if !$crate::simulated_time::is_alone() {
            return;
        }
        $crate::simulated_time::follow();
    };
}
pub(crate) use simulate_time;

/// Returns whether this process runs only the current test. If not, runs the test in such a
/// process, and panics if it fails there.
pub(crate) fn is_alone() -> bool {
    if std::env::var_os(ALONE).is_some() {
        return true;
    }
    let thread = std::thread::current();
    let test = thread.name().expect("a test's thread has its name");
    let mut command = Command::new(std::env::current_exe().expect("the test program"));
    command.args(["--exact", test, "--show-output"]).env(ALONE, test).stderr(Stdio::inherit());
    let output = command.output().expect("the test program starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success() && printed.contains(" 1 passed"), "{printed}");
    print!("{printed}");
    false
}

/// Lets the current runtime, which must be paused, follow the simulated clock. A runtime misses
/// the steps during which its thread is blocked.
pub(crate) fn follow() {
    static STEPS: LazyLock<watch::Receiver<()>> = LazyLock::new(|| {
        assert!(std::env::var_os(ALONE).is_some(), "begin the test with `simulate_time!()`");
        let (step, steps) = watch::channel(());
        std::thread::spawn(move || {
            loop {
                wait_for_rest();
                step.send_replace(());
            }
        });
        steps
    });
    let mut steps = STEPS.clone();
    let (running, ended) = mpsc::channel::<()>();
    // Tokio does not advance a paused clock by itself while a blocking task runs.
    tokio::task::spawn_blocking(move || ended.recv());
    tokio::spawn(async move {
        let _running = running;
        while steps.changed().await.is_ok() {
            tokio::time::advance(STEP).await;
        }
    });
}

/// Stops the simulated clock until something has happened that needs real time.
pub(crate) fn stand_still_until(mut has_happened: impl FnMut() -> bool) {
    STANDS_STILL.store(true, SeqCst);
    while !has_happened() {
        std::thread::sleep(Duration::from_millis(1));
    }
    STANDS_STILL.store(false, SeqCst);
}

/// Waits until all other threads of this process sleep at the same time.
pub(crate) fn wait_for_rest() {
    thread_local!(static THREADS: RefCell<Vec<Thread>> = RefCell::default());
    let start = Instant::now();
    loop {
        std::thread::sleep((start.elapsed() / 2).min(Duration::from_millis(2)));
        if THREADS.with_borrow_mut(are_at_rest) && !STANDS_STILL.load(SeqCst) {
            return;
        }
        if start.elapsed() > HANG_LIMIT {
            let test = std::env::var(ALONE).unwrap_or_default();
            drop(writeln!(std::io::stderr(), "{test} hangs: its threads do not come to rest"));
            std::process::abort();
        }
    }
}

/// Returns whether all other threads sleep. Renews their list if it is out of date.
fn are_at_rest(threads: &mut Vec<Thread>) -> bool {
    let used = || threads.iter().map(|thread| thread.used.now().ok()).collect::<Option<Vec<_>>>();
    let before = used();
    // The folder has two links, and one more for each thread.
    let others = std::fs::metadata(TASKS).expect("the threads are listed").nlink() - 3;
    if before.is_some() && others == threads.len() as u64 {
        // A thread that ran meanwhile may have woken one that was already seen asleep.
        return threads.iter().all(Thread::is_asleep) && used() == before;
    }
    let entries = std::fs::read_dir(TASKS).expect("the threads are listed").flatten();
    let ids = entries.filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    let own = nix::unistd::gettid().as_raw();
    *threads = ids.filter(|id| *id != own).filter_map(Thread::open).collect();
    false
}

/// Another thread of this process.
struct Thread {
    stat: File,
    /// The clock of the thread's processor time.
    used: ClockId,
}

impl Thread {
    fn open(id: i32) -> Option<Thread> {
        let stat = File::open(format!("{TASKS}/{id}/stat")).ok()?;
        // This is how `pthread_getcpuclockid` encodes the clock.
        Some(Thread { stat, used: ClockId::from_raw((!id << 3) | 6) })
    }

    /// Returns false also while the thread waits for a core or for a disk.
    fn is_asleep(&self) -> bool {
        let mut start = [0; 32];
        self.stat.read_at(&mut start, 0).is_ok() && start.windows(3).any(|state| state == b") S")
    }
}
