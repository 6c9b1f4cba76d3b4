//! The first line of a history file: the workload, the promised consistency and the initial values.

mod consistency;

use crate::exact;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::collections::BTreeMap;

/// The newest version of the file format. All versions up to this one can be read.
///
/// Version 2 adds the fields `consistency`, `initial_values`, `operations` and
/// `earlier_operations`. A header without these fields is written as version 1, so that older
/// readers can read it.
pub const VERSION: u32 = 2;

/// An example of a header, for error messages.
pub(crate) const EXAMPLE: &str = r#"{"history":1,"workload":"kv"}"#;

/// The common consistency models, in Jepsen's spelling, strongest first. A header may also name the
/// other [`Header::consistency_models`].
pub const CONSISTENCY_MODELS: [&str; 25] = [
    "strict-serializable",
    "linearizable",
    "strong-session-serializable",
    "serializable",
    "sequential",
    "strong-snapshot-isolation",
    "strong-session-snapshot-isolation",
    "snapshot-isolation",
    "repeatable-read",
    "cursor-stability",
    "monotonic-atomic-view",
    "read-atomic",
    "strong-read-committed",
    "strong-session-read-committed",
    "read-committed",
    "strong-read-uncommitted",
    "strong-session-read-uncommitted",
    "read-uncommitted",
    "causal",
    "pram",
    "writes-follow-reads",
    "read-your-writes",
    "monotonic-reads",
    "monotonic-writes",
    "eventual",
];

/// The first line of a history file. It contains what is known before the first event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Header {
    /// The format version, always [`VERSION`] in memory. A header is written with the lowest
    /// version that supports the fields in use.
    pub history: u32,
    /// The workload that produced the history. It determines the specification.
    pub workload: String,
    /// The value of a key that was never written.
    pub initial: Value,
    /// The seed of the run, if it had one.
    pub seed: Option<String>,
    /// The start time of the run, in RFC 3339 format.
    pub start: Option<String>,
    /// The consistency model that the system promises, one of [`Self::consistency_models`]. `None` if it
    /// was not stated.
    pub consistency: Option<String>,
    /// Per-key initial values, which override `initial`.
    pub initial_values: BTreeMap<String, Value>,
    /// The functions that the system supports, if they were stated.
    pub operations: Option<Vec<String>>,
    /// The number of omitted earlier operations, whose effects are included in the initial value.
    /// Used for counterexamples that start in the middle of a history.
    pub earlier_operations: u64,
}

impl Header {
    /// Creates a header of the current version. The initial value is null, and no optional field is
    /// set.
    #[must_use]
    pub fn new(workload: impl Into<String>) -> Self {
        Self {
            history: VERSION,
            workload: workload.into(),
            initial: Value::Null,
            seed: None,
            start: None,
            consistency: None,
            initial_values: BTreeMap::new(),
            operations: None,
            earlier_operations: 0,
        }
    }

    /// Returns the header for a suffix of this history. `earlier_operations` is the number of
    /// omitted operations, and `value` is the value of the key after them.
    #[must_use]
    pub fn for_remainder(&self, key: Option<&str>, value: Value, earlier_operations: u64) -> Self {
        let mut header = Self { earlier_operations, ..self.clone() };
        match key {
            Some(key) => drop(header.initial_values.insert(key.to_owned(), value)),
            None => header.initial = value,
        }
        header
    }

    /// Returns the value of a key before anything is written.
    #[must_use]
    pub fn initial_of(&self, key: Option<&str>) -> &Value {
        key.and_then(|key| self.initial_values.get(key)).unwrap_or(&self.initial)
    }

    /// Returns the lowest format version that supports the fields in use.
    fn version(&self) -> u32 {
        let is_first = self.consistency.is_none()
            && self.initial_values.is_empty()
            && self.operations.is_none()
            && self.earlier_operations == 0;
        if is_first { 1 } else { VERSION }
    }
}

/// The serialized form of a header.
#[derive(Serialize)]
struct SerializedHeader<'a> {
    history: u32,
    workload: &'a str,
    initial: &'a Value,
    #[serde(skip_serializing_if = "Option::is_none")]
    seed: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    start: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    consistency: Option<&'a str>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    initial_values: &'a BTreeMap<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    operations: Option<&'a [String]>,
    #[serde(skip_serializing_if = "Option::is_none")]
    earlier_operations: Option<u64>,
}

impl Serialize for Header {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let written = SerializedHeader {
            history: self.version(),
            workload: &self.workload,
            initial: &self.initial,
            seed: self.seed.as_deref(),
            start: self.start.as_deref(),
            consistency: self.consistency.as_deref(),
            initial_values: &self.initial_values,
            operations: self.operations.as_deref(),
            earlier_operations: Some(self.earlier_operations).filter(|number| *number > 0),
        };
        written.serialize(serializer)
    }
}

/// The deserialized form of a header. It distinguishes missing fields from fields with the default
/// value.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ParsedHeader {
    history: u32,
    workload: String,
    #[serde(default, deserialize_with = "crate::event::present")]
    initial: Option<Value>,
    #[serde(default)]
    seed: Option<String>,
    #[serde(default)]
    start: Option<String>,
    #[serde(default)]
    consistency: Option<String>,
    #[serde(default)]
    initial_values: Option<BTreeMap<String, Value>>,
    #[serde(default)]
    operations: Option<Vec<String>>,
    #[serde(default)]
    earlier_operations: Option<u64>,
}

impl ParsedHeader {
    /// Returns whether the header states the initial value of the keys.
    pub(crate) fn has_initial(&self) -> bool {
        self.initial.is_some()
    }
}

impl TryFrom<ParsedHeader> for Header {
    type Error = String;

    /// Validates and normalises a parsed header. Its field `history` is the version of the format.
    fn try_from(parsed: ParsedHeader) -> Result<Self, Self::Error> {
        let ParsedHeader {
            history,
            consistency,
            initial_values,
            operations,
            earlier_operations,
            ..
        } = parsed;

        let version_2_fields = [
            ("consistency", consistency.is_some()),
            ("initial_values", initial_values.is_some()),
            ("operations", operations.is_some()),
            ("earlier_operations", earlier_operations.is_some()),
        ];
        if history == 1
            && let Some((name, _)) = version_2_fields.iter().find(|(_, is_present)| *is_present)
        {
            return Err(format!("the field `{name}` needs version 2 of the format, \"history\":2"));
        }

        let usual_name = |name: String| {
            Self::consistency_model(&name).map(str::to_owned).ok_or_else(|| {
                let known = Vec::from_iter(Self::consistency_models()).join(", ");
                format!("`{name}` is not a consistency model; known are {known}")
            })
        };
        let consistency = consistency.map(usual_name).transpose()?;

        let mut initial = parsed.initial.unwrap_or_default();
        exact::normalize_numbers(&mut initial);
        let mut initial_values = initial_values.unwrap_or_default();
        initial_values.values_mut().for_each(exact::normalize_numbers);

        Ok(Self {
            history: VERSION,
            workload: parsed.workload,
            initial,
            seed: parsed.seed,
            start: parsed.start,
            consistency,
            initial_values,
            operations,
            earlier_operations: earlier_operations.unwrap_or_default(),
        })
    }
}

impl<'de> Deserialize<'de> for Header {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let parsed = ParsedHeader::deserialize(deserializer)?;
        if !(1..=VERSION).contains(&parsed.history) {
            let problem = format!("format version {} is not known", parsed.history);
            return Err(serde::de::Error::custom(problem));
        }
        parsed.try_into().map_err(serde::de::Error::custom)
    }
}
