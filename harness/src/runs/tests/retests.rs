//! A series finds the bugs. Then the edited code is retested, on one failed run or on the whole series.

use super::laboratory::{Experiment, Laboratory};
use super::store::Code;
use super::{Combination, Command, Outcome};
use crate::batch::{CopyTrials, SeriesTrials};
use crate::runs::retest::{PastRun, Retest, RetestSettings, RunRetest, SeriesRetest, Status};
use faults::disk::Confined;
use reader::verdicts::failures::Finding;
use records::RunFolder;
use std::os::unix::fs::symlink;
use std::path::Path;
use std::rc::Rc;
use std::time::Duration;

const SEEDS: [u64; 4] = [1, 2, 3, 4];
/// The replays of the old code have other timings than those of the edited code, which may be the same.
const FIRST_OLD_REPLAY: u64 = 1_000;

pub(super) fn ask(combination: &Combination, laboratory: &mut Laboratory) -> Outcome {
    let series = series(&combination.code(), laboratory);
    let settings = RetestSettings::of_version("edited");
    let trials = CopyTrials::default();
    if combination.has_copy
        && let Some(mut measurement) =
            retest(combination, &series, &settings.for_old_code("old", &trials))
    {
        play(measurement.as_mut(), &combination.code(), FIRST_OLD_REPLAY, laboratory);
        trials.commit();
    }
    let Some(mut retest) = retest(combination, &series, &settings) else {
        return Outcome::NotFound;
    };
    play(retest.as_mut(), &combination.edited_code(), 0, laboratory);

    let mut results = retest.results();
    results.retain(|result| result.status() == Status::Fixed);
    if results.iter().any(|fixed| is_still_there(&fixed.sought.failure, combination)) {
        Outcome::FalselyFixed
    } else if results.is_empty() {
        Outcome::NotFixed
    } else {
        Outcome::RightlyFixed
    }
}

/// Plays the replays of a retest on `code`. Their numbers count from `first`.
fn play(retest: &mut dyn Retest, code: &Code, first: u64, laboratory: &mut Laboratory) {
    let mut elapsed = Duration::ZERO;
    for number in first.. {
        let Some(replay) = retest.next(elapsed) else { break };
        let run = &laboratory.replay(code, &replay, number).run;
        // Only a run in the folder of retests counts as a replay.
        let folder = linked(&run.folder, &replay.original.retests(), number);
        retest.add(&replay, &folder, run.verdict());
        elapsed += run.took;
    }
}

/// Returns a link to `run` in the folder `retests`, which replaces that of an earlier combination.
fn linked(run: &RunFolder, retests: &Path, number: u64) -> RunFolder {
    let link = retests.join(format!("{number:04}"));
    std::fs::create_dir_all(retests).unwrap();
    Confined::entry(&link).remove().unwrap();
    symlink(run.root(), &link).unwrap();
    RunFolder::at(&link)
}

/// Plays a series, which notes the rate of each failure in the folders of its runs.
fn series(code: &Code, laboratory: &mut Laboratory) -> [Rc<Experiment>; SEEDS.len()] {
    let series = SEEDS.map(|seed| laboratory.run(code, seed));
    series.iter().for_each(|experiment| experiment.forget_trials());

    let mut trials = SeriesTrials::new(None, false).with_version("old");
    for Experiment { run, .. } in series.iter().map(Rc::as_ref) {
        trials.add(&run.plan, Vec::new(), &run.folder, run.verdict());
    }
    series
}

/// Returns `None` if no run of the series has a failure of the first bug.
fn retest(
    combination: &Combination,
    series: &[Rc<Experiment>],
    settings: &RetestSettings,
) -> Option<Box<dyn Retest>> {
    let runs = series.iter().map(|experiment| &experiment.run);
    let (run, all, wanted) = runs.clone().find_map(|run| {
        let all = run.verdict().failures.clone();
        let wanted = all.iter().find(|failure| combination.first.is_known_by(failure))?.clone();
        Some((run, all, wanted))
    })?;

    if combination.command == Command::RetestOfRun {
        return Some(Box::new(RunRetest::new(&run.folder, &all, &wanted, settings)));
    }
    let past = runs.map(|run| PastRun::of(&run.folder, run.verdict()));
    Some(Box::new(SeriesRetest::new(past.collect(), None, settings)))
}

/// Returns whether the edit has left every bug that may have caused a `failure` of the series.
fn is_still_there(failure: &Finding, combination: &Combination) -> bool {
    let mut suspects = combination.code().bugs;
    if suspects.iter().any(|bug| bug.is_known_by(failure)) {
        suspects.retain(|bug| bug.is_known_by(failure));
    }
    suspects.is_subset(&combination.edited_code().bugs)
}
