//! The kinds of node in a plan.

use super::PlanRecord;
use faults::NodeKind;
use history::NodeId;
use serde::{Deserialize, Serialize};

/// One of several kinds of node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KindProfile {
    #[serde(flatten)]
    pub kind: NodeKind,
    pub ports: Ports,
    /// Whether the nodes report their roles.
    pub has_probe: bool,
}

impl KindProfile {
    /// Returns the nodes of these kinds that serve no clients.
    pub fn without_clients(kinds: &[Self]) -> Vec<NodeId> {
        let kinds = kinds.iter().filter(|plan| plan.ports.client.is_none());
        kinds.flat_map(|plan| plan.kind.nodes.clone()).collect()
    }
}

/// The ports on which a node listens.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ports {
    pub peers: Vec<u16>,
    /// `None` if the node serves no clients.
    pub client: Option<u16>,
}

impl PlanRecord {
    /// Returns the first of several kinds that faults aim at, or else the main kind. Its changes of leader are counted.
    pub fn watched_kind(&self) -> Option<&NodeKind> {
        let kinds = Vec::from_iter(self.kinds.iter().map(|plan| plan.kind.clone()));
        let is_hit = |kind: &&NodeKind| {
            let mut entries = self.schedules().flat_map(|schedule| &schedule.entries);
            self.hit_kinds.contains(&kind.name)
                || entries.any(|entry| NodeKind::of(entry, &kinds) == Some(kind))
        };
        self.kinds.iter().map(|plan| &plan.kind).find(is_hit).or_else(|| self.main_kind())
    }

    /// Returns the first of several kinds.
    pub fn main_kind(&self) -> Option<&NodeKind> {
        self.kinds.first().map(|plan| &plan.kind)
    }

    /// Returns the number of nodes that serve clients.
    pub fn serving_count(&self) -> u16 {
        self.nodes.saturating_sub(KindProfile::without_clients(&self.kinds).len() as u16)
    }

    /// Says which node is of which kind, as in `patroni: n1 n2 n3 · etcd: n4 n5 n6 (no clients)`.
    pub(super) fn kinds_note(&self) -> Option<String> {
        let describe = |KindProfile { kind, ports, .. }: &KindProfile| {
            let nodes = Vec::from_iter(kind.nodes.iter().map(ToString::to_string)).join(" ");
            let note = if ports.client.is_none() { " (no clients)" } else { "" };
            format!("{}: {nodes}{note}", kind.name)
        };
        let kinds = Vec::from_iter(self.kinds.iter().map(describe));
        (!kinds.is_empty()).then(|| kinds.join(" · "))
    }
}
