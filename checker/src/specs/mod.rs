//! Sequential specifications for common data types, which all implement [`Spec`](crate::Spec).
//!
//! [`Keyed`](keyed::Keyed) makes a map of any of them. Give each call a value of its own: the fast
//! algorithms need distinct values, and other histories are left to the search.

pub mod counter;
pub mod keyed;
pub mod list;
pub mod lock;
pub mod member;
pub mod queue;
pub mod register;
pub mod set;
pub mod stack;
pub mod string;
mod text;
pub mod unordered_queue;
