//! `g-counter` and `pn-counter`: eventually consistent counters.
//!
//! As in Maelstrom, the nodes only promise to converge, so reads during the run prove nothing.
//! After a quiet period, each node gets a final read. It must return the sum of all acknowledged
//! adds, plus any subset of the adds with unknown outcomes. The possible sums are stored as a set
//! of intervals. With more than [`MAX_INTERVALS`] intervals, the verdict is unknown. Operations
//! with equal times may have happened in either order.

use super::growing_set::QUIET_PERIOD;
use crate::PlantedViolation::{DoubledAmount, LostAmount};
use crate::decode::counter::{initial_sum, number, sum};
use crate::decode::{self, unknown_function};
use crate::evidence::SUM_READ;
use crate::generator::random::WorkerStreams;
use crate::promise::{
    FINAL, FinalReadNodes, ImpossibleAnswers, PromiseViolation, WorkloadVerdict, answer_and_end,
    answer_field, explain_failure, failed, pluralized, precedes, process_and_node, shortened,
};
use crate::properties::{AnswerSource, Culprit, Properties};
use crate::{
    Caller, DecodeError, Examination, FailureEvidence, Generator, Invocation, JudgeOptions, Rule,
    Settings, Workload,
};
use checker::CheckResult;
use history::{History, NodeId, Operation};
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::time::Duration;

const FUNCTIONS: &[&str] = &["add", "read"];
/// The largest amount of an add, as in Maelstrom.
const MAX_AMOUNT: i64 = 4;
/// The smallest amount of an add. For `g-counter` it is 0 instead.
const MIN_AMOUNT: i64 = -5;
/// The maximum number of intervals in a set of possible sums.
const MAX_INTERVALS: usize = 10_000;

/// The workloads of this module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventualCounter {
    /// `g-counter`, whose amounts are never negative.
    Growing,
    /// `pn-counter`, whose amounts may be negative.
    Signed,
}

impl EventualCounter {
    fn smallest(self) -> i64 {
        if self == Self::Signed { MIN_AMOUNT } else { 0 }
    }

    fn step(self, operation: &Operation) -> Result<CounterOperation, DecodeError> {
        let refuse = |problem| DecodeError::new(operation, problem);
        match operation.f.as_str() {
            "add" => {
                let amount = number(&operation.input, "the value of an add").map_err(refuse)?;
                let amount = i128::from(amount);
                match amount < 0 && self == Self::Growing {
                    true => Err(refuse(format!("a g-counter only grows, not by {amount}"))),
                    false => Ok(CounterOperation::Add(amount)),
                }
            }
            "read" => {
                let answer =
                    answer_and_end(operation).map(|(answer, _)| sum(answer_field(answer, "value")));
                Ok(CounterOperation::Read(answer.transpose()))
            }
            _ => Err(refuse(unknown_function(operation, FUNCTIONS))),
        }
    }
}

enum CounterOperation {
    Add(i128),
    /// A read with the sum that it shows. The sum is `None` if the read was not answered. The error says why its answer
    /// is impossible.
    Read(Result<Option<i128>, &'static str>),
}

struct CounterGenerator {
    kind: EventualCounter,
    streams: WorkerStreams,
}

fn read(value: Value) -> Invocation {
    Invocation { f: "read", key: None, value }
}

fn add(amount: i64) -> Invocation {
    Invocation { f: "add", key: None, value: json!(amount) }
}

impl Generator for CounterGenerator {
    fn next(&mut self, caller: &Caller) -> Invocation {
        let draw = self.streams.of(caller.worker);
        if caller.reads_only || draw.below(2) == 0 {
            return read(Value::Null);
        }
        let smallest = self.kind.smallest();
        let amounts = (MAX_AMOUNT - smallest + 1).unsigned_abs();
        // `below` returns less than ten, so the conversion cannot fail.
        add(smallest + i64::try_from(draw.below(amounts)).unwrap_or(0))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![read(json!(FINAL))]
    }
}

impl Workload for EventualCounter {
    fn name(&self) -> &'static str {
        match self {
            Self::Growing => "g-counter",
            Self::Signed => "pn-counter",
        }
    }

