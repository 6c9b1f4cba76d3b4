//! `harness client backup`, and `harness backup` for the files that it writes.
//!
//! This file takes a backup from a running cluster. `files` has the commands that need no cluster, and `text` describes
//! a backup and the progress of both. The work is done by `cluster/src/backup`.

pub mod files;
mod text;

use super::endpoints::Endpoints;
use super::printer::Printer;
use crate::node::backup_files::{self, BackupError, Source};
use engine::StopHandlers;
use records::values::exit::{Exit, Failure};
use std::io::ErrorKind;
use std::path::PathBuf;

/// `harness client backup`.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct BackupArgs {
    /// The file to write; it must not exist
    file: PathBuf,
    /// Go on to archive every later write, until SIGINT, SIGTERM or SIGHUP
    #[arg(long)]
    follow: bool,
}

/// Takes a backup. A signal ends an archive normally, and cancels a copy of the state.
pub(super) async fn execute(
    endpoints: &Endpoints,
    printer: Printer,
    args: BackupArgs,
) -> Result<Exit, Failure> {
    endpoints.require_reference("backups")?;

    let mut signals = StopHandlers::install()
        .map_err(|e| Failure::environment(format!("cannot handle signals: {e}")))?;
    let mut is_stopped = false;
    let stop = async {
        signals.next().await;
        is_stopped = true;
    };

    let mut source = Source::new(endpoints.addresses.clone());
    source.timeout = endpoints.timeout;
    source.follow = args.follow;
    let summary = match backup_files::take(&source, &args.file, stop, text::progress()).await {
        Err(error @ BackupError::Unavailable(_)) if is_stopped => {
            return Err(Failure {
                exit: Exit::Interrupted,
                ..Failure::environment(error.to_string())
            });
        }
        result => result.map_err(failure)?,
    };

    printer.print(&text::summary(&args.file, &summary), &serde_json::json!(summary))?;
    Ok(Exit::Valid)
}

/// Gives an error its exit code and its remedy.
fn failure(error: BackupError) -> Failure {
    let message = error.to_string();
    match error {
        BackupError::Damaged { .. } => {
            let failure = Failure { exit: Exit::Invalid, ..Failure::environment(message) };
            failure.hint("use another copy of this backup, or an older backup")
        }
        BackupError::Refused(_) => Failure::usage(message),
        BackupError::Io { source, .. }
            if matches!(source.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) =>
        {
            Failure::usage(message)
        }
        BackupError::Unavailable(_) => Failure::environment(message).hint(
            "a majority of the nodes must run; if it is lost for good, see `harness backup salvage`",
        ),
        BackupError::Behind { .. } => Failure::environment(message).hint(
            "start a new backup; nodes with a longer `--snapshot-tail` wait longer for an archive",
        ),
        _ => Failure::environment(message),
    }
}
