//! Chooses the files that a run needs in the machine, without starting the system.
//!
//! The search begins with the programs and paths in the plan and in the system file. It then follows what each file
//! needs: the libraries of a program, the interpreter and the commands of a script, and the imports of Python. It cannot
//! know a path that a program computes; the user names such paths.

use super::python::Python;
use super::{CALL_LIMIT, Image};
use plans::Plan;
use records::values::exit::Failure;
use records::values::settings_file::read_settings;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};
use systems::{call, is_file};

/// The variables that say where programs and libraries are.
const SEARCH_PATHS: [&str; 7] =
    ["PATH", "HOME", "LD_LIBRARY_PATH", "PYTHONPATH", "CLASSPATH", "JAVA_HOME", "NODE_PATH"];
/// A script with one of these endings may load the scripts beside it.
const SCRIPT_ENDINGS: [&str; 7] = ["js", "mjs", "cjs", "rb", "pl", "lua", "sh"];
/// The parts of an installation that no server reads.
const UNUSED: [&str; 7] = ["bitcode", "jmods", "src.zip", "man", "doc", "include", "legal"];
const SHARED_PREFIXES: [&str; 3] = ["/", "/usr", "/usr/local"];

/// Splits a text into the words that may be paths or programs. A placeholder such as `{data}` stays part of its word.
pub(in super::super) fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|c: char| !c.is_alphanumeric() && !"/._-+@{}".contains(c))
        .filter(|word| !word.is_empty())
}

/// What a run needs from the host.
#[derive(Default)]
pub(in super::super) struct Needs {
    pub(in super::super) image: Image,
    pub(in super::super) directory: PathBuf,
    pub(in super::super) environment: BTreeMap<String, String>,
    /// The names of the other variables that the system file mentions, or whose secrets are in the arguments.
    pub(in super::super) inherited: BTreeSet<String>,
    /// Whether to leave out what is installed with Python, Java and PostgreSQL, which takes seconds to read.
    pub(super) skips_installations: bool,
    /// The folder of the system file.
    here: PathBuf,
    programs: BTreeSet<PathBuf>,
    pythons: Vec<Python>,
}

impl Needs {
    /// Collects what the harness and `plan` need, and the paths that are `named` in `--exact-files`.
    pub(in super::super) fn of(plan: &Plan, named: &BTreeSet<PathBuf>) -> Result<Self, Failure> {
        let mut needs = Self::new(plan.directory().unwrap_or_else(|| "/".into()));
        for path in named {
            needs.image.add_all(path, &|path| !path.ends_with(".git")).map_err(|error| {
                Failure::usage(format!("`--exact-files`: cannot use {}: {error}", path.display()))
            })?;
        }
        needs.add_libraries(&Vec::from_iter(env::current_exe()))?;
        needs.add_plan(plan)?;
        needs.search()?;
        if needs.image.is_full() {
            return Err(Failure::usage("the files for the machine have more than 1 GiB")
                .hint("name smaller folders in `--exact-files` and in the system file"));
        }
        Ok(needs)
    }

    pub(super) fn new(directory: PathBuf) -> Self {
        let value = |name: &str| Some((name.to_owned(), env::var(name).ok()?));
        let environment = SEARCH_PATHS.into_iter().filter_map(value).collect();
        let mut needs = Self { here: directory.clone(), directory, environment, ..Self::default() };
        let _ = needs.image.add(&needs.directory);
        needs.add_program("/bin/sh");
        needs
    }

    /// Adds the system, the programs and the upgrade of a plan, and the paths in its arguments for the nodes.
    pub(super) fn add_plan(&mut self, plan: &Plan) -> Result<(), Failure> {
        for file in plan.proto_files() {
            let _ = self.image.add(&file);
        }

        let selection = plan.selection();
        if is_file(&selection.name) {
            self.add_system_file(&self.directory.join(&selection.name))?;
        }
        match (&selection.program, selection.name.as_str()) {
            (Some(program), _) => {
                // A bare name may mean a program on the PATH or a file in the working directory, so try both.
                self.add_program(&program.to_string_lossy());
                self.add_program(&self.directory.join(program).to_string_lossy());
            }
            (None, "etcd") => self.add_program("etcd"),
            (None, "postgres" | "postgres-failover") => {
                self.add_program("postgres");
                for version in fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten() {
                    self.add_program(&version.path().join("bin/postgres").to_string_lossy());
                }
            }
            (None, _) => {}
        }

        let programs = plan.anchored_programs();
        for path in [programs.workload, programs.check, programs.model].into_iter().flatten() {
            let _ = self.image.add_tree(&path, &|_| true);
        }

        let is_script = false;
        for argument in &plan.arguments {
            self.add_text(argument, is_script);
        }

        let secret_names = plan.typed_secrets().into_iter().map(|secret| secret.name);
        self.inherited.extend(secret_names.filter(|name| env::var_os(name).is_some()));

        let upgrade = serde_json::to_value(&plan.upgrade).unwrap_or_default();
        if let Some(program) = upgrade["program"].as_str() {
            self.add_program(program);
        }
        self.add_value(&upgrade["variables"]);
        Ok(())
    }

