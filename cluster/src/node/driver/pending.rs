//! The table of pending requests.
//!
//! Each request has a tag, which identifies it in Raft's effects, and a deadline. A proposal that
//! was appended also has a position in the log, and the entry applied at that index decides its
//! outcome. The table holds at most [`PENDING_MAX`] requests. When it is full, the node answers
//! "overloaded".
//!
//! Every client request passes through this table, so it has to be fast. The tag contains the slot
//! of its request. Proposals are stored in log order, which is almost always the order in which
//! they are added and removed. The deadlines of finished requests are removed lazily, once they
//! outnumber those of pending requests.

use std::cmp::Reverse;
use std::collections::{BinaryHeap, VecDeque};

use tokio::time::Instant;

use crate::node::reply::{PendingRequest, RequestKind};
use crate::raft::{Index, Position, Term};

/// The maximum number of waiting requests.
pub(crate) const PENDING_MAX: usize = 4096;
/// The number of low bits in a tag that contain the slot. The other bits make the tag unique.
const SLOT_BITS: u32 = 16;
/// How many deadlines of finished requests may always accumulate before a cleanup.
const FINISHED_DEADLINES_MAX: usize = 1024;

/// All waiting requests.
#[derive(Debug, Default)]
pub(super) struct PendingRequests {
    added: u64,
    slots: Vec<Option<WaitingRequest>>,
    free: Vec<usize>,
    /// The index and tag of each appended proposal, in index order.
    appended: VecDeque<(Index, u64)>,
    /// The deadlines of all waiting requests, and of some finished ones.
    deadlines: BinaryHeap<Reverse<(Instant, u64)>>,
}

#[derive(Debug)]
struct WaitingRequest {
    tag: u64,
    request: PendingRequest,
    position: Option<Position>,
}

impl PendingRequests {
    /// Adds a request and returns its tag, which is never 0.
    pub(super) fn add(&mut self, request: PendingRequest) -> u64 {
        self.forget_deadlines();
        let slot = self.free.pop().unwrap_or_else(|| {
            self.slots.push(None);
            self.slots.len() - 1
        });
        self.added += 1;
        // The counter in the high bits tells apart the requests that reuse a slot.
        let tag = self.added << SLOT_BITS | slot as u64;
        self.deadlines.push(Reverse((request.deadline, tag)));
        self.slots[slot] = Some(WaitingRequest { tag, request, position: None });
        tag
    }

    /// Removes the deadlines of finished requests once they outnumber those of waiting requests.
    fn forget_deadlines(&mut self) {
        if self.deadlines.len() > 2 * self.count() + FINISHED_DEADLINES_MAX {
            let mut deadlines = std::mem::take(&mut self.deadlines);
            deadlines.retain(|Reverse((_, tag))| self.waiting(*tag).is_some());
            self.deadlines = deadlines;
        }
    }

    fn slot(tag: u64) -> usize {
        (tag & ((1 << SLOT_BITS) - 1)) as usize
    }

    fn waiting(&self, tag: u64) -> Option<&WaitingRequest> {
        let waiting = self.slots.get(PendingRequests::slot(tag))?.as_ref();
        waiting.filter(|waiting| waiting.tag == tag)
    }

    /// Records the position of an appended proposal.
    pub(super) fn appended(&mut self, tag: u64, position: Position) {
        let Some(Some(waiting)) = self.slots.get_mut(PendingRequests::slot(tag)) else { return };
        if waiting.tag == tag {
            waiting.position = Some(position);
            let place = self.appended.partition_point(|(index, _)| *index <= position.index);
            self.appended.insert(place, (position.index, tag));
        }
    }

    /// Returns a request without removing it.
    pub(super) fn get(&self, tag: u64) -> Option<&RequestKind> {
        self.waiting(tag).map(|waiting| &waiting.request.kind)
    }

    /// Returns the deadline of a request.
    pub(super) fn deadline(&self, tag: u64) -> Option<Instant> {
        self.waiting(tag).map(|waiting| waiting.request.deadline)
    }

    /// Removes a request.
    pub(super) fn take(&mut self, tag: u64) -> Option<PendingRequest> {
        self.waiting(tag)?;
        let slot = PendingRequests::slot(tag);
        let WaitingRequest { request, position, .. } = self.slots[slot].take()?;
        self.free.push(slot);
        if let Some(Position { index, .. }) = position {
            // `appended` holds pairs of log index and tag, sorted by index. An index may repeat.
            let first = self.appended.partition_point(|(other, _)| *other < index);
            let mut same = self.appended.range(first..).take_while(|(other, _)| *other == index);
            if let Some(place) = same.position(|(_, other)| *other == tag) {
                self.appended.remove(first + place);
            }
        }
        Some(request)
    }

    /// Removes a proposal that was appended at `index`, because the entry applied there decides its
    /// outcome. Returns the proposal with the term in which it was appended. Must be called until
    /// it returns `None`.
    pub(super) fn take_applied(&mut self, index: Index) -> Option<(Term, PendingRequest)> {
        let first = self.appended.partition_point(|(other, _)| *other < index);
        let (_, tag) = self.appended.get(first).copied().filter(|(other, _)| *other == index)?;
        let term = self.waiting(tag)?.position?.term;
        self.take(tag).map(|request| (term, request))
    }

