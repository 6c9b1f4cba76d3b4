//! How a built-in system recognises its own servers among the services, and lends them its client.

use super::resolved::has_health_check;
use super::yaml::{entries, items, text, texts};
use super::{ComposeService, MountSource};
use crate::{Catalog, Selection, System, Timing};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

/// Programs and shell words that only start the program after them.
const WRAPPERS: [&str; 10] =
    ["exec", "env", "sh", "bash", "ash", "tini", "dumb-init", "then", "do", "else"];
/// Programs that take a user, and then start a program.
const USER_WRAPPERS: [&str; 2] = ["gosu", "su-exec"];

/// What a built-in system offers for containers.
#[derive(Clone, Copy)]
pub struct Recognizer {
    /// The name of the server's program.
    pub program: &'static str,
    /// The usual images, without registry and tag. Their entry points start the server.
    pub images: &'static [&'static str],
    /// Returns the adapter for these nodes, which it may reorder. The error says why its client cannot be used.
    pub adapt: fn(&mut [ServiceConfig], &Selection) -> Result<Adapter, String>,
}

impl Recognizer {
    pub fn knows(&self, service: &ServiceConfig) -> bool {
        let (image, _) = service.image_parts();
        service.programs().contains(self.program)
            || self.images.contains(&image) && !service.has_own_program
    }
}

/// A built-in system that was set up for the containers of a compose file.
pub struct Adapter {
    /// Provides the client, the probe and the claims. It starts no node.
    pub system: Box<dyn System + Send>,
    pub port: u16,
    /// Where each service keeps its data, if that is known.
    pub data: BTreeMap<String, String>,
    /// The timing that the file sets.
    pub timing: Option<Timing>,
}

/// What the containers of a service run, from the file and the image together. It may hold passwords, so it is not
/// `Debug`.
#[derive(Clone)]
pub struct ServiceConfig {
    pub name: String,
    pub service: ComposeService,
    /// The entry point and the command. Lines for a shell are split too, and `;` stands between their commands.
    pub words: Vec<String>,
    environment: BTreeMap<String, String>,
    /// Whether the file replaces the image's program, and does not just give it options.
    has_own_program: bool,
    /// The TCP ports that the file publishes or exposes, or else those of the image.
    pub(super) ports: BTreeSet<u16>,
    /// Whether the file gives the service a port or a health check. Those of the image say nothing about one service.
    pub(super) is_declared_server: bool,
    /// The same for all services that run the same image, also if each builds it under its own name.
    pub(super) origin: String,
    /// The name of the built-in system that recognises the service as its server, and what that system offers.
    pub(super) built_in: Option<(&'static str, Recognizer)>,
    /// The path on this machine of each secret and bind mount, by its path in the container.
    files: BTreeMap<PathBuf, PathBuf>,
}

impl ServiceConfig {
    /// Warns if a sanitizer writes its reports to a file, because only the output of a container is read.
    pub(super) fn sanitizer_warning(&self) -> Option<String> {
        let mut variables = self.environment.iter();
        let (variable, _) = variables
            .find(|(name, value)| records::logs::sanitizer_log_path(name, value).is_some())?;
        Some(format!(
            "a sanitizer's reports from `{}` are not seen: remove `log_path` from `{variable}`",
            self.name
        ))
    }

    /// Merges the keys of a service in the `resolved` file with the defaults of its `image`.
    pub(super) fn new(
        name: &str,
        service: &ComposeService,
        resolved: &Value,
        image: &Value,
        catalog: Catalog,
    ) -> Self {
        let keys = &resolved["services"][name];
        let defaults = &image["Config"];

        let mut ports: BTreeSet<u16> =
            items(&keys["ports"]).chain(items(&keys["expose"])).filter_map(tcp_port).collect();
        // Only the file's own ports and health check count here, and not those of the image.
        let is_declared_server = !ports.is_empty() || has_health_check(keys, &Value::Null);
        if ports.is_empty() {
            let exposed = entries(&defaults["ExposedPorts"]);
            ports.extend(exposed.filter_map(|(port, _)| tcp_port(&port.as_str().into())));
        }

        let mut config = Self {
            name: name.to_owned(),
            service: service.clone(),
            words: command_line(keys, defaults),
            environment: merged_environment(keys, defaults),
            has_own_program: has_own_program(keys),
            ports,
            is_declared_server,
            origin: text(&keys["image"]).unwrap_or_else(|| keys["build"].to_string()),
            built_in: None,
            files: files(service, keys, resolved),
        };

        let systems = catalog.systems.iter();
        let mut offers =
            systems.filter_map(|system| Some((system.name(), system.profile().recognizer?)));
        config.built_in = offers.find(|(_, recognizer)| recognizer.knows(&config));
        config
    }

