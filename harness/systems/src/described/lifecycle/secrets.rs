//! Gives the finder of secrets every text that a node or a command gets.

use super::Lifecycle;
use crate::described::command::Command;
use crate::described::values::Values;
use records::values::secrets::finder::Finder;
use records::values::secrets::{Secret, Secrets};

impl Lifecycle {
    /// Returns the secrets in the file's `variables`, `environment`, commands and `files`, and in the files that they name.
    pub(in super::super) fn secrets(&self) -> Secrets {
        let keys = &self.description.lifecycle;
        let values = self.file_values();
        let of_nodes = keys.nodes.values().flat_map(|node| &node.variables);
        let environment = self.description.kinds.iter().flat_map(|kind| &kind.environment);
        let variables = keys.variables.iter().chain(of_nodes).chain(environment);
        let variables = Vec::from_iter(variables.map(|(name, value)| (name, values.fill(value))));
        let mut all = Finder::of_variables(variables.clone()).all().to_vec();

        let mut finder = Finder::new(&[]);
        let mut texts = Vec::from_iter(variables.into_iter().map(|(_, value)| value));
        for node in keys.nodes.values().map(Some).chain([None]) {
            texts.extend(self.search_texts(&self.values_with(node), &mut finder));
        }
        finder.add_named_files(&texts, &[self.description.here.clone(), ".".into()]);

        for secret in finder.finish() {
            // A typed variable that has become a secret is one under its own name too, so that no plan records it.
            let typed = self.typed_variables().iter().filter(|(_, value)| **value == secret.value);
            all.extend(typed.map(|(name, value)| Secret::new(name, value)));
            // A secret keeps the name of its variable.
            if all.iter().all(|known| known.value != secret.value) {
                all.push(secret);
            }
        }
        Secrets::new(all)
    }

    /// Gives `finder` the commands and the configuration files, filled with `values`. Returns these texts.
    fn search_texts(&self, values: &Values, finder: &mut Finder) -> Vec<String> {
        let mut texts = Vec::new();
        let nodes = self.description.lifecycle.nodes.values();
        let first_args = nodes.map(|node| &node.first_args[..]);
        for words in self.description.commands().map(Command::texts).chain(first_args) {
            let words = Vec::from_iter(words.iter().flat_map(|word| values.fill_word(word)));
            finder.add_command(&words);
            texts.extend(words);
        }
        for file in self.description.kinds.iter().flat_map(|kind| &kind.files) {
            let text = values.fill(&file.text);
            finder.add_file(&file.path, &text);
            texts.push(text);
        }
        texts
    }
}
