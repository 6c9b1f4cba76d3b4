//! Runs the reference cluster in simulated time and judges it.
//!
//! The result does not depend on the machine: a seed determines every event and every byte of the output. Three
//! checks are combined, and the worst verdict wins. *Promises*: the simulator's oracle, which sees every message and
//! every disk, found no broken invariant. *Linearizable*: the clients' history is judged like one from a file.
//! *Coverage*: a simulation in which nothing went wrong proves little, so the verdict is unknown if one of the
//! required events did not occur. Each cluster of the simulation is judged separately, and the first invalid one ends
//! the simulation. With shards, the oracle checks the answers too, so there is no history to judge.
//!
//! Two things still use the real clock. The time limit of a search can turn a verdict into unknown, but never into
//! anything else. The progress on stderr is not part of the result.

use history::History;
use records::event::Event;
use records::values::exit::Failure;
use records::values::text::thousands;
use reference::simulate::{Episode, Layers, ShrunkEpisode, StoreSimulation};
use report::terminal::progress::{Progress, busy};
use std::collections::BTreeMap;
use std::time::Duration;
use verdict::failures::Finding;
use verdict::judging::{self, CheckInput, CheckOptions};
use verdict::{Check, CheckName, Doubt, Mark, Reason, Seconds, Subject, Verdict, VerdictDocument};

const LEADER_CHANGES: &str = "changes of leader";

/// The events that must occur in a simulation before it can be called valid.
const REQUIRED_EVENTS: [&str; 7] = [
    LEADER_CHANGES,
    "crashes",
    "entries committed after a crash",
    "lost messages",
    "truncated logs",
    "snapshots installed",
    "changes of members",
];

/// The events that must occur in a simulation with shards.
const REQUIRED_WITH_SHARDS: [&str; 5] =
    ["transactions", "answers replayed", "crashes", "splits and moves", "snapshots received"];

/// Runs and judges the episodes until one fails. Returns the verdict, and the failed episode after shrinking.
pub(crate) fn run(
    simulation: &StoreSimulation,
    layers: Layers,
    is_quiet: bool,
) -> Result<(VerdictDocument, Option<ShrunkEpisode>), Failure> {
    let mut sum = Totals { has_shards: layers.shards.is_some(), ..Totals::default() };
    let episodes = simulation.episodes_with(layers)?;
    let (planned, _) = episodes.size_hint();
    let progress = Progress::start(is_quiet, sum.progress(simulation, planned));
    for episode in episodes {
        let episode = episode?;
        sum.add(&episode)?;
        progress.show(sum.progress(simulation, planned));
        if sum.failed() {
            progress.show(busy("Shrinking", "what led to the violation"));
            sum.shrink(&episode)?;
            break;
        }
    }
    drop(progress);
    Ok(sum.document(simulation))
}

fn judge(mut history: History, options: &CheckOptions) -> Result<VerdictDocument, Failure> {
    // Without a stated promise, a failure would suggest a weaker one.
    history.header.consistency = Some("linearizable".to_owned());
    let mut recorded = CheckInput::of_history("simulate".to_owned(), history);
    recorded.notes.clear();
    judging::judge(&recorded, options).map(|(document, _)| document)
}

/// Returns the id of the gravest failure of a history.
fn gravest_id(history: History, options: &CheckOptions) -> Option<String> {
    judge(history, options).ok()?.failures.first().map(Finding::id)
}

/// Returns the check `promises` of an episode that has broken one.
fn broken_promise(episode: &Episode) -> Option<Check> {
    let (name, text, time) = episode.broken.as_ref()?;
    let promise = episode.broken_promise()?;
    let number = episode.number;

    let message = format!("{name}: {text}, {:.3} s into episode {number}", time.as_secs_f64());
    let mut check = Check::of(CheckName::Promises, Verdict::Invalid, message)
        .figure("episode", number)
        .figure("promise", name.clone());
    check.set_broken_rule(promise.sentence);

    let failure = Finding::of_check(&check, promise.code, promise.title);
    check.set_findings([failure]);
    Some(check)
}

/// The combined results of all clusters so far.
#[derive(Debug, Default)]
struct Totals {
    has_shards: bool,
    /// The limits for judging each history.
    options: CheckOptions,
    document: Option<VerdictDocument>,
    judged_histories: u64,
    judged_keys: u64,
    /// The result of the history check with the worst verdict.
    worst: Option<Check>,
    promises: Option<Check>,
    event_counts: BTreeMap<&'static str, u64>,
    marks: Mark,
    simulated: Duration,
    faults: BTreeMap<&'static str, u64>,
    smallest: Option<ShrunkEpisode>,
}

