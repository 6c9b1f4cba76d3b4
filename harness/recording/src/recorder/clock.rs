//! The clock that the engine, the recorder and the deployment of a run share.
//!
//! It is Tokio's clock, so timers and timestamps agree. In a simulated run that clock is paused, and jumps to the next
//! timer whenever all tasks wait. Code that takes part in a run therefore uses `tokio::time::Instant`, and blocks only
//! within [`RunClock::spawn_blocking`].

use history::Nanos;
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;

/// The time since the start of a run.
#[derive(Clone, Debug)]
pub struct RunClock {
    origin: Instant,
    /// The paused runtime of a simulated run.
    simulation: Option<Handle>,
}

impl RunClock {
    pub fn start() -> Self {
        Self::since(Instant::now())
    }

    pub(super) fn since(origin: Instant) -> Self {
        Self { origin, simulation: None }
    }

    pub fn is_simulated(&self) -> bool {
        self.simulation.is_some()
    }

    /// Returns the time since the start. Any thread may ask.
    pub fn elapsed(&self) -> Duration {
        let _runtime = self.simulation.as_ref().map(Handle::enter);
        self.origin.elapsed()
    }

    /// Like [`elapsed`](Self::elapsed), up to about 584 years.
    pub(crate) fn now(&self) -> Nanos {
        Nanos(u64::try_from(self.elapsed().as_nanos()).unwrap_or(u64::MAX))
    }

    /// Runs `work` on a thread on which it may block.
    pub fn spawn_blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> T + Send + 'static,
    ) -> JoinHandle<T> {
        #[cfg(feature = "simulation")]
        if self.is_simulated() {
            return tokio::spawn(simulated::take_turns(work));
        }
        tokio::task::spawn_blocking(work)
    }
}

#[cfg(feature = "simulation")]
#[expect(clippy::unwrap_used, reason = "only tests have this feature")]
mod simulated {
    use super::{Duration, Handle, RunClock};
    use std::cell::RefCell;
    use std::panic::resume_unwind;
    use std::sync::mpsc::{Sender, channel};

    /// How long a thread sleeps, and how it is woken.
    type Sleep = (Duration, Sender<()>);

    thread_local! {
        static SLEEPS: RefCell<Option<Sender<Sleep>>> = const { RefCell::new(None) };
    }

    impl RunClock {
        /// Starts the clock of a simulated run. The current runtime must be paused.
        pub fn simulated() -> Self {
            Self { simulation: Some(Handle::current()), ..Self::start() }
        }

        /// Lets simulated time pass within [`Self::spawn_blocking`]. Ends the thread if the run ends meanwhile.
        pub fn block_for(time: Duration) {
            let (wake, woken) = channel();
            SLEEPS.with_borrow(|sleeps| sleeps.as_ref().unwrap().send((time, wake))).unwrap();
            woken.recv().unwrap_or_else(|ended| resume_unwind(Box::new(ended)));
        }
    }

    /// Runs `work` on a thread, and blocks the runtime except while that thread sleeps. The two never run at the same
    /// time, so the kernel's scheduler cannot change the order of events.
    pub(super) async fn take_turns<T: Send + 'static>(
        work: impl FnOnce() -> T + Send + 'static,
    ) -> T {
        let (sender, sleeps) = channel();
        let runtime = Handle::current();
        let thread = std::thread::spawn(move || {
            let _runtime = runtime.enter();
            SLEEPS.set(Some(sender));
            work()
        });
        // The thread sends each of its sleeps here, and waits for `wake`. The loop ends with it.
        for (time, wake) in sleeps {
            tokio::time::sleep(time).await;
            wake.send(()).unwrap();
        }
        thread.join().unwrap_or_else(|panic| resume_unwind(panic))
    }
}
