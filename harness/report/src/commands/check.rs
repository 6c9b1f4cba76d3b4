//! `harness check`: judges histories and run folders, and prints the verdicts.
//!
//! A single path gets a full summary. Several paths get a few lines each, as soon as each is
//! judged, and then a count of the verdicts. If a path cannot be judged, the reason is printed, and
//! the next path is judged. The exit code is that of the worst result. Only two files are ever
//! written: the certificate if one was requested, and the verdict of a run that ended without a
//! verdict.

use super::latest::LATEST;
use crate::commands::cli::{CheckArgs, HistoryArgs};
use crate::exhibits::{self, Sources};
use crate::terminal::files::{self, FileResult};
use crate::terminal::progress::{Progress, busy};
use crate::terminal::style::Style;
use crate::terminal::{self, summary};
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use records::values::text::counted;
use std::io::{IsTerminal, Read};
use std::path::{Path, PathBuf};
use std::time::Duration;
use verdict::judging::{
    self, CheckInput, CheckOptions, CheckOutput, ReadLimits, certificate, error_document,
    is_finished, save,
};
use verdict::{CheckName, Verdict, VerdictDocument};
use workloads::ExternalModel;

/// Judges the histories and runs in `args`, by the loaded `model` if there is one, and prints the results.
///
/// # Errors
/// When the arguments contradict each other, or when the only path cannot be judged.
pub fn execute(args: &CheckArgs, model: Option<&'static ExternalModel>) -> Result<Exit, Failure> {
    if let [path] = &args.paths[..] {
        // A script that has lost its path must not pass by some other run.
        let describes_history =
            args.history.workload.is_some() || args.history.initial.is_some() || model.is_some();
        if path == Path::new(LATEST) && (describes_history || has_piped_input()) {
            return Err(Failure::usage("no history was named").hint(
                "name a file, `-` for standard input, or `results/latest` for the latest run",
            ));
        }
        super::latest::announce(path, false)?;
    }
    match (&args.paths[..], &args.certificate) {
        ([path], _) => check_single(path, args, model),
        (paths, _) if args.join => match paths.iter().find(|path| path.is_dir()) {
            Some(folder) => Err(Failure::usage(format!(
                "`--join` is for files, and {} is a folder",
                folder.display()
            ))),
            None => check_single(&paths[0], args, model),
        },
        (paths, Some(_)) => Err(Failure::usage(format!(
            "`--certificate` is for one history, and {} were named",
            paths.len()
        ))
        .hint("check each history separately, with its own `--certificate`")),
        (paths, None) => Ok(check_several(paths, args, model)),
    }
}

/// Returns whether data arrives on standard input at once. An idle pipe, as CI runners leave it, has none.
fn has_piped_input() -> bool {
    if std::io::stdin().is_terminal() {
        return false;
    }
    let (sender, receiver) = std::sync::mpsc::channel();
    std::thread::spawn(move || {
        sender.send(std::io::stdin().read(&mut [0]).is_ok_and(|count| count > 0))
    });
    receiver.recv_timeout(Duration::from_millis(50)).unwrap_or(false)
}

fn check_options(args: &CheckArgs) -> CheckOptions {
    CheckOptions {
        certify: args.certificate.is_some(),
        prove: args.prove,
        joined: if args.join { args.paths[1..].to_vec() } else { Vec::new() },
        ..args.history.options()
    }
}

/// Judges one path, prints its full summary, and writes the certificate if one was requested.
fn check_single(
    path: &Path,
    args: &CheckArgs,
    model: Option<&'static ExternalModel>,
) -> Result<Exit, Failure> {
    if let Some(path) = &args.certificate {
        certificate::check_writable(path)?;
    }
    let (CheckOutput { recorded, mut document, orders }, context) = judge(path, args, model)?;
    let mut exit = Exit::from(document.verdict);
    let certificate_failure = match &args.certificate {
        Some(file) => certify(file, &recorded, &orders, &mut document).err(),
        None => None,
    };
    let text = if args.output.json {
        summary::json(&document)?
    } else {
        summary::render(&document, &context, &Style::stdout())
    };
    // The verdict is printed even if a file could not be written.
    let problems = [terminal::to_stdout(&text).err(), certificate_failure];
    for failure in problems.iter().flatten() {
        terminal::failure(failure);
        exit = exit.worse(failure.exit);
    }
    // Do not free the history: the process ends now, and freeing a million operations one by one would delay that.
    std::mem::forget(recorded);
    Ok(exit)
}

