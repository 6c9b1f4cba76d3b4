//! Merges the shards of a night into a new folder. The shards are not modified.
//!
//! A shard may have been started several times. The failures of all these attempts count, but the passes of only one.

use super::execution::pass_moments;
use super::groups::judged_ids;
use super::journal::{
    JOURNAL, JournalLine, JournalWriter, NightHeader, NightJournal, subfolders, unwritable,
};
use super::plan::{RunId, short_hash};
use super::record::RunRecord;
use crate::args::NightShard;
use faults::disk::Confined;
use records::values::exit::Failure;
use report::terminal::announce;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::{fs, io};
use verdict::Verdict;

/// The maximum directory depth to search for shards.
const DEPTH: usize = 4;

/// Writes the runs of all shards below `paths` as one night in `results`. A missing or unfinished shard becomes a gap.
pub(crate) fn merge(
    paths: &[PathBuf],
    results: &Path,
    quiet: bool,
) -> Result<NightJournal, Failure> {
    // A whole night that was killed has only its journal, and lacks its pages.
    if let [path] = paths
        && let Ok(night) = NightJournal::read(path)
        && night.header.shard == NightShard::SINGLE
    {
        return Ok(night);
    }

    let (attempts, unreadable) = read_attempts(paths, results)?;
    let Some(first) = attempts.first() else {
        return Err(Failure::usage("these folders contain no shard of a night").hint(
            "name the `--results` folders of `harness nightly --shard I/N`, with N above 1",
        ));
    };
    let count = first.header.shard.count;
    let counted =
        Vec::from_iter((1..=count).filter_map(|number| counted_attempt(&attempts, number)));

    let mut header = merged_header(&attempts, &counted);
    let earlier =
        NightJournal::similar(results, &header).find(|night| is_same_night(night, &header));
    let others = attempts.iter().chain(&earlier);
    let runs = choose_runs(&counted, others);
    if let Some(earlier) = &earlier {
        refuse_to_lose_runs(earlier, &runs)?;
        header.started.clone_from(&earlier.header.started);
        header.attempts.extend(earlier.header.attempts.iter().cloned());
    }

    let mut writer = JournalWriter::create(results, header)?;
    for gap in gaps(&attempts, &counted, count).into_iter().chain(unreadable) {
        writer.append(JournalLine::Gap(gap))?;
    }
    for attempt in &attempts {
        announce(quiet, "Merging", &attempt.folder.display().to_string());
        pass_moments(&attempt.folder, results);
    }
    for (attempt, run) in runs {
        append_run(&mut writer, attempt, run)?;
    }
    writer.append(JournalLine::End)?;
    Ok(writer.journal)
}

/// Returns the attempt that supplies the passes of a shard. That is the last attempt, unless only an earlier attempt
/// on the same code has finished.
fn counted_attempt(attempts: &[NightJournal], number: usize) -> Option<&NightJournal> {
    let mut of_shard = attempts.iter().filter(|attempt| attempt.header.shard.number == number);
    let last = of_shard.clone().next_back()?;
    let has_same_code = |other: &NightHeader| {
        (&other.files, &other.commit) == (&last.header.files, &last.header.commit)
    };
    of_shard.rfind(|attempt| attempt.has_ended && has_same_code(&attempt.header)).or(Some(last))
}

fn merged_header(attempts: &[NightJournal], counted: &[&NightJournal]) -> NightHeader {
    let tested = &counted[0].header;
    let mut header = NightHeader { shard: NightShard::SINGLE, ..tested.clone() };
    header.started.clone_from(&attempts[0].header.started);
    header.attempts = attempts.iter().map(|attempt| attempt.header.started.clone()).collect();

    if counted.iter().any(|shard| shard.header.commit != tested.commit) {
        announce(false, "Warning", "the shards tested different commits, so the night names none");
        header.commit = None;
    } else if counted.iter().any(|shard| shard.header.files != tested.files) {
        announce(false, "Warning", "the shards tested different files, programs or libraries");
    }
    header
}

/// Returns whether `night` is an earlier merge of the night with this `header`, which the new merge replaces.
fn is_same_night(night: &NightJournal, header: &NightHeader) -> bool {
    let shares_attempt = header.attempts.contains(&night.header.started)
        || !header.attempts.is_disjoint(&night.header.attempts);
    shares_attempt && night.header.has_same_runs(header)
}

