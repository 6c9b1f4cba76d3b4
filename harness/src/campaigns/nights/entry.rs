//! The entries of `[[known]]` in a plan, and their conditions: a pattern for the log, and a class of faults.

use parking_lot::Mutex;
use records::values::exit::Failure;
use regex::bytes::{Regex, RegexBuilder};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use toml::{Table, Value};
use verdict::{Doubt, Subject};

const KEYS: [&str; 5] = ["id", "doubt", "reason", "log", "fault"];

/// The reason for each entry.
pub(crate) type KnownEntries = BTreeMap<KnownEntry, String>;

/// Which findings an entry accepts, or which doubt.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct KnownEntry {
    pub(super) id: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) log: Option<LogPattern>,
    /// The class of faults that the failure's window must have.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) fault: Option<String>,
}

/// A regular expression, in which `^` and `$` are the ends of a line.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub(super) struct LogPattern(String);

impl KnownEntry {
    pub(super) fn has_conditions(&self) -> bool {
        self.log.is_some() || self.fault.is_some()
    }

    /// Returns whether the entry has a pattern for crashes, which is compared with their own output.
    pub(super) fn has_crash_pattern(&self) -> bool {
        self.log.is_some() && self.id.starts_with("crash-")
    }

    fn is_untested_work(&self) -> bool {
        let id = self.id.split_once('@').map_or(&*self.id, |(id, _scope)| id);
        id == Doubt::untested(Subject::Work, "", "").id
    }

    pub(super) fn is_doubt(&self) -> bool {
        Doubt::PREFIXES.iter().any(|prefix| self.id.starts_with(prefix))
    }
}

/// Stores [`KnownEntries`] as a list of tables, as a plan has them.
pub(super) mod as_list {
    use super::{KnownEntries, KnownEntry};
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    #[derive(Serialize, Deserialize)]
    struct Listed<E, R> {
        #[serde(flatten)]
        entry: E,
        reason: R,
    }

    pub(crate) fn serialize<S: Serializer>(known: &KnownEntries, to: S) -> Result<S::Ok, S::Error> {
        to.collect_seq(known.iter().map(|(entry, reason)| Listed { entry, reason }))
    }

    pub(crate) fn deserialize<'de, D: Deserializer<'de>>(
        from: D,
    ) -> Result<KnownEntries, D::Error> {
        let list = Vec::<Listed<KnownEntry, String>>::deserialize(from)?;
        Ok(list.into_iter().map(|Listed { entry, reason }| (entry, reason)).collect())
    }
}

impl TryFrom<String> for LogPattern {
    type Error = Failure;

    fn try_from(text: String) -> Result<Self, Failure> {
        Self::new(&text)
    }
}

impl LogPattern {
    pub(super) fn new(text: &str) -> Result<Self, Failure> {
        let regex = compile(text).map_err(|error| {
            Failure::usage("`log` is not a regular expression")
                .details([error.to_string()])
                .hint(r"put `\` before each of `\.+*?()|[]{}^$` that stands for itself, and write the pattern in single quotes")
        })?;
        if regex.is_match(b"") {
            return Err(Failure::usage(
                "`log` also fits an empty log, so it would accept any other bug",
            )
            .hint("name words that only this failure prints, or remove the key"));
        }
        Ok(Self(text.to_owned()))
    }

    pub(super) fn text(&self) -> &str {
        &self.0
    }

    /// A pattern is compared with each failure of many nights, so it is compiled only once.
    pub(super) fn regex(&self) -> Regex {
        static COMPILED: Mutex<BTreeMap<String, Regex>> = Mutex::new(BTreeMap::new());
        let mut compiled = COMPILED.lock();
        let first_use = || compile(&self.0).expect("`new` has checked the pattern");
        compiled.entry(self.0.clone()).or_insert_with(first_use).clone()
    }
}

fn compile(text: &str) -> Result<Regex, regex::Error> {
    RegexBuilder::new(text).unicode(false).multi_line(true).build()
}

/// Parses the `[[known]]` tables. An id may have several entries, if their conditions differ.
pub(super) fn parse_all(tables: Value) -> Result<KnownEntries, Failure> {
    let tables: Vec<Table> = tables.try_into().map_err(|_| {
        Failure::usage("`known` is a list of tables; write `[[known]]` above each entry")
    })?;

    let mut known = KnownEntries::new();
    for (number, table) in (1..).zip(tables) {
        let (entry, reason) =
            parse(&table).map_err(|e| e.within(&format!("`[[known]]` {number}")))?;
        let id = entry.id.clone();
        // Two rows of a night may propose the same entry for a symptom, so an exact copy is no mistake.
        if reason.trim().is_empty() || *known.entry(entry).or_insert(reason.clone()) != reason {
            return Err(Failure::usage(format!(
                "list the known failure `{id}` once, with a reason"
            )));
        }
    }
    Ok(known)
}

fn parse(table: &Table) -> Result<(KnownEntry, String), Failure> {
    if let Some(key) = table.keys().find(|key| !KEYS.contains(&key.as_str())) {
        return Err(Failure::unknown_name("key", key, "[[known]]", &KEYS));
    }
    let optional = |key: &str| match table.get(key) {
        None => Ok(None),
        Some(Value::String(text)) => Ok(Some(text.clone())),
        Some(_) => Err(Failure::usage(format!("`{key}` takes one text, in quotes"))),
    };
    let missing =
        |key| Failure::usage(format!("it has no `{key}`; each entry needs `id` and `reason`"));

    let log = optional("log")?.as_deref().map(LogPattern::new).transpose()?;
    let doubt = optional("doubt")?;
    let id = doubt.clone().or(optional("id")?).ok_or_else(|| missing("id"))?;
    let entry = KnownEntry { id, log, fault: optional("fault")? };
    if entry.is_doubt() != doubt.is_some() {
        return Err(Failure::usage(format!("`{}` is under the wrong key", entry.id)).hint(
            "`id` lists a failure, and `doubt` an id that begins with `untested-` or `suspicious-`",
        ));
    }
    if doubt.is_some() && (entry.has_conditions() || table.contains_key("id")) {
        return Err(Failure::usage("an entry with `doubt` has no other key than `reason`"));
    }
    if entry.is_untested_work() {
        return Err(Failure::usage(
            "`untested-work` cannot be listed, because a night that has tested nothing would pass",
        )
        .hint("remove the entry; a run goes on after a crash, and after a stall beyond a `recovery_limit`")
        .hint("if a failure still ends every run, add `seeds`, or leave its class out of `faults`"));
    }
    Ok((entry, optional("reason")?.ok_or_else(|| missing("reason"))?))
}
