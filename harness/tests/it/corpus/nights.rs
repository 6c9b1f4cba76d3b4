//! `harness merge` on stored shards, which judges a night without playing a run.

use super::{assert_expected, items, names, row, unpack};
use crate::command::Place;

const NIGHT: &str =
    "format verdict not_run completed_by_others missed_bugs unseen_known doubts/*/id";
const TOTALS: &str = "valid invalid unknown error operations effective_faults effective_classes \
    recovery_max_seconds";
const FAILURE: &str = "id status check known runs/*/seed earlier_nights nights/*/failed nights/*/passed \
    first_bad/started last_good/started";

/// Merges `shards` into `results`, where the earlier nights are. Returns the codes of the night.
fn merge(place: &Place, shards: &str, results: &str) -> String {
    let command = format!("merge {shards} --results {results}");
    let left = place.harness(&format!("{command} --json"));
    let night = left.json();

    let mut rows = format!("{command}: exit {}\n", left.code);
    rows += &row("  night", &night, NIGHT);
    rows += &format!("  gaps {}\n", items(&night["gaps"]).len());
    rows += &row("  totals", &night["totals"], TOTALS);
    if let Some(previous) = items(&night["earlier"]).last() {
        rows += &row("  earlier", previous, TOTALS);
    }
    for list in ["causes", "gone", "absent"] {
        for failure in items(&night[list]) {
            rows += &row(&format!("  {list}"), failure, FAILURE);
        }
    }
    rows + "\n"
}

/// The nights of a plan are merged in turn, so each is compared with those before it.
#[test]
fn stored_nights_keep_their_statuses() {
    let place = Place::new();
    let plans = unpack(&place, "nights");

    let mut codes = String::new();
    let mut sentences = String::new();
    for plan in names(&plans) {
        for night in names(&plans.join(&plan)) {
            codes += &merge(&place, &format!("nights/{plan}/{night}"), &plan);
            let summary = place.read(&format!("{plan}/latest/summary.md"));
            sentences += &format!("# {plan}/{night}\n\n{summary}\n");
        }
    }
    codes += &merge(&place, "nights/upgrade/3-listed/shard-1", "missing-shard");

    assert_expected("nights", &codes);
    assert_expected("nights-sentences", &sentences);
}

#[test]
fn the_journal_of_each_release_counts_as_an_earlier_night() {
    let place = Place::new();
    unpack(&place, "nights");

    let mut codes = String::new();
    for release in names(&unpack(&place, "earlier-nights")) {
        codes += &merge(&place, "nights/flaws/1-new", &format!("earlier-nights/{release}"));
    }
    assert_expected("earlier-nights", &codes);
}

#[test]
fn the_doubts_of_a_stored_journal_stay_open() {
    let place = Place::new();
    unpack(&place, "night-with-doubts");
    assert_expected("night-with-doubts", &merge(&place, "night-with-doubts", "merged"));
}
