//! Whole runs in simulated time, against a cluster in memory.
//!
//! ```text
//! let run = Simulation::of_file("recovery_limit = '10s'")
//!     .replying(|call| if call.heals == 2 { Reply::Refuse("down") } else { Reply::Serve })
//!     .run("--faults kill --time 60s --seed 3");
//! assert_eq!(run.check("recovery").verdict(), Verdict::Invalid);
//! ```
//!
//! The plan, the engine, the deployment, the nemesis, the run folder and the verdict are the real ones. `cluster` is
//! the model of the nodes, `machine` its launcher and its network, and `system` its clients and probes. No command of a
//! system's file is run, and the first start of a node always succeeds.

#![allow(clippy::unwrap_used, clippy::disallowed_methods, reason = "only tests call this")]

mod cluster;
mod machine;
mod system;
mod trace;

pub use cluster::{Call, Cluster, Reply};
pub use trace::{Bug, Condition, Trace};

use crate::phases::start::{Launch, RunSetup};
use crate::{Host, RunOptions, RunResult, Signals, attempts};
use clap::{Args, FromArgMatches};
use cluster::Behaviour;
use deploy::Deployment;
use parking_lot::Mutex;
use plans::{Plan, Request, TestSubject};
use recording::recorder::RunClock;
use records::RunFolder;
use records::event::{Event, Sink};
use records::plan::PlanRecord;
use records::values::exit::{Exit, Failure};
use records::values::seed::Seed;
use report::exhibits::{self, Sources};
use serde_json::Value;
use std::fs;
use std::sync::Arc;
use std::time::Duration;
use system::FakeSystem;
use systems::SharedSystem;
use tempfile::TempDir;
use verdict::judging::{self, CheckOptions};
use verdict::{Check, VerdictDocument};

/// The flags that a test need not give. The low rate keeps histories small.
const USUAL_FLAGS: &str = "run --nodes 3 --clients 6 --rate 40";
/// The keys that every system's file needs. With `restart`, a restart has exactly the `recovery_limit`.
const USUAL_KEYS: &str =
    "name = 'fake'\nabout = 'x'\nstart = 'x'\nrestart = 'x'\nclient = 'x'\nports.client = 1\n";
/// A run that takes this long in simulated time hangs.
const HANG_LIMIT: Duration = Duration::from_secs(3_600);

type Action = Box<dyn FnOnce(&Cluster) + Send>;

/// A run that has not begun. By default, the system is correct and like a built-in one: its nodes report a leader,
/// log indexes and digests, and it claims to recover within 10 s.
#[derive(Default)]
pub struct Simulation {
    keys: Option<String>,
    schedule: Option<String>,
    /// The plan to play in place of that of the flags.
    recorded: Option<PlanRecord>,
    behaviour: Behaviour,
    options: RunOptions,
    edit: Option<fn(&mut Plan)>,
    actions: Vec<(Duration, Action)>,
}

impl Simulation {
    /// Simulates the system of a file with these further keys. With any `probe`, its nodes report their roles.
    pub fn of_file(keys: &str) -> Self {
        Self { keys: Some(format!("{USUAL_KEYS}{keys}")), ..Self::default() }
    }

    /// Plays the schedule with this text.
    pub fn schedule(self, text: &str) -> Self {
        Self { schedule: Some(text.to_owned()), ..self }
    }

    /// Plays the plan of `original`, as `--replay` does. Of the flags, only the system and the seed count.
    pub fn replaying(mut self, original: &RunFolder, work_limit: Option<Duration>) -> Self {
        self.options.work_limit = work_limit;
        let mut plan = judging::read_plan(original).unwrap();
        attempts::repeat(original, &mut plan, &mut self.options);
        self.playing(plan)
    }

    /// Ends the work after this time, however long the plan is.
    pub fn ending_after(mut self, time: Duration) -> Self {
        self.options.work_limit = Some(time);
        self
    }

    /// Plays this plan. Of the flags, only the system and the seed count.
    pub fn playing(self, plan: PlanRecord) -> Self {
        Self { recorded: Some(plan), ..self }
    }

