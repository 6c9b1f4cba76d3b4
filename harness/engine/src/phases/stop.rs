//! Stops the nodes and records the last facts about them: exits, panics, protocol violations and counters of seeded
//! bugs.

use super::opening;
use crate::EndReason;
use crate::context::RunContext;
use crate::monitors::audits;
use deploy::launcher::{FileKind, Services};
use deploy::traffic::outside_advice;
use deploy::{NodeExit, Panic, ProtocolReport};
use history::{Nanos, NodeId};
use mechanisms::packets::{CAPTURE_LIMIT_BYTES, PacketNetwork};
use recording::{network, ring};
use records::event::Phase;
use records::fatal_error::is_rust_panic;
use records::logs::LogReader;
use records::values::exit::Failure;
use records::values::text::without_colours;
use records::{ExitCause, Observed, write_text};
use serde_json::json;
use std::collections::BTreeSet;
use std::time::Duration;

/// How much of a line is compared with a panic. A panic quotes less.
const PANIC_LINE_BYTES: u64 = 4_096;
/// How long nodes may take to stop cleanly before they are killed.
const STOP_GRACE: Duration = Duration::from_secs(5);
/// How long nodes may take to stop cleanly if the run ends early.
const EARLY_STOP_GRACE: Duration = Duration::from_secs(1);
/// The time limit of the final audit after an interruption.
pub(crate) const EARLY_AUDIT_LIMIT: Duration = Duration::from_secs(1);

/// Audits and stops the nodes. Returns how the run has `ended`, unless these steps reveal a failure.
pub(crate) async fn stop(
    run: &mut RunContext<'_>,
    ended: Result<EndReason, Failure>,
) -> Result<EndReason, Failure> {
    let ended = ended.and_then(|ending| run.notes.failure().map_or(Ok(ending), Err));
    let ended = final_audit(run, ended).await;

    run.enter(Phase::Stop);
    let is_complete = matches!(ended, Ok(EndReason::Complete));
    let grace = if is_complete { STOP_GRACE } else { EARLY_STOP_GRACE };
    let stopped = stop_nodes(run, grace).await;
    let ended = ended.and_then(|ending| stopped.map(|()| ending));

    // A lost host, a failure in the background or a failed start takes precedence over any other end.
    let loss = run.deployment.host_loss().or_else(|| run.deployment.background_failure());
    if let Some(loss) = loss.or_else(|| opening::failed_start(run, ended.as_ref().err())) {
        run.audits.forbid_judging(&loss);
        return Err(loss);
    }
    ended.and_then(|ending| run.check_files().map(|()| ending))
}

/// Audits the nodes' sockets one last time, even after a failure. If a connection bypasses the proxies, no part of
/// the history is judged. After a signal the audit is limited to a short time.
async fn final_audit(
    run: &RunContext<'_>,
    ended: Result<EndReason, Failure>,
) -> Result<EndReason, Failure> {
    // After a failure the audit itself may fail, and then only a bypass counts.
    let may_be_impossible = ended.is_err();
    let audit = run.audits.audit(may_be_impossible);
    match unless_interrupted(audit, run.signals.reached(1)).await {
        Some(audited) => audits::with_final_audit(ended, audited),
        None => {
            run.warn("the last check for proxy bypasses was abandoned after the signal".to_owned());
            ended
        }
    }
}

/// Returns the result of `audit`, or `None` if `audit` takes too long after `signal`.
pub(crate) async fn unless_interrupted<T>(
    audit: impl Future<Output = T>,
    signal: impl Future<Output = ()>,
) -> Option<T> {
    tokio::select! {
        biased;
        audited = audit => Some(audited),
        () = async {
            signal.await;
            tokio::time::sleep(EARLY_AUDIT_LIMIT).await;
        } => None,
    }
}

