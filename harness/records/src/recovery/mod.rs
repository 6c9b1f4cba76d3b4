//! Decides whether a system has recovered, and whether it did so in time.
//!
//! [`RecoveryMonitor`] is a state machine without I/O and without a clock. The recorder feeds it while a run goes on,
//! and the check `recovery` feeds it the same events from the files. So the engine waits for what the verdict demands.
//!
//! ```text
//!             last heal              serves as before
//! disturbed ───────────▶ recovering ─────────────────▶ healthy
//!     ▲                      │ a duty takes the whole limit │
//!     └─ any fault           └──────▶ overdue ◀─────────────┘
//! ```
//!
//! A *calm period* lasts from the start of the work, or from a heal that leaves no fault in effect, to the next fault. In
//! each, the system has [duties](Duty): every node serves (`service`) and goes on serving (`relapses`), every function
//! works again (`functions`), no key stays stuck (`keys`), replicas catch up (`health`) and keep their roles and their
//! pace (`replicas`), and shards end what they began (`shards`). One rule holds for all of them: a duty is late if it
//! stayed open for the recovery limit, not counting the time that the nodes lost to a busy machine (`lost_time`), unless
//! they only refused (`refusals`). A duty that the next fault cuts short proves nothing.
//!
//! `failover` says what a system claims for the time of a fault. The state machine does not judge that time.
//!
//! `delays` lists the duties, and finds those that were late.

mod delays;
mod failover;
mod functions;
mod health;
mod keys;
mod lost_time;
mod redirect;
mod refusals;
mod relapses;
mod replicas;
mod service;
mod shards;
mod streak;
mod waits;

pub use delays::{Delay, Duty, Service};
pub use functions::{Function, LEAST_EXPLAINED};
pub use health::{Baseline, NodeProgress};
pub use lost_time::{Loss, LostTime, Wait, time_between};
pub use redirect::{UNKNOWN_REDIRECT, error_of_declined, is_redirect, is_refusal};
pub use refusals::Refusals;
pub use replicas::{Deficit, PROBE_START_DELAY};
pub use shards::ShardDuty;
pub use streak::{Access, Attempt, Streak, is_long_pause};
pub use waits::{Timeout, WaitRecord};

use super::event::Phase;
use super::shards::ShardEvent;
use super::{Absence, ExitCause, Observed};
use functions::FunctionDuties;
use health::Health;
use history::{Nanos, NodeId};
use keys::KeyDuties;
use redirect::DECLINED;
use replicas::ReplicaDuties;
use service::ServiceDuties;
use shards::ShardDuties;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use workloads::Properties;

/// How often a client is replaced within one limit, at most. Its start may be expensive.
const CLIENTS_PER_LIMIT: u32 = 10;
/// The same during a fault, where many correct systems are silent for a while.
const CLIENTS_PER_SILENCE: u32 = 5;
/// The id under which the restart of a stuck cluster is active. It disturbs the cluster as a fault does.
const CURE: u64 = u64::MAX;

/// What a system must do after a fault.
#[derive(Clone, Debug, Default)]
pub struct RecoveryClaim {
    pub limit: Duration,
    /// Whether the system itself states the limit.
    pub is_stated: bool,
    /// The nodes that serve clients.
    pub serving: Vec<NodeId>,
    /// The nodes whose log indexes can be compared.
    pub replicas: Vec<NodeId>,
    /// The nodes of each kind. Each kind has its own roles and its own log.
    pub kinds: Vec<Vec<NodeId>>,
    /// What the workload says of its functions, such as which only read.
    pub functions: Properties,
    /// The functions that cannot complete in some state. `None` without a model.
    pub waiting: Option<BTreeSet<&'static str>>,
    /// Whether the nodes may divide the work. They then need neither serve everything nor catch up in time.
    pub may_redirect: bool,
}

impl RecoveryClaim {
    fn may_wait(&self, f: &str) -> bool {
        self.waiting.as_ref().is_some_and(|waiting| waiting.contains(f))
    }
}

