//! Secrets in files: settings, scripts, and the further files that these name.

use super::finder::Finder;
use super::{RARE_BYTES, Secrets, embedded, is_token};
use crate::values::settings_file::read_settings;
use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

/// A larger file is data or a program, and is not searched.
const LIMIT_BYTES: u64 = 1 << 20;
/// How many files one search reads.
const MAX_FILES: usize = 256;
const SETTINGS_ENDINGS: &str =
    "env ini conf cfg cnf config properties yaml yml toml json xml hcl acl";

/// How a file is searched.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Syntax {
    /// Each line may be a name with a value.
    Settings,
    /// Each line is a command.
    Shell,
    /// Source code or prose. In `token = parser.next`, no secret follows the name, so only quoted tokens count.
    Other,
}

impl Syntax {
    fn of(path: &Path, text: &str) -> Self {
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        // Any part may tell, as in `.env.local` and `server.conf.in`.
        let mut endings = name.split('.').skip(1);
        let shebang = text.lines().next().filter(|line| line.starts_with("#!"));
        if name.ends_with(".sh") || shebang.is_some_and(|line| line.contains("sh")) {
            Self::Shell
        } else if shebang.is_some() || is_module(path) {
            Self::Other
        } else if path.extension().is_none() || endings.any(is_settings_ending) {
            Self::Settings
        } else {
            Self::Other
        }
    }
}

fn is_settings_ending(ending: &str) -> bool {
    SETTINGS_ENDINGS.split(' ').any(|known| known == ending)
}

/// Returns whether a file is a script that may load the modules beside it.
pub fn is_module(path: &Path) -> bool {
    let endings = ["py", "js", "mjs", "cjs", "ts", "rb", "pl", "lua", "php"];
    path.extension().is_some_and(|ending| endings.iter().any(|known| ending == *known))
}

impl Finder {
    /// Adds the secrets in the text of a file. `path` tells its syntax, and need not exist.
    pub fn add_file(&mut self, path: &Path, text: &str) {
        let key = text.lines().skip_while(|line| !line.ends_with("PRIVATE KEY-----")).skip(1);
        for line in key.take_while(|line| !line.contains("-----")) {
            self.add_line("key", line.trim(), /* is_confidential */ false);
        }

        // A file such as `password.txt` holds nothing but the value.
        if !text.trim().contains(char::is_whitespace)
            && !text.trim_end_matches(['=', '\n']).contains('=')
        {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            for part in name.split(|c: char| !c.is_alphanumeric()) {
                self.add_setting("", part, text.trim());
            }
        }

        let syntax = Syntax::of(path, text);
        if syntax == Syntax::Other {
            return self.add_quoted_tokens(text);
        }
        for line in lines(text) {
            if syntax == Syntax::Settings {
                for (setting, value) in embedded::line_settings(line) {
                    self.add_setting("", setting, value);
                }
            }
            self.add_embedded("", line);
        }
    }

    fn add_quoted_tokens(&mut self, text: &str) {
        let mut candidates = Self::new(&[]);
        lines(text).for_each(|line| candidates.add_embedded("", line));
        for secret in candidates.finish() {
            let mut quoted = lines(text).flat_map(embedded::quoted);
            let is_quoted = quoted.any(|literal| literal.contains(&secret.value));
            if is_quoted && is_token(&secret.value) {
                self.add_line(&secret.name, &secret.value, /* is_confidential */ true);
            }
        }
    }

    /// Like [`Self::add_files`], for the paths that `texts` name.
    pub fn add_named_files(&mut self, texts: &[String], folders: &[PathBuf]) {
        let folders = Vec::from_iter(folders.iter().flat_map(fs::canonicalize));
        self.add_files(named_paths(&texts.join("\n"), &folders, None), &folders);
    }

