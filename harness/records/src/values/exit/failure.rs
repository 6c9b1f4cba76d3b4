//! Expected errors: what went wrong, what to do about it, and the exit code.

use super::Exit;
use std::fmt;

/// What a caller can tell about a [`Failure`] without reading its message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorCategory {
    /// The user gave a name that does not exist, and may have misspelled it.
    UnknownName,
    /// Any other error.
    Other,
}

/// A user-facing error: one lowercase sentence without a full stop, lines of detail such as the end
/// of a node's log, and hints. Only the terminal renders it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failure {
    /// The exit code.
    pub exit: Exit,
    /// The kind of the error.
    pub kind: ErrorCategory,
    /// What went wrong.
    pub message: String,
    /// Lines of evidence, printed indented and otherwise unchanged.
    pub details: Vec<String>,
    /// What the user can do about it.
    pub hints: Vec<String>,
}

impl Failure {
    /// Creates an error for bad arguments or unreadable input.
    #[must_use]
    pub fn usage(message: impl Into<String>) -> Self {
        Self::new(Exit::Usage, message)
    }

    /// Creates an error for a failure of the harness or its environment.
    #[must_use]
    pub fn environment(message: impl Into<String>) -> Self {
        Self::new(Exit::Error, message)
    }

    fn new(exit: Exit, message: impl Into<String>) -> Self {
        Self {
            exit,
            kind: ErrorCategory::Other,
            message: message.into(),
            details: Vec::new(),
            hints: Vec::new(),
        }
    }

    /// Adds a hint.
    #[must_use]
    pub fn hint(mut self, hint: impl Into<String>) -> Self {
        self.hints.push(hint.into());
        self
    }

    /// Prefixes the message with context, such as the name of the offending file.
    pub fn within(self, context: &str) -> Self {
        Self { message: format!("{context}: {}", self.message), ..self }
    }

    /// Creates an error for a misspelled name, such as ``argument `--tim` ``.
    pub fn unknown(name: &str) -> Self {
        Self { kind: ErrorCategory::UnknownName, ..Self::usage(format!("unknown {name}")) }
    }

    /// Returns whether [`Self::unknown`] created this error.
    pub fn is_unknown_name(&self) -> bool {
        self.kind == ErrorCategory::UnknownName
    }

    /// Adds lines of detail.
    #[must_use]
    pub fn details(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        self.details.extend(lines);
        self
    }

    /// Creates an error for an unknown name. It lists the `known` names and suggests the most
    /// similar one.
    #[must_use]
    pub fn unknown_name(what: &str, given: &str, flag: &str, known: &[&str]) -> Self {
        let mut failure = Self::unknown(&format!("{what} `{given}` in `{flag}`"));
        if let Some(near) = nearest(given, known) {
            failure = failure.hint(format!("did you mean `{near}`?"));
        }
        failure.hint(format!("known: {}", known.join(", ")))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for Failure {}

/// Returns the known name most similar to `given`, if at most a third of its letters differ.
pub fn nearest<'a>(given: &str, known: &[&'a str]) -> Option<&'a str> {
    known
        .iter()
        .map(|name| (strsim::osa_distance(given, name), *name))
        .min()
        .filter(|(distance, name)| *distance <= (name.len() / 3).max(1))
        .map(|(_, name)| name)
}

#[cfg(test)]
mod tests {
    use super::{Failure, nearest};

    #[test]
    fn the_kind_does_not_depend_on_the_message() {
        assert!(Failure::unknown("fault `kil`").within("plan.toml").is_unknown_name());
        assert!(!Failure::usage("unknown outcomes need a longer time").is_unknown_name());
    }

    #[test]
    fn slips_are_recognised() {
        let known = ["partition", "kill", "pause"];
        for (given, meant) in [
            ("partitoin", Some("partition")),
            ("parition", Some("partition")),
            ("kil", Some("kill")),
            ("pasue", Some("pause")),
            // No known word is close to these.
            ("disk", None),
            ("", None),
        ] {
            assert_eq!(nearest(given, &known), meant, "{given}");
        }
    }
}
