//! The check `crashes`: no node may exit unless a fault explains it.

use crate::evidence::facts::{Facts, Injection};
use crate::failures::Finding;
use crate::failures::crash::last_error;
use crate::{Check, CheckName, Doubt, Subject};
use faults::registry;
use history::{Nanos, NodeId};
use records::event::Phase;
use records::logs::crash::find_before;
use records::logs::exit_kind::{ExitKind, ORDER_ADVICE, STEADY, restart_advice};
use records::plan::KindProfile;
use records::recovery::{Wait, time_between};
use records::values::exit_status::ExitStatus;
use records::values::text::first_of;
use records::{Crash, CrashKind, ExitCause, Observed, RecordedStatus, fatal_error};
use regex::Regex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::time::Duration;

/// How long a node of a built-in system may take to become ready after a restart.
const BUILT_IN_RESTART_LIMIT: Duration = Duration::from_secs(10);

const UNRELATED: &str = "a fault let it stop, but may not have caused this uncaught error";
const RESTARTED: &str = "`restart_on` allows the exit code, but the error may be uncaught; \
    a server that gives up on purpose should exit with a code of its own, such as 3";

const REMEDY: &str = "`harness logs` shows what the node did before";

/// Parts of the errors of a server that cannot reach another one, in lower case.
const NETWORK_ERRORS: [&str; 7] =
    ["connect", "econn", "timeout", "timed out", "unreachable", "broken pipe", "brokenpipe"];

/// Parts of the errors that a failed sync or a damaged file causes, in lower case.
const STORAGE_ERRORS: [&str; 14] = [
    "input/output",
    "i/o",
    "io error",
    "ioexception",
    "sync",
    "disk",
    "corrupt",
    "checksum",
    "crc",
    "damage",
    "truncat",
    "eof",
    "storage",
    "flush",
];

/// Judges the exits and panics of nodes. The verdict is invalid if no fault explains an exit or a panic; the message
/// then quotes the node's own fatal error. An exit that a fault permits is only listed, but an uncaught
/// error that may have another cause is a doubt. A node that did not become ready after a restart is a finding too,
/// or a doubt if a busy machine explains that.
#[must_use]
pub fn crashes(facts: &Facts<'_>) -> Check {
    let Exits {
        failures,
        down_since: _,
        first_crashed,
        is_first_from_sanitizer,
        mut doubtful,
        permitted,
        permitted_errors,
        by_fault,
        restarts,
    } = Exits::new(facts);

    let headlines = Vec::from_iter(failures.iter().map(|failure| failure.headline.clone()));
    doubtful.extend(left_down(facts));
    doubtful.extend((1..=facts.nodes).filter_map(|node| unfinished_loop(facts, NodeId(node))));

    let message = first_of(&headlines);
    let message = message.unwrap_or_else(|| explained_exits(by_fault, permitted.len(), restarts));
    let mut check = Check {
        hints: Vec::from_iter(stop_hint(facts).or_else(|| restart_hint(facts))),
        warnings: Vec::from_iter(first_of(&permitted_errors)),
        ..Check::passed(CheckName::Crashes, message)
    };
    check.set_findings(failures);
    check.add_doubts(doubtful.into_iter().map(|text| Doubt::suspicious(text, REMEDY)));
    if !facts.observations.iter().any(|seen| matches!(seen.what, Observed::Ready { .. })) {
        check.add_doubt(Doubt::untested(
            Subject::Work,
            "nothing was recorded of the nodes",
            REMEDY,
        ));
    }

    check.details.unexplained = headlines;
    check.details.sanitizer = is_first_from_sanitizer;
    if restarts > 0 {
        check.set_figure("restarts", restarts);
    }
    check
        .at_nodes(first_crashed.as_slice())
        .figure("by_fault", by_fault)
        .figure("permitted", permitted)
}

/// The exits of a run, grouped by what explains them. Each text describes an exit.
#[derive(Default)]
struct Exits {
    /// A failure for each exit that nothing explains.
    failures: Vec<Finding>,
    /// The crash that took each node down, until the node is ready again.
    down_since: BTreeMap<NodeId, Finding>,
    /// The node of the first unexplained exit.
    first_crashed: Option<NodeId>,
    is_first_from_sanitizer: bool,
    /// The exits that a fault or a busy machine may or may not explain.
    doubtful: Vec<String>,
    /// The exits of nodes that a fault allowed to stop.
    permitted: Vec<String>,
    /// The uncaught errors of those nodes.
    permitted_errors: Vec<String>,
    /// How many processes a fault ended.
    by_fault: u64,
    /// How many processes exited in order to be started again.
    restarts: u64,
}

