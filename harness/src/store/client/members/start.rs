//! Builds the command that starts a new member.

use super::args::NewNodeArgs;
use records::values::duration;
use runner::systems::reference::members::NodeView;
use std::net::SocketAddr;

/// The ID of every cluster that was not restored from a backup.
const DEFAULT_CLUSTER: u64 = 1;

/// Returns the words of the command that starts node `id` at `address`, with the timing of the leader.
pub(super) fn start_command(
    leader: &NodeView,
    id: u64,
    address: SocketAddr,
    args: &NewNodeArgs,
) -> Vec<String> {
    let others = leader.members.iter().filter(|member| member.id != id);
    let (replaced, others): (Vec<_>, Vec<_>) =
        others.partition(|member| member.peer == Some(address));
    let client = args.listen_client.or(replaced.iter().find_map(|member| member.client));
    let mut words = ["harness", "node", "--join"].map(str::to_owned).to_vec();
    let mut flag = |name: &str, value: String| words.extend([format!("--{name}"), value]);
    flag("id", id.to_string());
    flag("data", args.data.clone().unwrap_or_else(|| format!("data-{id}")));
    flag("listen-client", client.unwrap_or((address.ip(), 0).into()).to_string());
    flag("listen-peer", address.to_string());
    // The addresses in the log may be outdated, and lack a founder that listens on all interfaces.
    for (other, peer) in others.iter().filter_map(|member| Some((member.id, member.peer?))) {
        flag("dial", format!("{other}={peer}"));
    }
    if leader.cluster != DEFAULT_CLUSTER {
        flag("cluster", leader.cluster.to_string());
    }
    flag("heartbeat", duration::text(leader.heartbeat));
    flag("election", duration::text(leader.election));
    if let Some(shards) = leader.shards {
        flag("shards", shards.to_string());
    }
    if let Some(ppm) = leader.lease_drift_ppm {
        flag("lease-drift", ppm.to_string());
    }
    words
}
