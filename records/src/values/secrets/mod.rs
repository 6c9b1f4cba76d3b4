//! Keeps the user's secrets out of a run folder.
//!
//! Reports and exports are made from the folder, also much later and on machines that do not know the secrets. So text
//! is masked before it is written there, and the secrets stay in memory. `forms` says how a secret may be spelled, and
//! [`MaskedWriter`] masks a stream. `finder` decides which values are secrets, `embedded` finds settings within a
//! longer value, `arguments` handles command lines, and `files` searches settings files and scripts.
//!
//! The process has one set of secrets, [`Secrets::known`]. Each writer takes it by itself, so no caller can forget it.

pub mod arguments;
mod embedded;
pub mod files;
pub mod finder;
mod forms;
#[cfg(test)]
mod tests;
mod writer;

pub use writer::MaskedWriter;

use super::exit::Failure;
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::{Arc, LazyLock};

/// This many bytes of a longer secret are masked by themselves, because messages are often cut or wrapped.
const PART_BYTES: usize = 16;
/// A part may begin at every such number of characters of a secret.
const PART_STEP: usize = 4;
/// A secret with fewer bytes may occur by chance.
const RARE_BYTES: usize = 8;
/// The length of the longest word in a code.
const WORD_BYTES: usize = 11;
/// The length of the longest code, such as `client-not-ready`.
const CODE_BYTES: usize = 24;
/// How the text in place of a secret begins.
const MARK: &str = "[masked ";

/// The secrets of the environment, and of all systems that this process has loaded.
static KNOWN: LazyLock<RwLock<Secrets>> =
    LazyLock::new(|| RwLock::new(finder::Finder::of_variables(finder::environment())));
/// The texts that checks look for in logs. No part of them is a known secret.
static READABLE: RwLock<BTreeSet<String>> = RwLock::new(BTreeSet::new());

/// Masks all [known](Secrets::make_known) secrets. Call this before a text is cut, because the writers of the records
/// cannot recognise a short piece of a secret.
pub fn masked(text: &str) -> String {
    let mut text = text.to_owned();
    Secrets::known().mask(&mut text);
    text
}

/// Returns the first characters of the [`masked`] text.
pub fn excerpt(text: &str, length: usize) -> String {
    masked(text).chars().take(length).collect()
}

/// One line of text that must not be recorded. `Debug` shows only the name.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Secret {
    /// The name of the variable or the secret. It takes the place of the value.
    pub name: String,
    pub value: String,
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// A set of secrets. Clones share them.
#[derive(Clone, Default)]
pub struct Secrets(Option<Arc<Index>>);

struct Index {
    all: Vec<Secret>,
    /// For each byte, the places that begin with it: the number of a secret, and an offset in its value.
    starts: Vec<Vec<(usize, usize)>>,
}

/// A secret in a text.
struct Occurrence<'a> {
    start: usize,
    end: usize,
    secret: &'a Secret,
}

impl Secrets {
    /// Indexes the secrets by the bytes with which they, or parts of them, may begin in a text.
    pub fn new(all: Vec<Secret>) -> Self {
        let mut starts = vec![Vec::new(); 256];
        for (number, Secret { value, .. }) in all.iter().enumerate() {
            for offset in part_offsets(value) {
                for byte in forms::first_bytes(value.as_bytes()[offset]) {
                    starts[usize::from(byte)].push((number, offset));
                }
            }
        }
        Self((!all.is_empty()).then(|| Arc::new(Index { all, starts })))
    }

    /// Returns the secrets of this process.
    pub fn known() -> Self {
        KNOWN.read().clone()
    }

    /// Adds these secrets to those of the process.
    pub fn make_known(&self) {
        let mut known = KNOWN.write();
        let new = self.all().iter().filter(|secret| !known.all().contains(secret));
        let mut all = Vec::from_iter(known.all().iter().chain(new).cloned());
        let readable = READABLE.read();
        all.retain(|secret| !readable.iter().any(|text| text.contains(&secret.value)));
        *known = Self::new(all);
    }

