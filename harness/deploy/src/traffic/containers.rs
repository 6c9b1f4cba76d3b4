//! Connects containers to the packet network.
//!
//! The parent devices must exist before the engine creates its networks, and the addresses of the containers are known
//! only afterwards. So there are two steps: [`Uplinks::create`] and [`Uplinks::connect`].
//!
//! This process needs no right to enter a container. Probes, readiness checks and a node's commands run on the host
//! `probes`, on which no fault acts. The proxies of built-in clients dial from there too, because they apply the faults
//! of clients themselves.

use super::Traffic;
use super::fixed::fixed_addresses;
use super::packets::PacketTraffic;
use super::proxies::base_plan;
use crate::error::DeployError;
use crate::settings::DeploySettings;
use history::NodeId;
use mechanisms::packets::{self, CLIENTS, PROBES, Subnet};
use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::io;
use std::net::Ipv4Addr;
use std::os::fd::{AsFd, AsRawFd};
use std::path::Path;
use std::sync::Arc;

/// What works where containers cannot be connected.
const INSTEAD: &str = "a system file that starts the servers as local processes needs no containers (`harness help system-file`)";
/// Where the helper's container has the harness's program, the namespace of the switch, and the machine's libraries.
const PROGRAM: &str = "/.harness/program";
const NAMESPACE: &str = "/.harness/switch";
const LIBRARIES: &str = "/.harness/lib";

/// A container whose packets are carried.
pub(crate) struct Container {
    pub(crate) role: Role,
    /// Its address in each network that it has joined, and its names there. Clients and probes dial the first address.
    pub(crate) addresses: Vec<(Ipv4Addr, Vec<String>)>,
}

/// Says which faults act on a container's packets.
pub enum Role {
    Node(NodeId),
    /// The container runs the client program.
    Client,
    /// No fault acts on the container.
    Service,
}

/// How to create devices without being root: in a short-lived container that has the right to.
pub(crate) struct Helper<'a> {
    /// The harness's own program.
    pub(crate) program: &'a Path,
    /// Any local image. None of its programs is run.
    pub(crate) image: &'a str,
    /// Runs `docker run --rm` with the run's labels and these arguments. The error is what it printed.
    pub(crate) run: &'a dyn Fn(&[OsString]) -> Result<(), String>,
}

/// The parent devices of a project's networks. They are removed when this value, or the traffic made of it, is dropped.
pub struct Uplinks(packets::Uplinks);

impl Uplinks {
    /// Creates a parent device for each of `networks` networks. If this user may not create devices, the `helper`
    /// container creates them.
    pub(crate) fn create(networks: usize, helper: &Helper<'_>) -> Result<Self, DeployError> {
        let failed = |why: String| DeployError::Namespaces(format!("{why}; {INSTEAD}"));
        let uplinks = packets::Uplinks::new(networks).map_err(|error| {
            DeployError::Namespaces(format!(
                "{}; run as root, or allow user namespaces (user.max_user_namespaces, kernel.apparmor_restrict_unprivileged_userns)",
                error.reason()
            ))
        })?;
        if uplinks.lacks_macvlan() {
            let why = "this kernel has no macvlan devices, by which containers are connected; try `sudo modprobe macvlan`";
            return Err(failed(why.to_owned()));
        }

        match packets::add_uplinks(uplinks.switch(), uplinks.devices()) {
            Ok(()) => {}
            Err(error) if error.kind() == io::ErrorKind::PermissionDenied => {
                helper.add(&uplinks).map_err(|why| {
                    failed(format!(
                        "this user may not create a network device, and a container with `--network host --cap-add NET_ADMIN` \
                         could not either ({}); run as root, with an engine on this machine that is not rootless",
                        why.trim()
                    ))
                })?;
            }
            Err(error) => return Err(failed(format!("a veth device cannot be created ({error})"))),
        }

        Ok(Self(uplinks))
    }

    /// Returns the name of each network's parent device.
    pub(crate) fn devices(&self) -> &[String] {
        self.0.devices()
    }

    /// Starts to carry the packets of these containers, which must keep their addresses. Each device has the subnet with
    /// the same index.
    pub(crate) fn connect(
        self,
        subnets: &[Subnet],
        containers: &[Container],
        settings: &DeploySettings,
    ) -> Result<Arc<dyn Traffic>, DeployError> {
        let mut nodes = BTreeMap::new();
        let mut carried = Vec::new();
        for Container { role, addresses } in containers {
            let host = match role {
                Role::Node(node) => {
                    let (first, _) = addresses.first().ok_or_else(|| {
                        DeployError::Namespaces(format!("the container of {node} is in no network"))
                    })?;
                    let ports = settings.system.profile().nodes.ports(*node);
                    // The node both listens on and advertises its first address.
                    nodes.insert(*node, fixed_addresses([*first; 2], &ports));
                    Some(*node)
                }
                Role::Client => Some(CLIENTS),
                Role::Service => None,
            };
            carried.push(packets::Container::new(host, addresses.clone()));
        }

        let base = base_plan(&Vec::from_iter(nodes.keys().copied()), settings);
        let network = self.0.start(subnets, &carried, base);
        let network = network.map_err(|error| DeployError::Namespaces(error.to_string()))?;
        Ok(Arc::new(PacketTraffic::around(Arc::new(network), nodes, &[PROBES], settings)?))
    }
}

