//! Decides whether a replay has done what its original did. Otherwise its pass says nothing.

use crate::batch::Played;
use faults::class_name;
use reader::verdicts::VerdictDocument;
use reader::verdicts::failures::Finding;
use reader::verdicts::judging;
use records::limits::{self, Limit, LimitNote};
use records::{LineFile, RunFolder};
use std::collections::BTreeMap;
use std::time::Duration;

/// A replay may have so many times fewer successes than its original, because a fix can cost speed.
const TOLERANCE: f64 = 4.0;
/// The same for one function. A bug may have let it succeed too often, as a lock that everyone gets does.
const FUNCTION_TOLERANCE: f64 = 20.0;

/// A run that is replayed.
pub(super) struct Original {
    played: Played,
    /// How many operations of each function succeeded.
    successes: BTreeMap<String, u64>,
    length: Duration,
    /// The limits of the simulation that the run has met.
    limits: Vec<Limit>,
}

impl Original {
    pub(super) fn read(folder: &RunFolder) -> Self {
        let document = judging::read_verdict(folder);
        Self::of(folder, &document.unwrap_or_else(|| VerdictDocument::of("", Vec::new())))
    }

    fn of(folder: &RunFolder, document: &VerdictDocument) -> Self {
        Self {
            played: Played::of_run(folder, document),
            successes: document.counts.iter().map(|(f, count)| (f.clone(), count.ok)).collect(),
            length: Duration::try_from_secs_f64(document.seconds.run).unwrap_or_default(),
            limits: limits_met(folder),
        }
    }

    /// Says what the replay in `run` has done less than this run had when the `failure` showed.
    pub(super) fn shortfall(
        &self,
        failure: &Finding,
        run: &RunFolder,
        document: &VerdictDocument,
    ) -> Option<&'static str> {
        let replay = Self::of(run, document);
        if !replay.played.is_like(&self.played) {
            return Some("the replays did not play the rates and the faults of the original");
        }
        // For example, an edit may have moved the server's log off the simulated disk.
        if replay.limits.iter().any(|limit| !self.limits.contains(limit)) {
            return Some(
                "the replays met a limit of the simulation that the original did not; their reports name it",
            );
        }
        // A run notes only the first such file, so an edit may have moved a further one there.
        if replay.limits.contains(&Limit::OutsideData)
            && failure.faults_before.contains(class_name::POWER_LOSS)
        {
            return Some(
                "the power losses of the replays spared a file outside {data}; their reports name it",
            );
        }

        // The replay needs only the share of the work that the original had done when it failed.
        let shown = failure.time.map(|time| Duration::from_nanos(time.0));
        let share = match shown {
            Some(shown) if shown < self.length => shown.div_duration_f64(self.length),
            _ => 1.0,
        };
        let is_far_less = |now: u64, then: u64, tolerance: f64| {
            // Adding one keeps a function that was rare in the original from deciding.
            (now + 1) as f64 * tolerance < then as f64 * share
        };

        let lacks_function = self.successes.iter().any(|(f, then)| {
            is_far_less(replay.successes.get(f).copied().unwrap_or(0), *then, FUNCTION_TOLERANCE)
        });
        let [now, then] = [&replay, self].map(|run| run.successes.values().sum());
        (lacks_function || is_far_less(now, then, TOLERANCE))
            .then_some("far fewer operations succeeded than in the original")
    }
}

fn limits_met(run: &RunFolder) -> Vec<Limit> {
    let file = LineFile::new(run.limits(), "limits", limits::FORMAT);
    let Some((notes, _)) = file.read::<LimitNote>().present() else { return Vec::new() };
    notes.into_iter().map(|note| note.limit).collect()
}
