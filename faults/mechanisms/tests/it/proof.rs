//! Tests that partitions through the real proxy prove their effect, or report that they had none.

use crate::lab::{ConnectionEnds, ProxyFixture, node};
use crate::simulated_time::simulate_time;
use faults::{
    BoxFuture, Entry, Environment, EnvironmentError, Heal, Nemesis, Network, ObservedProcess,
    PartitionShape, Receipt, Schedule, Target, Trigger,
};
use history::{Nanos, NodeId};
use serde_json::Value;
use std::future::pending;
use std::time::Duration;
use tokio::io::AsyncWriteExt;
use tokio::time::Instant;

/// An environment with a real proxy and nothing else.
pub(crate) struct ProxyEnvironment {
    pub(crate) lab: ProxyFixture,
    start: Instant,
}

impl ProxyEnvironment {
    pub(crate) async fn new(nodes: u16) -> Self {
        Self { lab: ProxyFixture::new(nodes).await, start: Instant::now() }
    }

    /// Plays one entry from 20 ms to 320 ms against the leader, which is n1.
    pub(crate) async fn play(&self, fault: &str, heal: Option<Heal>, how: Value) -> Receipt {
        let shape = (fault == "partition").then_some(PartitionShape::Isolate);
        let entry = Entry {
            id: 1,
            fault: fault.to_owned(),
            trigger: Trigger::At { time: Duration::from_millis(20) },
            duration: Duration::from_millis(300),
            target: Target::Leader,
            same_as: None,
            shape,
            heal,
            how,
            seed: 1,
        };
        let schedule = Schedule { entries: vec![entry] };
        let mut played = Nemesis::play(&schedule, self, pending()).await;
        assert_eq!(played.unhealed, []);
        played.receipts.pop().unwrap()
    }
}

fn none<'a>() -> BoxFuture<'a, Result<ObservedProcess, EnvironmentError>> {
    Box::pin(async { Err(EnvironmentError("there are no processes here".to_owned())) })
}

impl Environment for ProxyEnvironment {
    fn nodes(&self) -> Vec<NodeId> {
        self.lab.nodes.clone()
    }
    fn leader(&self) -> Option<NodeId> {
        Some(node(1))
    }
    fn leader_changes(&self) -> u64 {
        0
    }
    fn now(&self) -> Nanos {
        Nanos(u64::try_from(self.start.elapsed().as_nanos()).unwrap())
    }
    fn network(&self) -> &dyn Network {
        &self.lab.proxies
    }
    fn kill(&self, _: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        none()
    }
    fn restart(&self, _: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        none()
    }
    fn pause(&self, _: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        none()
    }
    fn resume(&self, _: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        none()
    }
    fn record(&self, _: &str, _: Value) {}
    fn receipt(&self, _: &Receipt) {}
    fn release(&self, _: &[NodeId]) {
        self.lab.proxies.release();
    }
}

async fn isolate(wires: &ProxyEnvironment) -> Receipt {
    wires.play("partition", Some(Heal::Deliver), Value::Null).await
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_was_tried_is_effective() {
    simulate_time!();
    let wires = ProxyEnvironment::new(3).await;
    let ConnectionEnds { mut dialler, target: _kept } = wires.lab.pair(1, 2).await;

    let write = async {
        for _ in 0..60 {
            dialler.write_all(b"beat").await.unwrap();
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };

    let (receipt, ()) = tokio::join!(isolate(&wires), write);
    assert!(receipt.effective, "{receipt:?}");
    assert_eq!(receipt.reason, "nothing crossed 4 held links; 1 of them were tried");
    assert_eq!(receipt.evidence["links"][0]["forwarded_bytes"], 0);
    assert!(receipt.in_effect.unwrap() < receipt.healed.unwrap());
}

#[tokio::test(start_paused = true)]
async fn a_caller_alone_is_a_try() {
    simulate_time!();
    let wires = ProxyEnvironment::new(3).await;
    let dial = async {
        tokio::time::sleep(Duration::from_millis(150)).await;
        wires.lab.dial(2, 1).await
    };
    let (receipt, _stream) = tokio::join!(isolate(&wires), dial);
    assert!(receipt.effective, "{receipt:?}");
}

#[tokio::test(start_paused = true)]
async fn a_partition_that_nobody_tried_does_not_count() {
    simulate_time!();
    let wires = ProxyEnvironment::new(3).await;
    let _idle = wires.lab.pair(1, 2).await;
    // Traffic on another link does not count as an attempt to cross a held link.
    let ConnectionEnds { mut dialler, target: _kept } = wires.lab.pair(2, 3).await;
    dialler.write_all(b"beat").await.unwrap();

    let receipt = isolate(&wires).await;
    assert!(!receipt.effective);
    assert_eq!(receipt.reason, "nothing tried to cross a held link");
    assert_eq!(receipt.evidence["cause"], "no-traffic");
}
