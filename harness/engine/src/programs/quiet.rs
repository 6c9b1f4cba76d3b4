//! Quiet periods: a program runs `$ANTITHESIS_STOP_FAULTS SECONDS`, and no fault is in effect for that long.
//!
//! That command leaves a ticket and writes a request among its assertions. The nemesis heals all faults, and then the
//! ticket is removed, which ends the command. The seconds count from there. Periods that overlap are merged.

use faults::disk::Confined;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// How often the faults are looked at, from a request until they have resumed.
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How many requests may wait. The command of a further one fails after its time limit.
const MAX_WAITING: usize = 10_000;
/// How long after a period the programs that ask for them wait for the next fault, at most.
const RESUME_LIMIT: Duration = Duration::from_secs(3);

/// The quiet periods of a run.
#[derive(Default)]
pub(crate) struct QuietPeriods {
    state: Mutex<QuietState>,
    is_quiet: watch::Sender<bool>,
    requested: watch::Sender<()>,
}

#[derive(Default)]
struct QuietState {
    /// The ticket and the length of each request that waits for the heal.
    waiting: Vec<(PathBuf, Duration)>,
    /// When the latest period ends. `None` once faults have resumed after it.
    end: Option<Instant>,
    /// The running executions that have asked for a period.
    askers: BTreeSet<u64>,
}

impl QuietPeriods {
    /// Grants requests in the background, until this is dropped. `has_faults` returns whether a fault is in effect.
    pub(super) fn serve(self: &Arc<Self>, has_faults: impl Fn() -> bool + Send + 'static) {
        let weak = Arc::downgrade(self);
        let mut requested = self.requested.subscribe();
        tokio::spawn(async move {
            while let Some(periods) = weak.upgrade() {
                periods.step(Instant::now(), has_faults());
                let is_idle = periods.have_faults_resumed();
                drop(periods);
                if is_idle {
                    // After an error, the periods are gone and the loop ends.
                    let _ = requested.changed().await;
                } else {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
            }
        });
    }

    /// Returns the flag that tells the nemesis to be quiet.
    pub(crate) fn flag(&self) -> watch::Receiver<bool> {
        self.is_quiet.subscribe()
    }

    pub(super) fn request(&self, ticket: PathBuf, length: Duration, execution: Option<u64>) {
        let mut state = self.state.lock();
        if state.waiting.len() < MAX_WAITING {
            state.waiting.push((ticket, length));
            state.askers.extend(execution);
            self.requested.send_replace(());
        }
    }

    /// Returns whether an execution that has ended had asked for a period.
    pub(super) fn take_asker(&self, execution: u64) -> bool {
        self.state.lock().askers.remove(&execution)
    }

    /// Returns whether the nemesis has had its turn since the last period. Until then, a program that asks in each
    /// execution is not started again, or else one period would follow the other.
    pub(super) fn have_faults_resumed(&self) -> bool {
        let state = self.state.lock();
        state.end.is_none() && state.waiting.is_empty()
    }

    /// Grants the waiting requests once the faults are healed, ends a period that is over, and updates the flag.
    fn step(&self, now: Instant, has_faults: bool) {
        let QuietState { waiting, end, .. } = &mut *self.state.lock();
        // The flag was set in an earlier step, so that a fault which had just begun then is seen by now.
        if *self.is_quiet.borrow() && !has_faults {
            for (ticket, length) in waiting.drain(..) {
                *end = (*end).max(Some(now + length));
                // Removing the ticket grants the request, and may fail if the program has ended. The last two names
                // of its path are confined.
                let _ = Confined::new(&ticket, 2).remove();
            }
        }
        let is_quiet = !waiting.is_empty() || end.is_some_and(|end| now < end);
        // Clearing `end` says that the faults have resumed. That is also assumed if none comes within the limit.
        end.take_if(|end| !is_quiet && (has_faults || now >= *end + RESUME_LIMIT));
        self.is_quiet.send_if_modified(|flag| std::mem::replace(flag, is_quiet) != is_quiet);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn faults_are_looked_at_only_after_a_request() {
        let periods = Arc::<QuietPeriods>::default();
        let looks = Arc::new(Mutex::new(0));
        let counted = Arc::clone(&looks);
        periods.serve(move || {
            *counted.lock() += 1;
            false
        });

        tokio::time::sleep(RESUME_LIMIT).await;
        assert_eq!(
            *looks.lock(),
            1,
            "without a request, the faults are looked at only once, at the start"
        );

        periods.request(PathBuf::new(), RESUME_LIMIT, None);
        // The period lasts for `RESUME_LIMIT`, so the first look falls inside it and the second after it.
        for is_quiet in [true, false] {
            tokio::time::sleep(RESUME_LIMIT * 2 / 3).await;
            assert_eq!(*periods.flag().borrow(), is_quiet);
        }
    }

    #[test]
    fn a_period_begins_with_the_heal_and_is_merged_with_a_shorter_one() {
        let folder = tempfile::tempdir().unwrap();
        let periods = QuietPeriods::default();
        let ticket = folder.path().join("ticket");
        let start = Instant::now();
        let flag = periods.flag();
        // Returns whether faults are held back, whether the ticket still exists, and whether faults have resumed.
        let step = |second, has_faults| {
            periods.step(start + Duration::from_secs(second), has_faults);
            (*flag.borrow(), ticket.exists(), periods.have_faults_resumed())
        };

        // Execution 7 asks for 5 s of quiet. A step takes a second, and whether a fault is in effect then.
        std::fs::write(&ticket, "").unwrap();
        periods.request(ticket.clone(), Duration::from_secs(5), Some(7));
        assert_eq!(
            [step(0, false), step(1, true)],
            [(true, true, false); 2],
            "the request holds back faults at once, but the period has not begun"
        );
        assert_eq!(
            step(2, false),
            (true, false, false),
            "the heal begins the period and removes the ticket"
        );

        periods.request(ticket.clone(), Duration::from_secs(1), None);
        assert_eq!(
            [step(3, false), step(6, false)],
            [(true, false, false); 2],
            "the shorter request does not end the period early"
        );
        assert_eq!(
            [step(7, false), step(8, true)],
            [(false, false, false), (false, false, true)],
            "the period ends 5 s after the heal, and then a fault comes"
        );
        assert_eq!(
            [7, 7].map(|execution| periods.take_asker(execution)),
            [true, false],
            "an asker is reported only once"
        );
    }
}
