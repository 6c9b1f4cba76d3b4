//! Converts the files of nights and series that an earlier release has stored. Only loaders call this module.
//!
//! `journal` converts version 1 of a night's journal, and `trials` the older records of a failure's rate. This file
//! reads the files that no series writes today.
//! A verdict is converted by the crate `verdict`, and the other records of a run by `records`.

pub(crate) mod journal;
pub(crate) mod trials;

use records::record::read_json;
use records::values::exit::Failure;
use records::{Record, RunFolder};
use serde::Deserialize;
use std::collections::BTreeSet;
use std::path::Path;
use verdict::failures::{Finding, Reach};
use verdict::judging;

/// The name of the list of runs that a series of 0.9.0 left beside its page.
pub(crate) const SERIES_LIST: &str = "series.json";

/// The runs of a series, each with its failures unless its verdict is gone.
pub(crate) type StoredSeries = Vec<(RunFolder, Option<Vec<Finding>>)>;

#[derive(Deserialize)]
struct SeriesList {
    runs: Vec<ListedRun>,
}

#[derive(Deserialize)]
struct ListedRun {
    folder: String,
    reach: Reach,
}

/// Returns the runs of a series that has no journal. One of 0.9.0 left a list in `results`, and one of 0.8.0 only its
/// `page`. Returns `None` if there is neither.
pub(crate) fn series(results: &Path, page: &Path) -> Result<Option<StoredSeries>, Failure> {
    let path = results.join(SERIES_LIST);
    let unreadable = |why| Failure::usage(format!("cannot read {}: {why}", path.display()));
    let list = match read_json::<SeriesList>(&path, "series", 1) {
        Record::Present(list) => list,
        Record::Unreadable(why) => return Err(unreadable(why)),
        Record::Absent => return Ok(series_of_page(results, page)),
    };

    let mut series = Vec::new();
    for ListedRun { folder, reach } in list.runs {
        // A name from the file must not lead out of `results`.
        if folder.contains('/') || folder.starts_with('.') {
            return Err(unreadable(format!("`{folder}` is not the name of a run")));
        }
        series.push((RunFolder::at(&results.join(folder)), Some(reach.failures().to_vec())));
    }
    Ok(Some(series))
}

fn series_of_page(results: &Path, page: &Path) -> Option<StoredSeries> {
    let page = std::fs::read_to_string(page).ok()?;
    let links = page.split("href=\"").skip(1).filter_map(|rest| rest.split('"').next());
    let names = BTreeSet::from_iter(links.filter_map(|link| link.strip_suffix("/report.html")));

    let read = |name| {
        let folder = RunFolder::at(&results.join(name));
        let failures = judging::read_comparable_verdict(&folder).map(|document| document.failures);
        (folder, failures)
    };
    Some(names.into_iter().map(read).collect())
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
