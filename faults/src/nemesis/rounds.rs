//! Plays rounds. Each begins when the cluster has recovered from the previous one.
//!
//! A schedule with fixed times must reserve time for the slowest heal, and its next fault may accidentally repair a
//! stuck cluster. Rounds need no such slack, and a stuck cluster stays stuck until the checks detect it.
//!
//! The rounds that a plan lists come first, and the `generator` draws the rest. `failover` ends a fault of the leader
//! when another node has taken over, and `silence` keeps the leader away until the others serve. `roll_call` says when
//! each node must show its state.

use super::generator::Generator;
use super::roll_call::RollCalls;
use super::scope::Scope;
use super::sightings::{Stage, watch_all};
use super::silence::SilenceWatch;
use super::{Nemesis, PlayedSchedule};
use crate::classes::registry;
use crate::disk::WatchCommand;
use crate::entry::{Entry, LoadLimits, Trigger};
use crate::environment::{Environment, Receipt};
use crate::schedule::budget::restarts_nodes;
use crate::schedule::settings::ScheduleSettings;
use crate::schedule::{Round, Schedule};
use history::NodeId;
use std::collections::VecDeque;
use std::future::pending;
use std::time::Duration;
use tokio::time::Instant;

/// The length of the fault-free period at the end of the work phase, if that is no more than a quarter of it.
const QUIET_END: Duration = Duration::from_millis(700);

/// The facts about a run that the nemesis needs in addition to the [`ScheduleSettings`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "independent facts about a system")]
pub struct Playback {
    /// The rounds to play first, in this order. [Written](Round::WRITTEN) rounds repeat until the end.
    pub rounds: Vec<Round>,
    /// The faults that are played once each between the rounds, such as the steps of an upgrade. They are sorted, and
    /// their times count from the start of the work phase.
    pub timed: Vec<Entry>,
    /// The shortest election timeout, if the harness sets it. Otherwise the run measures the failover time.
    pub election: Option<Duration>,
    /// The failover time that the system states.
    pub failover: Option<Duration>,
    /// How soon the other nodes claim to serve after the loss of a minority.
    pub failover_limit: Option<Duration>,
    /// How long an operation may take.
    pub deadline: Duration,
    /// How long the last roll call may go on after the planned time. Zero if the run ends without one.
    pub overtime: Duration,
    /// How rounds may change the work of the clients. `None` if they must not.
    pub load: Option<LoadLimits>,
    /// Whether faults wait for the moments that the run learns ([`Environment::moments`]).
    pub strikes_moments: bool,
    /// Whether the run must test a crash of all nodes.
    pub tests_outage: bool,
    /// Whether even that crash hits only one kind of node.
    pub spares_kinds: bool,
    /// Whether no node ever takes over from another.
    pub is_leaderless: bool,
    /// Whether the cluster can lose a node as soon as the work begins.
    pub is_whole_at_start: bool,
    /// Whether the clients hold leases, which some faults should outlast.
    pub has_leases: bool,
    /// Whether the system has shards.
    pub has_shards: bool,
    /// Whether the nodes talk by UDP.
    pub uses_udp: bool,
    /// Whether a partition must lose the messages that it has held.
    pub loses_messages: bool,
}

