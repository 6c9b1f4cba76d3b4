//! The proof of a failure that has no counterexample: a few small tables and quotations, called exhibits.
//!
//! `crash`, `stall` and `divergence` choose the exhibits, and `quotes` and `logged_errors` find their lines in logs and
//! messages. [`attach`] stores them in the failed check, from where every format shows them. No verdict depends on an
//! exhibit, and nothing here knows the log of any system.

mod crash;
mod divergence;
pub(super) mod logged_errors;
mod quotes;
mod stall;
#[cfg(test)]
mod tests;

use super::log_text::seconds;
use faults::Receipt;
use history::History;
use records::plan::PlanRecord;
use records::values::text::printable;
use records::{Observation, RunFolder};
use unicode_width::UnicodeWidthStr;
pub(super) use verdict::Exhibit;
use verdict::explanation::{effects, scene};
use verdict::failures::{failures_of, gravest_position};
use verdict::injection::injections;
use verdict::judging::CheckInput;
use verdict::{Check, CheckName, VerdictDocument};

/// Returns the content of an exhibit as printable lines, with the columns aligned.
pub(super) fn text(exhibit: &Exhibit) -> Vec<String> {
    let width = |column: usize| {
        let cells = exhibit.table.iter().filter_map(|row| row.get(column));
        cells.map(|cell| cell.width()).max().unwrap_or(0)
    };
    let pad = |(column, cell): (usize, &String)| {
        format!("{cell}{}", " ".repeat(width(column) + 2 - cell.width()))
    };
    let rows = exhibit.table.iter().map(|row| String::from_iter(row.iter().enumerate().map(pad)));
    rows.chain(exhibit.lines.clone()).map(|line| printable(line.trim_end())).collect()
}

/// The records of a run that exhibits are made from.
pub struct Sources<'a> {
    pub(super) folder: &'a RunFolder,
    pub(super) plan: Option<&'a PlanRecord>,
    pub(super) history: &'a History,
    pub(super) receipts: &'a [Receipt],
    pub(super) observations: &'a [Observation],
}

impl<'a> Sources<'a> {
    pub fn new(folder: &'a RunFolder, recorded: &'a CheckInput) -> Self {
        let CheckInput { plan, history, receipts, observations, .. } = recorded;
        Self { folder, plan: plan.as_ref(), history, receipts, observations }
    }
}

/// Adds exhibits to the gravest failure, if that is a crash, a stall, a divergence or a broken rule of Raft, and has
/// none yet. Every stall gets its repeated line and the logged errors.
pub fn attach(document: &mut VerdictDocument, sources: &Sources<'_>) {
    for check in document.checks.iter_mut().filter(|check| check.is(CheckName::Recovery)) {
        stall::add_log_lines(check, sources);
    }
    document.failures = failures_of(&document.checks);

    let injections = injections(sources.receipts, &sources.history.nemesis);
    let Some(scene) = scene(document, &injections, sources.observations) else { return };
    let failed = gravest_position(&document.checks).map(|position| &mut document.checks[position]);
    let Some(check) = failed.filter(|check| check.details.exhibits.is_none()) else { return };
    let mut exhibits = match check.known_name() {
        Some(CheckName::Crashes) => {
            crash::exhibits(check, sources, &effects(&injections, sources.observations))
        }
        Some(CheckName::Recovery) => stall::exhibits(check, sources, &scene),
        Some(CheckName::Replicas) => divergence::exhibits(check, sources, &scene),
        Some(CheckName::Raft) => Vec::from_iter(raft_messages(check)),
        _ => return,
    };
    // A table with one row has only the heads of its columns.
    exhibits.retain(|exhibit| exhibit.table.len() > 1 || !exhibit.lines.is_empty());
    quotes::shorten_paths(&mut exhibits, sources.folder);
    check.details.exhibits = Some(exhibits);
}

/// Gives the gravest failure these exhibits, each a title with its lines. A simulation has no records to make them from.
pub fn attach_lines(document: &mut VerdictDocument, exhibits: Vec<(String, Vec<String>)>) {
    let Some(position) = gravest_position(&document.checks) else { return };
    let exhibits = exhibits.into_iter().map(|(title, lines)| Exhibit::of_lines(title, lines));
    document.checks[position].details.exhibits = Some(exhibits.collect());
}

/// Returns the messages of the first proof of the check `raft`.
fn raft_messages(check: &Check) -> Option<Exhibit> {
    let proof = check.details.proofs.first()?;
    let lines = proof.steps.iter().map(|step| format!("{} s  {step}", seconds(step.time)));
    Some(Exhibit::of_lines("The messages that prove it".to_owned(), lines.collect()))
}

pub(super) fn stored(checks: &[Check]) -> Vec<Exhibit> {
    gravest_position(checks)
        .and_then(|position| checks[position].details.exhibits.clone())
        .unwrap_or_default()
}

/// Returns the stored exhibits as printable lines, the most important exhibit first.
pub fn plain_lines(checks: &[Check]) -> Vec<String> {
    let mut lines = Vec::new();
    for exhibit in stored(checks) {
        lines.push(printable(&exhibit.title));
        lines.extend(text(&exhibit).iter().map(|line| format!("  {line}")));
    }
    lines
}
