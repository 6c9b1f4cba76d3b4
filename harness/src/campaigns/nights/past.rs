//! Finds the runs of a series or a night for `retest`. The journal has the failures of each run, so a run still counts
//! after its folder was deleted.

use super::journal::{NightJournal, SERIES_PREFIX};
use super::plan::RunId;
use super::record::RunRecord;
use super::{PAGE, series};
use crate::campaigns::migrate;
use records::RunFolder;
use records::values::exit::Failure;
use std::fs;
use std::path::{Path, PathBuf};
use verdict::failures::Finding;

/// A run that has ended.
#[derive(Clone, Debug)]
pub(crate) struct PastRun {
    /// It may have been deleted.
    pub(crate) folder: RunFolder,
    /// Tells the systems of a night apart.
    pub(crate) system: String,
    /// Equal for runs that are alike.
    pub(crate) setup: String,
    pub(crate) failures: Vec<Finding>,
}

impl PastRun {
    pub(crate) fn new(folder: RunFolder, failures: &[Finding]) -> Self {
        Self { folder, system: String::new(), setup: String::new(), failures: failures.to_vec() }
    }

    fn of_journal(journal: &NightJournal, run: &RunRecord) -> Self {
        let mut folder = journal.run_folder(run);
        // A merge names no folder if it has found none. The run still counts, so it needs a name of its own.
        if run.folder.is_empty() {
            let RunId { repetition, combination } = run.id;
            folder =
                RunFolder::at(&folder.root().join(format!("missing-{repetition}-{combination}")));
        }
        let failures = migrate::reach(&folder, &run.reach).failures().to_vec();
        Self { folder, system: run.system.clone(), setup: journal.setup(run), failures }
    }
}

/// The runs of a series or a night.
#[derive(Clone, Default)]
pub(crate) struct PastRuns {
    pub(crate) runs: Vec<PastRun>,
    /// Why runs are missing, each of which may have had a failure.
    pub(crate) gaps: Vec<String>,
}

impl PastRuns {
    fn of_journal(journal: &NightJournal) -> Self {
        let runs = journal.runs.iter().map(|run| PastRun::of_journal(journal, run)).collect();
        Self { runs, gaps: journal.gaps.iter().cloned().collect() }
    }

    fn of_stored(runs: migrate::StoredSeries) -> Self {
        let mut series = Self::default();
        for (folder, failures) in runs {
            match failures {
                Some(failures) => series.runs.push(PastRun::new(folder, &failures)),
                None => {
                    series.gaps.push(format!("the verdict of the run {} is gone", folder.name()))
                }
            }
        }
        series
    }

    /// Reads a series or a night from its folder, its page or its journal. Returns `None` if `path` is none of these.
    pub(crate) fn at(path: &Path) -> Result<Option<Self>, Failure> {
        // The next night moves the link `latest`.
        let Ok(path) = fs::canonicalize(path) else { return Ok(None) };
        let (folder, file) = match path.parent() {
            Some(parent) if path.is_file() => (parent, path.clone()),
            _ => (path.as_path(), path.join(series::PAGE)),
        };
        if RunFolder::is_run(folder) {
            return Ok(None);
        }

        let is_page_of_night = path == folder || path.ends_with(PAGE);
        if NightJournal::is_in(folder) && is_page_of_night {
            return Ok(Some(Self::of_journal(&NightJournal::read(folder)?)));
        }

        // The page with the fixed name is a copy of the page of one series.
        let shown = fs::read(&file).ok();
        let is_meant = |journal: &PathBuf| {
            let page = journal.with_extension("html");
            file == *journal || (shown.is_some() && fs::read(page).ok() == shown)
        };
        match series_journals(folder).into_iter().find(is_meant) {
            Some(journal) => Ok(Some(Self::of_journal(&NightJournal::read_file(&journal)?))),
            None if [series::PAGE, migrate::SERIES_LIST]
                .iter()
                .any(|name| file.ends_with(name)) =>
            {
                Ok(migrate::series(folder, &file)?.map(Self::of_stored))
            }
            None => Ok(None),
        }
    }

    /// Returns the series or the night to which a run belongs, if any.
    pub(crate) fn around(run: &RunFolder) -> Option<Self> {
        let results = run.root().parent()?;
        let night = results.parent().and_then(|folder| NightJournal::read(folder).ok());
        let series =
            series_journals(results).into_iter().flat_map(|it| NightJournal::read_file(&it));
        let has_run =
            |journal: &NightJournal| journal.runs.iter().any(|it| it.folder == run.name());
        night.into_iter().chain(series).find(has_run).map(|journal| Self::of_journal(&journal))
    }
}

/// Returns the journals of the series in `results`, the newest first.
fn series_journals(results: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(results).into_iter().flatten().flatten();
    let of_series =
        entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(SERIES_PREFIX));
    let mut journals = Vec::from_iter(of_series.map(|entry| entry.path()));
    journals.retain(|path| path.extension().is_some_and(|ending| ending == "jsonl"));
    journals.sort_by(|a, b| b.cmp(a));
    journals
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::VerdictDocument;

    #[test]
    fn a_run_that_only_an_old_page_names_is_a_gap() {
        let top = tempfile::tempdir().unwrap();
        let page = top.path().join("series.html");
        let links = r#"<a href="kept/report.html">1</a><a href="deleted/report.html">2</a>"#;
        records::write_text(&page, links).unwrap();
        let kept = RunFolder::at(&top.path().join("kept"));
        fs::create_dir(kept.root()).unwrap();
        records::write_json(&kept.verdict(), &VerdictDocument::of("kept", Vec::new())).unwrap();

        let series = PastRuns::at(&page).unwrap().unwrap();
        assert_eq!(series.runs.len(), 1);
        assert_eq!(series.gaps, ["the verdict of the run deleted is gone"]);
    }
}
