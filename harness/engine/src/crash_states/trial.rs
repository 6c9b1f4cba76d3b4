//! One trial: a server starts on a crash state, and is watched or asked.
//!
//! A single node gets the workload's recovery operations and some final reads. They continue the history that the live
//! run had at the time of the state, and the workload's checker judges the whole. The server is then killed, started
//! again and read again, because damage that one start leaves in place can hide later writes from the next.
//!
//! A member of a cluster cannot serve without its peers, so it only has to keep running.

use super::past::Expectation;
use crate::NewClient;
use deploy::launcher::ExitStatus;
use deploy::{Sandbox, SandboxServer};
use history::{Event, Header, History, Kind, NodeId, Order, Process};
use plans::Plan;
use recording::recorder::Recorder;
use records::crash_states::{StateFailure, StateFailureKind, TrialResult};
use records::fatal_error;
use records::logs::exit_kind::ExitKind;
use records::logs::{LogFile, dead_threads};
use serde_json::Value;
use std::cell::Cell;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use systems::{ClientObservers, ClientSettings, NodeSpec, Route};
use tokio::runtime::Handle;
use verdict::judging::crash_states::judge_answers;
use workloads::{Completion, Invocation, KvClient, Object, Workload};

/// The shortest and the longest pause between two looks at the server.
const SHORTEST_PAUSE: Duration = Duration::from_millis(3);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);
/// How long a member must keep running once it listens or has called a peer. Many servers listen before they read
/// their data.
const RUNNING_TIME_AFTER_EITHER: Duration = Duration::from_secs(1);
/// How long a member must keep running once it has done both.
const RUNNING_TIME_AFTER_BOTH: Duration = Duration::from_millis(50);
/// How long the switch may need to count the last packet of a server.
const PACKET_DELAY: Duration = Duration::from_millis(200);
/// A single node never gets the recovery operations of this one, so their keys and values are unused.
const ABSENT_NODE: NodeId = NodeId(2);
const OTHER_ABSENT_NODE: NodeId = NodeId(3);
const NO_PEERS: &str = "it had called its peers in vain";
const RESTARTED: &str = "`restart_on` allows that exit";
/// How long a server that has panicked gets to finish its message and to end.
const PANIC_TIME: Duration = Duration::from_millis(300);
/// How long the processes of a killed server may take to end.
const RELEASE_LIMIT: Duration = Duration::from_secs(1);

/// What all trials of a run share.
pub(super) struct TrialSettings {
    pub(super) plan: Plan,
    pub(super) first_start_node: Option<NodeId>,
    pub(super) workload: &'static dyn Workload,
    pub(super) header: Header,
    pub(super) recorder: Arc<Recorder>,
    /// The client of a user's test.
    pub(super) new_client: Option<NewClient>,
    pub(super) cancelled: Arc<AtomicBool>,
}

impl TrialSettings {
    pub(super) fn asks_clients(&self) -> bool {
        self.plan.nodes == 1 && !self.plan.has_only_programs()
    }

    /// The workload `api` proves a difference only by waiting, for which a trial has no time.
    pub(super) fn judges_answers(&self) -> bool {
        self.asks_clients() && self.workload.name() != workloads::api::NAME
    }

    /// Returns the workload's recovery operations for an attempt. The first is a write.
    fn recovery(&self, attempt: u64) -> Vec<Invocation> {
        let TrialSettings { plan, workload, .. } = self;
        let functions = plan.functions(*workload);
        let mut steps = workload.recovery(ABSENT_NODE, attempt);
        steps.retain(|step| functions.contains(&step.f));
        // The item stays in its queue, so that it can be found after the restart.
        if self.has_queues() {
            steps.truncate(1);
        }
        steps
    }

    fn has_queues(&self) -> bool {
        matches!(self.workload.properties().object, Object::Queue | Object::UnorderedQueue)
    }

    /// Returns whether a final read, or a recovery operation after the first, changes nothing.
    fn only_reads(&self, step: &Invocation) -> bool {
        let workload = self.workload;
        workload.check() == "isolation" || workload.properties().reads.contains(&step.f)
    }

