//! A first night finds the first bug, and the plan lists it as proposed. The next night tests the edited code with both bugs.

use super::laboratory::{Experiment, Laboratory};
use super::store::{Bug, Code};
use super::{Combination, Outcome};
use crate::campaigns::batch::RunCommand;
use crate::campaigns::nights::journal::{NightHeader, NightJournal};
use crate::campaigns::nights::plan::RunId;
use crate::campaigns::nights::record::RunRecord;
use crate::campaigns::nights::{overview, plan_file, proposed_entries};
use records::values::seed::Seed;
use std::collections::BTreeMap;
use std::rc::Rc;
use verdict::Verdict;

const FIRST_SEEDS: [u64; 2] = [1, 2];
const NEXT_SEEDS: [u64; 2] = [3, 4];
/// A few wrong values can be legal by chance, or be overwritten before any client sees them.
const WRONG_VALUES: u32 = 4;

#[allow(clippy::print_stdout, reason = "`--nocapture` shows the reasons")]
pub(super) fn ask(combination: &Combination, laboratory: &mut Laboratory) -> Outcome {
    let first = combination.first;
    let code = Code::new([first], combination.speed);
    let first_night = FIRST_SEEDS.map(|seed| laboratory.run(&code, seed));
    let proposed = proposed_entries(&journal(&first_night, "", laboratory));
    let own = proposed.into_iter().filter(|(kind, _)| kind == first.kind());
    let known = String::from_iter(own.map(|(_, entries)| entries));
    if known.is_empty() && first != Bug::SurvivesPanic {
        return Outcome::NotFound;
    }

    let code = combination.edited_code();
    let next_night = NEXT_SEEDS.map(|seed| laboratory.run(&code, seed));
    let journal = journal(&next_night, &known, laboratory);
    let (verdict, headline, _) = overview(&journal);

    // A doubt is never proposed, so the plan does not list it.
    let is_unlisted = |bug: &Bug| *bug != first || *bug == Bug::SurvivesPanic;
    let mut unlisted = code.bugs.iter().copied().filter(is_unlisted);
    if verdict == Verdict::Valid {
        let is_missed = unlisted.any(|bug| next_night.iter().any(|run| has_shown(run, bug)));
        return if is_missed { Outcome::FalselyGreen } else { Outcome::RightlyGreen };
    }

    let has_acted = |bug| next_night.iter().any(|run| run.harm.contains_key(&bug));
    if unlisted.any(has_acted) || (code.changes_form_of(first) && has_acted(first)) {
        return Outcome::Red;
    }
    let doubts = journal.runs.iter().flat_map(|run| &run.doubts);
    let doubts = BTreeMap::from_iter(doubts.map(|doubt| (&doubt.id, &doubt.text)));
    let unaccepted = proposed_entries(&journal);
    println!(
        "{verdict:?}: {code:?}: {headline} · listed: {known:?} · not accepted: {unaccepted:?} · doubts: {doubts:?}"
    );
    Outcome::RedWithoutNewBug
}

/// Returns whether `bug` has done so much harm that the run must have noticed.
fn has_shown(experiment: &Experiment, bug: Bug) -> bool {
    let least = match bug {
        Bug::CrashesAfterRestart
        | Bug::CrashesWhileCutOff
        | Bug::ReportsCorruption
        | Bug::SurvivesPanic => 1,
        _ => WRONG_VALUES,
    };
    experiment.harm.get(&bug).is_some_and(|harm| *harm >= least)
}

/// Returns the journal of a night with these runs, whose plan has these `known` entries.
fn journal(runs: &[Rc<Experiment>], known: &str, laboratory: &Laboratory) -> NightJournal {
    let text = format!("[[runs]]\nseeds = {}\n{known}", runs.len());
    let path = laboratory.write("plan.toml", &text);
    let header = NightHeader::new(&plan_file::read(&path).unwrap(), Seed(1));

    let mut journal = NightJournal::new(path.with_file_name("night"), header);
    journal.has_ended = true;
    for (repetition, experiment) in (0..).zip(runs) {
        let (id, run) = (RunId { repetition, combination: 0 }, &experiment.run);
        let results = run.folder.root().parent().unwrap();
        journal.runs.push(RunRecord::new(id, &RunCommand::default(), run.verdict(), results));
    }
    journal
}
