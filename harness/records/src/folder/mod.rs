//! Creates, finds and fills run folders.
//!
//! `writing` writes whole documents, and `json_lines` the files that grow by lines during a run.
//! `line_file` reads all files of JSON lines, with the bounded `line_reader`.
//! `record` tells an absent file from an unreadable one. `ignoring` keeps the folders out of git.
//!
//! `paths` names every file.

pub(crate) mod ignoring;
pub(crate) mod json_lines;
pub(crate) mod line_file;
pub(crate) mod line_reader;
mod paths;
pub mod record;
pub(crate) mod writing;

use crate::values::exit::Failure;
use crate::values::secrets::Secrets;
use crate::values::seed::Seed;
use faults::disk::Confined;
use history::NodeId;
use ignoring::{IGNORE_FILE, create_ignored, create_results};
pub use paths::{about, node_assertions, node_ring, node_work_folder, shared_folder};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The maximum number of runs with the same workload and seed that can start in the same second.
const SUFFIX_LIMIT: u32 = 1000;

/// An existing run folder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunFolder {
    root: PathBuf,
}

/// A run folder could not be created, found or written.
#[derive(Debug, thiserror::Error)]
pub enum ResultsError {
    /// The operating system returned an error.
    #[error("cannot {action} {}: {source}", path.display())]
    Io {
        /// The operation that failed, such as `create`.
        action: &'static str,
        /// The affected path.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
    /// The path is not a run folder.
    #[error("{} is not a run folder: it has neither plan.json nor history.jsonl", .0.display())]
    NotARun(PathBuf),
    /// A file of the user has a name that the harness needs.
    #[error("{} was not written by the harness, which would replace it", .0.display())]
    Foreign(PathBuf),
}

impl ResultsError {
    pub fn io(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::Io { action, path: path.to_owned(), source }
    }
}

impl From<ResultsError> for Failure {
    fn from(error: ResultsError) -> Self {
        match error {
            ResultsError::Foreign(_) => Self::usage(error.to_string())
                .hint("move it away, or name another folder with `--results DIR`"),
            _ => Self::environment(error.to_string()),
        }
    }
}

impl RunFolder {
    /// Creates a new folder in `results`, which is created if necessary, and points `latest` at it.
    ///
    /// `stamp` is the start time in UTC as `yyyymmdd-hhmmss`.
    ///
    /// # Errors
    /// When the folder cannot be created.
    pub fn create(
        results: &Path,
        stamp: &str,
        workload: &str,
        seed: Seed,
    ) -> Result<Self, ResultsError> {
        check_latest(results)?;
        Secrets::keep_path_readable(results);
        create_results(results).map_err(ResultsError::io("create", results))?;
        let name = format!("{stamp}-{workload}-{seed}");
        let mut attempt = 1;
        let root = loop {
            let suffix = if attempt == 1 { String::new() } else { format!("-{attempt}") };
            let root = results.join(format!("{name}{suffix}"));
            match create_ignored(&root) {
                Ok(()) => break root,
                Err(e) if e.kind() == io::ErrorKind::AlreadyExists && attempt < SUFFIX_LIMIT => {
                    attempt += 1;
                }
                Err(e) => return Err(ResultsError::io("create", &root)(e)),
            }
        };
        let folder = Self { root };
        point_latest(results, &folder.name())?;
        Ok(folder)
    }

    /// Opens the folder of an earlier run. `latest` and other symbolic links are resolved, so the
    /// folder stays the same while newer runs start.
    ///
    /// # Errors
    /// When the folder does not exist or is not a run folder.
    pub fn open(path: &Path) -> Result<Self, ResultsError> {
        let root = fs::canonicalize(path).map_err(ResultsError::io("open", path))?;
        if !Self::is_run(&root) {
            return Err(ResultsError::NotARun(path.to_owned()));
        }
        Ok(Self { root })
    }

    /// Returns the folder that keeps the earlier attempts, for which the system was too slow.
    pub fn attempts(&self) -> PathBuf {
        self.root.join("attempts")
    }

    /// Returns the folder at `root`, in which a host keeps its part of a run.
    pub fn at(root: &Path) -> Self {
        Self { root: root.to_owned() }
    }

    /// Returns the path of the file that collects an archive from a host. It has this name only for a moment.
    pub fn transfer(&self) -> PathBuf {
        self.root.join("transfer")
    }

    /// Returns whether `path` is a run folder. The folder of a run that has just begun counts too.
    #[must_use]
    pub fn is_run(path: &Path) -> bool {
        let folder = Self { root: path.to_owned() };
        folder.plan_json().is_file() || folder.history().is_file()
    }

    /// Returns the name of the folder, such as `20261120-152419-kv-7`.
    #[must_use]
    pub fn name(&self) -> String {
        self.root.file_name().map_or_else(String::new, |name| name.to_string_lossy().into_owned())
    }

    /// Returns the path of the folder.
    #[must_use]
    pub fn root(&self) -> &Path {
        &self.root
    }