impl Totals {
    /// Adds the counts of an episode and, unless it has shards, judges its history.
    fn add(&mut self, episode: &Episode) -> Result<(), Failure> {
        let Episode { number, history, event_counts, marks, simulated, .. } = episode;
        for (name, count) in event_counts {
            *self.event_counts.entry(name).or_default() += count;
        }
        for (name, count) in episode.faults() {
            *self.faults.entry(name).or_default() += count;
        }
        let (reached, triggered) = *marks;
        self.marks.reached += reached;
        self.marks.triggered += triggered;
        self.simulated += *simulated;
        self.judged_histories += 1;
        self.promises = broken_promise(episode);
        if self.has_shards {
            return Ok(());
        }
        let judged = judge(history.clone(), &self.options)?;
        self.add_verdict(judged, *number);
        Ok(())
    }

    /// Shrinks the episode that has failed. The smaller episode has other terms, values and times. So its checks replace
    /// those of the original, and the headline agrees with the steps.
    fn shrink(&mut self, failed: &Episode) -> Result<(), Failure> {
        let options = &self.options;
        let wanted =
            if self.has_shards { None } else { gravest_id(failed.history.clone(), options) };
        // A smaller episode must show the same gravest failure. If no history shows one, any history will do.
        let is_alike = |history| wanted.is_none() || gravest_id(history, options) == wanted;
        let Some((small, described)) = failed.shrunk(is_alike) else {
            self.smallest = Some(failed.unshrunk());
            return Ok(());
        };

        self.promises = broken_promise(&small);
        if wanted.is_some() {
            let mut judged = judge(small.history, options)?;
            self.worst = Some(judged.checks.remove(0).figure("episode", small.number));
        }
        self.smallest = Some(described);
        Ok(())
    }

    /// Adds the verdict on the history of an episode: keeps the worst check, and sums the keys and the operations.
    fn add_verdict(&mut self, mut judged: VerdictDocument, episode: u64) {
        // The first check is that of linearizability.
        let check = judged.checks.remove(0);
        self.judged_keys += check.details.keys.unwrap_or(0);
        let worst_so_far = self.worst.as_ref().map_or(Verdict::Valid, |worst| worst.verdict());
        if check.verdict() > worst_so_far {
            self.worst = Some(check.figure("episode", episode));
        }
        match &mut self.document {
            None => self.document = Some(judged),
            Some(document) => {
                for (f, count) in judged.counts {
                    let sum = document.counts.entry(f).or_default();
                    sum.ok += count.ok;
                    sum.fail += count.fail;
                    sum.info += count.info;
                }
            }
        }
    }

    /// Counts the share of the `planned` episodes, because `--seconds` leaves out the recovery at the end of each.
    fn progress(&self, simulation: &StoreSimulation, planned: usize) -> Event {
        let total = Duration::from_secs(simulation.seconds);
        let clusters = self.judged_histories;
        let simulated = total.mul_f64(clusters as f64 / planned.max(1) as f64);
        Event::Simulated { simulated, total, clusters }
    }

    fn failed(&self) -> bool {
        self.promises.is_some()
            || self.worst.as_ref().is_some_and(|check| check.verdict() == Verdict::Invalid)
    }

    /// Returns the verdict over all episodes, and the shrunk episode if there is one.
    fn document(self, simulation: &StoreSimulation) -> (VerdictDocument, Option<ShrunkEpisode>) {
        let linearizable = self.linearizable_check();
        let promises = self.promises_check();
        let coverage = self.coverage();
        let Totals { document, event_counts, faults, marks, .. } = self;

        let mut document = document.unwrap_or_else(|| VerdictDocument::provisional("simulate"));
        if self.has_shards {
            document.checks = vec![promises, coverage];
            // No history was judged, so the operations are counted from the simulator's events.
            let count = |name| event_counts.get(name).copied().unwrap_or(0);
            let counts = document.counts.entry("txn".to_owned()).or_default();
            counts.ok = count("transactions") + count("answers replayed");
            counts.fail = count("refusals");
            counts.info = count("unknown outcomes");
        } else {
            document.checks = vec![linearizable, promises, coverage];
        }

        document.provisional = false;
        document.sum_up();

        document.coverage.leader_changes = event_counts
            .get(LEADER_CHANGES)
            .or(event_counts.get("elections"))
            .copied()
            .unwrap_or(0);
        for (name, count) in faults.into_iter().filter(|(_, count)| *count > 0) {
            document.coverage.faults.entry(name.to_owned()).or_default().injected = count;
        }
        if let Some(bug) = &simulation.bug {
            document.coverage.marks.insert(bug.clone(), marks);
        }

        document.seconds = Seconds { run: self.simulated.as_secs_f64(), ..Seconds::default() };
        (document, self.smallest)
    }

