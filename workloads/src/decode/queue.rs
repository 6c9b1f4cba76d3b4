//! Queues: `enqueue` adds an item, `dequeue` returns one item or null if there is none, and `drain` returns all items
//! that are left.
//!
//! A queue is either FIFO or unordered.
//!
//! A failed dequeue or drain took nothing and says nothing about the queue. This holds even if the
//! recorded reason is an empty queue, because Jepsen's tests record other errors in the same way.

use super::{
    Decode, Response, acknowledged, answer, datum, elements, initial_items,
    response_without_answer, unknown_function,
};
use crate::{Datum, DecodeError, JudgeOptions};
use checker::specs::queue::{Op, Queue, Ret};
use checker::specs::unordered_queue::{self, UnorderedQueue};
use checker::{CheckResult, UnknownKey, Verdict};
use history::{History, Name, Operation, Outcome, Process};
use serde_json::Value;
use std::collections::{HashMap, HashSet};

pub(crate) const FUNCTIONS: &[&str] = &["enqueue", "dequeue", "drain"];

/// Says why a linearizable queue does not have the function of an operation.
fn refusal(operation: &Operation) -> String {
    match operation.f.as_str() {
        "abandon" => "`abandon` needs a promise such as `--consistency at-least-once`".to_owned(),
        _ => unknown_function(operation, FUNCTIONS),
    }
}

/// The warning for a violation that may be an artefact of how drains were recorded.
const DRAINED_IN_STEPS: &str = "a drain overlaps other dequeues: if it took its items one by one, \
    others may have come out between them";

/// Converts operations on FIFO queues, one queue per key.
pub(crate) struct QueueDecoder;

impl Decode for QueueDecoder {
    type Spec = Queue<Datum>;

    fn initial_state(&self, value: &Value) -> Result<Self::Spec, String> {
        Ok(Queue(initial_items(value)?.into()))
    }

    fn op(&self, operation: &Operation) -> Result<Op<Datum>, String> {
        match operation.f.as_str() {
            "enqueue" => Ok(Op::Enqueue(datum(&operation.input, "an item")?)),
            "dequeue" => Ok(Op::Dequeue),
            "drain" => Ok(Op::Drain),
            _ => Err(refusal(operation)),
        }
    }

    fn response(
        &self,
        operation: &Operation,
        op: &Op<Datum>,
    ) -> Result<Response<Ret<Datum>>, String> {
        match (op, answer(operation)) {
            (_, None) => Ok(response_without_answer(operation)),
            (Op::Enqueue(_), Some(_)) => acknowledged(operation, Ret::Done),
            (Op::Dequeue, Some(value)) => Ok(Response::Answer(Ret::Item(Datum::from_json(value)))),
            (Op::Drain, Some(value)) => Ok(drained(value, Ret::Items)),
        }
    }
}

impl QueueDecoder {
    /// Judges a history of FIFO queues.
    ///
    /// A drain is judged as atomic. But many clients implement it as a loop of dequeues, so with
    /// concurrent consumers a correct queue can give answers that no atomic drain could. A
    /// violation that involves such a drain therefore counts only if it remains after the drain is
    /// split into one dequeue per item. Each of these dequeues may take effect at any time during
    /// the drain.
    pub(crate) fn judge(
        initial: &Queue<Datum>,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        let mut judgement = super::judge(&Self, initial, history, options)?;
        if judgement.violations.is_empty() {
            return Ok(judgement);
        }

        let drains = overlapping_drains(&history.operations);
        let is_certain = |violation: &checker::Violation| {
            !violation.operations.iter().any(|operation| drains.contains(operation))
        };
        if judgement.violations.iter().all(is_certain) {
            return Ok(judgement);
        }

        let mut apart = super::judge(&Self, initial, &split_drains(history, &drains), options)?;
        if apart.ruling == Verdict::Invalid {
            for violation in &mut apart.violations {
                // The dequeues of a split drain all have the index of that drain.
                violation.operations.dedup();
            }
            return Ok(apart);
        }

        // Split drains may explain the violations with an overlapping drain, so their keys are undecided.
        let (certain, doubtful) =
            judgement.violations.into_iter().partition::<Vec<_>, _>(is_certain);
        judgement.violations = certain;
        judgement.unknown.extend(doubtful.into_iter().map(|violation| UnknownKey {
            key: violation.key,
            reason: DRAINED_IN_STEPS.to_owned(),
            halt: None,
            declined: None,
            explored: 0,
            reached: "all of it".to_owned(),
        }));
        if judgement.violations.is_empty() {
            judgement.ruling = Verdict::Unknown;
            judgement.message = format!("undecided: {DRAINED_IN_STEPS}");
        }
        Ok(judgement)
    }
}