/// Judges several paths in order.
fn check_several(
    paths: &[PathBuf],
    args: &CheckArgs,
    model: Option<&'static ExternalModel>,
) -> Exit {
    let style = Style::stdout();
    let mut endings = Vec::new();
    let mut worst = Exit::Valid;
    for path in paths.iter().filter(|path| !super::is_beside_runs(path)) {
        let name = path.display().to_string();
        let (ending, exit, text) = match judge(path, args, model) {
            Ok((CheckOutput { document, .. }, context)) => {
                let text = if args.output.json {
                    json_line(&document)
                } else {
                    files::judged(&name, &context.workload, &document, &style)
                };
                (FileResult::Judged(document.verdict), Exit::from(document.verdict), text)
            }
            Err(failure) => {
                let text = if args.output.json {
                    terminal::failure(&failure);
                    json_line(&error_document(&name, &failure))
                } else {
                    files::refused(&name, &failure, &style)
                };
                (FileResult::Refused, failure.exit, text)
            }
        };
        endings.push(ending);
        worst = terminal::print(&text, worst.worse(exit));
    }
    if args.output.json {
        return worst;
    }
    // A native history is whole, and so is a run.
    let may_be_part = |path: &PathBuf| path.is_file() && !judging::is_native(path);
    let may_be_parts_of_one_history = endings.len() > 1 && paths.iter().all(may_be_part);
    terminal::print(&files::totals(&endings, may_be_parts_of_one_history, &style), worst)
}

/// Returns the verdict document as one line of JSON. Serializing it cannot fail.
fn json_line(document: &VerdictDocument) -> String {
    summary::json_line(document).unwrap_or_default()
}

/// Judges one file or run folder, and shows the progress on stderr.
fn judge(
    path: &Path,
    args: &CheckArgs,
    model: Option<&'static ExternalModel>,
) -> Result<(CheckOutput, summary::SummaryContext), Failure> {
    let options = check_options(args);
    let path = judging::locate(path)?;
    tracing::debug!(?options, "judging {}", path.display());
    let progress = Progress::start(args.output.quiet, busy("Reading", judging::input_name(&path)));
    let (judged, mut context) = if path.is_dir() {
        judge_and_save(&resolve_link(&path), &options, model, &progress)?
    } else {
        let judged = judging::read_and_judge(&path, &options, model, &|recorded| {
            show_size(recorded, &progress)
        })?;
        (judged, summary::SummaryContext::default())
    };
    let bug = judged.recorded.plan.as_ref().and_then(|plan| plan.bug.as_deref());
    context.workload = summary::subject(&judged.recorded.history.header.workload, bug);
    // `harness report` must read the input again, which a pipe does not allow. It takes only one file.
    let can_be_reread = (path.is_file() || path.is_dir()) && options.joined.is_empty();
    context.report_arguments = can_be_reread
        .then(|| report_arguments(&path, &args.history) + &judging::model_flag(&judged.document));
    Ok((judged, context))
}

/// Returns the arguments that make `harness report` read the history with the same options.
fn report_arguments(path: &Path, args: &HistoryArgs) -> String {
    let words = [
        args.workload.as_ref().map(|name| format!("--workload={name}")),
        args.format.0.map(|format| format!("--format={}", format.name())),
        args.initial.as_ref().map(|value| format!("--initial={}", history::value_text(value))),
        args.consistency.as_ref().map(|level| format!("--consistency={level}")),
        args.independent.then(|| "--independent".to_owned()),
        args.cas_fail_observes.then(|| "--cas-fail-observes".to_owned()),
    ];
    let fields = args.fields.iter().map(|field| format!("--field={field}"));
    let absent = args.absent.iter().map(|word| format!("--absent={}", history::value_text(word)));
    let words = words.into_iter().flatten().chain(absent).chain(fields);
    let flags = words.map(|word| format!(" {}", history::shell_word(&word)));
    records::values::text::shell_path(&path.to_string_lossy()) + &flags.collect::<String>()
}

