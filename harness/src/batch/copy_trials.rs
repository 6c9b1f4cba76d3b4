//! Holds back the trials on copies of the old code, until it is known which of them count.
//!
//! They count only as a whole. Failing runs end sooner, so an interrupted measurement would give too high a rate.

use super::trials::{self, KeptTrial};
use parking_lot::Mutex;
use reader::verdicts::trials::TrialOutcome;
use records::RunFolder;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The trials of one measurement, each with its failed run. Clones share them.
#[derive(Clone, Default)]
pub(crate) struct CopyTrials(Arc<Mutex<Vec<(RunFolder, KeptTrial)>>>);

impl CopyTrials {
    pub(super) fn push(&self, failed: &RunFolder, trial: KeptTrial) {
        self.0.lock().push((failed.clone(), trial));
    }

    /// Drops the trials on the copy of this version.
    pub(crate) fn discard(&self, version: &str) {
        self.0.lock().retain(|(_, trial)| trial.version != version);
    }

    /// Writes the trials into the folders of their failed runs.
    ///
    /// A copy that never had a failure may have run the new code, through a path that no hash covers. So its replays
    /// are kept as undecided for that failure, and their other failures are not taken for those of the old code.
    pub(crate) fn commit(&self) {
        let pending = std::mem::take(&mut *self.0.lock());
        let key = |trial: &KeptTrial| (trial.version.clone(), trial.failure.clone());
        let failed = pending.iter().filter(|(_, trial)| trial.outcome == TrialOutcome::Failed);
        let shown = BTreeSet::from_iter(failed.map(|(_, trial)| key(trial)));

        for (run, mut trial) in pending {
            if !shown.contains(&key(&trial)) {
                trial.outcome = TrialOutcome::Untested;
                trial.beside.clear();
            }
            trials::write(&run, &trial);
        }
    }
}
