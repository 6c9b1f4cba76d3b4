//! The layout of a counterexample, which the terminal draws with characters and the report as SVG.
//!
//! Positions are nanoseconds since the first invocation, or event indexes if the history has no clock. The axis is
//! linear, except for long gaps in which no operation is in flight.

use checker::timeline::gaps;
use history::{History, Operation, Outcome};
use records::values::text::{duration, label};
use serde::Serialize;
use verdict::explanation::{fault_bars, needed_rows, suspects};
use verdict::{Check, CheckName, Explanation, OperationRow, OutcomeKind};

/// The maximum length of an operation's description, in characters.
const DESCRIPTION_LIMIT: usize = 120;
/// The maximum number of operations to draw.
const BARS_LIMIT: usize = 40;
/// The maximum length of the text of an operation, in characters.
const TEXT_LIMIT: usize = 200;
/// No test lasts 30 days, so a larger timestamp must have another origin, such as the Unix epoch.
pub(crate) const LONGEST_RUN_NANOS: u64 = 30 * 86_400 * 1_000_000_000;

/// The unit of an axis.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Unit {
    /// Time on one clock.
    #[default]
    Time,
    /// Events, in the order of the file.
    Events,
    /// No unit: the history does not record when its operations ran.
    None,
}

/// A counterexample on an axis from 0 to `length`.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Drawing {
    pub(crate) unit: Unit,
    /// The time or event of the history at position 0.
    pub(crate) origin: u64,
    pub(crate) length: u64,
    /// The parts of the axis that are compressed, in ascending order.
    pub(crate) gaps: Vec<(u64, u64)>,
    pub(crate) bars: Vec<Bar>,
    /// The number of operations that are not drawn.
    pub(crate) omitted: usize,
    pub(crate) bands: Vec<Band>,
    /// What to call the operations.
    #[serde(skip)]
    pub(crate) noun: &'static str,
}

/// An operation.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Bar {
    /// `None` if the operation belongs to the trial of a crash state, and not to the history.
    pub(crate) index: Option<u64>,
    /// The client and its node: `c5 → n2`.
    pub(crate) caller: String,
    process: String,
    node: Option<history::NodeId>,
    /// The role of the node. Empty if unknown.
    pub(crate) role: String,
    pub(crate) is_deposed: bool,
    pub(crate) text: String,
    pub(crate) outcome: OutcomeKind,
    /// Whether the answer is wrong, or is one of several that cannot all be right.
    pub(crate) is_marked: bool,
    /// The state after the operation, which only the report shows. Empty if unknown.
    pub(crate) state: String,
    pub(crate) start: u64,
    /// `None` if the outcome is unknown.
    pub(crate) end: Option<u64>,
}

/// A fault, clipped to the range of the axis.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub(crate) struct Band {
    pub(crate) text: String,
    pub(crate) start: u64,
    pub(crate) end: u64,
}

impl Drawing {
    /// Lays out the violation at index `number` of a check.
    pub(crate) fn new(check: &Check, number: usize, explanation: &Explanation) -> Self {
        if let Some(drawing) = check.details.trial.as_deref().and_then(Self::of_trial) {
            return drawing;
        }

        let rows = drawn_rows(check, number, explanation);
        let origin =
            rows.iter().map(|row| span(row)).map(|(start, _)| start).min().unwrap_or_default();
        let marked = suspects(check, number, explanation);
        let bars: Vec<Bar> =
            rows.iter().map(|row| bar(row, origin, explanation, &marked)).collect();

        let mut spans: Vec<(u64, u64)> =
            bars.iter().map(|bar| (bar.start, bar.end.unwrap_or(bar.start))).collect();
        spans.sort_unstable();
        let length = spans.iter().map(|(_, end)| *end).max().unwrap_or_default();

        let unit = if rows.iter().all(|row| row.place.is_some()) {
            Unit::Events
        } else if length == 0 {
            Unit::None
        } else {
            Unit::Time
        };
        let bands =
            if unit == Unit::Time { bands(check, number, origin, length) } else { Vec::new() };

        Self {
            unit,
            // Larger times do not count from the start of a run, so the axis then starts at 0.
            origin: if origin > LONGEST_RUN_NANOS { 0 } else { origin },
            length: length.max(1),
            gaps: gaps(&spans),
            omitted: needed_rows(check, number).len() - bars.len(),
            bars,
            bands,
            noun: if check.is(CheckName::Isolation) { "transaction" } else { "operation" },
        }
    }

