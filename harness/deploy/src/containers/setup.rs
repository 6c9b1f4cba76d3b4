//! The steps from a compose file to containers that are ready to start.

use super::docker::{Docker, Inspected, RestartPolicy};
use super::hooks::Hooks;
use super::images::Recreation;
use super::labels::{self, Owner};
use super::launcher::{ContainerLauncher, LaunchDetails};
use super::layout::{Layout, Neighbours, aliases};
use super::override_file::Override;
use super::removal::Removal;
use super::supervision::ProjectSupervisor;
use super::{container, creation, disk_obstacle, instrumented, subnets, volumes};
use crate::assertions::{self, STOP_FAULTS};
use crate::launcher::{DiskSet, OnWait};
use crate::supervisor::Supervisor;
use crate::traffic::{self, Helper, Role, Traffic, Uplinks};
use crate::{DeployError, DeploySettings};
use history::NodeId;
use parking_lot::Mutex;
use records::values::exit::Failure;
use records::values::seed::Seed;
use records::{ResultsError, RunFolder, write_unmasked};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use systems::compose::{ComposeContainer, Project};

/// A project whose containers exist, and have not been started.
pub(super) struct Created {
    pub(super) launcher: ContainerLauncher,
    pub(super) traffic: Arc<dyn Traffic>,
    /// The restart policy that the file gives each container.
    pub(super) policies: Vec<RestartPolicy>,
}

/// What all steps work from.
struct Setup<'a> {
    project: &'a Project,
    settings: &'a DeploySettings,
    folder: RunFolder,
    owner: Owner,
    layout: Layout,
    /// How long the hooks of one start may take.
    hook_limit: Duration,
}

/// Creates the project.
pub(super) fn create(
    project: &Project,
    supervisor: Supervisor,
    settings: &DeploySettings,
    hook_limit: Duration,
    on_wait: OnWait<'_>,
) -> Result<Created, Failure> {
    let docker = Docker::default();
    let folder =
        settings.folder.as_ref().ok_or_else(|| Failure::usage("containers need a run folder"))?;
    let folder = RunFolder::open(folder.root())?;
    let unknown = |error| Failure::environment(format!("the run cannot be given a name: {error}"));
    let owner = Owner::current().map_err(unknown)?;
    let random = Seed::draw().map_err(unknown)?;

    let mut reservations = Vec::new();
    let neighbours = Neighbours {
        routes: subnets::routes(&fs::read_to_string("/proc/net/route").unwrap_or_default()),
        networks: subnets::of_engine(&docker).map_err(Failure::environment)?,
        reserve: &mut |subnet| {
            subnets::reserve(subnet).map(|reservation| reservations.push(reservation)).is_some()
        },
    };
    let layout = Layout::new(project, random.0, neighbours)?;

    let disks = if supervisor.disks().is_some() {
        settings.nodes.values().map(|paths| paths.data.clone()).collect()
    } else {
        Vec::new()
    };
    // The removal is registered before anything exists. It is unsettled until Compose has ended,
    // because requests of Compose may still create things.
    let removal = Removal { project: Some(layout.name.clone()), is_unsettled: true, disks };
    supervisor.run_at_end(removal.arguments()).map_err(DeployError::from)?;

    let supervisor = ProjectSupervisor {
        process: supervisor,
        docker,
        removal,
        reservations: Mutex::new(reservations),
    };
    Setup { project, settings, folder, owner, layout, hook_limit }.create(supervisor, on_wait)
}

