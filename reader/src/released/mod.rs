//! The sentences of earlier releases. The methods in `verdicts` read old files, and those in `failures` give a failure
//! its former ids.

mod failures;
mod verdicts;