    /// Lays out the first violation in the trial of a crash state.
    fn of_trial(trial: &Check) -> Option<Self> {
        let mut drawing = Self::new(trial, 0, trial.violations.first()?.explanation.as_ref()?);
        for bar in &mut drawing.bars {
            bar.index = None;
        }
        Some(drawing)
    }

    /// Explains the marks around the wrong reads of transactions, if there are any.
    pub(crate) fn mark_legend(&self) -> Option<&'static str> {
        match self.bars.iter().map(|bar| bar.text.matches("»read ").count()).sum::<usize>() {
            0 => None,
            1 => Some("» « marks a wrong read."),
            _ => Some("» « marks the reads that cannot all be right."),
        }
    }
}

/// Returns the operations to draw: the first ones of the violation, always including the marked ones.
pub(crate) fn drawn_rows<'a>(
    check: &'a Check,
    number: usize,
    explanation: &Explanation,
) -> Vec<&'a OperationRow> {
    let marked = suspects(check, number, explanation);
    let rows = needed_rows(check, number).into_iter().enumerate();
    let rows = rows.filter(|(at, row)| *at < BARS_LIMIT || marked.contains(&row.operation));
    rows.map(|(_, row)| row).collect()
}

/// Returns an operation's start and end, as places in the file or else as times. An unknown outcome has no end.
fn span(row: &OperationRow) -> (u64, Option<u64>) {
    let (start, end) = match row.place {
        Some(place) => (place.start, place.end),
        None => (row.invoked.0, row.completed.map(|time| time.0)),
    };
    if row.outcome == OutcomeKind::Info {
        return (start, None);
    }
    (start, end.map(|end| end.max(start)))
}

/// Returns the faults of violation `number`, clipped to an axis that begins at the time `origin`.
fn bands(check: &Check, number: usize, origin: u64, length: u64) -> Vec<Band> {
    let position = |time: history::Nanos| time.0.saturating_sub(origin).min(length);
    // The lines `Fault` have the times of these faults.
    let is_dated_below = number == 0 && check.details.origin.is_some();
    let mut bands = Vec::new();
    for (mut text, start, end) in fault_bars(check, number) {
        // Larger times do not count from the start of a run, and are not shown.
        let is_time_in_run = start.0 < LONGEST_RUN_NANOS;
        let began_before_axis = start.0 < origin;
        if began_before_axis && is_time_in_run && !is_dated_below {
            text += &format!(", since {}", duration(start.0));
        }
        bands.push(Band { text, start: position(start), end: end.map_or(length, position) });
    }
    bands
}

fn bar(row: &OperationRow, origin: u64, explanation: &Explanation, marked: &[u64]) -> Bar {
    let (start, end) = span(row);
    let role = explanation.roles.iter().find(|role| role.operation == row.operation);
    let node = row.node.map_or(String::new(), |node| format!(" → {node}"));
    Bar {
        index: Some(row.operation),
        caller: format!("{}{node}", row.process),
        process: row.process.clone(),
        node: row.node,
        role: role.map(|role| role.text.clone()).unwrap_or_default(),
        is_deposed: role.is_some_and(|role| role.is_deposed),
        text: label(&row.text, TEXT_LIMIT),
        outcome: row.outcome,
        is_marked: marked.contains(&row.operation),
        state: String::new(),
        start: start - origin,
        end: end.map(|end| end - origin),
    }
}

/// Describes an operation with its answer.
pub(crate) fn describe(history: &History, operation: &Operation) -> String {
    let text = match workloads::by_name(&history.header.workload) {
        Some(workload) => workload.describe(operation),
        None => match &operation.outcome {
            Outcome::Ok { value, .. } => format!("{} {} → {value}", operation.f, operation.input),
            _ => format!("{} {}", operation.f, operation.input),
        },
    };
    label(&text, DESCRIPTION_LIMIT)
}
