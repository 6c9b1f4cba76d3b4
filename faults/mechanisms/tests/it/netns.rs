//! Tests network namespaces, and the ports by which clients reach the nodes in them. Each node is another instance of
//! this test program, which enters its namespace and runs [`program`].

use crate::lab::{node, soon};
use history::NodeId;
use mechanisms::netns::{Namespaces, address, probe};
use mechanisms::proxy::{Proxies, Upstream};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::net::{IpAddr, SocketAddr, SocketAddrV4};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

const PORT: u16 = 2380;
const NOBODY: u32 = 65534;
/// The environment variable that makes an instance of this program run [`program`]. Its value is the number of the
/// node.
const NODE: &str = "NETNS_TEST_NODE";
/// The prefix that distinguishes a program's output from the test runner's.
const MARK: &str = "@ ";
/// How long a test waits for a program.
const PATIENCE: Duration = Duration::from_secs(60);
const REQUEST: &[u8; 8] = b"who am I";

fn place(node: NodeId) -> SocketAddr {
    SocketAddrV4::new(address(node), PORT).into()
}

/// Returns a command that re-executes this test binary to run one normally ignored test.
fn again(executable: &Path, test: &str) -> Command {
    let mut command = Command::new(executable);
    let test = format!("netns::{test}");
    command.args(["--exact", &test, "--include-ignored", "--nocapture", "--test-threads=1"]);
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    command
}

/// A child process that writes lines. It is killed on drop.
struct Program {
    child: Child,
    says: Receiver<String>,
}

impl Program {
    fn start(mut command: Command) -> Self {
        let mut child = command.spawn().unwrap();
        let output = BufReader::new(child.stdout.take().unwrap());
        let (said, says) = channel();
        std::thread::spawn(move || {
            for line in output.lines().map_while(Result::ok) {
                if let Some((_, said_so)) = line.split_once(MARK) {
                    let _ = said.send(said_so.to_owned());
                }
            }
        });
        Self { child, says }
    }

