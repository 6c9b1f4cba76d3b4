//! `harness merge`: merges the shards of a night, and writes its page.

use crate::args::MergeArgs;
use crate::campaigns::nights::merge::merge;
use crate::campaigns::nights::publish;
use records::values::exit::{Exit, Failure};

/// Merges shards into one night, and writes its page.
///
/// # Errors
/// When the folders are not the shards of one night, or the night's folder cannot be written.
pub(super) fn execute(args: &MergeArgs) -> Result<Exit, Failure> {
    let journal = merge(&args.shards, &args.results, args.output.quiet)?;
    publish(&journal, &args.results, args.output)
}
