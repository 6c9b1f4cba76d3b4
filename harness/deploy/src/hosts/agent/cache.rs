//! The folder that stays on a host.
//!
//! ```text
//! ~/.cache/harness/copies/DIGEST/      this program, the folder of a system, or the program of `--bin`
//!                  runs/HOST.RANDOM/   one run and the copies with private files, while it lasts
//! ```
//!
//! An agent removes the copies that no run has used for a week, and the runs that a crash of this host has left.

use crate::hosts::archive::{PRIVATE, Spool};
use crate::hosts::protocol::Place;
use faults::disk::Confined;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

const UNUSED_COPY_LIMIT: Duration = Duration::from_secs(7 * 24 * 3_600);
/// How old a run without an agent must be. A younger one may still be receiving this program.
const ABANDONED_RUN_LIMIT: Duration = Duration::from_secs(3_600);

pub(super) struct Cache {
    pub(super) root: PathBuf,
    /// The archive that is arriving.
    pub(super) spool: Spool,
    run: PathBuf,
    /// The run's folder. Its lock says that the run has an agent.
    _lock: File,
}

/// Removes the folder of a run whose agent has ended.
pub(super) fn remove_run(run: &Path) -> io::Result<()> {
    root_of(run).and_then(|_| Confined::entry(run).remove())
}

fn root_of(run: &Path) -> io::Result<&Path> {
    let runs = run.parent().filter(|runs| runs.ends_with("harness/runs"));
    runs.and_then(Path::parent).ok_or_else(|| io::Error::other("its folder is not in a cache"))
}

impl Cache {
    /// Opens the cache in which `run` lies, and removes what is no longer needed.
    pub(super) fn open(run: &Path) -> io::Result<Self> {
        let root = root_of(run)?;
        let spool = Spool::create(&run.join("arriving"))?;
        let lock = File::open(run)?;
        // The lock tells other agents that this run is alive. Where locks do not work, their
        // attempts fail too, so they still leave the run alone.
        let _ = lock.try_lock();
        let cache = Self { root: root.to_owned(), spool, run: run.to_owned(), _lock: lock };
        // This program is a copy too, and must not be removed as unused.
        std::env::current_exe()?.parent().map(touch);
        cache.remove_old("copies", UNUSED_COPY_LIMIT, |_| true);
        // Several hosts may share one home folder, but not their locks. So only the runs of this
        // host are removed, which the stem of `HOST.RANDOM` names.
        cache.remove_old("runs", ABANDONED_RUN_LIMIT, |other| {
            other.file_stem() == run.file_stem()
                && File::open(other).is_ok_and(|folder| folder.try_lock().is_ok())
        });
        Ok(cache)
    }

    /// Returns whether there is a copy of this name, and notes that it is used.
    pub(super) fn has(&self, name: &str) -> bool {
        touch(&self.copy(name))
    }

    /// Unpacks the archive that has arrived. The copy gets its name only when it is complete.
    pub(super) fn store(&self, name: &str) -> io::Result<()> {
        let fresh = self.run.join(name);
        self.spool.unpack(&fresh)?;
        // Another agent may have stored the same copy meanwhile.
        Confined::entry(&fresh)
            .rename(&Confined::entry(&self.copy(name)))
            .or_else(|error| if self.has(name) { Ok(()) } else { Err(error) })
    }

    pub(super) fn path(&self, place: &Place) -> PathBuf {
        match place {
            Place::Named(name) => name.clone(),
            Place::Copied { copy, file } => self.copy(copy).join(file),
        }
    }

    fn copy(&self, name: &str) -> PathBuf {
        let folder = if name.starts_with(PRIVATE) { &self.run } else { &self.root.join("copies") };
        folder.join(name)
    }

    fn remove_old(&self, folder: &str, limit: Duration, is_unused: impl Fn(&Path) -> bool) {
        for entry in fs::read_dir(self.root.join(folder)).into_iter().flatten().flatten() {
            let age = entry
                .metadata()
                .and_then(|about| about.modified())
                .ok()
                .and_then(|time| time.elapsed().ok());
            if age.is_some_and(|age| age > limit) && is_unused(&entry.path()) {
                // The next agent tries again.
                let _ = Confined::entry(&entry.path()).remove();
            }
        }
    }
}

/// Sets the time of a folder to now. Returns `false` if there is no such folder.
fn touch(folder: &Path) -> bool {
    File::open(folder).is_ok_and(|folder| folder.set_modified(SystemTime::now()).is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_unused_copies_and_the_abandoned_runs_of_this_host_are_removed() {
        let home = tempfile::tempdir().unwrap();
        let create = |name: &str, hours: u64| {
            let path = home.path().join("harness").join(name);
            fs::create_dir_all(&path).unwrap();
            let folder = File::open(&path).unwrap();
            folder.set_modified(SystemTime::now() - Duration::from_secs(hours * 3_600)).unwrap();
            (path, folder)
        };

        let removed = [create("copies/old", 200), create("runs/a.crash", 2)];
        let kept = [
            // This run is old, but holds its lock.
            create("runs/a.long", 2),
            create("runs/a.young", 0),
            // This run belongs to another host.
            create("runs/b.other", 2),
            create("copies/used", 100),
        ];

        kept[0].1.lock().unwrap();
        Cache::open(&create("runs/a.own", 0).0).unwrap();

        assert_eq!(removed.map(|(path, _)| path.exists()), [false; 2]);
        assert_eq!(kept.map(|(path, _)| path.exists()), [true; 4]);
    }
}
