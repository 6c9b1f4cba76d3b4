//! Checks that the commands which nodes and `harness client` advise are commands of this program.

use crate::args::{self, Command};
use regex::Regex;
use std::ffi::OsString;
use std::path::Path;

/// Returns the Rust code in a folder, without comments, tests and the line breaks inside strings.
fn code(folder: &Path) -> String {
    let mut text = String::new();
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            text += &code(&path);
        } else if !path.ends_with("tests.rs") {
            let source = std::fs::read_to_string(path).unwrap();
            for line in source.lines().map(str::trim).filter(|line| !line.starts_with("//")) {
                text += &line.strip_suffix('\\').map_or(format!("{line}\n"), str::to_owned);
            }
        }
    }
    text
}

#[test]
fn every_advised_command_is_accepted() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let code = code(&root.join("../cluster/src"))
        + &code(&root.join("../cluster/tools/src/client/members"));
    let placeholder = Regex::new(r"\{[^}]*\}|(?-u:\b[A-Z_]+\b)").unwrap();
    let mut count = 0;
    for found in Regex::new("`(harness [^`]+)`").unwrap().captures_iter(&code) {
        let line = found[1].replace("ADDRESS", "127.0.0.1:7104");
        // Most arguments accept a number, so a number stands for every other placeholder.
        let line = placeholder.replace_all(&line, "4");
        let parsed = args::parse(line.split(' ').map(OsString::from));
        let cli = parsed.unwrap_or_else(|failure| panic!("`{}`: {failure}", &found[1]));
        if let Ok(Command::Help(help)) = cli.map(|cli| cli.command) {
            report::manual!("..").help(args::command(), help.topic.as_deref()).unwrap();
        }
        count += 1;
    }

    // The test must not pass only because the pattern finds nothing.
    assert!(count >= 15, "only {count} commands were found");
}
