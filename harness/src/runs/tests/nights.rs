//! A first night finds the first bug, and the plan lists it. The next night tests the edited code with both bugs.

use super::laboratory::{Experiment, Laboratory};
use super::store::{Bug, Code};
use super::{Combination, Outcome};
use crate::args::Shard;
use crate::batch::RunCommand;
use crate::nights::journal::{FORMAT, NightHeader, NightJournal};
use crate::nights::plan::RunId;
use crate::nights::record::RunRecord;
use crate::nights::{overview, plan_file};
use reader::verdicts::Verdict;
use records::values::seed::Seed;
use std::collections::BTreeSet;
use std::rc::Rc;

const FIRST_SEEDS: [u64; 2] = [1, 2];
const NEXT_SEEDS: [u64; 2] = [3, 4];
/// A few wrong values can be legal by chance, or be overwritten before any client sees them.
const WRONG_VALUES: u32 = 4;

pub(super) fn ask(combination: &Combination, laboratory: &mut Laboratory) -> Outcome {
    let first = combination.first;
    let code = Code::new([first], combination.is_slow);
    let first_night = FIRST_SEEDS.map(|seed| laboratory.run(&code, seed));
    let found = first_night.iter().flat_map(|experiment| &experiment.run.verdict().failures);
    let listed =
        BTreeSet::from_iter(found.filter(|one| first.is_known_by(one)).map(|one| one.id()));
    if listed.is_empty() {
        return Outcome::NotFound;
    }

    let code = combination.edited_code();
    let next_night = NEXT_SEEDS.map(|seed| laboratory.run(&code, seed));
    let has_shown = |bug| next_night.iter().any(|experiment| has_shown(experiment, bug));
    let fault = first.listed_fault().map_or(String::new(), |class| format!("fault = '{class}'"));
    let entry = |id| format!("[[known]]\nid = '{id}'\nreason = 'the first bug'\n{fault}\n");
    match verdict(&next_night, &String::from_iter(listed.iter().map(entry)), laboratory) {
        Verdict::Valid if combination.second.is_some_and(has_shown) => Outcome::FalselyGreen,
        Verdict::Valid => Outcome::RightlyGreen,
        _ => Outcome::Red,
    }
}

/// Returns whether `bug` has done so much harm that the run must have noticed.
fn has_shown(experiment: &Experiment, bug: Bug) -> bool {
    let least = match bug {
        Bug::CrashesAfterRestart | Bug::CrashesWhileCutOff | Bug::ReportsCorruption => 1,
        _ => WRONG_VALUES,
    };
    experiment.harm.get(&bug).is_some_and(|harm| *harm >= least)
}

/// Returns the verdict of a night with these runs, whose plan has these `known` entries.
fn verdict(runs: &[Rc<Experiment>], known: &str, laboratory: &Laboratory) -> Verdict {
    let text = format!("[[runs]]\nseeds = {}\n{known}", runs.len());
    let path = laboratory.write("plan.toml", &text);
    let header = NightHeader {
        night: FORMAT,
        started: "2026-01-01T02:00:00.000Z".to_owned(),
        seed: Seed(1),
        shard: Shard::SINGLE,
        programs: Vec::new(),
        files: String::new(),
        commit: None,
        plan: plan_file::read(&path).unwrap(),
        causes: Vec::new(),
    };

    let mut journal = NightJournal::new(path.with_file_name("night"), header);
    journal.has_ended = true;
    for (repetition, experiment) in (0..).zip(runs) {
        let (id, run) = (RunId { repetition, combination: 0 }, &experiment.run);
        let results = run.folder.root().parent().unwrap();
        journal.runs.push(RunRecord::new(id, &RunCommand::default(), run.verdict(), results));
    }
    overview(&journal).0
}