    /// Like [`Self::make_known`]. From now on, the process masks no secret that is a part of one of these texts.
    pub fn make_known_except(&self, readable: &[String]) {
        READABLE.write().extend(readable.iter().cloned());
        self.make_known();
    }

    pub fn all(&self) -> &[Secret] {
        self.0.as_ref().map_or(&[], |index| &index.all)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the secrets that occur in a text. A value with several names is returned under each.
    pub fn within(&self, text: &str) -> Vec<Secret> {
        let found = Vec::from_iter(self.find(text.as_bytes()).map(|found| &found.secret.value));
        self.all().iter().filter(|secret| found.contains(&&secret.value)).cloned().collect()
    }

    /// Replaces each secret in a text by `[masked NAME]`.
    pub fn mask(&self, text: &mut String) {
        self.mask_some(text, |_| true);
    }

    /// Masks a whole document in any format, such as JSON or HTML. Only tokens are replaced, because another secret
    /// may equal a keyword or a delimiter of the format.
    pub(crate) fn mask_document(&self, document: &mut String) {
        let mut tokens = Vec::from_iter(self.tokens());
        tokens.sort_by_key(|token| std::cmp::Reverse(token.value.len()));
        for Secret { name, value } in tokens {
            if document.contains(value) {
                *document = document.replace(value, &format!("{MARK}{name}]"));
            }
        }
    }

    fn tokens(&self) -> impl Iterator<Item = &Secret> {
        self.all().iter().filter(|secret| is_token(&secret.value))
    }

    /// Masks the error of an operation, which begins with a code.
    pub fn mask_error(&self, error: &mut String) {
        let code = error.split(':').next().filter(|code| is_code(code));
        let mut rest = error.split_off(code.map_or(0, str::len));
        self.mask_code(error);
        self.mask(&mut rest);
        error.push_str(&rest);
    }

    /// Masks the answer to an operation. Numbers and short words stay, because a client may have written them.
    pub fn mask_answer(&self, answer: &mut Value) {
        let is_rare = |value: &str| value.len() >= RARE_BYTES && !is_number(value);
        for_each_text(answer, &|text| {
            if !is_word(text, WORD_BYTES) {
                self.mask_some(text, is_rare);
            }
        });
    }

    /// Masks a line of a JSON Lines file.
    pub(crate) fn mask_record(&self, record: &mut Value) {
        match record {
            Value::Object(fields) => fields.values_mut().for_each(|field| match field {
                Value::String(code) if is_code(code) => self.mask_code(code),
                _ => self.mask_record(field),
            }),
            Value::Array(items) => items.iter_mut().for_each(|item| self.mask_record(item)),
            Value::String(text) => self.mask(text),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Checks read codes, so a password that happens to be a word such as `mismatch` must not change them.
    fn mask_code(&self, code: &mut String) {
        self.mask_some(code, |value| !is_word(value, WORD_BYTES));
    }

    pub fn mask_failure(&self, mut failure: Failure) -> Failure {
        let lines = failure.details.iter_mut().chain(&mut failure.hints);
        lines.chain([&mut failure.message]).for_each(|line| self.mask(line));
        failure
    }

    fn mask_some(&self, text: &mut String, is_chosen: impl Fn(&str) -> bool) {
        if !self.is_empty() {
            let found =
                self.find(text.as_bytes()).filter(|occurrence| is_chosen(&occurrence.secret.value));
            *text = String::from_utf8_lossy(&replace(text.as_bytes(), found)).into_owned();
        }
    }

    /// Returns the occurrences in order. Of those that begin at the same byte, the longest counts.
    fn find<'a>(&'a self, text: &'a [u8]) -> impl Iterator<Item = Occurrence<'a>> {
        let mut from = 0;
        std::iter::from_fn(move || {
            let index = self.0.as_ref()?;
            let found = (from..text.len()).find_map(|start| index.longest_at(text, start))?;
            from = found.end;
            Some(found)
        })
    }
}

impl Index {
    /// Returns the longest secret, or part of one, that begins at `start`. The name in a mask is not masked again.
    fn longest_at(&self, text: &[u8], start: usize) -> Option<Occurrence<'_>> {
        let candidates = &self.starts[usize::from(text[start])];
        let found = candidates
            .iter()
            .filter_map(|&(number, offset)| occurrence_at(&self.all[number], offset, text, start));
        found.max_by_key(|occurrence| occurrence.end)
    }
}

/// Returns the offsets in a secret at which a match may begin: 0, and each step that leaves room for a whole part.
fn part_offsets(value: &str) -> impl Iterator<Item = usize> {
    let offsets = value.char_indices().map(|(offset, _)| offset).step_by(PART_STEP);
    offsets.filter(move |offset| *offset == 0 || offset + PART_BYTES <= value.len())
}

/// Compares the secret from `offset` on with the text from `start` on. Returns the match if it must be masked.
fn occurrence_at<'a>(
    secret: &'a Secret,
    offset: usize,
    text: &[u8],
    start: usize,
) -> Option<Occurrence<'a>> {
    let (bytes_of_secret, bytes_of_text) =
        forms::common_start(&secret.value[offset..], &text[start..]);
    if bytes_of_secret < PART_BYTES.min(secret.value.len()) {
        return None;
    }
    let end = start + bytes_of_text;
    // A mask names its secret. That name must not be masked in turn.
    let is_name_in_mask = text[..start].ends_with(MARK.as_bytes());
    if is_name_in_mask || is_within_word(&secret.value, &text[..start], &text[end..]) {
        return None;
    }
    Some(Occurrence { start, end, secret })
}

