//! Starts the containers in the order of `depends_on`, and waits until the project is up.
//!
//! A container starts as soon as its dependencies allow it, beside all others that can. The project is up when every
//! health check has passed and every one-shot container has completed. A container that is no node and exits with 0
//! has completed. One that fails is started again if the file gives it a restart policy, because many set-up scripts
//! rely on that to wait for the servers.
//!
//! Two waits are weaker. A service that only looks like a set-up job is awaited for a short time. And if a `setup`
//! command follows, only the health checks that other services depend on are awaited.

use super::container::Container;
use super::docker::{ContainerState, RestartPolicy};
use super::launcher::{ContainerLauncher, exit_status};
use crate::deployment::launcher::OnWait;
use crate::deployment::logs::last_lines;
use crate::deployment::{DeployError, NodeProcess};
use crate::systems::compose::{Condition, Project};
use crate::values::exit::Failure;
use history::NodeId;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::time::{Duration, Instant};

/// How often to ask the engine for the state of the containers.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often a container with a restart policy is started again, and the pause before that.
const RETRIES: (u32, Duration) = (30, Duration::from_secs(1));

/// How much of the beginning of a log an error may quote, in bytes.
const HEAD_BYTES: u64 = 400;
/// How long to wait for a service that looks like a set-up job. It may be a server after all.
const JOB_PATIENCE: Duration = Duration::from_secs(20);

/// How far a container has come.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    Created,
    /// It runs, and its health check has not passed yet.
    Checking,
    /// It runs, and is healthy or has no health check.
    Running,
    Completed,
    /// It has failed, and will be started again at this time.
    Retrying(Instant),
}

/// The progress of the start.
pub(super) struct Startup<'a> {
    project: &'a Project,
    containers: &'a [Container],
    /// The stage of each container.
    stages: Vec<Stage>,
    /// How many more times each container may be started again.
    retries: Vec<u32>,
    /// When each container was first seen after its start.
    started: Vec<Option<Instant>>,
    /// The end of a sentence about each container's last health check.
    checks: Vec<String>,
}

impl<'a> Startup<'a> {
    /// `policies` has the restart policy that the file gives each container.
    pub(super) fn new(
        project: &'a Project,
        containers: &'a [Container],
        policies: &[RestartPolicy],
    ) -> Self {
        let retries = containers.iter().zip(policies);
        let retries =
            retries.map(
                |(one, policy)| if policy.restarts() && one.node.is_none() { RETRIES.0 } else { 0 },
            );
        Self {
            project,
            containers,
            stages: vec![Stage::Created; containers.len()],
            retries: retries.collect(),
            started: vec![None; containers.len()],
            checks: vec![String::new(); containers.len()],
        }
    }

    /// Returns the containers that can be started now.
    pub(super) fn due(&self, now: Instant) -> Vec<usize> {
        let is_due = |index: &usize| match self.stages[*index] {
            Stage::Created => {
                let service = &self.project.services[&self.containers[*index].service];
                let network =
                    service.shares_network_of.iter().map(|name| (name, &Condition::Started));
                service
                    .depends_on
                    .iter()
                    .chain(network)
                    .all(|(name, condition)| self.is_met(name, *condition))
            }
            Stage::Retrying(at) => at <= now,
            _ => false,
        };
        (0..self.stages.len()).filter(is_due).collect()
    }

    /// Returns whether all replicas of a service meet a condition.
    fn is_met(&self, service: &str, condition: Condition) -> bool {
        let mut replicas =
            self.containers.iter().zip(&self.stages).filter(|(one, _)| one.service == service);
        replicas.all(|(_, stage)| match condition {
            Condition::Started => *stage != Stage::Created,
            Condition::Healthy => matches!(stage, Stage::Running | Stage::Completed),
            Condition::Completed => *stage == Stage::Completed,
        })
    }

    /// Returns whether a container that has not started yet depends on the health of this service.
    fn is_health_needed(&self, service: &str) -> bool {
        let mut waiting =
            self.containers.iter().zip(&self.stages).filter(|(_, stage)| **stage == Stage::Created);
        waiting.any(|(one, _)| {
            self.project.services[&one.service].depends_on.get(service) == Some(&Condition::Healthy)
        })
    }

    /// Records the state of a started container.
    pub(super) fn observe(&mut self, index: usize, state: &ContainerState) -> Result<(), Failure> {
        let container = &self.containers[index];
        let health = state.health.as_ref().map(|health| health.status.as_str());
        self.started[index].get_or_insert_with(Instant::now);
        let checks = state.health.iter().flat_map(|health| health.log.iter().flatten());
        let said = checks.last().and_then(|check| check.output.trim().lines().last());
        self.checks[index] =
            said.map(|line| format!("; its health check said: {line}")).unwrap_or_default();
        self.stages[index] = match (state.running, health) {
            (true, Some("unhealthy")) if self.is_health_needed(&container.service) => {
                return Err(failure(container, &format!("is unhealthy{}", self.checks[index])));
            }
            (true, Some("starting" | "unhealthy")) => Stage::Checking,
            (true, _) => Stage::Running,
            (false, _) if state.exit_code == 0 && container.node.is_none() => Stage::Completed,
            (false, _) if self.retries[index] > 0 => {
                self.retries[index] -= 1;
                Stage::Retrying(Instant::now() + RETRIES.1)
            }
            (false, _) => {
                let status = exit_status(state.exit_code);
                return Err(failure(
                    container,
                    &format!("ended while the project was starting ({status})"),
                ));
            }
        };
        Ok(())
    }

