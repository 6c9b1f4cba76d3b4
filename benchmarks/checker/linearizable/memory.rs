//! Compares the actual memory use of a check with the amount that it charges against its limit.
//! Both exclude the calls of the history.
//!
//! A check stays within its memory limit only if it charges at least as much as it uses. If it
//! charges much more, it gives up on histories that would fit. Actual use is measured as the growth
//! of the process, in a fresh child process for each history so that no memory is reused. The
//! charged amount is the smallest limit at which the check decides the history.

use crate::families::InitialState;
use crate::recipe::{Family, Recipe};
use crate::rows::describe;
use crate::sample::{bytes_of, forget_peak};
use crate::table::print_line;
use checker::{Call, CheckResult, Coordinates, Limits, Options, Verdict, linearizable};
use std::process::Command;
use std::{env, fs, io};

/// The name of this row on the command line.
pub(crate) const MEMORY: &str = "memory";
/// The first argument of a child process.
pub(crate) const CHILD_FLAG: &str = "--memory-of";

const OPERATIONS: usize = 200_000;
/// The inverse of the relative precision of the search for the smallest limit: 100 means 1 %.
const PRECISION: u64 = 100;
/// The largest limit that is tried.
const MOST_BYTES: u64 = 8 << 30;

/// The histories that are measured, each with its percentage of unknown outcomes. There is at least
/// one for each algorithm.
const FAMILIES: [(Family, u64); 9] = [
    (Family::Register, 1),
    (Family::Queue, 1),
    (Family::Counter, 1),
    (Family::Set, 1),
    (Family::List, 1),
    (Family::String, 1),
    (Family::Lock, 0),
    (Family::Mix, 1),
    (Family::Cas, 20),
];

/// Measures all histories and prints a line for each. Returns whether every check charged at least
/// as much memory as it used.
pub(crate) fn run(most_operations: usize) -> io::Result<bool> {
    let operations = OPERATIONS.min(most_operations);
    let mut right = true;
    for (family, unknown_percent) in FAMILIES {
        let recipe = Recipe { family, clients: 50, operations, keys: 1, unknown_percent, seed: 1 };
        let what = format!("memory  {:<62}", describe(&recipe, 1));
        let child = Command::new(env::current_exe()?)
            .args([
                CHILD_FLAG,
                family.name(),
                &operations.to_string(),
                &unknown_percent.to_string(),
            ])
            .output()?;

        let said = String::from_utf8_lossy(&child.stdout);
        let figures: Vec<f64> =
            said.split_whitespace().filter_map(|word| word.parse().ok()).collect();
        let [taken, counted] = figures[..] else {
            print_line(&format!("{what} FAILED: it said `{}`", said.trim()))?;
            right = false;
            continue;
        };

        let calls = operations as f64;
        // The tolerance covers partly used pages and the memory that the allocator keeps.
        let kept = taken <= 1.1 * counted;
        right &= kept;
        let verdict = if kept { "ok" } else { "MISSED: more is taken than counted" };
        let figures =
            format!("taken {:>4.0}, counted {:>4.0} bytes a call", taken / calls, counted / calls);
        print_line(&format!("{what} {figures}  {verdict}"))?;
    }
    Ok(right)
}

/// Measures one check in a child process. Prints the used and the charged memory.
pub(crate) fn child(words: &[String]) -> Result<(), String> {
    let [family, operations, unknown_percent] = words else {
        return Err("these are not the words of a parent".to_owned());
    };
    let number = |word: &String| word.parse::<u64>().map_err(|error| error.to_string());
    let family = Family::ALL.into_iter().find(|known| known.name() == family);
    let recipe = Recipe {
        family: family.ok_or("no such family")?,
        clients: 50,
        operations: number(operations)? as usize,
        keys: 1,
        unknown_percent: number(unknown_percent)?,
        seed: 1,
    };
    match recipe.family {
        Family::Queue => print_memory(&recipe.queue()),
        Family::Counter => print_memory(&recipe.counter()),
        Family::Set => print_memory(&recipe.set()),
        Family::List => print_memory(&recipe.list()),
        Family::String => print_memory(&recipe.string()),
        Family::Lock => print_memory(&recipe.lock()),
        _ => print_memory(&recipe.register()),
    }
}

fn print_memory<S: InitialState>(calls: &[Call<S>]) -> Result<(), String>
where
    Call<S>: Clone,
{
    let handed_in = calls.to_vec();
    forget_peak();
    let before = resident("VmRSS:");
    let judgement = check(handed_in, MOST_BYTES);
    let taken = resident("VmHWM:").saturating_sub(before);
    if judgement.ruling != Verdict::Valid {
        return Err(format!("a legal history is {:?}", judgement.ruling));
    }
    let mut few = 0;
    let mut enough = MOST_BYTES;
    while enough - few > 1 + enough / PRECISION {
        let bytes = few.midpoint(enough);
        match check(calls.to_vec(), bytes).ruling {
            Verdict::Unknown => few = bytes,
            _ => enough = bytes,
        }
    }
    print_line(&format!("{taken} {enough}")).map_err(|error| error.to_string())
}

fn check<S: InitialState>(calls: Vec<Call<S>>, bytes: u64) -> CheckResult {
    let options = Options {
        limits: Limits { bytes, steps: u64::MAX },
        threads: 1,
        coordinates: Coordinates::Nanoseconds,
        stop: &|| false,
        label: &|_| None,
        certify: false,
    };
    linearizable(&S::initial(), calls, &options)
}

fn resident(name: &str) -> u64 {
    fs::read_to_string("/proc/self/status").map_or(0, |status| bytes_of(&status, name))
}
