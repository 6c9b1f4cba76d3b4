//! Calls the workload's check on the answers that a server gave on one crash state.

use super::{CheckInput, CheckOptions, check_workload};
use crate::Verdict;
use crate::evidence::facts::Facts;
use faults::disk::Confined;
use history::History;
use records::crash_states::{StateFailure, StateFailureKind, TrialResult};
use records::plan::PlanRecord;
use std::io::BufWriter;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::{Duration, Instant};
use workloads::Workload;

/// How long the checker may take for one state.
const BUDGET: Duration = Duration::from_secs(5);

/// Judges the history of one trial. An invalid history is written to `file`.
pub fn judge_answers(
    plan: &PlanRecord,
    workload: &dyn Workload,
    history: History,
    file: &Confined,
    cancelled: &Arc<AtomicBool>,
) -> TrialResult {
    let input = CheckInput::of_history(String::new(), history);
    let functions = plan.functions(workload);
    let own_clients = !plan.has_client_program();
    let facts = Facts { nodes: 1, own_clients, ..input.facts(&[], &functions, &[]) };
    let options = CheckOptions {
        budget: BUDGET,
        cancelled: Arc::clone(cancelled),
        ..CheckOptions::default()
    };

    let check = match check_workload(workload, &facts, &options, Instant::now(), "") {
        Ok((check, _)) if check.verdict() == Verdict::Valid => return TrialResult::Valid,
        Ok((check, _)) if check.verdict() == Verdict::Invalid => check,
        Ok((check, _)) => return TrialResult::Unknown(check.message),
        Err(failure) => return TrialResult::Unknown(failure.message),
    };

    let written = file.create().and_then(|file| {
        let mut writer = history::Writer::new(BufWriter::new(file), &input.history.header)?;
        input.history.events().iter().try_for_each(|event| writer.append(event))?;
        writer.flush()
    });

    let stored = serde_json::to_value(&check).ok();
    let proof = check.violations.into_iter().find_map(|violation| violation.explanation);
    let (what, mut details) = match proof {
        Some(proof) => (proof.headline, proof.reasons),
        None => (check.message, Vec::new()),
    };
    if let Err(error) = written {
        details.push(format!("The history was not written: {error}."));
    }
    TrialResult::Invalid(StateFailure {
        kind: StateFailureKind::WrongAnswer,
        what,
        details,
        check: stored,
        killed: None,
    })
}
