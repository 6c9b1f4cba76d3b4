//! The first screen of the page: the headline, and below it the counterexample or the reason for the verdict. Also
//! the table of checks and the other violations.

use crate::drawing::{Bar, Unit};
use crate::exchanges;
use crate::exhibits::{self, Exhibit};
use crate::page::content::{Page, ProofOperation, ViolationPanel};
use crate::page::load::PageInputs;
use crate::page::markup::{badge, paragraphs, position, prose, table};
use crate::terminal::status::thousands;
use maud::{Html, html};
use records::values::text::{counted, label, printable};
use std::collections::BTreeSet;
use verdict::explanation::{LevelTable, Origin, ShownChecks};
use verdict::{Check, Explanation};

/// How many undecided keys of a check are listed.
const UNDECIDED_LIMIT: usize = 20;

/// Renders the headline with the first violation, or with the summary if there is none.
pub(super) fn first_screen(page: &Page, inputs: &PageInputs) -> Html {
    let commands = &inputs.commands();
    let (id, content) = match page.violations.first() {
        Some(violation) => ("violation", proof(0, violation, page.unit)),
        None => ("verdict", paragraphs("summary", &page.paragraph)),
    };
    let exhibits = exhibits::stored(&page.checks);
    let has_drawing = page.violations.first().is_some_and(|first| !first.drawing.bars.is_empty());

    html! {
        section id=(id) class={ "top " (page.verdict.to_string()) } tabindex="-1" {
            p class="run" { (badge(page.verdict)) " " (printable(&run_line(page))) }
            // Backticks in the headline of a violation may belong to a key or a value.
            h1 { @if page.violations.is_empty() { (prose(&page.headline)) } @else { (printable(&page.headline)) } }
            @if has_drawing { (content) }
            (labelled(&inputs.failure_lines(&page.checks)))
            @if !exhibits.is_empty() { div class="exhibits" { @for shown in &exhibits { (exhibit(shown)) } } }
            @if !has_drawing { (content) }
            (details(page))
            @if !commands.is_empty() {
                dl class="commands" { @for (name, command) in commands { dt { (name) } dd { code { (command) } } } }
            }
            (actions(page, has_drawing))
            (paragraphs("note", page.notes.iter().map(|note| format!("Note: {note}"))))
        }
    }
}

fn labelled(lines: &[(&str, String)]) -> Html {
    html! { @for (name, text) in lines { p class="origin" { b { (name) ":" } " " (prose(text)) } } }
}

/// Renders what the terminal shows only with `--verbose`. It is collapsed, because most of it repeats the drawing.
fn details(page: &Page) -> Html {
    let promise = page.promise.iter().map(|promise| ("Broken promise", promise.clone()));
    let lines = Vec::from_iter(promise.chain(Origin::detail_lines(&page.checks)));
    html! {
        @if !lines.is_empty() { details { summary { "More about this failure" } (labelled(&lines)) } }
    }
}

/// Returns the main settings and the name of the run, as in `workload: kv · nodes: 3 · NAME`.
fn run_line(page: &Page) -> String {
    let mut line = String::new();
    for fact in &page.facts {
        if matches!(fact.name.as_str(), "workload" | "system" | "nodes" | "seeded bug") {
            line += &format!("{}: {} · ", fact.name, fact.value);
        }
    }
    line + &page.run
}

fn exhibit(exhibit: &Exhibit) -> Html {
    html! {
        div {
            h2 { (printable(&exhibit.title)) }
            @if let Some((heads, rows)) = exhibit.table.split_first() {
                @let rows = html! { @for row in rows { tr { @for cell in row { td { (printable(cell)) } } } } };
                (table(&Vec::from_iter(heads.iter().map(String::as_str)), rows))
            } @else {
                pre class="log" { (exhibits::text(exhibit).join("\n")) }
            }
        }
    }
}

pub(super) fn exchange_table(page: &Page) -> Html {
    let shown = exchanges::stored(&page.checks);
    let rows = html! {
        @for exchange in &shown {
            tr {
                td { (printable(&exchange.operation)) }
                td class="log" { @for line in &exchange.lines { div { (label(line, exchanges::LINE_LIMIT)) } } }
            }
        }
    };
    html! {
        @if !shown.is_empty() {
            section id="exchanges" { h2 { (exchanges::TITLE) } (table(&["operation", "exchange"], rows)) }
        }
    }
}

