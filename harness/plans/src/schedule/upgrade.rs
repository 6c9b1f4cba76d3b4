//! Plans an upgrade: checks the variant of `--upgrade-to`, and spreads the steps over the run.
//!
//! The steps are not drawn like other faults, because every node needs exactly one, and the time between them is the
//! test. They are the plan's schedule, and are played between the rounds of the other classes.

use super::kinds;
use crate::{Plan, Request};
use deploy::containers::image_id;
use faults::{Entry, Fault, NodeKind, Target, Trigger, Upgrade};
use records::plan::UpgradePlan;
use records::values::exit::Failure;
use records::values::secrets::{arguments, masked};
use serde_json::Value;
use std::path::Path;
use std::time::Duration;
use systems::compose::Project;
use systems::described::{ClientKind, is_variable_name};
use systems::{NodeVariant, Selection, System};

/// The times of the first and the last step, in percent of the run. Before them, the old version writes data. The time
/// after them leaves room for late steps.
const STEP_PERCENTS: (u32, u32) = (15, 65);
/// How long a node stays down.
const DOWN_TIME: Duration = Duration::from_millis(100);
/// One in so many seeds upgrades all nodes at once. No peer can then replace what a node has lost.
const ALL_AT_ONCE_PERIOD: u64 = 4;

/// Returns whether the nodes of this system can be started as another version.
pub(crate) fn has_variants(system: &dyn System) -> bool {
    system.lifecycle().is_some() || system.profile().nodes.has_variants
}

/// Parses `--upgrade-to`: a program or an image, and words such as `NAME=VALUE`, separated by commas.
pub(crate) fn requested(request: &Request) -> Result<Option<UpgradePlan>, Failure> {
    let Some(text) = &request.upgrade_to else { return Ok(None) };
    let mut plan = UpgradePlan { is_drawn: request.schedule.is_none(), ..UpgradePlan::default() };
    for word in text.split(',') {
        match word.split_once('=').filter(|(name, _)| is_variable_name(name)) {
            Some((name, value)) => drop(plan.variables.insert(name.into(), value.into())),
            None if plan.program.is_none() && !word.is_empty() => plan.program = Some(word.into()),
            None => {
                return Err(refuse("give one program or image, and variables as `NAME=VALUE`"));
            }
        }
    }
    // A value that stands for a hidden secret gets that secret from the environment.
    plan.variables.values_mut().try_for_each(arguments::restore)?;
    Ok(Some(plan))
}

/// Returns the variant to which nodes that are processes are upgraded, and its version. The variant must change the
/// program or a variable, and is loaded and checked like a system of its own.
fn of_processes(upgrade: &UpgradePlan, plan: &Plan) -> Result<(NodeVariant, String), Failure> {
    let system = plan.system();
    if !has_variants(&**system) {
        return Err(refuse(&format!("the nodes of system `{}` cannot be upgraded", system.name())));
    }

    let current_value =
        |name: &str| system.lifecycle().and_then(|lifecycle| lifecycle.variable(name));
    if let Some(name) = upgrade.variables.keys().find(|name| current_value(name).is_none()) {
        return Err(refuse(&format!("system `{}` has no variable `{name}`", system.name()))
            .hint("a system file declares its variables under `variables`"));
    }

    let folder = plan.directory().unwrap_or_default();
    let program_path =
        |name: &String| if name.contains('/') { folder.join(name) } else { name.into() };
    let old = plan.selection();
    let program = upgrade.program.as_ref().map(program_path);
    let old_program = old.program.as_deref().or(system.profile().nodes.program.as_deref());

    let keeps_program = match program.as_deref() {
        Some(new) => old_program.is_some_and(|old| is_same_path(new, old)),
        None => true,
    };
    let keeps_variables =
        upgrade.variables.iter().all(|(name, new)| current_value(name) == Some(new));
    if keeps_program && keeps_variables {
        return Err(refuse("the nodes run this variant already"));
    }

    let new = Selection { program: program.clone().or(old.program.clone()), ..old };
    let version = checked_version(new, upgrade)?;
    let variables = upgrade.variables.clone();
    Ok((NodeVariant { program, variables, ..NodeVariant::default() }, version))
}

/// Returns whether two paths are equal once their links are resolved.
fn is_same_path(a: &Path, b: &Path) -> bool {
    let canonical = |path: &Path| path.canonicalize().unwrap_or_else(|_| path.to_owned());
    canonical(a) == canonical(b)
}

