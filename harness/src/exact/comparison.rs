//! Decides whether a replay has repeated its original: the history, the other records, all logs and the exit code.
//!
//! The digests in the record decide. The files of the original are read only to find the first different line, or if
//! one of the two runs was cut short, in which case its files must be the beginning of the other's.

use super::record::{Difference, Digests, Original, Record, digest};
use records::RunFolder;
use records::values::text::label;
use std::fs;
use std::path::{Component, Path, PathBuf};

const SHOWN_CHARACTERS: usize = 300;

/// Returns the names of the compared files within the folder, the history first.
fn names(folder: &RunFolder) -> Vec<String> {
    let records = [
        folder.history(),
        folder.faults(),
        folder.cluster(),
        folder.assertions(),
        folder.revisions(),
        folder.shards(),
    ];
    let paths = records.into_iter().chain(folder.logs().into_iter().map(|log| log.path));
    let name = |path: PathBuf| Some(path.strip_prefix(folder.root()).ok()?.to_str()?.to_owned());
    paths.filter_map(name).collect()
}

/// Returns the name of the history within the folder.
fn history_name(folder: &RunFolder) -> String {
    names(folder).swap_remove(0)
}

/// Reads a plain file within the folder. The name may come from a record that was made elsewhere.
fn read(folder: &RunFolder, name: impl AsRef<Path>) -> Option<Vec<u8>> {
    let is_within = name.as_ref().components().all(|part| matches!(part, Component::Normal(_)));
    let path = folder.root().join(name);
    (is_within && path.is_file()).then(|| fs::read(path).ok())?
}

pub(super) fn digests(folder: &RunFolder) -> Digests {
    let with_digest = |name: String| read(folder, &name).map(|bytes| (name, digest(bytes)));
    names(folder).into_iter().filter_map(with_digest).collect()
}

/// Notes in the `record` of a replay whether it has repeated its original.
pub(super) fn compare(original: &Original, folder: &RunFolder, record: &mut Record) {
    let Some(replay) = &mut record.replay else { return };
    replay.difference = difference(original, folder, &record.outputs, record.is_complete);
    if replay.difference.is_none()
        && let (Some(old), Some(new)) = (original.record.exit, record.exit)
        && old != new
    {
        replay.difference = Some(Difference {
            place: "the exit code".to_owned(),
            recorded: old.to_string(),
            replayed: new.to_string(),
        });
    }
    let are_both_complete = record.is_complete && original.record.is_complete;
    let has_ended_as_asked = record.is_complete || record.stop.is_some();
    // A run that was cut short proves something only if both histories have an event.
    let is_compared = are_both_complete
        || (has_ended_as_asked && has_event(folder) && has_event(&original.folder));
    replay.is_exact = replay.difference.is_none() && is_compared;
}

/// Returns whether the history of a run has a whole line after its header.
fn has_event(folder: &RunFolder) -> bool {
    let history = read(folder, history_name(folder)).unwrap_or_default();
    let whole_lines = history.iter().filter(|byte| **byte == b'\n').count();
    whole_lines > 1
}

/// Returns the first difference between a replay with these `outputs` and its original. `is_complete` says whether
/// the replay ran to its end. A file of a run that was cut short may be a prefix of the other.
fn difference(
    original: &Original,
    replay: &RunFolder,
    outputs: &Digests,
    is_complete: bool,
) -> Option<Difference> {
    let Record { outputs: recorded, is_complete: was_complete, .. } = &original.record;
    let by_digests = |place: String, name: &str| {
        let describe = |digests: &Digests| {
            digests.get(name).map_or("nothing".to_owned(), |digest| format!("SHA-256 {digest}"))
        };
        Some(Difference { place, recorded: describe(recorded), replayed: describe(outputs) })
    };

    let names = names(replay);
    if recorded.is_empty() {
        return by_digests("the original has left nothing to compare".to_owned(), &names[0]);
    }

    for name in names.iter().chain(recorded.keys()) {
        if recorded.get(name) == outputs.get(name) {
            continue;
        }

        // The lines of the original are evidence only if its file still has the recorded digest.
        let old = if recorded.contains_key(name) { read(&original.folder, name) } else { None };
        let is_original_intact = old.as_ref().map(digest).as_ref() == recorded.get(name);
        if !is_original_intact {
            return by_digests(
                format!("{name}, which was changed or removed in the original"),
                name,
            );
        }

        let old = old.unwrap_or_default();
        let new = read(replay, name).unwrap_or_default();
        let is_replay_cut = !is_complete && old.starts_with(&new);
        let is_original_cut = !was_complete && new.starts_with(&old);
        if is_replay_cut || is_original_cut {
            continue;
        }
        if let Some(difference) = first_line(name, &old, &new) {
            return Some(difference);
        }
    }
    None
}

/// Returns the first line in which two versions of the file `name` differ.
fn first_line(name: &str, old: &[u8], new: &[u8]) -> Option<Difference> {
    let show = |line: Option<&[u8]>| match line {
        Some(line) => label(String::from_utf8_lossy(line).trim_end(), SHOWN_CHARACTERS),
        None => "the end of the file".to_owned(),
    };

    let mut old_lines = old.split_inclusive(|byte| *byte == b'\n');
    let mut new_lines = new.split_inclusive(|byte| *byte == b'\n');
    let mut difference = None;
    for number in 1_u64.. {
        let old_line = old_lines.next();
        let new_line = new_lines.next();
        if old_line.is_none() && new_line.is_none() {
            break;
        }
        if old_line == new_line {
            continue;
        }

        let place = format!("line {number} of {name}");
        difference = Some(Difference { place, recorded: show(old_line), replayed: show(new_line) });
        // The header of a record is no event, and differs by the start time after any change. It is
        // reported only if no later line differs.
        let is_header = number == 1 && name.ends_with(".jsonl");
        if !is_header {
            break;
        }
    }
    difference
}

