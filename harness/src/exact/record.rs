//! The content of `exact.json`: everything that has entered the machine, and the digests of what came out.

use history::NodeId;
use records::values::exit::Failure;
use records::values::seed::Seed;
use records::{RunFolder, write_json_unmasked};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::PathBuf;

pub(super) const FORMAT: u32 = 1;

/// Names with the SHA-256 of their contents.
pub(super) type Digests = BTreeMap<String, String>;

pub(crate) fn digest(bytes: impl AsRef<[u8]>) -> String {
    Sha256::digest(bytes).iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The record of one exact run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Record {
    /// The format version.
    pub(super) exact: u32,
    pub(super) setup: Setup,
    /// Whether the run has reached its own end.
    pub(super) is_complete: bool,
    /// The exit code of the run in the machine, if it is complete.
    pub(super) exit: Option<u8>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) replay: Option<Replay>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) stop: Option<Stop>,
    /// The files of the run folder that a replay must repeat.
    pub(super) outputs: Digests,
    /// Where the kernel was found.
    pub(super) kernel: PathBuf,
    /// The paths of `--exact-files`.
    pub(super) named: BTreeSet<PathBuf>,
    /// The inputs other than files, such as `QEMU`.
    pub(super) inputs: Digests,
    /// The entries of the image, by their paths in the machine.
    pub(super) files: Digests,
}

/// The settings of the run in the machine, other than its plan.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Setup {
    /// The source of the machine's randomness, and of the order of its threads.
    pub(super) timing: Seed,
    pub(super) options: ExactOptions,
    pub(super) directory: PathBuf,
    /// The variables that say where programs and libraries are.
    pub(super) environment: BTreeMap<String, String>,
    /// The variables that the system file names, or whose secrets are in the arguments. Their values are not recorded.
    pub(super) inherited: BTreeSet<String>,
}

impl Setup {
    /// Returns the whole environment of the run.
    pub(super) fn variables(&self) -> BTreeMap<String, String> {
        let value = |name: &String| Some((name.clone(), std::env::var(name).ok()?));
        self.inherited.iter().filter_map(value).chain(self.environment.clone()).collect()
    }
}

/// The flags of `harness run` that are not in the plan, but change what the machine executes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct ExactOptions {
    pub(crate) fail_fast: bool,
    pub(crate) prove: bool,
    pub(crate) capture: bool,
}

/// How a replay compares with its original.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Replay {
    pub(super) of: PathBuf,
    /// A sentence for each input that differs.
    pub(super) changed: Vec<String>,
    /// Whether the outputs were compared and are the same, as far as both runs go.
    pub(super) is_exact: bool,
    pub(super) difference: Option<Difference>,
}

/// The first line in which a replay differs.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Difference {
    pub(super) place: String,
    pub(super) recorded: String,
    pub(super) replayed: String,
}

/// What `--stop-at` has found.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct Stop {
    pub(super) time_ns: u64,
    pub(super) cores: Vec<Core>,
    /// What could not be handed over.
    pub(super) notes: Vec<String>,
}

/// The core file of a process of a node.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Core {
    pub(super) node: NodeId,
    pub(super) pid: i32,
    pub(super) program: PathBuf,
}

/// The exact run that a replay repeats.
#[derive(Debug)]
pub(super) struct Original {
    pub(super) folder: RunFolder,
    pub(super) record: Record,
}

impl Record {
    /// Returns `None` if the run was not made with `--exact`.
    pub(super) fn read(folder: &RunFolder) -> Result<Option<Self>, Failure> {
        let path = folder.exact_json();
        let refuse = |why: &dyn std::fmt::Display| {
            Failure::usage(format!("cannot read {}: {why}", path.display()))
                .hint("use the harness that wrote it, or remove the file to repeat only the plan")
        };
        let bytes = match std::fs::read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            read => read.map_err(|error| refuse(&error))?,
        };
        let value: serde_json::Value = serde_json::from_slice(&bytes).map_err(|e| refuse(&e))?;
        if value["exact"] != FORMAT {
            return Err(refuse(&format!("its format version is {}, not {FORMAT}", value["exact"])));
        }
        serde_json::from_value(value).map_err(|error| refuse(&error))
    }

    pub(super) fn write(&self, folder: &RunFolder) -> Result<(), Failure> {
        Ok(write_json_unmasked(&folder.exact_json(), self)?)
    }
}

/// Returns a sentence for each name whose content differs. Changed contents come first, because they cause the rest.
pub(super) fn changes(old: &Digests, new: &Digests) -> Vec<String> {
    let changed =
        old.iter().filter(|(name, digest)| new.get(*name).is_some_and(|now| now != *digest));
    let changed = changed.map(|(name, _)| format!("{name} has changed"));
    let gone =
        old.keys().filter(|name| !new.contains_key(*name)).map(|name| format!("{name} is gone"));
    let added =
        new.keys().filter(|name| !old.contains_key(*name)).map(|name| format!("{name} is new"));
    changed.chain(gone).chain(added).collect()
}

#[cfg(test)]
impl Record {
    pub(super) fn example() -> Self {
        let (options, directory, environment, inherited) = Default::default();
        let (outputs, kernel, named, inputs, files) = Default::default();
        let setup = Setup { timing: Seed(1), options, directory, environment, inherited };
        let exact = FORMAT;
        let is_complete = true;
        let replay = None;
        let stop = None;
        Self {
            exact,
            setup,
            is_complete,
            exit: None,
            replay,
            stop,
            outputs,
            kernel,
            named,
            inputs,
            files,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_input_that_differs_is_named() {
        let of = |pairs: [(&str, &str); 3]| pairs.map(|(a, b)| (a.to_owned(), b.to_owned())).into();
        let old = of([("/bin/a", "1"), ("/bin/b", "2"), ("QEMU", "3")]);
        let new = of([("/bin/a", "1"), ("/bin/c", "2"), ("QEMU", "4")]);
        assert_eq!(changes(&old, &new), ["QEMU has changed", "/bin/b is gone", "/bin/c is new"]);
    }

    #[test]
    fn a_record_of_another_format_is_refused() {
        let top = tempfile::tempdir().unwrap();
        let folder = RunFolder::at(top.path());
        assert!(Record::read(&folder).unwrap().is_none());

        Record::example().write(&folder).unwrap();
        assert!(Record::read(&folder).unwrap().is_some());

        Record { exact: 2, ..Record::example() }.write(&folder).unwrap();
        assert!(Record::read(&folder).unwrap_err().message.ends_with("version is 2, not 1"));
    }
}
