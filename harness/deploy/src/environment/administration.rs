//! Administrative changes to a running cluster: which node to ask, how often, and when a change is
//! complete.
//!
//! The answers to administrative calls are not trusted, because a call can fail in ways that prove
//! nothing. Only the status that nodes report counts. All membership changes are made here, one at
//! a time. If nodes report different configurations, the latest one counts. A configuration that is
//! older than the last one observed is ignored.

use super::NodeControl;
use crate::launcher::NodeSignal;
use crate::node_process::sighting;
use crate::process_log::Intent;
use crate::{DeployError, Deployment, Inner, KILL_LIMIT, NodeProcess};
use faults::{
    Administration, BoxFuture, EnvironmentError, Handover, Member, Members, ObservedProcess,
    ProcessState, SnapshotTaken,
};
use history::NodeId;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use systems::{Administrator, AdministratorView, Change, INCARNATIONS};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

/// The timeout for reading a node's status.
const VIEW_LIMIT: Duration = Duration::from_millis(300);
/// The timeout of a call that changes something.
const CALL_LIMIT: Duration = Duration::from_secs(2);
/// The timeout for removing a node.
const REMOVE_LIMIT: Duration = Duration::from_secs(8);
/// The timeout for a node to catch up and become a voter.
const ADMIT_LIMIT: Duration = Duration::from_secs(14);
/// The timeout for the target of a leadership transfer to report itself as leader.
const HANDOVER_LIMIT: Duration = Duration::from_secs(2);
/// How often to check whether a change has taken effect.
const PAUSE: Duration = Duration::from_millis(8);
/// How many times to read a node's status until it shows a new snapshot.
const SNAPSHOT_POLLS: usize = 40;
/// How long a change may wait before it is proposed to the next leader. The old leader may wrongly keep the
/// configuration of a truncated entry. That shows only until the same configuration is appended again.
const HESITATION: Duration = Duration::from_millis(150);

impl Deployment {
    /// Returns the node's current identity as a member. Each replacement of a node is a new member.
    #[must_use]
    pub fn member(&self, node: NodeId) -> Member {
        Member { node, incarnation: self.inner.incarnation(node) }
    }

    /// Records that the node is about to be removed. The node may exit on its own once it learns of
    /// the removal.
    ///
    /// # Errors
    /// The node cannot be replaced again, so it must not be removed.
    fn record_removal(&self, node: NodeId) -> Result<(), DeployError> {
        self.inner.next_incarnation(node)?;
        let mut log = self.inner.process_log.lock();
        log.record_intent(node, Intent::Remove);
        log.permit_exit(node, self.is_added_before_start());
        Ok(())
    }

    /// Cancels a recorded removal that was never requested, so that a later exit of the node is not
    /// attributed to it.
    fn cancel_removal(&self, node: NodeId) {
        let mut log = self.inner.process_log.lock();
        log.forget_intent(node, Intent::Remove);
        log.permit_exit(node, false);
    }

    fn is_added_before_start(&self) -> bool {
        self.tested_system().profile().nodes.is_added_before_start
    }

    /// Returns where to ask `node` for its status. `None` while it is down, or is leaving.
    #[must_use]
    pub fn status_address(&self, node: NodeId) -> Option<SocketAddr> {
        self.address(node).filter(|_| !self.inner.leaving.lock().contains(&node))
    }

    /// Sets whether the leader has been asked to remove the node.
    ///
    /// A removed member of etcd panics at a status request. The harness asks many times a second, as no operator would, so
    /// that one bug would end nearly every run. Other systems are asked on, because their answers are checked.
    fn set_leaving(&self, node: NodeId, is_leaving: bool) {
        let mut leaving = self.inner.leaving.lock();
        if is_leaving && self.is_added_before_start() {
            leaving.insert(node);
        } else {
            leaving.remove(&node);
        }
    }

    /// Records that the node has been removed.
    fn mark_removed(&self, node: NodeId) {
        self.inner.removed.lock().insert(node);
    }

