//! Reads what Compose gives a container only when it starts it: files without a source on the machine, and hooks. A run
//! starts its containers without Compose, so the deployment has to provide these.

use super::resolved::{self, refusal};
use super::yaml::{entries, items, text, texts};
use super::{Compose, Hook, InlineFile, Project, Provisions};
use crate::call;
use records::values::exit::Failure;
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

/// The keys that grant files to a service, each with the folder of a relative target.
const GRANTS: [(&str, &str); 2] = [("secrets", "/run/secrets"), ("configs", "/")];
/// How long Compose may take to print its variables.
const READ_LIMIT: Duration = Duration::from_secs(60);

/// Adds the files and hooks to each service of the project.
pub(super) fn read(resolved: &Value, project: &mut Project) -> Result<(), Failure> {
    let granted = project.services.keys().flat_map(|name| grants(resolved, name));
    let variable_names =
        Vec::from_iter(granted.filter_map(|grant| text(&grant.source["environment"])));
    let variables = variables(&project.compose, &variable_names)?;

    let mut all_provisions = Vec::new();
    for name in project.services.keys() {
        let keys = &resolved["services"][name];
        let hooks = |key: &str, inherited: &Value| {
            items(&keys[key]).map(|entry| hook(entry, inherited)).collect()
        };
        let files = inline_files(name, resolved, project, &variables)?;
        all_provisions.push(Provisions {
            files,
            // Only a `pre_start` hook needs the service's variables, because it runs in a new container.
            pre_start: hooks("pre_start", &keys["environment"]),
            post_start: hooks("post_start", &Value::Null),
            pre_stop: hooks("pre_stop", &Value::Null),
        });
    }

    for (service, provisions) in project.services.values_mut().zip(all_provisions) {
        service.provisions = provisions;
    }
    Ok(())
}

/// Returns the secrets and configs that must be copied into the containers of the service `name`.
fn inline_files(
    name: &str,
    resolved: &Value,
    project: &Project,
    variables: &BTreeMap<String, String>,
) -> Result<Vec<InlineFile>, Failure> {
    let mut files = Vec::new();
    for grant in grants(resolved, name) {
        let refuse = |why: String| {
            let why =
                format!("service `{name}` cannot get `{}` of `{}`: {why}", grant.name, grant.key);
            refusal(project, &[grant.key, &grant.name], &why)
                .hint("Compose 2 or later mounts an entry that has `file: PATH`")
        };
        let content = grant.content(variables, project.compose.is_legacy).map_err(refuse)?;
        // Without content to copy, Compose mounts the file itself.
        let Some(content) = content else { continue };
        if resolved["services"][name]["read_only"] == true {
            return Err(refuse("nothing can be copied into a `read_only` container".into()));
        }
        files.push(grant.file(content));
    }
    Ok(files)
}

/// A secret or a config that a service uses.
struct Grant<'a> {
    /// `secrets` or `configs`.
    key: &'static str,
    name: String,
    target: String,
    /// The service's entry.
    entry: &'a Value,
    /// The definition at the top of the file.
    source: &'a Value,
}

/// Returns the secrets and configs that a service uses.
fn grants<'a>(resolved: &'a Value, service: &'a str) -> impl Iterator<Item = Grant<'a>> {
    GRANTS.into_iter().flat_map(move |(key, folder)| {
        items(&resolved["services"][service][key]).filter_map(move |entry| {
            let name = text(&entry["source"]).or_else(|| text(entry))?;
            let target = Path::new(folder).join(text(&entry["target"]).unwrap_or(name.clone()));
            let target = target.display().to_string();
            let source = &resolved[key][&name];
            Some(Grant { key, name, target, entry, source })
        })
    })
}

impl Grant<'_> {
    /// Returns the bytes that must be copied into the container. `None` if Compose mounts the file.
    fn content(
        &self,
        variables: &BTreeMap<String, String>,
        is_legacy: bool,
    ) -> Result<Option<Vec<u8>>, String> {
        let stated = |key: &str| text(&self.source[key]);

        let for_swarms =
            ["driver", "template_driver"].into_iter().find(|key| stated(key).is_some());
        if let Some(key) = for_swarms {
            return Err(format!("`{key}` works only in a swarm"));
        }
        if resolved::is_external(self.source) {
            return Err("`external` works only in a swarm".to_owned());
        }

        match (stated("file"), stated("environment")) {
            // Compose 1 ignores `configs`.
            (Some(file), _) if is_legacy && self.key == "configs" => {
                std::fs::read(&file).map(Some).map_err(|error| format!("{file}: {error}"))
            }
            (Some(_), _) => Ok(None),
            (None, Some(name)) => match variables.get(&name) {
                Some(value) => Ok(Some(value.clone().into_bytes())),
                None => Err(format!("the variable `{name}` is not set")),
            },
            (None, None) => Ok(Some(stated("content").unwrap_or_default().into_bytes())),
        }
    }

    fn file(&self, content: Vec<u8>) -> InlineFile {
        let number = |key: &str| text(&self.entry[key]).and_then(|number| number.parse().ok());
        // Older versions of Compose print the mode as a decimal number, and newer ones as an octal text.
        let octal = self.entry["mode"].as_str().map(|mode| mode.trim_start_matches("0o"));
        let mode = octal.map_or(number("mode"), |mode| u32::from_str_radix(mode, 8).ok());
        InlineFile {
            target: self.target.clone(),
            content,
            mode: mode.unwrap_or(0o444),
            owner: [number("uid"), number("gid")].map(Option::unwrap_or_default),
        }
    }
}

/// Returns the values of those named variables that are set. Compose is given an extra file that refers to them, and
/// prints it resolved, so that its own rules for the environment and for files of variables apply.
fn variables(compose: &Compose, names: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    const KEY: &str = "x-harness-variables";
    if names.is_empty() {
        return Ok(BTreeMap::new());
    }

    // `${NAME+=}${NAME-}` becomes `=VALUE` if the variable is set, even to an empty value, and nothing otherwise.
    let asked =
        names.iter().map(|name| (name.clone(), json!(format!("${{{name}+=}}${{{name}-}}"))));
    let file = json!({KEY: Map::from_iter(asked)}).to_string();

    let failed = |why: String| {
        let names = names.join(", ");
        Failure::environment(format!("Compose does not tell the values of {names}: {why}"))
    };
    let mut command = compose.command();
    let output = call::feed(command.args(["-f", "-", "config"]), file.into_bytes(), READ_LIMIT);
    let output = output.map_err(|error| failed(error.to_string()))?;
    if !output.status.success() {
        return Err(failed(output.stderr.lines().last().unwrap_or_default().to_owned()));
    }

    let printed = resolved::parse(&output.stdout)?;
    let set = entries(&printed[KEY]).filter_map(|(name, value)| {
        Some((name.clone(), text(value)?.strip_prefix('=')?.to_owned()))
    });
    Ok(set.collect())
}

/// Reads the entry of a hook. Its own variables override the `inherited` ones.
fn hook(entry: &Value, inherited: &Value) -> Hook {
    let variables = entries(inherited).chain(entries(&entry["environment"]));
    let variables = variables.filter_map(|(name, value)| Some((name.clone(), text(value)?)));
    Hook {
        words: texts(&entry["command"]),
        environment: variables.collect(),
        user: text(&entry["user"]),
        folder: text(&entry["working_dir"]),
        is_privileged: entry["privileged"] == true,
        image: text(&entry["image"]),
        is_per_replica: entry["per_replica"] == true,
    }
}
