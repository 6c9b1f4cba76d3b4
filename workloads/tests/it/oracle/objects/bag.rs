//! An unordered queue: each item is dequeued as often as it was enqueued.

use super::NULL;
use super::queue::Queue;
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;

#[derive(Clone, Debug, Default)]
pub(crate) struct Bag(Vec<String>);

impl Object for Bag {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        Queue::draw(process, draw)
    }

    /// Dequeues the newest item.
    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        if operation.f == "dequeue" {
            return Some(Answer::Ok(self.0.pop().unwrap_or_else(|| NULL.to_owned())));
        }
        self.0.push(operation.input.clone());
        Some(Answer::Ok(operation.input.clone()))
    }

    /// Accepts null as the answer of any dequeue, because an item may be invisible for a while.
    fn accepts(&mut self, operation: &Operation, answer: &Answer) -> bool {
        match answer {
            Answer::Ok(item) if operation.f == "dequeue" && item != NULL => {
                let place = self.0.iter().position(|held| held == item);
                place.map(|place| self.0.swap_remove(place)).is_some()
            }
            Answer::Ok(_) if operation.f == "dequeue" => true,
            _ => self.call(operation).as_ref() == Some(answer),
        }
    }

    /// Accepts every dequeue with an unknown outcome, because it does not matter which item it
    /// took.
    fn carries_out(&mut self, operation: &Operation) -> bool {
        operation.f == "dequeue" || self.call(operation).is_some()
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        Queue::wrong_answer(operation, draw)
    }
}
