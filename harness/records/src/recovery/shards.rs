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
    // The latest delay of each variant of `ShardDuty`.
    transaction_delay: Option<Delay>,
    handover_delay: Option<Delay>,
    rest_delay: Option<Delay>,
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

    /// Notes a delay if the event shows a transaction, a handover or the final wait that has taken the limit.
    ///
    /// `calm_since` is the start of the calm period, if the event lies in one.
    ///
    /// An open transaction counts only if the clients were idle for `IDLE_TIME` during the wait.
    pub(super) fn add(
        &mut self,
        time: Nanos,
        event: &ShardEvent,
        calm_since: Option<Nanos>,
        limit: Duration,
        lost: &LostTime,
    ) {
        self.note_idle(time);
        if let ShardEvent::Map { .. } = event {
            self.maps.push(ShardRecord { time, what: event.clone() });
        }

        let Some(calm_since) = calm_since else { return };
        let overdue_wait = |since: Nanos| {
            let wait = Wait { from: since.max(calm_since), to: time, has_ended: false };
            (wait.length() >= limit).then_some(wait)
        };
        let delay = |duty, wait| Delay { duty: Duty::Shard(duty), wait, attempts: None };

        match event {
            ShardEvent::Replica { node, replica } => {
                let Some(wait) = replica.busy_since.and_then(overdue_wait) else { return };
                let (idle_from, idle_to) = self.last_idle;
                let idle = time_between(idle_from.max(wait.from), idle_to);
                if idle >= IDLE_TIME {
                    let duty =
                        ShardDuty::Transaction { node: *node, replica: replica.clone(), idle };
                    self.transaction_delay = Some(delay(duty, wait));
                }
            }
            ShardEvent::Map { node, map } => {
                let Some(target) = &map.in_transit else { return };
                // This test spares the search through all maps.
                if overdue_wait(calm_since).is_none() {
                    return;
                }

                let Some(span) = self.handover_to(target) else { return };
                let Some(wait) = overdue_wait(span.start) else { return };
                let duty = ShardDuty::Handover { node: *node, span, target: target.clone() };
                self.handover_delay = Some(delay(duty, wait));
            }
            ShardEvent::End { unfinished: Some(what), is_stuck: true } => {
                let wait = lost.given_up(calm_since, time, limit);
                self.rest_delay = Some(delay(ShardDuty::Rest(what.clone()), wait));
            }
            ShardEvent::End { .. } | ShardEvent::Fault { .. } => {}
        }
    }

    /// Returns the handover that fills `target`, according to the maps so far.
    fn handover_to(&self, target: &Shard) -> Option<HandoverSpan> {
        groups(&self.maps).get(&target.group)?.handover
    }

    pub(super) fn delays(&self) -> Vec<Delay> {
        let delays = [&self.transaction_delay, &self.handover_delay, &self.rest_delay];
        delays.into_iter().flatten().cloned().collect()
    }

    pub(super) fn begin_period(&mut self) {
        self.transaction_delay = None;
        self.handover_delay = None;
        self.rest_delay = None;
    }
}
