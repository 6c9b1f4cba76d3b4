//! Starts the present code on the crash states that an earlier run has kept, because its server ended on them.
//!
//! `restart.json` in the folder of such a state says how to repeat its trial. A state with a wrong answer has none. Its
//! files mostly lack the data, so no later version could answer rightly from them.

use super::trial::{Patience, Trial, TrialSettings};
use super::{Cancellation, FAILURE_LIMIT, full_limit, trial_settings};
use crate::engine::EndReason;
use crate::engine::context::RunContext;
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use records::crash_states::{CrashState, StateFolder, TrialResult};
use records::record::read_json;
use records::values::exit::Failure;
use records::{RunFolder, write_json};
use runner::deployment::Sandbox;
use runner::systems::NodeSpec;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The content of `restart.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Restart {
    /// The format version.
    restart: u32,
    node: NodeId,
    incarnation: u32,
    /// The time of the state, which is also that of its failure.
    pub(crate) time: Nanos,
    /// How long a server must keep running.
    rest_ms: u64,
    /// How often the server of the run was started on the state, and how often it ended.
    pub(crate) starts: usize,
    pub(crate) failures: usize,
}

impl Restart {
    const FORMAT: u32 = 1;

    /// Describes a state on which the server has ended in all of so many `starts`.
    pub(super) fn new(state: &CrashState, spec: &NodeSpec, rest: Duration, starts: usize) -> Self {
        Self {
            restart: Self::FORMAT,
            node: state.node,
            incarnation: spec.incarnation,
            time: state.time,
            rest_ms: rest.as_millis() as u64,
            starts,
            failures: starts,
        }
    }

    pub(super) fn count(&mut self, result: Option<&TrialResult>) {
        let has_failed = matches!(result, Some(TrialResult::Invalid(_)));
        self.failures += usize::from(has_failed);
        self.starts += usize::from(has_failed || result == Some(&TrialResult::Started));
    }

    fn path(folder: &StateFolder) -> PathBuf {
        folder.root.join("restart.json").path()
    }

    pub(super) fn write(&self, folder: &StateFolder) -> io::Result<()> {
        write_json(&Self::path(folder), self).map_err(io::Error::other)
    }
}

/// A crash state on which a server has ended.
#[derive(Clone, Debug)]
pub(crate) struct KeptState {
    folder: StateFolder,
    pub(crate) restart: Restart,
}

impl KeptState {
    /// Returns the states of a run that can be tried again. A server would start on a state whose files were deleted.
    pub(crate) fn all_of(run: &RunFolder) -> Vec<Self> {
        let mut states = Vec::new();
        for position in 0..FAILURE_LIMIT {
            let folder = StateFolder::new(run.root(), position);
            let restart = read_json(&Restart::path(&folder), "restart", Restart::FORMAT).present();
            let entries = folder.nodes.walk().unwrap_or_default();
            let has_files = entries
                .iter()
                .any(|(_, about)| about.as_ref().is_ok_and(std::fs::Metadata::is_file));
            if let Some(restart) = restart
                && has_files
            {
                states.push(Self { folder, restart });
            }
        }
        states
    }
}

/// A state for a run to try, and what the run has found.
#[derive(Debug)]
pub(crate) struct KeptStateTrials {
    state: KeptState,
    /// The most starts. The first one that does not pass is the last.
    starts: usize,
    results: Mutex<Vec<TrialResult>>,
}

impl KeptStateTrials {
    pub(crate) fn new(state: KeptState, starts: usize) -> Self {
        Self { state, starts, results: Mutex::default() }
    }

    pub(crate) fn results(&self) -> Vec<TrialResult> {
        self.results.lock().clone()
    }

    fn run(&self, settings: &TrialSettings, sandbox: &Sandbox) -> io::Result<()> {
        let KeptState { folder, restart } = &self.state;
        let mut spec = sandbox.spec(restart.node)?;
        spec.incarnation = restart.incarnation;
        let limit = full_limit(&settings.plan);
        let patience = Patience { limit, rest: Duration::from_millis(restart.rest_ms).min(limit) };

        for _ in 0..self.starts {
            sandbox.restore_state(folder)?;
            let is_first_start = false;
            let result = Trial::start(settings, sandbox, &spec, patience)?.run(
                &spec,
                is_first_start,
                None,
            )?;
            let has_passed = result == TrialResult::Started;
            self.results.lock().push(result);
            if !has_passed {
                break;
            }
        }
        sandbox.folder.nodes.remove()
    }
}

/// Executes the `trials` in place of the work. A sandbox takes its network and its commands from the nodes of a run.
pub(in crate::engine) async fn try_kept(
    run: &RunContext<'_>,
    trials: Arc<KeptStateTrials>,
) -> Result<EndReason, Failure> {
    let cancellation = Cancellation(Arc::default());
    let settings = trial_settings(run, &cancellation);
    let folder = run.folder.clone();
    let is_embedded = run.host.is_test();
    let trying = run.deployment.spawn_blocking(move |live| {
        let root = std::path::absolute(folder.root())?;
        let sandbox = Sandbox::new(live.clone(), StateFolder::new(&root, 0), is_embedded)?;
        live.tested_system().own_classes().sync_scope(|| trials.run(&settings, &sandbox))
    });

    let ended = tokio::select! {
        ended = trying => ended.unwrap_or_else(|panic| Err(panic.into())),
        () = run.signals.reached(1) => Ok(()),
    };
    ended.map(|()| EndReason::Interrupted).map_err(|error| Failure::environment(error.to_string()))
}
