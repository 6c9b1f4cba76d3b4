//! The types and sentences of earlier releases. `checks` is exported by `crate::verdicts`, the methods in
//! `verdicts` read old files, and those in `failures` give a failure its former ids.

pub(crate) mod checks;
mod failures;
mod verdicts;

use crate::commands::cli::{CheckArgs, ReportArgs, WithModel};
use crate::verdicts::VerdictDocument;
use crate::verdicts::evidence::facts::Injection;
use crate::verdicts::explanation::{self, Scene};
use crate::verdicts::judging::CheckInput;
use history::Nanos;
use records::released::{Observation, converted};
use records::{Stated, Statement};

/// Returns the scene of the failure that the headline names.
pub fn scene(
    document: &VerdictDocument,
    injections: &[Injection],
    observations: &[Observation],
) -> Option<Scene> {
    explanation::scene(document, injections, &converted(observations))
}

impl CheckInput {
    /// Repeats each damaged record as a note and as a gap in the statements, for the released inputs that lack the field
    /// `further`. A run with a gap is never valid.
    pub fn with_damage_as_gaps(mut self) -> Self {
        for damage in &self.further.damage {
            let text = format!("{} {}", damage.file, damage.problem);
            self.notes.push(text.clone());
            self.statements.push(Statement {
                time: Nanos(0),
                source: self.name.clone(),
                node: None,
                what: Stated::Gap { text },
            });
        }
        self
    }
}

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
