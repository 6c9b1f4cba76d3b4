//! The conditions by which a file tells answers apart.
//!
//! For gRPC, the parsers get the `message` that the method returns, and check all pointers and values against it.

use crate::grpc::fields::Target;
use crate::response::{GRPC_STATUSES, ServerAnswer};
use hyper::header::HeaderName;
use prost_reflect::MessageDescriptor;
use serde_json::{Value, json};
use systems::described::ClientKey;

const KEYS: &[&str] = &["status", "contains", "at", "equals", "equals_at", "has", "lacks"];
/// The key of a redirect that says where the answer names the leader.
pub(super) const HINT_KEY: &str = "to";

/// The answers with one status, or those among them with a certain body.
#[derive(PartialEq)]
pub(super) struct Condition {
    status: u16,
    /// A text in the body.
    contains: Option<String>,
    /// JSON pointers, each with what must be there.
    fields: Vec<(String, Expected)>,
}

#[derive(PartialEq)]
enum Expected {
    Value(Value),
    /// The same value as at this pointer.
    ValueAt(String),
    Absent,
    /// Any value except this default.
    Set(Option<Value>),
    /// Nothing or this default, within a message that is present. So an error in place of a result is no empty result.
    Unset(Option<Value>),
}

impl Expected {
    fn is_at(&self, pointer: &str, json: &Value) -> bool {
        let found = json.pointer(pointer);
        let is_set = |default: &Option<Value>| found.is_some() && found != default.as_ref();
        match self {
            Self::Value(value) => found == Some(value),
            Self::ValueAt(other) => found.is_some() && found == json.pointer(other),
            Self::Absent => found.is_none(),
            Self::Set(default) => is_set(default),
            Self::Unset(default) => {
                let parent = pointer.rsplit_once('/').and_then(|(parent, _)| json.pointer(parent));
                parent.is_some() && !is_set(default)
            }
        }
    }

    fn is_unset(&self) -> bool {
        let zeros = [json!(false), json!(0), json!(""), json!([]), json!({})];
        match self {
            Self::Value(value) => zeros.contains(value),
            Self::Absent | Self::Unset(_) => true,
            Self::ValueAt(_) | Self::Set(_) => false,
        }
    }
}

impl Condition {
    pub(super) fn of_status(status: u16) -> Self {
        Self { status, contains: None, fields: Vec::new() }
    }

    /// Parses a status, or a table with a status and what the body must hold.
    pub(super) fn parse(
        key: &ClientKey,
        message: Option<&MessageDescriptor>,
    ) -> Result<Self, String> {
        let parse_status = if message.is_some() { grpc_status } else { http_status };
        if !key.value.is_object() {
            return parse_status(key).map(Self::of_status);
        }

        let mut known = KEYS.to_vec();
        let is_redirect = ["redirect", "unknown_redirect"].contains(&key.name.as_str());
        known.extend(is_redirect.then_some(HINT_KEY));
        key.allow(&known)?;

        let mut fields = Vec::from_iter(comparison(key, message)?);
        for name in ["has", "lacks"] {
            fields.extend(key.get(name).map(|key| presence(key, message)).transpose()?);
        }

        let needs_message = message.is_some() && !fields.is_empty();
        let example = if message.is_some() { "\"NOT_FOUND\"" } else { "200" };
        let status = match key.get("status") {
            None if needs_message => ServerAnswer::GRPC_OK,
            _ => parse_status(key.require("status", example)?)?,
        };
        if needs_message && status != ServerAnswer::GRPC_OK {
            return Err(key.wrong("only the status OK comes with fields; use `contains`"));
        }

        let contains = key.get("contains").map(ClientKey::text).transpose()?.map(str::to_owned);
        Ok(Self { status, contains, fields })
    }

    /// Returns whether the condition holds for an answer, or `None` if the body does not show that.
    pub(super) fn holds(&self, answer: &ServerAnswer) -> Option<bool> {
        if self.status != answer.status {
            return Some(false);
        }
        if let Some(part) = &self.contains
            && !answer.contains(part)?
        {
            // The text may be in a part of the body that was cut off.
            return answer.is_whole.then_some(false);
        }
        match &answer.json {
            _ if self.fields.is_empty() => Some(true),
            Some(json) => Some(self.fields.iter().all(|(at, expected)| expected.is_at(at, json))),
            // An error may be plain text, but a success that is not JSON is not understood.
            None if answer.status >= 300 && answer.whole_text().is_some() => Some(false),
            None => None,
        }
    }

    /// Returns whether the condition asks only for what a server sends when it leaves a field unset.
    pub(super) fn is_of_unset_field(&self) -> bool {
        self.contains.is_none()
            && !self.fields.is_empty()
            && self.fields.iter().all(|(_, expected)| expected.is_unset())
    }

