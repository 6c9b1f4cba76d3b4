//! Plays rounds: each one begins when the cluster has recovered from the previous one.
//!
//! Read `agenda` first: it decides where the next round comes from. `pacer` fits the drawn rounds to the system, and
//! `untested` adds attempts for classes that have had no effect. `timed` has the faults that belong to a certain time.
//! The other rounds follow from the `outcome` of earlier ones, and are made with the `composer`: `strikes` wait for a
//! moment, and `lags`, `maintenance`, `leaders` and `quorums` drive the system into its rare states.

mod agenda;
mod composer;
mod lags;
mod leaders;
mod maintenance;
mod outcome;
mod pacer;
mod quorums;
mod strikes;
mod timed;
mod untested;

use super::sightings::{Stage, watch_all};
use super::{Nemesis, PlayedSchedule};
use crate::disk::WatchCommand;
use crate::entry::{Entry, LoadChange, LoadMix};
use crate::environment::Environment;
use crate::schedule::rounds::Round;
use crate::schedule::settings::Settings;
use agenda::Agenda;
use history::NodeId;
use outcome::RoundOutcome;
use pacer::{LONGEST_MARGIN, Pacer, SHORTEST_MARGIN};
use std::future::pending;
use std::num::NonZeroU8;
use std::time::Duration;
use timed::TimedFaults;
use tokio::time::{Instant, sleep, timeout};

/// The length of the fault-free period at the end of the work phase, if that is no more than a quarter of it.
const QUIET_END: Duration = Duration::from_millis(700);
/// A stretch without faults takes one of so many parts of the run, and at most [`LONGEST_STRETCH`].
const STRETCH_PART: u32 = 40;
const LONGEST_STRETCH: Duration = Duration::from_secs(10);
/// The factor for the rate under heavy load. Few systems keep up with it, so their clients never pause.
const FULL_SPEED: NonZeroU8 = NonZeroU8::new(10).expect("it is not zero");

/// How rounds are fitted to the system while they are played. By default they keep their times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Playback {
    /// Whether the times are scaled to the longer of the stated and the measured failover time.
    pub is_scaled: bool,
    /// The failover time that the system states.
    pub failover: Option<Duration>,
    /// Whether rounds are shortened or passed over until every class has had its turn.
    pub fits_classes: bool,
    /// Whether further rounds strike the moments that the run learns ([`Environment::moments`]).
    pub strikes_moments: bool,
    /// The shortest election timeout, if it is known. The times of strikes follow it.
    pub election: Option<Duration>,
    /// Whether further rounds drive the system into its rare states, and vary the load. This needs `strikes_moments`.
    pub explores: bool,
    /// Whether they may take the time of classes that have not had their turn.
    pub may_omit: bool,
    /// Whether such rounds must keep the rate of operations.
    pub keeps_rate: bool,
    /// Whether they must keep the number of keys in use.
    pub keeps_keys: bool,
}

impl Playback {
    /// Returns how the clients work under heavy load with this mix, or `None` if they work as usual.
    #[must_use]
    pub fn heavy_load(self, mix: LoadMix) -> Option<LoadChange> {
        let speedup = if self.keeps_rate { NonZeroU8::MIN } else { FULL_SPEED };
        let mix = if self.keeps_keys && mix == LoadMix::Contention { LoadMix::Usual } else { mix };
        Some(LoadChange { speedup, mix })
            .filter(|load| self.explores && *load != LoadChange::default())
    }

    /// Returns the classes with which a run strikes the moments that it learns.
    pub fn striking_classes() -> impl Iterator<Item = &'static str> {
        strikes::CLASSES.into_iter().map(|(_, class)| class)
    }
}

