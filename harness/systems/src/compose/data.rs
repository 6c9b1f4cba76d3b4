//! Where the nodes keep their data, what follows from that for a run, and how the user's own files are kept safe.

use super::files::Inputs;
use super::resolved::refusal;
use super::{ComposeMount, ComposeService, MountSource, Project, ProtectedMount};
use records::values::exit::Failure;
use std::collections::{BTreeMap, BTreeSet};
use std::os::unix::fs::FileTypeExt;
use std::path::{Path, PathBuf};

/// Folders that are often in memory, and hold no data.
const SCRATCH: [&str; 6] = ["/tmp", "/var/tmp", "/run", "/var/run", "/dev/shm", "/var/cache"];

/// Keeps the services from changing the user's files. Refuses a writable place that may hold data, and makes every
/// other mounted file or folder read-only. With `keep_data=true`, does neither. Returns a warning that lists the
/// writable places, if any. `folders` is as for [`Storage::new`].
pub(super) fn protect(
    project: &mut Project,
    folders: &BTreeMap<String, String>,
    inputs: &Inputs,
) -> Result<Option<String>, Failure> {
    let keeps_data = inputs.keeps_data;
    let is_legacy = project.compose.is_legacy;
    let writes = Storage::new(project, folders).lasting_writes();

    let mut sentences =
        Vec::from_iter(writes.iter().map(|(name, place)| format!("`{name}` writes to {place}")));
    if let Some((name, _)) = writes.first()
        && !keeps_data
    {
        return Err(data_refusal(project, name, sentences));
    }

    let reported_places = BTreeSet::from_iter(writes.iter().map(|(_, place)| place.clone()));
    for (name, service) in &mut project.services {
        let writable = writable_binds(name, service, inputs, is_legacy);
        let paths = writable.iter().map(|mount| &mount.source);
        let unreported = paths.filter(|path| !reported_places.contains(&folder_place(path)));
        sentences.extend(unreported.map(|path| format!("`{name}` can change {}", path.display())));
        if !keeps_data {
            service.protected = writable;
        }
    }

    if sentences.is_empty() {
        return Ok(None);
    }
    let consequence = if keeps_data {
        "; the run does not undo that, and old data there can make a correct system look wrong"
    } else {
        ", so the run mounts that read-only; add `:ro` in the file, or allow writes with `-- keep_data=true`"
    };
    Ok(Some(sentences.join(", ") + consequence))
}

/// Returns the error for services that would change the user's data. `sentences` describe the writes, and the first
/// sentence is about the service `name`.
fn data_refusal(project: &Project, name: &str, mut sentences: Vec<String>) -> Failure {
    let why = format!(
        "{}: the test would change your data, and old data can make a correct system look wrong",
        sentences.remove(0)
    );
    refusal(project, &["services", name, "volumes"], &why)
        .details(sentences)
        .hint("use a named volume there, which is new in every run, or add `:ro` to a folder or volume that holds no data")
        .hint("or run anyway with `-- keep_data=true`; the harness never wipes it")
}

/// Returns the files and folders of the machine that the service `name` mounts writable, without sockets and disks.
fn writable_binds(
    name: &str,
    service: &ComposeService,
    inputs: &Inputs,
    is_legacy: bool,
) -> Vec<ProtectedMount> {
    let writable = binds(service)
        .filter(|(path, mount)| !mount.is_read_only && socket_or_disk(path).is_none());
    Vec::from_iter(writable.map(|(path, ComposeMount { target, label, .. })| {
        // Compose 1 replaces a mount only by one whose target is spelled alike.
        let end = if is_legacy && inputs.has_final_slash(name, target) { "/" } else { "" };
        let target = format!("{target}{end}");
        ProtectedMount { source: path.clone(), target, label: label.clone() }
    }))
}

/// Returns the bind mounts of a service, each with its path on the machine.
fn binds(service: &ComposeService) -> impl Iterator<Item = (&PathBuf, &ComposeMount)> {
    service.mounts.iter().filter_map(|mount| match &mount.source {
        MountSource::Bind(path) => Some((path, mount)),
        _ => None,
    })
}

fn folder_place(path: &Path) -> String {
    format!("the folder {}", path.display())
}

/// Describes a path that can be written to even through a read-only mount.
fn socket_or_disk(path: &Path) -> Option<String> {
    let kind = path.metadata().ok()?.file_type();
    let noun = if kind.is_socket() {
        "socket"
    } else if kind.is_block_device() {
        "disk"
    } else {
        return None;
    };
    Some(format!("the {noun} {}", path.display()))
}

/// The mounts that may hold the data of the nodes.
pub(super) struct Storage<'a> {
    project: &'a Project,
    /// Each mount with its service. `None` is a data folder in the container's own file system.
    mounts: Vec<(&'a str, Option<&'a ComposeMount>)>,
}

impl<'a> Storage<'a> {
    /// Collects the mounts that may hold the nodes' data. If `folders` has the data folder of a service, these are the
    /// mount that holds the folder and those below it. Otherwise any writable mount may hold data.
    pub(super) fn new(project: &'a Project, folders: &BTreeMap<String, String>) -> Self {
        let mut mounts = Vec::new();
        // The replicas of a service have the same mounts.
        for node in project.nodes.values().filter(|node| node.replica == 1) {
            let name = node.service.as_str();
            let service = &project.services[&node.service];
            match folders.get(name) {
                Some(folder) => {
                    let is_below = |mount: &&ComposeMount| {
                        mount.target != *folder && Path::new(&mount.target).starts_with(folder)
                    };
                    let below =
                        service.mounts.iter().filter(is_below).filter(|mount| may_hold_data(mount));
                    mounts.extend(below.map(|mount| (name, Some(mount))));
                    // The holder is `None` if the folder lies in the container's own file system.
                    mounts.push((name, holder(service, folder)));
                }
                None => {
                    let possible = service.mounts.iter().filter(|mount| may_hold_data(mount));
                    mounts.extend(possible.map(|mount| (name, Some(mount))));
                }
            }
        }
        Self { project, mounts }
    }

