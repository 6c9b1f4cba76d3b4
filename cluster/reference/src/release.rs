//! The reference cluster as the program of `--bin` runs it: another build or release of the harness.

use super::Reference;
use faults::Budget;
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use systems::{
    ClientObservers, ClientSettings, Installation, NodeCommand, NodeSpec, Probe, Profile, System,
    call,
};
use workloads::KvClient;

/// The timeout of `harness --version`.
const VERSION_LIMIT: Duration = Duration::from_secs(5);

pub(super) struct Release {
    program: PathBuf,
    profile: Profile,
}

impl Release {
    /// The program may be older than backups, shards and relays, and no other host has it.
    pub(super) fn new(program: PathBuf) -> Self {
        let mut profile = super::profile();
        profile.scaling = None;
        profile.faults.capabilities.retain(|capability| *capability != faults::Capability::Backups);
        profile.faults.try_backup = None;
        profile.nodes.program = Some(program.clone());
        profile.nodes.can_run_on_hosts = false;
        Self { program, profile }
    }
}

impl System for Release {
    fn profile(&self) -> &Profile {
        &self.profile
    }

    fn command(&self, spec: &NodeSpec) -> NodeCommand {
        NodeCommand { program: spec.program_or(&self.program), ..Reference.command(spec) }
    }

    fn client(&self, settings: &ClientSettings, observers: &ClientObservers) -> Box<dyn KvClient> {
        Reference.client(settings, observers)
    }

    fn probe(&self, spec: Option<&NodeSpec>, address: SocketAddr) -> Box<dyn Probe> {
        Reference.probe(spec, address)
    }

    fn check_prerequisites(&self) -> Result<Installation, Failure> {
        let refuse = |why: String| {
            Failure::usage(format!("`{}` {why}", self.program.display()))
                .hint("the nodes of system `reference` run a program `harness`, of any release")
        };
        let output = call::capture(Command::new(&self.program).arg("--version"), VERSION_LIMIT)
            .map_err(|error| refuse(format!("cannot be run: {error}")))?;
        let version =
            output.stdout.strip_prefix("harness ").and_then(|rest| rest.split_whitespace().next());
        let version =
            version.ok_or_else(|| refuse("reports no version of the harness".to_owned()))?;
        Ok(Installation::new(Some(version.to_owned()), None))
    }

    fn fault_budget(&self, nodes: u16) -> Budget {
        Reference.fault_budget(nodes)
    }
}
