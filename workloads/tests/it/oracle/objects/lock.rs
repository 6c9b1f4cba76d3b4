//! A lock with acquire and release. With `TOKENS`, each acquire returns a fencing token, and tokens
//! only increase.

use super::NULL;
use crate::oracle::object::{Answer, Object, Operation};
use crate::oracle::random::Random;

#[derive(Clone, Debug, Default)]
pub(crate) struct Lock<const TOKENS: bool> {
    holder: Option<usize>,
    /// The greatest token so far, or `None` if no token is known.
    token: Option<i64>,
}

impl<const TOKENS: bool> Lock<TOKENS> {
    /// Acquires or releases the lock for the process. Returns false if this is not possible now.
    fn passes(&mut self, operation: &Operation) -> bool {
        let me = Some(operation.process);
        let (before, after) = if operation.f == "acquire" { (None, me) } else { (me, None) };
        let passes = self.holder == before;
        if passes {
            self.holder = after;
        }
        passes
    }
}

impl<const TOKENS: bool> Object for Lock<TOKENS> {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        let f = if draw.percent(55) { "acquire" } else { "release" };
        Operation { f, key: None, input: NULL.to_owned(), process }
    }

    /// Acquires or releases the lock. Returns `None` if this is not possible now.
    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        if !self.passes(operation) {
            return None;
        }
        if !TOKENS || operation.f == "release" {
            return Some(Answer::Ok(NULL.to_owned()));
        }
        let token = self.token.map_or(1, |last| last + 1);
        self.token = Some(token);
        Some(Answer::Ok(token.to_string()))
    }

    /// Accepts an acquire without a token, or with a token greater than all earlier ones.
    fn accepts(&mut self, operation: &Operation, answer: &Answer) -> bool {
        let Answer::Ok(answer) = answer else { return false };
        let token = answer.parse::<i64>().ok();
        let rises = token.is_none() || token > self.token;
        self.token = token.or(self.token);
        rises && self.passes(operation)
    }

    /// Assumes that an acquire with an unknown outcome got the lowest possible token, because no
    /// client saw it.
    fn carries_out(&mut self, operation: &Operation) -> bool {
        if operation.f == "acquire" {
            self.token = self.token.map(|last| last + 1);
        }
        self.passes(operation)
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        let has_token = TOKENS && operation.f == "acquire";
        let token = if has_token { (1 + draw.below(4)).to_string() } else { NULL.to_owned() };
        Some(Answer::Ok(token))
    }
}
