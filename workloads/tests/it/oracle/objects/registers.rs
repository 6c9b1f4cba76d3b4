//! Registers by key: read, write, compare-and-set and, with `DELETES`, delete.

use super::NULL;
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;
use std::collections::BTreeMap;

/// The value of each key. A missing key holds null.
#[derive(Clone, Debug, Default)]
pub(crate) struct Registers<const DELETES: bool>(BTreeMap<&'static str, String>);

impl<const DELETES: bool> Object for Registers<DELETES> {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        let key = if draw.percent(80) { "a" } else { "b" };
        let (f, input) = match draw.below(if DELETES { 11 } else { 10 }) {
            0..=3 => ("read", NULL.to_owned()),
            4..=6 => ("write", draw.value()),
            7..=9 => {
                let from = if draw.percent(20) { NULL.to_owned() } else { draw.value() };
                ("cas", format!("[{from},{}]", draw.value()))
            }
            _ => ("delete", NULL.to_owned()),
        };
        Operation { f, key: Some(key), input, process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        let key = operation.key?;
        let held = self.0.get(key).map_or(NULL, String::as_str).to_owned();
        let done = Answer::Ok(operation.input.clone());
        Some(match operation.f {
            "read" => Answer::Ok(held),
            "write" => {
                self.0.insert(key, operation.input.clone());
                done
            }
            "delete" => {
                self.0.remove(key);
                done
            }
            _ => {
                let pair = operation.input.trim_matches(['[', ']']);
                let (from, to) = pair.split_once(',')?;
                if held != from {
                    return Some(Answer::Mismatch);
                }
                self.0.insert(key, to.to_owned());
                done
            }
        })
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        match operation.f {
            "read" if draw.percent(20) => Some(Answer::Ok(NULL.to_owned())),
            "read" => Some(Answer::Ok(draw.value())),
            "cas" if draw.percent(50) => Some(Answer::Mismatch),
            "cas" => Some(Answer::Ok(operation.input.clone())),
            _ => None,
        }
    }
}
