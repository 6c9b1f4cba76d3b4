//! `g-set` and `broadcast`: an eventually consistent grow-only set.
//!
//! Reads may be stale, and nodes may disagree for a while. But a read must never show an element
//! before its add has started. After the same quiet period as in Maelstrom ([`QUIET_PERIOD`]), each
//! node gets a final read ([`FINAL`]), which must show every acknowledged element. Only final reads
//! can detect lost elements. A broadcast may deliver a message twice, but a set holds an element
//! once. Operations
//! with equal times may have happened in either order.
//!
//! Reads of a large set are long, so reads become rarer as the set grows. In this workload, even the read-only clients
//! add elements.
//!
//! This file has the operations, and `judging` the rule.

use crate::PlantedViolation::LostElement;
use crate::decode::{datum, elements, unknown_function};
use crate::generator::random::WorkerStreams;
use crate::promise::{
    FINAL, ImpossibleAnswers, WorkloadVerdict, answer_and_end, answer_field, pluralized, shortened,
    truncated,
};
use crate::properties::{AnswerSource, Culprit, Object, Properties};
use crate::{
    Caller, Datum, DecodeError, Examination, Generator, Invocation, JudgeOptions, Settings,
    Workload,
};
use checker::CheckResult;
use history::{History, NodeId, Operation};
use judging::{SetHistory, SetRead};
use serde_json::{Value, json};
use std::collections::HashSet;
use std::time::Duration;

/// How long Maelstrom waits before its final reads.
pub(crate) const QUIET_PERIOD: Duration = Duration::from_secs(10);
/// While the set is small, one in this many operations is a read.
const READ_EVERY: u64 = 2;
/// The average number of elements read per operation. Reads become rarer as the set grows, to keep
/// this constant.
const SHOWN_PER_OPERATION: u64 = 50;
/// The first element used for recovery checks. It is greater than any ordinary element of a run,
/// and fits in 32 bits.
const RECOVERY_ELEMENTS: u64 = 1_000_000_000;
/// How many recovery elements to reserve per node. No run is long enough to make more attempts.
const RECOVERY_ATTEMPTS: u64 = 100_000;

/// The set and broadcast workloads. They differ only in the name of the operation that adds an
/// element.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum GrowingSet {
    Set,
    Broadcast,
}

impl GrowingSet {
    fn add(self) -> &'static str {
        self.functions()[0]
    }

    fn add_of(self, element: u64) -> Invocation {
        Invocation { f: self.add(), key: None, value: json!(element) }
    }

    /// Judges the operations on one set.
    pub(super) fn examine<'a>(
        self,
        initial: &Value,
        operations: impl Iterator<Item = &'a Operation>,
    ) -> Result<WorkloadVerdict, DecodeError> {
        let mut seen = SetHistory::default();
        let mut impossible = ImpossibleAnswers::default();
        let refuse = |why| DecodeError::of_initial(initial, format!("it {why}"));
        seen.initial.extend(elements(initial).map_err(refuse)?);

        for operation in operations {
            match self.step(operation)? {
                SetOperation::Add(element) => seen.adds.entry(element).or_default().push(operation),
                SetOperation::SetRead { last, shown } => {
                    if last {
                        seen.final_read_nodes.record(operation);
                    }
                    match shown {
                        Ok(None) => {}
                        Ok(Some(shown)) => {
                            // A broadcast may deliver a message twice, but a set holds an element once.
                            let repeated = first_repeated(&shown).filter(|_| self == Self::Set);
                            if let Some(element) = repeated {
                                let element = truncated(element.to_string());
                                impossible.record(operation, &format!("shows {element} twice"));
                            }
                            let is_impossible = repeated.is_some();
                            seen.reads.push(SetRead { operation, last, shown, is_impossible });
                        }
                        Err(why) => impossible.record(operation, why),
                    }
                }
            }
        }

        Ok(impossible.and(seen.verdict()))
    }

    /// Parses an operation.
    fn step(self, operation: &Operation) -> Result<SetOperation, DecodeError> {
        let refuse = |problem| DecodeError::new(operation, problem);
        if operation.f.as_str() == self.add() {
            return datum(&operation.input, "an element").map(SetOperation::Add).map_err(refuse);
        }
        if operation.f != "read" {
            return Err(refuse(unknown_function(operation, self.functions())));
        }
        let name = if self == Self::Broadcast { "messages" } else { "value" };
        let shown =
            answer_and_end(operation).map(|(answer, _)| elements(answer_field(answer, name)));
        Ok(SetOperation::SetRead { last: operation.input == FINAL, shown: shown.transpose() })
    }
}

