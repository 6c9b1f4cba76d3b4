//! A whole run: its phases in order, and what cuts them short.

use crate::context::RunContext;
use crate::phases::start::{self, RunSetup};
use crate::phases::{conclusion, judge, opening, stop, work};
use crate::signals::first_failure;
use crate::{EndReason, RunResult, crash_states};
use records::event::Event;
use records::values::exit::{Exit, Failure};
use records::values::secrets::Secrets;
use records::{RunFolder, write_json};
use std::sync::Arc;
use verdict::VerdictDocument;
use verdict::judging;

/// Plays the phases of a run in order, and judges what they have recorded.
async fn run_phases(setup: RunSetup<'_>) -> Result<RunResult, Failure> {
    let folder = setup.folder;
    let Some(mut run) = start_unless_signal(setup).await? else { return Ok(interrupted(folder)) };

    let host_loss = first_failure(run.deployment.host_losses());
    let phases = async {
        let run = &mut run;
        let Some(programs) = opening::open(run).await? else { return Ok(EndReason::Interrupted) };
        if let Some(trials) = &run.options.kept_states {
            return crash_states::try_kept(run, Arc::clone(trials)).await;
        }

        let drivers = programs.drive(run);
        match work::work(run, &drivers).await? {
            EndReason::Complete => conclusion::conclude(run, &programs, drivers).await,
            EndReason::WrongAnswer => conclusion::ask_before_stop(run).await,
            early_end => Ok(early_end),
        }
    };
    let ended = tokio::select! {
        biased;
        loss = host_loss => Err(loss),
        ended = phases => ended,
    };

    let ended = stop::stop(&mut run, ended).await;
    judge::judge(&run, ended.map_err(mask)).await
}

/// Runs the phases, unless a second signal arrives.
pub(crate) async fn run(setup: RunSetup<'_>) -> Result<RunResult, Failure> {
    let folder = setup.folder;
    let twice = setup.signals.reached(2);
    tokio::select! {
        biased;
        () = twice => Ok(interrupted(folder)),
        ended = run_phases(setup) => ended,
    }
}

/// Starts the nodes. Returns `None` if a signal arrives first; the supervisor then kills every process that was started.
async fn start_unless_signal(setup: RunSetup<'_>) -> Result<Option<RunContext<'_>>, Failure> {
    let folder = setup.folder;
    let sink = Arc::clone(&setup.sink);
    let clock = setup.clock.clone();
    let first_signal = setup.signals.reached(1);
    tokio::select! {
        biased;
        () = first_signal => {
            sink.emit(clock.elapsed(), Event::Stopping);
            Ok(None)
        }
        started = start::start(setup) => {
            started.map(Some).map_err(mask).inspect_err(|failure| write_error(folder, failure))
        }
    }
}

fn mask(failure: Failure) -> Failure {
    Secrets::known().mask_failure(failure)
}

/// Returns the result of a run that was interrupted before anything was judged.
fn interrupted(folder: &RunFolder) -> RunResult {
    RunResult { exit: Exit::Interrupted, verdict: VerdictDocument::provisional(&folder.name()) }
}

/// Writes a verdict document with the error to the run folder, if possible.
pub(crate) fn write_error(folder: &RunFolder, failure: &Failure) {
    // Ignore a write error here: `failure` is reported anyway.
    let _ = write_json(&folder.verdict(), &judging::error_document(&folder.name(), failure));
}
