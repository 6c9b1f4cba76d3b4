//! Tells whether the files that some plans test have changed. They are the files that a machine would need.

use super::needs::Needs;
use crate::exact::record::digest;
use records::values::secrets::masked;
use runner::plans::Plan;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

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

    pub(crate) fn add(&mut self, plan: &Plan) {
        self.versions.insert(format!("{:?} {:?}", plan.version, plan.containers));
        // A compose file is no system file, and `ldd` may be absent. What was found until then still counts.
        let _ = self.needs.add_plan(plan);
        let _ = self.needs.search();
    }

    /// Returns a hash of what a fix may change: the plan's own files, and the variables that its system file mentions.
    pub(crate) fn version(plan: &Plan) -> String {
        let mut files = Self::new();
        files.needs.skips_installations = true;
        files.add(plan);
        let values = files.needs.inherited.iter().map(|name| (name, std::env::var(name).ok()));
        let variables = masked(&format!("{:?}", Vec::from_iter(values)));
        files.hash_with(&variables)
    }

    /// Returns a hash of the content of the files, and of `text`.
    pub(crate) fn hash_with(mut self, text: &str) -> String {
        for path in self.quoted_files() {
            let _ = self.needs.image.add(&path);
        }
        let mut contents = self.versions;
        for (path, entry) in self.needs.image.entries {
            // The runs themselves make Python compile its modules.
            if !path.iter().any(|part| part == "__pycache__") {
                contents.insert(entry.summary);
            }
        }
        digest(format!("{contents:?}{text}"))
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
