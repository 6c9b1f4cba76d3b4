//! Chooses the lines that the page embeds, and which of those around a failure it marks and folds.
//!
//! Each part of the page has a budget in bytes, which the logs share. Within a log the shapes take turns, so that a
//! flood of one message hides no other.

use super::events::{EventKind, RunEvent, events, fault_text, nanos};
use super::scan::{LINE_LIMIT_BYTES, LogScan, ShapeCount, ShapedLine};
use crate::log_text::{BINARY, seconds, shown, without_timestamp};
use crate::page::PageInputs;
use crate::page::content::Page;
use faults::{Capability, Member, registry};
use history::Nanos;
use records::logs::error_message;
use records::plan::built_in;
use records::{Observation, Observed, RunFolder};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use verdict::explanation::Scene;

/// The budget of the lines around a failure, and of the lines without a stamp.
const WINDOW_BYTES: usize = 250_000;
/// The budget of the sample of the whole run.
const SAMPLE_BYTES: usize = 500_000;
/// The budget of the events around a failure.
const EVENT_BYTES: usize = 80_000;
/// How many lines of logs around a failure are not folded.
const OPEN_LINES: usize = 60;
/// A shape that one log has more often than this in the window is routine.
const ROUTINE_COUNT: u64 = 6;
/// The allowance for the markup around each row.
const ROW_MARKUP_BYTES: usize = 130;

/// What the page shows of the logs.
#[derive(Debug, Default)]
pub(in crate::page) struct Excerpt {
    pub(super) logs: Vec<LogSummary>,
    pub(super) scene: Option<Scene>,
    /// The faults and leaders at the opening of the scene.
    pub(super) situation: Vec<String>,
    /// Explains the numbers by which the logs name replaced nodes.
    pub(super) legend: Option<String>,
    /// The lines and events around the failure, in order.
    pub(super) window: Vec<LogRow>,
    /// How many events around the failure did not fit into `window`.
    pub(super) omitted_events: u64,
    /// The lines of the whole run, in order.
    pub(super) sample: Vec<LogRow>,
    /// The logs that cannot be read, each in a sentence.
    pub(super) problems: Vec<String>,
}

/// A log that has lines.
#[derive(Debug)]
pub(super) struct LogSummary {
    pub(super) name: String,
    /// The path relative to the page.
    pub(super) path: String,
    pub(super) stamped_lines: u64,
    pub(super) window_lines: u64,
    /// The last lines without a stamp.
    pub(super) unstamped: Vec<String>,
}

/// A line of a log, or an event.
#[derive(Clone, Debug)]
pub(super) struct LogRow {
    pub(super) time: Nanos,
    pub(super) source: String,
    /// `None` for a line of a log.
    pub(super) kind: Option<EventKind>,
    pub(super) text: String,
    /// Whether the line is unusual: of a shape that only the window has, or an error that is new in the window.
    pub(super) is_marked: bool,
    pub(super) is_folded: bool,
}

impl LogRow {
    fn of_line(source: &str, line: &ShapedLine) -> Self {
        let time = line.line.time.unwrap_or_default();
        let text = without_timestamp(&shown(&line.line, LINE_LIMIT_BYTES));
        Self {
            time,
            source: source.to_owned(),
            kind: None,
            text,
            is_marked: false,
            is_folded: true,
        }
    }

    fn of_event(RunEvent { time, source, kind, text }: RunEvent) -> Self {
        let is_folded = matches!(kind, EventKind::Role | EventKind::Assertion | EventKind::Program);
        Self { time, source, kind: Some(kind), text, is_marked: false, is_folded }
    }

    fn is_proof(&self) -> bool {
        matches!(self.kind, Some(EventKind::Proof | EventKind::Failure))
    }
}