    /// Returns the worst check of a history, or a valid check that covers all histories.
    fn linearizable_check(&self) -> Check {
        if let Some(worst) = &self.worst {
            return worst.clone();
        }
        let keys = self.judged_keys;
        let histories = self.judged_histories;
        let text = format!("{keys} keys in {histories} histories");
        Check::of(CheckName::Linearizable, Verdict::Valid, text)
            .figure("keys", keys)
            .figure("histories", histories)
    }

    /// Returns what the oracle found, with the actions and the steps of the shrunk episode if an episode failed.
    fn promises_check(&self) -> Check {
        let kept = match self.has_shards {
            true => "every answer agrees with one order of the transactions, and no lock is left",
            false => "kept at every step, on every disk",
        };
        let check = match &self.promises {
            Some(broken) => broken.clone(),
            None => Check::of(CheckName::Promises, Verdict::Valid, kept.to_owned()),
        };
        match &self.smallest {
            Some(shrunk) if self.has_shards => check.figure("steps", shrunk.steps.clone()),
            Some(shrunk) => check
                .figure("actions", shrunk.actions.clone())
                .figure("steps", shrunk.steps.clone()),
            None => check,
        }
    }

    /// Checks that all required events occurred.
    fn coverage(&self) -> Check {
        let required = if self.has_shards { &REQUIRED_WITH_SHARDS[..] } else { &REQUIRED_EVENTS };
        let missing: Vec<&str> = required
            .iter()
            .copied()
            .filter(|name| self.event_counts.get(name).copied().unwrap_or(0) == 0)
            .collect();

        let mut check = if missing.is_empty() {
            let occurred = self.event_counts.iter().filter(|(_, count)| **count > 0);
            let counts = Vec::from_iter(
                occurred.map(|(name, count)| format!("{name}: {}", thousands(*count))),
            );
            Check::of(CheckName::Coverage, Verdict::Valid, counts.join(" · "))
        } else {
            let text = format!("there were no {}", missing.join(", no "));
            let remedy = "a longer `--seconds` gives everything more chances";
            let doubt = Doubt::untested(Subject::Work, text, remedy);
            let mut check = Check::doubted(CheckName::Coverage, doubt);
            check.set_reason(self.failed().then_some(Reason::EndedEarly));
            check
        };

        for (name, count) in &self.event_counts {
            check = check.figure(&name.replace(' ', "_"), *count);
        }
        check
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::values::exit::Exit;
    use std::sync::atomic::Ordering;

    fn simulation() -> StoreSimulation {
        StoreSimulation { seed: 1, nodes: 3, seconds: 60, bug: None }
    }

    fn document_of(mut sum: Totals) -> VerdictDocument {
        for episode in simulation().episodes().unwrap() {
            sum.add(&episode.unwrap()).unwrap();
        }
        // Assume full coverage, so that the verdict depends only on the history.
        sum.event_counts = REQUIRED_EVENTS.into_iter().map(|name| (name, 1)).collect();
        sum.document(&simulation()).0
    }

    #[test]
    fn a_history_that_was_not_decided_makes_it_unknown() {
        let document = document_of(Totals::default());
        assert_eq!((document.verdict, Exit::from(document.verdict)), (Verdict::Valid, Exit::Valid));

        let sum = Totals::default();
        // A checker that is cancelled leaves the same history undecided.
        sum.options.cancelled.store(true, Ordering::Relaxed);
        let document = document_of(sum);
        assert_eq!(document.checks[0].verdict(), Verdict::Unknown, "{:?}", document.checks[0]);
        assert_eq!(Exit::from(document.verdict), Exit::Unknown);
    }

    #[test]
    fn the_progress_ends_at_the_given_seconds() {
        let simulation = StoreSimulation { seconds: 62, ..simulation() };
        let episodes = simulation.episodes_with(Layers::default()).unwrap();
        let planned = episodes.size_hint().0;
        let mut sum = Totals::default();
        let shown = episodes.map(|episode| {
            sum.add(&episode.unwrap()).unwrap();
            match sum.progress(&simulation, planned) {
                Event::Simulated { simulated, .. } => simulated.as_secs(),
                other => panic!("{other:?}"),
            }
        });
        assert_eq!(Vec::from_iter(shown), [31, 62], "62 s are two episodes of equal length");
    }

    #[test]
    fn each_witness_is_demanded() {
        let event_counts = |missing: &str| {
            let count = |name: &'static str| (name, u64::from(name != missing));
            Totals { event_counts: REQUIRED_EVENTS.map(count).into(), ..Totals::default() }
                .coverage()
        };
        assert_eq!(event_counts("none").verdict(), Verdict::Valid);
        for name in REQUIRED_EVENTS {
            let check = event_counts(name);
            assert_eq!(check.verdict(), Verdict::Unknown);
            assert!(check.message.contains(name), "{check:?}");
        }
    }
}
