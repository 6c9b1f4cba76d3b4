//! Membership changes and leadership transfers in a running cluster, while a client writes.

mod many;

use std::assert_matches;
use std::time::Duration;

use cluster::bug::Bugs;
use cluster::node::NodeError;
use cluster::proto::change_request::Change;
use cluster::proto::{AddLearner, ErrorCode, Reason, Role, Voters};
use tokio::time::{Instant, sleep};

use crate::node::nodes::{Answer, ELECTION, Nodes, read, write};
use crate::simulated_time::simulate_time;

fn learner(nodes: &Nodes, id: u64) -> Change {
    Change::AddLearner(AddLearner { id, address: nodes.peer_address(id) })
}

#[tokio::test(start_paused = true)]
async fn leadership_moves_on_request_and_writes_go_on() {
    simulate_time!();
    let nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let target = nodes.ids().find(|id| *id != leader).unwrap();
    let refused = nodes.transfer(target, leader).await.error.unwrap();
    assert_eq!((refused.code(), refused.leader), (ErrorCode::NotLeader, leader));
    let stranger = nodes.transfer(leader, 9).await.error.unwrap();
    assert_eq!(
        (stranger.code(), stranger.reason()),
        (ErrorCode::DefinitelyNotApplied, Reason::InvalidChange)
    );
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);
    let moved = nodes.transfer(leader, target).await;
    assert_eq!((moved.error, moved.leader), (None, target));
    assert_eq!(nodes.leader().await, target);
    let mut client = nodes.client(target).await;
    assert_eq!(client.execute(read("k")).await, Answer::value("1"));
    assert_eq!(client.execute(write("k", "2")).await, Answer::Done);
}

/// Shutting a leader down does not cost the cluster an election timeout: another node leads by the
/// time it has stopped. Without the transfer, there would be no leader for that long.
#[tokio::test(start_paused = true)]
async fn a_leader_that_is_stopped_hands_its_leadership_over() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    for _ in 0..3 {
        let leader = nodes.leader().await;
        let term = nodes.status(leader).await.unwrap().term;
        nodes.stop(leader);
        let mut successor = None;
        for id in nodes.ids().filter(|id| *id != leader) {
            let status = nodes.status(id).await.unwrap();
            successor = successor.or((status.leader != leader).then_some(status.leader));
        }
        assert!(successor.is_some_and(|id| id != 0), "{successor:?} leads after node {leader}");
        let new = nodes.leader().await;
        assert_eq!(nodes.status(new).await.unwrap().term, term + 1, "one election, none lost");
        nodes.start_again(leader);
    }
}

/// Node 3 fails for good. Node 4 joins without knowing the members, replaces node 3, and survives a
/// restart of all nodes.
#[tokio::test(start_paused = true)]
async fn a_dead_node_is_replaced_by_one_that_joins() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let mut leader = nodes.leader().await;
    if leader == 3 {
        assert_eq!(nodes.transfer(3, 1).await.error, None);
        leader = nodes.leader().await;
    }

    let mut client = nodes.client(leader).await;
    for number in 0..50 {
        assert_eq!(client.execute(write("k", &number.to_string())).await, Answer::Done);
    }

    nodes.stop(3);
    nodes.join(4);
    let malformed = Change::AddLearner(AddLearner { id: 4, address: "nowhere".to_owned() });
    assert_eq!(nodes.change(leader, malformed).await.unwrap().reason(), Reason::Malformed);
    assert_eq!(nodes.change(leader, learner(&nodes, 4)).await, None, "a valid change has no error");
    let again = nodes.change(leader, learner(&nodes, 4)).await.unwrap();
    assert_eq!(again.reason(), Reason::InvalidChange);

    let voters = Change::Voters(Voters { ids: vec![1, 2, 4] });
    nodes.change_when_ready(leader, voters).await;
    let status = nodes.status(leader).await.unwrap();
    assert_eq!((status.voters, status.outgoing, status.learners), (vec![1, 2, 4], vec![], vec![]));

    // The new node counts towards the quorum: after another old node has stopped, the two remaining
    // ones still answer writes and reads.
    let other = 3 - leader;
    nodes.stop(other);
    assert_eq!(client.execute(write("k", "x")).await, Answer::Done);
    assert_eq!(nodes.transfer(leader, 4).await.error, None);
    let mut new = nodes.client(4).await;
    assert_eq!(new.execute(read("k")).await, Answer::value("x"));

    // The configuration in the log takes precedence over the flags with which the nodes are
    // started.
    nodes.start_again(other);
    for id in [1, 2, 4] {
        nodes.stop(id);
    }
    for id in [1, 2, 4] {
        nodes.start_again(id);
    }

    let leader = nodes.leader().await;
    assert_eq!(nodes.status(leader).await.unwrap().members, [1, 2, 4]);
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(read("k")).await, Answer::value("x"));
}

