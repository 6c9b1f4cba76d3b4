//! The greeting with which a node begins every call to another node, and the rules that tell from
//! two greetings whether both nodes belong to the same cluster.
//!
//! A cluster is known by its founders (`founders`) and by the identities of its members' data
//! directories (`identity`). The founders tell apart nodes that were started with different peers.
//! The identities tell apart clusters with the same node ids, even on the same addresses.
//!
//! This module does no I/O. `admission` applies the rules.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use tonic::metadata::MetadataMap;
use tonic::{Request as Call, Status};

use super::founders::{NodeIds, list};
use crate::advice::{self, SAVE_WRITES};
use crate::raft::NodeId;

/// The gRPC metadata key of the greeting. The value is JSON.
const KEY: &str = "peer-greeting";

/// What a node knows about itself and its cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Greeting {
    pub(crate) cluster: u64,
    pub(crate) from: NodeId,
    pub(crate) to: NodeId,
    /// `None` if the sender does not know them.
    pub(crate) founders: Option<NodeIds>,
    /// The identities that the sender knows, including its own.
    pub(crate) identities: BTreeMap<NodeId, u64>,
    pub(crate) stage: Stage,
    /// Whether the sender runs with `--shards`. `None` if its version does not say.
    pub(crate) has_shards: Option<bool>,
}

/// How far a node has taken part in its cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Stage {
    /// The node is in term 0, so it has neither voted nor stored an entry.
    Blank,
    /// The node has a term, and does not lead.
    Active,
    /// The node leads.
    Leading,
}

/// Why a node refuses a call. The message is logged by both nodes.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Refusal {
    #[error(
        "node {from} calls node {to} of cluster {cluster}, but another node has that address: check \
         `--id` and the addresses. If node {to} is being replaced, this ends with the replacement"
    )]
    Misdirected { cluster: u64, from: NodeId, to: NodeId },
    #[error(
        "node {} of cluster {} calls node {} of cluster {}: a restore founds a new cluster, so \
         stop the nodes of the old one. A node that joins a restored cluster needs an empty data \
         directory and `--cluster ID`",
        .caller.0, .caller.1, .callee.0, .callee.1
    )]
    OtherCluster { caller: (NodeId, u64), callee: (NodeId, u64) },
    #[error(
        "node {} belongs to a cluster founded by {}, and node {} to one founded by {}: check `--peer` \
         and `--data` of both. If a node's first start was wrong, start it with an empty data \
         directory",
        .caller.0, list(&.caller.1), .callee.0, list(&.callee.1)
    )]
    OtherFounders { caller: (NodeId, NodeIds), callee: (NodeId, NodeIds) },
    #[error(
        "node {callee} has founded a cluster alone, and node {caller} belongs to another one: check \
         `--peer` and `--data` of both. If the first start of node {callee} was wrong, {SAVE_WRITES}"
    )]
    FoundedAlone { caller: NodeId, callee: NodeId },
    #[error(
        "node {by} knows node {node} with another data directory: check `--data` and the addresses \
         of both. If that directory is lost, {}",
        advice::replace(*.node)
    )]
    OtherDirectory { node: NodeId, by: NodeId },
    #[error(
        "nodes {caller} and {callee} belong to different clusters with the same ids: check `--data` \
         and the addresses of both"
    )]
    OtherMembers { caller: NodeId, callee: NodeId },
    #[error(
        "node {with} runs with `--shards`, and node {without} without: start the one that is wrong \
         again, like the other nodes and with the same data directory"
    )]
    OtherShards { with: NodeId, without: NodeId },
}

impl Greeting {
    /// Creates a call that carries this greeting.
    pub(crate) fn call<T>(&self, message: T) -> Call<T> {
        let mut call = Call::new(message);
        let text = serde_json::to_string(self).expect("numbers and names can be written");
        call.metadata_mut().insert(KEY, text.parse().expect("the text is ASCII"));
        call
    }

    /// Returns the greeting of a call, or `None` if the caller runs an older version.
    pub(crate) fn of(metadata: &MetadataMap) -> Result<Option<Greeting>, Status> {
        let greeting = metadata.get(KEY).map(|value| serde_json::from_slice(value.as_bytes()));
        let invalid = |error| Status::invalid_argument(format!("the greeting is invalid: {error}"));
        greeting.transpose().map_err(invalid)
    }

