//! Builds the contents of the report from the files of a run.
//!
//! `violation` prepares the proofs, `timeline` the faults and the nodes, and `measure` the rates. `operations` lays out
//! what `sample` has chosen. `work` sums up what the clients did, and `words` has the other sentences. Nothing here
//! writes HTML.

mod measure;
mod operations;
mod sample;
pub(super) mod timeline;
mod violation;
mod words;
mod work;

use super::clock::micros;
use super::content::{Fact, FileRow, Page, ViolationPanel};
use super::load::PageInputs;
use std::collections::BTreeSet;
use verdict::judging::counts;
use verdict::{Check, CheckName, Verdict, VerdictDocument, explanation};

/// The format version of the page's data.
const FORMAT: u32 = 1;
/// The maximum size of a counterexample that is embedded in the page as a file.
const COUNTEREXAMPLE_LIMIT_BYTES: usize = 400_000;

/// Builds the page of a run.
pub(crate) fn page(inputs: &PageInputs) -> Page {
    let workload = inputs.workload();
    let end = end(inputs);
    let clock = inputs.clock;
    let history = inputs.history.as_ref();
    let nemesis = history.map_or(&[][..], |history| &history.nemesis);
    let all = history.map_or(&[][..], |history| &history.operations);

    // `missing` stands in for the verdict of a run that has written none.
    let missing = VerdictDocument::provisional(&inputs.run);
    let verdict = inputs.verdict.as_ref().unwrap_or(&missing);
    let headline = explanation::headline(verdict);
    let broken = verdict.gravest_check().filter(|check| check.verdict() == Verdict::Invalid);
    let violations = violation::panels(verdict, history, clock);
    let proofs = proof_indexes(&violations);
    let is_judged_run = verdict.checks.iter().any(|check| check.is(CheckName::Coverage));

    let mut page = Page {
        page: FORMAT,
        run: inputs.run.clone(),
        verdict: verdict.verdict,
        title: format!("{}: {headline}", verdict.verdict.to_string().to_uppercase()),
        headline,
        promise: broken.map(|check| explanation::promise(check, workloads::by_name(&workload))),
        counterexample: embedded_counterexample(inputs),
        unit: clock.unit,
        gaps: measure::gaps(all, clock, end),
        paragraph: Vec::new(),
        facts: words::facts(inputs, &workload),
        checks: verdict.checks.iter().map(without_violations).collect(),
        // The verdict of a run that was killed has no counts.
        counts: if verdict.counts.is_empty() { counts(all) } else { verdict.counts.clone() },
        coverage: if is_judged_run { coverage(verdict) } else { Vec::new() },
        fault_coverage: verdict.coverage.faults.clone(),
        violations,
        end,
        phases: timeline::phases(&inputs.observations, end),
        faults: timeline::faults(&inputs.receipts, &inputs.observations, nemesis, clock),
        nodes: timeline::nodes(&inputs.observations, end),
        rate: measure::rate(all, clock, end),
        operations: history
            .map(|history| operations::operations(history, inputs.clients(), &proofs, clock))
            .unwrap_or_default(),
        files: inputs.files.iter().map(|path| file(path)).collect(),
        notes: Vec::new(),
        workload,
    };

    // The notes and the paragraph describe the rest of the page, so they come last.
    page.notes = notes(inputs, &page, verdict.violations().count());
    page.paragraph = words::paragraph(&page);
    page
}

/// Returns the indexes of all operations that are part of a proof.
fn proof_indexes(violations: &[ViolationPanel]) -> BTreeSet<u64> {
    let operations = violations.iter().flat_map(|violation| &violation.operations);
    operations.map(|operation| operation.index).collect()
}

/// Returns the counterexample file, unless it is too large for the page.
fn embedded_counterexample(inputs: &PageInputs) -> Option<String> {
    inputs.counterexample.clone().filter(|file| file.len() <= COUNTEREXAMPLE_LIMIT_BYTES)
}

fn without_violations(check: &Check) -> Check {
    Check { violations: Vec::new(), ..check.clone() }
}

/// Returns notes on what is missing from the page.
fn notes(inputs: &PageInputs, page: &Page, violations: usize) -> Vec<String> {
    let mut notes = inputs.notes.clone();
    notes.extend(inputs.history.iter().flat_map(|history| history.warnings.iter().cloned()));
    if inputs.is_history_cut() {
        notes.push(
            "The history has fewer operations than were judged; its end is missing.".to_owned(),
        );
    }
    if !page.violations.is_empty() && violations > page.violations.len() {
        notes.push(format!("The page shows {} of {violations} violations.", page.violations.len()));
    }
    if inputs.counterexample.is_some() && page.counterexample.is_none() {
        notes.push("The counterexample file is too large for this page; `harness report --as counterexample` writes it.".to_owned());
    }
    notes
}

/// Returns the time of the last recorded event.
fn end(inputs: &PageInputs) -> u64 {
    let clock = inputs.clock;
    let history = inputs.history.iter().flat_map(|history| {
        let faults =
            history.nemesis.iter().map(move |event| clock.position(event.time, event.index));
        let spans = history.operations.iter().map(move |operation| clock.span(operation));
        spans.map(|(start, end)| end.unwrap_or(start)).chain(faults)
    });
    let observed = inputs.observations.iter().map(|observation| micros(observation.time));
    history.chain(observed).max().unwrap_or_default().max(1)
}

/// Returns the coverage figures, except the counts of faults and those in the message of a valid check `coverage`.
fn coverage(verdict: &VerdictDocument) -> Vec<Fact> {
    let coverage = &verdict.coverage;
    let has_counts =
        |check: &Check| check.is(CheckName::Coverage) && check.verdict() == Verdict::Valid;

    let mut facts = Vec::new();
    if coverage.faults.is_empty() || !verdict.checks.iter().any(has_counts) {
        facts.extend(verdict.leader_changes().map(|count| words::fact("leader changes", count)));
        facts.push(words::fact("operations succeeded during faults", coverage.ok_during_faults));
    }
    facts.push(words::fact("operations succeeded after the last heal", coverage.ok_after_heal));
    for (name, count) in [
        ("log truncations, at least", coverage.log_truncations),
        ("snapshots installed, at least", coverage.snapshots_installed),
        ("elections without a winner, at least", coverage.elections_without_winner),
    ] {
        facts.extend(count.map(|count| words::fact(name, count)));
    }

    for (bug, mark) in coverage.marks.iter().filter(|(_, mark)| mark.reached > 0) {
        let value = format!("code reached {} times, mattered {}", mark.reached, mark.triggered);
        facts.push(words::fact(&format!("seeded bug {bug}"), value));
    }

    let harness = &verdict.harness;
    let starved = if harness.starved { "; the machine was overloaded" } else { "" };
    let stalls = format!(
        "p99 {:.1} ms, worst {:.1} ms{starved}",
        harness.stall_p99_ms, harness.stall_max_ms
    );
    facts.push(words::fact("stalls of the harness itself", stalls));
    facts
}

fn file(path: &str) -> FileRow {
    FileRow { path: path.to_owned(), about: records::about(path).to_owned() }
}
