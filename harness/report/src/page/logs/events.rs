//! What the harness itself recorded, as lines to put between those of the logs.

use crate::drawing::describe;
use crate::page::PageInputs;
use crate::page::content::{FaultBand, Page, RoleInterval, ViolationPanel};
use history::{History, Nanos, NodeId, Operation, Outcome};
use records::values::text::{duration, printable};
use records::{Ending, ExitCause, LineFile, Observed, Stated, Statement};
use verdict::explanation::{FirstSign, Origin};

/// What an event is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    Phase,
    Fault,
    Heal,
    /// A node was seen in another role or term.
    Role,
    /// A node was seen to lead.
    Leader,
    Ready,
    Exit,
    Assertion,
    Program,
    Operation,
    /// An operation of the first violation began or ended.
    Proof,
    /// What made the run invalid.
    Failure,
}

impl EventKind {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Phase => "phase",
            Self::Fault => "fault",
            Self::Heal => "heal",
            Self::Role | Self::Leader => "role",
            Self::Ready => "ready",
            Self::Exit => "exit",
            Self::Assertion => "assert",
            Self::Program => "program",
            Self::Operation => "op",
            Self::Proof => "proof",
            Self::Failure => "FAILURE",
        }
    }
}

/// Something that happened in a run, other than a line of a log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RunEvent {
    pub(crate) time: Nanos,
    /// The node or container. Empty if the event concerns the whole run.
    pub(crate) source: String,
    pub(crate) kind: EventKind,
    pub(crate) text: String,
}

impl RunEvent {
    fn new(time: Nanos, node: Option<NodeId>, kind: EventKind, text: &str) -> Self {
        let source = node.map(|node| node.to_string()).unwrap_or_default();
        Self { time, source, kind, text: printable(text) }
    }
}

/// Converts a time of the page.
pub(super) fn nanos(micros: u64) -> Nanos {
    Nanos(micros.saturating_mul(1_000))
}

/// Returns all events in the order of their times. Of the operations, only those of the first violation are included.
pub(crate) fn events(inputs: &PageInputs, page: &Page) -> Vec<RunEvent> {
    let mut events: Vec<RunEvent> = page.faults.iter().flat_map(of_fault).collect();
    events.extend(roles(page));
    events.extend(
        inputs
            .observations
            .iter()
            .filter_map(|observation| of_observation(observation.time, &observation.what)),
    );
    events.extend(statements(inputs).iter().filter_map(of_statement));
    events.extend(page.violations.first().into_iter().flat_map(of_proof));
    if let Some(scene) = inputs.scene() {
        events.extend(of_failure(scene.to, &page.headline, Origin::first_sign(&page.checks)));
    }
    events.sort_by_key(|event| event.time);
    events
}

/// Marks the failure at `time`. The `headline` describes the proof, so an earlier wrong answer gets its own words.
fn of_failure(time: Nanos, headline: &str, first_sign: Option<FirstSign>) -> Vec<RunEvent> {
    let event = |time, text: &str| RunEvent::new(time, None, EventKind::Failure, text);
    let Some(sign) = first_sign else { return vec![event(time, headline)] };
    let first = format!("first seen: {}", sign.answer);
    if sign.time < time {
        return vec![event(sign.time, &first), event(time, headline)];
    }
    let proved = sign.proved.as_seconds();
    vec![event(time, &format!("{first}. The proof follows at {proved:.3} s: {headline}"))]
}

/// Returns the name of a fault with its targets.
pub(super) fn fault_text(fault: &FaultBand) -> String {
    format!("{} {}", fault.fault, fault.detail)
}

fn of_fault(fault: &FaultBand) -> impl Iterator<Item = RunEvent> {
    let text = fault_text(fault);
    let effect = if fault.effective == Some(false) { " (no effect)" } else { "" };
    let start = RunEvent::new(nanos(fault.start), None, EventKind::Fault, &(text.clone() + effect));
    let end = fault.end.map(|end| RunEvent::new(nanos(end), None, EventKind::Heal, &text));
    std::iter::once(start).chain(end)
}

fn roles(page: &Page) -> impl Iterator<Item = RunEvent> {
    page.nodes.iter().flat_map(|lane| {
        // Starts and exits have events of their own.
        let is_polled =
            |stretch: &&RoleInterval| stretch.is_reported() || stretch.role == RoleInterval::SILENT;
        lane.stretches.iter().filter(is_polled).map(|stretch| {
            let text = match (stretch.role.as_str(), stretch.term) {
                (RoleInterval::SILENT, _) => "does not answer the harness".to_owned(),
                (role, 0) => format!("seen as {role}"),
                (role, term) => format!("seen as {role} in term {term}"),
            };
            let kind = if stretch.is_leader() { EventKind::Leader } else { EventKind::Role };
            RunEvent::new(nanos(stretch.start), Some(lane.node), kind, &text)
        })
    })
}

