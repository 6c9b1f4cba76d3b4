//! Which placeholders a file uses, what each command gets for them, and the certificates that some of them name.
//!
//! Each node has its own copy of the authority and of the clients' files, because it may run as another user or on
//! another host. The copy of the clients is in the shared folder.

use super::{Lifecycle, NodeFile};
use crate::NodeSpec;
use crate::described::certificates::Authority;
use crate::described::file::client::ClientKey;
use crate::described::file::lifecycle::NodeKeys;
use crate::described::template::{self, CERTIFICATES, Names, SHARED, Scope};
use crate::described::values::Values;
use crate::described::variant::Variant;
use history::NodeId;
use records::values::exit::Failure;
use records::{node_work_folder, shared_folder};
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

/// The owner of the clients' key, and the name in their certificate unless they have a user.
const CLIENT: &str = "client";
/// How many nodes the command line can ask for.
const MAX_CHOSEN_NODES: u16 = 9;

impl Lifecycle {
    /// Returns whether any command or text of the file uses a value.
    pub(in super::super) fn uses(&self, name: &str) -> bool {
        let tls = self.client_key("tls").into_iter().flat_map(|tls| &tls.children);
        let paths = tls.filter_map(|key| key.value.as_str());
        let first_args =
            self.description.lifecycle.nodes.values().flat_map(|node| &node.first_args);
        let mut words = paths.chain(first_args.map(String::as_str));
        self.texts_use(name)
            || self.description.commands().any(|command| command.uses(name))
            || words.any(|word| template::names(word).contains(&name))
    }

    /// Returns whether a configuration file or the environment uses a value.
    pub(in super::super) fn texts_use(&self, name: &str) -> bool {
        let mut texts = self.description.kinds.iter().flat_map(|kind| {
            kind.files.iter().map(|file| &file.text).chain(kind.environment.values())
        });
        texts.any(|text| template::names(text).contains(&name))
    }

    /// Returns whether the file uses a placeholder that no variable hides.
    pub(super) fn uses_built_in(&self, name: &str) -> bool {
        self.uses(name) && !self.description.lifecycle.variables.contains_key(name)
    }

    /// Returns the values that are known before a run.
    pub fn file_values(&self) -> Values {
        self.values_with(None)
    }

    /// Returns the values of the commands that run beside the harness.
    pub(in super::super) fn client_values(&self) -> Values {
        let Some(shared) = self.shared.lock().clone() else { return self.file_values() };
        self.client_values_in(&shared)
    }

    /// Like [`Self::client_values`], with this shared folder.
    pub(in super::super) fn client_values_in(&self, shared: &Path) -> Values {
        let values = self.file_values().with_default(SHARED, shared);
        self.with_certificates(values, shared, Scope::Run)
    }

    pub(in super::super) fn node_values(&self, spec: &NodeSpec) -> Values {
        let values = self
            .values_with(self.keys_of(spec))
            .with(spec.upgraded_program().map(|bin| ("bin", bin.display().to_string())))
            .with(spec.settings.variant.iter().flat_map(|variant| &variant.variables))
            .with_node(spec);
        self.with_certificates(values, &node_work_folder(&spec.data), Scope::Node)
    }

    /// Returns the values of the file. A node's variables override the defaults, and the command line overrides both.
    pub(super) fn values_with(&self, node: Option<&NodeKeys>) -> Values {
        let Variant { bin, variables, args } = &self.variant;
        let kinds = self.description.numbered_kinds();
        Values::of_file(&self.description.here, bin.as_deref(), args)
            .with_kinds(kinds.map(|(kind, nodes)| (kind.name.clone(), nodes)).collect())
            .with(&self.description.lifecycle.variables)
            .with(node.into_iter().flat_map(|keys| &keys.variables))
            .with(variables)
    }

    fn with_certificates(&self, mut values: Values, folder: &Path, scope: Scope) -> Values {
        for (name, smallest) in CERTIFICATES {
            if self.has_certificates && smallest <= scope {
                values = values.with_default(name, &folder.join(path_of(name)));
            }
        }
        values
    }

    /// Checks the placeholders in a setting of a built-in client.
    pub(crate) fn check_client_text(&self, text: &str) -> Result<(), String> {
        Names { scope: Scope::Run, variables: &self.variable_names(), kinds: &[] }.check(text)
    }