/// Something that happened in a run.
pub enum Input<'a> {
    /// A fault began. A handover of keys between shards disables nothing.
    Injected {
        id: u64,
        is_handover: bool,
    },
    Healed {
        id: u64,
    },
    /// The harness gave up on replacing this node.
    ChangeGivenUp(NodeId),
    Invoked,
    Completed(Attempt<'a>),
    Observed(&'a Observed),
    Shards(&'a ShardEvent),
    Lost(Loss),
    /// A node answered a status request, or did not. Like the following inputs, this one exists only during a run.
    Status(NodeId, Option<NodeProgress>),
    /// Whether every shard has a leader and no lasting transaction.
    ShardsSettled(bool),
    Learned(Baseline),
}

/// How far a system has recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RecoveryState {
    Disturbed,
    Recovering,
    /// The next round of faults may begin.
    Healthy,
    /// A duty is open and has missed the stated limit, so further waiting cannot change the verdict.
    Overdue,
}

/// A time without faults.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CalmPeriod {
    pub from: Nanos,
    /// When the next fault began.
    pub to: Option<Nanos>,
    /// The id of the fault that precedes the period. `None` before the first fault.
    pub after: Option<u64>,
}

/// The state machine. Inputs must come in the order of their times.
#[derive(Debug, Default)]
pub struct RecoveryMonitor {
    claim: RecoveryClaim,
    pub lost: LostTime,
    now: Nanos,
    /// The faults in effect by id, and whether each is a handover.
    active: BTreeMap<u64, bool>,
    /// The time since a fault last began or ended. It is calm if only handovers are active.
    period: CalmPeriod,
    /// Whether the workload chooses the operations. After the work, the harness asks every node without a pause.
    is_working: bool,
    /// Whether the last stop has begun. A node that crashes then has served to the end.
    is_stopping: bool,
    /// Whether a stuck cluster was restarted since the last fault began.
    was_cure_tried: bool,
    down: BTreeMap<NodeId, ExitCause>,
    service: ServiceDuties,
    keys: KeyDuties,
    functions: FunctionDuties,
    shards: ShardDuties,
    replicas: ReplicaDuties,
    health: Health,
    /// The duties of this period that the harness stopped waiting for.
    given_up: Vec<Delay>,
    earlier: Vec<(CalmPeriod, Vec<Delay>)>,
    /// The longest wait of clients in the periods that have ended.
    pub longest_earlier: Duration,
}

impl RecoveryMonitor {
    pub fn new(claim: RecoveryClaim, lost: LostTime) -> Self {
        let replicas = ReplicaDuties::new(&claim.kinds, claim.limit);
        Self { claim, lost, replicas, ..Self::default() }
    }

    /// Advances the state machine by one input that happened at `time`. Each injection and each heal begins a new
    /// period.
    pub fn step(&mut self, time: Nanos, input: Input<'_>) {
        self.now = self.now.max(time);

        match input {
            Input::Injected { id, is_handover } => {
                self.begin_period(time, Some(id));
                self.active.insert(id, is_handover);
                self.was_cure_tried = false;
            }
            Input::Healed { id } => {
                self.begin_period(time, Some(id));
                self.active.remove(&id);
            }
            Input::ChangeGivenUp(node) => {
                let wait = Wait { from: self.period.from, to: time, has_ended: false };
                // The change is itself an active fault. Any further fault may have held it up.
                let is_only_fault = self.active.len() == 1;
                if is_only_fault && wait.length() >= self.claim.limit {
                    self.given_up.push(Delay { duty: Duty::Replace(node), wait, attempts: None });
                }
            }
            Input::Invoked => self.shards.note_invocation(time),
            Input::Completed(attempt) => self.complete(time, &attempt),
            Input::Observed(what) => self.observe(time, what),
            Input::Shards(event) => {
                let is_calm_after_fault = self.is_calm() && self.period.after.is_some();
                let since = is_calm_after_fault.then_some(self.period.from);
                self.shards.add(time, event, since, self.claim.limit, &self.lost);
            }
            Input::Lost(loss) => self.lost.add(loss),
            Input::Status(node, progress) => self.health.set_status(node, progress, &self.claim),
            Input::ShardsSettled(are_settled) => self.health.are_shards_settled = Some(are_settled),
            Input::Learned(baseline) => self.health.baseline = baseline,
        }

        self.health.update(self.now, &self.claim, &self.service);
    }

    /// Keeps the delays of the period that ends, and resets all duties. `after` is the fault that began or ended.
    fn begin_period(&mut self, time: Nanos, after: Option<u64>) {
        let waits = self.services().map(|(_, streak)| streak.wait().length());
        self.longest_earlier = waits.fold(self.longest_earlier, Duration::max);
        let delays = self.delays_so_far();
        if !delays.is_empty() {
            self.earlier.push((CalmPeriod { to: Some(time), ..self.period }, delays));
        }
        self.period = CalmPeriod { from: time.max(self.period.from), to: None, after };
        self.service = ServiceDuties::default();
        self.given_up.clear();
        self.keys.begin_period();
        self.functions.begin_period();
        self.shards.begin_period();
        self.replicas.begin_period(after.is_some());
        self.health.begin_period();
    }

