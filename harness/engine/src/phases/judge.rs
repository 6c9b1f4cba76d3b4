//! Judges the files of a run, and writes its verdict and its counterexample.

use super::reporting::{self, fetch};
use crate::context::{PROGRESS_INTERVAL, RunContext};
use crate::run::write_error;
use crate::{EndReason, RunResult};
use deploy::PanicSearch;
use deploy::launcher::FileKind;
use records::event::{Event, Phase};
use records::values::exit::{Exit, Failure};
use report::exchanges;
use report::terminal::status::history_size;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use verdict::judging::{self, CheckInput, CheckOptions};
use verdict::{Verdict, VerdictDocument};

/// How long judging may take after an interruption.
const INTERRUPTED_CHECK_LIMIT: Duration = Duration::from_secs(5);

/// Judges the recorded files, even after a failure, because a violation that was recorded before the failure is real.
/// If there is no violation, returns the failure. If nodes may
/// have bypassed the proxies, nothing is judged.
pub(crate) async fn judge(
    run: &RunContext<'_>,
    ended: Result<EndReason, Failure>,
) -> Result<RunResult, Failure> {
    super::dead_threads::record(run);
    let result = judge_if_possible(run, ended).await;
    if result.is_err() {
        fetch(run, FileKind::Data).await;
    }
    let _ = run.deployment.spawn_blocking(|deployment| deployment.launcher().leave()).await;
    if let Err(error) = run.folder.remove_rings(run.plan.nodes) {
        run.warn(format!("the nodes' records of messages were not removed: {error}"));
    }
    result
}

/// Judges the run, unless it has failed with neither a history nor a crash, or an audit forbids judging.
async fn judge_if_possible(
    run: &RunContext<'_>,
    ended: Result<EndReason, Failure>,
) -> Result<RunResult, Failure> {
    if let Err(failure) = &ended {
        // Write this first, because the check reads the state of the run from the folder.
        write_error(run.folder, failure);
        let has_crashed = run.deployment.has_crashed(&mut PanicSearch::default());
        let has_nothing_to_judge = run.worker_context.recorder.is_empty() && !has_crashed;
        if has_nothing_to_judge || run.audits.found().is_some() {
            return Err(failure.clone());
        }
    }
    let judged = judge_files(run).await;
    let interrupted = ended == Ok(EndReason::Interrupted) || run.signals.any();
    if let (Err(failure), Ok(verdict)) = (&ended, &judged)
        && verdict.verdict == Verdict::Invalid
    {
        run.emit(Event::Warning(failure.message.clone()));
    }
    outcome(ended, judged.inspect_err(|failure| write_error(run.folder, failure)), interrupted)
}

/// Derives the result of a run from how it ended and what the check found.
fn outcome(
    ended: Result<EndReason, Failure>,
    judged: Result<VerdictDocument, Failure>,
    interrupted: bool,
) -> Result<RunResult, Failure> {
    match (ended, judged) {
        // A violation stands even if the run failed or was interrupted.
        (_, Ok(verdict)) if verdict.verdict == Verdict::Invalid => {
            Ok(RunResult { exit: Exit::Invalid, verdict })
        }
        (Err(failure), _) | (Ok(_), Err(failure)) => Err(failure),
        (Ok(_), Ok(verdict)) => {
            let exit = if interrupted { Exit::Interrupted } else { verdict.verdict.into() };
            Ok(RunResult { exit, verdict })
        }
    }
}

/// Judges the files and writes the verdict, the counterexample and the report.
async fn judge_files(run: &RunContext<'_>) -> Result<VerdictDocument, Failure> {
    run.enter(Phase::Check);
    let counts = run.worker_context.recorder.counts();
    let operations = counts.values().map(recording::recorder::Count::total).sum();
    let keys = run.worker_context.recorder.keys();
    run.emit(Event::Checking { operations, keys });
    tracing::debug!(operations, keys, "judging the history");

    let started = Instant::now();
    let (recorded, mut verdict) = run_check(run, &history_size(operations, keys)).await?;
    for check in &verdict.checks {
        tracing::debug!(check = check.name, verdict = %check.verdict(), "{}", check.message);
    }

    let recorder = &run.worker_context.recorder;
    exchanges::attach(&mut verdict, &recorded.history, |invoked| recorder.exchanges(invoked));
    judging::save(run.folder, &recorded, &verdict)?;

    if verdict.harness.starved {
        let machine =
            if run.plan.hosts.is_empty() { "this machine" } else { "this machine or a host" };
        run.warn(format!("{machine} was overloaded at times, which may have slowed the cluster"));
    }
    if run.load.has_history() {
        run.emit(Event::Checked { took: started.elapsed(), operations, keys });
    }

    Ok(reporting::write_report(run, recorded, verdict).await)
}

