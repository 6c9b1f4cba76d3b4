//! The journal of a night or a series: its plan, and a line for each run that has ended.
//!
//! The journal is append-only, so a night that is killed loses only the runs in progress. A damaged line may have
//! held a failure, and therefore counts as a gap. Only the process that has created a journal writes to it.

use super::plan::{NightPlan, subject};
use super::record::RunRecord;
use crate::args::NightShard;
use crate::campaigns::batch::RunCommand;
use crate::campaigns::migrate;
use faults::disk::Confined;
use records::causes::{self, MeasuredCause};
use records::values::exit::Failure;
use records::values::seed::Seed;
use records::{LineFile, Record, RunFolder, create_results, point_latest};
use serde::{Deserialize, Serialize};
use serde_json::Value;
use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use verdict::Verdict;

/// The format version of the journal.
const FORMAT: u32 = 2;
/// The subfolder of a night that holds its run folders.
pub(crate) const RUNS: &str = "runs";
/// How many earlier nights a night is usually compared with.
pub(super) const EARLIER_NIGHTS: usize = 30;
pub(super) const JOURNAL: &str = "journal.jsonl";
/// How the names of a series' journal and page begin. They are files, because scripts take every folder for a run.
pub(super) const SERIES_PREFIX: &str = "series-";

/// The first line of a journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct NightHeader {
    /// The format version.
    pub(crate) night: u32,
    /// The start in UTC, as `2026-01-31T02:17:00.000Z`.
    pub(crate) started: String,
    pub(crate) seed: Seed,
    pub(crate) shard: NightShard,
    /// The commit of the working directory, if it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) commit: Option<String>,
    /// A hash of the content of the tested files. Empty if unknown.
    #[serde(default)]
    pub(crate) files: String,
    pub(crate) plan: NightPlan,
    /// The causes that were measured in earlier nights, whose run folders may be deleted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) causes: Vec<Measurement>,
    /// For a merged night, the starts of the attempts at its shards.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub(super) attempts: BTreeSet<String>,
}

/// What `harness shrink` has measured in a run of a night.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Measurement {
    /// What had the failure; see [`subject`].
    pub(super) subject: String,
    /// The name of the run that was shrunk.
    pub(super) run: String,
    #[serde(flatten)]
    pub(super) cause: MeasuredCause,
}

impl NightHeader {
    /// Returns the header of a whole night that starts now, and knows nothing about the tested code.
    pub(crate) fn new(plan: &NightPlan, seed: Seed) -> Self {
        Self {
            night: FORMAT,
            started: format!("{:.3}", jiff::Timestamp::now()),
            seed,
            shard: NightShard::SINGLE,
            commit: None,
            files: String::new(),
            plan: plan.without_secrets(),
            causes: Vec::new(),
            attempts: BTreeSet::new(),
        }
    }

    /// Returns whether both headers describe the same set of runs, ignoring the shard number.
    pub(crate) fn has_same_runs(&self, other: &Self) -> bool {
        (&self.plan, self.seed, self.shard.count) == (&other.plan, other.seed, other.shard.count)
    }

    /// Returns the start as a part of a name. Such names sort by time.
    fn stamp(&self) -> String {
        self.started.replace(['-', ':', 'Z'], "").replace('.', "-")
    }

    fn folder_name(&self) -> String {
        let time = self.stamp();
        let name = match self.shard {
            NightShard::SINGLE => format!("{time}-{}", self.plan.name),
            NightShard { number, count } => {
                format!("{time}-{}-{number}-of-{count}", self.plan.name)
            }
        };
        name.replace(|c: char| !c.is_ascii_alphanumeric(), "-")
    }
}

/// A line after the header.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum JournalLine {
    Run(Box<RunRecord>),
    /// Why a part of the plan was not tested.
    Gap(String),
    /// No further run will be started.
    End,
}

/// The contents of a journal.
#[derive(Clone, Debug)]
pub(crate) struct NightJournal {
    pub(crate) folder: PathBuf,
    pub(crate) header: NightHeader,
    pub(crate) runs: Vec<RunRecord>,
    pub(crate) gaps: BTreeSet<String>,
    pub(crate) has_ended: bool,
    /// Whether these are the runs of a series. Their folders lie directly in `folder`.
    pub(super) is_series: bool,
}

impl NightJournal {
    pub(crate) fn new(folder: PathBuf, header: NightHeader) -> Self {
        Self {
            folder,
            header,
            runs: Vec::new(),
            gaps: BTreeSet::new(),
            has_ended: false,
            is_series: false,
        }
    }

    /// Returns the command of a run as the plan has it, without the seed.
    pub(super) fn command(&self, run: &RunRecord) -> &RunCommand {
        &self.header.plan.combinations[run.id.combination].command
    }

    /// Returns the [setup](RunCommand::setup) of a run.
    pub(super) fn setup(&self, run: &RunRecord) -> String {
        self.setup_with(run, run.faults.as_deref())
    }

