//! The run that a command uses if the user names none.

use crate::terminal;
use records::values::exit::Failure;
use std::path::{Path, PathBuf};

/// The default of every argument that names a run. Like any name of a run, it is looked up in `results`.
pub const LATEST: &str = "latest";

/// Returns the path of `run`, which differs from it only for [`LATEST`].
#[must_use]
pub fn resolve(run: &Path) -> PathBuf {
    resolve_in(Path::new("results"), run)
}

/// Like [`resolve`], for runs in the folder `results`.
#[must_use]
pub fn resolve_in(results: &Path, run: &Path) -> PathBuf {
    let is_in_results = run == Path::new(LATEST) && !run.exists();
    if is_in_results { results.join(run) } else { run.to_owned() }
}

/// If `run` is [`LATEST`], says on stderr which run that is.
///
/// # Errors
/// When there is no run yet.
pub fn announce(run: &Path, quiet: bool) -> Result<(), Failure> {
    announce_in(Path::new("results"), run, quiet)
}

/// Like [`announce`], for runs in the folder `results`.
///
/// # Errors
/// When there is no run yet.
pub fn announce_in(results: &Path, run: &Path, quiet: bool) -> Result<(), Failure> {
    if run != Path::new(LATEST) {
        return Ok(());
    }
    let link = resolve_in(results, run);
    if !link.exists() {
        return Err(Failure::usage(format!(
            "there is no latest run: {} does not exist",
            link.display()
        ))
        .hint("name what to read, or start a run with `harness run`"));
    }

    let folder = link.read_link().map_or(link.clone(), |name| link.with_file_name(name));
    terminal::announce(quiet, "Using", &format!("the latest run, {}", folder.display()));
    Ok(())
}
