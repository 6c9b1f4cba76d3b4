//! Tests the class `message` against a fake environment.

use crate::entries::draw_entries;
use faults::message::{MessageCounts, MessageRule};
use faults::samples::FakeEnvironment;
use faults::{Budget, Entry, Nemesis, Random, Receipt, Schedule, ScheduleSettings, registry};
use std::time::Duration;

const NOTHING: MessageRule = MessageRule {
    drop_request: 0.0,
    drop_reply: 0.0,
    duplicate: 0.0,
    delay_ms: [0, 0],
    replay: false,
};

fn written(how: &serde_json::Value) -> Entry {
    serde_json::from_value(
        serde_json::json!({"id": 1, "fault": "message", "trigger": {"at": {"ms": 100}},
        "duration_ms": 900, "target": "leader", "seed": 5, "how": how}),
    )
    .unwrap()
}

async fn played(counts: MessageCounts) -> (Receipt, String) {
    let stage = FakeEnvironment::new(3);
    stage.lead(2);
    stage.seen.lock().messages = counts;
    let entries = vec![written(&serde_json::json!({"drop_request": 0.25}))];
    let mut played =
        Nemesis::play(&Schedule { entries }, stage.environment(), std::future::pending()).await;
    assert_eq!(played.unhealed, []);
    (played.receipts.remove(0), stage.log_text())
}

#[tokio::test(start_paused = true)]
async fn a_rule_begins_and_ends_and_counts_only_if_something_came_of_it() {
    let (receipt, log) = played(MessageCounts::default()).await;
    let golden = "0 n2 leads\n  100 start message 1\n  100 rule 1 on 4 links, seed 5, drops 0.25\n \
                  1000 no rule 1\n 1000 end message 1\n 1000 hold []";
    assert_eq!(log.trim(), golden);
    assert!(!receipt.effective, "a rule that meets no message has no effect");
    assert_eq!(receipt.reason, "no message came");

    let late = MessageCounts { requests: 9, delayed: 9, ..MessageCounts::default() };
    let (receipt, _) = played(late).await;
    assert!(!receipt.effective, "late in order is nothing but slow");
    assert_eq!(receipt.reason, "of 9 messages each arrived once and in order");

    let (receipt, _) = played(MessageCounts { reordered: 2, ..late }).await;
    assert!(receipt.effective, "{}", receipt.reason);
    assert_eq!(receipt.evidence["counts"]["reordered"], 2);
}

#[test]
fn every_drawn_rule_acts_without_a_claim_about_replays() {
    let fault = registry::by_name("message").unwrap();
    for seed in 0..200 {
        let draft = fault.draw(&mut Random::new(seed, 1), 5, &Budget::majority(5));
        let rule: MessageRule = serde_json::from_value(draft.how).unwrap();
        assert_ne!(MessageRule { duplicate: 0.0, replay: false, ..rule }, NOTHING, "seed {seed}");
    }
}

#[test]
fn every_drawn_rule_passes_the_check_of_written_ones() {
    let fault = registry::by_name("message").unwrap();
    let budget = Budget::majority(5);
    let mut entries = 0;

    for seed in 0..50 {
        let drawn =
            draw_entries(&ScheduleSettings::new(&["message"], 5, Duration::from_secs(60), seed));
        for entry in &drawn {
            assert_eq!(fault.check(entry, 5, &budget), Ok(()), "{entry:?}");
            entries += 1;
        }
    }
    assert!(entries > 200, "{entries}");

    for wrong in [
        // No options, a misspelt one, a share that is too high, and a rule that does nothing.
        serde_json::Value::Null,
        serde_json::json!({"dorp": 0.1}),
        serde_json::json!({"drop_request": 0.9}),
        serde_json::json!({}),
    ] {
        assert!(fault.check(&written(&wrong), 5, &budget).is_err(), "{wrong}");
    }

    assert!(fault.class().left_out_of_all.is_some());
}