pub(super) fn checks(page: &Page) -> Html {
    let ShownChecks { rows, warnings, skipped } = ShownChecks::new(&page.checks);
    let rows = html! {
        @for check in &rows {
            tr { td { (printable(check.title())) } td { (badge(check.verdict())) } td { (finding(check)) } }
        }
    };
    let shown = page.violations.first().map(indexes).unwrap_or_default();
    let warnings = warnings.iter().map(|warning| format!("Warning: {warning}"));
    html! {
        @if !page.checks.is_empty() {
            section id="checks" {
                h2 { "Checks" }
                (table(&["check", "verdict", "finding"], rows))
                (paragraphs("note", skipped.map(|line| line + ".").into_iter().chain(warnings)))
                @for level_table in page.checks.iter().filter_map(|check| LevelTable::of(check, &shown)) { (levels(level_table)) }
            }
        }
    }
}

fn indexes(violation: &ViolationPanel) -> Vec<u64> {
    violation.operations.iter().map(|operation| operation.index).collect()
}

fn levels(LevelTable { title, rows, proof }: LevelTable) -> Html {
    let rows = html! {
        @for row in &rows {
            tr { td { (row.result()) } td { (printable(&row.text())) } }
        }
    };
    html! { h3 { (title) } (table(&["result", "promises"], rows)) (paragraphs("note", proof.into_iter())) }
}

/// Renders a check's message with all its notes.
fn finding(check: &Check) -> Html {
    let warnings = check.warnings.iter().map(|warning| format!("Warning: {warning}"));
    let undecided = check.unknown.iter().take(UNDECIDED_LIMIT).map(|unknown| {
        let key = unknown.key.as_ref().map_or_else(String::new, |key| format!("key {key}: "));
        format!(
            "{key}{}; {} states, {}",
            unknown.reason,
            thousands(unknown.explored),
            unknown.reached
        )
    });
    let strongest = check.strongest_level();
    let strongest = strongest.map(|level| format!("The strongest level that holds is {level}."));
    let examined = check.examined().map(|text| format!("Examined: {text}"));
    let untested = check.left_out().into_iter().map(|text| format!("Not tested: {text}"));
    let doubts = check.further_doubts().into_iter().map(|doubt| format!("Doubt: {}", doubt.text));
    let leads = check.leads().map(|text| format!("Lead: {text}"));
    let notes = doubts.chain(warnings).chain(leads).chain(examined).chain(untested);
    let notes = notes.chain(undecided).chain(strongest);
    html! { (prose(&check.message)) (paragraphs("note", notes)) }
}

/// Renders the remaining violations. They are collapsed, because they often have the same cause as the first.
pub(super) fn others(page: &Page) -> Html {
    // Several anomalies may come down to the same wrong answer, for the same reason.
    let mut seen_conflicts = BTreeSet::new();
    let mut others = Vec::new();
    for (number, violation) in page.violations.iter().enumerate() {
        let is_new = match (violation.explanation.culprit, violation.explanation.contradicted) {
            (Some(culprit), Some(contradicted)) => seen_conflicts.insert((culprit, contradicted)),
            _ => true,
        };
        // The first violation is already on the first screen.
        if is_new && number > 0 {
            others.push((number, violation));
        }
    }

    html! {
        @if !others.is_empty() {
            section id="others" {
                h2 { (counted(others.len() as u64, "more violation")) }
                @for (number, violation) in others {
                    details id={ "violation-" (number + 1) } {
                        summary { (printable(&violation.explanation.headline)) }
                        (proof(number, violation, page.unit))
                    }
                }
            }
        }
    }
}

