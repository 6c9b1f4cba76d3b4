//! Creates, finds and fills run folders.
//!
//! `writing` writes whole documents, and `json_lines` the files that grow by lines during a run.
//! `line_file` reads all files of JSON lines, with the bounded `line_reader`.
//! `record` tells an absent file from an unreadable one. `ignoring` keeps the folders out of git.

pub(crate) mod ignoring;
pub(crate) mod json_lines;
pub(crate) mod line_file;
pub(crate) mod line_reader;
pub mod record;
pub(crate) mod writing;

use crate::logs::LogFile;
use crate::values::exit::Failure;
use crate::values::secrets::Secrets;
use crate::values::seed::Seed;
use faults::disk::Confined;
use history::NodeId;
use ignoring::{IGNORE_FILE, create_ignored, create_results};
use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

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

    /// Returns the path of the resolved plan, which is written before anything starts.
    #[must_use]
    pub fn plan_json(&self) -> PathBuf {
        self.root.join("plan.json")
    }

    /// Returns the path of the deployment record, which holds the machine-specific details that a
    /// plan omits: ports, paths, process IDs, versions and the start time.
    #[must_use]
    pub fn deployment_json(&self) -> PathBuf {
        self.root.join("deployment.json")
    }

    /// Returns the path of the inputs and digests of a run in an emulated machine.
    pub fn exact_json(&self) -> PathBuf {
        self.root.join("exact.json")
    }

    /// Returns the path of the console of an emulated machine.
    pub fn console(&self) -> PathBuf {
        self.root.join("console.log")
    }

    /// Returns the path of the core file of a node's process. The file exists only after `--stop-at`.
    pub fn node_core(&self, node: NodeId, pid: i32) -> PathBuf {
        self.node(node).join(format!("core.{pid}"))
    }

    /// Returns the path of the packet network's counters.
    pub fn network_json(&self) -> PathBuf {
        self.root.join("network.json")
    }

    /// Returns the path of the packets. The file exists only with `--capture`.
    pub fn capture(&self) -> PathBuf {
        self.root.join("capture.pcapng")
    }

    /// Returns the path of the messages around the first failure.
    pub fn messages(&self) -> PathBuf {
        self.root.join("messages.jsonl")
    }

    /// Returns the path of the folder in which a node records its messages. It is removed after the run.
    pub fn node_ring(&self, node: NodeId) -> PathBuf {
        node_ring(&self.node_data(node))
    }

    /// Returns the path of the folder for one backup and its restored cluster. It is removed as soon as that was read.
    pub fn restore(&self, number: u64) -> PathBuf {
        self.root.join(format!("restore-{number}"))
    }

    /// Returns the path of what nodes and the user's programs have stated.
    pub fn assertions(&self) -> PathBuf {
        self.root.join("assertions.jsonl")
    }

    /// Returns the folder to which one execution of a program writes its assertions. It is removed afterwards.
    pub fn program_assertions(&self, execution: u64) -> PathBuf {
        self.root.join(format!("program-{execution}"))
    }

    /// Returns the path of the program that asks for a quiet period. It is removed after the run.
    pub fn stop_faults(&self) -> PathBuf {
        self.root.join("stop-faults")
    }

    /// Returns the path of the history, which holds what the clients saw.
    #[must_use]
    pub fn history(&self) -> PathBuf {
        self.root.join("history.jsonl")
    }

    /// Returns the path of the fault receipts.
    #[must_use]
    pub fn faults(&self) -> PathBuf {
        self.root.join("faults.jsonl")
    }

    /// Returns the path of the observations of the nodes, the phases and the harness.
    #[must_use]
    pub fn cluster(&self) -> PathBuf {
        self.root.join("cluster.jsonl")
    }

    /// Returns the path of the stderr log of external client programs. The file exists only if the
    /// clients wrote something.
    #[must_use]
    pub fn clients_log(&self) -> PathBuf {
        self.root.join("clients.log")
    }

    /// Returns the path of the store revisions that came with answers. The file exists only if the
    /// system has revisions.
    #[must_use]
    pub fn revisions(&self) -> PathBuf {
        self.root.join("revisions.jsonl")
    }

    /// Returns the path of the calls between nodes. The file exists only if the system's file has `grpc_peers`.
    pub fn calls(&self) -> PathBuf {
        self.root.join("calls.jsonl")
    }

    /// Returns the path of the observed maps and replicas. The file exists only in a run with shards.
    pub fn shards(&self) -> PathBuf {
        self.root.join("shards.jsonl")
    }

    /// Returns the path of the measured waits.
    pub fn waits(&self) -> PathBuf {
        self.root.join("waits.jsonl")
    }

    /// Returns the path of the limits of the harness that the run has met.
    pub fn limits(&self) -> PathBuf {
        self.root.join("limits.jsonl")
    }

    /// Returns the path of the limitations of the simulated disks.
    pub fn disks(&self) -> PathBuf {
        self.root.join("disks.json")
    }

    /// Returns the path of the crash states that were tried.
    pub fn states(&self) -> PathBuf {
        self.root.join("states.jsonl")
    }

    /// Returns the path of the lengths that the records had at the verdict.
    pub fn inventory(&self) -> PathBuf {
        self.root.join("inventory.json")
    }

    /// Returns the path of the verdict document.
    #[must_use]
    pub fn verdict(&self) -> PathBuf {
        self.root.join("verdict.json")
    }

    /// Returns the path of the counterexample. The file exists only if the run is invalid.
    #[must_use]
    pub fn counterexample(&self) -> PathBuf {
        self.root.join("counterexample.jsonl")
    }

    /// Returns the path of the HTML report.
    #[must_use]
    pub fn report(&self) -> PathBuf {
        self.root.join("report.html")
    }

    /// Returns the path of the schedule that `harness shrink` has found.
    pub fn shrunk_schedule(&self) -> PathBuf {
        self.root.join("shrunk.toml")
    }

    /// Like [`Self::shrunk_schedule`], for a failure that is not the gravest.
    pub fn shrunk_schedule_of(&self, id: &str) -> PathBuf {
        self.root.join(format!("shrunk-{}.toml", id.replace('/', "-")))
    }

    /// Returns the path of the causes that `harness shrink` has measured.
    pub fn causes(&self) -> PathBuf {
        self.root.join("causes.json")
    }

    /// Returns the path of the prose description of the shrunk schedule.
    pub fn shrunk_steps(&self) -> PathBuf {
        self.shrunk_schedule().with_extension("md")
    }

    /// Returns the path of the folder for the runs of `harness shrink`.
    pub fn shrink_trials(&self) -> PathBuf {
        self.root.join("shrink")
    }

    /// Returns the path of the folder for the runs of `harness retest`.
    pub fn retests(&self) -> PathBuf {
        self.root.join("retest")
    }

    /// Returns the path of the file that says how often the run's failures occur.
    pub fn rate_json(&self) -> PathBuf {
        self.root.join("rate.json")
    }

    /// Returns the path of the folder of one node.
    #[must_use]
    pub fn node(&self, node: NodeId) -> PathBuf {
        self.root.join("nodes").join(node.to_string())
    }

    /// Returns the path of the folder for the files about containers.
    pub fn containers(&self) -> PathBuf {
        self.root.join("containers")
    }

    /// Returns the path of the file that Compose reads after the user's.
    pub fn compose_override(&self) -> PathBuf {
        self.containers().join("override.json")
    }

    /// Returns the path of the output of Compose.
    pub fn compose_log(&self) -> PathBuf {
        self.containers().join("compose.log")
    }

    /// Returns the path of the log of a container that is no node.
    pub fn container_log(&self, container: &str) -> PathBuf {
        self.containers().join(format!("{container}.log"))
    }

    /// Returns the path of the link by which the replicas of a service reach their own folders.
    pub fn replica_link(&self, service: &str) -> PathBuf {
        self.containers().join(format!("{service}.link"))
    }

    /// Returns the path of the library that replaces that of the Antithesis SDKs in containers.
    pub fn sdk_library(&self) -> PathBuf {
        self.containers().join("libvoidstar.so")
    }

    /// Returns the path of the folder that a container sees as `/run/harness`.
    pub fn container_assertions(&self, container: &str) -> PathBuf {
        self.root.join("assertions").join(container)
    }

    /// Returns the path of the output of the set-up command.
    pub fn setup_log(&self) -> PathBuf {
        self.root.join("setup.log")
    }

    /// Returns the path of a node's log, which holds the node's standard error.
    #[must_use]
    pub fn node_log(&self, node: NodeId) -> PathBuf {
        self.node(node).join("log")
    }

    /// Returns the logs of the nodes, the other containers, the set-up command and the clients. Some may be missing.
    pub fn logs(&self) -> Vec<LogFile> {
        let names = |folder: PathBuf| {
            let entries = fs::read_dir(folder).into_iter().flatten().flatten();
            entries.filter_map(|entry| entry.file_name().into_string().ok())
        };
        let nodes: BTreeSet<NodeId> = names(self.root.join("nodes"))
            .filter_map(|name| Some(NodeId(name.strip_prefix('n')?.parse().ok()?)))
            .collect();
        let containers: BTreeSet<String> = names(self.containers())
            .filter_map(|name| Some(name.strip_suffix(".log")?.to_owned()))
            .collect();
        let nodes = nodes.into_iter().map(|node| (self.node_log(node), node.to_string()));
        let containers = containers.into_iter().map(|name| (self.container_log(&name), name));
        let others = [(self.setup_log(), "setup".into()), (self.clients_log(), "clients".into())];
        nodes.chain(containers).chain(others).map(|(path, name)| LogFile { name, path }).collect()
    }

    /// Returns the path of a node's data directory, which is removed after a valid run.
    #[must_use]
    pub fn node_data(&self, node: NodeId) -> PathBuf {
        self.node(node).join("data")
    }

    /// Returns the path of a node's seeded-bug counters.
    #[must_use]
    pub fn node_marks(&self, node: NodeId) -> PathBuf {
        self.node(node).join("marks")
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

/// Returns a short description of a file in a run folder. `path` is relative to the folder.
#[must_use]
pub fn about(path: &str) -> &'static str {
    match path {
        "history.jsonl" => "what every client saw, one event a line",
        "counterexample.jsonl" => {
            "the operations of the proof alone; `harness check` judges it in an instant"
        }
        "verdict.json" => "the verdict document, for scripts",
        "plan.json" => {
            "everything that was decided before the run; `harness run --replay` plays it again"
        }
        "network.json" => "the packets of each link over time, or the number of messages",
        "messages.jsonl" => "the messages between nodes around the first failure",
        "calls.jsonl" => "the calls between nodes that failed, and the messages of Raft",
        "capture.pcapng" => "the packets, for Wireshark",
        "assertions.jsonl" => "what nodes and programs asserted, and how the programs ended",
        "disks.json" => "where the simulated disks differed from real ones",
        "growth.json" => "the nodes whose memory or descriptors only grew",
        "tested.json" => "a hash of the files that the run tested",
        "limits.jsonl" => "the limits of the harness that the run has met",
        "inventory.json" => "how many entries each judged file had at the verdict",
        "deployment.json" => "ports, processes and versions",
        "faults.jsonl" => {
            "each fault: when it was injected and healed, and the evidence of its effect"
        }
        "clients.log" => "what client processes wrote to their standard error, up to a mebibyte",
        "cluster.jsonl" => "what was observed of nodes, phases and the harness itself",
        "shards.jsonl" => "the maps of the shards, and the leaders and digests of their groups",
        "revisions.jsonl" => "the revision of the whole store that came with each answer",
        _ => "what this node wrote to its log",
    }
}

/// Returns the folder in which the node with this data folder records its messages.
pub fn node_ring(data: &Path) -> PathBuf {
    data.with_extension("messages")
}

/// Returns the working directory of the node with this data folder. It also holds the node's configuration files.
pub fn node_work_folder(data: &Path) -> PathBuf {
    data.with_file_name("work")
}

/// Returns the folder that the node with this data folder shares with all other nodes.
pub fn shared_folder(data: &Path) -> PathBuf {
    data.parent().unwrap_or(data).with_file_name("shared")
}

/// The name of the file in [`node_assertions`].
pub const NODE_ASSERTIONS: &str = "assertions.jsonl";

/// Returns the path to which the node with this data folder writes its assertions. It is removed after the run. A node
/// with a working directory may be another user, who can write only there.
pub fn node_assertions(data: &Path, has_work_folder: bool) -> PathBuf {
    let name = NODE_ASSERTIONS;
    if has_work_folder { node_work_folder(data).join(name) } else { data.with_file_name(name) }
}

#[cfg(test)]
mod tests;
