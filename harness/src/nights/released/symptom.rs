//! How earlier releases told failures apart. Their journals hold these symptoms, and their plans hold the hashes.
//!
//! Nothing here may change. Signatures have taken the place of symptoms.

use crate::batch::RunCommand;
use crate::nights::plan::{short_hash, workload};
use history::Nanos;
use reader::verdicts::explanation::promise;
use reader::verdicts::failures::{DistinctFailure, FailureKind, Gravity, Signature};
use reader::verdicts::judging::read_cluster_events;
use reader::verdicts::{Check, CheckName, OutcomeKind, Reason, Verdict, VerdictDocument};
use records::values::text::{label, without_more};
use records::{ExitCause, Observation, Observed, RunFolder};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use workloads::Rule;

/// The extensions that tell `file.go:12` from `host.name:80`.
const SOURCE_EXTENSIONS: &str =
    "c cc cjs clj cpp cs cxx erl ex go h hpp java js kt mjs py rb rs scala swift ts zig";

/// One way in which a check did not pass.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Symptom {
    /// The name of the check.
    pub(super) check: String,
    /// The promise that was broken; empty if the check is not invalid.
    pub(super) promise: String,
    /// What happened, without details.
    pub(super) kind: String,
    /// The code of the check's reason, if the check is invalid and has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) reason: Option<String>,
    /// The `kind` that the journals and verdicts of earlier releases have for this failure, if it differs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    released_kind: Option<String>,
    /// The name of the source file in which a node crashed. Old journals have no files, and match any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) file: Option<String>,
}

impl Symptom {
    fn new(check: &Check, workload: &str) -> Self {
        let (promise, (kind, released_kind)) = match check.verdict {
            Verdict::Invalid => (promise(check, workloads::by_name(workload)), kinds(check)),
            _ => (String::new(), (without_details(&check.message), None)),
        };
        let reason = if check.verdict == Verdict::Invalid { check.code() } else { None };
        let reason = reason.map(str::to_owned);
        let file = if check.is(CheckName::Crashes) { source_file(check.symptom()) } else { None };
        Self { check: check.name.clone(), promise, kind, reason, released_kind, file }
    }

    /// Returns what tells this symptom from others of its check. Old ids hash it.
    pub(super) fn identity(&self) -> &str {
        match self.reason.as_deref() {
            Some(code) if code == Rule::ReleasedTwice.code() => Rule::TokenRevived.code(),
            code => code.unwrap_or(&self.kind),
        }
    }

    /// Returns the first part of an old id.
    pub(super) fn hash(&self, verdict: Verdict, system: &str, command: &RunCommand) -> String {
        let verdict = verdict.to_string();
        let mut parts: Vec<&str> = vec![&verdict, system, &self.check, self.identity()];
        parts.extend(self.file.as_deref());
        parts.extend(workload(command, &self.check));
        short_hash(&parts.join("\n"))
    }

    /// Returns whether the symptom has a reason that leaves open whether data is lost.
    pub(super) fn may_hide_loss(&self) -> bool {
        let reason = self.reason.as_deref().and_then(Reason::from_code);
        reason.is_some_and(|reason| DistinctFailure::of_reason(reason).gravity != Gravity::DataLoss)
    }

    /// Returns whether both are the same failure. With equal reasons they are, however their messages are worded.
    pub(super) fn is_same(&self, other: &Self) -> bool {
        let has_same_reason = self.reason.is_some() && self.reason == other.reason;
        // Either symptom may be from an earlier release, which worded the kind as in `released_kind`.
        let has_same_kind = self.kind == other.kind
            || self.released_kind.as_ref() == Some(&other.kind)
            || other.released_kind.as_ref() == Some(&self.kind);
        let may_have_same_file =
            self.file == other.file || self.file.is_none() || other.file.is_none();
        // Earlier releases gave the report of a sanitizer the promise of any other crash.
        let has_same_promise = self.promise == other.promise || self.check == "crashes";
        self.check == other.check
            && has_same_promise
            && may_have_same_file
            && (has_same_reason || has_same_kind)
    }
}

/// Returns the symptoms of the checks that decided the verdict, each with a check that describes it.
pub(super) fn all(document: &VerdictDocument, workload: &str) -> Vec<(Symptom, Check)> {
    let failed = document.checks.iter().filter(|check| check.verdict != Verdict::Valid);
    let deciding = failed.filter(|check| check.verdict == document.verdict);
    deciding.flat_map(|check| of_check(check, workload)).collect()
}

fn of_check(first: &Check, workload: &str) -> Vec<(Symptom, Check)> {
    let checks = std::iter::once(first.clone()).chain(later_failures(first));
    let mut symptoms = Vec::from_iter(checks.map(|check| (Symptom::new(&check, workload), check)));
    let mut seen = BTreeSet::new();
    symptoms
        .retain(|(symptom, _)| seen.insert((symptom.identity().to_owned(), symptom.file.clone())));
    symptoms
}

