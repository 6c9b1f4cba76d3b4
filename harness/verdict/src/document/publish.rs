//! Turns results into the JSON of `verdict.json`, and back. The file also has what follows from them, such as verdicts.

use super::{
    Check, CheckName, Coverage, Details, Doubt, HarnessFacts, OutcomeCounts, Seconds, Subject,
    UnknownKey, VerdictDocument, Violation,
};
use crate::failures::{FailureKind, Finding, distinct};
use crate::migrate;
use records::values::verdict::Verdict;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

/// The name of a detail of the check `coverage`, and the name under which the file has it.
pub(super) const CRASH_POINTS: [&str; 2] = ["crash_points", "moments"];

#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct PublishedDocument<'a> {
    /// The number 1.
    format: u32,
    /// The worst verdict of the checks. From best to worst: `valid`, `unknown`, `error` and `invalid`.
    #[cfg_attr(test, schemars(with = "String"))]
    verdict: Verdict,
    /// True during the run, or if the harness was killed. `harness check RUN` then judges what was recorded.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    provisional: bool,
    /// The distinct failures, the gravest first.
    failures: Vec<PublishedFailure<&'a Finding>>,
    /// The doubts of all checks.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    doubts: Vec<&'a Doubt>,
    /// The checks, beginning with that of the workload.
    #[cfg_attr(test, schemars(with = "Vec<PublishedCheck>"))]
    checks: &'a [Check],
    /// For each function, how many operations ended as `ok`, `fail` and `info`.
    counts: &'a BTreeMap<String, OutcomeCounts>,
    /// How much the run tested. This is not the check of that name.
    coverage: &'a Coverage,
    /// How busy the machine was.
    harness: &'a HarnessFacts,
    /// The durations of the run and its parts.
    seconds: &'a Seconds,
    /// The name of the run folder or of the history file.
    run: &'a str,
}

/// The first finding with an id, and the later ones.
#[derive(Serialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
struct PublishedFailure<F> {
    /// The id, such as `lost-write-2aaf48`.
    id: String,
    #[serde(flatten)]
    first: F,
    /// The later occurrences in the run. One is left out if an earlier one has the same `faults_in_window` and
    /// `outputs`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    recurrences: Vec<F>,
}

/// The result of one check. Each check has only some of these fields.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub(super) struct PublishedCheck {
    /// The name of the check, such as `linearizable`.
    name: String,
    /// The result: `valid`, `unknown`, `error` or `invalid`.
    #[cfg_attr(test, schemars(with = "String"))]
    verdict: Verdict,
    /// The result in one line.
    message: String,
    /// The entries of the document's `failures` that come from this check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<PublishedFailure<Finding>>"))]
    distinct_failures: Vec<Value>,
    /// The entries of the document's `doubts` that come from this check.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    doubts: Vec<Doubt>,
    /// The subjects that the check has seen tested. A subject does not count if a doubt names it too.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    tested: BTreeSet<Subject>,
    /// What a user may want to change, although it does not affect the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// The remedies of the doubts, and what else to try. `…` and `RUN` stand for the history file or the run folder.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    hints: Vec<String>,
    /// The keys that the checker could not decide.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    unknown: Vec<UnknownKey>,
    /// The proofs.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    violations: Vec<Violation>,
    /// The details and the figures.
    #[serde(flatten)]
    #[cfg_attr(test, schemars(with = "Details"))]
    fields: Map<String, Value>,
}

impl Serialize for VerdictDocument {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let document = PublishedDocument {
            format: self.format,
            verdict: self.verdict,
            provisional: self.provisional,
            failures: grouped(&self.findings()),
            doubts: self.doubts().collect(),
            checks: &self.checks,
            counts: &self.counts,
            coverage: &self.coverage,
            harness: &self.harness,
            seconds: &self.seconds,
            run: &self.run,
        };
        document.serialize(to)
    }
}

fn grouped<'a>(findings: &[&'a Finding]) -> Vec<PublishedFailure<&'a Finding>> {
    let with_later = |first: &'a Finding| {
        let same = findings.iter().copied().filter(|other| other.signature == first.signature);
        PublishedFailure { id: first.id(), first, recurrences: same.skip(1).collect() }
    };
    distinct(findings.iter().copied()).into_iter().map(with_later).collect()
}

impl From<Check> for PublishedCheck {
    fn from(check: Check) -> Self {
        let failures = grouped(&Vec::from_iter(&check.findings));
        let mut fields = check.figures.clone();
        let empty = json!(Details::default());
        for (name, value) in to_map(&check.details) {
            if value != empty[&name] {
                fields.insert(name.replace(CRASH_POINTS[0], CRASH_POINTS[1]), value);
            }
        }

        if let [first, later @ ..] = &failures[..] {
            let code = |failure: &PublishedFailure<&Finding>| match &failure.first.signature.kind {
                FailureKind::Reason(reason) => reason.code(),
                _ => failure.first.headline.clone(),
            };
            if check.code().is_none() {
                fields.insert("symptom".to_owned(), code(first).into());
            }
            if !later.is_empty() {
                fields.insert("other_failures".to_owned(), later.iter().map(code).collect());
            }
        }

        Self {
            verdict: check.verdict(),
            distinct_failures: failures.iter().map(|failure| json!(failure)).collect(),
            hints: check.remedies().into_iter().map(str::to_owned).collect(),
            name: check.name,
            message: check.message,
            doubts: check.doubts,
            tested: check.tested,
            warnings: check.warnings,
            unknown: check.unknown,
            violations: check.violations,
            fields,
        }
    }
}

impl From<PublishedCheck> for Check {
    fn from(stored: PublishedCheck) -> Self {
        let mut figures = stored.fields;
        if stored.name == CheckName::Coverage.code() {
            let points = figures.remove(CRASH_POINTS[1]);
            figures.extend(points.map(|points| (CRASH_POINTS[0].to_owned(), points)));
        }

        // A field that another version wrote in another form stays a figure.
        let mut details = to_map(&Details::default());
        for (name, value) in &mut details {
            let fits =
                |found: &&Value| Details::deserialize(json!({ name.as_str(): found })).is_ok();
            if figures.get(name).filter(fits).is_some() {
                *value = figures.remove(name).unwrap_or_default();
            }
        }

        let findings = stored.distinct_failures.into_iter().flat_map(migrate::occurrences);
        let mut check = Self {
            name: stored.name,
            message: stored.message,
            findings: findings.flat_map(Finding::deserialize).collect(),
            doubts: stored.doubts,
            tested: stored.tested,
            warnings: stored.warnings,
            hints: stored.hints,
            unknown: stored.unknown,
            violations: stored.violations,
            details: Details::deserialize(Value::Object(details)).unwrap_or_default(),
            figures,
        };
        check.hints.retain(|hint| check.doubts.iter().all(|doubt| doubt.remedy != *hint));
        migrate::check(&mut check, stored.verdict);
        check
    }
}

fn to_map(details: &Details) -> Map<String, Value> {
    match json!(details) {
        Value::Object(fields) => fields,
        _ => unreachable!("a struct is written as an object"),
    }
}