    /// Returns an address for `node`, for members that were started without an address for it.
    fn joining_address(&self, node: NodeId) -> Option<SocketAddr> {
        if self.is_added_before_start() {
            return self.traffic().fixed_addresses(node).map(|fixed| fixed.known);
        }
        let other = self.nodes().into_iter().find(|other| *other != node)?;
        self.traffic().joining_address(other, node)
    }

    /// Makes a removed node a new member: ends its process and deletes its data. Does nothing if the node was not
    /// removed, or is a new member already.
    fn reset_if_removed(&self, node: NodeId) -> Result<(), DeployError> {
        if self.inner.removed.lock().contains(&node) {
            self.inner.reset_for_replacement(node)?;
            self.inner.removed.lock().remove(&node);
            self.set_leaving(node, false);
        }
        Ok(())
    }
}

impl Inner {
    /// Returns the number of the node's next replacement.
    fn next_incarnation(&self, node: NodeId) -> Result<u32, DeployError> {
        incarnation_after(node, self.incarnation(node))
    }

    fn reset_for_replacement(&self, node: NodeId) -> Result<(), DeployError> {
        let incarnation = self.next_incarnation(node)?;
        let running = self.process_log.lock().pid(node);
        if let Some(pid) = running {
            self.process_log.lock().record_intent(node, Intent::Kill);
            self.signal(node, NodeSignal::Kill)?;
            self.launcher.await_exit(NodeProcess { node, pid }, KILL_LIMIT)?;
        }
        self.wipe(node)?;
        self.incarnations.lock().insert(node, incarnation);
        Ok(())
    }

    /// Deletes the data of a dead node, and returns whether there was a file.
    pub(crate) fn wipe(&self, node: NodeId) -> Result<bool, DeployError> {
        let not_wiped = |reason: String| DeployError::NotWiped { node, reason };
        let disks = self.disks().map_err(|error| not_wiped(error.to_string()))?;
        let had_files = disks.wipe(node).map_err(|error| not_wiped(error.to_string()))?;
        self.process_log.lock().set_damaged(node, false);
        Ok(had_files)
    }
}

fn incarnation_after(node: NodeId, incarnation: u32) -> Result<u32, DeployError> {
    if incarnation < INCARNATIONS {
        Ok(incarnation + 1)
    } else {
        Err(DeployError::NoMoreIncarnations { node, incarnations: INCARNATIONS })
    }
}

/// What a joining node must become at least.
#[derive(Clone, Copy, PartialEq, Eq)]
enum JoinAs {
    Learner,
    Voter,
}

/// The status of every node that answered.
type Views = Vec<(SocketAddr, AdministratorView)>;

/// Returns the leader with the highest term.
fn leader(views: &Views) -> Option<&(SocketAddr, AdministratorView)> {
    views.iter().filter(|(_, view)| view.leads).max_by_key(|(_, view)| view.term)
}

/// Returns whether a majority has answered, including a leader that none of them has seen replaced.
fn has_current_leader(views: &Views, nodes: usize) -> bool {
    let latest = views.iter().map(|(_, view)| view.term).max();
    views.len() > nodes / 2 && leader(views).is_some_and(|(_, view)| Some(view.term) == latest)
}

/// Returns the latest committed configuration. A node that has just joined reports no
/// configuration.
fn latest_configuration(views: &Views) -> Option<Members> {
    let settled = views.iter().map(|(_, view)| view);
    let settled = settled.filter(|view| view.settled && !view.voters.is_empty());
    settled.max_by_key(|view| view.configured).map(|view| Members {
        index: view.configured,
        voters: view.voters.clone(),
        learners: view.learners.clone(),
    })
}

/// Returns whether `members` is at least as new as `seen`, the last configuration observed. An
/// unchanged configuration may have a lower index, because a node that started from a snapshot
/// reports the snapshot's index.
fn is_current(members: &Members, seen: &Members) -> bool {
    let same = members.voters == seen.voters && members.learners == seen.learners;
    members.index >= seen.index || same
}

