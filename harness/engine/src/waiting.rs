//! Waits for a step before the work: shows what the run waits for, and gives up when a node dies.

use super::context::RunContext;
use records::event::{Event, Sink};
use records::values::exit::Failure;
use std::time::Duration;
use tokio::time::Instant;

/// How long a wait lasts before it is shown.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// How often to show a wait, and to look for dead nodes.
const REPORT_INTERVAL: Duration = Duration::from_millis(100);

/// Shows that the run has been waiting for `what` since `began`, unless that is only a moment.
pub(super) fn show_wait(sink: &dyn Sink, at: Duration, began: Instant, what: String) {
    if began.elapsed() >= QUIET_TIME {
        sink.emit(at, Event::Busy { word: "Waiting", with: what, elapsed: began.elapsed() });
    }
}

/// Drives `step` and shows `what` it waits for. Returns `None` after `limit`.
///
/// # Errors
/// A node has panicked, or has ended and is not started again.
pub(super) async fn wait<T>(
    run: &RunContext<'_>,
    limit: Duration,
    what: impl Fn() -> String,
    step: impl Future<Output = T>,
) -> Result<Option<T>, Failure> {
    let began = Instant::now();
    let mut searched = began;
    tokio::pin!(step);
    while began.elapsed() < limit {
        if let Ok(done) = tokio::time::timeout(REPORT_INTERVAL, &mut step).await {
            return Ok(Some(done));
        }
        if let Some(error) = run.deployment.early_exit() {
            return Err(error.into());
        }
        run.deployment.check_panics(&mut searched)?;
        show_wait(&*run.sink, run.elapsed(), began, what());
    }
    Ok(None)
}

/// Returns the last log lines of the first node that has a log. Each line starts with the node's name.
pub(super) fn log_lines(run: &RunContext<'_>) -> Vec<String> {
    let lines = run.nodes.iter().map(|node| {
        let lines = run.deployment.log_tail(*node);
        lines.into_iter().map(|line| format!("{node}: {line}")).collect::<Vec<_>>()
    });
    lines.into_iter().find(|lines| !lines.is_empty()).unwrap_or_default()
}
