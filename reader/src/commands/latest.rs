//! The run that a command uses if the user names none.

use crate::output::terminal;
use records::values::exit::Failure;
use std::path::Path;

/// The default of every argument that names a run. Like any name of a run, it is looked up in `results`.
pub const LATEST: &str = "latest";

/// If `run` is [`LATEST`], says on stderr which run that is.
///
/// # Errors
/// When there is no run yet.
pub fn announce(run: &Path, quiet: bool) -> Result<(), Failure> {
    if run != Path::new(LATEST) {
        return Ok(());
    }
    let link = if run.exists() { run.to_owned() } else { Path::new("results").join(run) };
    if !link.exists() {
        return Err(Failure::usage("there is no latest run: results/latest does not exist")
            .hint("name what to read, or start a run with `harness run`"));
    }

    let folder = link.read_link().map_or(link.clone(), |name| link.with_file_name(name));
    terminal::announce(quiet, "Using", &format!("the latest run, {}", folder.display()));
    Ok(())
}
