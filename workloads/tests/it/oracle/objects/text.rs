//! A string with write, append and read.

use super::NULL;
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;

#[derive(Clone, Debug, Default)]
pub(crate) struct Text(String);

const TEXTS: [&str; 5] = ["a", "a", "b", "ab", ""];

impl Object for Text {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        let written = format!("\"{}\"", draw.one(&TEXTS));
        let (f, input) = match draw.below(10) {
            0..=4 => ("read", NULL.to_owned()),
            5 | 6 => ("write", written),
            _ => ("append", written),
        };
        Operation { f, key: Some("k"), input, process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        let text = operation.input.trim_matches('"');
        match operation.f {
            "read" => return Some(Answer::Ok(format!("\"{}\"", self.0))),
            "write" => text.clone_into(&mut self.0),
            _ => self.0.push_str(text),
        }
        Some(Answer::Ok(operation.input.clone()))
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        let text = format!("\"{}{}\"", draw.one(&TEXTS), draw.one(&TEXTS));
        (operation.f == "read").then_some(Answer::Ok(text))
    }
}
