//! Builds the command that starts a new member.

use super::args::NewNodeArgs;
use records::values::duration;
use reference::members::NodeView;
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
    // A member with the same peer address is being replaced, and passes its client address on.
    let (replaced, others): (Vec<_>, Vec<_>) =
        others.partition(|member| member.peer == Some(address));
    let client = args.listen_client.or(replaced.iter().find_map(|member| member.client));

    let mut words = ["harness", "node", "--join"].map(str::to_owned).to_vec();
    let mut flag = |name: &str, value: String| words.extend([format!("--{name}"), value]);
    flag("id", id.to_string());
    flag("data", args.data.clone().unwrap_or_else(|| format!("data-{id}")));
    flag("listen-client", client.unwrap_or((address.ip(), 0).into()).to_string());
    flag("listen-peer", address.to_string());

    // Name every peer, because the addresses in the log may be outdated, or missing for a founder that listens on all
    // interfaces.
    for other in others {
        if let Some(peer) = other.peer {
            flag("dial", format!("{}={peer}", other.id));
        }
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
