//! Asks every node for digests of its data.
//!
//! Clients cannot detect that a follower has diverged, because most systems serve all requests from the leader.
//! Therefore each node is also asked for digests of its own state. Only states at the same index can be compared:
//!
//! * [`compare`] asks while clients work. It must ask often, because a wrong value is soon overwritten. If a node cannot
//!   be asked in advance for its state at a future index, the indexes are equal only by chance (`samples`).
//! * [`Breaks`] therefore stop the clients of such a system now and then, so that its nodes reach the same index.
//! * [`observe`] asks after all clients have stopped. The nodes get some time to apply the last
//!   entries.
//!
//! This module only records the answers; the check `replicas` judges them. [`await_rejoin`] keeps the run going until
//! the check `recovery` can judge the roles and indexes of the nodes.

mod breaks;
mod samples;

pub(super) use breaks::Breaks;

use crate::observer::{ClusterView, Nodes};
use history::NodeId;
use parking_lot::Mutex;
use recording::recorder::{Journal, Recorder};
use records::Observed;
use records::recovery::{PROBE_START_DELAY, RecoveryState};
use samples::{Epoch, Sample, Samples};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use systems::{Probe, ReplicaState};
use tokio::task::JoinSet;
use tokio::time::Instant;

/// How long the nodes may take to reach the same index.
const LIMIT: Duration = Duration::from_secs(10);
/// The timeout of one request to a node.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);
/// The poll interval.
const PAUSE: Duration = Duration::from_millis(100);
/// The pause before retrying a node that did not answer during the work phase.
const RETRY_PAUSE: Duration = Duration::from_millis(30);
/// How many recent indexes to keep answers for.
const RECENT: usize = 32;
/// How long a node may take to reach the index of a comparison.
const REACH_LIMIT: Duration = Duration::from_millis(1500);
/// Roughly how many comparisons to make per second. The index step is the operation rate divided by this.
const STEP_PART: u64 = 20;
/// The maximum number of differing keys to record.
const KEYS: usize = 10;

type DigestAnswer = Result<Option<ReplicaState>, String>;

/// Compares the replicas continuously, until the tasks are dropped.
pub(super) fn compare(
    ids: &[NodeId],
    nodes: Arc<dyn Nodes>,
    view: Arc<ClusterView>,
    journal: Arc<Journal>,
    rate_per_second: u32,
) -> JoinSet<()> {
    // States are compared at every `step`-th log index, which is about `STEP_PART` times a second.
    let step = u64::from(rate_per_second) / STEP_PART + 1;
    let shared = Arc::new(Comparer {
        nodes,
        node_count: ids.len(),
        view,
        journal,
        step,
        recent: Mutex::default(),
        samples: Mutex::default(),
        started: Instant::now(),
    });
    ids.iter().map(|id| Arc::clone(&shared).follow(*id)).collect()
}

/// Asks each node for its state after every `step` entries. No node waits for another one, so a node that is down
/// delays nothing, and a node that catches up is compared with the earlier answers of the others.
struct Comparer {
    nodes: Arc<dyn Nodes>,
    node_count: usize,
    view: Arc<ClusterView>,
    journal: Arc<Journal>,
    step: u64,
    /// The answers for the latest indexes.
    recent: Mutex<BTreeMap<u64, BTreeMap<NodeId, DigestAnswer>>>,
    samples: Mutex<Samples>,
    started: Instant,
}

impl Comparer {
    /// Polls one node in a loop, with a new probe after each error.
    async fn follow(self: Arc<Self>, id: NodeId) {
        loop {
            tokio::time::sleep(RETRY_PAUSE).await;
            let Some((address, status)) = self.nodes.address(id).zip(self.view.status(id)) else {
                continue;
            };
            let mut probe = self.nodes.probe(address);
            let mut index = status.applied;
            loop {
                // Ask for the next multiple of `step`, so that all nodes answer for the same indexes.
                index = (index / self.step + 1) * self.step;
                match probe.state_at(index, REACH_LIMIT).await {
                    Ok(Some(state)) => self.add(id, state),
                    Ok(None) if self.sample(id, probe.as_mut()).await.is_ok() => {}
                    Ok(None) | Err(_) => break,
                }
                if self.nodes.address(id) != Some(address) {
                    break;
                }
            }
        }
    }

