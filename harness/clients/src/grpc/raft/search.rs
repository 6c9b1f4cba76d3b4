//! Finds the fields of the paper in one message, and says how each was found.

use super::fields::{Field, fields_of, folded};
use super::spellings::{Spelling, rank};
use faults::message::calls::FieldSource;
use faults::message::calls::words::{has_any, words};
use prost_reflect::MessageDescriptor;
use systems::described::ClientKey;

/// How many fields a hint lists.
const HINTED_FIELDS: usize = 4;
/// A field with one of these words in its own name is not offered in a hint, because it is about a node.
const IDENTITIES: &str = "id port version";
/// Nor is a field with one of these words in its path, because it is only set in a refusal.
const REFUSALS: &str = "conflict reject rejected fail failed error";
/// A nested message with one of these words in its name holds fields of the message around it.
const HEADERS: &str =
    "header head meta metadata base common context ctx request args response reply";
const NODE_IDS: &str = "id node nodeid serverid leaderid candidateid votedfor";

/// The result of a search for one field.
#[derive(Debug)]
pub(super) enum Found {
    Stated(Field),
    Recognized(Field),
    Guessed(Field),
    /// The system file says `false`.
    Ignored,
    Absent,
}

impl Found {
    pub(super) fn field(&self) -> Option<&Field> {
        match self {
            Self::Stated(field) | Self::Recognized(field) | Self::Guessed(field) => Some(field),
            Self::Ignored | Self::Absent => None,
        }
    }
}

/// A message, and the table `raft` that may name its fields.
pub(super) struct Search<'a> {
    table: &'a ClientKey,
    pub(super) message: MessageDescriptor,
    pub(super) fields: Vec<Field>,
    /// The fields that have a meaning already.
    taken: Vec<Field>,
}

impl<'a> Search<'a> {
    pub(super) fn new(table: &'a ClientKey, message: MessageDescriptor) -> Self {
        Self { table, fields: fields_of(&message), message, taken: Vec::new() }
    }

    /// Returns the folded names under a key. They are empty if its value is `false`.
    pub(super) fn named(&self, key: &str) -> Result<Option<Vec<String>>, String> {
        let Some(key) = self.table.get(key) else { return Ok(None) };
        if key.value == false {
            return Ok(Some(Vec::new()));
        }
        key.items().iter().map(|item| item.text().map(folded)).collect::<Result<_, _>>().map(Some)
    }

    /// Finds a field by its key, or else by its usual names. It is an error if the key names no field of a fitting type.
    pub(super) fn find(&mut self, spelling: &Spelling) -> Result<Found, String> {
        let found = match self.named(spelling.key)? {
            None => self.by_usual_name(spelling),
            Some(names) if names.is_empty() => Found::Ignored,
            Some(names) => match self.by_stated_name(&names, spelling) {
                Some(field) => Found::Stated(field),
                // A file may rename `term` in only some of its messages.
                None if spelling.key == "term" => self.by_usual_name(spelling),
                None => return Err(self.no_such_field(spelling.key, spelling.fits)),
            },
        };
        self.taken.extend(found.field().cloned());
        Ok(found)
    }

    fn by_stated_name(&self, names: &[String], spelling: &Spelling) -> Option<Field> {
        let named =
            |name: &String| self.fields.iter().find(|field| folded(&field.dotted()) == *name);
        names.iter().filter_map(named).find(|field| (spelling.fits)(field)).cloned()
    }

    fn by_usual_name(&self, spelling: &Spelling) -> Found {
        match self.shallowest(spelling.clear, spelling.fits) {
            Some(field) if spelling.key == "term" && is_doubtful_term(&field) => {
                Found::Guessed(field)
            }
            Some(field) => Found::Recognized(field),
            None => {
                self.shallowest(spelling.vague, spelling.fits).map_or(Found::Absent, Found::Guessed)
            }
        }
    }

