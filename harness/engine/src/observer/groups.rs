//! Shows the running cluster to a system that watches its own consensus groups.

use super::ClusterView;
use deploy::Deployment;
use faults::Member;
use history::NodeId;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::RunningCluster;

pub(crate) struct ObservedCluster {
    pub(crate) deployment: Deployment,
    pub(crate) view: Arc<ClusterView>,
}

impl RunningCluster for ObservedCluster {
    fn nodes(&self) -> Vec<NodeId> {
        self.deployment.nodes()
    }

    fn live(&self) -> Vec<NodeId> {
        self.deployment.live()
    }

    fn address(&self, node: NodeId) -> Option<SocketAddr> {
        self.deployment.address(node)
    }

    fn member(&self, node: NodeId) -> Member {
        self.deployment.member(node)
    }

    fn travel_time(&self) -> Duration {
        self.deployment.travel_time()
    }

    fn leader(&self) -> Option<NodeId> {
        self.view.leader().map(|leader| leader.node)
    }

    fn record_violation(&self) {
        self.view.record_violation();
    }
}
