//! Asks the healed cluster for the keys that rest, so that a verdict need not guess what became of a change.
//!
//! A *read-back* reads keys through every node that serves (`every_node`), as ordinary operations of the history. It follows
//! each recovery, and covers the keys that the present leader has yet to show (`changes`), and a sample of the others. A key with a
//! wrong answer (`watch`) is never written again, and is read until it is right or has stayed wrong for a while. The
//! last read-back waits for every node, and the others only for one.
//! A read-back that no fault has interrupted is recorded, and the verdict calls a change lost only if one has missed it.
//!
//! Transactions are only read, because no single answer of theirs is wrong. Objects that promise less than
//! linearizability may lag for any time, so only their final reads tell anything.

mod changes;
mod every_node;
mod watch;

use super::context::RunContext;
use super::worker::{SharedGenerator, WorkerContext};
use deploy::Deployment;
use every_node::EveryNode;
use faults::Random;
use history::{Event, Nanos, NodeId, Process};
use parking_lot::Mutex;
use recording::recorder::{Journal, RecordError};
use records::Observed;
use records::recovery::RecoveryState;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch::{Receiver, Sender};
use tokio::time::{Instant, sleep, timeout};
use watch::AnswerWatch;
use workloads::Invocation;

/// The reads of all read-backs take one of so many parts of the time, so that they cost few faults. What one read-back
/// does not need is left to later ones, within the following bounds.
const TIME_PARTS: u32 = 12;
const SHORTEST_TIME: Duration = Duration::from_millis(25);
const LONGEST_TIME: Duration = Duration::from_millis(800);
/// The most keys of each further sort in one read-back: those that have failed, and those that have not changed.
const FAILED_KEYS: usize = 8;
const SAMPLED_KEYS: usize = 8;
/// How long a key is read again while its answers are wrong.
const PATIENCE: Duration = Duration::from_secs(1);
/// The same at the end of the run, where no later read-back can show that the key was only late.
const LAST_PATIENCE: Duration = Duration::from_secs(2);
/// The same if some key has been late for longer than [`PATIENCE`].
const LONGEST_PATIENCE: Duration = Duration::from_secs(10);
/// The time between two reads of such a key.
const PAUSE: Duration = Duration::from_millis(100);

/// What may call for a read-back.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Occasions {
    /// How many faults have begun or ended.
    fault_events: u64,
    failed_keys: usize,
}

/// When a read-back stops reading a wrong key.
#[derive(Clone, Copy)]
enum Goal {
    /// Some node is right. The cluster has not lost the change, and the faults can go on.
    SomeNode,
    /// Every node is right that has given a wrong answer since this time. No node has lost its copy.
    EveryNodeSince(Nanos),
}

/// The keys whose answers have stayed wrong.
#[derive(Default)]
struct Absences {
    /// When a read-back first found each of them wrong.
    since: BTreeMap<String, Instant>,
    /// Whether one of them was right again later.
    has_long_lag: bool,
}

impl Absences {
    fn add(&mut self, keys: BTreeSet<String>, since: Instant) {
        for key in keys {
            self.since.entry(key).or_insert(since);
        }
    }

    /// Takes the keys that are wrong now, and returns those that have not been so for `time`.
    fn newer_than(&mut self, time: Duration, mut wrong: BTreeSet<String>) -> BTreeSet<String> {
        self.has_long_lag |= self.since.keys().any(|key| !wrong.contains(key));
        self.since.retain(|key, _| wrong.contains(key));
        wrong.retain(|key| self.since.get(key).is_none_or(|since| since.elapsed() < time));
        wrong
    }
}

pub(super) struct ReadBackClient {
    context: WorkerContext,
    generator: SharedGenerator,
    deployment: Deployment,
    journal: Arc<Journal>,
    /// `None` for transactions. The recorder locks this, so it must not be used while this is locked.
    watch: Option<Arc<Mutex<AnswerWatch>>>,
    occasions: Receiver<Occasions>,
    /// The occasions as they were when the last read-back that has ended began.
    answered: Sender<Occasions>,
    absences: Mutex<Absences>,
    random: Mutex<Random>,
}

impl ReadBackClient {
    /// Creates a client that follows the history from now on. Returns `None` if the promise allows no read-backs.
    pub(super) fn new(run: &RunContext<'_>, generator: &SharedGenerator) -> Option<Self> {
        let consistency = run.plan.consistency.as_deref();
        let is_linearizable = run.workload.check() == "linearizable"
            && consistency.is_none_or(|model| model == "linearizable");
        let watch = AnswerWatch::new(run.workload.properties().object).filter(|_| is_linearizable);
        let has_transactions = run.workload.functions() == ["txn"];
        if watch.is_none() && (!has_transactions || consistency == Some("eventual")) {
            return None;
        }

        let watch = watch.map(|watch| Arc::new(Mutex::new(watch)));
        let occasions = Sender::default();
        let read_back_client = Self {
            context: run.worker_context.clone(),
            generator: Arc::clone(generator),
            deployment: run.deployment.clone(),
            journal: Arc::clone(&run.journal),
            watch: watch.clone(),
            occasions: occasions.subscribe(),
            answered: Sender::default(),
            absences: Mutex::default(),
            random: Mutex::new(Random::new(run.plan.seed.derive("inquiries"), 0)),
        };

        let generator = Arc::clone(generator);
        let listener = move |event: &Event| follow(event, watch.as_deref(), &generator, &occasions);
        run.worker_context.recorder.set_listener(Box::new(listener));
        Some(read_back_client)
    }

