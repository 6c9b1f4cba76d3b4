//! The exhibits of a stall: each node's progress over time, and the lines and messages that repeat.

use super::quotes::{self, LogDigest};
use super::{Exhibit, Sources, logged_errors};
use history::{Nanos, NodeId, Outcome};
use records::{Observation, Observed, Role};
use std::collections::{BTreeMap, BTreeSet};
use verdict::explanation::Scene;
use verdict::{Check, Reason};

/// Into how many intervals the tables divide a stall.
const INTERVALS: u64 = 4;
const OPERATION_ROWS: usize = 8;
/// How many lines are quoted in addition to the repeating lines.
const RARE_LINES: usize = 4;
/// How many logged errors are quoted. The report has more.
const ERRORS: usize = 4;

/// Returns the exhibits of a stall, which lasts from `scene.to` to `scene.until`.
pub(super) fn exhibits(check: &Check, sources: &Sources<'_>, scene: &Scene) -> Vec<Exhibit> {
    let stuck = check.failed_nodes();
    let interval = (scene.until.0 - scene.to.0) / INTERVALS;
    let times = Vec::from_iter((0..=INTERVALS).map(|step| Nanos(scene.to.0 + step * interval)));

    let mut exhibits = Vec::new();
    // With shards, a node's status describes only the group that holds the map.
    if sources.plan.is_none_or(|plan| plan.shards.is_none()) {
        exhibits.push(statuses(sources.observations, &times));
    }
    if check.reason() != Some(Reason::NodeBehind) {
        exhibits.push(operations(sources, &times));
    }

    let errors = check.failures().into_iter().next().map(|failure| failure.logged_errors.clone());
    let title = "The errors that the nodes logged and survived".to_owned();
    exhibits.push(Exhibit::of_lines(title, errors.unwrap_or_default()));

    let stall = scene.to..=scene.until;
    let mut repeated = LogDigest::read(sources.folder, &stall).repeated(&stuck);
    repeated.extend(quotes::repeated_messages(sources.folder, &stall, &stuck));
    exhibits.push(Exhibit::of_lines("What repeats in that time".to_owned(), repeated));

    let rare =
        LogDigest::read(sources.folder, &(scene.from..=scene.until)).rarest(&stuck, RARE_LINES);
    let title = format!("The rarest lines since {}", time_label(&scene.from));
    exhibits.push(Exhibit::of_lines(title, rare));
    exhibits
}

/// Adds to each stall the line that was repeated most unusually until its limit had passed, and the logged errors.
pub(super) fn add_log_lines(check: &mut Check, sources: &Sources<'_>) {
    let stuck = check.failed_nodes();
    let limit_nanos = (check.details.limit_seconds.unwrap_or(0.0) * 1e9) as u64;
    for failure in &mut check.findings {
        if failure.repeated_line.is_none()
            && let Some(start) = failure.time
        {
            let stall = start..=Nanos(start.0.saturating_add(limit_nanos));
            let digest = LogDigest::read(sources.folder, &stall).without_clients();
            failure.repeated_line = digest.repeated(&stuck).into_iter().next();
        }
        if failure.logged_errors.is_empty() {
            let errors = logged_errors::read(sources.folder, sources.observations);
            failure.logged_errors = errors.iter().take(ERRORS).map(ToString::to_string).collect();
            if errors.len() > ERRORS {
                failure.logged_errors.push(format!("{} more", errors.len() - ERRORS));
            }
        }
    }
}

fn time_label(time: &Nanos) -> String {
    format!("{:.1} s", time.as_seconds())
}

/// Tabulates the nodes that report an index or a role.
fn statuses(observations: &[Observation], times: &[Nanos]) -> Exhibit {
    let reporting = observations.iter().filter_map(|observation| {
        let Observed::Status { node, role, commit, .. } = &observation.what else { return None };
        (*commit > 0 || *role != Role::Running).then_some(*node)
    });
    let mut table = vec![vec!["node".to_owned()]];
    table[0].extend(times.iter().map(time_label).chain(["in the end".to_owned()]));
    for node in BTreeSet::from_iter(reporting) {
        let statuses = Vec::from_iter(
            times.iter().map(|time| status(observations, node, *time).unwrap_or_default()),
        );
        let mut row = vec![node.to_string()];
        row.extend(statuses.iter().map(|status| status.progress.clone()));
        row.extend(statuses.last().map(|status| status.details.clone()));
        table.push(row);
    }
    Exhibit::of_table("The index or role that each node reported".to_owned(), table)
}

/// The status of a node, as the table shows it.
#[derive(Default)]
struct StatusCells {
    /// The commit index, or the role if the node reports no index.
    progress: String,
    /// The role, the term and the end of the log.
    details: String,
}

/// Returns the last status that was observed of a node by `time`.
fn status(observations: &[Observation], wanted: NodeId, time: Nanos) -> Option<StatusCells> {
    let mut earlier = observations.iter().rev().filter(|observation| observation.time <= time);
    earlier.find_map(|observation| match &observation.what {
        Observed::Silent { node } if *node == wanted => {
            Some(StatusCells { progress: "silent".into(), details: "no answer".into() })
        }
        Observed::Status { node, role, term, commit, last, .. } if *node == wanted => {
            let mut details = role.to_string();
            if *term > 0 {
                details += &format!(", term {term}");
            }
            if last > commit {
                details += &format!(", log to {last}");
            }
            let progress = if *commit > 0 { commit.to_string() } else { role.to_string() };
            Some(StatusCells { progress, details })
        }
        _ => None,
    })
}

/// How many operations were invoked in an interval, and how many of them succeeded.
#[derive(Default)]
struct SuccessCount {
    ok: u64,
    all: u64,
}

/// Tabulates how many operations succeeded, with a row for each node and function and a column for each interval
/// between `times`. Rows without any success come first.
fn operations(sources: &Sources<'_>, times: &[Nanos]) -> Exhibit {
    let mut counts: BTreeMap<_, [SuccessCount; INTERVALS as usize]> = BTreeMap::new();
    for operation in &sources.history.operations {
        let has_operation = |ends: &[Nanos]| (ends[0]..ends[1]).contains(&operation.invoked);
        let Some(interval) = times.windows(2).position(has_operation) else { continue };
        let intervals = counts.entry((operation.node, operation.f.as_str())).or_default();
        intervals[interval].ok += u64::from(matches!(operation.outcome, Outcome::Ok { .. }));
        intervals[interval].all += 1;
    }
    let mut table = vec![vec!["node".to_owned()]];
    table[0].extend(times.windows(2).map(|ends| format!("from {}", time_label(&ends[0]))));
    let mut rows = Vec::from_iter(counts);
    rows.sort_by_key(|(_, intervals)| intervals.iter().any(|count| count.ok > 0));
    for ((node, function), intervals) in rows.into_iter().take(OPERATION_ROWS) {
        let node = node.map_or("unknown".to_owned(), |node| node.to_string());
        let mut row = vec![format!("{node}: {function}")];
        row.extend(intervals.map(|SuccessCount { ok, all }| format!("{ok} of {all}")));
        table.push(row);
    }
    Exhibit::of_table("How many operations succeeded, the worst first".to_owned(), table)
}
