//! Plans a run, and joins the crates that carry it out. Nothing here judges or prints.
//!
//! | part | answers | uses |
//! |---|---|---|
//! | [`recording`] | how are the records written while a run goes on | |
//! | [`::systems`] | what is a system, and how does a file describe one | `recording` |
//! | [`drivers`] | how do the built-in protocols and systems talk | `recording`, `systems` |
//! | [`deployment`] | how are nodes launched, and how is their traffic carried | `recording`, `systems` |
//! | [`plans`] | what will a run do | all of them |
//!
//! The first four are crates in the folders of these names, so that an edit rebuilds only one of them for its tests.
//! All are internal parts of the program.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod plans;
pub mod systems;

pub use {deployment, recording};
