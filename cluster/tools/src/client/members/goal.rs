//! Decides the next step towards what the operator asked for. There is no I/O here.
//!
//! A decision depends only on the leader's current view, and never on earlier steps. An interrupted command can
//! therefore be repeated: it continues where the cluster is, and does nothing if the goal is reached.

use records::values::exit::{Exit, Failure};
use reference::members::{LeaderRequest, MemberKind, MemberView, NodeView};
use std::net::SocketAddr;
use std::time::Duration;

/// What the operator asked for.
#[derive(Clone, Copy, Debug)]
pub(super) enum Goal {
    Add {
        id: u64,
        address: SocketAddr,
    },
    Promote(u64),
    Remove(u64),
    /// Without an address, the new node takes that of the old one.
    Replace {
        old: u64,
        new: u64,
        address: Option<SocketAddr>,
    },
    /// This voter leads.
    Lead(u64),
    /// Any voter but this one leads.
    StepDown(u64),
}

/// What to do next.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum NextAction {
    /// The goal is reached.
    Done,
    /// Send a request, and decide again.
    Prepare(LeaderRequest),
    /// Send the request that reaches the goal.
    Finish(LeaderRequest),
    /// Wait until this learner answers and has caught up.
    CatchUp(u64),
    /// Look again shortly. If the obstacle stays, the command fails with this error.
    Blocked(Failure),
    /// The goal cannot be reached.
    Refuse(Failure),
}

/// The leader's view, and which of its members count as answering.
#[derive(Clone, Copy)]
pub(super) struct LeaderView<'a> {
    pub(super) view: &'a NodeView,
    /// How long the command has run. A member that was silent for longer may have died just before it.
    pub(super) elapsed: Duration,
    /// The leader's last index a moment ago. A member whose disk hangs answers heartbeats, but does not get this far.
    pub(super) required: u64,
    /// The members that reported a full disk, or have lost entries.
    pub(super) impaired: &'a [u64],
}

impl Goal {
    /// Returns what to do next to reach this goal. If a precondition fails, that is a step that refuses or waits.
    pub(super) fn next_step(self, leader: LeaderView<'_>) -> NextAction {
        // A leader that is cut off may not know of later changes, so even `Done` needs a majority.
        if !leader.view.is_settled || !leader.is_confirmed() {
            let id = leader.view.id;
            let message =
                format!("not done: node {id} leads, but no majority has confirmed its members");
            return NextAction::Blocked(Failure::environment(message).hint(SEE_LIST));
        }
        let step = match self {
            Self::Add { id, address } => leader.add(id, address),
            Self::Promote(id) => leader.promote(id),
            Self::Remove(id) => leader.remove(id),
            Self::Replace { old, new, address } => leader.replace(old, new, address),
            Self::Lead(id) => leader.transfer_to(id),
            Self::StepDown(id) => Ok(leader.step_down(id)),
        };
        step.unwrap_or_else(|obstacle| obstacle)
    }
}

const SEE_LIST: &str = "`harness client members` shows which nodes answer";

/// Returns the error for a goal that the members do not allow.
pub(super) fn refusal(message: String, hint: impl Into<String>) -> Failure {
    Failure { exit: Exit::Invalid, ..Failure::environment(message) }.hint(hint)
}

/// Formats IDs as in "node 1" or "nodes 1, 2".
pub(in crate::client) fn nodes(ids: &[u64]) -> String {
    let numbers: Vec<String> = ids.iter().map(u64::to_string).collect();
    format!("node{} {}", if ids.len() == 1 { "" } else { "s" }, numbers.join(", "))
}

/// The methods that return a `Result` return an obstacle as the error, so that `?` ends the decision.
impl<'a> LeaderView<'a> {
    /// Creates a view that accepts any recent answer, for display.
    pub(super) fn new(view: &'a NodeView) -> Self {
        Self { view, elapsed: Duration::MAX, required: 0, impaired: &[] }
    }

    /// Returns whether a member was heard since the command began, and within two election timeouts.
    pub(super) fn answers(&self, member: &MemberView) -> bool {
        member.silent.is_some_and(|silent| silent <= self.elapsed.min(self.view.election * 2))
    }

    pub(super) fn follows(&self, member: &MemberView) -> bool {
        self.answers(member) && member.is_caught_up
    }

    /// Returns whether a member can help to commit the next entry.
    pub(super) fn is_ready(&self, member: &MemberView) -> bool {
        self.follows(member)
            && member.stored >= self.required
            && !self.impaired.contains(&member.id)
    }

