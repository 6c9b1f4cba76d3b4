//! Decides which of `/run`, `/tmp` and `/dev/shm` each node has for itself.
//!
//! A file may pass paths in these folders between nodes and clients. Unless the key `own_folders` decides, a folder
//! therefore stays that of the real machine if the file, or a script that runs beside the clients, names a path in it. A
//! path within an existing subfolder does not count, because that subfolder can stay visible alone.

use super::entry::{Entry, Parsed};
use super::keys::{self, Rule};
use mechanisms::netns::VOLATILE_FOLDERS;
use std::io::Read;
use std::path::{Path, PathBuf};
use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// How much of a script is searched for paths.
const SCRIPT_LIMIT_BYTES: u64 = 1 << 20;

/// What the file says about the folders.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in super::super) struct Folders {
    own: Option<Vec<&'static str>>,
    /// All values of the file, and those of the keys whose commands run beside the clients.
    texts: Vec<String>,
    client_texts: Vec<String>,
}

impl Folders {
    pub(super) fn new(file: &DeTable<'_>) -> Self {
        let client_keys = keys::known().filter(|key| key.has(Rule::BesideClients));
        let client_values = client_keys.filter_map(|key| file.get(key.name));
        let client_texts = client_values.flat_map(texts).collect();
        Self { own: None, texts: file.values().flat_map(texts).collect(), client_texts }
    }

    pub(super) fn read_own(&mut self, entry: &Entry<'_>) -> Parsed {
        let own = self.own.insert(Vec::new());
        for name in entry.words()? {
            let folder = VOLATILE_FOLDERS.into_iter().find(|known| known == name.get_ref());
            let why = format!("`{name}` is not one of {}", VOLATILE_FOLDERS.join(", "));
            own.push(folder.ok_or_else(|| entry.wrong_at(&name, &why))?);
        }
        Ok(())
    }

    /// Returns the folders that each node has for itself, and the subfolders that must stay visible in them. `more` is
    /// what the command line adds to the file in the folder `here`.
    pub(in super::super) fn choose(
        &self,
        here: &Path,
        more: impl Iterator<Item = String>,
    ) -> (Vec<&'static str>, Vec<PathBuf>) {
        let words = self.client_texts.iter().flat_map(|text| text.split_whitespace());
        let scripts = words.filter_map(|word| script(word, here));

        let mut texts: Vec<String> = Vec::new();
        // With `own_folders`, the paths that the file names are meant to be lost in a power loss.
        if self.own.is_none() {
            texts.extend(self.texts.iter().cloned());
            texts.extend(scripts);
        }
        texts.extend(more);
        texts.push(here.display().to_string());
        let all = texts.join("\n");
        let all = all.replace("/var/run", "/run");

        let mut own = Vec::new();
        let mut needed = Vec::new();
        for folder in VOLATILE_FOLDERS {
            // An existing subfolder can stay visible alone. Any other named path keeps the whole folder
            // shared with the real machine.
            let (existing, others): (Vec<_>, Vec<_>) = (named_entries(&all, folder))
                .partition(|entry| entry.is_dir() && entry != Path::new(folder));
            if others.is_empty() {
                own.push(folder);
            }
            needed.extend(existing);
        }

        (self.own.clone().unwrap_or(own), needed)
    }
}

/// Finds the paths in `text` that begin with `folder`, and cuts each after the first name below that folder.
///
/// For `/tmp`, the text `cp /tmp/a/b /tmp /var/tmp /tmpfs` gives `/tmp/a` and `/tmp`.
fn named_entries(text: &str, folder: &str) -> impl Iterator<Item = PathBuf> {
    let is_name_character = |c: char| c.is_alphanumeric() || "._-+@{}$".contains(c);
    text.match_indices(folder).filter_map(move |(at, _)| {
        let before = &text[..at];
        let after = &text[at + folder.len()..];
        // A path may follow a short option, as in `-k/tmp`, or be a default, as in `${TMPDIR:-/tmp}`.
        let word_before = before.rsplit(|c| !is_name_character(c)).next().unwrap_or_default();
        let is_short_option = word_before.starts_with('-') && word_before.len() <= 2;
        let begins_path = word_before.is_empty() || is_short_option;
        let ends_folder_name = !after.starts_with(|c| is_name_character(c) && c != '}');
        if !begins_path || !ends_folder_name {
            return None;
        }
        let name =
            after.strip_prefix('/').and_then(|rest| rest.split(|c| !is_name_character(c)).next());
        Some(Path::new(folder).join(name.unwrap_or_default()))
    })
}

/// Reads the file that a word of a command names, if it is a text.
fn script(word: &str, here: &Path) -> Option<String> {
    let here = here.to_str()?;
    let path = word.replace(['"', '\''], "").replace("{here}", here).replace("$HARNESS_HERE", here);
    if !Path::new(&path).is_file() {
        return None;
    }
    let file = std::fs::File::open(path).ok()?;
    std::io::read_to_string(file.take(SCRIPT_LIMIT_BYTES)).ok()
}

fn texts(value: &Spanned<DeValue<'_>>) -> Vec<String> {
    match value.get_ref() {
        DeValue::String(text) => vec![text.to_string()],
        DeValue::Array(values) => values.iter().flat_map(texts).collect(),
        DeValue::Table(table) => table.values().flat_map(texts).collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::read_with;

    #[test]
    fn a_folder_stays_shared_if_a_path_in_it_may_be_passed_on() {
        let here = tempfile::tempdir_in("/tmp").unwrap();
        let here = here.path();
        std::fs::write(here.join("a.py"), "connect('/dev/shm/ring')").unwrap();

        let cases = [
            // The second column has the folders that each node gets for itself. These paths only resemble them.
            ("start = ['{folder}/tmp/a', '/var/tmp', '/runner'] # /tmp/a", "/run /tmp /dev/shm"),
            // A path in a folder keeps that folder shared, however the path is written.
            ("start = ['--socket=unix:///tmp/{node}.sock']", "/run /dev/shm"),
            ("start = 'a -k/tmp'", "/run /dev/shm"),
            ("start = 'a ${TMPDIR:-/tmp}/a'", "/run /dev/shm"),
            // `/var/run` is another name for `/run`.
            ("files.a = 'pid /var/run/a.pid'", "/tmp /dev/shm"),
            // The script of a client is searched too, but not that of a node.
            ("client = ['python3', '{here}/a.py']", "/run /tmp"),
            ("start = ['python3', '{here}/a.py']", "/run /tmp /dev/shm"),
            // `own_folders` overrides the search.
            ("start = 'a /tmp/a.lock'\nown_folders = ['/tmp']", "/tmp"),
        ];
        for (text, wanted) in cases {
            let (own, needed) = read_with(text).unwrap().folders.choose(here, std::iter::empty());
            assert_eq!((own.join(" "), needed), (wanted.to_owned(), vec![here.into()]), "{text}");
        }

        let other = tempfile::tempdir_in("/tmp").unwrap();
        for (key, is_shared) in [("", true), ("own_folders = ['/tmp']", false)] {
            let text = format!("start = 'a {}/a.lock'\n{key}", other.path().display());
            let (_, needed) = read_with(&text).unwrap().folders.choose(here, std::iter::empty());
            assert_eq!(needed.contains(&other.path().into()), is_shared, "{text}");
        }

        let why = read_with("own_folders = ['/var']").unwrap_err();
        assert_eq!(why, "line 1: `own_folders`: `/var` is not one of /run, /tmp, /dev/shm");
    }
}
