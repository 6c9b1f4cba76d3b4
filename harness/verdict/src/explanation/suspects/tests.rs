//! Ranks faults that are written by hand against one window.

use super::*;
use faults::Link;
use serde_json::{from_value, json};
use workloads::TimedOperation;

fn seconds(seconds: f64) -> Nanos {
    Nanos((seconds * 1e9) as u64)
}

/// Parses faults, each written as `class node start end` in seconds.
fn effects(faults: &str) -> Vec<Injection> {
    Vec::from_iter((0..).zip(faults.split("; ")).map(|(id, fault)| {
        let words = Vec::from_iter(fault.split(' '));
        let time = |word: &str| seconds(word.parse().unwrap());
        let node = words[1].parse().unwrap();
        let peers = (1..=4).map(NodeId).filter(|peer| words[0] == "partition" && *peer != node);
        Injection {
            id,
            cut: peers.flat_map(|peer| [Link::new(node, peer), Link::new(peer, node)]).collect(),
            fault: words[0].to_owned(),
            nodes: vec![node],
            began: time(words[2]),
            start: time(words[2]),
            end: Some(time(words[3])),
            ..Injection::default()
        }
    }))
}

/// Returns the window from 20 to 30 s of a failure that showed at n1. n4 has acknowledged a lost change from 10 to 11 s.
/// The proof also has a write that n4 left unanswered from 3 to 4 s.
fn window(symptom: Symptom) -> Window {
    let change = TimedOperation {
        operation: 0,
        node: Some(NodeId(4)),
        invoked: seconds(10.0),
        completed: seconds(11.0),
    };
    let unanswered = json!({"operation": 1, "process": "c1", "node": "n4", "text": "write 1", "outcome": "info",
        "invoked": seconds(3.0), "completed": seconds(4.0)});
    Window {
        first_wrong: None,
        seen_right: Some(seconds(20.0)),
        seen_wrong: seconds(30.0),
        nodes: vec![NodeId(1)],
        symptom,
        change: (symptom == Symptom::Loss).then_some(change),
        proof_nodes: vec![NodeId(1), NodeId(4)],
        rows: vec![from_value(unanswered).unwrap()],
    }
}

/// Ranks faults, and returns the positions of the suspects. The leader is n2.
fn suspects(symptom: Symptom, faults: &str) -> Vec<u64> {
    let poll = json!({"time": 0, "type": "status", "node": "n2", "role": "leader", "term": 1, "commit": 0, "last": 0});
    let suspects = window(symptom).suspects(&effects(faults), &[from_value(poll).unwrap()]);
    suspects.iter().map(|fault| fault.id).collect()
}

#[test]
fn a_fault_is_named_only_if_it_can_be_the_cause() {
    use Symptom::{Crash, Loss, WrongAnswer};
    for (symptom, fault, can_be_cause, why) in [
        (Loss, "slow n3 19 21", true, "it overlaps the window"),
        (Loss, "slow n3 9 12", true, "it was in effect when the change was acknowledged"),
        (Loss, "power-loss n1 17 19.5", false, "the change was seen after it"),
        (Loss, "kill n1 31 32", false, "it came after the first sign"),
        (WrongAnswer, "kill n4 17 19.5", true, "a node of the proof has just restarted"),
        (WrongAnswer, "kill n3 17 19.5", false, "the proof does not use its node"),
        (WrongAnswer, "pause n1 17 19.5", false, "it had healed before the last right answer"),
        (WrongAnswer, "kill n1 15 17", false, "its node has long caught up"),
        (Crash, "kill n1 17 19.5", true, "the node is still catching up"),
        (Crash, "pause n1 17 19.5", false, "the node has served since"),
        (Crash, "slow n1 17 19.5", false, "it leaves nothing behind"),
        (Crash, "wipe n1 1 2", true, "the node may meet the damage at any time"),
        (Crash, "wipe n3 1 2", false, "it damaged another node"),
    ] {
        assert_eq!(!suspects(symptom, fault).is_empty(), can_be_cause, "{fault}: {why}");
        let classes = window(symptom).classes(&effects(fault));
        assert_eq!(!classes.is_empty(), can_be_cause, "the class of {fault}: {why}");
    }
}

#[test]
fn only_the_faults_that_fit_best_are_named() {
    use Symptom::{Crash, Loss, Stall, WrongAnswer};
    for (symptom, faults, expected, why) in [
        (Loss, "pause n1 21 22; kill n3 23 24; slow n1 29 31", &[1][..], "a restart can lose data"),
        (Loss, "kill n2 23 24; power-loss n2 25 26", &[1], "a power loss loses more than a kill"),
        (Loss, "partition n4 9 12; kill n2 25 26", &[0, 1], "n4 cannot have replicated it"),
        (Loss, "pause n3 9 12; power-loss n2 25 26", &[1, 0], "n3 may have missed the change"),
        (Loss, "kill n3 9 21; pause n2 25 26", &[1, 0], "n3 was down, and had nothing to lose"),
        (WrongAnswer, "kill n3 29 31; pause n1 28 31; slow n1 29 31", &[1], "it stopped the node"),
        (WrongAnswer, "pause n3 25 26; pause n4 21 22", &[1], "the proof uses its node"),
        (WrongAnswer, "kill n1 19.1 19.2; kill n1 19.4 19.5", &[1], "one restart says enough"),
        (Stall, "kill n2 21 22; kill n1 23 24; kill n1 27 28", &[1, 2], "the first comes first"),
        (Crash, "kill n2 21 22; kill n1 23 24; kill n1 27 28", &[2, 1], "the last comes first"),
    ] {
        assert_eq!(suspects(symptom, faults), expected, "{faults}: {why}");
    }
}

#[test]
fn a_restart_that_a_wrong_answer_needs_is_named_however_early() {
    use Symptom::{Loss, WrongAnswer};
    for (symptom, faults, expected, why) in [
        (
            WrongAnswer,
            "partition n1 5 31; kill n1 6 7",
            &[0, 1][..],
            "n1 has reached no peer since",
        ),
        (WrongAnswer, "kill n1 6 7; partition n1 8 31", &[1], "n1 was connected after its restart"),
        (WrongAnswer, "partition n1 5 31; kill n3 6 7", &[0], "another node restarted"),
        (Loss, "kill n4 3.5 5; power-loss n4 25 26", &[1, 0], "it interrupted the write"),
        (Loss, "kill n4 5 6; power-loss n4 25 26", &[1], "the client had already given up"),
    ] {
        assert_eq!(suspects(symptom, faults), expected, "{faults}: {why}");
    }
}

#[test]
fn lost_data_is_mentioned_only_if_it_can_explain_the_failure() {
    use Symptom::{Crash, Loss, WrongAnswer};
    for (symptom, fault, node, is_mentioned, why) in [
        (Loss, "power-loss n3 21 22", 3, true, "the data can hold the change"),
        (Loss, "power-loss n3 9 21", 3, false, "the node was down before the change was made"),
        (Loss, "power-loss n3 15 16", 3, false, "the change was seen afterwards"),
        (WrongAnswer, "power-loss n1 21 22", 1, false, "nothing is lost"),
        (Crash, "power-loss n1 21 22", 1, true, "the node crashed on these files"),
        (Crash, "power-loss n3 21 22", 3, false, "another node crashed"),
    ] {
        let may_depend = window(symptom).may_depend_on_data(NodeId(node), &effects(fault)[0]);
        assert_eq!(may_depend, is_mentioned, "{fault}: {why}");
    }
}
