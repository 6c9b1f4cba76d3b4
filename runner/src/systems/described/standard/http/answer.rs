//! What the answer to an operation means. An answer that the file does not list leaves the outcome unknown.

use super::super::super::file::client::ClientKey;
use super::super::routing::{Reply, unknown};
use base64::prelude::{BASE64_STANDARD, Engine};
use bytes::Bytes;
use serde_json::Value;
use std::sync::LazyLock;
use workloads::ClientError;

/// The keys of an operation that describe its answers.
pub(super) const KEYS: &[&str] =
    &["ok", "missing", "mismatch", "refused", "redirect", "value", "decode"];
/// The default of `ok`. It lacks 202, which only says that a request was received.
const OK_STATUSES: [u16; 3] = [200, 201, 204];
/// The operations that cannot find their key missing, because they create it.
const CREATING: [&str; 3] = ["write", "add", "enqueue"];
/// The other operations whose answer has no value.
const WITHOUT_VALUE: [&str; 3] = ["cas", "delete", "remove"];
/// The operations that return numbers, which a store may keep as texts.
const NUMERIC: [&str; 3] = ["read", "dequeue", "drain"];
/// How much of a body an error quotes, in characters.
const QUOTE_LENGTH: usize = 200;

/// The answer of a server.
pub(super) struct Answer {
    pub(super) status: u16,
    pub(super) body: Bytes,
    /// Whether the head says where the body ends. If not, a cut connection looks like its end.
    pub(super) has_length: bool,
    /// The host in the header `Location`.
    pub(super) location: Option<String>,
}

impl Answer {
    /// Returns the body as JSON. The start of a number is a number too, so a number needs a length.
    fn json(&self) -> Option<Value> {
        let json = serde_json::from_slice::<Value>(&self.body).ok();
        json.filter(|json| self.has_length || !json.is_number())
    }

    /// Returns the body, if it is certainly whole.
    fn text(&self) -> Option<String> {
        let is_whole = self.has_length || self.json().is_some();
        is_whole.then(|| String::from_utf8_lossy(&self.body).into_owned())
    }

    /// Returns the code of an error in the history, such as `status-500`.
    fn code(&self) -> &'static str {
        static CODES: LazyLock<Vec<String>> =
            LazyLock::new(|| (0..1000).map(|status| format!("status-{status}")).collect());
        CODES.get(usize::from(self.status)).map_or("status", String::as_str)
    }

    fn quoted(&self) -> String {
        let start: String =
            String::from_utf8_lossy(&self.body).chars().take(QUOTE_LENGTH).collect();
        let note = if self.has_length { "" } else { ", without a `Content-Length`" };
        format!("the body is {start:?}{note}")
    }
}

/// The answers with one status, or those among them with a certain body.
#[derive(Default)]
struct Condition {
    status: u16,
    /// A text in the body.
    contains: Option<String>,
    /// A JSON pointer, and the value there. `None` means that there is none.
    field: Option<(String, Option<Value>)>,
}

impl Condition {
    fn parse(key: &ClientKey) -> Result<Self, String> {
        let status = |key: &ClientKey| {
            let number = key.value.as_u64().and_then(|number| u16::try_from(number).ok());
            let why = "expected a status, such as 404 or { status = 200, equals = false }";
            number.filter(|number| (200..600).contains(number)).ok_or_else(|| key.wrong(why))
        };
        if !key.value.is_object() {
            return Ok(Self { status: status(key)?, ..Self::default() });
        }
        key.allow(&["status", "contains", "at", "equals", "lacks"])?;
        let field = match (key.get("lacks"), key.get("at"), key.get("equals")) {
            (None, None, None) => None,
            (Some(lacks), None, None) => Some((pointer(lacks)?, None)),
            (None, at, Some(equals)) => {
                Some((at.map_or(Ok(String::new()), pointer)?, Some(equals.value.clone())))
            }
            _ => return Err(key.wrong("write either `lacks`, or `equals` with an optional `at`")),
        };
        let contains = key.get("contains").map(ClientKey::text).transpose()?.map(str::to_owned);
        Ok(Self { status: status(key.require("status", "200")?)?, contains, field })
    }

    /// Parses one condition, or a list of them.
    fn parse_all(key: &ClientKey) -> Result<Vec<Self>, String> {
        let keys = if key.value.is_array() { &key.children[..] } else { std::slice::from_ref(key) };
        keys.iter().map(Self::parse).collect()
    }

    /// Returns `None` if the body does not show whether the condition holds.
    fn holds(&self, answer: &Answer) -> Option<bool> {
        if self.status != answer.status {
            return Some(false);
        }
        if let Some(part) = &self.contains
            && !answer.text()?.contains(part)
        {
            return Some(false);
        }
        let Some((pointer, expected)) = &self.field else { return Some(true) };
        Some(answer.json()?.pointer(pointer) == expected.as_ref())
    }
}

