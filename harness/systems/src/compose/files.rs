//! Which files make up the project, and what the words after `--` add to them.

use super::keys::{EXTENSION, Keys};
use super::programs::{self, ComposePrograms};
use super::resolved;
use super::yaml::{self, Document};
use records::values::exit::Failure;
use records::values::secrets::Secret;
use records::values::settings_file::read_settings;
use sha2::{Digest, Sha256};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The files that Compose finds by itself, without their extension. Only they have an override file.
const USUAL_NAMES: [&str; 2] = ["compose", "docker-compose"];
/// The options of Compose that are passed on and name a file.
const PATH_OPTIONS: [&str; 3] = ["-f", "--file", "--env-file"];

/// Returns whether a name is that of a compose file.
pub(crate) fn is_compose_file(name: &str) -> bool {
    Path::new(name).extension().is_some_and(|end| end == "yaml" || end == "yml")
}

/// Returns the keys of a system file that names a compose file.
pub(super) fn own_keys(name: &str) -> Option<Keys> {
    let path = Some(Path::new(name)).filter(|path| path.is_file() && !is_compose_file(name))?;
    Keys::from_toml(&read_settings(path).ok()?)
}

/// Resolves the relative paths among the words after `--` against `folder`.
pub fn typed_in(words: &[String], folder: &Path) -> Vec<String> {
    let mut words = split_options(words);
    for at in 1..words.len() {
        if PATH_OPTIONS.contains(&words[at - 1].as_str()) {
            words[at] = folder.join(&words[at]).display().to_string();
        }
    }
    words
}

/// Splits `--profile=a` and the like into two words.
fn split_options(words: &[String]) -> Vec<String> {
    let split = |word: &String| match word.split_once('=') {
        Some((option, value)) if option == "--profile" || PATH_OPTIONS.contains(&option) => {
            vec![option.to_owned(), value.to_owned()]
        }
        _ => vec![word.clone()],
    };
    words.iter().flat_map(split).collect()
}

/// Everything that the user has said, before Compose is asked.
#[derive(Debug, Default)]
pub(super) struct Inputs {
    /// The compose files, with their paths as typed.
    files: Vec<(PathBuf, Document)>,
    env_files: Vec<PathBuf>,
    profiles: Vec<String>,
    /// The SHA-256 of the compose files, one after the other.
    pub(super) hash: String,
    /// The file that holds `keys`.
    pub(super) keys_file: PathBuf,
    pub(super) keys: Keys,
    /// The services that the user has named as nodes.
    pub(super) nodes: Option<Vec<String>>,
    pub(super) keeps_data: bool,
    /// The other words after `--`: variables and claims.
    pub(super) words: Vec<String>,
}

impl Inputs {
    /// Reads `file`, which is a compose file or a system file that names some, and the further files that the `words`
    /// after `--` name. The harness's keys come from the system file, or else from the last `x-harness`. The words
    /// override the keys `nodes` and `keep_data`.
    pub(super) fn read(
        programs: &ComposePrograms,
        file: &str,
        words: &[String],
    ) -> Result<Self, Failure> {
        let keys = own_keys(file);
        let is_system_file = keys.is_some();
        let folder = Path::new(file).parent().unwrap_or(Path::new(""));
        let mut inputs =
            Self { keys_file: file.into(), keys: keys.unwrap_or_default(), ..Self::default() };
        let mut paths = match inputs.keys.take_names("compose").map_err(|why| inputs.wrong(&why))? {
            Some(names) => names.iter().map(|name| folder.join(name)).collect(),
            None => vec![PathBuf::from(file)],
        };
        let words_keep_data = inputs.take_words(words, &mut paths)?;
        if let [only] = &paths[..] {
            paths.extend(override_of(only));
        }
        inputs.read_compose_files(programs, paths, is_system_file)?;
        let nodes = inputs.keys.take_names("nodes").map_err(|why| inputs.wrong(&why))?;
        let file_keeps_data =
            inputs.keys.take_flag("keep_data").map_err(|why| inputs.wrong(&why))?;
        inputs.nodes = inputs.nodes.or(nodes);
        inputs.keeps_data = words_keep_data.unwrap_or(file_keeps_data);
        inputs.keys.check(None).map_err(|why| inputs.wrong(&why))?;
        Ok(inputs)
    }