    /// Passes an attempt to the duties. Only `keys` and `health` also count the time during a handover as calm.
    fn complete(&mut self, time: Nanos, attempt: &Attempt<'_>) {
        self.shards.note_completion(time);
        if !attempt.was_sent() {
            return;
        }
        let is_in_calm_period = self.is_calm() && attempt.invoked >= self.period.from;
        let is_undisturbed = is_in_calm_period && self.active.is_empty();
        self.functions.add(attempt, is_undisturbed.then_some(self.period), &self.claim);
        if attempt.may_have_waited(&self.claim) {
            return;
        }
        self.keys.add(attempt, is_in_calm_period.then_some(self.period), &self.claim);
        self.health.add(attempt, is_in_calm_period, &self.claim);
        if is_undisturbed {
            self.service.add(attempt, self.is_working, &self.claim);
        }
        // While a node is down, failures do not count towards a relapse.
        if !self.down.is_empty() {
            self.service.relapses.forget_open();
        }
    }

    /// Applies an observation: the phase of the run, which nodes are down, and which have failed to catch up.
    fn observe(&mut self, time: Nanos, what: &Observed) {
        let is_undisturbed = self.is_healed() && self.down.is_empty();
        self.replicas.observe(time, what, is_undisturbed);

        match what {
            Observed::Phase { phase: Phase::Work } if self.period.after.is_none() => {
                self.is_working = true;
                // The limit holds from the first successful write, which precedes the work.
                let relapses = std::mem::take(&mut self.service.relapses);
                self.begin_period(time, None);
                self.service.relapses = relapses;
            }
            Observed::CureBegan { .. } => {
                self.begin_period(time, self.period.after);
                self.active.insert(CURE, false);
                self.was_cure_tried = true;
            }
            Observed::CureEnded => {
                self.begin_period(time, self.period.after);
                self.active.remove(&CURE);
            }
            Observed::Overloaded => self.service.relapses.forgive(),
            Observed::Phase { phase: Phase::Settle } => {
                self.is_working = false;
                self.service.forget_lapsed(time, self.claim.limit);
            }
            Observed::Phase { phase: Phase::Stop } => self.is_stopping = true,
            Observed::Exit { cause: ExitCause::Unexplained, .. } if self.is_stopping => {}
            Observed::Ready { node } => {
                self.down.remove(node);
            }
            Observed::Exit { node, cause, .. } if *cause != ExitCause::Stop => {
                self.down.insert(*node, cause.clone());
            }
            // The panic may have ended the task that serves, and it is reported as a crash already.
            Observed::SurvivedPanic { node, .. } => {
                self.down.insert(*node, ExitCause::Unexplained);
            }
            &Observed::Behind { node, index, target } if self.is_healed() => {
                let wait = self.lost.given_up(self.period.from, time, self.claim.limit);
                let duty = Duty::CatchUp { node, index, target };
                self.given_up.push(Delay { duty, wait, attempts: None });
            }
            _ => {}
        }
    }

    fn is_calm(&self) -> bool {
        self.active.values().all(|is_handover| *is_handover)
    }

    /// Returns whether there were faults, and all have ended.
    fn is_healed(&self) -> bool {
        self.active.is_empty() && self.period.after.is_some()
    }

    pub fn is_healthy(&self) -> bool {
        // The next fault must not repair a node that is about to miss its limit.
        let may_miss =
            self.claim.is_stated && self.replicas.open().any(|delay| !delay.is_doubtful());
        self.active.is_empty() && self.health.is_restored && !may_miss
    }

    /// Returns whether some node lacks its role or is behind, and has time left.
    pub fn awaits_replicas(&self) -> bool {
        let mut waits = self.replicas.open().map(|delay| delay.wait);
        waits.any(|wait| !self.lost.has_expired(wait.from, wait.to, self.claim.limit))
    }

    /// Returns what shows that a running node has never followed.
    pub fn absence(&self, node: NodeId) -> Option<Absence> {
        if self.down.contains_key(&node) { None } else { self.replicas.absence(node) }
    }

    pub fn state(&self) -> RecoveryState {
        // The delay of a replica or a shard has no client attempts, so no success ends it. It counts as over once the
        // cluster is healthy.
        let is_open = |delay: &Delay| {
            !delay.wait.has_ended && (delay.attempts.is_some() || !self.is_healthy())
        };
        if self.delays_so_far().iter().any(|delay| is_open(delay) && self.is_proven(delay)) {
            RecoveryState::Overdue
        } else if self.is_healthy() {
            RecoveryState::Healthy
        } else if self.active.is_empty() {
            RecoveryState::Recovering
        } else {
            RecoveryState::Disturbed
        }
    }

