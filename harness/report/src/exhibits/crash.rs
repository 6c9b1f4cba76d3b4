//! The exhibits of a crash: the node's error, and what it had logged before.

use super::{Exhibit, Sources, quotes};
use crate::log_text::{seconds, without_timestamp};
use history::{Nanos, NodeId};
use records::event::Phase;
use records::logs::crash::{CRASH_LINES, find_before};
use records::values::text::label;
use records::{Crash, CrashKind, Observation, Observed, fatal_error};
use verdict::Check;
use verdict::checks::crashes::is_sanitizer_report;
use verdict::evidence::facts::Injection;
use verdict::failures::crash::first_of_last_words;
use verdict::injection::last_outage;

/// How many lines are kept at each end of a long trace. Runtimes differ in which end has the error.
const TRACE_END_LINES: usize = 7;
/// How many characters of the error a headline quotes.
const ERROR_LIMIT: usize = 160;

/// Returns the exhibits of the first crash, and gives the check a headline.
pub(super) fn exhibits(
    check: &mut Check,
    sources: &Sources<'_>,
    injections: &[Injection],
) -> Vec<Exhibit> {
    let Some(crash) = first_crash(check, sources.observations) else { return Vec::new() };
    // `found` is the error in the log that comes before the crash, if one is recognised.
    let found = find_before(crash.log, crash.signal());

    let mut headline = headline(&crash, check, sources, injections);
    // An error that was only logged need not be the reason.
    let reason =
        found.as_ref().filter(|error| !error.cause.is_only_logged && !error.message.is_empty());
    if let Some(error) = reason {
        let mut message = without_timestamp(&error.message);
        quotes::shorten_paths_in([&mut message], sources.folder);
        headline += &format!(": {}", label(&message, ERROR_LIMIT));
    }
    check.set_headline(headline);
    let Crash { time, node, log, .. } = crash;

    let crashes = check.details.unexplained.len();
    let others =
        if crashes > 1 { format!(", the first of {crashes} crashes") } else { String::new() };
    let when = format!("at {} s{others}", seconds(time));

    let mut log = Vec::from_iter(log.iter().map(String::as_str));
    let Some(found) = found else {
        // No error was recognised, so show the end of the log, from the node's last words if they are earlier.
        let last_lines = log.len().saturating_sub(TRACE_END_LINES);
        let start = first_of_last_words(crash.log).unwrap_or(last_lines).min(last_lines);
        let mut lines = trace(&log[start..]);
        if lines.is_empty() {
            lines.push("(this process logged nothing about its end)".to_owned());
        }
        return vec![Exhibit::of_lines(format!("The last lines of {node} {when}"), lines)];
    };

    if !found.raiser_lines.is_empty() {
        log.splice(found.raiser_lines, ["\t(the frames of the logger)"]);
    }
    let error = fatal_error::excerpt(&log, CRASH_LINES);
    let earlier = quotes::lines_before(sources.folder, node, error[0], time);
    vec![
        Exhibit::of_lines(format!("The error of {node} {when}"), trace(&error)),
        Exhibit::of_lines(format!("What {node} had logged before"), earlier),
    ]
}

/// Returns the first crash of the first node that failed the check.
fn first_crash<'a>(check: &Check, observations: &'a [Observation]) -> Option<Crash<'a>> {
    let failed = *check.failed_nodes().first()?;
    observations.iter().filter_map(Observation::crash).find(|crash| crash.node == failed)
}

/// Says how the node failed, and after which fault or step of an upgrade.
fn headline(
    crash: &Crash<'_>,
    check: &Check,
    sources: &Sources<'_>,
    injections: &[Injection],
) -> String {
    let Crash { time, node, kind, log } = *crash;

    let upgrade = check.details.upgrade_step.as_deref();
    let upgrade = upgrade.map(|step| format!(" after its {step}"));
    let outage = match last_outage(injections, node, time) {
        // The outage is named only if it lasted until the crash.
        Some(fault) if fault.end.is_none_or(|end| end >= time) => fault.noun(),
        _ => "a restart".to_owned(),
    };
    // If the node was being upgraded, the headline names the upgrade rather than the fault.
    let after_outage = upgrade.clone().unwrap_or(format!(" after {outage}"));
    let after_upgrade = upgrade.unwrap_or_default();

    if is_sanitizer_report(log) {
        return format!("a sanitizer found a defect in {node}{after_upgrade}");
    }
    match kind {
        CrashKind::SurvivedPanic => {
            format!("an uncaught error ended a thread of {node}{after_upgrade}")
        }
        CrashKind::NotReady => format!("{node} did not become ready{after_outage}"),
        CrashKind::Loop(status) => {
            format!("{node} did not stay up{after_upgrade}: it ended again and again ({status})")
        }
        CrashKind::Exit(status) if was_stopping(sources.observations, time) => {
            format!("{node} crashed when it was stopped at the end of the run ({status})")
        }
        CrashKind::Exit(status) if was_restarting(sources.observations, node, time) => {
            format!("{node} did not start{after_outage} ({status})")
        }
        CrashKind::Exit(status) => format!("{node} ended by itself{after_upgrade} ({status})"),
    }
}

fn was_stopping(observations: &[Observation], time: Nanos) -> bool {
    let mut earlier = observations.iter().filter(|observation| observation.time <= time);
    earlier.any(|observation| matches!(observation.what, Observed::Phase { phase: Phase::Stop }))
}

/// Returns whether an earlier process of the node had ended by `time`, and no later one had become ready.
fn was_restarting(observations: &[Observation], wanted: NodeId, time: Nanos) -> bool {
    let mut earlier = observations.iter().rev().filter(|observation| observation.time < time);
    let is_down = earlier.find_map(|observation| match observation.what {
        Observed::Exit { node, .. } if node == wanted => Some(true),
        Observed::Ready { node } if node == wanted => Some(false),
        _ => None,
    });
    is_down.unwrap_or(false)
}

/// Leaves out the lines that only underline others, and the middle of a long trace.
fn trace(log: &[&str]) -> Vec<String> {
    let worded = log.iter().filter(|line| line.contains(char::is_alphanumeric));
    let mut lines =
        Vec::from_iter(worded.map(|line| without_timestamp(line).replace('\t', "    ")));
    if lines.len() > 2 * TRACE_END_LINES + 1 {
        lines.drain(TRACE_END_LINES..lines.len() - TRACE_END_LINES);
        lines.insert(TRACE_END_LINES, "…".to_owned());
    }
    lines
}