impl Exits {
    /// Sorts each observed exit by its cause. The orderly exits at the run's own stop are left out.
    fn new(facts: &Facts<'_>) -> Self {
        let mut exits = Self::default();
        for observation in facts.observations {
            if let Some(crash) = observation.crash() {
                exits.add_crash(crash, facts);
            } else if let Observed::Ready { node } = &observation.what {
                exits.down_since.remove(node);
            }

            let Observed::Exit { node, status, cause, asks_restart, log } = &observation.what
            else {
                continue;
            };
            let at = observation.time.as_seconds();
            let exit = format!("{node} ended by itself at {at:.1} s ({status})");
            match cause {
                // `NotReady` and `Unexplained` are crashes, which were added above.
                ExitCause::Stop | ExitCause::NotReady | ExitCause::Unexplained => {}
                ExitCause::Fault => exits.by_fault += 1,
                ExitCause::Permitted if *asks_restart => {
                    exits.restarts += 1;
                    let Some(error) = uncaught_error(log) else { continue };
                    // The exit is in doubt only if it looks like an uncaught exception that no fault explains.
                    if exit_kind(status, log) != Some(ExitKind::Exception)
                        || is_related(facts, *node, observation.time, &error)
                        || is_of_absent_peer(facts, observation.time, &error)
                    {
                        exits
                            .permitted_errors
                            .push(format!("{exit}, and was started again: {error}"));
                    } else {
                        exits.doubtful.push(format!("{exit}: {error}; {RESTARTED}"));
                    }
                }
                ExitCause::Permitted => match uncaught_error(log) {
                    None => exits.permitted.push(exit),
                    Some(error) if is_related(facts, *node, observation.time, &error) => {
                        exits.permitted_errors.push(format!("{exit}, as it may: {error}"));
                        exits.permitted.push(exit);
                    }
                    Some(error) => exits.doubtful.push(format!("{exit}: {error}; {UNRELATED}")),
                },
            }
        }
        exits
    }

    fn add_crash(&mut self, crash: Crash<'_>, facts: &Facts<'_>) {
        let text = describe(crash);
        // A busy machine can explain a node that did not come up in time, but no other crash.
        let is_late = matches!(crash.kind, CrashKind::NotReady | CrashKind::Loop(_));
        if is_late && is_excused(facts, crash.time) {
            self.doubtful.push(format!("{text}; but a machine of the run was overloaded"));
        } else {
            if self.first_crashed.is_none() {
                self.first_crashed = Some(crash.node);
                self.is_first_from_sanitizer = !is_late && is_sanitizer_report(crash.log);
            }

            let code = match crash.kind {
                CrashKind::Exit(RecordedStatus::Code(code)) if crash.signal().is_none() => {
                    Some(*code)
                }
                _ => None,
            };
            let mut failure = match crash.kind {
                CrashKind::NotReady => Finding::not_ready(),
                _ => Finding::of_crash(crash.log, crash.signal(), code),
            };

            // A node that replays its log meets the same error again, but through another caller.
            if crash.kind != CrashKind::SurvivedPanic {
                let first = self.down_since.entry(crash.node).or_insert_with(|| failure.clone());
                if first.signature.has_origin_of(&failure.signature) {
                    failure = first.clone();
                }
            }
            self.failures.push(Finding { headline: text, time: Some(crash.time), ..failure });
        }
    }
}

/// Describes a node that has exited in order to be started again, and never became ready.
fn left_down(facts: &Facts<'_>) -> Option<String> {
    let mut awaited = BTreeSet::new();
    for observation in facts.observations {
        match &observation.what {
            Observed::Exit { node, asks_restart: true, .. } => awaited.insert(*node),
            Observed::Ready { node } => awaited.remove(node),
            _ => continue,
        };
    }
    awaited
        .first()
        .map(|node| format!("{node} did not return after an exit that `restart_on` allows"))
}

/// Describes a node that was exiting again and again when the run stopped. It might have stayed up in a longer run.
fn unfinished_loop(facts: &Facts<'_>, wanted: NodeId) -> Option<String> {
    let work = facts.phase(Phase::Work)?;
    let stop = facts.phase(Phase::Stop)?;
    let mut exits_in_a_row = 0;
    let mut ready_since = None;
    let has_stayed_up = |since: Option<Nanos>, until: Nanos| {
        since.is_some_and(|since| time_between(since, until) >= STEADY)
    };
    for observation in facts.observations.iter().filter(|seen| (work..stop).contains(&seen.time)) {
        match observation.what {
            Observed::Ready { node } if node == wanted => ready_since = Some(observation.time),
            Observed::Exit { node, asks_restart, .. } if node == wanted => {
                if has_stayed_up(ready_since.take(), observation.time) {
                    exits_in_a_row = 0;
                }
                exits_in_a_row += u32::from(asks_restart);
            }
            _ => {}
        }
    }
    (exits_in_a_row > 1 && !has_stayed_up(ready_since, stop)).then(|| {
        format!("{wanted} did not stay up: it ended {exits_in_a_row} times in a row before the run stopped")
    })
}

