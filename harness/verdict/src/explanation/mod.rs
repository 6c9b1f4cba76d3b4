//! Explains violations to a reader who does not know the checker.
//!
//! The terminal, the report and the exports all show the same `Explanation`. `register`, `collections` and
//! `other_key` recognise common violations by their operations, `last_state` finds where the proof of a register
//! starts, and `confirmed` proves an answer of a counter, a set or a string wrong from such a state. `rivals` finds answers of which either may be wrong. `kinds` tells a lost write from a stale read, and
//! `transactions` asks the workload. Any other violation is explained by the checker's own sentences.
//! `effects` knows what each fault did. `circumstances` adds the roles of the nodes and the faults, and
//! `shards` the leaders of groups and their handovers. `scene` says when and where a run failed, and `divergence`
//! since when replicas may have differed. `window` ranks the faults of a failure. `origin` and `prelude` put that into words,
//! `terms` adds terms that went back, and `checks` says which checks are worth a row.
//! `fault_bars` chooses the faults to draw. Nothing here changes a verdict or guesses a cause.

mod checks;
mod circumstances;
mod collections;
mod confirmed;
mod divergence;
mod effects;
mod fault_bars;
mod first_sign;
mod kinds;
mod last_state;
mod levels;
mod origin;
mod other_key;
mod own_exits;
mod prelude;
mod promise;
mod proof;
mod register;
mod rivals;
mod scene;
mod shards;
pub(crate) mod suspects;
mod terms;
mod transactions;
mod window;

#[cfg(test)]
mod tests;

pub use checks::ShownChecks;
pub(super) use circumstances::{FAULTS_LIMIT, fault_sentence, role_sentence};
pub use confirmed::restart_proof;
pub use divergence::may_store;
pub use effects::effects;
pub(super) use fault_bars::add_fault_bars;
pub use fault_bars::{FaultBar, fault_bars};
pub use first_sign::FirstSign;
pub(crate) use kinds::{AnswerKind, WrongAnswer, wrong_answers};
pub(crate) use last_state::last_state_operations;
pub use levels::LevelTable;
pub use origin::Origin;
pub use promise::promise;
pub(crate) use proof::{Diagnosis, answer, has_failed, only_reads};
pub use register::describe_value_after;
pub(super) use scene::first_observed;
pub use scene::{Scene, scene};
pub(super) use shards::add_shards;
pub(crate) use window::StoredEvidence;
pub(super) use window::{Window, record_evidence};

use super::Verdict;
use super::document::{
    Check, CheckName, Explanation, OperationRow, OutcomeKind, VerdictDocument, Violation,
};
use super::evidence::facts::Injection;
use history::Operation;
use proof::Proof;
use records::Observation;
use records::values::text::{capitalized, label, printable};
use std::collections::BTreeSet;
use workloads::{AnomalySummary, Culprit, Object, Properties, Workload};

/// How many violations of a check are explained and drawn.
pub(crate) const EXPLAINED: usize = 20;
/// The last sentence of a proof that goes through states.
const SCOPE: &str =
    "These states count only the operations shown; the whole history may have others in between.";
/// The maximum length of a headline, in characters.
const HEADLINE_LIMIT: usize = 200;
/// The maximum length of the text under a wrong answer, in characters.
const OBJECTION_LIMIT: usize = 200;

/// The recorded data that explanations use. Any part may be empty.
#[derive(Clone, Copy, Default)]
pub struct Recording<'a> {
    pub workload: Option<&'a dyn Workload>,
    pub operations: &'a [Operation],
    pub injections: &'a [Injection],
    pub observations: &'a [Observation],
    /// What the workload says about each violation of a rule or among transactions.
    pub summaries: &'a [Option<&'a AnomalySummary>],
    /// For each violation, how many of its first sentences are the workload's own, such as advice about a mistake
    /// in the recording.
    pub advice: &'a [usize],
    /// For each violation, the result of [`restart_proof`].
    pub diagnoses: &'a [Option<Diagnosis>],
    /// The result of `wrong_answers`.
    pub answers: &'a [WrongAnswer<'a>],
}