/// Returns whether a number or a short word is only a part of a longer one.
fn is_within_word(value: &str, before: &[u8], after: &[u8]) -> bool {
    // The last byte of `\n`, `%20` or a colour code belongs to no word.
    let is_escaped = matches!(before, [.., b'\\', _] | [.., b'%', _, _] | [.., b'0'..=b'9', b'm']);
    let previous = if is_escaped { None } else { before.last() };
    let mut neighbours = previous.into_iter().chain(after.first());
    (is_word(value, RARE_BYTES - 1) || is_number(value))
        && neighbours.any(u8::is_ascii_alphanumeric)
}

/// Returns whether a value is unlikely to occur by chance, and has no character that delimits text in a document.
fn is_token(value: &str) -> bool {
    value.len() >= RARE_BYTES
        && value.contains(|c: char| c.is_ascii_digit())
        && value.contains(char::is_alphabetic)
        && value.chars().all(|c| c.is_alphanumeric() || "-_.~+/=!@$%^*?".contains(c))
}

fn is_word(text: &str, limit_bytes: usize) -> bool {
    text.len() <= limit_bytes && text.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn is_number(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

fn is_code(text: &str) -> bool {
    text.len() <= CODE_BYTES && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'-' | b'_'))
}

fn replace<'a>(text: &[u8], found: impl Iterator<Item = Occurrence<'a>>) -> Vec<u8> {
    let mut masked = Vec::with_capacity(text.len());
    let mut from = 0;
    for Occurrence { start, end, secret } in found {
        masked.extend_from_slice(&text[from..start]);
        masked.extend_from_slice(format!("{MARK}{}]", secret.name).as_bytes());
        from = end;
    }
    masked.extend_from_slice(&text[from..]);
    masked
}

fn for_each_text(value: &mut Value, visit: &impl Fn(&mut String)) {
    match value {
        Value::String(text) => visit(text),
        Value::Array(items) => items.iter_mut().for_each(|item| for_each_text(item, visit)),
        Value::Object(fields) => fields.values_mut().for_each(|field| for_each_text(field, visit)),
        Value::Null | Value::Bool(_) | Value::Number(_) => {}
    }
}
