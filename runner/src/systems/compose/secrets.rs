//! Finds the values of a project that must not appear in a run folder.
//!
//! A file of variables also holds settings such as `3`, `true` or the name of a service. Masking those would make logs
//! unreadable. So a value is a secret unless it is ordinary, and a name such as `PASSWORD` leaves little that is.

use super::yaml::{entries, items, text, texts};
use records::values::secrets::Secret;
use records::values::settings_file::read_settings;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Words that are in many logs, or that a check looks for.
const ORDINARY: &str = "true false null none enabled disabled always never localhost http https unix tcp udp \
    trace debug info warn warning error fatal panic panicked thread production development serializable \
    test user root admin password";
/// Parts of names whose values are confidential.
const CONFIDENTIAL_PARTS: [&str; 5] = ["PASSW", "PASSPHRASE", "SECRET", "TOKEN", "CREDENTIAL"];
const CONFIDENTIAL_ENDS: [&str; 8] = ["KEY", "PASS", "PW", "PWD", "AUTH", "SALT", "PIN", "COOKIE"];
/// Ends of names whose values only say where a secret is.
const PLACE_ENDS: [&str; 3] = ["_FILE", "_PATH", "_DIR"];
/// How much of one value is masked, in bytes. A longer one is data rather than a key.
const VALUE_LIMIT_BYTES: usize = 64 << 10;

/// Returns the secrets of a project. `written` are the compose files before their variables were replaced.
pub(super) fn find(resolved: &Value, written: &[&Value], env_files: &[PathBuf]) -> Vec<Secret> {
    let all_text: String = written.iter().map(|file| file.to_string()).collect();
    let mut finder = Finder { known: known_words(resolved), found: BTreeMap::new() };
    let inherited = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let inherited = BTreeMap::from_iter(inherited);
    let mut variables = read_variables(env_files, &inherited);
    let is_used =
        |name: &str| ["$", "${"].iter().any(|sign| all_text.contains(&format!("{sign}{name}")));
    let passed = inherited
        .iter()
        .filter(|(name, _)| *name != "PWD" && is_confidential(name) && is_used(name));
    variables.extend(passed.map(|(name, value)| (name.clone(), value.clone())));
    for (name, keys) in entries(&resolved["secrets"]) {
        let file = text(&keys["file"]).and_then(|path| read_file(Path::new(&path)));
        let variable = text(&keys["environment"]).unwrap_or_default();
        let of_files =
            variables.iter().filter(|(name, _)| *name == variable).map(|(_, value)| value);
        for value in of_files.chain(inherited.get(&variable)).chain(&file) {
            finder.add(name, value, true);
        }
    }
    for (name, value) in &variables {
        finder.add(name, value, is_confidential(name));
    }
    // Compose has merged each `env_file` into `environment`, so these are the variables that no compose file sets.
    for (service, keys) in entries(&resolved["services"]) {
        for (name, value) in entries(&keys["environment"]) {
            let is_set = |file: &&Value| {
                let own = &file["services"][service]["environment"];
                own.get(name).is_some()
                    || texts(own).iter().any(|one| one.split('=').next() == Some(name))
            };
            if is_confidential(name) || !written.iter().any(is_set) {
                finder.add(name, &text(value).unwrap_or_default(), is_confidential(name));
            }
        }
    }
    finder.found.into_iter().map(|(value, name)| Secret { name, value }).collect()
}

/// Reads files of variables. Whether `${NAME}` is replaced depends on the quotes and on the version of Compose, so such
/// a value is returned in both forms.
fn read_variables(
    files: &[PathBuf],
    inherited: &BTreeMap<String, String>,
) -> Vec<(String, String)> {
    let (mut variables, mut known) = (Vec::new(), inherited.clone());
    let texts = files.iter().filter_map(|path| read_file(path));
    for (name, value) in texts.flat_map(|text| parse_variables(&text)) {
        let unescaped = value.replace("$$", "\0");
        let mut parts = unescaped.split('$');
        let mut expanded = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let end =
                part.find(|c: char| !c.is_ascii_alphanumeric() && c != '_').unwrap_or(part.len());
            let braced = part.strip_prefix('{').and_then(|part| part.split_once('}'));
            let (inner, rest) = braced.unwrap_or(part.split_at(end));
            let (variable, default) = inner.split_once([':', '-']).unwrap_or((inner, ""));
            let default = default.trim_start_matches('-');
            let inserted = known.get(variable).filter(|_| expanded.len() <= VALUE_LIMIT_BYTES);
            expanded.extend([inserted.map_or(default, String::as_str), rest]);
        }
        let expanded = expanded.replace('\0', "$");
        known.entry(name.clone()).or_insert_with(|| expanded.clone());
        variables.extend([(name.clone(), value), (name, expanded)]);
    }
    variables
}