/// Runs the search on a blocking thread. After a signal the search gets only a few more seconds.
async fn run_check(
    run: &RunContext<'_>,
    progress_text: &str,
) -> Result<(CheckInput, VerdictDocument), Failure> {
    let cancelled = Arc::new(AtomicBool::new(false));
    // The limit counts the whole process, but the memory of other tests must not count.
    let bytes_of_other_tests =
        if run.host.is_test() { judging::resident_bytes().unwrap_or(0) } else { 0 };
    let options = CheckOptions {
        prove: run.options.prove,
        budget: run.options.budget,
        memory_bytes: run.options.memory_bytes.saturating_add(bytes_of_other_tests),
        cancelled: Arc::clone(&cancelled),
        ..CheckOptions::default()
    };

    let folder = run.folder.clone();
    let own_workload = run.plan.own_workload;
    let mut checking = tokio::task::spawn_blocking(move || {
        judging::judge_folder_of(&folder, own_workload, &options)
    });

    let started = Instant::now();
    let mut progress = tokio::time::interval(PROGRESS_INTERVAL);
    let cancel_deadline = interrupt_deadline(run);
    tokio::pin!(cancel_deadline);
    let checked = loop {
        tokio::select! {
            checked = &mut checking => break checked,
            () = &mut cancel_deadline, if !cancelled.load(Ordering::Relaxed) => cancelled.store(true, Ordering::Relaxed),
            _ = progress.tick() => {
                let elapsed = started.elapsed();
                run.emit(Event::Busy { word: "Checking", with: progress_text.to_owned(), elapsed });
            }
        }
    };

    let judged =
        checked.map_err(|e| Failure::environment(format!("the check itself failed: {e}")))?;
    // The run took place, so a problem with its files is a harness error, not a usage error.
    let judged = judged.map_err(|failure| Failure { exit: Exit::Error, ..failure })?;
    Ok((judged.recorded, judged.document))
}

/// Waits for the first signal, if none has arrived yet, and then for a few more seconds.
pub(super) async fn interrupt_deadline(run: &RunContext<'_>) {
    if !run.signals.any() {
        run.signals.reached(1).await;
        run.emit(Event::Stopping);
    }
    tokio::time::sleep(INTERRUPTED_CHECK_LIMIT).await;
}

#[cfg(test)]
mod tests {
    use super::{EndReason, Exit, Failure, Verdict, VerdictDocument, outcome};

    fn judged(verdict: Verdict) -> Result<VerdictDocument, Failure> {
        Ok(VerdictDocument { verdict, ..VerdictDocument::provisional("run") })
    }

    fn failed() -> Failure {
        Failure::environment("the supervisor left something behind")
    }

    #[test]
    fn a_failure_hides_no_violation_and_nothing_else_hides_a_failure() {
        let found = outcome(Err(failed()), judged(Verdict::Invalid), false).unwrap();
        assert_eq!(found.exit, Exit::Invalid, "a violation counts although the run has failed");

        // Neither another verdict nor an interruption, which is the last argument, hides the failure.
        for verdict in [Verdict::Valid, Verdict::Unknown, Verdict::Error] {
            let failure = outcome(Err(failed()), judged(verdict), true).unwrap_err();
            assert_eq!(failure, failed());
        }

        assert!(outcome(Ok(EndReason::Complete), Err(failed()), false).is_err());
    }

    #[test]
    fn an_interrupted_run_is_invalid_or_interrupted() {
        for (verdict, exit) in [
            (Verdict::Valid, Exit::Interrupted),
            (Verdict::Unknown, Exit::Interrupted),
            (Verdict::Invalid, Exit::Invalid),
        ] {
            // The exit code is the same whether the signal arrived during the work or while the files were judged.
            for ending in [EndReason::Complete, EndReason::Interrupted] {
                assert_eq!(outcome(Ok(ending), judged(verdict), true).unwrap().exit, exit);
            }
        }

        // `--fail-fast` has ended the work, but only the final check decides the verdict.
        let violated = outcome(Ok(EndReason::Violated), judged(Verdict::Unknown), false);
        assert_eq!(violated.unwrap().exit, Exit::Unknown);
    }
}
