//! The last sections of the page: the logged errors, what was tested, the settings, and the files of the run.

use crate::exhibits::logged_errors;
use crate::page::content::Page;
use crate::page::load::PageInputs;
use crate::page::markup::{facts, paragraphs, position, prose, table};
use crate::terminal::status::thousands;
use faults::Receipt;
use maud::{Html, html};
use records::plan::PlanRecord;
use records::values::text::printable;
use std::collections::BTreeMap;
use verdict::checks::coverage::classes::omitted_by_reason;

/// The maximum number of rows that show how the counts of moments grew.
const GROWTH_ROWS_LIMIT: usize = 10;
/// The maximum number of logged errors.
const ERROR_ROWS_LIMIT: usize = 30;

/// Returns the table of the errors that the nodes logged and survived, or nothing if there are none.
fn errors(inputs: &PageInputs) -> Html {
    let errors =
        inputs.folder.as_ref().map(|folder| logged_errors::read(folder, &inputs.observations));
    let errors = errors.unwrap_or_default();
    let rows = html! {
        @for error in errors.iter().take(ERROR_ROWS_LIMIT) {
            tr { td { (thousands(error.count as u64)) } td { (error.node_list()) } td { code { (error.text) } } }
        }
    };
    html! {
        @if !errors.is_empty() {
            section id="errors" {
                h2 { "Logged errors" }
                p class="note" {
                    "The nodes logged these errors and went on. A correct server also logs errors during faults."
                    @if errors.len() > ERROR_ROWS_LIMIT { " The logs have " (errors.len() - ERROR_ROWS_LIMIT) " more." }
                }
                (table(&["count", "nodes", "first occurrence"], rows))
            }
        }
    }
}

pub(super) fn sections(page: &Page, inputs: &PageInputs) -> Html {
    html! {
        (errors(inputs))
        (super::command_errors::section(&inputs.receipts))
        section id="coverage" {
            h2 { "What was tested" }
            (facts(&page.facts))
            div class="columns" { (counts(page)) }
            (facts(&page.coverage))
            @if !page.faults.is_empty() { (faults(page, &inputs.receipts)) }
            @if let Some(plan) = &inputs.plan { (omitted(plan)) }
            @if let Some(moments) = moments(inputs) { (moments) }
        }
        @if !page.files.is_empty() { (files(page)) }
    }
}

fn count_row(name: &str, counts: &[u64]) -> Html {
    html! { tr { td { (printable(name)) } @for count in counts { td { (thousands(*count)) } } } }
}

fn counts(page: &Page) -> Html {
    let functions = html! {
        @for (f, count) in &page.counts { (count_row(f, &[count.ok, count.fail, count.info])) }
    };
    table(&["function", "ok", "failed", "unknown"], functions)
}

fn omitted(plan: &PlanRecord) -> Html {
    let rows = html! {
        @for omitted in omitted_by_reason(plan) {
            tr { td { (printable(&omitted.fault)) } td { (prose(&omitted.reason)) } }
        }
    };
    table(&["omitted faults", "reason"], rows)
}

/// Renders how many moments the faults struck, and how that grew. `None` if the nodes reached no moment.
fn moments(inputs: &PageInputs) -> Option<Html> {
    let moments = inputs.verdict.as_ref()?.moments().filter(|moments| moments.seen > 0)?;
    let never = moments.seen.saturating_sub(moments.struck);
    let named = moments.never_struck.len();

    // The samples are thinned out from the end, so that the last one is always shown.
    let step = moments.growth.len().div_ceil(GROWTH_ROWS_LIMIT).max(1);
    let growth = html! {
        @for sample in moments.growth.iter().rev().step_by(step).rev() {
            tr { td { (sample.seconds) " s" } td { (sample.seen) } td { (sample.struck) } }
        }
    };

    Some(html! {
        h3 { "Moments" }
        p { "A fault, or a simulated crash on a copy of the disk, tested " (moments.struck) " of the " (moments.seen) " moments that the nodes reached." }
        p class="note" {
            "A moment is a disk operation, a kind of log line or a new connection. A schedule names one as its "
            code { "moment" } ". In a series, the counts include the earlier runs."
        }
        (table(&["after", "reached", "tested"], growth))
        @if never > 0 {
            details {
                summary { (never) " never tested" }
                ul { @for moment in &moments.never_struck { li { code { (printable(&moment.to_string())) } } } }
                @if never > named { p class="note" { "moments.json lists the other " (never - named) "." } }
            }
        }
    })
}

/// Renders a collapsed table of all faults. The `receipts` add which moment a fault struck, if any.
fn faults(page: &Page, receipts: &[Receipt]) -> Html {
    let strikes: BTreeMap<_, _> =
        receipts.iter().filter_map(|receipt| Some((receipt.id, receipt.strike()?))).collect();
    let rows = html! {
        @for fault in &page.faults {
            @let effect = fault.effective.map_or("unknown", |had| if had { "yes" } else { "no" });
            tr {
                td {
                    (printable(&format!("{} {}", fault.fault, fault.detail)))
                    (paragraphs("note", strikes.get(&fault.id).map(|strike| format!("hit {} {}", strike.node, strike.describe()))))
                }
                td { (printable(&fault.planned)) }
                td { (position(fault.start, page.unit)) }
                td { @if let Some(end) = fault.end { (position(end, page.unit)) } @else { "never healed" } }
                td { (effect) ": " (prose(&fault.reason)) }
            }
        }
    };

    let classes = html! {
        @for (class, count) in &page.fault_coverage {
            (count_row(class, &[count.injected, count.effective, count.healed, count.overlapped]))
        }
    };

    html! {
        details {
            summary { "Every fault and its effect" }
            (table(&["class", "injected", "had an effect", "healed", "ok meanwhile"], classes))
            (table(&["fault", "planned", "from", "to", "effect"], rows))
        }
    }
}

fn files(page: &Page) -> Html {
    let rows = html! {
        @for file in &page.files {
            @let path = printable(&file.path);
            tr { td { a href=(path) { (path) } } td { (prose(&file.about)) } }
        }
    };
    html! {
        section id="files" {
            h2 { "Files" }
            (table(&["file", "contents"], rows))
            // The commands use a placeholder, because the folder may have been moved.
            p class="note" {
                "With this folder as RUN, " code { "harness check RUN" } " judges the run again, and "
                code { "harness run --replay RUN" } " repeats its plan. Only a run with " code { "--exact" } " repeats its timing too."
            }
        }
    }
}