    fn hear(&self) -> String {
        self.says.recv_timeout(2 * PATIENCE).unwrap()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Returns whether the kernel allows a user to create a network namespace. `None` means the current user. The check
/// does not use the code under test.
fn is_allowed(user: Option<u32>) -> bool {
    use nix::sched::{CloneFlags, unshare};
    let mut command = Command::new("true");
    if let Some(user) = user {
        command.uid(user).gid(user);
    }
    let attempt = || {
        if unshare(CloneFlags::CLONE_NEWNET).is_err() {
            unshare(CloneFlags::CLONE_NEWUSER)?;
            unshare(CloneFlags::CLONE_NEWNET)?;
        }
        Ok(())
    };
    // SAFETY: only system calls between fork and exec.
    unsafe { command.pre_exec(attempt) };
    command.status().is_ok_and(|status| status.success())
}

/// Returns whether network namespaces are unavailable. If so, prints the reason.
fn is_missing() -> bool {
    let Err(why) = probe() else { return false };
    assert!(!is_allowed(None), "{why}");
    writeln!(std::io::stderr().lock(), "skipped: {why}").unwrap();
    true
}

struct NamespaceFixture {
    _programs: Vec<Program>,
    proxies: Proxies,
    _namespaces: Namespaces,
}

impl NamespaceFixture {
    /// Returns `None` and prints the reason if namespaces are not available.
    fn new(count: u16) -> Option<Self> {
        if is_missing() {
            return None;
        }

        let nodes: Vec<NodeId> = (1..=count).map(NodeId).collect();
        let namespaces = Namespaces::start(&nodes).unwrap();
        let proxies = Proxies::start_for_clients(&namespaces).unwrap();

        let mut programs = Vec::new();
        for &node in &nodes {
            let mut command = again(&std::env::current_exe().unwrap(), "program");
            command.env(NODE, node.0.to_string());
            let door = namespaces.handle(node).unwrap();
            let prepare = move || {
                door.enter()?;
                nix::sys::prctl::set_pdeathsig(Signal::SIGKILL)?;
                Ok(())
            };
            // SAFETY: only system calls between fork and exec.
            unsafe { command.pre_exec(prepare) };
            let program = Program::start(command);
            assert_eq!(program.hear(), "listening");
            programs.push(program);
            proxies.set_upstream(node, Some(Upstream { peer: place(node), client: place(node) }));
        }

        Some(Self { _programs: programs, proxies, _namespaces: namespaces })
    }
}

#[tokio::test]
async fn a_client_reaches_a_node_in_a_namespace_and_is_no_node() {
    let Some(lab) = NamespaceFixture::new(2) else { return };
    let at = lab.proxies.client_address(node(2)).unwrap();
    let mut stream = soon("connect", TcpStream::connect(at)).await.unwrap();
    stream.write_all(REQUEST).await.unwrap();
    let mut answer = [0; 12];
    soon("an answer", stream.read_exact(&mut answer)).await.unwrap();
    assert_eq!((&answer[..4], &answer[4..]), (&[127, 0, 0, 1][..], &REQUEST[..]));
    assert_eq!(
        lab.proxies.client_counters(node(2)).unwrap().inward.forwarded_bytes,
        8,
        "the request has 8 bytes"
    );

    lab.proxies.set_upstream(node(2), None);
    // The reset may arrive before the connect call has returned.
    let calling = async { TcpStream::connect(at).await?.read(&mut answer).await };
    let end = soon("an end", calling).await;
    assert_eq!(end.unwrap_err().kind(), ErrorKind::ConnectionReset, "a node that is down");
}

#[test]
fn somebody_who_is_not_root_has_namespaces_too() {
    let mut output = std::io::stderr();
    if !nix::unistd::geteuid().is_root() {
        return writeln!(output, "skipped [root]: the test changes to another user").unwrap();
    }

    let folder = tempfile::tempdir().unwrap();
    let open = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(folder.path(), open).unwrap();
    let executable = folder.path().join("tests");
    // A file that is open for writing cannot be executed, and the child of another test could inherit it from this process.
    let copied = Command::new("cp").arg(std::env::current_exe().unwrap()).arg(&executable).status();
    assert!(copied.unwrap().success());

    let mut command = again(&executable, "a_client_reaches_a_node_in_a_namespace_and_is_no_node");
    command.current_dir("/").uid(NOBODY).gid(NOBODY).stderr(Stdio::piped());
    let run = command.output().unwrap();
    let [said, why] = [run.stdout, run.stderr].map(|text| String::from_utf8(text).unwrap());

    if let Some((_, why)) = why.split_once("skipped: ") {
        assert!(!is_allowed(Some(NOBODY)), "{why}");
        return writeln!(output, "skipped: {why}").unwrap();
    }
    assert!(run.status.success() && said.contains("1 passed"), "{said}\n{why}");
}

#[test]
fn nothing_is_left_of_a_harness_that_is_killed() {
    if is_missing() {
        return;
    }

    let mut command = again(&std::env::current_exe().unwrap(), "harness");
    command.env(NODE, "harness");
    let mut harness = Program::start(command);
    let rooms: BTreeSet<String> = harness.hear().split(' ').map(str::to_owned).collect();
    assert_eq!(rooms.len(), 3);
    assert!(users_of(&rooms) >= 3, "a holder, and the descriptors of two namespaces");

    harness.child.kill().unwrap();
    harness.child.wait().unwrap();
    let deadline = Instant::now() + PATIENCE;
    while users_of(&rooms) > 0 {
        assert!(Instant::now() < deadline, "somebody still has them");
        std::thread::sleep(Duration::from_millis(5));
    }
}

#[test]
fn where_the_kernel_forbids_it_the_reason_is_told() {
    if is_missing() {
        return;
    }

    // In its own user namespace, a process can set its limit of network namespaces to 0.
    let mut command = again(&std::env::current_exe().unwrap(), "forbidden");
    command.env(NODE, "forbidden");
    let maps = [("uid", nix::unistd::geteuid().as_raw()), ("gid", nix::unistd::getegid().as_raw())]
        .map(|(kind, id)| (format!("/proc/self/{kind}_map"), format!("{id} {id} 1")));
    let set = |file: &str, text: &str| {
        use nix::fcntl::{OFlag, open};
        let file = open(file, OFlag::O_WRONLY, nix::sys::stat::Mode::empty())?;
        nix::unistd::write(file, text.as_bytes()).map(drop)
    };

    let prepare = move || {
        nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWUSER)?;
        set("/proc/self/setgroups", "deny")?;
        for (file, text) in &maps {
            set(file, text)?;
        }
        set("/proc/sys/user/max_net_namespaces", "0")?;
        Ok(())
    };
    // SAFETY: only system calls between fork and exec, because the strings are already allocated.
    unsafe { command.pre_exec(prepare) };

    let why = Program::start(command).hear();
    let begin = "entering a network namespace is not possible here (ENOSPC";
    assert!(why.starts_with(begin) && why.contains("; run as root, or allow"), "{why}");
}

/// Not a test, but a process that a test starts. It reports why it cannot create namespaces.
#[test]
#[ignore = "a program that other tests start"]
fn forbidden() {
    if std::env::var(NODE).is_ok() {
        println!("{MARK}{}", probe().unwrap_err());
    }
}

/// Counts the remaining references to the network namespaces and process ids in `rooms`. A reference is a process in a
/// listed namespace, a process with a listed id, or a descriptor of a listed namespace.
fn users_of(rooms: &BTreeSet<String>) -> usize {
    let reads = |link: &Path| {
        std::fs::read_link(link).is_ok_and(|to| rooms.contains(to.to_str().unwrap_or_default()))
    };
    let mut users = 0;
    for process in std::fs::read_dir("/proc").unwrap().flatten().map(|entry| entry.path()) {
        let is_alive = reads(&process.join("ns/net"));
        let descriptors = std::fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
        users += usize::from(is_alive);
        users += descriptors.filter(|entry| reads(&entry.path())).count();
        let name = process.file_name().and_then(|name| name.to_str()).map(|id| format!("pid:{id}"));
        let stat = std::fs::read_to_string(process.join("stat")).unwrap_or_default();
        let is_dead = stat.rsplit_once(')').is_none_or(|(_, rest)| rest.starts_with(" Z"));
        users += usize::from(name.is_some_and(|name| rooms.contains(&name)) && !is_dead);
    }
    users
}

/// Not a test, but a process that a test starts. It keeps namespaces open until it is killed.
#[test]
#[ignore = "a program that other tests start"]
fn harness() {
    if std::env::var(NODE).is_err() {
        return;
    }
    let nodes = [node(1), node(2)];
    let namespaces = Namespaces::start(&nodes).unwrap();
    let names = nodes.map(|node| {
        use std::os::fd::AsRawFd;
        let door = namespaces.handle(node).unwrap();
        let net = door.descriptors().1.as_raw_fd();
        std::fs::read_link(format!("/proc/self/fd/{net}")).unwrap().to_str().unwrap().to_owned()
    });
    println!("{MARK}{} pid:{}", names.join(" "), namespaces.holder());
    std::thread::sleep(6 * PATIENCE);
}

/// Not a test, but a node that a test starts. It replies to each caller with the caller's source address and data.
#[test]
#[ignore = "a program that other tests start"]
fn program() {
    let Ok(number) = std::env::var(NODE) else { return };
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let own = place(NodeId(number.parse().unwrap()));
        let listener = TcpListener::bind(own).await.unwrap();
        println!("{MARK}listening");
        while let Ok((stream, source)) = listener.accept().await {
            tokio::spawn(answer(stream, source.ip()));
        }
    });
}

async fn answer(mut stream: TcpStream, source: IpAddr) {
    let IpAddr::V4(source) = source else { return };
    let mut request = [0; REQUEST.len()];
    while stream.read_exact(&mut request).await.is_ok() {
        let answer = [&source.octets()[..], &request].concat();
        if stream.write_all(&answer).await.is_err() {
            return;
        }
    }
}