impl Nemesis {
    /// Plays rounds until the work phase is nearly over or `stop` completes. Faults get consecutive ids. Each round that
    /// the user has not written is recorded in [`Environment::moments`].
    ///
    /// No further fault is injected if the cluster does not recover ([`Run::recovered`](crate::Run::recovered)), or if
    /// a fault could not be healed. After the planned time, the environment may ask for
    /// [more](crate::Run::further_round).
    ///
    /// To measure a failover, `await_takeover` is called when a node is about to be cut off or stopped. It completes
    /// with the time that other nodes needed to take over, or with `None` if they did not miss the node. It may never
    /// complete.
    pub async fn play_rounds<F: Future<Output = Option<Duration>> + Send>(
        settings: &ScheduleSettings,
        playback: &Playback,
        environment: Environment<'_>,
        await_takeover: impl Fn(NodeId) -> F + Send + Sync,
        stop: impl Future<Output = ()> + Send,
    ) -> PlayedSchedule {
        let environment = &environment;
        let mut stop = std::pin::pin!(stop);
        let mut is_stopped = false;
        let mut played = PlayedSchedule::default();
        let mut last_id = 0;
        let mut interlude = Interlude::new(settings, playback, environment);
        let mut last_round = (Schedule::default(), Vec::new());

        // The disks count their moments from now on.
        watch_all(
            environment,
            &environment.processes.nodes(),
            WatchCommand::Report,
            Stage::Running,
        )
        .await;

        while !is_stopped && played.unhealed.is_empty() {
            let next = tokio::select! {
                biased;
                () = &mut stop => None,
                next = interlude.await_round(&last_round.0, &last_round.1) => next,
            };
            let Some(round) = next else { break };

            let is_measuring = interlude.generator.failover.is_measured_by(&round);
            let mut schedule = round.schedule.clone();
            let leader = match schedule.entries.first_mut() {
                Some(first) if round.name != Round::WRITTEN => {
                    interlude.generator.failover.aim(first, environment)
                }
                _ => None,
            };
            let watched = if is_measuring { leader } else { None };
            last_id = schedule.renumber(last_id);
            let failover = &mut interlude.generator.failover;
            let mut hold = interlude.silence.hold(&round.name, &mut schedule, failover.assumed());

            let failover_measured = async {
                let Some(node) = watched else { return pending().await };
                failover.outlast(&schedule.entries[0], await_takeover(node)).await;
            };
            let has_shown_enough = async {
                match &mut hold {
                    Some(hold) => hold.await_service(failover_measured, environment).await,
                    None => failover_measured.await,
                }
            };
            let early_end = async {
                tokio::select! {
                    () = stop.as_mut() => is_stopped = true,
                    () = has_shown_enough => {}
                }
            };
            let PlayedSchedule { receipts, unhealed } =
                Self::play(&schedule, *environment, early_end).await;

            if is_measuring {
                interlude.generator.failover.learn(&schedule.entries[0].fault);
            }
            if hold.as_ref().is_some_and(|hold| !hold.is_served) {
                // Each further round of a roll call would meet the same silence.
                interlude.roll_calls.end();
            }
            interlude.roll_calls.learn(&round.name, &receipts);
            interlude.silence.learn(hold, round, &receipts);
            played.receipts.extend_from_slice(&receipts);
            played.unhealed.extend(unhealed);
            last_round = (schedule, receipts);
        }
        played
    }
}

/// What happens between two rounds.
struct Interlude<'a> {
    environment: &'a Environment<'a>,
    generator: Generator<'a>,
    silence: SilenceWatch<'a>,
    roll_calls: RollCalls,
    /// A round that was drawn, and waits for a round of a roll call.
    postponed: Option<Round>,
    listed: VecDeque<&'a Round>,
    timed: &'a [Entry],
    start: Instant,
    /// By when the rounds of the planned time must end.
    end: Instant,
    overtime: Duration,
    /// By when the current round must end, if it comes after the planned time.
    further_end: Option<Instant>,
}

impl<'a> Interlude<'a> {
    fn new(
        settings: &ScheduleSettings,
        playback: &'a Playback,
        environment: &'a Environment<'a>,
    ) -> Self {
        let start = Instant::now();
        let generator = Generator::new(settings, playback, environment);
        Self {
            environment,
            roll_calls: RollCalls::new(generator.called_nodes()),
            postponed: None,
            generator,
            silence: SilenceWatch::new(playback, environment),
            listed: playback.rounds.iter().collect(),
            timed: &playback.timed,
            start,
            end: start + settings.work - QUIET_END.min(settings.work / 4),
            overtime: playback.overtime,
            further_end: None,
        }
    }

    fn left(&self) -> Duration {
        self.further_end.unwrap_or(self.end).saturating_duration_since(Instant::now())
    }

    fn left_for_roll_call(&self) -> Duration {
        (self.end + self.overtime).saturating_duration_since(Instant::now())
    }