/// Loads the system `new` with the variables of `upgrade`, checks it, and returns its version. Empty if unknown.
fn checked_version(mut new: Selection, upgrade: &UpgradePlan) -> Result<String, Failure> {
    // Words after a second `--` set no variables.
    let end_of_variables = new.arguments.iter().take_while(|word| *word != "--").count();
    new.arguments.splice(end_of_variables..end_of_variables, upgrade.words());
    let checked =
        crate::catalog::load(&new, ClientKind::Unused).and_then(|new| new.check_prerequisites());
    let installation = checked.map_err(|failure| failure.within("`--upgrade-to`"))?;
    Ok(installation.version.unwrap_or_default())
}

/// Returns the variant to which containers are upgraded, and the new image as its version. The new image replaces one
/// old image in all nodes.
fn of_containers(
    upgrade: &UpgradePlan,
    project: &Project,
) -> Result<(NodeVariant, String), Failure> {
    let image = match &upgrade.program {
        Some(image) if upgrade.variables.is_empty() => image.clone(),
        _ => return Err(refuse("containers can get another image, but no variables")),
    };
    let id = image_id(&image).map_err(|why| refuse(&why).hint("pull or build the image first"))?;
    let old_image = replaced_image(project, &image);
    let old_record = old_image.and_then(|old| project.record.images.get(old));
    if old_record.is_some_and(|old| old.id == id) {
        return Err(refuse("the nodes run this image already"));
    }
    let services = project.nodes.values().map(|node| &node.service);
    let upgraded = services.filter(|service| Some(&project.services[*service].image) == old_image);
    let images = upgraded.map(|service| (service.clone(), image.clone())).collect();
    Ok((NodeVariant { images, ..NodeVariant::default() }, image))
}

/// Returns the image that `new_image` replaces: the nodes' first image from the same repository, or else that of n1.
fn replaced_image<'a>(project: &'a Project, new_image: &str) -> Option<&'a String> {
    let mut images = project.nodes.values().map(|node| &project.services[&node.service].image);
    let of_same_repository = images.clone().find(|old| repository(old) == repository(new_image));
    of_same_repository.or(images.next())
}

/// Returns the name of an image without its tag and digest.
fn repository(image: &str) -> &str {
    // A colon before the last slash belongs to the port of a registry.
    let name_start = image.rfind('/').map_or(0, |slash| slash + 1);
    match image[name_start..].find([':', '@']) {
        Some(name_length) => &image[..name_start + name_length],
        None => image,
    }
}

fn survives_outage(kind: &NodeKind) -> bool {
    kind.budget.crash >= kind.nodes.len()
}

fn refuse(why: &str) -> Failure {
    Failure::usage(format!("`--upgrade-to`: {why}"))
}

impl Plan {
    /// Returns a value of `--upgrade-to` that does not depend on the working directory.
    pub fn upgrade_flag(&self) -> Option<String> {
        let upgrade = self.upgrade.as_ref()?;
        let anchored =
            upgrade.variant.program.as_deref().map(|path| Path::display(path).to_string());
        Some(upgrade.text(anchored.or(upgrade.program.clone())))
    }

    /// Returns the kinds of `--faults-on` whose nodes may be restarted. At least one of them must change.
    fn kinds_to_upgrade(
        &self,
        upgrade: &UpgradePlan,
        request: &Request,
        system: &dyn System,
    ) -> Result<Vec<NodeKind>, Failure> {
        let mut chosen = kinds::chosen(request, system, self.nodes)?;
        let has_one_kind = self.kinds.is_empty();
        if has_one_kind {
            return Ok(chosen);
        }

        chosen.retain(|kind| kind.budget.down > 0 || survives_outage(kind));
        let is_changed = |kind: &NodeKind| changes_kind(upgrade, system, kind);

        // A script may read a variable that no command names. Then no kind is known to change.
        let first_changed_kind =
            self.kinds.iter().map(|profile| &profile.kind).find(|kind| is_changed(kind));
        let misses_every_change = first_changed_kind.is_some() && !chosen.iter().any(is_changed);
        if chosen.is_empty() || misses_every_change {
            let why = match first_changed_kind {
                Some(kind) => {
                    format!("the kind `{}` would change, but is not restarted", kind.name)
                }
                None => "no kind of node may be restarted".to_owned(),
            };
            return Err(refuse(&why)
                .hint("a kind must be in `--faults-on`, and `survives` must not be 0 for it"));
        }

        Ok(chosen)
    }

