//! `harness run --exact`: executes a whole run in one emulated machine, so that it can be replayed exactly.
//!
//! QEMU emulates one processor and takes its time from the number of executed instructions. The machine has no disk and
//! no network, its clock starts at a fixed date, and its randomness comes from a seed. The same inputs therefore give
//! the same execution, however busy the host is. The engine runs unchanged inside, and does not know of this.
//!
//! Read [`execute`] first. It collects the inputs (`kernel`, `image`, `setup`), lists them in the run folder (`record`),
//! and boots the machine (`emulator`). `guest` is the code that runs inside. The two sides share only `channel`, through
//! which the run folder comes back as an `archive`. `comparison` decides whether a replay was exact.
//!
//! There is no log of events and no snapshot: a replay executes everything again from the boot.

mod archive;
mod args;
mod channel;
mod comparison;
mod emulator;
pub(crate) mod guest;
mod image;
mod kernel;
mod missing;
mod record;
mod screen;
mod setup;

pub(crate) use args::{Args, check_system};
pub(crate) use emulator::time_limit;
pub(crate) use image::cache::clear as clear_cache;
pub(crate) use image::copy::CodeCopy;
pub(crate) use image::tested::TestedFiles;
pub(crate) use record::{ExactOptions, digest};
pub(crate) use screen::Screen;

use channel::{Channel, GuestOutcome, Job};
use emulator::Emulator;
use engine::{RunResult, Signals};
use plans::Plan;
use record::{Record, Replay};
use records::values::exit::{Exit, Failure};
use records::values::text::{self, shell_path};
use records::{RunFolder, write_json};
use report::terminal::style::Style;
use report::{page, terminal};
use verdict::{Reason, Verdict, VerdictDocument, judging};

/// Checks that this machine has what an exact run needs, before the run has a folder.
pub(crate) fn check_tools(args: &Args) -> Result<(), Failure> {
    if !args.is_on {
        return Ok(());
    }
    if let Some(path) = args.exact_files.iter().find(|path| !path.exists()) {
        return Err(Failure::usage(format!("`--exact-files`: there is no {}", path.display()))
            .hint("name files or folders of this machine, separated by commas"));
    }
    Emulator::find().and_then(|_| kernel::Kernel::find(args.kernel.as_deref())).map(drop)
}

/// Executes `plan` in an emulated machine, and fills the empty `folder`.
///
/// # Errors
/// When the machine cannot be built, hangs or crashes, or when the run in it fails.
pub(crate) fn execute(
    args: &Args,
    plan: &Plan,
    folder: &RunFolder,
    screen: &Screen<'_>,
    signals: &Signals,
) -> Result<RunResult, Failure> {
    plan.write_to(folder)?;
    write_json(&folder.verdict(), &VerdictDocument::provisional(&folder.name()))?;
    let ended = emulate(args, plan, folder, screen, signals);

    // If the run failed, its folder must say so, even when the machine wrote no error.
    let is_error = |document: VerdictDocument| document.verdict == Verdict::Error;
    if let Err(failure) = &ended
        && !judging::read_verdict(folder).is_some_and(is_error)
    {
        // The failure is reported anyway.
        let _ = write_json(&folder.verdict(), &judging::error_document(&folder.name(), failure));
    }

    // The report is written again, because the one from the machine has the name that the folder had there.
    if folder.history().exists()
        && let Err(error) = page::write(folder)
    {
        screen.warn(&format!("the report was not written: {error}"));
    }
    ended
}

/// Builds and runs the machine, unpacks its run folder, and records its inputs and outputs.
fn emulate(
    args: &Args,
    plan: &Plan,
    folder: &RunFolder,
    screen: &Screen<'_>,
    signals: &Signals,
) -> Result<RunResult, Failure> {
    screen.busy("Packing", "the files of the machine");
    let emulator = Emulator::find()?;
    let (mut record, kernel, image) = setup::prepare(args, plan, &emulator, screen)?;
    record.write(folder)?;
    let image = image::cache::store(image, |done, total| screen.packed(done, total))?;

    let job = Job {
        plan: plan.clone(),
        setup: record.setup.clone(),
        variables: record.setup.variables(),
    };
    let channel = Channel::create(&job, args.stop).map_err(|error| {
        Failure::environment(format!("cannot create the memory that the machine shares: {error}"))
    })?;

    let boot = emulator::Boot { kernel: &kernel.path, image, timing: record.setup.timing, plan };
    let outcome = emulator.run(&boot, &channel, folder, screen, signals)?;

    if channel.is_done() {
        let unpacked = channel.archive().and_then(|bytes| archive::unpack(&bytes[..], folder));
        unpacked.map_err(|error| {
            Failure::environment(format!("cannot unpack the run from the machine: {error}"))
                .hint("`--results DIR` puts run folders elsewhere")
        })?;
    }

    record.outputs = comparison::digests(folder);
    record.exit = match outcome {
        GuestOutcome::Finished { code } | GuestOutcome::Failed { code, .. } => Some(code),
        _ => None,
    };
    record.is_complete = record.exit.is_some();
    if let GuestOutcome::Stopped(stop) = &outcome {
        record.stop = Some(stop.clone());
    }
    if let Some(original) = &args.original {
        comparison::compare(original, folder, &mut record);
    }
    record.write(folder)?;

    if args.stop.is_some() && record.is_complete {
        screen.warn("the run has ended before the time of `--stop-at`");
    }
    conclude(outcome, adopt_verdict(folder)?, &record, folder, screen)
}

