//! Observes the shards of a run, and starts handovers for the faults.
//!
//! One task per node polls the node's map and replicas. The answers go to `shards.jsonl`, and to `view`, which says
//! which shard the faults aim at. `handovers` has the calls behind the faults `split` and `move`. The check `shards`
//! judges the file; this module runs the same comparison only for `--fail-fast`.

mod handovers;
mod view;

use super::ClusterView;
use crate::deployment::Deployment;
use crate::records::RunFolder;
use crate::records::recorder::{JsonLines, Recorder};
use crate::records::shards::{ShardEvent, ShardRecord, ShardsHeader};
use crate::systems::{ShardCalls, ShardReader};
use crate::values::exit::Failure;
use crate::verdicts::ShardComparison;
use history::NodeId;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, sleep_until};
use view::ShardView;

/// The poll interval.
const PERIOD: Duration = Duration::from_millis(30);
/// The timeout of a poll.
const LIMIT: Duration = Duration::from_millis(250);
/// The timeout of a poll that asks for digests.
const DIGEST_LIMIT: Duration = Duration::from_secs(1);
/// The least time between two requests for digests.
const DIGEST_PERIOD: Duration = Duration::from_millis(500);
/// A digest reads all data, which grows. The time between two requests is at least the age of the run divided by this.
const DIGEST_AGE_DIVISOR: u32 = 100;

/// The shards of a running cluster.
pub(in crate::engine) struct ShardObserver {
    deployment: Deployment,
    calls: ShardCalls,
    cluster: Arc<ClusterView>,
    recorder: Arc<Recorder>,
    lines: JsonLines,
    view: Mutex<ShardView>,
    comparison: Mutex<ShardComparison>,
    tasks: Mutex<JoinSet<()>>,
}

impl ShardObserver {
    /// Starts to poll the nodes, until [`Self::stop`]. Returns `None` if the system has no shards.
    pub(in crate::engine) fn start(
        deployment: &Deployment,
        folder: &RunFolder,
        cluster: &Arc<ClusterView>,
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Result<Option<Arc<Self>>, Failure> {
        let Some(calls) = deployment.under_test().profile().shards else { return Ok(None) };
        let path = folder.shards();
        let lines = JsonLines::start(crate::engine::start::create(&path)?, &ShardsHeader::CURRENT)
            .map_err(|e| Failure::environment(format!("cannot write {}: {e}", path.display())))?;
        let observer = Arc::new(Self {
            deployment: deployment.clone(),
            calls,
            cluster: Arc::clone(cluster),
            recorder: Arc::clone(recorder),
            lines,
            view: Mutex::new(ShardView::new(seed)),
            comparison: Mutex::default(),
            tasks: Mutex::default(),
        });
        let (nodes, start) = (deployment.nodes().into_iter(), Instant::now());
        *lock(&observer.tasks) =
            nodes.map(|node| Arc::clone(&observer).follow(node, start)).collect();
        Ok(Some(observer))
    }

    /// Stops polling.
    pub(in crate::engine) fn stop(&self) {
        lock(&self.tasks).abort_all();
    }

    /// Returns the first write error, if any.
    pub(in crate::engine) fn failure(&self) -> Option<String> {
        self.lines.failure()
    }

    /// Returns the leader of the shard that faults aim at, or `None` if they aim at the group that keeps the map.
    pub(in crate::engine) fn focused_leader(&self) -> Option<NodeId> {
        lock(&self.view).focused_leader()
    }

    /// Returns how often a shard has changed its leader while faults aimed at it.
    pub(in crate::engine) fn leader_changes(&self) -> u64 {
        lock(&self.view).leader_changes()
    }

    /// Chooses the group that the next faults aim at.
    pub(in crate::engine) fn refocus(&self) {
        lock(&self.view).refocus();
    }

    /// Records what the shards were doing when a fault began.
    pub(in crate::engine) fn note_fault(&self, id: u64) {
        let view = lock(&self.view);
        let (prepared, in_transit) = (view.prepared(), view.map().in_transit.is_some());
        self.write(ShardEvent::Fault { id, prepared, in_transit });
    }

    /// Waits until every shard has a leader that its replicas follow.
    pub(in crate::engine) async fn await_leaders(&self) {
        while !lock(&self.view).has_leaders() {
            sleep(PERIOD / 3).await;
        }
    }

    /// Waits for at most `limit` until the shards are at rest, and records their last digests.
    pub(in crate::engine) async fn conclude(&self, limit: Duration) {
        self.stop();
        let end = Instant::now() + limit;
        let unfinished = loop {
            let live = self.deployment.live();
            for node in self.deployment.nodes() {
                self.poll(node, &mut None, true).await;
            }
            let unfinished = lock(&self.view).unfinished(&live);
            if unfinished.is_none() || Instant::now() >= end {
                break unfinished;
            }
            sleep(DIGEST_PERIOD / 5).await;
        };
        self.write(ShardEvent::End { unfinished });
    }

    /// Polls one node. All nodes are asked for digests at the same times, so that they are often at the same index.
    async fn follow(self: Arc<Self>, node: NodeId, start: Instant) {
        let (mut connection, mut next_digests) = (None, start);
        loop {
            let asked = Instant::now();
            self.poll(node, &mut connection, next_digests <= asked).await;
            while next_digests <= asked {
                next_digests += DIGEST_PERIOD.max((next_digests - start) / DIGEST_AGE_DIVISOR);
            }
            sleep_until(next_digests.min(asked + PERIOD)).await;
        }
    }

    async fn poll(
        &self,
        node: NodeId,
        connection: &mut Option<(SocketAddr, ShardReader)>,
        with_digests: bool,
    ) {
        let mut answer = None;
        if let Some(address) = self.deployment.address(node) {
            let open = connection.take().filter(|(known, _)| *known == address);
            let reader = open.map_or_else(|| (self.calls.reader)(address), |(_, reader)| reader);
            let limit = if with_digests { DIGEST_LIMIT } else { LIMIT };
            answer = reader(with_digests, limit + self.deployment.travel_time()).await.ok();
            // A connection that fell silent may stay silent after the node has recovered.
            *connection = answer.is_some().then_some((address, reader));
        }
        // The lock keeps the lines in the order of the updates.
        let mut view = lock(&self.view);
        view.update(node, answer).into_iter().for_each(|event| self.write(event));
    }

    fn write(&self, what: ShardEvent) {
        if lock(&self.comparison).add(&what).is_some() {
            self.cluster.record_violation();
        }
        self.lines.append(&ShardRecord { time: self.recorder.now(), what });
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
