//! Keeps the user's secrets out of a run folder.
//!
//! Reports and exports are made from the folder, also much later and on machines that do not know the secrets. So text
//! is masked before it is written there, and the secrets stay in memory. `forms` says how a secret may be spelled, and
//! `index` searches a text, and [`MaskedWriter`] masks a stream. `inherited` turns the environment into secrets.
//! `finder` decides which other values are secrets, `embedded` and `logins` find them within a longer value,
//! `arguments` handles command lines, and `files` searches settings files and scripts.
//!
//! The process has one set of secrets, [`Secrets::known`]. Each writer takes it by itself, so no caller can forget it.

pub mod arguments;
mod embedded;
pub mod files;
pub mod finder;
mod forms;
mod index;
mod inherited;
mod logins;
mod random;
#[cfg(test)]
mod tests;
mod writer;

pub use writer::MaskedWriter;

use super::exit::Failure;
use index::{Index, Occurrence};
use parking_lot::RwLock;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fmt;
use std::path::Path;
use std::sync::{Arc, LazyLock};

/// This many bytes of a longer secret are masked by themselves, because messages are often cut or wrapped.
const PART_BYTES: usize = 16;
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
    LazyLock::new(|| RwLock::new(inherited::find(&finder::environment())));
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
    scope: Scope,
}

impl Secret {
    /// Creates a secret that is masked wherever it occurs.
    pub fn new(name: impl Into<String>, value: impl Into<String>) -> Self {
        Self { name: name.into(), value: value.into(), scope: Scope::Stated }
    }

    /// Returns whether no occurrence of the value is a coincidence worth keeping.
    fn is_masked_everywhere(&self) -> bool {
        matches!(self.scope, Scope::Stated | Scope::Random)
    }
}

/// Where a secret is masked. All but `Stated` are for inherited variables, of which only the value is known.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum Scope {
    /// Everywhere, because its name or its use shows that it is a secret.
    Stated,
    /// Everywhere, because it cannot occur by chance.
    Random,
    /// After the name of its variable, and in free text where it is no part of a longer name or path.
    Alone,
    /// Only after the name of its variable, as in a dump of the environment.
    AfterName,
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// A set of secrets. Clones share them.
#[derive(Clone, Default)]
pub struct Secrets(Option<Arc<Index>>);

impl Secrets {
    pub fn new(all: Vec<Secret>) -> Self {
        Self((!all.is_empty()).then(|| Arc::new(Index::new(all))))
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

    /// From now on, no inherited value is masked that is a part of this path, which the run uses and prints.
    pub fn keep_path_readable(path: &Path) {
        let path = std::path::absolute(path).unwrap_or_else(|_| path.to_owned());
        let path = path.to_string_lossy();
        let stays =
            |secret: &Secret| secret.scope == Scope::Stated || !path.contains(&secret.value);
        let mut known = KNOWN.write();
        if !known.all().iter().all(stays) {
            *known =
                Self::new(known.all().iter().filter(|secret| stays(secret)).cloned().collect());
        }
    }

    /// Returns the secrets that their name or their use has shown to be such.
    pub fn stated(&self) -> Self {
        Self::new(self.all().iter().filter(|it| it.scope == Scope::Stated).cloned().collect())
    }

    pub fn all(&self) -> &[Secret] {
        self.0.as_ref().map_or(&[], |index| &index.all)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the secrets that occur in a text, and not by chance. A value with several names is returned under each.
    pub fn within(&self, text: &str) -> Vec<Secret> {
        let found = self.find(text.as_bytes(), |found| found.secret.is_masked_everywhere());
        let found = Vec::from_iter(found.map(|found| &found.secret.value));
        self.all().iter().filter(|secret| found.contains(&&secret.value)).cloned().collect()
    }

    /// Replaces each secret in a text by `[masked NAME]`.
    pub fn mask(&self, text: &mut String) {
        self.mask_some(text, |_| true);
    }

    /// Masks a whole document in any format, such as JSON or HTML. Only tokens are replaced, because another secret
    /// may equal a keyword or a delimiter of the format.
    pub(crate) fn mask_document(&self, document: &mut String) {
        let text = document.clone();
        self.mask_some(document, |&Occurrence { start, end, secret, .. }| {
            let is_verbatim = text.as_bytes()[start..end] == *secret.value.as_bytes();
            secret.is_masked_everywhere() && is_token(&secret.value) && is_verbatim
        });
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
        let is_rare = |found: &Occurrence<'_>| {
            let value = &found.secret.value;
            found.is_certain && value.len() >= RARE_BYTES && !is_number(value)
        };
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
            Value::String(code) if is_code(code) => self.mask_some(code, |found| found.is_certain),
            Value::String(text) => self.mask(text),
            Value::Null | Value::Bool(_) | Value::Number(_) => {}
        }
    }

    /// Checks read codes, so a password that happens to be a word such as `mismatch` must not change them.
    fn mask_code(&self, code: &mut String) {
        self.mask_some(code, |found| found.is_certain && !is_word(&found.secret.value, WORD_BYTES));
    }

    pub fn mask_failure(&self, mut failure: Failure) -> Failure {
        let lines = failure.details.iter_mut().chain(&mut failure.hints);
        lines.chain([&mut failure.message]).for_each(|line| self.mask(line));
        failure
    }

    fn mask_some(&self, text: &mut String, is_chosen: impl Fn(&Occurrence<'_>) -> bool) {
        let found = Vec::from_iter(self.find(text.as_bytes(), is_chosen));
        if !found.is_empty() {
            *text = String::from_utf8_lossy(&replace(text.as_bytes(), &found)).into_owned();
        }
    }

    /// Returns the chosen occurrences in order. Of those that begin at the same byte, the longest counts.
    fn find<'a>(
        &'a self,
        text: &[u8],
        is_chosen: impl Fn(&Occurrence<'_>) -> bool,
    ) -> impl Iterator<Item = Occurrence<'a>> {
        let mut from = 0;
        std::iter::from_fn(move || {
            let found = self.0.as_ref()?.first_from(text, from, &is_chosen)?;
            from = found.end;
            Some(found)
        })
    }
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

fn replace(text: &[u8], found: &[Occurrence<'_>]) -> Vec<u8> {
    let mut masked = Vec::with_capacity(text.len());
    let mut from = 0;
    for &Occurrence { start, end, secret, .. } in found {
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
