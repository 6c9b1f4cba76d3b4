//! Starts the model that a command line or the plan of a replay names.

use super::find_workload;
use crate::{Plan, TestSubject};
use records::plan::model::{self, HINT};
use records::values::exit::Failure;
use std::path::Path;
use systems::System;
use systems::process::command_bound_to_thread;
use workloads::{ExternalModel, Workload};

/// Returns the model at `path`. Its process ends with this one, even after SIGKILL.
pub fn load_model(path: &Path) -> Result<&'static ExternalModel, Failure> {
    ExternalModel::load(path, Some(command_bound_to_thread), model::OUTPUT)
        .map_err(|why| model::failure(path, &why))
}

impl TestSubject {
    /// Starts the model of a run, if it has one.
    pub(crate) fn start_model(
        &mut self,
        path: Option<&Path>,
        system: &dyn System,
    ) -> Result<(), Failure> {
        let Some(path) = path else { return Ok(()) };
        let name = system.name();
        let clients = &system.profile().clients;
        let refuse = |message: String| Err(Failure::usage(message).hint(HINT));

        if !clients.can_perform_model() {
            return refuse(format!(
                "`--model`: system `{name}` has no client program or HTTP client for its operations"
            ));
        }

        let model = load_model(path)?;
        if !model.runs() {
            return refuse(format!("the model {} lists no `operations` to run", model.source()));
        }
        let is_missing = |f: &&&str| clients.described.as_ref().is_some_and(|all| !all.contains(f));
        if let Some(f) = model.functions().iter().find(is_missing) {
            return refuse(format!("`{name}` describes no request for `{f}` under `client`"));
        }

        self.own.model = Some(model);
        Ok(())
    }
}

impl Plan {
    /// Returns the workload of a plan from a file, which is about to be run again.
    pub(crate) fn load_workload(
        &mut self,
        system: &dyn System,
    ) -> Result<&'static dyn Workload, Failure> {
        let folder = self.base_directory.clone().unwrap_or_default();
        let path = self.programs.model.as_ref().map(|path| folder.join(path));
        self.subject.start_model(path.as_deref(), system)?;
        self.record.own_workload = self.subject.own;
        self.own_workload
            .model
            .map_or_else(|| find_workload(&self.workload, system), |model| Ok(model))
    }
}