/// Returns the indexes of the successful drains that overlap another dequeue or drain of the same key.
fn overlapping_drains(operations: &[Operation]) -> HashSet<u64> {
    let takes = |operation: &&Operation| {
        operation.f.as_str() != "enqueue" && !matches!(operation.outcome, Outcome::Fail { .. })
    };
    let is_drain = |operation: &&Operation| {
        operation.f.as_str() == "drain" && matches!(operation.outcome, Outcome::Ok { .. })
    };
    let overlaps = |drain: &&Operation| {
        operations.iter().filter(takes).any(|other| {
            other.index != drain.index
                && other.key == drain.key
                && drain.end.is_none_or(|end| other.start <= end)
                && other.end.is_none_or(|end| drain.start <= end)
        })
    };
    operations.iter().filter(is_drain).filter(overlaps).map(|drain| drain.index).collect()
}

/// Returns a copy of the history with each given drain split into one dequeue per item, plus a
/// final dequeue of null. Each dequeue gets its own process and keeps the index of the drain.
fn split_drains(history: &History, drains: &HashSet<u64>) -> History {
    let mut apart = History { operations: Vec::new(), ..history.clone() };
    let clients = history.operations.iter().filter_map(|operation| match operation.process {
        Process::Client(number) => Some(number),
        Process::Nemesis => None,
    });
    let mut process = clients.max().unwrap_or(0);

    for operation in &history.operations {
        if !drains.contains(&operation.index) {
            apart.operations.push(operation.clone());
            continue;
        }

        let items = answer(operation).and_then(Value::as_array).into_iter().flatten();
        for item in items.chain([&Value::Null]) {
            process += 1;
            let mut dequeue = operation.clone();
            dequeue.process = Process::Client(process);
            dequeue.f = "dequeue".into();
            if let Outcome::Ok { value, .. } = &mut dequeue.outcome {
                *value = item.clone();
            }
            apart.operations.push(dequeue);
        }
    }
    apart
}

/// Converts operations on unordered queues, one queue per key.
#[derive(Debug, Default)]
pub(crate) struct UnorderedQueueDecoder {
    /// The indexes of the drains that show which items were lost.
    last_drains: HashSet<u64>,
}

impl UnorderedQueueDecoder {
    /// Finds the last drain of each key. A drain is the last one if it succeeded, no other operation started later, and
    /// all successful enqueues and dequeues had ended when it started. Other drains may overlap it, for example if each
    /// client drains the queue at the end of a test. The drain that started last then shows which items no drain found.
    ///
    /// Failed operations and dequeues of an empty queue reveal nothing, so they may follow the last
    /// drain.
    pub(crate) fn of(operations: &[Operation]) -> Self {
        #[derive(Default)]
        struct Latest {
            /// When the last operation on the key started.
            start: u64,
            /// The index of that operation, if it is a successful drain.
            drain: Option<u64>,
            /// When the last successful enqueue or dequeue ended.
            ended: Option<u64>,
        }

        let mut keys: HashMap<Option<&Name>, Latest> = HashMap::new();
        for operation in operations {
            let is_drain = operation.f.as_str() == "drain";
            let answered = match &operation.outcome {
                Outcome::Fail { .. } => continue,
                Outcome::Ok { value, .. }
                    if value.is_null() && operation.f.as_str() == "dequeue" =>
                {
                    continue;
                }
                Outcome::Ok { .. } => true,
                Outcome::Info { .. } => false,
            };

            let latest = keys.entry(operation.key.as_ref()).or_default();
            if operation.start >= latest.start {
                latest.start = operation.start;
                latest.drain = (is_drain && answered).then_some(operation.index);
            }
            if answered && !is_drain {
                latest.ended = latest.ended.max(operation.end);
            }
        }

        let shows_losses = |latest: &Latest| latest.ended.is_none_or(|ended| ended < latest.start);
        let last_drains = keys.into_values().filter(shows_losses).filter_map(|latest| latest.drain);
        Self { last_drains: last_drains.collect() }
    }
}

