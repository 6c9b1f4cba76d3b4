//! Tests that what `harness init` writes can be run.

use crate::command::{Left, Place};
use crate::described::place_to_run;
use crate::skip::{has_disks, has_program, say};
use std::collections::BTreeSet;
use std::io::Write;
use std::path::Path;

/// Runs the folder `new` as it is, and then with followers that refuse. Its client must find the leader by itself.
fn assert_runs(place: &Place) {
    assert_performs_every_function(place);
    let stand_in = place.read("new/stand_in.py");
    let refusing = stand_in.replace(
        "with socket.",
        "self.wfile.write(b'NOT_LEADER\\n'); continue\n            with socket.",
    );
    assert_ne!(refusing, stand_in);
    place.file("new/stand_in.py", refusing);
    assert_performs_every_function(place);
    assert!(!place.read("results/latest/history.jsonl").contains("not-leader"));
}

fn assert_performs_every_function(place: &Place) {
    let left = place.harness(
        "run --system new/system.toml --faults none --clients 3 --rate 200 --min-time 500ms --seed 1",
    );
    assert_eq!(left.code, 0, "{} {}", left.stdout, left.stderr);
    let verdict = place.latest("verdict.json");
    for f in ["read", "write", "cas"] {
        assert!(verdict["counts"][f]["ok"].as_u64() > Some(0), "{verdict}");
    }
}

#[test]
fn the_python_client_runs_and_is_never_overwritten() {
    let Some(place) = place_to_run() else { return };
    assert!(place.harness("init new").stdout.contains("harness run --system system.toml"));
    assert_runs(&place);

    // A second `init` is refused, and keeps the user's edit.
    place.file("new/client.py", "mine");
    let again = place.harness("init new");
    assert_eq!((again.code, place.read("new/client.py").as_str()), (254, "mine"));
}

/// A template that claims `durable` gets power losses.
fn place_with_disks() -> Option<Place> {
    if has_disks() { place_to_run() } else { None }
}

/// Runs `harness init new` with these flags, and then the run that it prints, which must be valid.
///
/// The run is shortened and has fewer clients, but goes on until it has tested enough. `.ci/templates` runs it as it is
/// printed. Such runs keep a processor busy, so the tests play them in turn.
fn assert_printed_run_is_valid(place: &Place, flags: &str) {
    let printed = place.harness(&format!("init new {flags}")).stdout;
    let (_, words) = printed.lines().find_map(|line| line.split_once("harness run ")).unwrap();
    let mut command =
        place.command(&format!("run --min-time 2s --clients 5 --results ../results {words}"));
    let left = Left::of(command.current_dir(place.directory.path().join("new")).output().unwrap());
    if left.code == 254 && left.stderr.contains("install the package") {
        return say(&format!("skipped: {}", left.stderr));
    }
    place.valid_by("results", || left);
}

#[test]
fn the_printed_run_of_each_stand_in_is_valid() {
    for flags in ["", "--client http", "--example api", "--example model", "--example tls"] {
        let Some(place) = place_with_disks() else { return };
        assert_printed_run_is_valid(&place, flags);
    }
}

#[test]
fn the_printed_run_of_each_protocol_is_valid() {
    let postgres = cfg!(feature = "postgres").then_some("postgres");
    for name in ["grpc", "redis", "etcd"].into_iter().chain(postgres) {
        let Some(place) = place_with_disks() else { return };
        assert_printed_run_is_valid(&place, &format!("--client {name}"));
    }
}

#[test]
fn the_api_example_loses_a_request_that_is_not_logged() {
    let Some(place) = place_to_run() else { return };
    assert_eq!(place.harness("init new --example api").code, 0);
    let left = place.harness(
        "run --system new/api.toml --faults kill --clients 3 --rate 200 --time 2m --fail-fast -- bug=yes",
    );
    assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);
    assert!(left.stdout.contains("`/items"), "{}", left.stdout);
    // The terminal shows only the start of a long counterexample.
    let counterexample = place.read("results/latest/counterexample.jsonl");
    assert!(counterexample.contains("/reverse"), "{counterexample}");
}

