//! Gives each node its own clocks, using a preloaded library and a per-node page of settings.
//!
//! The library and the pages are files in the run folder that exist only during the run. The
//! supervisor is told about them before they are created, and removes them after the last process has
//! ended, even if the harness was killed. The plan refuses programs that would not load the
//! library. Each page shows whether its node has really loaded the library.
//!
//! The files are created only if the plan has clock faults. Otherwise the nodes start without the
//! library.

use crate::deployment::error::DeployError;
use crate::deployment::settings::NodePaths;
use crate::deployment::supervisor::Supervisor;
use faults::clock::{ClockPage, ClockReading, PAGE_VARIABLE, SHIM, Skew};
use faults::{Clocks, EnvironmentError};
use history::NodeId;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

/// The variable that tells the dynamic linker which library to load first.
const PRELOAD_VARIABLE: &str = "LD_PRELOAD";

/// The clock library, and the settings page of each node.
pub(super) struct NodeClocks {
    shim: String,
    pages: BTreeMap<NodeId, Page>,
}

struct Page {
    path: String,
    page: ClockPage,
}

impl NodeClocks {
    /// Writes the clock library to `shim`, and creates a settings page for each node.
    pub(super) fn create(
        shim: &Path,
        nodes: &BTreeMap<NodeId, NodePaths>,
        supervisor: &Supervisor,
    ) -> Result<Self, DeployError> {
        let name = preload_path(shim).map_err(DeployError::Clocks)?;
        let files = nodes.values().map(|paths| paths.clock.clone()).chain([shim.to_owned()]);
        supervisor.remove_at_end(files.collect())?;
        let refused = |path: &Path| {
            let path = path.display().to_string();
            move |error: io::Error| DeployError::Clocks(format!("cannot write {path}: {error}"))
        };
        std::fs::write(shim, SHIM).map_err(refused(shim))?;
        let mut pages = BTreeMap::new();
        for (node, NodePaths { clock, .. }) in nodes {
            let page = ClockPage::create(clock).map_err(refused(clock))?;
            pages.insert(*node, Page { path: clock.display().to_string(), page });
        }
        Ok(Self { shim: name, pages })
    }

    /// Returns the additional environment variables of a node.
    pub(super) fn variables(&self, node: NodeId) -> Vec<(String, String)> {
        let Some(page) = self.pages.get(&node) else { return Vec::new() };
        let before = std::env::var(PRELOAD_VARIABLE).unwrap_or_default();
        let preload = format!("{} {before}", self.shim);
        vec![
            (PRELOAD_VARIABLE.to_owned(), preload.trim_end().to_owned()),
            (PAGE_VARIABLE.to_owned(), page.path.clone()),
        ]
    }

    /// Checks that a ready node has loaded the clock library. The error is a sentence fragment.
    pub(super) fn check_loaded(&self, node: NodeId, pid: i32) -> Result<(), String> {
        let reading = self.reading(node).map_err(|error| error.to_string())?;
        if reading.pid == u64::from(pid.unsigned_abs()) {
            return Ok(());
        }
        Err(format!(
            "did not take the clocks it was given: {} was not loaded before libc",
            self.shim
        ))
    }

    fn page(&self, node: NodeId) -> Result<&ClockPage, EnvironmentError> {
        let missing = || EnvironmentError(format!("there is no {node}"));
        self.pages.get(&node).map(|page| &page.page).ok_or_else(missing)
    }
}

impl Clocks for NodeClocks {
    fn set(&self, node: NodeId, skew: Skew) -> Result<(), EnvironmentError> {
        let refused = |error| EnvironmentError(format!("the clock page of {node}: {error}"));
        self.page(node)?.set(skew).map_err(refused)
    }

    fn reading(&self, node: NodeId) -> Result<ClockReading, EnvironmentError> {
        let refused = |error| EnvironmentError(format!("the clock page of {node}: {error}"));
        self.page(node)?.reading().map_err(refused)
    }
}

/// Returns the path for `LD_PRELOAD`. A path with spaces or colons is an error, because these
/// characters separate the paths in that variable.
fn preload_path(shim: &Path) -> Result<String, String> {
    let name = PathBuf::from(shim).into_os_string().into_string();
    match name {
        Ok(name) if !name.contains([' ', ':']) => Ok(name),
        _ => Err(format!(
            "the path {} has a space or a colon in it, which a library to preload must not have; choose another \
             `--results` folder",
            shim.display()
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::preload_path;
    use std::path::Path;

    #[test]
    fn a_path_that_the_linker_would_cut_is_refused() {
        assert_eq!(preload_path(Path::new("/a/b.so")), Ok("/a/b.so".to_owned()));
        for path in ["/a b/c.so", "/a:b/c.so"] {
            assert!(preload_path(Path::new(path)).unwrap_err().contains("`--results`"), "{path}");
        }
    }
}