impl Decode for UnorderedQueueDecoder {
    type Spec = UnorderedQueue<Datum>;

    fn initial_state(&self, value: &Value) -> Result<Self::Spec, String> {
        Ok(UnorderedQueue::new(initial_items(value)?))
    }

    fn op(&self, operation: &Operation) -> Result<unordered_queue::Op<Datum>, String> {
        use unordered_queue::Op;
        match operation.f.as_str() {
            "enqueue" => Ok(Op::Enqueue(datum(&operation.input, "an item")?)),
            "dequeue" => Ok(Op::Dequeue),
            "drain" if self.last_drains.contains(&operation.index) => Ok(Op::LastDrain),
            "drain" => Ok(Op::Drain),
            _ => Err(refusal(operation)),
        }
    }

    fn response(
        &self,
        operation: &Operation,
        op: &unordered_queue::Op<Datum>,
    ) -> Result<Response<unordered_queue::Ret<Datum>>, String> {
        use unordered_queue::{Op, Ret};
        match (op, answer(operation)) {
            (_, None) => Ok(response_without_answer(operation)),
            (Op::Enqueue(_), Some(_)) => acknowledged(operation, Ret::Done),
            (Op::Dequeue, Some(value)) => Ok(Response::Answer(Ret::Item(Datum::from_json(value)))),
            (Op::Drain | Op::LastDrain, Some(value)) => Ok(drained(value, Ret::Items)),
        }
    }
}

/// Returns the items that a drain took. Some of Jepsen's tests record each item as a separate
/// dequeue and end the drain with `:exhausted`.
pub(crate) fn drained_items(value: &Value) -> Result<Vec<Datum>, &'static str> {
    match value.as_str() {
        Some("exhausted" | "empty") => Ok(Vec::new()),
        _ => elements(value),
    }
}

fn drained<R>(value: &Value, ret: impl Fn(Vec<Datum>) -> R) -> Response<R> {
    drained_items(value).map_or_else(
        |why| Response::Impossible(why.to_owned()),
        |items| Response::Answer(ret(items)),
    )
}

#[cfg(test)]
mod tests {
    use crate::promise::tests::options;
    use crate::{JudgeOptions, by_name};
    use checker::{CheckResult, Verdict};
    use history::{ForeignOptions, Format, read_foreign};

    /// Judges events in Jepsen's format, one per line, such as `0 invoke enqueue 1`.
    fn judge(workload: &str, events: &str) -> CheckResult {
        let line = |event: &str| {
            let mut cells = event.trim().splitn(4, ' ');
            let [process, kind, f, value] = [(); 4].map(|()| cells.next().expect("four cells"));
            format!("{process}\t:{kind}\t:{f}\t{value}\n")
        };
        let events = events.trim().lines();
        let text: String = events.map(line).collect();
        let mut foreign = ForeignOptions::new(Format::Txt);
        foreign.workload = Some(workload.to_owned());
        let history = read_foreign(text.as_bytes(), &foreign).expect("a history");
        let options = JudgeOptions { certify: true, ..options() };
        let workload = by_name(workload).expect("it is listed");
        workload.judge(&history, &options).expect("it makes sense")
    }

    fn unordered(events: &str) -> Verdict {
        judge("unordered-queue", events).ruling
    }

    const TWO_ENQUEUED: &str = "0 invoke enqueue 10
        0 ok enqueue 10
        1 invoke enqueue 11
        1 ok enqueue 11\n";

    #[test]
    fn only_one_kind_of_queue_promises_an_order() {
        let events = format!(
            "{TWO_ENQUEUED}0 invoke dequeue nil
            0 ok dequeue 11
            1 invoke dequeue nil
            1 ok dequeue 10"
        );
        assert_eq!(judge("queue", &events).ruling, Verdict::Invalid);
        assert_eq!(unordered(&events), Verdict::Valid);
    }