/// Returns the symptom that names a failure of `check`. If none does, returns those that name none of the check's
/// `failures`, or else all.
pub(super) fn of_failure(
    failure: &DistinctFailure,
    failures: &[&DistinctFailure],
    check: &Check,
    workload: &str,
) -> Vec<Symptom> {
    if let Some(crash) = later_failures(check).find(|later| later.message == failure.headline) {
        return vec![Symptom::new(&crash, workload)];
    }
    let names = |symptom: &Symptom, failure: &DistinctFailure| {
        let Signature { kind, detail, .. } = &failure.signature;
        // The detail of a check without reasons was its symptom, which a former id hashes.
        let former_id = Signature::new(kind.clone(), symptom.identity()).id();
        let was_detail = matches!(kind, FailureKind::Check(_)) && failure.has_id(&former_id);
        symptom.identity() == kind.to_string() || symptom.identity() == detail || was_detail
    };
    let all = Vec::from_iter(of_check(check, workload).into_iter().map(|(symptom, _)| symptom));
    if let Some(own) = all.iter().find(|symptom| names(symptom, failure)) {
        return vec![own.clone()];
    }
    let mut unnamed = all.clone();
    unnamed.retain(|symptom| failures.iter().all(|other| !names(symptom, other)));
    if unnamed.is_empty() { all } else { unnamed }
}

/// Returns a check for each failure that `first` lists in its facts. If `first` has a reason, the list holds the codes
/// of reasons instead of messages.
fn later_failures(first: &Check) -> impl Iterator<Item = Check> {
    let fact = if first.is(CheckName::Crashes) { "unexplained" } else { "other_failures" };
    let items = first.facts.get(fact).and_then(Value::as_array).into_iter().flatten();
    items.filter_map(Value::as_str).map(|item| {
        let mut check = Check::new(&first.name, first.verdict, item);
        if let Some(promise) = first.facts.get("promise") {
            check = check.fact("promise", promise.clone());
        }
        if first.code().is_some() {
            check = check.fact("reason", item);
            (check.message, _) = kinds(&check);
        }
        check
    })
}

/// Says what happened in an invalid check, without details. The second text is how earlier releases worded it, if that
/// differs.
fn kinds(check: &Check) -> (String, Option<String>) {
    if let Some(kind) = lasting_kind(check) {
        return (kind.to_owned(), None);
    }
    let kind = match (check.known_name(), check.reason()) {
        (_, Some(Reason::Broken(rule))) => rule.summary(),
        (_, Some(Reason::WrongAnswer)) => "an answer does not fit its request",
        (_, Some(Reason::IllegalOrder)) => "no order of the operations is legal",
        (Some(CheckName::Protocol), _) => "a node broke its protocol",
        (Some(CheckName::Revisions), _) => "the revisions of two answers contradict each other",
        _ => &without_details(check.symptom()),
    };
    let released = without_details(check.released_symptom());
    (kind.to_owned(), (released != kind).then_some(released))
}

/// Returns the `kind` of a check, if its text is the same in all releases.
///
/// Old journals have no reasons and are compared by these texts, so the texts must stay.
fn lasting_kind(check: &Check) -> Option<&str> {
    use CheckName::{Assertions, Isolation, Linearizable, Programs, Recovery};
    Some(match (check.known_name(), check.reason()) {
        (_, Some(Reason::Broken(Rule::DependencyCycle))) => Rule::DependencyCycle.summary(),
        (Some(Isolation), _) => Rule::ForbiddenRead.summary(),
        // A lock expires with its lease, and either expiry may be noticed first.
        (_, Some(Reason::Broken(Rule::LeaseEndedEarly))) => Rule::LeaseEndedEarly.summary(),
        // A second release is one of the calls that an invalid token must not permit.
        (_, Some(Reason::Broken(Rule::ReleasedTwice | Rule::TokenRevived))) => {
            Rule::TokenRevived.summary()
        }
        (_, Some(Reason::RefusedChange)) => "a change that was refused took effect",
        (_, Some(Reason::UnwrittenState)) => "an answer shows a state that no operation produced",
        (_, Some(Reason::ContradictedChange)) => {
            "an answer contradicts operations that had taken effect"
        }
        (Some(Linearizable), Some(Reason::WrongAnswer)) => "an answer does not fit its request",
        (_, Some(Reason::NodeBehind)) => "a node did not catch up",
        (_, Some(Reason::StuckChange)) => "a change of members did not complete",
        (_, Some(Reason::StuckKey)) => "a key was not served after the last fault",
        (_, Some(Reason::StuckTransaction)) => "a transaction across shards did not end",
        (_, Some(Reason::StuckHandover)) => "a split or a move did not end",
        (_, Some(Reason::StuckShard)) => "a shard did not come to rest",
        (Some(Recovery), _) => "clients were not served after the last fault",
        (_, Some(Reason::DifferentStates)) => "nodes hold different states after the same entries",
        // Digits are a part of the name of an assertion or a program.
        (Some(Assertions | Programs), _) => check.symptom(),
        _ => return None,
    })
}

