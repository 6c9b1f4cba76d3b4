//! Sets: `add`, `remove` and `contains` for one element, and `read` for all elements.
//!
//! If no operation reads the whole set, each element is judged separately.

use super::{
    Decode, Response, acknowledged, answer, datum, datum_list, elements, response_without_answer,
    unknown_function,
};
use crate::Datum;
use crate::promise::truncated;
use checker::specs::member::{self, Member};
use checker::specs::set::{self, Set};
use history::Operation;
use serde_json::Value;
use std::collections::BTreeSet;

pub(crate) const FUNCTIONS: &[&str] = &["add", "remove", "contains", "read"];

/// Converts operations on a set that is judged as one object.
pub(crate) struct SetDecoder;

impl Decode for SetDecoder {
    type Spec = Set<Datum>;

    fn op(&self, operation: &Operation) -> Result<set::Op<Datum>, String> {
        let element = || datum(&operation.input, "an element");
        Ok(match operation.f.as_str() {
            "add" => set::Op::Add(element()?),
            "remove" => set::Op::Remove(element()?),
            "contains" => set::Op::Contains(element()?),
            "read" => set::Op::Read,
            _ => return Err(unknown_function(operation, FUNCTIONS)),
        })
    }

    fn initial_state(&self, value: &Value) -> Result<Set<Datum>, String> {
        Ok(Set(datum_list(value, "the initial value")?.into_iter().collect()))
    }

    fn response(
        &self,
        operation: &Operation,
        op: &set::Op<Datum>,
    ) -> Result<Response<set::Ret<Datum>>, String> {
        match (op, answer(operation)) {
            (_, None) => Ok(response_without_answer(operation)),
            (set::Op::Contains(_), Some(value)) => Ok(found(value, set::Ret::Bool)),
            (set::Op::Read, Some(value)) => {
                let shown = match elements(value) {
                    Ok(shown) => shown,
                    Err(why) => return Ok(Response::Impossible(why.to_owned())),
                };
                Ok(match all_different(shown) {
                    Ok(items) => Response::Answer(set::Ret::Items(items)),
                    Err(repeated) => Response::Impossible(format!(
                        "shows {} twice, and a set holds an element once",
                        truncated(repeated.to_string())
                    )),
                })
            }
            (set::Op::Add(_) | set::Op::Remove(_), Some(_)) => {
                acknowledged(operation, set::Ret::Done)
            }
        }
    }
}

/// Converts operations on single elements, each of which is judged separately. The input of an
/// operation is the element.
pub(crate) struct SetElementDecoder;

impl Decode for SetElementDecoder {
    type Spec = Member;

    fn op(&self, operation: &Operation) -> Result<member::Op, String> {
        datum(&operation.input, "an element")?;
        Ok(match operation.f.as_str() {
            "add" => member::Op::Add,
            "remove" => member::Op::Remove,
            "contains" => member::Op::Contains,
            _ => return Err(unknown_function(operation, FUNCTIONS)),
        })
    }

    fn response(
        &self,
        operation: &Operation,
        op: &member::Op,
    ) -> Result<Response<member::Ret>, String> {
        match (op, answer(operation)) {
            (_, None) => Ok(response_without_answer(operation)),
            (member::Op::Contains, Some(value)) => Ok(found(value, member::Ret::Bool)),
            (member::Op::Add | member::Op::Remove, Some(_)) => {
                acknowledged(operation, member::Ret::Done)
            }
        }
    }

    fn key(&self, operation: &Operation) -> Option<String> {
        let element = Datum::from_json(&operation.input)?;
        Some(match &operation.key {
            Some(key) => format!("{key}, element {element}"),
            None => element.to_string(),
        })
    }

    fn uses_recorded_key(&self) -> bool {
        false
    }
}

/// Converts the elements to a set. If an element appears twice, returns it as the error.
fn all_different(shown: Vec<Datum>) -> Result<BTreeSet<Datum>, Datum> {
    let mut items = BTreeSet::new();
    for element in shown {
        if let Some(twice) = items.replace(element) {
            return Err(twice);
        }
    }
    Ok(items)
}

/// Converts the answer of `contains`. Some systems answer 1 and 0. If the answer is null, the
/// outcome counts as unknown.
fn found<R>(value: &Value, ret: impl Fn(bool) -> R) -> Response<R> {
    match (value, value.as_u64()) {
        (Value::Bool(found), _) => Response::Answer(ret(*found)),
        (_, Some(number @ 0..=1)) => Response::Answer(ret(number == 1)),
        (Value::Null, _) => Response::Unknown,
        _ => Response::Impossible("is neither true nor false".to_owned()),
    }
}