    /// Decides how a running node treats each operation.
    pub fn replying(mut self, reply: impl Fn(&Call) -> Reply + Send + 'static) -> Self {
        self.behaviour.reply = Some(Box::new(reply));
        self
    }

    /// Makes each restart take this long. With `Duration::MAX`, a killed node never returns.
    pub fn restarting_in(mut self, time: Duration) -> Self {
        self.behaviour.restart_time = time;
        self
    }

    /// Makes the first `count` audits miss their time limit.
    pub fn with_slow_audits(mut self, count: u32) -> Self {
        self.behaviour.slow_audits = count;
        self
    }

    /// Makes the cluster lose its data whenever a node restarts.
    pub fn losing_writes(mut self) -> Self {
        self.behaviour.loses_writes = true;
        self
    }

    /// Makes these nodes report the role `candidate` from their first start.
    pub fn with_candidates(mut self, nodes: &'static [u16]) -> Self {
        self.behaviour.first_candidates = nodes;
        self
    }

    /// Lets the probe of a file report digests.
    pub fn printing_digests(mut self) -> Self {
        self.behaviour.prints_digests = true;
        self
    }

    /// Lets nodes give a digest for a future index, as those of the reference cluster do. The run then compares them
    /// while clients work.
    pub fn digesting_at_indexes(mut self) -> Self {
        self.behaviour.has_digests_at_indexes = true;
        self
    }

    pub fn fail_fast(mut self) -> Self {
        self.options.fail_fast = true;
        self
    }

    /// Treats the rate as the default, although the flags give it.
    pub fn with_default_rate(mut self) -> Self {
        self.options.may_lower_rate = true;
        self
    }

    /// Changes the resolved plan.
    pub fn editing(self, edit: fn(&mut Plan)) -> Self {
        Self { edit: Some(edit), ..self }
    }

    /// Acts on the cluster at this time of the run.
    pub fn at(mut self, time: Duration, act: impl FnOnce(&Cluster) + Send + 'static) -> Self {
        self.actions.push((time, Box::new(act)));
        self
    }

    /// Executes the run with these flags of a [`Request`].
    #[tokio::main(flavor = "current_thread", start_paused = true)]
    pub async fn run(mut self, flags: &str) -> SimulatedRun {
        let directory = TempDir::with_prefix("harness-test-").unwrap();
        let clock = RunClock::simulated();
        let request = self.request(flags, &directory);
        let seed = request.seed.unwrap_or(Seed(1));
        let cluster = Cluster::new(self.behaviour, seed);
        let system = SharedSystem::Owned(Arc::new(FakeSystem::new(&request, cluster.clone())));
        let subject = TestSubject { system: Some(system), ..TestSubject::default() };

        let mut plan = match self.recorded {
            Some(record) => recorded_plan(record, subject),
            None => Plan::resolve_for(&request, seed, subject).unwrap(),
        };
        if self.options.may_lower_rate {
            attempts::allow_lower_rate(&mut plan, &mut self.options);
        }
        self.edit.into_iter().for_each(|edit| edit(&mut plan));
        let folder =
            RunFolder::create(directory.path(), "simulated", &plan.workload, seed).unwrap();
        crate::execution::write_plan(&plan, &folder).unwrap();

        for (time, act) in self.actions {
            let cluster = cluster.clone();
            tokio::spawn(async move {
                tokio::time::sleep(time).await;
                act(&cluster);
            });
        }

        let events = Arc::<Events>::default();
        let setup = RunSetup {
            host: &Host::Test(None),
            plan: &plan,
            folder: &folder,
            options: &self.options,
            sink: events.clone(),
            signals: Signals { count: cluster.signals() },
            launch: launch(cluster.clone()),
            clock: clock.clone(),
        };

        let ended = tokio::time::timeout(HANG_LIMIT, Box::pin(crate::run::run(setup))).await;
        let result = ended.unwrap_or_else(|_| Err(Failure::environment("the run hangs")));
        let events = std::mem::take(&mut *events.0.lock());
        let trace = std::mem::take(&mut cluster.lock().trace);
        SimulatedRun { result, plan, folder, events, trace, took: clock.elapsed(), directory }
    }

