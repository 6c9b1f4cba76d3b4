//! Decides the plan of a run. `records::plan` says what a plan holds. Nothing here starts a node, judges or prints.
//!
//! Read `request` first, which is what the user asks for, and then `resolve`, which calls the other modules.
//!
//! | module | answers |
//! |---|---|
//! | `ranges` | which numbers may a request hold |
//! | `key_bound` | may the run add keys |
//! | `catalog` | which systems are built in |
//! | `subject`, `shards_and_relays` | which system runs, and with which layers |
//! | `machines` | where do the nodes run, and what is possible there |
//! | `workload`, `programs` | what do the clients and the user's programs do |
//! | `classes` | which classes of faults are used |
//! | `choice` | what does the seed choose where the request leaves it open, and how is that shown |
//! | `schedule` | when do the faults strike |
//! | `schedule_file` | how is a schedule read and written |
//! | `replay` | what does a recorded plan need in order to run again |

#![allow(missing_docs, reason = "much is public only for the other crates of the program")]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "tests own their folders"))]

pub mod catalog;
mod choice;
mod classes;
mod key_bound;
mod machines;
mod programs;
mod ranges;
mod replay;
mod request;
mod resolve;
mod schedule;
mod schedule_file;
mod shards_and_relays;
mod subject;
mod workload;

pub use ranges::check_range;
pub use request::Request;
pub use schedule_file::writing::{schedule_text, scripts_text};
pub use subject::TestSubject;
pub use workload::model::load_model;

pub use records::plan::ClientCounts;
pub(crate) use records::plan::{Pacing, PlanRecord};

use std::ops::{Deref, DerefMut};
use systems::{Selection, compose};

/// A plan with the system that it names, so that it can be run.
#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
#[serde(transparent)]
pub struct Plan {
    pub record: PlanRecord,
    #[serde(skip)]
    pub subject: TestSubject,
}

impl From<PlanRecord> for Plan {
    fn from(record: PlanRecord) -> Self {
        Self { record, subject: TestSubject::default() }
    }
}

impl Deref for Plan {
    type Target = PlanRecord;

    fn deref(&self) -> &PlanRecord {
        &self.record
    }
}

impl DerefMut for Plan {
    fn deref_mut(&mut self) -> &mut PlanRecord {
        &mut self.record
    }
}

impl Plan {
    /// Returns the system with its program and arguments.
    #[must_use]
    pub fn selection(&self) -> Selection {
        let typed = Selection {
            name: self.system.clone(),
            program: self.program.clone(),
            arguments: self.arguments.clone(),
            isolation: self.isolation,
        };
        match &self.base_directory {
            // Relative paths count from the folder in which they were typed. The arguments for a
            // compose file may hold such paths too.
            Some(folder) if self.containers.is_some() => {
                let arguments = compose::typed_in(&self.arguments, folder);
                Selection { arguments, ..typed.typed_in(folder) }
            }
            Some(folder) => typed.typed_in(folder),
            None => typed,
        }
    }
}

#[cfg(test)]
mod tests;
