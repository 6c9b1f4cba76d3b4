//! Tests whether a distributed system keeps its promises while things break.
//!
//! To run it from `cargo test`, describe how your server starts, write a client, and build a [`testing::Test`]:
//!
//! ```no_run
//! use harness::testing::{Answer, Client, Invocation, Result, Test};
//! use std::io::{BufRead, BufReader, Write};
//! use std::net::TcpStream;
//!
//! struct Connection(BufReader<TcpStream>);
//!
//! impl Client for Connection {
//!     fn invoke(&mut self, op: &Invocation) -> Result<Answer> {
//!         let request = format!("{} {} {}\n", op.f, op.key.as_deref().unwrap_or(""), op.value);
//!         self.0.get_mut().write_all(request.as_bytes())?;
//!         let mut line = String::new();
//!         self.0.read_line(&mut line)?;
//!         Ok(match line.trim() {
//!             "ok" => Answer::Done,
//!             "mismatch" => Answer::Mismatch,
//!             value => Answer::Value(value.parse()?),
//!         })
//!     }
//! }
//!
//! Test::from_file("tests/store.toml")
//!     .client(|address| Ok(Connection(BufReader::new(TcpStream::connect(address)?))))
//!     .nodes(3)
//!     .workload("register")
//!     .faults(["partition", "kill"])
//!     .run()
//!     .assert_valid();
//! ```
//!
//! `docs/test/rust.md` has the whole example. A test needs only [`testing`], and [`systems`] if no file can describe
//! how its nodes start. The rest of this page is about the private parts.
//!
//! # Parts
//!
//! A run goes `request → plan → deployment → clients and faults → history → verdict → report`. Each step is also a
//! file in the run folder, so `harness check` and `harness run --replay` can start from disk.
//!
//! Most steps are in the internal crates in the folders of `harness/`; `ARCHITECTURE.md` says how they
//! depend on each other. Each part of this crate uses only those above it.
//!
//! | part | answers |
//! |---|---|
//! | `exact` | how does a run take place in an emulated machine |
//! | `scaffold` | which files does `harness init` write |
//! | `args` | which commands and flags are there |
//! | `campaigns` | how are runs, series, nights, `shrink` and `retest` executed |
//! | `server` | how are runs and nights shown in a browser |
//! | `commands` | what does each command of the program do |

#![cfg(target_os = "linux")]
// Shared code has seams that only an optional system uses.
#![cfg_attr(
    not(all(feature = "postgres", feature = "reference")),
    allow(dead_code, unused_imports)
)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

mod args;
mod campaigns;
mod commands;
mod exact;
mod scaffold;
mod server;
pub mod systems;
pub mod testing;

// Only the binary of this package calls it.
#[doc(hidden)]
pub use commands::main;