    pub(super) fn has_weak_registers(&self) -> bool {
        workloads::register_model(self.workload, self.plan.consistency.as_deref()).is_some()
    }
}

/// How much time a server gets.
#[derive(Clone, Copy)]
pub(super) struct Patience {
    /// The time for each step, without what a busy machine takes.
    pub(super) limit: Duration,
    /// How long a single node rests before it is read, and how long a member is watched at least.
    pub(super) rest: Duration,
    /// Whether a single node that has passed is killed and started again.
    pub(super) starts_twice: bool,
}

/// How the server of a trial has ended.
#[derive(Clone, Copy)]
pub(super) struct ServerEnd {
    pub(super) kind: ExitKind,
    /// `None` if the process has survived its panic.
    pub(super) status: Option<ExitStatus>,
    /// Whether `restart_on` allows this end.
    pub(super) asks_restart: bool,
}

pub(super) struct Outcome {
    pub(super) result: TrialResult,
    pub(super) end: Option<ServerEnd>,
    /// How the harness may have caused a failure.
    pub(super) doubt: Option<String>,
}

/// Ends a trial early with its result.
type Progress<T = ()> = Result<T, TrialResult>;

pub(super) struct Trial<'a> {
    settings: &'a TrialSettings,
    sandbox: &'a Sandbox,
    server: SandboxServer<'a>,
    node: NodeId,
    /// The sandbox's copy of the shared folder.
    shared: PathBuf,
    patience: Patience,
    events: Vec<Event>,
    last_process: u64,
    /// Whether the read among the recovery operations has returned a value.
    has_shown_write: bool,
    end: Cell<Option<ServerEnd>>,
}

impl<'a> Trial<'a> {
    /// Starts the server on the state that is in the sandbox.
    pub(super) fn start(
        settings: &'a TrialSettings,
        sandbox: &'a Sandbox,
        spec: &NodeSpec,
        patience: Patience,
    ) -> io::Result<Self> {
        let server = sandbox.start(spec)?;
        Ok(Self {
            settings,
            sandbox,
            server,
            node: spec.node,
            shared: sandbox.folder.copy_of(&records::shared_folder(&spec.data)).path(),
            patience,
            events: Vec::new(),
            last_process: 0,
            has_shown_write: false,
            end: Cell::new(None),
        })
    }

    /// Tries the server to its end. On a state of the first start, even a single node only has to keep running.
    pub(super) fn run(
        mut self,
        spec: &NodeSpec,
        is_first_start: bool,
        expectation: Option<&Expectation>,
    ) -> io::Result<Outcome> {
        self.sandbox.folder.first_log.remove()?;
        if is_first_start || !self.settings.asks_clients() {
            let result = self.with_restarts(spec, None, |trial, _| trial.watch())?;
            return Ok(self.outcome(result));
        }

        let first = self.with_restarts(spec, expectation, Self::ask)?;
        let expectation = match first {
            _ if !self.patience.starts_twice => return Ok(self.outcome(first)),
            TrialResult::Valid => expectation,
            TrialResult::Started => None,
            _ => return Ok(self.outcome(first)),
        };
        // The sandbox may have kept the first server from repairing its files.
        let first_doubt = self.sandbox.own_error(self.node);

        // Dropping the server kills it. A start also reboots the machine, but the files lose nothing.
        let killed = self.settings.recorder.now();
        drop(self.server);
        await_release(self.sandbox, spec, self.patience);
        self.sandbox.folder.log.rename(&self.sandbox.folder.first_log)?;
        let mut trial = Self { server: self.sandbox.start(spec)?, ..self };

        let mut result = trial.with_restarts(spec, expectation, Self::ask_again)?;
        if let TrialResult::Invalid(failure) = &mut result {
            failure.killed = Some(killed);
        }
        let outcome = trial.outcome(result);
        Ok(Outcome { doubt: outcome.doubt.or(first_doubt), ..outcome })
    }

