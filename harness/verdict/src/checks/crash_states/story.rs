//! Explains how a crash state was made, how the server failed on it, and how to repeat that.
//!
//! The operations of a wrong answer belong to the history of the trial, and not to that of the run. So the violation has
//! none, and the drawing comes from the trial's own check.

use super::FailedTrial;
use crate::evidence::facts::Injection;
use crate::explanation::{self, Origin};
use crate::{Check, Explanation, NodeRole, OperationRow, Violation};
use faults::Moment;
use history::Nanos;
use records::crash_states::{CrashState, StateFailureKind};
use records::fatal_error::excerpt;
use records::values::text::{label, printable};
use serde::Deserialize;

/// How many lines of the server's log a violation quotes.
const QUOTED_LINES: usize = 5;
/// The maximum lengths of the headline and of an operation in a sentence, in characters.
const HEADLINE_LIMIT: usize = 300;
const OPERATION_LIMIT: usize = 60;

/// Adds the violation of the first failure to the check. `effects` are the faults of the run.
pub(super) fn explain(check: &mut Check, failed: &FailedTrial<'_>, effects: &[Injection]) {
    let state = failed.state;
    let trial = failed.failure.check.as_ref().and_then(|stored| Check::deserialize(stored).ok());
    let trial = trial.filter(|trial| !trial.violations.is_empty());
    let proof = trial.as_ref().map(|trial| &trial.violations[0]);

    let killed = failed.failure.killed;
    let what = as_clause(&failed.failure.what);
    let headline = if killed.is_some() {
        format!("After a simulated power loss and a further restart, {what}")
    } else {
        let unsynced = trial.as_ref().and_then(|trial| unsynced_answer(trial, state));
        unsynced.unwrap_or_else(|| format!("After a simulated power loss, {what}"))
    };
    let told = proof.and_then(|proof| proof.explanation.as_ref());
    let sentences = Vec::from_iter(reasons(failed).iter().map(|reason| printable(reason)));
    let explanation = Explanation {
        headline: label(&headline, HEADLINE_LIMIT),
        promise: explanation::promise(check, None),
        objection: told.map(|told| told.objection.clone()).unwrap_or_default(),
        reasons: sentences.clone(),
        ..Explanation::default()
    };
    let violation = Violation {
        key: proof.and_then(|proof| proof.key.clone()),
        exact: proof.is_none_or(|proof| proof.exact),
        sentences,
        explanation: Some(explanation),
        ..Violation::default()
    };
    check.add_violation_at(state.time, violation);

    let mut faults = power_loss(state);
    let restart = proof.and_then(|proof| last_interruption(proof, state, effects));
    if let Some((fault, row)) = restart {
        let when = fault.sentence(None, "the power loss", state.time);
        let operation = label(&row.text, OPERATION_LIMIT);
        faults += &format!("\n{when}. It interrupted {}'s {operation}.", row.process);
        check.findings[0].suspects.push(fault.id);
        check.findings[0].faults_before.insert(fault.fault.clone());
    }
    Origin::of_fault(faults).store(check);

    let restart = restart.map(|(fault, _)| fault);
    check.details.trial = trial.map(|trial| Box::new(annotated(trial, state, restart, killed)));
}

/// Turns a sentence into a part of another. A first word that is a name, such as `T1`, keeps its capital.
pub(super) fn as_clause(sentence: &str) -> String {
    match sentence.split_once(' ') {
        Some((first, rest)) if first.chars().all(char::is_alphabetic) => {
            format!("{} {rest}", first.to_lowercase())
        }
        _ => sentence.to_owned(),
    }
}