    /// Returns the setup that a run would have had with these steered `faults`.
    pub(super) fn setup_with(&self, run: &RunRecord, faults: Option<&str>) -> String {
        let more = (faults, run.lowered_rates.last(), run.has_slower_timers, &run.unavailable);
        self.command(run).setup(&format!("{more:?}"))
    }

    /// Returns the path of the journal's file.
    pub(super) fn path(&self) -> PathBuf {
        match self.is_series {
            true => self.folder.join(format!("{SERIES_PREFIX}{}.jsonl", self.header.stamp())),
            false => self.folder.join(JOURNAL),
        }
    }

    /// Returns the folder that holds the folders of the runs.
    pub(super) fn runs_folder(&self) -> PathBuf {
        if self.is_series { self.folder.clone() } else { self.folder.join(RUNS) }
    }

    pub(crate) fn run_folder(&self, run: &RunRecord) -> RunFolder {
        RunFolder::at(&self.runs_folder().join(&run.folder))
    }

    /// Returns the path from the page to the folder of a run.
    pub(super) fn relative_folder(&self, run: &RunRecord) -> String {
        if self.is_series { run.folder.clone() } else { format!("{RUNS}/{}", run.folder) }
    }

    /// Returns whether advice about `[[known]]` is sound. A series has no plan, and a shard lacks the other shards' runs.
    pub(super) fn can_advise(&self) -> bool {
        !self.is_series && self.header.shard == NightShard::SINGLE
    }

    /// Adds the causes that have been measured in the runs of this night to `all`. Of equal causes, the latest is kept.
    fn add_causes_to(&self, all: &mut Vec<Measurement>) {
        let mut found = self.header.causes.clone();
        for run in self.runs.iter().filter(|run| !run.failures.is_empty()) {
            for cause in causes::read(&self.run_folder(run)) {
                let mut failures = run.failures.iter().map(|recorded| &recorded.failure);
                if let Some(failure) = failures.find(|failure| failure.id() == cause.id) {
                    let subject = subject(self.command(run), &failure.check);
                    found.push(Measurement { subject, run: run.folder.clone(), cause });
                }
            }
        }
        for new in found {
            let is_same = |Measurement { subject, cause, .. }: &Measurement| {
                (subject, &cause.id, &cause.needs)
                    == (&new.subject, &new.cause.id, &new.cause.needs)
            };
            match all.iter().position(is_same) {
                // The names of runs sort by time.
                Some(index) if all[index].run < new.run => all[index] = new,
                Some(_) => {}
                None => all.push(new),
            }
        }
    }

    /// Adds to the header what has been measured in this night, and in the earlier nights in `results`.
    pub(super) fn with_causes(mut self, results: &Path) -> Self {
        // Ids depend on the order, so later measurements are appended.
        let mut all = Vec::new();
        self.add_causes_to(&mut all);
        self.earlier_nights(results)
            .take(EARLIER_NIGHTS)
            .for_each(|night| night.add_causes_to(&mut all));
        // A cause that needs no class fits every run, and would hide the others.
        all.sort_by_key(|measured| measured.cause.needs.is_empty());
        self.header.causes = all;
        self
    }

    pub(crate) fn is_in(folder: &Path) -> bool {
        folder.join(JOURNAL).is_file()
    }

    /// Reads the journal of the night in `folder`.
    pub(crate) fn read(folder: &Path) -> Result<Self, Failure> {
        Self::read_file(&folder.join(JOURNAL))
    }

    pub(super) fn read_file(path: &Path) -> Result<Self, Failure> {
        let unreadable =
            |why: &str| Failure::usage(format!("cannot read {}: {why}", path.display()));
        let file = LineFile::new(path.to_owned(), "night", FORMAT);
        let mut lines = match file.readable_from(migrate::journal::OLDEST_FORMAT).open() {
            Record::Present(lines) => lines,
            Record::Absent => return Err(unreadable("there is no such file")),
            Record::Unreadable(why) => return Err(unreadable(&why)),
        };

        // The header holds the plan, without which the other lines mean nothing.
        let Some(mut stored_header) = lines.header::<Value>() else {
            let problem = lines.damage().problem().unwrap_or_else(|| "is empty".to_owned());
            return Err(unreadable(&format!("it {problem}")));
        };

        migrate::journal::header(&mut stored_header);
        let header = NightHeader::deserialize(&stored_header)
            .map_err(|error| unreadable(&format!("its first line is damaged: {error}")))?;

        let mut journal = Self::new(path.parent().unwrap_or(path).to_owned(), header);
        journal.is_series = !path.ends_with(JOURNAL);
        while let Some(mut stored) = lines.next_value::<Value>() {
            if migrate::journal::is_obsolete(&stored) {
                continue;
            }
            migrate::journal::line(&mut stored, &stored_header);
            match JournalLine::deserialize(stored) {
                Ok(JournalLine::Run(run)) if !journal.can_have(&run) => {
                    lines.reject(&format!("the run `{}` is not part of this night", run.folder));
                }
                Ok(line) => journal.apply(line),
                Err(error) => lines.reject(&error.to_string()),
            }
        }

        let gap = |problem| format!("a run may be missing, because the journal {problem}");
        journal.gaps.extend(lines.damage().problem().map(gap));
        Ok(journal)
    }

