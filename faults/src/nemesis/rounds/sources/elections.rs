//! Disturbs the elections of a system that speaks Raft, at the moments of its messages.
//!
//! On loopback, an election is over within a millisecond, and seldom has two candidates. Raft's rules for rival
//! candidates, late answers and half-sent entries are then never needed. The rounds of `overlaps` are played more often
//! too, because messages show what they provoke far sooner than clients do.

use super::composer::{Composer, LEAD_IN, at};
use super::overlaps::{FirstBack, overlap};
use super::promotion;
use super::source::{Proposal, RoundSource, RunState};
use crate::class_name;
use crate::classes::Message;
use crate::entry::{Entry, whole_milliseconds};
use crate::message::{MAX_DELAY_MS, MessageRule};
use crate::moments::{Aim, Moment, MomentLog};
use crate::target::Target;
use serde_json::{Value, json};
use std::time::Duration;

type Draw = fn(&mut Composer<'_>) -> Option<Vec<Entry>>;

/// The rounds that disturb a whole election find the most, but only in some of their turns.
const MAIN_ROUNDS: [Draw; 3] =
    [rivals, late_answers, |composer| overlap(composer, FirstBack::Followers)];
/// One of these joins them in each turn.
const OTHER_ROUNDS: [Draw; 3] =
    [half_sent_entry, lone_acknowledgement, |composer| overlap(composer, FirstBack::Leader)];
/// How long a fault waits for a message that comes with every write.
const WRITE_WAIT: Duration = Duration::from_millis(300);

#[derive(Default)]
pub(super) struct Elections {
    /// The rounds that have not had their turn yet.
    waiting: Vec<Draw>,
}

impl RoundSource for Elections {
    fn propose(&mut self, run: &mut RunState<'_>, _log: &mut MomentLog) -> Option<Proposal> {
        if !run.composer.environment.messages()?.reads_raft() {
            return None;
        }
        if self.waiting.is_empty() {
            self.waiting = MAIN_ROUNDS.to_vec();
            self.waiting.extend(run.composer.pick(&OTHER_ROUNDS));
            run.composer.random.shuffle(&mut self.waiting);
        }
        while let Some(draw) = self.waiting.pop() {
            if let Some(round) = draw(&mut run.composer) {
                return run.fit(round);
            }
        }
        None
    }
}

/// Holds the requests for votes until two candidates meet, and crashes the voter between the two.
fn rivals(composer: &mut Composer<'_>) -> Option<Vec<Entry>> {
    let length = whole_milliseconds(composer.failover * 4);
    let mut round = election_under(composer, Message::holding_votes(), length)?;
    if let Some(mut crash) = composer.crash(&round, LEAD_IN) {
        crash.set_aim(Some(&Aim::new(vec![Moment::Vote], length)));
        composer.add(&mut round, crash);
    }
    Some(round)
}

/// Delays all messages so much that an answer may come after its candidate has begun the next election.
fn late_answers(composer: &mut Composer<'_>) -> Option<Vec<Entry>> {
    let failover = composer.failover;
    let longest = composer.random.between(failover / 2, failover);
    let longest_ms = MAX_DELAY_MS.min(longest.as_millis() as u64);
    let rule = MessageRule { delay_ms: [longest_ms / 2, longest_ms], ..MessageRule::default() };
    election_under(composer, json!(rule), whole_milliseconds(failover * 4))
}

/// Deposes the leader when its newest entry has reached only one follower.
fn half_sent_entry(composer: &mut Composer<'_>) -> Option<Vec<Entry>> {
    let mut depose = deposition(composer, &promotion::CLASSES)?;
    depose.set_aim(Some(&Aim::new(vec![Moment::Append], WRITE_WAIT)));
    composer.round(&depose, &[Target::Leader])
}

/// Crashes a follower that has just acknowledged entries, and deposes the leader before it can send them again.
fn lone_acknowledgement(composer: &mut Composer<'_>) -> Option<Vec<Entry>> {
    let mut depose = deposition(composer, &promotion::CLASSES)?;
    depose.trigger = at(LEAD_IN * 2);
    depose.duration *= 2;
    let mut round = composer.round(&depose, &[Target::Leader])?;
    let mut crash = composer.crash(&round, LEAD_IN)?;
    crash.target = Target::Follower;
    crash.set_aim(Some(&Aim::new(vec![Moment::Ack], LEAD_IN)));
    composer.add(&mut round, crash).then_some(round)
}

/// Returns a fault that keeps a node away until another leads.
fn deposition(composer: &mut Composer<'_>, classes: &[(u64, &str)]) -> Option<Entry> {
    let duration = whole_milliseconds(composer.failover * 5 / 4);
    Some(Entry { duration, ..composer.entry(classes, None)? })
}

/// Deposes the leader during a fault `message` with these options. The leader keeps its connections, so that the relays
/// see the requests to it.
fn election_under(
    composer: &mut Composer<'_>,
    options: Value,
    duration: Duration,
) -> Option<Vec<Entry>> {
    let depose = deposition(composer, &[(1, class_name::PAUSE), (1, class_name::PARTITION)])?;
    let mut round = composer.round(&depose, &[Target::Leader])?;
    let pattern = composer.entry(&[(1, class_name::MESSAGE)], Some(&depose))?;
    let mut messages = Entry { id: 2, target: Target::All, how: options, duration, ..pattern };
    messages.copy_kind(&depose);
    composer.add(&mut round, messages).then_some(round)
}
