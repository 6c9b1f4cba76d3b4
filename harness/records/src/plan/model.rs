//! How errors speak of the model that a command line names. Both a run and `harness check` need that.

use crate::values::exit::Failure;
use crate::values::secrets::masked;
use crate::values::text::{label, without_colours};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use workloads::ModelOutput;

pub const HINT: &str = "`harness help own-model` shows how a model is written";

/// Shows the output of a model like that of any other program.
pub const OUTPUT: ModelOutput = ModelOutput {
    masked,
    without_colours,
    label,
    log: |line| tracing::debug!("the model said: {line}"),
};

/// Explains why the model at `path` was not loaded. `why` continues the sentence "the model …".
pub fn failure(path: &Path, why: &str) -> Failure {
    match runnable("--model", path) {
        Ok(()) => Failure::usage(format!("the model {} {why}", path.display())).hint(HINT),
        Err(failure) => failure,
    }
}

/// Refuses the program of a flag if it cannot be run.
pub fn runnable(flag: &str, path: &Path) -> Result<(), Failure> {
    let shown = path.display();
    match path.metadata() {
        Ok(file) if file.is_file() && file.permissions().mode() & 0o111 != 0 => Ok(()),
        Ok(_) => Err(Failure::usage(format!("`{flag}`: {shown} is not an executable file"))
            .hint("a script needs a first line with `#!`, and `chmod +x`")),
        Err(error) => Err(Failure::usage(format!("`{flag}`: cannot use {shown}: {error}"))),
    }
}
