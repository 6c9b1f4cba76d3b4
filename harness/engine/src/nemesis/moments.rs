//! Gives the nemesis the moments that earlier runs have learned, and keeps what it learns. Runs that go on at the same
//! time exchange their counts, so that they do not all strike the same moments.

use crate::context::RunContext;
use faults::{MomentCatalog, MomentLog};
use parking_lot::Mutex;
use records::values::exit::Failure;
use records::{ResultsError, moments};
use std::path::PathBuf;
use std::sync::{Arc, Weak};
use std::time::Duration;

const EXCHANGE_INTERVAL: Duration = Duration::from_secs(10);

/// The moments of a run that watches them.
pub(crate) struct RunMoments {
    pub(crate) log: Arc<Mutex<MomentLog>>,
    shared: Option<Arc<SharedCatalog>>,
}

/// A run's link to the file of `--moments`.
struct SharedCatalog {
    path: PathBuf,
    system: String,
    log: Arc<Mutex<MomentLog>>,
    /// What the file held after the last exchange.
    known: Mutex<MomentCatalog>,
}

impl SharedCatalog {
    /// Reads what earlier runs have learned about `system` from the file at `path` into `log`.
    fn open(
        path: PathBuf,
        system: String,
        log: Arc<Mutex<MomentLog>>,
    ) -> Result<Self, ResultsError> {
        let known = moments::read_shared(&path, &system)?;
        log.lock().catalog.clone_from(&known);
        Ok(Self { path, system, log, known: Mutex::new(known) })
    }

    /// Adds the new counts of this run to the file, and those of other runs to the log.
    fn exchange(&self) -> Result<(), ResultsError> {
        let mut known = self.known.lock();
        let log = || self.log.lock();
        // `known` is the file after the last exchange. This run has added `own - known`, and others `merged - own`.
        let own = log().catalog.clone();
        let mut merged = MomentCatalog::default();
        moments::update_shared(&self.path, &self.system, |shared| {
            shared.add_difference(&known, &own);
            merged.clone_from(shared);
        })?;
        log().catalog.add_difference(&own, &merged);
        *known = merged;
        Ok(())
    }
}

async fn keep_exchanging(shared: Weak<SharedCatalog>) {
    loop {
        tokio::time::sleep(EXCHANGE_INTERVAL).await;
        let Some(shared) = shared.upgrade() else { return };
        // The last exchange makes up for a failed one, or warns.
        let _ = tokio::task::spawn_blocking(move || shared.exchange().is_ok()).await;
    }
}

impl RunMoments {
    /// Returns `None` if the run draws no rounds, and no written fault waits for a moment.
    pub(crate) fn load(run: &RunContext<'_>) -> Result<Option<Self>, Failure> {
        if !run.plan.draws_rounds() && run.plan.written_moments().is_empty() {
            return Ok(None);
        }
        let log = Arc::new(Mutex::new(MomentLog::default()));
        let open = |path| SharedCatalog::open(path, run.plan.catalog_name(), Arc::clone(&log));
        let shared = run.options.moments.clone().map(open).transpose()?.map(Arc::new);
        if let Some(shared) = &shared {
            tokio::spawn(keep_exchanging(Arc::downgrade(shared)));
        }
        Ok(Some(Self { log, shared }))
    }

    pub(crate) fn save(&self, run: &RunContext<'_>) -> Result<(), Failure> {
        let log = self.log.lock().clone();
        if let Some(Err(error)) = self.shared.as_ref().map(|shared| shared.exchange()) {
            run.warn(format!("later runs will not know the moments of this one: {error}"));
        }
        Ok(moments::write(run.folder, &log)?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn runs_learn_from_each_other_and_count_nothing_twice() {
        let folder = tempfile::tempdir().unwrap();
        let path = moments::usual_shared_file(folder.path());
        let struck = |count: u64| -> MomentCatalog {
            serde_json::from_value(json!({"before sync wal": {"struck": {"kill": count}}})).unwrap()
        };
        let open =
            |()| SharedCatalog::open(path.clone(), "store".to_owned(), Arc::default()).unwrap();

        // Two runs take turns. Each turn adds one strike, and then knows those of all turns so far.
        let runs = [(); 2].map(open);
        for (total, run) in (1..=4).zip(runs.iter().cycle()) {
            run.log.lock().catalog.add_difference(&MomentCatalog::default(), &struck(1));
            run.exchange().unwrap();
            assert_eq!(run.log.lock().catalog, struck(total));
        }

        assert_eq!(moments::read_shared(&path, "store").unwrap(), struck(4));
    }
}
