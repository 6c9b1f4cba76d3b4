//! Makes the plan of a run, from the flags or from the run that is replayed.

use crate::args::RunArgs;
use crate::exact;
use plans::{Plan, TestSubject};
use records::deployment::DeploymentRecord;
use records::record::read_json;
use records::values::exit::Failure;
use records::values::secrets::masked;
use records::values::seed::Seed;
use records::{RunFolder, moments};
use report::terminal;
use report::terminal::progress::{Progress, busy};
use std::path::Path;
use systems::compose::starts_containers;
use verdict::judging::{self, read_plan};

/// Returns the plan of the only run, or of the first run of a series.
pub(crate) fn first_plan(args: &RunArgs) -> Result<Plan, Failure> {
    if let Some(path) = &args.replay {
        let checkout = None;
        return replay_plan(args, path, checkout);
    }
    if starts_containers(&args.request.system) {
        terminal::announce(args.output.quiet, "Reading", &args.request.system);
    }
    let seed = given_or_drawn_seed(args.request.seed)?;
    let _connecting = args.request.hosts.as_ref().map(|hosts| connecting(args, hosts));
    let subject = TestSubject { is_emulated: args.exact.is_on, ..TestSubject::default() };
    Plan::resolve_for(&args.request, seed, subject)
}

pub(crate) fn given_or_drawn_seed(given: Option<Seed>) -> Result<Seed, Failure> {
    given
        .map_or_else(Seed::draw, Ok)
        .map_err(|error| Failure::environment(format!("cannot draw a seed: {error}")))
}

/// Reads the plan of the run at `path`, and adapts it to `args`.
///
/// The plan uses the system's files in `checkout`, which must have them. Without one, it uses those of the current
/// checkout, or else those of the original run.
pub(super) fn recorded_plan(
    args: &RunArgs,
    path: &Path,
    checkout: Option<&Path>,
) -> Result<Plan, Failure> {
    let folder = RunFolder::open(path).map_err(|e| {
        Failure::usage(e.to_string()).hint("`harness list runs` lists the existing runs")
    })?;
    tracing::debug!("reading the plan of {}", folder.root().display());
    let mut plan = Plan::from(read_plan(&folder)?);
    plan.subject.is_emulated = args.exact.is_on;
    if args.exact.is_on {
        exact::check_system(&plan.system, !plan.hosts.is_empty())?;
    }

    // An exact repetition draws the same rounds again.
    if plan.draws_rounds() && !args.exact.is_repetition() {
        plan.replayed = moments::read(&folder)?.unwrap_or_default().rounds;
    }
    let run_time = plan.time;
    for round in &mut plan.replayed {
        for entry in &mut round.schedule.entries {
            entry.limit_wait(run_time);
        }
    }

    locate_files(&mut plan, &folder, args, checkout)?;
    if let Some(hosts) = &args.request.hosts {
        plan.move_to(hosts)?;
    }
    Ok(plan)
}

/// Like [`recorded_plan`], but also checks the plan, and announces which files it tests.
pub(super) fn replay_plan(
    args: &RunArgs,
    path: &Path,
    checkout: Option<&Path>,
) -> Result<Plan, Failure> {
    let mut plan = recorded_plan(args, path, checkout)?;
    if plan.containers.is_some() {
        terminal::announce(args.output.quiet, "Reading", &plan.system);
    }
    let progress = (!plan.hosts.is_empty()).then(|| connecting(args, &plan.hosts.join(",")));
    plan.check()
        .map_err(|failure| failure.within(&format!("cannot play {} again", path.display())))?;
    drop(progress);

    // The list tries each word of a command as a path. In a copy of the old code, that would look like a missing file.
    if !args.output.quiet {
        terminal::announce(false, "Testing", &masked(&tested_files(&plan)));
    }
    Ok(plan)
}

/// Points the `plan` of the run in `folder` to the system's files, as [`recorded_plan`] describes.
fn locate_files(
    plan: &mut Plan,
    folder: &RunFolder,
    args: &RunArgs,
    checkout: Option<&Path>,
) -> Result<(), Failure> {
    let deployment = read_json::<DeploymentRecord>(&folder.deployment_json(), "deployment", 1);
    if let Some(original) = deployment.present().and_then(|record| record.directory) {
        let current = std::env::current_dir().unwrap_or_default();
        let here = checkout.unwrap_or(&current);
        match plan.in_checkout(&original, here) {
            // An exact repetition keeps the original paths, because other paths would change the run.
            Some(moved) if !args.exact.is_repetition() => *plan = moved,
            None if checkout.is_some() => {
                let text = format!("{} lacks the files of `{}`", here.display(), plan.system);
                let hint = format!("change to your checkout of {}", original.display());
                return Err(Failure::usage(text).hint(hint));
            }
            _ => plan.base_directory = judging::original_directory(folder),
        }

        // Without a base, relative paths would count from the current directory.
        if here != current {
            plan.base_directory.get_or_insert_with(|| here.to_owned());
        }
    }
    Ok(())
}

fn tested_files(plan: &Plan) -> String {
    let files = Vec::from_iter(plan.tested_files().iter().map(|file| file.display().to_string()));
    if files.is_empty() {
        let harness = std::env::current_exe().unwrap_or_default();
        return format!("the system `{}` of {}", plan.system, harness.display());
    }
    format!("in {}: {}", plan.directory().unwrap_or_default().display(), files.join(", "))
}

fn connecting(args: &RunArgs, hosts: &str) -> Progress {
    Progress::start(args.output.quiet, busy("Connecting", format!("to {hosts}")))
}
