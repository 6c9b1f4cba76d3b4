//! A failure on a crash state needs no schedule. Its run is only replayed up to that state, so that `retest` has a rate.

use crate::args::ShrinkArgs;
use crate::campaigns::runs::retest::{PlaySettings, measure_rate};
use records::RunFolder;
use records::values::exit::{Exit, Failure};
use report::terminal;
use report::terminal::style::Style;
use verdict::failures::Finding;

/// Measures and prints how often the run in `folder` has the `wanted` failure.
pub(super) fn measure(
    folder: &RunFolder,
    wanted: &Finding,
    args: &ShrinkArgs,
) -> Result<Exit, Failure> {
    let settings =
        PlaySettings { jobs: args.jobs, budget: args.budget, is_quiet: args.output.quiet };
    let rate = measure_rate(folder, wanted, settings)?;
    let text = if args.output.json {
        let document = serde_json::json!({
            "format": 1, "runs": rate.runs, "failures": rate.failures, "id": wanted.id(),
        });
        format!("{document:#}\n")
    } else {
        let label = if rate.is_known() { "Shrunk" } else { "Unfinished" };
        let result = format!(
            "Failed in {} of {} runs; a crash state needs no schedule",
            rate.failures, rate.runs
        );
        Style::stdout().labelled(label, &result) + "\n"
    };
    Ok(terminal::print(&text, if rate.is_known() { Exit::Valid } else { Exit::Unknown }))
}
