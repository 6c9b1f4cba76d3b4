//! Converts messages from and to JSON.
//!
//! This is not the standard mapping, which reads `bytes` as Base64: the keys `k0` and `k1` would become the same byte,
//! and a correct store would look wrong. Here `bytes` are texts, and all integers are numbers.

use crate::response::BINARY;
use base64::prelude::{BASE64_STANDARD, Engine};
use prost::Message;
use prost_reflect::{
    DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage, Value as ProtoValue,
};
use serde_json::{Value, json};
use std::collections::{BTreeSet, HashMap};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

/// The numbers of keys such as `recovery-n1` begin here, and have 30 more bits. So they fit into an `int32`.
const FIRST_HASHED_KEY: u64 = 1 << 30;

/// Returns a field by its name in the `.proto` file or in JSON.
pub(super) fn field(message: &MessageDescriptor, name: &str) -> Result<FieldDescriptor, String> {
    let found = message.get_field_by_name(name).or_else(|| message.get_field_by_json_name(name));
    found.ok_or_else(|| {
        let names = Vec::from_iter(message.fields().map(|field| field.name().to_owned()));
        let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
        format!("`{}` has no field `{name}`; it has {names}", message.name())
    })
}

pub(super) fn encode(descriptor: &MessageDescriptor, json: &Value) -> Result<Vec<u8>, String> {
    Ok(to_message(descriptor, json)?.encode_to_vec())
}

/// Replaces the key of an operation by a number, wherever it stands for an integer.
pub(super) fn number_key(kind: &Kind, json: &mut Value, key: &str) {
    match (kind, json) {
        (_, Value::Array(items)) => items.iter_mut().for_each(|item| number_key(kind, item, key)),
        (Kind::Message(message), Value::Object(entries)) => {
            for (name, value) in entries {
                if let Ok(field) = field(message, name) {
                    number_key(&field.kind(), value, key);
                }
            }
        }
        (Kind::String | Kind::Bytes | Kind::Enum(_), _) => {}
        (_, Value::String(text)) if text == key => *text = number_of_key(key).to_string(),
        _ => {}
    }
}

/// Returns 7 for the key `k7` and the object `o7`, and a hash for the few other keys.
fn number_of_key(key: &str) -> u64 {
    key.trim_prefix(['k', 'o']).parse().unwrap_or_else(|_| {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(key);
        FIRST_HASHED_KEY + hash % FIRST_HASHED_KEY
    })
}

/// The messages of an answer as one. Lists and maps are joined, and any other field has its last value.
pub(super) struct JoinedMessages {
    pub(super) json: Value,
    /// The pointers to the fields that have lost a value.
    pub(super) overwritten: BTreeSet<String>,
}

impl JoinedMessages {
    pub(super) fn new(descriptor: &MessageDescriptor) -> Self {
        let json = from_message(&DynamicMessage::new(descriptor.clone()));
        Self { json, overwritten: BTreeSet::new() }
    }

    pub(super) fn add(
        &mut self,
        descriptor: &MessageDescriptor,
        bytes: &[u8],
    ) -> Result<(), String> {
        let message = DynamicMessage::decode(descriptor.clone(), bytes).map_err(|error| {
            format!("the answer is no `{}`: {error}; check `client.proto`", descriptor.name())
        })?;
        join(&mut self.json, "", &message, &mut self.overwritten);
        Ok(())
    }
}

/// Adds a message to the JSON of the earlier ones, which is at `pointer` in the answer.
fn join(
    json: &mut Value,
    pointer: &str,
    message: &DynamicMessage,
    overwritten: &mut BTreeSet<String>,
) {
    for (field, value) in message.fields() {
        let pointer = format!("{pointer}/{}", field.name());
        let earlier = &mut json[field.name()];
        if let Some(inner) = value.as_message().filter(|_| earlier.is_object()) {
            join(earlier, &pointer, inner, overwritten);
            continue;
        }

        match (earlier, from_value(&field.kind(), value)) {
            (Value::Array(items), Value::Array(more)) => items.extend(more),
            (Value::Object(entries), Value::Object(more)) if field.is_map() => entries.extend(more),
            (earlier, later) => {
                if !earlier.is_null()
                    && *earlier != from_value(&field.kind(), &field.default_value())
                {
                    overwritten.insert(pointer);
                }
                *earlier = later;
            }
        }
    }
}

/// Builds a message. Null leaves a field unset. An error never quotes a value, which may be a secret.
fn to_message(descriptor: &MessageDescriptor, json: &Value) -> Result<DynamicMessage, String> {
    let entries =
        json.as_object().ok_or_else(|| format!("`{}` needs an object", descriptor.name()))?;

    let mut message = DynamicMessage::new(descriptor.clone());
    let mut absent = Vec::from_iter(descriptor.fields().filter(FieldDescriptor::is_required));
    for (name, value) in entries {
        let field = field(descriptor, name)?;
        absent.retain(|required| *required != field);
        if value.is_null() {
            continue;
        }
        if let Some(oneof) = field.containing_oneof()
            && let Some(other) = oneof.fields().find(|other| message.has_field(other))
        {
            return Err(format!("`{}` and `{name}` are in one `oneof`; remove one", other.name()));
        }
        message.set_field(&field, to_field(&field, value)?);
    }

    match absent.first() {
        Some(field) => {
            Err(format!("`{}` requires the field `{}`", descriptor.name(), field.name()))
        }
        None => Ok(message),
    }
}