    /// Waits for the next turn, and compares the node's current state if that is sound. All nodes have their turns at the
    /// same times, so that their indexes are often equal.
    async fn sample(&self, id: NodeId, probe: &mut dyn Probe) -> Result<(), String> {
        let late_ns = self.started.elapsed().as_nanos() % PAUSE.as_nanos();
        tokio::time::sleep(PAUSE - Duration::from_nanos(late_ns as u64)).await;
        let Some(epoch) = self.epoch_of(id) else { return Ok(()) };
        let Some(state) = probe.state(ANSWER_LIMIT).await? else { return Ok(()) };
        if self.epoch_of(id) != Some(epoch) {
            return Ok(());
        }

        match self.samples.lock().add(epoch, id, state.index) {
            Sample::First => self.recent.lock().clear(),
            Sample::Unusable => {}
            Sample::Comparable => self.add(id, state),
        }
        Ok(())
    }

    /// Returns the current epoch. Returns `None` during a fault, and if the node may follow another leader.
    fn epoch_of(&self, id: NodeId) -> Option<Epoch> {
        let recovery = self.journal.recovery();
        let leader = self.view.leader();
        let term = self.view.status(id)?.term;
        let has_one_log =
            self.view.leaders().len() <= 1 && leader.is_some_and(|leader| leader.term == term);
        let is_calm =
            matches!(recovery.state(), RecoveryState::Recovering | RecoveryState::Healthy);
        (has_one_log && is_calm).then(|| Epoch { calm_since: recovery.last_change(), leader })
    }

    /// Compares a node's state with the other answers for the same index.
    fn add(&self, id: NodeId, state: ReplicaState) {
        let mut recent = self.recent.lock();
        let answers = recent.entry(state.index).or_default();
        answers.insert(id, Ok(Some(state)));
        let observed = compared(answers);
        let differ =
            observed.iter().any(|observation| matches!(observation, Observed::Replica { .. }));
        // Write the first difference of the run. At other indexes, write when two nodes agree, and when all do.
        let should_write = if differ {
            self.view.record_violation()
        } else {
            answers.len() == 2 || answers.len() == self.node_count
        };
        if should_write {
            observed.into_iter().for_each(|observation| self.journal.record(observation));
        }
        if recent.len() > RECENT {
            recent.pop_first();
        }
    }
}

/// Compares the answers at one index and returns the resulting observations. Ignores nodes that did not answer.
fn compared(answers: &BTreeMap<NodeId, DigestAnswer>) -> Vec<Observed> {
    let Some((_, first)) = states(answers).next() else { return Vec::new() };
    let index = first.index;
    let nodes = states(answers).count();
    if states(answers).any(|(_, state)| state.digests != first.digests) {
        return observations(
            states(answers).map(|(id, state)| (id, Ok(Some(state.clone())))).collect(),
        );
    }
    if nodes > 1 { vec![Observed::EqualReplicas { index, nodes }] } else { Vec::new() }
}

