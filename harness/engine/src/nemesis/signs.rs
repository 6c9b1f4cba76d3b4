//! Recognizes a failover, and which nodes usually serve, for systems that report no log indexes.

use crate::worker::ClientRole;
use history::{Nanos, NodeId};
use recording::recorder::ServiceLog;
use std::collections::BTreeSet;
use std::time::Duration;

/// How long after its announcement a fault is surely in effect. Earlier writes say nothing about it.
const INJECTION_TIME: Duration = Duration::from_millis(100);
/// A shorter gap between writes may only mean that clients were waiting for the node that was hit.
const SHORTEST_OUTAGE: Duration = Duration::from_secs(1);

/// Returns those of `nodes` that must serve their own `clients` after a fault. `serves` says which nodes served clients
/// before the first fault, and `reads` which served reads.
pub(super) fn must_serve(
    nodes: &[NodeId],
    clients: &[ClientRole],
    serves: impl Fn(NodeId) -> bool,
    reads: impl Fn(NodeId) -> bool,
) -> Vec<NodeId> {
    let pinned = clients.iter().filter_map(|client| client.node());
    let pinned = BTreeSet::from_iter(pinned.filter(|node| nodes.contains(node)));
    // A few nodes that serve may all be leaders, and need not serve once they have been replaced.
    let all_serve = pinned.len() > nodes.len() / 2 && pinned.iter().all(|node| serves(*node));
    // Likewise for reads: if only a leader serves them, a node that is only asked to read need not serve again.
    let all_read = pinned.iter().all(|node| reads(*node));
    let must_serve =
        |node: &NodeId| all_serve && (all_read || clients.contains(&ClientRole::Pinned(*node)));
    pinned.into_iter().filter(must_serve).collect()
}

/// What became of the work of a node that was cut off or stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Takeover {
    /// The other nodes took over after this time.
    After(Duration),
    /// The other nodes went on accepting writes.
    NotNeeded,
}

/// Watches whether the other nodes take over from a node.
pub(super) struct TakeoverWatch {
    node: NodeId,
    since: Nanos,
    /// The nodes that claimed to lead when the fault began.
    leaders: Vec<NodeId>,
}

impl TakeoverWatch {
    pub(super) fn new(node: NodeId, since: Nanos, leaders: Vec<NodeId>) -> Self {
        Self { node, since, leaders }
    }

    /// Returns whether and when other nodes took over from the node that a fault hit, or `None` while that is open.
    /// The usual sign is a write without that node. If a probe had named the node as a leader, only a new one among
    /// the current `leaders` counts, because the other leaders of a sharded system accept writes all along.
    pub(super) fn outcome(
        &self,
        now: Nanos,
        leaders: &[NodeId],
        service: &ServiceLog,
    ) -> Option<Takeover> {
        let elapsed = Duration::from_nanos(now.0.saturating_sub(self.since.0));
        if self.leaders.contains(&self.node) {
            let has_successor = leaders.iter().any(|node| !self.leaders.contains(node));
            return has_successor.then_some(Takeover::After(elapsed));
        }
        let in_effect = Nanos(self.since.0 + INJECTION_TIME.as_nanos() as u64);
        if !service.has_written_without(self.node, in_effect) {
            return None;
        }
        if elapsed < SHORTEST_OUTAGE {
            Some(Takeover::NotNeeded)
        } else {
            Some(Takeover::After(elapsed))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Kind;

    const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

    fn ms(milliseconds: u64) -> Nanos {
        Nanos(milliseconds * 1_000_000)
    }

    #[test]
    fn clients_see_a_failover_when_writes_resume_on_another_node() {
        // A fault hits n1 at time 0, and no probe names a leader.
        let watch = TakeoverWatch::new(NODES[0], ms(0), Vec::new());
        let mut service = ServiceLog::default();

        // The flag says whether an operation is a write. The one at 20 ms falls within `INJECTION_TIME`.
        service.add(Some(NODES[1]), true, Kind::Ok, ms(20));
        service.add(Some(NODES[0]), true, Kind::Ok, ms(400));
        service.add(Some(NODES[2]), false, Kind::Ok, ms(400));
        assert_eq!(
            watch.outcome(ms(2000), &[], &service),
            None,
            "an early write, a write of the old leader and a read show no takeover"
        );

        service.add(Some(NODES[1]), true, Kind::Ok, ms(450));
        assert_eq!(
            watch.outcome(ms(500), &[], &service),
            Some(Takeover::NotNeeded),
            "the other nodes served at once"
        );

        // If the write is first seen after more than `SHORTEST_OUTAGE`, the time until then counts as a takeover.
        let late = Takeover::After(Duration::from_secs(3));
        assert_eq!(watch.outcome(ms(3000), &[], &service), Some(late));
    }

    #[test]
    fn the_other_leaders_of_a_sharded_system_are_no_successors() {
        // n1 and n2 both lead when the fault hits n1.
        let watch = TakeoverWatch::new(NODES[0], ms(0), NODES[..2].to_vec());
        let mut service = ServiceLog::default();
        service.add(Some(NODES[1]), true, Kind::Ok, ms(200));
        assert_eq!(watch.outcome(ms(300), &NODES[1..2], &service), None, "n2 was a leader before");

        // Now n3 leads too, which it did not before.
        let took = Takeover::After(Duration::from_millis(400));
        assert_eq!(watch.outcome(ms(400), &NODES, &service), Some(took));
    }

    #[test]
    fn every_node_must_serve_again_unless_some_only_refuse() {
        // Returns how many nodes must serve again, if readers ask the nodes `pinned` and the first `serving` served.
        let awaited = |pinned: &[NodeId], serving: usize| {
            let clients = Vec::from_iter(pinned.iter().copied().map(ClientRole::Reader));
            let serves = |node| NODES[..serving].contains(&node);
            must_serve(&NODES, &clients, serves, serves).len()
        };
        assert_eq!(awaited(&NODES, 3), 3, "every node serves, so each must do so again");
        assert_eq!(awaited(&NODES, 1), 0, "two nodes only refuse");
        assert_eq!(
            awaited(&NODES[..1], 1),
            0,
            "the only node that is asked may serve as the leader"
        );
    }

    #[test]
    fn a_deposed_leader_need_not_read_if_only_leaders_do() {
        use ClientRole::{Pinned, Reader};
        let clients = [Reader(NODES[0]), Pinned(NODES[1]), Pinned(NODES[2])];
        // Only n1 has served reads, as a leader would. Its client only reads, so n1 alone is excused.
        assert_eq!(must_serve(&NODES, &clients, |_| true, |node| node == NODES[0]), NODES[1..]);
    }
}
