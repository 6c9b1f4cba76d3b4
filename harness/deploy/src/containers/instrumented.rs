//! Replaces the native library of the Antithesis SDKs in the containers that have it, so that their assertions are
//! heard. The replacement is `assertion_library/voidstar.c`.
//!
//! The library may come from an image or from a mount, so only a created container shows it. The replacement is mounted
//! over it, because a copy into the container would change a mounted file of the user. Other containers get no library:
//! a static program that finds one cannot load it, and ends.
//!
//! The library is replaced and not hidden: a mount cannot remove a file, and the SDKs for Go and
//! C++ end the process if it exists and does not load.

use super::docker::{Docker, Inspected};
use crate::assertions::LIBRARY;
use faults::disk::Confined;
use records::ResultsError;
use records::values::exit::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use systems::compose::ComposeContainer;

const REPLACEMENT: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/voidstar.so"));
/// What the versions of `docker cp` say if a container lacks the file.
const ABSENT: [&str; 3] = ["could not find the file", "no such container:path", "no such file"];

/// Returns the services whose containers have the library.
pub(super) fn services(
    docker: &Docker,
    found: &BTreeMap<ComposeContainer, Inspected>,
) -> Result<BTreeSet<String>, Failure> {
    let service_if_instrumented = |(container, inspected): (&ComposeContainer, &Inspected)| {
        let source = format!("{}:{LIBRARY}", inspected.id);
        // Unlike `exec`, a copy works on a container that has not started.
        match docker.call(&["cp", "--follow-link", &source, "-"]) {
            Ok(_) => Ok(Some(container.service.clone())),
            Err(why) if ABSENT.iter().any(|text| why.to_lowercase().contains(text)) => Ok(None),
            Err(why) => Err(Failure::environment(format!(
                "the files of the container {container} cannot be read: {why}"
            ))),
        }
    };
    let first_replicas = found.iter().filter(|(container, _)| container.replica == 1);
    super::side_by_side(first_replicas, service_if_instrumented)
        .into_iter()
        .filter_map(Result::transpose)
        .collect()
}

/// Writes the replacement, which every user of a container may load.
pub(super) fn write_replacement(path: &Path) -> Result<(), ResultsError> {
    Confined::entry(path)
        .create()
        .and_then(|mut file| file.write_all(REPLACEMENT))
        .and_then(|()| std::fs::set_permissions(path, PermissionsExt::from_mode(0o755)))
        .map_err(ResultsError::io("write", path))
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::ASSERTIONS_VARIABLE;
    use std::process::Command;

    #[test]
    fn a_program_that_is_linked_to_the_replacement_appends_its_lines_to_the_file() {
        let folder = tempfile::tempdir().unwrap();
        write_replacement(&folder.path().join("libvoidstar.so")).unwrap();
        let source = r#"void fuzz_json_data(const char *, unsigned long), fuzz_flush(void);
            int main(void) { fuzz_json_data("{}rest", 2); fuzz_flush(); }"#;
        std::fs::write(folder.path().join("a.c"), source).unwrap();
        let mut shell = Command::new("sh");
        shell.args(["-c", "cc a.c -L. -lvoidstar && ./a.out && ./a.out && cat out"]);
        shell.envs([("LD_LIBRARY_PATH", "."), (ASSERTIONS_VARIABLE, "out")]);
        let output = shell.current_dir(folder.path()).output().unwrap();
        assert_eq!(output.stdout, b"{}\n{}\n", "{output:?}");
    }
}
