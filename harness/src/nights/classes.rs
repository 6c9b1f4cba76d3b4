//! Judges the classes of faults of a night as a whole: a class is tested if some run of the same command tested it.

use super::journal::NightJournal;
use super::record::RunRecord;
use faults::{Fault, Kill, Partition, Pause};
use reader::output::terminal::status::count;
use reader::verdicts::Verdict;
use std::collections::BTreeSet;

/// The tested classes, each with the index of its combination.
pub(super) struct TestedClasses<'a>(BTreeSet<(usize, &'a str)>);

impl<'a> TestedClasses<'a> {
    pub(super) fn of(night: &'a NightJournal) -> Self {
        let mut tested = BTreeSet::new();
        for run in &night.runs {
            let classes = run.classes.iter().flat_map(|classes| &classes.tested);
            tested.extend(classes.map(|class| (run.id.combination, class.as_str())));
        }
        Self(tested)
    }

    fn has(&self, run: &RunRecord, class: &str) -> bool {
        self.0.contains(&(run.id.combination, class))
    }

    /// Returns whether a run is unknown only for lack of classes that other runs have tested.
    pub(super) fn completes(&self, run: &RunRecord) -> bool {
        let Some(classes) = &run.classes else { return false };
        run.verdict == Verdict::Unknown && classes.missing.iter().all(|class| self.has(run, class))
    }
}

/// Says which classes the machine could not inject, which no run tested, where no failover was seen, and how many runs left some out.
pub(super) fn warnings(night: &NightJournal) -> Vec<String> {
    let tested = TestedClasses::of(night);
    let unavailable = BTreeSet::from_iter(night.runs.iter().flat_map(|run| &run.unavailable));
    let mut warnings = Vec::from_iter(unavailable.into_iter().cloned());

    let combinations = &night.header.plan.combinations;
    let mut untested = vec![BTreeSet::new(); combinations.len()];
    for run in &night.runs {
        let classes = run.classes.iter().flat_map(|classes| &classes.untested).map(String::as_str);
        untested[run.id.combination].extend(classes.filter(|class| !tested.has(run, class)));
    }
    for (planned, classes) in combinations.iter().zip(untested) {
        if !classes.is_empty() {
            let classes = Vec::from_iter(classes).join(", ");
            warnings.push(format!("no complete run of `{}` tested {classes}", planned.command));
        }
    }

    for (index, planned) in combinations.iter().enumerate() {
        if lacks_failover(night.runs.iter().filter(|run| run.id.combination == index)) {
            let command = &planned.command;
            warnings.push(format!(
                "no failover happened in any run of `{command}`, so `survives` is unproven"
            ));
        }
    }

    let steered = night.runs.iter().filter(|run| run.faults.is_some()).count();
    if steered > 0 {
        let runs = count(steered as u64, "run");
        warnings.push(format!("{runs} left out classes of faults, to look for further failures"));
    }
    warnings
}

/// Returns whether some of the `runs` took nodes away and saw no failover, and none saw one.
fn lacks_failover<'a>(runs: impl Iterator<Item = &'a RunRecord>) -> bool {
    let mut has_waited_in_vain = false;
    for run in runs {
        let can_depose = [Partition.name(), Kill.name(), Pause.name()];
        let has_deposed = can_depose.iter().any(|class| run.effective_classes.contains(*class));
        match run.reach.failover() {
            Some(true) => return false,
            Some(false) => has_waited_in_vain |= has_deposed,
            None => {}
        }
    }
    has_waited_in_vain
}
