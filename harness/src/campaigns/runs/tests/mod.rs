//! Crosses the features that judge across runs, in simulated time: no night is green with a bug that its plan does not
//! list, and no failure is FIXED while its bug is there.
//!
//! A combination has a planted bug, perhaps a second one, an edit of the code, and a speed of the store. `store`
//! plants the bugs and knows which of them acted, `laboratory` plays the runs, and `nights` and `retests` judge
//! them. `CROSSINGS=1000` draws more combinations, and `CROSSING_SEED` draws others. `--nocapture` shows the counts,
//! and why a night without a new bug was not green.

mod laboratory;
mod nights;
mod retests;
mod store;

use Command::{Night, RetestOfRun, RetestOfSeries};
use faults::Random;
use laboratory::Laboratory;
use std::collections::BTreeMap;
use store::{Bug, Code, Edit, Speed};

/// How many combinations an ordinary test run draws.
const DRAWN: u64 = 4;
const DEFAULT_SEED: u64 = 20;

/// A combination that every test run tries, with its outcome and the rule that it needs.
type Chosen = (Combination, Outcome, &'static str);

fn combine(
    (command, first, second, edit, outcome, why): (
        Command,
        Bug,
        Option<Bug>,
        Edit,
        Outcome,
        &'static str,
    ),
) -> Chosen {
    (Combination::new(command, first, second, edit), outcome, why)
}

fn chosen_nights() -> Vec<Chosen> {
    use Bug::*;
    use Edit::*;
    use Outcome::*;

    let rows = [
        (Night, ReadsWhileCutOff, Some(OneNodeForgets), Comment, Red, "one node can lose a change"),
        (
            Night,
            CrashesAfterRestart,
            Some(CrashesWhileCutOff),
            Comment,
            Red,
            "a last line names no crash",
        ),
        (
            Night,
            DropsWritesWhileCutOff,
            Some(DropsWritesUnderLoad),
            Comment,
            Red,
            "`fault` tells losses apart",
        ),
        (
            Night,
            DropsWritesUnderLoad,
            Some(ReadsWhileCutOff),
            Comment,
            Red,
            "a loss explains no return",
        ),
        (
            Night,
            CrashesAfterRestart,
            Some(SurvivesPanic),
            Comment,
            Red,
            "a listed crash excuses no doubt",
        ),
        (
            Night,
            ReadsWhileCutOff,
            Some(SurvivesPanic),
            Comment,
            Red,
            "a listed stale read excuses no doubt",
        ),
        (Night, SurvivesPanic, None, Comment, Red, "a doubt alone keeps a night from passing"),
        (Night, SurvivesPanic, None, FixOfAll, RightlyGreen, "the doubt ends with its bug"),
        (Night, CrashesAfterRestart, None, Comment, RightlyGreen, "a listed bug is accepted"),
    ];
    Vec::from(rows.map(combine))
}

fn chosen_retests() -> Vec<Chosen> {
    use Bug::*;
    use Edit::*;
    use Outcome::*;

    let rows = [
        (
            RetestOfRun,
            CrashesAfterRestart,
            None,
            NewMessages,
            NotFixed,
            "the crash has only changed",
        ),
        (
            RetestOfSeries,
            ReportsCorruption,
            None,
            Assertion,
            NotFixed,
            "the error has become a crash",
        ),
        (RetestOfSeries, ReadsWhileCutOff, None, Delay, NotFixed, "one replay has the full length"),
        (
            RetestOfSeries,
            NeverFailsOver,
            None,
            Delay,
            NotFixed,
            "the faults of a replay come as late",
        ),
        (RetestOfSeries, NeverFailsOver, None, FixOfAll, RightlyFixed, "a fix is seen"),
    ];
    let mut chosen = Vec::from(rows.map(combine));

    for (edit, outcome, why) in [
        (Comment, NotFixed, "a replay begins with the rate that has overloaded the store"),
        (FixOfAll, RightlyFixed, "a replay goes on to a lower rate, as a run does"),
    ] {
        let combination = Combination::new(RetestOfRun, DropsWritesUnderLoad, None, edit);
        chosen.push((Combination { speed: Speed::Overloaded, ..combination }, outcome, why));
    }
    chosen
}

/// What judges the edited code.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Command {
    /// Is a night green that lists the failures of the first bug?
    Night,
    /// Is the first bug fixed, by the replays of one run?
    RetestOfRun,
    /// Which bugs are fixed, by the replays of a series?
    RetestOfSeries,
}

