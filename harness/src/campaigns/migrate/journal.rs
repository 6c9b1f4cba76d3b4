//! Converts version 1 of `journal.jsonl`, which releases up to 0.9.0 wrote, to version 2.
//!
//! Each run of version 1 has `symptoms`. Before 0.7.0, it had nothing else about its failures. A line that cannot be
//! converted stays as it is, and the loader rejects it.

use serde::Deserialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use verdict::failures::{Finding, Gravity, Signature};
use verdict::{Doubt, Subject, Verdict, migrate};
use workloads::Rule;

/// The oldest version that can be converted.
pub(crate) const OLDEST_FORMAT: u32 = 1;

/// The fields of a run that the conversion reads.
#[derive(Deserialize)]
struct StoredRun {
    combination: usize,
    system: String,
    verdict: Verdict,
    headline: String,
    symptoms: Vec<Symptom>,
    /// For each symptom, a headline and the start of its proof.
    #[serde(default)]
    proofs: Vec<Vec<String>>,
    /// The classes of the faults before the violation, the most recent first.
    suspects: Vec<String>,
    #[serde(default)]
    injected_faults: u64,
    effective_faults: u64,
    /// The message of the first check that came to no decision.
    undecided: Option<String>,
    /// Absent if the run lacked more than classes of faults.
    classes: Option<StoredClasses>,
}

#[derive(Deserialize)]
struct StoredClasses {
    tested: Vec<String>,
    /// The untested classes that were requested.
    missing: Vec<String>,
}

/// One way in which a check did not pass.
#[derive(Deserialize)]
struct Symptom {
    check: String,
    promise: String,
    /// What happened, without details.
    kind: String,
    reason: Option<String>,
    /// The source file in which a node crashed.
    file: Option<String>,
}

/// Converts the first line. Version 1 has a map from each entry of `[[known]]` to its reason. An entry is its id, or with
/// conditions a list in JSON.
pub(crate) fn header(header: &mut Value) {
    if header["night"] != OLDEST_FORMAT {
        return;
    }
    header["night"] = json!(2);

    let Some(known) = header.pointer_mut("/plan/known") else { return };
    let Some(reasons) = known.as_object() else { return };
    let entries = reasons.iter().map(|(entry, reason)| {
        let with_conditions = serde_json::from_str::<(String, Value, Value)>(entry);
        let (id, log, fault) = with_conditions.unwrap_or((entry.clone(), Value::Null, Value::Null));
        json!({"id": id, "log": log, "fault": fault, "reason": reason})
    });
    *known = entries.collect();
}

/// Returns whether a line only says how much of the budget was spent, which a night needed in order to resume.
pub(crate) fn is_obsolete(line: &Value) -> bool {
    line.get("spent").is_some()
}

/// Converts any later line. A resumed journal has lines of both versions.
pub(crate) fn line(line: &mut Value, header: &Value) {
    let Some(run) = line.get_mut("run").filter(|run| run.is_object()) else { return };
    let Ok(stored) = StoredRun::deserialize(&*run) else { return };

    // The oldest journals count only the faults that had an effect.
    run["injected_faults"] = json!(stored.injected_faults.max(stored.effective_faults));

    // Without `failures`, only the symptoms say what happened.
    let flags = &header["plan"]["combinations"][stored.combination]["command"]["flags"];
    if run["failures"].is_null() && stored.verdict == Verdict::Invalid {
        let converted = (0..stored.symptoms.len()).map(|position| stored.failure(position, flags));
        run["failures"] = converted.collect();
    }
    if run["reach"].is_null() {
        run["reach"] = json!({"failures": run.get("failures").unwrap_or(&json!([]))});
    }

    for list in ["/failures", "/reach/failures"] {
        let failures = run.pointer_mut(list).and_then(Value::as_array_mut);
        failures.into_iter().flatten().for_each(complete_failure);
    }
    if let Some(failures) = run.get_mut("failures").and_then(Value::as_array_mut) {
        let all = Vec::from_iter(failures.drain(..).map(migrate::occurrences));
        failures.extend(all.iter().map(|occurrences| occurrences[0].clone()));
        failures.extend(all.iter().flat_map(|occurrences| occurrences[1..].to_vec()));
    }

    let (doubts, tested) = stored.doubts_and_tests();
    run["doubts"] = json!(doubts);
    run["tested"] = json!(tested);
}

