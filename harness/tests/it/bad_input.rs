//! Bad input gives one clear sentence, a hint if there is one, and exit code 254, and never a
//! backtrace.

use crate::command::{Left, Place};

/// Expects one line that starts with `error: `, followed only by hints.
/// The line must contain `says`, and one of the hints `hint`. An empty `hint` demands none.
fn refused(left: &Left, code: i32, says: &str, hint: &str) {
    assert_eq!(left.code, code, "{left:?}");
    assert_eq!(left.stdout, "", "{left:?}");
    let mut lines = left.stderr.lines();
    let first = lines.next().unwrap_or_default();
    let sentence = first.strip_prefix("error: ").unwrap_or_else(|| panic!("{left:?}"));
    assert!(sentence.contains(says), "`{says}` is not in: {sentence}");
    assert!(!sentence.ends_with('.'), "{sentence}");
    let hints: Vec<&str> = lines.filter(|line| !line.is_empty()).collect();
    assert!(hints.iter().all(|line| line.starts_with("  hint: ")), "{left:?}");
    assert!(hints.iter().any(|line| line.contains(hint)) || hint.is_empty(), "{hint}: {left:?}");
    assert!(!left.stderr.contains("stack backtrace"), "{left:?}");
}

#[test]
fn arguments() {
    let place = Place::new();
    for (words, says, hint) in [
        ("-v", "a command is missing", "`--help`"),
        ("rnu", "unknown command `rnu`", "did you mean `run`?"),
        ("run --workload kw", "unknown workload `kw` in `--workload`", "did you mean `kv`?"),
        ("run --faults kill,partitoin", "unknown fault `partitoin`", "did you mean `partition`?"),
        (
            "run --faults disk",
            "unknown fault `disk` in `--faults`",
            "known: partition, kill, pause, slow, ",
        ),
        ("run --bug local-raed", "unknown bug `local-raed`", "did you mean `local-read`?"),
        ("run --system etdc", "unknown system `etdc`", "did you mean `etcd`?"),
        ("run --nodes 0", "`--nodes 0` is out of range: 1 to 25", ""),
        ("run --nodes 70000", "bad value for `--nodes`: `70000`", ""),
        ("run --clients 0", "`--clients 0` is out of range", ""),
        ("run --time abc", "bad value for `--time`: `abc` is not a duration", ""),
        ("run --time 0s", "`--time 0s` is out of range", ""),
        ("run --seed x", "bad value for `--seed`: `x` is not a seed", ""),
        ("run --slow-node 3", "bad value for `--slow-node`: `3` is not a node name", ""),
        (
            "run --nodes 1 --faults partition",
            "`--faults partition` would have no effect: ",
            "--faults none",
        ),
        ("run --time", "`--time` needs a value", ""),
        ("run --tmie 3s", "unknown argument `--tmie`", "did you mean `--time`?"),
        ("run --faults kill pause", "unknown argument `pause`", "list by commas"),
        ("run --replay nowhere", "cannot open nowhere", "harness list runs"),
        ("run --replay x --seed 3", "cannot be used together", ""),
        ("run --schedule x --faults kill", "cannot be used together", ""),
        ("run --schedule nowhere.json", "cannot use the schedule nowhere.json", "a run's plan"),
        ("list everything", "bad value `everything` for", "possible: workloads, faults"),
        ("list", "`<WHAT>` is missing", "possible: workloads, faults"),
        ("check", "there is no latest run", "`harness run`"),
        ("check --workload kv", "no history was named", "`-` for standard input"),
        ("simulate", "`--seed` is missing", "usage: harness simulate --seed <SEED>"),
        ("check x --memory 2GB", "`2GB` is not a size", ""),
        ("check x --initial nul", "`nul` is not JSON", ""),
    ] {
        refused(&place.harness(words), 254, says, hint);
    }
    assert!(!place.directory.path().join("results").exists(), "nothing ran");
}

