//! Chooses the classes of faults that the next run leaves out, so that one bug does not hide the others.
//!
//! The class that came last before a failure is left out of some of the following runs. That is only a guess, and is
//! never shown as a cause. A wrong guess expires, while a class that keeps leading to a failure stays out longer.

use faults::{Fault, Receipt};
use history::Nanos;
use reader::verdicts::failures::DistinctFailure;
use reader::verdicts::judging;
use records::plan::PlanRecord;
use records::{LEFT_TO_OTHER_SEEDS, RunFolder};
use runner::plans::Request;
use std::collections::BTreeMap;

/// One in so many runs has the faults that the user asked for.
const UNSTEERED_EVERY: u64 = 4;
/// The most runs that leave out a class after one failure.
const LONGEST_ABSENCE: u32 = 8;

/// Steers the runs of one command line. The default never leaves out a class.
#[derive(Clone, Debug, Default)]
pub(crate) struct Steering {
    /// The value of `--faults`, if it begins with `all` or `swarm`.
    drawn: Option<String>,
    /// For each class that the command may play, how many of the next steered runs leave it out.
    absences: BTreeMap<String, u32>,
    /// How many crashes and stalls have followed each class.
    halts: BTreeMap<String, u32>,
    started_runs: u64,
}

impl Steering {
    /// `plan` is any plan of `request`. Runs with a seeded bug are not steered, because they measure how often it shows.
    pub(crate) fn new(request: &Request, plan: &PlanRecord) -> Self {
        if request.schedule.is_some() || request.bug.is_some() {
            return Self::default();
        }
        let of_other_seeds =
            plan.omitted.iter().filter(|omitted| omitted.reason.ends_with(LEFT_TO_OTHER_SEEDS));
        let of_other_seeds = of_other_seeds.map(|omitted| &omitted.fault);
        let classes = plan.faults.iter().chain(&plan.swarm).chain(of_other_seeds);
        let drawn = request.drawn_faults().and(request.faults.clone());
        Self::of_classes(drawn, classes.map(String::as_str))
    }

    fn of_classes<'a>(drawn: Option<String>, classes: impl Iterator<Item = &'a str>) -> Self {
        // `--upgrade-to` asks for upgrades, whatever `--faults` says.
        let classes = classes.filter(|class| *class != faults::Upgrade.name());
        let absences = classes.map(|class| (class.to_owned(), 0)).collect();
        Self { drawn, absences, ..Self::default() }
    }

    /// Learns from the `failures` of the finished run in `folder`.
    pub(crate) fn add(&mut self, folder: &RunFolder, failures: &[DistinctFailure]) {
        if !failures.is_empty() {
            let (receipts, _) = judging::read_cluster_events(folder);
            failures.iter().for_each(|failure| self.avoid(failure, &receipts));
        }
    }

    /// A wrong answer ends no faults, so it costs its class one run. Each crash or stall doubles the absence.
    fn avoid(&mut self, failure: &DistinctFailure, receipts: &[Receipt]) {
        let Some(last) = last_class(failure, receipts) else { return };
        if !failure.halts_faults() {
            self.absences.entry(last.to_owned()).and_modify(|absence| *absence = (*absence).max(1));
            return;
        }
        *self.halts.entry(last.to_owned()).or_default() += 1;
        for (class, absence) in &mut self.absences {
            if class == last || are_alike(class, last) {
                let halts = self.halts.get(class).copied().unwrap_or(0);
                *absence = 2_u32.saturating_pow(halts).min(LONGEST_ABSENCE);
            }
        }
    }

    /// Returns the value of `--faults` for the next run, or `None` if it has the faults that the user asked for.
    pub(crate) fn next_faults(&mut self) -> Option<String> {
        let is_steered = !self.started_runs.is_multiple_of(UNSTEERED_EVERY);
        self.started_runs += 1;
        if !is_steered {
            return None;
        }
        let faults = self.faults();
        self.absences.values_mut().for_each(|absence| *absence = absence.saturating_sub(1));
        faults
    }

    /// Returns `--faults` without the absent classes. If all are absent, those that would return first are played.
    pub(crate) fn faults(&self) -> Option<String> {
        let shortest = *self.absences.values().min()?;
        let classes = self.absences.keys().map(String::as_str);
        let (played, absent): (Vec<&str>, Vec<&str>) =
            classes.partition(|class| self.absences[*class] == shortest);
        if absent.is_empty() {
            return None;
        }
        Some(match &self.drawn {
            Some(drawn) => format!("{drawn},-{}", absent.join(",-")),
            None => played.join(","),
        })
    }
}

