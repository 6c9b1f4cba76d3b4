//! Decides whether a replay takes its files from the current checkout or from the original run.

use crate::Plan;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use systems::{Lifecycle, OWN_PROGRAM, is_file};

impl Plan {
    /// Returns this plan, of a run that was started in `original`, with its paths moved to the git checkout around
    /// `here`. Unless both folders are in checkouts, the paths move from `original` to `here`. Returns `None` if the
    /// plan then names files in the new place, and none of them exists.
    pub fn in_checkout(&self, original: &Path, here: &Path) -> Option<Self> {
        let (old_root, new_root) = match (git_root(original), git_root(here)) {
            (Some(old_root), Some(new_root)) => (old_root, new_root),
            _ => (original, here),
        };
        let rebase = |path: &Path| match path.strip_prefix(old_root) {
            Ok(rest) => PathBuf::from_iter(new_root.iter().chain(rest)),
            Err(_) => path.to_owned(),
        };
        let mut plan = self.clone();
        plan.rebase_paths(&rebase);
        plan.record.base_directory = Some(rebase(original));
        let mut files = plan.typed_files();
        files.retain(|file| file.starts_with(new_root));
        if plan.base_directory.as_deref() == Some(here) {
            plan.base_directory = None;
        }
        let fits_checkout = files.is_empty() || files.iter().any(|file| file.exists());
        fits_checkout.then_some(plan)
    }

    /// Applies `rebase` to the paths of the plan's programs, and to every word that may hold a path.
    fn rebase_paths(&mut self, rebase: &dyn Fn(&Path) -> PathBuf) {
        let record = &mut self.record;
        let programs = &mut record.programs;
        let paths =
            [&mut record.program, &mut programs.workload, &mut programs.check, &mut programs.model];
        for path in paths.into_iter().flatten() {
            *path = rebase(path);
        }
        let mut words = vec![&mut record.system];
        words.extend(&mut record.arguments);
        if let Some(upgrade) = &mut record.upgrade {
            words.extend(upgrade.program.iter_mut().chain(upgrade.variables.values_mut()));
        }
        // A path may also be the value in a word such as `NAME=PATH`.
        for word in words {
            let parts = word.split('=').map(|part| rebase(Path::new(part)).display().to_string());
            *word = Vec::from_iter(parts).join("=");
        }
    }

    /// Returns the files and programs that the command line named.
    fn typed_files(&self) -> Vec<PathBuf> {
        let selection = self.selection();
        let system = is_file(&selection.name).then(|| selection.name.into());
        let own = self.anchored_programs();
        let files = [system, selection.program, own.workload, own.check, own.model];
        files.into_iter().flatten().collect()
    }

    /// Returns the `.proto` files of a loaded system, including the imported ones.
    pub fn proto_files(&self) -> Vec<PathBuf> {
        let lifecycle = self.known_profile().and_then(|profile| profile.nodes.lifecycle.as_ref());
        lifecycle.map(|lifecycle| lifecycle.proto_files.lock().clone()).unwrap_or_default()
    }

    /// Returns the files and programs of a checked plan. Those within its directory have relative paths.
    pub fn tested_files(&self) -> BTreeSet<PathBuf> {
        let mut files = self.typed_files();
        files.extend(self.system().lifecycle().into_iter().flat_map(Lifecycle::named_files));
        files.extend(self.proto_files());
        files.extend(self.system().profile().nodes.program.clone());
        files.extend(self.upgrade.iter().filter_map(|upgrade| upgrade.variant.program.clone()));
        files.retain(|file| file != Path::new(OWN_PROGRAM));
        let directory = self.directory().unwrap_or_default();
        files.iter().map(|file| file.trim_prefix(&directory).to_owned()).collect()
    }
}

fn git_root(directory: &Path) -> Option<&Path> {
    directory.ancestors().take_while(|path| path.is_dir()).find(|path| path.join(".git").exists())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Request;
    use records::values::seed::Seed;

    #[test]
    fn a_replay_finds_the_same_files_in_another_checkout() {
        let root = tempfile::tempdir().unwrap();
        let at = |path: &str| root.path().join(path);
        for path in ["a/.git", "a/ci/db.toml", "b/.git", "b/ci/db.toml", "copy/db.toml", "c/.git"] {
            std::fs::create_dir_all(at(path)).unwrap();
        }

        let mut plan = Plan::resolve(&Request::default(), Seed(1)).unwrap();
        plan.system = "db.toml".to_owned();
        plan.program = Some(at("a/ci/db"));
        plan.arguments = vec![format!("lib={}", at("a/ci/lib").display())];

        for (here, expected) in [("a", "a/ci"), ("b", "b/ci"), ("b/ci", "b/ci"), ("copy", "copy")] {
            let moved = plan.in_checkout(&at("a/ci"), &at(here)).unwrap();
            assert_eq!(moved.base_directory.clone().unwrap_or(at(here)), at(expected));
            assert_eq!(moved.program, Some(at(expected).join("db")));
            assert_eq!(moved.arguments, [format!("lib={}/lib", at(expected).display())]);
        }
        assert!(
            plan.in_checkout(&at("a/ci"), &at("c")).is_none(),
            "this checkout lacks the system's file"
        );
    }
}