    /// Checks whether the node that this greeting describes accepts a call from `caller`.
    pub(crate) fn check(&self, caller: &Greeting) -> Result<(), Refusal> {
        self.check_cluster(caller)?;
        let (with, without) = match (self.has_shards, caller.has_shards) {
            (Some(true), Some(false)) => (self.from, caller.from),
            (Some(false), Some(true)) => (caller.from, self.from),
            _ => return Ok(()),
        };
        Err(Refusal::OtherShards { with, without })
    }

    /// Checks that `caller` means this node, and agrees on the cluster ID, founders and identities.
    fn check_cluster(&self, caller: &Greeting) -> Result<(), Refusal> {
        let id = self.from;
        let from = caller.from;
        if caller.cluster != self.cluster {
            let caller = (from, caller.cluster);
            let callee = (id, self.cluster);
            return Err(Refusal::OtherCluster { caller, callee });
        }
        if caller.to != id {
            return Err(Refusal::Misdirected { cluster: caller.cluster, from, to: caller.to });
        }
        caller.check_founders(id, self.founders.as_ref())?;

        // `None` unless both nodes know an identity for the id.
        let same_identity =
            |id: &NodeId| Some(self.identities.get(id)? == caller.identities.get(id)?);
        if same_identity(&id) == Some(false) {
            return Err(Refusal::OtherDirectory { node: id, by: from });
        }

        // If this node founded a cluster alone, every other member learned the founders from it. So a
        // caller that knows neither the founders nor this node belongs to another cluster.
        let has_only_run_alone = self.founders == Some([id].into()) && self.identities.len() == 1;
        if has_only_run_alone && caller.founders.is_none() && same_identity(&id).is_none() {
            return Err(Refusal::FoundedAlone { caller: from, callee: id });
        }

        // A node without data takes over the caller's identities instead of comparing them.
        if self.defers_to(caller) {
            return Ok(());
        }
        if same_identity(&from) == Some(false) {
            return Err(Refusal::OtherDirectory { node: from, by: id });
        }

        // Two nodes that have never met can compare the other members. One difference proves
        // nothing if they agree elsewhere, because an id may have been used again.
        let comparisons: Vec<bool> = self.identities.keys().filter_map(same_identity).collect();
        let all_differ = !comparisons.is_empty() && !comparisons.contains(&true);
        if self.stage != Stage::Blank && all_differ {
            return Err(Refusal::OtherMembers { caller: from, callee: id });
        }

        Ok(())
    }

    /// Checks that the sender of this greeting has the same founders as node `id`, if both know
    /// theirs.
    pub(crate) fn check_founders(
        &self,
        id: NodeId,
        founders: Option<&NodeIds>,
    ) -> Result<(), Refusal> {
        match (&self.founders, founders) {
            (Some(theirs), Some(own)) if theirs != own => Err(Refusal::OtherFounders {
                caller: (self.from, theirs.clone()),
                callee: (id, own.clone()),
            }),
            _ => Ok(()),
        }
    }

    /// Checks whether this node takes over the identities that `caller` knows. A blank node has
    /// promised nothing, so it believes a node that has. Otherwise a founder that starts late could
    /// form a majority with one that has lost its data.
    pub(crate) fn defers_to(&self, caller: &Greeting) -> bool {
        self.stage == Stage::Blank && caller.stage != Stage::Blank
    }
}

#[cfg(test)]
mod tests {
    use super::Stage::{Active, Blank};
    use super::*;
    use std::assert_matches;

    /// Returns the greeting of a founder of nodes 1 to 3. Node 1 calls node 2.
    fn node(from: NodeId, stage: Stage, identities: &[(NodeId, u64)]) -> Greeting {
        let founders = Some([1, 2, 3].into());
        let identities = identities.iter().copied().collect();
        Greeting { cluster: 1, from, to: 3 - from, founders, identities, stage, has_shards: None }
    }

    #[test]
    fn nodes_must_agree_on_shards_if_both_say_whether_they_have_them() {
        let check = |ours, theirs| {
            let callee = Greeting { has_shards: ours, ..node(2, Blank, &[(2, 20)]) };
            callee.check(&Greeting { has_shards: theirs, ..node(1, Active, &[(1, 10)]) })
        };

        // A refusal names the node with shards, and then the node without.
        let refusal = |with, without| Err(Refusal::OtherShards { with, without });
        assert_eq!(check(Some(true), Some(false)), refusal(2, 1));
        assert_eq!(check(Some(false), Some(true)), refusal(1, 2));
        assert_eq!((check(Some(true), Some(true)), check(Some(true), None)), (Ok(()), Ok(())));
    }

