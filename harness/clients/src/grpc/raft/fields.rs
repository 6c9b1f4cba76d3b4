//! Lists the fields of a message, with those of its nested messages, and compares their names.

use faults::message::calls::words::{has_any, words};
use faults::message::calls::{FieldPath, Integer, IntegerField};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};

/// How many nested messages may be around a field.
const MAX_NESTING: usize = 3;
/// A nested message with one of these words in its name is about a place in a log, or about something else than the
/// message around it. Its `term` is not that of the sender.
const PLACES: &str = "prev previous last log entry commit committed match matched applied conflict hint snapshot \
    config configuration membership";

/// A field of a message, or of a message that is nested in it.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Field {
    /// The nested messages around the field, outermost first.
    pub(super) around: Vec<FieldDescriptor>,
    pub(super) own: FieldDescriptor,
}

/// Returns a name without case and underscores.
pub(super) fn folded(name: &str) -> String {
    name.to_lowercase().replace('_', "")
}

/// Returns the fields of a message, shallowest first. Lists and maps are not entered.
pub(super) fn fields_of(message: &MessageDescriptor) -> Vec<Field> {
    let mut fields = Vec::from_iter(message.fields().map(|own| Field { around: Vec::new(), own }));
    let mut next = 0;
    while let Some(field) = fields.get(next).cloned() {
        next += 1;
        let Kind::Message(nested) = field.own.kind() else { continue };
        let is_recursive = field.steps().any(|step| *step.parent_message() == nested);
        if field.is_single() && field.around.len() < MAX_NESTING && !is_recursive {
            let around = Vec::from_iter(field.steps().cloned());
            fields.extend(nested.fields().map(|own| Field { around: around.clone(), own }));
        }
    }
    fields
}

impl Field {
    fn steps(&self) -> impl Iterator<Item = &FieldDescriptor> {
        self.around.iter().chain([&self.own])
    }

    pub(super) fn path(&self) -> FieldPath {
        self.steps().map(FieldDescriptor::number).collect()
    }

    /// Returns the name by which a key gives the field, such as `prev_log_id.index`.
    pub(super) fn dotted(&self) -> String {
        Vec::from_iter(self.steps().map(FieldDescriptor::name)).join(".")
    }

    /// Returns the folded name that the field would have without nesting: `prevlogindex` for `prev_log_id.index`, but `term`
    /// for `header.term`.
    pub(super) fn flat_name(&self) -> String {
        let places = self.around.iter().filter(|step| is_place(step));
        let mut parts = Vec::from_iter(places.flat_map(|step| words(step.name())));
        parts.retain(|word| !["id", "pos", "position"].contains(&word.as_str()));
        parts.concat() + &folded(self.own.name())
    }

    /// Returns the words of the field's own name.
    pub(super) fn words(&self) -> Vec<String> {
        words(self.own.name())
    }

    fn is_single(&self) -> bool {
        !self.own.is_list() && !self.own.is_map()
    }

    pub(super) fn integer(&self) -> Option<IntegerField> {
        let integer = match self.own.kind() {
            _ if !self.is_single() => return None,
            Kind::Int32 | Kind::Uint32 | Kind::Fixed32 | Kind::Sfixed32 => Integer::Bits32,
            Kind::Int64 | Kind::Uint64 | Kind::Fixed64 | Kind::Sfixed64 => Integer::Bits64,
            Kind::Sint32 | Kind::Sint64 => Integer::Zigzag,
            _ => return None,
        };
        Some(IntegerField { path: self.path(), integer })
    }

    pub(super) fn is_integer(&self) -> bool {
        self.integer().is_some()
    }

    pub(super) fn is_flag(&self) -> bool {
        self.own.kind() == Kind::Bool && self.is_single()
    }

    pub(super) fn is_enum(&self) -> bool {
        self.own.kind().as_enum().is_some() && self.is_single()
    }

    /// Returns whether the field is one text, or one string of bytes.
    pub(super) fn is_text(&self) -> bool {
        matches!(self.own.kind(), Kind::String | Kind::Bytes) && self.is_single()
    }

    /// Returns whether the field is sent as bytes, and not as one number.
    pub(super) fn has_bytes(&self) -> bool {
        matches!(self.own.kind(), Kind::Message(_) | Kind::String | Kind::Bytes)
            || !self.is_single()
    }

    pub(super) fn is_entry_list(&self) -> bool {
        matches!(self.own.kind(), Kind::Message(_) | Kind::String | Kind::Bytes)
            && self.own.is_list()
    }
}

fn is_place(nested: &FieldDescriptor) -> bool {
    let is_index = |field: FieldDescriptor| ["index", "idx"].contains(&&*folded(field.name()));
    let has_index = nested.kind().as_message().is_some_and(|inner| inner.fields().any(is_index));
    has_index || has_any(&words(nested.name()), PLACES)
}
