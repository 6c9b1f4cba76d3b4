//! A run changes nothing in the process of its test, and leaves nothing behind.

use super::{SERVER, connect, entries, short};
use crate::folder::Folder;
use crate::wait::comes_true;
use harness::testing::{Test, Verdict};

/// The variable that holds the path of the server. Other tests would disturb the counts, so `runs` needs a process of
/// its own.
const SERVER_VARIABLE: &str = "GUEST_TEST_SERVER";

/// Returns the state that belongs to the whole process.
fn process_state() -> Vec<String> {
    let read = |name: &str| std::fs::read_to_string(format!("/proc/self/{name}")).unwrap();
    let fields = ["SigCgt", "SigIgn", "Umask", "Threads"];
    let status = read("status");
    let status = status.lines().filter(|line| fields.iter().any(|field| line.starts_with(field)));
    let mut state: Vec<String> = status.map(str::to_owned).collect();
    let has_children = nix::sys::wait::waitid(nix::sys::wait::Id::All, {
        use nix::sys::wait::WaitPidFlag as Flag;
        Flag::WEXITED | Flag::WNOHANG | Flag::WNOWAIT
    });
    state.extend([
        read("limits"),
        format!("children: {has_children:?}"),
        format!("descriptors: {}", entries("/proc/self/fd").len()),
        format!("{:?}", (std::env::current_dir(), std::env::vars_os().count())),
        format!("{:?}", nix::sys::prctl::get_child_subreaper()),
    ]);
    state
}

#[test]
#[ignore = "a program for the test below"]
fn runs() {
    let Some(server) = std::env::var_os(SERVER_VARIABLE) else { return };
    let results = Folder::new();
    let files = Folder::new();
    let file = files.path().join("store.toml");
    let client = "client = 'while read line; do echo nonsense; done'";
    std::fs::write(&file, format!("{}{client}", include_str!("../../store.toml"))).unwrap();
    let test = || short(Test::from_file(&file).bin(&server)).results(results.path());

    // The first runtime of a process opens a pipe that all later ones share.
    drop(tokio::runtime::Runtime::new());
    let before = process_state();
    std::thread::scope(|scope| {
        // The same seed and the same ports, side by side.
        scope.spawn(|| test().client(connect).run().assert_valid());
        scope.spawn(|| test().client(connect).run().assert_valid());
        // Client programs are child processes, which are replaced after each wrong answer.
        assert_eq!(test().results(files.path()).run().verdict(), Verdict::Error);
    });

    assert!(entries(results.path()).is_empty());
    // The kernel counts a thread for a moment after it has ended.
    assert!(comes_true(|| process_state() == before), "{:#?} was {before:#?}", process_state());
}

#[test]
fn runs_print_nothing_and_leave_the_process_as_it_was() {
    let output = std::process::Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "testing::guest::runs", "--ignored", "--nocapture", "--quiet"])
        .env(SERVER_VARIABLE, &*SERVER)
        .output()
        .unwrap();
    let [stdout, stderr] = [output.stdout, output.stderr].map(|s| String::from_utf8(s).unwrap());
    assert_eq!(stderr, "");
    assert!(stdout.starts_with("\nrunning 1 test\n.\ntest result: ok. 1 passed"), "{stdout}");
}
