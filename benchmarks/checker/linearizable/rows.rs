//! The rows of the benchmark: their histories, their targets, and how they are printed.
//!
//! A row is one history, or several histories of one kind with different seeds. Each history is
//! checked several times, and its time is the median. The time of the row is that of its slowest
//! history. The memory of the row is the maximum. Each row is followed by a comparison with the
//! other checkers on histories of the same kind, some small enough for them to finish and some
//! larger.

use crate::child::{MeasureError, MeasureLimits, Median, median};
use crate::recipe::{Family, Recipe};
use crate::sample::Tool;
use crate::table::{bytes, count, duration, print_line, ratio};
use std::io;
use std::time::Duration;

/// A row of the benchmark.
pub(crate) struct Row {
    pub(crate) name: &'static str,
    /// The recipe for the histories. Its seed is replaced by each of `seeds` in turn.
    recipe: Recipe,
    seeds: &'static [u64],
    /// The time target for the slowest history.
    longest: Duration,
    /// The memory target, in bytes.
    most_bytes: Option<u64>,
    comparisons: &'static [Recipe],
}

/// How often each history is checked, how large it may be, and how long other checkers may take.
#[derive(Clone, Copy)]
pub(crate) struct Effort {
    pub(crate) repetitions: usize,
    pub(crate) most_operations: usize,
    /// The time limit for the other checkers.
    pub(crate) time_for_others: Duration,
}

/// The limits for this crate's check, far above every target.
pub(crate) const OWN_LIMITS: MeasureLimits =
    MeasureLimits { time: Duration::from_secs(60), bytes: 8 << 30 };
const MOST_BYTES_OTHERS: u64 = 4 << 30;

const fn recipe(
    family: Family,
    clients: usize,
    operations: usize,
    (keys, unknown_percent): (usize, u64),
) -> Recipe {
    Recipe { family, clients, operations, keys, unknown_percent, seed: 1 }
}

/// Seeds for which a history of the family `stale` is illegal: no order explains its wrong answer.
const ILLEGAL_SEEDS: &[u64] = &[5, 8, 16, 26, 43, 46, 51, 68];

/// All rows except row 8, which is in `scaling`.
pub(crate) const ROWS: &[Row] = &[
    Row {
        name: "2",
        recipe: recipe(Family::Register, 100, 1_000_000, (1, 0)),
        seeds: &[1],
        longest: Duration::from_millis(300),
        most_bytes: Some(400_000_000),
        comparisons: &[
            recipe(Family::Register, 5, 100, (1, 0)),
            recipe(Family::Register, 5, 1_000, (1, 0)),
            recipe(Family::Register, 100, 1_000, (1, 0)),
        ],
    },
    Row {
        name: "3",
        recipe: recipe(Family::Register, 50, 1_000_000, (1_000, 0)),
        seeds: &[1],
        longest: Duration::from_millis(600),
        most_bytes: None,
        comparisons: &[
            recipe(Family::Register, 50, 5_000, (500, 0)),
            recipe(Family::Register, 50, 1_000_000, (1_000, 0)),
        ],
    },
    Row {
        name: "3b",
        recipe: recipe(Family::Mix, 50, 1_000_000, (1_000, 1)),
        seeds: &[1],
        longest: Duration::from_secs(2),
        most_bytes: None,
        comparisons: &[
            recipe(Family::Mix, 50, 5_000, (500, 1)),
            recipe(Family::Mix, 50, 1_000_000, (1_000, 1)),
        ],
    },
    Row {
        name: "4",
        recipe: recipe(Family::Cas, 20, 10_000, (1, 20)),
        seeds: &[1, 2, 3],
        longest: Duration::from_millis(100),
        most_bytes: None,
        comparisons: &[
            recipe(Family::Cas, 5, 300, (1, 1)),
            recipe(Family::Cas, 5, 300, (1, 20)),
            recipe(Family::Cas, 20, 10_000, (1, 20)),
        ],
    },
    Row {
        name: "5",
        recipe: recipe(Family::Stale, 20, 300, (1, 0)),
        seeds: ILLEGAL_SEEDS,
        longest: Duration::from_millis(100),
        most_bytes: None,
        comparisons: &[
            recipe(Family::Stale, 5, 100, (1, 0)),
            Recipe { seed: ILLEGAL_SEEDS[0], ..recipe(Family::Stale, 20, 300, (1, 0)) },
        ],
    },
    Row {
        name: "6",
        recipe: recipe(Family::Queue, 50, 1_000_000, (1, 0)),
        seeds: &[1],
        longest: Duration::from_millis(300),
        most_bytes: None,
        comparisons: &[
            recipe(Family::Queue, 5, 100, (1, 0)),
            recipe(Family::Queue, 50, 1_000, (1, 0)),
        ],
    },
    Row {
        name: "7",
        recipe: recipe(Family::Counter, 50, 1_000, (1, 0)),
        seeds: &[1],
        longest: Duration::from_millis(100),
        most_bytes: None,
        comparisons: &[
            recipe(Family::Counter, 8, 200, (1, 0)),
            recipe(Family::Counter, 50, 1_000, (1, 0)),
        ],
    },
    Row {
        name: "7",
        recipe: recipe(Family::Counter, 50, 100_000, (1, 0)),
        seeds: &[1],
        longest: Duration::from_secs(1),
        most_bytes: None,
        comparisons: &[],
    },
];

