//! The files of moments: `moments.json` of a run, and the file of `--moments`, which carries them from run to run.

use crate::{ResultsError, RunFolder, write_json};
use faults::migrate::FirstMomentLog;
use faults::{MomentCatalog, MomentLog};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const RUN_FORMAT: u32 = 2;
const SHARED_FORMAT: u32 = 1;
const NAME: &str = "moments.json";
/// The largest file that is read.
const SIZE_LIMIT_BYTES: u64 = 128 << 20;
/// How much a shared file keeps, not counting white space. Beyond that, it drops the systems that were not tested lately.
const SHARED_LIMIT_BYTES: usize = 8 << 20;
/// How long a run waits for others that are writing the shared file.
const LOCK_LIMIT: Duration = Duration::from_secs(10);

#[derive(Serialize, Deserialize)]
struct Versioned<T> {
    moments: u32,
    #[serde(flatten)]
    content: T,
}

/// What is known about each system that has used a shared file.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
struct Shared {
    systems: BTreeMap<String, MomentCatalog>,
    /// The systems, the one that was tested last first. A file of 0.6 or earlier lists none.
    recent: Vec<String>,
}

impl Shared {
    /// Returns an empty value if there is no such file.
    fn read(path: &Path) -> Result<Self, ResultsError> {
        let convert =
            |version, content| (version == SHARED_FORMAT).then(|| Self::deserialize(content));
        let mut shared = read_file(path, convert)?.unwrap_or_default();
        let unlisted = shared.systems.keys().filter(|system| !shared.recent.contains(system));
        let unlisted = Vec::from_iter(unlisted.cloned());
        shared.recent.extend(unlisted);
        Ok(shared)
    }

    /// Returns what is known about a system, and notes that it was tested last.
    fn touch(&mut self, system: &str) -> &mut MomentCatalog {
        self.recent.retain(|other| other != system);
        self.recent.insert(0, system.to_owned());
        self.systems.entry(system.to_owned()).or_default()
    }

    /// Keeps the latest systems that fit into `limit_bytes`.
    fn trim(&mut self, limit_bytes: usize) {
        let mut bytes = 0;
        self.recent.retain(|system| {
            let known = (system, self.systems.get(system));
            bytes += serde_json::to_vec(&known).map_or(0, |text| text.len());
            bytes <= limit_bytes
        });
        self.systems.retain(|system, _| self.recent.contains(system));
    }
}

/// Returns `None` if there is no such file. `convert` reads the content of each version that it knows.
fn read_file<T>(
    path: &Path,
    convert: impl Fn(u32, Value) -> Option<serde_json::Result<T>>,
) -> Result<Option<T>, ResultsError> {
    let parse = |file: File| {
        if file.metadata()?.len() > SIZE_LIMIT_BYTES {
            let limit_mib = SIZE_LIMIT_BYTES >> 20;
            return Err(io::Error::other(format!("it is larger than {limit_mib} MiB")));
        }
        let reader = io::BufReader::new(file.take(SIZE_LIMIT_BYTES));
        let Versioned { moments, content } = serde_json::from_reader(reader)?;
        let unknown = || io::Error::other(format!("unknown format {moments}"));
        Ok(Some(convert(moments, content).ok_or_else(unknown)??))
    };
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        file => file.and_then(parse).map_err(ResultsError::io("read the moments in", path)),
    }
}

/// Returns the moments and the rounds of a run, or `None` if it has neither.
pub fn read(folder: &RunFolder) -> Result<Option<MomentLog>, ResultsError> {
    read_file(&folder.root().join(NAME), |version, content| match version {
        1 => Some(FirstMomentLog::deserialize(content).map(MomentLog::from)),
        RUN_FORMAT => Some(MomentLog::deserialize(content)),
        _ => None,
    })
}

pub fn write(folder: &RunFolder, log: &MomentLog) -> Result<(), ResultsError> {
    write_json(&folder.root().join(NAME), &Versioned { moments: RUN_FORMAT, content: log })
}

/// Returns the shared file of the series and nights in a folder of results.
pub fn usual_shared_file(results: &Path) -> PathBuf {
    results.join(NAME)
}

/// Returns the moments that earlier runs have learned about a system.
pub fn read_shared(path: &Path, system: &str) -> Result<MomentCatalog, ResultsError> {
    Ok(Shared::read(path)?.systems.remove(system).unwrap_or_default())
}

/// Changes what the shared file holds about a system.
pub fn update_shared(
    path: &Path,
    system: &str,
    change: impl FnOnce(&mut MomentCatalog),
) -> Result<(), ResultsError> {
    update(path, |shared| change(shared.touch(system)))
}

/// Adds the shared file of a shard to the one at `path`. Shards may have begun with copies of one file, so the larger of
/// two counts is kept, and not their sum. Does nothing if the shard has no file.
pub fn merge_shared(path: &Path, other_path: &Path) -> Result<(), ResultsError> {
    let other = Shared::read(other_path)?;
    if other.recent.is_empty() {
        return Ok(());
    }
    update(path, |shared| {
        // `touch` moves a system to the front, so the reverse order keeps the shard's order.
        for system in other.recent.iter().rev() {
            let catalog = shared.touch(system);
            if let Some(counts) = other.systems.get(system) {
                // Adding only what the shard has beyond the catalog leaves the larger count.
                catalog.add_difference(&catalog.clone(), counts);
            }
        }
    })
}

/// Changes the shared file. It is replaced by a rename, so its folder carries the lock.
fn update(path: &Path, change: impl FnOnce(&mut Shared)) -> Result<(), ResultsError> {
    let folder = Path::new(".").join(path.parent().unwrap_or(path));
    let lock = crate::create_results(&folder).and_then(|()| File::open(&folder));
    let lock = lock.map_err(ResultsError::io("open", &folder))?;
    let start = Instant::now();
    // Without the lock, the counts of one run may be lost, which only repeats some strikes.
    while matches!(lock.try_lock(), Err(fs::TryLockError::WouldBlock))
        && start.elapsed() < LOCK_LIMIT
    {
        std::thread::sleep(Duration::from_millis(10));
    }
    let mut content = Shared::read(path)?;
    change(&mut content);
    content.trim(SHARED_LIMIT_BYTES);
    write_json(path, &Versioned { moments: SHARED_FORMAT, content })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn seen(count: u64) -> MomentCatalog {
        serde_json::from_value(json!({"accept": {"seen": count}})).unwrap()
    }

    #[test]
    fn a_merge_keeps_the_larger_counts_also_of_an_earlier_release() {
        let folder = tempfile::tempdir().unwrap();
        let [merged, shard] = ["merged", "shard"].map(|name| folder.path().join(name));
        let old = json!({"moments": 1, "systems": {"a": seen(9)}, "played": {"a": ["kill"]}});
        write_json(&shard, &old).unwrap();
        update_shared(&merged, "a", |catalog| *catalog = seen(5)).unwrap();

        // Merging twice must give the same result as merging once.
        for _ in 0..2 {
            merge_shared(&merged, &shard).unwrap();
        }

        let catalog = read_shared(&merged, "a").unwrap();
        assert_eq!(catalog, seen(9), "the larger count wins, and counts are not added");
    }

    #[test]
    fn a_full_file_drops_the_systems_that_were_not_tested_lately() {
        let mut shared = Shared::default();
        for system in ["a", "b", "c", "a"] {
            *shared.touch(system) = seen(1);
        }
        shared.trim(200);
        assert_eq!(
            Vec::from_iter(shared.systems.keys()),
            ["a", "c"],
            "a was used again, so b is the oldest"
        );
    }
}
