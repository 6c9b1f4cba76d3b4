//! The shape of a line that a process has printed: its words without its data.
//!
//! Only what is plainly data is left out. Any other word may tell two crashes apart, so it stays.

use regex::bytes::{Captures, Regex, RegexBuilder};
use std::ops::Range;
use std::sync::LazyLock;

/// Stands for data within a line.
const DATA: &str = "…";

/// The ways in which a message names a key. A word after `key` may also say what is wrong with it.
const KEYS: [&str; 4] = [
    r#"(?i:\bkey)\\?["']?[ =:(]+b?\\?["'`][^\s"'`]*["'`]"#,
    r"\bkey(?:=\S+|:? \S*[0-9]\S*)",
    r"\b(?:for|of|on|at|in) key \S+",
    r"\bkey \S+ (?:is|was|has|does|not)\b",
];
/// What looks like data, but tells errors apart: a mangled function, and the number of an error.
const CODES: &str = r"_Z\w+|\b(?i:errno|code|status|signal|os error)[ =:]{1,2}[0-9]{1,3}\b";
/// Which values are masked depends on the environment of the run.
const MASK: &str = r"\[masked [^\]]*\]";
const OTHER_DATA: [&str; 7] = [
    r"\b(?:Jan|Feb|Mar|Apr|May|Jun|Jul|Aug|Sep|Oct|Nov|Dec|Mon|Tue|Wed|Thu|Fri|Sat|Sun|AM|PM)\b",
    // These are the folders of an absolute path, and those of a long relative one.
    r#"\B\.{0,2}/[^\s"'`]*/|[\w.-]+/(?:[\w.@-]+/)+"#,
    r"\bb'[^']*'|'(?:\\x..|\\?.)'",
    r"\bthread '[^']*'",
    // These are the arguments in a frame.
    r"\(.*\) called at",
    r"\b[0-9a-f]{8}(?:-[0-9a-f]{4,})+|\b[a-f]{6,}\b",
    r"[[:alnum:]]*[0-9][[:alnum:]]*",
];
/// The extensions of source files.
const SOURCES: &str = "c|cc|cpp|cs|cxx|erl|exs?|go|h|hpp|hs|java|[cm]?js|kt|lua|ml|php|pl|pm|py|rb|rs|scala|sh|swift|tcl|ts|zig";

/// The program has no tables of Unicode, so classes such as `\w` need a search in bytes.
fn compile(pattern: &str) -> Regex {
    RegexBuilder::new(pattern).unicode(false).build().expect("the pattern is valid")
}

pub(super) fn without_keys(text: &str) -> String {
    static KEY: LazyLock<Regex> = LazyLock::new(|| compile(&KEYS.join("|")));
    static MASKED: LazyLock<Regex> = LazyLock::new(|| compile(MASK));
    // A mask has a space, at which the name of a key would end.
    let text = MASKED.replace_all(text.as_bytes(), DATA.as_bytes());
    String::from_utf8_lossy(&KEY.replace_all(&text, DATA.as_bytes())).into_owned()
}

/// Go has two words for a file that is cut off, depending on where.
pub(super) fn with_one_eof(text: &str) -> String {
    text.replace("unexpected EOF", "EOF")
}

fn without_data(line: &str) -> String {
    static DATA_OR_CODE: LazyLock<Regex> =
        LazyLock::new(|| compile(&format!("(?<code>{CODES})|{}", OTHER_DATA.join("|"))));
    let replace = |found: &Captures<'_>| match found.name("code") {
        Some(code) => code.as_bytes().to_vec(),
        None => DATA.as_bytes().to_vec(),
    };
    let text = without_keys(line);
    String::from_utf8_lossy(&DATA_OR_CODE.replace_all(text.as_bytes(), replace)).into_owned()
}

/// Returns the words and comparisons of a line, with a space between each two.
pub(crate) fn shape(line: &str) -> String {
    let text = with_one_eof(&without_data(line));
    let words = text.split_whitespace().flat_map(|word| match word {
        "<" | "<=" | "==" | "!=" | ">=" | ">" => vec![word],
        _ => word.split(|c: char| !c.is_alphanumeric()).filter(|part| !part.is_empty()).collect(),
    });
    Vec::from_iter(words).join(" ")
}

/// Returns a regular expression for all lines that differ from this one only in their data. A source line is no data.
pub(super) fn pattern(line: &str) -> String {
    let Some(place) = source_lines(line).next() else { return pattern_of_words(line) };
    let parts = [
        pattern_of_words(&line[..place.start]),
        format!(r"\b{}\b", &line[place.clone()]),
        pattern(&line[place.end..]),
    ];
    Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join(".*")
}

fn pattern_of_words(line: &str) -> String {
    let text = without_data(line);
    let parts = text.split(DATA).flat_map(|part| part.split(char::is_control)).filter_map(|part| {
        let part = part.trim_matches(|c: char| !c.is_alphanumeric());
        // The hyphen and the number sign are special only in a class or after a flag.
        (!part.is_empty()).then(|| regex::escape(part).replace(r"\-", "-").replace(r"\#", "#"))
    });
    Vec::from_iter(parts).join(".*")
}

/// Returns where a line has the numbers of source lines, as in `log.rs:12:5`, `at log.pl line 12` or
/// `"file":"log.cc","line":12`.
pub(super) fn source_lines(line: &str) -> impl Iterator<Item = Range<usize>> {
    static PLACE: LazyLock<Regex> = LazyLock::new(|| {
        compile(&format!(
            r#"(?:\.(?:{SOURCES})\\?"?(?::|[,:]? line[ =]|, ?"line": ?)|^\S+: line )([0-9]+(?::[0-9]+)?)"#
        ))
    });
    PLACE.captures_iter(line.as_bytes()).filter_map(|found| Some(found.get(1)?.range()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn data_is_no_part_of_a_shape() {
        for (one, other, why) in [
            ("Jan 4 11:00:01 no entry 7", "Feb 28 09:59:00 no entry 1234", "times and numbers"),
            ("cannot open /a/n1/wal-3", "cannot open /mnt/blue/wal-41", "folders"),
            ("10.0.0.1:80 sent 0x7f3a", "[::1]:9000 sent 0xdead", "addresses"),
            ("no lease for key alpha", "no lease for key user:42", "keys"),
            ("key \"alpha\" expired", "key \"omega\" expired", "quoted keys"),
            ("bad build 3c89a1c3", "bad build [masked BUILD]", "masks"),
            ("no lease for key alpha", "no lease for key [masked TENANT]", "a masked key"),
            ("voters [1, 2]", "voters [1, 2, 3]", "the length of a list"),
        ] {
            assert_eq!(shape(one), shape(other), "{why}");
            assert!(compile(&pattern(one)).is_match(other.as_bytes()), "{why}: {}", pattern(one));
        }
    }

    #[test]
    fn what_may_be_the_cause_is_a_part_of_a_shape() {
        for (one, other, why) in [
            ("key missing", "key expired", "the word after `key` may be no key"),
            ("KeyError: 'term'", "KeyError: 'index'", "the key may be the name of a field"),
            ("error=\"timeout\"", "error=\"corrupt\"", "quotes may hold the error"),
            ("write: errno 5", "write: errno 28", "the number names the error"),
            ("cannot open /a/wal", "cannot open /a/snapshot", "the files have different roles"),
            ("expected a < b", "expected a > b", "the comparison is the assertion"),
            ("in _ZN2db3cutEv", "in _ZN2db4loadEv", "a mangled name has digits"),
        ] {
            assert_ne!(shape(one), shape(other), "{why}");
        }
    }
}