impl Excerpt {
    /// Reads the logs of a run. A history from a file has none.
    pub(in crate::page) fn load(inputs: &PageInputs, page: &Page) -> Self {
        let Some(folder) = &inputs.folder else { return Self::default() };
        let mut excerpt = Self { scene: inputs.scene(), ..Self::default() };
        let window = excerpt.scene.as_ref().map(super::window);
        let scans = excerpt.read(folder);
        excerpt.sample = sample(&scans);
        if let Some((scene, window)) = excerpt.scene.as_ref().zip(window) {
            excerpt.situation = situation(page, scene.opening);
            excerpt.legend = legend(inputs, *window.end());
            let mut events = events(inputs, page);
            events.retain(|event| window.contains(&event.time));
            let event_count = events.len();
            let mut rows = event_rows(events);
            excerpt.omitted_events = (event_count - rows.len()) as u64;
            for row in rows.iter_mut().filter(|row| row.time < scene.opening) {
                row.is_folded = !row.is_proof();
            }
            excerpt.window = window_lines(&scans, scene, &start_ups(&inputs.observations));
            excerpt.window.append(&mut rows);
            excerpt.window.sort_by_key(|row| row.time);
        }
        excerpt
    }

    /// Scans the logs that have lines, and returns each scan with its name, the shortest first. Adds a summary of each to
    /// `self.logs`, with as many of its last unstamped lines as fit, and notes unreadable logs in `self.problems`.
    fn read(&mut self, folder: &RunFolder) -> Vec<(String, LogScan)> {
        let logs: Vec<_> = folder.logs().into_iter().filter(|log| log.path.is_file()).collect();
        let mut scans = Vec::new();
        for log in &logs {
            let path = log.path.trim_prefix(folder.root()).display();
            match LogScan::read(log, self.scene.as_ref()) {
                Err(error) => self.problems.push(format!("{path} cannot be read: {error}.")),
                Ok(scan) if scan.stamped_lines == 0 && scan.unstamped.is_empty() => {}
                Ok(scan) => {
                    self.logs.push(LogSummary {
                        name: log.name.clone(),
                        path: path.to_string(),
                        stamped_lines: scan.stamped_lines,
                        window_lines: scan.window_lines,
                        unstamped: last_unstamped(&scan, WINDOW_BYTES / logs.len()),
                    });
                    scans.push((log.name.clone(), scan));
                }
            }
        }
        // A short log leaves the rest of its share of the budget to the logs after it.
        scans.sort_by_key(|(_, scan)| scan.stamped_lines);
        scans
    }
}

/// Returns as many of the last lines without a stamp as fit into `budget` bytes, in the order of the log.
fn last_unstamped(scan: &LogScan, mut budget: usize) -> Vec<String> {
    let last = scan.unstamped.iter().rev().map(|line| shown(line, LINE_LIMIT_BYTES));
    let mut unstamped: Vec<_> = last.take_while(|text| spend(&mut budget, text)).collect();
    unstamped.reverse();
    unstamped
}

/// Takes the size of a row with this text from the budget. Returns false if the budget is too small.
fn spend(budget: &mut usize, text: &str) -> bool {
    // An escaped character grows by up to five bytes.
    let growing = text.bytes().filter(|byte| b"<>&\"\\[".contains(byte)).count();
    let rest = budget.checked_sub(ROW_MARKUP_BYTES + text.len() + 5 * growing);
    *budget = rest.unwrap_or(*budget);
    rest.is_some()
}

/// Returns the rows of as many `lines` as the log's share of the budget allows, in the order of the log. The shapes
/// take turns, and each offers its lines in the order of `lines`. `logs_left` includes this log.
fn choose<'a>(
    source: &str,
    lines: Vec<&'a ShapedLine>,
    budget: &mut usize,
    logs_left: usize,
) -> Vec<(&'a ShapedLine, LogRow)> {
    // The n-th line of a shape has turn n.
    let mut next_turns: BTreeMap<u64, usize> = BTreeMap::new();
    let mut ranked = Vec::new();
    for line in lines {
        let turn = next_turns.entry(line.shape).or_default();
        ranked.push((*turn, line));
        *turn += 1;
    }
    ranked.sort_by_key(|(turn, _)| *turn);
    let mut share = *budget / logs_left;
    *budget -= share;
    let rows = ranked.into_iter().map(|(_, line)| (line, LogRow::of_line(source, line)));
    let mut rows: Vec<_> = rows.take_while(|(_, row)| spend(&mut share, &row.text)).collect();
    // What this log has not spent is left for the others.
    *budget += share;
    rows.sort_by_key(|(line, _)| line.line.number);
    rows
}

