//! Measures how reliably and how fast runs find the seeded bugs.
//!
//! Every bug gets the same faults and seeds. So does the correct cluster, as a control: its invalid runs are false
//! alarms. A hunt is executed as a night.

mod statistics;

use super::journal::NightJournal;
use super::plan::{Combination, NightPlan};
use super::record::RunRecord;
use crate::args::{HuntArgs, OutputArgs};
use crate::campaigns::batch::RunCommand;
use engine::Signals;
use records::values::duration;
use records::values::exit::{Exit, Failure};
use report::page::markdown::table;
use report::terminal;
use serde::Serialize;
use std::collections::BTreeSet;
use verdict::Verdict;

/// The runs of one bug, or of the correct cluster.
#[derive(Serialize)]
struct HuntRow<'a> {
    bug: Option<&'a str>,
    /// The runs that were judged. An unknown verdict counts as a miss, but says nothing about false alarms.
    runs: usize,
    invalid: usize,
    unknown: usize,
    /// The runs that could not be judged. They are excluded from all other figures.
    errors: usize,
    triggered: usize,
    /// The 95 % confidence interval of the share of invalid runs.
    interval: (f64, f64),
    /// The median time to detection; `None` unless most runs were invalid.
    median_seconds: Option<f64>,
}

/// Prints a row for each bug and for the correct cluster. Returns the worst of their exit codes.
pub(crate) fn publish(journal: &NightJournal, output: OutputArgs, signals: &Signals) -> Exit {
    let rows = rows(journal);
    let text = if output.json {
        format!("{:#}\n", serde_json::json!({ "format": 1, "rows": rows }))
    } else {
        let heads = [
            "bug",
            "invalid runs",
            "95 % interval",
            "median time",
            "triggered",
            "unknown or error",
        ];
        table(heads, rows.iter().map(HuntRow::cells)) + "\n"
    };
    let missed: Vec<&str> =
        rows.iter().filter(|row| row.invalid == 0).filter_map(|row| row.bug).collect();
    if !missed.is_empty() {
        terminal::announce(output.quiet, "Missed", &missed.join(", "));
    }
    let signal_exit = if signals.any() { Exit::Interrupted } else { Exit::Valid };
    let worst = rows.iter().map(HuntRow::exit).fold(signal_exit, Exit::worse);
    terminal::print(&text, worst)
}

/// Returns a row for each bug of the plan. All commands without a bug share the last row.
fn rows(journal: &NightJournal) -> Vec<HuntRow<'_>> {
    let runs_with = |bug: Option<&str>| {
        Vec::from_iter(journal.runs.iter().filter(|run| journal.command(run).value("bug") == bug))
    };
    let mut rows = Vec::new();
    for combination in &journal.header.plan.combinations {
        if let Some(bug) = combination.command.value("bug") {
            rows.push(HuntRow::new(Some(bug), runs_with(Some(bug))));
        }
    }
    rows.push(HuntRow::new(None, runs_with(None)));
    rows
}

/// Returns a night with a command for each chosen bug. The same commands without a bug come first, as controls.
pub(crate) fn plan(args: &HuntArgs) -> Result<NightPlan, Failure> {
    let mut bugs: Vec<_> =
        plans::catalog::all().iter().flat_map(|system| system.profile().bugs.clone()).collect();
    let known: Vec<&str> = bugs.iter().map(|bug| bug.name).collect();
    if let Some(name) = args.bugs.iter().find(|name| !known.contains(&name.as_str())) {
        return Err(Failure::unknown_name("bug", name, "--bugs", &known));
    }
    bugs.retain(|bug| args.bugs.is_empty() || args.bugs.iter().any(|name| name == bug.name));

    let mut correct = BTreeSet::new();
    let mut buggy = Vec::new();
    for bug in bugs {
        let mut command = RunCommand::default()
            .with("faults", &args.faults)
            .with("time", duration::text(args.time))
            .with("workload", bug.workloads.first().unwrap_or(&"kv"))
            .with_switch("fail-fast", true);
        if let Some(ppm) = bug.lease_drift_ppm {
            command = command.with("lease-drift", ppm);
        }
        command = with_layers(command, bug.name);
        correct.insert(command.clone());
        buggy.push(command.with("bug", bug.name));
    }

    let combinations =
        correct.into_iter().chain(buggy).map(|command| Combination::new(command, args.seeds));
    Ok(NightPlan {
        name: "hunt".to_owned(),
        budget: None,
        known: [].into(),
        combinations: combinations.collect::<Result<_, _>>()?,
    })
}

/// Adds the shards and relays that a cluster needs for `bug` to have an effect.
fn with_layers(mut command: RunCommand, bug: &str) -> RunCommand {
    let scaling = plans::catalog::all().iter().find_map(|system| system.profile().scaling);
    let layers = scaling.map(|scaling| (scaling.layers_of_bug)(bug)).unwrap_or_default();
    for (flag, count) in [("shards", layers.shards), ("relays", layers.relays)] {
        if let Some(count) = count {
            command = command.with(flag, count);
        }
    }
    command
}

impl<'a> HuntRow<'a> {
    fn new(bug: Option<&'a str>, records: Vec<&RunRecord>) -> Self {
        let with = |verdict| records.iter().filter(move |run| run.verdict == verdict);
        let invalid = with(Verdict::Invalid).count();
        let errors = with(Verdict::Error).count();
        let unknown = with(Verdict::Unknown).count();
        // With a bug, an unknown verdict counts as a miss. Without a bug it says nothing about false alarms, and is
        // left out.
        let runs = records.len() - errors - if bug.is_none() { unknown } else { 0 };
        Self {
            bug,
            runs,
            invalid,
            unknown,
            errors,
            triggered: records.iter().filter(|run| run.is_bug_triggered).count(),
            interval: statistics::interval(invalid, runs),
            median_seconds: statistics::median(
                with(Verdict::Invalid).map(|run| run.seconds).collect(),
                runs,
            ),
        }
    }

    /// A false alarm is invalid, and a row of only errors is an error. A missed bug or an undecided control is unknown.
    fn exit(&self) -> Exit {
        match (self.bug, self.invalid) {
            (None, 1..) => Exit::Invalid,
            _ if self.errors > 0 && self.runs + self.unknown == 0 => Exit::Error,
            (_, 0) if self.bug.is_some() || self.runs == 0 || self.unknown + self.errors > 0 => {
                Exit::Unknown
            }
            _ => Exit::Valid,
        }
    }

    fn cells(&self) -> [String; 6] {
        let (low, high) = self.interval;
        [
            self.bug.unwrap_or("none (false alarms)").to_owned(),
            format!("{}/{}", self.invalid, self.runs),
            format!("{}–{}%", (low * 100.0).floor(), (high * 100.0).ceil()),
            self.median_seconds.map_or("–".to_owned(), |seconds| format!("{seconds:.1}s")),
            self.triggered.to_string(),
            (self.unknown + self.errors).to_string(),
        ]
    }
}
