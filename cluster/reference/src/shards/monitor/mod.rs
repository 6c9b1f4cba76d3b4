//! Observes the shards of a run, and starts handovers for the faults.
//!
//! One task per node polls the node's map and replicas. The answers go to `shards.jsonl`, and to `view`, which says
//! which shard the faults aim at. `handovers` has the calls behind the faults `split` and `move`. The check `shards`
//! judges the file; this module runs the same comparison only for `--fail-fast`.

mod handovers;
mod view;

use crate::shards::calls::{self, ShardReader};
use faults::{BoxFuture, Shards};
use history::NodeId;
use parking_lot::Mutex;
use recording::recorder::{JsonLines, Recorder};
use records::RunFolder;
use records::recovery::Input;
use records::shards::{ShardComparison, ShardEvent, ShardRecord, ShardsHeader};
use records::values::exit::Failure;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use systems::{Groups, RunningCluster};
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
pub(crate) struct ShardObserver {
    cluster: Box<dyn RunningCluster>,
    recorder: Arc<Recorder>,
    lines: JsonLines,
    view: Mutex<ShardView>,
    comparison: Mutex<ShardComparison>,
    tasks: Mutex<JoinSet<()>>,
}

impl ShardObserver {
    /// Starts to poll the nodes, until [`Self::stop`].
    pub(crate) fn start(
        cluster: Box<dyn RunningCluster>,
        folder: &RunFolder,
        recorder: &Arc<Recorder>,
        seed: u64,
    ) -> Result<Arc<dyn Groups>, Failure> {
        let lines = JsonLines::create(&folder.shards(), &ShardsHeader::CURRENT)?;
        let observer = Arc::new(Self {
            cluster,
            recorder: Arc::clone(recorder),
            lines,
            view: Mutex::new(ShardView::new(seed)),
            comparison: Mutex::default(),
            tasks: Mutex::default(),
        });

        let nodes = observer.cluster.nodes().into_iter();
        let start = Instant::now();
        *observer.tasks.lock() =
            nodes.map(|node| Arc::clone(&observer).follow(node, start)).collect();
        Ok(observer)
    }

    /// Polls one node. All nodes are asked for digests at the same times, so that they are often at the same index.
    async fn follow(self: Arc<Self>, node: NodeId, start: Instant) {
        let mut connection = None;
        let mut next_digests = start;
        loop {
            let asked = Instant::now();
            let with_digests = next_digests <= asked;
            self.poll(node, &mut connection, with_digests).await;
            // A digest reads all data, which grows, so digests become rarer as the run gets older.
            while next_digests <= asked {
                next_digests += DIGEST_PERIOD.max((next_digests - start) / DIGEST_AGE_DIVISOR);
            }
            sleep_until(next_digests.min(asked + PERIOD)).await;
        }
    }

    /// Asks a node about its shards once, and records what has changed. Returns whether the node has answered.
    /// `connection` keeps the reader between calls. The recovery monitor is told whether the shards have settled.
    async fn poll(
        &self,
        node: NodeId,
        connection: &mut Option<(SocketAddr, ShardReader)>,
        with_digests: bool,
    ) -> bool {
        let mut answer = None;
        if let Some(address) = self.cluster.address(node) {
            let reader = match connection.take().filter(|(known, _)| *known == address) {
                Some((_, reader)) => reader,
                None => calls::reader(address),
            };
            let limit = if with_digests { DIGEST_LIMIT } else { LIMIT };
            answer = reader(with_digests, limit + self.cluster.travel_time()).await.ok();
            // A connection that fell silent may stay silent after the node has recovered.
            *connection = answer.is_some().then_some((address, reader));
        }

        // The lock keeps the lines in the order of the updates.
        let mut view = self.view.lock();
        let has_answered = answer.is_some();
        let mut events = view.update(node, answer);
        if has_answered {
            events.extend(view.lasting(node, self.recorder.now()));
        }
        events.into_iter().for_each(|event| self.write(event));

        let now = self.recorder.now();
        let are_settled = view.has_leaders() && !view.has_lasting_transactions(now);
        self.recorder.recovery().step(now, Input::ShardsSettled(are_settled));
        has_answered
    }

    fn write(&self, what: ShardEvent) {
        if self.comparison.lock().add(&what).is_some() {
            self.cluster.record_violation();
        }
        let record = ShardRecord { time: self.recorder.now(), what };
        self.lines.append(&record);
        self.recorder.recovery().step(record.time, Input::Shards(&record.what));
    }
}

impl Groups for ShardObserver {
    fn await_leaders(&self) -> BoxFuture<'_, ()> {
        Box::pin(async {
            while !self.view.lock().has_leaders() {
                sleep(PERIOD / 3).await;
            }
        })
    }

    fn has_lasting_transactions(&self) -> bool {
        self.view.lock().has_lasting_transactions(self.recorder.now())
    }

    fn focused_leader(&self) -> Option<NodeId> {
        self.view.lock().focused_leader()
    }

    fn leader_changes(&self) -> u64 {
        self.view.lock().leader_changes()
    }

    fn refocus(&self) {
        self.view.lock().refocus();
    }

    fn note_fault(&self, id: u64) {
        let view = self.view.lock();
        let prepared = view.prepared();
        let in_transit = view.map().in_transit.is_some();
        self.write(ShardEvent::Fault { id, prepared, in_transit });
    }

    fn shards(&self) -> Option<&dyn Shards> {
        Some(self)
    }

    /// Stops the background polls, and polls all nodes until nothing is unfinished or `limit` has passed. Records
    /// what is left.
    fn conclude(&self, limit: Duration) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.stop();
            let start = Instant::now();
            let mut first_unfinished = None;
            // The shards are stuck if every node answers every poll, and the same thing stays unfinished.
            let mut is_stuck = true;

            let unfinished = loop {
                let live = self.cluster.live();
                for node in self.cluster.nodes() {
                    let mut connection = None;
                    let with_digests = true;
                    let has_answered = self.poll(node, &mut connection, with_digests).await;
                    is_stuck &= has_answered;
                }

                let unfinished = self.view.lock().unfinished(&live);
                is_stuck &= unfinished.is_some()
                    && *first_unfinished.get_or_insert_with(|| unfinished.clone()) == unfinished;
                if unfinished.is_none() || self.recorder.has_expired(start.elapsed(), limit) {
                    break unfinished;
                }
                sleep(DIGEST_PERIOD / 5).await;
            };

            self.write(ShardEvent::End { unfinished, is_stuck });
        })
    }

    fn stop(&self) {
        self.tasks.lock().abort_all();
    }

    fn failure(&self) -> Option<String> {
        self.lines.failure()
    }
}
