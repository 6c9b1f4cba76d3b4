//! A key with its value as the file has it, and the forms that many values share: commands, names, lines and limits.

use super::super::ClientKind;
use super::super::command::Command;
use super::super::template::{Names, Scope};
use super::keys::{self, Key};
use history::NodeId;
use records::values::duration;
use records::values::settings_file::{line_of, toml_error};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::time::Duration;
use toml::Spanned;
use toml::de::{DeTable, DeValue, Error, ValueDeserializer};

/// The byte offset of an error in the file, and its description.
pub(super) type FileError = (usize, String);
pub(super) type Parsed<T = ()> = Result<T, FileError>;

/// The maximum value of the keys `recovery_limit` and `start_limit`.
const MAX_LIMIT: Duration = Duration::from_secs(600);
/// Phrases in the TOML parser's error messages, and their user-facing replacements.
const PARSER_PHRASES: [(&str, &str); 7] = [
    ("expected a string", "expected a text in quotes"),
    ("expected a sequence", "expected a list in brackets"),
    ("expected a map", "expected a table in braces"),
    ("expected u16", "expected a port"),
    ("expected u64", "expected a number"),
    ("unknown field", "unknown word"),
    ("missing field", "there is no"),
];

/// A key that the file has, with its value.
pub(super) struct Entry<'a> {
    pub(super) key: &'static Key,
    pub(super) key_offset: usize,
    pub(super) value: &'a Spanned<DeValue<'a>>,
    pub(super) context: Context<'a>,
}

impl Entry<'_> {
    /// Converts the value. An error shows the example of the key.
    pub(super) fn parse<T: DeserializeOwned>(&self) -> Parsed<T> {
        // Within a newtype, `toml` also gives an offset to the errors of untagged enums and of `try_from`.
        #[derive(Deserialize)]
        struct Located<T>(T);
        match Located::deserialize(ValueDeserializer::from(self.value.clone())) {
            Ok(Located(value)) => Ok(value),
            Err(error) => Err(self.explain(&error)),
        }
    }

    fn explain(&self, error: &Error) -> FileError {
        let (offset, mut why) = toml_error(self.context.text, error);
        for (theirs, ours) in PARSER_PHRASES {
            why = why.replace(theirs, ours);
        }
        (offset, format!("`{}`: {why}; write it like {}", self.key.name, self.key.example))
    }

    /// Returns the error for a mistake in the value.
    pub(super) fn wrong(&self, why: &str) -> FileError {
        self.wrong_at(self.value, why)
    }

    /// Returns the error for a mistake in a part of the value.
    pub(super) fn wrong_at<T>(&self, part: &Spanned<T>, why: &str) -> FileError {
        (part.span().start, format!("`{}`: {why}", self.key.name))
    }

    pub(super) fn command(&self, scope: Scope) -> Parsed<Command> {
        self.context.command(self.key.name, self.parse()?, scope)
    }

    pub(super) fn words(&self) -> Parsed<Vec<Spanned<String>>> {
        self.parse()
    }

    pub(super) fn name(&self) -> Parsed<String> {
        name(self.key.name, &self.parse()?)
    }

    pub(super) fn line(&self) -> Parsed<String> {
        line(self.key.name, self.parse()?)
    }

    pub(super) fn limit(&self) -> Parsed<Duration> {
        limit(self.key.name, self.parse()?)
    }
}

/// What a parser knows about the whole file.
#[derive(Clone, Copy)]
pub(super) struct Context<'a> {
    pub(super) text: &'a str,
    pub(super) client: ClientKind,
    /// The names of the file's variables.
    pub(super) variables: &'a [&'a str],
    /// The names of the kinds of node.
    pub(super) kinds: &'a [String],
    /// Collects `Description::named`.
    pub(super) named: &'a RefCell<Vec<(usize, String, NodeId)>>,
}

impl<'a> Context<'a> {
    /// Returns the key `name`, if the table has it.
    pub(super) fn entry(self, table: &'a DeTable<'a>, name: &str) -> Option<Entry<'a>> {
        let (word, value) = table.get_key_value(name)?;
        Some(Entry { key: keys::find(name)?, key_offset: word.span().start, value, context: self })
    }

    pub(super) fn names(&self, scope: Scope) -> Names<'a> {
        Names { scope, variables: self.variables, kinds: self.kinds }
    }

    pub(super) fn note_nodes(&self, key: &str, offset: usize, nodes: impl Iterator<Item = NodeId>) {
        let line = line_of(self.text, offset);
        self.named.borrow_mut().extend(nodes.map(|node| (line, key.to_owned(), node)));
    }

    pub(super) fn command(
        &self,
        key: &str,
        value: Spanned<CommandText>,
        scope: Scope,
    ) -> Parsed<Command> {
        let start = value.span().start;
        let made = value.get_ref().to_command(self.names(scope));
        let command = made.map_err(|why| (start, format!("`{key}`: {why}")))?;
        self.note_nodes(key, start, command.nodes());
        Ok(command)
    }

    pub(super) fn optional(
        &self,
        key: &str,
        value: Option<Spanned<CommandText>>,
        scope: Scope,
    ) -> Parsed<Option<Command>> {
        value.map(|value| self.command(key, value, scope)).transpose()
    }
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "expected a list of words, or one line of text")]
pub(super) enum CommandText {
    List(Vec<String>),
    Line(String),
    InService {
        #[serde(rename = "in")]
        service: String,
        run: Box<CommandText>,
    },
}

impl CommandText {
    fn to_command(&self, names: Names<'_>) -> Result<Command, String> {
        match self {
            Self::List(words) => Command::of_words(words.clone(), names),
            Self::Line(line) => Command::of_line(line.clone()),
            Self::InService { service, run } => run.to_command(names)?.in_service(service, names),
        }
    }
}

/// Checks the name of a system or of a kind.
pub(super) fn name(key: &str, name: &Spanned<String>) -> Parsed<String> {
    let plain = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '-';
    let text = name.get_ref();
    if !text.is_empty() && text.len() <= 40 && text.chars().all(plain) {
        return Ok(text.clone());
    }
    let why =
        format!("`{key}`: `{text}` is not a valid name; use lowercase letters, digits and `-`");
    Err((name.span().start, why))
}

pub(super) fn line(key: &str, text: Spanned<String>) -> Parsed<String> {
    if text.get_ref().trim().is_empty() || text.get_ref().contains('\n') {
        return Err((text.span().start, format!("`{key}`: expected a non-empty line")));
    }
    Ok(text.into_inner())
}

pub(super) fn limit(key: &str, value: Spanned<String>) -> Parsed<Duration> {
    let wrong = |why: String| (value.span().start, format!("`{key}`: {why}"));
    let limit = duration::parse(value.get_ref()).map_err(|error| wrong(error.to_string()))?;
    if !(Duration::from_secs(1)..=MAX_LIMIT).contains(&limit) {
        return Err(wrong(format!("`{}` is out of range: 1s to 10m", value.get_ref())));
    }
    Ok(limit)
}
