//! Tests whether a distributed system keeps its promises while things break.
//!
//! A run goes `request → plan → deployment → clients and faults → history → verdict → report`. Each step is also a
//! file in the run folder, so `harness check` and `harness run --replay` can start from disk.
//!
//! Each part of this crate uses only the parts above it:
//!
//! | part | answers |
//! |---|---|
//! | [`values`] | what is a verdict, a failure, a seed |
//! | [`records`] | what does a run write down, and where |
//! | [`systems`] | what is under test: how its nodes start, how its clients talk, what it claims |
//! | [`deployment`] | how are nodes launched, and how is their traffic carried |
//! | [`plans`] | what will a run do |
//! | [`verdicts`] | did the system keep its promises |
//! | [`output`] | how is that shown |
//! | [`engine`] | how does a plan become a verdict |
//! | [`commands`] | what does each command of the program do |

pub mod commands;
pub mod deployment;
pub mod engine;
pub mod output;
pub mod plans;
pub mod records;
mod released;
pub mod systems;
pub mod values;
pub mod verdicts;

pub use released::*;
