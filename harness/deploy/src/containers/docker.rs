//! Calls the `docker` program, with a time limit, and reads what it says about containers.

use crate::launcher::ExitStatus;
use serde::Deserialize;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;
use systems::call::{self, CallOutput};

/// The time limit of one call.
const CALL_LIMIT: Duration = Duration::from_secs(30);

/// The `docker` program.
#[derive(Clone, Debug)]
pub struct Docker {
    pub(super) program: PathBuf,
}

impl Default for Docker {
    fn default() -> Self {
        Self { program: "docker".into() }
    }
}

impl Docker {
    /// Runs a command, and returns its standard output. The error is a sentence that quotes the engine.
    pub(super) fn call(&self, args: &[&str]) -> Result<String, String> {
        let (text, error) = self.attempt(args);
        error.map_or(Ok(text), Err)
    }

    /// Like [`call`](Self::call), but returns the output beside the error.
    pub(super) fn attempt(&self, args: &[&str]) -> (String, Option<String>) {
        tracing::debug!(?args, "calling docker");
        self.exchange(args, |command| call::capture(command, CALL_LIMIT))
    }

    /// Like [`call`](Self::call), with an input and further variables. Nothing is logged, because of passwords.
    pub(super) fn feed(
        &self,
        args: &[&str],
        input: Vec<u8>,
        env: &[(String, String)],
    ) -> Result<String, String> {
        let run = |command: &mut Command| call::feed(command.envs(env.to_vec()), input, CALL_LIMIT);
        let (text, error) = self.exchange(args, run);
        error.map_or(Ok(text), Err)
    }

    /// Lets `run` execute a command. Returns its standard output and, if it has failed, a sentence that says why.
    fn exchange(
        &self,
        args: &[&str],
        run: impl FnOnce(&mut Command) -> std::io::Result<CallOutput>,
    ) -> (String, Option<String>) {
        let mut command = Command::new(&self.program);
        // In a process group of its own, the call survives Ctrl-C, after which the run still has to stop its nodes.
        let (text, why) = match run(command.args(args).process_group(0)) {
            Ok(CallOutput { status, stdout, .. }) if status.success() => (stdout, None),
            Ok(CallOutput { status, stdout, stderr }) => {
                let said = stderr.lines().rfind(|line| !line.trim().is_empty());
                (stdout, Some(said.map_or(status.to_string(), str::to_owned)))
            }
            Err(error) => (String::new(), Some(error.to_string())),
        };
        let verb = args.first().copied().unwrap_or_default();
        (text, why.map(|why| format!("`docker {verb}` failed: {why}")))
    }

    /// Returns the state of these containers, in the same order.
    pub(super) fn inspect(&self, ids: &[&str]) -> Result<Vec<Inspected>, String> {
        if ids.is_empty() {
            return Ok(Vec::new());
        }
        let text = self.call(&[&["inspect", "--type=container"], ids].concat())?;
        match serde_json::from_str::<Vec<Inspected>>(&text) {
            Ok(all) if all.len() == ids.len() => Ok(all),
            Ok(all) => {
                Err(format!("`docker inspect` described {} of {} containers", all.len(), ids.len()))
            }
            Err(error) => Err(format!("the output of `docker inspect` cannot be read: {error}")),
        }
    }

    /// Returns the state of one container.
    pub(super) fn state(&self, id: &str) -> Result<ContainerState, String> {
        Ok(self.inspect(&[id])?.swap_remove(0).state)
    }
}

/// The parts of `docker inspect` that the harness reads. Variables and commands are not among them.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Inspected {
    pub(super) id: String,
    /// The ID of the container's image.
    pub(super) image: String,
    pub(super) state: ContainerState,
    pub(super) config: Config,
    pub(super) host_config: HostConfig,
    pub(super) network_settings: NetworkSettings,
    pub(super) mounts: Option<Vec<InspectedMount>>,
}

/// Converts the exit code of a container. The engine reports a signal as 128 plus its number.
pub(super) fn exit_status(code: i32) -> ExitStatus {
    match code - 128 {
        signal @ 1..=31 => ExitStatus::Signal(signal),
        _ => ExitStatus::Code(code),
    }
}

impl Inspected {
    /// Returns the processes that stem from this start of the container, parents first. The process ID may have been
    /// reused, or be one of another machine, so it counts only while its control group names the container.
    pub(super) fn processes(&self) -> Vec<i32> {
        match std::fs::read_to_string(format!("/proc/{}/cgroup", self.state.pid)) {
            Ok(groups) if groups.contains(&self.id) => {
                mechanisms::clock::process_tree(self.state.pid)
            }
            _ => Vec::new(),
        }
    }

    /// Describes an address of the container that is not among the `planned` ones.
    pub(super) fn stray_address(&self, planned: &BTreeMap<String, Ipv4Addr>) -> Option<String> {
        let mut endpoints = self.network_settings.networks.iter().flatten();
        let (network, endpoint) = endpoints.find(|(network, endpoint)| {
            !endpoint.address.is_empty()
                && endpoint.address.parse().ok() != planned.get(*network).copied()
        })?;
        Some(format!("{} in the network `{network}`", endpoint.address))
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct InspectedMount {
    pub(super) destination: PathBuf,
    #[serde(rename = "RW")]
    pub(super) is_writable: bool,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct ContainerState {
    /// Also true while the container is paused.
    pub(super) running: bool,
    pub(super) paused: bool,
    pub(super) pid: i32,
    pub(super) exit_code: i32,
    /// Why the engine could not start the container. Empty if it could.
    pub(super) error: String,
    pub(super) health: Option<Health>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Health {
    /// `starting`, `healthy` or `unhealthy`.
    pub(super) status: String,
    /// The latest checks, newest last.
    pub(super) log: Option<Vec<HealthCheck>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct HealthCheck {
    pub(super) output: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct Config {
    pub(super) labels: BTreeMap<String, String>,
    pub(super) stop_signal: Option<String>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct HostConfig {
    pub(super) restart_policy: RestartPolicy,
    /// The name of the first network, `none`, or `container:ID`.
    pub(super) network_mode: String,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct RestartPolicy {
    pub(super) name: String,
}

impl RestartPolicy {
    /// Returns whether the engine would restart the container after a failure.
    pub(super) fn restarts(&self) -> bool {
        !matches!(self.name.as_str(), "" | "no")
    }

    /// Returns whether the engine would restart the container even after it has succeeded.
    pub(super) fn always_restarts(&self) -> bool {
        self.restarts() && self.name != "on-failure"
    }
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
pub(super) struct NetworkSettings {
    /// By the name of the network.
    pub(super) networks: Option<BTreeMap<String, Endpoint>>,
}

#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Endpoint {
    /// Empty unless the container is running.
    #[serde(rename = "IPAddress")]
    pub(super) address: String,
    /// Each is `CONTAINER:ALIAS`.
    #[serde(rename = "Links")]
    pub(super) links: Option<Vec<String>>,
}
