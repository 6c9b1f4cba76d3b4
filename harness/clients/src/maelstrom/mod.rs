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
//! | `messages` | what a message between nodes says, for the report |
//! | [`probe`] | whether a node answers |
//! | [`bridge`] | the process that connects a node to the network |
//! | `service` | `lin-kv`, `seq-kv`, `lww-kv`, `lin-tso` |

pub mod answer;
pub mod bridge;
pub mod client;
mod connection;
mod line;
mod messages;
pub mod probe;
mod requests;
mod service;

use faults::Capability;
use recording::ring;
use records::messages::MessageFormat;
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::time::Duration;
use systems::{
    ClientObservers, ClientProfile, ClientSettings, FaultProfile, Installation, NodeCommand,
    NodeProfile, NodeSpec, OWN_PROGRAM, Probe, Profile, READY_FD, Recovery, Selection, System,
};
use workloads::KvClient;

/// The system's name on the command line.
pub const NAME: &str = "maelstrom";
/// How long after a fault every node must serve requests again. Maelstrom itself waits only
/// ten seconds before its final reads. Here, request rates are far higher, and a slow node must
/// first work through its queue.
const RECOVERY_LIMIT: Duration = Duration::from_secs(60);

/// The system `maelstrom`, whose nodes all run the same program.
#[derive(Clone, Debug)]
pub struct Maelstrom {
    program: Option<PathBuf>,
    arguments: Vec<String>,
}

impl Maelstrom {
    /// Without a program, the system appears in lists and cannot be run.
    pub(super) fn new(selection: &Selection) -> Self {
        Self { program: selection.program.clone(), arguments: selection.arguments.clone() }
    }
}

impl System for Maelstrom {
    fn profile(&self) -> &Profile {
        static PROFILE: LazyLock<Profile> = LazyLock::new(profile);
        &PROFILE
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

        // The default is never used, because `check_prerequisites` refuses a system without a
        // program.
        let program = self.program.as_deref().map(absolute).unwrap_or_default();
        flag("bin", program.display().to_string());
        args.push("--".to_owned());
        args.extend(self.arguments.iter().cloned());

        NodeCommand {
            program: PathBuf::from(OWN_PROGRAM),
            args,
            env: vec![ring::variable(&spec.data)],
        }
    }

    fn client(&self, settings: &ClientSettings, _: &ClientObservers) -> Box<dyn KvClient> {
        Box::new(client::MaelstromClient::new(settings))
    }

    fn probe(&self, _: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Box::new(probe::MaelstromProbe::new(address))
    }

    fn check_prerequisites(&self) -> Result<Installation, Failure> {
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
            let word = records::values::text::shell_path(&name.to_string());
            return Err(refuse("it is not executable").hint(format!("try `chmod +x {word}`")));
        }
        Ok(Installation::default())
    }
}

fn profile() -> Profile {
    let about = "an unmodified Maelstrom node (`--bin PATH`, its arguments after `--`); killed nodes lose their state, so `kill` runs only if named";
    let no_kills =
        "most Maelstrom nodes keep their state in memory and do not claim to survive a kill";

    let mut faults = FaultProfile::default();
    faults.capabilities = vec![Capability::Cut, Capability::Pause, Capability::Kill];
    faults.only_by_name = vec![(Capability::Kill, no_kills)];
    faults.loses_messages = true;
    // Maelstrom's protocol sets no recovery limit.
    faults.recovery = Recovery::unclaimed(RECOVERY_LIMIT);

    Profile {
        version_note: Some("not reported by its nodes"),
        nodes: NodeProfile {
            // Maelstrom numbers its nodes from 0, and some programs rely on that. The bridge translates.
            names: Some(records::plan::built_in::MAELSTROM_NAMES),
            messages: Some(MessageFormat { describe: messages::describe, is_counted: true }),
            protocol_marks: Box::new(|token| Some(bridge::marks(token))),
            ..NodeProfile::default()
        },
        clients: ClientProfile {
            workloads: requests::WORKLOADS.to_vec(),
            ..ClientProfile::default()
        },
        faults,
        companion: Some(service::host::start),
        ..Profile::new(NAME, about)
    }
}

/// Makes the program's path absolute, because the program runs in a directory of its own. If the
/// working directory is unknown, the path stays as it is, and the program is not found.
fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

#[cfg(test)]
mod tests;