/// Adds the stored id of a failure, and the promise that 0.7.0 had only in its symptoms.
fn complete_failure(failure: &mut Value) {
    let Ok(signature) = Signature::deserialize(&failure["signature"]) else { return };
    if failure["stored_id"].is_null() {
        failure["stored_id"] = migrate::stored_id(&signature).into();
    }
    if failure["promise"].is_null() {
        failure["promise"] = failure["symptoms"][0]["promise"].as_str().unwrap_or_default().into();
    }
}

impl StoredRun {
    /// Returns the doubts of the run, and what it has tested. Only a lack of classes could be made up for.
    fn doubts_and_tests(&self) -> (Vec<Doubt>, Vec<Subject>) {
        let is_undecided = matches!(self.verdict, Verdict::Unknown | Verdict::Error);
        let text = self.undecided.as_ref().or(is_undecided.then_some(&self.headline));
        let faults =
            |classes: &[String]| Vec::from_iter(classes.iter().cloned().map(Subject::Fault));
        let tested = self.classes.as_ref().map_or(Vec::new(), |classes| faults(&classes.tested));
        let missing = self.classes.as_ref().map_or(Vec::new(), |classes| faults(&classes.missing));
        let doubts = match text {
            None => Vec::new(),
            Some(text) if missing.is_empty() => vec![Doubt::suspicious(text, "")],
            Some(text) => {
                missing.into_iter().map(|class| Doubt::untested(class, text, "")).collect()
            }
        };
        (doubts, tested)
    }

    /// Makes a failure of the symptom at `position`. `flags` are those of the run's command.
    fn failure(&self, position: usize, flags: &Value) -> Value {
        let symptom = &self.symptoms[position];
        let lines = self.proofs.get(position).and_then(|lines| lines.split_first());
        let (headline, proof) = lines.unwrap_or((&self.headline, &[]));
        let signature = Signature::new(symptom.check.clone().into(), symptom.identity());
        let stored_id = Some(self.id(symptom, flags));

        // Only the headline told a loss from other failures.
        let is_loss = headline.contains(" is lost");
        let gravity = if is_loss { Gravity::DataLoss } else { Gravity::WrongAnswer };
        let mut failure = json!(Finding {
            stored_id,
            check: symptom.check.clone(),
            headline: headline.clone(),
            faults_before: self.suspects.iter().cloned().collect(),
            ..Finding::new(signature, gravity, &symptom.kind)
        });
        failure["proof"] = json!(proof);
        failure["promise"] = json!(symptom.promise);
        failure
    }

    /// Returns the id under which the night showed a symptom, such as `3fa2c1-partition`. The journal lacks it.
    fn id(&self, symptom: &Symptom, flags: &Value) -> String {
        let mut parts = vec!["invalid", &self.system, &symptom.check, symptom.identity()];
        parts.extend(symptom.file.as_deref());
        if workloads::all().iter().any(|workload| workload.check() == symptom.check) {
            parts.push(flags["workload"].as_str().unwrap_or("kv"));
            parts.extend(["model", "consistency"].iter().filter_map(|flag| flags[flag].as_str()));
        }

        let digest = Sha256::digest(parts.join("\n"));
        let fault = self.suspects.first().map_or("none", String::as_str);
        format!("{:02x}{:02x}{:02x}-{fault}", digest[0], digest[1], digest[2])
    }
}

impl Symptom {
    /// Returns what tells this symptom from others of its check.
    fn identity(&self) -> &str {
        match self.reason.as_deref() {
            Some(code) if code == Rule::ReleasedTwice.code() => Rule::TokenRevived.code(),
            code => code.unwrap_or(&self.kind),
        }
    }
}