/// Asks each of `ids` for its state, until all have reached the same index or [`LIMIT`] has passed. With `is_late`,
/// nodes must reach the highest index of the first answers: they are awaited until `is_late` holds for the time
/// waited, and are then reported as behind. Returns nothing if the system does not provide digests.
pub(super) async fn observe(
    nodes: &Arc<dyn Nodes>,
    ids: &[NodeId],
    is_late: Option<impl Fn(Duration) -> bool>,
) -> Vec<Observed> {
    let mut answers = ask(nodes, ids).await;
    let start = Instant::now();
    let target = states(&answers).map(|(_, state)| state.index).max().unwrap_or(0);

    loop {
        let has_digests = states(&answers).next().is_some();
        let is_unsupported = !has_digests && answers.values().any(|answer| *answer == Ok(None));
        if is_unsupported {
            return Vec::new();
        }
        if are_comparable(&answers) {
            return observations(answers);
        }

        let behind = if is_late.is_some() { nodes_behind(&answers, target) } else { Vec::new() };
        let waited = start.elapsed();
        let gives_up = match &is_late {
            Some(is_late) if !behind.is_empty() => is_late(waited),
            _ => waited >= LIMIT,
        };
        if gives_up {
            return [observations(answers), behind].concat();
        }

        tokio::time::sleep(PAUSE).await;
        answers = ask(nodes, ids).await;
    }
}

/// Returns whether the nodes are at several indexes, and those at the same index agree.
pub(super) fn only_lags(observed: &[Observed]) -> bool {
    let mut first_digests = BTreeMap::new();
    for observation in observed {
        if let Observed::Replica { index, digests, .. } = observation
            && *first_digests.entry(index).or_insert(digests) != digests
        {
            return false;
        }
    }
    first_digests.len() > 1
}

/// Returns an observation for each node that has answered with an index below `target`.
fn nodes_behind(answers: &BTreeMap<NodeId, DigestAnswer>, target: u64) -> Vec<Observed> {
    states(answers)
        .filter(|(_, state)| state.index < target)
        .map(|(node, state)| Observed::Behind { node, index: state.index, target })
        .collect()
}

/// Waits until every node has its role and has caught up, or has had the recovery `limit` for that.
pub(super) async fn await_rejoin(recorder: &Recorder, limit: Duration) {
    let start = Instant::now();
    // Nodes that take turns at falling short must not keep the run going for ever.
    let longest = (limit + PROBE_START_DELAY) * 2;
    while recorder.recovery().awaits_replicas() && !recorder.has_expired(start.elapsed(), longest) {
        tokio::time::sleep(PAUSE).await;
    }
}

/// Asks all nodes for their current states.
async fn ask(nodes: &Arc<dyn Nodes>, ids: &[NodeId]) -> BTreeMap<NodeId, DigestAnswer> {
    let mut tasks = JoinSet::new();
    for id in ids {
        let nodes = Arc::clone(nodes);
        let id = *id;
        tasks.spawn(async move {
            let Some(address) = nodes.address(id) else {
                return (id, Err("it is down".to_owned()));
            };
            let mut probe = nodes.probe(address);
            let answer = tokio::time::timeout(ANSWER_LIMIT, probe.state(ANSWER_LIMIT)).await;
            let late = || Err(format!("no answer in {} s", ANSWER_LIMIT.as_secs()));
            (id, answer.unwrap_or_else(|_| late()))
        });
    }
    // A probe that panics (a harness bug) leaves this default error as the node's answer.
    let unasked = |id: &NodeId| (*id, Err("the probe failed".to_owned()));
    let mut answers: BTreeMap<NodeId, DigestAnswer> = ids.iter().map(unasked).collect();
    while let Some(answered) = tasks.join_next().await {
        answers.extend(answered);
    }
    answers
}

/// Returns whether all nodes answered, and all states belong to the same index.
fn are_comparable(answers: &BTreeMap<NodeId, DigestAnswer>) -> bool {
    let indexes: BTreeSet<u64> = states(answers).map(|(_, state)| state.index).collect();
    answers.values().all(|answer| matches!(answer, Ok(Some(_)))) && indexes.len() <= 1
}

fn states(
    answers: &BTreeMap<NodeId, DigestAnswer>,
) -> impl Iterator<Item = (NodeId, &ReplicaState)> {
    answers.iter().filter_map(|(id, answer)| Some((*id, answer.as_ref().ok()?.as_ref()?)))
}

