//! The key `client`: a command, or a table that names a protocol.
//!
//! Each protocol reads its own keys, and only once the command line has set the variables. So the table is kept as it
//! was written, with the line of each key.

use super::super::template::Scope;
use super::entry::{CommandText, Entry, Parsed};
use super::{ClientKind, Description, keys};
use records::values::exit::nearest;
use records::values::settings_file::line_of;
use serde_json::Value;
use std::fmt;
use toml::de::DeValue;

pub(super) fn read(entry: &Entry<'_>, file: &mut Description) -> Parsed {
    let value: Value = entry.parse()?;
    // A table names a protocol, unless it is a command for a container: `{ in = …, run = … }`.
    if value.is_object() && value["in"].is_null() && value["run"].is_null() {
        file.protocol = Some(ClientKey::of_entry(entry)?);
    } else if entry.context.client == ClientKind::Program {
        file.client = Some(entry.command(Scope::Run)?);
    } else {
        // The command never runs, so only its form is checked.
        entry.parse::<CommandText>()?;
    }
    Ok(())
}

/// The table `client` or `raft`, or a key within it. It may hold a password, so neither `Debug` nor an error shows its value.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientKey {
    /// The name with those of the tables around it, as in `client.read.path`.
    path: String,
    line: usize,
    pub name: String,
    pub value: Value,
    /// The keys of a table, or the items of a list.
    pub children: Vec<ClientKey>,
}

impl fmt::Debug for ClientKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.path)
    }
}

impl ClientKey {
    pub(super) fn of_entry(entry: &Entry<'_>) -> Parsed<Self> {
        let name = entry.key.name;
        let place = (name.to_owned(), entry.key_offset);
        Ok(Self::new(entry.context.text, place, name, entry.value.get_ref(), &entry.parse()?))
    }

    /// Returns a table as it is, and any other value as the key `name` of a table.
    pub(super) fn into_table(self, name: &str) -> Self {
        if self.value.is_object() {
            return self;
        }
        let value = serde_json::json!({ name: self.value });
        let children = vec![Self { name: name.to_owned(), ..self.clone() }];
        Self { value, children, ..self }
    }

    /// Builds a key, with the keys of its table or the items of its list as children. `path` is its dotted name, and
    /// `offset` its position in `text`. `written` and `value` are the same value, with and without positions. The items
    /// of a list share its path and name.
    fn new(
        text: &str,
        (path, offset): (String, usize),
        name: &str,
        written: &DeValue<'_>,
        value: &Value,
    ) -> Self {
        let keys = written.as_table().into_iter().flatten().map(|(key, inner)| {
            let name: &str = key.get_ref();
            let place = (format!("{path}.{name}"), key.span().start);
            Self::new(text, place, name, inner.get_ref(), &value[name])
        });
        let items = written.as_array().into_iter().flatten().enumerate().map(|(index, item)| {
            Self::new(text, (path.clone(), item.span().start), name, item.get_ref(), &value[index])
        });
        let children = keys.chain(items).collect();
        let line = line_of(text, offset);
        Self { path, line, name: name.to_owned(), value: value.clone(), children }
    }

    /// Returns the error for a mistake in this key.
    pub fn wrong(&self, why: &str) -> String {
        format!("line {}: `{}`: {why}", self.line, self.path)
    }

    /// Returns a key of this table.
    pub fn get(&self, name: &str) -> Option<&Self> {
        self.children.iter().find(|key| self.value.is_object() && key.name == name)
    }

    /// Returns the items of a list, or else this key alone.
    pub fn items(&self) -> &[Self] {
        if self.value.is_array() { &self.children } else { std::slice::from_ref(self) }
    }

    /// Returns a key that this table must have. `example` is a value for it.
    pub fn require(&self, name: &str, example: &str) -> Result<&Self, String> {
        let missing = || format!("there is no `{name}`; write it like {name} = {example}");
        self.get(name).ok_or_else(|| self.wrong(&missing()))
    }

    /// Returns the text of this key, with its placeholders.
    pub fn text(&self) -> Result<&str, String> {
        self.value.as_str().ok_or_else(|| self.wrong("expected a text in quotes"))
    }

    /// Checks that this is a table, and that it has no other keys than `known`.
    pub fn allow(&self, known: &[&str]) -> Result<(), String> {
        if !self.value.is_object() {
            return Err(self.wrong(&format!("expected a table with some of {}", known.join(", "))));
        }
        let unknown = self.children.iter().find(|key| !known.contains(&key.name.as_str()));
        unknown.map_or(Ok(()), |key| Err(key.unknown(known)))
    }

    /// Returns the error for a key that is none of `known`.
    pub fn unknown(&self, known: &[&str]) -> String {
        self.wrong(&match (nearest(&self.name, known), keys::find(&self.name)) {
            (Some(near), _) => format!("unknown word; did you mean `{near}`?"),
            (None, Some(_)) if self.name != "user" => {
                "this is a key of the file; move it above the first table".to_owned()
            }
            (None, _) => format!("unknown word; there are {}", known.join(", ")),
        })
    }
}