    /// Adds the steps of the upgrade to a plan whose other faults have been drawn.
    pub(crate) fn draw_upgrade(
        &mut self,
        request: &Request,
        system: &dyn System,
    ) -> Result<(), Failure> {
        let Some(upgrade) = self.upgrade.as_ref().filter(|upgrade| upgrade.is_drawn) else {
            return Ok(());
        };

        let mut steps = Vec::new();
        for kind in self.kinds_to_upgrade(upgrade, request, system)? {
            steps.extend(self.upgrade_steps(&kind));
        }
        if system.profile().faults.survives_downgrade {
            let mut downgrades = steps.clone();
            downgrades.iter_mut().for_each(|step| Upgrade::set_downgrade(&mut step.how));
            // The nodes go back in the reverse order of their upgrades.
            steps.extend(downgrades.into_iter().rev());
        }

        let count = steps.len() as u32;
        for (number, step) in (0..).zip(&mut steps) {
            step.trigger = Trigger::At { time: step_time(number, count, self.time) };
            step.id = u64::from(number) + 1;
            // JSON readers that use doubles keep only 53 bits of an integer.
            step.seed = self.seed.derive(&format!("upgrade {number}")) >> 11;
        }
        self.schedule.entries = steps;

        let is_crowded = self.schedule.entries.windows(2).any(|pair| {
            pair[0].latest_end() + Upgrade.class().heal_time > pair[1].trigger.earliest()
        });
        if is_crowded {
            return Err(refuse(&format!("the run is too short for {count} restarts"))
                .hint("try a longer `--time`"));
        }

        self.faults.push(faults::class_name::UPGRADE.to_owned());
        self.faults.sort_unstable();
        self.check_schedule().map_err(|failure| failure.within("`--upgrade-to`"))
    }

    /// Returns the steps that upgrade `kind`: a step for each node, or a single step for all. They still lack their
    /// IDs, times and seeds.
    fn upgrade_steps(&self, kind: &NodeKind) -> Vec<Entry> {
        // If no single node may be down, the only allowed restart is that of all nodes.
        let is_at_once = survives_outage(kind)
            && (kind.budget.down == 0 || self.seed.0.is_multiple_of(ALL_AT_ONCE_PERIOD));
        let target = if is_at_once { Target::All } else { Target::One };
        let count = if is_at_once { 1 } else { kind.nodes.len() };
        let mut step = Entry {
            id: 0,
            fault: faults::class_name::UPGRADE.to_owned(),
            trigger: Trigger::At { time: Duration::ZERO },
            duration: DOWN_TIME,
            target,
            same_as: None,
            shape: None,
            heal: None,
            how: Value::Null,
            seed: 0,
        };
        if !self.kinds.is_empty() {
            step.set_kind(&kind.name);
        }
        vec![step; count]
    }

    /// Checks the variant and the steps of the upgrade, and records the versions as they are today.
    pub(crate) fn check_upgrade(&mut self, system: &dyn System) -> Result<(), Failure> {
        let entries = self.schedules().flat_map(|schedule| &schedule.entries);
        let steps =
            Vec::from_iter(entries.filter(|entry| entry.fault == faults::class_name::UPGRADE));
        let Some(mut upgrade) = self.upgrade.clone() else {
            let is_wanted = self.faults.iter().any(|class| class == faults::class_name::UPGRADE)
                || !steps.is_empty();
            let missing = Failure::usage("the fault `upgrade` needs a variant to upgrade to")
                .hint("name it with `--upgrade-to`; `harness help upgrades`");
            return if is_wanted { Err(missing) } else { Ok(()) };
        };

        if steps.iter().any(|step| Upgrade::is_downgrade(&step.how))
            && !system.profile().faults.survives_downgrade
        {
            return Err(Failure::usage(
                "a downgrade is no fair test: the system does not claim to survive one",
            )
            .hint("a system file claims it with `survives_downgrade = true`"));
        }
        if !self.hosts.is_empty() {
            return Err(
                refuse("nodes on other hosts cannot be upgraded").hint("leave `--hosts` out")
            );
        }

        let (variant, new) = match &system.profile().nodes.containers {
            Some(project) => of_containers(&upgrade, project)?,
            None => of_processes(&upgrade, self)?,
        };
        let old = self.version.clone().unwrap_or_else(|| system.version());
        // The name of an image says nothing certain about the version in it.
        upgrade.variant =
            NodeVariant { changes_version: old != new && variant.images.is_empty(), ..variant };

        // If both variants have the same version, the words of `--upgrade-to` tell them apart.
        let typed = format!("{new} ({})", masked(&upgrade.text(upgrade.program.clone())));
        upgrade.versions = if old == new { [old, typed] } else { [old, new] };
        self.upgrade = Some(upgrade);
        Ok(())
    }
}

/// Returns when the step `number` of `count` begins, in whole milliseconds. The steps count from 0, and are spread
/// evenly over `STEP_PERCENTS` of the run. A single step comes in the middle.
fn step_time(number: u32, count: u32, run_time: Duration) -> Duration {
    let (first_percent, last_percent) = STEP_PERCENTS;
    let gaps = if count == 1 { 2 } else { count - 1 };
    let gaps_before = if count == 1 { 1 } else { number };
    // The division by `gaps` comes last, so that the percentage is not rounded.
    let percent_times_gaps = first_percent * gaps + (last_percent - first_percent) * gaps_before;
    let time = run_time * percent_times_gaps / (100 * gaps);
    Duration::from_millis(time.as_millis() as u64)
}

