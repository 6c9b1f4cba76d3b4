//! Formats each event as one line: a status word, right-aligned in twelve columns, then the facts
//! and the time since the start of the run.

use history::NodeId;
use records::event::{Event, Phase, WorkProgress};
use records::plan::{Omission, PlanRecord};
use records::values::duration::short;
use records::values::text::counted;
use std::time::Duration;
use verdict::checks::coverage::classes::{machine_warning, omitted_by_reason};

pub use records::values::text::thousands;

/// The width of the text between the status word and the time, in columns.
const FACTS_WIDTH: usize = 55;
/// The width of the progress bar, in columns.
const BAR_WIDTH: usize = 12;

/// Names the leader. A probe that knows no terms reports term 0.
fn leading(leader: NodeId, term: u64) -> String {
    if term == 0 { format!("{leader} leads") } else { format!("{leader} leads term {term}") }
}

/// Returns the permanent line of an event, or `None` if the event is only shown live.
#[must_use]
pub fn line(event: &Event, at: Duration) -> Option<String> {
    let timed = |word: &str, facts: String| timed_line(word, &facts, at);
    let untimed = |word: &str, facts: String| format!("{word:>12} {facts}");

    Some(match event {
        Event::Planned { workload, system, nodes, clients, seed } => untimed(
            "Planning",
            format!(
                "{workload} on {system} · {} · {} · seed {seed}",
                counted(u64::from(*nodes), "node"),
                counted(*clients as u64, "client")
            ),
        ),
        Event::SeededBug(bug) => {
            untimed("Seeding", format!("bug {bug} in every node, which the checks should find"))
        }
        Event::SharedNetwork(why) => untimed(
            "Sharing",
            format!(
                "this machine's network, so nodes and clients are not confined, and can reach whatever the machine can: {why}"
            ),
        ),
        Event::NodeNames(how) => untimed("Naming", how.clone()),
        Event::Omitted { fault, reason } => untimed("Omitting", format!("{fault}: {reason}")),
        Event::Started(_) => return None,
        Event::Deployed { nodes, links } => {
            timed("Deploying", format!("{} · {}", names(nodes), counted(*links as u64, "link")))
        }
        Event::Elected { leader, term } => timed("Electing", leading(*leader, *term)),
        Event::Working { faults } if faults.is_empty() => {
            untimed("Working", "without faults".to_owned())
        }
        Event::Working { faults } => {
            untimed("Working", format!("with faults: {}", faults.join(", ")))
        }
        Event::Injected { fault, detail } => timed("Fault", format!("{fault:<10} {detail}")),
        Event::Healed { fault, detail } => timed("Healed", format!("{fault:<10} {detail}")),
        Event::Progress(progress) => untimed("Working", progress_text(progress)),
        Event::Simulated { simulated, total, clusters } => {
            timed("Simulating", simulated_text(*simulated, *total, *clusters))
        }
        Event::Busy { word, with, elapsed } => timed_line(word, with, *elapsed),
        Event::Warning(text) => untimed("Warning", text.clone()),
        Event::AllHealed { first_ok: None } => timed("Healing", "all faults healed".to_owned()),
        Event::AllHealed { first_ok: Some(took) } => {
            timed("Healing", format!("all faults healed, first ok after {}", short(*took)))
        }
        Event::FinalReads { ok, asked } => timed(
            "Reading",
            format!(
                "final reads through every node, {} of {} ok",
                thousands(*ok),
                thousands(*asked)
            ),
        ),
        Event::Stopping => untimed(
            "Stopping",
            "healing faults, then checking; Ctrl-C again leaves at once".to_owned(),
        ),
        Event::Checking { .. } => return None,
        Event::Checked { took, operations, keys } => {
            timed_line("Checking", &history_size(*operations, *keys), *took)
        }
    })
}

/// Returns the events that name the omitted classes of faults. Unless `is_verbose`, those that do not fit the system
/// share one event, so that the others stand out.
pub(super) fn omissions(plan: &PlanRecord, is_verbose: bool, is_series: bool) -> Vec<Event> {
    let mut groups = omitted_by_reason(plan);
    if is_series && !is_verbose {
        // The other runs of the series play these.
        groups.retain(|group| !group.is_left_to_other_seeds());
    }

    let mut events = Vec::new();
    if !is_verbose && groups.iter().filter(|group| !group.fits_system()).count() > 1 {
        groups.retain(Omission::fits_system);
        let unfit = plan.omitted.iter().filter(|class| !class.fits_system());
        let fault = Vec::from_iter(unfit.map(|class| class.fault.as_str())).join(", ");
        let reason = "these faults do not fit this setup; the report says why".to_owned();
        events.push(Event::Omitted { fault, reason });
    }
    events.extend(groups.into_iter().map(|group| match machine_warning(&group) {
        Some(warning) => Event::Warning(warning),
        None => Event::Omitted { fault: group.fault, reason: group.reason },
    }));
    events
}

