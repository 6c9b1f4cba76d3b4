//! What the compose file cannot say: the keys of a system file with `compose = …`, or those under `x-harness`.
//!
//! Both forms become the text of an ordinary system file, so that `described` checks them. Each key keeps its line
//! there.

use super::yaml::{self, Document};
use crate::described::keys::{self, Key, Rule};
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use toml::de::{DeTable, Deserializer};

/// The key of a compose file that holds these keys.
pub(super) const EXTENSION: &str = "x-harness";

/// The line of a key that the harness has added. It sorts after the user's keys.
const NO_LINE: usize = usize::MAX;

/// The keys, each with its line and value.
#[derive(Debug, Default)]
pub(super) struct Keys(BTreeMap<String, (usize, Value)>);

impl Keys {
    /// Returns the keys of a system file, or `None` if it is not TOML or names no compose file.
    pub(super) fn from_toml(text: &str) -> Option<Self> {
        let table = DeTable::parse(text).ok()?;
        let values = Value::deserialize(Deserializer::from(table.clone())).ok()?;
        values.get("compose")?;
        let keys = table.get_ref().keys().map(|key| {
            let line = records::values::settings_file::line_of(text, key.span().start);
            (key.get_ref().to_string(), (line, values[key.get_ref().as_ref()].clone()))
        });
        Some(Self(keys.collect()))
    }

    /// Returns the keys under `x-harness`. Compose 1 does not print them, so they come from the file as written.
    pub(super) fn from_extension(file: &Document) -> Result<Self, String> {
        let own = file.lines.get(&[EXTENSION.to_owned()][..]).copied().unwrap_or_default();
        let value = &file.value[EXTENSION];
        if !(value.is_null() || value.is_object()) {
            return Err(format!("line {own}: `{EXTENSION}`: expected keys such as `client`"));
        }
        let keys = yaml::entries(value).map(|(key, value)| {
            let line = file.lines.get(&[EXTENSION.to_owned(), key.clone()][..]);
            (key.clone(), (line.copied().unwrap_or(own), value.clone()))
        });
        Ok(Self(keys.collect()))
    }

    pub(super) fn get(&self, key: &str) -> Option<&Value> {
        self.0.get(key).map(|(_, value)| value)
    }

    /// Sets a key, unless the user has.
    pub(super) fn set_default(&mut self, key: &str, value: Value) {
        self.0.entry(key.to_owned()).or_insert((NO_LINE, value));
    }

    /// Sets a key, and keeps its line.
    pub(super) fn replace(&mut self, key: &str, value: Value) {
        let (_, stored) = self.0.entry(key.to_owned()).or_insert((NO_LINE, Value::Null));
        *stored = value;
    }

    /// Returns whether a further kind of node has a port for clients.
    pub(super) fn has_serving_kind(&self) -> bool {
        let mut kinds = self.get("kind").into_iter().flat_map(yaml::entries);
        kinds.any(|(_, table)| !table["ports"]["client"].is_null())
    }

    /// Removes a key that holds one name or a list of names.
    pub(super) fn take_names(&mut self, key: &str) -> Result<Option<Vec<String>>, String> {
        let Some((line, value)) = self.0.remove(key) else { return Ok(None) };
        let list = if value.is_string() { json!([value]) } else { value };
        match serde_json::from_value::<Vec<String>>(list) {
            Ok(names) if !names.is_empty() => Ok(Some(names)),
            _ => Err(format!("line {line}: `{key}`: expected a name, or a list of names")),
        }
    }

    /// Removes a key that is `true` or `false`.
    pub(super) fn take_flag(&mut self, key: &str) -> Result<bool, String> {
        let (line, value) = self.0.remove(key).unwrap_or((0, false.into()));
        value.as_bool().ok_or_else(|| format!("line {line}: `{key}`: expected true or false"))
    }

    /// Refuses the keys that make no sense for containers, or for the client of this built-in system.
    pub(super) fn check(&self, built_in: Option<&str>) -> Result<(), String> {
        for (key, (line, value)) in &self.0 {
            check_applies_to_containers(key, *line)?;
            if key == "kind" {
                for (_, table) in yaml::entries(value) {
                    for (key_of_kind, _) in yaml::entries(table) {
                        check_applies_to_containers(key_of_kind, *line)?;
                    }
                }
            }
            if let Some(name) = built_in
                && keys::find(key).is_some_and(|known| known.has(Rule::NeedsOwnClient))
            {
                return Err(format!(
                    "line {line}: `{key}` needs a `client` of your own; without one, system `{name}` decides it"
                ));
            }
        }
        Ok(())
    }

    /// Returns the text of a system file. Blank lines keep each key on its original line, which errors name.
    pub(super) fn to_toml(&self) -> String {
        let mut keys: Vec<_> = self.0.iter().collect();
        keys.sort_by_key(|(_, (line, _))| *line);
        let mut lines = Vec::new();
        for (key, (line, value)) in keys {
            if *line != NO_LINE {
                lines.resize(lines.len().max(line.saturating_sub(1)), String::new());
            }
            lines.push(format!("{} = {}", json!(key), inline(value)));
        }
        lines.join("\n")
    }
}

fn check_applies_to_containers(key: &str, line: usize) -> Result<(), String> {
    match keys::find(key).and_then(Key::why_not_for_containers) {
        Some(why) => Err(format!("line {line}: `{key}` does not apply to containers: {why}")),
        None => Ok(()),
    }
}

/// Writes a value as TOML on one line. JSON's texts, numbers and booleans are valid there.
fn inline(value: &Value) -> String {
    match value {
        Value::Null => "\"\"".to_owned(),
        Value::Array(items) => format!("[{}]", Vec::from_iter(items.iter().map(inline)).join(", ")),
        Value::Object(members) => {
            let members =
                members.iter().map(|(key, member)| format!("{} = {}", json!(key), inline(member)));
            format!("{{ {} }}", Vec::from_iter(members).join(", "))
        }
        scalar => scalar.to_string(),
    }
}