/// Says what an exact replay has in common with its original.
pub(super) fn agreement(record: &Record, folder: &RunFolder) -> String {
    let history = record.outputs.get(&history_name(folder));
    let original =
        record.replay.as_ref().and_then(|replay| Record::read(&RunFolder::at(&replay.of)).ok()?);
    match history.and_then(|digest| digest.get(..16)) {
        _ if !record.is_complete => "history and logs are the same up to here".to_owned(),
        _ if original.is_some_and(|original| !original.is_complete) => {
            "history and logs are the same as far as the original goes".to_owned()
        }
        Some(digest) => format!("history and logs are the same, byte for byte (SHA-256 {digest}…)"),
        None => "the logs are the same, byte for byte".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::exact::record::{Replay, Stop};
    use history::NodeId;

    /// Compares runs that have a history, a log, and perhaps their end. `edit` changes the original afterwards.
    ///
    /// In `old` and `new`, the boolean says whether the run is complete.
    fn compare(
        old: (&str, &str, bool),
        new: (&str, &str, bool),
        edit: Option<&str>,
    ) -> Option<Difference> {
        let top = tempfile::tempdir().unwrap();
        let [folder, replay] = [("old", old), ("new", new)].map(|(name, (history, log, _))| {
            let folder = RunFolder::at(&top.path().join(name));
            folder.create_node(NodeId(1)).unwrap();
            fs::write(folder.history(), history).unwrap();
            fs::write(folder.node_log(NodeId(1)), log).unwrap();
            folder
        });
        let record = Record { outputs: digests(&folder), is_complete: old.2, ..Record::example() };
        edit.inspect(|text| fs::write(folder.history(), text).unwrap());
        difference(&Original { folder, record }, &replay, &digests(&replay), new.2)
    }

    #[test]
    fn a_replay_that_differs_shows_its_first_different_event() {
        let old = ("a\nb\nc\n", "log\n", true);
        assert_eq!(compare(old, old, None), None, "equal runs have no difference");

        // The headers differ too, but the first different event is shown.
        let found = compare(old, ("later\nx\ny\n", "other\n", true), None).unwrap();
        assert_eq!(
            [found.place, found.recorded, found.replayed],
            ["line 2 of history.jsonl", "b", "x"]
        );

        assert_eq!(
            compare(old, (old.0, "other\n", true), None).unwrap().place,
            "line 1 of nodes/n1/log"
        );
    }

    #[test]
    fn only_a_run_that_was_cut_short_may_be_shorter() {
        let whole = ("a\nb\n", "log\n", true);
        assert_eq!(compare(whole, ("a\n", "", false), None), None, "the replay was cut short");
        assert_eq!(compare(("a\n", "", false), whole, None), None, "the original was cut short");
        assert_eq!(
            compare(whole, ("a\n", "log\n", true), None).unwrap().replayed,
            "the end of the file"
        );
        assert!(
            compare(whole, ("x\n", "", false), None).is_some(),
            "a short run must still be a prefix"
        );
    }

    #[test]
    fn a_replay_is_exact_only_if_something_was_compared_and_all_is_the_same() {
        // The original has the events `a` and `b`, and the exit code 1. A replay without an exit code was stopped.
        let is_exact = |history: &str, exit: Option<u8>| {
            let top = tempfile::tempdir().unwrap();
            let [(folder, record), (again, mut replayed)] =
                [("old", "header\na\nb\n", Some(1)), ("new", history, exit)].map(
                    |(name, history, exit)| {
                        let folder = RunFolder::at(&top.path().join(name));
                        folder.create_node(NodeId(1)).unwrap();
                        fs::write(folder.history(), history).unwrap();
                        let outputs = digests(&folder);
                        let is_complete = exit.is_some();
                        let stop = (!is_complete).then(Stop::default);
                        (folder, Record { outputs, is_complete, exit, stop, ..Record::example() })
                    },
                );
            let (of, changed, is_exact, difference) = Default::default();
            replayed.replay = Some(Replay { of, changed, is_exact, difference });
            super::compare(&Original { folder, record }, &again, &mut replayed);
            replayed.replay.unwrap().is_exact
        };

        // A whole replay must be equal, and a stopped one a prefix.
        assert!(is_exact("header\na\nb\n", Some(1)) && is_exact("header\na\n", None));
        assert!(!is_exact("header\na\nc\n", Some(1)), "an event differs");
        assert!(!is_exact("header\na\nb\n", Some(255)), "the exit code differs");
        assert!(!is_exact("header\n", None), "no event was compared");
    }

    #[test]
    fn an_edited_original_does_not_make_a_replay_exact() {
        // The original recorded `a`. Its file was then edited to `b`, which is what the replay has.
        let found = compare(("a\n", "", true), ("b\n", "", true), Some("b\n")).unwrap();
        assert!(found.place.contains("changed or removed"), "{found:?}");
    }
}
