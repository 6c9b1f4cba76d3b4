//! Selects the classes of faults that `--faults` names, and says why a class cannot be used.

use super::machines::{Machines, local};
use super::schedule::entries::find_fault;
use super::schedule::kinds;
use super::{Request, choice, scaling};
use crate::systems::System;
use faults::{Fault, NodeKind};
use records::plan::workload::why_not_compared;
use records::plan::{Omission, OmissionCause};
use records::values::exit::Failure;
use records::values::seed::Seed;
use std::collections::{BTreeMap, BTreeSet};
use workloads::Workload;

/// The classes that `--faults` selects.
#[derive(Default)]
pub(super) struct SelectedFaults {
    /// The selected classes, sorted and without duplicates.
    pub(super) classes: Vec<String>,
    /// For `swarm`, the intensity of each class.
    pub(super) intensities: BTreeMap<String, faults::Intensity>,
    /// For `swarm`, the classes from which the seed chooses.
    pub(super) swarm: Vec<String>,
    /// Classes that are left out, with the reason.
    pub(super) omitted: Vec<Omission>,
}

impl SelectedFaults {
    /// Leaves out the class that a word such as `-kill` names. The class need not be available.
    fn exclude(&mut self, word: &str) -> Result<(), Failure> {
        let Some(name) = word.strip_prefix('-') else {
            let message = "`all` and `swarm` in `--faults` cannot be combined with other names";
            return Err(Failure::usage(message).hint("`all,-kill` leaves out a class"));
        };
        find_fault(name, "--faults")?;
        if self.classes == [name] {
            let message = "`--faults` leaves out every class that fits this system";
            return Err(Failure::usage(message).hint("`--faults none` runs without faults"));
        }
        let excluded = self.classes.extract_if(.., |class| class == name);
        let omitted = excluded.map(|fault| Omission {
            fault,
            reason: "excluded by `--faults`".to_owned(),
            cause: OmissionCause::ExcludedByFlag,
        });
        self.omitted.extend(omitted);
        Ok(())
    }
}

/// Why a class cannot be used in a run.
#[derive(Debug, thiserror::Error)]
pub(super) enum UnusableClass {
    /// The system does not claim to survive the class.
    #[error("{0}")]
    NotSurvived(&'static str),
    /// The class cannot be injected, or its effect cannot be seen.
    #[error("{0}")]
    Ineffective(String),
    /// The class fits the system, but a machine lacks the means to inject it.
    #[error("{0}")]
    Unavailable(String),
}

/// Returns whether `--faults` is `all` or `swarm`, so that the seed chooses the classes.
pub(super) fn is_drawn(request: &Request) -> bool {
    request.drawn_faults().is_some()
}

/// Selects the named classes, or for `all` and `swarm` some of those that are available.
pub(super) fn find_faults(
    request: &Request,
    system: &dyn System,
    workload: &dyn Workload,
    machines: &Machines,
    nodes: u16,
    seed: Seed,
    has_fast_rounds: bool,
) -> Result<SelectedFaults, Failure> {
    let text = request.faults.as_deref().unwrap_or(choice::default_faults(system, nodes));
    let kinds = kinds::chosen(request, system, nodes)?;

    // A schedule file replaces the default faults, so the system need not allow them.
    let has_only_schedule = request.faults.is_none() && request.schedule.is_some();
    if text == "none" || has_only_schedule {
        return Ok(SelectedFaults::default());
    }

    let applicable = |fault: &'static dyn Fault| {
        check_applicable(fault, system, machines, &kinds)?;
        check_workload(fault, workload.name()).map_err(UnusableClass::Ineffective)
    };
    if !is_drawn(request) {
        return named_faults(text, applicable);
    }

    let mut selected = all_usable_faults(system, has_fast_rounds, &applicable);
    // The first word is `all` or `swarm`. Each later one leaves out a class.
    for word in text.split(',').skip(1) {
        selected.exclude(word.trim())?;
    }

    let plays_every_class = has_fast_rounds || request.min_time.is_some();
    if request.drawn_faults() == Some("swarm") {
        let usable = selected.classes;
        (selected.classes, selected.intensities) = choice::swarm(&usable, request.time, seed);
        selected.swarm = usable;
    } else if !plays_every_class {
        let uses_udp = system.profile().uses_udp;
        let (drawn, left_out) = choice::some_of_all(selected.classes, uses_udp, request.time, seed);
        selected.classes = drawn;
        selected.omitted.extend(left_out);
    }

    selected.omitted.sort_by(|a, b| a.fault.cmp(&b.fault));
    Ok(selected)
}

