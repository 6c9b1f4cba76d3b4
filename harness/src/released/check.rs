//! The released input and output of the checks, which contain the released plan.

use super::plan::Plan;
use crate::records::{Observation, Revision, RunFolder};
use crate::values::exit::Failure;
use crate::verdicts::VerdictDocument;
use crate::verdicts::judging;
pub use crate::verdicts::judging::{
    CheckOptions, STDIN, certificate, error_document, is_finished, original_directory, read_verdict,
};
use checker::Order;
use faults::Receipt;
use history::History;
use std::path::Path;

pub mod verb {
    pub use crate::commands::check::execute;
}

#[derive(Debug)]
pub struct CheckInput {
    pub name: String,
    pub plan: Option<Plan>,
    pub history: History,
    pub receipts: Vec<Receipt>,
    pub observations: Vec<Observation>,
    pub revisions: Option<Vec<Revision>>,
    pub notes: Vec<String>,
}

impl From<judging::CheckInput> for CheckInput {
    fn from(new: judging::CheckInput) -> Self {
        let judging::CheckInput {
            name,
            plan,
            history,
            receipts,
            observations,
            revisions,
            notes,
            ..
        } = new;
        Self { name, plan: plan.map(Plan::from), history, receipts, observations, revisions, notes }
    }
}

impl CheckInput {
    pub fn from_file(path: &Path, options: &CheckOptions) -> Result<Self, Failure> {
        judging::CheckInput::from_file(path, options).map(Self::from)
    }

    pub fn from_folder(folder: &RunFolder) -> Result<Self, Failure> {
        judging::CheckInput::from_folder(folder).map(Self::from)
    }

    fn successor(&self) -> judging::CheckInput {
        judging::CheckInput {
            name: self.name.clone(),
            plan: self.plan.as_ref().map(Plan::successor),
            history: self.history.clone(),
            receipts: self.receipts.clone(),
            observations: self.observations.clone(),
            revisions: self.revisions.clone(),
            statements: Vec::new(),
            waits: None,
            model: None,
            notes: self.notes.clone(),
        }
    }
}

#[derive(Debug)]
pub struct CheckOutput {
    pub recorded: CheckInput,
    pub document: VerdictDocument,
    pub orders: Vec<Order>,
}

impl From<judging::CheckOutput> for CheckOutput {
    fn from(new: judging::CheckOutput) -> Self {
        Self { recorded: new.recorded.into(), document: new.document, orders: new.orders }
    }
}

pub fn judge(
    recorded: &CheckInput,
    options: &CheckOptions,
) -> Result<(VerdictDocument, Vec<Order>), Failure> {
    judging::judge(&recorded.successor(), options)
}

pub fn judge_file(path: &Path, options: &CheckOptions) -> Result<CheckOutput, Failure> {
    judging::judge_file(path, options).map(CheckOutput::from)
}

pub fn judge_folder(folder: &RunFolder, options: &CheckOptions) -> Result<CheckOutput, Failure> {
    judging::judge_folder(folder, options).map(CheckOutput::from)
}

pub fn save(
    folder: &RunFolder,
    recorded: &CheckInput,
    document: &VerdictDocument,
) -> Result<(), Failure> {
    judging::save(folder, &recorded.successor(), document)
}

pub fn read_plan(folder: &RunFolder) -> Result<Plan, Failure> {
    judging::read_plan(folder).map(Plan::from)
}
