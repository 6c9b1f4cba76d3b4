//! Measures how the time of a check grows with the length of the history, from a thousand to a
//! million operations. This is row 8 of the benchmark.
//!
//! The result is the slope of the least-squares line on a log-log plot. A slope of 1 means that the
//! time grows linearly. Points below a millisecond do not count, because fixed costs dominate
//! there. At least two points are needed. If a check fails, takes longer than a minute or gives no
//! verdict, longer histories of this kind are skipped and the target is missed.

use crate::child::median;
use crate::recipe::{Family, Recipe};
use crate::rows::{Effort, OWN_LIMITS};
use crate::sample::Tool;
use crate::table::{count, duration, print_line};
use std::io;
use std::time::Duration;

const SIZES: [usize; 4] = [1_000, 10_000, 100_000, 1_000_000];
/// The shortest measurement that counts towards the slope.
const SHORTEST_COUNTED: Duration = Duration::from_millis(1);
/// The maximum slope that meets the target.
const MOST_SLOPE: f64 = 1.15;

/// A kind of history that can have any length.
struct Kind {
    name: &'static str,
    family: Family,
    clients: usize,
    keys: usize,
    unknown_percent: u64,
}

const fn kind(
    name: &'static str,
    family: Family,
    clients: usize,
    (keys, unknown_percent): (usize, u64),
) -> Kind {
    Kind { name, family, clients, keys, unknown_percent }
}

const KINDS: &[Kind] = &[
    kind("register", Family::Register, 100, (1, 0)),
    kind("kv", Family::Register, 50, (1_000, 0)),
    kind("kv mix, 1 % unknown", Family::Mix, 50, (1_000, 1)),
    kind("cas, 5 % unknown", Family::Cas, 20, (1, 5)),
    kind("cas, 20 % unknown", Family::Cas, 20, (1, 20)),
    kind("queue", Family::Queue, 50, (1, 0)),
    kind("counter", Family::Counter, 50, (1, 0)),
    kind("set", Family::Set, 50, (1, 0)),
    kind("set by element", Family::Member, 50, (1_000, 0)),
    kind("list", Family::List, 50, (1, 0)),
    kind("string", Family::String, 50, (1, 0)),
    kind("lock", Family::Lock, 50, (1, 0)),
];

/// The measurements of one kind of history.
pub(crate) struct Line {
    /// The name that is printed.
    pub(crate) name: &'static str,
    /// For each size, the number of operations and the time of the check.
    pub(crate) points: Vec<(usize, Duration)>,
}

/// Measures all kinds and prints a line for each. Returns whether every verdict was right.
pub(crate) fn run(effort: Effort) -> io::Result<(Vec<Line>, bool)> {
    let sizes = || SIZES.into_iter().filter(|size| *size <= effort.most_operations);
    let head: String = sizes().map(|size| format!("{:>12}", count(size))).collect();
    print_line(&format!("row 8   {:<22}{head}    slope", "operations"))?;

    let mut lines = Vec::new();
    let mut right = true;
    for kind in KINDS {
        let mut line = Line { name: kind.name, points: Vec::new() };
        let mut text = format!("        {:<22}", kind.name);
        let mut by = String::new();
        for operations in sizes() {
            let Kind { family, clients, keys, unknown_percent, .. } = *kind;
            let recipe = Recipe { family, clients, operations, keys, unknown_percent, seed: 1 };
            match median(&recipe, Tool::Ours, effort.repetitions, OWN_LIMITS) {
                Ok(median) => {
                    text.push_str(&format!("{:>12}", duration(median.took)));
                    line.points.push((operations, median.took));
                    by = median.by;
                }
                Err(error) => {
                    text.push_str(&format!("{:>12}", error.to_string()));
                    right &= !error.is_defect();
                    break;
                }
            }
        }

        print_line(&format!(
            "{text}    {:<34} {by}",
            verdict(&line.points, line.points.len() == sizes().count())
        ))?;
        lines.push(line);
    }
    Ok((lines, right))
}

/// Describes the slope, the first size that counts for it, and whether the target was met.
fn verdict(points: &[(usize, Duration)], whole: bool) -> String {
    let counted: Vec<(usize, Duration)> =
        points.iter().copied().filter(|(_, took)| *took >= SHORTEST_COUNTED).collect();
    let (Some(slope), Some((first, _))) = (slope(&counted), counted.first()) else {
        return "too quick to say".to_owned();
    };
    let kept = if whole && slope <= MOST_SLOPE { "ok" } else { "MISSED" };
    format!("{slope:.2} from {}  ≤ {MOST_SLOPE}  {kept}", count(*first))
}

/// Returns the slope of the least-squares line through the points on a log-log plot.
fn slope(points: &[(usize, Duration)]) -> Option<f64> {
    if points.len() < 2 {
        return None;
    }
    let logs: Vec<(f64, f64)> =
        points.iter().map(|(size, took)| ((*size as f64).ln(), took.as_secs_f64().ln())).collect();
    let number = logs.len() as f64;
    let mean = |of: fn(&(f64, f64)) -> f64| logs.iter().map(of).sum::<f64>() / number;
    let (x, y) = (mean(|log| log.0), mean(|log| log.1));
    let covariance: f64 = logs.iter().map(|log| (log.0 - x) * (log.1 - y)).sum();
    let variance: f64 = logs.iter().map(|log| (log.0 - x).powi(2)).sum();
    Some(covariance / variance)
}
