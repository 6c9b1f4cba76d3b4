//! Takes the snapshots of the nodes in turn, and decides whether a failed trial accuses the system.
//!
//! A server may also fail because it is in a sandbox. A failure therefore counts only if it comes again after two
//! controls have passed:
//!
//! - Another state of the same snapshot. The two differ only in unsynced data, which no server may rely on. This misses
//!   little: before the files of a node become wrong for good, there is a moment at which that change is not yet synced.
//! - The *baseline*, which is the node's first state that passed. It fails if the server depends on something outside its
//!   data folder that has moved on.
//!
//! If the sandbox may explain a failure that has come this far, the failure neither accuses nor passes: the run is unknown.
//! A crash or a wrong answer makes the run unknown even if a control fails.
//!
//! No states are taken while a fault wipes, replaces or upgrades the node, or after its files were
//! damaged.
//!
//! The states of a first start never accuse, because a correct server may refuse a half-initialised folder. They are
//! not used as controls either.

use super::full_limit;
use super::kept::Restart;
use super::past::{Expectation, Past};
use super::trial::{Patience, ServerEnd, Trial, TrialSettings};
use crate::load::CONVERGENCE_TIME;
use crate::worker::SharedGenerator;
use deploy::Sandbox;
use faults::disk::{StateCommand, StateReply};
use faults::{Moment, MomentLog, Random};
use history::{Nanos, NodeId};
use parking_lot::Mutex;
use recording::ring;
use records::crash_states::{CrashState, StateFailure, StateFailureKind, StateRecord, TrialResult};
use records::logs::exit_kind::ExitKind;
use records::{JsonLines, RunFolder};
use std::collections::BTreeSet;
use std::collections::btree_map::{BTreeMap, Entry};
use std::fs::File;
use std::io::{BufRead, BufReader, Error, Result};
use std::rc::Rc;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};
use systems::NodeSpec;
use tokio::sync::watch;
use workloads::{ExternalModel, Invocation, Object};

/// How often to ask a disk that has no snapshot, and to look whether the run has ended.
const PAUSE: Duration = Duration::from_millis(50);
/// Beside a cluster, which needs the machine to keep its timeouts, the search rests for one of so many parts of the time
/// that it has worked.
const REST_PARTS: u32 = 3;
/// A node is given up after so many snapshots in a row without a state that passed.
const VAIN_LIMIT: u32 = 8;
/// A first trial may take so many times as long as the slowest one that passed.
const SLOWNESS_LIMIT: u32 = 5;
const LEAST_LIMIT: Duration = Duration::from_secs(3);
/// After a state of the first start, the other states get so many times as long as it took.
const FIRST_START_PAUSE_FACTOR: u32 = 3;
/// How often a server is started in all on a state on which it ends. `retest` needs that rate.
const STARTS_ON_FAILED_STATE: usize = 4;
const RUN_ENDED: &str = "the run ended before that was confirmed";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum SearchStage {
    Trying,
    Confirming,
    Failed,
}

/// What the search shares with the live run.
pub(super) struct SearchLinks {
    pub(super) generator: Option<SharedGenerator>,
    pub(super) moments: Arc<Mutex<MomentLog>>,
    pub(super) records: Arc<JsonLines>,
    pub(super) stage: watch::Sender<SearchStage>,
    /// Whether the run is deciding a silence of the live nodes.
    pub(super) is_undecided: watch::Receiver<bool>,
    /// How the server ended on the first state that failed for good.
    pub(super) first_end: Arc<OnceLock<ServerEnd>>,
}

/// A state with all that its trial needs.
#[derive(Clone)]
struct Case {
    state: CrashState,
    spec: NodeSpec,
    expectation: Option<Rc<Expectation>>,
    is_baseline: bool,
    /// How the harness may have caused the last failure on this state.
    doubt: Option<String>,
    /// How the server ended in the last trial of this state.
    end: Option<ServerEnd>,
}

/// The syncs before which a snapshot was tried, such as `sync wal/N.log`, for each node.
#[derive(Default)]
struct TriedSyncs(BTreeMap<NodeId, BTreeSet<String>>);

impl TriedSyncs {
    /// Notes the sync that `moment` precedes, if any. Returns whether that added a new sync.
    fn insert(&mut self, node: NodeId, moment: &Moment) -> bool {
        match moment {
            Moment::Between(_, sync) if moment.precedes_sync() => {
                self.0.entry(node).or_default().insert(sync.clone())
            }
            _ => false,
        }
    }

