//! Withdraws the accusations that a limit of the harness may have caused. Such a check becomes unknown.

use crate::verdicts::coverage::outages::never_synced;
use crate::verdicts::facts::Facts;
use crate::verdicts::{Check, CheckName, Reason, Verdict};
use faults::disk::Limitation;
use faults::{Budget, Fault, PowerLoss, Receipt, Upgrade, registry};
use history::{Nanos, NodeId};
use records::disks::DiskNote;
use records::logs::cross_device;
use records::values::exit_status::ExitStatus;
use records::{ExitCause, Observed, fatal_error};

/// How much later than its event a note may be dated.
const NOTE_DELAY_NANOS: u64 = 1_500_000_000;
/// The errors with which the kernel refuses calls on a simulated disk without asking it, in lower case.
const REFUSALS: [&str; 4] = [
    "operation not supported",
    "function not implemented",
    "inappropriate ioctl",
    "interrupted system call",
];

/// Makes the invalid checks unknown whose first failure followed a limit. `notes` is `None` without simulated disks.
pub(in crate::verdicts) fn excuse(
    checks: &mut [Check],
    facts: &Facts<'_>,
    notes: Option<&[DiskNote]>,
) {
    use CheckName::{Assertions, Crashes, Programs, Recovery};
    let crash = first_crash(facts);
    let logged =
        crash.and_then(|(.., log)| cross_device::advice(log).or_else(|| notes.and(refusal(log))));
    for check in checks.iter_mut().filter(|check| check.verdict == Verdict::Invalid) {
        // A node may give up after a refused call, but must not give wrong answers.
        let is_of_nodes =
            matches!(check.known_name(), Some(Assertions | Crashes | Programs | Recovery));
        let crash = crash.filter(|_| check.is(Crashes));
        let failed = first_failure(check, facts);
        let explains = |note: &&DiskNote| {
            failed.is_none_or(|time| note.time.0 <= time.0.saturating_add(NOTE_DELAY_NANOS))
                && match note.limitation {
                    Limitation::NoSpace => true,
                    Limitation::UnknownRange => false,
                    _ => is_of_nodes && crash.is_none_or(|(_, node, _)| node == note.node),
                }
        };
        let note = notes.unwrap_or_default().iter().find(explains);
        let Some(why) =
            note.map(DiskNote::to_string).or_else(|| logged.clone().filter(|_| is_of_nodes))
        else {
            continue;
        };
        let hint = match note.map(|note| note.limitation) {
            Some(Limitation::NoSpace) => "a shorter `--time` or a lower `--rate` needs less space",
            _ => "a run without disk faults, such as `--faults kill`, uses the real disk",
        };
        withdraw(check, &why, notes.map(|_| hint));
    }
}

/// Makes the invalid checks unknown whose first failure followed an upgrade that had to kill its node, unless the
/// system must survive kills anyway: the run asked for some, or it is a durable cluster.
pub(in crate::verdicts) fn excuse_forced_stop(
    checks: &mut [Check],
    facts: &Facts<'_>,
    budget: &Budget,
) {
    let kills = |class: &String| registry::by_name(class).is_some_and(Fault::tests_crashes);
    if facts.requested.iter().any(kills)
        || facts.nodes > 1 && budget.crash >= usize::from(facts.nodes)
    {
        return;
    }
    let killed = ExitStatus::Signal(libc::SIGKILL).to_string();
    let steps = Vec::from_iter(facts.injections.iter().filter(|one| one.fault == Upgrade.name()));
    let forced = facts.observations.iter().find_map(|one| match &one.what {
        Observed::Exit { node, cause: ExitCause::Fault, status, .. } if *status == killed => steps
            .iter()
            .any(|step| step.nodes.contains(node) && (step.began..=step.start).contains(&one.time))
            .then_some((one.time, node)),
        _ => None,
    });
    let Some((time, node)) = forced else { return };
    let why = format!("{node} did not shut down in time for its upgrade, and was killed");
    let hint = "let the node stop at SIGTERM or by `stop`; if it must survive a kill, add `kill` to the faults";
    for check in checks.iter_mut().filter(|check| check.verdict == Verdict::Invalid) {
        if first_failure(check, facts).is_none_or(|failed| time <= failed) {
            withdraw(check, &why, Some(hint));
        }
    }
}

/// Returns whether a missing file can make this check fail. It is no excuse for a wrong answer.
pub fn can_fail_from_missing_file(check: &Check) -> bool {
    use CheckName::{Crashes, Programs, Recovery, States};
    matches!(check.known_name(), Some(Crashes | Programs | Recovery | States))
        && check.reason() != Some(Reason::WrongData)
}

/// Makes such checks unknown if the run has failed because its emulated machine lacked files.
pub(in crate::verdicts) fn excuse_missing_files(checks: &mut [Check]) {
    if !checks.iter().any(|check| check.reason() == Some(Reason::MissingFiles)) {
        return;
    }
    for check in checks.iter_mut().filter(|check| can_fail_from_missing_file(check)) {
        if check.verdict == Verdict::Invalid {
            withdraw(check, "the machine lacked files", None);
        }
    }
}

fn withdraw(check: &mut Check, why: &str, hint: Option<&str>) {
    check.verdict = Verdict::Unknown;
    check.message = format!("{}; but {why}", check.message);
    check.hints = Vec::from_iter(hint.map(str::to_owned));
    check.violations.clear();
}

