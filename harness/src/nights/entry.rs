//! The entries of `[[known]]` in a plan.

use std::collections::BTreeMap;

/// The reason for each entry.
pub(crate) type KnownEntries = BTreeMap<String, String>;
