//! The limits of the harness. A failure that one of them may have caused or hidden is a doubt.
//!
//! [`RULES`] has a row for each limit, and `docs/reference/output.md` has the same table.

use super::coverage::outages::never_synced;
use crate::evidence::RunEvidence;
use crate::evidence::facts::{Facts, Injection};
use crate::{Check, CheckName, Doubt, Durability, Reason};
use faults::disk::Limitation;
use faults::{Capability, registry};
use history::{Nanos, NodeId};
use records::limits::Limit;
use records::logs::{LogFile, LogReader, cross_device, is_failed_leak_check};
use records::plan::built_in;
use records::{Crash, CrashKind, ExitCause, Observation, Observed, RecordedStatus, fatal_error};

/// How much later than its event a note may be dated.
const NOTE_DELAY_NANOS: u64 = 1_500_000_000;
/// How much of each line of a log is searched.
const LINE_BYTES: u64 = 512;
/// The errors with which the kernel refuses calls on a simulated disk without asking it, in lower case.
const REFUSALS: [&str; 4] = [
    "operation not supported",
    "function not implemented",
    "inappropriate ioctl",
    "interrupted system call",
];
/// How the harness, shells and runtimes report an instruction that the processor lacks, in lower case.
const ILLEGAL_INSTRUCTION: [&str; 3] = ["sigill", "illegal instruction", "exit code 132"];
/// Words that tell the report of a signal from a mention, such as a list of handlers.
const SIGNAL_REPORTS: [&str; 14] = [
    "at pc",
    "by signal",
    "caught",
    "core dumped",
    "crashed",
    "died",
    "exit code",
    "exited",
    "got sig",
    "killed",
    "received",
    "signal: 4",
    "signal: sigill",
    "terminated",
];
const MORE_MEMORY: &str = "give the machine more memory, or use fewer `--nodes` or `--jobs`";
const OLDER_PROCESSOR: &str = "build the program for x86-64-v3 or older, or run without `--exact`";
const USE_REAL_DISK: &str =
    "a run without disk faults, such as `--faults kill`, uses the real disk";
const ADD_FILES: &str = "name the missing files with `--exact-files`";

