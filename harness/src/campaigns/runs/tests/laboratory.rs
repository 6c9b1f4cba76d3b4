//! Plays the simulated runs. Many combinations need the same run, so each is played once.

use super::store::{Bug, Code, Speed, Store};
use crate::campaigns::runs::retest::Replay;
use engine::simulation::{SimulatedRun, Simulation};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;

const SYSTEM: &str = "name = 'fake'\nabout = 'x'\nstart = 'x'\nrestart = 'x'\nclient = 'x'\nports.client = 1\n\
    powers = ['cut', 'kill']\nrecovery_limit = '4s'\nprobe = 'x'\n";
const FLAGS: &str = "--keys 2+ --faults partition,kill --min-time 8s";
/// The load of a store that is not fast.
const HIGH_LOAD: &str = "--clients 20 --rate 100";
/// A replay keeps the plan of its original, so its seed decides only how long messages take.
const FIRST_REPLAY_SEED: u64 = 100;

/// A run, and what really happened in it.
pub(super) struct Experiment {
    pub(super) run: SimulatedRun,
    /// How often each bug has done harm.
    pub(super) harm: BTreeMap<Bug, u32>,
}

impl Experiment {
    /// Removes what the retests of other combinations have noted in the folder.
    pub(super) fn forget_trials(&self) {
        let path = self.run.folder.root().join("trials.jsonl");
        if path.exists() {
            std::fs::remove_file(path).unwrap();
        }
    }
}

/// What a replay plays: the folder of its original, its limit, and whether it ends at a failure.
type ReplayKey = (PathBuf, Option<Duration>, bool);

pub(super) struct Laboratory {
    directory: TempDir,
    played: BTreeMap<(Code, u64, Option<ReplayKey>), Rc<Experiment>>,
}

impl Laboratory {
    pub(super) fn new() -> Self {
        let directory = TempDir::with_prefix("harness-test-").unwrap();
        let laboratory = Self { directory, played: BTreeMap::new() };
        laboratory.write("fake.toml", SYSTEM);
        laboratory
    }

    pub(super) fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path
    }

    /// Returns the run of `code` with this seed.
    pub(super) fn run(&mut self, code: &Code, seed: u64) -> Rc<Experiment> {
        self.play_once(&|| Simulation::default().with_default_rate(), code, seed, None)
    }

    /// Returns a replay on `code`. Each `number` gives it another timing.
    pub(super) fn replay(&mut self, code: &Code, replay: &Replay, number: u64) -> Rc<Experiment> {
        let Replay { played, work_limit, fails_fast, .. } = replay;
        let simulation = || {
            let simulation = Simulation::default().replaying(played, *work_limit);
            if *fails_fast { simulation.fail_fast() } else { simulation }
        };
        let key = (played.root().to_owned(), *work_limit, *fails_fast);
        self.play_once(&simulation, code, FIRST_REPLAY_SEED + number, Some(key))
    }

    fn play_once(
        &mut self,
        simulation: &dyn Fn() -> Simulation,
        code: &Code,
        seed: u64,
        replay: Option<ReplayKey>,
    ) -> Rc<Experiment> {
        let key = (code.clone(), seed, replay);
        if !self.played.contains_key(&key) {
            self.played.insert(key.clone(), Rc::new(self.play(simulation, code, seed)));
        }
        Rc::clone(&self.played[&key])
    }

    /// Plays attempts until one stands. The harm is that of all attempts.
    fn play(&self, simulation: &dyn Fn() -> Simulation, code: &Code, seed: u64) -> Experiment {
        let system = self.directory.path().join("fake.toml");
        let load = if code.speed == Speed::Fast { "" } else { HIGH_LOAD };
        let flags = format!("--system {} {FLAGS} {load} --seed {seed}", system.display());

        let mut harm = BTreeMap::new();
        let mut attempt = simulation();
        loop {
            let store = Arc::new(Mutex::new(Store::new(code.clone())));
            let served = Arc::clone(&store);
            let run = attempt.replying(move |call| served.lock().reply(call)).run(&flags);
            for (bug, times) in &store.lock().harm {
                *harm.entry(*bug).or_default() += times;
            }

            match run.gentler_plan() {
                Some(plan) => attempt = simulation().playing(plan),
                None => return Experiment { run, harm },
            }
        }
    }
}
