//! Finds the run folder or the history that a path on the command line means.

use super::input;
use super::open::STDIN;
use records::RunFolder;
use records::values::exit::Failure;
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

/// The history files that Jepsen and Maelstrom write, most precise first. Each may also end in `.gz`.
const JEPSEN_HISTORIES: [&str; 3] = ["history.edn", "history.txt", "jepsen.log"];
/// A file with one of these words in its name describes a test, and is no part of its history.
const DESCRIPTIONS: [&str; 6] = ["result", "summary", "report", "config", "meta", "readme"];
/// In a folder with more entries, only those names are tried.
const MOST_ENTRIES: usize = 100;

/// Resolves a command-line path to a run folder or history file.
///
/// # Errors
/// When the path is a folder that holds no history, or several.
pub fn locate(path: &Path) -> Result<PathBuf, Failure> {
    let path = find_run(path);
    if path.is_dir() && !is_run(&path) { find_history(&path) } else { Ok(path) }
}

/// Returns the path itself if it exists, or else the run of that name in `results`.
fn find_run(path: &Path) -> PathBuf {
    let among = Path::new("results").join(path);
    let is_file = path.exists() || path == Path::new(STDIN);
    if !is_file && among.is_dir() { among } else { path.to_owned() }
}

/// Returns whether a folder is that of a run, and not just a folder with a history of the same name.
fn is_run(path: &Path) -> bool {
    RunFolder::open(path).is_ok_and(|run| {
        [run.plan_json(), run.verdict(), run.cluster(), run.faults()]
            .iter()
            .any(|file| file.exists())
    })
}

/// Returns Jepsen's history in a folder, or else the only file there that begins like a history.
fn find_history(folder: &Path) -> Result<PathBuf, Failure> {
    // A Jepsen run that was killed leaves empty files.
    let has_text =
        |path: &PathBuf| path.metadata().is_ok_and(|file| file.is_file() && file.len() > 0);
    let names = JEPSEN_HISTORIES.iter().flat_map(|name| [name.to_string(), format!("{name}.gz")]);
    let named = names.map(|name| folder.join(name)).find(has_text);
    // Any program may write a log of that name.
    let is_history = |path: &&PathBuf| extension(path) != "log" || input::format_of(path).is_some();
    if let Some(found) = named.as_ref().filter(is_history) {
        return Ok(found.clone());
    }

    let entries = folder.read_dir().into_iter().flatten().flatten().take(MOST_ENTRIES + 1);
    let mut files = Vec::from_iter(entries.map(|entry| entry.path()));
    if files.len() > MOST_ENTRIES {
        files.clear();
    }
    files.retain(has_text);
    files.sort();
    let (files, others): (Vec<_>, Vec<_>) =
        files.into_iter().partition(|file| input::format_of(file).is_some());

    let name = folder.display();
    match &files[..] {
        [only] => match others.iter().find(|other| may_be_part(other, only)) {
            None => Ok(only.clone()),
            Some(other) => Err(Failure::usage(format!(
                "{} cannot be read, and may be a part of the history in {name}",
                other.display()
            ))
            .hint(format!(
                "repair it and pass the files with `--join`, or name {} alone",
                only.display()
            ))),
        },
        // Reading the log says what is wrong with it.
        [] if let Some(log) = named => Ok(log),
        [] => {
            let looked_for = JEPSEN_HISTORIES.join(", ");
            Err(Failure::usage(format!("{name} is not a run folder and holds no history")).hint(
                format!("a run folder has a plan, and a folder of Jepsen one of {looked_for}"),
            ))
        }
        [first, ..] => Err(Failure::usage(format!(
            "{name} is not a run folder and holds {} histories",
            files.len()
        ))
        .hint(format!(
            "name the files, such as {}; with `--join` they are one history",
            first.display()
        ))),
    }
}

/// Returns whether a file that is no history by itself may be a damaged part of `history`.
fn may_be_part(file: &Path, history: &Path) -> bool {
    let name = file.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    extension(file) == extension(history) && !DESCRIPTIONS.iter().any(|word| name.contains(word))
}

/// Returns the extension of a file, without that of gzip.
fn extension(path: &Path) -> &OsStr {
    let is_compressed = path.extension().is_some_and(|extension| extension == "gz");
    let name = if is_compressed { path.file_stem() } else { path.file_name() };
    Path::new(name.unwrap_or_default()).extension().unwrap_or_default()
}
