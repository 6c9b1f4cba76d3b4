//! Finds the runs of a finished series or night, which `retest` plays again.
//!
//! A night has its journal, and a series leaves `series.json` beside its page. Both say what each run has tested, so a
//! run whose folder was deleted still counts.

use super::PAGE;
use crate::migrate;
use crate::nights::journal::NightJournal;
use crate::nights::{self, record::RunRecord};
use reader::verdicts::failures::Reach;
use reader::verdicts::{VerdictDocument, judging};
use records::record::read_json;
use records::values::exit::Failure;
use records::{Record, ResultsError, RunFolder, write_json};
use serde::{Deserialize, Serialize};
use std::path::Path;
use std::time::Duration;

const LIST: &str = "series.json";
const FORMAT: u32 = 1;

/// The content of `series.json`.
#[derive(Serialize, Deserialize)]
struct RunList {
    series: u32,
    runs: Vec<ListedRun>,
}

#[derive(Serialize, Deserialize)]
struct ListedRun {
    /// The name of the run's folder.
    folder: String,
    seconds: f64,
    reach: Reach,
}

/// A run of a finished series or night.
#[derive(Clone, Debug)]
pub(crate) struct PastRun {
    /// It may have been deleted.
    pub(crate) folder: RunFolder,
    /// Tells the systems of a night apart.
    pub(crate) system: String,
    pub(crate) reach: Reach,
    seconds: f64,
}

pub(super) fn write_list(series: &NightJournal) -> Result<(), ResultsError> {
    let started = series.runs.iter().filter(|run| !run.folder.is_empty());
    let runs = started.map(|run| ListedRun {
        folder: run.folder.clone(),
        seconds: run.seconds,
        reach: run.reach.clone(),
    });
    write_json(&series.folder.join(LIST), &RunList { series: FORMAT, runs: runs.collect() })
}

impl PastRun {
    pub(crate) fn of(folder: &RunFolder, document: &VerdictDocument) -> Self {
        let reach = Reach::of(document);
        Self { folder: folder.clone(), system: String::new(), reach, seconds: document.seconds.run }
    }

    fn of_night(night: &NightJournal, run: &RunRecord) -> Self {
        let folder = night.run_folder(run);
        let reach = migrate::reach(&folder, &run.reach);
        Self { folder, system: run.system.clone(), reach, seconds: run.seconds }
    }

    pub(crate) fn has_failed(&self) -> bool {
        !self.reach.failures().is_empty()
    }

    pub(crate) fn length(&self) -> Duration {
        const LONGEST: Duration = Duration::from_secs(365 * 24 * 3600);
        Duration::try_from_secs_f64(self.seconds).unwrap_or_default().min(LONGEST)
    }
}

/// A finished series or night.
pub(crate) struct PastSeries {
    pub(crate) runs: Vec<PastRun>,
    /// Why runs are missing, each of which may have had a failure.
    pub(crate) gaps: Vec<String>,
}

impl PastSeries {
    /// Reads a series or a night from its folder or its page. Returns `None` if `path` is neither.
    pub(crate) fn at(path: &Path) -> Result<Option<Self>, Failure> {
        let is_page =
            path.is_file() && [PAGE, LIST, nights::PAGE].iter().any(|name| path.ends_with(name));
        let folder = match path.parent() {
            Some(parent) if is_page && parent.as_os_str().is_empty() => Path::new("."),
            Some(parent) if is_page => parent,
            _ => path,
        };
        if !folder.is_dir() || RunFolder::is_run(folder) {
            return Ok(None);
        }

        // The next night moves the link `latest`.
        let target = if folder.is_symlink() { folder.canonicalize().ok() } else { None };
        let folder = target.as_deref().unwrap_or(folder);
        if NightJournal::is_in(folder) {
            let night = NightJournal::read(folder)?;
            let started = night.runs.iter().filter(|run| !run.folder.is_empty());
            let runs = started.map(|run| PastRun::of_night(&night, run)).collect();
            return Ok(Some(Self { runs, gaps: night.gaps.into_iter().collect() }));
        }
        Self::of_series(folder)
    }

    fn of_series(results: &Path) -> Result<Option<Self>, Failure> {
        let path = results.join(LIST);
        let unreadable = |why| Failure::usage(format!("cannot read {}: {why}", path.display()));
        let list = match read_json::<RunList>(&path, "series", FORMAT) {
            Record::Present(list) => list,
            Record::Unreadable(why) => return Err(unreadable(why)),
            Record::Absent => {
                let names = migrate::runs_of_series(&results.join(PAGE));
                return Ok(names.map(|names| Self::of_folders(results, names)));
            }
        };

        let mut runs = Vec::new();
        for ListedRun { folder, seconds, reach } in list.runs {
            // A name from the file must not lead out of `results`.
            if folder.contains('/') || folder.starts_with('.') {
                return Err(unreadable(format!("`{folder}` is not the name of a run")));
            }
            let folder = RunFolder::at(&results.join(folder));
            runs.push(PastRun { folder, system: String::new(), reach, seconds });
        }
        Ok(Some(Self { runs, gaps: Vec::new() }))
    }

    /// Reads the verdicts of the runs with these `names`.
    fn of_folders(results: &Path, names: impl IntoIterator<Item = String>) -> Self {
        let mut series = Self { runs: Vec::new(), gaps: Vec::new() };
        for name in names {
            let folder = RunFolder::at(&results.join(&name));
            match judging::read_comparable_verdict(&folder) {
                Some(document) => series.runs.push(PastRun::of(&folder, &document)),
                None => series.gaps.push(format!("the verdict of the run {name} is gone")),
            }
        }
        series
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_that_only_an_old_page_names_is_a_gap() {
        let top = tempfile::tempdir().unwrap();
        let page = r#"<a href="kept/report.html">1</a><a href="deleted/report.html">2</a>"#;
        records::write_text(&top.path().join(PAGE), page).unwrap();
        let kept = RunFolder::at(&top.path().join("kept"));
        std::fs::create_dir(kept.root()).unwrap();
        write_json(&kept.verdict(), &VerdictDocument::of("kept", Vec::new())).unwrap();

        let series = PastSeries::at(top.path()).unwrap().unwrap();
        assert_eq!(series.runs.len(), 1);
        assert_eq!(series.gaps, ["the verdict of the run deleted is gone"]);
    }
}
