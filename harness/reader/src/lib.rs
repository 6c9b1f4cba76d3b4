//! Reads what a run has recorded, judges it and reports it. Nothing here starts a node or needs Linux.
//!
//! [`verdicts`] decides whether the system kept its promises, and [`output`] shows that. [`commands`] has the commands
//! that need no more than these, and a program that consists of them.
//!
//! This crate is an internal part of the program.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod commands;
pub mod output;
pub mod verdicts;
