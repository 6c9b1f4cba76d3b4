//! One operation as it was written, with its fields sorted by their meanings.
//!
//! An argument or an answer may be an *envelope*: an object whose fields belong to the record, as `Input` and `Output`
//! do in Porcupine's `Operation`. It is one if the input names the function, or if all its fields are parts of an
//! argument or an answer.

use crate::foreign::fields::{Field, FieldName, Title, folded};
use crate::foreign::ignored::Cells;
use crate::foreign::json::{self, Object};
use crate::foreign::scalar::{shortened, unknown_fields};
use crate::foreign::status::{Status, is_zero};
use serde_json::{Map, Value};
use smol_str::SmolStr;

/// Returns whether these names are those of an operation with a start or an end.
pub(in crate::foreign) fn are_of_record<'a>(
    names: impl Iterator<Item = &'a str>,
    fields: &[FieldName],
) -> bool {
    let titles = Vec::from_iter(names.filter_map(|name| Title::parse(fields, name)));
    let has = |wanted: &[Field]| titles.iter().any(|title| wanted.contains(&title.field));
    has(&[Field::Start, Field::End]) && has(&[Field::Function, Field::Input, Field::Type])
}

/// Remembers what the first few distinct words of a file mean, because they repeat in each record.
pub(super) struct Memo<T>(Vec<(Box<str>, T)>);

impl<T: Clone> Memo<T> {
    const SIZE: usize = 64;

    pub(super) fn new() -> Self {
        Self(Vec::new())
    }

    pub(super) fn get(&mut self, word: &str, meaning: impl FnOnce() -> T) -> T {
        if let Some((_, known)) = self.0.iter().find(|(known, _)| **known == *word) {
            return known.clone();
        }
        let meaning = meaning();
        if self.0.len() < Self::SIZE {
            self.0.push((word.into(), meaning.clone()));
        }
        meaning
    }
}

/// Looks up the meanings of names.
pub(super) struct Titles<'a> {
    fields: &'a [FieldName],
    known: Memo<Option<Title>>,
}

impl<'a> Titles<'a> {
    pub(super) fn new(fields: &'a [FieldName]) -> Self {
        Self { fields, known: Memo::new() }
    }

    fn get(&mut self, name: &str) -> Option<Title> {
        self.known.get(name, || Title::parse(self.fields, name))
    }

    pub(super) fn field(&mut self, name: &str) -> Option<Field> {
        self.get(name).map(|title| title.field)
    }

    fn in_input(&mut self, name: &str) -> Option<Field> {
        match self.field(name)? {
            Field::Type => Some(Field::Function),
            Field::Value | Field::ReadOutput => Some(Field::Input),
            Field::Start | Field::End | Field::TimedOut => None,
            other => Some(other),
        }
    }

    /// In an answer, `Ok` says whether a compare-and-set took effect.
    fn in_output(&mut self, name: &str) -> Option<Field> {
        match self.field(name)? {
            Field::Value => Some(Field::Output),
            Field::Outcome if name.eq_ignore_ascii_case("ok") => Some(Field::Swapped),
            Field::Start | Field::End | Field::Function => None,
            other => Some(other),
        }
    }

    /// Returns whether an answer is an envelope, although the function is beside it.
    pub(super) fn is_envelope(&mut self, answer: &Value) -> bool {
        let has_meaning = |(name, value): (&String, &Value)| match self.in_output(name) {
            Some(Field::Outcome) => {
                value.as_str().is_none_or(|word| Status::of_word(word).is_some())
            }
            Some(Field::Expected | Field::New) | None => false,
            Some(_) => true,
        };
        answer.as_object().is_some_and(|fields| fields.iter().all(has_meaning))
    }
}

fn duplicate(name: &str) -> String {
    format!(
        "`{name}` means the same as another field; pass `--field MEANING={name}` or `--field ignore={name}`"
    )
}

