//! A set: add, remove, contains and, with `READ`, a read of all elements.

use super::{NULL, list, some_values};
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;
use std::collections::BTreeSet;

#[derive(Clone, Debug, Default)]
pub(crate) struct Set<const READ: bool>(BTreeSet<String>);

impl<const READ: bool> Object for Set<READ> {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        let (f, input) = match draw.below(if READ { 10 } else { 6 }) {
            0..=2 => ("add", draw.value()),
            3 => ("remove", draw.value()),
            4 | 5 => ("contains", draw.value()),
            _ => ("read", NULL.to_owned()),
        };
        Operation { f, key: None, input, process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        let element = &operation.input;
        let done = Answer::Ok(element.clone());
        Some(match operation.f {
            "add" => {
                self.0.insert(element.clone());
                done
            }
            "remove" => {
                self.0.remove(element);
                done
            }
            "contains" => Answer::Ok(self.0.contains(element).to_string()),
            _ => Answer::Ok(list(&self.0.iter().cloned().collect::<Vec<_>>())),
        })
    }

    fn accepts(&mut self, operation: &Operation, answer: &Answer) -> bool {
        match (operation.f, answer) {
            // A read shows the elements in any order, each of them once.
            ("read", Answer::Ok(shown)) => {
                let mut shown: Vec<&str> = shown
                    .trim_matches(['[', ']'])
                    .split(',')
                    .filter(|element| !element.is_empty())
                    .collect();
                shown.sort_unstable();
                shown.into_iter().eq(self.0.iter())
            }
            _ => self.call(operation).as_ref() == Some(answer),
        }
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        match operation.f {
            "contains" => Some(Answer::Ok(draw.percent(50).to_string())),
            "read" => Some(Answer::Ok(list(&some_values(draw)))),
            _ => None,
        }
    }
}
