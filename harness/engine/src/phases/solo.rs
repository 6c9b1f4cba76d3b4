//! The beginning of a run with a model: one client works, without faults.
//!
//! A new model is as likely to be wrong as the system. If the two disagree without concurrency and faults, the run ends
//! with an error that shows the step, instead of a violation.

use crate::context::RunContext;
use crate::waiting::wait;
use crate::worker::Session;
use records::values::exit::Failure;
use std::time::Duration;
use tokio::time::Instant;
use verdict::judging;
use workloads::{Caller, ExternalModel, Settings, Workload};

/// How many operations the client performs.
const OPERATIONS: usize = 100;
/// How many of them use the same key.
const OPERATIONS_PER_KEY: u64 = 25;
/// A slow system gets no further operation after this time.
const TIME_LIMIT: Duration = Duration::from_secs(10);

/// Performs the operations, and lets the model judge them. Does nothing if the run has no model.
pub(super) async fn compare(run: &RunContext<'_>) -> Result<(), Failure> {
    let Some(model) = run.plan.subject.own.model else { return Ok(()) };

    let seed = run.plan.seed.derive("solo");
    let retire_operations =
        if run.plan.has_bounded_keys() { Settings::NEVER } else { OPERATIONS_PER_KEY };
    let settings = Settings { seed, keys: 1, retire_operations, retire_unknown: 1 };
    let Some(mut generator) = model.generator(&settings) else { return Ok(()) };

    let caller = Caller { worker: 0, reads_only: false };
    let began = Instant::now();
    let mut session = Session::open(run.worker_context.clone(), None);
    for _ in (0..OPERATIONS).take_while(|_| began.elapsed() < TIME_LIMIT) {
        let drawn = generator.next(&caller);
        let mut invocation = drawn.clone();
        // The prefix keeps these keys apart from those of the later work.
        if let Some(key) = &mut invocation.key {
            key.insert_str(0, ExternalModel::SOLO_PREFIX);
        }
        let completion = session.perform(&invocation).await?;
        generator.complete(&caller, &drawn, &completion);
    }

    let folder = run.folder.clone();
    let judged = tokio::task::spawn_blocking(move || judging::try_model(model, &folder));
    // The check has its own time limit.
    match wait(run, Duration::MAX, || "for the model".to_owned(), judged).await? {
        Some(Ok(judged)) => judged,
        _ => Err(Failure::environment("the check of the first operations failed")),
    }
}
