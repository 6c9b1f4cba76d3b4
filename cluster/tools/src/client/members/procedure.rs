//! Takes the steps that a goal asks for, until it is reached or the time is up.
//!
//! A request without a definite answer is *in doubt*. The procedure goes on, because the leader's next view usually
//! shows what happened. If it gives up while a request is in doubt, the outcome of the command is unknown.

use super::goal::{Goal, LeaderView, NextAction, refusal};
use super::survey::Survey;
use crate::client::endpoints::Endpoints;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use reference::members::{self, CallError, LeaderRequest, NodeView};
use report::terminal::progress::{Progress, busy};
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The pause before the leader is asked again.
const POLL: Duration = Duration::from_millis(50);
const REPEAT: &str = "the same command can be repeated, and continues where the cluster is";

/// One command's way to its goal.
pub(super) struct Procedure<'a> {
    endpoints: &'a Endpoints,
    /// The client address of the leader, until it fails to answer as the leader.
    leader: Option<SocketAddr>,
    /// The members that had a full disk or had lost entries when the leader was searched.
    impaired: Vec<u64>,
    started: Instant,
    /// When the current obstacle first appeared.
    blocked_since: Option<Instant>,
    /// The last request without a definite answer, and the reason.
    in_doubt: Option<(LeaderRequest, String)>,
    /// Whether any request has had, or may have had, an effect.
    pub(super) has_changed: bool,
}

/// Where [`Procedure::advance`] stopped.
pub(super) enum Milestone {
    /// The goal is reached. This is the leader's last view, and the request that followed it, if any.
    Done(NodeView, Option<LeaderRequest>),
    /// The goal waits for this learner.
    CatchUp(NodeView, u64),
}

impl<'a> Procedure<'a> {
    pub(super) fn new(endpoints: &'a Endpoints) -> Self {
        Self {
            endpoints,
            leader: None,
            impaired: Vec::new(),
            started: Instant::now(),
            blocked_since: None,
            in_doubt: None,
            has_changed: false,
        }
    }

    /// Waits for a leader, and returns its client address and its view.
    pub(super) async fn leader(&mut self) -> Result<(SocketAddr, NodeView), Failure> {
        loop {
            if let Some(address) = self.leader
                && let Ok(view) = members::view(address, self.endpoints.attempt()).await
                && view.is_leader()
            {
                return Ok((address, view));
            }
            let survey = Survey::take(self.endpoints).await;
            let found = survey.leader(self.endpoints).cloned();
            self.leader = found.as_ref().ok().map(|(address, _)| *address);
            match found {
                Ok((address, view)) => {
                    self.impaired = survey.impaired(&view);
                    return Ok((address, view));
                }
                // `pause` returns the failure once the time is up.
                Err(failure) => self.pause(failure).await?,
            }
        }
    }

