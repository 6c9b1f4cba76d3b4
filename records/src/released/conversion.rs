//! Converts observations to and from the released ones, which say some facts only in fixed phrases.
//!
//! A new fact becomes the nearest released observation. Choose one that does not turn a failure into a pass.

use super::Observed as Released;
use crate::{ExitCause, Observation, Observed, RecordedStatus, Role};
use history::{Nanos, NodeId};
use nix::sys::signal::Signal;
use serde::{Deserialize, Serialize};
use serde_json::Value;

/// The status of an exit that is only a panic in the log.
const SURVIVED_PANIC: &str = "a panic that its process survived";
/// Ends the status of an exit that `restart_on` lists.
const TO_BE_RESTARTED: &str = ", to be restarted";
/// Separates what a client did wrong from the request that it was given.
const WHEN_ASKED: &str = "; it was asked ";
const NO_PEER_TRAFFIC: &str = "the nodes sent each other nothing in the whole run, so no fault between them could affect them";

/// A line of `cluster.jsonl`.
#[derive(Serialize, Deserialize)]
pub(crate) struct Line {
    time: Nanos,
    #[serde(flatten)]
    released: Released,
    /// The [`Observed`], if `released` says less. A later version may have written one that this version cannot read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    exact: Option<Value>,
}

impl From<Observation> for Line {
    fn from(Observation { time, what }: Observation) -> Self {
        let released = Released::from(what.clone());
        let says_all = Observed::from(released.clone()) == what;
        let exact = if says_all { None } else { serde_json::to_value(what).ok() };
        Self { time, released, exact }
    }
}

impl From<Line> for Observation {
    fn from(Line { time, released, exact }: Line) -> Self {
        let exact = exact.and_then(|exact| serde_json::from_value(exact).ok());
        Self { time, what: exact.unwrap_or_else(|| released.into()) }
    }
}

impl From<super::Observation> for Observation {
    fn from(old: super::Observation) -> Self {
        Self { time: old.time, what: old.what.into() }
    }
}

impl From<Observation> for super::Observation {
    fn from(new: Observation) -> Self {
        Self { time: new.time, what: new.what.into() }
    }
}

/// Converts observations in either direction.
pub fn converted<A: Clone, B: From<A>>(observations: &[A]) -> Vec<B> {
    observations.iter().cloned().map(B::from).collect()
}

/// Matches a `$from` against the given arms, and then against the variants that are the same in `Self`.
macro_rules! convert {
    ($value:ident: $from:ident, $($arms:tt)*) => {
        convert! {
            @same $value $from { $($arms)* }
            Phase { phase }
            Silent { node }
            Ready { node }
            Harness { stall_p99_ms, stall_max_ms, cpu_idle, cpu_steal, starved }
            Protocol { node, broken, lines, unread }
            EqualReplicas { index, nodes }
            Replica { node, index, digests, differing }
            ReplicaUnknown { node, text }
            Behind { node, index, target }
            Unsafe { text }
            Mark { node, bug, reached, triggered }
            Audit { sockets, callers }
            Unaudited { text }
            Note { text }
        }
    };
    (@same $value:ident $from:ident { $($arms:tt)* } $($variant:ident $fields:tt)*) => {
        match $value {
            $($arms)*
            $($from::$variant $fields => Self::$variant $fields,)*
        }
    };
}

impl From<Released> for Observed {
    fn from(old: Released) -> Self {
        convert! {
            old: Released,
            Released::Status { node, role, term, leader, commit, last, counters } => {
                let role = Role::named(&role).unwrap_or(Role::Running);
                Self::Status { node, role, term, leader, commit, last, counters }
            }
            Released::Exit { node, status, log, .. } if status == SURVIVED_PANIC => {
                Self::SurvivedPanic { node, log }
            }
            Released::Exit { node, status, cause, log } => {
                let asks_restart = status.ends_with(TO_BE_RESTARTED);
                let status = parse_status(status.trim_end_matches(TO_BE_RESTARTED));
                Self::Exit { node, status, cause, asks_restart, log }
            }
            Released::Finding { node, text } => finding(node, &text),
            Released::Note { text } if text == NO_PEER_TRAFFIC => Self::NoPeerTraffic,
        }
    }
}

impl From<Observed> for Released {
    fn from(new: Observed) -> Self {
        convert! {
            new: Observed,
            Observed::Status { node, role, term, leader, commit, last, counters } => {
                Self::Status { node, role: role.to_string(), term, leader, commit, last, counters }
            }
            Observed::SurvivedPanic { node, log } => {
                let status = SURVIVED_PANIC.to_owned();
                Self::Exit { node, status, cause: ExitCause::Unexplained, log }
            }
            Observed::Exit { node, status, cause, asks_restart, log } => {
                let suffix = if asks_restart { TO_BE_RESTARTED } else { "" };
                Self::Exit { node, status: format!("{status}{suffix}"), cause, log }
            }
            Observed::Finding { node, text, request } => {
                Self::Finding { node, text: finding_text(&text, request.as_deref()) }
            }
            Observed::NeverFollowed { node, absence } => Self::Note { text: absence.describe(node) },
            Observed::Repeats { counts } => Self::Note { text: counts.describe() },
            Observed::Asked { .. } => Self::Note { text: "the keys that no client changes were read again".to_owned() },
            Observed::Clients { .. } => Self::Note { text: "the clients have stopped".to_owned() },
            Observed::CommandFailed { error, .. } => Self::Note { text: error },
            Observed::RateLowered => Self::Note { text: "the work began anew at a lower rate".to_owned() },
            Observed::NoPeerTraffic => Self::Note { text: NO_PEER_TRAFFIC.to_owned() },
        }
    }
}

/// Returns the status that is displayed as `text`.
fn parse_status(text: &str) -> RecordedStatus {
    let status = match text.rsplit_once(' ') {
        Some(("exit code", code)) => code.parse().ok().map(RecordedStatus::Code),
        Some(("signal", signal)) => signal.parse().ok().map(RecordedStatus::Signal),
        _ => text.parse().ok().map(|signal: Signal| RecordedStatus::Signal(signal as i32)),
    };
    match status {
        Some(status) if status.to_string() == text => status,
        _ => RecordedStatus::Other(text.to_owned()),
    }
}

/// Joins what a client did wrong and its request, because released findings have one text for both.
pub fn finding_text(text: &str, request: Option<&str>) -> String {
    match request {
        Some(request) => format!("{text}{WHEN_ASKED}{request}"),
        None => text.to_owned(),
    }
}

/// Splits the result of [`finding_text`].
pub fn finding(node: Option<NodeId>, text: &str) -> Observed {
    let (text, request) = match text.split_once(WHEN_ASKED) {
        Some((text, request)) => (text, Some(request.to_owned())),
        None => (text, None),
    };
    Observed::Finding { node, text: text.to_owned(), request }
}
