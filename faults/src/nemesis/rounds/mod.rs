//! Plays rounds. Each begins when the cluster has recovered from the previous one, except within a theme.
//!
//! Read `source` and `scheduler` first: they decide which of the `sources` gives the next round. `pacer` fits the drawn
//! rounds to the system, `companions` joins some of them, and
//! `untested` adds attempts for classes that have had no effect. `timed` has the faults that
//! belong to a certain time. The other rounds follow from the `outcome` of earlier ones, and are made with the
//! `composer`. `convalescence` keeps the rounds of a theme within the claims. `vigil` keeps a leader away until the
//! other nodes serve.

mod companions;
mod composer;
mod convalescence;
mod outcome;
mod pacer;
mod scheduler;
mod source;
mod sources;
mod timed;
mod untested;
mod vigil;

use super::sightings::{Stage, watch_all};
use super::{Nemesis, PlayedSchedule};
use crate::class_name;
use crate::disk::WatchCommand;
use crate::entry::{Entry, LoadChange, LoadMix};
use crate::environment::Environment;
use crate::schedule::rounds::Round;
use crate::schedule::settings::Settings;
use convalescence::Convalescence;
use history::NodeId;
use outcome::RoundOutcome;
use pacer::{LONGEST_MARGIN, SHORTEST_MARGIN};
use scheduler::Scheduler;
use source::Proposal;
use std::collections::BTreeMap;
use std::future::pending;
use std::num::NonZeroU8;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use vigil::Vigil;

/// The length of the fault-free period at the end of the work phase, if that is no more than a quarter of it.
const QUIET_END: Duration = Duration::from_millis(700);
/// A stretch without faults takes one of so many parts of the run, and at most [`LONGEST_STRETCH`].
const STRETCH_PART: u32 = 40;
const LONGEST_STRETCH: Duration = Duration::from_secs(10);
/// The factor for the rate under heavy load. Few systems keep up with it, so their clients never pause.
const FULL_SPEED: NonZeroU8 = NonZeroU8::new(10).expect("it is not zero");

/// How rounds are fitted to the system while they are played. By default they keep their times.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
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
    /// Whether they must keep the usual spelling of operations.
    pub keeps_spelling: bool,
    /// Whether the clients hold leases, which some faults should outlast.
    pub has_leases: bool,
    /// How soon the other nodes claim to serve after the loss of a minority.
    pub failover_limit: Option<Duration>,
    /// How long an operation may take.
    pub deadline: Duration,
    /// Whether the cluster can lose a node as soon as the work begins.
    pub is_whole_at_start: bool,
}

impl Playback {
    /// Returns how the clients work under heavy load with this mix, or `None` if they work as usual.
    #[must_use]
    pub fn heavy_load(self, mix: LoadMix) -> Option<LoadChange> {
        let has_fewer_keys = matches!(mix, LoadMix::Contention | LoadMix::OneKey);
        let mix = if self.keeps_keys && has_fewer_keys { LoadMix::Usual } else { mix };
        // If all clients overlap on one key all the time, its history may be too hard to check.
        let keeps_rate = self.keeps_rate || mix == LoadMix::OneKey;
        let speedup = if keeps_rate { NonZeroU8::MIN } else { FULL_SPEED };
        Some(LoadChange { speedup, mix, ..LoadChange::default() })
            .filter(|load| self.explores && *load != LoadChange::default())
    }

    /// Returns the classes with which a run strikes the moments that it learns.
    pub fn striking_classes() -> impl Iterator<Item = &'static str> {
        sources::strikes::CLASSES.into_iter().map(|(_, class)| class)
    }

    /// Returns the usual share of the time for each source of rounds that a run of `nodes` nodes has.
    #[must_use]
    pub fn shares(self, nodes: usize, settings: &Settings) -> BTreeMap<String, u32> {
        let all = sources::SOURCES
            .iter()
            .map(|row| (row.name.to_owned(), row.share(self, nodes, settings)));
        all.filter(|(_, share)| self.strikes_moments && *share > 0).collect()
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
        let mut stop = std::pin::pin!(stop);
        let mut is_stopped = false;
        let mut played = PlayedSchedule::default();
        let mut last_id = 0;
        let mut to_outlast = playback.failover;
        let patterns = composer::patterns_of(rounds);
        let mut interlude = Interlude {
            scheduler: Scheduler::new(rounds, &patterns, settings, playback, environment),
            convalescence: Convalescence::default(),
            vigil: Vigil::new(rounds, playback, environment),
            start: Instant::now(),
            further_end: None,
        };
        let mut outcome = RoundOutcome::default();

        // The disks count their moments from now on.
        watch_all(environment, &environment.nodes(), WatchCommand::Report, Stage::Running).await;

        while !is_stopped && played.unhealed.is_empty() {
            let next = tokio::select! {
                biased;
                () = &mut stop => None,
                next = interlude.await_round(std::mem::take(&mut outcome)) => next,
            };
            let Some(Proposal { mut schedule, measures_failover, .. }) = next else { break };

            let leader = interlude.scheduler.run.pacer.aim(&mut schedule, environment);
            let watched = if measures_failover { leader } else { None };
            last_id = schedule.renumber(last_id);
            let left = interlude.left_for_round();
            let mut hold = interlude.vigil.hold(&mut schedule, watched.is_some(), left);

            let mut takeover = None;
            let failover_measured = async {
                let Some(node) = watched else { return pending().await };
                let fault = &schedule.entries[0];
                outlast(fault, await_takeover(node), &mut to_outlast, &mut takeover).await;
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

            if schedule.entries.is_empty() {
                // A round without entries is a stretch of contention without faults.
                let length =
                    (settings.work / STRETCH_PART).min(LONGEST_STRETCH).min(interlude.left());
                environment
                    .change_load(playback.heavy_load(LoadMix::Contention).unwrap_or_default());
                let _ = timeout(length, early_end).await;
                environment.change_load(LoadChange::default());
                continue;
            }

            let writes_before = environment.acknowledged_writes();
            let round = Self::play(&schedule, environment, early_end).await;
            outcome.writes = environment.acknowledged_writes().saturating_sub(writes_before);
            outcome.receipts.clone_from(&round.receipts);
            interlude.vigil.learn(hold, &schedule, &round.receipts);
            if watched.is_some() {
                interlude.scheduler.run.pacer.learn(&schedule.entries[0].fault, takeover);
            }
            played.receipts.extend(round.receipts);
            played.unhealed.extend(round.unhealed);
        }
        played
    }
}

