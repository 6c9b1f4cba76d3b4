//! HTML building blocks shared by the report, the page of a night and the list of runs.
//!
//! `maud` escapes markup. Recorded text must also pass through [`printable`], which escapes control characters and
//! limits its length.

use super::content::Fact;
use crate::drawing::Unit;
use maud::{DOCTYPE, Html, html};
use records::values::text::printable;
use serde_json::Value;
use verdict::Verdict;

const STYLE: &str = concat!(include_str!("assets/page.css"), include_str!("assets/messages.css"));
const SECURITY_POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'";

/// Returns a document with the style sheet. The script finds `data` as JSON in the element with the id `data`.
pub fn document(title: &str, body: Html, data: Option<Value>, script: &str) -> String {
    // In a printed document, `##[` would start a workflow command of GitHub.
    let inert =
        |markup: Html| Html::from_already_escaped(markup.into_string().replace("##[", "##&#91;"));
    let document = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy" content=(SECURITY_POLICY);
                (inert(html! { title { (printable(title)) } }))
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                (inert(body))
                @if let Some(data) = data {
                    // A script element does not decode entities. Without `<`, the JSON cannot close the element.
                    script type="application/json" id="data" {
                        (Html::from_already_escaped(data.to_string().replace('<', "\\u003c")))
                    }
                }
                script { (Html::from_already_escaped(format!("\"use strict\";\n{script}"))) }
            }
        }
    };
    document.into_string() + "\n"
}

/// Returns whether a text is a page that [`document`] has made.
pub fn is_document(text: &str) -> bool {
    let empty = document("", html! {}, None, "");
    empty.split_once(SECURITY_POLICY).is_some_and(|(start, _)| text.starts_with(start))
}

/// Returns the symbol of a verdict, so that colour is not the only cue.
pub fn sign(verdict: Verdict) -> char {
    match verdict {
        Verdict::Valid => '✓',
        Verdict::Unknown => '?',
        Verdict::Error => '!',
        Verdict::Invalid => '✗',
    }
}

pub fn badge(verdict: Verdict) -> Html {
    let word = verdict.to_string();
    html! {
        b class={ "badge " (word) } {
            span aria-hidden="true" { (sign(verdict)) } " " (word.to_uppercase())
        }
    }
}

/// Returns a table, or nothing if there are no rows.
pub fn table(heads: &[&str], rows: Html) -> Html {
    let rows = rows.into_string();
    html! {
        @if !rows.is_empty() {
            table {
                thead { tr { @for head in heads { th scope="col" { (head) } } } }
                (Html::from_already_escaped(rows))
            }
        }
    }
}

/// Renders a sentence, with its spans in backticks as code. A sentence with an unpaired backtick stays as it is.
pub(super) fn prose(text: &str) -> Html {
    let text = printable(text);
    let is_paired = text.matches('`').count().is_multiple_of(2);
    html! {
        @for (place, part) in text.split(|c| is_paired && c == '`').enumerate() {
            @if place % 2 == 1 { code { (part) } } @else { (part) }
        }
    }
}

/// Returns a paragraph for each text.
pub fn paragraphs(class: &str, texts: impl IntoIterator<Item = impl AsRef<str>>) -> Html {
    html! { @for text in texts { p class=(class) { (prose(text.as_ref())) } } }
}

pub(super) fn facts(facts: &[Fact]) -> Html {
    html! {
        dl class="facts" {
            @for fact in facts {
                div { dt { (printable(&fact.name)) } dd { (printable(&fact.value)) } }
            }
        }
    }
}

/// Formats a position on the axis of the page.
pub(super) fn position(at: u64, unit: Unit) -> String {
    match unit {
        Unit::Time => format!("{:.4} s", at as f64 / 1e6),
        Unit::Events | Unit::None => format!("event {at}"),
    }
}
