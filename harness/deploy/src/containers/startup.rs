//! Starts the containers in the order of `depends_on`, and waits until the project is up.
//!
//! A container starts as soon as its dependencies allow it, beside all others that can. The project is up when every
//! health check has passed and every one-shot container has completed. A container that is no node and exits with 0
//! has completed. One that fails is started again if the file gives it a restart policy, because many set-up scripts
//! rely on that to wait for the servers.
//!
//! A service that all others name with `required: false` may fail or be unhealthy. The hooks of `pre_start` come before
//! a container's start, and it counts as started once those of `post_start` have ended.
//!
//! Two waits are weaker. A service that only looks like a set-up job is awaited for a short time. And if a `setup`
//! command follows, only the health checks that other services depend on are awaited.

use super::container::Container;
use super::docker::{ContainerState, RestartPolicy, exit_status};
use super::hooks::Task;
use super::launcher::ContainerLauncher;
use crate::launcher::OnWait;
use crate::logs::last_lines;
use crate::{DeployError, NodeProcess};
use history::NodeId;
use records::values::exit::Failure;
use std::fs::File;
use std::io::Read;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use systems::compose::{Condition, Project};

/// How often to ask the engine for the state of the containers.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// How often a container with a restart policy is started again.
const RETRIES: u32 = 30;
/// The pause before each of these starts.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// How much of the beginning of a log an error may quote, in bytes.
const HEAD_BYTES: u64 = 400;
/// How much of the beginning of a log is searched for the cause of a failure, in bytes.
const SEARCHED_BYTES: u64 = 1 << 20;
/// What programs print, in lower case, if they cannot reach a host.
const NO_NETWORK: [&str; 11] = [
    "temporary failure in name resolution",
    "temporary failure resolving",
    "temporary error",
    "could not resolve",
    "name or service not known",
    "no such host",
    "dns lookup error",
    "enotfound",
    "bad address",
    "network is unreachable",
    "no route to host",
];
/// How long to wait for a service that looks like a set-up job. It may be a server after all.
const JOB_PATIENCE: Duration = Duration::from_secs(20);

/// How far a container has come.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Stage {
    Created,
    /// The hooks of `pre_start` have begun.
    Prepared,
    /// It runs, and its health check has not passed yet.
    Checking,
    /// It runs, and the engine has given up on its health check for now.
    Unhealthy,
    /// It runs, and is healthy or has no health check.
    Running,
    Completed,
    /// It has failed for good, and no service requires it.
    Failed,
    /// It has failed, and will be started again at this time.
    Retrying(Instant),
}

impl Stage {
    fn has_started(&self) -> bool {
        !matches!(self, Self::Created | Self::Prepared)
    }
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
    /// The hooks that are running for each container.
    tasks: Vec<Option<Task>>,
}

impl<'a> Startup<'a> {
    /// `policies` has the restart policy that the file gives each container.
    pub(super) fn new(
        project: &'a Project,
        containers: &'a [Container],
        policies: &[RestartPolicy],
    ) -> Self {
        let retries = containers.iter().zip(policies).map(|(container, policy)| {
            let may_retry = policy.restarts() && container.node.is_none();
            if may_retry { RETRIES } else { 0 }
        });
        Self {
            project,
            containers,
            stages: vec![Stage::Created; containers.len()],
            retries: retries.collect(),
            started: vec![None; containers.len()],
            checks: vec![String::new(); containers.len()],
            tasks: vec![None; containers.len()],
        }
    }

    /// Returns the containers that can be prepared or started now.
    pub(super) fn due(&self, now: Instant) -> Vec<usize> {
        let is_due = |index: &usize| match self.stages[*index] {
            Stage::Created | Stage::Prepared => self.has_prerequisites(*index),
            Stage::Retrying(at) => at <= now,
            _ => false,
        };
        (0..self.stages.len()).filter(|index| self.tasks[*index].is_none()).filter(is_due).collect()
    }

    /// Returns whether all that a container waits for is ready: its dependencies, the service whose network it
    /// shares, and the `pre_start` hooks of its own service.
    fn has_prerequisites(&self, index: usize) -> bool {
        let name = &self.containers[index].service;
        let service = &self.project.services[name];
        // The first replica runs the hooks that are for the whole service.
        let first = self.replicas(name).next().unwrap_or(index);
        let is_prepared = service.provisions.pre_start.is_empty()
            || first == index
            || self.stages[first].has_started();
        let network = service.shares_network_of.iter().map(|name| (name, &Condition::Started));
        let mut dependencies = service.depends_on.iter().chain(network);
        is_prepared
            && dependencies.all(|(other, condition)| {
                self.is_met(other, *condition, service.optional.contains(other))
            })
    }