    pub(super) fn voters(&self) -> impl Iterator<Item = &MemberView> {
        self.view.members.iter().filter(|member| member.kind == MemberKind::Voter)
    }

    fn is_confirmed(&self) -> bool {
        self.voters().filter(|voter| self.answers(voter)).count() > self.voters().count() / 2
    }

    fn member(&self, id: u64) -> Result<&MemberView, NextAction> {
        self.view.member(id).ok_or_else(|| {
            let ids: Vec<u64> = self.view.members.iter().map(|member| member.id).collect();
            let hint = format!("the cluster has {}", nodes(&ids));
            NextAction::Refuse(refusal(format!("node {id} is not a member"), hint))
        })
    }

    fn add(&self, id: u64, address: SocketAddr) -> Result<NextAction, NextAction> {
        if let Some(member) = self.view.member(id) {
            return same_address(member, address).map(|()| NextAction::Done);
        }
        self.free_address(address, None)?;
        Ok(NextAction::Finish(LeaderRequest::AddLearner(id, address)))
    }

    /// Returns the next step towards making `id` a voter. `Err` is a step that refuses or delays the change.
    fn promote(&self, id: u64) -> Result<NextAction, NextAction> {
        let member = self.member(id)?;
        if member.kind == MemberKind::Voter {
            return Ok(NextAction::Done);
        } else if !self.follows(member) {
            return Ok(NextAction::CatchUp(id));
        }
        self.keeps_quorum(self.voters().chain([member]))?;
        Ok(NextAction::Finish(LeaderRequest::Promote(id)))
    }

    /// Returns the next step towards removing `id`. `Err` is a step that refuses or delays the change.
    fn remove(&self, id: u64) -> Result<NextAction, NextAction> {
        if self.view.member(id).is_none() {
            return Ok(NextAction::Done);
        } else if self.voters().all(|voter| voter.id == id) {
            let hint = format!("`harness client members replace {id} NEW_ID` moves it elsewhere");
            return Err(NextAction::Refuse(refusal(format!("node {id} is the last voter"), hint)));
        }
        self.keeps_quorum(self.voters().filter(|voter| voter.id != id))?;
        self.knows_who_runs(id)?;
        Ok(NextAction::Finish(LeaderRequest::Remove(id)))
    }

    /// Adds `new` as a learner, waits until it has caught up, and then exchanges the voter `old` for it.
    ///
    /// Returns the next of these steps. `Err` is a step too: it refuses or delays the change because a precondition fails.
    fn replace(
        &self,
        old: u64,
        new: u64,
        address: Option<SocketAddr>,
    ) -> Result<NextAction, NextAction> {
        let refuse = |message, hint: String| Err(NextAction::Refuse(refusal(message, hint)));

        // One change promotes `new` and removes `old`. If `new` votes and `old` is still a member, an earlier attempt
        // cannot be the cause.
        if self.voters().any(|voter| voter.id == new) {
            let hint = "the new node needs a number that no node of this cluster has ever had";
            return match self.view.member(old) {
                None => Ok(NextAction::Done),
                Some(_) => refuse(format!("node {new} is a voter already"), hint.to_owned()),
            };
        }

        let leaving = self.member(old)?;
        if leaving.kind != MemberKind::Voter {
            let hint = format!(
                "run `harness client members remove {old}`, then `harness client members add NEW_ID ADDRESS`"
            );
            return refuse(format!("node {old} is a learner, not a voter"), hint);
        }

        let Some(learner) = self.view.member(new) else {
            // Without `--address`, the new node takes the address of the old one.
            let Some(address) = address.or(leaving.peer) else {
                let hint = "name the address of the new node with `--address`".to_owned();
                return refuse(format!("the address of node {old} is not known"), hint);
            };
            self.free_address(address, Some(old))?;
            return Ok(NextAction::Prepare(LeaderRequest::AddLearner(new, address)));
        };

        if let Some(address) = address {
            same_address(learner, address)?;
        }
        if !self.follows(learner) {
            return Ok(NextAction::CatchUp(new));
        }

        let future_voters = || self.voters().filter(|voter| voter.id != old).chain([learner]);
        self.keeps_quorum(future_voters())?;
        self.knows_who_runs(old)?;
        Ok(NextAction::Finish(LeaderRequest::SetVoters(
            future_voters().map(|voter| voter.id).collect(),
        )))
    }