impl Row {
    /// Measures the row and prints the results. Returns whether every verdict was right.
    pub(crate) fn run(&self, effort: Effort) -> io::Result<bool> {
        let asked = self.recipe.operations.min(effort.most_operations);
        let recipe = Recipe { operations: asked, ..self.recipe };
        let what = format!("row {:<3} {:<62}", self.name, describe(&recipe, self.seeds.len()));

        let mut right = match self.slowest(&recipe, effort) {
            Ok(median) => {
                let figures = format!(
                    "{:<13} {:>9} {:>8}",
                    median.by,
                    duration(median.took),
                    bytes(median.peak_bytes)
                );
                let whole = asked == self.recipe.operations;
                let target = if whole { self.describe_target(&median) } else { String::new() };
                print_line(format!("{what} {figures}  {target}").trim_end())?;
                true
            }
            Err(error) => {
                print_line(&format!("{what} {error}  MISSED"))?;
                !error.is_defect()
            }
        };

        for recipe in self.comparisons {
            let recipe = Recipe { operations: recipe.operations.min(asked), ..*recipe };
            right &= compare(&recipe, effort)?;
        }
        Ok(right)
    }

    /// Measures all histories of the row. Returns the result of the slowest one, with the maximum
    /// memory of all.
    fn slowest(&self, recipe: &Recipe, effort: Effort) -> Result<Median, MeasureError> {
        let mut slowest = Median::default();
        for seed in self.seeds {
            let recipe = Recipe { seed: *seed, ..*recipe };
            let median = median(&recipe, Tool::Ours, effort.repetitions, OWN_LIMITS)?;
            slowest.peak_bytes = slowest.peak_bytes.max(median.peak_bytes);
            if median.took > slowest.took {
                slowest.took = median.took;
                slowest.by = median.by;
            }
        }
        Ok(slowest)
    }

    fn describe_target(&self, median: &Median) -> String {
        let memory = self.most_bytes.map(|most| format!(" ≤ {}", bytes(most)));
        let kept = median.took <= self.longest
            && self.most_bytes.is_none_or(|most| median.peak_bytes <= most);
        format!(
            "target ≤ {}{}  {}",
            duration(self.longest),
            memory.unwrap_or_default(),
            if kept { "ok" } else { "MISSED" }
        )
    }
}

/// Compares all checkers on one history and prints the results. Returns whether every verdict was
/// right.
fn compare(recipe: &Recipe, effort: Effort) -> io::Result<bool> {
    let mut line = format!("        {:<62}", describe(recipe, 1));
    let mut right = true;
    let mut ours = None;
    for tool in Tool::ALL {
        let limits = match tool {
            Tool::Ours => OWN_LIMITS,
            _ => MeasureLimits { time: effort.time_for_others, bytes: MOST_BYTES_OTHERS },
        };
        let said = match median(recipe, tool, effort.repetitions.min(3), limits) {
            Ok(median) => {
                let times = ours.map(|ours| format!(" ({})", ratio(median.took, ours)));
                ours = ours.or(Some(median.took));
                format!("{}{}", duration(median.took), times.unwrap_or_default())
            }
            Err(error) => {
                // If another checker gives up or overflows its stack, this is not a failure of the
                // benchmark.
                right &= !matches!(
                    (&error, tool),
                    (MeasureError::Wrong(_), _) | (MeasureError::Failed(_), Tool::Ours)
                );
                match (&error, ours) {
                    (MeasureError::TooLong(limit), Some(ours)) => {
                        format!("{error} (> {})", ratio(*limit, ours))
                    }
                    _ => error.to_string(),
                }
            }
        };
        line.push_str(&format!(" {:<32}", format!("{} {said}", tool.name())));
    }

    print_line(line.trim_end())?;
    Ok(right)
}

/// Describes the histories of a recipe, for the output.
pub(crate) fn describe(recipe: &Recipe, seeds: usize) -> String {
    let mut words = vec![format!("{}, {} clients", recipe.family.title(), recipe.clients)];
    if recipe.keys > 1 {
        words.push(format!("{} keys", count(recipe.keys)));
    }
    if recipe.unknown_percent > 0 {
        words.push(format!("{} % unknown", recipe.unknown_percent));
    }
    words.push(format!("{} ops", count(recipe.operations)));
    if seeds > 1 {
        words.push(format!("worst of {seeds}"));
    }
    words.join(", ")
}
