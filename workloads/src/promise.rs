//! Helpers for workloads that check invariants instead of searching for a legal order.
//!
//! These workloads examine the whole history and report violations of their promise. Each violation
//! lists enough operations to prove it. They become the counterexample, which must yield the same
//! violation when it is judged again. So the list includes correct operations too. For example, if
//! a read shows an element that was never added, the violation also lists the adds of the read's
//! other elements. Without these adds, the other elements would be reported as well.

use crate::{AnomalySummary, DecodeError, Examination, FailureEvidence, Rule};
use checker::{CheckResult, Verdict, Violation};
use history::{History, NodeId, Operation, Outcome, value_text};
use serde_json::Value;
use std::collections::BTreeMap;

/// The input that marks a final read. A final read follows a quiet period and must observe every
/// acknowledged change.
pub(crate) const FINAL: &str = "final";

/// A violation of the workload's promise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PromiseViolation {
    pub(crate) rule: Rule,
    /// A summary of the violation in a few words.
    pub(crate) message: String,
    /// The operations that prove the violation, by the index of their invocation.
    pub(crate) operations: Vec<u64>,
    /// An explanation of the violation, in sentences.
    pub(crate) sentences: Vec<String>,
    pub(crate) evidence: FailureEvidence,
    /// What happened to which object. If `None`, the first sentence says that.
    pub(crate) headline: Option<String>,
    /// The operation whose answer is certainly wrong, and what is wrong with it.
    pub(crate) culprit: Option<(u64, String)>,
}

impl PromiseViolation {
    /// Creates a violation whose message is the summary of its rule.
    pub(crate) fn new(
        rule: Rule,
        proof: &[&Operation],
        sentence: String,
        evidence: FailureEvidence,
    ) -> Self {
        Self {
            rule,
            message: rule.summary().to_owned(),
            operations: proof.iter().map(|operation| operation.index).collect(),
            sentences: vec![sentence],
            evidence,
            headline: None,
            culprit: None,
        }
    }

    /// Creates a violation of one answer that is wrong by itself.
    pub(crate) fn of_answer(rule: Rule, wrong: &Operation, sentence: String) -> Self {
        Self::new(rule, &[wrong], sentence, FailureEvidence::new(None, wrong, Vec::new()))
    }

    pub(crate) fn with_headline(self, headline: String) -> Self {
        Self { headline: Some(headline), ..self }
    }

    /// Marks an answer of the proof as wrong. The `objection` is drawn under it.
    pub(crate) fn with_culprit(self, wrong: &Operation, objection: String) -> Self {
        Self { culprit: Some((wrong.index, objection)), ..self }
    }

    fn into_violation(mut self) -> (Violation, AnomalySummary) {
        self.operations.sort_unstable();
        self.operations.dedup();
        let Self { rule, operations, sentences, evidence, headline, culprit, .. } = self;
        let (culprit, objection) = culprit.unzip();
        let earlier_change =
            evidence.change.filter(|change| change.completed < evidence.first_wrong.invoked);
        let summary = AnomalySummary {
            headline: headline.or_else(|| sentences.first().cloned()).unwrap_or_default(),
            culprit,
            contradicted: culprit.and(earlier_change).map(|change| change.operation),
            objection: objection.unwrap_or_default(),
            reasons: Vec::new(),
            keys: Vec::new(),
            sentences: sentences.clone(),
            name: None,
            evidence,
        };
        (direct_violation(rule.code(), operations, sentences), summary)
    }
}

/// The result of examining a history.
pub(crate) enum WorkloadVerdict {
    /// The promise is kept. The text summarises the history.
    Valid(String),
    /// The promise is broken. There is one entry for each kind of violation.
    Invalid(Vec<PromiseViolation>),
    /// The history may show a violation, or could not be decided, for this reason.
    Unknown(String),
    /// The history shows nothing wrong, but too little for a pass. The text says what it lacks.
    Untested(String),
}

impl WorkloadVerdict {
    pub(crate) fn violations(&self) -> &[PromiseViolation] {
        match self {
            Self::Invalid(found) => found,
            Self::Valid(_) | Self::Unknown(_) | Self::Untested(_) => &[],
        }
    }
}

