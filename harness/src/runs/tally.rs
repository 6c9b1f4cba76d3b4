//! Counts the distinct failures of a series, and renders them as a table and as JSON.

use reader::output::terminal::status::count;
use reader::output::terminal::style::Style;
use reader::verdicts::failures::{DistinctFailure, Gravity};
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
}

#[derive(Serialize)]
struct FailureRow {
    id: String,
    title: String,
    gravity: Gravity,
    runs: u64,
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
        for (rank, failure) in failures.iter().enumerate() {
            let id = failure.id();
            let example = folder.to_owned();
            if let Some(row) = self.failures.iter_mut().find(|row| row.id == id) {
                row.runs += 1;
                if rank < row.rank {
                    row.rank = rank;
                    row.example = example;
                }
            } else {
                let title = failure.title.clone();
                let gravity = failure.gravity;
                self.failures.push(FailureRow { id, title, gravity, runs: 1, example, rank });
            }
        }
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
        }
        lines.join("\n") + "\n"
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use reader::verdicts::failures::Signature;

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
}
