//! A series finds the bugs. Then the edited code is retested, on one failed run or on the whole series.

use super::laboratory::{Experiment, Laboratory};
use super::store::Code;
use super::{Combination, Command, Outcome};
use crate::campaigns::batch::failed_code;
use crate::campaigns::nights::past::{PastRun, PastRuns};
use crate::campaigns::runs::retest::{Retest, Scope, Status};
use faults::disk::Confined;
use records::RunFolder;
use std::os::unix::fs::symlink;
use std::path::Path;
use verdict::failures::Finding;

const SEEDS: [u64; 4] = [1, 2, 3, 4];
/// The replays of the old code have other timings than those of the edited code, which may be the same.
const FIRST_OLD_REPLAY: u64 = 1_000;

pub(super) fn ask(combination: &Combination, laboratory: &mut Laboratory) -> Outcome {
    let Some((scope, seeds)) = scope(combination, laboratory) else { return Outcome::NotFound };
    if combination.has_copy {
        let mut measurement = Retest::new(&scope.of_old_code(|_| Some("old".to_owned())));
        play(&mut measurement, &combination.code(), FIRST_OLD_REPLAY, laboratory);
        measurement.save();
    }
    let mut retest = Retest::new(&scope);
    play(&mut retest, &combination.edited_code(), 0, laboratory);

    let fixed = Vec::from_iter(retest.answers.iter().filter(|it| it.status() == Status::Fixed));
    if fixed.iter().any(|answer| is_still_there(&answer.failure, combination, &seeds, laboratory)) {
        Outcome::FalselyFixed
    } else if fixed.is_empty() {
        Outcome::NotFixed
    } else {
        Outcome::RightlyFixed
    }
}

/// Plays the replays of a retest on `code`. Their numbers count from `first`.
fn play(retest: &mut Retest, code: &Code, first: u64, laboratory: &mut Laboratory) {
    for number in first.. {
        let Some(replay) = retest.next() else { break };
        let run = &laboratory.replay(code, &replay, number).run;
        let folder = linked(&run.folder, &replay.failed.retests(), number);
        retest.add(&replay, &folder, run.verdict());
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

/// Plays a series. Returns what is retested with the seeds of those runs, or `None` if no run has a failure of the first bug.
fn scope(combination: &Combination, laboratory: &mut Laboratory) -> Option<(Scope, Vec<u64>)> {
    let mut runs = Vec::new();
    for seed in SEEDS {
        let experiment = laboratory.run(&combination.code(), seed);
        experiment.forget_trials();
        let Experiment { run, .. } = &*experiment;
        failed_code::keep_version(&run.folder, "old");
        let setup = run.plan.rate_per_second.to_string();
        runs.push(PastRun { setup, ..PastRun::new(run.folder.clone(), &run.verdict().failures) });
    }

    let has_first = |run: &PastRun| run.failures.iter().any(|it| combination.first.is_known_by(it));
    let first = runs.iter().position(has_first)?;
    let folder = runs[first].folder.clone();
    let mut scope = Scope::of_series(PastRuns { runs, gaps: Vec::new() });
    scope.failed.iter_mut().for_each(|run| run.code = Some("edited".to_owned()));
    if combination.command == Command::RetestOfSeries {
        return Some((scope, SEEDS.to_vec()));
    }
    scope.failed.retain(|run| run.past.folder.root() == folder.root());
    Some((scope, vec![SEEDS[first]]))
}

/// Returns whether the edit has left every bug that may have caused a `failure` of the runs with these `seeds`.
///
/// No retest can tell a delay from a fix if the runs end before the bug acts. So a delayed bug counts only if one of
/// the runs that had the failure still has it.
fn is_still_there(
    failure: &Finding,
    combination: &Combination,
    seeds: &[u64],
    laboratory: &mut Laboratory,
) -> bool {
    let code = combination.code();
    let edited = combination.edited_code();
    if edited.delayed.is_some() {
        let mut has_failure = |code: &Code, seed| {
            failure.among(&laboratory.run(code, seed).run.verdict().failures).is_some()
        };
        return seeds.iter().any(|seed| has_failure(&code, *seed) && has_failure(&edited, *seed));
    }

    let mut suspects = code.bugs;
    if suspects.iter().any(|bug| bug.is_known_by(failure)) {
        suspects.retain(|bug| bug.is_known_by(failure));
    }
    suspects.is_subset(&edited.bugs)
}
