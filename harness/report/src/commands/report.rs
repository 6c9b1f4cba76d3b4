//! `harness report`: writes the page of a run or history, or the same facts in a format for other programs.
//!
//! A run's stored verdict is reused. A history from a file, a run without a verdict, and a run that is exported as EDN
//! are judged first. Only the requested file is written.

use crate::commands::cli::{ReportArgs, ReportKind};
use crate::export::{ci, edn, trace};
use crate::page::{self, PageInputs};
use crate::terminal;
use crate::terminal::progress::{Progress, busy};
use crate::terminal::style::Style;
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use records::values::text::printable;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use verdict::Verdict;
use verdict::judging::{self, STDIN};
use workloads::ExternalModel;

/// Writes a file for each run or history in `args`. A failure does not stop the others.
///
/// # Errors
/// When the arguments contradict each other.
pub fn execute(args: &ReportArgs, model: Option<&'static ExternalModel>) -> Result<Exit, Failure> {
    if args.key.is_some() && args.kind != ReportKind::Edn {
        return Err(Failure::usage("`--key` only applies to `--as edn`"));
    }
    if args.paths.len() > 1 && args.output.is_some() {
        return Err(Failure::usage("`--output` names one file, but several inputs were given")
            .hint("without `--output`, each input gets a file of its own"));
    }

    if let [path] = &args.paths[..] {
        super::latest::announce(path, false)?;
    }

    // The glob `results/*` matches the newest run twice: by name and as `latest`.
    let mut seen = BTreeSet::new();
    let mut exit = Exit::Valid;
    for path in
        args.paths.iter().filter(|path| args.paths.len() == 1 || !super::is_beside_runs(path))
    {
        let is_new = seen.insert(fs::canonicalize(path).unwrap_or_else(|_| path.clone()));
        if is_new && let Err(failure) = export(path, args, model) {
            terminal::failure(&failure);
            exit = exit.worse(failure.exit);
        }
    }
    Ok(exit)
}

/// Renders one run or history, and writes the result to its file or to standard output.
fn export(
    path: &Path,
    args: &ReportArgs,
    model: Option<&'static ExternalModel>,
) -> Result<(), Failure> {
    let path = judging::locate(path)?;
    let target = target(&path, args)?;

    let quiet = false;
    let progress = Progress::start(quiet, busy("Reporting", path.display().to_string()));
    let mut warnings = Vec::new();
    let text = render(&load(&path, args, model)?, args, &mut warnings)?;
    drop(progress);

    if args.kind == ReportKind::Edn {
        warnings.extend(beyond_history(&path));
    }
    for warning in warnings {
        let label = Style::stderr().uncertain("warning:");
        terminal::to_stderr(&format!("{label} {}\n", printable(&warning)));
    }

    let print =
        if args.kind == ReportKind::Github { terminal::annotate } else { terminal::to_stdout };
    let Some(target) = target else { return print(&text) };
    #[expect(clippy::disallowed_methods, reason = "the user names this file")]
    fs::write(&target, text)
        .map_err(|error| unwritable(&target, &error).hint("`--output FILE` writes it elsewhere"))?;

    let style = Style::stdout();
    terminal::to_stdout(
        &(style.labelled("Wrote", &style.path(&target.display().to_string())) + "\n"),
    )
}

/// Returns a warning if the verdict of a run rests on more than the operations of its history.
fn beyond_history(path: &Path) -> Option<String> {
    let verdict = judging::read_verdict(&RunFolder::open(path).ok()?)?;
    // The first check is the workload's. The operations explain its verdict, unless it is unknown or rests on
    // malformed answers.
    let (workload, others) = verdict.checks.split_first()?;
    let workload = Some(workload).filter(|workload| {
        workload.verdict() == Verdict::Unknown || !workload.details.wrong_answers.is_empty()
    });
    let others = others.iter().filter(|check| check.verdict() != Verdict::Valid);
    let names: Vec<&str> = workload.into_iter().chain(others).map(|check| &*check.name).collect();
    (!names.is_empty()).then(|| {
        format!("the history alone may not show why the run did not pass: {}", names.join(", "))
    })
}