fn pointer(key: &ClientKey) -> Result<String, String> {
    match key.text()? {
        text if text.is_empty() || text.starts_with('/') => Ok(text.to_owned()),
        _ => Err(key.wrong("expected a JSON pointer, such as \"/items/0/value\"")),
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Meaning {
    Missing,
    Mismatch,
    Redirect,
    Refused,
    Ok,
}

/// How the answers to one operation are read.
pub(super) struct AnswerRules {
    /// The first condition that holds decides.
    conditions: Vec<(Condition, Meaning)>,
    /// The JSON pointer to the value. Without it, the value is the whole body.
    value: Option<String>,
    is_base64: bool,
}

impl AnswerRules {
    /// Reads the keys of an operation. `general` is the table `client`, whose keys hold for all operations.
    pub(super) fn parse(table: &ClientKey, general: &ClientKey) -> Result<Self, String> {
        let f = table.name.as_str();
        if f == "cas" {
            table.require("mismatch", "409")?;
        }
        let missing = table.get("missing").filter(|_| CREATING.contains(&f));
        let mismatch = table.get("mismatch").filter(|_| ["read", "write", "delete"].contains(&f));
        if let Some(key) = missing.or(mismatch) {
            return Err(key.wrong(&format!("a `{f}` has no such outcome; did you mean `refused`?")));
        }
        let mut conditions = Vec::new();
        for (key, meaning) in [
            (table.get("missing"), Meaning::Missing),
            (table.get("mismatch"), Meaning::Mismatch),
            (table.get("redirect"), Meaning::Redirect),
            (general.get("redirect"), Meaning::Redirect),
            (table.get("refused"), Meaning::Refused),
            (general.get("refused"), Meaning::Refused),
            (table.get("ok"), Meaning::Ok),
        ] {
            let listed = key.map(Condition::parse_all).transpose()?.unwrap_or_default();
            conditions.extend(listed.into_iter().map(|condition| (condition, meaning)));
        }
        if table.get("ok").is_none() {
            let ok = |status| (Condition { status, ..Condition::default() }, Meaning::Ok);
            conditions.extend(OK_STATUSES.map(ok));
        }
        let decode = table.get("decode");
        if let Some(key) = decode.filter(|key| key.value != "base64") {
            return Err(key.wrong("expected \"base64\""));
        }
        let value = table.get("value").map(pointer).transpose()?;
        Ok(Self { conditions, value, is_base64: decode.is_some() })
    }

    /// Interprets the answer to the function `f`.
    pub(super) fn reply(&self, f: &str, answer: &Answer) -> Reply {
        let is_write = CREATING.contains(&f) || WITHOUT_VALUE.contains(&f);
        match self.meaning(answer) {
            None => Reply::Error(unknown(answer.code(), answer.quoted())),
            Some(Meaning::Refused) => {
                Reply::Error(ClientError::definite(answer.code(), answer.quoted()))
            }
            Some(Meaning::Redirect) => {
                Reply::Redirect { to: answer.location.clone(), is_key_moving: false }
            }
            Some(Meaning::Mismatch) => Reply::Mismatch,
            Some(Meaning::Missing) if f == "cas" => Reply::Mismatch,
            Some(Meaning::Missing) => Reply::Done(Value::Null),
            Some(Meaning::Ok) if is_write && self.value.is_none() => Reply::Done(Value::Null),
            Some(Meaning::Ok) => match self.value(f, answer) {
                Some(value) => Reply::Done(value),
                None if answer.has_length => {
                    Reply::Error(ClientError::wrong_answer(answer.quoted()))
                }
                None => Reply::Error(unknown("no-value", answer.quoted())),
            },
        }
    }

    fn meaning(&self, answer: &Answer) -> Option<Meaning> {
        let mut is_unclear = false;
        for (condition, meaning) in &self.conditions {
            match condition.holds(answer) {
                // An unreadable body may have reported a mismatch or a refusal.
                Some(true) if is_unclear && *meaning == Meaning::Ok => return None,
                Some(true) => return Some(*meaning),
                Some(false) => {}
                None => is_unclear |= *meaning != Meaning::Ok,
            }
        }
        None
    }

    fn value(&self, f: &str, answer: &Answer) -> Option<Value> {
        let is_numeric = NUMERIC.contains(&f);
        let found = match (&self.value, answer.json()) {
            (Some(pointer), json) => json?.pointer(pointer)?.clone(),
            (None, Some(json)) if !self.is_base64 || json.is_string() => json,
            (None, _) => match answer.text()?.trim() {
                "" if !is_numeric => Value::Null,
                text => text.into(),
            },
        };
        self.decode(found, is_numeric)
    }

    /// Decodes a text, or those in a list.
    fn decode(&self, value: Value, is_numeric: bool) -> Option<Value> {
        let text = match value {
            Value::Array(items) => {
                return items.into_iter().map(|item| self.decode(item, is_numeric)).collect();
            }
            Value::String(text) if self.is_base64 => {
                String::from_utf8(BASE64_STANDARD.decode(text).ok()?).ok()?
            }
            Value::String(text) => text,
            other => return Some(other),
        };
        let number = text.trim().parse::<i64>().ok().filter(|_| is_numeric);
        Some(number.map_or_else(|| text.into(), Value::from))
    }
}