/// Five membership changes in sequence. The last one removes the leader.
#[tokio::test(start_paused = true)]
async fn a_cluster_grows_shrinks_and_removes_its_leader() {
    simulate_time!();
    let mut nodes = Nodes::start(1, Bugs::NONE);
    assert_eq!(nodes.leader().await, 1);
    for id in 2..=3 {
        nodes.join(id);
        assert_eq!(nodes.change(1, learner(&nodes, id)).await, None);
        nodes.change_when_ready(1, Change::Promote(id)).await;
    }

    let mut client = nodes.client(1).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);
    assert_eq!(nodes.leader().await, 1);

    assert_eq!(nodes.change(1, Change::Remove(1)).await, None);
    let start = Instant::now();
    let leader = loop {
        let status = nodes.status(2).await.unwrap();
        if [2, 3].contains(&status.leader) {
            break status.leader;
        }
        assert!(start.elapsed() < Duration::from_secs(5), "nobody leads");
        sleep(Duration::from_millis(5)).await;
    };

    let mut client = nodes.client(leader).await;
    client.forward = true;
    assert_eq!(client.execute(read("k")).await, Answer::value("1"));
    let term = nodes.status(leader).await.unwrap().term;

    // The removed node continues to run, and disturbs no other node for several election timeouts.
    sleep(4 * ELECTION).await;
    let status = nodes.status(leader).await.unwrap();
    assert_eq!((status.term, status.leader, status.members), (term, leader, vec![2, 3]));
}

/// A follower loses its data directory and is restarted. The other nodes ignore its messages and
/// tell it to stop.
#[tokio::test(start_paused = true)]
async fn a_wiped_node_is_refused() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);

    let wiped = nodes.ids().find(|id| *id != leader).unwrap();
    let before = nodes.status(wiped).await.unwrap().identity;
    nodes.until(leader, |status| status.commit == status.last).await;
    nodes.stop(wiped);
    nodes.wipe(wiped);
    nodes.start_again(wiped);

    let error = nodes.ended(wiped).await;
    let message = error.to_string();
    assert_matches!(error, NodeError::Stranger { .. }, "{message}");
    assert!(message.contains(&format!("members replace {wiped} NEW_ID")), "{message}");

    // The other nodes continue, and the id can be used again after it was removed.
    assert_eq!(client.execute(write("k", "2")).await, Answer::Done);
    nodes.change_when_ready(leader, Change::Remove(wiped)).await;
    nodes.join(4);
    nodes.change_when_ready(leader, learner(&nodes, 4)).await;
    nodes.change_when_ready(leader, Change::Promote(4)).await;

    nodes.wipe(wiped);
    nodes.start_again_to_join(wiped);
    nodes.change_when_ready(leader, learner(&nodes, wiped)).await;
    nodes.change_when_ready(leader, Change::Promote(wiped)).await;

    let commit = nodes.status(leader).await.unwrap().commit;
    let after = nodes.until(wiped, |status| status.applied >= commit).await;
    assert!(after.identity != before && before != 0, "the new directory has another identity");
    assert_eq!(client.execute(read("k")).await, Answer::value("2"));
}

/// One member is down, so the wiped node is one of the two that remain. It must not help to elect a
/// leader.
#[tokio::test(start_paused = true)]
async fn a_wiped_node_elects_nobody() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);

    let others: Vec<u64> = nodes.ids().filter(|id| *id != leader).collect();
    let behind = others[0];
    let wiped = others[1];
    // `behind` and `wiped` are followers, so they have only exchanged `Hello` notices with each
    // other.
    nodes.stop(wiped);
    nodes.wipe(wiped);
    nodes.stop(leader);
    // The stopped leader transferred its leadership to `behind`. After a restart, `behind` knows
    // the other nodes only from its disk.
    nodes.stop(behind);
    nodes.start_again(behind);
    nodes.start_again(wiped);

    // Wait for several election timeouts of `behind` and `wiped`.
    for _ in 0..30 {
        for id in [behind, wiped] {
            let status = nodes.status(id).await.unwrap();
            assert_ne!(status.role(), Role::Leader, "node {id}");
        }
        sleep(ELECTION / 6).await;
    }

    nodes.start_again(leader);
    assert_matches!(nodes.ended(wiped).await, NodeError::Stranger { .. });
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(read("k")).await, Answer::value("1"));
}

/// A node that was removed while it was down requests votes after its restart. It is notified and
/// stops.
#[tokio::test(start_paused = true)]
async fn a_node_that_missed_its_removal_is_told_and_ends() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let removed = nodes.ids().find(|id| *id != leader).unwrap();
    nodes.stop(removed);
    assert_eq!(nodes.change(leader, Change::Remove(removed)).await, None);

    // Restart the members, so that no queued message can deliver the log to the removed node.
    nodes.ids().filter(|id| *id != removed).for_each(|id| {
        nodes.stop(id);
        nodes.start_again(id);
    });

    let leader = nodes.leader().await;
    nodes.start_again(removed);
    let error = nodes.ended(removed).await;
    let message = error.to_string();
    assert_matches!(error, NodeError::Removed { .. }, "{message}");
    assert!(message.contains(&format!("node {removed} was removed")), "{message}");

    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);
    assert_eq!(nodes.status(leader).await.unwrap().leader, leader);
}
