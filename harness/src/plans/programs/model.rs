//! Starts the model that a command line or the plan of a replay names.

use super::model_process::ModelProcess;
use super::runnable;
use crate::plans::workload::find_workload;
use crate::plans::{Plan, Subject};
use crate::systems::System;
use crate::values::exit::Failure;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read;
use std::path::{Path, PathBuf};
use workloads::{ExternalModel, Workload};

const HINT: &str = "`harness help own-model` shows how a model is written";

/// Returns the model at `path`. A workload lives as long as this process, so each model is started only once.
///
/// # Errors
/// When the program cannot be started, or does not describe a model.
pub(crate) fn load_model(path: &Path) -> Result<&'static ExternalModel, Failure> {
    static MODELS: Mutex<BTreeMap<PathBuf, &'static ExternalModel>> = Mutex::new(BTreeMap::new());
    let mut models = MODELS.lock();
    if let Some(model) = models.get(path) {
        return Ok(model);
    }
    runnable("--model", path)?;
    let source = path.display().to_string();
    if let Some(why) = why_no_interpreter(path) {
        return Err(Failure::usage(format!("the model {source} {why}")).hint(HINT));
    }
    // Without a folder, the name would be looked up on the PATH.
    let model = ModelProcess::start(Path::new(".").join(path))
        .and_then(|(mut process, first_line)| {
            ExternalModel::new(&source, &first_line, move |request| process.ask(request))
        })
        .map_err(|why| Failure::usage(format!("the model {source} {why}")).hint(HINT))?;
    let model = Box::leak(Box::new(model));
    models.insert(path.to_owned(), model);
    Ok(model)
}

/// Says why the kernel would not find the interpreter of a script. A shell would then report something else.
fn why_no_interpreter(path: &Path) -> Option<&'static str> {
    let mut start = Vec::new();
    File::open(path).ok()?.take(256).read_to_end(&mut start).ok()?;
    match start.split(|byte| *byte == b'\n').next()? {
        [b'#', b'!', .., b'\r'] => Some("has the line ends of Windows (CRLF); save it with LF"),
        [b'#', b'!', ..] | [0x7f, b'E', b'L', b'F', ..] => None,
        [0xef, 0xbb, 0xbf, ..] | [0xff, 0xfe, ..] | [0xfe, 0xff, ..] => {
            Some("begins with a byte order mark; save it as UTF-8 without one")
        }
        _ => Some("does not begin with `#!`; name its interpreter there, or compile it"),
    }
}

impl Subject {
    /// Starts the model of a run, if it has one.
    pub(in crate::plans) fn start_model(
        &mut self,
        path: Option<&Path>,
        system: &dyn System,
    ) -> Result<(), Failure> {
        let Some(path) = path else { return Ok(()) };
        let (name, clients) = (system.name(), &system.profile().clients);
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
        self.model = Some(model);
        Ok(())
    }
}

impl Plan {
    /// Returns the workload of a plan from a file, which is about to be run again.
    pub(in crate::plans) fn load_workload(
        &mut self,
        system: &dyn System,
    ) -> Result<&'static dyn Workload, Failure> {
        let folder = self.base_directory.clone().unwrap_or_default();
        let path = self.programs.model.as_ref().map(|path| folder.join(path));
        self.subject.start_model(path.as_deref(), system)?;
        self.subject.model.map_or_else(|| find_workload(&self.workload, system), |model| Ok(model))
    }
}
