//! Writes the verdict and the counterexample of a run, and reads a stored verdict.

use super::super::failures::Finding;
use super::super::migrate;
use super::load::CheckInput;
use super::{CheckOptions, judge_folder, own_workload};
use crate::{Verdict, VerdictDocument, Violation};
use faults::disk::Confined;
use history::History;
use records::values::exit::Failure;
use records::{self, RunFolder, write_json};
use std::io;
use workloads::Workload;

/// Writes the verdict, its counterexample and the inventory to the run folder. If there is no counterexample, removes
/// any that an earlier verdict left.
///
/// # Errors
/// When a file cannot be written.
pub fn save(
    folder: &RunFolder,
    recorded: &CheckInput,
    document: &VerdictDocument,
) -> Result<(), Failure> {
    let path = folder.counterexample();
    let written =
        match document.violations().next().filter(|violation| !violation.operations.is_empty()) {
            Some(violation) => Confined::entry(&path).create().and_then(|file| {
                let workload = own_workload(recorded);
                write_counterexample_of(file, workload, &recorded.history, violation)
            }),
            None => Confined::entry(&path).remove(),
        };
    written.map_err(|e| Failure::environment(format!("cannot write {}: {e}", path.display())))?;
    if recorded.further.damage.is_empty() && !recorded.further.inventory.is_empty() {
        records::inventory::write(folder, recorded.further.inventory.clone())?;
    }
    write_json(&folder.verdict(), document).map_err(|e| Failure::environment(e.to_string()))
}

/// Writes the operations of a violation as a history. If earlier operations are left out, the
/// history starts with the state after them.
pub fn write_counterexample(
    file: impl io::Write,
    history: &History,
    violation: &Violation,
) -> io::Result<()> {
    write_counterexample_of(file, None, history, violation)
}

/// Writes the operations of a violation as a history of their own. `workload` replaces the one that the history
/// names.
///
/// The workload may supply the excerpt. Otherwise, if the proof leaves out earlier operations, the header records the
/// state that they led to.
fn write_counterexample_of(
    file: impl io::Write,
    workload: Option<&dyn Workload>,
    history: &History,
    violation: &Violation,
) -> io::Result<()> {
    let operations = violation.operations.iter().map(|row| row.operation).collect();
    let workload = workload.or_else(|| workloads::by_name(&history.header.workload));
    if let Some(part) = workload.and_then(|workload| workload.excerpt(history, &operations)) {
        // A difference rests on more than the operations that are shown, such as the times of faults.
        if part.header.workload == workloads::api::NAME {
            let mut writer = history::Writer::new(file, &part.header)?;
            part.events().iter().try_for_each(|event| writer.append(event))?;
            return writer.flush();
        }
        return history::write_counterexample(file, &part, &operations).map(drop);
    }

    let Some(earlier) = &violation.earlier else {
        return history::write_counterexample(file, history, &operations).map(drop);
    };
    let earlier = checker::Earlier { operations: earlier.operations, state: earlier.state.clone() };
    let header =
        workloads::counterexample_header(&history.header, violation.key.as_deref(), &earlier);
    let part = History::from_events(header, history.select(&operations), history.order);
    let part = part.map_err(io::Error::other)?;
    history::write_counterexample(file, &part, &operations).map(drop)
}

/// Returns the verdict document in the folder, or `None` if it is missing or unreadable.
#[must_use]
pub fn read_verdict(folder: &RunFolder) -> Option<VerdictDocument> {
    let bytes = std::fs::read(folder.verdict()).ok()?;
    serde_json::from_slice(&bytes).ok().map(migrate::verdict)
}

/// Like [`read_verdict`], but judges the run again if its stored failures cannot be compared with those of other runs.
pub fn read_comparable_verdict(folder: &RunFolder) -> Option<VerdictDocument> {
    let stored = read_verdict(folder)?;
    if stored.verdict != Verdict::Valid
        && !migrate::has_comparable_failures(&stored)
        && let Ok(judged) = judge_folder(folder, &CheckOptions::default())
        && judged.document.verdict == stored.verdict
    {
        return Some(judged.document);
    }
    Some(stored)
}

/// Returns the failures of a finished run.
pub fn read_failures(folder: &RunFolder) -> Vec<Finding> {
    read_comparable_verdict(folder).map(|document| document.failures).unwrap_or_default()
}
