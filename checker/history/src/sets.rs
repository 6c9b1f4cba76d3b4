//! Sets in the answers of a history.
//!
//! JSON has no sets, so a set of EDN usually becomes a sorted list. That is enough for the built-in workloads. A user's
//! model cannot know that order, so the answers that it judges keep their sets, marked as `{"$set": [1, 2]}`.

use serde_json::{Map, Value};

/// The only field of an object that stands for a set.
const SET_FIELD: &str = "$set";

pub(crate) fn marked(elements: Vec<Value>) -> Value {
    Value::Object(Map::from_iter([(SET_FIELD.to_owned(), elements.into())]))
}

fn elements(value: &Value) -> Option<&Vec<Value>> {
    value.as_object().filter(|fields| fields.len() == 1)?.get(SET_FIELD)?.as_array()
}

/// Replaces each marked set by the list of its elements.
pub fn to_lists(value: &mut Value) {
    if elements(value).is_some() {
        *value = value[SET_FIELD].take();
    }
    match value {
        Value::Array(items) => items.iter_mut().for_each(to_lists),
        Value::Object(fields) => fields.values_mut().for_each(to_lists),
        _ => {}
    }
}

/// Returns whether `result` equals `answer`. Where the answer has a marked set, the result may list it in any order.
#[must_use]
pub fn matches(answer: &Value, result: &Value) -> bool {
    if let (Some(elements), Value::Array(listed)) = (elements(answer), result) {
        return matches_in_any_order(elements, listed);
    }
    match (answer, result) {
        (Value::Array(items), Value::Array(others)) => {
            items.len() == others.len()
                && items.iter().zip(others).all(|(item, other)| matches(item, other))
        }
        (Value::Object(fields), Value::Object(others)) => {
            fields.keys().eq(others.keys())
                && fields.iter().all(|(name, field)| matches(field, &others[name]))
        }
        _ => answer == result,
    }
}

/// Returns whether each element of a set matches a different item of `listed`, with no item left over.
fn matches_in_any_order(elements: &[Value], listed: &[Value]) -> bool {
    let mut unmatched = Vec::from_iter(listed);
    for element in elements {
        match unmatched.iter().position(|item| matches(element, item)) {
            Some(position) => unmatched.remove(position),
            None => return false,
        };
    }
    unmatched.is_empty()
}
