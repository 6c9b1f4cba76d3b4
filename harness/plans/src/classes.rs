//! Selects the classes of faults of a run, and says why a class cannot be used.
//!
//! A user who names classes gets those. Any other run also gets the classes that test the claims of the system's file.

use super::machines::{Machines, local};
use super::schedule::entries::find_fault;
use super::schedule::kinds;
use super::{Request, choice};
use crate::shards_and_relays;
use faults::{Fault, NodeKind, class_name};
use records::plan::workload::why_not_compared;
use records::plan::{ClaimPlan, Omission, OmissionCause};
use records::values::exit::Failure;
use records::values::seed::Seed;
use std::collections::{BTreeMap, BTreeSet};
use systems::System;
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
    /// The claims that the run must test.
    pub(super) claims: Vec<ClaimPlan>,
}

/// Checks that a class can be used in the run.
type Applicable<'a> = &'a dyn Fn(&'static dyn Fault) -> Result<(), UnusableClass>;

impl SelectedFaults {
    /// Returns the usable classes that test the claims.
    fn claimed_classes(&self) -> Vec<String> {
        let testable = self.claims.iter().filter(|claim| claim.obstacle.is_none());
        testable.flat_map(|claim| claim.classes.clone()).collect()
    }

    fn add_claimed_classes(&mut self) {
        self.classes.extend(self.claimed_classes());
        self.classes.sort();
        self.classes.dedup();
    }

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
        ClaimPlan::leave_out(&mut self.claims, name);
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

/// Selects the named classes, the default ones, or for `all` and `swarm` some of those that are available.
pub(super) fn find_faults(
    request: &Request,
    system: &dyn System,
    workload: &dyn Workload,
    machines: &Machines,
    nodes: u16,
    seed: Seed,
    has_fast_rounds: bool,
) -> Result<SelectedFaults, Failure> {
    let kinds = kinds::drawn(request, system, nodes)?;

    // A schedule file replaces the default faults, so the system need not allow them.
    let has_only_schedule = request.faults.is_none() && request.schedule.is_some();
    if request.faults.as_deref() == Some("none") || has_only_schedule {
        return Ok(SelectedFaults::default());
    }

    let applicable = |fault: &'static dyn Fault| {
        check_applicable(fault, system, machines, &kinds)?;
        check_workload(fault, workload.name()).map_err(UnusableClass::Ineffective)
    };
    // A claim is about all nodes, so a user who spares some has chosen not to test it.
    let claims =
        if request.faults_on.is_empty() { find_claims(system, &applicable) } else { Vec::new() };
    let Some(text) = request.faults.as_deref() else {
        return default_faults(system, claims, &applicable);
    };
    if !is_drawn(request) {
        return named_faults(text, &applicable);
    }

    let mut selected =
        SelectedFaults { claims, ..all_usable_faults(system, has_fast_rounds, &applicable) };
    // The first word is `all` or `swarm`. Each later one leaves out a class.
    for word in text.split(',').skip(1) {
        selected.exclude(word.trim())?;
    }

    let plays_every_class = has_fast_rounds || request.min_time.is_some();
    if request.drawn_faults() == Some("swarm") {
        let usable = selected.classes;
        (selected.classes, selected.intensities) = choice::swarm(&usable, request.time, seed);
        selected.swarm = usable;
        selected.add_claimed_classes();
    } else if !plays_every_class {
        let uses_udp = system.profile().uses_udp;
        let claimed = selected.claimed_classes();
        let (drawn, left_out) =
            choice::some_of_all(selected.classes, &claimed, uses_udp, request.time, seed);
        selected.classes = drawn;
        selected.omitted.extend(left_out);
    }

    selected.omitted.sort_by(|a, b| a.fault.cmp(&b.fault));
    Ok(selected)
}

/// Returns the claims of the system's file, each with its usable classes, or else with the reason why it has none.
fn find_claims(system: &dyn System, applicable: Applicable<'_>) -> Vec<ClaimPlan> {
    let mut claims = Vec::new();
    for (key, classes) in &system.profile().faults.stated_claims {
        let mut usable = Vec::new();
        let mut first_obstacle = None;
        for fault in classes.iter().filter_map(|class| faults::registry::by_name(class)) {
            match applicable(fault) {
                Ok(()) => usable.push(fault.name().to_owned()),
                // The file itself excludes this class from its claim.
                Err(UnusableClass::NotSurvived(_)) => {}
                Err(why) => {
                    first_obstacle.get_or_insert(format!("it needs {}, but {why}", fault.name()));
                }
            }
        }

        let key = (*key).to_owned();
        if !usable.is_empty() {
            claims.push(ClaimPlan { key, classes: usable, obstacle: None });
        } else if first_obstacle.is_some() {
            let classes = classes.iter().map(|class| (*class).to_owned()).collect();
            claims.push(ClaimPlan { key, classes, obstacle: first_obstacle });
        }
    }
    claims
}

/// Selects the classes of a run without `--faults`: partitions, and the classes that test the `claims`. A system
/// without links to cut is killed and paused instead, as far as it allows that.
fn default_faults(
    system: &dyn System,
    claims: Vec<ClaimPlan>,
    applicable: Applicable<'_>,
) -> Result<SelectedFaults, Failure> {
    let is_usable = |class: &&str| {
        faults::registry::by_name(class).is_some_and(|fault| {
            let only_by_name = system.profile().faults.why_only_by_name(fault.class().power);
            only_by_name.is_none() && applicable(fault).is_ok()
        })
    };
    let mut classes = vec![class_name::PARTITION];
    // What only this machine lacks must not make the test easier.
    if let Err(UnusableClass::Ineffective(_) | UnusableClass::NotSurvived(_)) =
        applicable(&faults::Partition)
    {
        classes = [class_name::KILL, class_name::PAUSE].into_iter().filter(is_usable).collect();
    }
    if !classes.iter().any(is_usable) {
        // The refusal says why a partition does not fit.
        return named_faults(class_name::PARTITION, applicable);
    }

    let classes = classes.into_iter().map(str::to_owned).collect();
    let mut selected = SelectedFaults { classes, claims, ..SelectedFaults::default() };
    selected.add_claimed_classes();
    Ok(selected)
}

/// Selects every class from which `all` and `swarm` may draw, and lists the omitted classes with their reasons.
fn all_usable_faults(
    system: &dyn System,
    has_fast_rounds: bool,
    applicable: Applicable<'_>,
) -> SelectedFaults {
    let mut usable = BTreeSet::new();
    let mut omitted = Vec::new();
    let known = faults::registry::in_scope();

    // Upgrades are planned by `--upgrade-to`, and are never drawn.
    for fault in known.iter().filter(|class| class.name() != class_name::UPGRADE) {
        let has_needed_layers = shards_and_relays::check_fault(*fault, system).is_ok();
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
fn named_faults(text: &str, applicable: Applicable<'_>) -> Result<SelectedFaults, Failure> {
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
    shards_and_relays::check_fault(fault, system).map_err(UnusableClass::Ineffective)?;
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

#[cfg(test)]
mod tests {
    use crate::{Plan, Request};
    use clap::Parser;
    use records::values::exit::Failure;
    use records::values::seed::Seed;

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        run: Request,
    }

    /// Resolves a run of a system file with these further keys.
    fn resolve(keys: &str, words: &str, seed: u64) -> Result<Plan, Failure> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store.toml");
        let text = "name = 'store'\nabout = 'a store'\nstart = ['sh', '{data}']\nclient = ['sh']\n\
            ports = { peers = [1], client = 2 }\nshared_network = true\n";
        std::fs::write(&path, format!("{text}{keys}")).unwrap();
        let words = format!("run --system {} {words}", path.display());
        Plan::resolve(&Words::parse_from(words.split_whitespace()).run, Seed(seed))
    }

    #[test]
    fn the_default_faults_follow_the_claims() {
        for (keys, words, classes) in [
            ("", "", "partition"),
            ("nodes = 1", "", "kill pause"),
            ("powers = ['pause']", "", "pause"),
            ("durable = true\npowers = ['cut', 'kill']", "", "partition"),
            ("durable = true\ndoes_not_survive = ['power-loss']", "", "kill partition"),
            ("durable = true", "-- durable=false", "partition"),
            ("survives_damage = true", "", "bit-flip partition truncate"),
            ("survives_damage = true\ndoes_not_survive = ['truncate']", "", "bit-flip partition"),
            ("[faults.wipe]\ncaught_up = 'true'", "", "partition wipe"),
            ("survives_damage = true", "--faults pause", "pause"),
        ] {
            assert_eq!(
                resolve(keys, words, 1).unwrap().faults.join(" "),
                classes,
                "{keys} {words}"
            );
        }
    }

    #[test]
    fn a_claim_has_its_class_or_an_obstacle_on_any_machine() {
        for (keys, class) in [("durable = true", "power-loss"), ("clock_skew = 'any'", "clock")] {
            for (words, seed) in [("", 1), ("--faults all --time 5s", 2), ("--faults swarm", 3)] {
                let plan = resolve(keys, words, seed).unwrap();
                let [claim] = &plan.claims[..] else { panic!("{keys} {words}: {:?}", plan.claims) };
                assert_eq!(claim.classes, [class]);
                assert_eq!(plan.faults.contains(&class.to_owned()), claim.obstacle.is_none());
            }

            let excluded = resolve(keys, &format!("--faults all,-{class}"), 1).unwrap();
            assert!(excluded.claims.is_empty(), "the user has chosen not to test {class}");
        }
    }

    #[test]
    fn a_cluster_that_can_spare_no_node_gets_only_faults_that_destroy_nothing() {
        for (keys, class, fits, why) in [
            ("nodes = 2", "partition", true, "it destroys nothing"),
            ("nodes = 3\nsurvives = 0", "pause", true, "it destroys nothing"),
            ("nodes = 2", "kill", false, "the node may keep its data in memory"),
            ("nodes = 2\ndurable = true", "kill", true, "the data outlives the process"),
            (
                "nodes = 2\ndurable = true\n[faults.wipe]\ncaught_up = 'true'",
                "wipe",
                false,
                "no copy may be left",
            ),
        ] {
            let plan = resolve(keys, &format!("--faults {class}"), 1);
            assert_eq!(plan.is_ok(), fits, "{keys} {class}: {why}");
        }
    }
}
