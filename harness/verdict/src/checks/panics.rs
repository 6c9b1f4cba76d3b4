//! Finds panics that no parser has recognised, and that their process survived.
//!
//! A logger may print a panic in any form, so such a line proves no crash. But a task may have died.

use crate::Doubt;
use crate::evidence::RunEvidence;
use crate::evidence::facts::Facts;
use crate::failures::shape;
use faults::registry;
use history::{Nanos, NodeId};
use records::event::Phase;
use records::logs::{LogFile, LogReader};
use records::values::text::{label, without_colours};
use records::{ExitCause, Observed};
use regex::bytes::Regex;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// How long a process may take to end after a fatal panic.
const EXIT_NANOS: u64 = 5_000_000_000;
const LINE_BYTES: u64 = 2_048;
const QUOTE_LIMIT: usize = 200;
/// How many different lines of one node give a doubt.
const DOUBT_LIMIT: usize = 10;
const REMEDY: &str =
    "`harness logs` shows the line; if it is a crash, let the process exit after a panic";

/// The word stands alone, and is no part of a name such as `panic_on_error` or `panic.go`.
static PANIC: LazyLock<Regex> = LazyLock::new(|| {
    Regex::new(r#"(?i-u)(^|[\s"'\[(=])panic(ked)?($|[\s"'\]):,!])"#).expect("the pattern is valid")
});

/// Returns a doubt for each different line that reports a panic during the work or the recovery.
pub(super) fn doubts(evidence: &RunEvidence<'_>) -> Vec<Doubt> {
    let facts = &evidence.facts;
    let (Some(folder), Some(work)) = (evidence.folder, facts.phase(Phase::Work)) else {
        return Vec::new();
    };
    let stop = facts.phase(Phase::Stop).unwrap_or(Nanos(u64::MAX));

    let mut doubts = Vec::new();
    for node in (1..=facts.nodes).map(NodeId) {
        let log = LogFile { name: node.to_string(), path: folder.node_log(node) };
        let Ok(mut reader) = LogReader::open(&log, LINE_BYTES) else { continue };
        // A line from before the work, such as a list of settings, may come again at each restart.
        let mut seen = BTreeSet::new();
        while seen.len() < DOUBT_LIMIT
            && let Ok(Some(line)) = reader.next_line()
        {
            let Some(time) = line.time.filter(|_| PANIC.is_match(&line.bytes)) else { continue };
            let text = String::from_utf8_lossy(&line.bytes);
            let text = without_colours(text.trim());
            if time < stop
                && !is_explained(facts, node, time, &text)
                && seen.insert(shape(&text))
                && time >= work
            {
                let text =
                    format!("{node} logged a panic, and went on: {}", label(&text, QUOTE_LIMIT));
                doubts.push(Doubt::suspicious(text, REMEDY));
            }
        }
    }
    doubts
}

/// Returns whether the check `crashes` has judged the panic that logged `text` at `time`, or errors or damage of the node's disk allow it.
fn is_explained(facts: &Facts<'_>, node: NodeId, time: Nanos, text: &str) -> bool {
    let is_judged = facts.observations.iter().any(|seen| match &seen.what {
        Observed::SurvivedPanic { node: panicked, log } => {
            // The stored lines may be shortened.
            let mut headings = log.iter().filter(|line| PANIC.is_match(line.as_bytes()));
            *panicked == node && headings.any(|line| shape(text).contains(&shape(line)))
        }
        Observed::Exit { node: ended, cause, .. } => {
            let is_own = !matches!(cause, ExitCause::Fault | ExitCause::Stop);
            let is_near = seen.time.0.abs_diff(time.0) <= EXIT_NANOS;
            *ended == node && is_own && is_near && is_same_process(facts, node, time, seen.time)
        }
        _ => false,
    });
    let mut earlier = facts.injections.iter().filter(|fault| fault.began <= time);
    is_judged
        || earlier.any(|fault| {
            let damages =
                registry::by_name(&fault.fault).is_some_and(|fault| fault.class().damages_files);
            fault.nodes.contains(&node)
                && (damages || fault.fault == faults::class_name::DISK_ERROR)
        })
}

/// Returns whether the process that `logged` a line is the one that `exited`. Its last line may arrive after its exit.
fn is_same_process(facts: &Facts<'_>, node: NodeId, logged: Nanos, exited: Nanos) -> bool {
    !facts.observations.iter().any(|seen| match seen.what {
        Observed::Exit { node: ended, .. } => {
            ended == node && (logged..exited).contains(&seen.time)
        }
        Observed::Ready { node: started } => {
            started == node && (exited..logged).contains(&seen.time)
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::write_log;
    use history::{Header, History, Order};
    use records::{Observation, RecordedStatus, RunFolder};

    #[test]
    fn a_panic_that_nothing_has_judged_is_a_doubt() {
        let parsed = "thread 'a' panicked at src/log.rs:1:2:";
        let unparsed = "ERROR task panicked: no such entry";
        let seen = |seconds: u64, what| Observation { time: Nanos(seconds * 1_000_000_000), what };
        let exit = |cause| Observed::Exit {
            node: NodeId(1),
            status: RecordedStatus::Code(1),
            cause,
            asks_restart: false,
            log: Vec::new(),
        };
        let observations = &[
            seen(2, Observed::Phase { phase: Phase::Work }),
            seen(3, Observed::SurvivedPanic { node: NodeId(1), log: vec![parsed.to_owned()] }),
            seen(20, exit(ExitCause::Fault)),
            seen(22, exit(ExitCause::Unexplained)),
            seen(24, Observed::Ready { node: NodeId(1) }),
            seen(29, Observed::Phase { phase: Phase::Stop }),
        ];
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();

        // Each line of the log comes with its second. `count` is the number of doubts.
        for (log, count, why) in [
            (&[(3, parsed)][..], 0, "it is a finding"),
            (&[(3, parsed), (4, unparsed), (5, unparsed)], 1, "a finding excuses no other panic"),
            (&[(4, "panic_on_error=false in panic.go")], 0, "the word is part of a name"),
            (&[(1, "on error: panic"), (4, "on error: panic")], 0, "each start prints it"),
            (&[(21, unparsed)], 0, "its process has crashed, which is a finding"),
            (&[(19, unparsed)], 1, "its process was killed, and only the next one has crashed"),
            (&[(23, unparsed)], 0, "the last line of the crashed process has arrived late"),
            (&[(25, unparsed)], 1, "only the previous process has crashed"),
            (&[(30, unparsed)], 0, "the node was told to stop"),
        ] {
            let results = tempfile::tempdir().unwrap();
            let folder = RunFolder::at(&results.path().join("run"));
            let lines = log.iter().map(|(second, line)| (second * 1_000, (*line).to_owned()));
            write_log(&folder, "n1", lines);

            let facts = Facts { observations, nodes: 1, ..Facts::of(&history) };
            let evidence = RunEvidence { folder: Some(&folder), ..RunEvidence::of(facts) };
            assert_eq!(doubts(&evidence).len(), count, "{why}");
        }
    }
}
