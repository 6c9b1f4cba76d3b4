//! Puts the named volumes of each node into its data folder, one folder for each volume.
//!
//! The data then outlasts a failed run, as that of a local node does, and a simulated disk on the data folder lies under
//! all volumes of the node. The engine still fills a new volume from the image. If it does not see the disk, the
//! volume's folder does not exist for it, so it refuses to create the container.

use super::docker::Docker;
use history::NodeId;
use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::net::UnixStream;
use systems::compose::{MountSource, Project};

/// Returns why the nodes' volumes cannot lie in the run folder, and so not on simulated disks. `None` if they can.
pub fn disk_obstacle() -> Option<String> {
    if !nix::unistd::geteuid().is_root() {
        return Some("only root can reach the files of a volume".to_owned());
    }
    let unseen = "the container engine does not see the mounts of this process; run the harness beside it, not in a container";
    (shares_mounts() != Some(true)).then(|| unseen.to_owned())
}

/// Returns whether the process that listens on the engine's socket is in this process's mount namespace.
fn shares_mounts() -> Option<bool> {
    let host = Docker::default()
        .call(&["context", "inspect", "--format", "{{.Endpoints.docker.Host}}"])
        .ok()?;
    let socket = UnixStream::connect(host.trim().strip_prefix("unix://")?).ok()?;
    let engine = getsockopt(&socket, PeerCredentials).ok()?.pid();
    let namespace = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/mnt")).ok();
    Some(namespace(&engine.to_string())? == namespace("self")?)
}

/// Returns the ordinary named volumes that only one node mounts, each with that node.
pub(super) fn of_nodes(project: &Project) -> BTreeMap<&str, NodeId> {
    let mut nodes_by_volume: BTreeMap<&str, BTreeSet<NodeId>> = BTreeMap::new();
    for (node, container) in &project.nodes {
        let Some(service) = project.services.get(&container.service) else { continue };
        for mount in &service.mounts {
            if let MountSource::Volume(key) = &mount.source {
                nodes_by_volume.entry(key).or_default().insert(*node);
            }
        }
    }
    let is_ordinary = |key: &str| {
        let volume = project.volumes.get(key);
        let can_name_folder = !matches!(key, "." | "..");
        can_name_folder
            && volume.is_some_and(|volume| !volume.is_external && !volume.has_own_driver)
    };
    nodes_by_volume.retain(|key, nodes| is_ordinary(key) && nodes.len() == 1);
    nodes_by_volume.into_iter().filter_map(|(key, nodes)| Some((key, *nodes.first()?))).collect()
}
