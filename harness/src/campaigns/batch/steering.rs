//! Chooses the classes of faults that a run leaves out, so that one bug does not hide the others.
//!
//! Every second run leaves out the classes that the failures so far, and the listed ones, most likely need. That is only
//! a guess, so at least half of the classes always stay.

use plans::{Plan, Request};
use records::RunFolder;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use verdict::failures::Finding;
use verdict::judging;

/// Steers the runs of one command line. The default never leaves out a class.
#[derive(Clone, Debug, Default)]
pub(crate) struct Steering {
    /// The value of `--faults`, if it begins with `all` or `swarm`.
    drawn: Option<String>,
    /// For each class that the command may play, how many failures most likely need it.
    suspicions: BTreeMap<String, usize>,
}

/// How a run differs from the command line.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Detour {
    pub(crate) left_out: Vec<String>,
    /// The value of `--faults`.
    pub(crate) faults: String,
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
        Self::of_classes(drawn, classes.map(String::as_str))
    }

    fn of_classes<'a>(drawn: Option<String>, classes: impl Iterator<Item = &'a str>) -> Self {
        // `--upgrade-to` asks for upgrades, whatever `--faults` says.
        let classes = classes.filter(|class| *class != faults::class_name::UPGRADE);
        Self { drawn, suspicions: classes.map(|class| (class.to_owned(), 0)).collect() }
    }

    /// Notes that a failure most likely needs this class.
    pub(crate) fn suspect(&mut self, class: &str) {
        if let Some(failures) = self.suspicions.get_mut(class) {
            *failures += 1;
        }
    }

    /// Returns what the run with this number leaves out, if anything. The numbers count from 0.
    pub(crate) fn detour(&self, number: u64) -> Option<Detour> {
        let mut suspects = Vec::from_iter(self.suspicions.iter().filter(|(_, count)| **count > 0));
        suspects.sort_by_key(|(_, failures)| Reverse(**failures));
        suspects.truncate(self.suspicions.len() / 2);
        if number.is_multiple_of(2) || suspects.is_empty() {
            return None;
        }

        let mut left_out = Vec::from_iter(suspects.into_iter().map(|(class, _)| class.clone()));
        left_out.sort();
        let faults = match &self.drawn {
            Some(drawn) => format!("{drawn},-{}", left_out.join(",-")),
            None => {
                let played = self.suspicions.keys().filter(|class| !left_out.contains(class));
                Vec::from_iter(played.cloned()).join(",")
            }
        };
        Some(Detour { left_out, faults })
    }
}

/// Returns the classes of the faults that a failure of the run in `folder` most likely needs, the likeliest first.
pub(crate) fn suspect_classes(folder: &RunFolder, failure: &Finding) -> Vec<String> {
    // The simulated power loss has no receipt. A run without this class tries no crash states.
    if failure.is_of_crash_state() {
        return vec![faults::class_name::POWER_LOSS.to_owned()];
    }
    let (receipts, _) = judging::read_cluster_events(folder);
    let receipt = |id: &u64| receipts.iter().find(|receipt| receipt.id == *id);
    failure.suspects.iter().filter_map(receipt).map(|receipt| receipt.fault.clone()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::Reason;

    #[test]
    fn every_second_run_leaves_out_the_suspects_and_half_of_the_classes_stay() {
        // `suspects` has one class for each failure so far. `expected` is the `--faults` of the runs with odd numbers,
        // or `None` if they are not steered.
        for (drawn, classes, suspects, expected, why) in [
            (None, "kill,pause", "kill", Some("pause"), "the other class stays"),
            (Some("all"), "kill,pause,slow,crash", "slow kill", Some("all,-kill,-slow"), "both go"),
            (None, "kill,pause", "kill pause pause", Some("kill"), "the more frequent one goes"),
            (None, "kill", "kill", None, "the only class stays"),
            (None, "kill,pause", "", None, "nothing has failed"),
            (None, "kill,upgrade,pause", "upgrade", None, "`--upgrade-to` asks for upgrades"),
        ] {
            let mut steering = Steering::of_classes(drawn.map(str::to_owned), classes.split(','));
            suspects.split(' ').for_each(|class| steering.suspect(class));

            let faults = |number| steering.detour(number).map(|detour| detour.faults);
            assert_eq!(faults(1).as_deref(), expected, "{why}");
            assert_eq!((faults(2), faults(3)), (None, faults(1)), "{why}");
        }
    }

    #[test]
    fn a_failure_on_a_crash_state_needs_power_losses() {
        let failure =
            Finding { check: "states".to_owned(), ..Finding::of_reason(Reason::NotServed) };
        let gone = RunFolder::at("/nonexistent".as_ref());
        assert_eq!(suspect_classes(&gone, &failure), ["power-loss"]);
    }
}
