//! Counts the distinct failures of a series, and renders them as a table and as JSON.

use crate::batch::undecided_note;
use reader::output::terminal::status::count;
use reader::output::terminal::style::Style;
use reader::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature};
use records::values::text::printable;
use serde::Serialize;
use std::cmp::Reverse;

/// The failures of the runs so far. This is the field `series` of each line of `--json`.
#[derive(Default, Serialize)]
pub(super) struct FailureTally {
    runs: u64,
    /// How many of the runs left out classes of faults.
    steered_runs: u64,
    /// The gravest first, and among equals the most frequent.
    failures: Vec<FailureRow>,
    /// The folder and the failures of each failed run.
    #[serde(skip)]
    failed: Vec<(String, Vec<DistinctFailure>)>,
}

#[derive(Serialize)]
struct FailureRow {
    #[serde(skip)]
    signature: Signature,
    id: String,
    title: String,
    gravity: Gravity,
    runs: u64,
    /// How many of the runs have only a missed write, which is counted under this failure.
    undecided_runs: u64,
    /// The folder of a run with this failure.
    example: String,
    /// The position of the failure in the list of that run. A report proves the first, and `shrink` follows it.
    #[serde(skip)]
    rank: usize,
}

impl FailureTally {
    /// Counts the run in `folder`.
    pub(super) fn add(&mut self, folder: &str, failures: &[DistinctFailure], is_steered: bool) {
        self.runs += 1;
        self.steered_runs += u64::from(is_steered);
        if failures.is_empty() {
            return;
        }
        self.failed.push((folder.to_owned(), failures.to_vec()));
        // This run may bring the neighbour of an earlier missed write, so all runs are counted again.
        self.failures = rows(&self.failed);
        self.failures.sort_by_key(|row| Reverse((row.gravity, row.runs)));
    }

    /// Renders each failure with its rate, its id and an example.
    pub(super) fn table(&self, style: &Style) -> String {
        if self.failures.is_empty() {
            return String::new();
        }
        let mut heading = count(self.failures.len() as u64, "distinct failure");
        if self.steered_runs > 0 {
            heading += &format!("; {} left out some faults", count(self.steered_runs, "run"));
        }
        let mut lines = vec![style.labelled("Found", &heading)];
        for row in &self.failures {
            lines.push(
                style.labelled(&format!("{} of {}", row.runs, self.runs), &printable(&row.title)),
            );
            lines.push(style.labelled("", &format!("{} · {}", row.id, style.path(&row.example))));
            lines.extend(undecided_note(row.undecided_runs).map(|text| style.labelled("", &text)));
        }
        lines.join("\n") + "\n"
    }
}

/// Returns a row for each failure of the `failed` runs. A missed write is counted under a neighbour, if any run has one.
fn rows(failed: &[(String, Vec<DistinctFailure>)]) -> Vec<FailureRow> {
    let mut rows = Vec::new();
    let all = failed.iter().flat_map(|(folder, failures)| {
        failures.iter().enumerate().map(move |(rank, failure)| (folder, failures, rank, failure))
    });
    let (decided, missed): (Vec<_>, Vec<_>) =
        all.partition(|(.., failure)| failure.neighbours().is_empty());
    for (folder, of_run, rank, failure) in decided.into_iter().chain(missed) {
        let place_of = |kind: &FailureKind| {
            rows.iter().position(|row: &FailureRow| row.signature.kind == *kind)
        };
        match failure.neighbours().iter().find_map(place_of) {
            Some(place) => rows[place].add_undecided(of_run),
            None => add_to(&mut rows, failure, folder, rank),
        }
    }
    rows
}

/// Counts a failure in its own row. `rank` is its position among the failures of the run in `folder`.
fn add_to(rows: &mut Vec<FailureRow>, failure: &DistinctFailure, folder: &str, rank: usize) {
    let example = folder.to_owned();
    if let Some(row) = rows.iter_mut().find(|row| row.signature == failure.signature) {
        row.runs += 1;
        if rank < row.rank {
            row.rank = rank;
            row.example = example;
        }
    } else {
        let DistinctFailure { signature, title, gravity, .. } = failure.clone();
        let id = failure.id();
        rows.push(FailureRow {
            signature,
            id,
            title,
            gravity,
            runs: 1,
            undecided_runs: 0,
            example,
            rank,
        });
    }
}

impl FailureRow {
    /// Counts a run with a missed write, unless its `failures` include that of this row.
    fn add_undecided(&mut self, failures: &[DistinctFailure]) {
        if failures.iter().all(|failure| failure.signature != self.signature) {
            self.runs += 1;
            self.undecided_runs += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_gravest_failure_comes_first_and_an_example_proves_its_failure() {
        let failure = |kind: &str, gravity| {
            DistinctFailure::new(Signature::new(kind.to_owned().into(), ""), gravity, kind)
        };
        let both = [failure("loss", Gravity::DataLoss), failure("crash", Gravity::Crash)];
        let mut tally = FailureTally::default();
        tally.add("first", &[], false);
        assert_eq!(tally.table(&Style::default()), "");
        tally.add("second", &both, false);
        tally.add("third", &both[1..], true);
        let rows = tally.failures.iter().map(|row| (&*row.title, row.runs, &*row.example));
        assert_eq!(Vec::from_iter(rows), [("loss", 1, "second"), ("crash", 2, "third")]);
        assert!(tally.table(&Style::default()).contains("2 of 3 crash\n"));
    }

    #[test]
    fn a_missed_write_is_counted_under_its_neighbour() {
        let [stale, missed, lost] =
            [FailureKind::StaleRead, FailureKind::MissedWrite, FailureKind::LOST_WRITE]
                .map(DistinctFailure::of_answer_kind);
        let rested = DistinctFailure { has_all_resting_keys: true, ..missed.clone() };
        let mut tally = FailureTally::default();
        for (failures, expected) in [
            (vec![rested.clone()], "missed-write 1 0"),
            (vec![stale, rested], "stale-read 2 1"),
            (vec![missed], "stale-read 2 1, missed-write 1 0"),
            (vec![lost], "lost-write 4 3, stale-read 1 0"),
        ] {
            tally.add("run", &failures, false);
            let text = |row: &FailureRow| {
                format!("{} {} {}", row.signature.kind, row.runs, row.undecided_runs)
            };
            assert_eq!(Vec::from_iter(tally.failures.iter().map(text)).join(", "), expected);
        }
        assert!(tally.table(&Style::default()).contains("3 of these runs only missed a write"));
    }
}
