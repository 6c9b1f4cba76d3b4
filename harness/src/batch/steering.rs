//! Chooses what the next run leaves out, so that one bug does not hide the others.
//!
//! The class of a failure's likeliest fault is left out of some of the following runs, and so are the other spellings
//! if clients sent them in its window. After a crash or a stall, the settings that the seed drew get other values. All
//! that is only a guess, and is never shown as a cause. A wrong guess expires, while a class that keeps leading to a
//! failure stays out longer.

use faults::{Fault, Receipt};
use reader::verdicts::failures::{Finding, Signature};
use reader::verdicts::judging;
use records::RunFolder;
use runner::plans::{Plan, Request};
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
    is_enabled: bool,
    /// For each class that the command may play, how many of the next steered runs leave it out.
    absences: BTreeMap<String, u32>,
    /// How many crashes and stalls have followed each class.
    halts: BTreeMap<String, u32>,
    /// How many of the next steered runs keep the usual spelling. `None` if the clients know no other.
    spelling_absence: Option<u32>,
    settings: BTreeMap<Signature, SuspectSettings>,
    started_runs: u64,
}

/// The drawn settings that all runs with one crash or stall had in common.
#[derive(Clone, Debug)]
struct SuspectSettings {
    /// Words such as `NAME=VALUE`.
    words: Vec<String>,
    halts: u32,
    /// How many of the next steered runs avoid these words.
    absence: u32,
}

/// How a run differs from the command line.
#[derive(Debug, Default)]
pub(crate) struct Detour {
    /// The value of `--faults`.
    pub(crate) faults: Option<String>,
    /// The words of settings that the run must not draw.
    pub(crate) avoided_settings: Vec<String>,
}

impl Steering {
    /// `plan` is any plan of `request`. Runs with a seeded bug are not steered, because they measure how often it shows.
    pub(crate) fn new(request: &Request, plan: &Plan) -> Self {
        if request.schedule.is_some() || request.bug.is_some() {
            return Self::default();
        }
        let of_other_seeds = plan.omitted.iter().filter(|omitted| omitted.is_left_to_other_seeds());
        let of_other_seeds = of_other_seeds.map(|omitted| &omitted.fault);
        let classes = plan.faults.iter().chain(&plan.swarm).chain(of_other_seeds);
        let drawn = request.drawn_faults().and(request.faults.clone());
        let spelling_absence = plan.system().profile().clients.has_spellings.then_some(0);
        Self { spelling_absence, ..Self::of_classes(drawn, classes.map(String::as_str)) }
    }

