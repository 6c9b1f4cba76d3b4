//! The last sections of the page: what was tested, the settings, and the files of the run.

use super::markup::{facts, paragraphs, position, table};
use super::page::{FaultBand, Page};
use crate::output::terminal::status::thousands;
use crate::values::text::escape;

/// Suggested commands for a run folder. They use the placeholder `RUN`, because the folder may have
/// been moved.
const NEXT_STEPS: &str = "<p class=\"note\">With this folder as RUN, <code>harness check RUN</code> judges the run again, \
    and <code>harness run --replay RUN</code> repeats its plan with other timing.</p>\n";

pub(super) fn sections(page: &Page) -> String {
    let reasons = page.fault_coverage.values().flat_map(|class| &class.ineffective);
    format!(
        "<section id=\"coverage\">\n<h2>What was tested</h2>\n{}<div class=\"columns\">\n{}</div>\n{}{}{}</section>\n{}",
        facts(&page.facts),
        counts(page),
        paragraphs("note", reasons),
        facts(&page.coverage),
        faults(page),
        files(page)
    )
}

fn counts(page: &Page) -> String {
    let functions = page.counts.iter().map(|(f, count)| {
        [escape(f), thousands(count.ok), thousands(count.fail), thousands(count.info)]
    });
    let classes = page.fault_coverage.iter().map(|(class, count)| {
        let [injected, effective, healed, ok] =
            [count.injected, count.effective, count.healed, count.overlapped].map(thousands);
        [escape(class), injected, effective, healed, ok]
    });
    table(["function", "ok", "failed", "unknown"], functions)
        + &table(["fault", "injected", "had an effect", "healed", "ok meanwhile"], classes)
}

fn faults(page: &Page) -> String {
    if page.faults.is_empty() {
        return String::new();
    }
    let row = |fault: &FaultBand| {
        let effect = fault.effective.map_or("unknown", |had| if had { "yes" } else { "no" });
        [
            escape(&format!("{} {}", fault.fault, fault.detail)),
            escape(&fault.planned),
            position(fault.start, page.unit),
            fault.end.map_or_else(|| "never healed".to_owned(), |end| position(end, page.unit)),
            format!("{effect}: {}", escape(&fault.reason)),
        ]
    };
    let table = table(["fault", "planned", "from", "to", "effect"], page.faults.iter().map(row));
    format!("<details><summary>Every fault and its effect</summary>\n{table}</details>\n")
}

fn files(page: &Page) -> String {
    if page.files.is_empty() {
        return String::new();
    }
    let rows = page
        .files
        .iter()
        .map(|file| [format!("<a href=\"{0}\">{0}</a>", escape(&file.path)), escape(&file.about)]);
    let table = table(["file", "contents"], rows);
    format!("<section id=\"files\">\n<h2>Files</h2>\n{table}{NEXT_STEPS}</section>\n")
}