/// Returns the next change that removes some of `leaving`, or `None` if all of them have left.
fn removal(members: &Members, leaving: &[Member]) -> Option<Change> {
    let (go, stay): (Vec<Member>, Vec<Member>) =
        members.voters.iter().partition(|voter| leaving.contains(voter));
    if go.len() > 1 {
        return Some(Change::KeepVoters(stay));
    }
    let learner = members.learners.iter().find(|learner| leaving.contains(learner));
    go.first().or(learner).copied().map(Change::Remove)
}

/// Returns whether to wait before a change is proposed again in `term`. Every third new leader gets it at once, because
/// other bugs need a change right after an election.
fn hesitates(asked_term: Option<u64>, term: u64) -> bool {
    asked_term.is_some_and(|asked| asked < term) && !term.is_multiple_of(3)
}

fn failed(why: impl Into<String>) -> EnvironmentError {
    EnvironmentError(why.into())
}

impl NodeControl {
    fn administrator(&self) -> Result<&Arc<dyn Administrator>, EnvironmentError> {
        self.administrator.as_ref().ok_or_else(|| failed("this system cannot be administered"))
    }

    async fn views(&self) -> Result<Views, EnvironmentError> {
        self.views_until(|_| false).await
    }

    /// Asks all nodes for their status, and stops waiting when the answers so far are enough.
    async fn views_until(
        &self,
        is_enough: impl Fn(&Views) -> bool + Send,
    ) -> Result<Views, EnvironmentError> {
        let mut asked = JoinSet::new();
        for node in self.deployment.nodes() {
            let Some(address) = self.deployment.status_address(node) else { continue };
            let administrator = Arc::clone(self.administrator()?);
            let limit = VIEW_LIMIT + self.deployment.travel_time();
            asked.spawn(async move {
                let view = administrator.view(address, limit).await.ok()?;
                Some((address, view))
            });
        }
        let mut views = Views::new();
        while !is_enough(&views)
            && let Some(view) = asked.join_next().await
        {
            views.extend(view.ok().flatten());
        }
        Ok(views)
    }

    /// Proposes membership changes to the leader, one at a time, until the committed configuration
    /// satisfies `is_reached`. `next_change` chooses each change.
    ///
    /// `next_change` returns `None` while a change is under way. If `limit` passes, the affected `nodes` are noted as timed
    /// out.
    async fn change_members(
        &self,
        nodes: &[NodeId],
        limit: Duration,
        is_reached: impl Fn(&Members) -> bool + Send,
        next_change: impl Fn(&Members) -> Option<Change> + Send,
    ) -> Result<Members, EnvironmentError> {
        let administrator = self.administrator()?;
        let mut newest = self.latest_members.lock().await;
        let deadline = Instant::now() + limit;

        // The term of the leader that was asked last.
        let mut asked_term = None;
        loop {
            let views = self.views().await?;
            let members =
                latest_configuration(&views).filter(|members| is_current(members, &newest));
            let why_not_reached = match (members, leader(&views)) {
                (Some(members), _) if is_reached(&members) => {
                    newest.clone_from(&members);
                    return Ok(members);
                }
                (None, _) => "no node reports a settled configuration".to_owned(),
                (_, None) => "no node leads".to_owned(),
                (Some(members), Some((address, view))) => match next_change(&members) {
                    None => "a change is under way".to_owned(),
                    // Most new leaders are asked only after a pause. A configuration that the old
                    // leader has wrongly kept shows only until the change is appended again.
                    Some(_) if hesitates(asked_term, view.term) => {
                        asked_term = Some(view.term);
                        sleep(HESITATION).await;
                        "the leader has changed".to_owned()
                    }
                    Some(change) => {
                        asked_term = Some(view.term);
                        let answer = self.request_change(&**administrator, *address, change).await;
                        answer.err().unwrap_or_else(|| "the change is not visible yet".to_owned())
                    }
                },
            };

            if Instant::now() >= deadline {
                let seconds = limit.as_secs();
                self.timed_out.lock().extend(nodes);
                return Err(failed(format!(
                    "the members did not change in {seconds} s: {why_not_reached}"
                )));
            }
            sleep(PAUSE).await;
        }
    }

