//! Tests `harness simulate`: its exit codes and output, and that a seed determines every byte.

use crate::command::Place;
use serde_json::Value;

#[test]
fn a_correct_cluster_is_valid_and_a_seed_fixes_every_byte() {
    let place = Place::new();
    // This time makes two episodes. The long simulations are tests of `cluster`.
    let [text, json] = ["", " --json"].map(|flags| {
        let words = format!("simulate --seed 1 --nodes 3 --seconds 120{flags}");
        let first = place.harness(&words);
        // A slow machine also shows its progress.
        let is_quiet = first.stderr.lines().all(|line| line.contains("Simulating"));
        assert!(first.code == 0 && is_quiet, "{first:?}");
        assert_eq!(first.stdout, place.harness(&words).stdout);
        first.stdout
    });

    for part in ["VALID", "linearizable", "promises", "coverage", "changes of leader", "snapshots"]
    {
        assert!(text.contains(part), "{part}: {text}");
    }

    let document: Value = serde_json::from_str(&json).unwrap();
    // Measured durations are cleared, because they would differ between two runs of one seed.
    assert_eq!(document["seconds"]["run"], 0.0);
    // `linearizable`, `promises` and `coverage`.
    assert_eq!(document["checks"].as_array().unwrap().len(), 3);
}

#[test]
fn a_broken_promise_is_invalid_and_shrinks_to_a_few_actions() {
    let words = "simulate --seed 1 --nodes 3 --seconds 60 --bug quorum-minus-one";
    let left = Place::new().harness(words);
    assert_eq!(left.code, 1, "{}", left.stdout);
    for part in ["INVALID", "durable quorum", "fails with", "The steps that break", words] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }
}

/// Returns the words of the screen of a failing simulation, and its first failure.
fn failing(flags: &str) -> (String, Value) {
    let place = Place::new();
    let left = place.harness(&format!("simulate {flags} --verbose"));
    assert_eq!(left.code, 1, "{left:?}");
    let json = place.harness(&format!("simulate {flags} --json")).stdout;
    let document: Value = serde_json::from_str(&json).unwrap();
    (left.stdout.split_whitespace().collect::<Vec<_>>().join(" "), document["failures"][0].clone())
}

#[test]
fn a_failure_names_its_faults_and_its_promise_and_shows_the_steps_of_its_headline() {
    let (votes, of_votes) = failing("--seed 1 --bug double-vote");
    let (shards, of_shards) = failing("--seed 1 --seconds 6000 --bug read-passes-prepare");
    for (screen, part, why) in [
        (&votes, "n2 voted for n2 and n3 in term 4", "the headline is that of the shrunk episode"),
        (&votes, "n2 votes for n2 in term 4", "the first vote"),
        (&votes, "n2 receives from n3 a request for a vote in term 4", "what causes the second"),
        (&votes, "n2 votes for n3 in term 4", "the second vote"),
        (&votes, "× crash", "the failure needs crashes"),
        (&shards, "returns no value for f, but must return f = [16]", "only the wrong key"),
        (&shards, "commits T16", "the write that the read has missed"),
    ] {
        assert!(screen.contains(part), "{why}: {screen}");
    }
    for screen in [&votes, &shards] {
        // Neither sentences that contradict the failure, nor Rust's debug output.
        for wrong in ["no fault was injected", "passes the check", "Some(", "None", "{"] {
            assert!(!screen.contains(wrong), "{wrong}: {screen}");
        }
    }

    assert_ne!(of_votes["id"], of_shards["id"], "each promise has an id of its own");
}

#[test]
fn relays_change_the_run_and_their_bug_is_found() {
    let place = Place::new();
    let words = "simulate --seed 1 --nodes 5 --seconds 60";
    let [direct, relayed] =
        ["", " --relays 2"].map(|flag| place.harness(&format!("{words}{flag} --verbose")));
    // So short a simulation may be unknown, but it must not be invalid (1).
    assert!(
        relayed.code != 1 && relayed.stdout.contains("kept at every step"),
        "{}",
        relayed.stdout
    );
    assert_ne!(direct.stdout, relayed.stdout.replace(" --relays 2", ""));

    let words = format!("{words} --relays 2 --bug relay-acks-for-others");
    let left = place.harness(&words);
    for part in ["INVALID", "durable quorum", "forge an", "--relays 2"] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }
}

#[test]
fn shards_are_valid_with_all_their_events_and_a_bug_brings_its_own_shards() {
    let place = Place::new();
    for (flags, code, said) in [
        ("--seconds 120 --shards 3", 0, "splits and moves"),
        ("--seconds 6000 --bug read-passes-prepare", 1, "--shards 4"),
    ] {
        let left = place.harness(&format!("simulate --seed 1 {flags}"));
        let text = left.stdout.split_whitespace().collect::<Vec<_>>().join(" ");
        assert!(left.code == code && text.contains(said), "{flags}: {}", left.stdout);
    }
}

/// Ten simulated seconds are too short for all required events to occur.
#[test]
fn a_run_without_all_its_witnesses_is_unknown() {
    let left = Place::new().harness("simulate --seed 1 --nodes 3 --seconds 10");
    assert_eq!(left.code, 2, "{}", left.stdout);
    for part in ["UNKNOWN", "coverage", "there were no", "a longer `--seconds`"] {
        assert!(left.stdout.contains(part), "{part}: {}", left.stdout);
    }
}

/// These bugs break no invariant of the simulator and only show in the clients' history.
#[test]
fn a_history_that_is_not_linearizable_is_invalid() {
    for bug in ["cas-at-leader", "retry-double-apply", "retry-forgets-answer"] {
        // A short episode shrinks much faster than a long one. The seed fixes its result.
        let words = format!("simulate --nodes 3 --seconds 10 --bug {bug} --json --seed");
        let mut episodes = (1..=60).map(|seed| Place::new().harness(&format!("{words} {seed}")));
        // A seed may miss the bug, and end as valid (0) or unknown (2).
        let left = episodes.find(|left| ![0, 2].contains(&left.code)).expect(bug);
        assert_eq!(left.code, 1, "{left:?}");
        let document: Value = serde_json::from_str(&left.stdout).unwrap();
        assert_eq!(document["checks"][0]["verdict"], "invalid", "{bug}");
    }
}

#[test]
fn nothing_is_simulated_that_makes_no_sense() {
    let place = Place::new();
    for (words, said) in [
        ("--seed 1 --bug doble-vote", "did you mean `double-vote`"),
        ("--seed 1 --nodes 2", "3 to 7"),
        ("--seed 1 --nodes 8", "3 to 7"),
        ("--seed 1 --seconds 9", "at least 10"),
        ("--seed 1 --bug fsync-retry", "harness run --faults disk-error,kill --bug fsync-retry"),
        ("--seed 1 --bug watch-skips-gap", "in an operation that no simulated client uses"),
        ("--seed 1 --bug enospc-ack", "which no simulated node has: nothing would be found"),
        ("--seed 1 --bug snapshot-in-place", "--snapshot-every 50 --bug snapshot-in-place"),
        ("--seed 1 --relays 4", "5 nodes can have at most 3"),
        ("--seed 1 --shards 0", "give it 1 to"),
        ("--seed 1 --shards 2 --relays 1", "cannot be simulated with shards"),
        ("--seed 1 --shards 2 --bug double-vote", "is no bug of the shards"),
        ("", "--seed"),
    ] {
        let left = place.harness(&format!("simulate {words}"));
        assert_eq!((left.code, left.stdout.as_str()), (254, ""), "{words}");
        assert!(left.stderr.contains(said), "{words}: {}", left.stderr);
    }
}
