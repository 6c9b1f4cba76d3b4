//! Reads the nodes' processes, socket holders and network namespaces from the kernel.
//!
//! The parts are read one after the other while processes run. Missing data therefore proves
//! nothing. Data that is present is reliable, because the kernel does not reuse the inode of a
//! socket. Processes that end meanwhile are skipped. It is an error if access to a process is
//! denied, or if the kernel provides no data.

use super::NodeProcess;
use super::table::{self, SocketEntry};
use history::NodeId;
use mechanisms::netns::Namespaces;
use nix::sys::stat::{fstat, stat};
use recording::ProcessStat;
use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;

/// How many ancestors of a process to check at most.
const MAX_ANCESTORS: usize = 64;

/// A network namespace, identified by its inode.
pub(super) type Network = u64;

/// The holder of a socket.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Holder {
    /// The harness: its proxies, relays, forwarded ports and clients, or a child process that
    /// belongs to no node.
    Harness,
    /// A process of a node.
    Node(NodeProcess),
    /// A descendant of an unknown node: the process has left its process group, and its parent has
    /// exited.
    Unassigned(i32),
}

/// A snapshot of the nodes' processes, sockets and networks.
#[derive(Clone, Debug, Default)]
pub(super) struct SocketSnapshot {
    /// The network of the harness.
    pub(super) harness_network: Network,
    /// The network in which each node must run. Empty if the nodes have no networks of their own.
    pub(super) node_networks: BTreeMap<NodeId, Network>,
    /// Every process of a node, with the network that it is in. This must be the node's own
    /// network, or the harness's network if the nodes share it.
    pub(super) process_networks: Vec<(NodeProcess, Network)>,
    /// The sockets in each running node's own network, or in the harness's network if the nodes
    /// share it.
    pub(super) tables: Vec<(Network, Vec<SocketEntry>)>,
    /// The holders of each socket, by inode.
    pub(super) holders: BTreeMap<u64, Vec<Holder>>,
    /// The network devices in the network of each running node.
    pub(super) devices: BTreeMap<NodeId, Vec<String>>,
}

/// A process of a node, as it was when the processes were listed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ListedProcess {
    pub(crate) node_process: NodeProcess,
    /// The process's start time, on the kernel's clock. It distinguishes processes with the same
    /// ID.
    started: u64,
}

impl ListedProcess {
    /// Returns the inodes of the sockets that the process holds. Empty if the process has ended.
    ///
    /// # Errors
    /// Access to the process is denied.
    pub(crate) fn sockets(&self) -> Result<Vec<u64>, String> {
        sockets_of(&self.node_process.pid.to_string()).map(Option::unwrap_or_default)
    }

    /// Returns a copy that describes an earlier process with the same ID.
    #[cfg(test)]
    pub(crate) fn started_earlier(self) -> Self {
        Self { started: self.started - 1, ..self }
    }

    /// Returns whether this process is still running, and its ID was not reused.
    pub(crate) fn is_still_running(&self) -> bool {
        process_info(self.node_process.pid).is_some_and(|process| process.started == self.started)
    }
}

/// Lists all processes of these nodes, for nodes that share a network. `nodes` maps each node to
/// the leader of its process group.
///
/// # Errors
/// `/proc` cannot be read.
pub(crate) fn processes(nodes: &BTreeMap<NodeId, i32>) -> Result<Vec<ListedProcess>, String> {
    let processes = all_processes()?;
    let started: BTreeMap<i32, u64> =
        processes.iter().map(|process| (process.pid, process.started)).collect();
    let node_processes = find_node_processes(nodes, &BTreeMap::new(), &processes);
    let process = |node_process: NodeProcess| {
        Some(ListedProcess { node_process, started: *started.get(&node_process.pid)? })
    };
    Ok(node_processes.into_iter().filter_map(process).collect())
}

/// Returns the inodes of the sockets that this process holds.
///
/// # Errors
/// Access to this process's own descriptors is denied.
pub(crate) fn sockets_of_this_process() -> Result<Vec<u64>, String> {
    sockets_of("self").map(Option::unwrap_or_default)
}