impl From<WorkloadVerdict> for Examination {
    fn from(found: WorkloadVerdict) -> Self {
        let lacks_evidence = matches!(found, WorkloadVerdict::Untested(_));
        let (ruling, message, findings) = match found {
            WorkloadVerdict::Valid(message) => (Verdict::Valid, message, Vec::new()),
            WorkloadVerdict::Unknown(message) | WorkloadVerdict::Untested(message) => {
                (Verdict::Unknown, message, Vec::new())
            }
            WorkloadVerdict::Invalid(findings) => {
                let messages =
                    Vec::from_iter(findings.iter().map(|finding| finding.message.as_str()));
                (Verdict::Invalid, messages.join("; "), findings)
            }
        };

        let valid = usize::from(ruling == Verdict::Valid);
        let mut examination = Self::from(CheckResult {
            ruling,
            message,
            partitions: 1,
            valid,
            ..CheckResult::default()
        });
        examination.lacks_evidence = lacks_evidence;
        for (violation, summary) in findings.into_iter().map(PromiseViolation::into_violation) {
            examination.summaries.push((violation.operations.clone(), summary));
            examination.result.violations.push(violation);
        }
        examination
    }
}

/// Returns a violation that needs no order of the operations.
/// `by` names the check that found it.
pub(crate) fn direct_violation(
    by: &'static str,
    operations: Vec<u64>,
    sentences: Vec<String>,
) -> Violation {
    Violation { operations, by, exact: true, sentences, ..Violation::default() }
}

/// Collects answers that no correct system gives, such as `1.5` from a counter.
///
/// The outcome of such an operation is then treated as unknown, so that it does not hide other violations.
#[derive(Debug, Default)]
pub(crate) struct ImpossibleAnswers {
    count: usize,
    first: Option<PromiseViolation>,
}

impl ImpossibleAnswers {
    /// Records an operation with an impossible answer. `why` is a sentence fragment, such as
    /// `is not a whole number`.
    pub(crate) fn record(&mut self, operation: &Operation, why: &str) {
        self.count += 1;
        self.first.get_or_insert_with(|| {
            let sentence = wrong_answer(operation, operation.f.as_str(), why);
            PromiseViolation::of_answer(Rule::ImpossibleAnswer, operation, sentence)
        });
    }

    /// Combines the impossible answers with the verdict `found`. If there are any, the result is
    /// invalid.
    pub(crate) fn and(self, found: WorkloadVerdict) -> WorkloadVerdict {
        let Some(first) = self.first else { return found };
        let message = match self.count {
            1 => "1 answer is impossible".to_owned(),
            many => format!("{many} answers are impossible"),
        };
        let mut findings = match found {
            WorkloadVerdict::Invalid(findings) => findings,
            WorkloadVerdict::Valid(_)
            | WorkloadVerdict::Unknown(_)
            | WorkloadVerdict::Untested(_) => Vec::new(),
        };
        findings.push(PromiseViolation { message, ..first });
        WorkloadVerdict::Invalid(findings)
    }
}

/// Describes an impossible answer in a sentence: `read → 1.5 (c1 → n2) is not a whole number.`
pub(crate) fn wrong_answer(operation: &Operation, asked: &str, why: &str) -> String {
    let answer = answer_and_end(operation).map_or(&Value::Null, |(answer, _)| answer);
    format!("{asked} → {} ({}) {why}.", shortened(answer), route(operation))
}

/// Formats the process of an operation and the node it asked: `c1 → n2`.
pub(crate) fn route(operation: &Operation) -> String {
    let process = operation.process;
    operation.node.map_or_else(|| process.to_string(), |node| format!("{process} → {node}"))
}

/// Returns whether `a` had certainly ended when `b` began. With equal timestamps, the order is
/// known only within a process.
pub(crate) fn precedes(a: &Operation, b: &Operation) -> bool {
    answer_and_end(a).is_some_and(|(_, end)| {
        end < b.start || end == b.start && a.process == b.process && a.index < b.index
    })
}

/// Extracts the field `name` if the client recorded the node's whole reply, and otherwise returns
/// the answer unchanged. For example, Maelstrom's `echo` client records
/// `{"type":"echo_ok","echo":"say 4","in_reply_to":1}`.
pub(crate) fn answer_field<'a>(answer: &'a Value, name: &str) -> &'a Value {
    let kind = answer.get("type").and_then(Value::as_str);
    match answer.get(name) {
        Some(said) if kind.is_some_and(|kind| kind.ends_with("_ok")) => said,
        _ => answer,
    }
}

