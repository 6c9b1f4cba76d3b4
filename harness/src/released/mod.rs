//! The paths and types of earlier releases, as aliases and thin conversions. Nothing else in the crate uses them,
//! except to export them.
//!
//! A released struct with public fields cannot get another field without breaking its callers. Where a type has to
//! grow, the crate uses a successor, and the released type is declared here with `predecessor!`. When a successor gets
//! a field, give it its default in the conversion here.

#![allow(deprecated, missing_docs, reason = "the successors have the documentation")]

/// These types were released as unwind safe, which a lock without poisoning is not by itself.
mod unwinding {
    use std::panic::RefUnwindSafe;

    impl RefUnwindSafe for crate::engine::worker::Pace {}
    impl RefUnwindSafe for crate::engine::observer::ClusterView {}
    impl RefUnwindSafe for crate::engine::observer::Observer {}
}

#[deprecated(note = "use `harness::verdicts::judging`")]
pub mod check;
#[deprecated(note = "use `harness::commands`")]
pub mod cli;
#[deprecated(note = "use `harness::deployment`")]
pub mod deploy {
    pub use runner::released::deploy::*;
}
#[deprecated(note = "use `harness::commands::node`")]
#[cfg(feature = "reference")]
pub mod node;
pub(crate) mod parts;
#[deprecated(note = "use `harness::plans`")]
pub mod plan;
#[deprecated(note = "use `harness::systems`")]
pub mod system {
    pub use runner::released::system::*;
}

#[deprecated(note = "use the parts that the crate's documentation lists")]
pub use crate::{
    commands::{generate, hunt, list, serve, shrink},
    commands::{help as manual, report as export},
    deployment::disk_server as disk,
    engine::{observer, worker},
    output::{drawing, report},
    records::{self as results, event, fatal_error, recorder, stall},
    values::{duration, exit, seed},
};

#[cfg(feature = "reference")]
#[deprecated(note = "use `harness::commands`")]
pub use crate::commands::{client, simulate};

#[deprecated(note = "use `harness::deployment::supervisor`")]
pub mod guardian {
    pub use runner::deployment::supervisor::*;
    pub use runner::deployment::supervisor::{
        Supervisor as Guardian, SupervisorError as GuardianError,
    };
    pub use runner::systems::READY_FD;
}

#[deprecated(note = "use `harness::commands`")]
pub mod night {
    pub use crate::commands::merge::execute as merge;
    pub use crate::commands::nightly::execute;
}

#[deprecated(note = "use `harness::commands`")]
pub mod series {
    use records::values::exit::{Exit, Failure};

    pub fn execute(args: &super::cli::RunArgs) -> Result<Exit, Failure> {
        crate::commands::run::execute(&args.clone().into())
    }
}

#[deprecated(note = "use `harness::output::terminal`")]
pub mod terminal {
    #[cfg(feature = "reference")]
    pub use crate::commands::simulate::episode as simulated;
    pub use reader::output::terminal::{
        Terminal, annotate, announce, announce_shared_network, failure, files, install_panic_hook,
        listing, print, print_value, progress, protect_colours, show_log, status, stream_to_stdout,
        style, summary, to_stderr, to_stdout,
    };
}

#[deprecated(note = "use `harness::verdicts`")]
pub mod verdict;

#[deprecated(note = "use `harness::engine`")]
pub mod run {
    pub use crate::engine::{RunResult, Signals};
    use records::RunFolder;
    use records::event::Sink;
    use records::values::exit::Failure;
    use std::sync::Arc;
    use std::time::Duration;

    runner::released::predecessor! {
        #[derive(Clone, Debug)]
        Options of crate::engine::Options {
            fail_fast: bool,
            prove: bool,
            budget: Duration,
            memory_bytes: u64,
        } new {
            capture: false,
            moments: None,
            work_limit: None,
            may_lower_rate: false,
            replayed_rates: Vec::new(),
            kept_states: None,
        }
    }

    pub fn execute(
        plan: &super::plan::Plan,
        folder: &RunFolder,
        options: &Options,
        sink: Arc<dyn Sink>,
        signals: &Signals,
    ) -> Result<RunResult, Failure> {
        crate::engine::execute_plan(
            &plan.successor(),
            folder,
            &options.clone().into(),
            sink,
            signals,
        )
    }
}