#[test]
fn words_of_other_tools_lead_to_ours() {
    let place = Place::new();
    for (words, hint) in [
        ("run --concurrency 5", "`--clients N`"),
        ("run --nemesis partition", "`--faults partition,kill`"),
        ("run --nemesis-interval 5", "`--schedule FILE`"),
        ("run --time-limit=60", "`--time 60s`"),
        ("run --duration 10s", "`--time 60s`"),
        ("run --node-count 3", "`--nodes N`"),
        ("run --test-count 3", "`--count N`"),
        ("run -w kv", "`--workload NAME`"),
        // The same word means another flag in another command.
        ("check x --time-limit 5", "`--budget 60s`"),
        ("simulate --duration 5", "`--seconds N`"),
        ("client bench --concurrency 5", "`--clients N`"),
        // Only the spelling resembles `--isolation`.
        ("run --iteration 5", "`harness run --help`"),
        ("analyze", "`harness check`"),
        ("test -w lin-kv", "`harness run`"),
        // Every flag of the line is explained at once.
        ("test -w lin-kv --node-count 3", "`--nodes N`"),
        ("run -w lin-kv --time-limit 3", "`--time 60s`"),
        ("client set a 1", "`harness client put KEY VALUE`"),
        ("client --timeout 1s del a", "`harness client delete KEY`"),
        ("client cas a 1 2", "txn --if-revision"),
        ("client frobnicate", "commands of `harness client`: status, get, "),
        ("run --system redis", "`harness init my-redis --client redis`"),
        ("run --system mongo", "`harness init my-mongo --example mongodb`"),
        ("run --system cassandra", "`harness init FOLDER`"),
    ] {
        let left = place.harness(words);
        refused(&left, 254, "unknown ", hint);
        assert!(!left.stderr.contains("did you mean"), "{left:?}");
    }
}

#[test]
fn the_former_name_of_timeout_still_works() {
    let place = Place::new();
    // The range is checked after parsing, so the value has reached the request.
    refused(&place.harness("run --attempt 0s"), 254, "`--timeout 0s` is out of range", "");

    for key in ["attempt", "timeout"] {
        place.file("plan.toml", format!("[[runs]]\n{key} = '0s'"));
        let left = place.harness("nightly plan.toml");
        assert!(left.stderr.contains("`--timeout 0s` is out of range"), "{left:?}");
    }

    // Only the long help mentions the former name.
    assert!(place.harness("run --help").stdout.contains("--attempt"));
    assert!(!place.harness("run -h").stdout.contains("--attempt"));
}

#[test]
fn a_results_folder_that_cannot_be_written() {
    let place = Place::new();
    // A file is where the folder should be. That is an error of the environment (255), and not of the command (254).
    place.file("occupied", "a file");
    let left = place.harness("run --quiet --time 1s --results occupied");
    refused(&left, 255, "cannot create occupied", "--results DIR");

    for (words, is_series) in [("--count 2", true), ("", false)] {
        let words = format!("run --quiet --json {words} --time 1s --results occupied");
        let left = place.harness(&words);
        assert_eq!(left.code, 255, "{left:?}");
        assert_eq!(left.json()["verdict"], "error", "{left:?}");
        // A series prints a document as one line, and a single run as several.
        assert_eq!(left.stdout.lines().count() == 1, is_series, "{left:?}");
    }
}

#[test]
fn histories() {
    let place = Place::new();
    let header = "{\"history\":1,\"workload\":\"kv\"}\n";
    let invoke =
        r#"{"index":0,"time":1,"process":0,"type":"invoke","f":"read","key":"a","value":null}"#;
    place.file("empty", "");
    place.file("binary", [0_u8, 159, 146, 150, 10, 255, 254, 0]);
    // The cut line is not the last one, so a killed writer cannot explain it.
    place.file("truncated", format!("{header}{}\n{invoke}\n", &invoke[..40]));
    place.file("text", "hello\nworld\n");
    place.file("future", "{\"history\":99,\"workload\":\"kv\"}\n");
    place.file("foreign", format!("{}{invoke}\n", header.replace("kv", "tree")));
    place.file("alien", format!("{header}{}\n", invoke.replace("read", "enqueue")));
    place.file("folder/other", "");

    for (name, says) in [
        ("missing", "cannot read missing"),
        ("empty", "empty is not a history: "),
        ("binary", "binary does not begin like a history"),
        ("truncated", "truncated is not a history: line 2, column "),
        ("text", "text does not begin like a history"),
        ("future", "future is not a history: line 1: this history has format version 99"),
        ("foreign", "unknown workload `tree`"),
        (
            "alien",
            "alien: operation 0 (index of its invocation; by c0): unknown function `enqueue`",
        ),
        ("folder", "folder is not a run folder"),
    ] {
        refused(&place.harness(&format!("check {name}")), 254, says, "");
    }
}
