//! Gives a secret in each documented way to a store that repeats them all, and searches what each kind of run leaves.

use crate::command::{Left, Place, side_by_side};
use std::process::Command;

/// Every secret has this word. No secret is a token, so the last mask of documents hides no leak of a record.
const MARK: &str = "sesame";
const SYSTEM: &str = r#"
name = "store"
about = "a store that repeats its secrets"
nodes = 1
durable = true
ports.client = 8000
start = ["python3", "{here}/store.py", "{data}", "{failure}", "--api-token=sesame-start", "{args}"]
setup = "env | grep sesame; test $HARNESS_TOKEN = sesame-typed"
variables = { failure = "crash", token = "", word = "", api_key = "sesame-of-file" }
environment.OWN_SECRET = "sesame-of-nodes"
files."store.conf" = "{token}"

[client]
protocol = "http"
password.env = "LOGIN"
headers = { Authorization = "Bearer sesame-header", X-Api-Key = "{word}", X-Login = "{password}" }
read = { method = "GET", path = "/{key}?token=sesame-path", missing = 404 }
write = { method = "PUT", path = "/{key}", body = "{value}" }
"#;
const ENVIRONMENT: [(&str, &str); 4] = [
    ("CI_TOKEN", "sesame-inherited"),
    ("LOGIN", "sesame-login"),
    ("BROKER", "amqp://ada:sesame-url@host"),
    ("DATABASE", "jdbc:db://host/shop?password=sesame-query"),
];
const TYPED: [&str; 4] = ["token=sesame-typed", "word=sesame-word", "--password", "sesame-option"];
/// The variables from which a repeated run takes the typed secrets.
const RESTORED: [(&str, &str); 3] = [
    ("SECRET_TOKEN", "sesame-typed"),
    ("SECRET_WORD", "sesame-word"),
    ("SECRET_PASSWORD", "sesame-option"),
];

/// Runs `harness` with further `variables`, and checks that it prints no secret.
fn harness(place: &Place, words: &str, variables: &[(&str, &str)]) -> Left {
    let mut command = place.command(words);
    command.envs(ENVIRONMENT).envs(variables.iter().copied());
    let left = Left::of(command.output().unwrap());
    assert!(!format!("{left:?}").contains(MARK), "{words}: {left:?}");
    left
}

fn run(place: &Place, flags: &str, failure: &str) {
    let run =
        "run --system store.toml --clients 1 --keys 1+ --rate 100 --time 2m --fail-fast --verbose";
    let left =
        harness(place, &format!("{run} {flags} -- failure={failure} {}", TYPED.join(" ")), &[]);
    assert_eq!(left.code, 1, "{left:?}");
}

fn run_and_repeat(place: &Place) {
    run(place, "--faults none", "crash");
    assert!(place.read("results/latest/setup.log").contains("[masked CI_TOKEN]"));
    let replay = "run --replay results/latest --fail-fast";
    assert!(harness(place, replay, &[]).stderr.contains("`SECRET_TOKEN`"));
    for words in [replay, "retest results/latest --count 1"] {
        let left = harness(place, words, &RESTORED);
        assert_eq!(left.code, 1, "{left:?}");
    }
    for kind in ["html", "markdown", "junit", "github", "trace", "edn"] {
        let summary = [("GITHUB_STEP_SUMMARY", "results/summary")];
        let left = harness(place, &format!("report results/latest --as {kind}"), &summary);
        assert_eq!(left.code, 0, "{left:?}");
    }
}

fn series_and_shrink(place: &Place) {
    run(place, "--faults none --count 2 --jobs 2", "crash");
    let left = harness(place, "shrink results/latest --jobs 4", &RESTORED);
    assert_eq!(left.code, 0, "{left:?}");
}

fn crash_state(place: &Place) {
    run(place, "--faults power-loss", "state");
    for file in ["log", "command", "trial.jsonl"] {
        let text = place.read(&format!("results/latest/crash-state/{file}"));
        assert!(text.contains("[masked"), "{file}: {text}");
    }
}

fn night(place: &Place) {
    let keys = "system = 'store.toml'\nfaults = 'none'\nfail-fast = true\nrate = 100\nseeds = 1";
    place.file("plan.toml", format!("[[runs]]\n{keys}\narguments = {TYPED:?}"));
    let left = harness(place, "nightly plan.toml --results results", &[]);
    assert_eq!(left.code, 1, "{left:?}");
}

/// Returns what a shell line prints in the folder of a test.
fn shell(place: &Place, line: &str) -> String {
    let output = Command::new("sh").args(["-c", line]).current_dir(place.directory.path()).output();
    let left = Left::of(output.unwrap());
    left.stdout + &left.stderr
}

#[test]
fn no_secret_is_in_a_record_or_an_upload_of_any_kind_of_run() {
    side_by_side([run_and_repeat, series_and_shrink, crash_state, night], |kind| {
        let Some(place) = crate::moments::place() else { return };
        place.file("store.py", include_str!("secrets_store.py"));
        place.file("store.toml", SYSTEM);
        place.file("copy-masked.sh", include_str!("../../../examples/ci/copy-masked.sh"));
        kind(&place);
        // The node needs the secret in its configuration.
        assert_eq!(shell(&place, &format!("grep -rl {MARK} results --exclude store.conf")), "");
        let readable = "find results/* -type d ! -perm -o+x -prune -o -name store.conf -print";
        assert_eq!(shell(&place, readable), "", "no other user can reach that file");
        assert_eq!(shell(&place, "bash copy-masked.sh results upload"), "");
        assert_eq!(shell(&place, &format!("grep -rl {MARK} upload")), "");
        // The searches are not empty by chance: the upload has a log in which a secret was masked.
        assert!(shell(&place, "grep -rl 'masked Authorization' upload").contains("nodes/n1/log"));
    });
}
