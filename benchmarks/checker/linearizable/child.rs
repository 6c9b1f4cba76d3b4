//! Runs measurements in child processes.
//!
//! Each measurement re-executes this program as a child process. This keeps the leftover memory of
//! one check out of the peak of the next, and lets the parent kill a check that exceeds its time or
//! memory limit. The limits apply only after the history has been generated.

use crate::recipe::{Family, Recipe};
use crate::sample::{Tool, bytes_of};
use crate::table::{bytes, duration};
use checker::Verdict;
use std::fmt::{self, Display, Formatter};
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, channel};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// The result of one check.
struct ChildOutput {
    verdict: Verdict,
    by: String,
    took: Duration,
    peak_bytes: u64,
}

/// The median time and the highest peak memory of several checks of one history.
#[derive(Default)]
pub(crate) struct Median {
    pub(crate) took: Duration,
    /// The peak memory of the history and the check together, or 0 if it is unknown.
    pub(crate) peak_bytes: u64,
    /// The names of the algorithms that decided the history.
    pub(crate) by: String,
}

/// Why a measurement failed.
#[derive(Debug)]
pub(crate) enum MeasureError {
    /// The check exceeded this time limit and was killed.
    TooLong(Duration),
    /// The check exceeded this memory limit and was killed.
    TooMuch(u64),
    /// The verdict was unknown.
    Undecided,
    /// The check returned this verdict, which is wrong.
    Wrong(Verdict),
    /// The check ended without a result.
    Failed(String),
}

impl MeasureError {
    /// Returns whether the checker has a bug. Being too slow is not a bug.
    pub(crate) fn is_defect(&self) -> bool {
        matches!(self, Self::Wrong(_) | Self::Failed(_))
    }
}

impl Display for MeasureError {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLong(limit) => write!(f, "> {}", duration(*limit)),
            Self::TooMuch(limit) => write!(f, "> {}", bytes(*limit)),
            Self::Undecided => write!(f, "undecided"),
            Self::Wrong(verdict) => write!(f, "WRONG: it says {verdict:?}"),
            Self::Failed(why) => write!(f, "FAILED: {why}"),
        }
    }
}

/// The limits of a measurement.
#[derive(Clone, Copy)]
pub(crate) struct MeasureLimits {
    pub(crate) time: Duration,
    pub(crate) bytes: u64,
}

/// How often to sample the memory use of a child.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// The time limit for generating a history. A million operations take a second or two.
const GENERATION_LIMIT: Duration = Duration::from_secs(60);

/// The first argument of a child process.
pub(crate) const SAMPLE_FLAG: &str = "--sample";

/// Checks a history several times, each time in a new child process.
///
/// # Errors
/// Fails if one of the checks exceeds a limit, is wrong, or gives no result.
pub(crate) fn median(
    recipe: &Recipe,
    tool: Tool,
    times: usize,
    limits: MeasureLimits,
) -> Result<Median, MeasureError> {
    let mut taken = Vec::with_capacity(times);
    let mut median = Median::default();
    for _ in 0..times {
        let said = measure(recipe, tool, limits)?;
        match said.verdict {
            Verdict::Unknown => return Err(MeasureError::Undecided),
            verdict if verdict != recipe.family.expected() => {
                return Err(MeasureError::Wrong(verdict));
            }
            _ => {}
        }
        taken.push(said.took);
        median.peak_bytes = median.peak_bytes.max(said.peak_bytes);
        median.by = said.by;
    }

    taken.sort_unstable();
    median.took = taken.get(times / 2).copied().unwrap_or_default();
    Ok(median)
}

fn measure(
    recipe: &Recipe,
    tool: Tool,
    limits: MeasureLimits,
) -> Result<ChildOutput, MeasureError> {
    let started = env::current_exe().and_then(|program| {
        Command::new(program)
            .args(arguments(recipe, tool))
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .spawn()
    });
    let mut child = match started {
        Ok(child) => child,
        Err(error) => {
            return Err(MeasureError::Failed(format!("it could not be started: {error}")));
        }
    };

    let lines = receive_lines(&mut child);
    let outcome = wait_for_result(&child, &lines, limits);
    // Killing the child fails if it has already ended, which is not an error.
    let _ = child.kill();
    let _ = child.wait();
    outcome
}

