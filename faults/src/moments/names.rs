//! Reduces paths and log lines to their kinds, and matches them against patterns.
//!
//! A kind ignores numbers, addresses and ids. Otherwise every file and every line would be new.

/// The most characters in a kind.
const KIND_LIMIT: usize = 120;
/// How many words of a line make its kind. Later words are mostly data.
const LINE_WORDS: usize = 16;
/// The length of the random part in the name of a temporary file, at least.
const RANDOM_LETTERS: usize = 6;
/// The words in timestamps.
const DATE_WORDS: [&str; 19] = [
    "Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec", "Mon",
    "Tue", "Wed", "Thu", "Fri", "Sat", "Sun",
];

fn has_digit(word: &str) -> bool {
    word.bytes().any(|byte| byte.is_ascii_digit())
}

fn is_hex(word: &str) -> bool {
    word.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// Returns whether a word looks like drawn letters: those of `mkstemp`, or more with too many capitals for camel case.
/// A final capital may be the `N` of a kind.
fn is_random(word: &str) -> bool {
    if word.len() < RANDOM_LETTERS || !word.bytes().any(|byte| byte.is_ascii_lowercase()) {
        return false;
    }
    let stem = word.trim_end_matches(|c: char| c == 'N' || c.is_ascii_digit());
    match word.len() {
        // As long as the suffix of `mkstemp`: any capital between the first and last letter counts.
        RANDOM_LETTERS => word.as_bytes()[1..RANDOM_LETTERS - 1].iter().any(u8::is_ascii_uppercase),
        // Longer: a third must be capitals, not counting the first letter.
        _ => stem.bytes().skip(1).filter(u8::is_ascii_uppercase).count() * 3 >= stem.len(),
    }
}

/// Returns a path with `N` in place of each number or id: `snap/0a1f-17.tmp` becomes `snap/N.tmp`.
pub fn path_kind(path: &str) -> String {
    let mut kind = String::new();
    let mut rest = path;
    while let Some(first) = rest.chars().next() {
        let is_temporary = rest.starts_with("tmp");
        // A word is a run of letters and digits, or any other single character.
        let is_in_word = |c: char| c.is_ascii_alphanumeric() || (is_temporary && c == '_');
        let run_length = rest.find(|c| !is_in_word(c)).unwrap_or(rest.len());
        let word = &rest[..run_length.max(first.len_utf8())];
        rest = &rest[word.len()..];

        let stem = word.trim_end_matches(|c: char| c.is_ascii_digit());
        if is_temporary && word.len() >= "tmp".len() + RANDOM_LETTERS {
            kind += "tmpN";
        } else if is_id(word, stem) {
            // Numbers that hyphens join become a single `N`.
            if kind.ends_with("N-") {
                kind.pop();
            } else {
                kind.push('N');
            }
        } else if first.is_control() || first.is_whitespace() {
            kind.push('_');
        } else {
            kind += stem;
            let ends_with_number = stem != word;
            if ends_with_number {
                kind.push('N');
            }
        }
    }

    kind.chars().take(KIND_LIMIT).collect()
}

/// Returns whether a whole word is a number or an id, like `17`, `beef` or `x7y`, but unlike
/// `log7`. `stem` is the word without its trailing digits.
fn is_id(word: &str, stem: &str) -> bool {
    let is_hex_number = is_hex(word) && (has_digit(word) || word.len() >= 4);
    is_hex_number || is_random(word) || has_digit(stem)
}

/// Returns the first words of a log line, without punctuation, colours, dates, numbers, ids and the folders of paths.
pub(crate) fn line_kind(line: &str) -> String {
    let is_in_name = |c: char| c.is_alphanumeric() || "-_./".contains(c);
    let names = uncoloured(line).flat_map(|part| part.split(|c| !is_in_name(c)));
    let parts = names.map(without_folders).flat_map(|name| name.split(['_', '.', '/']));
    // One group of an id such as `9b1d-face` may have no digit by chance.
    let words = parts.filter(|part| !has_digit(part)).flat_map(|part| part.split('-'));
    let is_id = |word: &str| is_random(word) || word.len() >= RANDOM_LETTERS && is_hex(word);
    first_words(words.filter(|word| !is_id(word)))
}

fn without_folders(name: &str) -> &str {
    match name.rsplit_once('/') {
        Some((folders, file)) if folders.contains('/') => file,
        _ => name,
    }
}

/// Returns the parts of a line between its colour codes.
fn uncoloured(line: &str) -> impl Iterator<Item = &str> {
    line.split("\x1b[").enumerate().map(|(place, part)| match place {
        0 => part,
        _ => part.split_once('m').map_or(part, |(_, text)| text),
    })
}

fn first_words<'a>(words: impl Iterator<Item = &'a str>) -> String {
    let words =
        words.filter(|word| !(word.is_empty() || has_digit(word) || DATE_WORDS.contains(word)));
    let kind: String =
        Vec::from_iter(words.take(LINE_WORDS)).join(" ").chars().take(KIND_LIMIT).collect();
    kind.trim_end().to_owned()
}