/// Returns the file to write, or `None` for standard output.
fn target(input: &Path, args: &ReportArgs) -> Result<Option<PathBuf>, Failure> {
    if let Some(output) = &args.output {
        if let Ok(real_output) = fs::canonicalize(output)
            && let Ok(real_input) = fs::canonicalize(input)
            && real_output == real_input
        {
            return Err(Failure::usage(format!(
                "`--output` would overwrite the input {}",
                input.display()
            )));
        }
        return Ok((output != Path::new("-")).then(|| output.clone()));
    }

    let name = match args.kind {
        ReportKind::Github => return Ok(None),
        ReportKind::Html => "report.html",
        ReportKind::Markdown => "summary.md",
        ReportKind::Junit => "junit.xml",
        ReportKind::Trace => "trace.json",
        ReportKind::Edn => "history.edn",
        ReportKind::Counterexample => "counterexample.jsonl",
    };

    if input.is_dir() {
        return Ok(Some(input.join(name)));
    }

    // The report of a history file is written next to it, as in `history.edn.report.html`.
    let mut beside =
        if input == Path::new(STDIN) { "stdin".into() } else { input.as_os_str().to_owned() };
    beside.push(format!(".{name}"));
    Ok(Some(beside.into()))
}

/// Reads a run or a history. It is judged unless the run has a stored verdict that fits `args`.
fn load(
    path: &Path,
    args: &ReportArgs,
    model: Option<&'static ExternalModel>,
) -> Result<PageInputs, Failure> {
    let options = args.history.options();
    if !path.is_dir() {
        return PageInputs::judge_file(path, &options, model);
    }

    let folder = RunFolder::open(path).map_err(|e| Failure::usage(e.to_string()))?;
    let changes_promise = options.workload.is_some()
        || options.initial.is_some()
        || options.consistency.is_some()
        || options.cas_fail_observes;
    let has_verdict = judging::read_verdict(&folder).is_some_and(|verdict| !verdict.provisional);
    // Only judging the run marks its final reads and the reads of replicas, which the exported history needs.
    let needs_judging = changes_promise || args.kind == ReportKind::Edn;

    Ok(if has_verdict && !needs_judging {
        tracing::debug!("using the stored verdict of {}", path.display());
        PageInputs::load(&folder)
    } else {
        tracing::debug!(?options, "judging {}", path.display());
        PageInputs::judge_run(&folder, &options, model)
    })
}

/// Returns the text to write, and adds to `warnings` what the format cannot say. For GitHub, also appends the
/// Markdown report to the job summary.
fn render(
    inputs: &PageInputs,
    args: &ReportArgs,
    warnings: &mut Vec<String>,
) -> Result<String, Failure> {
    let lacks = |what| {
        Failure::usage(format!("{} has no {what}", inputs.run)).details(inputs.notes.clone())
    };
    let history = || inputs.history.as_ref().ok_or_else(|| lacks("readable history"));
    let page = || page::build(inputs);

    Ok(match args.kind {
        ReportKind::Html => page::html(inputs, &page()),
        ReportKind::Markdown => page::markdown(inputs, &page()),
        ReportKind::Junit => ci::junit(&page(), inputs.plan.as_ref()),
        ReportKind::Trace => trace::trace(&page(), history()?, inputs.clock),
        ReportKind::Edn => {
            let export = edn::edn(history()?, args.key.as_deref())?;
            warnings.extend(export.warnings);
            export.text
        }
        ReportKind::Counterexample => {
            inputs.counterexample.clone().ok_or_else(|| lacks("counterexample"))?
        }
        ReportKind::Github => {
            let page = page();
            append_job_summary(&page::markdown(inputs, &page))?;
            ci::annotations(&page)
        }
    })
}

fn append_job_summary(markdown: &str) -> Result<(), Failure> {
    let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY").map(PathBuf::from) else {
        return Ok(());
    };
    let file = File::options().create(true).append(true).open(&path);
    file.and_then(|mut file| writeln!(file, "{markdown}"))
        .map_err(|error| unwritable(&path, &error))
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::environment(format!("cannot write {}: {error}", path.display()))
}