pub(super) fn to_field(field: &FieldDescriptor, json: &Value) -> Result<ProtoValue, String> {
    let needs = |what: &str| format!("`{}` needs {what}", field.name());
    match field.kind() {
        Kind::Message(entry) if field.is_map() => {
            let mut map = HashMap::new();
            for (key, value) in json.as_object().ok_or_else(|| needs("an object"))? {
                let key = to_item(&entry.map_entry_key_field(), &json!(key))?;
                let key = key.into_map_key().ok_or_else(|| needs("other keys"))?;
                map.insert(key, to_item(&entry.map_entry_value_field(), value)?);
            }
            Ok(ProtoValue::Map(map))
        }
        _ if field.is_list() => {
            let items = json.as_array().ok_or_else(|| needs("a list"))?;
            let items = items.iter().map(|item| to_item(field, item));
            Ok(ProtoValue::List(items.collect::<Result<_, _>>()?))
        }
        _ => to_item(field, json),
    }
}

/// Converts one value to the type of a field. A text may hold a number, and any value may be stored as a text.
pub(super) fn to_item(field: &FieldDescriptor, json: &Value) -> Result<ProtoValue, String> {
    let kind = field.kind();
    let text = text_of(json);
    let value = match &kind {
        _ if json.is_null() => Some(ProtoValue::default_value(&kind)),
        Kind::Message(descriptor) => Some(ProtoValue::Message(to_message(descriptor, json)?)),
        Kind::Enum(values) => {
            let named = values.get_value_by_name(&text).map(|value| value.number());
            named.or(text.parse().ok()).map(ProtoValue::EnumNumber)
        }
        Kind::String => Some(ProtoValue::String(text)),
        Kind::Bytes => match json[BINARY].as_str() {
            Some(encoded) => {
                BASE64_STANDARD.decode(encoded).ok().map(|bytes| ProtoValue::Bytes(bytes.into()))
            }
            None => Some(ProtoValue::Bytes(text.into())),
        },
        Kind::Bool => text.parse().ok().map(ProtoValue::Bool),
        Kind::Float => text.parse().ok().map(ProtoValue::F32),
        Kind::Double => text.parse().ok().map(ProtoValue::F64),
        Kind::Int32 | Kind::Sint32 | Kind::Sfixed32 => text.parse().ok().map(ProtoValue::I32),
        Kind::Int64 | Kind::Sint64 | Kind::Sfixed64 => text.parse().ok().map(ProtoValue::I64),
        Kind::Uint32 | Kind::Fixed32 => text.parse().ok().map(ProtoValue::U32),
        Kind::Uint64 | Kind::Fixed64 => text.parse().ok().map(ProtoValue::U64),
    };

    value.ok_or_else(|| match &kind {
        Kind::Enum(values) => {
            let names = Vec::from_iter(values.values().map(|value| value.name().to_owned()));
            format!("`{}` needs one of {}", field.name(), names.join(", "))
        }
        _ => format!("`{}` needs a value of the type {kind:?}", field.name()),
    })
}

fn text_of(json: &Value) -> String {
    json.as_str().map_or_else(|| history::value_text(json), str::to_owned)
}

/// Lists the fields that are set, and with their defaults those that cannot be unset.
fn from_message(message: &DynamicMessage) -> Value {
    let mut json = json!({});
    for field in message.descriptor().fields() {
        if message.has_field(&field) || !field.supports_presence() {
            json[field.name()] = from_value(&field.kind(), &message.get_field(&field));
        }
    }
    json
}

pub(super) fn from_value(kind: &Kind, value: &ProtoValue) -> Value {
    match value {
        ProtoValue::Bool(value) => json!(value),
        ProtoValue::I32(number) => json!(number),
        ProtoValue::I64(number) => json!(number),
        ProtoValue::U32(number) => json!(number),
        ProtoValue::U64(number) => json!(number),
        ProtoValue::F32(number) => from_float(number.to_string()),
        ProtoValue::F64(number) => from_float(number.to_string()),
        ProtoValue::String(text) => json!(text),
        ProtoValue::Bytes(bytes) => match str::from_utf8(bytes) {
            Ok(text) => json!(text),
            Err(_) => json!({ BINARY: BASE64_STANDARD.encode(bytes) }),
        },
        ProtoValue::EnumNumber(number) => {
            let known = kind.as_enum().and_then(|values| values.get_value(*number));
            known.map_or(json!(number), |value| json!(value.name()))
        }
        ProtoValue::Message(message) => from_message(message),
        ProtoValue::List(items) => items.iter().map(|item| from_value(kind, item)).collect(),
        ProtoValue::Map(entries) => {
            let entry = kind.as_message().expect("the entries of a map are messages");
            let value_kind = entry.map_entry_value_field().kind();
            let mut json = json!({});
            for (key, value) in entries {
                let key = from_value(kind, &key.clone().into());
                json[text_of(&key)] = from_value(&value_kind, value);
            }
            json
        }
    }
}

/// JSON has no number for `NaN` and `inf`, so they stay texts.
fn from_float(text: String) -> Value {
    history::parse_value(&text).unwrap_or(Value::String(text))
}
