//! One event of a history: an operation started, happened, did not happen, or may have happened.

use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;
use std::str::FromStr;

/// Nanoseconds since the start of the run, on the recorder's single monotonic clock.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(transparent)]
pub struct Nanos(pub u64);

impl Nanos {
    /// Returns the time in seconds, for display.
    #[must_use]
    pub fn as_seconds(self) -> f64 {
        std::time::Duration::from_nanos(self.0).as_secs_f64()
    }
}

/// A node of the cluster under test, numbered from 1. Files and output show it as `n1`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct NodeId(pub u16);

impl fmt::Display for NodeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "n{}", self.0)
    }
}

/// The text was not a node name such as `n3`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{0}` is not a node name such as `n3`")]
pub struct ParseNodeIdError(pub String);

impl FromStr for NodeId {
    type Err = ParseNodeIdError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        text.strip_prefix('n')
            .filter(|digits| digits.bytes().all(|b| b.is_ascii_digit()))
            .and_then(|digits| digits.parse().ok())
            .map(NodeId)
            .ok_or_else(|| ParseNodeIdError(text.to_owned()))
    }
}

impl Serialize for NodeId {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for NodeId {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// The process of an event: a logical single-threaded caller, or the nemesis that injects faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Process {
    /// A client process. After an unknown outcome (`info`), the process number is retired and the
    /// worker continues under a new one.
    Client(u64),
    /// The process that injects and heals faults.
    Nemesis,
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Client(number) => write!(f, "c{number}"),
            Self::Nemesis => f.write_str("nemesis"),
        }
    }
}

impl Serialize for Process {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self {
            Self::Client(number) => serializer.serialize_u64(*number),
            Self::Nemesis => serializer.serialize_str("nemesis"),
        }
    }
}

impl<'de> Deserialize<'de> for Process {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        #[serde(untagged)]
        enum Form {
            Number(u64),
            Name(String),
        }
        match Form::deserialize(deserializer)? {
            Form::Number(number) => Ok(Self::Client(number)),
            Form::Name(name) if name == "nemesis" => Ok(Self::Nemesis),
            Form::Name(name) => Err(serde::de::Error::custom(format!(
                "process must be a number or \"nemesis\", not \"{name}\""
            ))),
        }
    }
}

/// The type of an event.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The operation started.
    #[default]
    Invoke,
    /// The operation happened, with this answer.
    Ok,
    /// The operation certainly did not happen and never will.
    Fail,
    /// The operation may or may not have happened, or may still happen.
    Info,
}

/// One line of a history file.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "ParsedEvent")]
pub struct Event {
    /// The position in the history. The indexes of a counterexample have gaps.
    pub index: u64,
    /// The time on the recorder's clock.
    pub time: Nanos,
    /// The process that invoked the operation.
    pub process: Process,
    /// Whether the operation started, happened, did not happen, or may have happened.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The function, such as `read`, `write` or `cas`. For the nemesis, the fault.
    pub f: String,
    /// The key, in a workload with keys.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<String>,
    /// The argument of an invocation, or the answer of a completion. Null if there is none. Print
    /// it with [`value_text`](crate::value_text), because it may contain numbers that `serde_json`
    /// cannot represent exactly.
    pub value: serde_json::Value,
    /// The node that received the request, or the node that answered last.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// Why the operation failed or is unknown, as a short code such as `mismatch` or `timeout`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// An event as it appears in a file. Unknown fields are refused. An ok read without a `value` is
/// refused too: a misspelt `value` would otherwise be read as null and look like a wrong answer.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ParsedEvent {
    index: u64,
    time: Nanos,
    process: Process,
    #[serde(rename = "type")]
    kind: Kind,
    f: String,
    #[serde(default)]
    key: Option<String>,
    #[serde(default, deserialize_with = "present")]
    value: Option<serde_json::Value>,
    #[serde(default)]
    node: Option<NodeId>,
    #[serde(default)]
    error: Option<String>,
}

/// Deserializes a field that may be null. Together with a default, this distinguishes null from a
/// missing field.
pub(crate) fn present<'de, D: Deserializer<'de>>(
    d: D,
) -> Result<Option<serde_json::Value>, D::Error> {
    serde_json::Value::deserialize(d).map(Some)
}

impl TryFrom<ParsedEvent> for Event {
    type Error = &'static str;

    fn try_from(parsed: ParsedEvent) -> Result<Self, Self::Error> {
        if parsed.kind == Kind::Ok && parsed.f == "read" && parsed.value.is_none() {
            return Err("an ok read needs the `value` it returned (null if there was none)");
        }
        let ParsedEvent { index, time, process, kind, f, key, value, node, error } = parsed;
        let value = value.unwrap_or_default();
        Ok(Self { index, time, process, kind, f, key, value, node, error })
    }
}