/// Returns the class of the fault that began or ended last before the first sign. One that was never healed wins.
fn last_class<'a>(failure: &DistinctFailure, receipts: &'a [Receipt]) -> Option<&'a str> {
    // The simulated power loss has no receipt. A run without this class tries no crash states.
    if failure.is_of_crash_state() {
        return Some(faults::PowerLoss.name());
    }
    let sign = failure.time?;
    let last_step = |receipt: &&Receipt| match receipt.healed {
        None => Nanos(u64::MAX),
        Some(healed) if healed <= sign => healed,
        Some(_) => receipt.injected,
    };
    let earlier = receipts.iter().filter(|receipt| receipt.injected <= sign);
    earlier.max_by_key(last_step).map(|receipt| receipt.fault.as_str())
}

/// Returns whether both classes restart nodes. A node that cannot start again mostly fails after each of them.
fn are_alike(class: &str, other: &str) -> bool {
    let restarts = |fault: &dyn Fault| fault.takes_down() && !fault.only_stops();
    [class, other].into_iter().all(|class| faults::registry::by_name(class).is_some_and(restarts))
}

#[cfg(test)]
mod tests {
    use super::*;
    use reader::verdicts::failures::{FailureKind, Gravity, Signature};

    /// Returns `--faults` of the runs after failures at `times`, among a partition, a kill and a pause.
    fn next_runs(
        drawn: Option<&str>,
        classes: &str,
        gravity: Gravity,
        times: &[u64],
    ) -> Vec<String> {
        let receipts = [("partition", 10), ("kill", 20), ("pause", 30)].map(|(class, start)| {
            let receipt = serde_json::json!({
                "id": start, "fault": class, "target": "all", "nodes": [], "injected": start,
                "healed": start + 5, "evidence": null, "effective": true, "reason": "",
            });
            serde_json::from_value(receipt).unwrap()
        });
        let mut failure = DistinctFailure::new(Signature::new(FailureKind::Crash, ""), gravity, "");
        let mut steering = Steering::of_classes(drawn.map(str::to_owned), classes.split(','));
        assert_eq!(steering.next_faults(), None);
        for time in times {
            failure.time = Some(Nanos(*time));
            steering.avoid(&failure, &receipts);
        }
        (0..11).map(|_| steering.next_faults().unwrap_or_default()).collect()
    }

    #[test]
    fn the_class_before_a_crash_is_left_out_for_longer_each_time() {
        let runs = next_runs(None, "kill,pause", Gravity::Crash, &[27]);
        assert_eq!(runs[..3], ["pause", "pause", ""]);
        let runs = next_runs(Some("all"), "crash,kill,partition,pause", Gravity::Crash, &[27; 5]);
        assert_eq!(runs[..4], ["all,-crash,-kill", "all,-kill", "all,-kill", ""]);
        assert_eq!(runs[9..], ["all,-kill", ""]);
    }

    #[test]
    fn the_class_before_a_wrong_answer_is_left_out_once() {
        let runs = next_runs(None, "kill,partition,pause", Gravity::WrongAnswer, &[12; 5]);
        assert_eq!(runs[..2], ["kill,pause", ""]);
    }

    #[test]
    fn a_failure_on_a_crash_state_leaves_out_power_losses() {
        let mut failure =
            DistinctFailure::new(Signature::new(FailureKind::Crash, ""), Gravity::Crash, "");
        failure.check = "states".to_owned();
        let mut steering = Steering::of_classes(None, ["partition", "power-loss"].into_iter());
        steering.avoid(&failure, &[]);
        assert_eq!(steering.faults().as_deref(), Some("partition"));
    }

    #[test]
    fn some_class_is_always_played_and_later_faults_are_not_avoided() {
        assert_eq!(next_runs(None, "crash,kill", Gravity::Stall, &[27])[0], "crash");
        assert_eq!(next_runs(None, "kill", Gravity::Stall, &[27]).concat(), "");
        assert_eq!(next_runs(None, "kill,partition", Gravity::Stall, &[9]).concat(), "");
    }
}
