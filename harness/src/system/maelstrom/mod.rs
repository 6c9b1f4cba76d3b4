//! Unmodified Maelstrom nodes, as real processes under real faults.
//!
//! Each node is a [`bridge`] process (`harness maelstrom`) that runs the node's program as its
//! child. The harness is the network between the nodes. Clients support those Maelstrom workloads
//! that the harness can check, and Maelstrom's services are available to all nodes.
//!
//! Most Maelstrom nodes keep their whole state in memory, so a kill loses acknowledged data without
//! any bug in the node. Kills must therefore be selected by name.
//!
//! | module | contents |
//! |---|---|
//! | [`answer`] | the table that classifies every answer and every error as definite or indefinite |
//! | [`client`] | one request for each operation |
//! | `requests` | the requests of each workload, and their answers |
//! | [`probe`] | whether a node answers |
//! | [`bridge`] | the process that connects a node to the network |
//! | [`lost_output`] | output of a node that was lost |
//! | `service` | `lin-kv`, `seq-kv`, `lww-kv`, `lin-tso` |

pub mod answer;
pub mod bridge;
pub mod client;
mod connection;
mod line;
pub mod lost_output;
pub mod probe;
mod requests;
mod service;

use super::{
    ClientFactory, ClientObservers, ClientSettings, Companion, FaultTolerance, NodeAddresses,
    NodeCommand, NodeProgram, NodeSettings, NodeSpec, Probe, ProtocolMarks, Selection, System,
};
use crate::exit::Failure;
use crate::guardian::READY_FD;
use faults::{Budget, Power};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use workloads::KvClient;

/// The system's name on the command line.
pub const NAME: &str = "maelstrom";
/// The bridge runs the harness binary, with a different subcommand.
const OWN_PROGRAM: &str = "/proc/self/exe";
/// How long after the last fault every node must serve requests again. Maelstrom itself waits only
/// ten seconds before its final reads. Here, request rates are far higher, and a slow node must
/// first work through its queue.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);

/// The system `maelstrom`, whose nodes all run the same program.
#[derive(Clone, Debug)]
pub struct Maelstrom {
    program: Option<PathBuf>,
    arguments: Vec<String>,
}

/// A placeholder with no program selected. It appears in lists of systems and cannot be run.
pub(super) static UNSELECTED: Maelstrom = Maelstrom { program: None, arguments: Vec::new() };

/// Returns the system for a selection. Equal selections return the same value.
pub fn select(selection: &Selection) -> &'static dyn System {
    static KNOWN: Mutex<BTreeMap<Selection, &'static Maelstrom>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    // One value is leaked per selection, because a system lives as long as this process. A process
    // uses only one or two selections.
    let make = || {
        let (program, arguments) = (selection.program.clone(), selection.arguments.clone());
        &*Box::leak(Box::new(Maelstrom { program, arguments }))
    };
    *known.entry(selection.clone()).or_insert_with(make)
}

impl System for Maelstrom {
    fn name(&self) -> &'static str {
        NAME
    }

    fn about(&self) -> &'static str {
        "an unmodified Maelstrom node (`--bin PATH`, its arguments after `--`); killed nodes lose their state, so `kill` runs only if named"
    }

    fn version(&self) -> String {
        "not reported by its nodes".to_owned()
    }

    fn has_own_version(&self) -> bool {
        false
    }

    fn machine(&self) -> Result<(), Failure> {
        let Some(program) = &self.program else {
            return Err(Failure::usage(format!("system `{NAME}` needs the program of its nodes"))
                .hint("name it with `--bin PATH`, and its arguments after `--`"));
        };
        let name = program.display();
        let refuse = |why: &str| Failure::usage(format!("`--bin {name}`: {why}"));
        let found = std::fs::metadata(program).map_err(|error| refuse(&error.to_string()))?;
        if !found.is_file() {
            return Err(refuse("it is not a file"));
        }
        if found.permissions().mode() & 0o111 == 0 {
            let word = crate::terminal::summary::shell_path(&name.to_string());
            return Err(refuse("it is not executable").hint(format!("try `chmod +x {word}`")));
        }
        Ok(())
    }

    fn companion(&self, seed: u64) -> std::io::Result<Option<Companion>> {
        service::host::start(seed).map(Some)
    }
}

impl NodeProgram for Maelstrom {
    fn has_leaders(&self) -> bool {
        false
    }

    /// Maelstrom numbers its nodes from 0, and some programs rely on that. The bridge translates.
    fn node_names(&self) -> Option<&'static str> {
        Some("n1 is n0 in the program's messages, n2 is n1, and so on")
    }

    fn takes_settings(&self) -> bool {
        false
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        let mut args = vec!["maelstrom".to_owned()];
        let mut flag = |name: &str, value: String| args.push(format!("--{name}={value}"));
        flag("id", spec.node.to_string());
        flag("nodes", (spec.peers.len() + 1).to_string());
        for (peer, address) in &spec.peers {
            flag("peer", format!("{peer}={address}"));
        }
        if let Some(address) = spec.settings.companion {
            flag("services", address.to_string());
        }
        flag("token", spec.settings.token.clone());
        flag("data", spec.data.display().to_string());
        flag("ready-fd", READY_FD.to_string());
        // The default is never used, because [`System::machine`] refuses a system without a
        // program.
        let program = self.program.as_deref().map(absolute).unwrap_or_default();
        flag("bin", program.display().to_string());
        args.push("--".to_owned());
        args.extend(self.arguments.iter().cloned());
        NodeCommand { program: PathBuf::from(OWN_PROGRAM), args, env: Vec::new() }
    }

    fn ready(&self, line: &str) -> Result<NodeAddresses, String> {
        serde_json::from_str(line).map_err(|error| format!("unexpected ready line: {error}"))
    }

    fn probe(&self, _: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(probe::MaelstromProbe::new(address))
    }

    fn protocol_marks(&self, settings: &NodeSettings) -> Option<ProtocolMarks> {
        Some(bridge::marks(&settings.token))
    }
}

impl ClientFactory for Maelstrom {
    fn workloads(&self) -> &[&str] {
        requests::WORKLOADS
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(client::MaelstromClient::new(settings))
    }
}

impl FaultTolerance for Maelstrom {
    fn powers(&self) -> &'static [Power] {
        &[Power::Cut, Power::Pause, Power::Kill]
    }

    fn only_by_name(&self, power: Power) -> Option<&'static str> {
        let why =
            "most Maelstrom nodes keep their state in memory and do not claim to survive a kill";
        (power == Power::Kill).then_some(why)
    }

    /// A majority of the nodes must stay up. Maelstrom's protocol promises nothing about files and
    /// clocks.
    fn fault_budget(&self, nodes: u16) -> Budget {
        let down = Budget::majority(usize::from(nodes)).down;
        Budget { down, ..Budget::default() }
    }

    fn loses_messages(&self) -> bool {
        true
    }

    fn recovery_limit(&self, _election: Duration) -> Duration {
        RECOVERY_LIMIT
    }

    /// Returns `false`: Maelstrom's protocol sets no recovery limit, and a node needs time to work
    /// through its queue after a partition heals.
    fn claims_recovery(&self) -> bool {
        false
    }
}

/// Makes the program's path absolute, because the program runs in a directory of its own. If the
/// working directory is unknown, the path stays as it is, and the program is not found.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests;
