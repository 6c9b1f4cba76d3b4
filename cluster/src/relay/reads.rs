//! Linearizable reads on learners (thesis §6.4).
//!
//! A learner asks the leader for a *read index*. The leader treats the request like a read of its
//! own: it confirms with a quorum that it still leads, and returns its commit index. Every write
//! that was acknowledged before the request is at or below that index. The learner answers from its
//! own state once it has applied the index, so the values never cross the leader's link.
//!
//! Reads that arrive together share a request. A read never joins an earlier request, because the
//! leader may have answered that request before the read began.
//!
//! If the read is not ready in time, the learner refuses it like any node that does not lead. The
//! read can then go to the leader. If a read index takes longer than an election timeout, the learner
//! refuses the following reads at once, but continues to ask for their read indexes, until one of
//! these is applied in time. A client's short deadline alone says nothing about the learner.

use std::collections::{BTreeMap, VecDeque};

use super::packet::Packet;
use super::{Micros, Output};
use crate::raft::{Effect, Index, NodeId, Rejection};

/// The maximum number of a learner's requests whose reads are waiting.
const REQUESTS_MAX: usize = 4096;
/// The bit that distinguishes the tags of remote reads from the tags of the driver.
const REMOTE_TAG: u64 = 1 << 63;

/// The learner's side: reads that wait for their read index, or for the state machine.
#[derive(Debug)]
pub(super) struct LearnerReads {
    next_request: u64,
    timeout: Micros,
    /// Whether the last request that has ended was too slow.
    is_lagging: bool,
    /// Oldest first.
    waiting: VecDeque<ReadBatch>,
}

/// Reads that share a request.
#[derive(Debug)]
struct ReadBatch {
    request: u64,
    tags: Vec<u64>,
    leader: NodeId,
    /// When the reads are refused.
    deadline: Micros,
    /// When the request counts as too slow.
    overdue: Micros,
    index: Option<Index>,
}

impl LearnerReads {
    pub(super) fn new(first_request: u64, timeout: Micros) -> LearnerReads {
        LearnerReads {
            next_request: first_request,
            timeout,
            is_lagging: false,
            waiting: VecDeque::new(),
        }
    }

    /// Asks the leader for the read index of these reads.
    ///
    /// The reads are refused after `patience`, or at once if the learner is lagging. The request
    /// itself waits for `self.timeout`. If it is overdue then, the learner counts as lagging.
    pub(super) fn start(
        &mut self,
        tags: Vec<u64>,
        leader: NodeId,
        now: Micros,
        patience: Micros,
        outputs: &mut Vec<Output>,
    ) {
        let request = self.next_request;
        let overdue = now + self.timeout;
        let deadline = now + patience.min(self.timeout);
        self.next_request = request.wrapping_add(1);
        let mut batch = ReadBatch { request, tags, leader, deadline, overdue, index: None };
        if self.waiting.len() >= REQUESTS_MAX {
            return batch.refuse(outputs);
        }
        // The request is sent anyway, to learn when the learner has caught up.
        if self.is_lagging {
            batch.refuse(outputs);
        }
        self.waiting.push_back(batch);
        outputs.push(Output::Send(leader, Packet::ReadIndexRequest { request }));
    }

    /// Handles the leader's answer to a request. `index` is `None` if the leader has refused.
    pub(super) fn answered(
        &mut self,
        request: u64,
        index: Option<Index>,
        outputs: &mut Vec<Output>,
    ) {
        let Some(place) = self.waiting.iter().position(|batch| batch.request == request) else {
            return;
        };
        if index.is_some() {
            self.waiting[place].index = index;
        } else if let Some(mut batch) = self.waiting.remove(place) {
            batch.refuse(outputs);
        }
    }

    pub(super) fn next_deadline(&self) -> Option<Micros> {
        self.waiting.iter().map(|batch| batch.deadline).min()
    }

    /// Releases the reads whose index is applied, and refuses those that have waited too long.
    ///
    /// At its `deadline`, a batch refuses its reads but stays in the queue, to show whether the
    /// learner keeps up. Once it is `overdue`, it is removed and the learner counts as lagging.
    pub(super) fn flush(&mut self, applied: Index, now: Micros, outputs: &mut Vec<Output>) {
        self.waiting.retain_mut(|batch| {
            let applied_index = batch.index.filter(|index| *index <= applied);
            let is_overdue = now >= batch.overdue;
            if let Some(index) = applied_index {
                let ready = |&tag| Output::Read(Effect::ReadReady { tag, index });
                outputs.extend(batch.tags.iter().map(ready));
                self.is_lagging = false;
            } else if is_overdue {
                batch.refuse(outputs);
                self.is_lagging = true;
            } else if now >= batch.deadline {
                batch.refuse(outputs);
            }
            let is_finished = applied_index.is_some() || is_overdue;
            !is_finished
        });
    }
}

impl ReadBatch {
    /// Refuses the reads. The request remains, to show whether the learner lags.
    fn refuse(&mut self, outputs: &mut Vec<Output>) {
        let reason = Rejection::NotLeader { leader: Some(self.leader) };
        let failed = |tag| Output::Read(Effect::ReadFailed { tag, reason });
        outputs.extend(self.tags.drain(..).map(failed));
        self.deadline = self.overdue;
    }
}

/// The leader's side: the requests of learners that the core is confirming. The core limits their
/// number, and answers each of them.
#[derive(Debug, Default)]
pub(super) struct RemoteReads {
    added: u64,
    /// The learner and its request, by the tag in the core.
    requests: BTreeMap<u64, (NodeId, u64)>,
}

impl RemoteReads {
    /// Checks whether a tag belongs to a learner's request.
    pub(super) fn owns(tag: u64) -> bool {
        tag & REMOTE_TAG != 0
    }

    /// Adds a request, and returns its tag for the core.
    pub(super) fn add(&mut self, learner: NodeId, request: u64) -> u64 {
        self.added += 1;
        self.requests.insert(REMOTE_TAG | self.added, (learner, request));
        REMOTE_TAG | self.added
    }

    /// Returns the answer for the learner.
    pub(super) fn answer(&mut self, tag: u64, index: Option<Index>) -> Option<Output> {
        let (learner, request) = self.requests.remove(&tag)?;
        Some(Output::Send(learner, Packet::ReadIndexAnswer { request, index }))
    }
}