    /// Returns whether a node loses its data when it is killed.
    pub(super) fn is_in_memory(&self) -> bool {
        self.sources().any(|source| source == Some(&MountSource::Tmpfs))
    }

    /// Returns whether the data of every node lies in named volumes that the run creates, and that no other node mounts.
    pub(super) fn is_in_volumes(&self) -> bool {
        let has_mounts = |service: &str| self.mounts.iter().any(|(name, _)| *name == service);
        self.sources().all(|source| source.is_some_and(|source| self.is_private_volume(source)))
            && self.project.nodes.values().all(|node| has_mounts(&node.service))
    }

    /// Returns whether `source` is a named volume that the run creates, and that exactly one node mounts.
    fn is_private_volume(&self, source: &MountSource) -> bool {
        let is_new_volume =
            matches!(source, MountSource::Volume(_)) && self.lasting(source).is_none();
        let nodes = self.project.nodes.values().map(|node| &self.project.services[&node.service]);
        let users = nodes.filter(|node| node.mounts.iter().any(|mount| mount.source == *source));
        is_new_volume && users.count() == 1
    }

    /// Returns the services that write to a place of the user which cannot be made read-only: it holds data, or is a
    /// socket or a disk. Each item is the name of a service, and a description of the place.
    fn lasting_writes(&self) -> BTreeSet<(&'a str, String)> {
        let mut writes = BTreeSet::new();
        for (name, service) in &self.project.services {
            for path in binds(service).map(|(path, _)| path).chain(&service.devices) {
                if let Some(place) = socket_or_disk(path) {
                    writes.insert((name.as_str(), place));
                }
            }
        }
        for (name, mount) in self.data_mounts() {
            if !mount.is_read_only
                && let Some(place) = self.lasting(&mount.source)
            {
                writes.insert((name, place));
            }
        }
        writes
    }

    /// Returns the mounts that may hold data, each with its service: those of the nodes and of their dependencies, and
    /// every named volume.
    fn data_mounts(&self) -> Vec<(&'a str, &'a ComposeMount)> {
        let of_nodes =
            self.mounts.iter().filter_map(|(name, mount)| mount.map(|mount| (*name, mount)));
        let mut mounts = Vec::from_iter(of_nodes.chain(self.mounts_of_dependencies()));
        for (name, service) in &self.project.services {
            for mount in &service.mounts {
                if matches!(mount.source, MountSource::Volume(_)) {
                    mounts.push((name.as_str(), mount));
                }
            }
        }
        mounts
    }

    /// Returns the mounts that may hold data in the running services that a node needs. The folders of other services
    /// are usually source code.
    fn mounts_of_dependencies(&self) -> Vec<(&'a str, &'a ComposeMount)> {
        let nodes = BTreeSet::from_iter(self.project.nodes.values().map(|node| &node.service));
        let needed = with_dependencies(self.project, &nodes);
        let mut mounts = Vec::new();
        for (name, service) in &self.project.services {
            if needed.contains(name) && !nodes.contains(name) && !service.is_one_shot {
                let possible = service.mounts.iter().filter(|mount| may_hold_data(mount));
                mounts.extend(possible.map(|mount| (name.as_str(), mount)));
            }
        }
        mounts
    }

    fn sources(&self) -> impl Iterator<Item = Option<&MountSource>> {
        self.mounts.iter().map(|(_, mount)| mount.map(|mount| &mount.source))
    }

    /// Describes a source that belongs to the user.
    fn lasting(&self, source: &MountSource) -> Option<String> {
        match source {
            MountSource::Bind(path) => Some(folder_place(path)),
            MountSource::Volume(key) if self.project.volumes[key].is_external => {
                Some(format!("the external volume `{key}`"))
            }
            MountSource::Volume(key) if self.project.volumes[key].has_own_driver => {
                Some(format!("the volume `{key}`, which has a driver or options of its own"))
            }
            _ => None,
        }
    }
}

/// Returns the services `roots`, and all services that they depend on, directly or not.
fn with_dependencies<'a>(
    project: &'a Project,
    roots: &BTreeSet<&'a String>,
) -> BTreeSet<&'a String> {
    let mut reached = BTreeSet::new();
    let mut unvisited = Vec::from_iter(roots.iter().copied());
    while let Some(name) = unvisited.pop() {
        if let Some(service) = project.services.get(name)
            && reached.insert(name)
        {
            unvisited.extend(service.depends_on.keys());
        }
    }
    reached
}

/// Returns the innermost mount that contains `folder`.
fn holder<'a>(service: &'a ComposeService, folder: &str) -> Option<&'a ComposeMount> {
    let above = service.mounts.iter().filter(|mount| Path::new(folder).starts_with(&mount.target));
    above.max_by_key(|mount| mount.target.len())
}

fn may_hold_data(mount: &ComposeMount) -> bool {
    !mount.is_read_only
        && match &mount.source {
            // A single file is configuration. The engine creates a missing path as a folder.
            MountSource::Bind(path) => path.is_dir() || !path.exists(),
            MountSource::Tmpfs => {
                !SCRATCH.iter().any(|scratch| Path::new(&mount.target).starts_with(scratch))
            }
            MountSource::Volume(_) | MountSource::Anonymous => true,
        }
}