    /// Removes the requests whose deadline has passed.
    pub(super) fn take_expired(&mut self, now: Instant) -> Vec<PendingRequest> {
        let mut expired = Vec::new();
        while let Some(Reverse((deadline, tag))) = self.deadlines.peek().copied()
            && deadline <= now
        {
            expired.extend(self.take(tag));
            self.deadlines.pop();
        }
        expired
    }

    /// Removes all proposals, including membership changes.
    pub(super) fn take_proposals(&mut self) -> Vec<PendingRequest> {
        let is_command = |waiting: &&WaitingRequest| {
            matches!(waiting.request.kind, RequestKind::Command(_) | RequestKind::Change(_))
        };
        let proposals = self.slots.iter().flatten().filter(is_command);
        let tags: Vec<u64> = proposals.map(|waiting| waiting.tag).collect();
        tags.into_iter().filter_map(|tag| self.take(tag)).collect()
    }

    /// Removes all requests.
    pub(super) fn take_all(&mut self) -> Vec<PendingRequest> {
        let all = std::mem::take(self);
        // Later requests must not get the tags of earlier ones.
        self.added = all.added;
        all.slots.into_iter().flatten().map(|waiting| waiting.request).collect()
    }

    /// Returns when to next check for expired requests. This may be before the earliest pending
    /// deadline.
    pub(super) fn next_deadline(&self) -> Option<Instant> {
        let Reverse((deadline, _)) = self.deadlines.peek()?;
        if self.count() > 0 { Some(*deadline) } else { None }
    }

    /// Returns the number of waiting requests.
    pub(super) fn count(&self) -> usize {
        self.slots.len() - self.free.len()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use bytes::Bytes;
    use tokio::sync::oneshot;

    use super::*;
    use crate::node::reply::{Query, ReplyTo};

    fn request(kind: RequestKind, deadline: Instant) -> PendingRequest {
        PendingRequest { kind, deadline, reply: ReplyTo::Call(oneshot::channel().0) }
    }

    #[test]
    fn each_task_is_taken_once_whoever_comes_first() {
        let now = Instant::now();
        let later = now + Duration::from_secs(1);
        let mut pending = PendingRequests::default();
        let read = pending.add(request(RequestKind::Read(Query::Key(Bytes::new())), now));
        let first = pending.add(request(RequestKind::open_session(), later));
        let second = pending.add(request(RequestKind::open_session(), later));
        pending.appended(first, Position { term: 1, index: 5 });
        pending.appended(second, Position { term: 2, index: 5 });

        assert_eq!(pending.next_deadline(), Some(now));
        assert_eq!(pending.take_expired(now).len(), 1, "only the read is due");
        assert!(pending.take(read).is_none(), "the read was taken when it expired");
        assert!(pending.take_applied(4).is_none(), "no request waits for index 4");

        let terms: Vec<_> =
            std::iter::from_fn(|| pending.take_applied(5)).map(|(term, _)| term).collect();
        assert_eq!(terms, [1, 2], "both proposals wait for index 5");
        assert_eq!((pending.count(), pending.next_deadline()), (0, None));
    }

    #[test]
    fn proposals_are_taken_without_reads() {
        let now = Instant::now();
        let mut pending = PendingRequests::default();
        pending.add(request(RequestKind::Read(Query::Key(Bytes::new())), now));
        let tag = pending.add(request(RequestKind::open_session(), now));
        pending.appended(tag, Position { term: 1, index: 1 });

        assert_eq!(pending.take_proposals().len(), 1);
        assert!(pending.take_applied(1).is_none(), "the proposal was already taken");
        assert_eq!(pending.take_all().len(), 1, "the read is left");
    }

    #[test]
    fn a_tag_of_a_task_that_is_over_names_no_other() {
        let now = Instant::now();
        let mut pending = PendingRequests::default();
        let old = pending.add(request(RequestKind::open_session(), now));
        assert!(pending.take(old).is_some());
        let new = pending.add(request(RequestKind::open_session(), now + Duration::from_secs(1)));
        assert_eq!(
            PendingRequests::slot(old),
            PendingRequests::slot(new),
            "the slot is used again"
        );

        pending.appended(old, Position { term: 1, index: 1 });
        assert!(pending.take_applied(1).is_none() && pending.take(old).is_none());
        assert_eq!(pending.take_expired(now).len(), 0, "the old deadline is nobody's");
        assert_eq!(pending.count(), 1, "the new request still waits");
    }

    #[test]
    fn what_is_kept_is_bounded_by_what_waits() {
        let deadline = Instant::now() + Duration::from_secs(9);
        let mut pending = PendingRequests::default();
        let stays = pending.add(request(RequestKind::open_session(), deadline));
        pending.appended(stays, Position { term: 1, index: 1 });

        for index in 2..10_000 {
            let tag = pending.add(request(RequestKind::open_session(), deadline));
            pending.appended(tag, Position { term: 1, index });
            assert!(pending.take(tag).is_some());
        }

        assert_eq!(
            (pending.slots.len(), pending.appended.len()),
            (2, 1),
            "finished requests share one slot, and leave no position"
        );
        assert!(
            pending.deadlines.len() <= FINISHED_DEADLINES_MAX + 4,
            "{}",
            pending.deadlines.len()
        );
        assert_eq!(
            pending.take_expired(deadline).len(),
            1,
            "the deadline of the one that waits is kept"
        );
    }
}