/// Returns why parts of a night of `count` shards were not tested.
fn gaps(attempts: &[NightJournal], counted: &[&NightJournal], count: usize) -> BTreeSet<String> {
    // A damaged line of any attempt may have held a failure.
    let mut gaps = BTreeSet::from_iter(attempts.iter().flat_map(|attempt| attempt.gaps.clone()));
    for number in 1..=count {
        match counted.iter().find(|shard| shard.header.shard.number == number) {
            None => gaps.insert(format!("shard {number}/{count} is missing")),
            Some(shard) if shard.has_ended => continue,
            Some(_) => gaps.insert(format!("shard {number}/{count} did not finish")),
        };
    }

    // If a machine has not run tonight, its folder may still hold the shard of an earlier night.
    let commits = counted.iter().filter_map(|shard| shard.header.commit.as_ref());
    if BTreeSet::from_iter(commits).len() > 1 {
        gaps.insert("the shards tested different commits, so no commit had all runs".to_owned());
    }
    gaps
}

/// Returns the runs of the merged night, each with its attempt.
///
/// A planned run that failed or was suspicious in any attempt does not count as a pass. It counts a second time only if
/// another attempt at it has found something else.
fn choose_runs<'a>(
    counted: &[&'a NightJournal],
    others: impl Iterator<Item = &'a NightJournal>,
) -> Vec<(&'a NightJournal, &'a RunRecord)> {
    let runs_of = |night: &'a NightJournal| night.runs.iter().map(move |run| (night, run));
    let mut chosen = Vec::new();
    let mut found: BTreeMap<RunId, BTreeSet<_>> = BTreeMap::new();
    for (night, run) in counted.iter().copied().chain(others).flat_map(runs_of) {
        let suspicious = run.doubts.iter().filter(|doubt| doubt.subject().is_none());
        let mut own = judged_ids(night, run);
        own.extend(suspicious.map(|doubt| (doubt.id.clone(), false)));
        // A run that could not be judged has found nothing.
        if run.verdict == Verdict::Error || own.is_empty() {
            continue;
        }

        let known = found.entry(run.id).or_default();
        if !own.is_subset(known) {
            known.append(&mut own);
            chosen.push((night, run));
        }
    }

    // The failure of another attempt replaces a pass, but not an error or a doubt.
    for (night, run) in counted.iter().copied().flat_map(runs_of) {
        let is_replaced = run.verdict == Verdict::Valid && found.contains_key(&run.id);
        if !is_replaced && !chosen.iter().any(|(_, other)| std::ptr::eq(*other, run)) {
            chosen.push((night, run));
        }
    }
    chosen.sort_by_key(|(_, run)| run.id);
    chosen
}

/// Fails if the `earlier` merge of this night has a run that the new one lacks.
fn refuse_to_lose_runs(
    earlier: &NightJournal,
    runs: &[(&NightJournal, &RunRecord)],
) -> Result<(), Failure> {
    let ids = BTreeSet::from_iter(runs.iter().map(|(_, run)| run.id));
    if earlier.runs.iter().all(|run| ids.contains(&run.id)) {
        return Ok(());
    }
    let text = format!("{} already has more runs of this night", earlier.folder.display());
    Err(Failure::usage(text).hint("name all shards, or another folder with `--results`"))
}

/// Appends a run to the merged journal, and links its folder. If the folder is gone, the record has an empty name.
fn append_run(
    writer: &mut JournalWriter,
    attempt: &NightJournal,
    run: &RunRecord,
) -> Result<(), Failure> {
    let mut record = run.clone();
    let source = attempt.run_folder(run);
    if record.folder.is_empty() || !source.root().is_dir() {
        record.folder.clear();
    } else if attempt.header.shard != NightShard::SINGLE {
        // Runs of two attempts may have started in the same second with the same seed.
        let attempt_id = short_hash(&attempt.header.started);
        record.folder += &format!("-shard-{}-{attempt_id}", attempt.header.shard.number);
        let target = writer.journal.run_folder(&record);
        link_tree(source.root(), target.root()).map_err(unwritable(target.root()))?;
    }
    writer.append(JournalLine::Run(Box::new(record)))
}