    /// Returns the containers that the start is waiting for, each with what it has yet to do. Containers that only wait
    /// for others come last.
    pub(super) fn awaited(&self, now: Instant) -> Vec<(usize, &'static str)> {
        let task = |index: usize| {
            let service = &self.containers[index].service;
            let is_recent = self.started[index].is_none_or(|at| now < at + JOB_PATIENCE);
            let is_job = is_recent && self.project.jobs.contains(service);
            let task = match self.stages[index] {
                Stage::Completed => return None,
                Stage::Created => "start",
                Stage::Retrying(_) => "succeed",
                _ if is_job || self.project.services[service].is_one_shot => "complete",
                Stage::Checking if !self.project.has_setup || self.is_health_needed(service) => {
                    "become healthy"
                }
                Stage::Checking | Stage::Running => return None,
            };
            Some((index, task))
        };
        let mut awaited: Vec<_> = (0..self.stages.len()).filter_map(task).collect();
        awaited.sort_by_key(|(_, task)| *task == "start");
        awaited
    }

    /// Starts everything, and returns the processes of the nodes. Fails if no container makes progress for `limit`.
    pub(super) fn run(
        mut self,
        launcher: &ContainerLauncher,
        start_node: &(dyn Fn(NodeId) -> Result<NodeProcess, DeployError> + Sync),
        limit: Duration,
        on_wait: OnWait<'_>,
    ) -> Result<Vec<NodeProcess>, Failure> {
        let (mut processes, mut deadline) = (Vec::new(), Instant::now() + limit);
        let start = |index: usize| {
            let container = &self.containers[index];
            let started = match container.node {
                Some(node) => start_node(node).map(Some).map_err(|error| error.to_string()),
                None => {
                    launcher.start_container(index).map(|_| None).map_err(|error| error.to_string())
                }
            };
            started.map_err(|why| failure(container, &format!("cannot start: {why}")))
        };
        loop {
            let awaited = self.awaited(Instant::now());
            let Some(&(first, task)) = awaited.first() else { return Ok(processes) };
            let alike = awaited.iter().filter(|(_, other)| *other == task);
            let names: Vec<&str> =
                alike.map(|(index, _)| self.containers[*index].name.as_str()).collect();
            on_wait(format!("for {} to {task}", names.join(" ")));
            if Instant::now() >= deadline {
                let what = format!("did not {task} in {} s{}", limit.as_secs(), self.checks[first]);
                let late = failure(&self.containers[first], &what);
                return Err(late.hint("`start_limit` says how long that may take"));
            }
            let due = self.due(Instant::now());
            if due.is_empty() {
                std::thread::sleep(POLL_INTERVAL);
            }
            for started in super::side_by_side(due.iter().copied(), start) {
                processes.extend(started?);
            }
            for index in due {
                if std::mem::replace(&mut self.stages[index], Stage::Checking) == Stage::Created {
                    deadline = Instant::now() + limit;
                }
            }
            self.look(launcher)?;
        }
    }

    /// Asks the engine about all containers that were last seen running.
    fn look(&mut self, launcher: &ContainerLauncher) -> Result<(), Failure> {
        let is_running =
            |index: &usize| matches!(self.stages[*index], Stage::Checking | Stage::Running);
        let running: Vec<usize> = (0..self.stages.len()).filter(is_running).collect();
        let ids: Vec<&str> =
            running.iter().map(|index| self.containers[*index].id.as_str()).collect();
        let inspected = launcher.docker().inspect(&ids).map_err(Failure::environment)?;
        for (index, one) in running.into_iter().zip(inspected) {
            if !one.state.running {
                launcher.await_output(index);
            }
            self.observe(index, &one.state)?;
        }
        Ok(())
    }
}

/// Returns the first lines of a log, and those that best explain its end. A program that refuses its arguments often
/// says why first, and then prints its help.
fn excerpt(log: &Path) -> Vec<String> {
    let (last, mut head) = (last_lines(log), Vec::new());
    let _ = File::open(log).and_then(|file| file.take(HEAD_BYTES).read_to_end(&mut head));
    let head = String::from_utf8_lossy(&head);
    let first = head.lines().filter(|line| !line.trim().is_empty()).take(2);
    let mut lines: Vec<String> = first
        .take_while(|line| !last.iter().any(|one| one.starts_with(line)))
        .map(str::to_owned)
        .collect();
    lines.extend((!lines.is_empty()).then(|| "…".to_owned()));
    [lines, last].concat()
}

/// Creates an error that names a container and quotes its log.
fn failure(container: &Container, what: &str) -> Failure {
    let node = container.node.map(|node| format!(" ({node})")).unwrap_or_default();
    Failure::environment(format!("the container {}{node} {what}", container.name))
        .details(excerpt(&container.log))
        .hint(format!("its whole log is {}", container.log.display()))
}
