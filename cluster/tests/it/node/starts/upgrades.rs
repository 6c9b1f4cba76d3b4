//! Wrong starts on the directories of older versions, which do not show all founders.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use cluster::node::Config;
use tokio::time::sleep;

use super::testbed::Testbed;
use super::{SEVERAL_ELECTIONS, downgrade, patient};
use crate::node::nodes::{Answer, read, write};
use crate::simulated_time::simulate_time;

/// Returns the older directories of founders 1 and 2. Node 1 has led, and founder 3 has never run.
async fn two_of_three() -> Testbed {
    let mut testbed = Testbed::new();
    testbed.start_founders("a", &[1]).await;
    testbed.start(2, patient(testbed.founder("a", 2))).await.unwrap();
    testbed.execute(1, write("owner", "a")).await;
    // Node 2 stops first, so that node 1 cannot hand over the leadership.
    testbed.stop(2).await.unwrap();
    testbed.stop_all().await;
    (1..=2).for_each(|id| downgrade(&testbed, "a", id));
    testbed
}

/// Makes a stopped node's directory look as versions without identities wrote it.
fn remove_identity(testbed: &Testbed, id: u64) {
    downgrade(testbed, "a", id);
    std::fs::remove_file(testbed.data("a", id).join("identity")).unwrap();
}

async fn refusal(testbed: &mut Testbed, config: Config) -> String {
    testbed.start(config.id, config).await.unwrap_err().to_string()
}

#[tokio::test(start_paused = true)]
async fn a_node_that_ran_alone_does_not_follow_a_leader_that_is_unsure_of_the_founders() {
    simulate_time!();
    let mut testbed = two_of_three().await;
    testbed.start(3, testbed.config("a", 3, &[])).await.unwrap();
    testbed.execute(3, write("owner", "alone")).await;
    testbed.start_founders("a", &[1, 2]).await;
    assert_eq!(testbed.execute(1, read("owner")).await, Answer::value("a"));
    sleep(SEVERAL_ELECTIONS).await;
    assert_eq!(testbed.execute(3, read("owner")).await, Answer::value("alone"));
    testbed.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_peer_that_an_upgrade_omits_is_not_forgotten_by_others_and_can_be_restored() {
    simulate_time!();
    let mut testbed = two_of_three().await;
    testbed.start(1, testbed.config("a", 1, &[2])).await.unwrap();
    testbed.start(2, patient(testbed.founder("a", 2))).await.unwrap();
    testbed.execute(1, write("k", "1")).await;
    testbed.stop_all().await;
    testbed.start_founders("a", &[2]).await;
    let right = testbed.founder("a", 1);
    let message = refusal(&mut testbed, right).await;
    assert!(message.contains("delete only the file `founders`"), "{message}");
    downgrade(&testbed, "a", 1);
    testbed.start_founders("a", &[1, 3]).await;
    assert_eq!(testbed.execute(3, read("k")).await, Answer::value("1"));
}

#[tokio::test(start_paused = true)]
async fn a_directory_without_identity_survives_wrong_starts() {
    simulate_time!();
    let mut testbed = two_of_three().await;
    (1..=2).for_each(|id| remove_identity(&testbed, id));
    let other_id = Config { data: testbed.data("a", 1), ..testbed.config("a", 4, &[]) };
    assert!(refusal(&mut testbed, other_id).await.contains("check `--id`"));

    // These starts create the identity of node 1, which hears no other node.
    for peers in [&[2][..], &[2, 3]] {
        testbed.start(1, testbed.config("a", 1, peers)).await.unwrap();
        testbed.stop(1).await.unwrap();
    }

    for id in [1, 2, 2] {
        let alone = testbed.config("a", id, &[]);
        assert!(refusal(&mut testbed, alone).await.contains("belongs to a node with peers"));
    }

    testbed.start_founders("a", &[1, 2, 3]).await;
    assert_eq!(testbed.execute(3, read("owner")).await, Answer::value("a"));
}

#[tokio::test(start_paused = true)]
async fn a_sole_founder_without_identity_opens_also_after_a_start_with_peers() {
    simulate_time!();
    let mut testbed = Testbed::new();
    let alone = testbed.config("a", 1, &[]);
    testbed.start(1, alone.clone()).await.unwrap();
    testbed.execute(1, write("owner", "a")).await;

    for has_slipped in [false, true] {
        testbed.stop_all().await;
        remove_identity(&testbed, 1);
        if has_slipped {
            testbed.start_founders("a", &[1]).await;
            testbed.stop_all().await;
            assert!(refusal(&mut testbed, alone.clone()).await.contains("`founders-assumed`"));
            std::fs::remove_file(testbed.data("a", 1).join("founders-assumed")).unwrap();
        }
        testbed.start(1, alone.clone()).await.unwrap();
        assert_eq!(testbed.execute(1, read("owner")).await, Answer::value("a"));
    }
}