const RULES: &[Rule] = &[
    Rule {
        sign: Sign::Noted(Limit::Disk(Limitation::NoSpace)),
        effect: Effect::Causes(|_| true),
        remedy: "a shorter `--time` or a lower `--rate` needs less space",
    },
    Rule {
        sign: Sign::Noted(Limit::OutOfMemory),
        effect: Effect::Causes(|_| true),
        remedy: MORE_MEMORY,
    },
    Rule { sign: Sign::RefusedCall, effect: Effect::Causes(is_of_nodes), remedy: USE_REAL_DISK },
    Rule {
        sign: Sign::Found(cross_device_rename),
        effect: Effect::Causes(is_of_nodes),
        remedy: "set `TMPDIR` to `{data}` in `environment`",
    },
    Rule {
        sign: Sign::Found(logged_refusal),
        effect: Effect::Causes(is_of_nodes),
        remedy: USE_REAL_DISK,
    },
    Rule {
        sign: Sign::Found(fixed_timers),
        effect: Effect::Causes(is_of_nodes),
        remedy: "with `-- clock_drift_ppm=0`, clocks only jump",
    },
    Rule {
        sign: Sign::Found(failed_leak_check),
        effect: Effect::Causes(is_of_nodes),
        remedy: "set `ASAN_OPTIONS` to `detect_leaks=0` in runs with clock faults",
    },
    Rule {
        sign: Sign::Found(forced_stop),
        effect: Effect::Causes(|_| true),
        remedy: "let the node stop at SIGTERM or by `stop`; if it must survive a kill, add `kill` to the faults",
    },
    Rule {
        sign: Sign::Noted(Limit::MissingFile),
        effect: Effect::Causes(can_fail_from_missing_file),
        remedy: ADD_FILES,
    },
    Rule {
        sign: Sign::Found(missing_files),
        effect: Effect::Causes(can_fail_from_missing_file),
        remedy: ADD_FILES,
    },
    Rule {
        sign: Sign::Noted(Limit::IllegalInstruction),
        effect: Effect::Causes(|_| true),
        remedy: OLDER_PROCESSOR,
    },
    Rule {
        sign: Sign::Found(missing_instruction),
        effect: Effect::Causes(|_| true),
        remedy: OLDER_PROCESSOR,
    },
    Rule {
        sign: Sign::Found(removed_wal),
        effect: Effect::Causes(|check| check.is(CheckName::Recovery)),
        remedy: "with a lower `--rate` or shorter faults, a replica misses less",
    },
    Rule {
        sign: Sign::Noted(Limit::OutsideData),
        effect: Effect::HidesLoss(|_, _| true),
        remedy: "keep that file in {data}, or in the node's /tmp if it need not outlive a reboot",
    },
    Rule {
        sign: Sign::Noted(Limit::Disk(Limitation::UnknownRange)),
        effect: Effect::HidesLoss(precedes_power_loss),
        remedy: "if the server has a setting for it, let it sync with `fsync` or `fdatasync`",
    },
    Rule {
        sign: Sign::Noted(Limit::Disk(Limitation::ForeignSync)),
        effect: Effect::HidesLoss(|evidence, _| never_synced(evidence.receipts).is_some()),
        remedy: "outside containers and from Linux 5.19, the disk sees which process syncs",
    },
    Rule {
        sign: Sign::Noted(Limit::Disk(Limitation::UnalignedWrite)),
        effect: Effect::Hides(|_| true, "which a real disk refuses"),
        remedy: USE_REAL_DISK,
    },
    Rule {
        sign: Sign::Noted(Limit::Disk(Limitation::MappedOverflow)),
        effect: Effect::Hides(|_| true, "for which a real disk may send SIGBUS"),
        remedy: "let the server allocate its mapped files, or add `disk-full` to `does_not_survive`",
    },
    Rule {
        sign: Sign::Noted(Limit::UnixSocket),
        effect: Effect::Hides(has_network_faults, "which no fault of the network reaches"),
        remedy: "let the nodes call each other at their addresses",
    },
    Rule {
        sign: Sign::Noted(Limit::SlowAudit),
        effect: Effect::Hides(
            has_network_faults,
            "so the faults of the network may have missed some",
        ),
        remedy: "stop other work on this machine, or lower `--rate`",
    },
];

struct Rule {
    sign: Sign,
    effect: Effect,
    remedy: &'static str,
}

