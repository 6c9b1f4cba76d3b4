//! Checks a history against the specification of its workload. Only this check proves violations with a counterexample.
//!
//! `conversion` makes the check from what the workload has found.

mod allowed;
mod api;
mod conversion;
mod durability;
mod failures;
mod folding;
mod levels;
mod models;
mod proofs;
mod sums;
mod wrong_answers;

use crate::evidence::facts::Facts;
use crate::explanation::{self, AnswerKind, EXPLAINED, Recording, explain};
use crate::{Check, Doubt, Subject, Verdict};
use checker::{CheckResult, Halt};
use conversion::{convert_verdict, prove, render, row};
use failures::Occurrence;
use folding::Folding;
use history::History;
use serde_json::Map;
use std::panic::{AssertUnwindSafe, catch_unwind};
use workloads::{
    Alternatives, DecodeError, Examination, IsolationResult, JudgeOptions, Rule,
    TransactionVerdict, Workload,
};

const NO_ANSWERS: &str =
    "only answers can be judged, so let the clients work for longer, or find out why they fail";

/// Checks a history against the specification of its workload. A malformed answer from the system is a violation too,
/// because no order of the operations explains it. If the checker panics, the verdict is unknown and never valid. The
/// checker has no clock, so `stop_reason` provides the reason if the search was stopped.
///
/// Returns the check, and the legal orders that the checker found.
///
/// # Errors
/// When an operation does not belong to the workload.
pub(crate) fn workload(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
    stop_reason: &dyn Fn() -> String,
) -> Result<(Check, Vec<checker::Order>), DecodeError> {
    if facts.history.operations.is_empty() {
        let doubt = Doubt::untested(Subject::Work, "the history has no operations", NO_ANSWERS);
        return Ok((doubted(workload, doubt), Vec::new()));
    }

    let judge = || judge_with_notation(workload, facts, options);
    let Ok(judged) = catch_unwind(AssertUnwindSafe(judge)) else {
        let doubt =
            Doubt::suspicious("the checker itself failed", "please report it with this history");
        return Ok((doubted(workload, doubt), Vec::new()));
    };

    let mut has_lost_write = false;
    let judged = judged?;
    let lacks_evidence = judged.lacks_evidence();
    let (mut check, orders) = match judged {
        Judged::Undecided(found) => (undecided(workload, found), Vec::new()),
        Judged::Decided(mut examination, advice) => {
            let mut judgement = std::mem::take(&mut examination.result);
            let (rules, of_broker) =
                failures::broken_rules(&mut judgement, workload, facts.history, options);
            let (mut check, orders) = render(workload, facts, judgement, stop_reason);
            has_lost_write = classify(
                &mut check,
                &rules,
                advice,
                [&examination, &of_broker],
                workload,
                facts,
                options,
            );
            (check, orders)
        }
        Judged::Isolation(verdict) => transactions(workload, facts, verdict, stop_reason),
    };

    if lacks_evidence && let Some(doubt) = check.doubts.first_mut() {
        let remedy = if doubt.remedy.is_empty() { NO_ANSWERS } else { &doubt.remedy };
        *doubt = Doubt::untested(Subject::Work, &doubt.text, remedy);
    }

    let mut check = models::add(check, workload, facts, options, has_lost_write);
    let figures = workload.facts(facts.history, options).into_iter();
    let figures = Map::from_iter(figures.map(|(name, value)| (name.to_owned(), value)));
    api::review(&mut check, &figures);
    check.figures.extend(figures);

    let check = downgrade_if_weak(check, workload, facts);
    Ok((wrong_answers::invalidate_on_wrong_answer(check, workload, facts), orders))
}

