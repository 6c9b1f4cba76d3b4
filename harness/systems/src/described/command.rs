//! Commands in a system's file.
//!
//! A command is either a list of words or a line for `sh`. In a list, placeholders such as `{node}`
//! are replaced. A line is passed to `sh` unchanged, because braces have a meaning there. Both
//! forms receive the same values as environment variables: `{data}` is also `HARNESS_DATA`.
//!
//! With a compose file, `{ in = "SERVICE", run = COMMAND }` runs either form in a container.

use super::template::{self, Names, Piece, Scope};
use super::values::{Values, variable_of};
use crate::NodeCommand;
use history::NodeId;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The value of `in` for the container of the node that a command belongs to.
pub(super) const OWN_CONTAINER: &str = "{node}";

/// A command whose placeholders are all known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Command {
    /// A program and its arguments.
    Words(Vec<String>),
    /// A line for `sh`.
    Line(String),
    /// A command that runs in the first container of a service, or in [`OWN_CONTAINER`].
    InService(String, Box<Command>),
}

impl Command {
    /// Returns the words or the line, as the file has them.
    pub(super) fn texts(&self) -> &[String] {
        match self {
            Self::Words(words) => words,
            Self::Line(line) => std::slice::from_ref(line),
            Self::InService(_, command) => command.texts(),
        }
    }

    /// Creates a command from a list of words.
    ///
    /// # Errors
    /// The list is empty, or a word contains a placeholder that is not among the names.
    pub(super) fn of_words(words: Vec<String>, names: Names<'_>) -> Result<Self, String> {
        if words.first().is_none_or(|program| program.is_empty()) {
            return Err("expected a program as the first word".to_owned());
        }
        words.iter().try_for_each(|word| check_word(word, names))?;
        Ok(Self::Words(words))
    }

    /// Creates a command from a line for `sh`.
    ///
    /// # Errors
    /// The line is empty.
    pub(super) fn of_line(line: String) -> Result<Self, String> {
        if line.trim().is_empty() || line.contains('\0') {
            return Err("expected a list of words, or one line for `sh`".to_owned());
        }
        Ok(Self::Line(line))
    }

    /// Moves the command into a container of `service`.
    ///
    /// # Errors
    /// The command is in a container already, or it belongs to no node and names the node's container.
    pub(super) fn in_service(self, service: &str, names: Names<'_>) -> Result<Self, String> {
        if self.service().is_some() {
            return Err("`run`: expected a list of words, or one line for `sh`".to_owned());
        }
        if service == OWN_CONTAINER && names.scope < Scope::Node {
            return Err("this command belongs to no node, so `in` must name a service".to_owned());
        }
        Ok(Self::InService(service.to_owned(), Box::new(self)))
    }

    /// Returns the service in which the command runs. `None` if it runs on this machine.
    pub(super) fn service(&self) -> Option<&str> {
        let Self::InService(service, _) = self else { return None };
        Some(service)
    }

    /// Returns the nodes whose addresses the command uses, as in `{address:n2}`.
    pub(super) fn nodes(&self) -> impl Iterator<Item = NodeId> {
        self.placeholders().filter_map(template::addressed_node)
    }

    /// Returns the names of the placeholders in the command.
    pub(super) fn placeholders(&self) -> impl Iterator<Item = &str> {
        self.words().iter().flat_map(|word| template::names(word))
    }

    pub(super) fn words(&self) -> &[String] {
        match self {
            Self::Words(words) => words,
            Self::Line(_) => &[],
            Self::InService(_, command) => command.words(),
        }
    }

    /// Returns whether the command uses a value, as a placeholder or from its environment.
    pub(super) fn uses(&self, name: &str) -> bool {
        match self {
            Self::Words(_) => self.placeholders().any(|placeholder| placeholder == name),
            Self::Line(line) => template::has_word(line, &variable_of(name)),
            Self::InService(_, command) => command.uses(name),
        }
    }

    /// Returns whether the command has `$NAME` or `${NAME}`, and nothing that may set the variable or give it a default.
    pub(super) fn needs_variable(&self, name: &str) -> bool {
        let line = self.texts().join(" ");
        let rest = line.replace(&format!("${name}"), "").replace(&format!("${{{name}}}"), "");
        // The image of a container may set the variable.
        self.service().is_none()
            && template::has_word(&line, name)
            && !template::has_word(&rest, name)
    }

    /// Returns the program that the command runs. `None` for a shell line, which may run any
    /// program, and for a command in a container.
    pub(super) fn program(&self, values: &Values) -> Option<String> {
        match self {
            Self::Words(words) => words.first().map(|word| values.fill(word)),
            Self::Line(_) | Self::InService(..) => None,
        }
    }

