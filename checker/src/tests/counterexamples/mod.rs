//! Tests how counterexamples are found (`guessing`), made small (`shrinking`, `excerpts`) and put
//! into words (`explaining`).

mod excerpts;
mod explaining;
mod guessing;
mod shrinking;
