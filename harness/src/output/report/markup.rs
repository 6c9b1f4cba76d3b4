//! HTML building blocks shared by the report and the list of runs.

use super::page::Fact;
use crate::output::drawing::Unit;
use crate::values::text::escape;
use crate::verdicts::Verdict;

/// Returns a document with the style sheet. `body` is HTML.
pub(crate) fn document(title: &str, body: &str, script: &str) -> String {
    format!(
        r#"<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'">
<title>{}</title>
<style>
{}</style>
</head>
<body>
{body}<script>
"use strict";
{script}</script>
</body>
</html>
"#,
        escape(title),
        include_str!("assets/page.css")
    )
}

/// Renders a verdict with a symbol, so that colour is not the only cue.
pub(crate) fn badge(ruling: Verdict) -> String {
    let sign = match ruling {
        Verdict::Valid => '✓',
        Verdict::Unknown => '?',
        Verdict::Error => '!',
        Verdict::Invalid => '✗',
    };
    let word = ruling.to_string().to_uppercase();
    format!("<b class=\"badge {ruling}\"><span aria-hidden=\"true\">{sign}</span> {word}</b>")
}

/// Returns a table, or nothing if there are no rows. The cells are HTML.
pub(crate) fn table<const N: usize>(
    heads: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let rows: Vec<String> =
        rows.map(|row| format!("<tr><td>{}</td></tr>\n", row.join("</td><td>"))).collect();
    if rows.is_empty() {
        return String::new();
    }
    let heads = heads.map(|head| format!("<th scope=\"col\">{head}</th>")).concat();
    format!("<table>\n<thead><tr>{heads}</tr></thead>\n{}</table>\n", rows.concat())
}

/// Returns a paragraph for each text.
pub(crate) fn paragraphs(class: &str, texts: impl IntoIterator<Item = impl AsRef<str>>) -> String {
    texts
        .into_iter()
        .map(|text| format!("<p class=\"{class}\">{}</p>\n", escape(text.as_ref())))
        .collect()
}

pub(super) fn facts(facts: &[Fact]) -> String {
    let fact = |Fact { name, value }: &Fact| {
        format!("<div><dt>{}</dt><dd>{}</dd></div>\n", escape(name), escape(value))
    };
    format!("<dl class=\"facts\">\n{}</dl>\n", facts.iter().map(fact).collect::<String>())
}

/// Formats a position on the axis of the page.
pub(super) fn position(at: u64, unit: Unit) -> String {
    match unit {
        Unit::Time => format!("{:.4} s", at as f64 / 1e6),
        Unit::Events | Unit::None => format!("event {at}"),
    }
}
