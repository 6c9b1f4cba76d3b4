//! A counter with add and read.

use super::NULL;
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;

#[derive(Clone, Debug, Default)]
pub(crate) struct Counter(i64);

impl Object for Counter {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        let (f, input) = match draw.percent(50) {
            true => ("read", NULL.to_owned()),
            false => ("add", (*draw.one(&["1", "1", "2", "3", "-1", "-2", "0"])).to_owned()),
        };
        Operation { f, key: None, input, process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        if operation.f == "read" {
            return Some(Answer::Ok(self.0.to_string()));
        }
        self.0 += operation.input.parse::<i64>().expect("an amount");
        Some(Answer::Ok(operation.input.clone()))
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        let wrong = *draw.one(&["-1", "0", "1", "2", "3", "4", "1.5", "\"1\"", "[1]"]);
        (operation.f == "read").then(|| Answer::Ok(wrong.to_owned()))
    }
}
