//! Finds the leads of a pass: signs of a defect that prove nothing, and so never change the verdict.
//!
//! A healthy server logs errors during a fault, while it recovers, and when it refuses a client. An error is therefore a
//! lead only if it is new since the faults, and goes on while the cluster serves and nothing disturbs it.

use crate::evidence::RunEvidence;
use crate::evidence::facts::{Facts, ok_operations};
use crate::{Check, CheckName, Remark, Verdict, VerdictDocument};
use faults::Moment;
use history::{Nanos, NodeId, Operation, Outcome};
use records::RunFolder;
use records::event::Phase;
use records::logs::{LogFile, LogReader, error_message};
use records::values::text::{label, without_colours};
use std::collections::{BTreeMap, BTreeSet};

const LEAD_LIMIT: usize = 3;
/// How long the nodes may need to reconnect after the cluster serves again.
const GRACE_NANOS: u64 = 1_000_000_000;
/// The shortest calm period. An error from the first so much of the work belongs to the workload.
const CALM_NANOS: u64 = 3_000_000_000;
/// An error goes on through a period if it is in each of so many parts.
const PARTS: u64 = 3;
/// How many kinds of error are followed.
const KIND_LIMIT: usize = 10_000;
const LINE_BYTES: u64 = 2_048;
const QUOTED_CHARACTERS: usize = 200;

impl Check {
    pub fn leads(&self) -> impl Iterator<Item = String> {
        self.details.leads.iter().map(|lead| lead.text.clone())
    }
}

/// Lists the first leads in the check `crashes`, if the run is valid.
pub(super) fn add(document: &mut VerdictDocument, evidence: &RunEvidence<'_>) {
    let crashes = document.checks.iter_mut().find(|check| check.is(CheckName::Crashes));
    let (Verdict::Valid, Some(check), Some(folder)) = (document.verdict, crashes, evidence.folder)
    else {
        return;
    };
    let growth =
        records::growth::read(folder).into_iter().map(|growth| ("growth", growth.to_string()));
    let errors = lasting_errors(folder, &evidence.facts).into_iter().map(|text| ("error", text));
    for (code, text) in growth.chain(errors).take(LEAD_LIMIT) {
        check.details.leads.push(Remark { code: code.to_owned(), text });
    }
}

/// A time without faults in which the cluster served.
struct CalmPeriod<'a> {
    from: Nanos,
    to: Nanos,
    operations: &'a [Operation],
}

impl<'a> CalmPeriod<'a> {
    /// Returns the calm part of the time between two faults. It begins when the last node has begun to serve.
    fn between(healed: Nanos, to: Nanos, all: &'a [Operation]) -> Option<Self> {
        let position = |time| all.partition_point(|operation| operation.invoked < time);
        let operations = all.get(position(healed)..position(to))?;
        let mut first_answers = BTreeMap::new();
        for (operation, time) in ok_operations(operations) {
            first_answers.entry((operation.node, operation.f.as_str())).or_insert(time);
        }
        let all_serving = first_answers.into_values().max()?;
        let from = Nanos(all_serving.0 + GRACE_NANOS);
        let is_long_enough = from.0 + CALM_NANOS <= to.0;
        is_long_enough.then_some(Self { from, to, operations })
    }

    /// Returns whether each of the [`PARTS`] equal parts of the period contains one of the times.
    fn is_filled_by(&self, times: impl Iterator<Item = Nanos>) -> bool {
        let inside = times.filter(|time| (self.from..self.to).contains(time));
        let length = self.to.0 - self.from.0;
        let parts = inside.map(|time| (time.0 - self.from.0) * PARTS / length);
        BTreeSet::from_iter(parts).len() as u64 == PARTS
    }