fn describe(crash: Crash<'_>) -> String {
    let Crash { time, node, kind, log } = crash;
    let at = time.as_seconds();
    let ended = format!("{node} ended by itself at {at:.1} s");
    let reason = reason(crash).map(|reason| format!(": {reason}")).unwrap_or_default();
    match kind {
        CrashKind::NotReady => format!("{node} did not become ready after a restart, at {at:.1} s"),
        CrashKind::Loop(status) => {
            format!("{node} did not stay up: it ended again and again ({status}) until {at:.1} s")
        }
        _ if is_sanitizer_report(log) => {
            format!("a sanitizer found a defect in {node} at {at:.1} s{reason}")
        }
        CrashKind::Exit(status) => format!("{ended} ({status}){reason}"),
        CrashKind::SurvivedPanic => {
            format!("{ended} (a panic that its process survived){reason}")
        }
    }
}

fn explained_exits(by_fault: u64, permitted: usize, restarts: u64) -> String {
    if by_fault == 0 && permitted == 0 && restarts == 0 {
        return "no node ended before it was stopped".to_owned();
    }
    let mut message = format!("every exit was injected ({by_fault})");
    if permitted > 0 {
        message += &format!(" or permitted by a fault ({permitted})");
    }
    if restarts > 0 {
        message += &format!(" or allowed by `restart_on` ({restarts})");
    }
    message
}

fn first_crash<'a>(facts: &Facts<'a>) -> Option<Crash<'a>> {
    facts.observations.iter().find_map(|observation| observation.crash())
}

/// Returns `None` for an end by a signal.
fn exit_kind(status: &RecordedStatus, log: &[String]) -> Option<ExitKind> {
    let RecordedStatus::Code(code) = *status else { return None };
    Some(ExitKind::of(ExitStatus::Code(code), log, &[]))
}

/// Says so if the first crash was an exit at the last stop.
fn stop_hint(facts: &Facts<'_>) -> Option<String> {
    let Crash { time, node, kind: CrashKind::Exit(_), .. } = first_crash(facts)? else {
        return None;
    };
    (time >= facts.phase(Phase::Stop)?)
        .then(|| format!("{node} crashed when the run ended and sent SIGTERM, which may need no fault; try `--faults none`"))
}

/// Suggests `restart_on` if the first crash is a plain exit, unless the system is built in.
fn restart_hint(facts: &Facts<'_>) -> Option<String> {
    let crash = first_crash(facts)?;
    let CrashKind::Exit(status @ RecordedStatus::Code(code)) = crash.kind else { return None };
    let is_plain =
        exit_kind(status, crash.log)? == ExitKind::Plain && !is_sanitizer_report(crash.log);
    (is_plain && !facts.own_clients).then(|| restart_advice(*code))
}

/// Suggests `start_after` if the first crash is a node that gave up its start while another kind was not ready.
pub(super) fn order_hint(facts: &Facts<'_>, kinds: &[KindProfile]) -> Option<String> {
    let crash = first_crash(facts)?;
    let (CrashKind::Exit(status) | CrashKind::Loop(status)) = crash.kind else { return None };
    let mut ready = BTreeSet::new();
    for observation in facts.observations.iter().take_while(|seen| seen.crash().is_none()) {
        match observation.what {
            Observed::Ready { node } => ready.insert(node),
            Observed::Exit { node, .. } => ready.remove(&node),
            _ => continue,
        };
    }
    let other_kinds = kinds.iter().filter(|other| !other.kind.nodes.contains(&crash.node));
    let lacks_other =
        other_kinds.flat_map(|other| &other.kind.nodes).any(|node| !ready.contains(node));
    let gave_up = exit_kind(status, crash.log)? != ExitKind::Crash && !ready.contains(&crash.node);
    (gave_up && lacks_other).then(|| ORDER_ADVICE.to_owned())
}

pub fn is_sanitizer_report(log: &[String]) -> bool {
    log.first().is_some_and(|line| records::logs::is_sanitizer_report(line))
}

fn reason(crash: Crash<'_>) -> Option<String> {
    let error =
        find_before(crash.log, crash.signal()).map(|error| with_short_places(&error.message));
    // The last line before a processor fault may be an error that the node has survived.
    let is_fault =
        crash.signal().is_some_and(|signal| ExitStatus::Signal(signal).is_processor_fault());
    error.or_else(|| last_error(crash.log).filter(|_| !is_fault))
}

