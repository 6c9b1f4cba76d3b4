//! Finds the run folder or the history that a path on the command line means.

use super::input;
use super::open::STDIN;
use records::RunFolder;
use records::values::exit::Failure;
use std::path::{Path, PathBuf};

/// The history files that Jepsen and Maelstrom write, most precise first. Each may also end in `.gz`.
const JEPSEN_HISTORIES: [&str; 3] = ["history.edn", "history.txt", "jepsen.log"];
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
    if let Some(found) = names.map(|name| folder.join(name)).find(has_text) {
        return Ok(found);
    }

    let entries = folder.read_dir().into_iter().flatten().flatten().take(MOST_ENTRIES + 1);
    let mut files = Vec::from_iter(entries.map(|entry| entry.path()));
    if files.len() > MOST_ENTRIES {
        files.clear();
    }
    files.retain(|file| input::format_of(file).is_some());
    files.sort();

    let name = folder.display();
    match &files[..] {
        [only] => Ok(only.clone()),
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