    /// Parses and hashes the compose files. Without a system file, takes the harness's keys from the last `x-harness`.
    fn read_compose_files(
        &mut self,
        programs: &ComposePrograms,
        paths: Vec<PathBuf>,
        has_system_file: bool,
    ) -> Result<(), Failure> {
        self.files = paths.iter().map(|path| (path.clone(), Document::default())).collect();
        let mut hash = Sha256::new();
        for (position, path) in paths.iter().enumerate() {
            let text = read_settings(path).map_err(|why| unusable(path, &why))?;
            hash.update(&text);
            // Compose reads `$$` as a dollar sign.
            let file = match yaml::parse(&text.replace("$$", "$")) {
                Ok(file) => file,
                Err(why) => {
                    let file = self.read_through_compose(programs)?;
                    let file = file.ok_or_else(|| unusable(path, &why))?;
                    let has_keys = text.lines().any(|line| line.starts_with(EXTENSION));
                    if has_keys && !has_system_file && file.value.get(EXTENSION).is_none() {
                        let why = format!("{why}, and this Compose does not print `{EXTENSION}`");
                        return Err(unusable(path, &why));
                    }
                    file
                }
            };
            if !has_system_file && file.value.get(EXTENSION).is_some() {
                self.keys = Keys::from_extension(&file).map_err(|why| unusable(path, &why))?;
                self.keys_file.clone_from(path);
            }
            self.files[position].1 = file;
        }
        self.hash = hash.finalize().iter().map(|byte| format!("{byte:02x}")).collect();
        Ok(())
    }

    /// Lets Compose decide on a file that our parser cannot read. Returns the keys that must come from such a file,
    /// or `None` if our parser cannot read the output of Compose either.
    fn read_through_compose(
        &self,
        programs: &ComposePrograms,
    ) -> Result<Option<Document>, Failure> {
        let (printed, _) = programs::resolve(&programs.find_compose(self.arguments()))?;
        let Ok(resolved) = resolved::parse(&printed) else { return Ok(None) };
        // The resolved services would not show which of their variables come from an `env_file`, and so are secrets.
        let keys = yaml::entries(&resolved)
            .filter(|(key, _)| [EXTENSION, "version"].contains(&key.as_str()));
        let value = keys.map(|(key, value)| (key.clone(), value.clone())).collect();
        Ok(Some(Document { value, ..Document::default() }))
    }

    /// Returns whether a file mounts something at `target` of a service, and writes a slash after that path.
    pub(super) fn has_final_slash(&self, service: &str, target: &str) -> bool {
        let lists = self.files.iter().map(|(_, file)| &file.value["services"][service]["volumes"]);
        let spelled = format!("{target}/");
        lists.filter_map(|list| list.as_array()).flatten().any(|entry| match entry.as_str() {
            Some(short) => short.split(':').skip(1).any(|part| part == spelled),
            None => entry["target"] == spelled,
        })
    }

    /// Parses the words after `--` into `self`, and adds the files of `-f` to `paths`. Returns the value of
    /// `keep_data`, if a word sets it.
    fn take_words(
        &mut self,
        words: &[String],
        paths: &mut Vec<PathBuf>,
    ) -> Result<Option<bool>, Failure> {
        let mut words = split_options(words).into_iter();
        let mut keeps_data = None;
        while let Some(word) = words.next() {
            let wrong = |why: &str| Failure::usage(format!("`{word}` after `--` {why}"));
            let mut value = || words.next().ok_or_else(|| wrong("needs a value"));
            match (word.as_str(), word.split_once('=')) {
                ("-f" | "--file", _) => paths.push(value()?.into()),
                ("--env-file", _) => self.env_files.push(value()?.into()),
                ("--profile", _) => self.profiles.push(value()?),
                (_, Some(("nodes", names))) => {
                    self.nodes =
                        Some(names.split(',').map(|name| name.trim().to_owned()).collect());
                }
                (_, Some(("keep_data", flag))) => {
                    keeps_data = Some(flag.parse().map_err(|_| wrong("is `true` or `false`"))?);
                }
                (_, Some(_)) if word.starts_with(|c: char| c.is_ascii_lowercase()) => {
                    self.words.push(word);
                }
                _ => {
                    return Err(wrong("does not apply to a compose file")
                        .hint("there are `-f FILE`, `--profile NAME`, `--env-file FILE`, `nodes=a,b,c`, `keep_data=true` and your `variables`")
                        .hint("Compose takes its variables from the environment: `NAME=VALUE harness run …`"));
                }
            }
        }
        Ok(keeps_data)
    }

