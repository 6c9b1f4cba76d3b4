//! Tells the check of transactions what only the run folder knows: which reads are final, which ran on replicas,
//! and which operations belong to one session.
//!
//! The marks are added to the history in memory. A counterexample keeps them, and `history.jsonl` stays as recorded.

mod sessions;

use super::{CheckInput, CheckOptions};
use history::Nanos;
use records::Observed;
use records::event::Phase;
use records::plan::built_in;

/// Separates the sessions of client programs, and marks the final reads and the reads on replicas. If the system has
/// a primary, the history takes the primary's consistency level.
pub(super) fn add(recorded: &mut CheckInput, options: &CheckOptions) {
    let settled = settled_since(recorded);
    let Some(plan) = &recorded.plan else { return };
    let Some(workload) = plan.workload() else { return };
    let history = &mut recorded.history;
    let model = workloads::register_model(workload, plan.consistency.as_deref());
    if plan.has_client_program() && (!workload.is_key_value() || model.is_some()) {
        sessions::separate(history);
    }
    // Only a run that promised convergence has waited for it.
    let assumes_unpromised_convergence = options.consistency.as_deref() == Some("eventual")
        && plan.consistency != options.consistency;
    if let Some(from) = settled
        && !assumes_unpromised_convergence
    {
        workload.mark_final_reads(history, from, plan.serving_count());
    }
    // A level on the command line applies to all nodes alike.
    let primary = built_in::find(plan.adapter()).and_then(|system| (system.primary)(plan));
    if let (Some(primary), None) = (primary, &options.consistency) {
        workload.mark_replica_reads(history, primary.node);
        history.header.consistency = Some(primary.level.to_owned());
    }
}

/// Returns when the final reads began, if every fault had been healed by then. In a run that `--fail-fast` has ended,
/// they are the last read-back.
fn settled_since(recorded: &CheckInput) -> Option<Nanos> {
    let from = recorded.observations.iter().find_map(|observation| match observation.what {
        Observed::Phase { phase: Phase::FinalReads } => Some(observation.time),
        Observed::Asked { from, is_final: true } => Some(from),
        _ => None,
    })?;
    let injections =
        crate::evidence::injection::injections(&recorded.receipts, &recorded.history.nemesis);
    injections.iter().all(|fault| fault.end.is_some_and(|end| end <= from)).then_some(from)
}
