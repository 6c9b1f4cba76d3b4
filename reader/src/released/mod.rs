//! The types and sentences of earlier releases. `checks` is exported by `crate::verdicts`, and the methods in
//! `verdicts` read old files.

pub(crate) mod checks;
mod verdicts;

use crate::commands::cli::{CheckArgs, ReportArgs, WithModel};

impl From<WithModel<Self>> for CheckArgs {
    fn from(new: WithModel<Self>) -> Self {
        new.base
    }
}

impl From<WithModel<Self>> for ReportArgs {
    fn from(new: WithModel<Self>) -> Self {
        new.base
    }
}

// This type was released as unwind safe, which a lock without poisoning is not by itself.
impl std::panic::RefUnwindSafe for crate::output::terminal::Terminal {}
