//! The files of moments: `moments.json` of a run, and the file of `--moments`, which carries them from run to run.

use crate::{ResultsError, RunFolder, write_json};
use faults::{Catalog, MomentLog};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// The version of both formats.
const FORMAT: u32 = 1;
const NAME: &str = "moments.json";
const SIZE_LIMIT_BYTES: u64 = 32 << 20;
/// How long a run waits for others that are writing the shared file.
const LOCK_LIMIT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    moments: u32,
    #[serde(flatten)]
    content: T,
}

/// The catalog of each system that has used a shared file.
#[derive(Default, Serialize, Deserialize)]
struct Shared {
    systems: BTreeMap<String, Catalog>,
    /// The themes and pairs of actions that were played on each system.
    #[serde(default)]
    played: BTreeMap<String, BTreeSet<String>>,
}

/// Returns `None` if there is no such file.
fn read_file<T: DeserializeOwned>(path: &Path) -> Result<Option<T>, ResultsError> {
    let parse = |file: File| {
        let reader = io::BufReader::new(file.take(SIZE_LIMIT_BYTES));
        match serde_json::from_reader(reader)? {
            Versioned { moments: FORMAT, content } => Ok(Some(content)),
            Versioned { moments, .. } => Err(io::Error::other(format!("unknown format {moments}"))),
        }
    };
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        file => file.and_then(parse).map_err(ResultsError::io("read the moments in", path)),
    }
}

/// Returns the moments of a run, or `None` if it watched none.
pub fn read(folder: &RunFolder) -> Result<Option<MomentLog>, ResultsError> {
    read_file(&folder.root().join(NAME))
}

pub fn write(folder: &RunFolder, log: &MomentLog) -> Result<(), ResultsError> {
    write_json(&folder.root().join(NAME), &Versioned { moments: FORMAT, content: log })
}

/// Returns the shared file of the series and nights in a folder of results.
pub fn usual_shared_file(results: &Path) -> PathBuf {
    results.join(NAME)
}

/// Returns the moments that earlier runs have learned about a system, and the themes that they have played.
pub fn read_shared(path: &Path, system: &str) -> Result<(Catalog, BTreeSet<String>), ResultsError> {
    let mut shared = read_file::<Shared>(path)?.unwrap_or_default();
    Ok((
        shared.systems.remove(system).unwrap_or_default(),
        shared.played.remove(system).unwrap_or_default(),
    ))
}

/// Changes a system's catalog in the shared file. The file is replaced by a rename, so its folder carries the lock.
/// `change` gets the catalog, and the themes and pairs of actions that were played on the system.
pub fn update_shared(
    path: &Path,
    system: &str,
    change: impl FnOnce(&mut Catalog, &mut BTreeSet<String>),
) -> Result<(), ResultsError> {
    let folder = Path::new(".").join(path.parent().unwrap_or(path));
    let lock = fs::create_dir_all(&folder).and_then(|()| File::open(&folder));
    let lock = lock.map_err(ResultsError::io("open", &folder))?;
    let start = Instant::now();
    // Without the lock, the counts of one run may be lost, which only repeats some strikes.
    while matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock))
        && start.elapsed() < LOCK_LIMIT
    {
        std::thread::sleep(Duration::from_millis(10));
    }
    let mut content = read_file::<Shared>(path)?.unwrap_or_default();
    change(
        content.systems.entry(system.to_owned()).or_default(),
        content.played.entry(system.to_owned()).or_default(),
    );
    write_json(path, &Versioned { moments: FORMAT, content })
}
