//! Relays and the reads of learners, on real nodes.

use std::time::Duration;

use cluster::bug::{Bugs, LayerBug};
use cluster::bug_counters;
use cluster::node::Options;
use cluster::proto::change_request::Change;
use cluster::proto::{AddLearner, ReadKind, Request};
use cluster::raft::NodeId;

use crate::node::nodes::{Answer, Nodes, read, stale_read, write};
use crate::simulated_time::simulate_time;

fn start(bugs: Bugs) -> Nodes {
    let mut options = Options::default();
    options.relays = 2;
    Nodes::start_with_options(5, bugs, options, |_| {})
}

/// Repeats a request until a node answers it without an error, and without forwarding it. `node` is
/// `None` for the leader.
async fn served(
    nodes: &Nodes,
    node: Option<NodeId>,
    request: Request,
) -> (Answer, Option<ReadKind>) {
    for _ in 0..200 {
        let mut client = nodes.client(node.unwrap_or(nodes.leader().await)).await;
        match client.execute(request.clone()).await {
            Answer::Error(..) => tokio::time::sleep(Duration::from_millis(50)).await,
            answer => return (answer, client.read_kind()),
        }
    }
    panic!("{request:?} was never served");
}

#[tokio::test(start_paused = true)]
async fn writes_go_on_without_the_relays_and_a_learner_reads_them() {
    simulate_time!();
    let mut nodes = start(Bugs::NONE);
    let leader = nodes.leader().await;
    nodes.join(6);
    let add = Change::AddLearner(AddLearner { id: 6, address: nodes.peer_address(6) });
    nodes.change_when_ready(leader, add).await;

    // The first member of each group is its first relay.
    let relays: Vec<_> = nodes.ids().filter(|id| *id != leader).take(2).collect();
    for number in 0..20 {
        if number == 10 {
            relays.iter().for_each(|id| nodes.stop(*id));
        }
        let value = number.to_string();
        assert_eq!(served(&nodes, None, write("k", &value)).await.0, Answer::Done);
        for (request, kind) in [(read("k"), ReadKind::Index), (stale_read("k"), ReadKind::Stale)] {
            assert_eq!(served(&nodes, Some(6), request).await, (Answer::value(&value), Some(kind)));
        }
    }

    relays.iter().for_each(|id| nodes.start_again(*id));
    let states = nodes.states().await;
    assert!(states.iter().all(|state| state.data == states[0].data), "{states:?}");
}

#[tokio::test(start_paused = true)]
async fn two_relays_count_the_acknowledgements_that_they_forge() {
    simulate_time!();
    let nodes = start(Bugs::NONE.with_layer(LayerBug::RelayAcksForOthers));
    let has_forged = |id: &NodeId| {
        let counts = bug_counters::read_layers(&nodes.bug_counters(*id)).expect("the counters");
        counts.iter().any(|count| count.bug == LayerBug::RelayAcksForOthers && count.triggered > 0)
    };
    for _ in 0..200 {
        served(&nodes, None, write("k", "1")).await;
        if nodes.ids().filter(has_forged).count() >= 2 {
            return;
        }
    }
    panic!("the leader did not use two relays");
}
