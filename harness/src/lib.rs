//! The harness as a library: everything from the command line to the verdict.
//!
//! `args → Plan → Deployment → {clients, nemesis, observer} → History → Verdict → Report`. Each step produces a value
//! that is also a file in the run folder ([`results`]), so `check` and `run --replay` can start from disk. The binary
//! only parses arguments, calls the command and turns its outcome into an exit code ([`exit`]).

mod batch;
pub mod check;
pub mod cli;
pub mod client;
pub mod deploy;
pub mod disk;
pub mod drawing;
pub mod duration;
pub mod event;
pub mod exit;
pub mod export;
pub mod fatal_error;
pub mod generate;
pub mod guardian;
mod histogram;
pub mod hunt;
mod junit;
pub mod list;
pub mod manual;
pub mod night;
pub mod node;
pub mod observer;
pub mod plan;
pub mod recorder;
pub mod report;
pub mod results;
pub mod run;
pub mod seed;
pub mod series;
pub mod serve;
pub mod shrink;
pub mod simulate;
pub mod stall;
pub mod system;
pub mod terminal;
mod text;
pub mod verdict;
pub mod worker;