/// Returns lines from all over the run, within the budget and in the order of time.
fn sample(scans: &[(String, LogScan)]) -> Vec<LogRow> {
    let mut rows = Vec::new();
    let mut budget = SAMPLE_BYTES;
    for (done, (name, scan)) in scans.iter().enumerate() {
        // In the order of reversed bits, every prefix is spread over the whole log.
        let mut lines: Vec<_> = scan.sample().into_iter().enumerate().collect();
        lines.sort_by_key(|(position, _)| position.reverse_bits());
        let lines = lines.into_iter().map(|(_, line)| line).collect();
        let chosen = choose(name, lines, &mut budget, scans.len() - done);
        rows.extend(chosen.into_iter().map(|(_, row)| row));
    }
    rows.sort_by_key(|row| row.time);
    rows
}

/// Returns the periods from a node's exit, or the start of the run, until the node was ready.
/// A first restart logs many lines that are new but harmless.
fn start_ups(observations: &[Observation]) -> Vec<(String, RangeInclusive<Nanos>)> {
    let mut exits = BTreeMap::new();
    let mut start_ups = Vec::new();
    for Observation { time, what } in observations {
        if let Observed::Exit { node, .. } = what {
            exits.insert(node, *time);
        } else if let Observed::Ready { node } = what {
            start_ups
                .push((node.to_string(), exits.get(node).copied().unwrap_or_default()..=*time));
        }
    }
    start_ups
}

/// Decides which lines of the window are marked as unusual.
struct LineMarker<'a> {
    are_counts_exact: bool,
    /// Whether any log has lines before the window.
    has_earlier_lines: bool,
    start_ups: &'a [(String, RangeInclusive<Nanos>)],
}

impl<'a> LineMarker<'a> {
    fn new(scans: &[(String, LogScan)], start_ups: &'a [(String, RangeInclusive<Nanos>)]) -> Self {
        let are_counts_exact = scans.iter().all(|(_, scan)| !scan.has_uncounted_shapes);
        let mut counts = scans.iter().flat_map(|(_, scan)| scan.shapes.values());
        let has_earlier_lines = counts.any(|count| count.before_window > 0);
        Self { are_counts_exact, has_earlier_lines, start_ups }
    }

    /// Returns whether a line is unusual. `total` counts its shape in all logs.
    ///
    /// An error is unusual if no log had its shape before the window. Another line is unusual if its shape occurs only in
    /// the window, unless its node logged it while starting.
    fn marks(&self, row: &LogRow, total: ShapeCount) -> bool {
        // The errors of clients only echo the faults.
        if !self.are_counts_exact || row.source == "clients" {
            return false;
        }
        if error_message(&row.text).is_some() {
            return total.before_window == 0;
        }
        let is_only_in_window = total.in_run == total.in_window;
        let is_in_start_up = self
            .start_ups
            .iter()
            .any(|(node, times)| *node == row.source && times.contains(&row.time));
        self.has_earlier_lines && is_only_in_window && !is_in_start_up
    }
}

/// Returns how often a shape occurs in all logs together.
fn total_count(scans: &[(String, LogScan)], shape: u64) -> ShapeCount {
    let mut total = ShapeCount::default();
    for count in scans.iter().filter_map(|(_, scan)| scan.shapes.get(&shape)) {
        total.in_run += count.in_run;
        total.before_window += count.before_window;
        total.in_window += count.in_window;
    }
    total
}

/// The order in which lines are unfolded, smallest first. Fields are compared from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct UnfoldingRank {
    is_unmarked: bool,
    is_late: bool,
    is_of_other_node: bool,
    count_in_run: u64,
    time: Reverse<Nanos>,
    position: usize,
}

