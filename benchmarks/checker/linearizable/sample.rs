//! Performs one measurement, in the child process.
//!
//! The child generates its history, prints `made`, checks the history once, and prints the result
//! in one line, which `child` reads. The check runs cold, as it would for a user, and cannot reuse
//! the memory of an earlier check. Generating the history and processing the judgement are not
//! timed.
//!
//! If the history is found illegal, the operations of each violation are checked again on their own
//! and must be illegal too. So a false violation cannot count as a fast result.

use crate::families::InitialState;
use crate::other_checkers;
use crate::recipe::{Family, Recipe};
use crate::table::print_line;
use checker::{Call, CheckResult, Coordinates, Limits, Options, Verdict, linearizable};
use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::thread;
use std::time::{Duration, Instant};

/// The checker that is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Tool {
    Ours,
    Stateright,
    Todc,
}

impl Tool {
    pub(crate) const ALL: [Self; 3] = [Self::Ours, Self::Stateright, Self::Todc];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ours => "checker",
            Self::Stateright => "stateright",
            Self::Todc => "todc-utils",
        }
    }
}

/// The result of one check.
struct ChildOutput {
    verdict: Verdict,
    /// The names of the algorithms that decided the history.
    by: String,
    took: Duration,
    peak_bytes: u64,
}

/// The stack size. Stateright's tester recurses once for each operation. Only the used part of the
/// stack takes memory.
const STACK_BYTES: usize = 1 << 30;

/// Performs a measurement, and prints the result for `child`.
pub(crate) fn run(recipe: &Recipe, tool: Tool) -> Result<(), String> {
    match recipe.family {
        Family::Queue => measure(|| recipe.queue(), tool),
        Family::Counter => measure(|| recipe.counter(), tool),
        Family::Member => measure(|| recipe.member(), tool),
        Family::Set => measure(|| recipe.set(), tool),
        Family::List => measure(|| recipe.list(), tool),
        Family::String => measure(|| recipe.string(), tool),
        Family::Lock => measure(|| recipe.lock(), tool),
        _ if recipe.keys > 1 => measure(|| recipe.store(), tool),
        _ => measure(|| recipe.register(), tool),
    }
}

fn measure<S: InitialState>(make: impl Fn() -> Vec<Call<S>>, tool: Tool) -> Result<(), String> {
    let calls = make();
    tell("made")?;
    forget_peak();
    let ChildOutput { verdict, by, took, peak_bytes } = match tool {
        Tool::Ours => ours(calls, make)?,
        _ => theirs(calls, tool)?,
    };
    tell(&format!("{verdict:?}\t{by}\t{}\t{peak_bytes}", took.as_nanos()))
}

fn check<S: InitialState>(calls: Vec<Call<S>>) -> CheckResult {
    let options = Options {
        limits: Limits::default(),
        threads: threads(),
        coordinates: Coordinates::Nanoseconds,
        stop: &|| false,
        label: &|_| None,
        certify: false,
    };
    linearizable(&S::initial(), calls, &options)
}

/// Returns how many keys are checked in parallel.
pub(crate) fn threads() -> usize {
    thread::available_parallelism().map_or(1, usize::from)
}

fn ours<S: InitialState>(
    calls: Vec<Call<S>>,
    make: impl Fn() -> Vec<Call<S>>,
) -> Result<ChildOutput, String> {
    let begun = Instant::now();
    let judgement = check(calls);
    let took = begun.elapsed();
    let peak_bytes = peak_bytes();
    for violation in &judgement.violations {
        let chosen: BTreeSet<u64> = violation.operations.iter().copied().collect();
        let mut calls = make();
        calls.retain(|call| chosen.contains(&call.index));
        if check(calls).ruling != Verdict::Invalid {
            return Err("a violation is not illegal by itself".to_owned());
        }
    }
    let by: Vec<&str> = judgement.algorithms.keys().copied().collect();
    let by = if by.is_empty() { "-".to_owned() } else { by.join("+") };
    Ok(ChildOutput { verdict: judgement.ruling, by, took, peak_bytes })
}

fn theirs<S: InitialState>(calls: Vec<Call<S>>, tool: Tool) -> Result<ChildOutput, String> {
    let mut keys: BTreeMap<Option<String>, Vec<Call<S>>> = BTreeMap::new();
    for call in calls {
        keys.entry(S::key(&call.op)).or_default().push(call);
    }

    let asked = thread::scope(|scope| {
        let ask = || -> Result<(Verdict, Duration), String> {
            let begun = Instant::now();
            let mut verdict = Verdict::Valid;
            for calls in keys.values() {
                let said = match tool {
                    Tool::Todc => other_checkers::todc(calls),
                    _ => other_checkers::stateright(calls)?,
                };
                if said == Verdict::Invalid {
                    verdict = said;
                }
            }
            Ok((verdict, begun.elapsed()))
        };

        let thread = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, ask);
        thread.map_err(|error| error.to_string())?.join().map_err(|_| "it panicked".to_owned())?
    });

    let peak_bytes = peak_bytes();
    asked.map(|(verdict, took)| ChildOutput { verdict, by: "-".to_owned(), took, peak_bytes })
}

/// Prints a line for the parent process.
fn tell(line: &str) -> Result<(), String> {
    print_line(line).map_err(|error| error.to_string())
}

/// Resets the peak RSS of the process to its current RSS, to exclude history generation. If the
/// system does not allow this, the peak includes generation.
pub(crate) fn forget_peak() {
    let _ = fs::write("/proc/self/clear_refs", "5");
}

/// Returns the peak memory of this process, including the history. Returns 0 on systems other than
/// Linux.
fn peak_bytes() -> u64 {
    fs::read_to_string("/proc/self/status").map_or(0, |status| bytes_of(&status, "VmHWM:"))
}

/// Returns the value of a line in a `/proc/*/status` file, in bytes. The file contains KiB.
pub(crate) fn bytes_of(status: &str, name: &str) -> u64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name)).unwrap_or_default();
    let kibibytes: u64 = line.trim().trim_end_matches(" kB").parse().unwrap_or(0);
    kibibytes * 1_024
}