/// Creates the uplinks to the switch whose namespace is this file. Runs in the helper's container.
pub fn add_uplinks(namespace: &Path, devices: &[String]) -> Result<(), String> {
    let switch = std::fs::File::open(namespace)
        .map_err(|error| format!("{}: {error}", namespace.display()))?;
    packets::add_uplinks(switch.as_fd(), devices).map_err(|error| error.to_string())
}

impl Helper<'_> {
    /// Creates the uplinks by running `harness uplinks` in a container.
    fn add(&self, uplinks: &packets::Uplinks) -> Result<(), String> {
        let maps = std::fs::read_to_string("/proc/self/maps").map_err(|error| error.to_string())?;
        let program = self.program.canonicalize().map_err(|error| error.to_string())?;
        let switch = format!("/proc/{}/fd/{}", std::process::id(), uplinks.switch().as_raw_fd());
        let mut arguments =
            helper_arguments(&program.to_string_lossy(), &switch, self.image, &maps);
        arguments.extend_from_slice(uplinks.devices());
        (self.run)(&Vec::from_iter(arguments.into_iter().map(OsString::from)))
    }
}

/// Returns the arguments of `docker run` for the container that runs `harness uplinks`. The caller appends the devices.
/// `program` is the path of the harness, and `switch` that of the switch's network namespace. The container gets this
/// machine's loader and libraries, so any `image` will do. They are found in `maps`, the text of `/proc/self/maps`.
fn helper_arguments(program: &str, switch: &str, image: &str, maps: &str) -> Vec<String> {
    let folders_and_names =
        maps.lines().filter_map(|line| line[line.find('/')?..].rsplit_once('/'));
    let libraries: BTreeSet<(&str, &str)> =
        folders_and_names.filter(|(_, name)| name.contains(".so")).collect();
    let folders: BTreeSet<&str> = libraries.iter().map(|(folder, _)| *folder).collect();

    // In the container, each folder of libraries is named after its position in the sorted set.
    let path_in_container =
        |folder: &str| format!("{LIBRARIES}/{}", folders.range(..folder).count());

    let mut command = Vec::new();
    if let Some((folder, loader)) = libraries.iter().find(|(_, name)| name.starts_with("ld-")) {
        let path = Vec::from_iter(folders.iter().map(|folder| path_in_container(folder))).join(":");
        command = vec![
            format!("{}/{loader}", path_in_container(folder)),
            "--library-path".to_owned(),
            path,
        ];
    }
    command.extend([PROGRAM, "uplinks", NAMESPACE].map(str::to_owned));

    let options = "--network=host --userns=host --user=0 --cap-drop=ALL --cap-add=NET_ADMIN --cap-add=DAC_OVERRIDE \
        --security-opt=label=disable --read-only --no-healthcheck --workdir=/ --env=LD_PRELOAD=";
    let mut arguments: Vec<String> = options.split_whitespace().map(str::to_owned).collect();
    let mounts = [(program, PROGRAM.to_owned()), (switch, NAMESPACE.to_owned())].into_iter();
    for (from, to) in
        mounts.chain(folders.iter().map(|folder| (*folder, path_in_container(folder))))
    {
        // The value is a line of CSV.
        let from = from.replace('"', "\"\"");
        arguments.push(format!("--mount=type=bind,\"source={from}\",target={to},readonly"));
    }

    arguments.extend([format!("--entrypoint={}", command.remove(0)), image.to_owned()]);
    [arguments, command].concat()
}

#[cfg(test)]
mod tests {
    use super::helper_arguments;

    #[test]
    fn the_helper_brings_the_loader_and_the_libraries_that_the_program_needs() {
        let tail = |maps| {
            let arguments = helper_arguments("/a,\"b\"/harness", "/proc/7/fd/9", "db:1", maps);
            let first =
                arguments.iter().position(|argument| argument.starts_with("--mount")).unwrap();
            arguments[first..].join("\n")
        };
        let mounts = r#"--mount=type=bind,"source=/a,""b""/harness",target=/.harness/program,readonly
--mount=type=bind,"source=/proc/7/fd/9",target=/.harness/switch,readonly"#;
        let fixed = "1-2 r-xp 0 fe:00 1 /a/harness\n3-4 rw-p 0 00:00 0 [heap]\n";
        let alone = "--entrypoint=/.harness/program\ndb:1\nuplinks\n/.harness/switch";
        assert_eq!(tail(fixed), format!("{mounts}\n{alone}"));
        let linked = "5-6 r-xp 0 fe:00 2 /usr/lib/ld-linux.so.2\n7-8 r-xp 0 fe:00 3 /my libs/libgcc_s.so.1\n";
        let loaded = r#"--mount=type=bind,"source=/my libs",target=/.harness/lib/0,readonly
--mount=type=bind,"source=/usr/lib",target=/.harness/lib/1,readonly
--entrypoint=/.harness/lib/1/ld-linux.so.2
db:1
--library-path
/.harness/lib/0:/.harness/lib/1
/.harness/program
uplinks
/.harness/switch"#;
        assert_eq!(tail(linked), format!("{mounts}\n{loaded}"));
    }
}