struct Finder {
    /// The ordinary words, in lowercase.
    known: BTreeSet<String>,
    /// The name of each secret, by its value.
    found: BTreeMap<String, String>,
}

impl Finder {
    /// Adds each line of a value, and the parts of it that a program may print alone.
    fn add(&mut self, name: &str, value: &str, is_confidential: bool) {
        let lines = value.lines().scan(0, |total, line| {
            *total += line.len();
            (*total <= VALUE_LIMIT_BYTES).then_some(line.trim())
        });
        for line in lines {
            self.add_line(name, line, is_confidential);
            let logins = line.split("://").skip(1).filter_map(|url| url.rsplit_once('@'));
            for (_, password) in logins.filter_map(|(login, _)| login.split_once(':')) {
                let decoded = percent_encoding::percent_decode_str(password).decode_utf8_lossy();
                self.add_line(name, &decoded, true);
            }
            let words = line.split([' ', '\t', '=', ':', ',', ';', '"', '\'']);
            let words = words.filter(|word| is_confidential && word.len() + 2 < line.len());
            words.for_each(|word| self.add_line(name, word, false));
        }
    }

    fn add_line(&mut self, name: &str, line: &str, is_confidential: bool) {
        let is_ordinary = if is_confidential {
            line.len() < 4 || is_quantity(line, 5) || self.known.contains(&line.to_lowercase())
        } else {
            self.is_setting(line)
        };
        if !is_ordinary {
            self.found.entry(line.to_owned()).or_insert_with(|| name.to_owned());
        }
    }

    /// Returns whether a value is a word, a path, options, or made of numbers and ordinary words.
    fn is_setting(&self, value: &str) -> bool {
        let is_word = |word: &str| {
            let is_plain = word.bytes().all(|byte| byte.is_ascii_lowercase())
                || word.bytes().all(|byte| byte.is_ascii_uppercase());
            is_plain && word.len() <= 8
        };
        let has_words = value.starts_with(['/', '.', '-']) && !is_confidential_anywhere(value);
        let is_ordinary = |word: &str| {
            word.len() < 3
                || is_quantity(word, 11)
                || self.known.contains(&word.to_lowercase())
                || has_words && is_word(word)
        };
        value.len() < 6 || is_word(value) || value.is_ascii() && words(value).all(is_ordinary)
    }
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric())
}

/// Returns whether a word is a number of at most `digits` digits, perhaps with a unit.
fn is_quantity(word: &str, digits: usize) -> bool {
    let unit = word.trim_start_matches(|c: char| c.is_ascii_digit());
    let units =
        ["", "ms", "s", "m", "h", "d", "k", "kb", "mb", "mi", "mib", "g", "gb", "gi", "gib"];
    (1..=digits).contains(&(word.len() - unit.len()))
        && units.contains(&unit.to_lowercase().as_str())
}

fn is_confidential(name: &str) -> bool {
    let name = name.to_uppercase();
    let ends_with_any = |ends: &[&str]| ends.iter().any(|end| name.ends_with(end));
    ends_with_any(&CONFIDENTIAL_ENDS)
        || CONFIDENTIAL_PARTS.iter().any(|part| name.contains(part)) && !ends_with_any(&PLACE_ENDS)
}

/// Returns whether options name a secret, as `--requirepass swordfish` does.
fn is_confidential_anywhere(options: &str) -> bool {
    options.starts_with('-') && words(options).any(is_confidential)
}