    /// Returns the next step towards making `id` the leader. It is an `Err` if `id` is not a member.
    fn transfer_to(&self, id: u64) -> Result<NextAction, NextAction> {
        let member = self.member(id)?;
        Ok(if id == self.view.id {
            NextAction::Done
        } else if member.kind != MemberKind::Voter {
            let hint = format!("run `harness client members promote {id}` first");
            NextAction::Refuse(refusal(format!("node {id} is a learner, and cannot lead"), hint))
        } else if !self.is_ready(member) {
            NextAction::Blocked(refusal(
                format!("node {id} does not answer, lags, or has a full disk"),
                SEE_LIST,
            ))
        } else {
            NextAction::Finish(LeaderRequest::Transfer(id))
        })
    }

    /// If node `id` leads, hands over to the ready voter with the longest log.
    fn step_down(&self, id: u64) -> NextAction {
        let others = self.voters().filter(|voter| voter.id != id && self.is_ready(voter));
        match others.max_by_key(|voter| voter.stored) {
            _ if id != self.view.id => NextAction::Done,
            Some(next) => NextAction::Finish(LeaderRequest::Transfer(next.id)),
            None => {
                NextAction::Blocked(refusal("no other voter can take over".to_owned(), SEE_LIST))
            }
        }
    }

    /// Checks that a majority of the future voters can commit. Otherwise the change would never end, and could not be
    /// undone either, because a configuration takes effect before it is committed.
    fn keeps_quorum<'m>(
        &self,
        voters: impl Iterator<Item = &'m MemberView>,
    ) -> Result<(), NextAction> {
        let voters: Vec<&MemberView> = voters.collect();
        let missing = voters.iter().filter(|voter| !self.is_ready(voter));
        let missing: Vec<u64> = missing.map(|voter| voter.id).collect();
        let ready = voters.len() - missing.len();
        let needed = voters.len() / 2 + 1;
        if ready >= needed {
            return Ok(());
        }
        let all = voters.len();
        let first = missing[0];
        let message = format!(
            "the cluster would lose its quorum: it would need {needed} of {all} voters, and has {ready}"
        );
        let hint = format!(
            "first repair node {first}, or run `harness client members replace {first} NEW_ID` or \
             `harness client members remove {first}`"
        );
        let detail = format!("silent, behind, or out of disk space: {}", nodes(&missing));
        Err(NextAction::Blocked(refusal(message, hint).details([detail])))
    }

    /// Checks that every voter but the `leaving` one answers, or is known to be silent. The leader guards the majorities
    /// of the shards, but it counts a node as running for two election timeouts after its death.
    fn knows_who_runs(&self, leaving: u64) -> Result<(), NextAction> {
        let is_doubtful = |voter: &&MemberView| {
            voter.id != leaving && !self.answers(voter) && !self.is_gone(voter)
        };
        if self.view.shards.is_some()
            && let Some(voter) = self.voters().find(is_doubtful)
        {
            let message = format!("node {} has just stopped answering", voter.id);
            return Err(NextAction::Blocked(refusal(message, SEE_LIST)));
        }
        Ok(())
    }

    fn is_gone(&self, member: &MemberView) -> bool {
        member.silent.is_none_or(|silent| silent > self.view.election * 2)
    }

    /// Checks that no member has this address, except for a silent one that is being `replaced`.
    fn free_address(&self, address: SocketAddr, replaced: Option<u64>) -> Result<(), NextAction> {
        for member in self.view.members.iter().filter(|member| member.peer == Some(address)) {
            let id = member.id;
            if replaced != Some(id) {
                let hint = format!(
                    "choose another address, or first run `harness client members remove {id}`"
                );
                return Err(NextAction::Refuse(refusal(format!("node {id} has {address}"), hint)));
            } else if !self.is_gone(member) {
                let hint = "give the new node another `--address`, or stop the old node first";
                return Err(NextAction::Blocked(refusal(
                    format!("node {id} runs at {address}"),
                    hint,
                )));
            }
        }
        Ok(())
    }
}

/// Checks that an existing member is the one that an earlier attempt added.
fn same_address(member: &MemberView, address: SocketAddr) -> Result<(), NextAction> {
    let Some(other) = member.peer.filter(|peer| *peer != address) else { return Ok(()) };
    let id = member.id;
    let hint = format!("choose another number, or first run `harness client members remove {id}`");
    Err(NextAction::Refuse(refusal(format!("node {id} is a member already, at {other}"), hint)))
}