/// Stops every node and records what is known only after the stop.
///
/// # Errors
/// When a process cannot be stopped.
async fn stop_nodes(run: &mut RunContext<'_>, grace: Duration) -> Result<(), Failure> {
    write_clients(run);
    warn_of_failing_probe(run);
    let warnings = run.deployment.services().map(Services::warnings).unwrap_or_default();
    warnings.into_iter().for_each(|warning| run.warn(warning));

    run.observer.stop();
    run.nemesis_hooks.groups.stop();
    let noted = finish_limits(run).await;
    // A failure to stop is returned only after the nodes' files and assertions have been collected.
    let stopped = run.deployment.stop(grace).await;
    super::reporting::fetch(run, FileKind::Other).await;
    run.collector.finish();
    drop(run.stamper.take());
    let stopped = stopped.map_err(Failure::from)?;

    write_hosts(run)?;
    drop(run.companion.take());
    run.deployment.stop_warnings().into_iter().for_each(|warning| run.warn(warning));

    if !stopped.forced.is_empty() {
        let nodes: Vec<String> = stopped.forced.iter().map(NodeId::to_string).collect();
        let were = if nodes.len() == 1 { "was" } else { "were" };
        run.warn(format!("{} did not stop when asked to and {were} killed", nodes.join(" ")));
    }

    let growth = run.sampler.as_ref().map(|sampler| sampler.finish()).unwrap_or_default();
    if let Err(error) = records::growth::write(run.folder, growth) {
        run.warn(error.to_string());
    }

    write_panics(run);
    run.deployment.wrapper_warnings().into_iter().for_each(|warning| run.warn(warning));
    write_protocol_reports(run);
    write_marks(run);
    warn_of_unused_links(run).await;

    // A failure to finish the limits has waited until here, so that all other records are written.
    noted.and(write_network(run))
}

/// Records which processes each client has had.
fn write_clients(run: &RunContext<'_>) {
    let processes = run.worker_context.recorder.processes_of_clients();
    if !processes.is_empty() {
        run.journal.record(Observed::Clients { processes });
    }
}

/// Notes the last limits. Warns of slow audits, and of the calls that failed only because the disks are simulated.
async fn finish_limits(run: &RunContext<'_>) -> Result<(), Failure> {
    run.audits.late_warning().into_iter().for_each(|warning| run.warn(warning));
    let notes = run.limits.finish(&run.deployment, run.audits.limit_note()).await?;
    let refusals = notes.iter().filter(|note| note.limitation.is_refusal());
    refusals.for_each(|note| run.warn(note.to_string()));
    Ok(())
}

/// Records the clocks and counters of the hosts at the end of the run, and warns of datagrams from outside the run.
fn write_hosts(run: &RunContext<'_>) -> Result<(), Failure> {
    let hosts = run.deployment.hosts();
    if hosts.is_empty() {
        return Ok(());
    }
    for host in hosts.iter().filter(|host| host.dropped_datagrams > 0) {
        let name = &host.name;
        let dropped = host.dropped_datagrams;
        run.warn(format!(
            "the host {name} dropped datagrams that lacked this run's key or came twice: {dropped}"
        ));
    }
    super::start::write_deployment(run.folder, &run.record, hosts)
}

/// Warns if no node ever called another one. Only the packet network can prove that, because nothing bypasses it.
async fn warn_of_unused_links(run: &RunContext<'_>) {
    if are_links_unused(run).await {
        run.warn_of(Observed::NoPeerTraffic);
    }
}

/// Returns whether the nodes have sent each other nothing so far. No fault may be in effect.
pub(crate) async fn are_links_unused(run: &RunContext<'_>) -> bool {
    let network = run.deployment.traffic().network();
    if network.packets().is_none() || run.nodes.len() < 2 || run.plan.faults.is_empty() {
        return false;
    }
    // Counters are read by applying a plan.
    let Ok(applied) = network.apply(faults::NetworkPlan::default()).await else { return false };
    applied.counters.values().all(|link| link.read_bytes == 0 && link.dialled == 0)
}

/// Warns if the probe command gives no role for a running node. Faults that aim at the leader may then have missed it.
fn warn_of_failing_probe(run: &RunContext<'_>) {
    let nodes = &run.deployment.tested_system().profile().nodes;
    let live = run.deployment.live();
    for kind in run.observer.kinds.iter().filter(|kind| kind.is_polled && nodes.is_probe_a_program)
    {
        let is_failing = |node| live.contains(node) && kind.view.status(*node).is_none();
        if let Some(why) = kind.view.last_error()
            && kind.nodes.iter().any(is_failing)
        {
            run.warn(format!("a role was unknown at the end of the run; {why}"));
        }
    }
}

