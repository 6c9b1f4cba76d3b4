//! `harness help`, with all commands of the program.

use records::values::exit::Failure;

/// Returns the manual page or command help named `topic`. Without a topic, returns the general help
/// and a list of the manual's pages.
///
/// # Errors
/// When there is neither a page nor a command of that name.
pub fn help(topic: Option<&str>) -> Result<String, Failure> {
    reader::commands::help::help(crate::args::command(), topic)
}