    /// Returns the nodes that are stuck, if the cluster is overdue and a restart may help. Empty if no delay names a node.
    pub fn curable_nodes(&self) -> Option<Vec<NodeId>> {
        let is_whole = self.active.is_empty() && self.down.is_empty();
        if !is_whole || self.was_cure_tried || self.state() != RecoveryState::Overdue {
            return None;
        }
        let open = self.delays_so_far().into_iter().filter(|delay| !delay.wait.has_ended);
        let nodes = open.filter_map(|delay| match delay.duty {
            Duty::Serve(service) | Duty::KeepServing(service) => service.node(),
            Duty::CatchUp { node, .. } | Duty::Rejoin(node, _) => Some(node),
            _ => None,
        });
        Some(Vec::from_iter(BTreeSet::from_iter(nodes)))
    }

    /// Returns whether a node is down because it has crashed or did not start again.
    pub fn has_lost_node(&self) -> bool {
        self.down
            .values()
            .any(|cause| matches!(cause, ExitCause::Unexplained | ExitCause::NotReady))
    }

    /// Returns the functions that must be tried again before they can be judged.
    pub fn suspect_functions(&self) -> Vec<Function> {
        if !self.is_healed() || !self.down.is_empty() || self.has_missed_limit() {
            return Vec::new();
        }
        self.functions.suspects(self.claim.limit, &self.lost)
    }

    /// Returns a function that has stopped working, with the number of its failures.
    pub fn failing_function(&self) -> Option<(&Function, u64)> {
        self.functions.failing().next()
    }

    /// Returns whether a failing client from this time must be replaced, so that its own state causes no delay.
    pub fn needs_client_after(&self, created: Nanos) -> bool {
        let services = self.services().map(|(_, streak)| streak);
        let services = services.chain(self.service.relapses.streaks());
        let mut streaks = services.chain(self.functions.streaks()).chain(self.keys.streaks());
        time_between(created, self.now) >= self.claim.limit / CLIENTS_PER_LIMIT
            && streaks.any(|streak| streak.last_renewal(self.claim.limit) > Some(created))
    }

    /// Returns after how long a silence during a fault a failing client is replaced, because it may know only the old
    /// leader. `None` if no fault is in effect, or if no silence can break a claim.
    pub fn client_patience_in_fault(&self) -> Option<Duration> {
        (self.claim.is_stated && !self.is_healed()).then(|| self.claim.limit / CLIENTS_PER_SILENCE)
    }

    /// Returns what clients have asked of the running nodes since the last heal.
    pub fn services(&self) -> impl Iterator<Item = (Service, &Streak)> {
        self.service.streaks().filter(|(service, _)| {
            self.is_healed()
                && match service {
                    Service::Through(node, _) => self.must_serve(*node),
                    _ => self.claim.serving.iter().any(|node| self.must_serve(*node)),
                }
        })
    }

    /// Returns whether the node runs and has clients. An unexpected exit is left to the check `crashes`.
    pub fn must_serve(&self, node: NodeId) -> bool {
        self.claim.serving.contains(&node) && !self.down.contains_key(&node)
    }

    /// Returns the nodes that a fault has left down.
    pub fn left_down(&self) -> impl Iterator<Item = NodeId> {
        let is_ours = |cause: &ExitCause| matches!(cause, ExitCause::Fault | ExitCause::Permitted);
        self.down.iter().filter(move |(_, cause)| is_ours(cause)).map(|(node, _)| *node)
    }

    pub fn period(&self) -> CalmPeriod {
        self.period
    }

    /// Returns the observation that `node` is behind, if its time has run out and that is not yet recorded.
    pub fn newly_behind(&self, node: NodeId) -> Option<Observed> {
        let (since, index, target) = self.health.lag(node)?;
        let is_recorded = |delay: &Delay| matches!(delay.duty, Duty::CatchUp { node: other, .. } if other == node);
        let is_judged = self.is_healed()
            && self.claim.replicas.contains(&node)
            && !self.claim.may_redirect
            && !self.given_up.iter().any(is_recorded);
        let is_overdue = is_judged && self.lost.has_expired(since, self.now, self.claim.limit);
        is_overdue.then_some(Observed::Behind { node, index, target })
    }
}
