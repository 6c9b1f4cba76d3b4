//! Sequential specifications for common data types, which all implement [`Spec`](crate::Spec).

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