/// Gives the verdict from the machine the name and the path of its folder on the host.
fn adopt_verdict(folder: &RunFolder) -> Result<VerdictDocument, Failure> {
    let moved = judging::read_verdict(folder).and_then(|document| {
        let root = serde_json::to_string(&folder.root().to_string_lossy()).ok()?;
        let text = serde_json::to_string(&document).ok()?;
        let unquoted_root = &root[1..root.len() - 1];
        serde_json::from_str(&text.replace(channel::RUN, unquoted_root)).ok()
    });
    let document = moved.unwrap_or_else(|| VerdictDocument::provisional(""));
    let document = VerdictDocument { run: folder.name(), ..document };
    write_json(&folder.verdict(), &document)?;
    Ok(document)
}

/// Turns the outcome of the machine into the result of the run. A verdict that missing files may explain becomes an
/// error.
fn conclude(
    outcome: GuestOutcome,
    verdict: VerdictDocument,
    record: &Record,
    folder: &RunFolder,
    screen: &Screen<'_>,
) -> Result<RunResult, Failure> {
    let exit = match outcome {
        GuestOutcome::Finished { code } => channel::exit(code),
        GuestOutcome::Stopped(_) => Exit::Unknown,
        GuestOutcome::Abandoned => Exit::Interrupted,
        GuestOutcome::Broken(failure) => {
            missing::note(folder, record, &[])?;
            return Err(failure);
        }
        GuestOutcome::Failed { code, message, details, mut hints } => {
            hints.extend(missing::note(folder, record, &[&message, &details.join("\n")])?);
            let on_host =
                |text: &String| text.replace(channel::RUN, &folder.root().to_string_lossy());
            return Err(Failure {
                exit: channel::exit(code),
                details: details.iter().map(on_host).collect(),
                hints: hints.iter().map(on_host).collect(),
                ..Failure::environment(on_host(&message))
            });
        }
    };

    if exit != Exit::Valid {
        let hints = missing::note(folder, record, &[])?;
        if let Some(failure) = missing::excuse(&verdict, &hints) {
            let mut document = judging::error_document(&folder.name(), &failure);
            document.checks[0].set_reason(Some(Reason::MissingFiles));
            write_json(&folder.verdict(), &document)?;
            return Err(failure);
        }
        hints.iter().for_each(|hint| screen.warn(hint));
    }
    Ok(RunResult { exit, verdict })
}

/// Says whether the run in `folder` has repeated its original, if it is an exact replay. A difference is always shown.
pub(crate) fn show_comparison(folder: &RunFolder, is_quiet: bool) {
    let Ok(Some(record)) = Record::read(folder) else { return };
    let Some(Replay { is_exact, difference, changed, .. }) = &record.replay else { return };
    if let Some(difference) = difference {
        terminal::announce(false, "Differs", &format!("not an exact replay: {}", difference.place));
        terminal::announce(false, "recorded", &difference.recorded);
        terminal::announce(false, "replayed", &difference.replayed);
        let cause = text::first_of(changed).unwrap_or_else(|| {
            terminal::program::in_advice(
                "no recorded input has changed; see `harness help shrinking`",
            )
        });
        terminal::announce(false, "", &cause);
    } else if *is_exact {
        terminal::announce(is_quiet, "Exact", &comparison::agreement(&record, folder));
    }
}

/// Returns what a run that `--stop-at` has stopped shows in place of a verdict.
pub(crate) fn stop_summary(folder: &RunFolder, style: &Style) -> Option<String> {
    let Ok(Some(record)) = Record::read(folder) else { return None };
    let stop = record.stop?;
    let path = |path: &std::path::Path| shell_path(&path.to_string_lossy());
    let data = path(&folder.node_data(history::NodeId(1)));
    let mut lines = vec![
        style.labelled("Stopped", &format!("at {}", text::duration(stop.time_ns))),
        style.labelled("Data", &format!("{data}, and so on for each node")),
    ];
    for core in &stop.cores {
        // In the machine the harness runs as `INIT`. The debugger needs its path on the host.
        let is_harness = core.program.as_os_str() == channel::INIT;
        let harness_on_host = if is_harness { std::env::current_exe().ok() } else { None };
        let program = path(harness_on_host.as_ref().unwrap_or(&core.program));
        let command = format!("gdb {program} {}", path(&folder.node_core(core.node, core.pid)));
        lines.push(style.command(&core.node.to_string(), &command));
    }
    lines.extend(stop.notes.iter().map(|note| style.labelled("Warning", note)));
    Some(lines.join("\n") + "\n")
}
