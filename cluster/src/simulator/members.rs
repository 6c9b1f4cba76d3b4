//! The simulated operator, who asks the leader to change the members or to transfer leadership.
//!
//! The exact request is derived from the leader's current configuration, so that it is usually
//! valid. It is sent only once. The leader may reject it, for example because another change is in
//! progress or a learner is too far behind.

use super::actions::{MembershipRequest, Target};
use super::world::World;
use super::{place, words};
use crate::raft::{Change, Configuration, Event, NodeId};
use std::collections::BTreeSet;

/// Voters are removed only while there are at least this many.
const VOTERS_MIN: usize = 3;

impl World {
    /// Requests a membership change.
    pub(super) fn request_change(&mut self, request: MembershipRequest) {
        let Some(leader) =
            self.resolve(Target::Leader).filter(|id| self.nodes[place(*id)].is_awake())
        else {
            return;
        };
        let core = self.nodes[place(leader)].raft.as_ref();
        let Some(change) = core.and_then(|core| self.change(core.configuration(), request)) else {
            return;
        };
        self.record_fault(|| format!("n{leader} is asked to {}", words::change(&change)));
        let tag = self.new_tag();
        self.event(leader, Event::Change { tag, change });
    }

    /// Turns a request into a change of the `current` configuration, if one is possible.
    fn change(&self, current: &Configuration, request: MembershipRequest) -> Option<Change> {
        let add_outsider = || {
            let id = (1..=self.nodes.len() as NodeId).find(|id| !current.contains(*id))?;
            Some(Change::AddLearner { id, address: format!("n{id}").into() })
        };

        match request {
            MembershipRequest::Enroll => match current.learners.first() {
                Some(&id) => Some(Change::Promote { id }),
                None => add_outsider(),
            },
            MembershipRequest::Expel(target) => {
                let id = self.resolve(target).filter(|id| current.contains(*id))?;
                let leaves_enough_voters =
                    current.learners.contains(&id) || current.voters.len() >= VOTERS_MIN;
                leaves_enough_voters.then_some(Change::Remove { id })
            }
            MembershipRequest::Voters(bits) => {
                // `bits` has one bit for each node, starting with node 1.
                let chosen = |id: &NodeId| bits >> (id - 1) & 1 == 1;
                let voters: BTreeSet<NodeId> =
                    current.members().into_iter().filter(chosen).collect();
                (!voters.is_empty()).then_some(Change::Voters(voters))
            }
            MembershipRequest::Replace(target) => {
                let gone = self.resolve(target).filter(|id| current.voters.contains(id))?;
                if let Some(learner) = current.learners.first() {
                    let mut voters = current.voters.clone();
                    voters.remove(&gone);
                    voters.insert(*learner);
                    return Some(Change::Voters(voters));
                }
                add_outsider()
            }
        }
    }

    /// Requests a leadership transfer.
    pub(super) fn request_transfer(&mut self, to: Option<Target>) {
        let to = match to {
            Some(target) => match self.resolve(target) {
                Some(id) => Some(id),
                None => return,
            },
            None => None,
        };
        let Some(leader) =
            self.resolve(Target::Leader).filter(|id| self.nodes[place(*id)].is_awake())
        else {
            return;
        };
        let tag = self.new_tag();
        self.event(leader, Event::Transfer { tag, to });
    }
}