/// One operation as it was written. A field that is missing differs from one that is null.
#[derive(Default)]
pub(super) struct Record {
    values: [Option<Value>; Field::Ignored as usize],
    pub(super) start_unit: Option<i128>,
    pub(super) end_unit: Option<i128>,
    /// Whether the envelope of the answer has no value, which then counts as null.
    pub(super) omits_value: bool,
    /// The fields that make up the key.
    pub(super) key: Cells,
    pub(super) extras: Option<Box<Extras>>,
}

/// What most records do not have.
#[derive(Default)]
pub(super) struct Extras {
    /// The fields whose names mean nothing.
    pub(super) unknown: Cells,
    /// How a table spells the written value, if that is not how JSON does.
    pub(super) spelling: Option<Box<str>>,
}

impl Record {
    /// Sets the fields of an empty record.
    pub(super) fn fill_from_json(
        &mut self,
        object: Object<'_>,
        titles: &mut Titles<'_>,
    ) -> Result<(), String> {
        for (name, text) in object.0 {
            let title = titles.get(&name);
            let is_time = title.is_some_and(|it| matches!(it.field, Field::Start | Field::End));
            let value = match json::plain_string(text) {
                Some(string) => string.into(),
                // The clock parses the digits of a decimal itself.
                None if is_time && text.contains('.') && !text.contains(['e', 'E']) => text.into(),
                None => json::value(text)?,
            };
            self.set(title, &name, value)?;
        }
        Ok(())
    }

    fn unknown(&self) -> &[(SmolStr, Value)] {
        self.extras.as_ref().map_or(&[], |extras| &extras.unknown)
    }

    pub(super) fn clear(&mut self) {
        self.omits_value = false;
        self.key.clear();
        self.values.iter_mut().filter(|slot| slot.is_some()).for_each(|slot| *slot = None);
    }

    pub(super) fn get(&self, field: Field) -> Option<&Value> {
        self.values[field as usize].as_ref()
    }

    pub(super) fn take(&mut self, field: Field) -> Option<Value> {
        self.values[field as usize].take()
    }

    /// Sets the field that the file calls `name`. Fails if another name has set it to something else, unless that
    /// is empty or an outcome. Of two outcomes, the worse one counts.
    #[inline(always)]
    pub(super) fn set(
        &mut self,
        title: Option<Title>,
        name: &str,
        value: Value,
    ) -> Result<(), String> {
        let Some(Title { field, unit }) = title else {
            self.extras.get_or_insert_default().unknown.push((name.into(), value));
            return Ok(());
        };
        match field {
            Field::Ignored => return Ok(()),
            Field::Start => self.start_unit = unit,
            Field::End => self.end_unit = unit,
            Field::Key if !self.key.iter().any(|(known, _)| known.eq_ignore_ascii_case(name)) => {
                self.key.push((name.into(), value));
                return Ok(());
            }
            Field::Key if self.key.iter().any(|(_, part)| *part == value) => return Ok(()),
            Field::Key => return Err(duplicate(shortened(name))),
            _ => {}
        }

        let slot = &mut self.values[field as usize];
        let is_kept = match (slot.as_ref().filter(|earlier| **earlier != value), field) {
            (None, _) => false,
            (Some(earlier), Field::Outcome) => Status::of_cell(earlier)? > Status::of_cell(&value)?,
            (Some(earlier), Field::Error | Field::Output)
                if is_zero(earlier) || is_zero(&value) =>
            {
                is_zero(&value)
            }
            _ => return Err(duplicate(shortened(name))),
        };
        if !is_kept {
            *slot = Some(value);
        }
        Ok(())
    }

    /// Says that `what` is missing, and which flag names it.
    pub(super) fn lacks(&self, what: &str, meaning: &str) -> String {
        let unknown = Vec::from_iter(self.unknown().iter().map(|(name, _)| name));
        let found = unknown_fields(&unknown);
        format!(
            "this operation needs {what}, in a field `{meaning}` or in one that `--field {meaning}=NAME` names{found}"
        )
    }