/// Adds an explanation to each of the first violations of a check, keeping any existing explanation.
///
/// If the first explanation is new, the check also records which violations have a shorter proof, and the [`Origin`]
/// of the first violation.
pub fn explain(check: &mut Check, recording: &Recording<'_>) {
    let is_new = check.violations.first().is_some_and(|first| first.explanation.is_none());
    for number in 0..check.violations.len().min(EXPLAINED) {
        let (explanation, diagnosis) = explanation(check, number, recording);
        check.violations[number].explanation = Some(explanation);
        let answer = WrongAnswer::of(&check.violations[number], recording.answers);
        if let Some(repeat) = answer.and_then(|answer| answer.repeat) {
            check.details.repeats.push((number, repeat.bar()));
        }
        for index in &diagnosis.unneeded {
            check.details.unneeded_operations.push((number, *index));
        }
        for index in &diagnosis.rivals {
            check.details.rival_answers.push((number, *index));
        }
    }

    if is_new {
        check.details.shorter_proofs = violations_with_shorter_proofs(recording);
    }

    // An existing origin is kept. A stall, for example, has its origin before the report explains it.
    if is_new && !recording.observations.is_empty() && check.details.origin.is_none() {
        let first = &check.violations[0];
        let keys = keys_of_first(first, recording);
        let mut origin = Origin::new(first, keys, recording.observations);

        let suspects =
            Vec::from_iter(first.explanation.iter().flat_map(|told| suspects(check, 0, told)));
        let rows = first.operations.iter().filter(|row| suspects.contains(&row.operation));
        let nodes = BTreeSet::from_iter(rows.filter_map(|row| row.node));
        if suspects.len() > 1 && !nodes.is_empty() {
            origin.node = format!("The marked answers came from {}.", effects::listed(nodes));
        }

        let answer = WrongAnswer::of(first, recording.answers);
        origin.is_loss = check.details.lost_writes > 0
            || answer
                .is_some_and(|answer| answer.is_loss() || answer.kind == AnswerKind::MissedWrite);
        origin.store(check);
    }
}

/// Returns the numbers of the explained violations for which the workload's summary has a proof of its own.
fn violations_with_shorter_proofs(recording: &Recording<'_>) -> Vec<usize> {
    let mut shorter = Vec::new();
    for (number, summary) in recording.summaries.iter().take(EXPLAINED).enumerate() {
        if summary.is_some_and(AnomalySummary::has_own_proof) {
            shorter.push(number);
        }
    }
    shorter
}

/// Returns the keys of the first violation: those of its summary, or else the key of its register.
fn keys_of_first(first: &Violation, recording: &Recording<'_>) -> Vec<String> {
    if let Some(Some(summary)) = recording.summaries.first() {
        return summary.keys.clone();
    }
    let is_register =
        recording.workload.is_some_and(|workload| workload.properties().object == Object::Register);
    if is_register { Vec::from_iter(first.key.clone()) } else { Vec::new() }
}

/// Returns whether the explanation of a violation tells a missed write in place of the checker's proof.
pub fn has_shorter_proof(check: &Check, number: usize) -> bool {
    check.details.shorter_proofs.contains(&number)
}

/// Returns the operations that the explanation of a violation needs. The checker also needs those that made their inputs.
pub fn needed_rows(check: &Check, number: usize) -> Vec<&OperationRow> {
    let unneeded = &check.details.unneeded_operations;
    let rows = check.violations[number].operations.iter();
    rows.filter(|row| !unneeded.contains(&(number, row.operation))).collect()
}

/// Returns the operations of a violation of which at least one has a wrong answer: the culprit and its rivals.
pub fn suspects(check: &Check, number: usize, explanation: &Explanation) -> Vec<u64> {
    let rivals = check.details.rival_answers.iter().copied();
    let rivals = rivals.filter(|(violation, _)| *violation == number).map(|(_, index)| index);
    rivals.chain(explanation.culprit).collect()
}

/// Returns the check of the gravest failure with the explanation of its first violation, if it has one.
pub fn first(document: &VerdictDocument) -> Option<(&Check, Explanation)> {
    let check = document.gravest_check().filter(|check| !check.violations.is_empty())?;
    let (explained, _) = explanation(check, 0, &Recording::default());
    Some((check, explained))
}