/// Reads the attempts in and below `paths`, the oldest first. Also says why others are unreadable. Skips copies, and
/// whole nights in `results`. Fails on any other whole night, and on shards that do not belong together.
fn read_attempts(
    paths: &[PathBuf],
    results: &Path,
) -> Result<(Vec<NightJournal>, Vec<String>), Failure> {
    let mut folders = BTreeSet::new();
    for path in paths {
        let unreadable = |e| Failure::usage(format!("cannot read {}: {e}", path.display()));
        find_nights(fs::canonicalize(path).map_err(unreadable)?, DEPTH, &mut folders);
    }

    let mut attempts: Vec<NightJournal> = Vec::new();
    let mut unreadable = Vec::new();
    for folder in folders {
        // A damaged attempt must not hide the failures of the others, but may have had its own.
        let attempt = match NightJournal::read(&folder) {
            Ok(attempt) => attempt,
            Err(failure) => {
                announce(false, "Warning", &failure.message);
                let is_empty = fs::metadata(folder.join(JOURNAL)).is_ok_and(|file| file.len() == 0);
                unreadable.extend((!is_empty).then_some(failure.message));
                continue;
            }
        };

        if attempt.header.shard == NightShard::SINGLE {
            // The earlier nights in `results` are expected. Ignoring any other night could hide its failures.
            if fs::canonicalize(results).is_ok_and(|results| folder.starts_with(results)) {
                continue;
            }
            let text = format!("{} is a whole night, not a shard", folder.display());
            let hint = "name only the folders of `harness nightly --shard I/N`";
            return Err(Failure::usage(text).hint(hint));
        }

        if let Some(first) = attempts.first() {
            require_same_night(first, &attempt)?;
        }
        // An upload may turn the link `latest` into a second copy of an attempt.
        let is_copy =
            |other: &NightJournal| other.header == attempt.header && other.runs == attempt.runs;
        if !attempts.iter().any(is_copy) {
            attempts.push(attempt);
        }
    }
    attempts.sort_by(|a, b| a.header.started.cmp(&b.header.started));
    Ok((attempts, unreadable))
}

fn require_same_night(other: &NightJournal, shard: &NightJournal) -> Result<(), Failure> {
    let why = match (&other.header, &shard.header) {
        (a, b) if a.has_same_runs(b) => return Ok(()),
        (a, b) if a.plan != b.plan => "their plans differ",
        (a, b) if a.seed != b.seed => "their `--seed` differs",
        _ => "their numbers of shards differ",
    };
    let current = shard.folder.display();
    let other = other.folder.display();
    let text = format!("{other} and {current} are not two parts of one night: {why}");
    Err(Failure::usage(text)
        .hint("give the shards of each night a `--results` folder of their own"))
}

fn find_nights(folder: PathBuf, depth: usize, found: &mut BTreeSet<PathBuf>) {
    if NightJournal::is_in(&folder) {
        found.insert(folder);
    } else if depth > 0 {
        subfolders(&folder).into_iter().for_each(|inner| find_nights(inner, depth - 1, found));
    }
}

/// Copies a directory tree with its modes, using hard links where the file system allows.
fn link_tree(source: &Path, target: &Path) -> io::Result<()> {
    // A folder is closed before it has content. Its owner can always fill and remove it.
    let mode = fs::metadata(source)?.permissions().mode() & 0o777 | 0o700;
    fs::create_dir_all(target)?;
    set_mode(&fs::File::open(target)?, mode)?;

    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let from = entry.path();
        let to = target.join(entry.file_name());
        if kind.is_dir() {
            link_tree(&from, &to)?;
        } else if kind.is_file() && !to.exists() && fs::hard_link(&from, &to).is_err() {
            let mut copy = Confined::entry(&to).create()?;
            set_mode(&copy, entry.metadata()?.permissions().mode() & 0o777)?;
            io::copy(&mut fs::File::open(&from)?, &mut copy)?;
        }
    }
    Ok(())
}

/// Sets the mode of a copy. Some file systems have no modes, which matters only if the original is closed to others.
fn set_mode(copy: &fs::File, mode: u32) -> io::Result<()> {
    match copy.set_permissions(fs::Permissions::from_mode(mode)) {
        Err(_) if mode & 0o004 != 0 => Ok(()),
        result => result,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_keeps_its_modes() {
        let source = tempfile::tempdir().unwrap();
        let modes = [("work", 0o700), ("work/db.conf", 0o600), ("log", 0o640)];
        fs::create_dir(source.path().join("work")).unwrap();
        for file in ["work/db.conf", "log"] {
            fs::write(source.path().join(file), "").unwrap();
        }
        for (name, mode) in modes {
            fs::set_permissions(source.path().join(name), fs::Permissions::from_mode(mode))
                .unwrap();
        }

        // At least one of these is another file system, into which no hard link leads.
        let parents = [std::env::temp_dir(), "/dev/shm".into(), "/var/tmp".into()];
        for target in parents.iter().flat_map(tempfile::tempdir_in) {
            link_tree(source.path(), target.path()).unwrap();
            for (name, mode) in modes {
                let copy = target.path().join(name);
                assert_eq!(copy.metadata().unwrap().permissions().mode() & 0o777, mode, "{copy:?}");
            }
        }
    }
}