    /// Makes a `test` of the server, and repeats it with a new server after each exit that `restart_on` allows.
    fn with_restarts(
        &mut self,
        spec: &NodeSpec,
        mut expectation: Option<&Expectation>,
        test: impl Fn(&mut Self, Option<&Expectation>) -> Progress<TrialResult>,
    ) -> io::Result<TrialResult> {
        let earlier_events = self.events.len();
        let mut exception: Option<StateFailure> = None;

        loop {
            self.end.set(None);
            let ended = test(self, expectation);
            let result = ended.unwrap_or_else(|early| early);
            let TrialResult::Invalid(failure) = result else {
                return Ok(exception.map_or(result, |failure| failure.unconfirmed(RESTARTED)));
            };

            let asks_restart = self.end.get().is_some_and(|end| end.asks_restart);
            if !asks_restart || !self.server.restart(spec)? {
                return Ok(TrialResult::Invalid(failure));
            }
            // After an exception, a later success only makes the failure unconfirmed.
            if self.end.get().is_some_and(|end| end.kind == ExitKind::Exception) {
                exception = Some(failure);
            }

            // The operations so far may have changed the data, so it cannot be judged any more.
            if self.events.len() > earlier_events {
                expectation = None;
            }
        }
    }

    fn outcome(&self, result: TrialResult) -> Outcome {
        let doubt = match &result {
            TrialResult::Invalid(failure) => {
                let of_trial = self.doubt(failure).map(str::to_owned);
                of_trial.or_else(|| self.sandbox.own_error(self.node))
            }
            _ => None,
        };
        Outcome { result, end: self.end.get(), doubt }
    }