    fn has_any(&self, node: NodeId) -> bool {
        self.0.contains_key(&node)
    }
}

/// The progress through the states of a node's first start.
struct FirstStartProgress {
    node: NodeId,
    next_trial: Instant,
    /// Until a state has passed, an exit may only mean that the restart command cannot initialise a folder.
    has_passed: bool,
}

pub(super) struct Search<'a> {
    settings: &'a TrialSettings,
    sandbox: Sandbox,
    links: SearchLinks,
    history: BufReader<File>,
    past: Past,
    random: Random,
    /// The start of the run on the clock of the disks.
    origin_ns: u64,
    baselines: BTreeMap<NodeId, Case>,
    /// The incarnation of each node after so many replacements.
    incarnations: BTreeMap<(NodeId, usize), u32>,
    vain_snapshots: BTreeMap<NodeId, u32>,
    slowest: BTreeMap<NodeId, Duration>,
    /// The confirmed failures. A state that fails like one of them is passed over.
    failures: Vec<StateFailure>,
    /// `None` if no states of a first start are left to try.
    first_start: Option<FirstStartProgress>,
}

impl<'a> Search<'a> {
    pub(super) fn new(
        settings: &'a TrialSettings,
        sandbox: Sandbox,
        links: SearchLinks,
        folder: &RunFolder,
    ) -> Result<Self> {
        let mut history = BufReader::new(File::open(folder.history())?);
        // The first line is the header.
        history.skip_until(b'\n')?;

        // The start of the run on the disks' clock is the difference of two clocks. A delay between the two readings
        // makes it too large, so the least of many samples counts.
        let origins =
            (0..64).map(|_| settings.recorder.now()).map(|now| ring::machine_time() - now.0);

        Ok(Self {
            settings,
            sandbox,
            links,
            history,
            past: Past::new(settings.judges_answers().then(|| settings.workload.properties())),
            random: Random::new(settings.plan.seed.derive("crash states"), 0),
            origin_ns: origins.min().unwrap_or(0),
            baselines: BTreeMap::new(),
            incarnations: BTreeMap::new(),
            vain_snapshots: BTreeMap::new(),
            slowest: BTreeMap::new(),
            failures: Vec::new(),
            first_start: settings.first_start_node.map(|node| FirstStartProgress {
                node,
                next_trial: Instant::now(),
                has_passed: false,
            }),
        })
    }

    /// Tries states until the run ends. A failed state keeps its sandbox's folder, so the search needs a further sandbox.
    pub(super) fn run(
        mut self,
        nodes: &[NodeId],
        mut further: impl Iterator<Item = Result<Sandbox>>,
    ) -> Result<()> {
        let mut turns = nodes.to_vec();
        let mut ended = self.take_turns(&mut turns);
        while ended.is_ok() && self.has_failed() {
            let Some(sandbox) = further.next() else { break };
            ended = sandbox.and_then(|sandbox| {
                self.sandbox = sandbox;
                self.links.stage.send_replace(SearchStage::Trying);
                // The baselines are kept, but their servers must now start in the new sandbox.
                for (node, baseline) in &mut self.baselines {
                    baseline.spec.host = self.sandbox.spec(*node)?.host;
                }
                self.take_turns(&mut turns)
            });
        }
        if !self.has_failed() {
            self.sandbox.folder.root.remove()?;
        }
        ended.and(self.tell_all(nodes, &StateCommand::Stop))
    }

    fn tell_all(&self, nodes: &[NodeId], command: &StateCommand) -> Result<()> {
        nodes.iter().try_for_each(|node| self.sandbox.tell(*node, command.clone()).map(drop))
    }

    fn has_failed(&self) -> bool {
        *self.links.stage.borrow() == SearchStage::Failed
    }

    fn is_over(&self) -> bool {
        self.settings.cancelled.load(Ordering::Relaxed) || self.has_failed()
    }

