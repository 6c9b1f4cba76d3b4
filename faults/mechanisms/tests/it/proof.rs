//! Tests that partitions through the real proxy prove their effect, or report that they had none.

use crate::lab::{ConnectionEnds, ProxyFixture};
use crate::simulated_time::simulate_time;
use faults::samples::FakeEnvironment;
use faults::{
    Entry, Environment, Heal, Nemesis, PartitionShape, Receipt, Schedule, Target, Trigger,
};
use serde_json::Value;
use std::future::pending;
use std::time::Duration;
use tokio::io::AsyncWriteExt;

/// An environment whose network is a real proxy.
pub(crate) struct ProxyEnvironment {
    pub(crate) lab: ProxyFixture,
    fake: FakeEnvironment,
}

impl ProxyEnvironment {
    pub(crate) async fn new(nodes: u16) -> Self {
        let lab = ProxyFixture::new(nodes).await;
        let fake = FakeEnvironment::new(nodes);
        fake.lead(1);
        Self { lab, fake }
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
        let environment = Environment { network: &self.lab.proxies, ..self.fake.environment() };
        let mut played = Nemesis::play(&schedule, environment, pending()).await;
        assert_eq!(played.unhealed, []);
        played.receipts.pop().unwrap()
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