/// Keeps only the last folder of the source files in a message.
fn with_short_places(message: &str) -> String {
    static FOLDERS: LazyLock<Regex> = LazyLock::new(|| {
        Regex::new(r"([ (])(?:/[^ /]+){2,}((?:/[^ /]+){2}:[0-9])").expect("the pattern is valid")
    });
    FOLDERS.replace_all(message, "${1}…$2").into_owned()
}

fn uncaught_error(log: &[String]) -> Option<String> {
    fatal_error::uncaught(log).and(fatal_error::find(log)).map(|error| error.message)
}

/// Returns an error in lower case. The source location in parentheses is left out, because it names a file.
fn error_words(error: &str) -> String {
    error.rsplit_once(" (").map_or(error, |(words, _)| words).to_lowercase()
}

/// Returns whether an error is about the network, and came in the start of the cluster or after a fault had begun.
fn is_of_absent_peer(facts: &Facts<'_>, time: Nanos, error: &str) -> bool {
    let is_disturbed = facts.phase(Phase::Work).is_none_or(|work| time < work)
        || facts.injections.iter().any(|fault| fault.began <= time);
    let words = error_words(error);
    is_disturbed && NETWORK_ERRORS.iter().any(|part| words.contains(part))
}

/// Returns whether a fault explains an uncaught error: the node's files had just been damaged, or its disk
/// has had a fault and the error is about storage.
fn is_related(facts: &Facts<'_>, node: NodeId, time: Nanos, error: &str) -> bool {
    // These contain "sync", but say nothing about storage.
    let words = error_words(error).replace("async", " ").replace(": sync: ", " ");
    let is_in_effect = |fault: &Injection| {
        // A node may refuse its files before the fault counts as in effect.
        fault.nodes.contains(&node)
            && fault.began <= time
            && fault.end.is_none_or(|end| time <= end)
    };

    let is_being_removed = facts
        .injections
        .iter()
        .any(|fault| fault.fault == faults::class_name::MEMBERSHIP && is_in_effect(fault));
    // The built-in etcd logs the error of the disk apart from the panic. It has the same words for a panic in a removal.
    let is_of_storage = STORAGE_ERRORS.iter().any(|part| words.contains(part))
        || facts.own_clients && words.contains("failed to") && !is_being_removed;

    facts.injections.iter().any(|fault| {
        if !fault.nodes.contains(&node) || fault.began > time {
            return false;
        }
        let damages =
            registry::by_name(&fault.fault).is_some_and(|fault| fault.class().damages_files);
        let breaks_storage = damages || fault.fault == faults::class_name::DISK_ERROR;
        (damages && is_in_effect(fault)) || (is_of_storage && breaks_storage)
    })
}

/// Returns whether a busy machine explains that a restart was given up at `time`.
fn is_excused(facts: &Facts<'_>, time: Nanos) -> bool {
    let is_claimed = !facts.own_clients && !facts.lacks_opening();
    let limit = if is_claimed { facts.recovery_limit } else { BUILT_IN_RESTART_LIMIT };
    let lost = facts.lost_time();
    let wait =
        if is_claimed { lost.given_up(Nanos(0), time, limit) } else { Wait::until(time, limit) };
    lost.explains(wait, limit)
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Header, History, Order};
    use records::Observation;

    fn exit(function: &str, caller: &str) -> Observed {
        let log = format!(
            "/s/ledger.js:41\n  execute(steps);\n  ^\n\nTypeError: no steps\n    at {function} (/s/ledger.js:41:5)\n    \
            at {caller} (/s/ledger.js:49:3)\n\nNode.js v22.1.0"
        );
        Observed::Exit {
            node: NodeId(1),
            status: RecordedStatus::Code(1),
            cause: ExitCause::Unexplained,
            asks_restart: false,
            log: log.lines().map(str::to_owned).collect(),
        }
    }

    #[test]
    fn a_crash_that_recurs_in_its_restart_is_one_failure() {
        let ready = Observed::Ready { node: NodeId(1) };
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        for (later, count, why) in [
            (vec![exit("apply", "recover")], 1, "only the caller differs"),
            (vec![exit("parse", "recover")], 2, "the restart fails in another function"),
            (vec![ready, exit("apply", "compact")], 2, "the node was ready in between"),
        ] {
            let events = std::iter::once(exit("apply", "store")).chain(later).zip(1..);
            let observations =
                &Vec::from_iter(events.map(|(what, time)| Observation { time: Nanos(time), what }));
            let check = crashes(&Facts { observations, nodes: 1, ..Facts::of(&history) });
            let ids = BTreeSet::from_iter(check.findings.iter().map(Finding::id));
            assert_eq!(ids.len(), count, "{why}");
        }
    }
}