    /// Returns the name of the image without its registry, and its tag.
    pub(super) fn image_parts(&self) -> (&str, &str) {
        let name = self.service.image.split('@').next().unwrap_or_default();
        let name = name.rsplit('/').next().unwrap_or_default();
        name.split_once(':').unwrap_or((name, ""))
    }

    /// Returns the names of the programs that the words start.
    pub(super) fn programs(&self) -> BTreeSet<&str> {
        self.words.split(|word| word == ";").filter_map(Self::program_of).collect()
    }

    /// Returns the name of the program that one command runs behind its wrappers.
    fn program_of(command: &[String]) -> Option<&str> {
        let mut words = command.iter();
        while let Some(word) = words.next() {
            let name = word.rsplit('/').next().unwrap_or_default();
            let is_skipped =
                WRAPPERS.contains(&name) || name.contains("entrypoint") || word.contains('=');
            if USER_WRAPPERS.contains(&name) {
                // Skip the user, as in `gosu USER PROGRAM`.
                words.next();
            } else if let Some(letters) = word.strip_prefix('-') {
                // Only `--` and the usual options of a shell, as in `sh -euxc`, may precede the program.
                if !letters.chars().all(|c| "-celux".contains(c)) {
                    return None;
                }
            } else if !is_skipped {
                return Some(name);
            }
        }
        None
    }

    /// Returns the program with its script and subcommand: the words before the first option, address or number.
    pub(super) fn subcommand(&self) -> &[String] {
        let is_wrapper = |word: &&String| {
            let name = word.rsplit('/').next().unwrap_or_default();
            WRAPPERS.contains(&name) || name.contains("entrypoint") || name.starts_with('-')
        };
        let wrappers = self.words.iter().take_while(is_wrapper).count();
        let words = &self.words[wrappers..];
        let is_argument = |word: &String| {
            word.starts_with('-')
                || word.contains(|c: char| c.is_ascii_digit() || ":=,;".contains(c))
        };
        // The first word is the program, even if it looks like an argument.
        let end = (1..words.len()).find(|at| is_argument(&words[*at])).unwrap_or(words.len());
        &words[..end]
    }

    /// Returns a variable that is not empty. `NAME_FILE` may name a secret that holds it, as in many images.
    pub fn variable(&self, name: &str) -> Option<String> {
        if let Some(value) = self.environment.get(name)
            && !value.is_empty()
        {
            return Some(value.clone());
        }
        let path = self.environment.get(&format!("{name}_FILE"))?;
        let content = self.read_file(Path::new(path))?;
        Some(content.trim_end_matches('\n').to_owned())
    }

    /// Reads the provided or mounted file that the container sees at the path `inside`.
    fn read_file(&self, inside: &Path) -> Option<String> {
        let inline = &self.service.provisions.files;
        if let Some(file) = inline.iter().find(|file| Path::new(&file.target) == inside) {
            return Some(String::from_utf8_lossy(&file.content).into_owned());
        }
        let (target, source) = self.files.iter().rfind(|(at, _)| inside.starts_with(at))?;
        let path = source.iter().chain(inside.strip_prefix(target).ok()?).collect::<PathBuf>();
        records::values::settings_file::read_settings(&path).ok()
    }

    /// Returns the last value of an option, given as `OPTION=VALUE` or `OPTION VALUE`. An option without a value has
    /// an empty one.
    pub fn option(&self, option: &str) -> Option<String> {
        self.words.iter().enumerate().rev().find_map(|(at, word)| {
            match word.strip_prefix(option)? {
                "" => {
                    let next = self.words.get(at + 1).filter(|next| !next.starts_with(['-', ';']));
                    Some(next.cloned().unwrap_or_default())
                }
                rest => rest.strip_prefix('=').map(str::to_owned),
            }
        })
    }