    fn replicas(&self, service: &str) -> impl Iterator<Item = usize> {
        (0..self.containers.len()).filter(move |index| self.containers[*index].service == service)
    }

    /// Returns whether all replicas of a service meet a condition. An optional one also counts if it will not be met.
    /// A replica with a task is still running hooks, and meets no condition.
    fn is_met(&self, service: &str, condition: Condition, is_optional: bool) -> bool {
        self.replicas(service).all(|index| {
            self.tasks[index].is_none()
                && match (condition, &self.stages[index]) {
                    (Condition::Started, stage) => stage.has_started(),
                    (_, Stage::Completed) | (Condition::Healthy, Stage::Running) => true,
                    (_, Stage::Failed) | (Condition::Healthy, Stage::Unhealthy) => is_optional,
                    _ => false,
                }
        })
    }

    /// Returns whether a container that has not started yet requires the health of this service.
    fn is_health_needed(&self, service: &str) -> bool {
        let waiting =
            self.containers.iter().zip(&self.stages).filter(|(_, stage)| !stage.has_started());
        waiting.map(|(container, _)| &self.project.services[&container.service]).any(|dependent| {
            dependent.depends_on.get(service) == Some(&Condition::Healthy)
                && !dependent.optional.contains(service)
        })
    }

    /// Returns whether the run can do without a container, because all that depend on it say `required: false`.
    fn is_optional(&self, index: usize) -> bool {
        let Container { service, node, .. } = &self.containers[index];
        let all = self.project.services.values();
        let mut dependents = all.filter(|other| other.depends_on.contains_key(service)).peekable();
        node.is_none()
            && self.project.client_service.as_ref() != Some(service)
            && dependents.peek().is_some()
            && dependents.all(|dependent| dependent.optional.contains(service))
    }

    /// Records the state of a started container.
    pub(super) fn observe(&mut self, index: usize, state: &ContainerState) -> Result<(), Failure> {
        let container = &self.containers[index];
        let health = state.health.as_ref().map(|health| health.status.as_str());
        self.started[index].get_or_insert_with(Instant::now);
        self.checks[index] = health_check_quote(state);

        self.stages[index] = match (state.running, health) {
            (true, Some("unhealthy")) if self.is_health_needed(&container.service) => {
                let what = format!("is unhealthy{}", self.checks[index]);
                return Err(self.failure(index, &what, &container.log));
            }
            (true, Some("unhealthy")) => Stage::Unhealthy,
            (true, Some("starting")) => Stage::Checking,
            (true, _) => Stage::Running,
            // A node must keep running, so even its clean exit is a failure.
            (false, _) if state.exit_code == 0 && container.node.is_none() => Stage::Completed,
            (false, _) if self.retries[index] > 0 => {
                self.retries[index] -= 1;
                Stage::Retrying(Instant::now() + RETRY_PAUSE)
            }
            (false, _) if self.is_optional(index) => Stage::Failed,
            (false, _) => {
                let status = exit_status(state.exit_code);
                let what = format!("ended while the project was starting ({status})");
                return Err(self.failure(index, &what, &container.log));
            }
        };
        Ok(())
    }

    /// Returns the containers that the start is waiting for, each with what it has yet to do. Containers that only wait
    /// for others come last.
    pub(super) fn awaited(&self, now: Instant) -> Vec<(usize, &'static str)> {
        let mut awaited = Vec::new();
        for index in 0..self.stages.len() {
            if let Some(step) = self.remaining_step(index, now) {
                awaited.push((index, step));
            }
        }
        awaited.sort_by_key(|(_, step)| *step == "start");
        awaited
    }