/// How the records show that a run has touched a limit.
enum Sign {
    Noted(Limit),
    /// A note of any call that only a simulated disk refuses.
    RefusedCall,
    Found(fn(&RunEvidence<'_>, &Check) -> Option<Contact>),
}

enum Effect {
    /// The limit may cause a later failure of these checks.
    Causes(fn(&Check) -> bool),
    /// Under this condition, `coverage` does not pass. The text says why.
    Hides(fn(&RunEvidence<'_>) -> bool, &'static str),
    /// Like `Hides`, and the power losses have tested no more than kills.
    HidesLoss(fn(&RunEvidence<'_>, &Contact) -> bool),
}

/// An occasion on which a run touched a limit.
struct Contact {
    time: Nanos,
    /// The only node that the limit can have ended or spared.
    node: Option<NodeId>,
    text: String,
}

impl Contact {
    fn at(time: Nanos, text: impl Into<String>) -> Self {
        Self { time, node: None, text: text.into() }
    }
}

impl Sign {
    /// Returns each occasion on which the run touched the limit.
    fn contacts(&self, evidence: &RunEvidence<'_>, check: &Check) -> Vec<Contact> {
        if let Self::Found(find) = self {
            return Vec::from_iter(find(evidence, check));
        }
        let notes = evidence.further.limits.iter().filter(|note| match self {
            Self::Noted(limit) => note.limit == *limit,
            // This is `RefusedCall`: any call that only a simulated disk refuses.
            _ => matches!(note.limit, Limit::Disk(limitation) if limitation.is_refusal()),
        });
        let contacts = notes.map(|note| Contact {
            // A note may be dated later than its event, so assume the earliest possible time.
            time: Nanos(note.time.0.saturating_sub(NOTE_DELAY_NANOS)),
            // A node that has run out of space may mislead its peers.
            node: note.node.filter(|_| note.limit != Limit::Disk(Limitation::NoSpace)),
            text: note.detail.clone(),
        });
        contacts.collect()
    }
}

/// Makes a result unknown if a limit may have caused its failure, or hidden one.
pub(crate) fn qualify(check: Check, evidence: &RunEvidence<'_>) -> Check {
    RULES.iter().fold(check, |check, rule| rule.apply(check, evidence))
}

/// Adds a doubt for each process that the machine has killed, even if its node went on. If the node ended, the doubt
/// replaces that crash.
pub(super) fn doubt_kills(crashes: &mut Check, evidence: &RunEvidence<'_>) {
    for note in &evidence.further.limits {
        let remedy = match note.limit {
            Limit::OutOfMemory => MORE_MEMORY,
            Limit::IllegalInstruction => OLDER_PROCESSOR,
            _ => continue,
        };
        crashes.findings.retain(|finding| finding.time != Some(note.time));
        crashes.add_doubt(Doubt::suspicious(&note.detail, remedy));
    }
}

impl Rule {
    /// Gives the check a doubt if this rule's limit bears on it.
    fn apply(&self, mut check: Check, evidence: &RunEvidence<'_>) -> Check {
        let Some(text) = self.doubt(&check, evidence) else { return check };
        // If the limit may have hidden a loss, the power losses have tested no more than kills.
        if matches!(self.effect, Effect::HidesLoss(_))
            && check.details.durability == Some(Durability::PowerLoss)
        {
            check.details.durability = Some(Durability::Crash);
        }
        let doubt = Doubt::suspicious(text, self.remedy);
        if check.findings.is_empty() {
            check.add_doubt(doubt)
        } else {
            check.withdraw(doubt)
        }
        check
    }

    /// Says how this rule's limit may have caused the check's failure, or hidden a failure. `None` if it cannot have.
    fn doubt(&self, check: &Check, evidence: &RunEvidence<'_>) -> Option<String> {
        let contacts = || self.sign.contacts(evidence, check).into_iter();
        match self.effect {
            Effect::Causes(can_fail) if !check.findings.is_empty() && can_fail(check) => {
                let cause =
                    contacts().find(|contact| precedes_failure(contact, check, &evidence.facts));
                cause.map(|cause| format!("{}; but {}", check.message, cause.text))
            }
            Effect::Hides(applies, why) if check.is(CheckName::Coverage) && applies(evidence) => {
                contacts().next().map(|contact| format!("{}, {why}", contact.text))
            }
            Effect::HidesLoss(applies) if check.is(CheckName::Coverage) => {
                let why = "so data may have survived that a real disk would lose";
                let contact = contacts().find(|contact| applies(evidence, contact));
                contact.map(|contact| format!("{}, {why}", contact.text))
            }
            _ => None,
        }
    }
}

/// Returns whether a check can fail merely because a node gave up.
///
/// A node may give up after a refused call, but must not give wrong answers.
fn is_of_nodes(check: &Check) -> bool {
    use CheckName::{Assertions, Corruption, Crashes, Programs, Recovery};
    matches!(check.known_name(), Some(Assertions | Corruption | Crashes | Programs | Recovery))
}

/// Returns whether a missing file can make this check fail. It is no excuse for a wrong answer.
pub fn can_fail_from_missing_file(check: &Check) -> bool {
    use CheckName::{Crashes, Programs, Recovery, States};
    matches!(check.known_name(), Some(Crashes | Programs | Recovery | States))
        && check.reason() != Some(Reason::WrongData)
}

fn precedes_power_loss(evidence: &RunEvidence<'_>, contact: &Contact) -> bool {
    let follows = |fault: &Injection| {
        fault.fault == faults::class_name::POWER_LOSS
            && contact.time <= fault.start
            && contact.node.is_none_or(|node| fault.nodes.contains(&node))
    };
    // Crash states are power losses at any time.
    evidence.further.states.is_some() || evidence.facts.injections.iter().any(follows)
}

fn has_network_faults(evidence: &RunEvidence<'_>) -> bool {
    evidence.facts.injections.iter().any(|fault| registry::needs(&fault.fault, Capability::Cut))
}

/// Returns whether a contact may have come before the earliest failure of a check was complete.
fn precedes_failure(contact: &Contact, check: &Check, facts: &Facts<'_>) -> bool {
    if check.is(CheckName::Crashes) {
        let Some(crash) = first_crash(facts) else { return true };
        let may_affect_node = contact.node.is_none_or(|node| node == crash.node);
        return may_affect_node && contact.time <= crash.time;
    }
    // A violation is complete with its last operation. Without operations, it has a recorded moment.
    let ends = check.violations.iter().enumerate().filter_map(|(number, violation)| {
        let times = violation.operations.iter().map(|row| row.completed.unwrap_or(row.invoked));
        times.max().or_else(|| check.moment(number))
    });
    ends.min().is_none_or(|first_failure| contact.time <= first_failure)
}

/// Returns the first crash. Later ones may be its consequences.
fn first_crash<'a>(facts: &Facts<'a>) -> Option<Crash<'a>> {
    facts.observations.iter().find_map(Observation::crash)
}

/// Finds a failed rename across devices in the log of the first crash.
///
/// The node may have met the error long before it ended.
fn cross_device_rename(evidence: &RunEvidence<'_>, _: &Check) -> Option<Contact> {
    Some(Contact::at(Nanos(0), cross_device::advice(first_crash(&evidence.facts)?.log)?))
}

/// Finds an error in the log of the first crash that a simulated disk may have caused.
fn logged_refusal(evidence: &RunEvidence<'_>, _: &Check) -> Option<Contact> {
    let log = first_crash(&evidence.facts)?.log;
    let error = fatal_error::find(log).map(|error| error.message);
    let text = (error.unwrap_or_default() + log.last()?).to_lowercase();
    let refusal = REFUSALS.iter().find(|refusal| text.contains(**refusal))?;
    let text = format!("the simulated disk may have caused the error `{refusal}`");
    evidence.further.has_simulated_disks.then(|| Contact::at(Nanos(0), text))
}

/// Finds a clock drift before the first crash that the timers of the crashed node could not follow.
///
/// Such a timer can also expire early after the heal, because it may have been set while the clock was ahead.
fn fixed_timers(evidence: &RunEvidence<'_>, _: &Check) -> Option<Contact> {
    let Crash { node, time, .. } = first_crash(&evidence.facts)?;
    let mut faults = evidence.facts.injections.iter();
    let drift = faults.find(|fault| fault.fixed_timers.contains(&node) && fault.began <= time)?;
    let text = format!(
        "{node} has timers that cannot follow a clock drift, and one may have expired early"
    );
    Some(Contact::at(drift.began, text))
}

/// Finds a clock fault under which LeakSanitizer has replaced the exit status of the first crash. `restart_on` may list
/// the status that the node had chosen.
fn failed_leak_check(evidence: &RunEvidence<'_>, _: &Check) -> Option<Contact> {
    let Crash { node, log, .. } = first_crash(&evidence.facts)?;
    let mut faults = evidence.facts.injections.iter();
    let clock = faults
        .find(|fault| fault.fault == faults::class_name::CLOCK && fault.nodes.contains(&node))?;
    let is_replaced =
        log.iter().any(|line| is_failed_leak_check(line)) && fatal_error::uncaught(log).is_none();
    let text = "LeakSanitizer does not work under a clock fault, and has replaced the exit status";
    is_replaced.then(|| Contact::at(clock.began, text))
}

/// Finds an upgrade that had to kill its node, unless the system must survive kills anyway: the run asked for some, or
/// it is a durable cluster.
fn forced_stop(evidence: &RunEvidence<'_>, _: &Check) -> Option<Contact> {
    killed_in_upgrade(&evidence.facts, evidence.plan?.fault_budget.crash)
}

/// Finds the first node that was killed because it did not shut down for its upgrade.
///
/// Returns `None` if the system must survive such a kill anyway: a requested fault tests crashes, or `crash_budget`
/// lets all nodes of a cluster crash.
fn killed_in_upgrade(facts: &Facts<'_>, crash_budget: usize) -> Option<Contact> {
    let tests_crashes =
        |class: &String| registry::by_name(class).is_some_and(|fault| fault.class().tests_crashes);
    let is_durable_cluster = facts.nodes > 1 && crash_budget >= usize::from(facts.nodes);
    if is_durable_cluster || facts.requested.iter().any(tests_crashes) {
        return None;
    }
    let sigkill_status = RecordedStatus::Signal(libc::SIGKILL);
    facts.observations.iter().find_map(|observation| {
        let Observed::Exit { node, cause: ExitCause::Fault, status, .. } = &observation.what else {
            return None;
        };
        let is_its_upgrade = |step: &Injection| {
            step.fault == faults::class_name::UPGRADE
                && step.nodes.contains(node)
                && (step.began..=step.start).contains(&observation.time)
        };
        let is_forced = *status == sigkill_status && facts.injections.iter().any(is_its_upgrade);
        let text = format!("{node} did not shut down in time for its upgrade, and was killed");
        is_forced.then(|| Contact::at(observation.time, text))
    })
}

/// Finds an error of the run about missing files.
fn missing_files(evidence: &RunEvidence<'_>, _: &Check) -> Option<Contact> {
    let errors = &evidence.further.run_errors;
    let lacks = errors.iter().any(|error| error.reason() == Some(Reason::MissingFiles));
    lacks.then(|| Contact::at(Nanos(0), "the machine lacked files"))
}

/// Finds an illegal instruction that the kernel of an emulated machine has not noted. If a program handles the signal,
/// only its log shows it.
fn missing_instruction(evidence: &RunEvidence<'_>, check: &Check) -> Option<Contact> {
    evidence.further.limits.iter().find(|note| note.limit == Limit::Emulated)?;
    let mut times = Vec::from_iter(first_logged(evidence, reports_illegal_instruction));
    let sigill = CrashKind::Exit(&RecordedStatus::Signal(libc::SIGILL));
    let crash = first_crash(&evidence.facts).filter(|crash| crash.kind == sigill);
    times.extend(crash.map(|crash| crash.time));
    // The check's message has no time, so it counts from the start of the run.
    times.extend(names_illegal_instruction(&check.message).then_some(Nanos(0)));
    let text = "the emulated processor lacks some instructions, such as those of AVX-512";
    Some(Contact::at(times.into_iter().min()?, text))
}

fn names_illegal_instruction(text: &str) -> bool {
    let text = text.to_lowercase();
    ILLEGAL_INSTRUCTION.iter().any(|sign| text.contains(sign))
}

fn reports_illegal_instruction(line: &str) -> bool {
    let line = line.to_lowercase();
    // Shells and runtimes print the description alone, after a process ID or after a colon.
    let is_bare = line.split_once("illegal instruction").is_some_and(|(before, _)| {
        before.trim_end().chars().next_back().is_none_or(|c| c == ':' || c.is_ascii_digit())
    });
    is_bare
        || names_illegal_instruction(&line) && SIGNAL_REPORTS.iter().any(|word| line.contains(word))
}

/// Finds a replica of the built-in PostgreSQL that has missed more of the log than its primary keeps.
fn removed_wal(evidence: &RunEvidence<'_>, check: &Check) -> Option<Contact> {
    let system = built_in::find(&evidence.plan?.system)?;
    if system.has_limited_wal { logged_wal_removal(evidence, check) } else { None }
}

/// Finds a log line about a removed WAL segment.
///
/// The replica stands still before it asks for the segment, so a line counts until the failed period ends.
fn logged_wal_removal(evidence: &RunEvidence<'_>, check: &Check) -> Option<Contact> {
    let logged = first_logged(evidence, |line| line.contains("has already been removed"))?;
    let end = check.details.period_seconds.map(|(_, end)| end);
    let text =
        "a replica asked for a removed part of the WAL, of which the harness keeps only 256 MB";
    let is_before_end = end.is_none_or(|end| logged.as_seconds() <= end);
    is_before_end.then(|| Contact::at(Nanos(0), text))
}

/// Returns the earliest time at which any log may have got such a line.
fn first_logged(evidence: &RunEvidence<'_>, is_wanted: fn(&str) -> bool) -> Option<Nanos> {
    let first = |log: LogFile| {
        let mut reader = LogReader::open(&log, LINE_BYTES).ok()?;
        loop {
            let line = reader.next_line().ok()??;
            if is_wanted(&String::from_utf8_lossy(&line.bytes)) {
                return Some(line.time.unwrap_or_default());
            }
        }
    };
    let time = evidence.folder?.logs().into_iter().filter_map(first).min()?;
    Some(Nanos(time.0.saturating_sub(NOTE_DELAY_NANOS)))
}

#[cfg(test)]
mod tests;