/// Records the failures of a check, proves each kind of them, and explains the proofs. `rules` and `advice` belong to
/// its violations. Returns whether a write is lost, or may be.
fn classify(
    check: &mut Check,
    rules: &[Option<Rule>],
    mut advice: Vec<usize>,
    examinations: [&Examination; 2],
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
) -> bool {
    let recording = recording(workload, facts);
    let object = workload.properties().object;
    let mut answers =
        explanation::wrong_answers(&check.violations, object, facts.history, &recording);
    folding::fold_answers(&mut answers);

    let violations = check.violations.iter().zip(rules);
    let mut occurrences = Vec::from_iter(
        violations.map(|(violation, rule)| Occurrence::of_violation(violation, *rule, &answers)),
    );
    if rules.contains(&Some(Rule::StateDiffers)) {
        let differences = workloads::api::differences(facts.history);
        occurrences = differences.iter().map(Occurrence::of_difference).collect();
    }
    advice.resize(occurrences.len(), 0);

    // Seek a proof for each kind of wrong answer that no violation shows yet.
    let mut unproven = Vec::new();
    for examples in proofs::unproven_kinds(&answers, &occurrences) {
        let proof = examples
            .iter()
            .find_map(|answer| proofs::prove_answer(answer, workload, facts, options));
        let example = Occurrence::of_answer(examples[0], workload);
        if let Some((violation, sentences)) = proof {
            let found = Occurrence::of_violation(&violation, None, &answers);
            if found.is_listed_as(&example.failure.signature.kind) {
                occurrences.push(found);
                check.violations.push(violation);
                advice.push(sentences);
            } else {
                // The answer is wrong in two ways, and the checker proves the other one.
                unproven.push(example);
            }
        } else if facts.nodes > 0 && (facts.own_clients || examples[0].missed.is_some()) {
            // Any other answer may only seem wrong, because of how it was recorded.
            unproven.push(example);
        }
    }

    let folding = Folding { workload, facts, options, answers: &answers };
    for (violation, found, sentences) in
        folding.fold_violations(&check.violations, &mut occurrences, &unproven)
    {
        occurrences.push(found);
        check.violations.push(violation);
        advice.push(sentences);
    }
    folding.note_possible_causes(&check.violations, &mut occurrences);
    occurrences.append(&mut unproven);
    folding::keep_misses_apart(&mut occurrences);

    failures::note_resting_keys(&mut occurrences, &answers);
    failures::record(check, occurrences, &mut advice);

    let recording = Recording { answers: &answers, ..recording };
    let diagnoses =
        proofs::improve(&mut check.violations, &mut advice, workload, facts, options, &recording);

    let summaries = Vec::from_iter(check.violations.iter().take(EXPLAINED).map(|violation| {
        let operations = Vec::from_iter(violation.operations.iter().map(|row| row.operation));
        examinations.iter().find_map(|found| found.summary(&operations, &violation.sentences))
    }));
    let recording =
        Recording { advice: &advice, summaries: &summaries, diagnoses: &diagnoses, ..recording };
    explain(check, &recording);
    explanation::record_evidence(check, &recording);

    // A history file has no cluster to ask, so its misses are no sign of a loss.
    let may_be_lost = |kind| kind == AnswerKind::MissedWrite && facts.nodes > 0;
    answers.iter().any(|answer| answer.is_loss() || may_be_lost(answer.kind))
}

/// Judges a history, so that the way in which it was recorded neither causes nor hides a violation.
///
/// A notation is a way of recording operations that the workload does not expect. The result is undecided if the
/// verdict depends on it.
fn judge_with_notation(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    options: &JudgeOptions<'_>,
) -> Result<Judged, DecodeError> {
    let history = facts.history;
    let judged = judge(workload, history, options)?;
    let has_client_program = facts.nodes > 0 && !facts.own_clients;
    let notation = match judged.verdict() {
        // Other clients may name a failed comparison differently, which could hide a violation.
        Some(checker::Verdict::Valid) if !facts.own_clients => {
            let hidden = workloads::misspelled_mismatches(workload, history, options);
            return Ok(hidden.map_or(judged, Judged::Undecided));
        }
        Some(checker::Verdict::Valid | checker::Verdict::Unknown) => None,
        Some(checker::Verdict::Invalid) | None if has_client_program => {
            workloads::client_notation(workload, history)
        }
        Some(checker::Verdict::Invalid) | None => workloads::notation(workload, history),
    };

    let Some(notation) = notation else { return Ok(judged) };
    if let Judged::Undecided(mut found) = judged {
        found.hints.insert(0, notation.alternatives.message);
        return Ok(Judged::Undecided(found));
    }

    // The history stays invalid only if the part that the notation does not affect is invalid too.
    if let Some(remainder) = notation.remainder
        && let Ok(certain) = judge(workload, &remainder, options)
        && certain.verdict() == Some(checker::Verdict::Invalid)
    {
        return Ok(certain);
    }
    Ok(Judged::Undecided(notation.alternatives))
}

