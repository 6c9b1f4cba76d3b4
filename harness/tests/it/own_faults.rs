//! Tests the faults that a system file defines by commands, with the example `tiny`.

use crate::command::Place;
use crate::lifecycle::place_with;
use serde_json::Value;
use std::assert_matches;

const RUN: &str = "run --system system/my.toml --clients 2 --rate 100";

/// Only n1 keeps data, so the other nodes may lose theirs. `prepare` fails unless both folders of the node are empty.
const KEYS: &str = r#"
prepare = "test -z \"$(ls $HARNESS_DATA)\" && mkdir made && echo prepare >> $HARNESS_HERE/$HARNESS_NODE"
start = "echo $$ > pid; touch $HARNESS_DATA/used; test -e $HARNESS_DATA/id && SERVE"
files."{data}/id" = "{number}"

[faults.stop]
loses_node = true
inject = "kill $(cat pid) && echo to $HARNESS_PEER"
evidence = ["echo", "{node} said {injected}"]

[faults.hang]
loses_node = false
limit = "1s"
inject = "sleep 100"
evidence = "true"
heal = "echo heal >> $HARNESS_HERE/$HARNESS_NODE"

[faults.wipe]
caught_up = "test -e asked || { touch asked; false; }"
"#;

/// Returns a schedule of faults of 100 ms. Each is (start in milliseconds, class, node), and the ids count from 1.
fn schedule(faults: &[(u64, &str, &str)]) -> String {
    let entry = |(at, class, node): &(u64, &str, &str)| {
        format!("[[entry]]\nat = '{at}ms'\nfault = '{class}'\ntarget = '{node}'\nfor = '100ms'\n")
    };
    faults.iter().map(entry).collect()
}

fn receipt(place: &Place, id: u64) -> Value {
    let text = place.read("results/latest/faults.jsonl");
    let mut receipts = text.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    receipts.find(|receipt| receipt["id"] == id).unwrap()
}

#[test]
fn a_command_may_stop_its_node_and_one_that_hangs_is_no_effect() {
    let Some(place) = place_with(KEYS) else { return };
    place.file("my.toml", schedule(&[(200, "stop", "n2"), (200, "hang", "n3")]));
    let left = place.harness(&format!("{RUN} --min-time 1s --schedule my.toml"));
    assert_eq!(left.code, 2, "`hang` was not tested: {} {}", left.stdout, left.stderr);

    // A command that is repeated gets the next peer.
    let reason = receipt(&place, 1)["reason"].as_str().unwrap().to_owned();
    let peer = reason.strip_prefix("n2 gave evidence: n2 said to ");
    assert_matches!(peer, Some("10.77.0.1" | "10.77.0.3"), "{reason}");
    let why = "could not be injected: `inject` for n3 did not end within 1s";
    assert_eq!(receipt(&place, 2)["reason"], why);
    // The fault is healed although its injection has failed.
    assert_eq!(place.read("system/n3"), "prepare\nheal\n");

    // A verdict needs no definition of the faults.
    std::fs::remove_file(place.directory.path().join("system/my.toml")).unwrap();
    assert_eq!(place.harness("check results/latest").code, 2);
}

#[test]
fn a_wiped_node_is_prepared_again_and_the_loss_of_the_only_copy_is_found() {
    let Some(place) = place_with(KEYS) else { return };
    place.file("my.toml", schedule(&[(1200, "wipe", "n1")]));
    // With many keys, some lost value is read before it is overwritten.
    let first = format!("{RUN} --min-time 1s --keys 100+ --seed 1 --schedule my.toml");
    for words in [&first, "run --replay results/latest"] {
        let left = place.harness(words);
        assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);
        assert_eq!(receipt(&place, 1)["reason"], "n1 lost its data, and has caught up");
    }
    assert_eq!(
        place.read("system/n1"),
        "prepare\n".repeat(4),
        "each of two runs prepares the node at its start and after the wipe"
    );
}