    /// Returns the error for a mistake in the keys.
    pub(super) fn wrong(&self, why: &str) -> Failure {
        unusable(&self.keys_file, why)
    }

    /// Returns the options for Compose.
    pub(super) fn arguments(&self) -> Vec<String> {
        let files = self.files.iter().map(|(path, _)| ("-f", path));
        let paths = files.chain(self.env_files.iter().map(|path| ("--env-file", path)));
        let paths = paths.map(|(option, path)| (option, absolute(path).display().to_string()));
        let profiles = self.profiles.iter().map(|name| ("--profile", name.clone()));
        paths.chain(profiles).flat_map(|(option, value)| [option.to_owned(), value]).collect()
    }

    /// Returns the file and line of each key. A later file overrides an earlier one.
    pub(super) fn lines(&self) -> BTreeMap<Vec<String>, String> {
        let lines_of_file = |(path, file): &(PathBuf, Document)| {
            let lines = file.lines.iter();
            Vec::from_iter(
                lines.map(|(key, line)| (key.clone(), format!("{}:{line}", path.display()))),
            )
        };
        self.files.iter().flat_map(lines_of_file).collect()
    }

    /// Returns the values that must not appear in a run folder.
    pub(super) fn secrets(&self, resolved: &serde_json::Value) -> Vec<Secret> {
        let written = Vec::from_iter(self.files.iter().map(|(_, file)| &file.value));
        let named = std::env::var("COMPOSE_ENV_FILES").unwrap_or_default();
        let usual = named.split(',').map(PathBuf::from).chain([self.folder().join(".env")]);
        super::secrets::find(
            resolved,
            &written,
            &Vec::from_iter(usual.chain(self.env_files.clone())),
        )
    }

    /// Returns the `version` of the first file.
    pub(super) fn file_version(&self) -> Option<String> {
        let (_, first_file) = &self.files[0];
        yaml::text(&first_file.value["version"])
    }

    /// Returns the name that Compose 1 gives the project, which it does not print.
    pub(super) fn legacy_name(&self) -> String {
        let folder = self.folder().file_name().map(|name| name.to_string_lossy().into_owned());
        let name = self.setting("COMPOSE_PROJECT_NAME").or(folder).unwrap_or_default();
        let name = name
            .to_lowercase()
            .replace(|c: char| !c.is_ascii_alphanumeric() && !"-_".contains(c), "");
        if name.is_empty() { "default".to_owned() } else { name }
    }

    /// Returns the active profiles. Compose 1 prints the services of all profiles.
    pub(super) fn active_profiles(&self) -> Vec<String> {
        match self.setting("COMPOSE_PROFILES") {
            Some(names) if self.profiles.is_empty() => {
                names.split(',').map(str::to_owned).collect()
            }
            _ => self.profiles.clone(),
        }
    }

    fn folder(&self) -> PathBuf {
        let (first_path, _) = &self.files[0];
        let folder = absolute(first_path).with_file_name("");
        folder.canonicalize().unwrap_or(folder)
    }

    /// Returns a setting of Compose, from the environment or the file of variables.
    fn setting(&self, name: &str) -> Option<String> {
        std::env::var(name).ok().or_else(|| {
            let file = self.env_files.last().cloned().unwrap_or_else(|| self.folder().join(".env"));
            let text = read_settings(&file).ok()?;
            let value =
                text.lines().rev().find_map(|line| line.strip_prefix(name)?.strip_prefix('='))?;
            Some(value.trim().trim_matches(['"', '\'']).to_owned())
        })
    }
}

pub(super) fn absolute(path: &Path) -> PathBuf {
    std::path::absolute(path).unwrap_or_else(|_| path.to_owned())
}

/// Returns the override file that Compose would add to `file`.
fn override_of(file: &Path) -> Option<PathBuf> {
    USUAL_NAMES.iter().find(|name| file.file_stem().is_some_and(|stem| stem == **name))?;
    let names = USUAL_NAMES.map(|name| ["yml", "yaml"].map(|end| format!("{name}.override.{end}")));
    names.as_flattened().iter().map(|name| file.with_file_name(name)).find(|path| path.is_file())
}

fn unusable(file: &Path, why: &str) -> Failure {
    Failure::usage(format!("cannot use {}: {why}", file.display()))
        .hint("`harness help platforms` explains compose files and their keys")
}
