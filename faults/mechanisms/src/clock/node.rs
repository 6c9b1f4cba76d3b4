//! Makes all processes of a node follow one skew.
//!
//! The kernel reports the children of traced processes. A thread scans for the others, such as the first process of a
//! container, and ends the tracing once the clocks are right again.

use super::thread::numbers_in;
use super::tracer::Tracer;
use faults::clock::{ClockReading, Skew};
use parking_lot::Mutex;
use std::io::{self, ErrorKind};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The pause between two scans while the node has no process. An engine takes far longer to set a container up.
const SEARCH_INTERVAL: Duration = Duration::from_millis(5);
/// The pause between two scans at other times.
const SCAN_INTERVAL: Duration = Duration::from_millis(100);
/// How long a node stays traced after its skew has ended, so that a strobe need not attach again.
const LINGER: Duration = Duration::from_millis(500);
/// How often one scan lists the processes at most. A process may fork until it is traced.
const MAX_LISTS: usize = 8;

/// The clocks of one node. They outlive its processes.
///
/// The tracer waits for the node's processes, and so reaps one that is a direct child of this process and ends during a
/// skew. Start the node through another process if its exit status matters.
pub struct NodeClock(Arc<Mutex<ClockState>>);

struct ClockState {
    list: Box<dyn Fn() -> Vec<i32> + Send>,
    skew: Skew,
    changed: Instant,
    has_scanner: bool,
    has_processes: bool,
    reading: ClockReading,
    has_fixed_timers: bool,
    /// `None` until the first skew.
    tracer: Option<Tracer>,
}

impl NodeClock {
    /// Creates clocks without skew. `list` returns the processes that the node has at the time, parents first. Only they
    /// and their later children are touched.
    pub fn new(list: impl Fn() -> Vec<i32> + Send + 'static) -> Self {
        let state = ClockState {
            list: Box::new(list),
            skew: Skew::default(),
            changed: Instant::now(),
            has_scanner: false,
            has_processes: false,
            reading: ClockReading::default(),
            has_fixed_timers: false,
            tracer: None,
        };
        Self(Arc::new(Mutex::new(state)))
    }

    /// Replaces the current skew by `skew`. If a process cannot be stopped at once, the skew begins with a later scan.
    ///
    /// # Errors
    /// If the kernel does not let one of the node's processes be skewed. All of them then have the right time.
    pub fn set(&self, skew: Skew) -> io::Result<()> {
        let mut state = self.0.lock();
        // Without a scanner, no skew is in effect, so a heal has nothing to do.
        if skew == Skew::default() && !state.has_scanner {
            return Ok(());
        }
        if state.tracer.is_none() {
            state.tracer = Some(Tracer::start()?);
        }
        if !state.has_scanner {
            let shared = Arc::downgrade(&self.0);
            let thread = std::thread::Builder::new().name("clock-scan".to_owned());
            thread.spawn(move || keep_scanning(&shared))?;
        }
        state.skew = skew;
        state.changed = Instant::now();
        state.has_scanner = true;
        state.scan().inspect_err(|_| state.skew = Skew::default())
    }

    /// Returns whether the clocks may differ from the machine's. A new process of the node should then be stopped before
    /// its first instruction, and continued after [`Self::adopt`].
    #[must_use]
    pub fn is_skewed(&self) -> bool {
        self.0.lock().has_scanner
    }

    /// Gives the node's new processes its clocks at once. A process that the kernel protects keeps the machine's.
    pub fn adopt(&self) {
        let mut state = self.0.lock();
        if state.has_scanner {
            let _ = state.scan();
        }
    }

    /// Returns what the node had read at the last scan or change.
    #[must_use]
    pub fn reading(&self) -> ClockReading {
        self.0.lock().reading
    }

    /// Returns whether the node has had timers during a drift that cannot follow it, and so may expire early: those of
    /// `timer_create`, a repeating SIGALRM, or possible timeouts in `io_uring`.
    #[must_use]
    pub fn has_fixed_timers(&self) -> bool {
        self.0.lock().has_fixed_timers
    }
}

impl std::fmt::Debug for NodeClock {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("NodeClock").field(&self.0.lock().skew).finish()
    }
}

/// Scans for new processes until the node is released after its skew, or its clocks are dropped.
fn keep_scanning(shared: &Weak<Mutex<ClockState>>) {
    let mut last_scan = Instant::now();
    loop {
        std::thread::sleep(SEARCH_INTERVAL);
        let Some(shared) = shared.upgrade() else { return };
        let mut state = shared.lock();
        // A node without processes is scanned on every turn, so that its first process is found early.
        if state.has_processes && last_scan.elapsed() < SCAN_INTERVAL {
            continue;
        }
        let _ = state.scan();
        last_scan = Instant::now();
        let is_skew_over = state.skew == Skew::default() && state.changed.elapsed() >= LINGER;
        if is_skew_over && state.try_release() {
            state.has_scanner = false;
            return;
        }
    }
}

impl ClockState {
    /// Traces all processes of the node, and then gives them the skew. The processes are listed
    /// again until no new one appears, at most [`MAX_LISTS`] times.
    ///
    /// If a process cannot be traced, no new skew is set, but a heal goes ahead. That is an error
    /// unless this is a heal, or the process only did not stop in time (`WouldBlock`).
    fn scan(&mut self) -> io::Result<()> {
        let Some(tracer) = &self.tracer else { return Ok(()) };
        let is_temporary = |error: &io::Error| error.kind() == ErrorKind::WouldBlock;
        let skew = self.skew;
        let is_healed = self.skew == Skew::default();

        let mut pids = Vec::new();
        let mut adoption = Ok(true);
        for _ in 0..MAX_LISTS {
            pids = (self.list)();
            let listed = pids.clone();
            adoption = tracer.run(&pids, move |tracees| tracees.adopt(&listed, skew))?;
            let must_list_again = match &adoption {
                Ok(has_new) => *has_new,
                Err(error) => is_temporary(error),
            };
            if !must_list_again {
                break;
            }
        }

        let are_all_traced = adoption.is_ok();
        let can_set_skew = is_healed || are_all_traced;
        self.has_processes = !pids.is_empty();
        (self.reading, self.has_fixed_timers) = tracer.run(&pids, move |tracees| {
            if can_set_skew {
                tracees.set(skew);
            }
            (tracees.reading(), tracees.has_fixed_timers)
        })?;

        match adoption {
            Err(error) if !is_healed && !is_temporary(&error) => Err(error),
            _ => Ok(()),
        }
    }

    /// Tries to end the tracing, and returns whether it has ended. A failed tracer counts as ended.
    fn try_release(&self) -> bool {
        let Some(tracer) = &self.tracer else { return true };
        let pids = (self.list)();
        tracer.run(&pids, |tracees| tracees.release()).unwrap_or(true)
    }
}

/// Returns a process and its descendants, parents first.
#[must_use]
pub fn process_tree(root: i32) -> Vec<i32> {
    let mut found = Vec::new();
    let mut pending = vec![root];
    while let Some(pid) = pending.pop() {
        found.push(pid);
        for thread in numbers_in(pid, "task") {
            let list = std::fs::read_to_string(format!("/proc/{pid}/task/{thread}/children"));
            pending.extend(list.unwrap_or_default().split_whitespace().flat_map(str::parse::<i32>));
        }
    }
    found
}
