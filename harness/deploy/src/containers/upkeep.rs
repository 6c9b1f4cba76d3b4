//! Looks after the containers that are no nodes, once the project is up.
//!
//! The engine's restart policies are off, because the output of a container that the engine restarts would not reach its
//! log. A thread applies them instead. It also restarts a sidecar after the container whose network it uses, because
//! that container gets a new network namespace with each start.

use super::docker::RestartPolicy;
use super::launcher::{ContainerLauncher, Phase};
use crate::launcher::{ExitStatus, Inspection};
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::compose::Project;

/// How often to look at the containers. This asks nothing of the engine.
const INTERVAL: Duration = Duration::from_millis(50);
/// The pause before a restart that a policy asks for.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// A container that is no node.
#[derive(Debug, Default)]
struct Kept {
    index: usize,
    policy: RestartPolicy,
    /// `None` unless the container is a running sidecar.
    host: Option<SidecarHost>,
    /// When the container was first seen to have ended.
    ended_at: Option<Instant>,
}

/// The container that shares its network with a sidecar.
#[derive(Debug)]
struct SidecarHost {
    index: usize,
    /// The host's phase when the sidecar joined it. `Phase::Up` differs with each start.
    joined_phase: Phase,
}

#[derive(Debug, PartialEq, Eq)]
enum Action {
    Restart,
    /// The container has failed, and stays dead.
    Warn(Option<ExitStatus>),
}

impl Kept {
    /// Decides what to do, given the phase of every container.
    fn next(&mut self, phase: impl Fn(usize) -> Phase, now: Instant) -> Option<Action> {
        // Only a sidecar has a host: the container that lends it its network.
        if let Some(host) = &mut self.host {
            let host_phase = phase(host.index);
            if !matches!(host_phase, Phase::Up(_)) {
                return None;
            }
            let has_host_restarted = host_phase != host.joined_phase;
            if has_host_restarted {
                host.joined_phase = host_phase;
                self.ended_at = None;
                return Some(Action::Restart);
            }
        }

        let Phase::Ended(status) = phase(self.index) else { return None };
        let has_failed = !status.is_some_and(ExitStatus::is_success);
        if self.policy.always_restarts() || (has_failed && self.policy.restarts()) {
            let ended_at = *self.ended_at.get_or_insert(now);
            if now < ended_at + RESTART_PAUSE {
                return None;
            }
            self.ended_at = None;
            Some(Action::Restart)
        } else {
            has_failed.then_some(Action::Warn(status))
        }
    }
}

/// Starts the thread, which ends with the launcher.
pub(super) fn start(
    launcher: &Arc<ContainerLauncher>,
    project: &Project,
    policies: Vec<RestartPolicy>,
) -> std::io::Result<()> {
    let mut tended = Vec::new();
    for (index, policy) in policies.into_iter().enumerate() {
        if launcher.containers()[index].node.is_none() {
            let host = sidecar_host(launcher, project, index);
            tended.push(Kept { index, policy, host, ended_at: None });
        }
    }

    let launcher = Arc::downgrade(launcher);
    let watch = move || {
        while let Some(launcher) = launcher.upgrade() {
            let is_supervisor_gone = launcher.owner_pid().is_none();
            if is_supervisor_gone || tended.is_empty() {
                break;
            }

            for kept in &mut tended {
                attend(&launcher, kept);
            }
            // The thread must not keep the launcher alive while it sleeps.
            drop(launcher);
            std::thread::sleep(INTERVAL);
        }
    };
    std::thread::Builder::new().name("upkeep".to_owned()).spawn(watch).map(drop)
}

/// Returns the host of the container `index`, if that container is a running sidecar.
fn sidecar_host(
    launcher: &ContainerLauncher,
    project: &Project,
    index: usize,
) -> Option<SidecarHost> {
    let containers = launcher.containers();
    let host_service = project.services[&containers[index].service].shares_network_of.as_ref()?;
    let host = containers.iter().position(|container| container.service == *host_service)?;
    let is_running = matches!(launcher.phase(index), Phase::Up(_));
    is_running.then(|| SidecarHost { index: host, joined_phase: launcher.phase(host) })
}

/// Restarts a container if that is due, or warns of its failure.
fn attend(launcher: &Arc<ContainerLauncher>, kept: &mut Kept) {
    let what = match kept.next(|index| launcher.phase(index), Instant::now()) {
        None => return,
        Some(Action::Restart) => match launcher.restart_container(kept.index) {
            Ok(_) => return,
            Err(error) => format!("could not be restarted ({error})"),
        },
        Some(Action::Warn(Some(status))) => format!("has failed ({status})"),
        Some(Action::Warn(None)) => "was lost during the run".to_owned(),
    };
    let container = &launcher.containers()[kept.index];
    let name = &container.name;
    let log = container.log.display();
    launcher
        .warnings
        .lock()
        .insert(format!("the container {name}, which is no node, {what}; its log is {log}"));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_is_restarted_as_its_policy_says_or_else_its_failure_is_told() {
        let warning = Some(Action::Warn(Some(ExitStatus::Code(1))));
        let cases = [
            ("no", 0, None),
            ("no", 1, warning),
            ("on-failure", 0, None),
            ("on-failure", 1, Some(Action::Restart)),
            ("always", 0, Some(Action::Restart)),
        ];
        for (name, code, wanted) in cases {
            let mut kept =
                Kept { policy: RestartPolicy { name: name.to_owned() }, ..Kept::default() };
            let phase = |_| Phase::Ended(Some(ExitStatus::Code(code)));
            let now = Instant::now();
            assert_ne!(
                kept.next(phase, now),
                Some(Action::Restart),
                "a restart comes only after the pause"
            );
            assert_eq!(kept.next(phase, now + RESTART_PAUSE), wanted, "{name} {code}");
        }
    }

    #[test]
    fn a_sidecar_is_restarted_once_after_its_host_is_up_again() {
        let host = SidecarHost { index: 1, joined_phase: Phase::Up(7) };
        let mut kept = Kept { host: Some(host), ..Kept::default() };
        let hosts = [Phase::Up(7), Phase::Ended(None), Phase::Starting, Phase::Up(8), Phase::Up(8)];
        let actions =
            hosts.map(|host| kept.next(|index| [Phase::Up(5), host][index], Instant::now()));
        assert_eq!(actions, [None, None, None, Some(Action::Restart), None]);
    }
}
