//! Records the operations of a few clients on an object.

use super::object::{Answer, Object, Operation};
use super::random::Random;
use std::fmt::Write;

/// An operation, with the times of its events and their line numbers in the file.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub(crate) operation: Operation,
    pub(crate) start: u64,
    pub(crate) end: CallEnd,
    invoked: usize,
}

#[derive(Clone, Debug)]
pub(crate) enum CallEnd {
    Answered {
        line: usize,
        time: u64,
        answer: Answer,
    },
    /// The operation certainly did not happen.
    Failed {
        line: usize,
        time: u64,
    },
    /// The operation may have happened. `line` holds the line number and time of its `info` event,
    /// if there is one.
    Unknown {
        line: Option<(usize, u64)>,
    },
}

impl Call {
    /// Returns whether this operation had ended when `other` began. With equal timestamps, the
    /// order is known only within a process.
    pub(crate) fn precedes(&self, other: &Self) -> bool {
        let CallEnd::Answered { time, .. } = self.end else { return false };
        time < other.start
            || self.operation.process == other.operation.process && self.invoked < other.invoked
    }

    pub(crate) fn answer(&self) -> Option<&Answer> {
        match &self.end {
            CallEnd::Answered { answer, .. } => Some(answer),
            CallEnd::Failed { .. } | CallEnd::Unknown { .. } => None,
        }
    }

    pub(crate) fn failed(&self) -> bool {
        matches!(self.end, CallEnd::Failed { .. })
    }
}

/// A recorded history.
#[derive(Debug)]
pub(crate) struct RecordedHistory {
    pub(crate) calls: Vec<Call>,
}

impl RecordedHistory {
    /// Formats the history as a file.
    pub(crate) fn text(&self, workload: &str) -> String {
        let mut lines = std::collections::BTreeMap::new();
        for Call { operation, start, end, invoked } in &self.calls {
            let mut add = |line: usize, time: u64, kind: &str, value: &str, error: Option<&str>| {
                let Operation { f, key, process, .. } = operation;
                let mut text = format!(
                    "{{\"index\":{line},\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\""
                );
                if let Some(key) = key {
                    write!(text, ",\"key\":\"{key}\"").expect("memory");
                }
                write!(text, ",\"value\":{value}").expect("memory");
                if let Some(error) = error {
                    write!(text, ",\"error\":\"{error}\"").expect("memory");
                }
                lines.insert(line, text + "}\n");
            };

            let input = operation.input.as_str();
            add(*invoked, *start, "invoke", input, None);
            match end {
                CallEnd::Answered { line, time, answer: Answer::Ok(value) } => {
                    add(*line, *time, "ok", value, None);
                }
                CallEnd::Answered { line, time, answer: Answer::Mismatch } => {
                    add(*line, *time, "fail", input, Some("mismatch"));
                }
                CallEnd::Failed { line, time } => add(*line, *time, "fail", input, Some("refused")),
                CallEnd::Unknown { line: Some((line, time)) } => {
                    add(*line, *time, "info", input, Some("timeout"));
                }
                CallEnd::Unknown { line: None } => {}
            }
        }

        let events: String = lines.into_values().collect();
        format!("{{\"history\":1,\"workload\":\"{workload}\",\"initial\":null}}\n{events}")
    }
}

/// The state of a client: the index of its open operation, and the answer if the object has already
/// given one.
#[derive(Clone)]
struct Client {
    process: usize,
    open: Option<usize>,
    answer: Option<Answer>,
    refused: bool,
}

/// Records a few operations on an object. In some histories one answer is changed afterwards.
pub(crate) fn record<O: Object>(draw: &mut Random) -> RecordedHistory {
    let clients = 1 + draw.below(4);
    let operations = 2 + draw.below(5);
    let ties = *draw.one(&[0, 50, 90]);
    let unknown = *draw.one(&[0, 10, 30]);
    let mut clients: Vec<Client> = (0..clients)
        .map(|process| Client { process, open: None, answer: None, refused: false })
        .collect();
    let mut object = O::default();
    let mut calls: Vec<Call> = Vec::new();
    let mut time = 0;
    let mut line = 0;
    let mut fresh = clients.len();

    // Limit the number of steps, because a lock that is never released may block every client. The
    // blocked operations then stay open.
    for _ in 0..200 {
        if calls.len() == operations && clients.iter().all(|client| client.open.is_none()) {
            break;
        }

        time += u64::from(!draw.percent(ties));
        let number = draw.below(clients.len());
        let client = &mut clients[number];
        let Some(open) = client.open else {
            if calls.len() < operations {
                client.open = Some(calls.len());
                client.refused = draw.percent(5);
                let operation = O::draw(client.process, draw);
                let end = CallEnd::Unknown { line: None };
                calls.push(Call { operation, start: time, end, invoked: line });
                line += 1;
            }
            continue;
        };

        if client.refused {
            calls[open].end = CallEnd::Failed { line, time };
        } else if let Some(answer) = client.answer.take() {
            calls[open].end = CallEnd::Answered { line, time, answer };
        } else {
            let operation = &calls[open].operation;
            client.answer = object.call(operation);
            if client.answer.is_none() && draw.percent(10) {
                // The operation would block. Sometimes answer it anyway, as a broken system might.
                client.answer = O::wrong_answer(operation, draw);
            }
            if draw.percent(unknown) {
                // The client does not know the outcome, and its process invokes nothing more.
                let is_said = draw.percent(50);
                calls[open].end = CallEnd::Unknown { line: is_said.then_some((line, time)) };
                line += usize::from(is_said);
                *client = Client { process: fresh, open: None, answer: None, refused: false };
                fresh += 1;
            }
            continue;
        }

        line += 1;
        client.open = None;
        client.refused = false;
    }

    if draw.percent(60) {
        let place = draw.below(calls.len());
        let Call { operation, end, .. } = &mut calls[place];
        if let (CallEnd::Answered { answer, .. }, Some(wrong)) =
            (end, O::wrong_answer(operation, draw))
        {
            *answer = wrong;
        }
    }
    RecordedHistory { calls }
}