/// Like [`line`], but without a line for each phase and fault. `faults` counts the faults so far.
pub(super) fn brief(event: &Event, at: Duration, faults: u64) -> Option<String> {
    let text = match event {
        Event::Progress(progress) if faults == 0 => pace(progress),
        Event::Progress(progress) => {
            format!("{}   {} so far", pace(progress), counted(faults, "fault"))
        }
        Event::Deployed { .. }
        | Event::Elected { .. }
        | Event::Injected { .. }
        | Event::Healed { .. }
        | Event::AllHealed { .. }
        | Event::FinalReads { .. }
        | Event::Checked { .. } => return None,
        _ => return line(event, at),
    };
    Some(format!("{:>12} {text}", "Working"))
}

fn timed_line(word: &str, facts: &str, time: Duration) -> String {
    format!("{word:>12} {facts:<FACTS_WIDTH$} {:>8}", short(time))
}

/// Returns the live line of an event, which is shown until the next event.
#[must_use]
pub fn live(event: &Event, at: Duration) -> Option<String> {
    match event {
        Event::Started(phase) => {
            let word = match phase {
                Phase::Deploy => "Deploying",
                Phase::Elect => "Electing",
                Phase::Work => return None,
                Phase::Heal => "Healing",
                Phase::Settle => "Settling",
                Phase::FinalReads => "Reading",
                Phase::Stop => "Stopping",
                Phase::Check => "Checking",
                Phase::Report => "Reporting",
            };
            Some(timed_line(word, "…", at))
        }
        Event::Checking { operations, keys } => {
            Some(format!("{:>12} {} …", "Checking", history_size(*operations, *keys)))
        }
        Event::Progress(progress) => Some(format!(
            "  {}  {}",
            bar(progress.elapsed, progress.total),
            progress_text(progress)
        )),
        Event::Simulated { simulated, total, clusters } => Some(format!(
            "  {}  {}  {}",
            bar(*simulated, *total),
            simulated_text(*simulated, *total, *clusters),
            short(at)
        )),
        Event::Busy { word, with, elapsed } => {
            Some(timed_line(word, &format!("{with} …"), *elapsed))
        }
        _ => None,
    }
}

fn simulated_text(simulated: Duration, total: Duration, clusters: u64) -> String {
    let simulated = thousands(simulated.as_secs());
    let total = thousands(total.as_secs());
    format!("{simulated} of {total} simulated seconds, {}", counted(clusters, "cluster"))
}

pub(super) fn bar(done: Duration, total: Duration) -> String {
    let share = done.as_secs_f64() / total.as_secs_f64().max(0.001);
    // The value is between 0 and `BAR_WIDTH`, so the cast is exact.
    let full = (share.clamp(0.0, 1.0) * BAR_WIDTH as f64) as usize;
    let head = if full < BAR_WIDTH { "╸" } else { "" };
    format!("{}{head}{}", "━".repeat(full), "─".repeat((BAR_WIDTH - full).saturating_sub(1)))
}

fn pace(WorkProgress { elapsed, total, rate_per_second, .. }: &WorkProgress) -> String {
    let rate = thousands(rate_per_second.round() as u64);
    format!("{:.0} s / {:.0} s   {rate} op/s", elapsed.as_secs_f64(), total.as_secs_f64())
}

/// Returns the pace, the faults in effect, the latency and the leader.
///
/// The faults come first, because a narrow terminal cuts off the end.
fn progress_text(progress: &WorkProgress) -> String {
    let mut text = pace(progress);
    if !progress.faults.is_empty() {
        text.push_str(&format!("   fault: {}", progress.faults.join(", ")));
    }
    if let Some(p99) = progress.p99 {
        text.push_str(&format!("   p99 {}", short(p99)));
    }
    match progress.leader {
        Some(leader) => text.push_str(&format!("   {}", leading(leader, progress.term))),
        None => text.push_str("   no leader known"),
    }
    text
}

fn names(nodes: &[NodeId]) -> String {
    nodes.iter().map(NodeId::to_string).collect::<Vec<_>>().join(" ")
}

/// Returns the size of a history, such as `73,110 operations · 64 keys`. If the history has no
/// keys, returns only the number of operations.
pub fn history_size(operations: u64, keys: u64) -> String {
    let operations = counted(operations, "operation");
    if keys == 0 { operations } else { format!("{operations} · {}", counted(keys, "key")) }
}