    /// Returns the names and fixed addresses by which other containers reach this service.
    pub fn hosts(&self) -> impl Iterator<Item = String> {
        self.service.hosts(&self.name)
    }
}

/// Returns whether the `keys` of a service name a program, as opposed to no command or only options.
fn has_own_program(keys: &Value) -> bool {
    let command = words(&keys["command"]);
    !keys["entrypoint"].is_null() || command.first().is_some_and(|word| !word.starts_with('-'))
}

/// Returns the entry point and the command, from the `keys` of a service and the `defaults` of its image.
fn command_line(keys: &Value, defaults: &Value) -> Vec<String> {
    let command = words(&keys["command"]);
    if !keys["entrypoint"].is_null() {
        return [words(&keys["entrypoint"]), command].concat();
    }
    let entrypoint = words(&defaults["Entrypoint"]);
    if command.is_empty() {
        [entrypoint, words(&defaults["Cmd"])].concat()
    } else if has_own_program(keys) {
        [entrypoint, command].concat()
    } else {
        // The command has only options. By convention, an entry point passes them on to the image's usual program.
        let usual_program = words(&defaults["Cmd"][0]);
        [entrypoint, usual_program, command].concat()
    }
}

/// Returns the variables in the `defaults` of an image, overridden by those in the `keys` of a service.
fn merged_environment(keys: &Value, defaults: &Value) -> BTreeMap<String, String> {
    let inherited = texts(&defaults["Env"]);
    let inherited = inherited.iter().filter_map(|variable| variable.split_once('='));
    let inherited = inherited.map(|(name, value)| (name.to_owned(), value.to_owned()));
    let own = entries(&keys["environment"]);
    let own = own.filter_map(|(name, value)| Some((name.clone(), text(value)?)));
    inherited.chain(own).collect()
}

/// Splits a command roughly as a shell would. That is enough to find its programs and options.
fn words(command: &Value) -> Vec<String> {
    let line = texts(command).join(" ").replace("\\\n", " ").replace(['"', '\''], "");
    let line = line.trim().replace(['\n', ';', '&', '|'], " ; ");
    line.split_whitespace().map(str::to_owned).collect()
}

/// Returns the container's port of an entry of `ports` or `expose`.
fn tcp_port(entry: &Value) -> Option<u16> {
    let short = text(&entry["target"]).or_else(|| text(entry))?;
    let port = short.rsplit(':').next()?.trim_end_matches("/tcp").parse().ok();
    if entry["protocol"] == "udp" { None } else { port }
}

/// Returns the machine's path of each secret and bind mount, by its path in the container.
fn files(service: &ComposeService, keys: &Value, resolved: &Value) -> BTreeMap<PathBuf, PathBuf> {
    let secrets = items(&keys["secrets"]).filter_map(|secret| {
        let name = text(&secret["source"])?;
        let file = text(&resolved["secrets"][&name]["file"])?;
        Some((Path::new("/run/secrets").join(text(&secret["target"]).unwrap_or(name)), file.into()))
    });
    let binds = service.mounts.iter().filter_map(|mount| match &mount.source {
        MountSource::Bind(path) => Some((PathBuf::from(&mount.target), path.clone())),
        _ => None,
    });
    secrets.chain(binds).collect()
}

#[cfg(any(test, feature = "samples"))]
impl ServiceConfig {
    /// Returns the services in a YAML mapping, whose images all have this description.
    pub fn parse_all(services: &str, image: &Value) -> Vec<Self> {
        let resolved = super::resolved::parse(&format!("services: {services}")).expect("YAML");
        let mut project = super::Project::default();
        super::resolved::read(&resolved, |_| true, &mut project).expect("services");
        project
            .services
            .iter()
            .map(|(name, service)| {
                Self::new(name, service, &resolved, image, crate::samples::NO_DRIVERS)
            })
            .collect()
    }
}
