//! The name of each file in a run folder, and what it holds.

use super::{NODE_ASSERTIONS, RunFolder};
use crate::logs::LogFile;
use history::NodeId;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

impl RunFolder {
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

/// Returns the path to which the node with this data folder writes its assertions. It is removed after the run. A node
/// with a working directory may be another user, who can write only there.
pub fn node_assertions(data: &Path, has_work_folder: bool) -> PathBuf {
    let name = NODE_ASSERTIONS;
    if has_work_folder { node_work_folder(data).join(name) } else { data.with_file_name(name) }
}
