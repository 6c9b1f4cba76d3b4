//! `harness serve`: lists the runs and nights of a folder in a browser.

use crate::args::ServeArgs;
use crate::server;
use records::values::exit::{Exit, Failure};

/// Serves until the process is stopped.
///
/// # Errors
/// When the folder does not exist, or the port cannot be used.
pub(super) fn execute(args: &ServeArgs) -> Result<Exit, Failure> {
    if !args.results.is_dir() {
        return Err(Failure::usage(format!("there is no folder {}", args.results.display()))
            .hint("`harness serve DIR` names the folder that holds the runs"));
    }
    server::serve(&args.results, args.port)
}
