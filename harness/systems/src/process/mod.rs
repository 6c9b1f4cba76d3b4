//! Runs auxiliary processes: tools such as `docker`, clients, and the commands of a system's file.
//!
//! | module | question |
//! |---|---|
//! | `child` | how is a process awaited and ended? Read this first. |
//! | `program` | where does a process run, and what ends it if the harness is killed? |
//! | `subreaper` | how are all its descendants ended? |
//! | `output` | how much of its output is kept, and how is that quoted? |
//! | `call` | how is a tool of this machine called? |
//! | `commands` | how is a command of a system's file run? |
//!
//! Nodes are started by the supervisor in `deploy`. A model is started by `workloads`, because `verdict` needs it
//! too, without Linux and Tokio.

pub mod call;
mod child;
mod commands;
mod output;
mod program;
mod subreaper;

pub use child::ChildProcess;
pub use commands::{Background, run};
pub(crate) use commands::{run_lasting, run_logged, run_until};
pub use output::CommandOutput;
pub(super) use output::OutputTail;
pub use program::{Program, command_bound_to_thread, end_with_thread};