/// Returns whether the whole text matches a pattern in which `*` stands for any characters.
pub fn matches(pattern: &str, text: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == text };
    let (middle, end) = rest.rsplit_once('*').unwrap_or(("", rest));
    let inner = text.strip_prefix(start).and_then(|text| text.strip_suffix(end));
    inner.is_some_and(|inner| contains(middle, inner))
}

/// Like [`matches`](fn@matches), for any part of the text.
pub(crate) fn contains(pattern: &str, text: &str) -> bool {
    pattern.split('*').try_fold(text, |rest, piece| Some(rest.split_once(piece)?.1)).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_kind_of_file_ignores_numbers_and_ids() {
        for (path, kind) in [
            // Hexadecimal numbers that a hyphen joins.
            ("member/wal/000000000000000a-00000000000001f3.wal", "member/wal/N.wal"),
            // A number as a whole word, and at the end of one.
            ("snap/17.tmp", "snap/N.tmp"),
            ("segment12/db", "segmentN/db"),
            // A UUID, even if a part of it has only letters.
            ("9b1deb4d-face-4bad-9bdd-2b0d7b3dcb6d/meta", "N/meta"),
            // The random names of temporary files.
            ("tmp-EmHuiM/Tables", "tmp-N/Tables"),
            ("yrzKKRBu/currentEpoch", "N/currentEpoch"),
            ("tmpk_xqzwab.json", "tmpN.json"),
            // Each whitespace character becomes `_`.
            ("größe\n 1", "größe__N"),
        ] {
            assert_eq!(path_kind(path), kind);
            assert_eq!(path_kind(kind), kind, "a kind is its own kind");
        }
    }

    #[test]
    fn a_kind_of_line_ignores_times_addresses_and_colours() {
        let line = "29 Dec 10:00:01.5 \x1b[32mINFO\x1b[0m n2 (10.0.0.2:7000) became leader, term=4";
        assert_eq!(line_kind(line), "INFO became leader term");
    }

    #[test]
    fn a_star_stands_for_any_characters() {
        assert!(matches("sync snap/*", "sync snap/") && matches("* *.tmp", "rename a.tmp"));
        assert!(!matches("sync snap/", "sync snap/N") && !matches("ab*ba", "aba"));
        assert!(contains("became*term", "n2 became leader in term 4"));
        assert!(!contains("term*became", "n2 became leader in term 4"));
    }

    #[test]
    fn a_kind_of_line_ignores_ids_and_the_folder_of_the_run() {
        let line = "yrzKKRBu re-opened dir=/home/results/7-kv/n1/wal for 9b1d-face, fbcade";
        assert_eq!(line_kind(line), "re opened dir wal for");
    }
}
