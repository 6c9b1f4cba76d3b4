//! Chooses the next round: the obligation that is due, or else one from the source that is furthest behind its share.
//!
//! The time of a source includes the recoveries from its rounds. The seed gives each source a different start, so that no
//! finding comes first in every run.

use super::Playback;
use super::composer::Composer;
use super::outcome::RoundOutcome;
use super::pacer::Pacer;
use super::source::{Proposal, RoundSource, RunState};
use super::sources::{SOURCES, STRIKE};
use super::timed::TimedFaults;
use crate::entry::Entry;
use crate::environment::Environment;
use crate::schedule::rounds::Round;
use crate::schedule::settings::Settings;
use std::time::Duration;

/// A source with its share of the time.
struct Account {
    name: &'static str,
    source: Box<dyn RoundSource>,
    percent: u32,
    /// The time of the run by which the source has earned the time that it has had.
    earned_at: Duration,
}

/// Why a source may propose a round, the strongest reason first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Priority {
    Obligation,
    Share(Duration),
}

pub(super) struct Scheduler<'a> {
    pub(super) run: RunState<'a>,
    timed: TimedFaults<'a>,
    accounts: Vec<Account>,
    /// The account of the round that is being played.
    current: Option<usize>,
    /// The account that has announced a sequel.
    continued: Option<usize>,
}

impl<'a> Scheduler<'a> {
    /// Opens an account for each source. A run that explores also draws when each source begins, and a time in the
    /// first half of the work phase for the outage. In other runs, all sources begin at once.
    pub(super) fn new(
        rounds: &'a [Round],
        patterns: &'a [Entry],
        settings: &'a Settings,
        playback: Playback,
        environment: &'a dyn Environment,
    ) -> Self {
        let mut composer = Composer::new(patterns, settings, playback, environment);
        let span = if playback.explores { settings.work } else { Duration::ZERO };
        // Draws a time in the first `1 / divisor` of `span`.
        let mut draw_start = |divisor: u32| composer.random.between(Duration::ZERO, span / divisor);

        let outage = if playback.explores {
            rounds.iter().find(|round| round.name == Round::OUTAGE)
        } else {
            None
        };
        let outage = outage.map(|round| (&round.schedule, draw_start(2)));

        let accounts = Vec::from_iter(SOURCES.iter().map(|row| {
            let default_percent = row.share(playback, environment.nodes().len(), settings);
            let percent = if default_percent > 0 {
                environment.share(row.name).unwrap_or(default_percent)
            } else {
                0
            };
            // A first round costs nothing, so a source with a small share begins later.
            let earned_at =
                if percent > 0 { draw_start(percent.div_ceil(4)) } else { Duration::ZERO };
            Account { name: row.name, source: (row.create)(), percent, earned_at }
        }));

        let pacer = Pacer::new(rounds, settings, playback, environment.shards().is_some());
        let run = RunState {
            composer,
            pacer,
            elapsed: Duration::ZERO,
            left: settings.work,
            outage,
            restart: None,
        };
        Self { run, timed: TimedFaults::of(environment), accounts, current: None, continued: None }
    }

    /// Returns whether the next round is a sequel, which need not wait for a recovery.
    pub(super) fn has_sequel(&self) -> bool {
        self.continued.is_some()
    }

    /// Returns the announced sequel, if its source still has one that ends within `left`.
    pub(super) fn sequel(&mut self, left: Duration) -> Option<Proposal> {
        self.run.left = left;
        let place = self.continued.take()?;
        self.ask(place)
    }

    /// Returns the next round that ends within `left`.
    pub(super) fn next(&mut self, left: Duration) -> Option<Proposal> {
        self.run.left = left;
        let elapsed = self.run.elapsed;
        let due = self.timed.due(elapsed).map(Proposal::of);
        due.or_else(|| self.choose()).or_else(|| self.timed.upcoming(elapsed).map(Proposal::of))
    }

    /// Asks the sources in the order of their priorities. A run that strikes no moments has only
    /// the drawn rounds.
    fn choose(&mut self) -> Option<Proposal> {
        let Composer { playback, environment, .. } = self.run.composer;
        let mut order = Vec::new();
        match environment.moments().map(|log| log.lock()) {
            Some(Ok(log)) if playback.strikes_moments => {
                for (place, account) in self.accounts.iter().enumerate() {
                    if account.source.is_due(&self.run, &log) {
                        order.push((Priority::Obligation, place));
                    } else if account.percent > 0 {
                        order.push((Priority::Share(account.earned_at), place));
                    }
                }
            }
            _ => return self.run.pacer.next(self.run.left).map(Proposal::from),
        }
        order.sort();
        order.into_iter().find_map(|(_, place)| self.ask(place))
    }

    /// Asks the source of one account for a round, and makes that account the current one.
    fn ask(&mut self, place: usize) -> Option<Proposal> {
        let mut log = self.run.composer.environment.moments()?.lock().ok()?;
        self.run.composer.failover = self.run.pacer.assumed_failover();
        let account = &mut self.accounts[place];
        let proposal = account.source.propose(&mut self.run, &mut log)?;
        // The round is recorded before it is played, because a failure may end the run in the middle of it.
        if self.run.composer.playback.explores || account.name == STRIKE {
            let label = proposal.label.as_deref().unwrap_or(account.name);
            log.record(proposal.schedule.clone(), label.to_owned());
        }
        self.current = Some(place);
        self.continued = proposal.has_sequel.then_some(place);
        Some(proposal)
    }

    /// Takes note of the last round, and charges its source with the time since that began. A strike whose moment did
    /// not come may be removed from the record for replays. `elapsed` is the time of the run so far.
    pub(super) fn learn(&mut self, mut outcome: RoundOutcome, elapsed: Duration) {
        let took = elapsed.saturating_sub(self.run.elapsed);
        self.run.elapsed = elapsed;
        // The shortest downtime so far serves as the time that a restart needs.
        self.run.restart = outcome.downtimes().chain(self.run.restart).min();
        self.run.pacer.record(&outcome.receipts);

        let Some(Ok(mut log)) = self.run.composer.environment.moments().map(|log| log.lock())
        else {
            return;
        };
        outcome.steps = std::mem::take(&mut log.recent_steps);
        let Some(index) = self.current.take() else { return };
        let account = &mut self.accounts[index];
        let explores = self.run.composer.playback.explores;
        if explores {
            log.exploration.get_or_insert_default();
        }

        // A strike at a restart crashes its node even if no moment comes.
        let has_unplayed_entry =
            log.strikes.last().is_some_and(|round| round.entries.len() > outcome.receipts.len());
        let may_forget_strike = if explores { has_unplayed_entry } else { account.name == STRIKE };
        if outcome.strike().is_none() && may_forget_strike {
            log.forget_aim();
        }

        account.source.learn(&outcome, &self.run, &mut log);
        // With a share of 25%, for example, a source earns one second in four seconds of the run.
        account.earned_at += (took * 100).checked_div(account.percent).unwrap_or_default();
    }
}