    /// Says why a failure of this trial cannot accuse the server, even if it is confirmed.
    fn doubt(&self, failure: &StateFailure) -> Option<&'static str> {
        let is_member = !self.settings.asks_clients();
        match failure.kind {
            StateFailureKind::Exit if is_member && self.server.has_traffic() => Some(NO_PEERS),
            StateFailureKind::NotServed if is_member => Some("it may have waited for a peer"),
            StateFailureKind::NotServed if self.settings.plan.recovery_unclaimed => {
                Some("the system claims no `recovery_limit`")
            }
            _ => None,
        }
    }

    /// Waits until a server that no client asks listens or calls a peer, and has then kept running for a while.
    fn watch(&self) -> Progress<TrialResult> {
        let began = Instant::now();
        let mut listened: Option<Instant> = None;
        let mut called: Option<Instant> = None;

        loop {
            self.pause(began)?;
            if listened.is_none() && self.server.is_listening() {
                listened = Some(Instant::now());
            }
            if called.is_none() && self.server.has_traffic() {
                called = Some(Instant::now());
            }

            let since_listening = listened.map_or(Duration::ZERO, |time| time.elapsed());
            let since_call = called.map_or(Duration::ZERO, |time| time.elapsed());
            let has_started = since_listening.max(since_call) > RUNNING_TIME_AFTER_EITHER
                || since_listening.min(since_call) > RUNNING_TIME_AFTER_BOTH;
            if has_started && began.elapsed() >= self.patience.rest {
                return Ok(TrialResult::Started);
            }

            if listened.is_none() && called.is_none() && self.is_late(began) {
                // The time is up, so this fails the trial.
                self.retry(began, "listen or call a peer")?;
            }
        }
    }

    /// Performs the recovery operations on a single node. With an `expectation`, also performs and judges its reads.
    fn ask(&mut self, expectation: Option<&Expectation>) -> Progress<TrialResult> {
        let mut client = self.await_port()?;
        self.continue_history(expectation);
        self.recover(&mut client)?;
        self.judge_reads(&mut client, expectation.map(|expectation| expectation.reads.clone()))
    }

    /// Reads from a restarted server what it has acknowledged. Judges the answers if there is an `expectation`.
    ///
    /// Apart from queues, nothing is written, because some workloads expect that no change follows a final read.
    fn ask_again(&mut self, expectation: Option<&Expectation>) -> Progress<TrialResult> {
        let mut client = self.await_port()?;
        let mut reads = Vec::from_iter(self.settings.recovery(1).into_iter().skip(1));
        reads.retain(|step| self.settings.only_reads(step));
        for read in &reads {
            self.insist(&mut client, |_| read.clone())?;
        }
        if self.settings.has_queues() {
            // No operation only reads a queue, so a write to another queue must show that the server is ready.
            let workload = self.settings.workload;
            self.insist(&mut client, |attempt| {
                workload.recovery(OTHER_ABSENT_NODE, attempt).swap_remove(0)
            })?;
        }
        self.rest()?;
        let Some(expectation) = expectation else { return self.judge_reads(&mut client, None) };

        // Some workloads count an item as lost only if a final read of its key lacks it.
        let written_key = self.settings.recovery(1).into_iter().next().and_then(|write| write.key);
        if let Some(read) = expectation.reads.first()
            && read.key.is_some()
            && written_key.is_some()
        {
            reads = vec![Invocation { key: written_key, ..read.clone() }];
        }
        reads.extend(
            expectation.reads.iter().filter(|read| self.settings.only_reads(read)).cloned(),
        );
        self.judge_reads(&mut client, Some(reads))
    }

    /// Waits until the server listens, and returns a client.
    fn await_port(&self) -> Progress<Box<dyn KvClient>> {
        let began = Instant::now();
        while !self.server.is_listening() {
            self.retry(began, "open its port")?;
        }
        self.client()
    }

    /// Performs the final `reads`, and judges the whole history. Without reads, the server only has to be alive.
    fn judge_reads(
        &mut self,
        client: &mut Box<dyn KvClient>,
        reads: Option<Vec<Invocation>>,
    ) -> Progress<TrialResult> {
        let TrialSettings { plan, workload, .. } = self.settings;
        self.check_alive()?;
        let Some(reads) = reads else { return Ok(TrialResult::Started) };

        let reads_began = self.settings.recorder.now();
        for mut read in reads {
            if self.settings.has_weak_registers() && self.has_shown_write {
                // This mark means that the read must see every acknowledged write.
                read.value = "final".into();
            }
            self.insist(client, |_| read.clone())?;
        }
        self.check_alive()?;
        if self.has_client_bypassed_network() {
            return Err(unknown("the client did not use the network to reach the server"));
        }

        let header = self.settings.header.clone();
        let events = self.events.clone();
        let mut history = History::from_events(header, events, Order::Time).map_err(unknown)?;
        workload.mark_final_reads(&mut history, reads_began, 1);
        let file = &self.sandbox.folder.history;
        let cancelled = &self.settings.cancelled;
        Ok(judge_answers(plan, *workload, history, file, cancelled))
    }

    /// Fails the trial if the server has ended or panicked, or if an uncaught error has ended one of its threads.
    fn check_alive(&self) -> Progress {
        self.pause(Instant::now())?;
        let log = LogFile { name: self.node.to_string(), path: self.sandbox.folder.log.path() };
        let thread = dead_threads::read(&log).find(|thread| !thread.is_ordinary);
        // The error may have ended an earlier process, which `restart_on` allows.
        if !self.server.restart_codes().is_empty() {
            return Ok(());
        }
        let Some(thread) = thread else { return Ok(()) };

        self.end.set(Some(ServerEnd { kind: ExitKind::Crash, status: None, asks_restart: false }));
        let what = format!("{} lost a thread{}", self.node, error_suffix(&thread.lines));
        let kind = StateFailureKind::Exit;
        let details = thread.lines;
        Err(TrialResult::Invalid(StateFailure { kind, what, details, check: None, killed: None }))
    }

    /// Starts the trial's history with the events of the live run, and notes their highest process.
    fn continue_history(&mut self, expectation: Option<&Expectation>) {
        self.events = expectation.map(|expectation| expectation.events.clone()).unwrap_or_default();
        for event in &self.events {
            if let Process::Client(number) = event.process {
                self.last_process = number.max(self.last_process);
            }
        }
    }

    /// Returns whether the user's client got its answers without a packet to the sandboxed server.
    fn has_client_bypassed_network(&self) -> bool {
        // A built-in client always uses the network, but the packets of its proxy are not counted.
        let is_program = self.sandbox.live.tested_system().profile().clients.is_program;
        let is_built_in = !is_program && self.settings.new_client.is_none();
        self.settings.plan.has_client_program() && !is_built_in && !self.server.has_traffic()
    }

    /// Performs the recovery operations, and rests after the first.
    fn recover(&mut self, client: &mut Box<dyn KvClient>) -> Progress {
        let settings = self.settings;
        // The operations are built anew for each attempt. Those of the first attempt give their number.
        for step in 0..settings.recovery(1).len() {
            let answer =
                self.insist(client, |attempt| settings.recovery(attempt).swap_remove(step))?;
            self.has_shown_write = !answer.is_null();
            if step == 0 {
                self.rest()?;
            }
        }
        Ok(())
    }

    fn rest(&self) -> Progress {
        let began = Instant::now();
        while began.elapsed() < self.patience.rest {
            self.pause(began)?;
        }
        Ok(())
    }

    fn client(&self) -> Progress<Box<dyn KvClient>> {
        let traffic = &self.sandbox.traffic;
        let settings = &ClientSettings {
            route: Route::Node(self.node),
            addresses: traffic
                .client_address(self.node)
                .map(|at| (self.node, at))
                .into_iter()
                .collect(),
            attempt: self.settings.plan.attempt,
            lease_reads: false,
            first: 0,
            workload: self.settings.workload.name(),
        };
        let system = self.sandbox.live.tested_system();
        match &self.settings.new_client {
            Some(new_client) => Ok(new_client(settings, &ClientObservers::discarding())),
            None => system
                .isolated_client(traffic.clients_host().as_ref(), &self.shared, settings)
                .map_err(unknown),
        }
    }

    /// Repeats an operation until it succeeds, and returns its answer. `invocation` gets the number of the attempt,
    /// and each attempt is recorded as a new process. The trial fails when its time is up. A read that may wait for
    /// another state gets one attempt, and yields null if that fails.
    fn insist(
        &mut self,
        client: &mut Box<dyn KvClient>,
        invocation: impl Fn(u64) -> Invocation,
    ) -> Progress<Value> {
        let workload = self.settings.workload;
        let deadline = self.settings.plan.deadline;
        let mut began = None;
        let mut attempt = 0;

        loop {
            attempt += 1;
            let invocation = invocation(attempt);
            self.drive(client.ready())?;
            let began = *began.get_or_insert_with(Instant::now);

            self.last_process += 1;
            let process = Process::Client(self.last_process);
            self.record(process, &invocation, Kind::Invoke, invocation.value.clone(), None);
            let answer = workloads::perform(workload, client.as_mut(), &invocation, deadline);
            let (kind, error) = match self.drive(tokio::time::timeout(deadline * 2, answer))? {
                Ok(Completion::Ok(value)) => {
                    self.record(process, &invocation, Kind::Ok, value.clone(), None);
                    return Ok(value);
                }
                Ok(Completion::Fail { error }) => (Kind::Fail, error),
                Ok(Completion::Info { error }) => (Kind::Info, error),
                Err(_) => (Kind::Info, "timeout".to_owned()),
            };

            let may_wait = workload.properties().reads.contains(&invocation.f)
                && workload.waiting_functions().unwrap_or_default().contains(invocation.f);
            if !may_wait {
                self.retry(began, &format!("serve a {} (`{error}`)", invocation.f))?;
            }

            self.record(process, &invocation, kind, invocation.value.clone(), Some(error));
            if kind == Kind::Info && !client.is_reusable() {
                *client = self.client()?;
            }
            if may_wait {
                return Ok(Value::Null);
            }
        }
    }

    /// Waits for a client while the server runs.
    fn drive<T>(&self, step: impl Future<Output = T>) -> Progress<T> {
        tokio::pin!(step);
        loop {
            match Handle::current().block_on(tokio::time::timeout(LONGEST_PAUSE, &mut step)) {
                Ok(done) => return Ok(done),
                Err(_) => self.pause(Instant::now())?,
            }
        }
    }

    fn record(
        &mut self,
        process: Process,
        Invocation { f, key, .. }: &Invocation,
        kind: Kind,
        mut value: Value,
        mut error: Option<String>,
    ) {
        // The events continue those of the live run, so they must be masked alike.
        let secrets = self.settings.recorder.secrets();
        secrets.mask_answer(&mut value);
        if let Some(error) = &mut error {
            secrets.mask_error(error);
        }
        let index = self.events.last().map_or(0, |last| last.index + 1);
        let time = self.settings.recorder.now();
        let node = Some(self.node);
        let f = (*f).to_owned();
        let key = key.clone();
        self.events.push(Event { index, time, process, kind, f, key, value, node, error });
    }

    fn is_late(&self, began: Instant) -> bool {
        self.settings.recorder.has_expired(began.elapsed(), self.patience.limit)
    }

    /// Pauses before the next attempt at a step, unless the server has had its time.
    fn retry(&self, began: Instant, step: &str) -> Progress {
        self.pause(began)?;
        if !self.is_late(began) {
            return Ok(());
        }
        let what =
            format!("{} did not {step} within {} s", self.node, self.patience.limit.as_secs());
        let kind = StateFailureKind::NotServed;
        let details = self.sandbox.log_lines();
        Err(TrialResult::Invalid(StateFailure { kind, what, details, check: None, killed: None }))
    }

    /// Waits a little, and ends the trial if the server has ended or panicked, or the run has ended. The pause grows
    /// with the time since the caller `began` to wait.
    fn pause(&self, began: Instant) -> Progress {
        if self.settings.cancelled.load(Ordering::Relaxed) {
            return Err(unknown("the run ended"));
        }

        let pause = (began.elapsed() / 8).clamp(SHORTEST_PAUSE, LONGEST_PAUSE);
        let exit_status = self.server.exit(pause).map_err(unknown)?;
        let panic = self.server.panic();
        let has_panicked = panic.is_some();
        let status = match exit_status {
            // A server that has panicked gets some time to exit.
            None if has_panicked => self.server.exit(PANIC_TIME).map_err(unknown)?,
            status => status,
        };

        let (how, details) = match (status, panic) {
            (Some(status), _) => (format!("ended by itself ({status})"), self.sandbox.log_lines()),
            // More lines of the panic may have been written meanwhile.
            (None, Some(lines)) => ("crashed".to_owned(), self.server.panic().unwrap_or(lines)),
            (None, None) => return Ok(()),
        };
        let what = format!("{} {how}{}", self.node, error_suffix(&details));

        let codes = self.server.restart_codes();
        let kind = match status {
            Some(status) if !has_panicked => ExitKind::of(status, &details, codes),
            _ => ExitKind::Crash,
        };
        let is_listed = status.is_some_and(|status| status.is_among(codes));
        let asks_restart = is_listed && kind != ExitKind::Crash;
        self.end.set(Some(ServerEnd { kind, status, asks_restart }));

        if !self.settings.asks_clients() {
            std::thread::sleep(PACKET_DELAY);
            // A member may give up in an orderly way if its state needs the help of peers.
            if self.server.has_traffic() && kind != ExitKind::Crash {
                return Err(unknown(format!("{what}; but {NO_PEERS}")));
            }
        }

        Err(match status {
            Some(ExitStatus::Signal(libc::SIGKILL)) => unknown(what + "; memory may have run out"),
            _ => TrialResult::Invalid(StateFailure {
                kind: StateFailureKind::Exit,
                what,
                details,
                check: None,
                killed: None,
            }),
        })
    }
}

/// Waits until a killed server has released its port, and with it its locks. Its processes end a little after the kill.
fn await_release(sandbox: &Sandbox, spec: &NodeSpec, patience: Patience) {
    let began = Instant::now();
    let port = spec.addresses.map(|fixed| fixed.own.client);
    while port.is_some_and(|at| sandbox.traffic.is_listening(spec.node, at))
        && began.elapsed() < RELEASE_LIMIT
    {
        std::thread::sleep(SHORTEST_PAUSE);
    }
    // A process without the port may hold a lock for longer. That must not happen when a failure is confirmed.
    std::thread::sleep(patience.rest.min(RELEASE_LIMIT));
}

/// Returns a colon and the fatal error in a log, or else its last line. Empty for an empty log.
fn error_suffix(log_lines: &[String]) -> String {
    match fatal_error::find(log_lines) {
        Some(error) => format!(": {}", error.message),
        None => log_lines.last().map(|line| format!(": {line}")).unwrap_or_default(),
    }
}

fn unknown(why: impl ToString) -> TrialResult {
    TrialResult::Unknown(why.to_string())
}
