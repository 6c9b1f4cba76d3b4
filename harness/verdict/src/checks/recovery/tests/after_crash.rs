//! Tests which nodes count as lost in a silence after a crash.

use super::super::after_crash::stays_silent;
use super::{Run, claim};
use history::NodeId;
use records::Observed;
use records::plan::PlanRecord;
use std::time::Duration;
use workloads::Properties;

fn panic(node: u16) -> Observed {
    Observed::SurvivedPanic { node: NodeId(node), log: Vec::new() }
}

/// Judges a run of three nodes, in which all writes from 13 s on are refused.
/// Returns whether that silence follows a loss of nodes that the system claims to survive.
fn is_silent(run: Run) -> bool {
    let stored =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../testdata/runs/valid/plan.json"));
    let plan = PlanRecord { nodes: 3, ..serde_json::from_str(stored).unwrap() };
    run.with(13..20, "write d fail no-leader n3").judge(|facts| {
        let claim = claim(facts, &Properties::DEFAULT, &[]);
        stays_silent(facts, &plan, &claim, Duration::from_secs(2))
    })
}

#[test]
fn a_node_that_has_served_since_its_panic_is_not_lost() {
    // n2 panics at 10 s, and n1 at 12 s. Between the two, the node that the row names serves a write.
    for (write, is_noted, why) in [
        ("write c ok - n2", true, "only n1 is lost"),
        ("write c ok - n3", false, "n2 may be lost too, which leaves no majority"),
    ] {
        let run = Run::new().seen(10, panic(2)).with(11..12, write).seen(12, panic(1));
        assert_eq!(is_silent(run), is_noted, "{why}");
    }
}

#[test]
fn a_node_that_has_only_read_since_its_panic_is_lost() {
    // The transactions of a `Run` only read.
    for read in ["read c ok - n1", "txn c ok - n1"] {
        assert!(is_silent(Run::new().seen(12, panic(1)).with(13..14, read)), "{read}");
    }
}
