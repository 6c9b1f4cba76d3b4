//! Checks whether a history is linearizable, and proves each violation with a few operations.
//!
//! Write a [`StateMachine`] that says what is correct, record the calls of your threads, and
//! [`check`] them:
//!
//! ```
//! use checker::{Recorder, StateMachine, check};
//! use std::sync::atomic::{AtomicU32, Ordering};
//!
//! /// A ticket machine: each number once, in order.
//! #[derive(Clone, Debug, PartialEq, Eq, Hash)]
//! struct Tickets(u32);
//!
//! impl StateMachine for Tickets {
//!     type Op = &'static str;
//!     type Ret = u32;
//!     fn step(&mut self, _: &Self::Op) -> u32 {
//!         self.0 += 1;
//!         self.0
//!     }
//! }
//!
//! let (next, recorder) = (AtomicU32::new(1), Recorder::new());
//! std::thread::scope(|scope| {
//!     for _ in 0..4 {
//!         scope.spawn(|| {
//!             let call = recorder.invoke("draw");
//!             call.complete(next.fetch_add(1, Ordering::SeqCst));
//!         });
//!     }
//! });
//! check(&Tickets(0), recorder.history()).assert_valid(); // a failure panics with a drawing
//! ```
//!
//! | to | use |
//! |---|---|
//! | check a register, counter, queue, stack, set, list, lock or string | the built-in [`specs`] |
//! | record a timeout, or a call that had no effect | [`OpenCall`] |
//! | give the times of the calls yourself | [`Operation`] |
//! | check independent keys in parallel | [`StateMachine::key`] |
//! | allow several right answers | [`Spec`] |
//! | limit the time, or read the verdict | [`check_within`], [`Report`] |
//!
//! [`SequentialSpec`] is the trait of the crate stateright, so one implementation serves both crates.
//!
//! The rest of this page describes the layer below [`check`], which has limits, certificates and a
//! counterexample for every key. [`calls`] converts a history for that layer.
//!
//! # Histories
//!
//! A history records when each operation started and ended, and what it returned. A history is
//! *linearizable* if its operations can be put in one order that respects real time (an operation
//! that ended before another started comes first) and in which a sequential object would have
//! returned the same values. The sequential object is a [`Spec`]: a [`SequentialSpec`] of
//! stateright, extended with descriptions for the report.
//!
//! ```
//! use checker::specs::register::{Op, Register, Ret};
//! use checker::{Answer, Call, Coordinates, Limits, Options, Verdict, linearizable};
//!
//! let call = |index, start, end, op, ret| {
//!     Call { index, process: index, start, op, answer: Some(Answer { end, ret }) }
//! };
//! let calls = vec![
//!     call(0, 0, 9, Op::Write(3), Ret::Done),
//!     call(1, 12, 20, Op::Write(7), Ret::Done),
//!     call(2, 28, 36, Op::Read, Ret::Value(Some(3))), // stale: 7 was written before it began
//! ];
//! let (limits, coordinates) = (Limits::default(), Coordinates::Positions);
//! let (stop, label) = (&|| false, &|_| None);
//! let options = Options { limits, threads: 2, coordinates, stop, label, certify: false };
//! let judgement = linearizable(&Register(None), calls, &options);
//! assert_eq!(judgement.ruling, Verdict::Invalid);
//! assert_eq!(judgement.violations[0].operations, [0, 1, 2]);
//! assert_eq!(judgement.violations[0].blocked[0].why, "needs 3, finds 7");
//! ```
//!
//! # How it decides
//!
//! Operations on different keys are independent, so a history is split by key. The keys are decided
//! on a few threads, the hardest first. Each key is decided by the fastest algorithm that supports
//! its calls, and the judgement counts the keys that each algorithm decided:
//!
//! - An algorithm for the data type ([`Spec::specialised`]): queues, stacks, counters, locks, sets,
//!   lists and strings. These take nearly linear time if the inserted values are distinct.
//! - An algorithm for register-like data types (`zones` and `blocks`), which also takes nearly
//!   linear time. It must be able to match each call to the write that it observed, and supports
//!   compare-and-set, delete and failed comparisons.
//! - The search, which supports every spec. It tries the possible orders depth first, and skips
//!   those that cannot change the result.
//!
//! An operation with an unknown outcome may have taken effect at any time after it started, or
//! never. A failed compare-and-set is an observation, like a read: it shows that the value differed
//! from the expected one. Each algorithm and each rule is proved in its own module.
//!
//! For an invalid key, the history is cut to its shortest illegal prefix, and then shrunk to a few
//! operations that are illegal on their own. An operation is left out only if this cannot create a
//! violation. The report explains the remaining operations: a longest legal order, why no operation
//! can follow it, and the same facts in prose.
//!
//! For a valid key, [`Options::certify`] requests a *certificate*: an [`Order`] that anybody can
//! replay on the sequential object.
//!
//! # Weaker models
//!
//! [`registers`] checks what stores promise if they are not linearizable, such as sequential or
//! causal consistency.
//!
//! # Transactions
//!
//! [`transactions`] checks isolation levels, such as snapshot isolation and serializability. Its
//! histories have transactions over several keys, so they are not split by key.
//!
//! ```
//! use checker::transactions::{DataType, History, Level, Outcome, check};
//!
//! let mut history = History::new(DataType::List);
//! let (writer, reader) = (history.invoke(0), history.invoke(1));
//! history.complete(writer, Outcome::Ok).write(0, 1).write(1, 1); // appends 1 to keys 0 and 1
//! history.complete(reader, Outcome::Ok).read_list(0, &[1]).read_list(1, &[]);
//! let report = check(&history, &[Level::ReadAtomic], checker::Limits::default(), &|| false);
//! assert_eq!(report.levels[0].ruling, checker::Verdict::Invalid); // it saw half of the writer
//! ```
//!
//! # A specification of your own
//!
//! Any [`SequentialSpec`] can be used, once its operations and states have descriptions. The other
//! methods of [`Spec`] speed up the check without affecting the verdict: [`Spec::key`] splits the
//! history, and [`Spec::shape`] gives the precondition and postcondition of an operation.
//!
//! ```
//! use checker::{Answer, Call, Coordinates, Limits, Options, Verdict, SequentialSpec, Spec};
//!
//! /// A ticket machine: each number once, in order.
//! #[derive(Clone, Debug, PartialEq, Eq, Hash)]
//! struct Tickets(u32);
//!
//! impl SequentialSpec for Tickets {
//!     type Op = ();
//!     type Ret = u32;
//!     fn invoke(&mut self, (): &()) -> u32 {
//!         self.0 += 1;
//!         self.0
//!     }
//! }
//!
//! impl Spec for Tickets {
//!     fn describe((): &(), ticket: Option<&u32>) -> String {
//!         ticket.map_or("draw".to_owned(), |ticket| format!("draw → {ticket}"))
//!     }
//!     fn describe_state(&self) -> String {
//!         format!("{} drawn", self.0)
//!     }
//! }
//!
//! let draw = |index, start, end, ret| {
//!     Call { index, process: index, start, op: (), answer: Some(Answer { end, ret }) }
//! };
//! // The second is open all the time and may come first; the third began after the first ended.
//! let mut calls = vec![draw(0, 0, 3, 2), draw(1, 0, 9, 1), draw(2, 4, 6, 3)];
//! let (limits, coordinates) = (Limits::default(), Coordinates::Positions);
//! let (stop, label) = (&|| false, &|_| None);
//! let options = Options { limits, threads: 1, coordinates, stop, label, certify: true };
//! let judgement = checker::linearizable(&Tickets(0), calls.clone(), &options);
//! assert_eq!(judgement.orders[0].operations, [1, 0, 2]);
//! assert_eq!(judgement.algorithms["search"], 1);
//!
//! calls[2] = draw(2, 4, 6, 2); // the same ticket twice
//! let judgement = checker::linearizable(&Tickets(0), calls, &options);
//! assert_eq!(judgement.ruling, Verdict::Invalid);
//! ```
//!
//! # Guarantees
//!
//! - The verdicts valid and invalid are certain. If a check ends early (step limit, memory limit,
//!   the caller's `stop`, a panic in a spec), each undecided key is listed as unknown, never as
//!   valid.
//! - A violation in one key makes the history invalid, even if other keys are valid or undecided.
//! - If the operations of a [`Violation`] are checked again as a history of their own, that history
//!   is invalid too.
//! - The check is deterministic, with one exception: if several threads check an invalid history,
//!   it depends on their timing which of the hard keys are decided, and at which key [`check`]
//!   stops.
//!
//! # What this crate does not do
//!
//! No I/O, no randomness, no async. Only [`check_within`] reads a clock; elsewhere the caller
//! enforces time limits through `stop`. The crate knows nothing about files or workloads. It does
//! not verify a spec, and trusts what [`Spec::shape`] returns. However, a second search that ignores
//! the shapes confirms each counterexample, or else [`Violation::is_unconfirmed`] is set. [`check`]
//! builds and confirms its counterexample only when the [`Report`] is printed.

mod across_keys;
mod budget;
mod contract;
mod decisions;
mod explain;
mod fast;
mod hash;
mod judgement;
mod key;
mod library;
mod linearizable;
mod options;
mod problem;
mod proof;
pub mod registers;
mod route;
mod search;
mod shrink;
mod sort;
pub mod specs;
#[cfg(test)]
mod tests;
mod threads;
pub mod timeline;
pub mod transactions;

pub use across_keys::linearizable_across_keys;
pub use budget::{Budget, Halt, Limits};
pub use contract::{Answer, Call, Excerpt, Finding, Postcondition, Precondition, Shape, Spec};
pub use judgement::{
    Blocked, CheckResult, Configuration, Earlier, Order, Step, UnknownKey, Verdict, Violation,
};
pub use library::{
    OpenCall, Operation, Recorder, Report, StateMachine, calls, check, check_within,
};
pub use linearizable::{KeyCalls, Part, linearizable, linearizable_keys, linearizable_parts};
pub use options::{Coordinates, Options};
pub use stateright::semantics::SequentialSpec;
