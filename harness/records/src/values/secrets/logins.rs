//! Finds the secrets of a command or a setting that are not simply the value of a confidential name.

use super::finder::is_about_secret;
use super::random;
use std::path::Path;

/// If a name ends in one of these words, its value may be `user:password`.
const LOGIN_NAMES: [&str; 8] =
    ["u", "user", "username", "login", "auth", "creds", "credentials", "userpass"];
/// The groups that may follow a user, as in `--user nobody:nogroup`.
const GROUPS: [&str; 5] = ["nogroup", "nobody", "users", "staff", "daemon"];
/// The short options by which common tools take a password.
const SHORT_OPTIONS: [&str; 4] = ["-a", "-p", "-P", "-w"];
/// The signs by which a rule of Redis adds a password, removes one, or adds the hash of one.
const PASSWORD_SIGNS: [char; 3] = ['>', '<', '#'];
/// How many words after its announcement a secret may stand, as in `user add bob SECRET`.
const REACH_WORDS: usize = 3;

/// Returns the password in the value of a setting such as `--user bob:wolf`.
pub(super) fn password_of_login<'a>(name: &str, value: &'a str) -> Option<&'a str> {
    let (user, password) = value.split_once(':').filter(|_| is_login(name))?;
    // The value may also be a URL, or an account with its group.
    let is_other = password.starts_with("//") || password == user || GROUPS.contains(&password);
    (!is_other && !user.contains(' ')).then_some(password)
}

/// Returns whether the value of a setting with this name may be `user:password`.
pub(super) fn is_login(name: &str) -> bool {
    let last_word = name.rsplit(['-', '_', '.']).next().unwrap_or_default();
    LOGIN_NAMES.iter().any(|known| known.eq_ignore_ascii_case(last_word))
}

/// Returns the passwords in a rule of Redis's access lists, such as `user app on >wolf ~* +@all`.
pub(super) fn passwords_of_access_rule(line: &str) -> Vec<&str> {
    if !line.contains(PASSWORD_SIGNS) {
        return Vec::new();
    }

    let is_any = |word: &str, known: &[&str]| known.iter().any(|it| it.eq_ignore_ascii_case(word));
    let words = line.split([' ', '\t', '"', '\'']).filter(|word| !word.is_empty());
    let rule =
        Vec::from_iter(words.skip_while(|word| !is_any(word, &["user", "--user", "setuser"])));

    // Without such a word, `>` redirects the output of a command.
    let is_rule = |word: &&str| {
        is_any(word, &["setuser", "on", "off", "allkeys"]) || word.starts_with(['+', '~'])
    };
    if !rule.iter().any(is_rule) {
        return Vec::new();
    }
    let passwords = rule.iter().filter_map(|word| word.strip_prefix(PASSWORD_SIGNS));
    passwords.filter(|word| !word.starts_with(['&', '>']) && !is_path(word)).collect()
}

/// Returns the random values that closely follow a word which announces a secret, each with that word. Examples are
/// `encrypt = "…"`, `auth-pass mymaster …`, `IDENTIFIED BY '…'` and `-p…`.
pub(super) fn announced(line: &str) -> Vec<(&str, &str)> {
    // Most lines of a large file end here.
    if random::words(line).next().is_none() {
        return Vec::new();
    }

    let is_separator = |c: char| c.is_whitespace() || "\"'=:,;()[]<>".contains(c);
    let words = Vec::from_iter(line.split(is_separator).filter(|word| !word.is_empty()));

    let mut found = Vec::new();
    for (position, word) in words.iter().enumerate() {
        let name = word.trim_start_matches('-');
        let later = words[position + 1..].iter().copied().take(REACH_WORDS);
        let mut later = later.take_while(|word| !word.starts_with('-'));
        if let Some(attached) = SHORT_OPTIONS.iter().find_map(|option| word.strip_prefix(option))
            && (attached.is_empty() || random::words(attached).next().is_some())
        {
            let value = if attached.is_empty() { later.next() } else { Some(attached) };
            found.extend(value.map(|value| ("password", value)));
        } else if is_about_secret(name) {
            found.extend(later.map(|value| (name, value)));
        } else if is_login(name) {
            // The first word is the user.
            found.extend(later.skip(1).map(|value| ("password", value)));
        }
    }
    found.retain(|(_, value)| random::words(value).next().is_some() && !is_path(value));
    found
}

/// Returns whether a word is a path. A key in Base64 may begin with a slash too, but not with a folder of the machine.
fn is_path(word: &str) -> bool {
    match word.strip_prefix('/').and_then(|rest| rest.split('/').next()) {
        Some(folder) => !folder.is_empty() && Path::new("/").join(folder).is_dir(),
        None => word.starts_with(['.', '$', '{']),
    }
}
