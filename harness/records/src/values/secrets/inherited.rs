//! Turns the environment of the process into secrets.
//!
//! Nodes inherit the environment, and any variable may be a secret, whatever its name. But most values are ordinary
//! text, such as `staging` or the title of a commit. A server may print the same text by chance, even in the trace of a
//! crash, which checks read. So the shape of a value decides its [`Scope`].

use super::finder::{Finder, is_about_secret, lines_within_limit};
use super::{RARE_BYTES, Scope, Secret, Secrets, is_number, random};
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

/// The variables that hold no secret.
const HARMLESS: &str = "PATH HOME PWD OLDPWD TMPDIR SHELL _ USER LOGNAME HOSTNAME TERM COLORTERM TZ LANG LANGUAGE \
    LC_ALL LD_LIBRARY_PATH RUST_BACKTRACE RUST_LOG GITHUB_SHA GITHUB_JOB GITHUB_REF_NAME CI_COMMIT_SHA CI_JOB_NAME \
    CI_COMMIT_REF_NAME";
/// A shorter value is never masked.
const SHORTEST_BYTES: usize = 4;
/// The length from which a word with a digit or a symbol may be a password.
const PASSWORD_BYTES: usize = 6;
/// The length from which a word of one case, with or without hyphens, may be a passphrase.
const PASSPHRASE_BYTES: usize = 16;
/// The symbols that occur in passwords, but not in the names of files and functions.
const SYMBOLS: &str = "!@#$%^&*?+~";

/// Returns the secrets in these variables.
pub(super) fn find(variables: &BTreeMap<String, String>) -> Secrets {
    let (public, private): (Vec<_>, Vec<_>) =
        variables.iter().partition(|(name, value)| is_harmless(name) || is_existing_path(value));
    let directory = std::env::current_dir().unwrap_or_default().display().to_string();
    let public = Vec::from_iter(public.iter().map(|(_, value)| *value).chain([&directory]));

    // A name such as `PASSWORD` makes even an ordinary word a secret in every text.
    let mut all = Finder::of_variables(private.clone()).all().to_vec();
    let stated = BTreeSet::from_iter(all.iter().map(|secret| secret.value.clone()));
    let ordinary = Finder::new(&[]);
    for (name, value) in private {
        let lines = lines_within_limit(value).enumerate();
        let pieces = lines.flat_map(|(number, line)| pieces(line, is_suspect(name, number, line)));
        for (piece, scope) in BTreeSet::from_iter(pieces) {
            let is_trivial = piece.len() < SHORTEST_BYTES || ordinary.is_ordinary_word(piece);
            let is_public = public.iter().any(|text| text.contains(piece));
            if !is_trivial && !is_public && !stated.contains(piece) {
                all.push(Secret { scope, ..Secret::new(name, piece) });
            }
        }
    }
    Secrets::new(all)
}

fn is_harmless(name: &str) -> bool {
    HARMLESS.split_whitespace().any(|listed| listed == name)
}

/// Returns whether a value is the absolute path of something that exists, or a search path with such a folder.
fn is_existing_path(value: &str) -> bool {
    let mut paths = value.split(':').filter(|path| !path.is_empty()).map(Path::new);
    paths.clone().all(Path::is_absolute) && paths.any(Path::exists)
}

/// Returns whether a line of a value may be a password. The lines count from 0.
fn is_suspect(name: &str, number: usize, line: &str) -> bool {
    // No name precedes a later line, such as one of several recovery codes.
    let is_later_word = number > 0 && line.len() >= RARE_BYTES && !line.contains(' ');
    is_about_secret(name) || is_later_word || may_be_password(line)
}

/// Returns what is masked of one line of a value: the line, and each random word in it.
fn pieces(line: &str, is_suspect: bool) -> Vec<(&str, Scope)> {
    let mut pieces = Vec::from_iter(random::words(line).map(|word| (word, Scope::Random)));
    match pieces[..] {
        [] if !is_suspect => pieces.push((line, Scope::AfterName)),
        [(word, _)] if word == line => {}
        _ => pieces.push((line, Scope::Alone)),
    }
    pieces
}

/// Returns whether a value looks like `hunter2` or `grey-wolf-at-night`, and not like prose or a name in source code.
fn may_be_password(value: &str) -> bool {
    let is_symbol = |c: char| SYMBOLS.contains(c);
    // Without a symbol, a dot or a slash rather belongs to a version, a host or a path.
    let joiners = if value.contains(is_symbol) { "-_.,/" } else { "-_" };
    if !value.chars().all(|c| c.is_alphanumeric() || is_symbol(c) || joiners.contains(c)) {
        return false;
    }

    let is_mixed = |word: &str| !is_number(word) && word.contains(|c: char| c.is_ascii_digit());
    if value.contains(is_symbol) || value.split(['-', '_']).any(is_mixed) {
        return value.len() >= PASSWORD_BYTES;
    }
    let has_one_case = value == value.to_lowercase() || value == value.to_uppercase();
    let is_identifier = !value.contains('-') && (value.contains('_') || !has_one_case);
    !is_identifier && value.len() >= PASSPHRASE_BYTES
}
