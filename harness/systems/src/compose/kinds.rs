//! Sorts the services that are nodes into kinds, and completes the keys that describe these.

use super::files::Inputs;
use super::keys::Keys;
use super::{Project, ServiceConfig, nodes};
use records::values::exit::Failure;
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// The services of each kind of node.
#[derive(Default)]
pub(super) struct Kinds {
    pub(super) main: Vec<ServiceConfig>,
    pub(super) further: BTreeMap<String, Vec<ServiceConfig>>,
}

impl Kinds {
    /// Sorts the services into kinds. Each table under `kind` takes the services that it lists, or else those named
    /// after it. The key `nodes` lists the main kind; without it, the remaining kinds are guessed. `client` is the
    /// service in which the client runs.
    pub(super) fn choose(
        project: &Project,
        services: &[ServiceConfig],
        inputs: &Inputs,
        client: Option<&str>,
    ) -> Result<Self, Failure> {
        let mut kinds = Self::default();
        for (name, table) in inputs.keys.get("kind").into_iter().flat_map(super::yaml::entries) {
            let mut names = super::yaml::texts(&table["services"]);
            if names.is_empty() {
                names = services_named_after(name, services);
            }
            if names.is_empty() {
                let why = format!("`kind.{name}`: no service has this name; list its `services`");
                return Err(inputs.wrong(&why));
            }
            kinds.further.insert(name.clone(), nodes::find(project, services, &names)?);
        }

        if let Some(names) = &inputs.nodes {
            kinds.main = nodes::find(project, services, names)?;
        } else {
            let mut groups = nodes::guess(services, &kinds.all(), client)?.into_iter();
            kinds.main = groups.next().unwrap_or_default();
            for group in groups {
                let kind_name = stem(&group[0].name);
                kinds.further.entry(kind_name).or_default().extend(group);
            }
        }

        nodes::check(project, &kinds.all(), client)?;
        Ok(kinds)
    }

    /// Returns the services of all kinds, in the order of their nodes.
    pub(super) fn all(&self) -> Vec<ServiceConfig> {
        self.main.iter().chain(self.further.values().flatten()).cloned().collect()
    }

    /// Sets the keys that follow from the services. The deployment starts the containers, and never runs `start`.
    pub(super) fn complete(&self, keys: &mut Keys) {
        keys.set_default("nodes", nodes::count(&self.main).into());
        // `start` is required, so it gets the shell command `false` as a placeholder.
        keys.set_default("start", "false".into());
        if self.further.is_empty() {
            return;
        }
        let tables = self.further.iter().map(|(name, services)| {
            let own = keys.get("kind").and_then(|kinds| kinds[name].as_object());
            let mut table = own.cloned().unwrap_or_default();
            table.remove("services");
            table.insert("nodes".to_owned(), nodes::count(services).into());
            table.insert("start".to_owned(), json!("false"));
            (name.clone(), Value::Object(table))
        });
        keys.replace("kind", Value::Object(tables.collect()));
        keys.set_default("main_kind", stem(&self.main[0].name).into());
    }
}

/// Returns the names of the services that have `kind` as their stem, in the order of the nodes.
fn services_named_after(kind: &str, services: &[ServiceConfig]) -> Vec<String> {
    let named = services.iter().filter(|service| stem(&service.name) == kind);
    nodes::in_order(named.collect()).iter().map(|service| service.name.clone()).collect()
}

/// Returns the name of a service without its number, in the letters that the name of a kind may have.
fn stem(service: &str) -> String {
    let stem = service.trim_end_matches(|c: char| !c.is_ascii_alphabetic());
    super::system::plain_name(if stem.is_empty() { service } else { stem })
}
