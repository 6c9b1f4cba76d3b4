//! Fast algorithms, each for one data type. They take near-linear time where the general search can
//! take exponential time.
//!
//! Each algorithm decides a history exactly or declines it. Each module documents which histories
//! it decides and why it is correct. The algorithms compare only the starts and ends of calls, not
//! their processes. Call A precedes call B if A ended before B started; calls with equal times are
//! concurrent. The tests replay each legal order that an algorithm returns, and confirm each
//! counterexample with the general search, unless that would take too long.
//!
//! Most algorithms reduce a history to one of two questions: can calls be sorted into layers
//! (`layers`), or can blocks of calls be put one after another (`zones`)? Both modules prove their
//! condition necessary and sufficient.

pub(crate) mod blocks;
pub(crate) mod counter;
mod growth;
pub(crate) mod layers;
pub(crate) mod list;
pub(crate) mod lock;
mod lookup;
pub(crate) mod queue;
pub(crate) mod set;
pub(crate) mod stack;
pub(crate) mod string;
pub(crate) mod unordered_queue;
pub(crate) mod zones;

/// The reason to decline a history in which, for example, a read returned the answer to a write.
pub(crate) const MISMATCHED_RESULT: &str = "a result does not match the type of its operation";
/// The reason to decline a call whose start or end is invalid.
const INVALID_SPAN: &str = "an operation ends before it starts, or its timestamp is too large";
