//! Proposes the narrowest entries of `[[known]]` that would accept a failure.

use super::entry::{KnownEntry, LogPattern};
use super::groups::{FailureGroup, Occurrence};
use super::known::accepts;
use records::values::text::printable;
use report::terminal::style::escaped;
use std::cmp::Reverse;

/// How many entries are proposed for one failure.
const ENTRY_LIMIT: usize = 10;

/// Returns an entry for each finding of the latest night that the earlier entries do not accept.
pub(super) fn entries(group: &FailureGroup<'_>) -> String {
    let mut findings = Vec::from_iter(group.latest());
    // A finding without a fault needs an entry that accepts the others too.
    findings.sort_by_key(|seen| (seen.is_under_neighbour(), !window(seen).is_empty()));

    let mut entries: Vec<KnownEntry> = Vec::new();
    for seen in findings {
        let is_accepted =
            entries.iter().any(|entry| accepts(entry, seen, &group.scope) == Some(true));
        let id = group.scope.qualify(&seen.failure.id());
        let entry = KnownEntry { id, log: pattern(seen), fault: fault(seen, group) };
        if !is_accepted && !entries.contains(&entry) && entries.len() < ENTRY_LIMIT {
            entries.push(entry);
        }
    }
    Vec::from_iter(entries.iter().map(as_toml)).join("\n")
}

fn as_toml(KnownEntry { id, log, fault }: &KnownEntry) -> String {
    let id = quoted(&printable(id));
    let mut text = format!("[[known]]\nid = {id}\nreason = \"why it may stay for now\"\n");
    if let Some(log) = log {
        text += "# Remove the parts that are there by chance, or that an edit may change.\n";
        text += &format!("log = {}\n", quoted(log.text()));
    }
    text.extend(fault.iter().map(|class| format!("fault = {}\n", quoted(class))));
    text
}

/// Returns the pattern of a crash, unless it has characters that a page must not show.
fn pattern(seen: &Occurrence<'_>) -> Option<LogPattern> {
    let pattern = &seen.failure.outputs.first()?.pattern;
    LogPattern::new(pattern).ok().filter(|_| escaped(pattern) == *pattern)
}

fn window<'a>(seen: &Occurrence<'a>) -> Vec<&'a String> {
    seen.failure.faults_in_window.iter().flatten().collect()
}

/// Returns the class in a finding's window that most windows have. Among equals, a measured cause comes first, and then
/// a suspect.
fn fault(seen: &Occurrence<'_>, group: &FailureGroup<'_>) -> Option<String> {
    let own = window(seen);
    let needs = group.cause.iter().flat_map(|measured| &measured.cause.needs);
    let classes = needs.chain(&seen.recorded.suspect_classes).chain(own.iter().copied());
    let share =
        |class: &&String| group.latest().iter().filter(|it| window(it).contains(class)).count();
    let classes = classes.filter(|class| own.contains(class) && escaped(class) == **class);
    classes.min_by_key(|class| Reverse(share(class))).cloned()
}

/// Quotes a text for TOML. Single quotes keep the backslashes of a pattern readable.
fn quoted(text: &str) -> String {
    if text.contains('\\') && !text.contains('\'') {
        format!("'{text}'")
    } else {
        // A string of JSON is a string of TOML too.
        serde_json::Value::from(text).to_string()
    }
}