    /// Returns whether any answer was seen to be wrong.
    pub(super) fn has_failed_key(&self) -> bool {
        self.occasions.borrow().failed_keys > 0
    }

    /// Makes a read-back whenever the cluster is healthy after a fault or a wrong answer, until `end` becomes true.
    pub(super) async fn run(
        self: Arc<Self>,
        leader: impl Fn() -> Option<NodeId>,
        mut end: Receiver<bool>,
    ) -> Result<(), RecordError> {
        let mut every_node = EveryNode::new(self.context.clone());
        let mut last = Instant::now();
        let mut unused = Duration::ZERO;
        loop {
            let occasions = tokio::select! {
                biased;
                _ = end.wait_for(|ended| *ended) => return Ok(()),
                occasions = self.next_occasion() => occasions,
            };
            let time = (unused + last.elapsed() / TIME_PARTS).clamp(SHORTEST_TIME, LONGEST_TIME);
            let start = Instant::now();
            let may_go_on =
                || !*end.borrow() && self.occasions.borrow().fault_events == occasions.fault_events;
            self.ask(&mut every_node, leader(), time, &may_go_on).await?;
            unused = time.saturating_sub(start.elapsed());
            last = Instant::now();
            self.answered.send_replace(occasions);
        }
    }

    async fn next_occasion(&self) -> Occasions {
        let recovery = self.context.recorder.recovery();
        let answered = *self.answered.borrow();
        // The recorder holds the sender.
        let _ = self.occasions.clone().wait_for(|now| *now != answered).await.is_ok();
        if self.occasions.borrow().fault_events == answered.fault_events {
            // A system may give wrong answers all the time.
            sleep(PAUSE).await;
        }
        loop {
            recovery.healthy().await;
            let occasions = *self.occasions.borrow();
            if recovery.state() == RecoveryState::Healthy {
                return occasions;
            }
            sleep(PAUSE).await;
        }
    }

    /// Waits until the cluster has been asked since the last fault. A node that hangs delays the next fault only briefly.
    pub(super) async fn await_read_back(&self) {
        let fault_events = self.occasions.borrow().fault_events;
        let mut answered = self.answered.subscribe();
        let is_asked = |answered: &Occasions| answered.fault_events >= fault_events;
        let is_late = timeout(LONGEST_TIME + PAUSE, answered.wait_for(is_asked)).await.is_err();
        if is_late && self.has_failed_key() {
            drop(timeout(PATIENCE * 2, answered.wait_for(is_asked)).await);
        }
    }

    /// Reads the keys that are due under `leader` for `time`, and the wrong ones for longer.
    async fn ask(
        &self,
        every_node: &mut EveryNode,
        leader: Option<NodeId>,
        time: Duration,
        may_go_on: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), RecordError> {
        let from = self.context.recorder.now();
        let start = Instant::now();
        every_node.begin(&self.deployment.serving(self.deployment.live()));

        for read in self.due_reads(leader) {
            if !may_go_on() || start.elapsed() > time {
                break;
            }
            every_node.read(&read).await?;
            if let (Some(watch), Some(key)) = (&self.watch, &read.key) {
                watch.lock().changes.note_read(key, from, leader);
            }
        }

        self.insist(every_node, Goal::SomeNode, PATIENCE, may_go_on).await?;
        if !may_go_on() {
            return Ok(());
        }

        let Some(watch) = &self.watch else { return Ok(()) };
        self.journal.record(Observed::Asked { from, is_final: false });
        let has_read_all = watch.lock().changes.are_read_until(from);

        // Fewer keys come to rest for as long as the read-backs do not keep up.
        if has_read_all {
            self.generator.lock().note_read_back();
        }
        Ok(())
    }