    /// Asks the leader at `address` for one change of the members.
    async fn request_change(
        &self,
        administrator: &dyn Administrator,
        address: SocketAddr,
        change: Change,
    ) -> Result<(), String> {
        let Change::Remove(Member { node, .. }) = change else {
            return administrator.change(address, change, CALL_LIMIT).await;
        };

        self.deployment.set_leaving(node, true);
        let answer = administrator.change(address, change, CALL_LIMIT).await;
        // After a refusal, the node may be the leader that must be asked again.
        self.deployment.set_leaving(node, answer.is_ok());
        answer
    }

    /// Adds the node as a learner, and promotes it if it must become a voter.
    async fn join(&self, node: NodeId, goal: JoinAs) -> Result<Members, EnvironmentError> {
        let member = self.deployment.member(node);
        let address = self.deployment.joining_address(node);
        let address = address.ok_or_else(|| failed(format!("{node} has no peers to join")))?;
        let has_joined = |members: &Members| {
            members.voters.contains(&member)
                || (goal == JoinAs::Learner && members.learners.contains(&member))
        };
        let next = |members: &Members| {
            Some(if members.learners.contains(&member) {
                Change::Promote(member)
            } else {
                Change::Add { member, address }
            })
        };
        self.change_members(&[node], ADMIT_LIMIT, has_joined, next).await
    }

    /// Adds a new member as a learner, starts it, and promotes it, so that no learner is left when
    /// the next member is added.
    ///
    /// A new node asks its peers for its identity. It exits if it reaches no peer, or a peer that has
    /// not yet heard of it. As a learner it has not voted, so it is wiped and started again.
    async fn add_and_start(&self, node: NodeId) -> Result<ObservedProcess, EnvironmentError> {
        let process_log = &self.deployment.inner.process_log;
        let is_dead = || process_log.lock().pid(node).is_none();
        let deadline = Instant::now() + ADMIT_LIMIT;
        while Instant::now() < deadline {
            let is_voter = self.join(node, JoinAs::Learner).await?.voter(node).is_some();
            if !is_voter && is_dead() {
                self.run_blocking(move |deployment| deployment.inner.wipe(node)).await?;
            }
            let started = self.run_blocking(move |deployment| deployment.restart(node)).await;

            let ended = async {
                while !is_dead() {
                    sleep(PAUSE).await;
                }
            };
            tokio::select! {
                biased;
                () = ended => sleep(HESITATION).await,
                joined = self.join(node, JoinAs::Voter) => {
                    joined?;
                    // The node is a voter now, so an exit is no longer expected.
                    let may_exit = false;
                    process_log.lock().permit_exit(node, may_exit);
                    return started;
                }
            }
        }

        Err(failed(format!("the successor of {node} ended at each start")))
    }

    /// Asks the leader to transfer its leadership, and waits for a leader of a later term, which need not be `to`.
    async fn hand_over(&self, to: NodeId) -> Result<Handover, EnvironmentError> {
        let administrator = self.administrator()?;

        // Waiting for a paused node would delay the transfer until the pause is over.
        let nodes = self.deployment.nodes().len();
        let views = self.views_until(|views| has_current_leader(views, nodes)).await?;
        let (address, view) = leader(&views).ok_or_else(|| failed("no node leads"))?;
        let from = view.member.node;
        let from_term = view.term;
        if from == to {
            return Err(failed(format!("{to} leads already")));
        }

        let asked = administrator.transfer(*address, self.deployment.member(to), CALL_LIMIT).await;
        let end = Instant::now() + HANDOVER_LIMIT;
        loop {
            let views = self.views().await?;
            if let Some((_, new)) = leader(&views).filter(|(_, new)| new.term > from_term) {
                let to = new.member.node;
                let to_term = new.term;
                return Ok(Handover { from, from_term, to, to_term });
            }
            if asked.is_err() || Instant::now() >= end {
                let why =
                    asked.err().unwrap_or_else(|| "no other node was seen to lead".to_owned());
                return Err(failed(format!("{from} did not hand over to {to}: {why}")));
            }
            sleep(PAUSE).await;
        }
    }
}

