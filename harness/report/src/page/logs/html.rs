//! Renders the logs: the section under the proof as plain HTML, and the data from which `logs.js` lists the whole run.

use super::events::EventKind;
use super::excerpt::{Excerpt, LogRow, LogSummary};
use crate::log_text::seconds;
use crate::page::markup::{paragraphs, prose};
use maud::{Html, html};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use records::values::text::{counted, printable};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use verdict::explanation::Scene;

/// The characters that would end the path of a link.
const IN_LINK: &AsciiSet = &CONTROLS.add(b'#').add(b'?').add(b'%');

impl Excerpt {
    /// Renders the lines around the failure, and those that have no time. Empty if there are neither.
    pub(in crate::page) fn section(&self) -> Html {
        let has_stamps = self.logs.iter().any(|log| log.stamped_lines > 0);
        let scene = if has_stamps { self.scene.as_ref() } else { None };
        let unstamped: Vec<_> = self.logs.iter().filter(|log| !log.unstamped.is_empty()).collect();
        html! {
            @if scene.is_some() || !unstamped.is_empty() || !self.problems.is_empty() {
                section id="logs" {
                    h2 { "What the nodes logged" }
                    @if let Some(scene) = scene { (self.around(scene)) }
                    @if !unstamped.is_empty() { (self.without_times(&unstamped)) }
                    (paragraphs("note", &self.problems))
                    (self.links())
                }
            }
        }
    }

    /// Renders the lines and events around the failure, with the routine ones folded.
    fn around(&self, scene: &Scene) -> Html {
        let window = super::window(scene);
        let logged: u64 = self.logs.iter().map(|log| log.window_lines).sum();
        // Rows with a kind are events of the harness, not lines of a log.
        let embedded = self.window.iter().filter(|row| row.kind.is_none()).count() as u64;
        let omitted = logged - embedded + self.omitted_events;

        html! {
            p class="note" {
                "From " (seconds(*window.start())) " s to " (seconds(*window.end())) " s. "
                @if logged == 0 { "Nothing was logged in this time. " } @else {
                    mark { "★" } " marks errors and messages that occur only around the failure. "
                    "Routine lines are folded. "
                }
                "Rows with a label come from the harness."
                @if let Some(legend) = &self.legend { " " (legend) }
            }
            @if !self.situation.is_empty() {
                p class="situation" { b { "At " (seconds(scene.opening)) " s: " } (printable(&self.situation.join("; "))) "." }
            }
            (self.window_rows())
            p class="note" {
                @if omitted > 0 { "The page leaves out " (counted(omitted, "line")) " of this time. " }
                code { "harness logs RUN --around violation" } " prints every line, and the other operations."
            }
        }
    }

    /// Renders the rows of the window. Each run of folded rows shares a fold.
    fn window_rows(&self) -> Html {
        html! {
            div class="log" {
                @for rows in self.window.chunk_by(|a, b| a.is_folded == b.is_folded) {
                    // A fold for one row would save no space.
                    @if rows[0].is_folded && rows.len() > 1 { (self.fold(rows)) }
                    @else { @for row in rows { (self.row(row)) } }
                }
            }
        }
    }

    fn fold(&self, rows: &[LogRow]) -> Html {
        let sources: BTreeSet<&str> = rows.iter().map(|row| row.source.as_str()).collect();
        let sources: Vec<&str> = sources.into_iter().filter(|name| !name.is_empty()).collect();
        html! {
            details {
                summary {
                    (counted(rows.len() as u64, "more line"))
                    @if !sources.is_empty() { " from " (printable(&sources.join(" "))) }
                }
                @for row in rows { (self.row(row)) }
            }
        }
    }

    /// Renders the time, the source and the text of a row. The logs cycle through five colours, the classes `s0` to `s4`.
    fn row(&self, row: &LogRow) -> Html {
        let class = match row.kind {
            Some(EventKind::Failure) => "failure",
            Some(EventKind::Proof) => "evidence",
            Some(EventKind::Fault | EventKind::Heal | EventKind::Exit) => "fault",
            _ if row.is_marked => "marked",
            _ if row.is_folded => "routine",
            _ => "",
        };
        let colour = self.logs.iter().position(|log| log.name == row.source);
        html! {
            p class=(class) {
                span { (seconds(row.time)) }
                b class=[colour.map(|at| format!("s{}", at % 5))] { (printable(&row.source)) }
                span {
                    @if let Some(kind) = row.kind { i { (kind.name()) } " " }
                    @if row.is_marked { "★ " }
                    @if row.kind.is_some() { (prose(&row.text)) } @else { (row.text) }
                }
            }
        }
    }

    /// Renders a fold for each log's unstamped lines. The fold of the first node in the failure is open.
    fn without_times(&self, logs: &[&LogSummary]) -> Html {
        let first =
            self.scene.as_ref().and_then(|scene| scene.nodes.first()).map(ToString::to_string);
        html! {
            p class="note" {
                "These lines have no times on the run's clock: an older version recorded the run, "
                "or the harness ended before they arrived."
            }
            @for log in logs {
                details open[first.as_ref() == Some(&log.name)] {
                    summary { "The last " (counted(log.unstamped.len() as u64, "line")) " of " (printable(&log.name)) }
                    div class="log" { @for line in &log.unstamped { p class="plain" { (line) } } }
                }
            }
        }
    }

    fn links(&self) -> Html {
        html! {
            p class="note whole-logs" {
                "Whole logs: "
                @for log in &self.logs {
                    a href=(utf8_percent_encode(&log.path, IN_LINK).to_string()) { (printable(&log.name)) } " "
                }
            }
        }
    }

    /// Renders the panel of the whole run, which the script fills. Empty if no line has a time.
    pub(in crate::page) fn panel(&self) -> Html {
        html! {
            @if !self.sample.is_empty() {
                div id="log-panel" {
                    div class="toolbar" {
                        b { "Log" }
                        label { "of " select id="log-source" { option value="" { "all" } } }
                        label { "containing " input id="log-search" type="search"; }
                        span id="log-count" role="status" {}
                    }
                    div id="log-lines" class="log" tabindex="0" role="region" aria-label="The log in the time in view" {}
                    (self.links())
                }
            }
        }
    }

    /// Returns the sample for the script. A line is an array of its time in microseconds, its log and its text.
    pub(in crate::page) fn data(&self) -> Value {
        let log = |row: &LogRow| self.logs.iter().position(|log| log.name == row.source);
        let lines = self.sample.iter().map(|row| json!([row.time.0 / 1_000, log(row), row.text]));
        json!({
            "names": self.logs.iter().map(|log| printable(&log.name)).collect::<Vec<_>>(),
            "total": self.logs.iter().map(|log| log.stamped_lines).sum::<u64>(),
            "lines": lines.collect::<Vec<_>>(),
        })
    }
}