#[test]
fn the_example_with_mutual_tls_runs_and_keeps_its_keys_private() {
    let Some(place) = place_to_run() else { return };
    assert_eq!(place.harness("init new --example tls").code, 0);
    // These commands print the mode of a node's key, and the keys themselves.
    let keys = "user = 'nobody'
        prepare = ['sh', '-c', 'stat -c mode=%a {private_key}; tee {shared}/seen <{private_key}']
        programs.check = ['cat', '{shared}/seen', '{client_key}']";
    place.file("new/tls.toml", place.read("new/tls.toml") + keys);

    let words = "run --system new/tls.toml --faults none --clients 3 --rate 100 --min-time 500ms";
    place.valid_by("results", || place.harness(words));
    let log = place.read("results/latest/nodes/n1/log");
    assert!(log.contains("mode=600") && log.contains("[masked private_key]"), "{log}");
    let key = place.read("results/latest/nodes/n1/work/certificates/private_key.pem");
    let records = log + &place.read("results/latest/report.html");
    // The third line is a part of the key itself, and not of its PEM header.
    assert!(!records.contains(key.lines().nth(2).unwrap()));
}

#[test]
fn the_proof_of_a_wrong_description_shows_the_exchanges() {
    let Some(place) = place_to_run() else { return };
    assert_eq!(place.harness("init new --client http").code, 0);
    // A `cas` without its condition always succeeds.
    let file = place.read("new/http.toml").replace("?if={from}", "");
    place.file("new/http.toml", file);

    let left = place
        .harness("run --system new/http.toml --faults none --rate 200 --min-time 1s --timeout 20s");
    assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);
    assert!(left.stdout.contains("< 200 OK {"), "{}", left.stdout);
    assert!(place.read("results/latest/report.html").contains("&lt; 200 OK {"));
}

#[test]
fn the_javascript_client_runs() {
    let Some(place) = place_to_run() else { return };
    if !has_program("node") {
        return;
    }
    assert_eq!(place.harness("init new --client javascript").code, 0);
    assert_runs(&place);
}

/// Cargo has built the client as an example of this crate.
#[test]
fn the_rust_client_runs() {
    let Some(place) = place_to_run() else { return };
    let built =
        Path::new(env!("CARGO_BIN_EXE_harness")).with_file_name("examples").join("init_client");
    if !built.exists() {
        return writeln!(std::io::stderr().lock(), "skipped: the examples are not built").unwrap();
    }
    assert!(place.harness("init new --client rust").stdout.contains("cargo build --release"));
    let folder = place.directory.path().join("new/target/release");
    std::fs::create_dir_all(&folder).unwrap();
    std::os::unix::fs::symlink(built, folder.join("client")).unwrap();
    assert_runs(&place);
}

#[test]
fn every_real_server_is_written_with_all_its_files() {
    let servers = Path::new(env!("CARGO_MANIFEST_DIR")).join("../examples/servers");
    let names = |folder: &Path| -> BTreeSet<String> {
        let files =
            std::fs::read_dir(folder).unwrap().flatten().filter(|entry| entry.path().is_file());
        files.map(|entry| entry.file_name().into_string().unwrap()).collect()
    };
    let place = Place::new();
    // The README describes all servers, so `init` does not write it.
    let mut written = BTreeSet::from(["README.md".to_owned()]);
    for name in names(&servers).iter().filter_map(|file| file.strip_suffix(".toml")) {
        assert_eq!(place.harness(&format!("init {name} --example {name}")).code, 0, "{name}");
        written.extend(names(&place.directory.path().join(name)));
        // The file is read before `--rate` is checked, so no server has to be installed.
        let left = place.harness(&format!("run --system {name}/{name}.toml --rate 0"));
        assert!(left.stderr.contains("`--rate 0` is out of range"), "{}", left.stderr);
    }
    assert_eq!(written, names(&servers));
}
