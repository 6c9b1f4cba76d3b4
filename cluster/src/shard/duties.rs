//! What leaders do without being asked, so that nothing depends on a node that has died.
//!
//! Each duty follows from replicated state, so a new leader takes it up. A duty is a chain of
//! requests, each of which may be repeated at any time.

use super::handover::Cursor;
use super::machine::Machine;
use super::map::{End, GroupId, Handover};
use super::protocol::{HandoverStep, Request, Response};
use super::seeded_bugs::SeededBugs;
use super::transaction::TransactionId;
use crate::bug::LayerBug;

/// Names a chain of requests, so that a node runs it only once at a time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Duty {
    /// The deciding shard tells a participant of a commit.
    Deliver(TransactionId, End),
    /// A participant that has waited too long asks for the decision.
    Inquire(TransactionId, End),
    /// The leader of the ordinary group fills the target of a handover.
    Fill(GroupId),
    /// That leader deletes the old copy after a handover to this group.
    Clear(GroupId),
}

impl Machine {
    /// Returns a request for each participant that has yet to learn of a commit decided here.
    pub(super) fn deliveries(&self) -> impl Iterator<Item = (Duty, Request)> {
        self.decisions.iter().flat_map(|(&id, decision)| {
            decision.participants.iter().map(move |at| {
                let committed = Some(decision.committed);
                let decider = Some(decision.at.clone());
                (
                    Duty::Deliver(id, at.clone()),
                    Request::Resolve { id, at: at.clone(), committed, decider },
                )
            })
        })
    }

    /// Returns the first request of the inquiry about a prepared transaction.
    pub(super) fn inquiry(
        &self,
        id: TransactionId,
        bugs: &mut SeededBugs,
    ) -> Option<(Duty, Request)> {
        let prepared = self.prepared.get(&id)?;
        let own = prepared.part.end();
        // A correct shard asks the deciding shard for the outcome. With the bug, it aborts by
        // itself.
        let request = match bugs.apply(LayerBug::ShardAbortsAlone, true) {
            true => Request::Resolve { id, at: own.clone(), committed: None, decider: None },
            false => Request::Settle { id, at: prepared.decider.clone(), participant: own.clone() },
        };
        Some((Duty::Inquire(id, own), request))
    }
}

impl Handover {
    /// Returns the handover's current duty with its first request: to fill the target until the map
    /// has switched to it, and then to clear the source.
    pub(super) fn duty(&self, piece_bytes: usize) -> (Duty, Request) {
        let source = self.source.group;
        let target = self.target.group;
        let (duty, step) = match self.is_switched {
            false => (
                Duty::Fill(target),
                HandoverStep::Begin { start: self.target.range.start.clone(), piece_bytes },
            ),
            true => (Duty::Clear(target), HandoverStep::Clear),
        };
        (duty, Request::Handover { source, target, step })
    }
}

/// Returns the next request of a chain, or `None` if the chain has reached its goal.
///
/// A transaction is settled at its decider and then resolved at a participant. If a `Resolve` names
/// the decider, the decider is told of the delivery. A handover fetches each piece that the target
/// needs from the source, and loads it into the target.
pub(super) fn follow_up(request: &Request, response: Response) -> Option<Request> {
    match request {
        Request::Resolve { id, at, decider: Some(decider), .. } => {
            Some(Request::Delivered { id: *id, at: decider.clone(), participant: at.clone() })
        }
        Request::Settle { id, participant, .. } => {
            let committed = match response {
                Response::Committed(committed) => Some(committed),
                _ => None,
            };
            Some(Request::Resolve { id: *id, at: participant.clone(), committed, decider: None })
        }
        Request::Handover { source, target, step } => {
            let step = match (step, response) {
                (_, Response::Needs(Cursor::Done)) | (HandoverStep::Clear, Response::Done) => {
                    return None;
                }
                (_, Response::Needs(cursor)) => HandoverStep::Fetch(cursor),
                (HandoverStep::Fetch(from), Response::Fetched(items, to)) => {
                    HandoverStep::Load { from: from.clone(), to, items }
                }
                // The source gives out the remaining pieces only after it has drained and frozen.
                (HandoverStep::Fetch(_), Response::NotYet) => HandoverStep::Drain,
                (HandoverStep::Clear, _) => HandoverStep::Clear,
                // Ask the target what it needs next.
                _ => HandoverStep::Progress,
            };
            Some(Request::Handover { source: *source, target: *target, step })
        }
        _ => None,
    }
}