enum SetOperation {
    Add(Datum),
    /// A read. `last` says whether it is a final read. `shown` contains the elements that it shows, or `None` if it was
    /// not answered. The error says why the answer is impossible.
    SetRead {
        last: bool,
        shown: Result<Option<Vec<Datum>>, &'static str>,
    },
}

struct GrowingSetGenerator {
    kind: GrowingSet,
    streams: WorkerStreams,
    added: u64,
}

fn read(value: Value) -> Invocation {
    Invocation { f: "read", key: None, value }
}

impl Generator for GrowingSetGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let draw = self.streams.of(caller.worker);
        if draw.below(READ_EVERY.max(self.added / SHOWN_PER_OPERATION)) == 0 {
            return read(Value::Null);
        }
        self.added += 1;
        self.kind.add_of(self.added - 1)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![read(json!(FINAL))]
    }
}

impl Workload for GrowingSet {
    fn name(&self) -> &'static str {
        match self {
            Self::Set => "g-set",
            Self::Broadcast => "broadcast",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            Self::Set => {
                "a set that only grows: add, read; in the end all nodes show all of it (Maelstrom)"
            }
            Self::Broadcast => {
                "messages sent to all nodes: broadcast, read; in the end all nodes show all of them (Maelstrom)"
            }
        }
    }

    fn check(&self) -> &'static str {
        "complete"
    }

    fn functions(&self) -> &'static [&'static str] {
        match self {
            Self::Set => &["add", "read"],
            Self::Broadcast => &["broadcast", "read"],
        }
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some(match self {
                Self::Set => {
                    "Every acknowledged element reaches every node in the end, and no element is made up."
                }
                Self::Broadcast => {
                    "Every acknowledged message reaches every node in the end, and no message is made up."
                }
            }),
            object: Object::GrowingSet,
            culprit: Culprit::LastOf("read"),
            is_eventual: true,
            answers: AnswerSource::FinalReads,
            violations: &[LostElement],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        let streams = WorkerStreams::new(settings.seed);
        Some(Box::new(GrowingSetGenerator { kind: *self, streams, added: 0 }))
    }

    fn recovery(&self, node: NodeId, attempt: u64) -> Vec<Invocation> {
        let element = RECOVERY_ELEMENTS + RECOVERY_ATTEMPTS * u64::from(node.0) + attempt;
        vec![self.add_of(element), read(Value::Null)]
    }

    fn quiet(&self) -> Duration {
        QUIET_PERIOD
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        Ok(self.judge_with_evidence(history, options)?.result)
    }

    fn judge_with_evidence(
        &self,
        history: &History,
        _: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        Ok(self.examine(&history.header.initial, history.operations.iter())?.into())
    }

    fn describe(&self, operation: &Operation) -> String {
        match self.step(operation) {
            Ok(SetOperation::SetRead { shown: Ok(Some(shown)), .. }) => {
                format!("read → {}", pluralized(shown.len(), "element"))
            }
            Ok(SetOperation::SetRead { shown: Err(_), .. }) => {
                let answer = answer_and_end(operation).map_or(&Value::Null, |(answer, _)| answer);
                format!("read → {}", shortened(answer))
            }
            Ok(SetOperation::Add(element)) => {
                format!("{} {}", self.add(), truncated(element.to_string()))
            }
            _ => operation.f.to_string(),
        }
    }
}

fn first_repeated(elements: &[Datum]) -> Option<&Datum> {
    let mut seen = HashSet::with_capacity(elements.len());
    elements.iter().find(|element| !seen.insert(*element))
}

mod judging;
#[cfg(test)]
mod tests;