    /// Adds a system file, and the programs and paths that its values name.
    pub(super) fn add_system_file(&mut self, path: &Path) -> Result<(), Failure> {
        let refuse = |why: String| Failure::usage(format!("cannot read {}: {why}", path.display()));
        let real = self.image.add(path).map_err(|error| refuse(error.to_string()))?;
        self.here = real.parent().unwrap_or(&real).to_owned();
        let text = read_settings(path).map_err(refuse)?;
        let file: Value = toml::from_str(&text).map_err(|error| refuse(error.to_string()))?;
        for program in file["needs"].as_object().into_iter().flat_map(|needs| needs.keys()) {
            self.add_program(program);
        }
        if file.get("user").is_some() {
            // The name of the user must be resolved in the machine.
            let is_script = false;
            self.add_text("/etc/passwd /etc/group", is_script);
        }
        for (key, value) in file.as_object().into_iter().flatten() {
            // `name` and `about` are prose, and `needs` was added above.
            if !matches!(key.as_str(), "name" | "about" | "needs") {
                self.add_value(value);
            }
        }
        Ok(())
    }

    /// Adds what the strings in a value name. A list may be a command, and a string with spaces may be a script.
    fn add_value(&mut self, value: &Value) {
        match value {
            Value::String(text) => {
                let is_script = text.contains(' ');
                self.add_text(text, is_script);
                // The machine inherits each environment variable of the host that the text mentions.
                let names = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '_');
                let is_set = |name: &&str| name.len() > 1 && env::var_os(name).is_some();
                self.inherited.extend(names.filter(is_set).map(str::to_owned));
            }
            Value::Array(items) => {
                if let Some(Value::String(program)) = items.first() {
                    self.add_program(program);
                }
                items.iter().for_each(|item| self.add_value(item));
            }
            Value::Object(table) => table.values().for_each(|item| self.add_value(item)),
            _ => {}
        }
    }

    /// Adds the paths in a text. In a script, any other word may be a program, unless it is the whole text.
    fn add_text(&mut self, text: &str, is_script: bool) {
        for word in words(text).chain([text]) {
            if word.contains(['/', '.']) {
                self.add_path(word);
            } else if is_script && word != text {
                self.add_program(word);
            }
        }
    }

    fn resolve(&self, word: &str) -> PathBuf {
        word.strip_prefix("{here}/")
            .map_or_else(|| self.directory.join(word), |rest| self.here.join(rest))
    }

    /// Adds the file that a word names, or the folder if it is one of the system or of an installation.
    fn add_path(&mut self, word: &str) {
        let path = self.resolve(word);
        let Ok(real) = path.canonicalize() else { return };
        // `here` is the folder of the system file. It does not count if it is the root.
        let is_own =
            real.starts_with(&self.here) && real != self.here && self.here.parent().is_some();
        let is_below = |top: &str| real.parent().is_some_and(|parent| parent.starts_with(top));
        let is_installed = is_below("/usr/lib") || is_below("/usr/share") || is_below("/opt");
        let holds_all_libraries = real.ends_with("x86_64-linux-gnu");
        if real.is_file() {
            self.add_program(&path.to_string_lossy());
        } else if is_own || (is_installed && !holds_all_libraries) {
            let _ = self.image.add_tree(&path, &|_| true);
        }
    }

    /// Adds a file or a program on the PATH, with the installation that it belongs to.
    fn add_program(&mut self, name: &str) {
        let path =
            if name.contains('/') { Some(self.resolve(name)) } else { which::which(name).ok() };
        let Some(path) = path.map(|path| self.directory.join(path)).filter(|path| path.is_file())
        else {
            return;
        };
        // Each program is added only once.
        if !self.programs.insert(path.clone()) {
            return;
        }

        if let Some(python) = Python::ask(&path) {
            // A version manager puts a script in the place of the interpreter.
            if python.executable != path
                && let Some(folder) = python.executable.parent()
            {
                self.extend_variable("PATH", folder);
                let _ = self.image.add(&folder.join(path.file_name().unwrap_or_default()));
            }
            if !self.skips_installations {
                python.add_to(&mut self.image);
            }
            return self.pythons.push(python);
        }

        let Ok(real) = self.image.add(&path) else { return };
        if self.skips_installations {
            return;
        }
        for folder in Self::installation(&real) {
            let _ = self
                .image
                .add_tree(&folder, &|path| !UNUSED.iter().any(|name| path.ends_with(name)));
        }
    }

    /// Returns the further files and folders that Java or PostgreSQL needs, given the real path of its program.
    fn installation(program: &Path) -> Vec<PathBuf> {
        // An installed program is at `PREFIX/bin/NAME`.
        let prefix = program.ancestors().nth(2).unwrap_or(program);
        match program.file_name().and_then(|name| name.to_str()) {
            Some("java") => vec![prefix.to_owned()],
            Some("postgres")
                if SHARED_PREFIXES.iter().any(|shared| prefix == Path::new(shared)) =>
            {
                // A prefix such as `/usr` also holds other software, so take only the parts of PostgreSQL.
                ["bin/initdb", "bin/pg_basebackup", "lib/postgresql", "share/postgresql"]
                    .map(|part| prefix.join(part))
                    .into()
            }
            Some("postgres") => {
                let shared =
                    Path::new("/usr/share/postgresql").join(prefix.file_name().unwrap_or_default());
                vec![prefix.to_owned(), shared, "/usr/share/zoneinfo/UTC".into()]
            }
            _ => Vec::new(),
        }
    }

    fn extend_variable(&mut self, name: &str, folder: &Path) {
        let value = self.environment.entry(name.to_owned()).or_default();
        if !env::split_paths(value).any(|known| known == folder) {
            *value += &format!("{}{}", if value.is_empty() { "" } else { ":" }, folder.display());
        }
    }

    /// Adds what the added files need, until nothing is new.
    pub(super) fn search(&mut self) -> Result<(), Failure> {
        let mut python_scripts = Vec::new();
        while !self.image.unsearched.is_empty() {
            let mut programs = Vec::new();
            for path in std::mem::take(&mut self.image.unsearched) {
                let entry = self.image.entries[&path].clone();
                if entry.content.starts_with(b"\x7fELF") {
                    programs.push(path);
                } else if self.pythons.iter().all(|python| !python.is_standard(&path)) {
                    let is_python = self.add_script_needs(&path, &entry.content);
                    if is_python {
                        python_scripts.push((path, entry.content));
                    }
                }
            }

            self.add_libraries(&programs)?;
            // A script can come before its interpreter.
            if !self.pythons.is_empty() {
                for (path, source) in python_scripts.drain(..) {
                    for python in &self.pythons {
                        python.add_imports(&path, &source, &mut self.image);
                    }
                }
            }
        }
        Ok(())
    }

    /// Adds the interpreter of a script, the commands of a shell script, and the scripts beside it. Returns whether the
    /// script is in Python.
    fn add_script_needs(&mut self, path: &Path, content: &[u8]) -> bool {
        let text = std::str::from_utf8(content).unwrap_or_default();
        let ending = path.extension().and_then(|ending| ending.to_str()).unwrap_or_default();
        let shebang =
            text.lines().next().and_then(|line| line.strip_prefix("#!")).unwrap_or_default();
        let has_interpreter = ending == "py" && !self.pythons.is_empty();
        if !has_interpreter {
            words(shebang).for_each(|word| self.add_program(word));
        }
        let is_shell_script = ending == "sh" || words(shebang).any(|word| word.ends_with("sh"));
        if is_shell_script {
            let commands = text.lines().filter(|line| !line.trim_start().starts_with('#'));
            // `add_text` does not take a text of a single word for a program. The added space makes it do so.
            commands.for_each(|line| self.add_text(&format!("{line} "), is_shell_script));
        }
        if SCRIPT_ENDINGS.contains(&ending) && path.starts_with(&self.here) {
            self.add_named_siblings(path, text);
        }
        ending == "py" || shebang.contains("python")
    }

    /// Adds the files beside `script` that have its ending, and that its `text` mentions.
    fn add_named_siblings(&mut self, script: &Path, text: &str) {
        let Ok(entries) = fs::read_dir(script.parent().unwrap_or(script)) else { return };
        for entry in entries.flatten() {
            let sibling = entry.path();
            let stem = sibling.file_stem().unwrap_or_default().to_string_lossy();
            if sibling.extension() == script.extension() && text.contains(&*stem) {
                let _ = self.image.add(&sibling);
            }
        }
    }

    /// Adds the shared libraries of these programs, which `ldd` lists as `NAME => PATH (0xADDRESS)`.
    fn add_libraries(&mut self, programs: &[PathBuf]) -> Result<(), Failure> {
        if programs.is_empty() {
            return Ok(());
        }

        let listed =
            call::capture(Command::new("ldd").args(programs), CALL_LIMIT).map_err(|error| {
                Failure::environment(format!(
                    "`ldd` cannot list the libraries for the machine: {error}"
                ))
                .hint("on Debian and Ubuntu: `apt-get install libc-bin`")
            })?;

        for (line, _) in listed.stdout.lines().filter_map(|line| line.rsplit_once(" (0x")) {
            let library = Path::new(line.rsplit("=> ").next().unwrap_or_default().trim());
            // The machine has no `ld.so.cache`, which changes with every package of the host.
            if let Some(folder) = library.parent().filter(|folder| folder.starts_with("/usr/local"))
            {
                self.extend_variable("LD_LIBRARY_PATH", folder);
            }
            // `ldd` lists indirect libraries too, so this one is taken off the queue of files to search.
            let queue_length = self.image.unsearched.len();
            if library.is_absolute() {
                let _ = self.image.add(library);
            }
            self.image.unsearched.truncate(queue_length);
        }
        Ok(())
    }
}
