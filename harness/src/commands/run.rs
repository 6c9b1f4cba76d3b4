//! `harness run`: executes one run, or a series.

use crate::args::RunArgs;
use crate::campaigns::nights::series;
use crate::campaigns::runs::{first_plan, run_series, run_single};
use crate::exact;
use crate::scaffold;
use deploy::supervisor::open_files;
use engine::Signals;
use plans::Plan;
use records::values::exit::{Exit, Failure};
use records::{ResultsError, check_latest, moments};
use report::commands::latest;
use report::page::markup::is_document;
use report::terminal;
use std::path::Path;

/// Executes the runs that `args` describes and prints their results.
///
/// # Errors
/// When the arguments do not resolve to a valid plan, or when the only run could not be judged.
pub(crate) fn execute(args: &RunArgs) -> Result<Exit, Failure> {
    args.check_count()?;
    let mut replay = args.replay.clone();
    if let Some(run) = &mut replay {
        latest::announce_in(&args.results, run, args.output.quiet)?;
        *run = latest::resolve_in(&args.results, run);
    }

    let args = RunArgs { replay, ..args.clone() };
    let args = &args.completed()?;
    exact::check_tools(&args.exact)?;
    if args.jobs > 1 && !args.is_series() {
        return Err(Failure::usage("`--jobs` needs a series of runs")
            .hint("add `--count N` or `--until-failure`"));
    }

    check_latest(&args.results)?;
    if args.is_series() {
        check_series_page(&args.results)?;
    }

    let first =
        first_plan(args).map_err(|failure| scaffold::advise(failure, &args.request.system))?;

    // The file is read here only to refuse a damaged one before any run starts.
    if let Some(path) = args.moments_file().filter(|path| path.exists()) {
        let hint = "remove the file, or name another with `--moments`";
        moments::read_shared(&path, "")
            .map_err(|error| Failure::usage(error.to_string()).hint(hint))?;
    }

    // The emulated machine has a limit of its own.
    if !args.exact.is_on {
        open_files::provide_for(&first)?;
    }
    if args.capture {
        check_capture(&first)?;
    }
    for note in &first.host_notes() {
        terminal::announce(args.output.quiet, "Connected", note);
    }

    let signals = Signals::listen()?;
    if args.is_series() {
        run_series(args, &first, &signals)
    } else {
        run_single(args, &first, &signals)
    }
}

/// Refuses a folder in which a series would replace a page that no series has written.
fn check_series_page(results: &Path) -> Result<(), ResultsError> {
    let path = results.join(series::PAGE);
    let Ok(about) = path.symlink_metadata() else { return Ok(()) };
    if about.is_file() && std::fs::read_to_string(&path).is_ok_and(|text| is_document(&text)) {
        return Ok(());
    }
    Err(ResultsError::Foreign(path))
}

/// Refuses `--capture` for a run without a packet network.
fn check_capture(plan: &Plan) -> Result<(), Failure> {
    let refuse =
        |why: &str| Failure::usage(format!("`--capture` needs the packet network, but {why}"));
    if let Some(why) = &plan.shared_network {
        let hint = "`harness help platforms` says what the packet network needs";
        return Err(refuse(&format!("the nodes share this machine's network: {why}")).hint(hint));
    }
    if plan.system().profile().nodes.addressing == systems::Addressing::Pairs {
        let why = format!(
            "the nodes of `{}` talk through proxies, which carry no single packets",
            plan.system
        );
        return Err(refuse(&why).hint("leave it out: the report of a failure shows their messages"));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use report::page::markup::document;

    #[test]
    fn a_series_replaces_only_the_page_of_a_series() {
        let page = document("a series", maud::html! {}, None, "");
        let own_notes = "<!DOCTYPE html><html lang=\"en\">notes";
        for (text, is_replaced) in [(page.as_str(), true), (own_notes, false)] {
            let results = tempfile::tempdir().unwrap();
            std::fs::write(results.path().join(series::PAGE), text).unwrap();
            assert_eq!(check_series_page(results.path()).is_ok(), is_replaced, "{text}");
        }
    }
}