/// Reads the processes, sockets and networks of these nodes. `nodes` maps each node to the leader
/// of its process group. All nodes are descendants of the `supervisor`, if there is one.
///
/// # Errors
/// Says what cannot be read, as a sentence fragment.
pub(super) fn read(
    nodes: &BTreeMap<NodeId, i32>,
    namespaces: Option<&Namespaces>,
    supervisor: Option<i32>,
) -> Result<SocketSnapshot, String> {
    // A kernel without namespaces has a single network, without an inode.
    let harness_network = network_of("self").ok().flatten().unwrap_or_default();
    let mut snapshot = SocketSnapshot { harness_network, ..SocketSnapshot::default() };
    for node in namespaces.into_iter().flat_map(Namespaces::nodes) {
        let handle = namespaces.and_then(|namespaces| namespaces.handle(node));
        let network = handle.and_then(|handle| {
            let (_, network) = handle.descriptors();
            fstat(network).ok()
        });
        snapshot.node_networks.insert(node, network.ok_or("a namespace is gone")?.st_ino);
    }

    // Read the tables before the holders. A socket without a holder must then have been closed
    // between the two reads. In the opposite order, it could also be a new socket.
    if snapshot.node_networks.is_empty() {
        snapshot.tables.push((snapshot.harness_network, sockets("self")?.unwrap_or_default()));
    }
    for (&node, &process) in nodes {
        let Some(&network) = snapshot.node_networks.get(&node) else { continue };
        let process = process.to_string();
        // Skip processes outside the node's network. They are reported as a leak anyway.
        if network_of(&process)? == Some(network)
            && let Some(table) = sockets(&process)?
            && let Some(devices) = devices(&process)?
        {
            snapshot.tables.push((network, table));
            snapshot.devices.insert(node, devices);
        }
    }

    read_holders(&mut snapshot, nodes, supervisor)?;
    Ok(snapshot)
}

/// Adds to `snapshot` which process holds each socket, and the network of each process of a node.
fn read_holders(
    snapshot: &mut SocketSnapshot,
    nodes: &BTreeMap<NodeId, i32>,
    supervisor: Option<i32>,
) -> Result<(), String> {
    let processes = all_processes()?;
    // These are the harness's clients, probes and helpers. A probe runs in the network of its node, and holds copies of
    // the harness's sockets between fork and exec. Their sockets count as held by the harness.
    let helpers = helpers(&processes, supervisor);

    // The first search ignores networks, so that a probe is not taken for a part of its node.
    let mut node_processes = find_node_processes(nodes, &BTreeMap::new(), &processes);
    let is_outside_nodes =
        |process: &ProcessInfo| node_processes.iter().all(|node| node.pid != process.pid);
    let (helpers, strangers): (Vec<_>, Vec<_>) = processes
        .iter()
        .copied()
        .filter(is_outside_nodes)
        .partition(|process| helpers.contains(&process.pid));

    // Any other process belongs to the node in whose network it runs.
    node_processes.extend(find_node_processes(
        &BTreeMap::new(),
        &snapshot.node_networks,
        &strangers,
    ));

    for helper in helpers {
        // A helper may run as another user. Its sockets then have no holder, and the audit looks again.
        let held = sockets_of(&helper.pid.to_string()).ok().flatten().unwrap_or_default();
        snapshot.add_holder(&held, Holder::Harness);
    }

    if snapshot.node_networks.is_empty() {
        for pid in unassigned_processes(&processes, &node_processes, supervisor) {
            // Ignore errors, because the process might not belong to a node.
            let held = sockets_of(&pid.to_string()).ok().flatten().unwrap_or_default();
            snapshot.add_holder(&held, Holder::Unassigned(pid));
        }
    }

    for node_process in node_processes {
        let process = node_process.pid.to_string();
        let network = match network_of(&process) {
            // This kernel has no network namespaces. That is not an error if the nodes share a
            // network.
            Err(_) if snapshot.node_networks.is_empty() => None,
            seen => seen?,
        };

        // A process that only its network tied to the node may have left since, as the holder of the namespaces does.
        let has_left = network != snapshot.node_networks.get(&node_process.node).copied();
        if has_left && strangers.iter().any(|stranger| stranger.pid == node_process.pid) {
            continue;
        }

        if let Some(network) = network {
            snapshot.process_networks.push((node_process, network));
        }
        let held = sockets_of(&process)?.unwrap_or_default();
        snapshot.add_holder(&held, Holder::Node(node_process));
    }

    let own = sockets_of("self")?.unwrap_or_default();
    snapshot.add_holder(&own, Holder::Harness);
    Ok(())
}

