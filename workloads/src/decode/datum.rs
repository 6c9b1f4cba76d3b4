//! A JSON value in the state of a spec. Values are ordered, hashable and cheap to clone.

use history::value_text;
use serde_json::Value;
use std::fmt;
use std::sync::Arc;

/// A JSON value other than null. The generators of this crate only write integers. Other values come from foreign
/// histories and are compared by their canonical text.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Datum {
    /// An integer.
    Integer(i64),
    /// Any other JSON value, as compact text with sorted keys.
    Text(Arc<str>),
}

impl Datum {
    /// Converts a JSON value. Returns `None` for null.
    #[must_use]
    pub(crate) fn from_json(value: &Value) -> Option<Self> {
        match value {
            Value::Null => None,
            _ => Some(
                value.as_i64().map_or_else(|| Self::Text(value_text(value).into()), Self::Integer),
            ),
        }
    }
}

impl fmt::Display for Datum {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Integer(number) => write!(f, "{number}"),
            Self::Text(text) => f.write_str(text),
        }
    }
}
