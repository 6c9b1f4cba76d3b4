//! A lock, with or without fencing tokens.
//!
//! The state is the holder and the last token. Each token is greater than all earlier ones, and
//! numbers may be skipped.
//!
//! Only the holder can release the lock. A system that takes the lock away from a holder that seems
//! to be dead does not meet this specification: the violation shows when another owner acquires the
//! lock.

use crate::fast::MISMATCHED_RESULT;
use crate::fast::layers::Span;
use crate::fast::lock::{Action, BYTES_PER_CALL, OwnerCall, lock};
use crate::{Budget, Call, Finding, Halt, Spec};
use stateright::semantics::SequentialSpec;

/// The holder of the lock and the last token.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lock {
    /// The holder, or `None` if the lock is free.
    pub holder: Option<u64>,
    /// The last token issued. `None` before the first token, and for a lock without tokens.
    pub token: Option<i64>,
}

/// An operation on a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Op {
    /// Acquires the lock for this owner.
    Acquire(u64),
    /// Releases the lock held by this owner.
    Release(u64),
}

/// An answer of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Ret {
    /// The owner acquired the lock, with this token if there are tokens.
    Token(Option<i64>),
    /// The lock was released.
    Done,
    /// Nothing changed: the lock was already held, or the releasing owner did not hold it.
    Refused,
}

impl Lock {
    /// Returns whether an operation would be refused.
    fn refuses(self, op: Op) -> bool {
        match op {
            Op::Acquire(_) => self.holder.is_some(),
            Op::Release(owner) => self.holder != Some(owner),
        }
    }
}

impl SequentialSpec for Lock {
    type Op = Op;
    type Ret = Ret;

    /// Acquires or releases the lock. An acquire gets the lowest possible token, or no token if
    /// none was issued before.
    ///
    /// An acquire of unknown outcome is applied this way. It got *some* token, and the lowest one
    /// restricts later acquires the least. If no token was issued before, later acquires are not
    /// restricted at all. That is correct too, because the unknown token may have been lower than
    /// all later ones.
    fn invoke(&mut self, op: &Op) -> Ret {
        if self.refuses(*op) {
            return Ret::Refused;
        }
        match op {
            Op::Acquire(owner) => {
                let token = match self.token {
                    None => None,
                    // There is no higher token, so the lock cannot be acquired.
                    Some(i64::MAX) => return Ret::Refused,
                    Some(last) => Some(last + 1),
                };
                *self = Self { holder: Some(*owner), token };
                Ret::Token(token)
            }
            Op::Release(_) => {
                self.holder = None;
                Ret::Done
            }
        }
    }

    fn is_valid_step(&mut self, op: &Op, ret: &Ret) -> bool {
        match (op, ret) {
            (_, Ret::Refused) => self.refuses(*op),
            (Op::Acquire(owner), Ret::Token(token)) => {
                // `None` is less than every token, so the first token may have any value.
                let rises = token.is_none() || *token > self.token;
                let valid = rises && !self.refuses(*op);
                if valid {
                    *self = Self { holder: Some(*owner), token: token.or(self.token) };
                }
                valid
            }
            _ => self.invoke(op) == *ret,
        }
    }
}

impl Spec for Lock {
    fn describe(op: &Op, ret: Option<&Ret>) -> String {
        match (op, ret) {
            (Op::Acquire(_), Some(Ret::Token(Some(token)))) => format!("acquire → {token}"),
            (Op::Acquire(_), Some(Ret::Refused)) => "acquire refused".to_owned(),
            (Op::Acquire(_), None | Some(Ret::Token(None))) => "acquire".to_owned(),
            (Op::Release(_), Some(Ret::Refused)) => "release refused".to_owned(),
            (Op::Release(_), None | Some(Ret::Done)) => "release".to_owned(),
            (_, Some(other)) => format!("{} → {other:?}", Self::describe(op, None)),
        }
    }

    fn describe_state(&self) -> String {
        match (self.holder, self.token) {
            (None, None) => "free".to_owned(),
            (None, Some(token)) => format!("free, last token {token}"),
            (Some(owner), None) => format!("held by c{owner}"),
            (Some(owner), Some(token)) => format!("held by c{owner}, token {token}"),
        }
    }

    fn specialised(
        &self,
        calls: &[Call<Self>],
        _certify: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Finding, Halt> {
        if self.holder.is_some() {
            return Ok(Finding::Declined("the lock is held in the initial state"));
        }

        budget.hold(BYTES_PER_CALL * calls.len() as u64)?;
        let mut owner_calls = Vec::with_capacity(calls.len());
        for (place, call) in calls.iter().enumerate() {
            budget.spend(1)?;
            let (owner, action) = match (call.op, call.answer.as_ref().map(|answer| answer.ret)) {
                (Op::Acquire(owner), Some(Ret::Token(token))) => (owner, Action::Acquire(token)),
                (Op::Acquire(owner), None) => (owner, Action::Acquire(None)),
                (Op::Release(owner), None | Some(Ret::Done)) => (owner, Action::Release),
                (_, Some(Ret::Refused)) => {
                    return Ok(Finding::Declined("the lock refused some operations"));
                }
                _ => return Ok(Finding::Declined(MISMATCHED_RESULT)),
            };
            owner_calls.push(OwnerCall { owner, action, span: Span::new(place, call) });
        }

        lock(self.token, owner_calls, budget)
    }
}
