//! Reads a refusal as an operator does, and changes the flags as it advises.

use cluster::node::Config;
use cluster::raft::NodeId;

use super::testbed::Testbed;

/// The `--shards` of a cluster that has shards.
pub(super) const SHARDS: u32 = 4;

/// The flags of a start.
#[derive(Clone, Debug)]
pub(super) struct Flags {
    pub(super) config: Config,
    pub(super) shards: u32,
}

impl Flags {
    /// Returns the flags that `refusal` advises. The operator looks up the `right` ones only if it
    /// says to check `--data`, or asks for founders without naming them.
    pub(super) fn advised(mut self, refusal: &str, right: &Flags, testbed: &Testbed) -> Flags {
        let says = |words| refusal.contains(words);
        let config = &mut self.config;
        if says("without `--shards`") {
            self.shards = 0;
        } else if says("add `--shards`") || says("with `--shards`") {
            self.shards = SHARDS;
        } else if says("without `--peer` and `--join`") {
            config.peers.clear();
            config.join = false;
        } else if says("and no other `--peer`") {
            let peer = |word: &str| word.split_once("=ADDRESS")?.0.parse::<NodeId>().ok();
            let peers = refusal.split(' ').filter_map(peer);
            config.peers = peers.map(|peer| (peer, testbed.peer_address(peer))).collect();
            config.join = false;
        } else if says("`--peer` for every other founder") {
            config.peers = right.config.peers.clone();
            config.join = false;
        } else if says("start it with `--join`") {
            config.join = true;
        } else {
            assert!(says("and `--data`") || says("in use by another node"), "no advice: {refusal}");
            return right.clone();
        }

        self
    }
}

/// Returns the node that a refused removal advises to remove first.
pub(super) fn remove_first(refusal: &str) -> Option<NodeId> {
    let (_, rest) = refusal.split_once("first run `harness client members remove ")?;
    rest.split_once('`')?.0.parse().ok()
}
