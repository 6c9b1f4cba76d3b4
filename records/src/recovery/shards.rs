//! Finds transactions and handovers of shards that do not end.
//!
//! Only answers of nodes count as evidence. While something lasts, the observer repeats its line every second.

use super::{Delay, Duty, LostTime, Wait, time_between};
use crate::shards::{HandoverSpan, ReplicaReport, ShardEvent, ShardRecord, groups};
use faults::Shard;
use history::{Nanos, NodeId};
use std::time::Duration;

/// A busy shard may always have some open transaction. It must also have had one while no client worked for this long.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// Something that shards must end, as a node last reported it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ShardDuty {
    Transaction {
        node: NodeId,
        replica: ReplicaReport,
        idle: Duration,
    },
    Handover {
        node: NodeId,
        span: HandoverSpan,
        target: Shard,
    },
    /// What kept the shards from coming to rest after the final reads.
    Rest(String),
}

#[derive(Debug, Default)]
pub(super) struct ShardDuties {
    open_operations: u64,
    last_completion: Nanos,
    /// The last long time in which no operation was open.
    last_idle: (Nanos, Nanos),
    maps: Vec<ShardRecord>,
    /// The latest delay of each variant of [`ShardDuty`].
    delays: [Option<Delay>; 3],
}

impl ShardDuties {
    pub(super) fn note_invocation(&mut self, time: Nanos) {
        self.note_idle(time);
        self.open_operations += 1;
    }

    pub(super) fn note_completion(&mut self, time: Nanos) {
        self.open_operations = self.open_operations.saturating_sub(1);
        self.last_completion = time;
    }

    fn note_idle(&mut self, now: Nanos) {
        if self.open_operations == 0 && time_between(self.last_completion, now) >= IDLE_TIME {
            self.last_idle = (self.last_completion, now);
        }
    }

    /// `calm` is the start of the calm period, if the event lies in one.
    pub(super) fn add(
        &mut self,
        time: Nanos,
        event: &ShardEvent,
        calm: Option<Nanos>,
        limit: Duration,
        lost: &LostTime,
    ) {
        self.note_idle(time);
        if let ShardEvent::Map { .. } = event {
            self.maps.push(ShardRecord { time, what: event.clone() });
        }
        let long_wait = |since: Nanos| {
            let wait = Wait { from: since.max(calm?), to: time, has_ended: false };
            (wait.length() >= limit).then_some(wait)
        };
        let find = || match event {
            ShardEvent::Replica { node, replica } => {
                let wait = long_wait(replica.busy_since?)?;
                let idle = time_between(self.last_idle.0.max(wait.from), self.last_idle.1);
                let duty = ShardDuty::Transaction { node: *node, replica: replica.clone(), idle };
                (idle >= IDLE_TIME).then_some((0, duty, wait))
            }
            ShardEvent::Map { node, map } => {
                let target = long_wait(Nanos(0)).and(map.in_transit.clone())?;
                let span = groups(&self.maps).get(&target.group)?.handover?;
                Some((1, ShardDuty::Handover { node: *node, span, target }, long_wait(span.start)?))
            }
            ShardEvent::End { unfinished: Some(what), is_stuck: true } => {
                Some((2, ShardDuty::Rest(what.clone()), lost.given_up(calm?, time, limit)))
            }
            ShardEvent::End { .. } | ShardEvent::Fault { .. } => None,
        };
        let found: Option<(usize, _, _)> = find();
        if let Some((place, duty, wait)) = found {
            self.delays[place] = Some(Delay { duty: Duty::Shard(duty), wait, attempts: None });
        }
    }

    pub(super) fn delays(&self) -> Vec<Delay> {
        self.delays.iter().flatten().cloned().collect()
    }

    pub(super) fn begin_period(&mut self) {
        self.delays = Default::default();
    }
}
