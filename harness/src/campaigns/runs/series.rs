//! Executes a series of runs, as a night of one command.
//!
//! Each run has its own folder and the next seed. The worst exit code wins, so a violation is never hidden by a later
//! run. With `--until-failure`, the first run that is invalid or could not be judged ends the series.

use super::single::{announce, context};
use crate::args::RunArgs;
use crate::campaigns::batch::{
    Campaign, Demand, Jobs, RunCommand, RunEnd, RunOrder, Steering, drive, failed_code, trials,
};
use crate::campaigns::nights::journal::{JournalLine, JournalWriter, NightHeader};
use crate::campaigns::nights::plan::RunId;
use crate::campaigns::nights::record::RunRecord;
use crate::campaigns::nights::runs::{NightRuns, StartedRun};
use crate::campaigns::nights::series::{self, SeriesCounts};
use crate::exact;
use engine::Signals;
use plans::Plan;
use records::values::exit::{Exit, Failure};
use records::{RunFolder, point_latest};
use report::terminal::style::Style;
use report::terminal::{self, Terminal, summary};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use verdict::trials::RunRow;
use verdict::{VerdictDocument, judging};

/// Runs until `--count` is reached or, with `--until-failure`, until a run fails.
pub(crate) fn run_series(args: &RunArgs, first: &Plan, signals: &Signals) -> Result<Exit, Failure> {
    let is_quiet = args.output.quiet;
    let is_series = true;
    announce(first, &Terminal::new(is_quiet), is_series);
    if let Some(mut text) = first.chosen_settings(&args.request) {
        if args.replay.is_none() {
            text += " (for run 1; each seed chooses again)";
        }
        terminal::announce(is_quiet, "Choosing", &text);
    }

    // Readers of `--json` expect a verdict, even if no run can start.
    let mut campaign = Series::new(args, first).inspect_err(|failure| {
        if args.output.json {
            let line = summary::json_line(&judging::error_document("", failure));
            terminal::print(&line.unwrap_or_default(), Exit::Error);
        }
    })?;
    drive(&mut campaign, &mut Jobs::at_most(args.jobs.into()), signals, is_quiet)?;
    let Series { mut worst, mut runs, decisive, .. } = campaign;

    if signals.any() {
        worst = worst.worse(Exit::Interrupted);
    } else {
        runs.writer.append(JournalLine::End)?;
    }
    // Other runs may have started after the one that ended the series.
    if let Some(name) = decisive.filter(|name| !name.is_empty())
        && let Err(error) = point_latest(&args.results, &name)
    {
        terminal::failure(&error.into());
    }

    let text = series::publish(runs.journal(), &Style::stdout());
    Ok(if args.output.json { worst } else { terminal::print(&text, worst) })
}

/// A line of `--json`. Readers expect a verdict in every line, so the counts have no line of their own.
#[derive(Serialize)]
struct JsonLine<'a> {
    #[serde(flatten)]
    document: &'a VerdictDocument,
    series: SeriesCounts,
}

/// The campaign of a series.
struct Series<'a> {
    args: &'a RunArgs,
    first: &'a Plan,
    runs: NightRuns,
    /// The numbers of the runs that have not started yet. They count from 0.
    waiting: Range<u64>,
    worst: Exit,
    /// The name of the run that has ended the series.
    decisive: Option<String>,
    /// The run that the series replays, and a hash of the files that the replays test.
    original: Option<(RunFolder, String)>,
    shown_warnings: BTreeSet<String>,
}

impl<'a> Series<'a> {
    fn new(args: &'a RunArgs, first: &'a Plan) -> Result<Self, Failure> {
        let mut command = RunCommand::of_series(std::env::args_os())?;
        command = command.with_switch("exact", args.exact.is_on);
        command = command.with_switch("new-timing", args.exact.new_timing);

        let mut steering = BTreeMap::new();
        let mut original = None;
        if let Some(path) = &args.replay {
            // The first run changes where the link `latest` leads.
            let folder = RunFolder::open(path)?;
            command = command.with("replay", folder.root().display());
            original = Some((folder, failed_code::current_version(first)));
        } else {
            steering.insert(0, Steering::new(&args.request, first));
        }

        let plan = series::plan(first.system().name(), command, first.time);
        let writer =
            JournalWriter::create_series(&args.results, NightHeader::new(&plan, first.seed))?;
        Ok(Self {
            args,
            first,
            runs: NightRuns::new(plan, writer, steering, args.moments_file()),
            waiting: 0..args.count.unwrap_or(u64::MAX),
            worst: Exit::Valid,
            decisive: None,
            original,
            shown_warnings: first.warning.iter().cloned().collect(),
        })
    }

