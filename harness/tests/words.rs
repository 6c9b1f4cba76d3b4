//! Names and phrases that readers had to decode, each with what to write instead.
//!
//! To add one, add a row. Names are checked in type definitions, and phrases in comments and Markdown pages.

use std::fs;
use std::path::{Path, PathBuf};

/// Type names that do not say what the value is, each with a suggestion for a better name.
const NAMES: [(&str, &str); 39] = [
    ("Arranged", "a result or an order"),
    ("Asides", "what it observes"),
    ("Beginning", "a prefix or a subset"),
    ("Deed", "a call or an operation"),
    ("Desk", "a context"),
    ("Doors", "a forwarder"),
    ("Ground", "a setup or a mode"),
    ("Heard", "a reply"),
    ("Homes", "a network or a namespace"),
    ("How", "the options of its fault"),
    ("Inside", "a body or a wrapper"),
    ("Known", "a value or a point"),
    ("Least", "a minimum, or its data structure"),
    ("Ledger", "a log"),
    ("Looker", "a search or an audit"),
    ("Made", "origins or a result"),
    ("Opened", "a file or an input"),
    ("Placed", "a call or a position"),
    ("Printed", "an output"),
    ("Purse", "a budget"),
    ("Question", "a request, or what is checked"),
    ("Reign", "an interval or a term"),
    ("Room", "a buffer, a namespace or a budget"),
    ("Said", "an answer, a response or an output"),
    ("Seen", "an observation or a summary"),
    ("Served", "an outcome"),
    ("Shown", "a result or an observation"),
    ("Site", "a location"),
    ("Standing", "a role or a state"),
    ("State", "its owner, as in `RecorderState`"),
    ("Survives", "tolerated failures"),
    ("Tally", "counts, or the result of a vote"),
    ("Threshold", "a target or a limit"),
    ("Told", "a reply or a reading"),
    ("Way", "a direction, a path or a prefix"),
    ("Whom", "a scope or a target"),
    ("Wiring", "plans or addresses"),
    ("Witness", "an observer or an observation"),
    ("Written", "a write or a description"),
];

/// Phrases to avoid, each with a plain one to use instead.
const PHRASES: [(&str, &str); 7] = [
    ("whoever ", "the thing that does it"),
    ("somebody ", "the thing that does it"),
    ("it is for ", "who does it"),
    ("as it were", "nothing"),
    ("of ours", "our"),
    ("may well ", "may"),
    ("utilize", "use"),
];

fn files(folder: &Path, extension: &str, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
        let path = entry.path();
        let is_ours =
            !path.ends_with("target") && !path.ends_with(".git") && !path.ends_with("results");
        if path.is_dir() && is_ours {
            files(&path, extension, found);
        } else if path.extension().is_some_and(|e| e == extension)
            && !path.ends_with("tests/words.rs")
        {
            found.push(path);
        }
    }
}

/// Returns every line of the workspace's files with this extension, with its location.
fn lines(extension: &str) -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().expect("the workspace");
    let mut paths = Vec::new();
    files(root, extension, &mut paths);
    assert!(!paths.is_empty(), "no .{extension} file under {}", root.display());
    let mut lines = Vec::new();
    for path in paths {
        let text = fs::read_to_string(&path).expect("a text file");
        let place = path.strip_prefix(root).expect("under the root").display().to_string();
        let numbered = (1..).zip(text.lines());
        lines.extend(numbered.map(|(number, line)| (format!("{place}:{number}"), line.to_owned())));
    }
    lines
}

#[test]
fn types_are_named_after_what_they_are() {
    let mut found = Vec::new();
    for (place, line) in lines("rs") {
        let mut words =
            line.split(|c: char| !c.is_alphanumeric() && c != '_').filter(|w| !w.is_empty());
        let is_definition = words.any(|word| matches!(word, "struct" | "enum" | "trait"));
        let name = words.next().unwrap_or_default();
        if let Some((_, instead)) = NAMES.iter().find(|(bad, _)| is_definition && *bad == name) {
            found.push(format!("{place}: `{name}`, name it after {instead}"));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn comments_and_pages_use_plain_phrases() {
    let mut found = Vec::new();
    let comments = lines("rs").into_iter().filter(|(_, line)| line.trim_start().starts_with("//"));
    for (place, line) in comments.chain(lines("md")) {
        for (phrase, instead) in PHRASES.iter().filter(|(phrase, _)| line.contains(phrase)) {
            found.push(format!("{place}: `{}`, write {instead}", phrase.trim()));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}
