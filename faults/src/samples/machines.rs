//! Packets, clocks and processors on which every fault has an effect.

use crate::clock::{ClockReading, Skew};
use crate::{
    BoxFuture, Clocks, CpuShare, Disturbance, EnvironmentError, Link, PacketCounts, Packets,
    ProcessUsage, Processors,
};
use history::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;

#[derive(Default)]
pub struct FakeMachines {
    readings: Mutex<BTreeMap<NodeId, ClockReading>>,
}

impl Packets for FakeMachines {
    fn begin(&self, _: u64, _: &[Link], _: Disturbance, _: u8, _: u64) {}

    fn end(&self, _: u64) -> BTreeMap<Link, PacketCounts> {
        let counts = PacketCounts { sent: 1, affected: 1 };
        BTreeMap::from([(Link::new(NodeId(1), NodeId(2)), counts)])
    }
}

impl Clocks for FakeMachines {
    fn set(&self, node: NodeId, _: Skew) -> Result<(), EnvironmentError> {
        self.readings.lock().entry(node).or_default().wall_off += 1;
        Ok(())
    }

    fn reading(&self, node: NodeId) -> Result<ClockReading, EnvironmentError> {
        Ok(self.readings.lock().get(&node).copied().unwrap_or_default())
    }
}

impl Processors for FakeMachines {
    fn ration(
        &self,
        _: NodeId,
        _: Option<CpuShare>,
    ) -> BoxFuture<'_, Result<(), EnvironmentError>> {
        Box::pin(async { Ok(()) })
    }

    fn look(&self, _: NodeId) -> BoxFuture<'_, Result<ProcessUsage, EnvironmentError>> {
        Box::pin(async { Ok(ProcessUsage { pid: 7, cpu_ms: 0, stopped: true }) })
    }
}
