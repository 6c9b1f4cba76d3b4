//! Converts the files of nights, series and runs that an earlier release has stored. Only loaders call this module.
//!
//! `journal` converts version 1 of a night's journal. This file reads what has a file of its own today.
//! A verdict is converted by the crate `reader`, and the other records of a run by `records`.

pub(crate) mod journal;

use reader::verdicts::failures::{Finding, Reach};
use reader::verdicts::judging;
use records::RunFolder;
use records::record::read_json;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The contents of `rate.json`, which releases up to 0.7.0 wrote in place of `trials.jsonl`.
#[derive(Deserialize)]
struct RateFile<R> {
    /// The rate of the failure that was seen most often. The oldest files have no other.
    #[serde(flatten)]
    commonest: R,
    #[serde(default = "BTreeMap::new")]
    by_id: BTreeMap<String, R>,
}

/// Returns the rate of a run's failure from its `rate.json`.
pub(crate) fn failure_rate<R: DeserializeOwned>(run: &RunFolder, failure: &Finding) -> Option<R> {
    let mut file = read_json::<RateFile<R>>(&run.rate_json(), "rate", 1).present()?;
    // A rate without an id could belong to any of several failures.
    if file.by_id.is_empty() && judging::read_failures(run).len() == 1 {
        return Some(file.commonest);
    }
    file.by_id.remove(&failure.id())
}

/// Returns the planned rate and the last rate of a run of 0.8.0, which recorded a lowered rate only in a warning.
pub(crate) fn lowered_rate(run: &RunFolder) -> Option<(u32, u32)> {
    let document = judging::read_verdict(run)?;
    let mut warnings = document.checks.iter().flat_map(|check| &check.warnings);
    warnings.find_map(|warning| records::migrate::lowered_rate(warning))
}

/// Returns the names of the runs of a series of 0.8.0, which left only its page.
pub(crate) fn runs_of_series(page: &Path) -> Option<BTreeSet<String>> {
    let page = std::fs::read_to_string(page).ok()?;
    let links = page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    Some(links.filter_map(|link| link.strip_suffix("/report.html")).map(str::to_owned).collect())
}

/// Returns what a run of a night has tested. Its folder replaces a journal that says nothing, or has stored ids.
pub(crate) fn reach(run: &RunFolder, of_journal: &Reach) -> Reach {
    let has_stored_id = of_journal.failures().iter().any(|failure| failure.stored_id.is_some());
    if (has_stored_id || *of_journal == Reach::default())
        && let Some(document) = judging::read_comparable_verdict(run)
    {
        return Reach::of(&document);
    }
    of_journal.clone()
}
