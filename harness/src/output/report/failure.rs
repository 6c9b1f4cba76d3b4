//! The first screen of the page: the headline, and below it the counterexample or the reason for the verdict.

use super::markup::{badge, paragraphs, position, table};
use super::page::{Page, ProofOperation, ViolationPanel};
use crate::output::drawing::Unit;
use crate::output::terminal::status::count;
use crate::values::text::escape;

pub(super) fn first_screen(page: &Page) -> String {
    let named = page
        .facts
        .iter()
        .filter(|fact| ["workload", "system", "nodes"].contains(&fact.name.as_str()));
    let settings: String = named.map(|fact| format!("{}: {} · ", fact.name, fact.value)).collect();
    let promise = page.promise.as_ref().map_or(String::new(), |promise| {
        format!("<p class=\"promise\"><b>Broken promise:</b> {}</p>\n", escape(promise))
    });
    let (id, content) = match page.violations.first() {
        Some(violation) => ("violation", proof(0, violation, page)),
        None => ("verdict", paragraphs("summary", &page.paragraph)),
    };
    format!(
        "<section id=\"{id}\" class=\"top {}\" tabindex=\"-1\">\n<p class=\"run\">{} {}</p>\n<h1>{}</h1>\n{promise}{content}{}{}</section>\n",
        page.verdict,
        badge(page.verdict),
        escape(&(settings + &page.run)),
        escape(&page.headline),
        actions(page),
        paragraphs("note", page.notes.iter().map(|note| format!("Note: {note}"))),
    )
}

/// Renders the remaining violations. They are collapsed, because they often have the same cause as the first.
pub(super) fn others(page: &Page) -> String {
    if page.violations.len() < 2 {
        return String::new();
    }
    let folded = page.violations.iter().enumerate().skip(1).map(|(number, violation)| {
        let (headline, proof) =
            (escape(&violation.explanation.headline), proof(number, violation, page));
        format!(
            "<details id=\"violation-{}\"><summary>{headline}</summary>\n{proof}</details>\n",
            number + 1
        )
    });
    let title = count(page.violations.len() as u64 - 1, "more violation");
    format!("<section id=\"others\">\n<h2>{title}</h2>\n{}</section>\n", folded.collect::<String>())
}

fn proof(number: usize, violation: &ViolationPanel, page: &Page) -> String {
    let explanation = &violation.explanation;
    // The first sentences explain the edges of the cycle, and are numbered to match its arrows.
    let (arrows, rest) =
        explanation.reasons.split_at(violation.cycle.len().min(explanation.reasons.len()));
    let arrows: String =
        arrows.iter().map(|reason| format!("<li>{}</li>\n", escape(reason))).collect();
    let arrows = if arrows.is_empty() { arrows } else { format!("<ol>\n{arrows}</ol>\n") };
    let level = if number == 0 { 2 } else { 3 };
    let titled = |title, html: String| match html.is_empty() {
        true => html,
        false => format!("<h{level}>{title}</h{level}>\n{html}"),
    };
    format!(
        r#"<div class="proof">
<figure><div class="drawing" data-violation="{number}"></div>
<figcaption>{}</figcaption></figure>
<div class="reasons">
{}{}</div>
</div>
<details><summary>The operations as a table</summary>
{}</details>
"#,
        caption(violation),
        titled("Why this is wrong", arrows + &paragraphs("reason", rest)),
        titled("The cluster at that time", paragraphs("reason", &explanation.circumstances)),
        table(
            ["client", "operation", "from", "to", "state, counting only these operations"],
            violation.operations.iter().map(|operation| row(operation, page.unit))
        ),
    )
}

fn caption(violation: &ViolationPanel) -> String {
    let drawing = &violation.drawing;
    let size = count((drawing.bars.len() + drawing.omitted) as u64, "operation");
    let size = format!("The proof has {size}.");
    let parts = [
        (true, size.as_str()),
        (drawing.omitted > 0, "Only the first ones are drawn."),
        (!violation.exact, "A smaller proof may exist."),
        (violation.begins_later, "It starts from the state that earlier operations had left."),
        (drawing.unit != Unit::None, "A bar lasts from a client's request to the answer."),
        (drawing.unit == Unit::Events, "The axis counts events; no clock was used."),
        (!violation.cycle.is_empty(), "An arrow means “came before”."),
        (
            (1..drawing.bars.len()).contains(&violation.cycle.len()),
            "Grey transactions show the order of the writes.",
        ),
        (!drawing.gaps.is_empty(), "Hatched parts of the axis are compressed."),
    ];
    let parts: Vec<&str> =
        parts.iter().filter(|(applies, _)| *applies).map(|(_, text)| *text).collect();
    parts.join(" ")
}

fn row(operation: &ProofOperation, unit: Unit) -> [String; 5] {
    let node = operation.node.map_or_else(String::new, |node| format!(" → {node}"));
    let state = match (&operation.blocked, operation.place, &operation.states) {
        (Some(why), _, _) => format!("cannot come next: {why}"),
        (None, Some(place), Some((before, after))) => format!("step {place}: {before} ⇒ {after}"),
        _ => "–".to_owned(),
    };
    [
        escape(&operation.process) + &node,
        format!(
            "<a href=\"#op-{}\">{}</a> {}",
            operation.index,
            escape(&operation.text),
            operation.outcome
        ),
        position(operation.start, unit),
        operation.end.map_or_else(|| "unknown".to_owned(), |end| position(end, unit)),
        escape(&state),
    ]
}

fn actions(page: &Page) -> String {
    let has_drawing = !page.violations.is_empty();
    let buttons = [
        (has_drawing, "in-run", "Show in the whole run"),
        (true, "copy-markdown", "Copy as Markdown"),
        (has_drawing, "copy-svg", "Copy SVG"),
        (has_drawing, "save-svg", "Save SVG"),
        (page.counterexample.is_some(), "save-counterexample", "Save counterexample"),
    ];
    let buttons = buttons.iter().filter(|(applies, ..)| *applies);
    let buttons: String = buttons
        .map(|(_, id, text)| format!("<button type=\"button\" id=\"{id}\">{text}</button>\n"))
        .collect();
    format!("<div class=\"actions\">\n{buttons}<span id=\"done\" role=\"status\"></span>\n</div>\n")
}
