//! Names this program in printed commands, so that they can be pasted.
//!
//! All code writes `harness`, and files and JSON keep that word. On the terminal, `Style` replaces it in commands and
//! hints by the word that started this process, such as `target/debug/harness`. Other text may quote a user or a
//! server, and stays as it is.

use super::wrap;
use records::values::text::shell_path;
use std::env;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

const NAME: &str = "harness";

static PROGRAM: OnceLock<Program> = OnceLock::new();

struct Program {
    /// A path, or a name that the shell finds on the `PATH`.
    path: PathBuf,
    /// The commands that only the whole program has, separated by spaces.
    absent: &'static str,
}

/// Makes printed commands start this program, except for the `absent` ones. A test that embeds the library is another
/// program, and does not call this.
pub fn register(absent: &'static str) {
    let Some(path) = env::args_os().next().map(PathBuf::from) else { return };
    if path.to_str().is_some_and(|path| path != NAME) && !is_first_on_path(&path) {
        PROGRAM.get_or_init(|| Program { path, absent });
    }
}

fn is_first_on_path(program: &Path) -> bool {
    let Ok(first) = which::which_global(NAME) else { return false };
    // A relative entry stops working after a `cd`.
    first.is_absolute() && first.canonicalize().ok() == program.canonicalize().ok()
}

/// Returns the path or name that starts this program in the current folder.
pub fn path() -> &'static Path {
    PROGRAM.get().map_or(Path::new(NAME), |program| &program.path)
}

/// Returns the shell word that starts this program in the current folder.
pub fn word() -> String {
    quoted(path())
}

/// Returns the shell word that starts this program in any folder.
pub fn word_after_cd() -> String {
    let is_name = path().components().count() == 1;
    match std::path::absolute(path()) {
        Ok(absolute) if !is_name => quoted(&absolute),
        _ => word(),
    }
}

fn quoted(path: &Path) -> String {
    shell_path(&path.to_string_lossy())
}

/// Names this program in a shell command.
pub fn in_command(command: &str) -> String {
    PROGRAM.get().map_or(command.to_owned(), |program| program.in_command(command))
}

/// Names this program in each command that a text of the harness has in backticks.
pub fn in_advice(text: &str) -> String {
    let rename = |part: &str| match part.split_once('`') {
        Some((before, command)) => format!("{before}`{}", in_command(command)),
        None => part.to_owned(),
    };
    wrap::split_outside_backticks(text).map(rename).collect()
}

/// Names this program in a usage error. Such an error quotes the user first, and gives its advice after a semicolon.
pub(super) fn in_usage_error(message: &str) -> String {
    let mut parts = wrap::split_outside_backticks(message);
    parts.find(|part| part.ends_with("; "));
    let advice: String = parts.collect();
    message[..message.len() - advice.len()].to_owned() + &in_advice(&advice)
}

impl Program {
    fn in_command(&self, command: &str) -> String {
        let Some((before, arguments)) = command.split_once("harness ") else {
            return command.to_owned();
        };
        let is_program = matches!(before, "" | "sudo " | "NAME=VALUE ") || before.ends_with(" | ");
        let verb = arguments.split([' ', '`']).next();
        let is_absent = self.absent.split_whitespace().any(|name| Some(name) == verb);
        if !is_program || is_absent {
            return command.to_owned();
        }
        format!("{before}{} {arguments}", quoted(&self.path))
    }
}

#[cfg(test)]
mod tests {
    use super::Program;

    #[test]
    fn only_the_program_of_a_command_that_it_has_is_replaced() {
        let reader = Program { path: "a b/reader".into(), absent: "run shrink" };
        for (command, printed) in [
            ("harness logs harness -v", r"a\ b/reader logs harness -v"),
            ("xz -dc FILE | harness check -", r"xz -dc FILE | a\ b/reader check -"),
            // The reader has no `shrink`.
            ("harness shrink RUN", "harness shrink RUN"),
            // Here `harness` is an argument.
            ("gdb harness core", "gdb harness core"),
        ] {
            assert_eq!(reader.in_command(command), printed);
        }
    }
}