    #[test]
    fn the_founders_must_be_equal_if_both_nodes_know_them() {
        let caller = node(1, Blank, &[(1, 10)]);
        let callee = node(2, Blank, &[(2, 20)]);
        assert_eq!(callee.check(&caller), Ok(()));
        let with = |founders| callee.check(&Greeting { founders, ..caller.clone() });
        assert_eq!(with(None), Ok(()), "the caller does not know the founders");
        let message = with(Some([1, 2].into())).unwrap_err().to_string();
        assert!(message.contains("by nodes 1, 2, and node 2 to one founded by nodes 1, 2, 3"));
        assert!(with(Some([1, 2, 3, 4].into())).is_err(), "the caller names one founder more");
    }

    #[test]
    fn a_node_that_has_only_run_alone_refuses_a_caller_that_knows_nothing_of_it() {
        let sole =
            |identities| Greeting { founders: Some([2].into()), ..node(2, Active, identities) };
        let unsure = |identities| Greeting { founders: None, ..node(1, Active, identities) };
        let alone = sole(&[(2, 20)]);
        let stranger = unsure(&[(1, 10)]);
        assert_eq!(alone.check(&stranger), Err(Refusal::FoundedAlone { caller: 1, callee: 2 }));
        assert_eq!(alone.check(&unsure(&[(1, 10), (2, 20)])), Ok(()));
        assert_eq!(sole(&[(2, 20), (3, 30)]).check(&stranger), Ok(()));
        assert_eq!(alone.check(&Greeting { founders: Some([2].into()), ..stranger }), Ok(()));
    }

    #[test]
    fn a_call_for_another_node_or_cluster_is_refused() {
        let caller = node(1, Active, &[(1, 10)]);
        let callee = node(2, Active, &[(2, 20)]);
        let misdirected = callee.check(&Greeting { to: 3, ..caller.clone() });
        assert_matches!(misdirected, Err(Refusal::Misdirected { .. }));
        let foreign = callee.check(&Greeting { cluster: 2, ..caller });
        assert_eq!(foreign, Err(Refusal::OtherCluster { caller: (1, 2), callee: (2, 1) }));
    }

    #[test]
    fn it_is_enough_that_one_node_remembers_another_directory() {
        let remembers = node(1, Active, &[(1, 10), (2, 20)]);
        for stage in [Blank, Active] {
            let other = node(2, stage, &[(2, 21)]);
            let refusal = Err(Refusal::OtherDirectory { node: 2, by: 1 });
            assert_eq!(other.check(&remembers), refusal);
            assert_eq!(remembers.check(&other), refusal);
        }
    }

    #[test]
    fn nodes_that_never_met_compare_the_other_members() {
        let callee = node(2, Active, &[(2, 20), (3, 30), (4, 40)]);
        let check = |identities| callee.check(&node(1, Active, identities));
        assert_eq!(check(&[(1, 10), (3, 31)]), Err(Refusal::OtherMembers { caller: 1, callee: 2 }));
        assert_eq!(check(&[(1, 10), (3, 31), (4, 40)]), Ok(()), "id 3 was used again");
        assert_eq!(check(&[(1, 10)]), Ok(()));
    }

    #[test]
    fn a_blank_node_believes_a_node_with_data_but_no_other_blank_node() {
        let callee = node(2, Blank, &[(1, 11), (2, 20)]);
        assert_eq!(
            callee.check(&node(1, Active, &[(1, 10)])),
            Ok(()),
            "the caller has data, so its identity counts"
        );
        assert!(
            callee.check(&node(1, Blank, &[(1, 10)])).is_err(),
            "neither node has data, and they disagree"
        );
    }

    #[test]
    fn a_greeting_survives_the_metadata_and_may_be_absent_but_not_invalid() {
        let mut metadata = MetadataMap::new();
        let greeting = node(1, Active, &[(1, u64::MAX)]);
        assert_eq!(Greeting::of(&metadata).unwrap(), None);
        metadata = greeting.call(()).metadata().clone();
        assert_eq!(Greeting::of(&metadata).unwrap(), Some(greeting));
        metadata.insert(KEY, "{}".parse().unwrap());
        assert!(Greeting::of(&metadata).is_err());
    }
}