    /// Takes the function out of the record: from its own field, from the input, or else from `type`. Also returns
    /// whether it was in the input.
    pub(super) fn take_function(&mut self, titles: &mut Titles<'_>) -> (Option<Value>, bool) {
        if let Some(function) = self.take(Field::Function) {
            return (Some(function), false);
        }
        if let Some(Value::Object(input)) = &mut self.values[Field::Input as usize]
            && let Some(name) =
                input.keys().find(|name| titles.in_input(name) == Some(Field::Function))
        {
            return (input.remove(&name.clone()), true);
        }
        (self.take(Field::Type), false)
    }

    /// Moves the fields of the envelopes into the record, for a function whose argument and answer are single values.
    /// Returns whether the answer was an envelope.
    pub(super) fn open_envelopes(
        &mut self,
        titles: &mut Titles<'_>,
        is_nested: bool,
    ) -> Result<bool, String> {
        let is_envelope = |input: &mut Value| {
            // Beside a function, a field such as `type` or `worker` belongs to a written object.
            let mut is_argument = |name: &String| {
                use Field::{Expected, Ignored, Input, Key, New};
                matches!(titles.in_input(name), Some(Key | Input | Expected | New | Ignored))
            };
            input.as_object().is_some_and(|fields| is_nested || fields.keys().all(&mut is_argument))
        };
        if let Some(Value::Object(input)) = self.values[Field::Input as usize].take_if(is_envelope)
        {
            for (name, value) in input {
                self.set(titles.in_input(&name).map(Title::from), &name, value)?;
            }
        }

        let is_envelope = |it: &mut Value| it.is_object() && (is_nested || titles.is_envelope(it));
        let Some(Value::Object(output)) = self.values[Field::Output as usize].take_if(is_envelope)
        else {
            return Ok(false);
        };
        let unknown_before = self.unknown().len();
        let has_value = output
            .keys()
            .any(|name| matches!(titles.in_output(name), Some(Field::Output | Field::ReadOutput)));
        for (name, value) in output {
            // A tag such as `value` or `read_ok` only says which variant of an answer this is.
            let is_tag = |tag: &str| {
                Status::of_word(tag).is_none()
                    && (has_value || folded(tag).ends_with("ok") && !tag.starts_with("no"))
            };
            match titles.in_output(&name) {
                Some(Field::Key) if is_zero(&value) => {}
                Some(Field::Type) if value.as_str().is_some_and(is_tag) => {}
                field => self.set(field.map(Title::from), &name, value)?,
            }
        }
        // Go's `omitempty` leaves out a value that does not exist. It cannot be elsewhere if all fields are understood.
        if self.unknown().len() == unknown_before && self.get(Field::Value).is_none() {
            self.omits_value = !has_value;
            self.values[Field::Output as usize].get_or_insert_default();
        }
        Ok(true)
    }

    /// Moves only the key and the outcome out of Porcupine's `Input` and `Output`. The other fields stay the argument and
    /// the answer.
    pub(super) fn trim_envelopes(&mut self, titles: &mut Titles<'_>) -> Result<(), String> {
        use Field::{Error, Ignored, Input, Key, Outcome, Output, Swapped, TimedOut, Type};
        for side in [Input, Output] {
            let envelope = self.values[side as usize].take_if(|it| it.is_object());
            let Some(Value::Object(fields)) = envelope else { continue };
            let mut rest = Map::new();
            for (name, value) in fields {
                let is_word = value.as_str().and_then(Status::of_word).is_some();
                let field = match side {
                    Input => titles.in_input(&name).filter(|it| matches!(it, Key | Ignored)),
                    _ => titles.in_output(&name).filter(|field| match field {
                        Outcome | Type => is_word,
                        other => matches!(other, Error | TimedOut | Ignored),
                    }),
                };
                match field {
                    Some(field) => self.set(Some(field.into()), &name, value)?,
                    None => _ = rest.insert(name, value),
                }
            }

            let is_bare =
                |name: &String| matches!(titles.in_output(name), Some(Input | Output | Swapped));
            let is_single = rest.len() <= 1 && rest.keys().all(is_bare);
            let value =
                if is_single { rest.into_values().next().unwrap_or_default() } else { rest.into() };
            self.values[side as usize] = Some(value);
        }
        Ok(())
    }
}
