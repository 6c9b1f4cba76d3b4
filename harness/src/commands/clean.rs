//! `harness clean`: removes what dead runs have left in the container engine, and empties the cache.
//!
//! The supervisor of every run with containers ends with this command, and names its own run by hidden flags.

use crate::args::CleanArgs;
use crate::exact;
use deploy::containers::{Docker, Leftover, leftovers};
use records::values::exit::{Exit, Failure};
use records::values::text::printable;
use report::terminal;

/// Removes everything of dead runs, and prints what was removed and what was kept.
pub(super) fn execute(args: &CleanArgs) -> Result<Exit, Failure> {
    let docker = Docker::default();
    let is_called_by_supervisor = args.removal.project.is_some();
    if is_called_by_supervisor {
        return args.removal.execute(&docker).map(|_| Exit::Valid).map_err(Failure::environment);
    }

    let say = |line: String| terminal::to_stdout(&format!("{}\n", printable(&line)));
    let removed_caches = exact::clear_cache()?;
    for summary in &removed_caches {
        say(summary.clone())?;
    }
    // A machine without `docker` has nothing else to clean.
    if !removed_caches.is_empty() && which::which("docker").is_err() {
        return Ok(Exit::Valid);
    }

    let runs = leftovers(&docker).map_err(|why| {
        Failure::environment(why)
            .hint("`harness clean` needs the `docker` program and the right to use its engine")
    })?;
    if runs.is_empty() && removed_caches.is_empty() {
        say("No run has left anything.".to_owned())?;
    }

    let mut errors = Vec::new();
    for (project, leftover) in runs {
        match leftover {
            Leftover::Kept(why) => say(format!("Kept {project}: {why}"))?,
            Leftover::Dead(removal) => match removal.execute(&docker) {
                Ok(removed) => {
                    for (kind, name) in &removed {
                        say(format!("Removed {} {name}", kind.noun()))?;
                    }
                }
                Err(why) => errors.push(format!("{project}: {why}")),
            },
        }
    }

    if errors.is_empty() {
        return Ok(Exit::Valid);
    }
    Err(Failure::environment("not everything could be removed").details(errors))
}
