//! `tested.json` in the folder of a failed run: the version of the files that it tested.
//!
//! With it, `retest` notices that nothing has changed, and finds the copy of the old code in the cache.

use crate::exact::{CodeCopy, TestedFiles};
use plans::Plan;
use records::record::read_json;
use records::{RunFolder, write_json};
use serde::{Deserialize, Serialize};
use std::path::PathBuf;
use verdict::VerdictDocument;

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct TestedRecord {
    tested: u32,
    /// A hash of the files, as in `trials.jsonl`.
    version: String,
    /// The directory in which the run was started.
    directory: PathBuf,
}

fn path(run: &RunFolder) -> PathBuf {
    run.root().join("tested.json")
}

fn read(run: &RunFolder) -> Option<TestedRecord> {
    read_json(&path(run), "tested", FORMAT).present()
}

/// Notes the version that a run has tested and copies its files, if it has failed.
///
/// Errors are only logged. Without the record or the copy, `retest` tells the user to measure the old code.
pub(crate) fn keep(plan: &Plan, run: &RunFolder, document: &VerdictDocument) {
    if document.failures.is_empty() || is_trial(run) {
        return;
    }
    let Some(directory) = plan.directory() else { return };
    let mut files = TestedFiles::of_plan(plan);
    let record = TestedRecord { tested: FORMAT, version: files.version(), directory };
    if let Err(error) = write_json(&path(run), &record) {
        return tracing::debug!("{error}");
    }

    // Containers and the emulator need more than the files of a checkout.
    let can_be_copied = plan.containers.is_none() && !plan.subject.is_emulated;
    if can_be_copied
        && let Some(copy) = CodeCopy::of(&record.version, &record.directory)
        && let Err(error) = copy.write(&files)
    {
        tracing::debug!("cannot copy the tested files: {error}");
    }
}

/// Returns whether `shrink` or `retest` has started the run. They keep its version in `trials.jsonl`.
fn is_trial(run: &RunFolder) -> bool {
    run.root().ancestors().map(RunFolder::at).any(|outer| {
        let has_run = [outer.shrink_trials(), outer.retests()]
            .iter()
            .any(|trials| run.root().starts_with(trials));
        has_run && RunFolder::is_run(outer.root())
    })
}

/// Returns a hash of the files that a plan tests now.
pub(crate) fn current_version(plan: &Plan) -> String {
    TestedFiles::of_plan(plan).version()
}

/// Returns the version that a failed run has tested, if it has recorded that.
pub(crate) fn version(run: &RunFolder) -> Option<String> {
    Some(read(run)?.version)
}

/// Returns the place of the old code of `run` in the cache, which may lack it.
pub(crate) fn copy(run: &RunFolder) -> Option<CodeCopy> {
    let record = read(run)?;
    CodeCopy::of(&record.version, &record.directory)
}

/// Notes the version of a made-up run, which has no files.
#[cfg(test)]
pub(crate) fn keep_version(run: &RunFolder, version: &str) {
    let record =
        TestedRecord { tested: FORMAT, version: version.to_owned(), directory: PathBuf::new() };
    write_json(&path(run), &record).unwrap();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_runs_that_shrink_and_retest_start_are_trials() {
        let top = tempfile::tempdir().unwrap();
        // The history makes `top` look like the folder of a run.
        records::write_text(&RunFolder::at(top.path()).history(), "").unwrap();
        for (folder, expected, why) in [
            ("shrink/run", true, "shrink starts it"),
            ("retest/time/run", true, "retest starts it"),
            ("results/run", false, "the user's directory only has a history"),
            ("ci/retest/run", false, "the user has chosen that name for the results"),
        ] {
            assert_eq!(is_trial(&RunFolder::at(&top.path().join(folder))), expected, "{why}");
        }
    }
}
