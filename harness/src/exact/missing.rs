//! Finds the files that a failed run has missed in the machine, by the errors in its logs.

use super::image::needs::words;
use super::record::Record;
use records::RunFolder;
use records::limits::{Limit, LimitNote};
use records::values::exit::Failure;
use records::values::text::shell_path;
use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use verdict::{Verdict, VerdictDocument, can_fail_from_missing_file};

/// What programs say if a file is missing, in lower case.
const SIGNS: [&str; 7] = [
    "no such file",
    "not found",
    "cannot open",
    "can't open",
    "cannot find",
    "cannot start",
    "nosuchfile",
];
/// What programs say if a library is missing whose file they do not name.
const LIBRARY_SIGNS: [&str; 4] =
    ["no module named", "noclassdeffounderror", "cannot find module", "cannot open shared object"];
const MAX_HINTS: usize = 5;

/// Returns the [`hints`], and notes the first for `harness check`, because only this host knows which files it has.
pub(super) fn note(
    folder: &RunFolder,
    record: &Record,
    texts: &[&str],
) -> Result<Vec<String>, Failure> {
    let hints = hints(folder, record, texts);
    if let Some(hint) = hints.first() {
        let written = LimitNote::of_run(Limit::MissingFile, hint).append_to(&folder.limits());
        written.map_err(|error| {
            Failure::environment(format!("the run folder cannot be written: {error}"))
        })?;
    }
    Ok(hints)
}

/// Returns a hint for each file that the logs or `texts` miss, and that the host has.
fn hints(folder: &RunFolder, record: &Record, texts: &[&str]) -> Vec<String> {
    let logs = folder.logs().into_iter().filter_map(|log| fs::read(log.path).ok());
    let logs: Vec<String> = logs.map(String::from_utf8_lossy_owned).collect();
    let mut hints = BTreeSet::new();
    let all_texts = texts.iter().copied().chain(logs.iter().map(String::as_str));
    for line in all_texts.flat_map(str::lines) {
        let lower = line.to_lowercase();
        if LIBRARY_SIGNS.iter().any(|sign| lower.contains(sign)) {
            let line = records::values::text::label(line.trim(), 200);
            hints.insert(format!(
                "the machine may lack a library ({line}); name its folder with `--exact-files`"
            ));
        } else if SIGNS.iter().any(|sign| lower.contains(sign)) {
            for path in words(line).filter_map(|word| lacking(word, line, record)) {
                let path = shell_path(&path.to_string_lossy());
                hints.insert(format!("the machine lacks {path}; add `--exact-files {path}`"));
            }
        }
    }
    hints.into_iter().take(MAX_HINTS).collect()
}

/// Returns an error if all that has failed may be due to the files that `hints` name. Wrong answers are not.
pub(super) fn excuse(verdict: &VerdictDocument, hints: &[String]) -> Option<Failure> {
    if hints.is_empty() {
        return None;
    }
    let mut failed =
        verdict.checks.iter().filter(|check| check.verdict() == Verdict::Invalid).peekable();
    let first = *failed.peek()?;
    let is_explained = failed.all(can_fail_from_missing_file);
    let why = format!("the machine lacks files, so this proves nothing: {}", first.message);
    is_explained.then(|| Failure { hints: hints.to_vec(), ..Failure::environment(why) })
}

/// Returns the file of the host that a word of an error means, unless the machine has it.
fn lacking(word: &str, line: &str, record: &Record) -> Option<PathBuf> {
    let is_command = [": not found", ": command not found"]
        .iter()
        .any(|end| line.ends_with(&format!(" {word}{end}")));
    let path =
        if is_command { which::which(word).ok()? } else { record.setup.directory.join(word) };
    let real = path.canonicalize().ok()?;
    let is_virtual = ["/proc", "/sys", "/dev"].iter().any(|top| real.starts_with(top));
    let is_in_image = record.files.contains_key(&*real.to_string_lossy());
    let is_root = real.parent().is_none();
    let is_path = is_command || word.contains(['/', '.']);
    if !is_path || is_virtual || is_root || is_in_image {
        return None;
    }
    Some(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use verdict::{Check, CheckName};

    #[test]
    fn a_missing_file_excuses_a_crash_but_no_wrong_answer() {
        let is_excused = |names: &[CheckName], hints: &[String]| {
            let checks = names.iter().map(|name| Check::of(*name, Verdict::Invalid, "failed"));
            excuse(&VerdictDocument::of("run", checks.collect()), hints).is_some()
        };
        let hints = ["the machine lacks a".to_owned()];

        assert!(
            is_excused(&[CheckName::Crashes, CheckName::Recovery], &hints),
            "a missing file can crash a node and keep it from serving"
        );
        assert!(
            !is_excused(&[CheckName::Crashes, CheckName::Linearizable], &hints),
            "no missing file explains a wrong answer"
        );
        // An excuse needs both a missing file and a failure.
        assert!(!is_excused(&[CheckName::Crashes], &[]) && !is_excused(&[], &hints));
    }

    #[test]
    fn a_file_that_only_the_host_has_is_named() {
        let top = tempfile::tempdir().unwrap();
        let root = top.path().canonicalize().unwrap();
        let mut record = Record::example();
        record.setup.directory.clone_from(&root);
        record.files.insert(root.join("packed.conf").display().to_string(), String::new());
        // `packed.conf` is in the machine too, `left.conf` is only on the host, and `nowhere.conf` does not exist.
        let errors = ["packed.conf", "left.conf", "nowhere.conf"].map(|name| {
            let _ = (name != "nowhere.conf").then(|| fs::write(root.join(name), ""));
            format!("[Errno 2] No such file or directory: '{name}'")
        });
        let found =
            note(&RunFolder::at(&root), &record, &[&errors.join("\n"), "sh: 1: env: not found"])
                .unwrap();

        // The host also has the program `env`, which the machine lacks.
        assert!(fs::read_to_string(root.join("limits.jsonl")).unwrap().contains("missing-file"));
        assert_eq!(found.len(), 2, "{found:?}");
        assert!(found.iter().any(|hint| hint.ends_with("/left.conf`")), "{found:?}");
        assert!(found.iter().any(|hint| hint.ends_with("/env`")), "{found:?}");
    }
}
