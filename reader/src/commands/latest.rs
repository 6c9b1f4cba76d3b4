//! The run that a command uses if the user names none.

use crate::output::terminal;
use records::values::exit::Failure;
use std::path::{Path, PathBuf};

/// The default of every argument that names a run. Like any name of a run, it is looked up in `results`.
pub const LATEST: &str = "latest";

/// Returns the path of `run`, which differs from it only for [`LATEST`].
#[must_use]
pub fn resolve(run: &Path) -> PathBuf {
    let is_in_results = run == Path::new(LATEST) && !run.exists();
    if is_in_results { Path::new("results").join(run) } else { run.to_owned() }
}

/// If `run` is [`LATEST`], says on stderr which run that is.
///
/// # Errors
/// When there is no run yet.
pub fn announce(run: &Path, quiet: bool) -> Result<(), Failure> {
    if run != Path::new(LATEST) {
        return Ok(());
    }
    let link = resolve(run);
    if !link.exists() {
        return Err(Failure::usage("there is no latest run: results/latest does not exist")
            .hint("name what to read, or start a run with `harness run`"));
    }

    let folder = link.read_link().map_or(link.clone(), |name| link.with_file_name(name));
    terminal::announce(quiet, "Using", &format!("the latest run, {}", folder.display()));
    Ok(())
}
