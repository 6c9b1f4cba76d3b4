//! The administrative faults (membership, transfer and snapshot): what they do, and when they count
//! as effective.

use crate::entries::plain_entry;
use faults::samples::FakeEnvironment;
use faults::{Cause, Entry, Nemesis, Receipt, Schedule, Target};
use history::NodeId;
use serde_json::{Value, json};
use std::future::pending;

/// Plays one fault after 1 s, on three nodes with n2 as the leader.
async fn play_fault(stage: &FakeEnvironment, fault: &str, target: Target) -> Receipt {
    one_with(stage, fault, target, Value::Null).await
}

async fn one_with(stage: &FakeEnvironment, fault: &str, target: Target, how: Value) -> Receipt {
    let entry = Entry { how, seed: 3, ..plain_entry(fault, target, 1000, 300) };
    stage.lead(2);
    let played =
        Nemesis::play(&Schedule { entries: vec![entry] }, stage.environment(), pending()).await;
    assert_eq!(played.unhealed, []);
    played.receipts.into_iter().next().unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_node_is_replaced_by_another_member() {
    let stage = FakeEnvironment::new(3);
    let receipt = play_fault(&stage, "membership", Target::Leader).await;
    assert!(receipt.effective, "{}", receipt.reason);
    assert_eq!(receipt.reason, "n2 left as of entry 1; n2, incarnation 2 votes as of entry 3");
    let golden = "0 n2 leads
 1000 start membership 1
 1020 remove n2
 1030 kill n2
 1350 replace n2
 1370 admit n2
 1370 end membership 1
 1370 hold []";
    assert_eq!(stage.log_text().trim_start(), golden);
}

#[tokio::test(start_paused = true)]
async fn a_removal_that_may_have_happened_is_completed_and_does_not_count() {
    let stage = FakeEnvironment::new(3);
    stage.fail("remove", 1);
    stage.fail("admit", 1);
    let receipt = play_fault(&stage, "membership", Target::Leader).await;
    assert!(
        !receipt.effective && receipt.reason.contains("remove fails here"),
        "{}",
        receipt.reason
    );
    let seen = stage.seen.lock();
    assert!(seen.out.is_empty() && seen.down.is_empty(), "it votes again");
    let asked = |what: &str| seen.log.iter().filter(|line| line.ends_with(what)).count();
    assert_eq!(asked("remove n2"), 3, "once, and with each attempt to heal");
    assert_eq!(asked("replace n2"), 2, "the heal was tried again");
}

#[tokio::test(start_paused = true)]
async fn a_node_that_could_not_be_replaced_is_left_alone() {
    let stage = FakeEnvironment::new(3);
    stage.fail("leave", 9);
    let receipt = play_fault(&stage, "membership", Target::Leader).await;
    assert!(!receipt.effective && receipt.reason.contains("leave fails here"), "{receipt:?}");
    let log = stage.log_text();
    assert!(["remove", "kill", "replace"].iter().all(|verb| !log.contains(verb)), "{log}");
}

#[tokio::test(start_paused = true)]
async fn leadership_moves_to_a_node_that_does_not_lead() {
    let stage = FakeEnvironment::new(3);
    let receipt = play_fault(&stage, "transfer", Target::Follower).await;
    assert!(receipt.effective, "{}", receipt.reason);
    assert_ne!(receipt.nodes, [NodeId(2)], "n2 is the leader");

    let stage = FakeEnvironment::new(3);
    stage.fail("transfer", 1);
    assert!(
        !play_fault(&stage, "transfer", Target::Follower).await.effective,
        "the transfer has failed"
    );
}

#[tokio::test(start_paused = true)]
async fn one_node_without_a_snapshot_spoils_no_other() {
    let stage = FakeEnvironment::new(3);
    stage.fail("snapshot", 1);
    let receipt = play_fault(&stage, "snapshot", Target::All).await;
    assert!(receipt.effective, "{}", receipt.reason);
    assert_eq!(
        receipt.evidence["taken"].as_array().unwrap().len(),
        2,
        "one of the three snapshots has failed"
    );

    stage.fail("snapshot", 3);
    assert!(
        !play_fault(&stage, "snapshot", Target::All).await.effective,
        "all three snapshots have failed"
    );
}

#[tokio::test(start_paused = true)]
async fn removed_nodes_may_linger_until_their_successors_start() {
    let stage = FakeEnvironment::new(3);
    let receipt = one_with(&stage, "membership", Target::Majority, json!({"lingers": true})).await;
    assert!(receipt.effective, "{}", receipt.reason);
    assert_eq!(receipt.reason.matches("left as of entry 2").count(), 2, "{}", receipt.reason);
    let [a, b] = receipt.nodes[..] else { panic!("{receipt:?}") };
    let golden = format!(
        "0 n2 leads
 1000 start membership 1
 1020 remove {a}
 1040 remove {b}
 1350 kill {a}
 1360 kill {b}
 1380 replace {a}
 1400 replace {b}
 1420 admit {a}
 1440 admit {b}
 1440 end membership 1
 1440 hold []"
    );
    assert_eq!(stage.log_text().trim_start(), golden);
}

#[tokio::test(start_paused = true)]
async fn a_new_node_can_stay_a_learner_for_a_while() {
    let stage = FakeEnvironment::new(3);
    let receipt = one_with(&stage, "membership", Target::Leader, json!({"learner_ms": 500})).await;
    assert!(receipt.effective, "{}", receipt.reason);
    let log = stage.log_text();
    assert!(log.contains("1370 add learner n2\n 1890 admit n2"), "{log}");
}

#[tokio::test(start_paused = true)]
async fn a_removed_node_that_cannot_be_killed_counts_only_if_it_has_ended() {
    for has_ended in [true, false] {
        let stage = FakeEnvironment::new(3);
        stage.fail("kill", 1);
        stage.seen.lock().down.extend(has_ended.then_some(NodeId(2)));
        let receipt = one_with(&stage, "membership", Target::Leader, json!({})).await;
        assert_eq!(receipt.effective, has_ended, "{}", receipt.reason);
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_is_stuck_only_if_the_last_attempt_to_heal_timed_out() {
    let entry = Entry { seed: 3, ..plain_entry("membership", Target::One, 0, 0) };
    let stage = FakeEnvironment::new(5);
    let schedule = Schedule { entries: vec![entry] };
    for (verb, times, cause) in [
        // The third attempt succeeds.
        ("admit", 2, None),
        // All three attempts time out in the change of members.
        ("admit", 3, Some(Cause::MembersUnchanged)),
        // All three attempts fail, but not in a change of members.
        ("replace", 3, Some(Cause::Other)),
    ] {
        stage.fail(verb, times);
        let played = Nemesis::play(&schedule, stage.environment(), pending()).await;
        assert_eq!(played.receipts[0].cause(), cause, "{played:?}");
    }
}