    /// Returns whether a run is in the plan, its folder is a plain name, and it has a failure if it is invalid.
    fn can_have(&self, run: &RunRecord) -> bool {
        run.id.combination < self.header.plan.combinations.len()
            && !run.folder.contains('/')
            && !run.folder.starts_with('.')
            && (run.verdict != Verdict::Invalid || !run.failures.is_empty())
            && (run.verdict != Verdict::Unknown || !run.doubts.is_empty())
    }

    fn apply(&mut self, line: JournalLine) {
        match line {
            JournalLine::Run(record) => self.runs.push(*record),
            JournalLine::Gap(why) => drop(self.gaps.insert(why)),
            JournalLine::End => self.has_ended = true,
        }
    }

    /// Returns the readable nights in `results` that have the same name and shard as `header`, newest first.
    pub(crate) fn similar(results: &Path, header: &NightHeader) -> impl Iterator<Item = Self> {
        let nights =
            subfolders(results).into_iter().rev().filter_map(|folder| Self::read(&folder).ok());
        nights.filter(|night| {
            night.header.plan.name == header.plan.name && night.header.shard == header.shard
        })
    }

    /// Reads the similar nights that started before this one, newest first.
    pub(crate) fn earlier_nights(&self, results: &Path) -> impl Iterator<Item = Self> {
        let similar = Self::similar(results, &self.header);
        similar.filter(|night| night.header.started < self.header.started)
    }
}

/// Returns the subfolders sorted by name, skipping symlinks such as `latest`.
pub(crate) fn subfolders(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    let mut paths: Vec<PathBuf> = folders.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

/// A journal that this process has created.
pub(crate) struct JournalWriter {
    pub(crate) journal: NightJournal,
    file: File,
}

impl JournalWriter {
    /// Starts the journal of a night, in its folder within `results`. It replaces one with the same name and start.
    pub(crate) fn create(results: &Path, header: NightHeader) -> Result<Self, Failure> {
        create_results(results).map_err(unwritable(results))?;
        let name = header.folder_name();
        let journal = NightJournal::new(results.join(&name), header).with_causes(results);
        let writer = Self::start(journal)?;
        point_latest(results, &name)?;
        Ok(writer)
    }

    /// Starts the journal of a series, beside its runs in `results`.
    pub(crate) fn create_series(results: &Path, header: NightHeader) -> Result<Self, Failure> {
        Self::start(NightJournal { is_series: true, ..NightJournal::new(results.into(), header) })
    }

    fn start(journal: NightJournal) -> Result<Self, Failure> {
        let create = || {
            create_results(&journal.folder)?;
            let file = Confined::entry(&journal.path()).create()?;
            write_line(&file, &journal.header).map(|()| file)
        };
        let file = create().map_err(unwritable(&journal.folder))?;
        Ok(Self { journal, file })
    }

    pub(crate) fn append(&mut self, line: JournalLine) -> Result<(), Failure> {
        write_line(&self.file, &line).map_err(unwritable(&self.journal.folder))?;
        self.journal.apply(line);
        Ok(())
    }
}

fn write_line(mut file: &File, value: &impl Serialize) -> io::Result<()> {
    file.write_all((serde_json::to_string(value)? + "\n").as_bytes())
}

pub(crate) fn unwritable(folder: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| {
        Failure::environment(format!("cannot write to {}: {error}", folder.display()))
            .hint("`--results DIR` puts the results elsewhere")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HEADER: &str = r#"{"night":2,"started":"2026-01-01T02:00:00.000Z","seed":"1","shard":{"number":1,"count":1},"programs":[],"plan":{"name":"plan","budget":null,"combinations":[]}}"#;

    #[test]
    fn a_damaged_line_and_a_torn_one_are_gaps() {
        let results = tempfile::tempdir().unwrap();
        let folder = results.path().join("night");
        fs::create_dir(&folder).unwrap();
        // Line 2 is damaged, line 3 ends the night, and line 4 is torn.
        fs::write(folder.join(JOURNAL), format!("{HEADER}\n{{\"run\0\n\"end\"\n{{\"ru")).unwrap();

        let journal = NightJournal::read(&folder).unwrap();
        assert!(journal.has_ended, "the line after the damage counts");
        let gap = Vec::from_iter(journal.gaps).concat();
        assert!(gap.contains("line 2") && gap.contains("line 4"), "{gap}");
    }
}
