//! Tests which faults an explanation names, and what it says of them.

use super::super::{Origin, Window};
use super::receipt;
use crate::evidence::facts::{Facts, Injection};
use crate::evidence::injection::injections;
use crate::samples::{judged, kill, partition};
use history::{Header, History, Nanos, NodeId, Order};
use records::{Observation, Observed};
use serde_json::json;

/// Names the faults of a write through n1 from 10 to 15 ms, and of a wrong read through n2 from 20 to 25 ms.
/// n1 becomes ready at 0, 3 and 30 ms.
fn origin(injections: &[Injection], receipts: &[faults::Receipt]) -> Origin {
    let document = judged("kv", "read null; write 41; read null", &[(0, "n2", "leader", 1)]);
    let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
    let check = &document.checks[0];
    let what = Observed::Ready { node: NodeId(1) };
    let observations =
        &[0, 3, 30].map(|ms| Observation { time: Nanos(ms * 1_000_000), what: what.clone() });
    let facts = Facts { injections, observations, ..Facts::of(&history) };
    let mut origin = Origin::of(check);
    let window = Window::of_failure(check.failures()[0], check, &facts).unwrap();
    origin.name_faults(check, window, Nanos(25_000_000), &facts, receipts);
    origin
}

#[test]
fn the_faults_that_can_be_the_cause_are_named_or_else_their_absence() {
    // `kill(2, 18, 19)` hits n2 from 18 to 19 ms. The failure is at 25 ms.
    let idle =
        Injection { fault: "slow".to_owned(), ineffective: Some(String::new()), ..kill(2, 18, 19) };
    let never_back = Injection { end: None, ineffective: Some(String::new()), ..kill(1, 16, 0) };

    for (faults, text) in [
        // The other faults ended before the write, had no effect, or follow the failure.
        (
            vec![kill(2, 1, 2), partition(12), idle, kill(2, 26, 27)],
            "n5 cut off from n1 n2 n4, starting 13.0 ms before the failure.",
        ),
        // The kill of another node has long ended.
        (
            vec![kill(3, 1, 2)],
            "None was active at the time. The previous fault had ended 23.0 ms earlier.",
        ),
        // A kill counts even without a recorded effect, if its node never came back.
        (vec![never_back], "n1 killed, starting 9.0 ms before the failure."),
        // This kill follows the failure.
        (vec![kill(2, 26, 27)], "None had been injected when the change was first missed."),
        (vec![], "None had been injected. So the failure needs no fault."),
    ] {
        assert_eq!(json!(origin(&faults, &[]))["fault"], text);
    }
}

#[test]
fn of_many_faults_three_are_named_and_the_rest_summed_up() {
    let mut receipts = Vec::from_iter((2..24).map(|ms| receipt("kill", "n3", ms, ms)));
    receipts[0] = receipt("power-loss", "n1", 2, 2);
    receipts[0].evidence = json!({"files": {"n1": ["wal"]}});
    receipts[1] = receipt("wipe", "n3", 3, 3);
    let injections = injections(&receipts, &[]);

    let origin = json!(origin(&injections, &receipts));
    assert_eq!(origin["fault"].as_str().unwrap().lines().count(), 3);
    assert_eq!(
        origin["others"], "kill ×17, power-loss ×1, wipe ×1.",
        "of 22 faults, the three that are named are left out"
    );
    // The failure is at 25 ms. Both the last restart of n1 and the wipe of n3 are at 3 ms.
    assert_eq!(origin["restarts"], "n1 ×1, last 22.0 ms before.");
    let lost = "n3 ×1, last 22.0 ms before (the fault wipe).";
    assert_eq!(origin["lost"], lost, "n1 lost its unsynced data before the write was made");
}

#[test]
fn the_origin_names_the_files_that_lost_data_and_the_kinds_of_its_nodes() {
    let files = json!({"n1": ["other"], "n2": ["db", "wal/1", "wal/2"]});
    let receipt = json!({"id": 16, "fault": "power-loss", "target": "all", "nodes": ["n1", "n2"], "injected": 16_000_000,
        "in_effect": 16_000_000, "healed": null, "evidence": {"files": files}, "effective": true, "reason": ""});
    let receipts = [serde_json::from_value(receipt).unwrap()];
    let mut origin = origin(&injections(&receipts, &[]), &receipts);

    let kind =
        |name, node| faults::NodeKind::new(name, vec![NodeId(node)], faults::Budget::majority(1));
    origin.name_kinds([kind("filer", 2), kind("volume", 3)].iter());

    // The failure showed at n2. n3 has no part in it, so its kind is not named.
    let origin = json!(origin);
    assert_eq!(origin["kind"], "filer (n2)");
    assert!(
        origin["fault"].as_str().unwrap().contains(
            ". n2 thereby lost unsynced data in db, wal/1, and 1 more. n1 thereby lost unsynced data in other"
        ),
        "{origin}"
    );
}

#[test]
fn an_undone_rename_is_not_called_unsynced_data() {
    let mut receipts = [receipt("power-loss", "n2", 16, 17)];
    receipts[0].evidence = json!({"files": {}, "names": {"n2": ["state"]}});
    let origin = origin(&injections(&receipts, &[]), &receipts);
    assert_eq!(
        json!(origin)["fault"],
        "n2 lost power, from 9.0 ms to 8.0 ms before the failure. \
         n2 thereby lost the creation or rename of state, because a folder was not synced."
    );
}

#[test]
fn a_fault_is_told_as_far_as_it_had_come() {
    let mut late = receipt("power-loss", "n2", 16, 40);
    late.in_effect = Some(Nanos(30_000_000));
    let slow = faults::Receipt { how: json!({"slow_ms": 5}), ..late.clone() };
    let mut pause = receipt("pause", "n2", 16, 40);
    pause.cut = vec![faults::Link::new(NodeId(1), NodeId(2))];
    let resumed =
        faults::Receipt { evidence: json!({"paused_until": 19_000_000}), ..pause.clone() };

    for (receipt, text) in [
        // The failure is at 25 ms, and this power loss takes effect only at 30 ms.
        (late, "None was seen to have an effect by then."),
        // The slow syncs that lead up to it begin at once.
        (slow, "syncs of n2 slowed, starting 9.0 ms before the failure."),
        (pause, "n2 cut off and at first paused, starting 9.0 ms before the failure."),
        (resumed, "n2 paused, from 9.0 ms to 6.0 ms before the failure, and still cut off."),
    ] {
        let injections = injections(&[receipt], &[]);
        assert_eq!(json!(origin(&injections, &[]))["fault"], text);
    }
}

#[test]
fn a_full_list_of_files_gives_only_a_lower_bound() {
    let mut receipts = [receipt("power-loss", "n2", 16, 17)];
    // A receipt lists at most 20 files of a node, and the explanation names two of them.
    receipts[0].evidence = json!({"files": {"n2": vec!["db"; 20]}});
    let origin = origin(&injections(&receipts, &[]), &receipts);
    assert!(json!(origin)["fault"].to_string().contains("and at least 18 more"), "{origin:?}");
}
