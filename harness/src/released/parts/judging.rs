//! Judges a run folder or a history from a file, as `harness check` does.

use super::plan::Plan;
pub use reader::verdicts::judging::{
    CheckOptions, STDIN, certificate, error_document, is_finished, original_directory, read_verdict,
};

/// Declares the input and the output of the checks, and their functions, for the `Plan` that is in scope. The input has
/// the `$kept` fields of its successor, and lacks those that get a `$default`. The constant `KEEPS_DAMAGE` in scope says
/// whether the input keeps the field `further`, which names the damaged records.
macro_rules! declare_judging {
    ($(#[$attribute:meta])? { $($visibility:vis $kept:ident: $type:ty,)* } { $($absent:ident: $default:expr,)* }) => {
        use reader::verdicts::{VerdictDocument, judging};
        use records::RunFolder;
        use records::values::exit::Failure;
        use std::path::Path;

        /// The files of a run, or a history.
        #[derive(Debug)]
        $(#[$attribute])?
        pub struct CheckInput {
            pub name: String,
            pub plan: Option<Plan>,
            pub history: history::History,
            pub receipts: Vec<faults::Receipt>,
            pub observations: Vec<records::released::Observation>,
            pub revisions: Option<Vec<records::Revision>>,
            pub notes: Vec<String>,
            $($visibility $kept: $type,)*
        }

        impl From<judging::CheckInput> for CheckInput {
            fn from(new: judging::CheckInput) -> Self {
                let new = if KEEPS_DAMAGE { new } else { new.with_damage_as_gaps() };
                Self {
                    name: new.name,
                    plan: new.plan.map(Plan::from),
                    history: new.history,
                    receipts: new.receipts,
                    observations: records::released::converted(&new.observations),
                    revisions: new.revisions,
                    notes: new.notes,
                    $($kept: new.$kept,)*
                }
            }
        }

        impl CheckInput {
            /// Loads a history without a run folder.
            pub fn from_file(path: &Path, options: &CheckOptions) -> Result<Self, Failure> {
                judging::CheckInput::from_file(path, options).map(Self::from)
            }

            /// Loads a run folder. The run may be unfinished.
            pub fn from_folder(folder: &RunFolder) -> Result<Self, Failure> {
                judging::CheckInput::from_folder(folder).map(Self::from)
            }

            fn successor(&self) -> judging::CheckInput {
                judging::CheckInput {
                    name: self.name.clone(),
                    plan: self.plan.clone().map(Into::into),
                    history: self.history.clone(),
                    receipts: self.receipts.clone(),
                    observations: records::released::converted(&self.observations),
                    revisions: self.revisions.clone(),
                    notes: self.notes.clone(),
                    $($kept: self.$kept.clone(),)*
                    $($absent: $default,)*
                }
            }
        }

        /// The contents of a run or history, and its verdict.
        #[derive(Debug)]
        $(#[$attribute])?
        pub struct CheckOutput {
            pub recorded: CheckInput,
            pub document: VerdictDocument,
            pub orders: Vec<checker::Order>,
        }

        impl From<judging::CheckOutput> for CheckOutput {
            fn from(new: judging::CheckOutput) -> Self {
                Self { recorded: new.recorded.into(), document: new.document, orders: new.orders }
            }
        }

        /// Judges what has been loaded.
        pub fn judge(
            recorded: &CheckInput,
            options: &CheckOptions,
        ) -> Result<(VerdictDocument, Vec<checker::Order>), Failure> {
            judging::judge(&recorded.successor(), options)
        }

        /// Judges a history file with the workload's check only.
        pub fn judge_file(path: &Path, options: &CheckOptions) -> Result<CheckOutput, Failure> {
            judging::judge_file(path, options).map(CheckOutput::from)
        }

        /// Judges a run folder with all checks.
        pub fn judge_folder(folder: &RunFolder, options: &CheckOptions) -> Result<CheckOutput, Failure> {
            judging::judge_folder(folder, options).map(CheckOutput::from)
        }

        /// Writes the verdict and its counterexample to the run folder.
        pub fn save(
            folder: &RunFolder,
            recorded: &CheckInput,
            document: &VerdictDocument,
        ) -> Result<(), Failure> {
            judging::save(folder, &recorded.successor(), document)
        }

        /// Reads the plan of a run for a replay.
        pub fn read_plan(folder: &RunFolder) -> Result<Plan, Failure> {
            judging::read_plan(folder).map(Plan::from)
        }
    };
}
pub(in crate::released) use declare_judging;

const KEEPS_DAMAGE: bool = true;

declare_judging! {
    #[non_exhaustive]
    {
        statements: Vec<records::Statement>,
        waits: Option<Vec<records::recovery::WaitRecord>>,
        model: Option<&'static workloads::ExternalModel>,
        further: judging::FurtherRecords,
    }
    {}
}
