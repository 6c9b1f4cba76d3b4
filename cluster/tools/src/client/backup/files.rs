//! `harness backup`: verifies and restores backup files, and makes one from a stopped node.

use super::{Printer, failure, text};
use crate::node::backup_files::{self, Target};
use records::values::exit::{Exit, Failure};
use serde_json::json;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};

const AFTER_HELP: &str = "\
`harness client backup` takes a backup, and `harness help backups` says what a restore promises.

Exit codes: 0 done; 1 the backup is cut or damaged; 254 bad arguments; 255 anything else.";

/// `harness backup`.
#[derive(Clone, Debug, clap::Args)]
#[command(after_help = AFTER_HELP)]
pub struct Args {
    /// Print the result, or an error, as one line of JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(subcommand)]
    command: FileCommand,
}

#[derive(Clone, Debug, clap::Subcommand)]
enum FileCommand {
    /// Check every byte of a backup, and say what it holds
    Verify {
        /// The backup
        file: PathBuf,
    },
    /// Write the data directories of a new cluster that has the keys of a backup
    Restore(RestoreArgs),
    /// Make a backup from the data directory of a stopped node, after a lost majority
    Salvage {
        /// The file to write; it must not exist
        file: PathBuf,
        /// Number of the node
        #[arg(long, value_name = "N")]
        id: u64,
        /// Data directory of the node
        #[arg(long, value_name = "DIR")]
        data: PathBuf,
    },
}

#[derive(Clone, Debug, clap::Args)]
struct RestoreArgs {
    /// The backup
    file: PathBuf,
    /// A new or empty directory; it gets the data directories node-1, node-2 and so on
    #[arg(long, value_name = "DIR")]
    data: PathBuf,
    /// Number of a node of the new cluster, and its address for other nodes; once for each [default: 1]
    #[arg(long = "founder", value_name = "N[=ADDRESS]", value_parser = parse_founder)]
    founders: Vec<(u64, Option<SocketAddr>)>,
    /// The revision to restore [default: the last one in the backup]
    #[arg(long, value_name = "N")]
    revision: Option<u64>,
}

/// Executes a command.
pub fn execute(args: Args) -> Result<Exit, Failure> {
    let printer = Printer { is_json: args.json };
    let (file, summary) = match &args.command {
        FileCommand::Verify { file } => (file, backup_files::verify(file, text::progress())),
        FileCommand::Salvage { file, id, data } => (file, salvage(data, *id, file)),
        FileCommand::Restore(args) => return restore(printer, args),
    };
    let summary = summary.map_err(failure)?;
    printer.print(&text::summary(file, &summary), &json!(summary)).map(|()| Exit::Valid)
}

fn salvage(
    data: &Path,
    id: u64,
    file: &Path,
) -> Result<backup_files::Summary, backup_files::BackupError> {
    use report::terminal::progress::{Progress, busy};
    let _progress = Progress::start(false, busy("Copying", data.display().to_string()));
    backup_files::salvage(data, id, file)
}

fn restore(printer: Printer, args: &RestoreArgs) -> Result<Exit, Failure> {
    if args.data.to_str().is_none() {
        return Err(Failure::usage("the name of the directory in `--data` is not UTF-8"));
    }
    let mut target = Target::new(&args.data);
    target.revision = args.revision;
    // The named founders replace the default one.
    if !args.founders.is_empty() {
        target.founders = BTreeMap::new();
    }
    for &(id, address) in &args.founders {
        if target.founders.insert(id, address).is_some() {
            return Err(Failure::usage(format!("node {id} is given twice in `--founder`")));
        }
    }
    let restored = backup_files::restore(&args.file, &target, text::progress()).map_err(failure)?;
    printer.print(&text::restored(&target, &restored), &json!(restored)).map(|()| Exit::Valid)
}

fn parse_founder(text: &str) -> Result<(u64, Option<SocketAddr>), String> {
    let wrong = || format!("`{text}` is not like `2` or `2=127.0.0.1:7102`");
    let (id, address) = match text.split_once('=') {
        Some((id, address)) => (id, Some(address.parse().map_err(|_| wrong())?)),
        None => (text, None),
    };
    let id = id.parse().map_err(|_| wrong())?;
    Ok((id, address))
}