    fn of_classes<'a>(drawn: Option<String>, classes: impl Iterator<Item = &'a str>) -> Self {
        // `--upgrade-to` asks for upgrades, whatever `--faults` says.
        let classes = classes.filter(|class| *class != faults::Upgrade.name());
        let absences = classes.map(|class| (class.to_owned(), 0)).collect();
        Self { drawn, is_enabled: true, absences, ..Self::default() }
    }

    /// Learns from the `failures` of the finished run in `folder`.
    pub(crate) fn add(&mut self, folder: &RunFolder, failures: &[Finding]) {
        if failures.is_empty() || !self.is_enabled {
            return;
        }
        let (receipts, _) = judging::read_cluster_events(folder);
        let drawn = judging::read_plan(folder).map(|plan| plan.drawn_arguments).unwrap_or_default();
        for failure in failures {
            self.avoid_class(failure, &receipts);
            self.avoid_spellings(failure, &receipts);
            self.avoid_settings(failure, &drawn);
        }
    }

    /// A wrong answer ends no faults, so it costs its class one run. Each crash or stall doubles the absence.
    fn avoid_class(&mut self, failure: &Finding, receipts: &[Receipt]) {
        let Some(suspect) = likeliest_class(failure, receipts) else { return };
        if !failure.halts_faults() {
            let absence = self.absences.entry(suspect.to_owned());
            absence.and_modify(|absence| *absence = (*absence).max(1));
            return;
        }
        *self.halts.entry(suspect.to_owned()).or_default() += 1;
        for (class, absence) in &mut self.absences {
            if class == suspect || are_alike(class, suspect) {
                *absence = absence_after(self.halts.get(class).copied().unwrap_or(0));
            }
        }
    }

    fn avoid_spellings(&mut self, failure: &Finding, receipts: &[Receipt]) {
        let Some(absence) = &mut self.spelling_absence else { return };
        if !receipts.iter().any(|receipt| varies_spelling_during(failure, receipt)) {
            return;
        }
        let halts = self.halts.entry(Request::USUAL_SPELLING.to_owned()).or_default();
        *halts += u32::from(failure.halts_faults());
        *absence = (*absence).max(absence_after(*halts));
    }

    /// A setting stops being a suspect as soon as a run has the same failure without it.
    fn avoid_settings(&mut self, failure: &Finding, drawn: &[String]) {
        if !failure.halts_faults() {
            return;
        }
        let first = SuspectSettings { words: drawn.to_vec(), halts: 0, absence: 0 };
        let suspects = self.settings.entry(failure.signature.clone()).or_insert(first);
        suspects.words.retain(|word| drawn.contains(word));
        suspects.halts += 1;
        suspects.absence = absence_after(suspects.halts);
    }

    /// Returns how the next run differs from what the user asked for.
    pub(crate) fn next_run(&mut self) -> Detour {
        let is_steered = !self.started_runs.is_multiple_of(UNSTEERED_EVERY);
        self.started_runs += 1;
        if !is_steered {
            return Detour::default();
        }
        let mut detour = Detour { faults: self.faults(), avoided_settings: Vec::new() };
        for absence in self.absences.values_mut().chain(&mut self.spelling_absence) {
            *absence = absence.saturating_sub(1);
        }
        for suspects in self.settings.values_mut().filter(|suspects| suspects.absence > 0) {
            suspects.absence -= 1;
            detour.avoided_settings.extend_from_slice(&suspects.words);
        }
        detour
    }

    /// Returns `--faults` without what is absent. If all classes are absent, those that would return first are played.
    pub(crate) fn faults(&self) -> Option<String> {
        // The shortest absence is zero, unless all classes are absent.
        let shortest = *self.absences.values().min()?;
        let classes = self.absences.keys().map(String::as_str);
        let (played, absent): (Vec<&str>, Vec<&str>) =
            classes.partition(|class| self.absences[*class] == shortest);
        let keeps_spelling = self.spelling_absence > Some(0);
        if absent.is_empty() && !keeps_spelling {
            return None;
        }
        let mut words = match &self.drawn {
            Some(drawn) => {
                let exclusions = absent.iter().map(|class| format!("-{class}"));
                Vec::from_iter([drawn.clone()].into_iter().chain(exclusions))
            }
            None => Vec::from_iter(played.into_iter().map(str::to_owned)),
        };
        words.extend(keeps_spelling.then(|| Request::USUAL_SPELLING.to_owned()));
        Some(words.join(","))
    }
}

fn absence_after(halts: u32) -> u32 {
    2_u32.saturating_pow(halts).min(LONGEST_ABSENCE)
}

/// Returns the class of the failure's first suspect. A failure that needs no fault has none.
fn likeliest_class<'a>(failure: &Finding, receipts: &'a [Receipt]) -> Option<&'a str> {
    // The simulated power loss has no receipt. A run without this class tries no crash states.
    if failure.is_of_crash_state() {
        return Some(faults::PowerLoss.name());
    }
    let id = *failure.suspects.first()?;
    receipts.iter().find(|receipt| receipt.id == id).map(|receipt| receipt.fault.as_str())
}

/// Returns whether the load of a fault made clients send other spellings in the failure's window.
fn varies_spelling_during(failure: &Finding, receipt: &Receipt) -> bool {
    let Some(seen_wrong) = failure.time else { return false };
    // The load begins when a fault starts to wait for its moment.
    let waited = receipt.strike().map_or(0, |strike| strike.waited.as_nanos() as u64);
    receipt.how["load"]["varies_spelling"] == true
        && receipt.injected.0.saturating_sub(waited) <= seen_wrong.0
        && receipt.healed.is_none_or(|end| end >= failure.seen_right.unwrap_or(seen_wrong))
}

