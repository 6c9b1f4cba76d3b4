//! `--fail-fast`: looks for violations while the run goes on, and ends it at the first one.
//!
//! [`watch_nodes`] notices a node that crashed and an answer that does not fit its operation. [`watch`] judges the
//! history while it is recorded.
//!
//! For most workloads, the judge handles every event once and keeps only what may still matter, so it takes little CPU time from
//! the nodes. A violation is found a fraction of a second after the last answer that proves it. The judge has no
//! false alarms, but it does not explain a violation. Keys that are too hard for it are left to the check at the end,
//! which judges everything again.

use crate::deploy::{Deployment, PanicSearch};
use crate::observer::ClusterView;
use crate::recorder::Recorder;
use checker::Limits;
use history::Header;
use std::sync::Arc;
use std::time::Duration;
use workloads::{OnlineError, OnlineJudge, Workload};

/// Time between two checks of the history.
const PAUSE: Duration = Duration::from_millis(250);
/// The limits for judging one key. The steps take about a second, so that the end of the run is not delayed for long.
const LIMITS: Limits = Limits { steps: 50_000_000, bytes: 256 << 20 };

/// Why [`watch`] returned.
#[derive(Debug)]
pub(super) enum WatchResult {
    /// The history contains a violation.
    Violation,
    /// No violation can be found before the end of the run, for this reason.
    Unavailable(String),
}

/// Returns at the first violation, or when no violation can be found before the end of the run.
pub(super) async fn watch(
    recorder: Arc<Recorder>,
    workload: &'static dyn Workload,
    header: Header,
) -> WatchResult {
    let judge = workloads::online_judge(workload, &header, LIMITS);
    let mut watch = OnlineWatch { recorder, judge, seen: 0 };
    loop {
        tokio::time::sleep(PAUSE).await;
        let checked = tokio::task::spawn_blocking(move || {
            let checked = watch.check();
            (watch, checked)
        });
        match checked.await {
            Ok((_, Ok(true))) => return WatchResult::Violation,
            Ok((same, Ok(false))) => watch = same,
            Ok((_, Err(error))) => return WatchResult::Unavailable(error.to_string()),
            Err(error) => return WatchResult::Unavailable(error.to_string()),
        }
    }
}

/// Returns once a node has ended or panicked by itself, has given an answer that does not fit its operation, or
/// contradicts another node.
pub(super) async fn watch_nodes(
    recorder: Arc<Recorder>,
    deployment: Deployment,
    view: Arc<ClusterView>,
) {
    let mut search = PanicSearch::default();
    while !recorder.has_wrong_answer() && !view.has_violation() {
        tokio::time::sleep(PAUSE).await;
        let deployment = deployment.clone();
        let searched = tokio::task::spawn_blocking(move || {
            let has_crashed = deployment.has_crashed(&mut search);
            (search, has_crashed)
        });
        // The search cannot panic. If it did, the checks at the end would still find everything.
        let Ok((same, has_crashed)) = searched.await else { return std::future::pending().await };
        if has_crashed {
            return;
        }
        search = same;
    }
}

struct OnlineWatch {
    recorder: Arc<Recorder>,
    judge: Box<dyn OnlineJudge>,
    /// How many events were judged.
    seen: usize,
}

impl OnlineWatch {
    /// Judges the new events and returns whether there is a violation.
    fn check(&mut self) -> Result<bool, OnlineError> {
        // Read the clock first. Every event up to `now` is then among the events that are read next.
        let now = self.recorder.now();
        let fresh = self.recorder.events_from(self.seen);
        self.seen += fresh.len();
        for event in &fresh {
            self.judge.push(event)?;
        }
        if fresh.last().is_none_or(|last| last.time < now) {
            self.judge.wait(now)?;
        }
        Ok(self.judge.is_violated())
    }
}
