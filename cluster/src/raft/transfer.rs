//! Leadership transfer (thesis §3.10), for maintenance or before a leader is shut down.
//!
//! When a leader stops without a transfer, the cluster has no leader for an election timeout. In a
//! transfer, the leader rejects new proposals, replicates its whole log to the target, and tells
//! the target to campaign immediately ([`Body::TimeoutNow`]). The target skips the pre-vote and
//! marks its vote requests as *forced*: nodes consider such a request even though they hear from
//! the current leader. The election is otherwise a normal one, so safety is not affected. A target
//! whose log is not up-to-date would only lose the election.
//!
//! The target may be down, or the message may be lost. If the leader still leads when its election
//! timer next fires, it abandons the transfer and accepts proposals again. If the target campaigns
//! even later, its higher term deposes the leader as in any election.
//!
//! A transfer is complete when this node hears from another leader. If a higher term deposes this
//! node first, `handed_over` keeps the transfer's tag until the transfer is complete.

use super::event::{Effect, Rejection, Timer};
use super::message::{Body, NodeId};
use super::node::{Raft, RoleState};
use super::rules::Effects;

/// A leadership transfer in progress.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct Transfer {
    tag: u64,
    to: NodeId,
    /// Whether the target has been told to campaign.
    sent_timeout_now: bool,
}

/// The leader's side of a leadership transfer.
impl Raft {
    /// Starts a leadership transfer to `to`, or to the most up-to-date follower.
    pub(super) fn transfer(&mut self, tag: u64, to: Option<NodeId>, effects: &mut Effects<'_>) {
        match self.transfer_target(to) {
            Ok(to) => {
                let RoleState::Leader(leadership) = &mut self.role_state else { return };
                leadership.transfer = Some(Transfer { tag, to, sent_timeout_now: false });
                // The transfer gets a whole election timeout. This delays check-quorum once.
                effects.push(Effect::SetTimer(Timer::Election));
                self.advance_transfer(effects);
            }
            Err(reason) => effects.push(Effect::Rejected { tag, reason }),
        }
    }

    /// Validates the requested target. Without one, chooses the voter with the longest log, and
    /// prefers voters that have answered lately.
    fn transfer_target(&self, to: Option<NodeId>) -> Result<NodeId, Rejection> {
        let RoleState::Leader(leadership) = &self.role_state else {
            return Err(Rejection::NotLeader { leader: self.leader });
        };
        if leadership.transfer.is_some() {
            return Err(Rejection::Transferring);
        }
        let voters = &self.configuration().voters;
        match to {
            Some(to) if to == self.config.id => Err(Rejection::Invalid("this node leads already")),
            Some(to) if voters.contains(&to) => Ok(to),
            Some(_) => Err(Rejection::Invalid("the target is no voter")),
            None => {
                let candidates =
                    leadership.followers.iter().filter(|(peer, _)| voters.contains(peer));
                let furthest = candidates.max_by_key(|(_, f)| (f.answered, f.matched));
                let furthest = furthest.map(|(peer, _)| *peer);
                furthest.ok_or(Rejection::Invalid("there is no other voter"))
            }
        }
    }

    /// Tells the target to campaign once it has the leader's whole log.
    pub(super) fn advance_transfer(&mut self, effects: &mut Effects<'_>) {
        let id = self.config.id;
        let term = self.hard_state.term;
        let last = self.log.last().index;
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let Some(transfer) = &mut leadership.transfer else { return };
        let matched = leadership.followers.get(&transfer.to).map(|follower| follower.matched);
        if !transfer.sent_timeout_now && matched == Some(last) {
            transfer.sent_timeout_now = true;
            let to = transfer.to;
            let body = Body::TimeoutNow;
            effects.push(Effect::Send(super::Message { from: id, to, term, body }));
            if effects.rules.transfer_ends_lease() {
                self.end_lease();
            }
        }
    }

    /// Abandons the leadership transfer and accepts proposals again. Called when the election timer
    /// fires on a leader.
    pub(super) fn abandon_transfer(&mut self, effects: &mut Effects<'_>) {
        let RoleState::Leader(leadership) = &mut self.role_state else { return };
        let late = leadership.transfer.take_if(|_| effects.rules.abandons_transfer());
        if let Some(Transfer { tag, .. }) = late {
            effects.push(Effect::TransferEnded { tag, moved: false });
        }
    }

    /// Updates the leadership transfer in progress when this node stops leading. `is_new_term` is
    /// set if the reason is a higher term.
    pub(super) fn step_down_in_transfer(
        &mut self,
        transfer: Option<Transfer>,
        is_new_term: bool,
        effects: &mut Effects<'_>,
    ) {
        match transfer {
            // The target has probably begun its election. The outcome is reported later.
            Some(Transfer { tag, sent_timeout_now: true, .. }) if is_new_term => {
                self.handed_over = Some(tag)
            }
            Some(Transfer { tag, .. }) => {
                effects.push(Effect::TransferEnded { tag, moved: false });
            }
            None => {}
        }
    }

    /// Ends the leadership transfer, because a leader is known again. `moved` is set if that leader
    /// is another node.
    pub(super) fn end_transfer(&mut self, moved: bool, effects: &mut Effects<'_>) {
        if let Some(tag) = self.handed_over.take() {
            effects.push(Effect::TransferEnded { tag, moved });
        }
    }
}

/// The target's side of a leadership transfer.
impl Raft {
    /// Starts an election at the leader's request. Ignored by non-voters and by nodes that are
    /// already candidates.
    pub(super) fn timeout_now(&mut self, effects: &mut Effects<'_>) {
        let waits = matches!(self.role_state, RoleState::Follower | RoleState::PreCandidate(_));
        if waits && self.membership.may_campaign(self.config.id) {
            self.leader = None;
            self.has_contact = false;
            self.campaign(/* forced */ true, effects);
        }
    }
}
