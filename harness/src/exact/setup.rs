//! Collects the inputs of a machine. A replay takes the same files as its original, and says which have changed.

use super::args::Args;
use super::channel::INIT;
use super::emulator::Emulator;
use super::image::Image;
use super::image::needs::Needs;
use super::kernel::Kernel;
use super::record::{self, Digests, Record, Replay, Setup, digest};
use super::screen::Screen;
use plans::Plan;
use records::values::exit::Failure;
use records::values::seed::Seed;
use records::values::text::and_more;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// The name of the input that says where programs are looked up.
const SEARCH_PATHS: &str = "the working folder or PATH";
/// How many changed inputs are named on the screen. The record has all.
const SHOWN_CHANGES: usize = 5;

/// Returns the record of a run that has not started yet, with its kernel and its image.
pub(super) fn prepare(
    args: &Args,
    plan: &Plan,
    emulator: &Emulator,
    screen: &Screen<'_>,
) -> Result<(Record, Kernel, Image), Failure> {
    let kernel = Kernel::find(args.kernel.as_deref())?;
    let original = args.original.as_ref().map(|original| &original.record);
    // A replay also gets the files that were named for its original.
    let absolute =
        args.exact_files.iter().map(|path| std::path::absolute(path).unwrap_or(path.clone()));
    let named: BTreeSet<_> =
        absolute.chain(original.into_iter().flat_map(|record| record.named.clone())).collect();

    let base = Image::base(&kernel)?;
    let (setup, image) = setup_and_image(args, plan, &named, base)?;
    let inputs = input_digests(emulator, &kernel, plan, &setup)?;
    let files = image.digests();

    let replay = args.original.as_ref().map(|original| Replay {
        of: original.folder.root().to_owned(),
        changed: show_changes(&original.record, &inputs, &files, screen),
        is_exact: false,
        difference: None,
    });

    let about = format!("{}, Linux {}, timing {}", emulator.version, kernel.version, setup.timing);
    screen.say("Emulating", &about);

    let record = Record {
        exact: record::FORMAT,
        setup,
        is_complete: false,
        exit: None,
        replay,
        stop: None,
        outputs: Digests::new(),
        kernel: kernel.path.clone(),
        named,
        inputs,
        files,
    };
    Ok((record, kernel, image))
}

/// Returns the setup of the machine, and `base` with the files that the run needs. `named` are the
/// paths that the user has asked for.
fn setup_and_image(
    args: &Args,
    plan: &Plan,
    named: &BTreeSet<PathBuf>,
    base: Image,
) -> Result<(Setup, Image), Failure> {
    let original = args.original.as_ref().map(|original| &original.record);
    // A replay takes exactly the recorded files if they are unchanged. A new search might add files that have
    // appeared beside them since.
    if let Some(original) = original
        && original.named == *named
    {
        let image = base.clone().with_recorded(&original.files);
        if image.digests() == original.files {
            return Ok((original.setup.clone(), image));
        }
    }

    let timing = match original {
        Some(record) => record.setup.timing,
        None => timing(args, plan)?,
    };
    let Needs { image, directory, environment, inherited, .. } = Needs::of(plan, named)?;
    let setup = Setup { timing, options: args.options, directory, environment, inherited };
    Ok((setup, image.over(base)))
}

/// Returns the digests of all inputs other than the image. Of an inherited variable, only the
/// fact that it is set is recorded.
fn input_digests(
    emulator: &Emulator,
    kernel: &Kernel,
    plan: &Plan,
    setup: &Setup,
) -> Result<Digests, Failure> {
    let mut inputs = emulator.digests()?;
    inputs.insert("the kernel".to_owned(), kernel.digest.clone());
    inputs.insert("the plan".to_owned(), digest(json(plan)));
    inputs.insert(SEARCH_PATHS.to_owned(), digest(json(&(&setup.directory, &setup.environment))));
    let set = setup.inherited.iter().filter(|name| std::env::var_os(name).is_some());
    inputs.extend(set.map(|name| (format!("the variable {name}"), "set".to_owned())));
    Ok(inputs)
}

/// A new run is a function of its seed. Only a search for a failure of one plan draws its timings.
fn timing(args: &Args, plan: &Plan) -> Result<Seed, Failure> {
    if !args.new_timing {
        return Ok(plan.seed);
    }
    Seed::draw().map_err(|error| Failure::environment(format!("cannot draw a timing: {error}")))
}

fn json(value: &impl serde::Serialize) -> String {
    serde_json::to_string(value).unwrap_or_default()
}

/// Returns a sentence for each input or file that differs from `original`, and warns of the first few.
fn show_changes(
    original: &Record,
    inputs: &Digests,
    files: &Digests,
    screen: &Screen<'_>,
) -> Vec<String> {
    let all = record::changes(&original.inputs, inputs)
        .into_iter()
        .chain(record::changes(&original.files, files));
    let mut changed: Vec<String> = all.map(|change| change.replace(INIT, "the harness")).collect();
    // Changed search paths come last, because they are only the result of a changed file.
    changed.sort_by_key(|change| change.starts_with(SEARCH_PATHS));
    if !changed.is_empty() {
        let shown = changed[..changed.len().min(SHOWN_CHANGES)].join(", ");
        let shown = and_more(&shown, changed.len().saturating_sub(SHOWN_CHANGES));
        screen.warn(&format!("the replay will probably differ: {shown}"));
    }
    changed
}