impl SocketSnapshot {
    fn add_holder(&mut self, held: &[u64], holder: Holder) {
        for inode in held {
            self.holders.entry(*inode).or_default().push(holder);
        }
    }
}

/// A process with its parent and its process group.
#[derive(Clone, Copy)]
struct ProcessInfo {
    pid: i32,
    parent: i32,
    group: i32,
    started: u64,
}

/// Finds every process of each node. A process belongs to a node if it is in the node's process
/// group, if it descends from that group, or if it is in the node's own network. The last rule
/// finds orphans that have left their group.
fn find_node_processes(
    nodes: &BTreeMap<NodeId, i32>,
    node_networks: &BTreeMap<NodeId, Network>,
    processes: &[ProcessInfo],
) -> Vec<NodeProcess> {
    let leaders: BTreeMap<i32, NodeId> = nodes.iter().map(|(node, pid)| (*pid, *node)).collect();
    let by_pid: BTreeMap<i32, &ProcessInfo> =
        processes.iter().map(|process| (process.pid, process)).collect();
    let own = std::process::id().cast_signed();
    let mut found = Vec::new();
    for process in processes {
        let pid = process.pid;
        if pid != own
            && let Some(node) = node_by_ancestry(pid, &by_pid, &leaders)
                .or_else(|| node_by_network(pid, node_networks))
        {
            found.push(NodeProcess { node, pid });
        }
    }
    found
}

/// Returns the node that has the process or an ancestor in its process group. `leaders` has the node of each group leader.
fn node_by_ancestry(
    pid: i32,
    by_pid: &BTreeMap<i32, &ProcessInfo>,
    leaders: &BTreeMap<i32, NodeId>,
) -> Option<NodeId> {
    let mut process = by_pid.get(&pid)?;
    for _ in 0..MAX_ANCESTORS {
        if let Some(node) = leaders.get(&process.pid).or_else(|| leaders.get(&process.group)) {
            return Some(*node);
        }
        process = by_pid.get(&process.parent)?;
    }
    None
}

/// Returns the node that owns the network of a process.
fn node_by_network(pid: i32, node_networks: &BTreeMap<NodeId, Network>) -> Option<NodeId> {
    // Processes of other users may be unreadable, so errors are ignored.
    let network = network_of(&pid.to_string()).ok().flatten()?;
    node_networks.iter().find(|(_, own)| **own == network).map(|(node, _)| *node)
}

/// Returns the descendants of this process that do not descend from the supervisor.
fn helpers(processes: &[ProcessInfo], supervisor: Option<i32>) -> BTreeSet<i32> {
    let parents: BTreeMap<i32, i32> =
        processes.iter().map(|process| (process.pid, process.parent)).collect();
    let own = std::process::id().cast_signed();
    let is_helper = |pid: &i32| {
        let ancestors = std::iter::successors(parents.get(pid), |child| parents.get(child));
        let mut below =
            ancestors.take(MAX_ANCESTORS).take_while(|ancestor| Some(**ancestor) != supervisor);
        below.any(|ancestor| *ancestor == own)
    };
    parents.keys().copied().filter(is_helper).collect()
}

/// Returns the supervisor's descendants that cannot be assigned to a node.
fn unassigned_processes(
    processes: &[ProcessInfo],
    node_processes: &[NodeProcess],
    supervisor: Option<i32>,
) -> Vec<i32> {
    let Some(supervisor) = supervisor else { return Vec::new() };
    let parents: BTreeMap<i32, i32> =
        processes.iter().map(|process| (process.pid, process.parent)).collect();
    let is_below = |pid: i32| {
        let ancestors = std::iter::successors(parents.get(&pid), |child| parents.get(child));
        ancestors.take(MAX_ANCESTORS).any(|ancestor| *ancestor == supervisor)
    };
    let known = |pid: i32| node_processes.iter().any(|node_process| node_process.pid == pid);
    let pids = processes.iter().map(|process| process.pid);
    pids.filter(|pid| is_below(*pid) && !known(*pid)).collect()
}