    /// Returns what a container has yet to do, as the end of "waiting for NAME to …". `None` if it is not awaited.
    fn remaining_step(&self, index: usize, now: Instant) -> Option<&'static str> {
        if self.tasks[index].is_some() {
            return Some("finish the hooks");
        }
        let service = &self.containers[index].service;
        let is_recent = self.started[index].is_none_or(|at| now < at + JOB_PATIENCE);
        let is_recent_job = is_recent && self.project.jobs.contains(service);
        match self.stages[index] {
            Stage::Completed | Stage::Failed => None,
            Stage::Unhealthy if self.is_optional(index) => None,
            Stage::Created | Stage::Prepared => Some("start"),
            Stage::Retrying(_) => Some("succeed"),
            _ if is_recent_job || self.project.services[service].is_one_shot => Some("complete"),
            Stage::Checking | Stage::Unhealthy => {
                let must_be_healthy = !self.project.has_setup || self.is_health_needed(service);
                must_be_healthy.then_some("become healthy")
            }
            Stage::Running => None,
        }
    }

    /// Starts everything, and returns the processes of the nodes. Fails if no container makes progress for `limit`.
    pub(super) fn run(
        mut self,
        launcher: &ContainerLauncher,
        start_node: &(dyn Fn(NodeId) -> Result<NodeProcess, DeployError> + Sync),
        limit: Duration,
        on_wait: OnWait<'_>,
    ) -> Result<Vec<NodeProcess>, Failure> {
        let mut processes = Vec::new();
        let mut deadline = Instant::now() + limit;
        loop {
            let awaited = self.awaited(Instant::now());
            let Some(&(first, step)) = awaited.first() else { break };

            let at_same_step = awaited.iter().filter(|(_, other)| *other == step);
            let names: Vec<&str> =
                at_same_step.map(|(index, _)| self.containers[*index].name.as_str()).collect();
            on_wait(format!("for {} to {step}", names.join(" ")));
            if Instant::now() >= deadline {
                let what = format!("did not {step} in {} s{}", limit.as_secs(), self.checks[first]);
                let late = self.failure(first, &what, &self.containers[first].log);
                return Err(late.hint("`start_limit` says how long that may take"));
            }

            let mut due = self.due(Instant::now());
            if due.is_empty() {
                std::thread::sleep(POLL_INTERVAL);
            } else if due.iter().any(|index| !self.stages[*index].has_started()) {
                // Only a first start counts as progress, and a retry does not.
                deadline = Instant::now() + limit;
            }

            // A container with `pre_start` hooks becomes due again when they have ended.
            due.retain(|index| !self.begin_pre_start(launcher, *index));
            let start = |index: usize| self.start_container(index, launcher, start_node);
            for started in super::side_by_side(due.iter().copied(), start) {
                processes.extend(started?);
            }
            for index in due {
                self.stages[index] = Stage::Checking;
                self.tasks[index] = launcher.latest_task(index);
            }

            self.collect_ended_hooks(launcher)?;
            self.observe_running(launcher)?;
        }

        self.warn_of_unhealthy(launcher);
        Ok(processes)
    }

    /// Starts a container, and returns its process if the container is a node.
    fn start_container(
        &self,
        index: usize,
        launcher: &ContainerLauncher,
        start_node: &(dyn Fn(NodeId) -> Result<NodeProcess, DeployError> + Sync),
    ) -> Result<Option<NodeProcess>, Failure> {
        let container = &self.containers[index];
        let cannot_start =
            |why: String| self.failure(index, &format!("cannot start: {why}"), &container.log);
        let Some(node) = container.node else {
            launcher.start_container(index).map_err(|error| cannot_start(error.to_string()))?;
            return Ok(None);
        };
        start_node(node).map(Some).map_err(|error| cannot_start(error.to_string()))
    }

    /// Adds a warning for each optional container that is unhealthy.
    fn warn_of_unhealthy(&self, launcher: &ContainerLauncher) {
        let mut warnings = launcher.warnings.lock();
        for (index, stage) in self.stages.iter().enumerate() {
            if *stage == Stage::Unhealthy && self.is_optional(index) {
                let name = &self.containers[index].name;
                let check = &self.checks[index];
                warnings.insert(format!(
                    "the run began without the optional container {name}, which was unhealthy{check}"
                ));
            }
        }
    }

    /// Begins the hooks of `pre_start` if a container still needs them, and returns whether it does.
    fn begin_pre_start(&mut self, launcher: &ContainerLauncher, index: usize) -> bool {
        let hooks = Arc::clone(launcher.hooks(index));
        let is_needed =
            self.stages[index] == Stage::Created && !hooks.provisions.pre_start.is_empty();
        if is_needed {
            self.stages[index] = Stage::Prepared;
            self.tasks[index] = Some(Task::spawn(move || hooks.pre_start()));
        }
        is_needed
    }

    /// Forgets the hooks that have ended. Fails if a hook has failed.
    fn collect_ended_hooks(&mut self, launcher: &ContainerLauncher) -> Result<(), Failure> {
        for index in 0..self.tasks.len() {
            let ended = self.tasks[index].take_if(|task| task.result().is_some());
            if let Some(Err(why)) = ended.as_ref().and_then(Task::result) {
                return Err(self.failure(index, why, &launcher.hooks(index).log));
            }
        }
        Ok(())
    }

    /// Asks the engine about all containers that were last seen running, and records their states.
    fn observe_running(&mut self, launcher: &ContainerLauncher) -> Result<(), Failure> {
        let is_running = |index: &usize| {
            matches!(self.stages[*index], Stage::Checking | Stage::Unhealthy | Stage::Running)
        };
        let running: Vec<usize> = (0..self.stages.len()).filter(is_running).collect();
        let ids: Vec<&str> =
            running.iter().map(|index| self.containers[*index].id.as_str()).collect();
        let inspected = launcher.docker().inspect(&ids).map_err(Failure::environment)?;
        for (index, inspected) in running.into_iter().zip(inspected) {
            if !inspected.state.running {
                launcher.await_output(index);
            }
            self.observe(index, &inspected.state)?;
        }
        Ok(())
    }

    /// Creates an error that names a container and quotes a log. It says if the run's own limits may be the cause.
    fn failure(&self, index: usize, what: &str, log: &Path) -> Failure {
        let Container { name, service, node, .. } = &self.containers[index];
        let node = node.map(|node| format!(" ({node})")).unwrap_or_default();
        let message = format!("the container {name}{node} {what}");

        let lines = excerpt(log);
        let log_start = head(log, SEARCHED_BYTES);
        let searched_text = [what, &log_start, &lines.concat()].concat().to_lowercase();
        let protected = self.project.services[service].protected.iter();
        let read_only_paths =
            Vec::from_iter(protected.map(|mount| mount.source.display().to_string())).join(" or ");

        let mut failure = if read_only_paths.is_empty() {
            Failure::environment(message)
        } else if searched_text.contains("read-only file system") {
            Failure::usage(format!(
                "`{service}` writes to {read_only_paths}, which the run keeps read-only: {message}"
            ))
            .hint("use a named volume there, or allow the writes with `-- keep_data=true`")
        } else {
            Failure::environment(message)
                .hint(format!("it cannot write to {read_only_paths} without `-- keep_data=true`"))
        };

        if NO_NETWORK.iter().any(|text| searched_text.contains(text)) {
            failure = failure.hint(
                "containers reach only each other during a run, so put downloads into the image",
            );
        }

        failure.details(lines).hint(format!("its whole log is {}", log.display()))
    }
}