/// The nodes that were sent final reads, and whether each answered at least one.
#[derive(Debug, Default)]
pub(crate) struct FinalReadNodes(BTreeMap<NodeId, bool>);

impl FinalReadNodes {
    /// Records a final read, whether or not it was answered.
    pub(crate) fn record(&mut self, read: &Operation) {
        if let Some(node) = read.node {
            *self.0.entry(node).or_default() |= answer_and_end(read).is_some();
        }
    }

    /// Formats the nodes that answered no final read. Returns `None` if all nodes answered.
    pub(crate) fn unanswered(&self) -> Option<String> {
        let silent = self.0.iter().filter(|(_, answered)| !**answered);
        let silent: Vec<String> = silent.map(|(node, _)| node.to_string()).collect();
        (!silent.is_empty()).then(|| silent.join(", "))
    }
}

/// Returns the answer of a successful operation, and its end as a time or position.
pub(crate) fn answer_and_end(operation: &Operation) -> Option<(&Value, u64)> {
    match &operation.outcome {
        Outcome::Ok { value, .. } => Some((value, operation.end.unwrap_or(u64::MAX))),
        Outcome::Fail { .. } | Outcome::Info { .. } => None,
    }
}

/// Returns whether the operation certainly did not happen.
pub(crate) fn failed(operation: &Operation) -> bool {
    matches!(operation.outcome, Outcome::Fail { .. })
}

/// Says in a sentence why a failed operation may have taken effect. Returns `None` if the operation did not fail.
pub(crate) fn explain_failure(operation: &Operation) -> Option<String> {
    let Outcome::Fail { error, .. } = &operation.outcome else { return None };
    let reason = error.as_deref().unwrap_or_default();
    let fail = match reason {
        "" => "`fail`".to_owned(),
        reason => format!("`fail` ({})", truncated(reason.to_owned())),
    };
    Some(match may_be_misrecorded(reason) {
        true => format!(
            "That is recorded as {fail}, but a client that gets no answer cannot know whether it \
             happened: record a timeout or a lost connection as `info`."
        ),
        false => format!(
            "That is recorded as {fail}, which says that it certainly did not happen. Either the system refused \
             it and applied it anyway, or the client was not certain and should have recorded `info`."
        ),
    })
}

/// Returns whether an error message is indefinite: no answer arrived, so the operation may have
/// happened. An explicit refusal by the system is definite.
pub(crate) fn may_have_happened(reason: &str) -> bool {
    const WORDS: [&str; 12] = [
        "timeout",
        "timed out",
        "time out",
        "timed-out",
        "time-out",
        "connection",
        "socket",
        "closed",
        "reset",
        "broken pipe",
        "interrupted",
        "no response",
    ];
    let reason = reason.to_lowercase();
    // A refused connection means that nothing was sent.
    !reason.contains("refused") && WORDS.iter().any(|word| reason.contains(word))
}

/// Returns whether a `fail` with this error should probably have been an `info`. Clients report `no-connection` only
/// if they have sent nothing.
pub(crate) fn may_be_misrecorded(reason: &str) -> bool {
    reason != "no-connection" && may_have_happened(reason)
}

/// Formats the process and node of an operation: `c7 on n2`.
pub(crate) fn process_and_node(operation: &Operation) -> String {
    match operation.node {
        Some(node) => format!("{} on {node}", operation.process),
        None => operation.process.to_string(),
    }
}

/// Returns a value, shortened to fit on a line.
pub(crate) fn shortened(value: &Value) -> String {
    truncated(value_text(value))
}

/// Shortens a text that is too long for a line.
pub(crate) fn truncated(text: String) -> String {
    const LONGEST: usize = 60;
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text,
    }
}

/// Returns a number with its noun: `1 id`, `3 ids`.
pub(crate) fn pluralized(number: usize, what: &str) -> String {
    match number {
        1 => format!("1 {what}"),
        number => format!("{number} {what}s"),
    }
}

/// Returns the operations for which `wanted` is true, as a separate history.
pub(crate) fn select(history: &History, wanted: impl Fn(&Operation) -> bool) -> History {
    part(history, history.operations.iter().filter(|operation| wanted(operation)))
}