#[derive(Clone, Copy, Debug)]
struct Combination {
    command: Command,
    first: Bug,
    second: Option<Bug>,
    edit: Edit,
    speed: Speed,
    /// Whether a retest can play a copy of the old code.
    has_copy: bool,
}

/// What became of a combination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// The first bug caused no failure, so there was nothing to list or to retest.
    NotFound,
    /// The night is not green, and a bug has acted that the plan does not list in this form.
    Red,
    /// The night is not green, although only the listed bug has acted.
    RedWithoutNewBug,
    RightlyGreen,
    FalselyGreen,
    NotFixed,
    RightlyFixed,
    FalselyFixed,
}

impl Combination {
    fn new(command: Command, first: Bug, second: Option<Bug>, edit: Edit) -> Self {
        let needs_load = [Some(first), second].contains(&Some(Bug::DropsWritesUnderLoad));
        let speed = if needs_load { Speed::Slow } else { Speed::Fast };
        Self { command, first, second, edit, speed, has_copy: false }
    }

    fn draw(random: &mut Random) -> Self {
        fn pick<T: Copy>(choices: &[T], random: &mut Random) -> T {
            choices[random.below(choices.len() as u64) as usize]
        }

        let first = pick(&Bug::FAILING, random);
        let all = Bug::FAILING.into_iter().chain([Bug::SurvivesPanic]);
        let others = Vec::from_iter(all.filter(|other| first.differs_from(*other)));
        let second = random.chance(70).then(|| pick(&others, random));
        let command = pick(&[Night, Night, RetestOfRun, RetestOfSeries], random);
        let mut combination = Self::new(command, first, second, pick(&Edit::DRAWN, random));
        if combination.speed == Speed::Fast && random.chance(25) {
            combination.speed = Speed::Slow;
        }
        combination.has_copy = random.chance(50);
        // A night says nothing about a fix, so only a retest gets delays.
        if command != Night && combination.edit == Edit::Comment && second.is_some() {
            combination.edit = Edit::Delay;
        }
        combination
    }

    fn play(&self, laboratory: &mut Laboratory) -> Outcome {
        match self.command {
            Night => nights::ask(self, laboratory),
            RetestOfRun | RetestOfSeries => retests::ask(self, laboratory),
        }
    }

    /// Returns the code with both bugs, before the edit.
    fn code(&self) -> Code {
        Code::new([self.first].into_iter().chain(self.second), self.speed)
    }

    fn edited_code(&self) -> Code {
        self.code().edited(self.edit, self.first)
    }
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|number| number.parse().unwrap())
}

#[test]
fn each_rule_decides_its_combination() {
    let mut laboratory = Laboratory::new();
    let mut wrong = String::new();
    for (combination, expected, why) in chosen_nights().into_iter().chain(chosen_retests()) {
        let outcome = combination.play(&mut laboratory);
        if outcome != expected {
            wrong += &format!("\n{outcome:?}, but {why}: {combination:?}");
        }
    }

    // A failed assertion would keep the folders of all runs.
    drop(laboratory);
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
#[allow(clippy::print_stdout, reason = "`--nocapture` shows the counts")]
fn nothing_is_green_or_fixed_without_evidence() {
    let seed = variable("CROSSING_SEED").unwrap_or(DEFAULT_SEED);
    let drawn = variable("CROSSINGS").unwrap_or(DRAWN);
    let mut random = Random::new(seed, 0);
    let mut laboratory = Laboratory::new();
    let mut counts: BTreeMap<Outcome, u64> = BTreeMap::new();
    let mut wrong = String::new();
    for _ in 0..drawn {
        let combination = Combination::draw(&mut random);
        let outcome = combination.play(&mut laboratory);
        *counts.entry(outcome).or_default() += 1;
        if matches!(outcome, Outcome::FalselyGreen | Outcome::FalselyFixed) {
            wrong += &format!("\n{outcome:?}: {combination:?}");
        }
    }

    drop(laboratory);
    println!("{counts:?}");
    assert!(wrong.is_empty(), "{wrong}");

    // A harness that never passes anything would get this far.
    if (seed, drawn) == (DEFAULT_SEED, DRAWN) {
        assert_eq!(counts.get(&Outcome::RightlyGreen), Some(&2));
        assert_eq!(counts.get(&Outcome::RightlyFixed), Some(&1));
    }
}
