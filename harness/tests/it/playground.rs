//! Tests `harness playground` with `harness client`. The ports are fixed, so the test has its own network namespace.

use crate::command::{Left, Place, processes_of};
use crate::skip::has_namespaces;
use crate::wait::{PATIENCE, comes_true};
use history::NodeId;
use mechanisms::netns::Namespaces;
use std::io::{BufRead, BufReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Command, Stdio};

/// Returns a command that runs in the namespace, and keeps its temporary files in `place`.
fn command(place: &Place, network: &Namespaces, words: &str) -> Command {
    let handle = network.handle(NodeId(1)).unwrap();
    let mut command = place.command(words);
    command.env("TMPDIR", place.directory.path());
    // SAFETY: `enter` only makes system calls.
    unsafe { command.pre_exec(move || Ok(handle.enter()?)) };
    command
}

#[test]
fn a_cluster_serves_through_faults_and_leaves_nothing() {
    if !has_namespaces() {
        return;
    }
    let place = Place::new();
    let network = Namespaces::start(&[NodeId(1)]).unwrap();
    let run = |words: &str| Left::of(command(&place, &network, words).output().unwrap());
    let is_clean = || {
        let folder = place.directory.path();
        processes_of(folder).is_empty() && folder.read_dir().unwrap().next().is_none()
    };

    // The playground ends with its input, so a failed assertion ends it too.
    let (output, theirs) = UnixStream::pair().unwrap();
    output.set_read_timeout(Some(PATIENCE)).unwrap();
    let mut playground = command(&place, &network, "playground")
        .stdin(Stdio::piped())
        .stdout(OwnedFd::from(theirs.try_clone().unwrap()))
        .stderr(OwnedFd::from(theirs))
        .spawn()
        .unwrap();
    let mut input = playground.stdin.take().unwrap();
    let mut output = BufReader::new(output).lines();
    let mut line = || output.next().unwrap().unwrap().trim().to_owned();
    assert_eq!(line(), "Ready n1 n2 n3 at 127.0.0.1:7001 127.0.0.1:7002 127.0.0.1:7003");
    // Types a command, and reads this many lines of its answer.
    let mut ask = |words: &str, lines: usize| {
        writeln!(input, "{words}").unwrap();
        Vec::from_iter((0..lines).map(|_| line())).join("\n")
    };

    let second = run("playground");
    assert!(second.stderr.contains("127.0.0.1:7001, which is in use"), "{second:?}");
    assert!(ask("kill n4", 3).starts_with("error: there is no node `n4`"));

    // The client starts at n1, so it must find the leader past each of these nodes.
    for (fault, shown) in [("kill", "n1 down"), ("pause", "n1 paused"), ("cut", " cut off")] {
        assert!(ask(&format!("{fault} n1"), 1).ends_with(" n1"));
        let status = ask("status", 3);
        assert!(
            status.contains(shown) && status.contains(&format!("Faults {fault} n1")),
            "{status}"
        );
        assert!(comes_true(|| run(&format!("client put a {fault}")).code == 0));
        assert_eq!(ask("heal", 1), "Healed n1");
    }
    assert!(ask("kill leader", 1).starts_with("Killed n"));
    assert!(comes_true(|| run("client get a").stdout == "cut\n"), "a majority has the last write");

    assert!((1..=2).all(|node| ask(&format!("cut {node}"), 1).starts_with("Cut off")));
    assert_ne!(run("client --timeout 500ms get a").code, 0, "no two nodes can talk");

    assert!(!is_clean());
    playground.kill().unwrap();
    playground.wait().unwrap();
    assert!(comes_true(is_clean), "the supervisor cleans up after SIGKILL");

    let again = run("playground");
    assert_eq!(again.code, 0, "the ports are free, and empty input ends it: {again:?}");
    assert!(is_clean());
}