    /// Returns whether the node's clients kept getting errors, which the node may have logged too.
    fn has_client_errors(&self, node: NodeId) -> bool {
        let failed = self.operations.iter().filter(|operation| match &operation.outcome {
            Outcome::Ok { .. } => false,
            Outcome::Fail { error, .. } if error.as_deref() == Some(workloads::MISMATCH) => false,
            _ => operation.node.is_none_or(|asked| asked == node),
        });
        self.is_filled_by(failed.map(|operation| operation.invoked))
    }
}

/// Returns the calm periods between the faults, and between the last fault and the stop.
fn calm_periods<'a>(facts: &Facts<'a>) -> Vec<CalmPeriod<'a>> {
    let never = Nanos(u64::MAX);
    let faults = facts.injections.iter().map(|fault| (fault.began, fault.end.unwrap_or(never)));
    let mut disturbances =
        Vec::from_iter(faults.chain(facts.phase(Phase::Stop).map(|stop| (stop, never))));
    disturbances.sort_unstable();
    let mut periods = Vec::new();
    // Faults may overlap, so `last_heal` is the latest end of all faults so far.
    let mut last_heal = None;
    for (began, end) in disturbances {
        if let Some(healed) = last_heal {
            periods.extend(CalmPeriod::between(healed, began, &facts.history.operations));
        }
        last_heal = last_heal.max(Some(end));
    }
    periods
}

/// The lines of one kind in the log of one node.
struct Occurrences {
    first_message: String,
    times: Vec<Nanos>,
}

/// Returns the errors in the nodes' logs, by their kind and then by node.
fn read_errors(folder: &RunFolder, nodes: u16) -> BTreeMap<Moment, BTreeMap<NodeId, Occurrences>> {
    let mut kinds = BTreeMap::<_, BTreeMap<_, _>>::new();
    for node in (1..=nodes).map(NodeId) {
        let log = LogFile { name: node.to_string(), path: folder.node_log(node) };
        let Ok(mut reader) = LogReader::open(&log, LINE_BYTES) else { continue };
        while kinds.len() < KIND_LIMIT
            && let Ok(Some(line)) = reader.next_line()
        {
            let message = error_message(&without_colours(&String::from_utf8_lossy(&line.bytes)));
            let (Some(message), Some(time)) = (message, line.time) else { continue };
            let of_node = kinds.entry(Moment::of_line(&message)).or_default().entry(node);
            let first = Occurrences { first_message: message, times: Vec::new() };
            of_node.or_insert(first).times.push(time);
        }
    }
    kinds
}

/// Describes each kind of error that is new and lasts through a calm period, the oldest first.
fn lasting_errors(folder: &RunFolder, facts: &Facts<'_>) -> Vec<String> {
    let periods = calm_periods(facts);
    if periods.is_empty() {
        return Vec::new();
    }
    let first_fault = facts.injections.iter().map(|fault| fault.began).min().unwrap_or_default();
    let work = facts.phase(Phase::Work).unwrap_or_default();
    // A kind of error is new if no node logged it before the first fault, or in the first `CALM_NANOS` of the work.
    let new_from = first_fault.max(Nanos(work.0 + CALM_NANOS));
    let mut leads = BTreeSet::new();
    for by_node in read_errors(folder, facts.nodes).into_values() {
        let is_new = by_node.values().all(|lines| lines.times[0] >= new_from);
        if !is_new {
            continue;
        }
        // Each kind is described once, for the first node on which it lasted.
        let lead = by_node.iter().find_map(|(node, lines)| lasting_error(*node, lines, &periods));
        leads.extend(lead);
    }
    leads.into_iter().map(|(_, text)| text).collect()
}