/// Judges a history. If it is invalid, tries the assumptions that its file leaves open.
fn judge(
    workload: &dyn Workload,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Result<Judged, DecodeError> {
    if let Some(judged) = workload.judge_transactions(history, options) {
        let judged = judged?;
        let found =
            workloads::alternatives(workload, history, &judged.isolation.judgement, options);
        return Ok(found.map_or(Judged::Isolation(judged), Judged::Undecided));
    }
    let mut examination = workloads::judge_with_evidence(workload, history, options)?;
    let judgement = &mut examination.result;
    if let Some(found) = workloads::alternatives(workload, history, judgement, options) {
        return Ok(Judged::Undecided(found));
    }
    let advice = workloads::explain_mistakes(workload, history, judgement, options);
    Ok(Judged::Decided(examination, advice))
}

/// Converts the result of the isolation checker to a [`Check`].
pub(crate) fn isolation(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    judged: IsolationResult,
    stopped: &dyn Fn() -> String,
) -> (Check, Vec<checker::Order>) {
    transactions(workload, facts, judged.into(), stopped)
}

/// Converts the verdict on transactions to a [`Check`], with its levels, lost writes and explanations.
fn transactions(
    workload: &dyn Workload,
    facts: &Facts<'_>,
    mut verdict: TransactionVerdict,
    stopped: &dyn Fn() -> String,
) -> (Check, Vec<checker::Order>) {
    let judgement = std::mem::take(&mut verdict.isolation.judgement);

    let mut summaries: Vec<_> =
        judgement.violations.iter().map(|violation| verdict.summary(violation)).collect();
    let anomalies = judgement.violations.iter().map(Rule::of).zip(&summaries);
    let mut occurrences =
        Vec::from_iter(anomalies.map(|(rule, summary)| Occurrence::of_anomaly(rule, *summary)));
    let proofs = Vec::from_iter(judgement.violations.iter().map(|found| &found.operations[..]));
    failures::fold_repeated_cycles(&mut occurrences, &proofs);

    let (check, orders) = render(workload, facts, judgement, stopped);
    let mut check = durability::add(levels::add(check, &verdict.isolation), &verdict, facts);

    // A history from a file has no nodes. A loss on all nodes has its own proof.
    let mut has_loss = verdict.lost_writes > 0;
    if facts.nodes > 0
        && !check.violations.is_empty()
        && !has_loss
        && let Some(loss) =
            durability::loss_on_node(&verdict.isolation.promise, &facts.history.operations)
    {
        has_loss = true;
        // The proof that is shown belongs to an anomaly, so it may not name this write.
        check.warnings.push(loss.failure.headline.clone());
        occurrences.push(loss);
    }
    failures::record(&mut check, occurrences, &mut summaries);

    let recording = Recording { summaries: &summaries, ..recording(workload, facts) };
    explain(&mut check, &recording);
    explanation::record_evidence(&mut check, &recording);
    if !has_loss && !verdict.is_durability_in_doubt {
        levels::advise(&mut check, facts);
    }
    (check, orders)
}

fn recording<'a>(workload: &'a dyn Workload, facts: &Facts<'a>) -> Recording<'a> {
    Recording {
        workload: Some(workload),
        operations: &facts.history.operations,
        injections: facts.injections,
        observations: facts.observations,
        ..Recording::default()
    }
}

/// The result of judging a history.
enum Judged {
    /// The history was judged by the specification of the workload. The numbers are [`Recording::advice`].
    Decided(Examination, Vec<usize>),
    /// The history is invalid only under an assumption, such as the initial value of a key.
    Undecided(Alternatives),
    /// The history was judged by isolation levels.
    Isolation(TransactionVerdict),
}

impl Judged {
    /// Returns whether the verdict is unknown only because the history shows too little.
    fn lacks_evidence(&self) -> bool {
        match self {
            Self::Decided(examination, _) => examination.lacks_evidence,
            Self::Isolation(judged) => judged.lacks_evidence,
            Self::Undecided(_) => false,
        }
    }

    /// Returns the verdict, or `None` if it depends on an assumption.
    fn verdict(&self) -> Option<checker::Verdict> {
        match self {
            Self::Decided(examination, _) => Some(examination.result.ruling),
            Self::Isolation(judged) => Some(judged.isolation.judgement.ruling),
            Self::Undecided(_) => None,
        }
    }
}

/// Replaces the checker's generic reason for a stopped search with the caller's reason.
fn replace_stop_reason(judgement: &mut CheckResult, stopped: &dyn Fn() -> String) {
    for unknown in
        judgement.unknown.iter_mut().filter(|unknown| unknown.halt == Some(Halt::Stopped))
    {
        let why = stopped();
        judgement.message = judgement.message.replace(&unknown.reason, &why);
        unknown.reason = why;
    }
}

/// Returns the result for a history that is invalid only under an assumption, such as the initial
/// value of a key. The verdict is unknown, and there is no counterexample.
fn undecided(workload: &dyn Workload, found: Alternatives) -> Check {
    let remedy = found.hints.first().cloned().unwrap_or_default();
    let check = doubted(workload, Doubt::suspicious(found.message, remedy));
    Check { hints: found.hints, warnings: vec![found.conflict], ..check }
}

fn doubted(workload: &dyn Workload, doubt: Doubt) -> Check {
    let mut check = Check::new(workload.check(), Verdict::Valid, "");
    check.add_doubt(doubt);
    check
}

/// Adds a doubt to a pass if the history cannot reveal a bug.
fn downgrade_if_weak(mut check: Check, workload: &dyn Workload, facts: &Facts<'_>) -> Check {
    if check.verdict() != Verdict::Valid {
        return check;
    }
    if let Some(nothing) = workloads::why_nothing_observed(&workload.properties(), facts.history) {
        check.add_doubt(Doubt::untested(Subject::Work, nothing, NO_ANSWERS));
    }
    check
}