/// Says in one line what went wrong, or why there is no decision.
pub fn headline(document: &VerdictDocument) -> String {
    if let Some((_, explanation)) = first(document) {
        return explanation.headline;
    }
    match document.deciding_check() {
        Some(check) if check.verdict() == Verdict::Valid => "No violation was found".to_owned(),
        Some(check) => capitalized(&label(check.headline(), HEADLINE_LIMIT)),
        None => "The run has not been judged".to_owned(),
    }
}

/// Tries the diagnoses that apply to a kind of object, and returns the first that fits.
fn diagnose_object(
    check: &Check,
    number: usize,
    proof: &Proof<'_>,
    properties: &Properties,
    recording: &Recording<'_>,
) -> Option<Diagnosis> {
    let object = properties.object;
    match object {
        Object::Register => other_key::diagnose(proof, recording.operations)
            .or_else(|| register::diagnose(proof, recording)),
        Object::Set | Object::GrowingSet | Object::Queue | Object::UnorderedQueue => {
            other_key::diagnose(proof, recording.operations)
                .or_else(|| collections::diagnose(proof, object))
        }
        Object::Other => collections::diagnose(proof, object)
            .or_else(|| proof.diagnose_pair(general(check, number, Some(proof))))
            .or_else(|| proof.diagnose_order(general(check, number, Some(proof)))),
        _ => collections::diagnose(proof, object),
    }
}

/// Explains the violation at position `number`, with the most specific diagnosis that applies, and returns both. An
/// existing explanation is returned with an empty diagnosis.
fn explanation(
    check: &Check,
    number: usize,
    recording: &Recording<'_>,
) -> (Explanation, Diagnosis) {
    let violation = &check.violations[number];
    if let Some(explanation) = &violation.explanation {
        return (explanation.clone(), Diagnosis::default());
    }

    let properties = recording.workload.map_or(Properties::DEFAULT, Workload::properties);
    let summary = recording.summaries.get(number).copied().flatten();
    let culprit = match summary {
        Some(summary) => summary.culprit,
        None => culprit(violation, properties.culprit, recording),
    };
    let proof = culprit.and_then(|index| Proof::new(violation, index, recording.operations));
    let diagnosis = transactions::diagnose(violation, summary)
        .or_else(|| recording.diagnoses.get(number)?.clone())
        .or_else(|| diagnose_object(check, number, proof.as_ref()?, &properties, recording))
        .unwrap_or_else(|| general(check, number, proof.as_ref()));

    // A violation with a summary has no opening sentences of advice.
    let advice_sentences = if summary.is_some() { Some(&0) } else { recording.advice.get(number) };
    let mut reasons = reasons(violation, &diagnosis, advice_sentences);
    let answer = WrongAnswer::of(violation, recording.answers);
    // A remark takes one answer for the wrong one. Beside rivals, only the evidence of a loss or a repeat justifies that.
    let answer = answer.filter(|answer| {
        diagnosis.rivals.is_empty() || answer.is_loss() || answer.repeat.is_some()
    });
    reasons.extend(answer.and_then(WrongAnswer::remark));

    let (roles, circumstances) =
        circumstances::describe(violation, recording.injections, recording.observations);
    let objection = diagnosis.objection.clone().unwrap_or_else(|| objection(violation, culprit));
    let explanation = Explanation {
        headline: label(diagnosis.headline.trim_end_matches('.'), HEADLINE_LIMIT),
        promise: promise(check, recording.workload),
        culprit,
        contradicted: diagnosis.contradicted,
        objection: label(&objection, OBJECTION_LIMIT),
        reasons: reasons.iter().map(|reason| printable(reason)).collect(),
        roles,
        circumstances,
    };
    (explanation, diagnosis)
}

