//! Records the threads that an uncaught error has ended, as panics that their process survived.

use crate::context::RunContext;
use deploy::NodeExit;
use faults::{Receipt, class_name, registry};
use history::{Nanos, NodeId};
use records::event::Phase;
use records::logs::{LogFile, dead_threads};
use records::recovery::time_between;
use records::{ExitCause, Observed, fatal_error};
use std::collections::BTreeSet;
use std::time::Duration;
use verdict::failures::Finding;
use verdict::judging::read_cluster_events;

/// How long a process may take to end after a fatal error in one of its threads.
const EXIT_TIME: Duration = Duration::from_secs(5);
/// How long after the exit of a process its last lines may arrive.
const LINE_DELAY: Duration = Duration::from_millis(100);
/// The most different errors that are recorded of one node.
const ERROR_LIMIT: usize = 10;

/// Records each error once for each node. The nodes must have been stopped.
pub(super) fn record(run: &RunContext<'_>) {
    let (receipts, observations) = read_cluster_events(run.folder);
    let stop = observations.iter().find(|seen| seen.what == Observed::Phase { phase: Phase::Stop });
    let Some(stop) = stop else { return };
    let exits = run.deployment.exits();
    let mut ordinary = None;

    for &node in &run.nodes {
        let log = LogFile { name: node.to_string(), path: run.folder.node_log(node) };
        let mut recorded = BTreeSet::new();
        for thread in dead_threads::read(&log) {
            let Some(time) = thread.time.filter(|time| *time < stop.time) else { continue };
            if is_explained(node, time, &exits, &receipts) {
                continue;
            }
            if thread.is_ordinary {
                ordinary.get_or_insert((node, thread.lines));
            } else if recorded.len() < ERROR_LIMIT
                && recorded.insert(Finding::of_output(&thread.lines).signature)
            {
                run.journal.record_at(time, Observed::SurvivedPanic { node, log: thread.lines });
            }
        }
    }

    if let Some((node, lines)) = ordinary {
        let error = fatal_error::find(&lines).map_or_else(|| lines[0].clone(), |it| it.message);
        run.warn(format!(
            "an uncaught error ended a thread of {node}, which may be harmless: {error}"
        ));
    }
}

/// Returns whether a thread that ended at `time` is no failure of its own. Its process may have exited for the error,
/// and that exit is judged. Or a fault was ending the process, or had broken the node's disk.
fn is_explained(node: NodeId, time: Nanos, exits: &[NodeExit], receipts: &[Receipt]) -> bool {
    let exits = Vec::from_iter(exits.iter().filter(|exit| exit.node == node));
    let is_before = |exit: &NodeExit| time_between(exit.at, time) <= LINE_DELAY;
    let has_exited = exits.iter().any(|exit| {
        let is_own = matches!(exit.cause, ExitCause::Unexplained | ExitCause::Permitted);
        is_own && is_before(exit) && time_between(time, exit.at) <= EXIT_TIME
    });

    let explains = |receipt: &Receipt| {
        let Some(fault) = registry::by_name(&receipt.fault) else { return false };
        let breaks_disk = fault.class().damages_files
            || [class_name::DISK_ERROR, class_name::DISK_FULL].contains(&fault.name());
        let ends_process = fault.class().takes_down && !fault.class().only_stops;
        let during = receipt.injected..=receipt.healed.unwrap_or(Nanos(u64::MAX));
        let mut exits = exits.iter().filter(|exit| during.contains(&exit.at));
        breaks_disk || (ends_process && exits.any(|exit| is_before(exit)))
    };
    let mut earlier =
        receipts.iter().filter(|receipt| receipt.nodes.contains(&node) && receipt.injected <= time);
    has_exited || earlier.any(explains)
}
