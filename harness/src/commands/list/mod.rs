//! `harness list`: the available workloads, faults, systems and bugs, and the runs so far.

mod groups;

use crate::args::{ListArgs, ListTopic};
use faults::Fault;
use records::values::exit::{Exit, Failure};
use records::values::text::counted;
use records::{RunFolder, list_runs};
use report::commands::pager;
use report::terminal::style::Style;
use report::terminal::{self, listing};
use std::io::IsTerminal;
use std::path::Path;
use verdict::judging::read_verdict;

/// Prints the list that `args` names.
pub(super) fn execute(args: &ListArgs) -> Result<Exit, Failure> {
    let rows = rows(args.what, &args.results)?;
    let style = Style::stdout();

    match groups::of(args.what) {
        None => terminal::to_stdout(&listing::render(&rows, &style))?,
        Some(groups) if std::io::stdout().is_terminal() => {
            let style = Style { colour: false, ..style };
            let section = |(heading, rows): (&str, Vec<(String, String)>)| {
                let indented = Vec::from_iter(
                    rows.into_iter().map(|(name, about)| (format!("  {name}"), about)),
                );
                format!("{heading}:\n{}", listing::render(&indented, &style))
            };
            pager::show(
                &Vec::from_iter(groups::arrange(groups, rows).into_iter().map(section)).join("\n"),
            )?;
        }
        // Scripts take the first word of each line as a name, so the group follows it.
        Some(groups) => {
            let mut labelled = Vec::new();
            for (heading, rows) in groups::arrange(groups, rows) {
                labelled.extend(
                    rows.into_iter().map(|(name, about)| (name, format!("{heading}: {about}"))),
                );
            }
            terminal::to_stdout(&listing::render(&labelled, &style))?;
        }
    }
    Ok(Exit::Valid)
}

/// Returns the rows of a list: a name, and one sentence about it.
///
/// # Errors
/// When the results folder cannot be read.
pub(super) fn rows(what: ListTopic, results: &Path) -> Result<Vec<(String, String)>, Failure> {
    let named = |name: &str, about: &str| (name.to_owned(), about.to_owned());
    Ok(match what {
        ListTopic::Workloads => workloads::all()
            .iter()
            .map(|workload| named(workload.name(), workload.about()))
            .collect(),
        ListTopic::Faults => {
            let here = |fault: &&dyn Fault| (fault.name().to_owned(), about_fault(*fault));
            faults::registry::all().iter().map(here).collect()
        }
        ListTopic::Systems => {
            let own = named("FILE.toml", "yours, described in a file: `harness help system-file`");
            plans::catalog::all()
                .iter()
                .map(|system| named(system.name(), &system.profile().about))
                .chain([own])
                .collect()
        }
        ListTopic::Bugs => plans::catalog::all()
            .iter()
            .flat_map(|system| &system.profile().bugs)
            .map(|bug| named(bug.name, bug.about))
            .collect(),
        ListTopic::Runs => {
            let runs = list_runs(results).map_err(|e| Failure::usage(e.to_string()))?;
            runs.iter().map(|run| (run.name(), about(run))).collect()
        }
    })
}

/// Describes a fault: its effect, its requirements, whether this machine meets them, and why `all`
/// may leave it out, if so.
fn about_fault(fault: &dyn Fault) -> String {
    let mut about = fault.class().about.to_owned();
    if let Some(needs) = fault.class().power.needs() {
        about.push_str(&match mechanisms::check_machine(fault.class().power) {
            Ok(()) => format!(" [works on this machine; uses {needs}]"),
            Err(why) => format!(" [does not work on this machine: it needs {needs}; {why}]"),
        });
    }
    if let Some(why) = fault.class().left_out_of_all {
        about.push_str(&format!(" [`--faults all` may leave it out: {why}]"));
    }
    about
}

/// Describes a run: its verdict and the number of its operations.
fn about(run: &RunFolder) -> String {
    match read_verdict(run) {
        None => "no verdict".to_owned(),
        Some(document) if document.provisional => "not finished".to_owned(),
        Some(document) => {
            let operations = counted(document.totals().total(), "operation");
            format!("{:<7}  {operations}", document.verdict.to_string())
        }
    }
}
