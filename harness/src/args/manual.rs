//! Tests that the links, commands and help topics in the repository's pages and sources exist.

use regex::Regex;
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::Command;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/..");

/// Fails with all errors that `check` finds in the tracked text files that match `pattern`. `check` gets a path and the
/// text, and returns one result for each thing that it has checked.
fn check_files(pattern: &str, check: impl Fn(&str, &str) -> Vec<Result<(), String>>) {
    let listing = Command::new("git").args(["ls-files", "-z", pattern]).current_dir(ROOT).output();
    let Some(listing) = listing.ok().filter(|listing| listing.status.success()) else {
        return writeln!(std::io::stderr(), "skipped: git cannot list the sources").unwrap();
    };
    let mut checked = 0;
    let mut errors = String::new();
    for path in String::from_utf8(listing.stdout).unwrap().split_terminator('\0') {
        let Ok(text) = fs::read_to_string(Path::new(ROOT).join(path)) else { continue };
        for result in check(path, &text) {
            checked += 1;
            errors.extend(result.err().map(|error| format!("{path}: {error}\n")));
        }
    }
    assert!(errors.is_empty(), "\n{errors}");
    assert!(checked > 50, "only {checked} were found, so the pattern of this test is out of date");
}

/// Splits a page into the text outside of code blocks and the text inside.
fn prose_and_code(page: &str) -> [String; 2] {
    let mut parts = [String::new(), String::new()];
    let mut is_code = false;
    for line in page.split_inclusive('\n') {
        if line.trim_start().starts_with("```") {
            is_code = !is_code;
        } else {
            parts[usize::from(is_code)] += line;
        }
    }
    parts
}

/// Returns the anchors that GitHub gives to the headings of a page.
fn anchors(page: &str) -> Vec<String> {
    let [prose, _] = prose_and_code(page);
    let mut anchors = Vec::new();
    for heading in prose.lines().filter(|line| line.starts_with('#')) {
        let mut plain = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        plain.retain(|c| c.is_alphanumeric() || "-_".contains(c));
        let numbered = (1..).map(|number| format!("{plain}-{number}"));
        let free = std::iter::once(plain.clone())
            .chain(numbered)
            .find(|candidate| !anchors.contains(candidate));
        anchors.extend(free);
    }
    anchors
}

fn check_link(page: &str, link: &str) -> Result<(), String> {
    let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
    let page = Path::new(ROOT).join(page);
    let target = if file.is_empty() { page } else { page.with_file_name(file) };
    let has_anchor = |text: String| anchors(&text).iter().any(|defined| defined == anchor);
    let exists = if anchor.is_empty() {
        target.exists()
    } else {
        fs::read_to_string(target).is_ok_and(has_anchor)
    };
    exists.then_some(()).ok_or_else(|| format!("there is no {link}"))
}

#[test]
fn relative_links_resolve() {
    // The first alternative skips inline code.
    let link = Regex::new(r"(?m)`[^`\n]*`|(?:\]\(|^\[[^\]\n]+\]: )([^ )\n]+)").unwrap();
    check_files("*.md", |path, text| {
        let [prose, _] = prose_and_code(text);
        let links = link.captures_iter(&prose).filter_map(|found| Some(found.get(1)?.as_str()));
        links.filter(|link| !link.contains(':')).map(|link| check_link(path, link)).collect()
    });
}

/// Checks that a command line parses, and that the files under `examples/` that it names exist.
fn check_command(words: &[String]) -> Result<(), String> {
    super::parse(words.iter().map(Into::into)).map(drop).map_err(|failure| failure.message)?;
    let paths = words
        .iter()
        .flat_map(|word| word.split(['=', ' ']))
        .map(|word| word.trim_start_matches("./"));
    let mut examples = paths.filter(|path| path.starts_with("examples/"));
    let missing = examples.find(|path| !Path::new(ROOT).join(path).exists());
    missing.map_or(Ok(()), |path| Err(format!("there is no {path}")))
}

#[test]
fn commands_in_code_blocks_parse() {
    // What may precede a command: an indent, a prompt or shell operator, a variable, a path, or one of some words.
    let before = "^ *|[$|&;] |=[^ ]+ |/|(?:sudo|script:|run:|Shrink|Repeat) ";
    let command = Regex::new(&format!("(?m)(?:{before})(harness [a-z-][^|&;\n]*)")).unwrap();
    let word = Regex::new(r#"(?:"[^"]*"|'[^']*'|[^ ])+"#).unwrap();
    let end = Regex::new("^(?:#|[0-9]?[<>])").unwrap();

    check_files("*.md", |path, text| {
        let [_, code] = prose_and_code(&text.replace("\\\n", ""));
        let check = |mut line: &str| {
            // The examples of the help have a description in a second column.
            if path.ends_with("commands.md") {
                line = line.split("  ").next().unwrap();
            }

            let words = word
                .find_iter(line)
                .map(|word| word.as_str())
                .take_while(|word| !end.is_match(word));
            // Most flags accept a number, so a number stands for whatever the shell would substitute.
            let words = words
                .map(|word| if word.contains('$') { "1" } else { word }.replace(['"', '\''], ""));
            check_command(&Vec::from_iter(words)).map_err(|why| format!("{line}: {why}"))
        };
        command.captures_iter(&code).map(|found| check(&found[1])).collect()
    });
}

#[test]
fn named_topics_and_pages_exist() {
    let name = Regex::new("harness help ([a-z][a-z/-]*)|[ `(](docs/[a-z/-]+[.]md)").unwrap();
    check_files("*", |_, text| {
        let check = |found: regex::Captures<'_>| match found.get(1) {
            Some(topic) => report::manual!("..")
                .help(super::command(), Some(topic.as_str()))
                .map(drop)
                .map_err(|failure| failure.message),
            None => check_link("README.md", &found[2]),
        };
        let lines = text.lines().filter(|line| line.contains("help ") || line.contains("docs/"));
        lines.flat_map(|line| name.captures_iter(line)).map(check).collect()
    });
}
