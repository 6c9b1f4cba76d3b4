//! Tests a series of runs with consecutive seeds.

use crate::command::Place;

#[test]
fn a_series_prints_one_line_a_run_and_a_summary() {
    let place = Place::new();
    let words = "run --seed 7 --min-time 100ms --nodes 1 --clients 4 --faults none --count 2";
    let left = place.valid(words);
    let lines: Vec<&str> = left.stdout.lines().collect();
    assert_eq!(lines.len(), 4, "{}", left.stdout);
    assert!(lines[0].contains("1/2 · seed 7 · "), "{}", lines[0]);
    assert!(lines[1].contains("2/2 · seed 8 · "), "{}", lines[1]);
    assert!(lines[3].contains("Summary 2 runs: "), "{}", lines[3]);
}