    /// Fills in a setting of a built-in client, for the current run.
    pub(crate) fn fill_client_text(&self, text: &str) -> String {
        self.client_values().fill(text)
    }

    fn variable_names(&self) -> Vec<&str> {
        self.description.lifecycle.variables.keys().map(String::as_str).collect()
    }

    fn client_key(&self, name: &str) -> Option<&ClientKey> {
        self.description.protocol.as_ref()?.get(name)
    }

    /// Returns the variables of `environment` that commands of this scope lack, each with a sentence that says why.
    fn unset_variables(&self, scope: Scope) -> Vec<(&str, String)> {
        let names = Names { scope, variables: &self.variable_names(), kinds: &[] };
        let mut unset = Vec::new();
        for (name, value) in &self.description.main().environment {
            // With a variable such as `HOME`, these commands are meant to keep the value of the harness.
            if let Some(lacking) = names.lacking(value)
                && std::env::var_os(name).is_none()
            {
                let why = format!(
                    "`environment.{name}` is set only for commands that have {lacking}; `harness help system-file` lists them"
                );
                unset.push((name.as_str(), why));
            }
        }
        unset
    }

    /// Returns a warning for each text that means something else than it seems to.
    pub(in super::super) fn misleading_texts(&self) -> Vec<String> {
        let mut warnings = Vec::new();
        for file in self.description.kinds.iter().flat_map(|kind| &kind.files) {
            if let Some(number) = template::line_with_unrepeated_text(&file.text) {
                warnings.push(format!(
                    "line {number} of `{}`: the text beside the list is written only once; to repeat it for each node, move it into the braces",
                    file.path.display()
                ));
            }
        }
        warnings
    }

    /// Checks that each command has the placeholders of the `environment` variables that it reads.
    pub(in super::super) fn check_environment(&self) -> Result<(), String> {
        let file = &self.description;
        for (key, command, scope) in [
            ("start", Some(&file.main().start), Scope::Node),
            ("restart", file.main().restart.as_ref(), Scope::Node),
            ("prepare", file.main().prepare.as_ref(), Scope::Node),
            ("setup", file.lifecycle.setup.as_ref(), Scope::Cluster),
            ("client", file.client.as_ref(), Scope::Run),
            ("programs.workload", file.programs.workload.as_ref(), Scope::Run),
            ("programs.check", file.programs.check.as_ref(), Scope::Run),
        ] {
            for (name, why) in self.unset_variables(scope) {
                if command.is_some_and(|command| command.needs_variable(name)) {
                    return Err(format!("`{key}` reads `${name}`, but {why}"));
                }
            }
        }
        Ok(())
    }

    /// Adds a hint to a failed start that names a variable which clients lack. The file cannot show what a program reads.
    pub fn explain_unset(&self, mut failure: Failure) -> Failure {
        for (name, why) in self.unset_variables(Scope::Run) {
            let mut lines = failure.details.iter().chain([&failure.message]);
            if lines.any(|line| template::has_word(line, name)) {
                failure.hints.insert(0, why);
            }
        }
        failure
    }

    /// Makes all keys that a run may need, so that the run masks them.
    pub(in super::super) fn make_keys(&self) -> Result<(), String> {
        if !self.has_certificates {
            return Ok(());
        }
        let count = self.description.count().unwrap_or_default().max(MAX_CHOSEN_NODES);
        for node in (1..=count).map(NodeId) {
            Authority::get()?.key(&node.to_string())?;
        }
        Authority::get()?.key(CLIENT).map(drop)
    }

    /// Gives the clients the shared folder of the run that begins. `data` is the data folder of any node.
    pub fn begin_run(&self, data: &Path) {
        *self.shared.lock() = Some(shared_folder(data));
    }

    /// Returns the certificate of the authority, and the certificate and key of the clients. With `spec`, also returns
    /// those of that node. Empty if the file uses no certificates.
    pub fn certificates(&self, spec: Option<&NodeSpec>) -> Result<Vec<NodeFile>, String> {
        if !self.has_certificates {
            return Ok(Vec::new());
        }
        let file = |name, text| NodeFile { is_data: false, path: path_of(name), text };
        let authority = Authority::get()?;
        let user = self.client_key("user").and_then(|key| self.filled_text(key));
        let user = user.unwrap_or_else(|| CLIENT.to_owned());
        let key = authority.key(CLIENT)?;
        let mut files = vec![
            file("authority", authority.certificate.clone()),
            file("client_certificate", authority.sign(&key, &user, Vec::new())?),
            file("client_key", key.serialize_pem()),
        ];
        if let Some(spec) = spec {
            let hosts = self.certified_hosts(spec);
            let node = spec.node.to_string();
            let key = authority.key(&node)?;
            files.push(file("certificate", authority.sign(&key, &node, hosts)?));
            files.push(file("private_key", key.serialize_pem()));
        }
        Ok(files)
    }

