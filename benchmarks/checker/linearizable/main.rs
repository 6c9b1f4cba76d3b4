//! Measures how long a check takes, compared with its targets and with other checkers.
//!
//! ```text
//! cargo benchmark checker                            all rows, some minutes
//! cargo benchmark checker -- 4 5                     these rows
//! cargo benchmark checker -- --quick                 up to 100,000 operations, each once
//! ```
//!
//! Each row consists of a few long measurements of a whole check, not of many short ones. So this
//! is a plain program without a benchmark framework. `families`, with `generate`, `clients` and
//! `locks`, generates histories with known verdicts. `child` and `sample` run each check in a
//! process of its own. `rows` defines and prints the measurements, and `other_checkers`
//! runs the other checkers.
//!
//! The exit code is 1 if any verdict is wrong, because timing a wrong answer is meaningless. It is
//! also 1 if a check of this crate crashed. A missed target or an undecided history is printed, but
//! is not a failure. Measurements are valid only on an otherwise idle machine.
//!
//! The histories are in memory. Reading histories from files has its own benchmark
//! (`cargo benchmark reader`). Memory use is only known on Linux.

mod child;
mod clients;
mod families;
mod generate;
mod locks;
mod other_checkers;
mod recipe;
mod rows;
mod sample;
mod table;

use rows::{Effort, ROWS};
use std::process::ExitCode;
use std::time::Duration;
use std::{env, io};
use table::print_line;

const FULL: Effort =
    Effort { repetitions: 5, most_operations: 1_000_000, time_for_others: Duration::from_secs(5) };
const QUICK: Effort =
    Effort { repetitions: 1, most_operations: 100_000, time_for_others: Duration::from_secs(1) };

/// The parsed arguments.
struct Selection {
    effort: Effort,
    /// The rows to run, or all if empty.
    rows: Vec<String>,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    if let [first, sample @ ..] = &arguments[..]
        && first == child::SAMPLE_FLAG
    {
        return match child::parse_arguments(sample) {
            Some((recipe, tool)) => exit_code(sample::run(&recipe, tool).map(|()| true)),
            None => exit_code(Err("these are not the words of a parent".to_owned())),
        };
    }
    match parse_selection(arguments) {
        Ok(selection) => exit_code(run(&selection).map_err(|error| error.to_string())),
        Err(why) => exit_code(Err(why)),
    }
}

fn exit_code(right: Result<bool, String>) -> ExitCode {
    match right {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(why) => {
            // If standard output fails too, the error cannot be reported.
            let _ = print_line(&format!("error: {why}"));
            ExitCode::FAILURE
        }
    }
}

fn parse_selection(arguments: Vec<String>) -> Result<Selection, String> {
    let mut selection = Selection { effort: FULL, rows: Vec::new() };
    for argument in arguments {
        match argument.as_str() {
            // Cargo adds this argument.
            "--bench" => {}
            "--quick" => selection.effort = QUICK,
            row if ROWS.iter().any(|known| known.name == row) => selection.rows.push(argument),
            _ => return Err(format!("unknown row or option `{argument}`")),
        }
    }

    Ok(selection)
}

impl Selection {
    fn includes(&self, row: &str) -> bool {
        self.rows.is_empty() || self.rows.iter().any(|selected| selected == row)
    }
}

/// Measures the rows. Returns whether every verdict was right.
fn run(selection: &Selection) -> io::Result<bool> {
    let mut right = true;
    print_line(&format!("{} keys at once; time and peak memory of a check", sample::threads()))?;
    for row in ROWS.iter().filter(|row| selection.includes(row.name)) {
        right &= row.run(selection.effort)?;
    }
    if !right {
        print_line("a verdict was wrong, or a check died: see above")?;
    }
    Ok(right)
}
