//! How assertions get from the processes of a run to the harness.
//!
//! Every writer has two files of JSON lines. An SDK writes to the one that `ANTITHESIS_SDK_LOCAL_OUTPUT` names, and code
//! without an SDK appends to `sdk.jsonl` in `ANTITHESIS_OUTPUT_DIR`. They are separate because old SDKs truncate theirs.
//!
//! `tail` follows one file, and `library` notices an SDK that writes to none. If lines may have been lost, both say so
//! in a line of their own (`gap_line`), which travels like any other, also from another host. The engine parses the
//! lines.

mod library;
mod tail;

pub(crate) use library::LIBRARY;
pub use library::LibraryWatch;
pub use tail::{LINE_LIMIT_BYTES, Tail};

use super::DeploySettings;
use super::launcher::assertion_file;
use faults::disk::Confined;
use history::NodeId;
use records::{ASSERTIONS_VARIABLE, RunFolder};
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use systems::compose::ComposeContainer;

/// The name of the file for an SDK, in a folder that holds nothing but the files of one writer.
pub(crate) const SDK_FILE: &str = "local.jsonl";
/// The name of the file for code without an SDK, in the same folder.
const PLAIN_FILE: &str = "sdk.jsonl";
/// The variable that names the program which asks for a quiet period.
pub(crate) const STOP_FAULTS_VARIABLE: &str = "ANTITHESIS_STOP_FAULTS";
/// The file name of that program.
pub(crate) const STOP_FAULTS: &str = "stop-faults";
/// The key of a line that says why other lines may be missing.
pub const GAP_KEY: &str = "harness_gap";

/// Returns the name of each node or container that will be started, its node, and the file to which its SDK writes.
pub fn writers(
    settings: &DeploySettings,
    folder: &RunFolder,
) -> Vec<(String, Option<NodeId>, PathBuf)> {
    let system = &*settings.system;
    let Some(project) = &system.profile().nodes.containers else {
        let nodes = settings.nodes.iter();
        return nodes
            .map(|(node, paths)| {
                (node.to_string(), Some(*node), assertion_file(system, &paths.data))
            })
            .collect();
    };

    let containers = project.services.iter().flat_map(|(name, service)| {
        (1..=service.replicas)
            .map(move |replica| ComposeContainer { service: name.clone(), replica })
    });
    let describe = |container: ComposeContainer| {
        let node = project
            .nodes
            .iter()
            .find(|(_, candidate)| **candidate == container)
            .map(|(node, _)| *node);
        let name = container.to_string();
        let file = folder.container_assertions(&name).join(SDK_FILE);
        (name, node, file)
    };
    containers.map(describe).collect()
}

/// Returns both files of the writer whose SDK writes to `sdk_file`.
pub fn files(sdk_file: PathBuf) -> [PathBuf; 2] {
    [sdk_file.with_file_name(PLAIN_FILE), sdk_file]
}

/// Returns the variables that name the [`files`] of a writer.
pub(crate) fn variables(sdk_file: &Path) -> [(String, String); 2] {
    let folder = sdk_file.parent().unwrap_or(sdk_file);
    [(ASSERTIONS_VARIABLE, sdk_file), ("ANTITHESIS_OUTPUT_DIR", folder)]
        .map(|(name, path)| (name.to_owned(), path.display().to_string()))
}

/// Writes the program that asks for a quiet period.
pub(crate) fn write_stop_faults(path: &Path) -> io::Result<()> {
    let mut file = Confined::entry(path).create()?;
    file.set_permissions(PermissionsExt::from_mode(0o755))?;
    file.write_all(include_bytes!("stop_faults.sh"))
}

/// Returns a line that says `why` assertions may be missing. `why` follows the name of the writer.
fn gap_line(why: &str) -> Vec<u8> {
    serde_json::json!({ GAP_KEY: why }).to_string().into_bytes()
}