/// Receives the lines that the child prints.
fn receive_lines(child: &mut Child) -> Receiver<String> {
    let (sender, lines) = channel();
    if let Some(out) = child.stdout.take() {
        thread::spawn(move || {
            for line in BufReader::new(out).lines().map_while(Result::ok) {
                if sender.send(line).is_err() {
                    break;
                }
            }
        });
    }
    lines
}

fn wait_for_result(
    child: &Child,
    lines: &Receiver<String>,
    limits: MeasureLimits,
) -> Result<ChildOutput, MeasureError> {
    // The child's first line says that the history is generated. Only then does the time limit start.
    match lines.recv_timeout(GENERATION_LIMIT) {
        Ok(_) => {}
        Err(RecvTimeoutError::Timeout) => return Err(MeasureError::TooLong(GENERATION_LIMIT)),
        Err(RecvTimeoutError::Disconnected) => {
            return Err(MeasureError::Failed("it made no history".to_owned()));
        }
    }

    let begun = Instant::now();
    loop {
        match lines.recv_timeout(POLL_INTERVAL) {
            Ok(line) => {
                return parse(&line)
                    .ok_or_else(|| MeasureError::Failed(format!("it said `{line}`")));
            }
            Err(RecvTimeoutError::Disconnected) => {
                return Err(MeasureError::Failed("it gave no answer".to_owned()));
            }
            Err(RecvTimeoutError::Timeout) => {}
        }

        let status = fs::read_to_string(format!("/proc/{}/status", child.id()));
        if status.is_ok_and(|status| bytes_of(&status, "VmRSS:") > limits.bytes) {
            return Err(MeasureError::TooMuch(limits.bytes));
        }
        if begun.elapsed() > limits.time {
            return Err(MeasureError::TooLong(limits.time));
        }
    }
}

/// Parses the result that `sample` prints.
fn parse(line: &str) -> Option<ChildOutput> {
    let words: Vec<&str> = line.split('\t').collect();
    let [verdict, by, nanos, peak_bytes] = words[..] else { return None };
    let verdicts = [Verdict::Valid, Verdict::Invalid, Verdict::Unknown];
    let verdict = verdicts.into_iter().find(|known| format!("{known:?}") == verdict)?;
    let took = Duration::from_nanos(nanos.parse().ok()?);
    let peak_bytes = peak_bytes.parse().ok()?;
    Some(ChildOutput { verdict, by: by.to_owned(), took, peak_bytes })
}

fn arguments(recipe: &Recipe, tool: Tool) -> [String; 8] {
    let Recipe { family, clients, operations, keys, unknown_percent, seed } = recipe;
    [
        SAMPLE_FLAG.to_owned(),
        tool.name().to_owned(),
        family.name().to_owned(),
        clients.to_string(),
        operations.to_string(),
        keys.to_string(),
        unknown_percent.to_string(),
        seed.to_string(),
    ]
}

/// Parses the arguments of a child process, without the first one.
pub(crate) fn parse_arguments(arguments: &[String]) -> Option<(Recipe, Tool)> {
    let [tool, family, clients, operations, keys, unknown_percent, seed] = arguments else {
        return None;
    };
    let tool = Tool::ALL.into_iter().find(|known| known.name() == tool)?;
    let recipe = Recipe {
        family: Family::ALL.into_iter().find(|known| known.name() == family)?,
        clients: clients.parse().ok()?,
        operations: operations.parse().ok()?,
        keys: keys.parse().ok()?,
        unknown_percent: unknown_percent.parse().ok()?,
        seed: seed.parse().ok()?,
    };
    Some((recipe, tool))
}