#[test]
fn a_fault_whose_heal_fails_is_not_called_healed() {
    let fault =
        "{ loses_node = false, limit = '1s', inject = 'true', evidence = 'true', heal = 'false' }";
    let Some(place) = place_with(&format!("start = 'SERVE'\nfaults.jam = {fault}")) else { return };
    place.file("my.toml", schedule(&[(200, "jam", "n2")]));
    let left = place.harness(&format!("{RUN} --min-time 1s --schedule my.toml"));
    assert!(left.code == 2 && left.stderr.contains("jam n2 was not healed"), "{left:?}");
    assert!(!left.stderr.contains("Healed") && !left.stderr.contains("all faults"), "{left:?}");
}

#[test]
fn a_wipe_must_be_claimed() {
    let Some(place) = place_with("start = 'SERVE'") else { return };
    let left = place.harness(&format!("{RUN} --faults wipe"));
    assert!(left.code == 254 && left.stderr.contains("`[faults.wipe]`"), "{}", left.stderr);
}

#[test]
fn a_fault_is_only_for_its_own_kind_of_node() {
    let keys = format!("kind.other = {{ start = 'true' }}\n{KEYS}");
    let Some(place) = place_with(&keys) else { return };
    // n1 to n3 are of the system's own kind `a`, so n5 is of the kind `other`.
    place.file("my.toml", schedule(&[(200, "wipe", "n5")]));
    for words in ["--schedule my.toml", "--faults wipe --faults-on other"] {
        let left = place.harness(&format!("{RUN} --time 2s {words}"));
        assert!(left.stderr.contains("`wipe` is only for the kind `a`"), "{}", left.stderr);
    }
}

#[test]
fn what_inject_leaves_in_the_background_lasts_until_the_heal() {
    let keys = r#"
start = "SERVE"
[faults.hold]
loses_node = false
inject = "exec 9>$HARNESS_HERE/lock; flock -w 9 9 && { sleep 600 & }"
evidence = "! flock -n $HARNESS_HERE/lock true"
"#;
    let Some(place) = place_with(keys) else { return };
    // The second fault gets the lock only if the first heal has freed it.
    place.file("my.toml", schedule(&[(200, "hold", "n2"), (900, "hold", "n3")]));
    let left = place.harness(&format!("{RUN} --min-time 2s --schedule my.toml"));
    for id in [1, 2] {
        assert_eq!(receipt(&place, id)["effective"], true, "{left:?}");
    }
}

#[test]
fn a_command_that_reports_corruption_is_believed_although_its_next_attempt_succeeds() {
    // XX001 is PostgreSQL's code for corrupt data. `mkdir` succeeds only once, so only the first attempt reports it.
    let fails_once = |page: &str| {
        format!("mkdir $HARNESS_HERE/{page} || exit 0; echo 'XX001: bad {page}' >&2; exit 1")
    };
    let [setup, evidence, heal] = ["table", "row", "index"].map(fails_once);
    let keys = format!(
        "start = \"SERVE\"\nsetup = {setup:?}\n[faults.vacuum]\nloses_node = false\ninject = 'true'\nevidence = {evidence:?}\nheal = {heal:?}\n"
    );
    let Some(place) = place_with(&keys) else { return };
    place.file("my.toml", schedule(&[(200, "vacuum", "n2")]));
    let left = place.harness(&format!("{RUN} --min-time 1s --schedule my.toml --json"));
    assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);

    let verdict: Value = serde_json::from_str(&left.stdout).unwrap();
    let failures = verdict["failures"].as_array().unwrap();
    let titles = Vec::from_iter(failures.iter().map(|failure| failure["title"].as_str().unwrap()));
    let title = |page| format!("a server reported corruption: XX001 bad {page}");
    assert_eq!(titles, ["table", "row", "index"].map(title));
}

#[test]
fn a_harmless_fault_whose_heal_fails_excuses_no_corruption() {
    let keys = r#"
start = "SERVE"

[faults.vacuum]
loses_node = false
limit = "1s"
inject = "true"
evidence = "true"
heal = "echo 'XX001: bad page' >&2; false"
"#;
    let Some(place) = place_with(keys) else { return };
    place.file("my.toml", schedule(&[(200, "vacuum", "n2")]));
    let left = place.harness(&format!("{RUN} --time 1s --schedule my.toml"));
    assert_eq!(left.code, 1, "{} {}", left.stdout, left.stderr);
    assert!(left.stdout.contains("reported-corruption"), "{}", left.stdout);
}