/// Quotes the last line of the latest health check, as the end of a sentence. Empty if there is no such line.
fn health_check_quote(state: &ContainerState) -> String {
    let checks = state.health.iter().flat_map(|health| health.log.iter().flatten());
    let last_line = checks.last().and_then(|check| check.output.trim().lines().last());
    last_line.map(|line| format!("; its health check said: {line}")).unwrap_or_default()
}

/// Returns the beginning of a log.
fn head(log: &Path, bytes: u64) -> String {
    let mut head = Vec::new();
    let _ = File::open(log).and_then(|file| file.take(bytes).read_to_end(&mut head));
    String::from_utf8_lossy_owned(head)
}

/// Returns the first lines of a log, and those that best explain its end. A program that refuses its arguments often
/// says why first, and then prints its help.
fn excerpt(log: &Path) -> Vec<String> {
    let last = last_lines(log);
    let head = head(log, HEAD_BYTES);
    let first = head.lines().filter(|line| !line.trim().is_empty()).take(2);
    let mut lines: Vec<String> = first
        .take_while(|line| !last.iter().any(|shown| shown.starts_with(line)))
        .map(str::to_owned)
        .collect();

    let text = crate::logs::tail(log, 0).unwrap_or_default();
    let line_count = text.lines().filter(|line| !line.trim().is_empty()).count();
    if !lines.is_empty() && line_count > lines.len() + last.len() {
        lines.push("…".to_owned());
    }
    [lines, last].concat()
}
