//! `--fail-fast`: checks for violations online, and ends the run at the first one.
//!
//! [`watch_nodes`] detects node crashes, malformed answers and diverged replicas, and [`watch_revisions`] revisions that
//! contradict each other. [`RaftWatch`] judges the messages of Raft, and [`watch`] the history, while they are recorded.
//!
//! The history is judged by the same checker as at the end, on the events so far. There are no false alarms. Keys that are
//! too hard are left to the check at the end, which judges everything again and explains the violation.

use crate::observer::ClusterView;
use checker::Limits;
use deploy::{Deployment, PanicSearch};
use history::Header;
use parking_lot::Mutex;
use recording::recorder::{Recorder, RevisionLog};
use records::calls::CallRecord;
use std::sync::Arc;
use std::time::Duration;
use verdict::{RaftRules, Verdict};
use workloads::{DecodeError, OnlineJudge, Workload};

/// How often to check the history.
const PAUSE: Duration = Duration::from_millis(250);
/// The limits for one check. The step limit amounts to about a second, so it barely delays the end of the run.
const LIMITS: Limits = Limits { steps: 50_000_000, bytes: 256 << 20 };

/// Why [`watch`] returned.
#[derive(Debug)]
pub(crate) enum WatchResult {
    /// The history contains a violation.
    Violation,
    /// Online checking is unavailable for the rest of the run. Holds the reason.
    Unavailable(String),
}

/// Returns soon after the first violation, or when online checking becomes unavailable.
pub(crate) async fn watch(
    recorder: Arc<Recorder>,
    workload: &'static dyn Workload,
    header: Header,
) -> WatchResult {
    let judge = workloads::online_judge(workload, &header, LIMITS);
    let clock = recorder.clock().clone();
    let mut watch = OnlineWatch { recorder, judge, seen: 0 };
    loop {
        tokio::time::sleep(PAUSE).await;
        // The watch moves to a blocking thread, and comes back with whether it has found a violation.
        let checked = clock.spawn_blocking(move || {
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

/// Returns once a node exits or panics unexpectedly, gives a malformed answer, or contradicts another node.
pub(crate) async fn watch_nodes(
    recorder: Arc<Recorder>,
    deployment: Deployment,
    view: Arc<ClusterView>,
) {
    let mut search = PanicSearch::default();
    while !recorder.has_wrong_answer() && !view.has_violation() {
        tokio::time::sleep(PAUSE).await;
        let searched = deployment.spawn_blocking(move |deployment| {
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

/// Returns once the revisions of two recent answers contradict each other.
pub(crate) async fn watch_revisions(log: Option<Arc<RevisionLog>>) {
    let Some(log) = log else { return std::future::pending().await };
    while verdict::revisions(&log.take_recent()).verdict() != Verdict::Invalid {
        tokio::time::sleep(PAUSE).await;
    }
}

/// Judges the messages of Raft as the relays record them.
pub(crate) struct RaftWatch {
    /// `None` without `--fail-fast`.
    rules: Option<Arc<Mutex<RaftRules>>>,
}

impl RaftWatch {
    pub(crate) fn new(is_wanted: bool) -> Self {
        Self { rules: is_wanted.then(Arc::default) }
    }

    pub(crate) fn listener(&self) -> impl Fn(&CallRecord) + Send + Sync + use<> {
        let rules = self.rules.clone();
        move |record| {
            if let Some(rules) = &rules {
                rules.lock().push(record);
            }
        }
    }

    /// Returns once a message has broken a rule.
    pub(crate) async fn violation(&self) {
        while !self.rules.as_ref().is_some_and(|rules| rules.lock().is_broken()) {
            tokio::time::sleep(PAUSE).await;
        }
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
    fn check(&mut self) -> Result<bool, DecodeError> {
        let fresh = self.recorder.events_from(self.seen);
        self.seen += fresh.len();
        self.judge.is_violated_after(fresh)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Nanos, NodeId};
    use records::Revision;
    use tokio::time::timeout;

    #[tokio::test(start_paused = true)]
    async fn a_revision_that_goes_back_ends_the_work() {
        let file = || tempfile::tempfile().unwrap();
        let recorder = Arc::new(Recorder::start(file(), &Header::new("kv")).unwrap());
        let log = Arc::new(RevisionLog::start(recorder, file()).unwrap());
        let answer = |time: u64, revision: u64| {
            let begin = Nanos(time);
            let end = Nanos(time);
            let f = "read".to_owned();
            let key = "k".to_owned();
            log.append(&Revision { begin, end, node: NodeId(1), f, key, revision, wrote: false });
        };

        let mut watch = Box::pin(watch_revisions(Some(Arc::clone(&log))));
        (0..500).for_each(|time| answer(time, time));
        assert!(timeout(PAUSE * 9, &mut watch).await.is_err(), "the revisions only grow");

        answer(500, 498);
        assert!(timeout(PAUSE * 9, &mut watch).await.is_ok(), "the revision 498 comes after 499");
    }
}
