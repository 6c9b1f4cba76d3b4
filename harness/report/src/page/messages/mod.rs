//! What the nodes said to each other: the diagram of messages around a failure, and the traffic of each link.
//!
//! While a run lasts, each node writes raw records to a ring (`records::recorder::ring`). Once the verdict is known,
//! `window` cuts the rings down to `messages.jsonl`: `fates` pairs each message with its arrival, and `choice` decides
//! which messages are kept. This module embeds that file and the traffic from `network.json` in the page, where
//! `assets/messages.js` and `assets/links.js` draw them.

mod choice;
mod fates;
#[cfg(test)]
mod tests;
mod window;

pub use window::{Focus, MessageRecording, write_window};

use super::markup::paragraphs;
use maud::{Html, html};
use records::messages::{Message, MessageWindow};
use records::{LineFile, Record, RunFolder, ValueReader};
use serde_json::{Value, json};
use std::fs;

/// Renders the section of the messages, or nothing if the run has none.
pub(super) fn section(folder: Option<&RunFolder>) -> Html {
    let Some(folder) = folder else { return html! {} };
    let content = match LineFile::of_run(folder.messages(), "messages").open() {
        Record::Absent => return html! {},
        Record::Present(lines) => content(lines),
        Record::Unreadable(why) => {
            paragraphs("note", [format!("The file of the messages cannot be read: {why}.")])
        }
    };
    html! { section id="messages" { h2 { "Messages between the nodes" } (content) } }
}

/// Renders the whole lines of the file, and names the others.
fn content(mut lines: ValueReader) -> Html {
    let window = lines.header::<MessageWindow>();
    let messages = lines.values::<Message>();
    let problem = lines.damage().problem();
    html! {
        (paragraphs("note", problem.iter().map(|problem| format!("messages.jsonl {problem}."))))
        @if let Some(window) = window {
            (diagram(&window, &messages))
        } @else if problem.is_none() {
            (paragraphs("note", ["The file of the messages is empty."]))
        }
    }
}

fn diagram(window: &MessageWindow, messages: &[Message]) -> Html {
    html! {
        @if !messages.is_empty() {
            div class="toolbar" {
                label {
                    "Follow values "
                    input id="follow" type="search" value=(window.values.join(" "));
                }
                span class="note" {
                    "Time runs down · solid: delivered · dashed: held or late · ✕ not delivered · thick lane: leader"
                }
            }
            ul id="journeys" aria-live="polite" {}
            div id="diagram" role="region" tabindex="0" aria-label="Messages in the order of time" {}
            noscript { p class="note" { "The diagram needs JavaScript." } }
            (data("messages-data", &json!({"window": window, "messages": messages})))
        }
        (paragraphs("note", &window.notes))
    }
}

/// Renders the panel of the links' traffic, or nothing if the run had no packet network.
pub(super) fn links(folder: Option<&RunFolder>) -> Html {
    let text = folder.and_then(|folder| fs::read(folder.network_json()).ok());
    let network: Value =
        text.and_then(|text| serde_json::from_slice(&text).ok()).unwrap_or_default();
    html! {
        @if let Some(traffic) = network.get("traffic") {
            figure {
                figcaption {
                    b { "Links" }
                    " delivered bytes · above the line: from the first host, below: to it · "
                    "pale band: packets held · dark mark: packets dropped"
                }
                canvas id="links" tabindex="0" role="application"
                    aria-label="Traffic of each link; up and down read it" {}
                (data("links-data", traffic))
            }
        }
    }
}

/// Embeds data for a script. It has neither `<`, which could close the element, nor `#`, which the document escapes.
fn data(id: &str, value: &Value) -> Html {
    let text = value.to_string().replace('<', "\\u003c").replace('#', "\\u0023");
    html! { script type="application/json" id=(id) { (Html::from_already_escaped(text)) } }
}
