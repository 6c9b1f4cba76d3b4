//! Starts the present code on the crash states that an earlier run has kept, because its server ended on them.
//!
//! `restart.json` in the folder of such a state says how to repeat its trial. A state with a wrong answer has none. Its
//! files mostly lack the data, so no later version could answer rightly from them.

use super::trial::{Patience, Trial, TrialSettings};
use super::{Cancellation, FAILURE_LIMIT, full_limit, trial_settings};
use crate::EndReason;
use crate::context::RunContext;
use deploy::Sandbox;
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use records::crash_states::{CrashState, StateFolder, TrialResult};
use records::record::read_json;
use records::values::exit::Failure;
use records::{RunFolder, write_json};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use std::{fs, io};
use systems::NodeSpec;

/// A larger state is only replayed. A sandbox would not copy it either.
const SEARCH_LIMIT_BYTES: u64 = 256 << 20;

/// The content of `restart.json`.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Restart {
    /// The format version.
    restart: u32,
    /// The name that the folder of the run had.
    run: String,
    node: NodeId,
    incarnation: u32,
    /// The time of the state, which is also that of its failure.
    pub time: Nanos,
    /// How long a server must keep running.
    rest_ms: u64,
    /// How often the server of the run was started on the state, and how often it ended.
    pub starts: usize,
    pub failures: usize,
}

impl Restart {
    const FORMAT: u32 = 1;

    /// Describes a state on which the server has ended in all of so many `starts`.
    pub(super) fn new(
        folder: &StateFolder,
        state: &CrashState,
        spec: &NodeSpec,
        rest: Duration,
        starts: usize,
    ) -> Self {
        Self {
            restart: Self::FORMAT,
            run: run_name(folder),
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
pub struct KeptState {
    folder: StateFolder,
    pub restart: Restart,
}

impl KeptState {
    /// Returns the states of a run that can be tried again.
    pub fn all_of(run: &RunFolder) -> Vec<Self> {
        let mut states = Vec::new();
        for position in 0..FAILURE_LIMIT {
            let folder = StateFolder::new(run.root(), position);
            let restart = read_json::<Restart>(&Restart::path(&folder), "restart", Restart::FORMAT);
            if let Some(restart) = restart.present()
                && stands_alone(&folder, &restart.run).unwrap_or(false)
            {
                states.push(Self { folder, restart });
            }
        }
        states
    }
}

fn run_name(folder: &StateFolder) -> String {
    let name = folder.live.parent().and_then(Path::file_name).unwrap_or_default();
    name.to_string_lossy().into_owned()
}

/// Returns whether a server in another run would start on the files of this state. It would not if they were deleted.
/// And a setting or a link that names the nodes of the old `run` would lead it to their last, healthy files.
fn stands_alone(folder: &StateFolder, run: &str) -> io::Result<bool> {
    let old_nodes = format!("{run}/nodes");
    let names_old_nodes = |bytes: &[u8]| String::from_utf8_lossy(bytes).contains(&old_nodes);
    let mut has_files = false;
    let mut searched_bytes = 0;
    for (path, about) in folder.nodes.walk()? {
        let (path, about) = (folder.nodes.join(path).path(), about?);
        searched_bytes += about.len();
        // A state that is too large to search might name the old nodes anywhere.
        if searched_bytes > SEARCH_LIMIT_BYTES {
            return Ok(false);
        }

        let content = match fs::read_link(&path) {
            Ok(target) => target.into_os_string().into_encoded_bytes(),
            Err(_) if about.is_file() => fs::read(&path)?,
            Err(_) => continue,
        };
        if names_old_nodes(&content) {
            return Ok(false);
        }
        has_files |= about.is_file();
    }
    Ok(has_files)
}

/// A state for a run to try, and what the run has found.
#[derive(Debug)]
pub struct KeptStateTrials {
    state: KeptState,
    /// The most starts. The first one that does not pass is the last.
    starts: usize,
    results: Mutex<Vec<TrialResult>>,
}

impl KeptStateTrials {
    pub fn new(state: KeptState, starts: usize) -> Self {
        Self { state, starts, results: Mutex::default() }
    }

    pub fn results(&self) -> Vec<TrialResult> {
        self.results.lock().clone()
    }

    fn run(&self, settings: &TrialSettings, sandbox: &Sandbox) -> io::Result<()> {
        let KeptState { folder, restart } = &self.state;
        let mut spec = sandbox.spec(restart.node)?;
        spec.incarnation = restart.incarnation;
        let limit = full_limit(&settings.plan);
        let rest = Duration::from_millis(restart.rest_ms).min(limit);
        let patience = Patience { limit, rest, starts_twice: true };

        for _ in 0..self.starts {
            sandbox.restore_state(folder)?;
            let is_first_start = false;
            let trial = Trial::start(settings, sandbox, &spec, patience)?;
            let result = trial.run(&spec, is_first_start, None)?.result;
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
pub(crate) async fn try_kept(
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_state_is_tried_only_if_the_server_must_use_its_files() {
        for (content, expected, why) in [
            (Some("entry 7"), true, "the file is only data"),
            (Some("dataDir=/results/old-run/nodes/n1/data"), false, "the server would go there"),
            (None, false, "the server would start afresh"),
        ] {
            let top = tempfile::tempdir().unwrap();
            let folder = StateFolder::new(top.path(), 0);
            let data = folder.nodes.join("n1/data");
            data.create_folder().unwrap();
            if let Some(content) = content {
                data.join("file").write(content).unwrap();
            }
            assert_eq!(stands_alone(&folder, "old-run").unwrap(), expected, "{why}");
        }
    }
}
