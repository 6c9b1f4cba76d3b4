//! `trials.jsonl` in the folder of a failed run: a row for each later run that has repeated it.
//!
//! These are its replays, and the runs with which `shrink` has confirmed a schedule. A row is written when its run ends,
//! so an interrupted command loses nothing.

use crate::campaigns::migrate;
use parking_lot::Mutex;
use records::{LineFile, Record, RunFolder};
use report::terminal::announce;
use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeSet;
use std::path::PathBuf;
use verdict::failures::Finding;
use verdict::judging;
use verdict::trials::RunRow;

const FILE: &str = "trials.jsonl";
const FORMAT: u32 = 2;

fn file(failed: &RunFolder) -> LineFile {
    LineFile::new(failed.root().join(FILE), "trials", FORMAT)
        .readable_from(migrate::trials::OLDEST_FORMAT)
}

/// Adds a row to the trials of the `failed` run.
pub(crate) fn append(failed: &RunFolder, row: &RunRow) {
    if let Err(error) = file(failed).append_unmasked(row) {
        let path = failed.root().join(FILE);
        announce(false, "Warning", &format!("cannot write {}: {error}", path.display()));
    }
}

/// Returns the trials of the `failed` run, the oldest first. A command reads them often, and warns of damage once.
pub(crate) fn read(failed: &RunFolder) -> Vec<RunRow> {
    static WARNED: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());

    let path = failed.root().join(FILE);
    let (lines, warning) = match file(failed).read::<Value>() {
        Record::Present((lines, damage)) => (lines, damage.warning(path.display())),
        Record::Absent => (Vec::new(), None),
        Record::Unreadable(why) => {
            let warning = format!("the earlier runs in {} do not count: {why}", path.display());
            (Vec::new(), Some(warning))
        }
    };
    if let Some(warning) = warning
        && WARNED.lock().insert(path)
    {
        announce(false, "Warning", &warning);
    }

    let mut rows = migrate::trials::rows(failed, &lines);
    rows.extend(lines.iter().filter_map(|line| RunRow::deserialize(line).ok()));
    rows
}

/// Returns the run that stands for the shrunk schedule of a failure. Of several schedules, it is of the one that failed
/// most often. Of that schedule's runs, it is the one in which the failure showed last.
pub(crate) fn shrunk_example<'a>(
    failed: &RunFolder,
    rows: &'a [RunRow],
    failure: &Finding,
) -> Option<&'a RunRow> {
    let with_failure = Vec::from_iter(rows.iter().filter(|row| row.find(failure).is_some()));
    let examples = with_failure.iter().filter(|row| {
        let folder = failed.root().join(&row.folder);
        folder.starts_with(failed.shrink_trials()) && RunFolder::is_run(&folder)
    });
    let rank = |row: &&RunRow| {
        let failures = with_failure.iter().filter(|other| other.setup == row.setup).count();
        (failures, row.find(failure).and_then(|seen| seen.time))
    };
    examples.copied().max_by_key(rank)
}

/// Returns the folders of the runs of `shrink` that `retest` may replay, which must not be deleted.
pub(crate) fn shrunk_examples(failed: &RunFolder) -> Vec<RunFolder> {
    let rows = read(failed);
    let failures = judging::read_failures(failed);
    let examples = failures.iter().filter_map(|failure| shrunk_example(failed, &rows, failure));
    examples.map(|row| RunFolder::at(&failed.root().join(&row.folder))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_torn_line_costs_only_its_own_row() {
        let top = tempfile::tempdir().unwrap();
        let failed = RunFolder::at(top.path());
        let keep = |code: &str| append(&failed, &RunRow { code: code.into(), ..RunRow::default() });
        keep("before");
        keep("torn");

        // Cut off the end of the last row, as a crash during the write would.
        let path = top.path().join(FILE);
        let text = std::fs::read(&path).unwrap();
        std::fs::write(&path, &text[..text.len() - 5]).unwrap();
        keep("after");

        let codes = Vec::from_iter(read(&failed).into_iter().map(|row| row.code));
        assert_eq!(codes, ["before", "after"]);
    }
}