/// Returns the headline for an answer of the live server that its synced data contradicts.
fn unsynced_answer(trial: &Check, state: &CrashState) -> Option<String> {
    let proof = &trial.violations[0];
    let marked = explanation::suspects(trial, 0, proof.explanation.as_ref()?);
    let marked = proof.operations.iter().filter(|row| marked.contains(&row.operation));
    let [live, copy] = Vec::from_iter(marked)[..] else { return None };
    // In any other form, a torn write may have destroyed data that was synced.
    if state.form != CrashState::SYNCED || is_on_copy(live, state) || !is_on_copy(copy, state) {
        return None;
    }

    let [before, after] = [live, copy].map(|row| label(&row.text, OPERATION_LIMIT));
    let key = proof.key.as_ref().map(|key| format!(" for {}", label(key, OPERATION_LIMIT)));
    Some(format!(
        "{} served data that it had not synced: {before}{} before a simulated power loss, and {after} after it",
        state.node,
        key.unwrap_or_default()
    ))
}

fn is_on_copy(row: &OperationRow, state: &CrashState) -> bool {
    row.invoked > state.time
}

/// Returns the last fault before the state that interrupted an operation of the proof, with that operation.
fn last_interruption<'a, 'b>(
    proof: &'a Violation,
    state: &CrashState,
    effects: &'b [Injection],
) -> Option<(&'b Injection, &'a OperationRow)> {
    let earlier = effects.iter().filter(|fault| fault.start <= state.time);
    earlier.rev().find_map(|fault| {
        let row = proof.operations.iter().find(|row| fault.interrupts(row))?;
        Some((fault, row))
    })
}

fn power_loss(state: &CrashState) -> String {
    let moment = state.moment.describe();
    let mut text =
        format!("A power loss of {} {moment}, simulated on a copy of its files.", state.node);
    if state.form == CrashState::WHOLE && matches!(state.moment, Moment::Between(..)) {
        text += " No write was lost, so a plain kill at that point is likely to do the same.";
    }
    text
}

/// Adds to the check of a trial what its drawing needs: the faults, and which answers came from the copy.
fn annotated(
    mut trial: Check,
    state: &CrashState,
    restart: Option<&Injection>,
    killed: Option<Nanos>,
) -> Check {
    let proof = &mut trial.violations[0];
    let on_copy = Vec::from_iter(proof.operations.iter().filter(|row| is_on_copy(row, state)));
    if let Some(explanation) = &mut proof.explanation {
        explanation.roles.extend(on_copy.iter().map(|row| NodeRole {
            operation: row.operation,
            text: "on the copy".to_owned(),
            is_deposed: false,
        }));
    }

    let mut bars = Vec::from_iter(restart.map(|fault| (fault.summary(), fault.start, fault.end)));
    let first_request = on_copy.first().map(|row| row.invoked);
    bars.push((format!("simulated power loss of {}", state.node), state.time, first_request));
    if let Some(killed) = killed {
        let next_request = on_copy.iter().map(|row| row.invoked).find(|time| *time > killed);
        bars.push((format!("{} killed on the copy", state.node), killed, next_request));
    }
    trial.details.fault_bars = vec![bars];
    trial
}

fn reasons(FailedTrial { folder, state, failure }: &FailedTrial<'_>) -> Vec<String> {
    let CrashState { node, time, survived, .. } = state;
    let mut reasons = vec![format!(
        "At {:.3} s, the harness copied the files that a power loss of {node} could have left. {survived} A second server was started on the copy.",
        time.as_seconds(),
    )];
    if failure.killed.is_some() {
        reasons.push("That server acknowledged a write. It was then killed, and started again on its own files.".to_owned());
    }

    let mut files = format!(
        "In the run's folder, {folder}/nodes/{node}/data has the files, and {folder}/command starts the server on them."
    );
    if failure.kind == StateFailureKind::WrongAnswer {
        reasons.extend_from_slice(&failure.details);
        files += &format!(
            " {folder}/trial.jsonl is the history of that server. The run's own history lacks this power loss, and can be valid."
        );
    } else {
        let log = Vec::from_iter(failure.details.iter().map(String::as_str));
        reasons.extend(excerpt(&log, QUOTED_LINES).iter().map(|line| format!("Its log: {line}")));
    }

    reasons.push("That happened twice. The server passed on another state of the same instant, which differs only in unsynced data.".to_owned());
    reasons.push(files);
    reasons
}
