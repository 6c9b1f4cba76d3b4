//! Plays rounds: each one begins when the cluster has recovered from the previous one. `paced` also scales
//! their times to the system.

mod paced;

use super::{Nemesis, PlayedSchedule};
use crate::entry::{Entry, Trigger};
use crate::environment::{Environment, Receipt};
use crate::schedule::Schedule;
use crate::schedule::rounds::Round;
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::time::Instant;

/// The length of the fault-free period at the end of the work phase.
const QUIET_END: Duration = Duration::from_millis(700);
/// The maximum number of extra attempts for a class that has had no effect. Each attempt plays a single fault.
const MAX_ATTEMPTS: u32 = 4;

impl Nemesis {
    /// Cycles through the rounds until `work` is nearly over or `stop` completes. Faults get consecutive ids. Towards
    /// the end, classes that have had no effect are played first.
    ///
    /// No further fault is injected if the cluster does not recover ([`Environment::recovered`]), or if a fault could
    /// not be healed.
    pub async fn play_rounds(
        rounds: &[Round],
        work: Duration,
        environment: &dyn Environment,
        stop: impl Future<Output = ()> + Send,
    ) -> PlayedSchedule {
        let (start, mut stop, mut is_stopped) = (Instant::now(), pin!(stop), false);
        let (mut played, mut last_id) = (PlayedSchedule::default(), 0);
        let (mut untested, mut queue) = (UntestedClasses::new(rounds), rounds.iter().cycle());
        // Rounds with shards are longer and use fewer classes, so more classes remain.
        let attempts_time =
            if environment.shards().is_some() { work * 3 / 4 } else { work * 2 / 5 };
        while !is_stopped && played.unhealed.is_empty() {
            tokio::select! {
                biased;
                () = &mut stop => break,
                () = environment.recovered() => {}
            }
            let left = work.saturating_sub(start.elapsed() + QUIET_END);
            let attempt = (left < attempts_time).then(|| untested.next_attempt(left)).flatten();
            let next = attempt.or_else(|| {
                let round = queue.by_ref().take(rounds.len()).find(|round| round.length() < left);
                Some(round?.schedule.clone())
            });
            let Some(mut schedule) = next else { break };
            last_id = renumber(&mut schedule, last_id);
            let stopped = async {
                stop.as_mut().await;
                is_stopped = true;
            };
            let round = Self::play(&schedule, environment, stopped).await;
            untested.record(&round.receipts);
            played.receipts.extend(round.receipts);
            played.unhealed.extend(round.unhealed);
        }
        played
    }
}

/// Adds `last_id` to every id in the schedule. Returns the highest resulting id.
fn renumber(schedule: &mut Schedule, last_id: u64) -> u64 {
    for entry in &mut schedule.entries {
        entry.id = entry.id.saturating_add(last_id);
        entry.same_as = entry.same_as.map(|id| id.saturating_add(last_id));
    }
    schedule.entries.iter().map(|entry| entry.id).max().unwrap_or(last_id)
}

/// The classes that have had no effect so far. Each class maps to its attempt count and to its entries from all rounds.
struct UntestedClasses<'a>(BTreeMap<&'a str, (u32, Vec<&'a Entry>)>);

impl<'a> UntestedClasses<'a> {
    fn new(rounds: &'a [Round]) -> Self {
        let mut classes = Self(BTreeMap::new());
        for entry in rounds
            .iter()
            .filter(|round| round.name != Round::WRITTEN)
            .flat_map(|round| &round.schedule.entries)
        {
            classes.0.entry(&entry.fault).or_default().1.push(entry);
        }
        classes
    }

    fn record(&mut self, receipts: &[Receipt]) {
        for receipt in receipts.iter().filter(|receipt| receipt.effective) {
            self.0.remove(receipt.fault.as_str());
        }
    }

    /// Returns a schedule with a single fault, from the class with the fewest attempts. The fault's duration is
    /// multiplied by the attempt number and capped at `left`. Each attempt chooses its nodes again.
    fn next_attempt(&mut self, left: Duration) -> Option<Schedule> {
        let open = self.0.values_mut().filter(|(attempts, _)| *attempts < MAX_ATTEMPTS);
        let (attempts, entries) = open.min_by_key(|(attempts, _)| *attempts)?;
        let entry = entries[*attempts as usize % entries.len()];
        *attempts += 1;
        let attempt = Entry {
            id: 1,
            trigger: Trigger::At { time: Duration::ZERO },
            duration: (entry.duration * *attempts).min(left),
            same_as: None,
            seed: entry.seed ^ u64::from(*attempts),
            ..entry.clone()
        };
        (!left.is_zero()).then(|| Schedule { entries: vec![attempt] })
    }
}