    /// Takes steps until the goal is reached or waits for a learner.
    pub(super) async fn advance(&mut self, goal: Goal) -> Result<Milestone, Failure> {
        // The leader's last index when this call first saw it, for each term.
        let mut first_seen = BTreeMap::new();
        loop {
            let elapsed = self.started.elapsed();
            let (address, view) = self.leader().await?;
            let required = *first_seen.entry(view.term).or_insert(view.last);
            let leader = LeaderView { view: &view, elapsed, required, impaired: &self.impaired };

            let (request, is_last) = match goal.next_step(leader) {
                NextAction::Done => return Ok(Milestone::Done(view, None)),
                NextAction::CatchUp(id) => {
                    // The view has the learner, so the request that added it is no longer in doubt.
                    self.in_doubt
                        .take_if(|(sent, _)| matches!(sent, LeaderRequest::AddLearner(..)));
                    self.blocked_since = None;
                    return Ok(Milestone::CatchUp(view, id));
                }
                NextAction::Refuse(failure) => return Err(self.give_up(failure)),
                NextAction::Blocked(failure) => {
                    self.pause(failure).await?;
                    continue;
                }
                NextAction::Prepare(request) => (request, false),
                NextAction::Finish(request) => (request, true),
            };

            let why = match members::request(address, request.clone(), self.endpoints.timeout).await
            {
                Ok(()) => {
                    self.has_changed = true;
                    self.in_doubt = None;
                    self.blocked_since = None;
                    if is_last {
                        return Ok(Milestone::Done(view, Some(request)));
                    }
                    continue;
                }
                Err(CallError::Definite(why)) => why,
                Err(CallError::Refused(why)) => {
                    let hint = "repeat the command afterwards";
                    self.pause(refusal(format!("refused: {why}"), hint)).await?;
                    continue;
                }
                Err(CallError::Unknown(why)) => {
                    // The first doubt gets a whole timeout to be resolved.
                    let is_first_doubt = self.in_doubt.is_none();
                    self.in_doubt = Some((request, why.clone()));
                    if is_first_doubt {
                        self.has_changed = true;
                        self.blocked_since = None;
                    }
                    why
                }
            };

            let failure = Failure::environment(format!("not done: node {} refused", view.id));
            self.pause(failure.details([why]).hint(REPEAT)).await?;
        }
    }

    /// Reaches the goal, and waits for at most `wait` while a learner catches up. Shows the progress.
    ///
    /// Returns the leader's last view, and the request that reached the goal after that view, if one was needed.
    pub(super) async fn complete(
        &mut self,
        goal: Goal,
        wait: Duration,
    ) -> Result<(NodeView, Option<LeaderRequest>), Failure> {
        let progress = Progress::start(false, busy("Waiting", "for the leader"));
        let deadline = Instant::now() + wait;
        loop {
            let (view, id) = match self.advance(goal).await? {
                Milestone::Done(view, request) => return Ok((view, request)),
                Milestone::CatchUp(view, id) => (view, id),
            };
            let state = learner_state(LeaderView::new(&view), id);
            if Instant::now() >= deadline {
                let wait = duration::text(wait);
                let message = format!("node {id} is still a learner after {wait}: {state}");
                let undo = format!("`harness client members remove {id}` removes the learner");
                return Err(self.give_up(refusal(message, REPEAT).hint(undo)));
            }
            progress.show(busy("Waiting", format!("for node {id}: {state}")));
            sleep(POLL).await;
        }
    }

    /// Pauses before the next attempt, or gives up if there was no progress for a whole timeout.
    async fn pause(&mut self, obstacle: Failure) -> Result<(), Failure> {
        if self.blocked_since.get_or_insert_with(Instant::now).elapsed() >= self.endpoints.timeout {
            return Err(self.give_up(obstacle));
        }
        sleep(POLL).await;
        Ok(())
    }

    /// Returns the error of the command, which is definite only if no request is in doubt.
    fn give_up(&self, obstacle: Failure) -> Failure {
        match &self.in_doubt {
            Some((_, why)) => {
                let failure =
                    Failure::environment(format!("the change may or may not happen: {why}"));
                let hint = "`harness client members` shows the members and the leader";
                Failure { exit: Exit::Unknown, ..failure }.hint(hint).hint(REPEAT)
            }
            // Only a replacement goes on after a change. The other exit codes promise that nothing was changed.
            None if self.has_changed => Failure { exit: Exit::Invalid, ..obstacle }
                .details(["the new node was added, and stays a learner".to_owned()]),
            None => obstacle,
        }
    }
}

fn learner_state(leader: LeaderView<'_>, id: u64) -> String {
    match leader.view.member(id).filter(|learner| leader.answers(learner)) {
        None => "it does not answer".to_owned(),
        Some(learner) if learner.stored == 0 => {
            "it receives a snapshot or its first entries".to_owned()
        }
        Some(learner) => {
            format!("it lags by {} entries", leader.view.last.saturating_sub(learner.stored))
        }
    }
}