    /// Tries one snapshot of each node in turn, until the search is over. A node that is given up leaves `nodes`.
    fn take_turns(&mut self, nodes: &mut Vec<NodeId>) -> Result<()> {
        let seed = self.random.draw();
        self.tell_all(nodes, &StateCommand::Start(seed))?;

        // No moment is repeated until all nodes in a row have had nothing new.
        let mut empty_turns = 0;
        let mut tried_syncs = TriedSyncs::default();
        while let Some(&node) = nodes.first()
            && !self.is_over()
        {
            nodes.rotate_left(1);
            let began = Instant::now();
            let wants_new_moment = empty_turns < nodes.len();
            let command = if wants_new_moment { StateCommand::NextNew } else { StateCommand::Next };
            let mut rest = if wants_new_moment { Duration::ZERO } else { PAUSE };
            empty_turns += 1;

            if let Some(case) = self.next_case(node, command)? {
                empty_turns = 0;
                self.tell_all(nodes, &StateCommand::Tried(case.state.moment.clone()))?;
                // A state that passes resets this count.
                *self.vain_snapshots.entry(node).or_default() += 1;
                let is_single_node = self.settings.plan.nodes == 1;
                let is_new_sync = tried_syncs.insert(node, &case.state.moment);
                // Beside a cluster there is time for few trials. A power loss before a file's sync can leave most of
                // the torn states of other moments too, so these can wait until they are repeated.
                let can_torn_states_wait = tried_syncs.has_any(node) && !is_new_sync;
                let is_brief = wants_new_moment && !is_single_node && can_torn_states_wait;
                self.try_snapshot(case, is_brief)?;
                rest = if is_single_node { Duration::ZERO } else { began.elapsed() / REST_PARTS };
            }

            if self.vain_snapshots.get(&node).is_some_and(|count| *count >= VAIN_LIMIT) {
                let why = format!(
                    "{node} did not pass on any state of {VAIN_LIMIT} crash points in a row"
                );
                self.links.records.append(&StateRecord::GivenUp { why });
                self.sandbox.tell(node, StateCommand::Stop)?;
                // The rotation has put this node last.
                nodes.pop();
            }

            self.rest(rest);
            self.try_first_start()?;
        }
        Ok(())
    }

    /// Tries the next state of the first start, if one is due. The first exit that comes twice ends these trials.
    fn try_first_start(&mut self) -> Result<()> {
        // After a failure, the sandbox holds the failed state.
        if self.is_over() {
            return Ok(());
        }

        let began = Instant::now();
        // A baseline shows that the server can run in the sandbox.
        let due = self.first_start.take_if(|progress| {
            progress.next_trial <= began && self.baselines.contains_key(&progress.node)
        });
        let Some(mut progress) = due else { return Ok(()) };
        let Some(mut case) = self.next_case(progress.node, StateCommand::NextOfFirstStart)? else {
            return Ok(());
        };

        case.state.form = CrashState::WHOLE;
        let mut patience = self.first_patience(progress.node);
        if !progress.has_passed {
            // On the earliest states, the server repeats its whole initialisation.
            patience.limit = full_limit(&self.settings.plan);
        }

        match self.attempt(&mut case, patience)? {
            Some(TrialResult::Started) => {
                progress.has_passed = true;
                self.record(&case, TrialResult::Started);
            }
            Some(TrialResult::Invalid(failure))
                if failure.kind == StateFailureKind::Exit && progress.has_passed =>
            {
                if let Some(TrialResult::Invalid(again)) = self.attempt(&mut case, patience)?
                    && again.kind == failure.kind
                {
                    let result = match &case.doubt {
                        Some(why) => again.doubted(why),
                        None => TrialResult::Unknown(again.what),
                    };
                    self.record(&case, result);
                    return Ok(());
                }
            }
            _ => {}
        }

        progress.next_trial = Instant::now() + began.elapsed() * FIRST_START_PAUSE_FACTOR;
        self.first_start = Some(progress);
        Ok(())
    }

    /// Sleeps for `duration`, or until the search is over.
    fn rest(&self, duration: Duration) {
        let end = Instant::now() + duration;
        while !self.is_over() && Instant::now() < end {
            std::thread::sleep(PAUSE.min(end - Instant::now()));
        }
        // Trials keep the machine busy, and a silence on a busy machine proves nothing.
        while !self.is_over() && *self.links.is_undecided.borrow() {
            std::thread::sleep(PAUSE);
        }
    }