fn of_observation(time: Nanos, what: &Observed) -> Option<RunEvent> {
    let (node, kind, text) = match what {
        Observed::Phase { phase } => (None, EventKind::Phase, phase.to_string()),
        Observed::Ready { node } => (Some(*node), EventKind::Ready, "serves requests".to_owned()),
        Observed::SurvivedPanic { node, .. } => {
            (Some(*node), EventKind::Exit, "a panic that its process survived".to_owned())
        }
        Observed::Exit { node, status, cause, asks_restart, .. } => {
            let cause = match cause {
                ExitCause::Fault => "by a fault",
                ExitCause::Stop => "at the end of the run",
                ExitCause::NotReady if *asks_restart => "too often to be started again",
                ExitCause::NotReady => "because it did not become ready",
                ExitCause::Permitted if *asks_restart => "as `restart_on` allows",
                ExitCause::Permitted => "which a fault permits",
                ExitCause::Unexplained => "unexpectedly",
            };
            (Some(*node), EventKind::Exit, format!("{status}, {cause}"))
        }
        _ => return None,
    };
    Some(RunEvent::new(time, node, kind, &text))
}

/// Reads what nodes and programs have stated. The check of the assertions reports a file that cannot be read.
fn statements(inputs: &PageInputs) -> Vec<Statement> {
    let Some(folder) = &inputs.folder else { return Vec::new() };
    let read = LineFile::of_run(folder.assertions(), "assertions").read();
    read.present().map(|(statements, _)| statements).unwrap_or_default()
}

/// Describes what a user's assertion or program stated. A broken assertion or a failed checking program is part of the
/// proof. Returns `None` for a gap, and for an assertion without a result.
fn of_statement(statement: &Statement) -> Option<RunEvent> {
    let source = &statement.source;
    let (kind, text) = match &statement.what {
        Stated::Assertion(assertion) => {
            let kind = assertion.kind.name();
            let message = &assertion.message;
            let holds = assertion.holds?;
            let text = format!("{source}: {kind} “{message}” is {holds} {}", assertion.details);
            (if assertion.is_broken() { EventKind::Proof } else { EventKind::Assertion }, text)
        }
        Stated::Program(run) => {
            let has_failed = matches!(run.ending, Ending::Failed { .. }) && run.role.checks();
            let kind = if has_failed { EventKind::Proof } else { EventKind::Program };
            (kind, format!("{source} {}", run.ending))
        }
        Stated::Quiet { seconds } => {
            (EventKind::Program, format!("{source} asks for {seconds} s without faults"))
        }
        Stated::Gap { .. } => return None,
    };
    Some(RunEvent::new(statement.time, statement.node, kind, text.trim_end()))
}

fn of_proof(violation: &ViolationPanel) -> impl Iterator<Item = RunEvent> {
    violation.operations.iter().flat_map(|operation| {
        let name = format!("#{} {}", operation.index, operation.process);
        let event = |time, text: String| {
            RunEvent::new(nanos(time), operation.node, EventKind::Proof, &text)
        };
        let start = match operation.end {
            Some(_) => format!("{name} sends its request"),
            None => format!("{name} sends {}; the outcome is unknown", operation.text),
        };
        let end = operation
            .end
            .map(|end| event(end, format!("{name} {}: {}", operation.outcome, operation.text)));
        std::iter::once(event(operation.start, start)).chain(end)
    })
}

/// Returns when an operation ended, or else when it began.
pub(crate) fn last_time(operation: &Operation) -> Nanos {
    match operation.outcome {
        Outcome::Ok { time, .. } | Outcome::Fail { time, .. } => time,
        Outcome::Info { time, .. } => time.unwrap_or(operation.invoked),
    }
}

/// Returns an operation as one event at its [`last_time`].
pub(crate) fn of_operation(history: &History, operation: &Operation) -> RunEvent {
    let (outcome, error) = match &operation.outcome {
        Outcome::Ok { .. } => ("ok", &None),
        Outcome::Fail { error, .. } => ("fail", error),
        Outcome::Info { error, .. } => ("info", error),
    };
    let time = last_time(operation);
    let what = describe(history, operation);
    // The error is not repeated if the description already ends with it.
    let error = error.as_deref().filter(|error| !what.ends_with(error));
    let error = error.map_or_else(String::new, |error| format!("{error}, "));
    let key = operation.key.as_ref().map_or_else(String::new, |key| format!("{key} "));
    let took = duration(time.0.saturating_sub(operation.invoked.0));
    let Operation { index, process, .. } = operation;
    let text = format!("#{index} {process} {outcome}: {key}{what} ({error}{took})");
    RunEvent::new(time, operation.node, EventKind::Operation, &text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_headline_is_not_passed_off_as_an_earlier_answer() {
        let at = |seconds: u64| Nanos(seconds * 1_000_000_000);
        let marks = |failed: u64| {
            let sign = FirstSign { answer: "n3 answered".to_owned(), time: at(1), proved: at(2) };
            let events = of_failure(at(failed), "n1 lost it", Some(sign));
            Vec::from_iter(
                events.iter().map(|event| format!("{} {}", event.time.as_seconds(), event.text)),
            )
        };

        // The failure is dated by its first sign, so the logs around it may not reach the proof.
        assert_eq!(
            marks(1),
            ["1 first seen: n3 answered. The proof follows at 2.000 s: n1 lost it"]
        );
        // The failure is dated by its proof.
        assert_eq!(marks(2), ["1 first seen: n3 answered", "2 n1 lost it"]);
    }
}