/// What happens between two rounds.
struct Interlude<'a> {
    scheduler: Scheduler<'a>,
    convalescence: Convalescence,
    vigil: Vigil,
    start: Instant,
    /// By when the latest round after the planned time must end.
    further_end: Option<Instant>,
}

impl Interlude<'_> {
    fn left(&self) -> Duration {
        let work = self.scheduler.run.composer.settings.work;
        work.saturating_sub(self.start.elapsed() + QUIET_END.min(work / 4))
    }

    /// Like [`Self::left`], but also after the planned time.
    fn left_for_round(&self) -> Duration {
        match self.further_end {
            Some(end) => end.saturating_duration_since(Instant::now()).max(self.left()),
            None => self.left(),
        }
    }

    /// Completes when the next round may begin, or with `None` if the faults are over.
    ///
    /// `last` is the outcome of the previous round. A sequel, which continues a theme, may begin
    /// before the cluster has recovered. Any other round waits for the recovery. When the scheduler
    /// has no more rounds, the environment may ask for further ones.
    async fn await_round(&mut self, mut last: RoundOutcome) -> Option<Proposal> {
        let environment = self.scheduler.run.composer.environment;
        if self.scheduler.has_sequel() {
            self.convalescence.add(&last);
            self.learn(std::mem::take(&mut last)).await;
            if let Some(sequel) = self.scheduler.sequel(self.left()) {
                let entries = &sequel.schedule.entries;
                let may_begin_at_once =
                    self.convalescence.allows(entries, &self.scheduler.run.composer);
                if !may_begin_at_once {
                    self.recover().await;
                }
                if entries.iter().all(|entry| entry.latest_end() <= self.left()) {
                    return Some(sequel);
                }
            }
        }

        loop {
            self.recover().await;
            self.learn(std::mem::take(&mut last)).await;
            self.further_end = None;
            if let Some(repetition) = self.vigil.await_repetition(self.left()).await {
                return Some(Proposal::of(repetition));
            }
            if let Some(next) = self.scheduler.next(self.left()) {
                return Some(next);
            }

            let (class, left) = environment.further_round().await?;
            self.further_end = Some(Instant::now() + left);
            if let Some(repetition) = self.vigil.await_repetition(left).await {
                return Some(Proposal::of(repetition));
            }
            if let Some(further) = self.scheduler.run.pacer.further(&class, left) {
                return Some(further.into());
            }
        }
    }

    async fn recover(&mut self) {
        self.scheduler.run.composer.environment.recovered().await;
        self.convalescence = Convalescence::default();
    }

    /// Collects the moments that the nodes have reached, and passes the outcome to the scheduler.
    async fn learn(&mut self, outcome: RoundOutcome) {
        let environment = self.scheduler.run.composer.environment;
        watch_all(environment, &outcome.restarted(), WatchCommand::Report, Stage::Restart).await;
        watch_all(environment, &environment.nodes(), WatchCommand::Report, Stage::Running).await;
        self.scheduler.learn(outcome, self.start.elapsed());
    }
}

/// Completes a little after the other nodes have taken over during `fault`, and leaves in `takeover` what `awaited` gave.
///
/// `awaited` gives the time of the takeover, or `None` if the others did not miss the node. If it
/// gives nothing while the fault lasts, this never completes. `stated` is the failover time that
/// the system states. The first partition with a result takes it.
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
    let stated_time = if fault.fault == class_name::PARTITION { stated.take() } else { None };
    let owed = if time.is_none() { stated_time } else { None };
    let margin = time.unwrap_or_default().clamp(SHORTEST_MARGIN, LONGEST_MARGIN);
    sleep(owed.unwrap_or_default() + margin).await;
}
