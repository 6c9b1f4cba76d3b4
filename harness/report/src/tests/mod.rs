//! Tests that judge a history and then show it: `proofs` for the drawing, and `wording` for the terminal.

mod proofs;
mod wording;