    /// Takes the next snapshot of a node, and returns its first state. Returns `None` if there is no snapshot, if a
    /// fault has damaged or replaced the node's files, or if the node's incarnation at that time is unknown.
    fn next_case(&mut self, node: NodeId, command: StateCommand) -> Result<Option<Case>> {
        let is_first_start = command == StateCommand::NextOfFirstStart;
        let StateReply::Current(moment, time) = self.sandbox.tell(node, command)? else {
            return Ok(None);
        };
        let time = Nanos((time.as_nanos() as u64).saturating_sub(self.origin_ns));

        // The history is read afterwards, so it has the start of every fault that has changed the command.
        let mut spec = self.sandbox.spec(node)?;
        self.past.follow(&mut self.history)?;

        // The member may have been replaced since the snapshot, and the server must start as the one that it was then.
        let replacements_then = self.past.replacements(node, time);
        let replacements_now = self.past.replacements(node, self.settings.recorder.now());
        if replacements_then == replacements_now && self.past.is_undisturbed(node, time) {
            self.incarnations.insert((node, replacements_now), spec.incarnation);
        }
        let Some(&incarnation) = self.incarnations.get(&(node, replacements_then)) else {
            return Ok(None);
        };
        spec.incarnation = incarnation;

        self.baselines.retain(|node, case| self.past.is_undisturbed(*node, case.state.time));
        let reads = self.final_reads();
        let expectation = self.past.expectation(time, reads, &mut self.random).map(Rc::new);
        let state =
            CrashState { node, time, moment, form: 0, survived: String::new(), is_first_start };
        let case = Case { state, spec, expectation, is_baseline: false, doubt: None, end: None };
        Ok(self.past.is_undisturbed(node, time).then_some(case))
    }

    /// Returns the final reads of the workload, unless they depend on the time or on answers that came after a state.
    fn final_reads(&self) -> Vec<Invocation> {
        let Some(generator) = &self.links.generator else { return Vec::new() };
        if !self.settings.asks_clients() {
            return Vec::new();
        }
        let reads = generator.lock().final_reads();
        let workload = self.settings.workload;
        let is_timeless = workload.properties().object != Object::Other
            || workload.check() == "isolation"
            || workload.name() == ExternalModel::NAME
            || (workload.quiet().is_zero() && reads.iter().all(|read| read.value.is_null()));
        if is_timeless { reads } else { Vec::new() }
    }

    /// Tries the states of a snapshot, which are numbered by `form`, until one has passed and one has failed or none
    /// is left. Then decides what the first new failure proves. A brief look begins with the state in which all
    /// unsynced data survives, and ends at the first state that passes.
    fn try_snapshot(&mut self, mut case: Case, is_brief: bool) -> Result<()> {
        let node = case.state.node;
        let mut passed = None;
        let mut failed = None;

        let only_synced = 0;
        let extremes = if is_brief {
            [CrashState::WHOLE, only_synced]
        } else {
            [only_synced, CrashState::WHOLE]
        };
        let torn_forms = 2..;
        for form in extremes.into_iter().chain(torn_forms) {
            if passed.is_some() && (is_brief || failed.is_some()) {
                break;
            }

            case.state.form = form;
            let patience = self.first_patience(node);
            let began = Instant::now();
            let mut result = self.attempt(&mut case, patience)?;
            // A result that arrives after the end of the search is discarded.
            if result.is_some() && self.is_over() {
                result = None;
            }

            match result {
                // Nothing is unsynced, so there is only the first state.
                None if is_brief && form == CrashState::WHOLE && !self.is_over() => {}
                None => break,
                Some(TrialResult::Invalid(failure))
                    if self.failures.iter().any(|known| known.resembles(&failure)) => {}
                Some(TrialResult::Invalid(failure)) => {
                    self.links.stage.send_replace(SearchStage::Confirming);
                    failed.get_or_insert((case.clone(), failure, began.elapsed()));
                }
                Some(result @ (TrialResult::Unknown(_) | TrialResult::Unconfirmed(_))) => {
                    self.record(&case, result)
                }
                Some(result @ (TrialResult::Started | TrialResult::Valid)) => {
                    self.record(&case, result);
                    self.note_pass(&case, began.elapsed())?;
                    passed = Some(case.clone());
                }
            }
        }

        let Some((case, failure, took)) = failed else { return Ok(()) };
        self.decide(case, failure, took, passed)
    }

    /// Returns the patience for the first trial of a state: a multiple of the node's slowest pass,
    /// or the full limit until a state has passed.
    fn first_patience(&self, node: NodeId) -> Patience {
        let limit = match self.slowest.get(&node) {
            Some(slowest) => LEAST_LIMIT.max(*slowest * SLOWNESS_LIMIT),
            None => full_limit(&self.settings.plan),
        };
        Patience { limit, rest: Duration::ZERO, starts_twice: true }
    }