    /// Creates the command to run: fills in the placeholders, and adds `more` words at its end and the environment.
    /// A variable of `environment` is left out if it needs a value that this command does not have.
    pub(super) fn to_node_command(
        &self,
        values: &Values,
        more: &[String],
        environment: &BTreeMap<String, String>,
    ) -> NodeCommand {
        let words: Vec<String> = match self {
            Self::Line(line) if more.is_empty() => {
                ["/bin/sh", "-c", line].map(str::to_owned).into()
            }
            Self::Line(line) => {
                // A line that uses `$@` has chosen the place of the further words itself.
                let end = if line.contains("$@") { "" } else { " \"$@\"" };
                let line = format!("{}{end}", line.trim_end());
                // The word after the line becomes `$0`, so that `more` becomes `$@`.
                ["/bin/sh", "-c", &line, "sh"].map(str::to_owned).into()
            }
            Self::Words(words) => words.iter().flat_map(|word| values.fill_word(word)).collect(),
            Self::InService(_, command) => {
                return command.to_node_command(values, more, environment);
            }
        };

        let mut words = words.into_iter().chain(more.iter().cloned());
        let own = environment.iter().filter(|(_, value)| values.can_fill(value));
        let own = own.map(|(name, value)| (name.clone(), values.fill(value)));
        let env = own.chain(values.environment()).collect();
        let program = PathBuf::from(words.next().unwrap_or_default());
        NodeCommand { program, args: words.collect(), env }
    }
}

/// Checks a word of a command.
pub(super) fn check_word(word: &str, names: Names<'_>) -> Result<(), String> {
    if word.contains('\0') {
        return Err("a word cannot hold a zero byte".to_owned());
    }
    let pieces = template::pieces(word);
    let is_split =
        |piece: &Piece<'_>| matches!(piece, Piece::List(list) if list.separator.is_none());
    if pieces.len() > 1 && pieces.iter().any(is_split) {
        return Err(format!(
            "`{word}`: `each` makes several words, so it must be the whole word; within a word, write `{{all:…}}` or `{{all( ):…}}`"
        ));
    }
    names.check(word)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::spec;
    use std::path::Path;

    const NAMES: Names<'_> = Names { scope: Scope::Node, variables: &[], kinds: &[] };

    fn words(words: &[&str]) -> Result<Command, String> {
        Command::of_words(words.iter().map(|word| (*word).to_owned()).collect(), NAMES)
    }

    #[test]
    fn words_are_filled_and_lines_are_not() {
        let values = Values::of_file(Path::new("/here"), None, &[]).with_node(&spec(2));
        let more = ["-v".to_owned()];
        let none = BTreeMap::new();
        let command = words(&["{here}/go", "--me={node}/{number}", "{args}", "{each_peer:{node}}"]);
        let made = command.unwrap().to_node_command(&values, &more, &none);
        assert_eq!(made.program, Path::new("/here/go"));
        assert_eq!(made.args, ["--me=n2/2", "n1", "n3", "-v"]);
        let nodes = "n1=10.77.0.1 n2=10.77.0.2 n3=10.77.0.3";
        assert!(made.env.contains(&("HARNESS_NODES".to_owned(), nodes.to_owned())));
        let line = |line: &str, more: &[String]| {
            Command::of_line(line.to_owned()).unwrap().to_node_command(&values, more, &none).args
        };
        assert_eq!(line("echo {node}", &[]), ["-c", "echo {node}"]);
        assert_eq!(line("go\n", &more), ["-c", "go \"$@\"", "sh", "-v"]);
        assert_eq!(line("go \"$@\" | cat", &more), ["-c", "go \"$@\" | cat", "sh", "-v"]);
    }

    #[test]
    fn a_variable_that_names_a_node_is_set_only_beside_a_node() {
        let environment = [("A", "{level}"), ("B", "rabbit@{node}")];
        let environment =
            environment.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let own = |values: &Values| {
            let made = words(&["go"]).unwrap().to_node_command(values, &[], &environment);
            let own = made.env.into_iter().filter(|(name, _)| name.len() == 1);
            own.map(|(_, value)| value).collect::<Vec<_>>()
        };
        let values = Values::of_file(Path::new("/here"), None, &[]);
        assert_eq!(own(&values), ["{level}"]);
        assert_eq!(own(&values.with_node(&spec(2))), ["{level}", "rabbit@n2"]);
    }

    #[test]
    fn a_command_has_a_program_and_whole_words() {
        assert!(words(&[""]).is_err() && Command::of_line(" ".to_owned()).is_err());
        assert!(words(&["go", "--to={each:{node}}"]).unwrap_err().contains("the whole word"));
    }
}
