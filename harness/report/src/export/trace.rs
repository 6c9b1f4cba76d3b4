//! Exports a run in the Trace Event format, for Perfetto: counterexamples, faults, nodes and all operations.
//!
//! Slices on one track must not overlap, so every process has a track, and concurrent faults get separate tracks.

use crate::drawing::describe;
use crate::page::AxisClock;
use crate::page::content::Page;
use history::{History, Outcome, Process};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The groups of tracks. The format calls them processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Group {
    Violations = 1,
    Faults,
    Nodes,
    Clients,
}

/// The lowest track ID. Track IDs must differ from group IDs, or Perfetto treats the track as the group's main
/// thread.
const FIRST_TRACK: usize = 10;

#[derive(Default)]
struct Trace {
    events: Vec<String>,
    tracks: BTreeMap<(Group, String), usize>,
}

impl Trace {
    /// Adds a slice to a track, and creates the track if it is new.
    ///
    /// The format calls a group a process (`pid`) and a track a thread (`tid`). `ph` is an event's type: `M` for
    /// metadata, `X` for a slice.
    fn slice(&mut self, group: Group, track: String, name: &str, span: (u64, u64), args: &Value) {
        let pid = group as u8;
        let next = FIRST_TRACK + self.tracks.len();
        let tid = *self.tracks.entry((group, track)).or_insert_with_key(|(_, track)| {
            // Metadata events name a track and its group when the track is first used.
            for (kind, name) in [("process_name", &format!("{group:?}")), ("thread_name", track)] {
                let event = json!({"ph": "M", "name": kind, "pid": pid, "tid": next, "args": {"name": name}});
                self.events.push(event.to_string());
            }
            next
        });
        let (start, end) = span;
        let length = end.saturating_sub(start);
        let event = json!({"ph": "X", "name": name, "pid": pid, "tid": tid, "ts": start, "dur": length, "args": args});
        self.events.push(event.to_string());
    }

    fn violations(&mut self, page: &Page) {
        for (number, violation) in (1..).zip(&page.violations) {
            let args = json!({"violation": violation.explanation.headline});
            for (operation, bar) in violation.operations.iter().zip(&violation.drawing.bars) {
                let track = format!("violation {number}, {}", operation.process);
                self.slice(
                    Group::Violations,
                    track,
                    &bar.text,
                    (operation.start, operation.end.unwrap_or(page.end)),
                    &args,
                );
            }
        }
    }

    /// Puts each fault on the first track that is free at its start.
    fn faults(&mut self, page: &Page) {
        // For each track, the end of its last fault.
        let mut ends: Vec<u64> = Vec::new();
        for fault in &page.faults {
            let lane = ends.iter().position(|end| *end <= fault.start).unwrap_or(ends.len());
            ends.resize(ends.len().max(lane + 1), 0);
            ends[lane] = fault.end.unwrap_or(page.end);
            let name = format!("{} {}", fault.fault, fault.detail);
            let args = json!({"effective": fault.effective, "evidence": fault.reason});
            self.slice(
                Group::Faults,
                format!("faults {}", lane + 1),
                &name,
                (fault.start, ends[lane]),
                &args,
            );
        }
    }
}

pub(crate) fn trace(page: &Page, history: &History, clock: AxisClock) -> String {
    let mut trace = Trace::default();
    trace.violations(page);
    trace.faults(page);

    for lane in &page.nodes {
        for stretch in &lane.stretches {
            trace.slice(
                Group::Nodes,
                lane.node.to_string(),
                &stretch.role,
                (stretch.start, stretch.end),
                &json!({"term": stretch.term}),
            );
        }
    }

    for operation in
        history.operations.iter().filter(|operation| operation.process != Process::Nemesis)
    {
        let (outcome, error) = match &operation.outcome {
            Outcome::Ok { .. } => ("ok", None),
            Outcome::Fail { error, .. } => ("fail", error.as_deref()),
            Outcome::Info { error, .. } => ("info", error.as_deref()),
        };
        let index = operation.index;
        let key = operation.key.as_deref();
        let node = operation.node;
        let args =
            json!({"index": index, "key": key, "node": node, "outcome": outcome, "error": error});

        let (start, end) = clock.span(operation);
        let name = describe(history, operation);
        trace.slice(
            Group::Clients,
            operation.process.to_string(),
            &name,
            (start, end.unwrap_or(page.end)),
            &args,
        );
    }

    format!("{{\"traceEvents\":[\n{}\n]}}\n", trace.events.join(",\n"))
}