/// Returns the operation whose answer shows the violation, if the workload has not named it.
///
/// A cycle has no single culprit. If the search was blocked, the culprit is the first blocked operation with an
/// answer. Otherwise the workload's `rule` decides.
fn culprit(violation: &Violation, rule: Culprit, recording: &Recording<'_>) -> Option<u64> {
    if !violation.cycle.is_empty() {
        return None;
    }

    let mut answered = violation.operations.iter().filter(|row| row.outcome != OutcomeKind::Info);
    if !violation.blocked.is_empty() {
        let is_blocked =
            |index: &u64| violation.blocked.iter().any(|blocked| blocked.operation == *index);
        return answered.map(|row| row.operation).find(is_blocked);
    }

    let operation_at = |index: u64| {
        let all = recording.operations;
        let position = all.binary_search_by_key(&index, |operation| operation.index).ok()?;
        all.get(position)
    };
    let row = match rule {
        Culprit::LastOf(f) => answered.rfind(|row| {
            operation_at(row.operation).is_some_and(|operation| operation.f.as_str() == f)
        }),
        Culprit::Last => answered.next_back(),
        _ => {
            let shown = violation.operations.iter().filter_map(|row| operation_at(row.operation));
            return recording.workload?.culprit(&Vec::from_iter(shown));
        }
    };
    row.map(|row| row.operation)
}

/// Chooses the headline of a violation that no module recognises.
fn general(check: &Check, number: usize, proof: Option<&Proof<'_>>) -> Diagnosis {
    let violation = &check.violations[number];
    // A check's message describes only its first violation. For transactions, the message just names the anomaly.
    let has_message = number == 0 && !check.is(CheckName::Isolation);
    let headline = if let [only] = &violation.sentences[..] {
        only.clone()
    } else if !violation.blocked.is_empty()
        && let Some(proof) = proof
    {
        let row = violation.operations.iter().find(|row| row.operation == proof.culprit.index);
        let answer = row.map_or(String::new(), |row| label(&row.text, 60));
        let node = proof.node();
        let for_key = proof.key(" for ");
        format!("{node} answered {answer}{for_key}, which no order of the operations explains")
    } else if !has_message && let Some(first) = violation.sentences.first() {
        first.clone()
    } else {
        capitalized(&check.message)
    };
    Diagnosis::new(headline)
}

fn objection(violation: &Violation, culprit: Option<u64>) -> String {
    match violation.blocked.iter().find(|blocked| Some(blocked.operation) == culprit) {
        Some(blocked) => format!("counting only these operations, it {}", blocked.why),
        None => culprit.map_or("", |_| "this answer breaks the promise").to_owned(),
    }
}

/// Returns whether a sentence of the proof only repeats the objection that the drawing puts under the wrong answer.
pub fn repeats_objection(sentence: &str, violation: &Violation, explanation: &Explanation) -> bool {
    let [blocked] = &violation.blocked[..] else { return false };
    explanation.objection.ends_with(&blocked.why)
        && (sentence == SCOPE || sentence.trim_end_matches('.').ends_with(&blocked.why))
}

/// Returns the sentences of the proof: those of the diagnosis, or the checker's if the diagnosis has none.
///
/// `advice_sentences` says how many of the checker's opening sentences are advice, if that is known.
fn reasons(
    violation: &Violation,
    diagnosis: &Diagnosis,
    advice_sentences: Option<&usize>,
) -> Vec<String> {
    let headline = diagnosis.headline.trim_end_matches('.');
    let sentences = violation
        .sentences
        .iter()
        .filter(|sentence| sentence.trim_end_matches('.') != headline)
        .cloned();

    if diagnosis.reasons.is_empty() {
        let mut reasons: Vec<String> = sentences.collect();
        if !violation.steps.is_empty() {
            reasons.push(SCOPE.to_owned());
        }
        return reasons;
    }

    // The advice stays, and so does the checker's first sentence if it says which operations are left out.
    let preamble_length = match advice_sentences {
        Some(advice_sentences) => advice_sentences + usize::from(violation.earlier.is_some()),
        None => sentences_before_proof(violation),
    };
    sentences.take(preamble_length).chain(diagnosis.reasons.iter().cloned()).collect()
}

/// Returns how many sentences of a violation precede the checker's proof.
fn sentences_before_proof(violation: &Violation) -> usize {
    let openings = [" had finished ", "The outcome of ", " legal order ", "Nothing can come first"];
    let is_proof = |sentence: &String| openings.iter().any(|words| sentence.contains(words));
    violation.sentences.iter().take_while(|sentence| !is_proof(sentence)).count()
}