    fn request(&self, flags: &str, directory: &TempDir) -> Request {
        let write = |name: &str, text: &String| {
            let path = directory.path().join(name);
            fs::write(&path, text).unwrap();
            path
        };
        let command = Request::augment_args(clap::Command::new("run")).args_override_self(true);
        let words = USUAL_FLAGS.split(' ').chain(flags.split_whitespace());
        let matches = command.try_get_matches_from(words).unwrap();
        let mut request = Request::from_arg_matches(&matches).unwrap();
        request.schedule = self.schedule.as_ref().map(|text| write("schedule.toml", text));
        if let Some(keys) = &self.keys {
            request.system = write("fake.toml", keys).display().to_string();
        }
        request
    }
}

fn recorded_plan(record: PlanRecord, subject: TestSubject) -> Plan {
    let mut plan = Plan::from(record);
    plan.subject = subject;
    plan.check().unwrap();
    plan
}

fn launch(cluster: Cluster) -> Launch {
    Box::new(move |settings, now, on_wait| {
        cluster.found(&settings.nodes);
        let launched = Deployment::launch(settings, now, on_wait, |_, _| {
            Ok((Box::new(cluster.clone()), Arc::new(cluster)))
        });
        Ok(launched?)
    })
}

#[derive(Default)]
struct Events(Mutex<Vec<(Duration, Event)>>);

impl Sink for Events {
    fn emit(&self, at: Duration, event: Event) {
        self.0.lock().push((at, event));
    }
}

/// A run that has ended. A test that fails keeps its folder, and names it.
pub struct SimulatedRun {
    pub result: Result<RunResult, Failure>,
    pub plan: Plan,
    pub folder: RunFolder,
    /// What the terminal would have been told, and when.
    pub events: Vec<(Duration, Event)>,
    pub trace: Trace,
    /// The simulated length of the run.
    pub took: Duration,
    directory: TempDir,
}

impl SimulatedRun {
    /// Asserts the exit code.
    #[track_caller]
    pub fn expect(self, exit: Exit) -> Self {
        let seen = self.result.as_ref().map_or_else(|failure| failure.exit, |result| result.exit);
        assert_eq!(seen, exit, "{:?}", self.result);
        self
    }

    pub fn verdict(&self) -> &VerdictDocument {
        &self.result.as_ref().unwrap().verdict
    }

    /// Returns the plan of the attempt that takes the place of this one, if any.
    pub fn gentler_plan(&self) -> Option<PlanRecord> {
        let result = self.result.as_ref().ok()?;
        let gentler = attempts::gentler_plan(&self.plan, &Request::default(), &self.folder, result);
        gentler.unwrap().map(|plan| plan.record)
    }

    pub fn check(&self, name: &str) -> &Check {
        self.verdict().checks.iter().find(|check| check.name == name).expect(name)
    }

    /// Returns a check as `verdict.json` has it.
    pub fn published(&self, name: &str) -> Value {
        serde_json::json!(self.check(name))
    }

    /// Judges the folder as `harness check` does.
    pub fn judge_again(&self) -> VerdictDocument {
        let mut judged = judging::judge_folder(&self.folder, &CheckOptions::default()).unwrap();
        exhibits::attach(&mut judged.document, &Sources::new(&self.folder, &judged.recorded));
        judged.document
    }

    /// Returns the lines of a file such as `history.jsonl`, without its header.
    pub fn lines(&self, file: &str) -> Vec<Value> {
        let text = fs::read_to_string(self.folder.root().join(file)).unwrap();
        text.lines().skip(1).map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

impl Drop for SimulatedRun {
    #[allow(clippy::print_stderr, reason = "the test runner shows the line with the failure")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            self.directory.disable_cleanup(true);
            eprintln!("the run is kept in {}", self.folder.root().display());
        }
    }
}
