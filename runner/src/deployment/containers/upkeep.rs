//! Looks after the containers that are no nodes, once the project is up.
//!
//! The engine's restart policies are off, because the output of a container that the engine restarts would not reach its
//! log. A thread applies them instead. It also restarts a sidecar after the container whose network it uses, because
//! that container gets a new network namespace with each start.

use super::docker::RestartPolicy;
use super::launcher::{ContainerLauncher, Phase};
use crate::deployment::launcher::{ExitStatus, Launcher};
use crate::systems::compose::Project;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How often to look at the containers. This asks nothing of the engine.
const INTERVAL: Duration = Duration::from_millis(50);
/// The pause before a restart that a policy asks for.
const RESTART_PAUSE: Duration = Duration::from_secs(1);

/// A container that is no node.
#[derive(Debug, Default)]
struct Kept {
    index: usize,
    policy: RestartPolicy,
    /// The container whose network a running sidecar uses, and the start of it that the sidecar has joined.
    host: Option<(usize, Phase)>,
    /// When the container was first seen to have ended.
    ended_at: Option<Instant>,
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
        if let Some((host, joined)) = &mut self.host {
            let current @ Phase::Up(_) = phase(*host) else { return None };
            let has_host_restarted = std::mem::replace(joined, current) != current;
            if has_host_restarted {
                self.ended_at = None;
                return Some(Action::Restart);
            }
        }
        let Phase::Ended(status) = phase(self.index) else { return None };
        let has_failed = !status.is_some_and(ExitStatus::is_success);
        if self.policy.always_restarts() || (has_failed && self.policy.restarts()) {
            self.ended_at.get_or_insert(now);
            self.ended_at.take_if(|at| now >= *at + RESTART_PAUSE).map(|_| Action::Restart)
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
    let containers = launcher.containers();
    let initial_state = |(index, policy): (usize, RestartPolicy)| {
        // The host of a running sidecar is the container whose network it uses.
        let shared = project.services[&containers[index].service].shares_network_of.as_ref();
        let host = containers.iter().position(|container| Some(&container.service) == shared);
        let host = match host {
            Some(host) if matches!(launcher.phase(index), Phase::Up(_)) => {
                Some((host, launcher.phase(host)))
            }
            _ => None,
        };
        Kept { index, policy, host, ended_at: None }
    };
    let non_nodes =
        policies.into_iter().enumerate().filter(|(index, _)| containers[*index].node.is_none());
    let mut tended: Vec<Kept> = non_nodes.map(initial_state).collect();
    let launcher = Arc::downgrade(launcher);
    let watch = move || {
        while let Some(launcher) = launcher.upgrade() {
            if launcher.owner_pid().is_none() || tended.is_empty() {
                break;
            }
            for kept in &mut tended {
                attend(&launcher, kept);
            }
            drop(launcher);
            std::thread::sleep(INTERVAL);
        }
    };
    std::thread::Builder::new().name("upkeep".to_owned()).spawn(watch).map(drop)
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
            assert_ne!(kept.next(phase, now), Some(Action::Restart));
            assert_eq!(kept.next(phase, now + RESTART_PAUSE), wanted, "{name} {code}");
        }
    }

    #[test]
    fn a_sidecar_is_restarted_once_after_its_host_is_up_again() {
        let mut kept = Kept { host: Some((1, Phase::Up(7))), ..Kept::default() };
        let hosts = [Phase::Up(7), Phase::Ended(None), Phase::Starting, Phase::Up(8), Phase::Up(8)];
        let actions =
            hosts.map(|host| kept.next(|index| [Phase::Up(5), host][index], Instant::now()));
        assert_eq!(actions, [None, None, None, Some(Action::Restart), None]);
    }
}
