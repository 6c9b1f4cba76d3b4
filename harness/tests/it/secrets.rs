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

/// The secrets 1 to 12. `secrets_everywhere.toml` has the others.
const JOB: [(&str, &str); 12] = [
    ("GH_PAT", "ghp_Zq7sesame01Lk4Wm9"),
    ("CI_JOB_JWT", "eyJhbGciOiJSUzI1NiJ9.eyJzdWIiOiJqb2Jfsesame02fQ.c2lnbmF0dXJl-_x"),
    ("API_KEY_PROD", "sk-live-4f9sesame03b27"),
    ("API_KEYS", "a1sesame04b2,c3sesame04d4"),
    ("DB_PASS_TEST", "sesame05"),
    ("SLACK_HOOK", "https://hooks.example.com/services/T01/B02/Fg6sesame06Jd2"),
    ("SENTRY_DSN", "https://7c1sesame07e9a4@errors.example.com/42"),
    ("AWS_SECRET_ACCESS_KEY", "wJal/K7Msesame08/bPxRfiCY"),
    ("DOCKER_CONFIG_JSON", r#"{"auths": {"registry": {"identity": "Ym9i3sesame09Ong="}}}"#),
    ("SIGNER", "-----BEGIN KEY-----\nMC4CAQAwsesame10BQYDK2Vw\n-----END KEY-----"),
    ("DATABASE_URL", "postgres://ada:sesame11@db/shop"),
    ("WALLET", "grey-wolf-sesame12-at-night"),
];

/// Runs the store of `secrets_everywhere.toml` with these variables until it crashes. Returns the id of the crash.
fn crash_with(place: &Place, variables: &[(&str, &str)]) -> serde_json::Value {
    place.file("store.py", include_str!("secrets_store.py"));
    place.file("store.toml", include_str!("secrets_everywhere.toml"));
    let run = "run --system store.toml --faults none --clients 1 --rate 100 --time 2m --fail-fast";
    let left = Left::of(place.command(run).envs(variables.iter().copied()).output().unwrap());
    assert_eq!(left.code, 1, "{left:?}");
    assert!(!format!("{left:?}").contains(MARK), "{left:?}");
    place.latest("verdict.json")["failures"][0]["id"].clone()
}

#[test]
fn no_secret_under_a_realistic_name_is_uploaded_or_staged() {
    let Some(place) = crate::moments::place() else { return };
    let id = crash_with(&place, &JOB);

    place.file("copy-masked.sh", include_str!("../../../examples/ci/copy-masked.sh"));
    assert_eq!(shell(&place, "bash copy-masked.sh results upload"), "");
    assert_eq!(shell(&place, &format!("grep -rhoa '{MARK}..' upload | sort -u")), "");
    let log = place.read("results/latest/nodes/n1/log");
    assert!(
        log.contains("GH_PAT=[masked GH_PAT]") && log.contains("user app on >[masked"),
        "{log}"
    );
    if crate::skip::has_program("git") {
        assert_eq!(shell(&place, "git init -q . 2>/dev/null; git add .; git ls-files results"), "");
    }

    // These values are words of the crash, of the history and of the report.
    let words =
        [("A", "fatal:"), ("B", "requirepass"), ("C", "read"), ("D", "1"), ("E", "SIGABRT")];
    assert_eq!(crash_with(&place, &words), id, "the environment does not change an id");
    for file in ["history.jsonl", "setup.log"] {
        let text = place.read(&format!("results/latest/{file}"));
        assert!(
            words.iter().all(|(name, _)| !text.contains(&format!("[masked {name}]"))),
            "{file}"
        );
    }
}
