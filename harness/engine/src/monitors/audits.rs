//! Schedules the audits of a run, which look for connections between nodes that bypass the proxies.
//!
//! There is an audit when the first leader is known, after every heal, and before the end. An audit blocks for some
//! milliseconds and therefore runs on the runtime's blocking threads. If several faults are healed during an audit,
//! they are coalesced into one further audit. Every audit adds a line to `cluster.jsonl`. The first bypass that is
//! found ends the run, and the run is never judged, because its partitions did not separate the nodes.
//!
//! The run does not wait for an audit that misses its time limit, but a bypass that it finds later still counts. If no
//! audit of the run ends in time, its network faults are in doubt.
//!
//! An audit also needs an answer from every host. The same therefore holds for a lost host, whose nodes have failed in
//! a way that the system never claimed to survive.

use crate::EndReason;
use crate::signals::first_failure;
use deploy::{DeployError, Deployment};
use recording::recorder::Journal;
use records::Observed;
use records::limits::{Limit, LimitNote};
use records::values::exit::Failure;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::{Mutex, Notify, watch};
use tokio::task::JoinHandle;

/// The time limit of one audit.
const LIMIT: Duration = Duration::from_secs(15);

/// The audits of one run. They stop when this is dropped.
pub(crate) struct Audits {
    auditor: Auditor,
    task: JoinHandle<()>,
}

#[derive(Clone)]
struct Auditor {
    deployment: Deployment,
    journal: Arc<Journal>,
    found: Arc<watch::Sender<Option<Failure>>>,
    /// An audit holds this lock even past its time limit, so that slow audits do not pile up.
    turn: Arc<Mutex<()>>,
    timing: Arc<Timing>,
}

enum AuditError {
    /// The audit has found a bypass, and has recorded it.
    Recorded(Failure),
    Impossible(DeployError),
}

/// Whether any audit has ended in time, and whether any has not.
#[derive(Default)]
struct Timing {
    has_passed: AtomicBool,
    was_late: AtomicBool,
}

impl Audits {
    /// Starts an audit after every heal from now on.
    pub(crate) fn start(
        deployment: Deployment,
        journal: Arc<Journal>,
        healed: Arc<Notify>,
    ) -> Self {
        let found = Arc::new(watch::channel(None).0);
        let auditor =
            Auditor { deployment, journal, found, turn: Arc::default(), timing: Arc::default() };
        let repeated = auditor.clone();
        let task = tokio::spawn(async move {
            loop {
                healed.notified().await;
                // The result of the audit is in `found`.
                let may_be_impossible = false;
                let _ = repeated.audit(may_be_impossible).await;
            }
        });
        Self { auditor, task }
    }

    /// Runs an audit immediately. If it `may_be_impossible`, as when the nodes are gone, only a bypass is an error.
    ///
    /// # Errors
    /// When this or an earlier audit found such a connection, or when the audit is not possible.
    pub(crate) async fn audit(&self, may_be_impossible: bool) -> Result<(), Failure> {
        let audited = self.auditor.audit(may_be_impossible).await;
        self.found().map_or(audited, Err)
    }

    /// Returns the warning of a run in which an audit has missed its time limit.
    pub(crate) fn late_warning(&self) -> Option<String> {
        self.auditor.timing.was_late.load(Ordering::Relaxed).then(|| {
            format!(
                "a search for connections that bypass the network faults was abandoned after {} s; stop other work on this machine, or lower `--rate`",
                LIMIT.as_secs()
            )
        })
    }

    /// Returns a note if every audit has missed its time limit.
    pub(crate) fn limit_note(&self) -> Option<LimitNote> {
        let Timing { has_passed, was_late } = &*self.auditor.timing;
        let is_unaudited = was_late.load(Ordering::Relaxed) && !has_passed.load(Ordering::Relaxed);
        let detail = "no search for direct connections between nodes ended in time";
        is_unaudited.then(|| LimitNote::of_run(Limit::SlowAudit, detail))
    }

    /// Keeps the run from being judged, now and later, as a bypass would.
    pub(crate) fn forbid_judging(&self, failure: &Failure) {
        self.auditor.record(failure);
    }

    /// Returns the error of the first audit that found a proxy bypass.
    pub(crate) fn found(&self) -> Option<Failure> {
        self.auditor.found.borrow().clone()
    }