/// Returns the lines of all logs in the window, with the unusual lines marked and the first [`OPEN_LINES`] unfolded.
///
/// Marked lines are unfolded first, then those of the nodes concerned, and among equals the rarest. Lines before the
/// scene's opening stay folded. Lines have the same *shape* if they differ only in numbers and punctuation.
fn window_lines(
    scans: &[(String, LogScan)],
    scene: &Scene,
    start_ups: &[(String, RangeInclusive<Nanos>)],
) -> Vec<LogRow> {
    let marker = LineMarker::new(scans, start_ups);
    let mut rows = Vec::new();
    let mut ranks = Vec::new();
    let mut budget = WINDOW_BYTES;

    for (done, (name, scan)) in scans.iter().enumerate() {
        let is_concerned =
            scene.nodes.is_empty() || scene.nodes.iter().any(|node| node.to_string() == *name);

        // Prefer the first line of each shape and its last one within the scene, then the lines nearest the failure.
        let mut lines = scan.window();
        let ends = first_and_last_lines(&lines, scene.until);
        let is_first_or_last = |shaped: &ShapedLine| ends.contains(&shaped.line.number);
        let distance = |time: Option<Nanos>| time.unwrap_or_default().0.abs_diff(scene.to.0);
        lines.sort_by_key(|shaped| (!is_first_or_last(shaped), distance(shaped.line.time)));

        for (shaped, mut row) in choose(name, lines, &mut budget, scans.len() - done) {
            let in_this_log = scan.shapes.get(&shaped.shape).copied().unwrap_or_default();
            let is_routine = in_this_log.in_window > ROUTINE_COUNT && !is_first_or_last(shaped);
            if shaped.shape != BINARY && !is_routine && row.time >= scene.opening {
                let total = total_count(scans, shaped.shape);
                row.is_marked = marker.marks(&row, total);
                ranks.push(UnfoldingRank {
                    is_unmarked: !row.is_marked,
                    is_late: row.time > scene.until,
                    is_of_other_node: !is_concerned,
                    count_in_run: total.in_run,
                    time: Reverse(row.time),
                    position: rows.len(),
                });
            }
            rows.push(row);
        }
    }

    ranks.sort_unstable();
    for rank in ranks.into_iter().take(OPEN_LINES) {
        rows[rank.position].is_folded = false;
    }
    rows
}

/// Returns the line numbers of the first line of each shape, and of its last line up to the time `until`.
fn first_and_last_lines(lines: &[&ShapedLine], until: Nanos) -> BTreeSet<u64> {
    let mut ends = BTreeMap::new();
    for ShapedLine { line, shape } in lines {
        let (_, last) = ends.entry(*shape).or_insert((line.number, line.number));
        if line.time <= Some(until) {
            *last = line.number;
        }
    }
    ends.into_values().flat_map(|(first, last)| [first, last]).collect()
}

/// Returns the rows of as many events as fit. The proof is preferred, and then the last of those that are not folded.
fn event_rows(events: Vec<RunEvent>) -> Vec<LogRow> {
    let mut rows: Vec<_> = events.into_iter().map(LogRow::of_event).enumerate().collect();
    rows.sort_by_key(|(position, row)| (!row.is_proof(), row.is_folded, Reverse(*position)));
    let mut budget = EVENT_BYTES;
    rows.retain(|(_, row)| spend(&mut budget, &row.text));
    rows.sort_by_key(|(position, _)| *position);
    rows.into_iter().map(|(_, row)| row).collect()
}

/// Explains the numbers of the nodes that were replaced before `end`, if the system logs such numbers.
fn legend(inputs: &PageInputs, end: Nanos) -> Option<String> {
    let id = built_in::find(&inputs.plan.as_ref()?.system)?.logged_id?;
    let last = inputs.receipts.iter().rfind(|receipt| {
        receipt.injected <= end && registry::needs(&receipt.fault, Capability::Membership)
    })?;
    let node = *last.nodes.first()?;
    let [first_id, second_id] = [1, 2].map(|incarnation| id(Member { node, incarnation }));
    Some(format!(
        "A replaced node logs under a new number: {node} as node {first_id}, then as {second_id}, and so on."
    ))
}

/// Describes the faults that are in effect at a time, and the nodes that last said that they lead.
fn situation(page: &Page, time: Nanos) -> Vec<String> {
    let mut phrases = Vec::new();
    for lane in &page.nodes {
        if let Some(last) = lane.stretches.iter().rfind(|stretch| nanos(stretch.start) < time)
            && last.is_leader()
        {
            let term =
                if last.term == 0 { String::new() } else { format!(" in term {}", last.term) };
            phrases.push(format!("{} seen as leader{term}", lane.node));
        }
    }
    for fault in &page.faults {
        let start = nanos(fault.start);
        // The page rounds times down to microseconds. A fault that begins at `time` has a row of its own.
        let has_begun = start < Nanos(time.0 - time.0 % 1_000);
        let is_in_effect = has_begun && fault.end.is_none_or(|end| nanos(end) >= time);
        if is_in_effect {
            phrases.push(format!("{} since {} s", fault_text(fault), seconds(start)));
        }
    }
    phrases
}
