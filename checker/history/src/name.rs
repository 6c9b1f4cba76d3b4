//! Interned strings for the functions, keys and error codes that repeat on almost every line.
//!
//! A history of a million operations has few distinct names. Each name is allocated once and
//! shared, so an operation is small and copying a name only increments a reference count.
//!
//! Invariant: two names share an allocation only if their full texts are equal. A small
//! direct-mapped cache (`memo`) in front of the hash map only saves hashing. On a cache collision,
//! the lookup falls back to the hash map, which is resistant to hash flooding.

use crate::exact::{is_exact_number_text, parse_value, value_text};
use core::fmt::NumBuffer;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use serde_json::Value;
use std::borrow::Borrow;
use std::collections::HashSet;
use std::fmt;
use std::ops::Deref;
use std::sync::Arc;

/// An interned string. Dereferences to `str`.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Name(Arc<str>);

impl Name {
    /// Returns the text.
    #[must_use]
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns whether the name has this text. This is fast for short names.
    #[inline]
    pub(crate) fn equals(&self, text: &str) -> bool {
        let own = self.0.as_bytes();
        let other = text.as_bytes();
        own.len() == other.len()
            && last_bytes(own) == last_bytes(other)
            && (own.len() <= WORD_BYTES || own == other)
    }
}

/// The number of bytes that are compared as one word.
const WORD_BYTES: usize = size_of::<u64>();

/// Packs the last eight bytes into a word, because keys usually differ at the end. Shorter texts
/// are packed whole, so the word and the length uniquely identify a text of up to eight bytes.
#[inline]
fn last_bytes(text: &[u8]) -> u64 {
    if let Some(last) = text.last_chunk() {
        return u64::from_le_bytes(*last);
    }
    // A text of four to seven bytes is covered by its first four and its last four.
    match (text.first_chunk(), text.last_chunk()) {
        (Some(first), Some(last)) => {
            u64::from(u32::from_le_bytes(*first)) | u64::from(u32::from_le_bytes(*last)) << 32
        }
        _ => text.iter().fold(0, |word, byte| word << 8 | u64::from(*byte)),
    }
}

/// Returns the text of a key that is given as a JSON value. A string loses its quotes, unless it
/// could then be mistaken for another value. This keeps the keys `1` and `"1"` distinct.
#[must_use]
pub fn key_text(value: &Value) -> String {
    with_key_text(value, str::to_owned)
}

/// Like [`key_text`], but passes the text to `convert`, and allocates nothing for the usual keys.
pub(crate) fn with_key_text<T>(key: &Value, convert: impl FnOnce(&str) -> T) -> T {
    match (key.as_i64(), key.as_str()) {
        (Some(number), _) => convert(number.format_into(&mut NumBuffer::new())),
        (_, Some(text)) if !is_text_of_another(text) => convert(text),
        _ => convert(&value_text(key)),
    }
}

fn is_text_of_another(text: &str) -> bool {
    // A cheap pre-check: other JSON values always start with one of these characters, and few names
    // do.
    text.starts_with(|first: char| first.is_ascii_digit() || "-#[{\"tfn".contains(first))
        && (is_exact_number_text(text) || parse_value(text).is_ok())
}

impl Deref for Name {
    type Target = str;

    fn deref(&self) -> &str {
        &self.0
    }
}

impl AsRef<str> for Name {
    fn as_ref(&self) -> &str {
        &self.0
    }
}

// `Borrow` is correct because `Arc<str>` hashes and compares like `str`.
impl Borrow<str> for Name {
    fn borrow(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.0)
    }
}

impl fmt::Debug for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(&*self.0, f)
    }
}

impl From<&str> for Name {
    fn from(text: &str) -> Self {
        Self(text.into())
    }
}

impl From<String> for Name {
    fn from(text: String) -> Self {
        Self(text.into())
    }
}

impl From<Name> for Arc<str> {
    fn from(name: Name) -> Self {
        name.0
    }
}

impl PartialEq<str> for Name {
    fn eq(&self, other: &str) -> bool {
        *self.0 == *other
    }
}

impl PartialEq<&str> for Name {
    fn eq(&self, other: &&str) -> bool {
        *self.0 == **other
    }
}

impl Serialize for Name {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self)
    }
}

impl<'de> Deserialize<'de> for Name {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        String::deserialize(deserializer).map(Self::from)
    }
}

/// The number of slots in the memo, a power of two. A `kv` run uses a few hundred keys at a time.
const MEMO_SLOTS: usize = 4096;

/// All distinct names so far.
pub(crate) struct NameInterner {
    all: HashSet<Name>,
    /// For each slot, the latest name that used it.
    memo: Vec<Option<Name>>,
}

impl NameInterner {
    pub(crate) fn new() -> Self {
        Self { all: HashSet::new(), memo: vec![None; MEMO_SLOTS] }
    }

    /// Returns the shared name with this text. Creates it if it is new.
    pub(crate) fn intern(&mut self, text: &str) -> Name {
        let slot = &mut self.memo[slot(text.as_bytes())];
        if let Some(name) = slot
            && name.equals(text)
        {
            return name.clone();
        }
        let name = match self.all.get(text) {
            Some(name) => name.clone(),
            None => {
                let name = Name::from(text);
                self.all.insert(name.clone());
                name
            }
        };
        *slot = Some(name.clone());
        name
    }
}

/// Hashes the length and the last bytes of a text to a memo slot.
fn slot(text: &[u8]) -> usize {
    let mixed = (last_bytes(text) ^ text.len() as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    (mixed >> (u64::BITS - MEMO_SLOTS.trailing_zeros())) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_different_types_are_different_keys() {
        use serde_json::json;
        let keys = [
            json!(1),
            json!("1"),
            json!("k"),
            json!(null),
            json!("null"),
            json!("\"1\""),
            json!("-"),
        ];
        let texts: std::collections::BTreeSet<String> = keys.iter().map(key_text).collect();
        assert_eq!(texts.len(), keys.len(), "{texts:?}");

        // Ordinary keys need no quotes.
        assert_eq!(key_text(&json!("k1")), "k1");
        assert_eq!(key_text(&json!(1)), "1");
    }

    #[test]
    fn a_name_is_its_text_and_no_other() {
        // Changes one byte at every position, for every length up to a bit more than two words.
        for length in 0..20 {
            let text = "abcdefghijklmnopqrst"[..length].to_owned();
            let name = Name::from(text.as_str());
            assert!(name.equals(&text) && !name.equals(&format!("{text}u")), "{text}");
            for place in 0..length {
                let mut other = text.clone().into_bytes();
                other[place] = b'_';
                let other = String::from_utf8(other).expect("ASCII");
                assert!(!name.equals(&other) && name.equals(&text), "{other}");
            }
        }
    }

    #[test]
    fn equal_texts_share_and_different_texts_never_do() {
        let mut names = NameInterner::new();
        // There are far more names than slots, so most names collide in the memo.
        let texts: Vec<String> = (0..5 * MEMO_SLOTS).map(|number| format!("key{number}")).collect();
        let first: Vec<Name> = texts.iter().map(|text| names.intern(text)).collect();
        for (text, name) in texts.iter().zip(&first) {
            assert_eq!(name, text.as_str());
            assert!(Arc::ptr_eq(&names.intern(text).0, &name.0), "{text} was allocated twice");
        }
        assert_eq!(names.intern(""), "");
    }
}