/// Selects every class from which `all` and `swarm` may draw, and lists the omitted classes with their reasons.
fn all_usable_faults(
    system: &dyn System,
    has_fast_rounds: bool,
    applicable: &dyn Fn(&'static dyn Fault) -> Result<(), UnusableClass>,
) -> SelectedFaults {
    let mut usable = BTreeSet::new();
    let mut omitted = Vec::new();
    let known = faults::registry::in_scope();

    // Upgrades are planned by `--upgrade-to`, and are never drawn.
    for fault in known.iter().filter(|class| class.name() != faults::class_name::UPGRADE) {
        let has_needed_layers = scaling::check_fault(*fault, system).is_ok();
        if !has_needed_layers {
            continue;
        }

        // A system that does not expect message faults is ruled out below, with its own reason.
        let claims = &system.profile().faults;
        let is_opt_in =
            claims.capabilities.contains(&fault.class().power) && !claims.has_grpc_peers;
        let reason_to_omit = if is_opt_in
            && !has_fast_rounds
            && let Some(why) = fault.class().left_out_of_all
        {
            Some((why.to_owned(), OmissionCause::Unfit))
        } else {
            let only_by_name = claims.why_only_by_name(fault.class().power);
            match applicable(*fault) {
                Err(UnusableClass::Unavailable(why)) if only_by_name.is_none() => Some((
                    format!("unavailable here, because {why}"),
                    OmissionCause::Unavailable(why),
                )),
                Err(why) => Some((why.to_string(), OmissionCause::Unfit)),
                Ok(()) => only_by_name.map(|why| (why.to_owned(), OmissionCause::Unfit)),
            }
        };

        match reason_to_omit {
            None => {
                usable.insert(fault.name().to_owned());
            }
            Some((reason, cause)) => {
                omitted.push(Omission { fault: fault.name().to_owned(), reason, cause });
            }
        }
    }

    SelectedFaults { classes: usable.into_iter().collect(), omitted, ..SelectedFaults::default() }
}

/// Selects the classes in the comma-separated `text`. Each must exist and be `applicable`.
fn named_faults(
    text: &str,
    applicable: impl Fn(&'static dyn Fault) -> Result<(), UnusableClass>,
) -> Result<SelectedFaults, Failure> {
    let mut chosen = BTreeSet::new();
    for name in text.split(',').map(str::trim) {
        if matches!(name, "none" | "all" | "swarm") {
            let message = format!("`{name}` in `--faults` cannot be combined with other names");
            return Err(Failure::usage(message));
        }
        let fault = find_fault(name, "--faults")?;
        applicable(fault).map_err(|why| {
            let problem = match why {
                UnusableClass::NotSurvived(_) => "is no fair test",
                UnusableClass::Ineffective(_) => "would have no effect",
                UnusableClass::Unavailable(_) => "cannot be tested",
            };
            Failure::usage(format!("`--faults {name}` {problem}: {why}"))
                .hint("`--faults none` runs without faults, `--faults all` uses the available ones")
        })?;
        chosen.insert(name.to_owned());
    }
    Ok(SelectedFaults { classes: chosen.into_iter().collect(), ..SelectedFaults::default() })
}

/// Checks whether faults of this class can affect one of these kinds of node. The error says why not.
pub(super) fn check_applicable(
    fault: &dyn Fault,
    system: &dyn System,
    machines: &Machines,
    kinds: &[NodeKind],
) -> Result<(), UnusableClass> {
    check_profile(fault, system)?;
    if fault.class().needs_packets && !local::can_use_packets(system) {
        return local::check_packets(system).map_err(UnusableClass::Ineffective);
    }
    kinds::admit_any(fault, kinds, &system.profile().nodes.kinds)
        .map_err(UnusableClass::Ineffective)?;
    // The machine is asked last, so that it is blamed only if another machine would help.
    machines.allow(fault, system).map_err(UnusableClass::Unavailable)
}

/// Checks that the system allows this class and claims to survive it, on any machine. The error says why not.
pub(super) fn check_profile(fault: &dyn Fault, system: &dyn System) -> Result<(), UnusableClass> {
    scaling::check_fault(fault, system).map_err(UnusableClass::Ineffective)?;
    if let Some(why) = system.profile().faults.why_impossible(fault, system.name()) {
        return Err(UnusableClass::Ineffective(why));
    }
    if let Some(why) = system.profile().faults.why_not_survived(fault.name()) {
        return Err(UnusableClass::NotSurvived(why));
    }
    Ok(())
}

/// Checks that the states which `fault` restores, if any, can be compared with a history of this workload.
fn check_workload(fault: &dyn Fault, workload: &str) -> Result<(), String> {
    match why_not_compared(workload) {
        Some(why) if fault.class().power == faults::Capability::Backups => Err(why),
        _ => Ok(()),
    }
}