    /// Completes when an audit finds a proxy bypass.
    pub(crate) fn leak(&self) -> impl Future<Output = Failure> + use<> {
        first_failure(self.auditor.found.subscribe())
    }
}

impl Drop for Audits {
    fn drop(&mut self) {
        self.task.abort();
    }
}

/// Combines the outcome of the run with the last audit. If the run failed and the audit found a
/// bypass, the bypass is reported, with the other failure as a detail.
pub(crate) fn with_final_audit(
    ended: Result<EndReason, Failure>,
    audited: Result<(), Failure>,
) -> Result<EndReason, Failure> {
    match (ended, audited) {
        (ended, Ok(())) => ended,
        (Ok(_), Err(leak)) => Err(leak),
        (Err(failure), Err(leak)) if failure == leak => Err(leak),
        (Err(failure), Err(leak)) => Err(leak.details([failure.message])),
    }
}

impl Auditor {
    /// Runs one audit, and records its result. If it `may_be_impossible`, only a bypass is an error.
    async fn audit(&self, may_be_impossible: bool) -> Result<(), Failure> {
        let auditing = async {
            let turn = Arc::clone(&self.turn).lock_owned().await;
            let auditor = self.clone();
            let audit = move |deployment: &Deployment| {
                let _turn = turn;
                match deployment.audit() {
                    // The caller may have stopped waiting.
                    Err(bypass @ DeployError::Bypassed(_)) => {
                        let failure = deployment.host_loss().unwrap_or_else(|| bypass.into());
                        auditor.record(&failure);
                        Err(AuditError::Recorded(failure))
                    }
                    audited => audited.map_err(AuditError::Impossible),
                }
            };
            self.deployment.spawn_blocking(audit).await
        };
        let finished = tokio::time::timeout(LIMIT, auditing).await;

        let failure = match finished {
            Ok(Ok(Ok(sockets))) => {
                self.timing.has_passed.store(true, Ordering::Relaxed);
                let callers = self.deployment.callers();
                self.journal.record(Observed::Audit { sockets, callers });
                return Ok(());
            }
            Ok(Ok(Err(AuditError::Recorded(bypass)))) => return Err(bypass),
            Ok(Ok(Err(AuditError::Impossible(error)))) => Failure::from(error),
            Ok(Err(panic)) => Failure::environment(format!("the bypass audit failed: {panic}")),
            Err(_) => {
                self.timing.was_late.store(true, Ordering::Relaxed);
                return Ok(());
            }
        };

        // A lost host explains the failure better than the audit's own error.
        let failure = self.deployment.host_loss().unwrap_or(failure);
        if may_be_impossible {
            return Ok(());
        }
        self.record(&failure);
        Err(failure)
    }

    fn record(&self, failure: &Failure) {
        // Write the line before reporting the failure, so that `harness check` will not judge this run later either.
        self.journal.record(Observed::Unaudited { text: failure.message.clone() });
        keep_first(&self.found, failure);
    }
}

/// Publishes `failure`, unless there is an earlier one.
fn keep_first(found: &watch::Sender<Option<Failure>>, failure: &Failure) {
    found.send_if_modified(|found| {
        let is_first = found.is_none();
        if is_first {
            *found = Some(failure.clone());
        }
        is_first
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_failure_does_not_replace_the_first() {
        let found = watch::Sender::new(None);
        let bypass = Failure::environment("n1 reaches n2");
        keep_first(&found, &bypass);
        keep_first(&found, &Failure::environment("a host is lost"));
        assert_eq!(*found.borrow(), Some(bypass));
    }

    #[test]
    fn a_leak_says_more_than_any_other_failure() {
        let failure = || Failure::environment("the disk is full");
        let leak = || Failure::environment("n1 reaches n2");
        assert_eq!(with_final_audit(Ok(EndReason::Complete), Ok(())), Ok(EndReason::Complete));
        assert_eq!(with_final_audit(Err(failure()), Ok(())), Err(failure()));
        assert_eq!(with_final_audit(Ok(EndReason::Interrupted), Err(leak())), Err(leak()));
        assert_eq!(with_final_audit(Err(leak()), Err(leak())), Err(leak()));
        let both = with_final_audit(Err(failure()), Err(leak())).unwrap_err();
        assert_eq!(
            (both.message.as_str(), &both.details[..]),
            ("n1 reaches n2", &["the disk is full".to_owned()][..])
        );
    }
}
