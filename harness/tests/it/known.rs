//! Checks real histories from other projects against their known verdicts. The histories are not part of this
//! project. They are read from the folder in `HISTORIES`, which CONTRIBUTING.md describes.

use crate::command::Place;
use crate::skip::{say, skip_without};
use serde_json::json;
use std::path::{Path, PathBuf};
use verdict::judging::{self, CheckOptions};
use verdict::{Verdict, VerdictDocument};

/// Returns the folder with the histories. If none is named, prints that the test is skipped.
pub(crate) fn histories() -> Option<PathBuf> {
    let folder = std::env::var_os("HISTORIES").filter(|folder| !folder.is_empty());
    if folder.is_none() {
        skip_without("histories", "HISTORIES is not set");
    }
    folder.map(PathBuf::from)
}

fn judged(path: &Path, search: &CheckOptions) -> VerdictDocument {
    match judging::judge_file(path, search) {
        Ok(judged) => judged.document,
        Err(failure) => panic!("{}: {failure}", path.display()),
    }
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let mut files: Vec<PathBuf> =
        std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()).collect();
    files.sort();
    files
}

#[test]
fn the_logs_of_etcd() {
    let Some(folder) = histories().map(|folder| folder.join("etcd-2.0-register")) else { return };
    let verdicts = std::fs::read_to_string(folder.join("VERDICTS.csv")).unwrap();
    let all: Vec<(&str, &str)> = verdicts.lines().filter_map(|line| line.split_once(',')).collect();
    assert!(all.len() >= 52);
    let search = CheckOptions::default();
    let read = |name: &str| match judging::CheckInput::from_file(&folder.join(name), &search) {
        Ok(recorded) => recorded,
        Err(failure) => panic!("{name}: {failure}"),
    };

    // Read all files before judging the first one, so that reading does not affect the measured times.
    let all: Vec<_> = all.into_iter().map(|(name, legal)| (name, legal, read(name))).collect();

    // Other processes may use the machine, so the fastest pass counts.
    let mut best = f64::INFINITY;
    for _ in 0..10 {
        let mut seconds = 0.0;
        for (name, legal, recorded) in &all {
            let document = match judging::judge(recorded, &search) {
                Ok((document, _)) => document,
                Err(failure) => panic!("{name}: {failure}"),
            };
            let expected = if *legal == "true" { Verdict::Valid } else { Verdict::Invalid };
            assert_eq!(document.verdict, expected, "{name}");
            assert!(document.checks[0].violations.iter().all(|proof| proof.exact), "{name}");
            seconds += document.seconds.check;
        }
        best = best.min(seconds);
    }
    say(&format!("{} logs of etcd: {:.1} ms of check time together", all.len(), best * 1e3));
}

#[test]
fn the_files_of_knossos() {
    let Some(folder) = histories().map(|folder| folder.join("knossos")) else { return };
    let search = CheckOptions {
        workload: Some("register".to_owned()),
        initial: Some(json!(0)),
        ..CheckOptions::default()
    };
    for (kind, expected) in [("good", Verdict::Valid), ("bad", Verdict::Invalid)] {
        let files = files(&folder.join(kind));
        assert!(files.len() >= 4, "{kind}");
        for path in files {
            // Knossos calls a history valid if no operation succeeded; here it is unknown.
            let has_success = std::fs::read_to_string(&path).unwrap().contains(":ok");
            let expected = if has_success { expected } else { Verdict::Unknown };
            assert_eq!(judged(&path, &search).verdict, expected, "{}", path.display());
        }
    }
}

#[test]
fn the_files_of_elle() {
    let Some(folder) = histories().map(|folder| folder.join("elle")) else { return };
    let place = Place::new();
    let check = |name: &str, flags: &str| {
        let path = folder.join(name).canonicalize().unwrap();
        place.harness(&format!("check {} {flags}", path.display()))
    };

    let left = check("04-elle-paper-example.edn", "");
    assert_eq!(left.code, 1, "{left:?}");
    assert!(left.stdout.contains("G-single-item"), "{left:?}");
    assert_eq!(check("05-elle-si-without-g-single.edn", "").code, 1);
    assert_eq!(check("09-elle-cli-list-append-gh-30.edn", "").code, 1);
    assert_eq!(check("09-elle-cli-counter.edn", "").code, 254, "it has no read to tell it by");
    let left = check("09-elle-cli-counter.edn", "--workload counter");
    assert_eq!(left.code, 2, "nothing reads the counter: {left:?}");
}
