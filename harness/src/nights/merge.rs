//! Merges the shards of a night into a new folder. The shards are not modified.

use super::journal::{
    JournalLine, JournalWriter, NightHeader, NightJournal, RUNS, subfolders, unwritable,
};
use crate::args::Shard;
use faults::disk::Confined;
use reader::output::terminal::announce;
use records::moments::{merge_shared, usual_shared_file};
use records::values::exit::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::{fs, io};

/// The maximum directory depth to search for shards.
const DEPTH: usize = 4;

/// Writes the runs of all shards below `paths` as one night in `results`. A missing or unfinished shard becomes a gap.
pub(crate) fn merge(
    paths: &[PathBuf],
    results: &Path,
    quiet: bool,
) -> Result<NightJournal, Failure> {
    let shards = read_shards(paths, results)?;
    let Some(first) =
        shards.values().map(|shard| &shard.header).min_by_key(|header| &header.started)
    else {
        return Err(Failure::usage("these folders contain no shard of a night").hint(
            "name the `--results` folders of `harness nightly --shard I/N`, with N above 1",
        ));
    };

    let count = first.shard.count;
    let mut header = NightHeader { shard: Shard::SINGLE, ..first.clone() };
    let has_other_files = shards.values().any(|shard| shard.header.files != first.files);
    if shards.values().any(|shard| shard.header.commit != first.commit) {
        announce(false, "Warning", "the shards tested different commits, so the night names none");
        header.commit = None;
    } else if has_other_files {
        announce(false, "Warning", "the shards tested different files, programs or libraries");
    }

    // The builds of one commit differ between machines, but have the same source lines. A command that compiles the
    // server has the same files in two commits.
    let commits = shards.values().filter_map(|shard| shard.header.commit.as_ref());
    let has_other_commits = BTreeSet::from_iter(commits).len() > 1;
    if has_other_commits || (has_other_files && header.commit.is_none()) {
        header.files.clear();
    }

    let total_runs = shards.values().map(|shard| shard.runs.len()).sum();
    refuse_to_lose_runs(results, &header, total_runs)?;
    let mut writer = JournalWriter::create(results, header)?;
    // Mark the merged night as ended up front, so that `harness nightly` never resumes it.
    writer.append(JournalLine::End)?;

    // If a machine has not run tonight, its folder may still hold the shard of an earlier night.
    if has_other_commits {
        let why = "the shards tested different commits, so no commit had all runs";
        writer.append(JournalLine::Gap(why.to_owned()))?;
    }

    for number in 1..=count {
        let Some(shard) = shards.get(&number) else {
            writer.append(JournalLine::Gap(format!("shard {number}/{count} is missing")))?;
            continue;
        };

        announce(quiet, "Merging", &shard.folder.display().to_string());
        for gap in &shard.gaps {
            writer.append(JournalLine::Gap(gap.clone()))?;
        }
        if !shard.has_ended {
            writer.append(JournalLine::Gap(format!("shard {number}/{count} did not finish")))?;
        }
        append_runs(&mut writer, shard, number)?;
        merge_moments(results, shard);
    }
    Ok(writer.journal)
}

/// Adds what a shard has learned to the memory of later nights. No verdict depends on that.
fn merge_moments(results: &Path, shard: &NightJournal) {
    let Some(of_shard) = shard.folder.parent().map(usual_shared_file) else { return };
    if let Err(error) = merge_shared(&usual_shared_file(results), &of_shard) {
        let text = format!("later nights will not know what this shard has learned: {error}");
        announce(false, "Warning", &text);
    }
}

/// Fails if an earlier merge of this night, which the new merge would overwrite, has more than `total_runs` runs.
fn refuse_to_lose_runs(
    results: &Path,
    header: &NightHeader,
    total_runs: usize,
) -> Result<(), Failure> {
    for night in NightJournal::similar(results, header) {
        let is_same = night.header.started == header.started && night.header.has_same_runs(header);
        if is_same && night.runs.len() > total_runs {
            let text = format!("{} already has more runs of this night", night.folder.display());
            let hint = "name all shards, or another folder with `--results`";
            return Err(Failure::usage(text).hint(hint));
        }
    }
    Ok(())
}

