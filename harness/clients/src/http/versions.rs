//! The versions that reads have shown. A `cas` needs them if the store compares versions instead of values.
//!
//! A `cas` sends the version with which its expected value was last read, even if the key has changed since. So the
//! store itself must refuse it. If the client refused it, a store that ignores the condition would pass.
//!
//! A refused write is a `mismatch` only if the read found another value, and otherwise a
//! `conflict`. A version may have several parts.

use super::condition;
use crate::response::ServerAnswer;
use crate::results;
use crate::routing::{Call, Reply};
use hyper::header::HeaderName;
use parking_lot::Mutex;
use prost_reflect::MessageDescriptor;
use serde_json::{Map, Value};
use std::collections::VecDeque;
use systems::described::ClientKey;
use workloads::ClientError;

/// The key of a `cas` that says where the answer to a read has the version.
pub(super) const KEY: &str = "version";
/// How many values are remembered, over all keys.
const CAPACITY: usize = 512;

/// The parts of a version, by the names of their placeholders.
pub(super) type Version = Map<String, Value>;

/// A value that a read has returned.
struct Entry {
    key: Option<String>,
    value: Value,
    version: Version,
}

/// The versions that the clients of a run share.
pub(super) struct Versions {
    /// The name of each part, with its JSON pointer or its header.
    places: Vec<(String, String)>,
    /// Oldest first. Within a key, no two entries have the same value.
    entries: Mutex<VecDeque<Entry>>,
    /// Set once a version has stood for two values. The store could then rightly accept a `cas` from another value.
    reuse: Mutex<Option<ClientError>>,
}

impl Versions {
    /// Reads `cas.version` in the table `client`. For gRPC, `message` is what a read returns.
    pub(super) fn parse(
        client: &ClientKey,
        message: Option<&MessageDescriptor>,
    ) -> Result<Option<Self>, String> {
        let Some(table) = client.get("cas").and_then(|cas| cas.get(KEY)) else { return Ok(None) };
        client.require("read", r#"{ method = "GET", path = "/kv/{key}" }"#)?;
        if !table.value.is_object() || table.children.is_empty() {
            return Err(table.wrong(r#"expected a table, such as { tag = "ETag" }"#));
        }
        let mut places = Vec::new();
        for part in &table.children {
            if ["key", "from", "to"].contains(&part.name.as_str()) {
                return Err(part.wrong("a `cas` has this placeholder already; choose another name"));
            }
            places.push((part.name.clone(), condition::place(part, message)?));
        }
        Ok(Some(Self { places, entries: Mutex::default(), reuse: Mutex::default() }))
    }

    /// Remembers the version in the answer to a read that has returned `value`, in place of an earlier version of that
    /// value. If another value of the key had the same version, stores an error in `self.reuse`. Fails if the answer
    /// lacks a part of the version.
    pub(super) fn remember(
        &self,
        read: &Call<'_>,
        value: &Value,
        answer: &ServerAnswer,
    ) -> Result<(), ClientError> {
        let value = results::of_value(read.workload, read.f, value).unwrap_or_default();
        // A missing key has no version.
        if value.is_null() {
            return Ok(());
        }
        let version = self.version_in(answer)?;
        let key = read.key.map(str::to_owned);
        let mut entries = self.entries.lock();
        entries.retain(|old| old.key != key || old.value != value);
        if entries.iter().any(|old| old.key == key && old.version == version) {
            let why = "two values of a key had one version; correct `cas.version`, or remove `delete` if it resets versions";
            *self.reuse.lock() = Some(ClientError::wrong_answer(why));
        }
        if entries.len() == CAPACITY {
            entries.pop_front();
        }
        entries.push_back(Entry { key, value, version });
        Ok(())
    }

    /// Returns the headers in which an answer has a part of its version.
    pub(super) fn headers(&self) -> impl Iterator<Item = HeaderName> {
        self.places.iter().filter_map(|(_, place)| place.parse().ok())
    }

    /// Collects the parts of the version from an answer. Fails if a part is missing or empty, because a store may take
    /// an empty version for no condition.
    fn version_in(&self, answer: &ServerAnswer) -> Result<Version, ClientError> {
        let mut version = Version::new();
        for (name, place) in &self.places {
            let Some(part) = answer.part_at(place) else {
                let why = format!("no `{place}` for `cas.version.{name}`; {}", answer.quoted());
                return Err(ClientError::wrong_answer(why));
            };
            version.insert(name.clone(), part);
        }
        Ok(version)
    }

    pub(super) fn clear(&self) {
        self.entries.lock().clear();
        *self.reuse.lock() = None;
    }

    /// Returns the version with which the value that `cas` expects was last read, or why `cas` is not sent.
    pub(super) fn expected_by(&self, cas: &Call<'_>) -> Result<Version, Reply> {
        if let Some(error) = self.reuse.lock().clone() {
            return Err(Reply::Error(error));
        }
        if let Some(sent) = cas.id.version.get() {
            return Ok(sent.clone());
        }
        let entries = self.entries.lock();
        let mut of_key = entries.iter().filter(|entry| entry.key.as_deref() == cas.key);
        let found = of_key.find(|entry| Some(&entry.value) == cas.expected());
        let found = found.ok_or(Reply::Conflict)?;
        Ok(cas.id.version.get_or_init(|| found.version.clone()).clone())
    }
}
