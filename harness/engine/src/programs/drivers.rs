//! Keeps the drivers running while the faults are played.

use super::entry_points::EntryPoints;
use super::execution::{Runner, UserProgram};
use super::template::pick;
use rand_chacha::ChaCha8Rng;
use records::values::seed::Seed;
use records::{Ending, ProgramRole};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{RwLock, watch};
use tokio::task::JoinSet;

/// The pause between two executions.
const PAUSE: Duration = Duration::from_millis(20);
/// The pause after an execution that did not pass, so that a broken program does not take the nodes' processor time.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_millis(250);

/// How far the end of the work has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    Working,
    /// No further program starts.
    Finishing,
    /// Running programs are ended.
    Stopping,
}

/// The programs that run during the work. Dropping this ends them.
pub(crate) struct Drivers {
    stage: watch::Sender<Stage>,
    lanes: JoinSet<()>,
}

/// A sequence of executions, one at a time.
struct Lane {
    runner: Arc<Runner>,
    programs: Vec<UserProgram>,
    rng: ChaCha8Rng,
    /// A serial driver takes this lock alone, and parallel drivers share it.
    turn: Arc<RwLock<()>>,
    stage: watch::Receiver<Stage>,
}

impl Drivers {
    /// Starts up to `at_once` drivers, and beside them one `anytime_` program at a time.
    pub(super) fn start(
        runner: &Arc<Runner>,
        programs: &[UserProgram],
        at_once: usize,
        seed: Seed,
    ) -> Self {
        let working = programs.iter().filter(|program| program.role.works()).cloned();
        let (anytime, drivers): (Vec<_>, Vec<_>) =
            working.partition(|program| program.role == ProgramRole::Anytime);
        let is_parallel = drivers.iter().any(|driver| driver.role == ProgramRole::ParallelDriver);
        // A lane runs one program at a time, which it picks from its list.
        let driver_lanes = if is_parallel { at_once } else { 1 };
        let lists = std::iter::repeat_n(drivers, driver_lanes).chain([anytime]);
        let stage = watch::Sender::new(Stage::Working);
        let turn = Arc::default();
        let lanes = lists.enumerate().map(|(number, programs)| {
            let runner = Arc::clone(runner);
            let turn = Arc::clone(&turn);
            let rng = seed.stream(&format!("programs {number}"));
            Lane { runner, programs, rng, turn, stage: stage.subscribe() }.run()
        });
        Self { lanes: lanes.collect(), stage }
    }

    /// Also records what these entry points do, until the programs are ended.
    pub(super) fn watch(&mut self, entry_points: Arc<EntryPoints>) {
        let mut stage = self.stage.subscribe();
        let is_over = async move { drop(stage.wait_for(|stage| *stage == Stage::Stopping).await) };
        self.lanes.spawn(entry_points.watch(is_over));
    }

    /// Starts no further program.
    pub(crate) fn end_work(&self) {
        self.stage.send_replace(Stage::Finishing);
    }

    /// Gives running programs `grace` to end, and then ends them.
    pub(super) async fn finish(mut self, grace: Duration) {
        self.end_work();
        let all_ended = async { while self.lanes.join_next().await.is_some() {} };
        if tokio::time::timeout(grace, all_ended).await.is_err() {
            self.stage.send_replace(Stage::Stopping);
            while self.lanes.join_next().await.is_some() {}
        }
    }
}

impl Lane {
    /// Runs randomly chosen programs until the work ends. A singleton driver runs only once.
    async fn run(mut self) {
        while let Some(program) = pick(self.programs.iter().collect(), &mut self.rng) {
            // A program that asks for quiet periods waits until the faults have had their turn.
            if self.runner.holds_back(program) && *self.stage.borrow() == Stage::Working {
                tokio::time::sleep(PAUSE).await;
                continue;
            }

            // A serial driver excludes all other drivers, while parallel ones share the lock. The pair holds either guard.
            let _turn = match program.role {
                ProgramRole::SerialDriver => (Some(self.turn.write().await), None),
                ProgramRole::ParallelDriver => (None, Some(self.turn.read().await)),
                _ => (None, None),
            };
            // The work may have ended during the wait for the turn.
            if *self.stage.borrow() != Stage::Working {
                break;
            }

            // An error means that the run has ended.
            let is_over =
                async { drop(self.stage.wait_for(|stage| *stage == Stage::Stopping).await) };
            let pause = match self.runner.run(program, is_over).await {
                Ending::Stopped => break,
                _ if program.role == ProgramRole::SingletonDriver => break,
                Ending::Passed => PAUSE,
                Ending::Failed { .. } | Ending::Broken { .. } => PAUSE_AFTER_FAILURE,
            };
            tokio::time::sleep(pause).await;
        }
    }
}
