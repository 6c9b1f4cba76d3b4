//! The step and memory limits of a check.
//!
//! The crate has no clock. For time limits the caller passes a `stop` function, which is called
//! every 1,024 steps. A step is a bounded amount of work (one event, one move or one comparison),
//! so a check ends soon after `stop` returns true.
//!
//! `harness check` limits only time and memory, not steps.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Limits on the steps and the memory of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The step limit for searching one key. Shrinking a counterexample may take as many steps
    /// again. One core runs tens of millions of steps per second.
    pub steps: u64,
    /// The memory limit in bytes, shared by all keys. It includes the calls themselves.
    pub bytes: u64,
}

impl Default for Limits {
    /// Two billion steps (about a minute for each key) and 2 GiB.
    fn default() -> Self {
        Self { steps: 2_000_000_000, bytes: 2 << 30 }
    }
}

/// Why a search ended without a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Halt {
    /// The caller's `stop` returned true.
    Stopped,
    /// The step limit was reached.
    Steps,
    /// The memory limit was reached.
    Bytes,
    /// Another key is proven illegal, and deciding this one would take long.
    Violated,
}

/// The total memory in use by all keys.
#[derive(Debug, Default)]
pub(crate) struct MemoryPool(AtomicU64);

/// Memory that is reserved in the pool until this value is dropped.
#[derive(Debug)]
pub(crate) struct Reservation {
    pool: Arc<MemoryPool>,
    bytes: u64,
}

impl Reservation {
    pub(crate) fn new(pool: &Arc<MemoryPool>, bytes: u64) -> Self {
        pool.0.fetch_add(bytes, Ordering::Relaxed);
        Self { pool: Arc::clone(pool), bytes }
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.pool.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

/// The remaining step and memory budget for checking one key.
pub struct Budget<'a> {
    limits: Limits,
    spent: u64,
    steps_until_check: u64,
    halted: Option<Halt>,
    stop: &'a (dyn Fn() -> bool + Sync),
    pool: Arc<MemoryPool>,
    /// Bytes reserved by `reserve` and `with_reserved`, in addition to those passed to `hold`.
    reserved: u64,
    held: u64,
}

const STEPS_BETWEEN_CHECKS: u64 = 1_024;

impl<'a> Budget<'a> {
    /// Creates a budget with its own memory pool.
    pub(crate) fn new(limits: Limits, stop: &'a (dyn Fn() -> bool + Sync)) -> Self {
        Self::with_pool(limits, stop, &Arc::default())
    }

    /// Creates a budget for work that takes linear time and must not fail.
    pub(crate) fn unlimited() -> Self {
        Self::new(Limits { steps: u64::MAX, bytes: u64::MAX }, &|| false)
    }

    /// Returns the number of steps taken so far.
    pub(crate) fn spent(&self) -> u64 {
        self.spent
    }

    /// Creates a budget that shares a memory pool with other budgets.
    pub(crate) fn with_pool(
        limits: Limits,
        stop: &'a (dyn Fn() -> bool + Sync),
        pool: &Arc<MemoryPool>,
    ) -> Self {
        let pool = Arc::clone(pool);
        Self {
            limits,
            spent: 0,
            steps_until_check: 0,
            halted: None,
            stop,
            pool,
            reserved: 0,
            held: 0,
        }
    }

    /// Charges `steps` to the budget. One step is a bounded amount of work, such as visiting a call
    /// or comparing two calls. After the first error, every further call fails too.
    ///
    /// # Errors
    /// Fails if the budget is spent, and returns the reason.
    #[inline]
    pub fn spend(&mut self, steps: u64) -> Result<(), Halt> {
        self.spent = self.spent.saturating_add(steps);
        if self.steps_until_check > steps
            && self.spent <= self.limits.steps
            && self.halted.is_none()
        {
            self.steps_until_check -= steps;
            return Ok(());
        }
        self.check_limits()
    }

    /// Checks all limits and calls `stop`.
    #[cold]
    fn check_limits(&mut self) -> Result<(), Halt> {
        if self.halted.is_none() {
            if self.spent > self.limits.steps {
                self.halted = Some(Halt::Steps);
            } else if (self.stop)() {
                self.halted = Some(Halt::Stopped);
            } else {
                self.steps_until_check = STEPS_BETWEEN_CHECKS;
            }
        }
        self.halted.map_or(Ok(()), Err)
    }

    /// Runs `work` with a temporary limit of `steps` steps. If `work` hits only this limit, the
    /// budget remains usable afterwards.
    pub(crate) fn at_most<T>(&mut self, steps: u64, work: impl FnOnce(&mut Self) -> T) -> T {
        let whole = self.limits.steps;
        self.limits.steps = whole.min(self.spent.saturating_add(steps));
        let done = work(self);
        self.limits.steps = whole;
        if self.halted == Some(Halt::Steps) && self.spent <= whole {
            self.halted = None;
            self.steps_until_check = 0;
        }
        done
    }

    /// Sets the number of bytes in use, in addition to the bytes reserved by `reserve`.
    ///
    /// # Errors
    /// [`Halt::Bytes`] if all keys together exceed the limit.
    pub fn hold(&mut self, bytes: u64) -> Result<(), Halt> {
        let held = self.reserved.saturating_add(bytes);
        // Add the bytes before checking the limit, so that two threads that allocate concurrently
        // cannot both pass the check.
        let all = match held.checked_sub(self.held) {
            Some(more) => self.pool.0.fetch_add(more, Ordering::Relaxed) + more,
            None => {
                let less = self.held - held;
                self.pool.0.fetch_sub(less, Ordering::Relaxed) - less
            }
        };
        self.held = held;
        if all > self.limits.bytes { Err(Halt::Bytes) } else { Ok(()) }
    }

    /// Reserves additional bytes for the lifetime of the budget.
    ///
    /// # Errors
    /// Fails like [`Self::hold`].
    pub(crate) fn reserve(&mut self, bytes: u64) -> Result<(), Halt> {
        self.reserved = self.reserved.saturating_add(bytes);
        self.hold(0)
    }

    /// Runs `work` while `bytes` more bytes are reserved.
    ///
    /// # Errors
    /// Fails like [`Self::hold`], or with the error of `work`.
    pub(crate) fn with_reserved<T>(
        &mut self,
        bytes: u64,
        work: impl FnOnce(&mut Self) -> Result<T, Halt>,
    ) -> Result<T, Halt> {
        let reserved = self.reserved;
        let done = self.reserve(bytes).and_then(|()| work(self));
        self.reserved = reserved;
        done
    }

    /// Describes why the check ended, for the report.
    pub(crate) fn explain(&self, halt: Halt) -> String {
        match halt {
            Halt::Stopped => "the check was stopped before this key was decided".to_owned(),
            Halt::Violated => {
                "another key is illegal, so the search of this one was stopped".to_owned()
            }
            Halt::Steps => format!("the search budget of {} steps is spent", self.limits.steps),
            Halt::Bytes => {
                format!(
                    "the check needs more than its {} of memory",
                    format_bytes(self.limits.bytes)
                )
            }
        }
    }
}

impl Drop for Budget<'_> {
    fn drop(&mut self) {
        self.pool.0.fetch_sub(self.held, Ordering::Relaxed);
    }
}

fn format_bytes(bytes: u64) -> String {
    match bytes {
        0..1_024 => format!("{bytes} bytes"),
        1_024..1_048_576 => format!("{} KiB", bytes >> 10),
        _ => format!("{} MiB", bytes >> 20),
    }
}