    /// Tries to confirm a failed trial, and records the result. A confirmed state stays in the sandbox's folder.
    /// The parameters are those of [`Self::confirm`].
    fn decide(
        &mut self,
        mut case: Case,
        failure: StateFailure,
        took: Duration,
        passed: Option<Case>,
    ) -> Result<()> {
        let starts_twice = failure.killed.is_some();
        let result = self.confirm(&mut case, &failure, took, passed)?;
        let is_confirmed = matches!(result, TrialResult::Invalid(_));
        match &result {
            TrialResult::Invalid(confirmed) => self.failures.push(confirmed.clone()),
            // A failure that the sandbox may explain is remembered too, so that similar failures are passed over.
            TrialResult::Unconfirmed(_) if case.doubt.is_some() => self.failures.push(failure),
            _ => {}
        }

        if let (TrialResult::Invalid(_) | TrialResult::Unconfirmed(_), Some(end)) =
            (&result, case.end)
        {
            self.links.first_end.get_or_init(|| end);
        }

        let has_ended = matches!(&result, TrialResult::Invalid(failure) if failure.kind == StateFailureKind::Exit);
        self.record(&case, result);
        if has_ended {
            // Without this record, `retest` only replays the run.
            let _ = self.keep_restart(&case, took, starts_twice);
        }

        self.links.stage.send_replace(if is_confirmed {
            SearchStage::Failed
        } else {
            SearchStage::Trying
        });
        if is_confirmed {
            // The server has changed the files, so write the state again for the user.
            let is_baseline = false;
            self.sandbox.write_state(&case.spec, is_baseline, case.state.form)?;
            self.sandbox.copy_surroundings(&case.spec, SystemTime::now())?;
            self.sandbox.write_command(&case.spec)?;
        }
        Ok(())
    }

    /// Repeats a confirmed exit without any reads, as `retest` will, and keeps how often the server ends.
    fn keep_restart(&self, case: &Case, took: Duration, starts_twice: bool) -> Result<()> {
        let patience =
            Patience { limit: full_limit(&self.settings.plan), rest: took * 2, starts_twice };
        // The first trial and its confirmation count, unless they had reads.
        let earlier = if case.expectation.is_none() { 2 } else { 0 };
        let folder = &self.sandbox.folder;
        let mut restart = Restart::new(folder, &case.state, &case.spec, patience.rest, earlier);
        let mut case = Case { expectation: None, ..case.clone() };

        // The folder keeps the log of the trial that confirmed the failure.
        let log = &folder.log;
        let confirming_log = folder.root.join("confirming-log");
        log.rename(&confirming_log)?;
        for _ in earlier..STARTS_ON_FAILED_STATE {
            restart.count(self.attempt(&mut case, patience).ok().flatten().as_ref());
        }
        confirming_log.rename(log)?;
        restart.write(folder)
    }

    /// Notes how long a passed trial took. The first state of a node that passes becomes its baseline.
    fn note_pass(&mut self, case: &Case, took: Duration) -> Result<()> {
        let node = case.state.node;
        self.vain_snapshots.remove(&node);
        let slowest = self.slowest.entry(node).or_default();
        *slowest = took.max(*slowest);
        if let Entry::Vacant(baseline) = self.baselines.entry(node) {
            self.sandbox.tell(node, StateCommand::KeepBaseline)?;
            baseline.insert(Case { is_baseline: true, ..case.clone() });
        }
        Ok(())
    }