    fn label(&self, number: u64) -> String {
        let shown = number + 1;
        self.args.count.map_or(format!("{shown}"), |count| format!("{shown}/{count}"))
    }

    fn show(&mut self, record: &RunRecord, document: &VerdictDocument) {
        let output = self.args.output;
        let folder = self.runs.journal().run_folder(record);
        exact::show_comparison(&folder, output.quiet);
        // A violation counts even if its line cannot be printed.
        if let Err(failure) = self.line(record, document).and_then(|it| terminal::to_stdout(&it)) {
            terminal::failure(&failure);
        }

        // A warning may limit a pass. Beside a failure, it mostly tells of a consequence.
        if document.failures.is_empty() {
            for warning in document.checks.iter().flat_map(|check| &check.warnings) {
                let is_new = self.shown_warnings.insert(warning.clone());
                terminal::announce(output.quiet || !is_new, "Warning", warning);
            }
        } else if Terminal::is_verbose() && !output.json {
            let context = context(self.first, &folder);
            let proof = summary::first_failure(document, &context, &Style::stdout());
            terminal::print(&proof, Exit::Invalid);
        }
    }

    fn line(&self, record: &RunRecord, document: &VerdictDocument) -> Result<String, Failure> {
        let journal = self.runs.journal();
        if self.args.output.json {
            let line =
                serde_json::to_string(&JsonLine { document, series: series::counts(journal) });
            return line.map(|text| text + "\n").map_err(|error| {
                Failure::environment(format!("cannot write the verdict: {error}"))
            });
        }

        let mut label = self.label(record.id.repetition);
        if record.faults.is_some() {
            label += " · steered";
        }
        if let Some(rate) = record.lowered_rates.last() {
            label += &format!(" · rate lowered to {rate}");
        }
        if record.has_slower_timers {
            label += " · slower timers";
        }
        let place = journal.run_folder(record).root().to_string_lossy().into_owned();
        Ok(summary::one_line(document, &label, &record.seed, &place, &Style::stdout()))
    }
}

impl Campaign for Series<'_> {
    type Tag = StartedRun;

    fn next(&mut self) -> Result<Option<RunOrder<StartedRun>>, Failure> {
        let Some(repetition) = self.waiting.next() else { return Ok(None) };
        let label = self.label(repetition);
        let id = RunId { repetition, combination: 0 };
        Ok(Some(self.runs.order(id, &label, self.args.output.quiet)))
    }

    fn add(&mut self, run: StartedRun, end: RunEnd) -> Result<(), Failure> {
        if end.is_void() {
            // Only this process may stop a run without ending the series.
            if self.decisive.is_none() {
                self.worst = self.worst.worse(end.exit);
            }
            return Ok(());
        }

        let RunEnd { document, exit, errors } = end;
        let record = self.runs.add(&run, &document)?;
        if let Some((original, code)) = &self.original {
            let folder = self.runs.journal().run_folder(&record);
            trials::append(original, &RunRow::new(original, &folder, &document, "", code));
        }
        self.show(&record, &document);
        if matches!(exit, Exit::Usage | Exit::Error) {
            terminal::to_stderr(&errors);
        }

        self.worst = self.worst.worse(exit);
        let has_failed = matches!(exit, Exit::Invalid | Exit::Error);
        if exit == Exit::Usage || (self.args.until_failure && has_failed) {
            self.decisive.get_or_insert(document.run);
        }
        Ok(())
    }

    fn demand(&self) -> Demand {
        if self.decisive.is_some() { Demand::Stop } else { Demand::Runs }
    }
}
