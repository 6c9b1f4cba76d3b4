//! The file that is passed to Compose after the user's own. It is JSON, which is valid YAML.
//!
//! The file leads every network to the harness, fixes the addresses, sets the labels, makes the user's files read-only,
//! and replaces each name that would be the same in another project. It holds no variable and no command of the user.
//!
//! Compose 1 replaces the whole definition of a network or a volume, where later versions merge the two.

use super::container;
use super::labels::{self, Owner};
use super::layout::{Layout, aliases};
use crate::assertions::{self, LIBRARY, SDK_FILE, STOP_FAULTS, STOP_FAULTS_VARIABLE};
use serde_json::{Map, Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use systems::compose::{ComposeContainer, ComposeService, Project};

/// Where every container finds its folder of the run.
const SHARED_FOLDER: &str = container::Container::FOLDER;

/// What the override file is made from.
pub(super) struct Override<'a> {
    pub(super) project: &'a Project,
    pub(super) layout: &'a Layout,
    pub(super) owner: &'a Owner,
    /// The parent device of each network, in the order of the layout.
    pub(super) devices: &'a [String],
    /// The path that each service mounts at [`SHARED_FOLDER`].
    pub(super) shared: BTreeMap<&'a str, PathBuf>,
    /// The folders of the volumes that lie in the run folder.
    pub(super) volumes: BTreeMap<&'a str, PathBuf>,
    /// The file that replaces [`LIBRARY`], for each service that has this library.
    pub(super) libraries: BTreeMap<String, PathBuf>,
}

impl Override<'_> {
    /// Returns the text of the file.
    pub(super) fn text(&self) -> String {
        let services = self.project.services.iter();
        let services: Map<_, _> =
            services.map(|(name, service)| (name.clone(), self.service(name, service))).collect();
        let mut file =
            json!({"services": services, "networks": self.networks(), "volumes": self.volumes()});
        if let Some(version) = &self.project.compose.file_version {
            file["version"] = json!(version);
        }
        // Compose would read a single `$` in a path as a variable.
        format!("{file:#}\n").replace('$', "$$")
    }

    fn labels(&self) -> Value {
        json!({labels::RUN: self.layout.name, labels::OWNER: self.owner.to_string()})
    }

    /// Returns the entry that Compose merges into the user's definition of a service.
    fn service(&self, name: &str, service: &ComposeService) -> Value {
        let mut entry = json!({
            "image": service.image,
            "labels": self.labels(),
            "environment": {STOP_FAULTS_VARIABLE: format!("{SHARED_FOLDER}/{STOP_FAULTS}")},
            "volumes": self.mounts(name, service),
        });
        for (variable, value) in assertions::variables(&Path::new(SHARED_FOLDER).join(SDK_FILE)) {
            entry["environment"][variable] = json!(value);
        }

        let first = ComposeContainer { service: name.to_owned(), replica: 1 };
        if service.container_name.is_some() {
            entry["container_name"] = json!(self.layout.container_name(self.project, &first));
        }
        if let Some(address) = self.layout.name_server(&first) {
            entry["dns"] = json!([address]);
        }

        // The images have been fetched and recorded.
        if service.pull_policy.is_some() {
            entry["pull_policy"] = json!("never");
        }
        if service.has_log_server {
            entry["logging"] = json!({"driver": "json-file"});
        }

        // Compose 1 would wait for a condition even though it starts nothing.
        if self.project.compose.is_legacy {
            for other in service.depends_on.keys() {
                entry["depends_on"][other] = json!({"condition": "service_started"});
            }
        }

        // The file cannot give replicas different addresses, so they are connected anew after their creation.
        if service.replicas == 1
            && let Some(addresses) = self.layout.addresses.get(&first)
        {
            for (key, address) in addresses {
                entry["networks"][key] =
                    json!({"ipv4_address": address, "aliases": aliases(self.project, &first, key)});
            }
        }

        entry
    }

    /// Returns the mounts of a service: its folder of the run, the user's files as read-only, and the replaced library.
    fn mounts(&self, name: &str, service: &ComposeService) -> Vec<Value> {
        let shared = self.shared.get(name).map(|path| path.to_string_lossy());
        let mut mounts = vec![json!({"type": "bind", "source": shared, "target": SHARED_FOLDER})];
        // An entry replaces the one with the same target.
        mounts.extend(service.protected.iter().map(|mount| json!(mount.entry())));
        if let Some(path) = self.libraries.get(name) {
            let path = path.to_string_lossy();
            mounts.push(
                json!({"type": "bind", "source": path, "target": LIBRARY, "read_only": true}),
            );
        }
        mounts
    }

    /// Returns the entries that make each network a macvlan on its device of the harness.
    fn networks(&self) -> Map<String, Value> {
        let networks = self.layout.networks.iter().zip(self.devices);
        let entries = networks.map(|((key, network), device)| {
            let mut entry = json!({
                "name": self.layout.name_of(key),
                "labels": self.labels(),
                "driver": "macvlan",
                "driver_opts": {"parent": device, "macvlan_mode": "vepa"},
                "internal": self.project.networks[key].is_internal,
                "enable_ipv6": false,
            });
            let subnet = network.subnet.to_string();
            // A merge might list a subnet of the file twice.
            if self.project.compose.is_legacy
                || !self.project.networks[key].subnets.contains(&subnet)
            {
                entry["ipam"] = json!({"config": [{"subnet": subnet, "gateway": network.gateway}]});
            }
            (key.clone(), entry)
        });
        entries.collect()
    }

    /// A volume with a driver of its own is left as it is, because its options may hold passwords.
    fn volumes(&self) -> Map<String, Value> {
        let volumes = self.project.volumes.iter();
        let entries = volumes
            .filter(|(_, volume)| !volume.is_external && !volume.has_own_driver)
            .map(|(key, _)| {
                let mut entry = json!({"name": self.layout.name_of(key), "labels": self.labels()});
                if let Some(folder) = self.volumes.get(key.as_str()) {
                    entry["driver"] = json!("local");
                    entry["driver_opts"] =
                        json!({"type": "none", "o": "bind", "device": folder.to_string_lossy()});
                }
                (key.clone(), entry)
            });
        entries.collect()
    }
}