    /// Returns the reads of a read-back. The sorts of keys take turns, because the time may not suffice for all.
    fn due_reads(&self, leader: Option<NodeId>) -> Vec<Invocation> {
        let mut random = self.random.lock();
        let Some(watch) = &self.watch else {
            return self.generator.lock().sample_reads(random.draw());
        };
        let nodes = self.deployment.nodes().len();
        let mut watch = watch.lock();
        let changed = watch.changes.due(leader, nodes);
        let mut turns = Vec::from_iter(changed.iter().enumerate());
        let failed = watch.failed.iter().rev().take(FAILED_KEYS);
        let sampled = (0..SAMPLED_KEYS)
            .filter_map(|_| watch.keys.get(random.below(watch.keys.len() as u64) as usize));
        // One of each of these sorts follows every third key that has changed.
        turns.extend((0..).step_by(3).zip(failed));
        turns.extend((2..).step_by(3).zip(sampled));
        turns.sort_by_key(|(turn, _)| *turn);
        let mut reads = Vec::new();
        for read in turns.into_iter().map(|(_, key)| read_of(key)) {
            if !reads.contains(&read) {
                reads.push(read);
            }
        }
        reads
    }

    /// Reads the wrong keys, until the `goal` is reached or `patience` has passed. Reads no key that has already been
    /// wrong for that long.
    async fn insist(
        &self,
        every_node: &mut EveryNode,
        goal: Goal,
        patience: Duration,
        may_go_on: &(dyn Fn() -> bool + Sync),
    ) -> Result<(), RecordError> {
        let Some(watch) = &self.watch else { return Ok(()) };
        let start = Instant::now();
        let (suspects, most) = match goal {
            Goal::SomeNode => (watch.lock().suspects.clone(), FAILED_KEYS),
            Goal::EveryNodeSince(time) => {
                let watch = watch.lock();
                let wrong =
                    watch.failed.iter().filter(|key| watch.is_wrong_at_some_node(key, time));
                (wrong.chain(&watch.suspects).cloned().collect(), usize::MAX)
            }
        };

        let mut suspects = self.absences.lock().newer_than(patience, suspects);
        let mut turns = VecDeque::from_iter(suspects.iter().take(most).cloned());

        while let Some(key) = turns.pop_front() {
            if !may_go_on() {
                return Ok(());
            }

            let began = self.context.recorder.now();
            let is_last_turn = start.elapsed() >= patience;
            every_node.read(&read_of(&key)).await?;

            let is_any_right = watch.lock().clear_if_right(&key, began);
            let is_reached = match goal {
                Goal::SomeNode => is_any_right,
                Goal::EveryNodeSince(time) => {
                    is_any_right && !watch.lock().is_wrong_at_some_node(&key, time)
                }
            };

            if is_reached {
                suspects.remove(&key);
            } else if is_last_turn {
                self.absences.lock().add(suspects, start);
                break;
            } else {
                turns.push_back(key);
                // The keys share the pause, so that each is read about once in every `PAUSE`.
                sleep(PAUSE / turns.len() as u32).await;
            }
        }
        Ok(())
    }

    /// Returns the final `reads` after those of the failed keys that they lack.
    pub(super) fn with_failed_keys(&self, reads: Vec<Invocation>) -> Vec<Invocation> {
        let Some(watch) = &self.watch else { return reads };
        let covered = BTreeSet::from_iter(reads.iter().filter_map(|read| read.key.as_deref()));
        let mut failed = watch.lock().failed.clone();
        failed.retain(|key| !covered.contains(key.as_str()));
        failed.iter().map(|key| read_of(key)).chain(reads).collect()
    }

    /// Ends the last read-back. The final reads since `from` count as its first part.
    pub(super) async fn conclude(
        &self,
        from: Nanos,
        has_every_key: bool,
    ) -> Result<(), RecordError> {
        let mut every_node = EveryNode::new(self.context.clone());
        every_node.begin(&self.deployment.serving(self.deployment.live()));
        let goal = Goal::EveryNodeSince(from);
        self.insist(&mut every_node, goal, LAST_PATIENCE, &|| true).await?;

        let has_lagging_node = self.watch.as_ref().is_some_and(|watch| watch.lock().has_long_lag);
        let has_lagging_cluster = self.absences.lock().has_long_lag;
        // A key that was late before and then became right may be only late again, so wait longer.
        if has_lagging_node || has_lagging_cluster {
            self.insist(&mut every_node, goal, LONGEST_PATIENCE, &|| true).await?;
        }

        drop(every_node);
        self.context.clients.close_idle();
        self.journal.record(Observed::Asked { from, is_final: has_every_key });
        Ok(())
    }
}

/// Takes the next event of the history, and retires its key if it is a wrong answer.
fn follow(
    event: &Event,
    watch: Option<&Mutex<AnswerWatch>>,
    generator: &SharedGenerator,
    occasions: &Sender<Occasions>,
) {
    if event.process == Process::Nemesis {
        if event.value["phase"] == "start" {
            generator.lock().note_fault();
        }
        return occasions.send_modify(|occasions| occasions.fault_events += 1);
    }
    let Some(mut watch) = watch.map(Mutex::lock) else { return };
    if watch.add(event)
        && let Some(key) = &event.key
    {
        generator.lock().retire(key);
        occasions.send_modify(|occasions| occasions.failed_keys = watch.failed.len());
    }
}

fn read_of(key: &str) -> Invocation {
    Invocation::on_key("read", key, Value::Null)
}