    /// Adds the secrets of files and of folders of settings, and of the files that these name in turn.
    ///
    /// A relative name is looked up in the `folders` of the project, and beside the file that has it. The names in a file
    /// outside of the `folders` are not followed, because it is not the user's own.
    pub fn add_files(&mut self, paths: impl IntoIterator<Item = PathBuf>, folders: &[PathBuf]) {
        let mut queue = VecDeque::new();
        for path in paths {
            if !folders.contains(&path) {
                let entries = fs::read_dir(&path).into_iter().flatten().flatten();
                let files = entries.map(|entry| entry.path());
                queue.extend(BTreeSet::from_iter(files.filter(|file| has_settings_name(file))));
            }
            queue.push_front(path);
        }

        let mut searched = BTreeSet::new();
        while let Some(path) = queue.pop_front()
            && searched.len() < MAX_FILES
        {
            if searched.contains(&path) {
                continue;
            }
            let Some(text) = read(&path) else { continue };
            self.add_file(&path, &text);
            if folders.iter().any(|folder| path.starts_with(folder)) {
                let mut folders = folders.to_vec();
                folders.extend(path.parent().map(Path::to_owned));
                queue.extend(named_paths(&text, &folders, Some(&path)));
            }
            searched.insert(path);
        }
    }
}

fn has_settings_name(path: &Path) -> bool {
    path.to_string_lossy().rsplit('.').next().is_some_and(is_settings_ending)
}

/// Returns the lines that are no comments.
fn lines(text: &str) -> impl Iterator<Item = &str> {
    let is_comment = |line: &str| ["#", ";", "//"].iter().any(|sign| line.starts_with(sign));
    text.lines().map(str::trim).filter(move |line| !is_comment(line))
}

/// Returns the existing paths that a text names. If the text is that of a `file`, it may also import modules.
fn named_paths(text: &str, folders: &[PathBuf], file: Option<&Path>) -> BTreeSet<PathBuf> {
    let module_ending = file.filter(|file| is_module(file)).and_then(Path::extension);
    let mut names = BTreeSet::new();
    for line in lines(text) {
        let words = line.split(|c: char| !c.is_alphanumeric() && !"/._-+@".contains(c));
        let mut previous = "";
        for word in words.filter(|word| word.contains(char::is_alphanumeric)) {
            names.insert(PathBuf::from(if word.contains("dotenv") { ".env" } else { word }));
            // The start of a path may be computed, as in `$HERE/.env` and `join("conf", "db.ini")`.
            names.extend(word.match_indices('/').map(|(at, _)| word[at + 1..].into()));
            if has_settings_name(Path::new(word)) {
                names.insert(Path::new(previous).join(word));
            }
            names.extend(module_ending.map(|ending| Path::new(word).with_extension(ending)));
            previous = word;
        }
    }
    let paths = names.iter().flat_map(|name| folders.iter().map(move |folder| folder.join(name)));
    paths.filter(|path| path.exists()).map(|path| path.components().collect()).collect()
}

/// Reads a file that may have settings. Returns `None` for a binary or large file.
fn read(path: &Path) -> Option<String> {
    // The files of `/proc` have no length, and reading one may block.
    let about = fs::metadata(path).ok()?;
    if !about.is_file() || !(1..=LIMIT_BYTES).contains(&about.len()) {
        return None;
    }
    // A comment in another encoding must not hide the settings.
    let lossy = || Some(String::from_utf8_lossy(&fs::read(path).ok()?).into_owned());
    read_settings(path).ok().or_else(lossy).filter(|text| !text.contains('\0'))
}

/// Returns whether only its owner can read a file, or it holds a secret. No copy of it may outlive the project.
///
/// The modes of the folders between `project` and the file count too.
pub fn is_private(path: &Path, project: &Path) -> bool {
    let is_closed =
        |path: &Path| fs::metadata(path).is_ok_and(|about| about.permissions().mode() & 0o055 == 0);
    let mut within =
        path.ancestors().take_while(|part| part.starts_with(project) && *part != project);
    if within.any(is_closed) {
        return true;
    }

    let Some(text) = read(path) else { return false };
    let mut finder = Finder::new(&[]);
    finder.add_file(path, &text);
    // Source code may have a short password as a word of its own.
    let least_bytes = if Syntax::of(path, &text) == Syntax::Other { RARE_BYTES } else { 0 };
    let known = Secrets::known().within(&text);
    known.iter().any(|secret| secret.value.len() >= least_bytes) || !finder.finish().is_empty()
}
