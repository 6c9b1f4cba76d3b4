//! Gives the nodes of this machine their own boot ids and folders, and finds the paths that must stay visible to them.

use crate::settings::NodePaths;
use history::NodeId;
use mechanisms::netns::{Namespaces, VOLATILE_FOLDERS};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::{env, fs};
use systems::{Addressing, Lifecycle, System};

/// Creates a machine for each node that has a fixed address. If the kernel does not allow that, the nodes use the real
/// folders, and the receipt of each power loss says so.
pub(crate) fn create_machines(
    namespaces: &Namespaces,
    system: &dyn System,
    nodes: &BTreeMap<NodeId, NodePaths>,
) {
    if system.profile().nodes.addressing == Addressing::Pairs {
        return;
    }
    // Each node has the `own` folders for itself. The `needed` paths stay visible in them.
    let all = || (VOLATILE_FOLDERS.to_vec(), Vec::new());
    let (own, mut needed) = system.lifecycle().map_or_else(all, Lifecycle::own_folders);
    needed.extend(nodes.values().filter_map(|paths| paths.data.parent()).map(PathBuf::from));
    needed.extend([env::current_dir(), env::current_exe()].into_iter().flatten());
    needed.push("/etc/resolv.conf".into());
    for (_, value) in env::vars_os() {
        needed.extend(env::split_paths(&value).filter(|path| path.is_absolute()));
    }
    let resolved: Vec<PathBuf> = needed.iter().flat_map(fs::canonicalize).collect();
    if let Err(error) = namespaces.create_machines(&own, &[needed, resolved].concat()) {
        tracing::debug!(%error, "the nodes get no boot ids and folders of their own");
    }
}
