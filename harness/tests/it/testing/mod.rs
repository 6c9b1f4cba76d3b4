//! Tests `harness::testing`: the example of its page, the treatment of clients, and that a run leaves nothing behind.

mod clients;
mod guest;
mod own;

use crate::folder::Folder;
use harness::testing::{Outcome, Verdict};
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

/// `examples/store.rs`, compiled. Cargo tells a test the paths of binaries only, not of examples.
static SERVER: LazyLock<PathBuf> = LazyLock::new(|| {
    let folder = tempfile::tempdir_in(std::env!("CARGO_TARGET_TMPDIR")).unwrap();
    let server = folder.path().with_file_name("store-example");
    let mut rustc = std::process::Command::new("rustc");
    rustc.args(["--edition=2024", "examples/store.rs", "--out-dir"]).arg(folder.path());
    assert!(rustc.status().unwrap().success());
    std::fs::rename(folder.path().join("store"), &server).unwrap();
    server
});

/// Lets the example be included exactly as a user writes it.
macro_rules! env {
    ("CARGO_BIN_EXE_store") => {
        SERVER.as_path()
    };
}

include!("example.rs");

/// Returns a short test of the store without faults.
fn short(test: Test) -> Test {
    let test = test.nodes(2).clients(4).rate(200).faults([]).workload("register");
    // A busy machine must not cause timeouts.
    test.min_time(Duration::from_millis(300)).timeout(Duration::from_secs(20)).seed(1)
}

fn store() -> Test {
    short(Test::from_file("tests/store.toml").bin(&*SERVER)).client(connect)
}

fn connect(address: std::net::SocketAddr) -> Result<Connection> {
    Ok(Connection(BufReader::new(TcpStream::connect(address)?)))
}

fn panic_message(assert: impl FnOnce()) -> String {
    *std::panic::catch_unwind(AssertUnwindSafe(assert)).unwrap_err().downcast().unwrap()
}

/// Returns the verdict of a check, or `None` if the run has no such check.
fn check(outcome: &Outcome, name: &str) -> Option<Verdict> {
    let document = outcome.document();
    let check = document["checks"].as_array()?.iter().find(|check| check["name"] == name)?;
    serde_json::from_value(check["verdict"].clone()).ok()
}

#[test]
fn the_page_shows_the_tested_files() {
    let page = std::fs::read_to_string("../docs/test/rust.md").unwrap();
    for file in [include_str!("example.rs"), include_str!("../../store.toml")] {
        assert!(page.contains(&format!("\n{file}```\n")), "the page lacks\n{file}");
    }
}

#[test]
fn the_planted_bug_fails_the_test_with_its_explanation() {
    let folder = Folder::new();
    let file = folder.path().join("cache.toml");
    let text = format!("{}environment = {{ STORE_CACHE = '1' }}", include_str!("../../store.toml"));
    std::fs::write(&file, text).unwrap();
    let test = Test::from_file(file).bin(&*SERVER).client(connect).nodes(3).workload("register");
    let outcome = test.time(Duration::from_secs(60)).seed(1).results(folder.path()).run();

    assert_eq!(outcome.verdict(), Verdict::Invalid, "{outcome}");
    assert!(
        outcome.document()["seconds"]["run"].as_f64().unwrap() < 55.0,
        "the run ends at the first violation"
    );

    let run = outcome.folder().unwrap().to_owned();
    let message = panic_message(|| outcome.assert_valid());
    for file in ["report.html", "counterexample.jsonl"].map(|name| run.join(name)) {
        assert!(file.is_file() && message.contains(file.to_str().unwrap()), "{message}");
    }
    for piece in ["the verdict is invalid, not valid", "linearizable  INVALID", "Seed 1 "] {
        assert!(message.contains(piece), "{message}");
    }
    assert!(!message.contains('\x1b'));
}

#[test]
fn wrong_settings_are_errors_that_name_the_remedy() {
    let file = || Test::from_file("tests/store.toml");
    for (test, expected) in [
        (file().client(connect), "its commands use `{bin}`, and no `--bin` names a program"),
        (file().bin("sh"), "there is no `client`"),
        (file().bin("/absent").client(connect), "`/absent`, which is not an executable"),
        (Test::from_file("absent"), "cannot use the system ./absent"),
        (store().nodes(10), "is the method `.time(…)`"),
        (store().workload("registre"), "did you mean `register`?"),
        (store().configure(|it| it.consistency = Some("x".into())), "no such consistency model"),
        (store().configure(|it| it.schedule = Some("x".into())), "together with `--faults`"),
        (store().seed("x"), "`x` is not a seed"),
        (store().own_workload(workloads::by_name("kv").unwrap()), "name of a built-in workload"),
        (file().own_workload(&clients::TICKETS), "a client program cannot perform"),
    ] {
        let outcome = test.run();
        assert_eq!((outcome.verdict(), outcome.folder()), (Verdict::Error, None));
        let message = panic_message(|| outcome.assert_invalid());
        assert!(message.contains(expected), "{message}");
    }
}

#[test]
fn the_nodes_of_a_built_in_system_need_no_installed_harness() {
    short(Test::built_in("reference")).nodes(3).run().assert_valid();
}

fn entries(folder: impl AsRef<Path>) -> Vec<PathBuf> {
    std::fs::read_dir(folder).unwrap().flatten().map(|entry| entry.path()).collect()
}
