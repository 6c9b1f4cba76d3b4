//! Starts the nodes of a system, talks to them, and writes the records of a run. Nothing here judges or prints.
//!
//! Each part uses only the parts above it:
//!
//! | part | answers |
//! |---|---|
//! | [`recording`] | how are the records written while a run goes on |
//! | [`systems`] | what is under test: how its nodes start, how its clients talk, what it claims |
//! | [`deployment`] | how are nodes launched, and how is their traffic carried |
//! | [`plans`] | what will a run do |
//!
//! This crate is a part of the program. Other programs use its items through `harness`.

// Shared code has seams that only an optional system uses.
#![cfg_attr(
    not(all(feature = "postgres", feature = "reference")),
    allow(dead_code, unused_imports)
)]
#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod deployment;
pub mod plans;
pub mod recording;
pub mod released;
pub mod systems;
