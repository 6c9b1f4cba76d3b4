//! Tests how a run reports a node that exits before it is ready.

use crate::command::{Left, Place};
use crate::skip::has_program;

/// Runs the example `tiny` with `change` applied to its file, on a shared network. If Python is missing, prints a skip notice and returns
/// `None`.
fn run(place: &Place, change: [&str; 2], words: &str) -> Option<Left> {
    if !has_program("python3") {
        return None;
    }
    place.copy_examples(".", &["tiny.toml", "tiny_node.py", "tiny_client.py"]);
    let file = place.read("tiny.toml");
    assert!(file.contains(change[0]), "{file}");
    place.file("changed.toml", file.replacen(change[0], change[1], 1));
    Some(place.harness_without_namespaces(&format!(
        "run --system changed.toml --nodes 3 --faults none {words}"
    )))
}

#[test]
fn a_node_that_listens_everywhere_is_told_its_address() {
    let place = Place::new();
    let change = ["\"{address}\"", "\"0.0.0.0\""];
    let Some(left) = run(&place, change, "--time 5s") else { return };
    assert_eq!(left.code, 255, "{} {}", left.stdout, left.stderr);
    for part in ["must listen on ", " only: on 0.0.0.0, ", "harness help platforms"] {
        assert!(left.stderr.contains(part), "{}", left.stderr);
    }
}
