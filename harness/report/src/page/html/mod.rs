//! Renders the page as a single HTML document: the failure, the whole run, the logs, the checks and the details.
//!
//! Text and tables are written here. The scripts draw everything else into empty elements, from data that the
//! document contains as JSON. The document only refers to the files next to it and to nothing on the network.
//!
//! `failure` is the first screen, `raft` the section on the rules of Raft, `command_errors` that on the commands of
//! faults, and `details` the last sections.

mod command_errors;
mod details;
mod failure;
mod raft;
mod shards;

use super::build::timeline;
use super::clock::micros;
use super::content::Page;
use super::load::PageInputs;
use super::logs::Excerpt;
use super::markdown::markdown;
use super::markup::{document, paragraphs};
use super::messages;
use maud::{Html, html};
use records::values::text::printable;
use serde_json::{Value, json};

/// The scripts, in dependency order.
const SCRIPTS: [&str; 13] = [
    include_str!("../assets/data.js"),
    include_str!("../assets/axis.js"),
    include_str!("../assets/panels.js"),
    include_str!("../assets/charts.js"),
    include_str!("../assets/clients.js"),
    include_str!("../assets/violation.js"),
    include_str!("../assets/share.js"),
    include_str!("../assets/detail.js"),
    include_str!("../assets/logs.js"),
    include_str!("../assets/timeline.js"),
    include_str!("../assets/links.js"),
    include_str!("../assets/messages.js"),
    include_str!("../assets/page.js"),
];

/// Renders the whole document.
pub(crate) fn html(inputs: &PageInputs, page: &Page) -> String {
    let title = format!("{} · {}", page.title, page.run);
    let logs = Excerpt::load(inputs, page);
    document(&title, body(page, &logs, inputs), Some(data(inputs, page, &logs)), &SCRIPTS.concat())
}

/// Renders everything that can be read without scripts.
pub(super) fn body(page: &Page, logs: &Excerpt, inputs: &PageInputs) -> Html {
    let folder = inputs.folder.as_ref();
    html! {
        main {
            (failure::first_screen(page, inputs))
            // This section has the proof of a broken rule.
            (raft::section(&page.checks))
            section id="timeline" tabindex="-1" {
                (Html::from_already_escaped_const(include_str!("../assets/timeline.html")))
                (paragraphs("note", Some(&page.operations.sampled).filter(|note| !note.is_empty())))
                (messages::links(folder))
                (logs.panel())
            }
            (failure::exchange_table(page))
            (logs.section())
            (messages::section(folder))
            (failure::checks(page))
            (failure::others(page))
            (shards::shards(folder))
            (details::sections(page, inputs))
            (Html::from_already_escaped_const(include_str!("../assets/legend.html")))
        }
    }
}

/// Returns the data for the scripts. All text is made printable, except the Markdown and the counterexample
/// that the page exports.
fn data(inputs: &PageInputs, page: &Page, logs: &Excerpt) -> Value {
    let mut data = json!(page);
    data["versions"] = timeline::versions(inputs.plan.as_ref(), &inputs.receipts);
    data["clients"] = inputs.clients().len().into();
    data["kinds"] = kinds_by_node(inputs);
    // Only the axis of a run is sure to show the recorded times.
    let is_run = inputs.folder.is_some();
    if is_run && let Some(scene) = inputs.scene() {
        data["scene"] = json!({ "start": micros(scene.from), "end": micros(scene.to) });
    }
    make_printable(&mut data);
    data["logs"] = logs.data();
    data["markdown"] = markdown(inputs, page).into();
    data["counterexample"] = page.counterexample.clone().into();
    data
}

/// Returns an object with the name of each node's kind.
fn kinds_by_node(inputs: &PageInputs) -> Value {
    let mut kinds = json!({});
    for planned in inputs.plan.iter().flat_map(|plan| &plan.kinds) {
        for node in &planned.kind.nodes {
            kinds[node.to_string()] = json!(planned.kind.name);
        }
    }
    kinds
}

fn make_printable(value: &mut Value) {
    match value {
        Value::String(text) => *text = printable(text),
        Value::Array(items) => items.iter_mut().for_each(make_printable),
        Value::Object(fields) => fields.values_mut().for_each(make_printable),
        _ => {}
    }
}