/// Renders a violation: a place for its drawing, the reasons, and its operations. `number` counts from 0.
fn proof(number: usize, violation: &ViolationPanel, unit: Unit) -> Html {
    let Explanation { reasons, circumstances, .. } = &violation.explanation;
    // The first sentences explain the edges of the cycle, and are numbered to match its arrows.
    let (arrows, rest) = reasons.split_at(violation.cycle.len().min(reasons.len()));
    let heading =
        |title: &str| html! { @if number == 0 { h2 { (title) } } @else { h3 { (title) } } };
    let heads = ["client", "operation", "from", "to", "state after it"];
    let rows = violation.operations.iter().zip(&violation.drawing.bars);

    html! {
        div class="proof" {
            @if !violation.drawing.bars.is_empty() {
                figure {
                    div class="drawing" data-violation=(number) {}
                    figcaption { (caption(violation)) }
                }
            }
            div class="reasons" {
                @if !reasons.is_empty() { (heading("Why this is wrong")) }
                @if !arrows.is_empty() { ol { @for reason in arrows { li { (printable(reason)) } } } }
                (paragraphs("reason", rest))
                @if !circumstances.is_empty() { (heading("The cluster at that time")) }
                (paragraphs("reason", circumstances))
            }
        }
        @if !violation.operations.is_empty() {
            details {
                summary { "The operations as a table" }
                (table(&heads, html! { @for (operation, bar) in rows { (row(operation, bar, &violation.explanation, unit)) } }))
            }
        }
    }
}

/// Returns the caption of a drawing: each sentence of the legend that applies to it.
fn caption(violation: &ViolationPanel) -> String {
    let drawing = &violation.drawing;
    let size = counted((drawing.bars.len() + drawing.omitted) as u64, drawing.noun);
    let size = format!("Only the first of the proof's {size} are drawn.");
    let legend = drawing.mark_legend();
    let has_bars_outside_cycle =
        !violation.cycle.is_empty() && violation.cycle.len() < drawing.bars.len();
    let has_states = drawing.bars.iter().any(|bar| !bar.state.is_empty());
    let parts = [
        (drawing.omitted > 0, size.as_str()),
        (!violation.exact, "A smaller proof may exist."),
        (violation.is_unconfirmed, "The proof is too hard for a second search to confirm."),
        (violation.begins_later, "Earlier operations are not shown."),
        (drawing.unit != Unit::None, "A bar lasts from a client's request to the answer."),
        (has_states, "The right column shows the state after each drawn operation."),
        (drawing.unit == Unit::Events, "The axis counts events; no clock was used."),
        (legend.is_some(), legend.unwrap_or_default()),
        (
            !violation.cycle.is_empty(),
            "An arrow means “must be ordered before”, because of a write-write (ww), write-read (wr) or read-write (rw) dependency, real time (rt) or the order of a process (p).",
        ),
        (has_bars_outside_cycle, "Grey transactions show the order of the writes."),
        (!drawing.gaps.is_empty(), "Hatched parts of the axis are compressed."),
    ];
    let parts: Vec<&str> =
        parts.iter().filter(|(applies, _)| *applies).map(|(_, text)| *text).collect();
    parts.join(" ")
}

fn row(operation: &ProofOperation, bar: &Bar, explanation: &Explanation, unit: Unit) -> Html {
    let node = operation.node.map_or_else(String::new, |node| format!(" → {node}"));
    let state =
        if bar.is_marked { format!("✗ {}", explanation.objection) } else { bar.state.clone() };
    html! {
        tr {
            td { (printable(&operation.process)) (node) }
            td { a href={ "#op-" (operation.index) } { (printable(&operation.text)) } " " (operation.outcome) }
            td { (position(operation.start, unit)) }
            td { @if let Some(end) = operation.end { (position(end, unit)) } @else { "unknown" } }
            td { (printable(&state)) }
        }
    }
}

fn actions(page: &Page, has_drawing: bool) -> Html {
    let buttons = [
        (!page.violations.is_empty(), "in-run", "Show in the whole run"),
        (true, "copy-markdown", "Copy as Markdown"),
        (has_drawing, "copy-svg", "Copy SVG"),
        (has_drawing, "save-svg", "Save SVG"),
        (page.counterexample.is_some(), "save-counterexample", "Save counterexample"),
    ];
    html! {
        div class="actions" {
            @for (applies, id, text) in buttons {
                @if applies { button type="button" id=(id) { (text) } }
            }
            span id="done" role="status" {}
        }
    }
}