/// Returns an observation for each node, with the digests that all nodes gave and the values that differ.
fn observations(answers: BTreeMap<NodeId, DigestAnswer>) -> Vec<Observed> {
    if states(&answers).next().is_none() {
        // No node answered. The system may not provide digests at all, so this is only a warning.
        let errors = answers
            .iter()
            .filter_map(|(id, answer)| answer.as_ref().err().map(|error| format!("{id}: {error}")));
        let errors = errors.collect::<Vec<_>>().join(", ");
        return vec![Observed::Note { text: format!("the states were not compared: {errors}") }];
    }

    let keys = differing_keys(&answers);
    // A node may be unable to digest a part, such as a history that it has compacted.
    let parts = Vec::from_iter(states(&answers).map(|(_, state)| state.digests.clone()));

    let observation = |(node, answer): (NodeId, DigestAnswer)| match answer {
        Ok(None) => Observed::ReplicaUnknown { node, text: "it gave no digest".to_owned() },
        Err(text) => Observed::ReplicaUnknown { node, text },
        Ok(Some(ReplicaState { index, mut digests, content })) => {
            digests.retain(|part, _| parts.iter().all(|other| other.contains_key(part)));
            // A node that sent no content has no values to show.
            let keys = if content.is_some() { keys.get(&index) } else { None };
            let values = content.unwrap_or_default();
            let with_value = |key: &String| (key.clone(), values.get(key).cloned());
            let differing = keys.into_iter().flatten().map(with_value).collect();
            Observed::Replica { node, index, digests, differing }
        }
    };
    answers.into_iter().map(observation).collect()
}

/// Returns the first keys whose values differ between nodes at the same index, for each index.
fn differing_keys(answers: &BTreeMap<NodeId, DigestAnswer>) -> BTreeMap<u64, Vec<String>> {
    let mut contents: BTreeMap<u64, Vec<&BTreeMap<String, String>>> = BTreeMap::new();
    for (_, state) in states(answers) {
        contents.entry(state.index).or_default().extend(&state.content);
    }
    contents.into_iter().map(|(index, at_index)| (index, first_differing_keys(&at_index))).collect()
}

