//! Waits until every probed node has joined its cluster, and names the nodes that never did.
//!
//! The check `recovery` compares a cluster with how it looked before the first fault, so it must have formed by then.
//! A node that stays outside is not accused, because its configuration may be at fault.

use crate::context::RunContext;
use crate::observer::{KindView, WRITE_EVERY};
use crate::waiting::{show_wait, wait};
use history::NodeId;
use records::recovery::PROBE_START_DELAY;
use records::values::exit::Failure;
use records::{Absence, Observed, Role};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A node has the recovery limit to join, but at least this time, because a first copy may be delayed on purpose.
const LEAST_JOIN_TIME: Duration = Duration::from_secs(20);
/// How often to look at the answers of the probes.
const PAUSE: Duration = Duration::from_millis(20);

/// Waits until no node is a candidate or silent, and warns if that takes too long.
pub(super) async fn await_nodes(
    run: &RunContext<'_>,
    start_limit: Duration,
    had_setup: bool,
) -> Result<(), Failure> {
    // The probes may not have answered yet, or not since the set-up changed the roles.
    if run.observer.clusters().any(|kind| had_setup || !has_roles(kind)) {
        sleep(WRITE_EVERY + PAUSE).await;
    }

    let began = Instant::now();
    // A node without a role is awaited only while its probe may still be starting.
    let is_awaited =
        |(_, role): &(NodeId, Option<Role>)| role.is_some() || began.elapsed() < PROBE_START_DELAY;
    let formed = async {
        while missing(run).iter().any(is_awaited) {
            sleep(PAUSE).await;
        }
    };

    let limit = run.plan.recovery_limit.max(LEAST_JOIN_TIME).min(start_limit);
    let what = || format!("for the cluster to form: {}", describe(&missing(run)));
    wait(run, limit, what, formed).await?;

    let missing = missing(run);
    if !missing.is_empty() {
        let waited = began.elapsed().as_secs();
        run.warn(format!(
            "the cluster was not seen to form within {waited} s: {}",
            describe(&missing)
        ));
    }
    Ok(())
}

fn has_roles(kind: &KindView) -> bool {
    kind.nodes.iter().any(|node| kind.view.status(*node).is_some())
}

/// Returns the nodes that have yet to join, with their roles. Servers that name no roles at all are not awaited.
fn missing(run: &RunContext<'_>) -> Vec<(NodeId, Option<Role>)> {
    let mut missing = Vec::new();
    for kind in run.observer.clusters().filter(|kind| has_roles(kind)) {
        for &node in &kind.nodes {
            let role = kind.view.status(node).map(|status| status.role);
            if matches!(role, None | Some(Role::Candidate)) {
                missing.push((node, role));
            }
        }
    }
    missing
}

fn describe(missing: &[(NodeId, Option<Role>)]) -> String {
    let texts = missing.iter().map(|(node, role)| match role {
        Some(role) => format!("{node} reports `{role}`"),
        None => format!("{node} reports no role"),
    });
    Vec::from_iter(texts).join(", ")
}

/// Records the nodes that never followed. Those that may be spares or witnesses get only a warning.
pub(crate) async fn record_outsiders(run: &RunContext<'_>) {
    let began = Instant::now();
    let recorder = &run.worker_context.recorder;
    for kind in run.observer.clusters() {
        // Candidates have had their time before the work. An index can move only once there are writes.
        while !may_have_spares(run, kind)
            && outsiders(run, kind).iter().any(|(_, absence)| *absence != Absence::Candidate)
            && !recorder.has_expired(began.elapsed(), run.plan.recovery_limit)
        {
            show_wait(&*run.sink, run.elapsed(), began, "for every node to follow".to_owned());
            sleep(WRITE_EVERY).await;
        }
        for (node, absence) in outsiders(run, kind) {
            if may_have_spares(run, kind) {
                run.warn(absence.describe(node) + ", which is right only for a spare or a witness");
            } else {
                run.journal.record(Observed::NeverFollowed { node, absence });
            }
        }
    }
}

fn outsiders(run: &RunContext<'_>, kind: &KindView) -> Vec<(NodeId, Absence)> {
    let recovery = run.worker_context.recorder.recovery();
    kind.nodes.iter().filter_map(|&node| Some((node, recovery.absence(node)?))).collect()
}

/// Returns whether some node follows, and the probe is not one of the built-in ones that show only real replicas.
fn may_have_spares(run: &RunContext<'_>, kind: &KindView) -> bool {
    let is_main = kind.nodes == run.observer.kinds[0].nodes;
    let are_all_replicas = is_main && run.plan.system().profile().nodes.may_have_replicas;
    let members = kind.nodes.len() - outsiders(run, kind).len();
    members > 1 && !are_all_replicas
}