/// Returns the file of the first source location, without the folder and the line, which differ between builds.
fn source_file(message: &str) -> Option<String> {
    message.split([' ', '/', '(', '[', '"', '=']).find_map(|word| {
        let (file, line) = word.split_once(':')?;
        let (_, extension) = file.rsplit_once('.')?;
        let is_source = SOURCE_EXTENSIONS.split(' ').any(|known| known == extension);
        (is_source && line.starts_with(|c: char| c.is_ascii_digit())).then(|| file.to_owned())
    })
}

/// Normalizes a message: removes bracketed text, and replaces numbers, names with digits, and lists of either with `…`.
fn without_details(message: &str) -> String {
    // A node that has replaced another one is called `n2, incarnation 2`, or in older runs `n2, life 2`.
    let message = &*message.replace(", incarnation ", "-").replace(", life ", "-");
    let text = outside_brackets(without_more(message).chars());
    let mut words: Vec<&str> = Vec::new();
    for word in text.split_whitespace() {
        let is_detail = word.contains(|c: char| c.is_ascii_digit());
        let is_unit_or_separator =
            matches!(word.trim_end_matches([',', ':']), "" | "and" | "s" | "ms" | "µs");
        let extends_ellipsis = words.last() == Some(&"…") && (is_detail || is_unit_or_separator);
        if !extends_ellipsis {
            words.push(if is_detail { "…" } else { word });
        }
    }
    // One read with a wrong total and two reads with a wrong total are the same symptom.
    let starts_with_count = message.starts_with(|c: char| c.is_ascii_digit());
    if starts_with_count && let [_, noun, ..] = &mut words[..] {
        *noun = noun.strip_suffix('s').unwrap_or(noun);
        words.remove(0);
    }
    label(&words.join(" "), 200)
}

/// Returns a text without its brackets and what they enclose.
fn outside_brackets(text: impl Iterator<Item = char>) -> String {
    let mut outside = String::new();
    let mut depth = 0_usize;
    for c in text {
        match c {
            '(' | '[' | '{' => depth += 1,
            ')' | ']' | '}' if depth > 0 => depth -= 1,
            _ if depth == 0 => outside.push(c),
            _ => {}
        }
    }
    outside
}

/// Returns the classes of the faults before the failure, each once, the most recent first.
pub(super) fn suspects(folder: &RunFolder, document: &VerdictDocument) -> Vec<String> {
    let (mut receipts, observations) = read_cluster_events(folder);
    let failed = failure_time(document, &observations);
    receipts.retain(|receipt| failed.is_none_or(|failed| receipt.injected <= failed));
    // A skipped fault has no nodes. One that failed halfway may have done harm.
    receipts.retain(|receipt| receipt.in_effect.is_some() || !receipt.nodes.is_empty());
    receipts.sort_by_key(|receipt| receipt.injected);
    let mut seen = BTreeSet::new();
    let classes = receipts.into_iter().rev().map(|receipt| receipt.fault);
    classes.filter(|class| seen.insert(class.clone())).collect()
}

/// Returns the time by which a run had failed, or `None` if the failure only shows at the end of the run. It is the
/// earliest of these: the last answer of a violation, an observed violation or crash, and a broken assertion.
fn failure_time(document: &VerdictDocument, observations: &[Observation]) -> Option<Nanos> {
    let last_answers = document.violations().filter_map(|violation| {
        let answered = violation.operations.iter().filter(|row| row.outcome != OutcomeKind::Info);
        answered.filter_map(|row| row.completed).max()
    });
    let observed_failures = observations.iter().filter(|observation| {
        // Before the end of the run, replica states are recorded only if they differ.
        matches!(
            observation.what,
            Observed::Unsafe { .. }
                | Observed::Replica { .. }
                | Observed::SurvivedPanic { .. }
                | Observed::Exit { cause: ExitCause::Unexplained, .. }
        )
    });
    // The user's final checks are left out, because they run long after the failure that they show.
    let assertion_checks = document.checks.iter().filter(|check| check.is(CheckName::Assertions));
    last_answers
        .chain(observed_failures.map(|observation| observation.time))
        .chain(assertion_checks.filter_map(|check| check.moment(0)))
        .min()
}