/// Appends the runs of shard `number` to the merged journal, and links their folders. A run whose folder is gone names none.
fn append_runs(
    writer: &mut JournalWriter,
    shard: &NightJournal,
    number: usize,
) -> Result<(), Failure> {
    let runs = writer.journal.folder.join(RUNS);
    for mut record in shard.runs.iter().cloned() {
        let source = shard.folder.join(RUNS).join(&record.folder);
        if record.folder.is_empty() || !source.is_dir() {
            record.folder.clear();
        } else {
            // Runs of two shards may have started in the same second with the same seed.
            record.folder += &format!("-shard-{number}");
            link_tree(&source, &runs.join(&record.folder)).map_err(unwritable(&runs))?;
        }
        writer.append(JournalLine::Run(Box::new(record)))?;
    }
    Ok(())
}

/// Reads the shards in and below `paths`, keyed by shard number. Skips damaged shards, copies, and whole nights in
/// `results`. Fails on any other whole night, and on shards that do not belong together.
fn read_shards(
    paths: &[PathBuf],
    results: &Path,
) -> Result<BTreeMap<usize, NightJournal>, Failure> {
    let mut folders = BTreeSet::new();
    for path in paths {
        let unreadable = |e| Failure::usage(format!("cannot read {}: {e}", path.display()));
        find_nights(fs::canonicalize(path).map_err(unreadable)?, DEPTH, &mut folders);
    }

    let mut shards: BTreeMap<usize, NightJournal> = BTreeMap::new();
    for folder in folders {
        // A damaged shard counts as missing, and must not hide the failures in the others.
        let Ok(shard) = NightJournal::read(&folder)
            .inspect_err(|failure| announce(false, "Warning", &failure.message))
        else {
            continue;
        };

        // The earlier nights in `results` are expected. Ignoring any other night could hide its failures.
        let is_earlier = fs::canonicalize(results).is_ok_and(|results| folder.starts_with(results));
        if shard.header.shard == Shard::SINGLE && !is_earlier {
            return Err(Failure::usage(format!(
                "{} is a whole night, not a shard",
                folder.display()
            ))
            .hint("name only the folders of `harness nightly --shard I/N`"));
        }

        // An upload may turn the link `latest` into a second copy of a shard.
        let is_copy =
            |other: &NightJournal| other.header == shard.header && other.runs == shard.runs;
        if shard.header.shard == Shard::SINGLE || shards.values().any(is_copy) {
            continue;
        }

        for other in shards.values() {
            require_same_night(other, &shard)?;
        }
        shards.insert(shard.header.shard.number, shard);
    }
    Ok(shards)
}

/// Fails unless the journals are two different shards of the same night.
fn require_same_night(other: &NightJournal, shard: &NightJournal) -> Result<(), Failure> {
    if other.header.has_same_runs(&shard.header) && other.header.shard != shard.header.shard {
        return Ok(());
    }
    let why = match (&other.header, &shard.header) {
        (a, b) if a.plan != b.plan => "their plans differ",
        (a, b) if a.seed != b.seed => "their `--seed` differs",
        (a, b) if a.shard == b.shard => "they are the same shard",
        _ => "their numbers of shards differ",
    };
    let current = shard.folder.display();
    let other = other.folder.display();
    let text = format!("{other} and {current} are not two parts of one night: {why}");
    Err(Failure::usage(text).hint("`DIR/latest` names only the newest shard in a folder"))
}

fn find_nights(folder: PathBuf, depth: usize, found: &mut BTreeSet<PathBuf>) {
    if NightJournal::is_in(&folder) {
        found.insert(folder);
    } else if depth > 0 {
        subfolders(&folder).into_iter().for_each(|inner| find_nights(inner, depth - 1, found));
    }
}

/// Copies a directory tree, using hard links where the file system allows.
fn link_tree(source: &Path, target: &Path) -> io::Result<()> {
    fs::create_dir_all(target)?;
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let kind = entry.file_type()?;
        let from = entry.path();
        let to = target.join(entry.file_name());
        if kind.is_dir() {
            link_tree(&from, &to)?;
        } else if kind.is_file() && !to.exists() && fs::hard_link(&from, &to).is_err() {
            io::copy(&mut fs::File::open(&from)?, &mut Confined::entry(&to).create()?)?;
        }
    }
    Ok(())
}