    fn about(&self) -> &'static str {
        match self {
            Self::Growing => {
                "a counter that only grows: add, read; in the end all nodes show the sum (Maelstrom)"
            }
            Self::Signed => {
                "a counter that grows and shrinks: add, read; in the end all nodes show the sum (Maelstrom)"
            }
        }
    }

    fn check(&self) -> &'static str {
        "sum"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            promise: Some("In the end, every node counts every acknowledged addition once."),
            culprit: Culprit::LastOf("read"),
            is_eventual: true,
            answers: AnswerSource::FinalReads,
            violations: &[LostAmount, DoubledAmount],
            needed_answers: &[SUM_READ],
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, settings: &Settings) -> Option<Box<dyn Generator>> {
        Some(Box::new(CounterGenerator { kind: *self, streams: WorkerStreams::new(settings.seed) }))
    }

    fn recovery(&self, _: NodeId, _: u64) -> Vec<Invocation> {
        vec![add(1), read(Value::Null)]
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

    /// Collects the adds and final reads, and checks the sums. Other reads need only be well-formed.
    fn judge_with_evidence(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<Examination, DecodeError> {
        let initial = decode::initial(history, initial_sum)?;
        let mut adds: Vec<(&Operation, i128)> = Vec::new();
        let mut failures = Vec::new();
        let mut impossible = ImpossibleAnswers::default();
        let mut final_reads = Vec::new();
        let mut final_read_nodes = FinalReadNodes::default();

        for operation in &history.operations {
            match self.step(operation)? {
                CounterOperation::Add(amount) if failed(operation) => {
                    failures.push((operation, amount))
                }
                CounterOperation::Add(amount) => adds.push((operation, amount)),
                CounterOperation::Read(sum) => {
                    let is_final = operation.input == FINAL;
                    if is_final {
                        final_read_nodes.record(operation);
                    }
                    match sum {
                        Ok(Some(sum)) if is_final => final_reads.push((operation, sum)),
                        Ok(_) => {}
                        Err(why) => impossible.record(operation, why),
                    }
                }
            }
        }

        let found =
            verdict(initial, &adds, &failures, &final_reads, &final_read_nodes, options.stop);
        Ok(impossible.and(found).into())
    }

    fn describe(&self, operation: &Operation) -> String {
        match self.step(operation) {
            Ok(CounterOperation::Add(amount)) => format!("add {amount}"),
            Ok(CounterOperation::Read(Ok(Some(sum)))) => format!("read → {sum}"),
            Ok(CounterOperation::Read(Err(_))) => {
                let answer = answer_and_end(operation).map_or(&Value::Null, |(answer, _)| answer);
                format!("read → {}", shortened(answer))
            }
            _ => operation.f.to_string(),
        }
    }
}

/// Checks that every final read shows a possible sum. Each add comes with its amount, and each read with its sum.
///
/// `failures` are the adds that are recorded as failed. They only serve to explain a wrong sum.
fn verdict(
    initial: i64,
    adds: &[(&Operation, i128)],
    failures: &[(&Operation, i128)],
    final_reads: &[(&Operation, i128)],
    final_read_nodes: &FinalReadNodes,
    stop: &dyn Fn() -> bool,
) -> WorkloadVerdict {
    if final_reads.is_empty() {
        return WorkloadVerdict::Untested(
            "no final read was answered, so the sum is not known".to_owned(),
        );
    }

    let reads = pluralized(final_reads.len(), "final read");
    let mut wrong = 0;
    let mut first_violation = None;
    // Consecutive reads usually have the same possible sums, so the last result is kept.
    let mut cached: Option<CachedSums> = None;
    for &(read, sum) in final_reads {
        let (certain, open) = visible_adds(read, adds);
        let is_cached =
            cached.as_ref().is_some_and(|last| last.certain == certain && last.open == open);
        if !is_cached {
            match PossibleSums::of(i128::from(initial) + certain, &open, stop) {
                Err(why) => {
                    return WorkloadVerdict::Unknown(format!(
                        "{why} {} of unknown outcome",
                        pluralized(open.len(), "add")
                    ));
                }
                Ok(possible) => cached = Some(CachedSums { certain, open, possible }),
            }
        }

        let Some(CachedSums { possible, .. }) = &cached else { continue };
        if !possible.has(sum) {
            wrong += 1;
            first_violation.get_or_insert_with(|| wrong_sum(read, sum, possible, adds, failures));
        }
    }

    if let Some(finding) = first_violation {
        let message = format!("{wrong} of {reads} shows a wrong sum");
        return WorkloadVerdict::Invalid(vec![PromiseViolation { message, ..finding }]);
    }
    if let Some(silent) = final_read_nodes.unanswered() {
        return WorkloadVerdict::Untested(format!(
            "the sum on {silent} is unknown: no final read was answered there"
        ));
    }

    let Some(CachedSums { possible, .. }) = cached else {
        return WorkloadVerdict::Untested("no sum is known".to_owned());
    };
    let sums = summarize_sums(final_reads);
    WorkloadVerdict::Valid(format!("{sums} in {reads}; expected {possible}"))
}

/// The possible sums for one result of [`visible_adds`].
struct CachedSums {
    certain: i128,
    open: Vec<i128>,
    possible: PossibleSums,
}

/// Explains a final read whose `sum` is not `possible`. The caller fills in the message.
fn wrong_sum(
    read: &Operation,
    sum: i128,
    possible: &PossibleSums,
    adds: &[(&Operation, i128)],
    failures: &[(&Operation, i128)],
) -> PromiseViolation {
    let proof = Vec::from_iter(adds.iter().map(|(add, _)| *add).chain([read]));
    let sentence =
        format!("The final read of {} shows {sum}; expected {possible}.", process_and_node(read));
    // A sum does not tell which add is wrong, and any earlier sum may have lagged. So the window spans all adds.
    let evidence = FailureEvidence::new(adds.first().map(|(add, _)| *add), read, Vec::new());
    let mut found = PromiseViolation::new(Rule::WrongSum, &proof, sentence, evidence);

    // The usual mistake is an add that happened and is recorded as failed.
    let mut failures = failures.iter().filter(|(add, _)| !precedes(read, add));
    if let Some((add, amount)) =
        failures.find(|(_, amount)| *amount != 0 && possible.has(sum - amount))
    {
        found.operations.push(add.index);
        found
            .sentences
            .push(format!("It would be right if {} had added {amount}.", process_and_node(add)));
        found.sentences.extend(explain_failure(add));
    }
    found.with_culprit(read, format!("expected {possible}"))
}

/// Returns the sum that a read must include, and the amounts that it may include. It must include
/// every add that was acknowledged before it began, and may include any add that is concurrent with
/// it.
pub(crate) fn visible_adds(read: &Operation, adds: &[(&Operation, i128)]) -> (i128, Vec<i128>) {
    let mut certain = 0;
    let mut open = Vec::new();
    for (add, amount) in adds {
        if precedes(add, read) {
            certain += amount;
        } else if !precedes(read, add) {
            open.push(*amount);
        }
    }
    (certain, open)
}

/// Summarises the final reads in a few words: the sum if all reads show the same one, and otherwise the number of
/// different sums.
fn summarize_sums(last: &[(&Operation, i128)]) -> String {
    let sums: std::collections::BTreeSet<i128> = last.iter().map(|(_, sum)| *sum).collect();
    match sums.first() {
        Some(sum) if sums.len() == 1 => sum.to_string(),
        _ => pluralized(sums.len(), "different sum"),
    }
}

/// A set of possible sums, stored as disjoint, non-adjacent intervals. Each entry maps the first
/// sum of an interval to the last.
pub(crate) struct PossibleSums(BTreeMap<i128, i128>);

impl PossibleSums {
    /// Returns the sums of `certain` and every subset of `open`.
    ///
    /// # Errors
    /// Says why the sums are unknown, as the beginning of a sentence: there are too many intervals,
    /// or `stop` returned true.
    pub(crate) fn of(
        certain: i128,
        open: &[i128],
        stop: &dyn Fn() -> bool,
    ) -> Result<Self, &'static str> {
        let sums = Self([(certain, certain)].into());
        open.iter().try_fold(sums, |sums, amount| sums.with(*amount, stop))
    }

    /// Extends the set with an amount that may or may not have been added.
    ///
    /// # Errors
    /// As for [`PossibleSums::of`].
    pub(crate) fn with(self, amount: i128, stop: &dyn Fn() -> bool) -> Result<Self, &'static str> {
        if amount == 0 {
            return Ok(self);
        }
        // The caller completes each error with the number of adds of unknown outcome.
        if self.0.len() > MAX_INTERVALS {
            return Err("too many sums are possible with");
        }
        if stop() {
            return Err("there was no time to add up");
        }
        let mut both: Vec<(i128, i128)> = self.0.into_iter().collect();
        let shifted: Vec<_> = both.iter().map(|(from, to)| (from + amount, to + amount)).collect();
        both.extend(shifted);
        Ok(Self::from_intervals(both))
    }

    /// Joins the intervals that overlap or touch: `(1, 2)` and `(3, 5)` become `(1, 5)`.
    fn from_intervals(mut intervals: Vec<(i128, i128)>) -> Self {
        intervals.sort_unstable();
        let mut sums = Self(BTreeMap::new());
        for (from, to) in intervals {
            match sums.0.last_entry() {
                Some(mut last) if from <= *last.get() + 1 => {
                    let end = to.max(*last.get());
                    last.insert(end);
                }
                _ => {
                    sums.0.insert(from, to);
                }
            }
        }
        sums
    }

    /// Returns all possible sums, in ascending order.
    pub(crate) fn sums(&self) -> impl Iterator<Item = i128> {
        self.0.iter().flat_map(|(from, to)| *from..=*to)
    }

    pub(crate) fn has(&self, sum: i128) -> bool {
        self.0.range(..=sum).next_back().is_some_and(|(_, to)| sum <= *to)
    }
}