/// Says in the check `coverage` that power losses may have kept too much. It becomes unknown if a node made no sync of
/// its own, because its data then survived only for that reason.
pub(in crate::verdicts) fn note_unseen_syncs(
    check: &mut Check,
    receipts: &[Receipt],
    notes: &[DiskNote],
) {
    let note = notes.iter().find(|note| note.limitation == Limitation::UnknownRange);
    let Some(note) = note.filter(|_| receipts.iter().any(|one| one.fault == PowerLoss.name()))
    else {
        return;
    };
    let text = format!("{note}, so a power loss may have kept data that a real disk would lose");
    if check.verdict == Verdict::Valid && never_synced(receipts).is_some() {
        (check.verdict, check.message) = (Verdict::Unknown, text);
    } else {
        check.warnings.push(text);
    }
}

/// Returns the time, the node and the last lines of the first exit that counts as a crash.
fn first_crash<'a>(facts: &Facts<'a>) -> Option<(Nanos, NodeId, &'a [String])> {
    facts.observations.iter().find_map(|one| match &one.what {
        Observed::Exit {
            node, cause: ExitCause::Unexplained | ExitCause::NotReady, log, ..
        } => Some((one.time, *node, log.as_slice())),
        _ => None,
    })
}

/// Returns when the earliest failure of a check was complete, if that is known.
fn first_failure(check: &Check, facts: &Facts<'_>) -> Option<Nanos> {
    if check.is(CheckName::Crashes) {
        return first_crash(facts).map(|(time, ..)| time);
    }
    let ends = check.violations.iter().enumerate().filter_map(|(at, violation)| {
        let times = violation.operations.iter().map(|row| row.completed.unwrap_or(row.invoked));
        times.max().or_else(|| check.moment(at))
    });
    ends.min()
}

fn refusal(log: &[String]) -> Option<String> {
    let error = fatal_error::find(log).map(|error| error.message);
    let text = (error.unwrap_or_default() + log.last()?).to_lowercase();
    let refusal = REFUSALS.iter().find(|refusal| text.contains(**refusal))?;
    Some(format!("the simulated disk may have caused the error `{refusal}`"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verdicts::facts::Injection;
    use history::{Header, History, Order};
    use records::Observation;

    #[test]
    fn only_an_error_from_missing_files_excuses_a_crash() {
        for (reason, crashes) in
            [(Some(Reason::MissingFiles), Verdict::Unknown), (None, Verdict::Invalid)]
        {
            let mut checks = [
                Check::of(CheckName::Crashes, Verdict::Invalid, ""),
                Check::of(CheckName::Linearizable, Verdict::Invalid, ""),
                Check::of(CheckName::Run, Verdict::Error, ""),
            ];
            checks[2].set_reason(reason);
            excuse_missing_files(&mut checks);
            assert_eq!(checks.map(|one| one.verdict), [crashes, Verdict::Invalid, Verdict::Error]);
        }
    }

    #[test]
    fn only_a_durable_cluster_must_survive_the_kill_in_an_upgrade() {
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let (fault, nodes) = ("upgrade".to_owned(), vec![NodeId(1)]);
        let injections = &[Injection { fault, nodes, start: Nanos(9), ..Injection::default() }];
        for (signal, crash, verdict) in
            [(9, 1, Verdict::Unknown), (15, 1, Verdict::Invalid), (9, 3, Verdict::Invalid)]
        {
            let (status, cause) = (ExitStatus::Signal(signal).to_string(), ExitCause::Fault);
            let what = Observed::Exit { node: NodeId(1), status, cause, log: Vec::new() };
            let observations = &[Observation { time: Nanos(5), what }];
            let facts = Facts { nodes: 3, injections, observations, ..Facts::of(&history) };
            let mut checks = [Check::new("linearizable", Verdict::Invalid, "")];
            excuse_forced_stop(&mut checks, &facts, &Budget { crash, ..Budget::default() });
            assert_eq!(checks[0].verdict, verdict);
        }
    }

    #[test]
    fn a_limit_excuses_only_later_failures_that_it_can_cause() {
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let at = |seconds: u64| Nanos(seconds * 1_000_000_000);
        let note = |limitation, node, seconds| {
            Some(vec![DiskNote { node: NodeId(node), limitation, time: at(seconds) }])
        };
        for (notes, line, excused) in [
            (note(Limitation::NoSpace, 1, 4), "", [true, true]),
            (note(Limitation::Ioctl, 1, 4), "", [true, false]),
            (note(Limitation::Ioctl, 1, 9), "", [false, false]),
            (note(Limitation::Ioctl, 2, 4), "", [false, false]),
            (note(Limitation::UnknownRange, 1, 4), "", [false, false]),
            (Some(Vec::new()), "Operation not supported", [true, false]),
            (None, "Operation not supported", [false, false]),
            (None, "Invalid cross-device link", [true, false]),
        ] {
            let (cause, log) = (ExitCause::Unexplained, vec![line.to_owned()]);
            let what = Observed::Exit { node: NodeId(1), status: String::new(), cause, log };
            let observations = &[Observation { time: at(5), what }];
            let mut checks =
                ["crashes", "linearizable"].map(|name| Check::new(name, Verdict::Invalid, ""));
            excuse(&mut checks, &Facts { observations, ..Facts::of(&history) }, notes.as_deref());
            assert_eq!(
                checks.map(|one| one.verdict == Verdict::Unknown),
                excused,
                "{notes:?} {line}"
            );
        }
    }
}
