//! Nodes that are started with wrong flags or data directories, next to healthy nodes.

mod advice;
mod random;
mod testbed;
mod upgrades;

use std::assert_matches;
use std::time::Duration;

use cluster::node::Config;
use cluster::proto::AddLearner;
use cluster::proto::change_request::Change;
use tokio::time::sleep;

use crate::node::nodes::{Answer, read, write};
use crate::simulated_time::simulate_time;
use testbed::{ELECTION, Testbed, attempt, until};

/// Long enough for several elections, and for every node to call every other one.
const SEVERAL_ELECTIONS: Duration = Duration::from_secs(1);

/// Runs the three founders of `name`, until all know each other and have written `name` to a key.
async fn found(testbed: &mut Testbed, name: &str) {
    testbed.start_founders(name, &[1, 2, 3]).await;
    testbed.execute(1, write("owner", name)).await;
    testbed.until_acquainted(name, &[1, 2, 3]).await;
}

/// Returns settings with which a node does not campaign for several seconds.
fn patient(config: Config) -> Config {
    Config { election: ELECTION * 50, ..config }
}

/// Makes a stopped node's directory look as older versions wrote it.
fn downgrade(testbed: &Testbed, name: &str, id: u64) {
    drop(std::fs::remove_file(testbed.data(name, id).join("founders")));
}

#[tokio::test(start_paused = true)]
async fn a_founder_that_forgets_its_peers_is_refused_also_after_an_upgrade() {
    simulate_time!();
    let mut testbed = Testbed::new();
    found(&mut testbed, "a").await;
    testbed.stop_all().await;

    for is_older in [false, true] {
        if is_older {
            (1..=3).for_each(|id| downgrade(&testbed, "a", id));
        }
        let message = testbed.start(1, testbed.config("a", 1, &[])).await.unwrap_err().to_string();
        assert!(message.contains("nodes 1, 2, 3") && message.contains("--peer"), "{message}");
    }

    testbed.start_founders("a", &[1, 2, 3]).await;
    assert_eq!(testbed.execute(1, read("owner")).await, Answer::value("a"));

    testbed.stop(1).await.unwrap();
    let extra = testbed.start(1, testbed.config("a", 1, &[2, 3, 4])).await;
    assert!(extra.is_err(), "the upgrade has stored the founders");
}

#[tokio::test(start_paused = true)]
async fn every_address_may_change() {
    simulate_time!();
    let mut testbed = Testbed::new();
    found(&mut testbed, "a").await;
    testbed.stop_all().await;
    for id in 1..=3 {
        let mut config = testbed.founder("a", id);
        config
            .peers
            .iter_mut()
            .for_each(|(peer, address)| *address = testbed.peer_address(peer + 1));
        testbed.start(id + 1, config).await.unwrap();
    }
    for place in 2..=4 {
        assert_eq!(testbed.execute(place, read("owner")).await, Answer::value("a"));
    }
}

/// With two founders of its own, node 1 would need only one vote.
#[tokio::test(start_paused = true)]
async fn a_founder_that_disagrees_on_its_first_start_takes_no_part() {
    simulate_time!();
    let mut testbed = Testbed::new();
    testbed.start(1, testbed.config("a", 1, &[2])).await.unwrap();
    testbed.start_founders("a", &[2, 3]).await;
    testbed.execute(2, write("k", "1")).await;
    sleep(SEVERAL_ELECTIONS).await;
    assert_eq!(testbed.status(1).await.term, 0, "node 1 has seen no term");

    testbed.stop(1).await.unwrap();
    let message = testbed.start(1, testbed.founder("a", 1)).await.unwrap_err().to_string();
    assert!(message.contains("delete the directory"), "{message}");

    std::fs::remove_dir_all(testbed.data("a", 1)).unwrap();
    testbed.start_founders("a", &[1]).await;
    assert_eq!(testbed.execute(1, read("k")).await, Answer::value("1"));
    testbed.stop_all().await;
}

#[tokio::test(start_paused = true)]
async fn a_new_node_does_not_found_a_cluster_alone_where_another_cluster_calls_it() {
    simulate_time!();
    let mut testbed = Testbed::new();
    testbed.start_founders("a", &[2]).await;
    testbed.start(1, patient(testbed.config("a", 1, &[]))).await.unwrap();
    let message = testbed.ended(1).await;
    assert!(message.contains("would found a new cluster alone"), "{message}");
    testbed.stop_all().await;
}

/// The node at place 3 is one of another cluster with the same ids and addresses.
#[tokio::test(start_paused = true)]
async fn a_node_of_a_cluster_with_the_same_ids_and_addresses_keeps_its_data() {
    simulate_time!();
    let mut testbed = Testbed::new();
    found(&mut testbed, "b").await;
    testbed.stop_all().await;

    found(&mut testbed, "a").await;
    testbed.stop(3).await.unwrap();
    testbed.execute(1, write("k", "1")).await;

    testbed.start_founders("b", &[3]).await;
    let before = testbed.status(3).await;
    sleep(SEVERAL_ELECTIONS).await;
    let after = testbed.status(3).await;
    assert_eq!(
        (after.term, after.last, after.leader),
        (before.term, before.last, 0),
        "the foreign node is unchanged, and has no leader"
    );
    assert_eq!(testbed.execute(1, read("owner")).await, Answer::value("a"));

    testbed.stop_all().await;
    testbed.start_founders("b", &[1, 3]).await;
    assert_eq!(testbed.execute(3, read("owner")).await, Answer::value("b"));
}

