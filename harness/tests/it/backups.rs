//! Tests `harness client backup` and `harness backup` against a single-node cluster.

use crate::command::{Background, Place, single_node};
use crate::wait::comes_true;
use nix::sys::signal::Signal;
use serde_json::{Value, json};

#[test]
fn an_archive_is_ended_by_a_signal_verified_and_restored() {
    let place = Place::new();
    let (old, client) = single_node(&place, "--data data");
    let revision = |words: &str| -> u64 {
        let answer: Value = serde_json::from_str(&place.harness(words).stdout).unwrap();
        answer["revision"].as_u64().unwrap()
    };

    place.harness(&format!("{client} put a 1"));
    let archive = Background::start(&place, &format!("{client} backup archive --follow --json"));
    assert!(comes_true(|| place.directory.path().join("archive").exists()));
    let wanted = revision(&format!("{client} put a 2 --json"));
    let seen = revision(&format!("{client} put a 3 --json"));

    archive.signal(Signal::SIGINT);
    let summary: Value = serde_json::from_str(&archive.line()).unwrap();
    assert_eq!((&summary["last_revision"], &summary["is_closed"]), (&json!(seen), &json!(true)));
    assert_eq!(archive.wait(), Some(0));

    let whole = std::fs::read(place.directory.path().join("archive")).unwrap();
    // This copy lacks the last byte.
    place.file("cut", &whole[..whole.len() - 1]);
    // Exit code 1 means a damaged backup, 254 a wrong command, and 255 an error of the environment.
    for (words, code, expected) in [
        ("backup verify archive", 0, "archive: cluster 1, revisions "),
        ("backup verify cut --json", 1, r#"{"error":"#),
        ("backup verify missing", 254, "cannot read missing"),
        ("backup restore archive --data cut", 254, "is not a directory"),
        ("backup restore cut --data new", 1, "it was cut after"),
        ("backup restore archive --data data", 254, "is not empty"),
        ("backup restore archive --data new --revision 999", 254, "not revision 999"),
        ("backup salvage saved --id 1 --data data", 255, "in use"),
        (&format!("{client} backup archive"), 254, "archive exists"),
        (&format!("backup restore archive --data new --revision {wanted}"), 0, "--data new/node-1"),
    ] {
        let left = place.harness(words);
        let is_said = left.stdout.contains(expected) || left.stderr.contains(expected);
        assert!(left.code == code && is_said, "{words}: {left:?}");
    }

    // The restored cluster has the value at the wanted revision.
    drop(old);
    let (_new, client) = single_node(&place, "--data new/node-1");
    assert_eq!(place.harness(&format!("{client} get a")).stdout, "2\n");
    assert!(
        revision(&format!("{client} put b 1 --json")) > 1 << 50,
        "a restore jumps far beyond any revision that the old cluster gave out"
    );
}
