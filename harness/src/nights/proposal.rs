//! Proposes the entry of `[[known]]` that would accept a failure.
//!
//! The conditions are comments. What the runs have in common is only a guess at what the failure needs, and a pattern
//! accepts more than one id, so the user turns them on.

use super::groups::FailureGroup;
use reader::output::terminal::style::escaped;
use records::values::text::printable;

pub(super) fn entry(id: &str, group: &FailureGroup<'_>) -> String {
    // A string of JSON is a string of TOML too.
    let id = serde_json::Value::from(printable(id));
    let mut text = format!("[[known]]\nid = {id}\nreason = \"why it may stay for now\"\n");
    if let Some(pattern) = pattern(group) {
        text += "# To accept exactly the crashes that print this, whatever their id:\n";
        text += &format!("# log = {}\n", quoted(pattern));
    }
    if let Some(class) = fault(group) {
        text += "# To accept the failure only with this fault in its window:\n";
        text += &format!("# fault = {}\n", quoted(class));
    }
    text
}

/// Returns the pattern of the example, unless it has characters that a page must not show.
fn pattern<'a>(group: &FailureGroup<'a>) -> Option<&'a str> {
    let pattern = &group.example().failure.outputs.first()?.pattern;
    (!pattern.is_empty() && escaped(pattern) == *pattern).then_some(pattern)
}

/// Returns a class that the windows of all runs have. A measured cause comes first, and then a suspect.
fn fault<'a>(group: &FailureGroup<'a>) -> Option<&'a str> {
    let example = group.example();
    let needs = group.cause.iter().flat_map(|measured| &measured.cause.needs);
    let in_window = example.failure.faults_in_window.iter().flatten();
    let mut classes = needs.chain(&example.recorded.suspect_classes).chain(in_window);
    let is_shared = |class: &&String| {
        let mut runs = group.latest().iter();
        runs.all(|seen| seen.has_fault(class) == Some(true) && seen.recurs_only_with(&[class]))
    };
    classes.find(is_shared).map(String::as_str).filter(|class| escaped(class) == *class)
}

/// Quotes a text for TOML. Single quotes keep the backslashes of a pattern readable.
fn quoted(text: &str) -> String {
    if text.contains('\\') && !text.contains('\'') {
        format!("'{text}'")
    } else {
        serde_json::Value::from(text).to_string()
    }
}