/// Returns whether the commands of `kind` use the program or a variable that `upgrade` sets.
fn changes_kind(upgrade: &UpgradePlan, system: &dyn System, kind: &NodeKind) -> bool {
    let Some(lifecycle) = system.lifecycle() else { return false };
    let uses_variable = upgrade.variables.keys().any(|name| lifecycle.kind_uses(&kind.name, name));
    // Commands refer to the program as `{bin}`.
    uses_variable || (upgrade.program.is_some() && lifecycle.kind_uses(&kind.name, "bin"))
}

#[cfg(test)]
mod tests {
    use super::repository;
    use crate::{Plan, Request};
    use clap::Parser;
    use faults::{Target, Upgrade};
    use records::values::seed::Seed;

    #[derive(Parser)]
    struct Words {
        #[command(flatten)]
        run: Request,
    }

    /// Resolves a run of a system with three nodes, and checks it as a replay does.
    fn resolve(words: &str, seed: u64) -> Result<Plan, String> {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("store.toml");
        let text = "name = 'a'\nabout = 'b'\nstart = ['sh']\nclient = ['sh']\nnodes = 3\nports.client = 2\n\
            shared_network = true\nversion = '7'\nvariables.format = '1'";
        std::fs::write(&path, text).unwrap();
        let words = format!("run --system {} {words}", path.display());
        let plan = Plan::resolve(&Words::parse_from(words.split(' ')).run, Seed(seed))
            .map_err(|failure| failure.message)?;
        let mut read: Plan = serde_json::from_str(&serde_json::to_string(&plan).unwrap()).unwrap();
        read.check().unwrap();
        assert_eq!(read.upgrade, plan.upgrade);
        Ok(plan)
    }

    #[test]
    fn the_steps_follow_the_claims() {
        let steps = |claims: &str, seed| {
            let plan =
                resolve(&format!("--upgrade-to format=2 --faults all --time 20s --{claims}"), seed)
                    .unwrap();
            assert!(plan.drawn_classes().all(|class| class != "upgrade"));
            assert!(plan.draws_rounds() && plan.faults.contains(&"upgrade".to_owned()));
            assert_eq!(plan.upgrade.as_ref().unwrap().versions, ["7", "7 (format=2)"]);

            let step = |entry: &faults::Entry| {
                (
                    entry.trigger.earliest().as_secs(),
                    entry.target,
                    Upgrade::is_downgrade(&entry.how),
                )
            };
            Vec::from_iter(plan.timed_faults().iter().map(step))
        };

        let rolling = [3, 8, 13].map(|second| (second, Target::One, false));
        assert_eq!(steps("", 4), rolling);
        assert_eq!(steps(" durable=true", 5), rolling);
        assert_eq!(
            steps(" durable=true", 4),
            [(8, Target::All, false)],
            "a durable system may also restart all nodes at once"
        );

        let both = steps(" survives_downgrade=true", 4);
        assert_eq!(
            Vec::from_iter(both.iter().map(|step| step.2)),
            [false, false, false, true, true, true],
            "three upgrades are followed by three downgrades"
        );
    }

    #[test]
    fn an_upgrade_that_cannot_be_tested_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let back = folder.path().join("back.toml");
        std::fs::write(
            &back,
            "[[entry]]\nat = '1s'\nfault = 'upgrade'\ntarget = 'n1'\nfor = '1s'\nhow.back = true",
        )
        .unwrap();

        for (words, part) in [
            ("--faults upgrade", "needs a variant"),
            ("--upgrade-to format=1", "run this variant already"),
            ("--upgrade-to format=2 -- format=2", "run this variant already"),
            ("--upgrade-to formt=2", "has no variable `formt`"),
            ("--upgrade-to ./new", "is set in that file"),
            ("--upgrade-to a,b", "one program or image"),
            ("--upgrade-to format=2 --faults upgrade --time 2s", "too short for 3 restarts"),
            (&format!("--upgrade-to format=2 --schedule {}", back.display()), "does not claim"),
        ] {
            let message = resolve(words, 1).unwrap_err();
            assert!(message.contains(part), "{words}: {message}");
        }
    }

    #[test]
    fn a_repository_has_no_tag_or_digest() {
        for image in [
            "host:5000/db",
            "host:5000/db:1.2",
            "host:5000/db:1@sha256:ab",
            "host:5000/db@sha256:ab",
        ] {
            assert_eq!(repository(image), "host:5000/db");
        }
    }
}