    /// Creates the folders of one node.
    ///
    /// # Errors
    /// When the folders cannot be created.
    pub fn create_node(&self, node: NodeId) -> Result<(), ResultsError> {
        let data = self.node_data(node);
        fs::create_dir_all(&data).map_err(ResultsError::io("create", &data))?;
        confine(&data).close_to_others();
        Ok(())
    }

    /// Closes everything of the nodes to other users, except the logs, which are masked, and the counters of seeded bugs.
    ///
    /// The folders are created that way, but a node may have opened them, or put files beside them.
    pub fn close_nodes(&self) {
        let entries = |folder: &Path| {
            fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path())
        };
        let shared = shared_folder(&self.node_data(NodeId(1)));
        confine(&shared).close_to_others();
        for node in entries(&self.root.join("nodes")).filter(|node| *node != shared) {
            let public = ["log", "log.times", "marks"].map(|name| node.join(name));
            for path in entries(&node).filter(|path| !public.contains(path)) {
                confine(&path).close_to_others();
            }
        }
    }

    /// Removes the data directories of `nodes` nodes. They are only useful if a run is not valid.
    ///
    /// # Errors
    /// When a directory cannot be removed.
    pub fn remove_data(&self, nodes: u16) -> Result<(), ResultsError> {
        remove_folder(&shared_folder(&self.node_data(NodeId(1))))?;
        (1..=nodes).try_for_each(|number| remove_folder(&self.node_data(NodeId(number))))
    }

    /// Removes the folders in which `nodes` nodes have recorded their messages.
    pub fn remove_rings(&self, nodes: u16) -> Result<(), ResultsError> {
        (1..=nodes).try_for_each(|number| remove_folder(&self.node_ring(NodeId(number))))
    }
}

fn remove_folder(path: &Path) -> Result<(), ResultsError> {
    confine(path).remove().map_err(ResultsError::io("remove", path))
}

/// Confines a folder of the nodes, such as `RUN/nodes/n1/data`, from `RUN` on. Of a path that a caller of the library has
/// laid out differently, only the last name is confined.
pub fn confine(path: &Path) -> Confined {
    let names_below_nodes = path.iter().rev().take(3).position(|name| name == "nodes");
    // The two further names are `nodes` and `RUN`.
    Confined::new(path, names_below_nodes.map_or(1, |below| below + 2))
}

/// Fails unless `latest` is absent, or a link to a run or a night beside it. That folder may be gone, or still empty.
pub fn check_latest(results: &Path) -> Result<(), ResultsError> {
    // The first file of a folder may still have the ending `.partial`.
    const RECORDS: [&str; 4] = ["plan.json", "verdict.json", "history.jsonl", "journal.jsonl"];
    let latest = results.join("latest");
    let is_record = |entry: &fs::DirEntry| {
        RECORDS.iter().any(|name| entry.file_name().to_string_lossy().starts_with(name))
    };
    let is_own = match fs::read_link(&latest) {
        Ok(target) if target.components().count() > 1 => false,
        Ok(target) => match fs::read_dir(results.join(target)) {
            Ok(entries) => {
                let mut entries = Vec::from_iter(entries.flatten());
                entries.retain(|entry| entry.file_name() != IGNORE_FILE);
                entries.is_empty() || entries.iter().any(is_record)
            }
            Err(error) => error.kind() != io::ErrorKind::NotADirectory,
        },
        // This error means that the entry is no link.
        Err(error) => error.kind() != io::ErrorKind::InvalidInput,
    };
    if is_own { Ok(()) } else { Err(ResultsError::Foreign(latest)) }
}

/// Replaces the link `latest` atomically, so that a reader always finds it.
pub fn point_latest(results: &Path, name: &str) -> Result<(), ResultsError> {
    check_latest(results)?;
    let latest = results.join("latest");
    let fresh = Confined::entry(&results.join(format!(".latest-{name}")));
    let linked = std::os::unix::fs::symlink(name, fresh.path());
    linked.and_then(|()| fresh.rename(&Confined::entry(&latest))).map_err(|e| {
        let _ = fresh.remove();
        ResultsError::io("link", &latest)(e)
    })
}

/// Returns the run folders in `results`, oldest first. The list is empty if the directory does not
/// exist.
///
/// # Errors
/// When the directory cannot be read.
pub fn list_runs(results: &Path) -> Result<Vec<RunFolder>, ResultsError> {
    let entries = match fs::read_dir(results) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        other => other.map_err(ResultsError::io("read", results))?,
    };
    let mut runs = Vec::new();
    for entry in entries {
        let entry = entry.map_err(ResultsError::io("read", results))?;
        let is_folder = entry.file_type().is_ok_and(|kind| kind.is_dir());
        if is_folder && let Ok(folder) = RunFolder::open(&entry.path()) {
            runs.push(folder);
        }
    }
    runs.sort_by_key(RunFolder::name);
    Ok(runs)
}

/// The name of the file in [`node_assertions`].
pub const NODE_ASSERTIONS: &str = "assertions.jsonl";

#[cfg(test)]
mod tests;
