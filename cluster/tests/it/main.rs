//! The integration tests, in one program so that they are compiled and linked once. A filter selects
//! a part, as in `cargo test -p cluster --test it raft::`.
//!
//! * `raft`: the Raft core, with scripts, scenarios and the simulator.
//! * `model`: every order of events in a small cluster.
//! * `node`: real nodes, with sockets and disks, mostly in `simulated_time`.
//!
//! `raft` and `model` run the core in a `machine`.

mod machine;
mod model;
mod node;
mod raft;
mod simulated_time;

use std::io::Write;

/// Prints a line even if the test output is captured, for example to report a skipped test.
fn print_uncaptured(line: &str) {
    writeln!(std::io::stderr().lock(), "{line}").expect("stderr takes a line");
}