impl Administration for NodeControl {
    fn may_leave(&self, node: NodeId) -> Result<(), EnvironmentError> {
        let next = self.deployment.inner.next_incarnation(node);
        next.map(drop).map_err(|error| failed(error.to_string()))
    }

    fn remove(&self, node: NodeId) -> BoxFuture<'_, Result<Members, EnvironmentError>> {
        Box::pin(async move { self.remove_all(&[node]).await })
    }

    /// Removes `nodes` from the cluster's members. The intent is recorded first, because a removed node may exit.
    fn remove_all<'a>(
        &'a self,
        nodes: &'a [NodeId],
    ) -> BoxFuture<'a, Result<Members, EnvironmentError>> {
        Box::pin(async move {
            for &node in nodes {
                self.deployment.record_removal(node).map_err(|error| failed(error.to_string()))?;
            }

            let leaving: Vec<Member> =
                nodes.iter().map(|node| self.deployment.member(*node)).collect();
            let was_requested = AtomicBool::new(false);
            let next_change = |members: &Members| {
                was_requested.store(true, Ordering::Relaxed);
                removal(members, &leaving)
            };
            let has_left = |members: &Members| removal(members, &leaving).is_none();
            let result = self.change_members(nodes, REMOVE_LIMIT, has_left, next_change).await;

            for &node in nodes {
                match result {
                    Ok(_) => self.deployment.mark_removed(node),
                    // The removal was requested and may still take effect, so keep the intent.
                    Err(_) if was_requested.load(Ordering::Relaxed) => {}
                    Err(_) => self.deployment.cancel_removal(node),
                }
            }
            result
        })
    }

    fn ended_process(&self, node: NodeId) -> Option<ObservedProcess> {
        let pid = self.deployment.inner.process_log.lock().ended_pid(node)?;
        Some(sighting(node, pid, ProcessState::Gone))
    }

    fn replace(&self, node: NodeId) -> BoxFuture<'_, Result<ObservedProcess, EnvironmentError>> {
        Box::pin(async move {
            self.run_blocking(move |deployment| deployment.reset_if_removed(node)).await?;
            if self.deployment.is_added_before_start() {
                return self.add_and_start(node).await;
            }
            self.run_blocking(move |deployment| deployment.restart(node)).await
        })
    }

    fn add_learner(&self, node: NodeId) -> BoxFuture<'_, Result<(), EnvironmentError>> {
        Box::pin(async move { self.join(node, JoinAs::Learner).await.map(drop) })
    }

    fn admit(&self, node: NodeId) -> BoxFuture<'_, Result<Members, EnvironmentError>> {
        Box::pin(self.join(node, JoinAs::Voter))
    }

    fn timed_out_changes(&self, nodes: &[NodeId]) -> usize {
        self.timed_out.lock().iter().filter(|node| nodes.contains(node)).count()
    }

    fn transfer(&self, to: NodeId) -> BoxFuture<'_, Result<Handover, EnvironmentError>> {
        Box::pin(self.hand_over(to))
    }

    fn snapshot(&self, node: NodeId) -> BoxFuture<'_, Result<SnapshotTaken, EnvironmentError>> {
        Box::pin(async move {
            let administrator = self.administrator()?;
            let address = self.deployment.address(node);
            let address = address.ok_or_else(|| failed(format!("{node} is not running")))?;
            let limit = VIEW_LIMIT + self.deployment.travel_time();
            let before = administrator.view(address, limit).await.map_err(failed)?.snapshot;
            administrator.snapshot(address, CALL_LIMIT).await.map_err(failed)?;
            // The call returns when the snapshot file is complete. The status shows whether the
            // node uses it.
            let mut after = before;
            for _ in 0..SNAPSHOT_POLLS {
                after = administrator.view(address, limit).await.map_err(failed)?.snapshot;
                if after > before {
                    break;
                }
                sleep(PAUSE).await;
            }
            Ok(SnapshotTaken { node, before, after })
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{Views, has_current_leader, is_current, latest_configuration, leader, removal};
    use faults::{Member, Members};
    use history::NodeId;
    use systems::{AdministratorView, Change};

    fn views(told: &[(u64, bool, u64, bool)]) -> Views {
        let address = ([127, 0, 0, 1], 1).into();
        let view = |(number, &(term, leads, configured, settled))| AdministratorView {
            member: Member { node: NodeId(number), incarnation: 0 },
            leads,
            term,
            leader: None,
            voters: vec![Member { node: NodeId(number), incarnation: 0 }],
            learners: Vec::new(),
            configured,
            settled,
            snapshot: 0,
        };
        (1..).zip(told).map(view).map(|view| (address, view)).collect()
    }

    #[test]
    fn the_latest_settled_configuration_and_the_highest_leader_count() {
        let told = views(&[(3, true, 5, true), (4, true, 7, false), (4, false, 6, true)]);
        assert_eq!(leader(&told).unwrap().1.member.node, NodeId(2), "n2 leads in the highest term");
        let settled = latest_configuration(&told).unwrap();
        assert_eq!(
            (settled.index, settled.voters[0].node),
            (6, NodeId(3)),
            "the configuration with index 7 is not settled"
        );

        assert!(latest_configuration(&views(&[(1, true, 5, false)])).is_none());

        let mut joined = views(&[(0, false, 0, true)]);
        joined[0].1.voters.clear();
        assert!(latest_configuration(&joined).is_none(), "it has heard of no cluster yet");
    }

    #[test]
    fn after_the_last_incarnation_there_is_none() {
        // `INCARNATIONS` is 40.
        assert_eq!(super::incarnation_after(NodeId(1), 39).unwrap(), 40);
        let none = super::incarnation_after(NodeId(1), 40).unwrap_err();
        assert!(none.to_string().starts_with("n1 was replaced 40 times"), "{none}");
    }

    #[test]
    fn an_older_configuration_is_no_news_but_the_same_one_is() {
        let of = |index: u64, node: u16| {
            let voters = vec![Member { node: NodeId(node), incarnation: 0 }];
            Members { index, voters, learners: Vec::new() }
        };
        assert!(
            is_current(&of(7, 1), &of(6, 2)) && is_current(&of(5, 1), &of(6, 1)),
            "a higher index or the same members count as current"
        );
        assert!(!is_current(&of(5, 1), &of(6, 2)), "other members at a lower index are outdated");
    }

    #[test]
    fn a_transfer_needs_only_a_majority_that_includes_the_current_leader() {
        let leads = (4, true, 1, true);
        let follows = (4, false, 1, true);
        let ahead = (5, false, 1, true);
        assert!(
            has_current_leader(&views(&[follows, leads]), 3),
            "two of three nodes are a majority"
        );
        assert!(
            !has_current_leader(&views(&[follows, leads]), 4),
            "two of four nodes are no majority"
        );
        assert!(!has_current_leader(&views(&[follows, follows]), 3), "no node leads");
        assert!(
            !has_current_leader(&views(&[ahead, leads]), 3),
            "a follower has seen a later term than the leader"
        );
    }

    #[test]
    fn several_voters_leave_in_one_change_and_learners_one_by_one() {
        let member = |node| Member { node: NodeId(node), incarnation: 0 };
        let members =
            Members { index: 1, voters: [1, 2, 3].map(member).into(), learners: vec![member(4)] };
        let next = |nodes: &[u16]| {
            removal(&members, &nodes.iter().copied().map(member).collect::<Vec<_>>())
        };
        assert_eq!(next(&[1, 3, 4]), Some(Change::KeepVoters(vec![member(2)])));
        assert_eq!(next(&[3, 4]), Some(Change::Remove(member(3))));
        assert_eq!(next(&[4, 5]), Some(Change::Remove(member(4))));
        assert_eq!(next(&[5]), None, "n5 is no member");
    }
}
