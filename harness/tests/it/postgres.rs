//! Tests the usage errors of `--system postgres`, and one short run. The run is skipped if PostgreSQL is not installed.

use crate::command::Place;
use std::fs::{Permissions, set_permissions};
use std::io::Write;
use std::os::unix::fs::PermissionsExt;

#[test]
fn a_server_that_cannot_be_used_is_refused_with_advice() {
    let place = Place::new();
    // These scripts only print a version, and only their owner may run them.
    for (name, version) in
        [("old", "9.6.1"), ("postgres", "17.1"), ("initdb", ""), ("pg_basebackup", "")]
    {
        place.script(name, &format!("#!/bin/sh\necho 'postgres (PostgreSQL) {version}'\n"));
        set_permissions(place.directory.path().join(name), Permissions::from_mode(0o700)).unwrap();
    }
    let mut cases = vec![
        ("postgres --bin ./absent", ["`./absent` is missing", "apt-get install postgresql"]),
        ("postgres --bin ./old", ["9.6.1, which is too old", "12 or later"]),
        // The harness needs 5 connections for each node, beside those of the clients.
        ("postgres --clients 200", ["run out of connections", "-c max_connections=205"]),
        ("reference --isolation serializable", ["does not support this option", "--consistency"]),
    ];
    if nix::unistd::geteuid().is_root() {
        cases.push(("postgres --bin ./postgres", ["refuses to run as root", "ordinary user"]));
    }
    for (words, parts) in cases {
        let left = place.harness(&format!("run --system {words}"));
        assert!(
            left.code == 254 && parts.iter().all(|part| left.stderr.contains(part)),
            "{left:?}"
        );
    }
}

#[test]
fn read_committed_survives_a_kill_and_is_not_serializable() {
    let place = Place::new();
    place.file("kill.toml", "[[entry]]\nat = '1500ms'\nfault = 'kill'\nfor = '200ms'\n");
    let left = place.harness("run --system postgres --isolation read-committed --schedule kill.toml --min-time 2s --rate 2000 --clients 8 --keys 3+ --timeout 20s");
    if left.stderr.contains("apt-get install postgresql") {
        return writeln!(std::io::stderr().lock(), "skipped: {}", left.stderr).unwrap();
    }
    assert_eq!(left.code, 0, "{} {}", left.stdout, left.stderr);
    let plan = place.latest("plan.json");
    assert_eq!([&plan["isolation"], &plan["consistency"]], ["read-committed"; 2]);
    let stricter = place.harness("check results/latest/history.jsonl --consistency serializable");
    assert_eq!(stricter.code, 1, "{}", stricter.stdout);
}

#[test]
fn other_schemas_are_serializable_too() {
    let place = Place::new();
    let left = place.harness("run --system postgres --faults checkpoint --min-time 3s --clients 4 --timeout 20s -- --harness.schema=hash");
    if left.stderr.contains("apt-get install postgresql") {
        return writeln!(std::io::stderr().lock(), "skipped: {}", left.stderr).unwrap();
    }
    assert_eq!(left.code, 0, "{} {}", left.stdout, left.stderr);
    assert!(!place.read("results/latest/history.jsonl").contains("server-error"));
}

#[test]
fn repeatable_read_keeps_its_promise_and_has_phantoms() {
    let place = Place::new();
    let left = place.harness("run --system postgres --workload predicate --isolation repeatable-read --faults checkpoint,vacuum,reindex --min-time 2s --rate 2000 --clients 8 --keys 1+ --timeout 20s");
    if left.stderr.contains("apt-get install postgresql") {
        return writeln!(std::io::stderr().lock(), "skipped: {}", left.stderr).unwrap();
    }
    assert_eq!(left.code, 0, "{} {}", left.stdout, left.stderr);
    let stricter =
        place.harness("check results/latest/history.jsonl --consistency serializable --verbose");
    assert!(
        stricter.code == 1 && stricter.stdout.contains("a phantom (G2)"),
        "{}",
        stricter.stdout
    );
}
