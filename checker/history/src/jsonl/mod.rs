//! The file format of a history: JSON Lines with a header and then one event per line.
//!
//! If a writer is killed in the middle of a line, the file ends with an incomplete object. The
//! reader drops that line and reports it. Blank lines and a byte order mark before the header are
//! skipped, because some editors add them. Any other malformed line is refused, because skipping it
//! could lose evidence. The error gives the line, the column and what was expected.

mod blocks;
pub(crate) mod parse;
mod read;
mod scan;
mod write;

pub use blocks::LineBlocks;
pub use read::{read_jsonl, read_jsonl_parallel};
pub use scan::scan_event;
pub use write::{Writer, write_counterexample};

/// The maximum length of a line, in bytes. Events are much shorter, but a file in another format
/// may reach this limit.
pub const LONGEST_LINE_BYTES: u64 = 64 << 20;

#[cfg(test)]
mod tests;