/// Node 3 follows node 1, but at the address that it has for node 1, another cluster's node 1 leads.
#[tokio::test(start_paused = true)]
async fn a_write_is_not_forwarded_to_the_leader_of_another_cluster() {
    simulate_time!();
    let mut testbed = Testbed::new();
    testbed.start(5, testbed.config("b", 1, &[])).await.unwrap();
    testbed.execute(5, write("owner", "b")).await;
    testbed.start_founders("a", &[1]).await;
    testbed.start(2, patient(testbed.founder("a", 2))).await.unwrap();
    let mut misled = patient(testbed.founder("a", 3));
    misled.peers.insert(1, testbed.peer_address(5));
    testbed.start(3, misled).await.unwrap();
    until("node 3 follows", async || (testbed.status(3).await.leader == 1).then_some(())).await;
    let answer = attempt(testbed.client_address(3), write("owner", "a")).await;
    assert_matches!(answer, Some(Answer::Error(..)));
    assert_eq!(testbed.execute(5, read("owner")).await, Answer::value("b"));
}

/// The directories of nodes 1 and 2 were deleted to begin anew, but node 3 was left running.
#[tokio::test(start_paused = true)]
async fn a_node_that_is_left_of_an_old_cluster_does_not_disturb_a_new_one() {
    simulate_time!();
    let mut testbed = Testbed::new();
    found(&mut testbed, "old").await;
    testbed.stop(1).await.unwrap();
    testbed.stop(2).await.unwrap();

    testbed.start_founders("new", &[1, 2]).await;
    assert_eq!(testbed.execute(1, read("owner")).await, Answer::Value(None));
    sleep(SEVERAL_ELECTIONS).await;

    testbed.stop(3).await.unwrap();
    testbed.start_founders("new", &[3]).await;
    assert_eq!(testbed.execute(3, read("owner")).await, Answer::Value(None));
    testbed.stop_all().await;
}

/// Only node 1 holds the write. Node 3 has never run, and meets the empty node 2 first.
#[tokio::test(start_paused = true)]
async fn a_late_founder_forms_no_majority_with_one_that_lost_its_data() {
    simulate_time!();
    let mut testbed = Testbed::new();
    testbed.start_founders("a", &[1, 2]).await;
    testbed.execute(1, write("k", "1")).await;
    testbed.stop_all().await;
    testbed.start(2, patient(testbed.founder("empty", 2))).await.unwrap();
    testbed.start(3, patient(testbed.founder("a", 3))).await.unwrap();
    let size = || testbed.data("a", 3).join("identity").metadata().map_or(0, |file| file.len());
    until("node 3 knows the empty node", async || (size() > 28).then_some(())).await;
    testbed.start_founders("a", &[1]).await;
    assert_eq!(testbed.execute(3, read("k")).await, Answer::value("1"));
    testbed.stop(2).await.ok();
    testbed.stop_all().await;
    testbed.start_founders("a", &[2, 3]).await;
    assert_eq!(testbed.execute(3, read("k")).await, Answer::value("1"));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_joined_stays_in_its_cluster_whatever_its_flags() {
    simulate_time!();
    let mut testbed = Testbed::new();
    found(&mut testbed, "a").await;
    testbed.start(4, Config { join: true, ..testbed.config("a", 4, &[]) }).await.unwrap();
    let address = testbed.peer_address(4).to_string();
    testbed.change(Change::AddLearner(AddLearner { id: 4, address })).await;
    testbed.change(Change::Promote(4)).await;

    for peers in [&[][..], &[1, 2, 3], &[5]] {
        testbed.stop(4).await.unwrap();
        testbed.start(4, testbed.config("a", 4, peers)).await.unwrap();
        assert_eq!(testbed.execute(4, read("owner")).await, Answer::value("a"));
        assert_eq!(testbed.status(4).await.members, [1, 2, 3, 4]);
    }
}

/// Node 3 takes snapshots before it knows any configuration. They must name the founders.
#[tokio::test(start_paused = true)]
async fn a_founder_whose_first_start_said_join_learns_the_founders() {
    simulate_time!();
    let mut testbed = Testbed::new();
    testbed.start_founders("a", &[1, 2]).await;
    let joins = Config { join: true, snapshot_entries: 1, ..testbed.config("a", 3, &[]) };
    testbed.start(3, joins).await.unwrap();
    testbed.execute(1, write("k", "1")).await;
    let has_snapshot = async || testbed.status(3).await.snapshot.filter(|newest| newest.index > 1);
    until("node 3 takes a snapshot", has_snapshot).await;

    testbed.stop_all().await;
    testbed.start_founders("a", &[3]).await;
    assert_eq!(testbed.status(3).await.voters, [1, 2, 3]);
}

/// Nothing shows that the operator wanted shards, so the two founders without the flag prevail.
#[tokio::test(start_paused = true)]
async fn a_forgotten_shards_flag_can_be_added_until_a_key_is_stored() {
    simulate_time!();
    let mut testbed = Testbed::new();
    testbed.start_with(1, testbed.founder("a", 1), 2).await.unwrap();
    testbed.start_founders("a", &[2, 3]).await;
    let message = testbed.ended(1).await;
    assert!(message.contains("start node 1 without `--shards`"), "{message}");

    testbed.stop_all().await;
    testbed.shards = 2;
    testbed.start_founders("a", &[1, 2, 3]).await;
    testbed.execute(1, write("k", "1")).await;
    assert_eq!(testbed.list_shards(1).await.shards.len(), 2);

    testbed.stop_all().await;
    std::fs::remove_file(testbed.data("a", 1).join("shards-wal-00000001")).unwrap();
    let message = testbed.start(1, testbed.founder("a", 1)).await.unwrap_err().to_string();
    assert!(message.contains("`shards-*` are missing"), "{message}");
}
