//! Everything that people and other programs read: the terminal, the page of a run, and exports.
//!
//! [`terminal`] is the only module that prints. [`page`] builds the page, and `export` and `junit` write the same
//! facts in the formats of other programs. [`drawing`] lays out a violation for both the terminal and the page.
//! `exhibits` proves a failure that has no counterexample. Nothing here judges: it shows verdicts that exist.
//!
//! [`commands`] has the commands that only judge and show, and the program `harness-reader`, which consists of them.
//! Nothing here starts a node or needs Linux.

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod commands;
pub mod drawing;
pub mod exchanges;
pub mod exhibits;
pub(crate) mod export;
mod failure_lines;
pub mod junit;
pub(crate) mod log_text;
mod next_steps;
pub mod page;
pub mod terminal;
#[cfg(test)]
mod tests;

/// Compares `text` with `testdata/snapshots/NAME.snap`. `INSTA_UPDATE=always` rewrites that file.
#[cfg(test)]
fn assert_snapshot(name: &str, text: &str) {
    insta::with_settings!({
        snapshot_path => "../testdata/snapshots",
        prepend_module_to_snapshot => false,
        omit_expression => true,
    }, { insta::assert_snapshot!(name, text) });
}