fn all_processes() -> Result<Vec<ProcessInfo>, String> {
    let all = std::fs::read_dir("/proc").map_err(|error| format!("/proc: {error}"))?;
    let pids = all.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    Ok(pids.filter_map(process_info).collect())
}

fn process_info(pid: i32) -> Option<ProcessInfo> {
    let ProcessStat { parent, group, started, .. } = ProcessStat::read(pid)?;
    Some(ProcessInfo { pid, parent, group, started })
}

/// Returns the inodes of the sockets that a process holds. `None` if it has ended.
fn sockets_of(process: &str) -> Result<Option<Vec<u64>>, String> {
    let folder = format!("/proc/{process}/fd");
    let Some(open) = unless_gone(process, &folder, std::fs::read_dir(&folder))? else {
        return Ok(None);
    };
    let socket = |entry: std::fs::DirEntry| {
        let to = std::fs::read_link(entry.path()).ok()?;
        to.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
    };
    Ok(Some(open.flatten().filter_map(socket).collect()))
}

/// Returns the network that a process is in. `None` if it has ended.
fn network_of(process: &str) -> Result<Option<Network>, String> {
    let link = format!("/proc/{process}/ns/net");
    let seen = unless_gone(process, &link, stat(link.as_str()).map_err(io::Error::from))?;
    Ok(seen.map(|seen| seen.st_ino))
}

/// Returns all TCP sockets in the network of a process. `None` if it has ended. For each address
/// family, the kernel scans a machine-wide table, which takes milliseconds. The IPv6 table is
/// therefore skipped if there are no IPv6 sockets.
fn sockets(process: &str) -> Result<Option<Vec<SocketEntry>>, String> {
    let Some(mut sockets) = table_of(process, "tcp")? else { return Ok(None) };
    let place = format!("/proc/{process}/net/sockstat6");
    // A kernel without IPv6 has no such file, and no IPv6 sockets.
    let counts = std::fs::read_to_string(&place).unwrap_or_default();
    if counts.lines().any(|line| line.starts_with("TCP6:") && line != "TCP6: inuse 0") {
        sockets.extend(table_of(process, "tcp6")?.unwrap_or_default());
    }
    Ok(Some(sockets))
}

fn table_of(process: &str, kind: &str) -> Result<Option<Vec<SocketEntry>>, String> {
    let place = format!("/proc/{process}/net/{kind}");
    let text = unless_gone(process, &place, File::open(&place).and_then(table::read))?;
    let table = text.map(|text| table::parse(&text).map_err(|why| format!("{place}: {why}")));
    table.transpose()
}

/// Returns the names of all devices in the network of a process. `None` if it has ended.
fn devices(process: &str) -> Result<Option<Vec<String>>, String> {
    let place = format!("/proc/{process}/net/dev");
    let text = unless_gone(process, &place, std::fs::read_to_string(&place))?;
    let name = |line: &str| line.split_once(':').map(|(name, _)| name.trim().to_owned());
    Ok(text.map(|text| text.lines().filter_map(name).collect()))
}

/// Converts a read error to `None` if the process has ended. The kernel returns a variety of errors
/// for an exiting process.
fn unless_gone<T>(process: &str, what: &str, read: io::Result<T>) -> Result<Option<T>, String> {
    match read {
        Ok(read) => Ok(Some(read)),
        Err(_) if has_ended(process) => Ok(None),
        Err(error) => Err(format!("{what}: {error}")),
    }
}

/// Returns whether a process is gone, a zombie (`Z`) or dead (`X`).
fn has_ended(process: &str) -> bool {
    ProcessStat::read(process).is_none_or(|stat| matches!(stat.state, 'Z' | 'X'))
}

#[cfg(test)]
mod tests {
    use super::{
        all_processes, find_node_processes, has_ended, network_of, sockets, sockets_of, table_of,
    };
    use history::NodeId;
    use mechanisms::netns::{self, Namespaces};
    use nix::sys::signal::{Signal, kill};
    use nix::unistd::Pid;
    use std::collections::{BTreeMap, BTreeSet};
    use std::io::{BufRead, BufReader, Write};
    use std::os::unix::process::CommandExt;
    use std::process::{Child, Command, Stdio};
    use std::time::{Duration, Instant};