/// Returns whether both classes restart nodes. A node that cannot start again mostly fails after each of them.
fn are_alike(class: &str, other: &str) -> bool {
    let restarts = |fault: &dyn Fault| fault.takes_down() && !fault.only_stops();
    [class, other].into_iter().all(|class| faults::registry::by_name(class).is_some_and(restarts))
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::Nanos;
    use reader::verdicts::Reason;
    use reader::verdicts::failures::Gravity;

    /// Returns a partition, a kill and a pause. Each has its start as its id, and the kill varies the spelling.
    fn receipts() -> [Receipt; 3] {
        [("partition", 10), ("kill", 20), ("pause", 30)].map(|(class, start)| {
            let receipt = serde_json::json!({
                "id": start, "fault": class, "target": "all", "nodes": [], "injected": start,
                "how": {"load": {"varies_spelling": class == "kill"}},
                "healed": start + 5, "evidence": null, "effective": true, "reason": "",
            });
            serde_json::from_value(receipt).unwrap()
        })
    }

    fn failure(gravity: Gravity) -> Finding {
        Finding { gravity, ..Finding::of_reason(Reason::NotServed) }
    }

    /// Returns `--faults` of the runs after failures whose likeliest faults have these ids.
    fn next_runs(drawn: Option<&str>, classes: &str, gravity: Gravity, ids: &[u64]) -> Vec<String> {
        let mut steering = Steering::of_classes(drawn.map(str::to_owned), classes.split(','));
        assert_eq!(steering.next_run().faults, None);
        for id in ids {
            let failure = Finding { suspects: vec![*id, 30], ..failure(gravity) };
            steering.avoid_class(&failure, &receipts());
        }
        (0..11).map(|_| steering.next_run().faults.unwrap_or_default()).collect()
    }

    #[test]
    fn the_likeliest_class_of_a_crash_is_left_out_for_longer_each_time() {
        let runs = next_runs(None, "kill,pause", Gravity::Crash, &[20]);
        assert_eq!(runs[..3], ["pause", "pause", ""]);
        let runs = next_runs(Some("all"), "crash,kill,partition,pause", Gravity::Crash, &[20; 5]);
        assert_eq!(runs[..4], ["all,-crash,-kill", "all,-kill", "all,-kill", ""]);
        assert_eq!(runs[9..], ["all,-kill", ""]);
    }

    #[test]
    fn the_likeliest_class_of_a_wrong_answer_is_left_out_once() {
        let runs = next_runs(None, "kill,partition,pause", Gravity::WrongAnswer, &[10; 5]);
        assert_eq!(runs[..2], ["kill,pause", ""]);
    }

    #[test]
    fn a_failure_on_a_crash_state_leaves_out_power_losses() {
        let failure = Finding { check: "states".to_owned(), ..failure(Gravity::Crash) };
        let mut steering = Steering::of_classes(None, ["partition", "power-loss"].into_iter());
        steering.avoid_class(&failure, &[]);
        assert_eq!(steering.faults().as_deref(), Some("partition"));
    }

    #[test]
    fn some_class_is_always_played_and_a_failure_without_suspects_steers_nothing() {
        assert_eq!(next_runs(None, "crash,kill", Gravity::Stall, &[20])[0], "crash");
        assert_eq!(
            next_runs(None, "kill", Gravity::Stall, &[20]).concat(),
            "",
            "the only class is not left out"
        );

        let mut steering = Steering::of_classes(None, ["kill", "partition"].into_iter());
        let calm = Finding { time: Some(Nanos(40)), ..failure(Gravity::Crash) };
        steering.avoid_class(&calm, &receipts());
        assert_eq!(
            steering.faults(),
            None,
            "the failure came at a calm time, so no class is suspected"
        );
    }

    #[test]
    fn spellings_are_left_out_if_clients_sent_them_in_the_window() {
        for (spelling_absence, window, expected) in [
            // The clients varied their spelling from 20 to 25.
            (Some(0), [24, 40], Some("all,-spelling")),
            // The window begins after that time, or ends before it.
            (Some(0), [26, 40], None),
            (Some(0), [5, 19], None),
            // These clients know no other spelling.
            (None, [24, 40], None),
        ] {
            let usual = Steering::of_classes(Some("all".to_owned()), ["kill"].into_iter());
            let mut steering = Steering { spelling_absence, ..usual };
            let [seen_right, time] = window.map(|time| Some(Nanos(time)));
            let failure = Finding { seen_right, time, ..failure(Gravity::Crash) };
            steering.avoid_spellings(&failure, &receipts());
            assert_eq!(steering.faults().as_deref(), expected, "{window:?}");
        }
    }

    #[test]
    fn the_settings_that_all_runs_with_a_crash_share_are_avoided() {
        let mut steering = Steering::default();
        let mut after = |gravity, drawn: [&str; 2]| {
            steering.avoid_settings(&failure(gravity), &drawn.map(str::to_owned));
            steering.next_run().avoided_settings.join(" ")
        };
        assert_eq!(after(Gravity::WrongAnswer, ["a=0", "b=0"]), "");
        assert_eq!(after(Gravity::Crash, ["a=1", "b=1"]), "a=1 b=1");
        assert_eq!(after(Gravity::Crash, ["a=1", "b=2"]), "a=1");
        assert_eq!(after(Gravity::Crash, ["a=2", "b=2"]), "");
    }
}
