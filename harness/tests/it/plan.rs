//! The same seed gives the same plan.

use crate::command::Place;

#[test]
fn the_same_seed_twice_gives_the_same_bytes() {
    let place = Place::new();
    let words = "run --quiet --seed 7 --time 1m --nodes 3 --clients 4 --faults partition";
    let mut plans = Vec::new();
    for results in ["one", "two"] {
        // The provisional verdict is written after the plan.
        let has_plan = || !place.read_so_far(&format!("{results}/latest/verdict.json")).is_empty();
        place.harness_until(&format!("{words} --results {results}"), has_plan);
        plans.push(place.read(&format!("{results}/latest/plan.json")));
    }
    assert_eq!(plans[0], plans[1]);
}

#[test]
fn a_series_prints_one_line_a_run_and_a_summary() {
    let place = Place::new();
    let words = "run --seed 7 --min-time 100ms --nodes 1 --clients 4 --faults none --count 2";
    let left = place.valid(words);
    let lines: Vec<&str> = left.stdout.lines().collect();
    assert_eq!(lines.len(), 5, "{}", left.stdout);
    assert!(lines[0].contains("1/2 · seed 7 · no fault was injected · "), "{}", lines[0]);
    assert!(lines[1].contains("2/2 · seed 8 · "), "{}", lines[1]);
    assert!(lines[3].contains("VALID No violation was found · 2 runs · 2 valid"), "{}", lines[3]);
    assert_eq!(left.stderr.matches("Planning").count(), 1, "{}", left.stderr);

    // The last link on the page of the series must lead to the report of a run.
    let page = place.read("results/series.html");
    let (before, _) = page.rsplit_once("/report.html").unwrap();
    let (_, run) = before.rsplit_once('"').unwrap();
    assert!(place.read(&format!("results/{run}/report.html")).contains("<h1>"));
    let report = place.harness(&format!("report results/{run} results/series.html --as junit"));
    assert_eq!(report.code, 0, "{report:?}");
}