/// Returns the ordinary words, with those by which the project names its hosts and images.
fn known_words(resolved: &Value) -> BTreeSet<String> {
    let mut names = vec![ORDINARY.to_owned()];
    for (name, keys) in entries(&resolved["services"]) {
        names.push(name.clone());
        names.extend(
            ["image", "hostname", "container_name"].iter().filter_map(|key| text(&keys[key])),
        );
        names.extend(entries(&keys["networks"]).flat_map(|(_, keys)| texts(&keys["aliases"])));
        names.extend(items(&keys["volumes"]).filter_map(|mount| text(&mount["target"])));
    }
    let known = names.iter().flat_map(|name| words(name).chain([name.as_str()]));
    known.map(str::to_lowercase).collect()
}

/// Reads a file of text. A device or a pipe is left to Compose.
fn read_file(path: &Path) -> Option<String> {
    path.is_file().then(|| read_settings(path).ok())?
}

/// Parses a file of variables. A value in quotes may have several lines.
fn parse_variables(mut text: &str) -> Vec<(String, String)> {
    let mut variables = Vec::new();
    while !text.is_empty() {
        let (line, mut rest) = text.split_once('\n').unwrap_or((text, ""));
        if let Some((name, value)) =
            line.split_once(['=', ':']).filter(|_| !line.trim_start().starts_with('#'))
        {
            let name = name.split_whitespace().last().unwrap_or_default();
            let value = value.trim_start();
            let plain = value.split(" #").next().unwrap_or_default();
            let value = match unquote(&text[line.len() - value.len()..]) {
                Some((value, after)) => {
                    rest = after.split_once('\n').unwrap_or_default().1;
                    value
                }
                None => plain.to_owned(),
            };
            variables.push((name.to_owned(), value));
        }
        text = rest;
    }
    variables
}

/// Returns the value in quotes with which a text begins, and the text after it.
fn unquote(text: &str) -> Option<(String, &str)> {
    let mut characters = text.chars();
    let quote = characters.next().filter(|c| matches!(c, '"' | '\''))?;
    let mut value = String::new();
    loop {
        match characters.next()? {
            '\\' => match (quote, characters.next()?) {
                ('"', 'n' | 'r') => value.push('\n'),
                ('"', 't') => value.push('\t'),
                ('"', next @ ('\\' | '$')) => value.push(next),
                (_, next) if next == quote => value.push(next),
                (_, next) => value.extend(['\\', next]),
            },
            next if next == quote => return Some((value, characters.as_str())),
            next => value.push(next),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn secrets_are_told_from_settings() {
        let folder = tempfile::tempdir().unwrap();
        let [env, key] = [".env", "key"].map(|name| folder.path().join(name));
        let settings = "N=3\nTLS=true\nSTATE=existing\nSEED=store-1\nTIMEOUT=1500ms\nTAG=v3.5.21\nDATA=/var/lib/db\n\
            PEERS=store-1=http://store-1:2380,10.0.0.2\nFLAGS=--sync always\nDB_PASSWORD=postgres\nTOKEN_TTL=3600\n\
            # OLD=hunter-of-old\nKEY_FILE=/run/secrets/key\n";
        let secrets = "export MARK=bird-in-mine # why\nDBPW=wolf\nPEM=\"first-line\\nsays \\\"hi\\\"\nthird-line\"\n\
            URL='db://ada:p%40ss@db'\nSOURCE=plain\nMORE=zed$$-${N}-${UNSET:-q}\n";
        std::fs::write(&env, format!("{settings}{secrets}")).unwrap();
        std::fs::write(&key, "user ada:x9y8z7\n").unwrap();
        let own = json!({"environment": ["A=written-here", "B=--mark=${MARK}"]});
        let written = json!({"services": {"store-1": own}});
        let environment =
            json!({"A": "written-here", "B": "--mark=bird-in-mine", "C": "of-env-file"});
        let resolved = json!({
            "services": {"store-1": {"image": "postgres:17", "environment": environment}},
            "secrets": {"a": {"file": key}, "b": {"environment": "SOURCE"}},
        });
        let found = super::find(&resolved, &[&written], &[env]);
        let found = Vec::from_iter(found.iter().map(|secret| secret.value.as_str())).join("|");
        let expected = "bird-in-mine|db://ada:p%40ss@db|first-line|of-env-file|p@ss|plain|says \"hi\"|third-line|\
            user ada:x9y8z7|wolf|x9y8z7|zed$$-${N}-${UNSET:-q}|zed$-3-q";
        assert_eq!(found, expected);
    }
}