/// Shows how many operations are being checked.
fn show_size(recorded: &CheckInput, progress: &Progress) {
    let with = counted(recorded.history.operations.len() as u64, "operation");
    tracing::debug!(workload = recorded.history.header.workload, "read {with}");
    progress.show(busy("Checking", with));
}

/// Writes the certificate if every key of the history is valid. Otherwise adds a warning that says why there is no
/// certificate, and removes an older one at that path.
fn certify(
    path: &Path,
    recorded: &CheckInput,
    orders: &[checker::Order],
    document: &mut VerdictDocument,
) -> Result<(), Failure> {
    // The first check is the workload's.
    let Some(check) = document.checks.first_mut() else { return Ok(()) };
    let why = match (check.verdict(), check.known_name()) {
        (Verdict::Valid, _) if check.weaker_promise().is_some() && orders.is_empty() => {
            "only a linearizable history has a certificate"
        }
        (Verdict::Valid, Some(CheckName::Linearizable)) => {
            return certificate::write(path, &recorded.history.header, orders);
        }
        (Verdict::Valid, Some(CheckName::Isolation)) if !orders.is_empty() => {
            return certificate::write(path, &recorded.history.header, orders);
        }
        (Verdict::Valid, _) => "this workload is not judged by an order of its operations",
        _ => "only a valid history has a certificate",
    };
    let name = path.display();
    check.warnings.push(format!("{name} was not written: {why}"));
    certificate::remove_old(path)
}

/// Resolves a link such as `latest` to its run folder, because the next run moves the link.
fn resolve_link(path: &Path) -> PathBuf {
    // Strip any trailing slash, which would make `read_link` follow the link.
    let path: PathBuf = path.components().collect();
    match (path.read_link(), path.parent()) {
        (Ok(to), Some(parent)) => parent.join(to),
        _ => path,
    }
}

/// Judges a run folder. Saves the verdict only if the run did not finish and its files are undamaged.
fn judge_and_save(
    path: &Path,
    options: &CheckOptions,
    model: Option<&'static ExternalModel>,
    progress: &Progress,
) -> Result<(CheckOutput, summary::SummaryContext), Failure> {
    let folder = RunFolder::open(path).map_err(|e| Failure::usage(e.to_string()))?;
    let limits = ReadLimits::new(options);
    let recorded = CheckInput::from_folder_within(&folder, &limits);
    // If a limit stopped the reading, that is the result, and any error in `recorded` is ignored.
    if let Some(output) = judging::unread(path, CheckName::History, &limits) {
        return Ok((output, summary::SummaryContext::default()));
    }
    let recorded = recorded?.with_model(model);
    show_size(&recorded, progress);
    let mut judged = judging::judge_run(&folder, recorded, options, limits.started)?;
    let document = &mut judged.document;
    exhibits::attach(document, &Sources::new(&folder, &judged.recorded));
    if !is_finished(&folder)
        && judged.recorded.further.damage.is_empty()
        && let Err(failure) = save(&folder, &judged.recorded, document)
    {
        // A violation that was found is reported even if the verdict file cannot be written.
        match document.checks.iter_mut().find(|check| check.verdict() == Verdict::Invalid) {
            Some(check) => check.warnings.push(failure.to_string()),
            None => return Err(failure),
        }
    }
    let path_if_present = |file: PathBuf| {
        let name = file.file_name()?;
        if !file.is_file() {
            return None;
        }
        Some(path.join(name).display().to_string())
    };
    let context = summary::SummaryContext {
        counterexample: path_if_present(folder.counterexample()),
        report: path_if_present(folder.report()),
        replay: Some(path.display().to_string()),
        seed: judged.recorded.plan.as_ref().map(|plan| plan.seed.to_string()),
        ..summary::SummaryContext::default()
    };
    Ok((judged, context))
}