/// Writes `network.json`, if the run has a packet network or counts its messages. Warns of packets that no fault was
/// meant to stop.
fn write_network(run: &RunContext<'_>) -> Result<(), Failure> {
    let format = run.deployment.tested_system().profile().nodes.messages;
    let document = if let Some(network) = run.deployment.traffic().packet_network() {
        let totals = network.totals();
        outside_advice(&totals).into_iter().for_each(|advice| run.warn(advice));
        finish_capture(run, network);
        let traffic = network::traffic(&network.traffic(), run.worker_context.recorder.now());
        json!({"network": 1, "packets": totals, "traffic": traffic})
    } else if format.is_some_and(|format| format.is_counted) {
        let counts = run.nodes.iter().map(|node| ring::count(&run.folder.node_ring(*node)));
        json!({"network": 1, "messages": counts.sum::<Option<u64>>()})
    } else {
        return Ok(());
    };
    Ok(write_text(&run.folder.network_json(), &format!("{document}\n"))?)
}

/// Ends the capture, if there is one, and warns of what it lacks.
fn finish_capture(run: &RunContext<'_>, network: &PacketNetwork) {
    let totals = match network.finish_capture() {
        Some(Ok(totals)) => totals,
        Some(Err(error)) => return run.warn(format!("the capture is incomplete: {error}")),
        None => return,
    };
    if let Some(full) = totals.full {
        let now = Duration::from_nanos(run.worker_context.recorder.now().0);
        run.warn(format!(
            "the capture ends at {:.1} s, at its limit of {} MiB; lower `--time` or `--rate`",
            now.saturating_sub(full.elapsed()).as_secs_f64(),
            CAPTURE_LIMIT_BYTES >> 20
        ));
    }
    if totals.missed > 0 {
        run.warn(format!(
            "the capture lacks {} packets, because the disk was too slow",
            totals.missed
        ));
    }
}

/// Records panics that did not end the process. If only one task of a node panics, the process continues, but this is
/// still a crash.
fn write_panics(run: &RunContext<'_>) {
    let mut exits = run.deployment.exits();
    exits.retain(|exit| exit.cause == ExitCause::Unexplained);
    // An exit stands for the reports of its node, except for the panics of Rust that came before its own.
    let mut ended = BTreeSet::<NodeId>::new();
    let mut panics = run.deployment.panics();
    panics.retain(|panic| {
        let heading = panic.lines.first().map_or("", |line| line.trim());
        let reports_it = |exit: &NodeExit| {
            !is_rust_panic(heading) || exit.log.iter().any(|line| line.contains(heading))
        };
        if exits.iter().any(|exit| exit.node == panic.node && reports_it(exit)) {
            ended.insert(panic.node);
        }
        // Once a node's exit has been reached, its later panics are dropped too.
        !ended.contains(&panic.node)
    });

    for of_node in panics.chunk_by(|a, b| a.node == b.node) {
        let node = of_node[0].node;
        let log = run.folder.logs().into_iter().find(|log| log.name == node.to_string());
        let mut reader = log.and_then(|log| LogReader::open(&log, PANIC_LINE_BYTES).ok());
        for panic in of_node {
            let time = reader.as_mut().and_then(|reader| time_of(panic, reader));
            let time = time.unwrap_or_else(|| run.worker_context.recorder.now());
            run.journal.record_at(time, Observed::SurvivedPanic { node, log: panic.lines.clone() });
        }
    }
}

/// Reads a log up to the first line of a panic, and returns when that line arrived.
fn time_of(panic: &Panic, log: &mut LogReader) -> Option<Nanos> {
    let first = panic.lines.first()?;
    loop {
        let line = log.next_line().ok()??;
        if without_colours(&String::from_utf8_lossy(&line.bytes)).starts_with(first) {
            return line.time;
        }
    }
}

/// Records every node's protocol report. Clean reports are included, to show that the output was checked.
fn write_protocol_reports(run: &RunContext<'_>) {
    for (node, report) in run.deployment.protocol_reports() {
        let ProtocolReport { broken, lines, unread } = report;
        run.journal.record(Observed::Protocol { node, broken, lines, unread });
    }
}

/// Records how often each node reached the code of a seeded bug, and how often the bug changed what it did.
fn write_marks(run: &RunContext<'_>) {
    for (node, count) in run.deployment.marks() {
        run.journal.record(Observed::Mark {
            node,
            bug: count.bug.to_owned(),
            reached: count.reached,
            triggered: count.triggered,
        });
    }
}
