//! Tests upgrades of real processes, with the example `formats`.

use crate::command::{Left, Place, find_check};
use crate::skip::has_program;

const RUN: &str = "run --system formats.toml --upgrade-to format=2 --clients 2 --rate 200";

/// Copies the example. If it cannot run here, prints why and returns `None`.
fn place() -> Option<Place> {
    if !has_program("python3") {
        return None;
    }
    let place = Place::new();
    place.copy_examples(".", &["formats.toml", "formats_node.py", "tiny_client.py"]);
    Some(place)
}

fn assert_invalid(left: &Left) {
    assert_eq!(left.code, 1, "{}{}", left.stdout, left.stderr);
}

#[test]
fn a_node_that_refuses_its_old_files_is_a_violation_that_names_the_upgrade() {
    let Some(place) = place() else { return };
    assert_invalid(&place.harness(&format!("{RUN} --min-time 2s --faults upgrade --fail-fast")));
    let message = find_check(&place.latest("verdict.json"), "crashes")["message"].to_string();
    assert!(message.contains("after its upgrade from format 1 to format 2, n1 ended"), "{message}");
    assert!(message.contains("the file has format 1"), "{message}");
}

#[test]
fn a_node_keeps_its_variant_through_a_kill() {
    let Some(place) = place() else { return };
    let entry = |fault, at| {
        format!("[[entry]]\nat = '{at}ms'\nfault = '{fault}'\ntarget = 'n1'\nfor = '50ms'\n")
    };
    let file = place.read("formats.toml");
    let start = r#"start = "echo started $HARNESS_FORMAT; $HARNESS_HERE/announce & exec python3 $HARNESS_HERE/formats_node.py $HARNESS_ADDRESS $HARNESS_DATA/log""#;
    let lines = file.lines().map(|line| if line.starts_with("start =") { start } else { line });
    place.file("formats.toml", Vec::from_iter(lines).join("\n"));

    // The kill waits for the receipt of the upgrade, because it would skip a node that is still restarting.
    let has_receipt = "grep -qs upgrade $HARNESS_HERE/results/latest/faults.jsonl";
    place.script(
        "announce",
        &format!("#!/bin/sh\nwhile sleep 0.1; do {has_receipt} && echo upgraded; done"),
    );
    let kill = entry("kill", 1500) + "moment = 'log upgraded'\nwithin = '60s'";
    place.file("faults.toml", entry("upgrade", 700) + &kill);
    place.valid(&format!("{RUN} --min-time 1s --schedule faults.toml -- other_format=read"));

    let log = place.read("results/latest/nodes/n1/log");
    let starts =
        Vec::from_iter(log.lines().filter_map(|line| Some(line.split_once("started ")?.1)));
    // The first start, the upgrade, and the restart after the kill.
    assert_eq!(starts, ["1", "2", "2"], "{log}");
    // The node takes the format that it reports from its configuration file.
    let receipts = place.read("results/latest/faults.jsonl");
    assert!(receipts.contains("n1 reports format 2"), "{receipts}");
    assert!(place.read("results/latest/report.html").contains(r#""version":"format 2""#));
}