/// Returns the given operations of a history, in their order, as a separate history.
pub(crate) fn part<'a>(
    history: &History,
    operations: impl Iterator<Item = &'a Operation>,
) -> History {
    let mut part = History::from_events(history.header.clone(), Vec::new(), history.order)
        .expect("without events none contradicts another");
    part.null_reads_are_unknown = history.null_reads_are_unknown;
    part.has_equal_times = history.has_equal_times;
    part.operations = operations.cloned().collect();
    part
}

/// Calls `judge`, and tells it whether the history is an excerpt: events are missing, and all its operations belong to one
/// proof. An answer may then show a value whose change was left out, which must not count as a further violation.
pub(crate) fn judge_whole_or_excerpt(
    history: &History,
    mut judge: impl FnMut(bool) -> Result<Examination, DecodeError>,
) -> Result<Examination, DecodeError> {
    if has_gaps(history) {
        let found = judge(true)?;
        let first = found.result.violations.first();
        if first.is_some_and(|proof| proof.operations.len() == history.operations.len()) {
            return Ok(found);
        }
    }
    judge(false)
}

fn has_gaps(history: &History) -> bool {
    let completions = history.operations.iter().filter_map(|operation| match operation.outcome {
        Outcome::Ok { index, .. } | Outcome::Fail { index, .. } => Some(index),
        Outcome::Info { index, .. } => index,
    });
    let invocations = history.operations.iter().map(|operation| operation.index);
    let indexes =
        invocations.chain(completions).chain(history.nemesis.iter().map(|event| event.index));
    // Some recorders count from 1.
    indexes.clone().max() > Some(indexes.count() as u64)
}

/// Returns the operation whose invocation has this index.
pub(crate) fn find(history: &History, index: u64) -> Option<&Operation> {
    let operations = &history.operations;
    operations
        .binary_search_by_key(&index, |operation| operation.index)
        .ok()
        .map(|place| &operations[place])
}

#[cfg(test)]
pub(crate) mod tests {
    use crate::{DecodeError, JudgeOptions, by_name};
    use checker::{CheckResult, Limits, Verdict};
    use history::{History, read_jsonl};
    use serde_json::Value;
    use std::fmt::Write;

    /// An operation in a sequential test history: its function, and its input and answer as JSON.
    #[derive(Clone, Copy, Debug)]
    pub(crate) enum Line {
        Ok(&'static str, &'static str, &'static str),
        Fail(&'static str, &'static str),
        Info(&'static str, &'static str),
        /// An operation on the given node that is never answered. All other operations are on n1.
        On(&'static str, &'static str, &'static str),
    }

    pub(crate) fn history(workload: &str, lines: &[Line]) -> History {
        let mut text = format!("{{\"history\":1,\"workload\":\"{workload}\"}}\n");
        for (number, line) in lines.iter().enumerate() {
            let (node, f, input, kind, value) = match line {
                Line::Ok(f, input, value) => (&"n1", f, input, "ok", value),
                Line::Fail(f, input) => (&"n1", f, input, "fail", input),
                Line::Info(f, input) => (&"n1", f, input, "info", input),
                Line::On(node, f, input) => (node, f, input, "info", input),
            };
            for (index, kind, value) in
                [(2 * number, "invoke", input), (2 * number + 1, kind, value)]
            {
                writeln!(
                    text,
                    "{{\"index\":{index},\"time\":{index},\"process\":{number},\"type\":\"{kind}\",\
                     \"f\":\"{f}\",\"value\":{value},\"node\":\"{node}\"}}"
                )
                .expect("a string takes everything");
            }
        }
        read_jsonl(text.as_bytes()).expect("a history")
    }

    /// Returns the options for judging on one thread, within the default limits and without a time limit.
    pub(crate) fn options() -> JudgeOptions<'static> {
        JudgeOptions { limits: Limits::default(), stop: &|| false, threads: 1, certify: false }
    }

    /// Judges a history by the workload.
    pub(crate) fn read(workload: &str, lines: &[Line]) -> Result<CheckResult, DecodeError> {
        by_name(workload).expect("it is listed").judge(&history(workload, lines), &options())
    }

    /// Judges a history and returns the verdict as text: the message, then the operations and sentences of each
    /// violation. Asserts that each counterexample gives the same sentences when it is judged again.
    pub(crate) fn judge(workload: &str, lines: &[Line]) -> String {
        told(workload, &history(workload, lines))
    }