    const NODE: NodeId = NodeId(1);
    /// A shell line that starts four processes and prints their IDs. Two stay in the shell's
    /// process group, and two are in sessions of their own. One of each pair is an orphan.
    const FAMILY: &str = "sleep 600 & echo $!; setsid sleep 600 & echo $!; sh -c 'sleep 600 & echo $!'; \
                          setsid sh -c 'sleep 600 & echo $!'; echo done; wait";

    struct Family {
        leader: Child,
        others: Vec<i32>,
    }

    impl Family {
        fn start(mut command: Command) -> Self {
            command.args(["-c", FAMILY]).stdout(Stdio::piped()).process_group(0);
            let mut leader = command.spawn().unwrap();
            let lines = BufReader::new(leader.stdout.take().unwrap()).lines();
            let others = lines.map_while(Result::ok).map_while(|line| line.parse().ok()).collect();
            Self { leader, others }
        }

        fn leader(&self) -> i32 {
            i32::try_from(self.leader.id()).unwrap()
        }
    }

    impl Drop for Family {
        fn drop(&mut self) {
            for pid in &self.others {
                let _ = kill(Pid::from_raw(*pid), Signal::SIGKILL);
            }
            let _ = self.leader.kill();
            let _ = self.leader.wait();
        }
    }

    #[test]
    fn who_has_ended_is_passed_over_and_what_cannot_be_read_is_an_error() {
        let mut ended = Command::new("true").spawn().unwrap();
        let process = ended.id().to_string();
        let deadline = Instant::now() + Duration::from_secs(60);
        while !has_ended(&process) {
            assert!(Instant::now() < deadline, "`true` does not end");
            std::thread::sleep(Duration::from_millis(1));
        }

        // Check the process while it is a zombie, and again after it was reaped.
        for _ in 0..2 {
            assert_eq!(network_of(&process), Ok(None));
            assert!(sockets_of(&process).unwrap().unwrap_or_default().is_empty());
            assert!(sockets(&process).unwrap().is_none());
            ended.wait().unwrap();
        }

        let error = table_of("self", "no such table").unwrap_err();
        assert!(error.starts_with("/proc/self/net/no such table: No such file"), "{error}");
    }

    #[test]
    fn a_node_has_its_group_its_descendants_and_the_processes_in_its_network() {
        let found = |family: &Family, node_networks: &BTreeMap<NodeId, u64>| {
            let nodes = BTreeMap::from([(NODE, family.leader())]);
            let node_processes =
                find_node_processes(&nodes, node_networks, &all_processes().unwrap());
            assert!(node_processes.iter().all(|node_process| node_process.node == NODE));
            node_processes
                .into_iter()
                .map(|node_process| node_process.pid)
                .collect::<BTreeSet<i32>>()
        };

        let family = Family::start(Command::new("/bin/sh"));
        let [in_group, descendant, orphan_in_group, orphan] = family.others[..] else {
            panic!("{:?}", family.others)
        };
        let kin = BTreeSet::from([family.leader(), in_group, descendant, orphan_in_group]);
        assert_eq!(found(&family, &BTreeMap::new()), kin);
        assert!(all_processes().unwrap().iter().any(|process| process.pid == orphan), "it lives");

        if let Err(why) = netns::probe() {
            return writeln!(std::io::stderr().lock(), "skipped: {why}").unwrap();
        }

        let namespaces = Namespaces::start(&[NODE]).unwrap();
        let handle = namespaces.handle(NODE).unwrap();
        let mut command = Command::new("/bin/sh");
        // SAFETY: the closure only makes system calls between fork and exec.
        unsafe { command.pre_exec(move || Ok(handle.enter()?)) };
        let family = Family::start(command);
        let network = network_of(&family.leader().to_string()).unwrap().unwrap();

        // The process that creates the namespace is also in it, but does not belong to the node.
        let all = found(&family, &BTreeMap::from([(NODE, network)]));
        let wanted = family.others.iter().copied().chain([family.leader(), namespaces.holder()]);
        assert_eq!(all, wanted.collect());

        // The leader stands in for the supervisor, whose descendants are no helpers.
        let helpers = super::helpers(&all_processes().unwrap(), Some(family.leader()));
        assert!(helpers.contains(&namespaces.holder()));
        assert!(family.others.iter().all(|pid| !helpers.contains(pid)));
    }
}