    /// Returns the names and addresses for which the certificate of a node is valid, sorted and without duplicates.
    fn certified_hosts(&self, spec: &NodeSpec) -> Vec<String> {
        let values = self.node_values(spec);
        let hosts = ["{node}", "{address}", "{known_as}", "localhost", "127.0.0.1"];
        let mut hosts = BTreeSet::from(hosts.map(|host| values.fill(host)));
        if let Some(name) = self.client_key("tls").and_then(|tls| tls.get("name")) {
            hosts.extend(self.filled_text(name));
        }
        Vec::from_iter(hosts)
    }

    /// Returns the value of a key of `client` with its placeholders filled in. `None` if the value is no text.
    fn filled_text(&self, key: &ClientKey) -> Option<String> {
        Some(self.file_values().fill(key.value.as_str()?))
    }
}

/// Returns the path of the file that a placeholder names, below the folder of a node or of the clients.
fn path_of(placeholder: &str) -> PathBuf {
    format!("certificates/{placeholder}.pem").into()
}

#[cfg(test)]
mod tests {
    use super::super::tests::lifecycle;
    use super::*;
    use crate::samples::spec;

    #[test]
    fn older_files_keep_their_variables_and_escapes() {
        let text =
            "start = ['go', '{certificate}', '{{authority}}']\nvariables.certificate = 'mine'";
        let old = lifecycle(&format!("{text}\nsetup = 'go $HARNESS_CLIENT_KEYS'"), &[]);
        assert_eq!(old.start(&spec(1)).args, ["mine", "{authority}"]);

        let mixed = lifecycle(&format!("{text}\nsetup = 'go $HARNESS_CLIENT_KEY'"), &[]);
        assert!(mixed.has_certificates, "`HARNESS_CLIENT_KEY` names a file that the run makes");
        assert_eq!(mixed.start(&spec(1)).args[0], "mine");
    }

    #[test]
    fn a_text_that_keeps_a_surprising_meaning_gets_a_warning() {
        for (keys, expected) in [
            // The text beside the list would appear on only one of its lines.
            ("files.a = 'peer {each:{node}}'", "line 1 of `a`"),
            ("files.a = \"b:\\n- {each:{node}}:1\"", "line 2 of `a`"),
            // Indentation and a dash are repeated, and brackets enclose the whole list.
            ("files.a = '  - {each:{node}:1}'", "none"),
            ("files.a = 'b = [{each:{number},}] {all:{node}}'", "none"),
        ] {
            let warning = lifecycle(&format!("start = 'go'\n{keys}"), &[]).misleading_texts().pop();
            assert!(warning.as_deref().unwrap_or("none").starts_with(expected), "{warning:?}");
        }
    }

    #[test]
    fn a_command_cannot_read_a_variable_that_it_lacks() {
        let keys = "start = 'go $OWN'\nenvironment = { OWN = '{folder}', ALL = '{shared}' }";
        let file = |setup| lifecycle(&format!("{keys}\nsetup = '{setup}'"), &[]);
        for setup in ["go $OWN/a", "go ${OWN}"] {
            assert!(file(setup).check_environment().unwrap_err().contains("have `{folder}`"));
        }
        for setup in ["go $ALL $OWNER OWN", "go ${OWN:-a}", "OWN=a; go $OWN"] {
            assert_eq!(file(setup).check_environment(), Ok(()), "{setup}");
        }

        let plain =
            lifecycle("start = 'go'\nenvironment.A = '{node}'\nprograms.check = 'go $A'", &[]);
        assert!(plain.check_environment().unwrap_err().contains("have `{node}`"));
        let failure = file("go").explain_unset(Failure::environment("KeyError: 'OWN'"));
        assert!(failure.hints[0].starts_with("`environment.OWN` is set only"));
    }
}