    #[test]
    fn a_dequeue_that_failed_says_nothing() {
        let events = format!(
            "{TWO_ENQUEUED}0 invoke dequeue nil
            0 fail dequeue :exhausted
            1 invoke dequeue nil
            1 fail dequeue :empty"
        );
        assert_eq!(unordered(&events), Verdict::Valid);
        assert_eq!(judge("queue", &events).ruling, Verdict::Valid);
    }

    /// Each client drains the queue at the end, so the drains overlap. The drain that started last shows which items
    /// were lost, even if a client then tries to dequeue from the empty queue.
    #[test]
    fn overlapping_drains_show_what_was_lost() {
        let drained = |first: &str, second: &str| {
            unordered(&format!(
                "{TWO_ENQUEUED}0 invoke drain nil
                1 invoke drain nil
                1 ok drain {second}
                0 ok drain {first}
                1 invoke dequeue nil
                1 ok dequeue nil"
            ))
        };
        assert_eq!(drained("[11]", "[10]"), Verdict::Valid);
        assert_eq!(drained("[]", "[11 10]"), Verdict::Valid);
        assert_eq!(drained("[11]", "[]"), Verdict::Invalid, "10 was lost");
        assert_eq!(drained("[11]", "[10 11]"), Verdict::Invalid, "11 came out twice");
        assert_eq!(drained("[11]", ":exhausted"), Verdict::Invalid, "10 was lost");
    }

    #[test]
    fn a_drain_before_the_end_shows_no_loss() {
        let events = format!(
            "{TWO_ENQUEUED}0 invoke drain nil
            0 ok drain []
            0 invoke enqueue 12
            0 ok enqueue 12"
        );
        assert_eq!(unordered(&events), Verdict::Valid);
    }

    #[test]
    fn a_drain_of_unknown_outcome_may_have_taken_everything() {
        let events = format!(
            "{TWO_ENQUEUED}0 invoke drain nil
            0 info drain nil
            1 invoke drain nil
            1 ok drain []"
        );
        assert_eq!(unordered(&events), Verdict::Valid);
    }

    #[test]
    fn a_drain_answers_the_items_in_order() {
        let drained = |answer: &str| {
            let events = format!(
                "{TWO_ENQUEUED}0 invoke drain nil
                0 ok drain {answer}"
            );
            judge("queue", &events).ruling
        };
        assert_eq!(drained("[10 11]"), Verdict::Valid);
        assert_eq!(drained("[11 10]"), Verdict::Invalid);
        assert_eq!(drained("[10]"), Verdict::Invalid, "11 was lost");
    }

    /// Two clients that drain a queue at the same time may take turns. This is not a violation.
    #[test]
    fn overlapping_drains_are_not_accused_of_taking_turns() {
        let drained = |first: &str, second: &str| {
            let events = format!(
                "{TWO_ENQUEUED}1 invoke enqueue 12
                1 ok enqueue 12
                0 invoke drain nil
                1 invoke drain nil
                1 ok drain {second}
                0 ok drain {first}"
            );
            judge("queue", &events)
        };
        assert_eq!(drained("[10 11 12]", "[]").ruling, Verdict::Valid);
        let judgement = drained("[10 12]", "[11]");
        assert_eq!(judgement.ruling, Verdict::Unknown, "{judgement:?}");
        assert!(judgement.message.contains("overlaps"), "{judgement:?}");
        let judgement = drained("[10 11]", "[11 12]");
        assert_eq!(judgement.ruling, Verdict::Invalid, "11 came out twice");
        assert_eq!(judgement.violations[0].operations, [2, 6, 7], "{judgement:?}");
    }

    /// One of the two items was lost. The proof is its enqueue and the drain that lacks it.
    #[test]
    fn a_lost_item_is_the_counterexample() {
        let events = format!(
            "{TWO_ENQUEUED}0 invoke dequeue nil
            0 ok dequeue 10
            0 invoke drain nil
            0 ok drain []"
        );
        let judgement = judge("unordered-queue", &events);
        assert_eq!(judgement.violations[0].operations, [2, 6], "{judgement:?}");
    }
}
