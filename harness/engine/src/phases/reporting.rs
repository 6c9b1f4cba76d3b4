//! Writes the proof and the report of a judged run, and removes the files that a valid run does not keep.

use super::judge::interrupt_deadline;
use crate::context::{RunContext, showing};
use deploy::launcher::FileKind;
use recording::ring;
use records::event::{Event, Phase};
use report::exhibits::{self, Sources};
use report::page;
use report::page::messages::{Focus, MessageRecording, write_window};
use std::time::Instant;
use verdict::explanation::scene;
use verdict::injection::injections;
use verdict::judging::CheckInput;
use verdict::{Verdict, VerdictDocument};

/// Writes the report, and returns the verdict with the exhibits that prove its failures.
pub(super) async fn write_report(
    run: &RunContext<'_>,
    recorded: CheckInput,
    mut verdict: VerdictDocument,
) -> VerdictDocument {
    run.enter(Phase::Report);
    if verdict.verdict != Verdict::Valid {
        fetch(run, FileKind::Data).await;
    }
    write_messages(run, &recorded, &verdict).await;
    if !verdict.failures.is_empty() {
        verdict = with_exhibits(run, recorded, verdict.clone()).await.unwrap_or(verdict);
    }
    let folder = run.folder.clone();
    write(run, "the report", move || page::write(&folder)).await;

    if verdict.verdict == Verdict::Valid
        && let Err(error) = run.folder.remove_data(run.plan.nodes)
    {
        run.warn(format!("the nodes' data was not removed: {error}"));
    }
    verdict
}

/// Fetches the nodes' files that are not in the run folder yet, and warns if that fails.
pub(super) async fn fetch(run: &RunContext<'_>, kind: FileKind) {
    let fetcher = run.deployment.launcher().abilities().hosts.and_then(|hosts| hosts.fetcher(kind));
    let Some(fetcher) = fetcher else { return };
    let started = Instant::now();
    let with = "a copy of the nodes' files";
    let busy =
        || Event::Busy { word: "Fetching", with: with.to_owned(), elapsed: started.elapsed() };
    showing(write(run, with, fetcher), || run.emit(busy())).await;
}

/// Keeps the messages around the first failure, if the nodes have recorded theirs.
async fn write_messages(run: &RunContext<'_>, recorded: &CheckInput, verdict: &VerdictDocument) {
    let nodes = &run.deployment.tested_system().profile().nodes;
    let Some(format) = nodes.messages else { return };
    let injections = injections(&recorded.receipts, &recorded.history.nemesis);
    let Some(scene) = scene(verdict, &injections, &recorded.observations) else { return };

    let recording = MessageRecording {
        nodes: run.plan.nodes,
        // The start of the run on the machine's clock.
        origin: ring::machine_time() - run.worker_context.recorder.now().0,
        now: run.worker_context.recorder.now(),
        describe: format.describe,
        names: nodes.names,
    };
    let focus = Focus::new(verdict, &scene, recorded.receipts.clone());
    let folder = run.folder.clone();
    write(run, "the file of messages", move || write_window(&folder, recording, &focus)).await;
}

/// Saves the verdict again with its exhibits, which quote the file of messages.
async fn with_exhibits(
    run: &RunContext<'_>,
    recorded: CheckInput,
    mut verdict: VerdictDocument,
) -> Option<VerdictDocument> {
    let folder = run.folder.clone();
    let save = move || {
        exhibits::attach(&mut verdict, &Sources::new(&folder, &recorded));
        records::write_json(&folder.verdict(), &verdict).map(|()| verdict)
    };
    write(run, "the proof", save).await
}

/// Writes a file on a blocking thread, and warns if that fails.
async fn write<T: Send + 'static, E: ToString + Send + 'static>(
    run: &RunContext<'_>,
    what: &str,
    work: impl FnOnce() -> Result<T, E> + Send + 'static,
) -> Option<T> {
    let writing = tokio::task::spawn_blocking(work);
    let problem = tokio::select! {
        written = writing => match written {
            Ok(Ok(value)) => return Some(value),
            Ok(Err(error)) => error.to_string(),
            Err(error) => error.to_string(),
        },
        () = interrupt_deadline(run) => "it took too long after the signal".to_owned(),
    };
    run.warn(format!("{what} was not written: {problem}"));
    None
}