impl Setup<'_> {
    /// Creates the disks, networks and containers, checks what Compose has made, and builds the launcher.
    fn create(
        &self,
        mut supervisor: ProjectSupervisor,
        on_wait: OnWait<'_>,
    ) -> Result<Created, Failure> {
        let Self { project, settings, owner, layout, .. } = self;
        let disks = DiskSet::new(&supervisor.process, &*settings.system, &settings.nodes)
            .map_err(DeployError::Disk)?;
        let uplinks = self.uplinks(&supervisor.docker)?;
        let shared = self.shared_folders()?;
        let volumes = self.volume_folders(&supervisor)?;

        let owner = &owner.with_device(uplinks.devices().first());
        let devices = &uplinks.devices().to_vec();
        let libraries = BTreeMap::new();
        let file = Override { project, layout, owner, devices, shared, volumes, libraries };
        let traffic = self.traffic(uplinks)?;
        let mut found = self.create_containers(&supervisor, file, on_wait)?;

        // Compose has ended, so a removal need no longer wait for its requests.
        supervisor.removal.is_unsettled = false;
        supervisor.process.run_at_end(supervisor.removal.arguments()).map_err(DeployError::from)?;

        creation::check_networks(project, layout, &found)?;
        creation::check_mounts(project, &found)?;
        creation::adjust(&supervisor.docker, project, layout, &found)
            .map_err(Failure::environment)?;

        // A run with a variant has upgrades, which replace containers. Only the name of a container
        // stays the same, so it serves as the ID.
        if settings.node.variant.is_some() {
            for (container, inspected) in &mut found {
                inspected.id = layout.container_name(project, container);
            }
        }
        for (container, inspected) in &found {
            project.set_id(container.clone(), inspected.id.clone());
        }

        let policies =
            found.values().map(|inspected| inspected.host_config.restart_policy.clone()).collect();
        let containers = found
            .iter()
            .map(|(container, inspected)| self.container(container, inspected))
            .collect();
        let wiring = self.wiring(&found);

        let copied = super::side_by_side(found.keys().zip(&wiring), |(container, details)| {
            details.hooks.copy_files().map_err(|why| {
                Failure::environment(format!(
                    "the container {container} cannot get its `secrets` and `configs`: {why}"
                ))
            })
        });
        copied.into_iter().collect::<Result<(), _>>()?;

        let launcher = ContainerLauncher::new(supervisor, disks, containers, wiring);
        *launcher.recreation.lock() =
            Some(Recreation { folder: self.folder.clone(), name: layout.name.clone() });
        Ok(Created { launcher, traffic, policies })
    }

    /// Lets Compose create the containers, and create again those that turn out to need another library.
    fn create_containers(
        &self,
        supervisor: &ProjectSupervisor,
        mut file: Override<'_>,
        on_wait: OnWait<'_>,
    ) -> Result<BTreeMap<ComposeContainer, Inspected>, Failure> {
        let Self { project, folder, layout, .. } = self;
        let create = |file: &Override<'_>| {
            write_unmasked(&folder.compose_override(), &file.text())?;
            creation::compose_up(supervisor, project, &layout.name, folder, &[], on_wait)?;
            creation::find(&supervisor.docker, layout).map_err(Failure::environment)
        };
        let found = create(&file)?;
        let services = instrumented::services(&supervisor.docker, &found)?;
        if services.is_empty() {
            return Ok(found);
        }
        instrumented::write_replacement(&folder.sdk_library())?;
        file.libraries = services.into_iter().map(|name| (name, folder.sdk_library())).collect();
        create(&file)
    }

    fn node_of(&self, container: &ComposeContainer) -> Option<NodeId> {
        self.project
            .nodes
            .iter()
            .find(|(_, candidate)| *candidate == container)
            .map(|(node, _)| *node)
    }

    /// Returns the options of `docker` that mark a container as one of this run.
    fn labels(&self) -> [String; 2] {
        [
            format!("--label={}={}", labels::RUN, self.layout.name),
            format!("--label={}={}", labels::OWNER, self.owner),
        ]
    }

    /// Creates the parent devices of the networks.
    fn uplinks(&self, docker: &Docker) -> Result<Uplinks, Failure> {
        let [run_label, owner_label] = self.labels();
        let run = |args: &[OsString]| {
            let args: Vec<_> = args.iter().map(|arg| arg.to_string_lossy()).collect();
            let words = ["run", "--rm", &run_label, &owner_label]
                .into_iter()
                .chain(args.iter().map(AsRef::as_ref));
            docker.call(&words.collect::<Vec<_>>()).map(drop)
        };
        let program = std::env::current_exe().map_err(|error| {
            Failure::environment(format!("the harness cannot find its own program: {error}"))
        })?;
        // Without the right to create devices, a helper container does it. Any image will do.
        let image = self.project.services.values().next().map_or("", |service| &service.image);
        Ok(Uplinks::create(
            self.layout.networks.len(),
            &Helper { program: &program, image, run: &run },
        )?)
    }

    /// Connects the uplinks to the packet network, with the role, addresses and names of each container.
    fn traffic(&self, uplinks: Uplinks) -> Result<Arc<dyn Traffic>, Failure> {
        let describe = |(container, addresses): (&ComposeContainer, &BTreeMap<String, _>)| {
            let role = match self.node_of(container) {
                Some(node) => Role::Node(node),
                None if self.project.client_service.as_ref() == Some(&container.service) => {
                    Role::Client
                }
                None => Role::Service,
            };
            let addresses = addresses.iter().map(|(key, address)| {
                let mut names = aliases(self.project, container, key);
                names.push(self.layout.container_name(self.project, container));
                (*address, names)
            });
            traffic::Container { role, addresses: addresses.collect() }
        };
        let connected = self.layout.addresses.iter().filter(|(_, addresses)| !addresses.is_empty());
        let containers: Vec<_> = connected.map(describe).collect();
        let subnets: Vec<_> = self.layout.networks.values().map(|network| network.subnet).collect();
        Ok(uplinks.connect(&subnets, &containers, self.settings)?)
    }

    /// Creates the folder of each container, and returns the path that each service mounts.
    fn shared_folders(&self) -> Result<BTreeMap<&str, PathBuf>, Failure> {
        create_folder(&self.folder.containers(), 0o755)?;
        for container in self.layout.addresses.keys() {
            let folder = self.folder.container_assertions(&container.to_string());
            // Any user of the container may write there, but no other user of this machine can reach it.
            create_folder(folder.parent().unwrap_or(&folder), 0o700)?;
            create_folder(&folder, 0o777)?;
            let program = folder.join(STOP_FAULTS);
            assertions::write_stop_faults(&program).map_err(ResultsError::io("write", &program))?;
        }
        let mut shared = BTreeMap::new();
        for (name, service) in &self.project.services {
            let first = ComposeContainer { service: name.clone(), replica: 1 };
            let mut path = self.folder.container_assertions(&first.to_string());
            if service.replicas > 1 {
                // Replicas mount one link, which the launcher points at the replica that starts.
                let link = self.folder.replica_link(name);
                std::os::unix::fs::symlink(&path, &link)
                    .map_err(ResultsError::io("create", &link))?;
                path = link;
            }
            shared.insert(name.as_str(), path);
        }
        Ok(shared)
    }

    /// Creates the folders of the nodes' volumes, if the engine can use them.
    ///
    /// Returns the folder of each volume. A run with simulated disks fails if the engine cannot use such folders, or
    /// if a node has no volume of its own.
    fn volume_folders(
        &self,
        supervisor: &ProjectSupervisor,
    ) -> Result<BTreeMap<&str, PathBuf>, Failure> {
        let mut folders = BTreeMap::new();
        let owners = volumes::of_nodes(self.project);
        let obstacle = disk_obstacle();

        if supervisor.process.disks().is_some() {
            let without_volume = self
                .project
                .nodes
                .iter()
                .find(|(node, _)| !owners.values().any(|owner| owner == *node));
            let without_volume = without_volume
                .map(|(_, container)| format!("{container} has no named volume of its own"));
            if let Some(why) = obstacle.clone().or(without_volume) {
                return Err(Failure::environment(format!("disk faults are not possible: {why}"))
                    .hint("choose other faults with `--faults`"));
            }
        }

        if obstacle.is_some() {
            return Ok(folders);
        }

        for (key, node) in owners {
            let path = self.folder.node_data(node).join(key);
            create_folder(&path, 0o755)?;
            folders.insert(key, path);
        }
        Ok(folders)
    }

    fn container(
        &self,
        container: &ComposeContainer,
        inspected: &Inspected,
    ) -> container::Container {
        let name = container.to_string();
        let node = self.node_of(container);
        container::Container {
            service: container.service.clone(),
            node,
            is_driver: self.project.drivers.contains(&container.service),
            folder: self.folder.container_assertions(&name),
            log: node.map_or_else(
                || self.folder.container_log(&name),
                |node| self.folder.node_log(node),
            ),
            id: inspected.id.clone(),
            name,
        }
    }

    /// Returns a container's hooks, with the options that put a `pre_start` hook into the container's networks.
    fn hooks(&self, container: &ComposeContainer, inspected: &Inspected) -> Hooks {
        let Self { project, layout, .. } = self;
        let service = &project.services[&container.service];
        let mut provisions = service.provisions.clone();
        // A hook that runs once for the whole service runs with the first replica.
        provisions.pre_start.retain(|hook| hook.is_per_replica || container.replica == 1);

        let mut options = self.labels().to_vec();
        // The hook's container is created in the first network, and connected to the others afterwards.
        let mut network_keys = layout.addresses[container].keys();
        match network_keys.next() {
            Some(key) => {
                options.push(format!("--network={}", layout.name_of(key)));
                options.extend(layout.endpoint_options(project, container, key, "--network-alias"));
                options.extend(
                    layout.name_server(container).map(|address| format!("--dns={address}")),
                );
            }
            None if service.shares_network_of.is_some() => {
                options.push(format!("--network={}", inspected.host_config.network_mode));
            }
            None => options.push("--network=none".to_owned()),
        }

        let connect_arguments = |key: &String| {
            [layout.endpoint_options(project, container, key, "--alias"), vec![layout.name_of(key)]]
                .concat()
        };
        Hooks {
            docker: Docker::default(),
            id: inspected.id.clone(),
            provisions,
            image: service.image.clone(),
            options,
            networks: network_keys.map(connect_arguments).collect(),
            log: self.folder.container_log(&format!("{container}.hooks")),
            limit: self.hook_limit,
        }
    }

    /// Returns what the launcher must know of each container, in the order of `found`.
    fn wiring(&self, found: &BTreeMap<ComposeContainer, Inspected>) -> Vec<LaunchDetails> {
        let replicated = self.project.services.iter().filter(|(_, service)| service.replicas > 1);
        let links: BTreeMap<_, _> = replicated
            .map(|(name, _)| (name, Arc::new(Mutex::new(self.folder.replica_link(name)))))
            .collect();
        let wire = |(container, inspected): (&ComposeContainer, &Inspected)| {
            let addresses = self.layout.addresses[container].iter();
            LaunchDetails {
                stop_signal: inspected
                    .config
                    .stop_signal
                    .clone()
                    .filter(|signal| !signal.is_empty()),
                addresses: addresses
                    .map(|(key, address)| (self.layout.name_of(key), *address))
                    .collect(),
                link: links.get(&container.service).cloned(),
                hooks: Arc::new(self.hooks(container, inspected)),
            }
        };
        found.iter().map(wire).collect()
    }
}

fn create_folder(path: &Path, mode: u32) -> Result<(), ResultsError> {
    let created = fs::create_dir_all(path)
        .and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)));
    created.map_err(ResultsError::io("create", path))
}
