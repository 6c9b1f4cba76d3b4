//! Checks the fields that a system file names, before anything runs.

use super::json;
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use serde_json::Value;

/// Stands for a placeholder while a request is checked.
pub(crate) const PLACEHOLDER: &str = "\u{fffc}";

/// Checks the names and the constants in the JSON of a request.
pub(crate) fn check_request(message: &MessageDescriptor, sample: &str) -> Result<(), String> {
    let mut sample = serde_json::from_str(sample)
        .map_err(|_| "a placeholder that is only a part of a value must stand within quotes")?;
    clear_placeholders(&mut sample);
    if sample.is_null() { Ok(()) } else { json::encode(message, &sample).map(drop) }
}

fn clear_placeholders(json: &mut Value) {
    match json {
        Value::String(text) if text.contains(PLACEHOLDER) => *json = Value::Null,
        Value::Array(items) => items.iter_mut().for_each(clear_placeholders),
        Value::Object(entries) => {
            entries.retain(|name, _| !name.contains(PLACEHOLDER));
            entries.values_mut().for_each(clear_placeholders);
        }
        _ => {}
    }
}

/// What a JSON pointer leads to in a message.
pub(crate) struct Target {
    /// The pointer, with the names of the `.proto` file.
    pub(crate) pointer: String,
    field: FieldDescriptor,
    /// Whether the target is an item of a list or of a map.
    is_item: bool,
}

impl Target {
    pub(crate) fn find(message: &MessageDescriptor, pointer: &str) -> Result<Self, String> {
        let mut steps = pointer.split('/').skip(1);
        let first = steps.next().ok_or("name a field, as in at = \"/found\"")?;
        steps.try_fold(Self::of_field("", message, first)?, Self::descend)
    }

    fn of_field(parent: &str, message: &MessageDescriptor, name: &str) -> Result<Self, String> {
        let field = json::field(message, name)?;
        Ok(Self { pointer: format!("{parent}/{}", field.name()), field, is_item: false })
    }

    fn descend(self, step: &str) -> Result<Self, String> {
        let Self { pointer, field, is_item } = self;
        let field = match field.kind() {
            Kind::Message(entry) if field.is_map() => entry.map_entry_value_field(),
            _ if field.is_list() && !is_item => match step.parse::<usize>() {
                Ok(_) => field,
                Err(_) => return Err(format!("`{pointer}` is a list; write `{pointer}/0`")),
            },
            Kind::Message(message) => return Self::of_field(&pointer, &message, step),
            _ => return Err(format!("`{pointer}` has no fields")),
        };
        Ok(Self { pointer: format!("{pointer}/{step}"), field, is_item: true })
    }

    /// Returns a value as an answer would have it at this place.
    pub(crate) fn normalize(&self, value: &Value) -> Result<Value, String> {
        let convert = if self.is_item { json::to_item } else { json::to_field };
        Ok(json::from_value(&self.field.kind(), &convert(&self.field, value)?))
    }

    /// Returns the value that the field reads as if the server leaves it out. A message and a case of a `oneof` have none.
    pub(crate) fn default_value(&self) -> Option<Value> {
        let value = self.field.default_value();
        let is_case = self.field.containing_oneof().is_some_and(|oneof| !oneof.is_synthetic());
        let has_default = !self.is_item && !is_case && value.as_message().is_none();
        has_default.then(|| json::from_value(&self.field.kind(), &value))
    }

    /// Returns whether an answer tells an unset field from one that holds its default.
    pub(crate) fn has_presence(&self) -> bool {
        self.field.supports_presence()
    }
}
