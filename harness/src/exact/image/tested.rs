//! Tells whether the files that some plans test have changed. They are the files that a machine would need.

use super::Entry;
use super::needs::Needs;
use crate::exact::record::digest;
use plans::Plan;
use records::values::secrets::Secrets;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use systems::OWN_PROGRAM;

/// The programs, scripts, libraries and images of some plans.
pub(crate) struct TestedFiles {
    pub(super) needs: Needs,
    /// The versions of built-in systems, and the ids of the images of containers.
    pub(super) versions: BTreeSet<String>,
}

impl TestedFiles {
    pub(crate) fn new() -> Self {
        let directory = std::env::current_dir().unwrap_or_else(|_| "/".into());
        Self { needs: Needs::new(directory), versions: BTreeSet::new() }
    }

    /// Returns what a fix may change: the plan's own files, without the installations of Python, Java and PostgreSQL.
    pub(crate) fn of_plan(plan: &Plan) -> Self {
        let directory = plan.directory().unwrap_or_else(|| "/".into());
        let mut files = Self { needs: Needs::new(directory), versions: BTreeSet::new() };
        files.needs.skips_installations = true;
        files.add(plan);

        // The reference cluster is part of the harness.
        if plan.system().profile().nodes.program.as_deref() == Some(Path::new(OWN_PROGRAM)) {
            files.versions.extend(std::fs::read(OWN_PROGRAM).map(digest));
        }
        files
    }

    pub(crate) fn add(&mut self, plan: &Plan) {
        self.versions.insert(format!("{:?} {:?}", plan.version, plan.containers));
        // A compose file is no system file, and `ldd` may be absent. What was found until then still counts.
        let _ = self.needs.add_plan(plan);
        let _ = self.needs.search();
    }

    /// Returns a hash of the files, and of the variables that the system file mentions.
    pub(crate) fn version(&mut self) -> String {
        let values = self.needs.inherited.iter().map(|name| (name, std::env::var(name).ok()));
        let mut variables = format!("{:?}", Vec::from_iter(values));
        // A new password is no new version, but any other variable may change what the code does.
        Secrets::known().stated().mask(&mut variables);
        self.hash(|_| true, &variables)
    }

    /// Returns a hash of the content of the files, and of `text`. Links do not count, because they differ between
    /// machines: a ConfigMap leads through a folder whose name is a time.
    pub(crate) fn hash_of_contents(&mut self, text: &str) -> String {
        self.hash(|entry| entry.mode & libc::S_IFMT == libc::S_IFREG, text)
    }

    fn hash(&mut self, counts: fn(&Entry) -> bool, text: &str) -> String {
        for path in self.quoted_files() {
            let _ = self.needs.image.add(&path);
        }
        let entries = self.entries().map(|(_, entry)| entry).filter(|entry| counts(entry));
        let mut contents = self.versions.clone();
        contents.extend(entries.map(|entry| entry.summary.clone()));
        digest(format!("{contents:?}{text}"))
    }

    /// Returns the files, folders and links. A folder comes before its content.
    pub(super) fn entries(&self) -> impl Iterator<Item = (&PathBuf, &Entry)> {
        // The runs themselves make Python compile its modules.
        let is_compiled = |path: &Path| path.iter().any(|part| part == "__pycache__");
        self.needs.image.entries.iter().filter(move |(path, _)| !is_compiled(path))
    }

    /// Returns the files that a script in the working directory names in quotes, such as its settings.
    fn quoted_files(&self) -> Vec<PathBuf> {
        let mut files = Vec::new();
        for (path, entry) in &self.needs.image.entries {
            if path.starts_with(&self.needs.directory)
                && let Ok(text) = std::str::from_utf8(&entry.content)
            {
                let names = text.split(['"', '\'']).filter(|name| Path::new(name).is_relative());
                files.extend(
                    names.map(|name| path.with_file_name(name)).filter(|file| file.is_file()),
                );
            }
        }
        files
    }
}