    /// Runs the controls and repeats a failed trial, with all the time that the system claims. `took` is how long the
    /// failed trial ran, and `passed` is a state of the same snapshot that passed. The result is invalid only if both
    /// controls pass, the failure comes again, and the harness cannot have caused it.
    fn confirm(
        &self,
        case: &mut Case,
        failure: &StateFailure,
        took: Duration,
        passed: Option<Case>,
    ) -> Result<TrialResult> {
        let rest = self.confirmation_rest(failure, took);
        let starts_twice = failure.killed.is_some();
        let patience = Patience { limit: full_limit(&self.settings.plan), rest, starts_twice };
        let first_doubt = case.doubt.take();

        // A server that the sandbox has never let run shows nothing by a crash.
        let can_run = first_doubt.is_none() || !self.baselines.is_empty();
        let has_crashed = can_run && case.end.is_some_and(|end| end.kind == ExitKind::Crash);
        let unconfirmed = |why: &str| {
            let why = if self.is_over() { RUN_ENDED } else { why };
            let why = first_doubt.as_deref().unwrap_or(why);
            Ok(if has_crashed { failure.unconfirmed(why) } else { failure.doubted(why) })
        };

        if !self.control_passes(passed, failure, patience)? {
            return unconfirmed("no other state of that crash point passed");
        }
        let baseline = self.baselines.get(&case.state.node).cloned();
        if !self.control_passes(baseline, failure, patience)? {
            return unconfirmed("a state that had passed fails too");
        }

        match self.attempt(case, patience)? {
            Some(TrialResult::Invalid(again)) if again.kind == failure.kind => {
                Ok(match &case.doubt {
                    Some(why) => again.unconfirmed(why),
                    None => TrialResult::Invalid(again),
                })
            }
            Some(TrialResult::Unknown(_)) if self.is_over() => Ok(failure.unconfirmed(RUN_ENDED)),
            Some(result @ TrialResult::Unknown(_)) if !has_crashed => Ok(result),
            // The first answer came before the time that the system may take to converge.
            Some(TrialResult::Valid)
                if failure.kind == StateFailureKind::WrongAnswer && !rest.is_zero() =>
            {
                Ok(TrialResult::Valid)
            }
            _ => unconfirmed("that did not happen again"),
        }
    }

    /// Returns how long a server must run before it is judged, in the trials that confirm a
    /// `failure`. `took` is how long the failed trial ran.
    fn confirmation_rest(&self, failure: &StateFailure, took: Duration) -> Duration {
        let TrialSettings { plan, workload, .. } = self.settings;
        let converges =
            self.settings.has_weak_registers() || plan.consistency.as_deref() == Some("eventual");
        match failure.kind {
            // A server that ends after some time on any state must do so in the controls too.
            StateFailureKind::Exit => took * 2,
            StateFailureKind::WrongAnswer if converges => CONVERGENCE_TIME,
            StateFailureKind::WrongAnswer => workload.quiet(),
            StateFailureKind::NotServed => Duration::ZERO,
        }
    }

    /// Runs the trial of a control, and returns whether it passes. A missing control does not pass.
    fn control_passes(
        &self,
        control: Option<Case>,
        failure: &StateFailure,
        patience: Patience,
    ) -> Result<bool> {
        let Some(mut control) = control else { return Ok(false) };
        let mut passes = |patience| -> Result<bool> {
            let result = self.attempt(&mut control, patience)?;
            Ok(matches!(result, Some(TrialResult::Started | TrialResult::Valid)))
        };
        // The wrong answer came without a rest, so a control that is right at once needs none.
        let may_skip_rest =
            failure.kind == StateFailureKind::WrongAnswer && !patience.rest.is_zero();
        if may_skip_rest && passes(Patience { rest: Duration::ZERO, ..patience })? {
            return Ok(true);
        }
        passes(patience)
    }

    /// Runs one trial. Returns `None` if the snapshot has no such state. Notes in `case` what has survived and, after
    /// a failure, how the harness may have caused it.
    fn attempt(&self, case: &mut Case, patience: Patience) -> Result<Option<TrialResult>> {
        let Case { state, spec, expectation, is_baseline, doubt, end } = case;
        let Some(survived) = self.sandbox.write_state(spec, *is_baseline, state.form)? else {
            return Ok(None);
        };
        state.survived = survived;
        let now = SystemTime::now();
        let age = Duration::from_nanos(self.settings.recorder.now().0 - state.time.0);
        let taken = now - age;
        let changes = self.sandbox.copy_surroundings(spec, taken).map_err(|error| {
            Error::other(format!("cannot copy the folders of {}: {error}", state.node))
        })?;
        let trial = Trial::start(self.settings, &self.sandbox, spec, patience)?;
        let outcome = trial.run(spec, state.is_first_start, expectation.as_deref())?;
        *end = outcome.end;
        if let TrialResult::Invalid(_) = &outcome.result {
            let changed_file = changes.used().map(|path| {
                format!("{} is outside `{{data}}` and has changed since", path.display())
            });
            *doubt = outcome.doubt.or(changed_file);
        }
        Ok(Some(outcome.result))
    }

    fn record(&self, case: &Case, result: TrialResult) {
        let is_judged = !matches!(result, TrialResult::Unknown(_) | TrialResult::Unconfirmed(_));
        if is_judged && !case.state.is_first_start {
            let mut log = self.links.moments.lock();
            log.catalog.count_state(&case.state.moment);
        }
        self.links.records.append(&StateRecord::Trial { state: case.state.clone(), result });
    }
}