    /// Returns the shallowest field of a fitting type that has one of the `names`.
    pub(super) fn shallowest(&self, names: &str, fits: fn(&Field) -> bool) -> Option<Field> {
        let ranked = self.left_over().filter(|field| fits(field)).filter_map(|field| {
            Some(((field.around.len(), rank(names, &field.flat_name())?), field))
        });
        ranked.min_by_key(|(order, _)| *order).map(|(_, field)| field.clone())
    }

    /// Gives a field a meaning, along with the fields that are nested in it.
    pub(super) fn take(&mut self, field: &Field) {
        let path = field.path();
        let within = self.fields.iter().filter(|other| other.path().starts_with(&path));
        self.taken.extend(within.cloned());
    }

    /// Returns the fields that have no meaning yet.
    pub(super) fn left_over(&self) -> impl Iterator<Item = &Field> {
        self.fields.iter().filter(|field| !self.taken.contains(field))
    }

    /// Says how a field was found. Call this after all searches, so that a hint offers only fields that are left over.
    pub(super) fn source(&self, spelling: &Spelling, found: &Found) -> FieldSource {
        let key = spelling.key;
        match found {
            Found::Stated(_) => FieldSource::Stated,
            Found::Recognized(field) => FieldSource::Recognized { name: field.dotted() },
            Found::Guessed(field) => {
                let (name, message) = (field.dotted(), self.message.name());
                let confirmation = format!("confirm that with `raft.{key} = \"{name}\"`");
                let remedy = match key {
                    "term" if field.around.is_empty() => confirmation,
                    "term" => format!("if a term has at most one leader, {confirmation}"),
                    _ => format!("{confirmation}, or write `raft.{key} = false`"),
                };
                FieldSource::Guessed {
                    guess: format!("`{name}` in `{message}` was taken for {key}; {remedy}"),
                }
            }
            Found::Ignored => ignored(key),
            Found::Absent => FieldSource::Missing { why: self.why_absent(key, spelling.fits) },
        }
    }

    pub(super) fn why_absent(&self, key: &str, fits: fn(&Field) -> bool) -> String {
        let message = self.message.name();
        let is_unlikely = |field: &Field| {
            has_any(&field.words(), IDENTITIES) || has_any(&words(&field.dotted()), REFUSALS)
        };
        let offered = self.left_over().filter(|field| fits(field) && !is_unlikely(field));
        let names = Vec::from_iter(offered.take(HINTED_FIELDS).map(Field::dotted));
        let remedy = match &names[..] {
            [] => return format!("`{message}` has no {key}"),
            [name] => format!("if it is `{name}`, write `raft.{key} = \"{name}\"`"),
            _ => format!("name one of {} as `raft.{key}`", names.join(", ")),
        };
        format!("`{message}` has no field that is clearly {key}; {remedy}")
    }

    /// Returns the error for a key that names no field of a fitting type.
    pub(super) fn no_such_field(&self, key: &str, fits: fn(&Field) -> bool) -> String {
        let message = self.message.name();
        let names =
            Vec::from_iter(self.fields.iter().filter(|field| fits(field)).map(Field::dotted));
        let why = if names.is_empty() {
            format!("`{message}` has no field of a fitting type; remove this key")
        } else {
            let names = names.join(", ");
            format!("`{message}` has no field of that name and a fitting type; there are {names}")
        };
        self.table.get(key).unwrap_or(self.table).wrong(&why)
    }
}

/// Returns the source of a method or field whose key is `false`.
pub(super) fn ignored(key: &str) -> FieldSource {
    FieldSource::Missing { why: format!("the system file says `raft.{key} = false`") }
}

/// Returns whether a nested term may not be the term of the paper. Together with the id of a node, it may be a ballot, of
/// which one term has several.
fn is_doubtful_term(term: &Field) -> bool {
    let Some(nested) = term.around.last() else { return false };
    let is_beside_node = (term.own.parent_message().fields())
        .any(|field| rank(NODE_IDS, &folded(field.name())).is_some());
    let is_position = has_any(&words(nested.name()), "id log entry pos position");
    is_beside_node || !(is_position || has_any(&words(nested.name()), HEADERS))
}