    /// Returns whether the condition looks at the field of a success at a pointer. A text is searched in all fields.
    pub(super) fn mentions(&self, pointer: &str) -> bool {
        let covers = |(at, expected): &(String, Expected)| {
            is_within(at, pointer)
                || matches!(expected, Expected::Value(_)) && is_within(pointer, at)
        };
        self.status < 300 && self.contains.is_some() || self.fields.iter().any(covers)
    }

    /// Returns whether this condition holds for all answers of `other`, and for more.
    pub(super) fn is_wider_than(&self, other: &Self) -> bool {
        let own_text = self.contains.as_deref().unwrap_or_default();
        self != other
            && self.status == other.status
            && other.contains.as_deref().unwrap_or_default().contains(own_text)
            && self.fields.iter().all(|field| other.fields.contains(field))
    }
}

fn http_status(key: &ClientKey) -> Result<u16, String> {
    let number = key.value.as_u64().and_then(|number| u16::try_from(number).ok());
    let why = "expected a status, such as 404 or { status = 200, equals = false }";
    number.filter(|number| (200..600).contains(number)).ok_or_else(|| key.wrong(why))
}

fn grpc_status(key: &ClientKey) -> Result<u16, String> {
    let found = (0..).zip(GRPC_STATUSES).find(|(_, name)| key.value == *name);
    let why = format!("expected a status in quotes; there are {}", GRPC_STATUSES.join(", "));
    let numbered = || ServerAnswer::grpc_status(key.value.as_u64()?);
    found.map(|(status, _)| status).or_else(numbered).ok_or_else(|| key.wrong(&why))
}

/// Parses the keys `at`, `equals` and `equals_at` of a condition. Without `at`, the whole body is compared.
fn comparison(
    table: &ClientKey,
    message: Option<&MessageDescriptor>,
) -> Result<Option<(String, Expected)>, String> {
    let at = table.get("at").map(|key| pointer(key, message)).transpose()?;
    let equals = match (table.get("equals"), table.get("equals_at"), &at) {
        (None, None, None) => return Ok(None),
        (None, Some(other), Some(at)) => {
            return Ok(Some((at.clone(), Expected::ValueAt(pointer(other, message)?))));
        }
        (Some(equals), None, _) => equals,
        _ => return Err(table.wrong("write `at` with either `equals` or `equals_at`")),
    };

    let at = at.unwrap_or_default();
    let mut value = equals.value.clone();
    history::normalize_numbers(&mut value);
    if let Some(message) = message {
        let target = Target::find(message, &at).map_err(|why| table.wrong(&why))?;
        value = target.normalize(&value).map_err(|why| equals.wrong(&why))?;
        // A field that has its default value may be left out of the message.
        if target.default_value().as_ref() == Some(&value) {
            return Ok(Some((at, Expected::Unset(Some(value)))));
        }
    }
    Ok(Some((at, Expected::Value(value))))
}

/// Parses the key `has` or `lacks`.
fn presence(
    key: &ClientKey,
    message: Option<&MessageDescriptor>,
) -> Result<(String, Expected), String> {
    let at = pointer(key, message)?;
    let must_be_set = key.name == "has";
    let Some(message) = message else {
        return Ok((
            at,
            if must_be_set { Expected::Set(Some(Value::Null)) } else { Expected::Absent },
        ));
    };
    let target = Target::find(message, &at).map_err(|why| key.wrong(&why))?;
    let default = if target.has_presence() { None } else { target.default_value() };
    Ok((at, if must_be_set { Expected::Set(default) } else { Expected::Unset(default) }))
}

/// Parses a JSON pointer into an answer. The empty pointer is the whole body.
pub(super) fn pointer(
    key: &ClientKey,
    message: Option<&MessageDescriptor>,
) -> Result<String, String> {
    let text = key.text()?;
    match message {
        _ if text.is_empty() => Ok(String::new()),
        _ if !text.starts_with('/') => {
            Err(key.wrong("expected a JSON pointer, such as \"/items/0/value\""))
        }
        Some(message) => Ok(Target::find(message, text).map_err(|why| key.wrong(&why))?.pointer),
        None => Ok(text.to_owned()),
    }
}

/// Parses a JSON pointer or the name of a header, for [`ServerAnswer::part_at`].
pub(super) fn place(
    key: &ClientKey,
    message: Option<&MessageDescriptor>,
) -> Result<String, String> {
    match key.text()? {
        text if text.starts_with('/') => pointer(key, message),
        text if text.parse::<HeaderName>().is_ok() => Ok(text.to_owned()),
        _ => Err(key.wrong(r#"expected a header or a JSON pointer, such as "ETag" or "/0/index""#)),
    }
}

/// Returns whether a JSON pointer leads to the value at `outer`, or to a part of it.
pub(super) fn is_within(pointer: &str, outer: &str) -> bool {
    pointer.strip_prefix(outer).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
