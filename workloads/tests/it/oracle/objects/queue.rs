//! A first-in, first-out queue with enqueue and dequeue. A dequeue of the empty queue returns null.

use super::NULL;
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;
use std::collections::VecDeque;

#[derive(Clone, Debug, Default)]
pub(crate) struct Queue(VecDeque<String>);

impl Object for Queue {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        let (f, input) = match draw.percent(50) {
            true => ("dequeue", NULL.to_owned()),
            false => ("enqueue", draw.value()),
        };
        Operation { f, key: None, input, process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        if operation.f == "dequeue" {
            return Some(Answer::Ok(self.0.pop_front().unwrap_or_else(|| NULL.to_owned())));
        }
        self.0.push_back(operation.input.clone());
        Some(Answer::Ok(operation.input.clone()))
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        let value = if draw.percent(30) { NULL.to_owned() } else { draw.value() };
        (operation.f == "dequeue").then_some(Answer::Ok(value))
    }
}