/// Returns the first [`KEYS`] keys that do not have the same value in all `contents`.
fn first_differing_keys(contents: &[&BTreeMap<String, String>]) -> Vec<String> {
    let all: BTreeSet<&String> = contents.iter().flat_map(|content| content.keys()).collect();
    let differs =
        |key: &&String| contents.iter().any(|content| content.get(*key) != contents[0].get(*key));
    all.into_iter().filter(differs).take(KEYS).cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::SocketAddr;
    use std::sync::atomic::{AtomicU64, Ordering};
    use systems::NodeStatus;
    use workloads::BoxFuture;

    /// Three fake nodes, each with its node number as its port. n3 applies one entry per request, up to index 5, and
    /// then holds `value`. The value "none" simulates a node without digests.
    struct Three {
        applied: Arc<AtomicU64>,
        value: &'static str,
    }

    struct Replica(u64, &'static str);

    impl Nodes for Three {
        fn address(&self, node: NodeId) -> Option<SocketAddr> {
            (node.0 <= 3).then(|| ([127, 0, 0, 1], node.0).into())
        }

        fn probe(&self, address: SocketAddr) -> Box<dyn Probe> {
            match address.port() {
                3 => {
                    let applied = self.applied.fetch_add(1, Ordering::Relaxed).min(5);
                    Box::new(Replica(applied, self.value))
                }
                _ => Box::new(Replica(5, "1")),
            }
        }
    }

    impl Probe for Replica {
        fn status<'a>(&'a mut self, _: Duration) -> BoxFuture<'a, Result<NodeStatus, String>> {
            Box::pin(async { Ok(NodeStatus::running()) })
        }

        fn state<'a>(&'a mut self, _: Duration) -> BoxFuture<'a, DigestAnswer> {
            if self.1 == "none" {
                return Box::pin(async { Ok(None) });
            }
            let index = self.0;
            let value = self.1.to_owned();
            let digests = BTreeMap::from([("data".to_owned(), value.clone())]);
            let content =
                BTreeMap::from([("a".to_owned(), "0".to_owned()), ("b".to_owned(), value)]);
            Box::pin(
                async move { Ok(Some(ReplicaState { index, digests, content: Some(content) })) },
            )
        }
    }

    /// Observes the nodes `ids`. n1 and n2 hold "1" at index 5, n3 holds `value`, and n4 is down.
    async fn observed(value: &'static str, ids: &[u16]) -> Vec<Observed> {
        let nodes: Arc<dyn Nodes> = Arc::new(Three { applied: Arc::default(), value });
        observe(
            &nodes,
            &ids.iter().copied().map(NodeId).collect::<Vec<_>>(),
            None::<fn(Duration) -> bool>,
        )
        .await
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_lags_is_awaited_and_equal_nodes_have_no_differing_keys() {
        let observed = observed("1", &[1, 2, 3]).await;
        assert_eq!(observed.len(), 3);
        for observation in observed {
            let Observed::Replica { index, differing, .. } = observation else {
                panic!("{observation:?}")
            };
            assert_eq!(
                (index, differing.len()),
                (5, 0),
                "every node has caught up to index 5 with the same data"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_the_values_of_keys_that_differ_are_recorded() {
        // The key "a" is the same on both nodes, and "b" has each node's value.
        for observation in observed("2", &[1, 3]).await {
            let Observed::Replica { node, differing, .. } = observation else {
                panic!("{observation:?}")
            };
            let value = if node.0 == 3 { "2" } else { "1" };
            assert_eq!(differing, BTreeMap::from([("b".to_owned(), Some(value.to_owned()))]));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_node_that_misses_the_recovery_limit_is_behind() {
        let nodes: Arc<dyn Nodes> = Arc::new(Three { applied: Arc::default(), value: "1" });
        let observed =
            observe(&nodes, &[NodeId(1), NodeId(3)], Some(|waited: Duration| waited >= PAUSE * 2))
                .await;

        // n3 answers with the indexes 0, 1 and, after two pauses, 2. The first two observations are the nodes' states.
        assert_eq!(observed[2..], [Observed::Behind { node: NodeId(3), index: 2, target: 5 }]);
    }

    #[test]
    fn a_comparison_records_states_only_if_they_differ() {
        let state = |value: &str| {
            let digests = BTreeMap::from([("data".to_owned(), value.to_owned())]);
            Ok(Some(ReplicaState { index: 7, digests, content: None }))
        };
        let late = || Err("no answer in 1.5 s".to_owned());
        let judged =
            |answers: [DigestAnswer; 3]| compared(&(1..).map(NodeId).zip(answers).collect());

        let equal = judged([state("1"), late(), state("1")]);
        assert_eq!(equal, [Observed::EqualReplicas { index: 7, nodes: 2 }]);

        // One answer has nothing to be compared with.
        assert_eq!(judged([state("1"), late(), late()]), []);

        let different = judged([state("1"), state("2"), late()]);
        let is_state = |observed: &Observed| matches!(observed, Observed::Replica { index: 7, .. });
        assert!(different.len() == 2 && different.iter().all(is_state), "{different:?}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_silent_node_is_recorded_with_the_reason() {
        let observed = observed("1", &[1, 2, 4]).await;
        let text = "it is down".to_owned();
        assert_eq!(observed[2], Observed::ReplicaUnknown { node: NodeId(4), text });
    }

    /// If the system provides no digests, a node that does not answer does not make the verdict
    /// unknown.
    #[tokio::test(start_paused = true)]
    async fn without_digests_there_is_at_most_a_note() {
        assert_eq!(observed("none", &[3, 4]).await, []);
        let text = "the states were not compared: n4: it is down".to_owned();
        assert_eq!(observed("1", &[4]).await, [Observed::Note { text }]);
    }
}