impl Nemesis {
    /// Cycles through the rounds until the work phase is nearly over or `stop` completes. Faults get consecutive ids.
    /// Classes that have had no effect get further attempts.
    ///
    /// No further fault is injected if the cluster does not recover ([`Environment::recovered`]), or if a fault could
    /// not be healed. After the planned time, the environment may ask for [more](Environment::further_round).
    ///
    /// In scaled rounds, `await_takeover` is called when a node is about to be cut off or stopped. It completes with
    /// the time that other nodes needed to take over, or with `None` if they did not miss the node. It may never
    /// complete.
    pub async fn play_drawn<F: Future<Output = Option<Duration>> + Send>(
        rounds: &[Round],
        settings: &Settings,
        playback: Playback,
        environment: &dyn Environment,
        await_takeover: impl Fn(NodeId) -> F + Send + Sync,
        stop: impl Future<Output = ()> + Send,
    ) -> PlayedSchedule {
        let (start, mut stop, mut is_stopped) = (Instant::now(), std::pin::pin!(stop), false);
        let (mut played, mut last_id) = (PlayedSchedule::default(), 0);
        let mut pacer = Pacer::new(rounds, settings, playback, environment.shards().is_some());
        let mut to_outlast = playback.failover;
        let quiet_end = QUIET_END.min(settings.work / 4);
        let left = || settings.work.saturating_sub(start.elapsed() + quiet_end);
        let mut timed = TimedFaults::of(environment);
        let mut agenda = Agenda::new(rounds, settings, playback, environment);
        let (mut outcome, nodes) = (RoundOutcome::default(), environment.nodes());
        // The disks count their moments from now on.
        watch_all(environment, &nodes, WatchCommand::Report, Stage::Running).await;
        while !is_stopped && played.unhealed.is_empty() {
            tokio::select! {
                biased;
                () = &mut stop => break,
                () = environment.recovered() => {}
            }
            let restarted = outcome.restarted();
            watch_all(environment, &restarted, WatchCommand::Report, Stage::Restart).await;
            watch_all(environment, &nodes, WatchCommand::Report, Stage::Running).await;
            agenda.learn(std::mem::take(&mut outcome), start.elapsed());
            let next = timed.due(start.elapsed()).map(|round| (round, false));
            let next = next.or_else(|| agenda.next(&mut pacer, start.elapsed(), left()));
            let mut next = next.or_else(|| Some((timed.upcoming(start.elapsed())?, false)));
            if next.is_none() {
                tokio::select! {
                    biased;
                    () = &mut stop => break,
                    asked = environment.further_round() => {
                        let Some((class, left)) = asked else { break };
                        next = pacer.further(&class, left);
                    }
                }
            }
            let Some((mut schedule, is_measuring)) = next else { continue };
            let watched = pacer.aim(&mut schedule, environment).filter(|_| is_measuring);
            last_id = schedule.renumber(last_id);
            let mut takeover = None;
            let measured = async {
                let Some(node) = watched else { return pending().await };
                let fault = &schedule.entries[0];
                outlast(fault, await_takeover(node), &mut to_outlast, &mut takeover).await;
            };
            let ended = async {
                tokio::select! {
                    () = stop.as_mut() => is_stopped = true,
                    () = measured => {}
                }
            };
            if schedule.entries.is_empty() {
                let length = (settings.work / STRETCH_PART).min(LONGEST_STRETCH).min(left());
                environment
                    .change_load(playback.heavy_load(LoadMix::Contention).unwrap_or_default());
                let _ = timeout(length, ended).await;
                environment.change_load(LoadChange::default());
                continue;
            }
            let writes = environment.acknowledged_writes();
            let round = Self::play(&schedule, environment, ended).await;
            outcome.writes = environment.acknowledged_writes().saturating_sub(writes);
            outcome.receipts.clone_from(&round.receipts);
            if watched.is_some() {
                pacer.learn(&schedule.entries[0].fault, takeover);
            }
            pacer.untested.record(&round.receipts);
            played.receipts.extend(round.receipts);
            played.unhealed.extend(round.unhealed);
        }
        played
    }

    /// Like [`Self::play_drawn`], for rounds that keep their times.
    pub async fn play_rounds(
        rounds: &[Round],
        work: Duration,
        environment: &dyn Environment,
        stop: impl Future<Output = ()> + Send,
    ) -> PlayedSchedule {
        let settings = Settings::new(&[], environment.nodes().len(), work, 0);
        Self::play_drawn(rounds, &settings, Playback::default(), environment, |_| pending(), stop)
            .await
    }

    /// Like [`Self::play_drawn`], for rounds that are scaled to the longer of the `stated` and the measured failover time.
    pub async fn play_paced<F: Future<Output = Option<Duration>> + Send>(
        rounds: &[Round],
        settings: &Settings,
        stated: Option<Duration>,
        environment: &dyn Environment,
        await_takeover: impl Fn(NodeId) -> F + Send + Sync,
        stop: impl Future<Output = ()> + Send,
    ) -> PlayedSchedule {
        let playback = Playback { is_scaled: true, failover: stated, ..Playback::default() };
        Self::play_drawn(rounds, settings, playback, environment, await_takeover, stop).await
    }
}

/// Completes a little after the other nodes have taken over during `fault`, and leaves in `takeover` what `awaited` gave.
async fn outlast(
    fault: &Entry,
    awaited: impl Future<Output = Option<Duration>>,
    stated: &mut Option<Duration>,
    takeover: &mut Option<Option<Duration>>,
) {
    // Once the heal has begun, it may be the node itself that serves again.
    let Ok(time) = timeout(fault.duration, awaited).await else { return pending().await };
    *takeover = Some(time);
    // Other shards go on without the node, so one partition outlasts the stated time in any case.
    let owed = stated.take_if(|_| fault.fault == "partition").filter(|_| time.is_none());
    let margin = time.unwrap_or_default().clamp(SHORTEST_MARGIN, LONGEST_MARGIN);
    sleep(owed.unwrap_or_default() + margin).await;
}