    /// A successful operation: (process, function, input, answer, start, end).
    pub(crate) type At = (u64, &'static str, &'static str, &'static str, u64, u64);

    /// Judges operations with the given times. Events with equal times are in the order of `lines`.
    pub(crate) fn judge_at(workload: &str, lines: &[At]) -> String {
        let mut events = Vec::new();
        for (number, (process, f, input, answer, start, end)) in lines.iter().enumerate() {
            for (time, kind, value) in [(start, "invoke", input), (end, "ok", answer)] {
                let line = format!(
                    "\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\"value\":{value}"
                );
                events.push((*time, number, line));
            }
        }
        events.sort_by_key(|(time, number, _)| (*time, *number));
        let mut text = format!("{{\"history\":1,\"workload\":\"{workload}\"}}\n");
        for (index, (.., line)) in events.iter().enumerate() {
            writeln!(text, "{{\"index\":{index},{line}}}").expect("a string takes everything");
        }
        told(workload, &read_jsonl(text.as_bytes()).expect("a history"))
    }

    /// Judges a history, and returns the verdict with its proofs as one line. Asserts that each
    /// counterexample gives the same violation when it is judged alone.
    fn told(workload: &str, whole: &History) -> String {
        let judge = |history: &History| {
            let workload = by_name(workload).expect("it is listed");
            workload.judge(history, &options()).expect("its operations")
        };

        let judgement = judge(whole);
        let examination =
            by_name(workload).expect("it is listed").judge_with_evidence(whole, &options());
        let examination = examination.expect("its operations");
        let is_by_rules = by_name(workload)
            .is_some_and(|listed| listed.judge_transactions(whole, &options()).is_none());

        for violation in &judgement.violations {
            if is_by_rules && crate::Rule::from_code(violation.by).is_some() {
                let summary = examination.summary(&violation.operations, &violation.sentences);
                assert!(summary.is_some(), "{workload} must judge in `judge_with_evidence`");
            }
            let kept = violation.operations.iter().copied().collect();
            let file = history::write_counterexample(Vec::new(), whole, &kept).expect("memory");
            let again = judge(&read_jsonl(&file[..]).expect("a history"));
            assert_eq!(again.ruling, Verdict::Invalid);
            assert_eq!(again.violations[0].sentences, violation.sentences, "judged alone");
        }

        let verdict = match judgement.ruling {
            Verdict::Valid => "valid",
            Verdict::Invalid => "invalid",
            Verdict::Unknown => "unknown",
        };
        let proof = |violation: &checker::Violation| {
            format!("{:?} {}", violation.operations, violation.sentences.join(" "))
        };
        let proofs = match judgement.violations.is_empty() {
            true => vec!["[]".to_owned()],
            false => judgement.violations.iter().map(proof).collect(),
        };
        format!("{verdict}: {} {}", judgement.message, proofs.join(" "))
    }

    /// Every workload describes an operation in one line, even if it is invalid.
    #[test]
    fn operations_are_described_in_a_line() {
        for (workload, line, said) in [
            ("unique-ids", Line::Ok("generate", "null", "[1]"), "generate → [1]"),
            ("echo", Line::Ok("echo", "1", "2"), "echo 1 → 2"),
            ("echo", Line::Info("echo", "1"), "echo 1"),
            ("g-set", Line::Ok("read", "null", "[1,2]"), "read → 2 elements"),
            ("g-set", Line::Fail("add", "7"), "add 7"),
            ("broadcast", Line::Ok("broadcast", "\"x\"", "\"x\""), "broadcast \"x\""),
            ("pn-counter", Line::Ok("read", "null", "-4"), "read → -4"),
            // A negative amount is invalid here, so only the function is named.
            ("g-counter", Line::Ok("add", "-4", "-4"), "add"),
        ] {
            let history = history(workload, &[line]);
            let described = by_name(workload).expect("listed").describe(&history.operations[0]);
            assert_eq!(described, said, "{workload}");
        }

        let long = Value::String("ä".repeat(100));
        assert_eq!(super::shortened(&long).chars().count(), 61, "60 characters and an ellipsis");
    }

    #[test]
    fn an_operation_that_was_never_sent_is_rightly_a_failure() {
        assert!(!super::may_be_misrecorded("no-connection"));
        assert!(super::may_be_misrecorded("connection reset"));
    }
}