/// If a node's error lasted through a calm period, returns when it was first logged and its description.
fn lasting_error(
    node: NodeId,
    occurrences: &Occurrences,
    periods: &[CalmPeriod<'_>],
) -> Option<(Nanos, String)> {
    let Occurrences { first_message, times } = occurrences;
    // An error that the clients kept getting too may only be the node's record of their requests.
    let period = periods.iter().find(|period| {
        period.is_filled_by(times.iter().copied()) && !period.has_client_errors(node)
    })?;
    let first_logged = times[0];
    let since = first_logged.as_seconds();
    let from = period.from.max(first_logged).as_seconds();
    let to = period.to.as_seconds();
    let text = format!(
        "{node} logged a new error at {since:.1} s, and went on without a fault from {from:.1} to {to:.1} s: {}",
        label(first_message, QUOTED_CHARACTERS)
    );
    Some((first_logged, text))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::evidence::facts::Injection;
    use history::{Header, History, Order};
    use records::{Observation, Observed, write_text};
    use serde_json::json;
    use std::ops::Range;

    const SECOND: u64 = 1_000_000_000;

    /// Returns a read for each second of the run.
    fn history(is_served: fn(u64) -> bool) -> History {
        let events = (0..40).map(|index| {
            let second = index / 2;
            let end = if is_served(second) { "ok" } else { "fail" };
            let event = json!({ "index": index, "time": second * SECOND, "process": 0, "node": "n1",
                "type": if index % 2 == 0 { "invoke" } else { end }, "f": "read", "key": "k", "value": null });
            serde_json::from_value(event).unwrap()
        });
        History::from_events(Header::new("kv"), Vec::from_iter(events), Order::Time).unwrap()
    }

    /// Counts the leads of a run of 20 s with a fault from 5 to 8 s. Its node logs the `text` in each of the `seconds`.
    /// `is_served` says whether the read of a second succeeds.
    fn count(text: &str, seconds: Range<u64>, is_served: fn(u64) -> bool) -> usize {
        let directory = tempfile::tempdir().unwrap();
        let folder = RunFolder::at(directory.path());
        folder.create_node(NodeId(1)).unwrap();

        let mut log = String::new();
        let mut index = "{\"times\":1}\n".to_owned();
        for second in seconds {
            log += &format!("{text} {second}\n");
            index += &format!("[{},{}]\n", second * SECOND, log.len());
        }
        write_text(&folder.logs()[0].path, &log).unwrap();
        write_text(&folder.logs()[0].index(), &index).unwrap();

        let fault = Injection {
            began: Nanos(5 * SECOND),
            end: Some(Nanos(8 * SECOND)),
            ..Injection::default()
        };
        let stop =
            Observation { time: Nanos(20 * SECOND), what: Observed::Phase { phase: Phase::Stop } };
        let history = history(is_served);
        let facts =
            Facts { nodes: 1, injections: &[fault], observations: &[stop], ..Facts::of(&history) };

        let mut document =
            VerdictDocument::of("run", vec![Check::new("crashes", Verdict::Valid, "")]);
        add(&mut document, &RunEvidence { folder: Some(&folder), ..RunEvidence::of(facts) });
        document.checks[0].leads().count()
    }

    #[test]
    fn an_error_is_a_lead_if_it_is_new_and_outlasts_the_recovery() {
        assert_eq!(
            count("ERROR stuck", 6..20, |_| true),
            1,
            "the error begins in the fault and never stops"
        );
        // Four errors exceed the limit. In each of the other cases, the text says why it is no lead.
        assert_eq!(count("ERROR w\nERROR x\nERROR y\nERROR z", 6..20, |_| true), LEAD_LIMIT);
        assert_eq!(count("INFO no error", 6..20, |_| true), 0);
        assert_eq!(count("ERROR older than the fault", 4..20, |_| true), 0);
        assert_eq!(count("ERROR ends by itself", 6..15, |_| true), 0);
        // The cluster serves only from 17 s on, which leaves no calm period of 3 s.
        assert_eq!(count("ERROR slow recovery", 6..20, |second| second > 16), 0);
        // Every other read fails, so the node may only be logging those requests.
        assert_eq!(count("ERROR told to clients", 6..20, |second| second % 2 == 0), 0);
    }
}
