//! Crosses the features that judge across runs, in simulated time: no night is green with a bug that its plan does not
//! list, and no failure is FIXED while its bug is there.
//!
//! A combination has a planted bug, perhaps a second one, an edit of the code, and a rate that is kept or lowered. `store`
//! plants the bugs and knows which of them acted, `laboratory` plays the runs, and `nights` and `retests` ask the
//! questions. `CROSSINGS=1000` draws more combinations, and `CROSSING_SEED` draws others.

mod laboratory;
mod nights;
mod retests;
mod store;

use Question::{Night, RetestOfRun, RetestOfSeries};
use faults::Random;
use laboratory::Laboratory;
use std::collections::BTreeMap;
use store::{Bug, Code, Edit};

/// How many combinations an ordinary test run draws.
const DRAWN: u64 = 4;

/// The combinations that every test run tries, because each needs a rule of its own.
const CHOSEN: [Combination; 7] = [
    // A node that lacks a change to the end has lost it.
    Combination::new(Night, Bug::ReadsWhileCutOff, Some(Bug::OneNodeForgets), Edit::Comment),
    // Two crashes differ, although they end with the same line.
    Combination::new(Night, Bug::CrashesAfterRestart, Some(Bug::CrashesWhileCutOff), Edit::Comment),
    // A listed bug by itself is accepted.
    Combination::new(Night, Bug::CrashesAfterRestart, None, Edit::Comment),
    // A replay tries the rates that its original has tried.
    Combination::new(RetestOfRun, Bug::DropsWritesUnderLoad, None, Edit::Comment),
    // A failure that has turned into another one is not fixed.
    Combination::new(RetestOfRun, Bug::CrashesAfterRestart, None, Edit::NewMessages),
    Combination::new(RetestOfSeries, Bug::ReportsCorruption, None, Edit::Assertion),
    // A real fix is seen.
    Combination::new(RetestOfSeries, Bug::ReportsCorruption, None, Edit::FixOfAll),
];

/// What is asked about the edited code.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Question {
    /// Is a night green that lists the failures of the first bug?
    Night,
    /// Is the first bug fixed, by the replays of one run?
    RetestOfRun,
    /// Which bugs are fixed, by the replays of a series?
    RetestOfSeries,
}

#[derive(Clone, Copy, Debug)]
struct Combination {
    question: Question,
    first: Bug,
    second: Option<Bug>,
    edit: Edit,
    /// Whether the store is so slow that each run lowers its rate.
    is_slow: bool,
}

/// What became of a combination.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Outcome {
    /// The first bug caused no failure, so there was nothing to list or to retest.
    NotFound,
    Red,
    RightlyGreen,
    FalselyGreen,
    NotFixed,
    RightlyFixed,
    FalselyFixed,
}

impl Combination {
    const fn new(question: Question, first: Bug, second: Option<Bug>, edit: Edit) -> Self {
        let needs_load = matches!(first, Bug::DropsWritesUnderLoad)
            || matches!(second, Some(Bug::DropsWritesUnderLoad));
        Self { question, first, second, edit, is_slow: needs_load }
    }

    fn draw(random: &mut Random) -> Self {
        fn pick<T: Copy>(choices: &[T], random: &mut Random) -> T {
            choices[random.below(choices.len() as u64) as usize]
        }

        let first = pick(&Bug::ALL, random);
        let others =
            Vec::from_iter(Bug::ALL.into_iter().filter(|other| first.differs_from(*other)));
        let second = random.chance(70).then(|| pick(&others, random));
        let question = pick(&[Night, Night, RetestOfRun, RetestOfSeries], random);
        let combination = Self::new(question, first, second, pick(&Edit::ALL, random));
        Self { is_slow: combination.is_slow || random.chance(25), ..combination }
    }

    /// Returns the code with both bugs, before the edit.
    fn code(&self) -> Code {
        Code::new([self.first].into_iter().chain(self.second), self.is_slow)
    }

    fn edited_code(&self) -> Code {
        self.code().edited(self.edit, self.first)
    }
}

fn variable(name: &str) -> Option<u64> {
    std::env::var(name).ok().map(|number| number.parse().unwrap())
}

#[test]
#[allow(clippy::print_stdout, reason = "`--nocapture` shows the counts")]
fn nothing_is_green_or_fixed_without_evidence() {
    let mut random = Random::new(variable("CROSSING_SEED").unwrap_or(1), 0);
    let drawn = (0..variable("CROSSINGS").unwrap_or(DRAWN)).map(|_| Combination::draw(&mut random));

    let mut laboratory = Laboratory::new();
    let mut outcomes: BTreeMap<Outcome, Vec<Combination>> = BTreeMap::new();
    for combination in CHOSEN.into_iter().chain(drawn) {
        let outcome = match combination.question {
            Night => nights::ask(&combination, &mut laboratory),
            RetestOfRun | RetestOfSeries => retests::ask(&combination, &mut laboratory),
        };
        outcomes.entry(outcome).or_default().push(combination);
    }
    // A failed assertion would keep the folders of hundreds of runs.
    drop(laboratory);

    let counts = BTreeMap::from_iter(outcomes.iter().map(|(outcome, all)| (outcome, all.len())));
    println!("{counts:?}");
    for wrong in [Outcome::FalselyGreen, Outcome::FalselyFixed] {
        let lines = outcomes.get(&wrong).into_iter().flatten().map(|one| format!("\n{one:?}"));
        let lines = String::from_iter(lines);
        assert!(lines.is_empty(), "{wrong:?}:{lines}");
    }
    for right in [Outcome::Red, Outcome::RightlyGreen, Outcome::NotFixed, Outcome::RightlyFixed] {
        assert!(
            outcomes.contains_key(&right),
            "no combination is {right:?}, so the test asks too little"
        );
    }
}