    /// Completes when the next round may begin, or with `None` if the faults are over. The arguments are of the last
    /// round.
    async fn await_round(&mut self, schedule: &Schedule, receipts: &[Receipt]) -> Option<Round> {
        let environment = self.environment;
        environment.run.recovered().await;
        if let Some(mut quiet) = environment.quiet.cloned() {
            // A round that began in a quiet period would lose its faults. An error means that the run has ended.
            let _ = quiet.wait_for(|is_quiet| !is_quiet).await;
        }
        // Many servers count as ready while their start goes on.
        watch_all(environment, &restarted(receipts), WatchCommand::Report, Stage::Restart).await;
        watch_all(
            environment,
            &environment.processes.nodes(),
            WatchCommand::Report,
            Stage::Running,
        )
        .await;
        self.generator.learn(schedule, receipts);
        self.further_end = None;

        if let Some(repetition) = self.silence.await_repetition().await {
            return Some(repetition);
        }
        let is_timed_due = self
            .timed
            .first()
            .is_some_and(|entry| entry.trigger.earliest() <= self.start.elapsed());
        if is_timed_due {
            return self.next_timed();
        }
        let next = self.next_listed(self.left()).or_else(|| self.next_drawn());
        if let Some(round) = next {
            return Some(self.record(round));
        }
        if let Some(timed) = self.next_timed() {
            return Some(timed);
        }

        loop {
            let (class, left) = environment.run.further_round().await?;
            self.further_end = Some(Instant::now() + left);
            // A replay goes on with the rounds that the original has played at this point.
            let is_listed = self.listed.front().is_some_and(|round| {
                round.name == Round::WRITTEN || round.schedule.classes().contains(&class.as_str())
            });
            let further = if is_listed {
                self.next_listed(left)
            } else {
                self.generator.further(&class, left)
            };
            if let Some(round) = further {
                return Some(self.record(round));
            }
        }
    }

    /// Returns the next round of a roll call, or else draws a round. The last roll call follows when no round fits.
    fn next_drawn(&mut self) -> Option<Round> {
        if let Some(postponed) = self.postponed.take() {
            return Some(postponed);
        }

        let left = self.left();
        if self.generator.has_time_for_roll_call(left) {
            self.roll_calls.begin_if_due(self.generator.failover.assumed(), left);
        }
        let round = self.next_of_roll_call().or_else(|| self.draw(left));
        if round.is_some() || self.overtime.is_zero() {
            return round;
        }
        self.roll_calls.begin_last();
        self.next_of_roll_call()
    }

    /// Draws a round. If its restarts might cure a node that is stuck, returns a round of a roll call first.
    fn draw(&mut self, left: Duration) -> Option<Round> {
        let round = self.generator.next(left)?;
        let spare = left.saturating_sub(round.length() + self.generator.owed_time());
        if !self.overtime.is_zero()
            && self.roll_calls.must_precede(&round)
            && let Some(roll_call) = self.generator.roll_call(spare)
        {
            self.postponed = Some(round);
            return Some(roll_call);
        }
        Some(round)
    }

    fn next_of_roll_call(&mut self) -> Option<Round> {
        let leader = Scope::of_kind(self.generator.called_kind(), self.environment).leader();
        if !self.roll_calls.needs_round(leader) {
            return None;
        }
        let round = self.generator.roll_call(self.left_for_roll_call());
        if round.is_none() {
            self.roll_calls.end();
        }
        round
    }

    /// Takes the next listed round. A written round must end within `left`, and comes again. Any other round has been
    /// played before, so it may be cut short by the end of the run, as it may have been then.
    fn next_listed(&mut self, left: Duration) -> Option<Round> {
        let left_for_roll_call = self.left_for_roll_call().max(left);
        let round = self.listed.pop_front_if(|round| match round.name.as_str() {
            Round::WRITTEN => round.length() < left,
            Round::ROLL_CALL => !left_for_roll_call.is_zero(),
            _ => !left.is_zero(),
        })?;
        if round.name == Round::WRITTEN {
            self.listed.push_back(round);
        }
        Some(round.clone())
    }

    /// Takes the next timed fault, as a round that waits until the fault is due.
    fn next_timed(&mut self) -> Option<Round> {
        let entry = self.timed.split_off_first()?;
        let time = entry.trigger.earliest().saturating_sub(self.start.elapsed());
        let entries = vec![Entry { id: 1, trigger: Trigger::At { time }, ..entry.clone() }];
        Some(Round { name: entry.fault.clone(), schedule: Schedule { entries } })
    }

    /// Keeps a round for a replay. That must happen before it is played, because a failure may end the run within it.
    fn record(&self, round: Round) -> Round {
        if round.name != Round::WRITTEN
            && let Some(mut log) = self.environment.moments.map(|log| log.lock())
        {
            log.record(round.clone());
        }
        round
    }
}

fn restarted(receipts: &[Receipt]) -> Vec<NodeId> {
    let restarts =
        |receipt: &&Receipt| registry::by_name(&receipt.fault).is_some_and(restarts_nodes);
    receipts.iter().filter(restarts).flat_map(|receipt| receipt.nodes.clone()).collect()
}