impl std::fmt::Display for PossibleSums {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        const SHOWN: usize = 4;
        let describe_interval = |(from, to): (&i128, &i128)| match from == to {
            true => from.to_string(),
            false => format!("{from} to {to}"),
        };
        let shown: Vec<String> = self.0.iter().take(SHOWN).map(describe_interval).collect();
        let more = if self.0.len() > SHOWN { " or some others" } else { "" };
        write!(f, "{}{more}", shown.join(" or "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promise::tests::{Line::*, judge, judge_at, read as history_of};
    use history::Random;

    #[test]
    fn the_final_sum_is_of_all_that_happened_and_of_any_that_may_have() {
        let adds = |last: &'static str| {
            [
                Ok("add", "3", "3"),
                Ok("read", "null", "0"),
                Fail("add", "1"),
                Info("add", "4"),
                Ok("add", "-5", "-5"),
                Info("add", "10"),
                Ok("read", "\"final\"", last),
            ]
        };

        // The acknowledged adds make -2. Each of the unknown 4 and 10 may or may not count.
        for right in ["-2", "2", "8", "12"] {
            let judged = judge("pn-counter", &adds(right));
            let said = format!("valid: {right} in 1 final read; expected -2 or 2 or 8 or 12 []");
            assert_eq!(judged, said);
        }
        for wrong in ["-3", "4", "0", "22"] {
            let judged = judge("pn-counter", &adds(wrong));
            let said = "invalid: 1 of 1 final read shows a wrong sum [0, 6, 8, 10, 12] \
                        The final read of c6 on n1 shows";
            assert!(judged.starts_with(said), "{judged}");
        }

        let unread = "unknown: no final read was answered, so the sum is not known []";
        assert_eq!(judge("pn-counter", &adds("0")[..6]), unread);

        let mut more = adds("2").to_vec();
        more.push(Ok("add", "1", "1"));
        let judged = judge("pn-counter", &more);
        assert!(judged.starts_with("valid: 2 in 1"), "what comes later is not shown: {judged}");

        more.push(On("n2", "read", "\"final\""));
        let said = "unknown: the sum on n2 is unknown: no final read was answered there []";
        assert_eq!(judge("pn-counter", &more), said);
        assert!(history_of("g-counter", &adds("2")).is_err(), "it goes down");
    }

    #[test]
    fn an_impossible_answer_is_a_violation_and_hides_no_other() {
        let lines = [
            Ok("add", "1", "1"),
            Ok("read", "null", "1.5"),
            Ok("read", "null", "\"x\""),
            Ok("read", "\"final\"", "2"),
        ];
        let said = "invalid: 1 of 1 final read shows a wrong sum; 2 answers are impossible [0, 6] \
                    The final read of c3 on n1 shows 2; expected 1. \
                    [2] read → 1.5 (c1 → n1) is not a whole number.";
        assert_eq!(judge("g-counter", &lines), said);

        let whole = [
            Ok("read", "null", "null"),
            Ok("add", "2", r#"{"type":"add_ok"}"#),
            Ok("read", "\"final\"", r#"{"type":"read_ok","value":2.0}"#),
        ];
        assert!(judge("g-counter", &whole).starts_with("valid: 2 in 1"));
    }

    #[test]
    fn an_add_that_happened_and_is_recorded_as_fail_is_named() {
        let lines = [Ok("add", "1", "1"), Fail("add", "4"), Ok("read", "\"final\"", "5")];
        let said = "invalid: 1 of 1 final read shows a wrong sum [0, 2, 4] \
                    The final read of c2 on n1 shows 5; expected 1. \
                    It would be right if c1 on n1 had added 4. \
                    That is recorded as `fail`, which says that it certainly did not happen. \
                    Either the system refused it and applied it anyway, or the client was \
                    not certain and should have recorded `info`.";
        assert_eq!(judge("pn-counter", &lines), said);
    }

    #[test]
    fn what_carries_the_same_time_may_have_happened_in_either_order() {
        let judged = |add: (u64, u64, u64), read: (u64, u64, u64), sum| {
            let add = (add.0, "add", "3", "3", add.1, add.2);
            let read = (read.0, "read", "\"final\"", sum, read.1, read.2);
            let lines = if add.4 <= read.4 { [add, read] } else { [read, add] };
            judge_at("g-counter", &lines).split(':').next().map(str::to_owned)
        };
        // Different processes are concurrent if one ends when the other begins.
        for sum in ["0", "3"] {
            assert_eq!(judged((2, 0, 5), (1, 5, 6), sum).as_deref(), Some("valid"));
            assert_eq!(judged((2, 5, 6), (1, 0, 5), sum).as_deref(), Some("valid"));
        }

        // The operations of one process stay in order.
        assert_eq!(judged((1, 0, 5), (1, 5, 6), "0").as_deref(), Some("invalid"));
        assert_eq!(judged((1, 5, 6), (1, 0, 5), "3").as_deref(), Some("invalid"));
    }

    /// Compares the possible sums with a brute-force enumeration of all subsets.
    #[test]
    fn possible_sums_are_exactly_those_that_some_choice_makes() {
        let mut draw = Random::new(3, 0);
        for _ in 0..200 {
            let amount = |draw: &mut Random| i128::from(draw.below(41)) - 20;
            let open: Vec<i128> = (0..draw.below(8)).map(|_| amount(&mut draw)).collect();
            let possible = PossibleSums::of(7, &open, &|| false).expect("few");
            let sums: std::collections::BTreeSet<i128> = (0..1_u32 << open.len())
                .map(|choice| {
                    let chosen = open.iter().enumerate().filter(|(at, _)| choice >> at & 1 == 1);
                    7 + chosen.map(|(_, amount)| amount).sum::<i128>()
                })
                .collect();
            for sum in -200..=200 {
                assert_eq!(possible.has(sum), sums.contains(&sum), "{sum} of {open:?}");
            }
        }
        let many: Vec<i128> = (0..30).map(|power| 3_i128.pow(power)).collect();
        assert!(PossibleSums::of(0, &many, &|| false).is_err_and(|why| why.contains("many")));
        assert!(PossibleSums::of(0, &[1], &|| true).is_err_and(|why| why.contains("time")));
    }

    #[test]
    fn amounts_are_those_of_maelstrom() {
        let settings = Settings { seed: 1, keys: 1, retire_operations: 1, retire_unknown: 1 };
        for (kind, smallest) in [(EventualCounter::Growing, 0), (EventualCounter::Signed, -5)] {
            let mut generator = kind.generator(&settings).expect("it can be run");
            let caller = Caller { worker: 0, reads_only: false };
            let drawn: std::collections::BTreeSet<i64> =
                (0..500).filter_map(|_| generator.next(&caller).value.as_i64()).collect();
            assert_eq!(drawn, (smallest..=4).collect());

            let caller = Caller { worker: 1, reads_only: true };
            assert!((0..50).all(|_| generator.next(&caller).f == "read"));
        }
    }
}
