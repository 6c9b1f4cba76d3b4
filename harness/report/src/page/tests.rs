//! Tests of the page, with snapshots of its text for two small recorded runs.

use super::{render, write};
use crate::assert_snapshot;
use records::RunFolder;
use std::fs;
use std::path::{Path, PathBuf};

fn testdata(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../testdata/runs").join(name)
}

fn drawn(name: &str) -> String {
    render(&RunFolder::open(&testdata(name)).unwrap())
}

fn matches_snapshot(name: &str) {
    assert_eq!(drawn(name), drawn(name), "the same files give the same page");
    let page = super::page(&RunFolder::open(&testdata(name)).unwrap());
    // One block on each line keeps a diff readable.
    let mut html = super::html::body(&page, &Default::default(), &Default::default())
        .into_string()
        .replace('\n', "");
    for tag in ["<section", "<h", "<p", "<tr", "<div", "<li", "<button", "<fig"] {
        html = html.replace(tag, &format!("\n{tag}"));
    }
    assert_snapshot(&format!("report-{name}"), &html);
}

#[test]
fn a_valid_run_is_drawn() {
    matches_snapshot("valid");
}

#[test]
fn an_invalid_run_is_drawn() {
    matches_snapshot("invalid");
    let html = drawn("invalid");
    for told in ["INVALID", "id=\"violation\"", "<h1>n1 returned 9001 for", "local-read"] {
        assert!(html.contains(told), "{told}");
    }
}

#[test]
fn logged_errors_are_listed_as_text() {
    let results = tempfile::tempdir().unwrap();
    let folder = RunFolder::at(results.path());
    verdict::samples::write_log(
        &folder,
        "n1",
        [1, 2].map(|time| (time, format!("KeyError: <q> {time}"))),
    );
    let row = "<td>2</td><td>n1</td><td><code>KeyError: &lt;q&gt; 1</code>";
    assert!(render(&folder).contains(row), "two errors that differ only in a number share a row");
}

#[test]
fn exhibits_and_commands_are_text_in_the_page_and_in_markdown() {
    let inputs = super::PageInputs::load(&RunFolder::open(&testdata("invalid")).unwrap());
    let mut page = super::build(&inputs);
    let exhibits = serde_json::json!([{"lines": ["<q>```"]}, {"table": [["<q>"], ["<q>"]]}]);
    page.checks[0].details.exhibits = serde_json::from_value(exhibits).unwrap();

    let html = super::html(&inputs, &page);
    assert!(html.contains("<td>&lt;q&gt;") && html.contains("<code>harness retest "));
    assert!(!html.contains("<q>"));

    // The exhibit has three backticks, so its fence needs four.
    let markdown = super::markdown(&inputs, &page);
    assert!(markdown.contains("````text\n<q>```\n````") && markdown.contains("sh\nharness logs "));
}

/// The page must not load anything: no addresses, no external sources and no imports.
#[test]
fn a_page_refers_to_nothing_outside() {
    let html = drawn("invalid");
    for outside in ["http:", "https:", "src=", "@import", "url(//", "<link"] {
        assert!(!html.contains(outside), "{outside}");
    }
}

/// If files are missing or torn, there is still a page, and it names the missing files.
#[test]
fn a_page_needs_no_file_but_one() {
    for kept in ["plan.json", "history.jsonl"] {
        let folder = tempfile::tempdir().unwrap();
        fs::copy(testdata("invalid").join(kept), folder.path().join(kept)).unwrap();
        let run = RunFolder::open(folder.path()).unwrap();
        write(&run).unwrap();
        let html = fs::read_to_string(run.report()).unwrap();
        assert!(html.contains("UNKNOWN"), "{kept}");
        assert!(html.contains("verdict.json: there is no such file"), "{kept}");
    }
}

/// Text from a history must not close the script element or become markup.
#[test]
fn hostile_text_stays_text() {
    let folder = tempfile::tempdir().unwrap();
    let hostile = r#"{"index":0,"time":0,"process":0,"type":"invoke","f":"read","key":"</script><b>","value":null}"#;
    let header = r#"{"history":1,"workload":"</style><i>"}"#;
    fs::write(folder.path().join("history.jsonl"), format!("{header}\n{hostile}\n")).unwrap();
    let html = render(&RunFolder::open(folder.path()).unwrap());
    assert!(!html.contains("</script><b>") && !html.contains("</style><i>"));
    assert!(html.contains("\\u003c/script>"));
}

/// The page shows the first violation in full and collapses the others.
#[test]
fn further_violations_are_folded_away() {
    let mut page = super::page(&RunFolder::open(&testdata("invalid")).unwrap());
    assert!(!super::html(&Default::default(), &page).contains("id=\"others\""));

    page.violations.extend([page.violations[0].clone(), page.violations[0].clone()]);
    assert!(
        !super::html(&Default::default(), &page).contains("id=\"others\""),
        "no proof is repeated"
    );

    // With culprits of their own, the two copies are different violations.
    page.violations[1].explanation.culprit = Some(1);
    page.violations[2].explanation.culprit = Some(2);
    let html = super::html(&Default::default(), &page);
    let (open, folded) = html.split_once("<section id=\"others\">").unwrap();
    assert!(open.contains("id=\"violation\"") && folded.contains("2 more violations"));
    assert!(folded.contains("id=\"violation-2\"") && folded.contains("id=\"violation-3\""));
}

#[test]
fn moments_and_the_strike_before_a_crash_are_shown() {
    use serde_json::json;
    use verdict::{Check, Verdict, VerdictDocument};
    let growth = json!([{"seconds": 5, "seen": 4, "struck": 1}]);
    let moments = json!({"seen": 4, "struck": 1, "never_struck": ["connect"], "growth": growth});
    let origin = json!({"fault": "n1 lost power before the sync of `<wal>`."});
    let checks = vec![
        Check::new("crashes", Verdict::Invalid, "n1 ended by itself").figure("origin", origin),
        Check::new("coverage", Verdict::Valid, "").figure("moments", moments),
    ];

    let folder = tempfile::tempdir().unwrap();
    fs::copy(testdata("invalid").join("plan.json"), folder.path().join("plan.json")).unwrap();
    let verdict = json!(VerdictDocument::of("run", checks));
    fs::write(folder.path().join("verdict.json"), verdict.to_string()).unwrap();

    let html = render(&RunFolder::open(folder.path()).unwrap());
    for told in [
        "Fault:</b> n1 lost power before the sync of <code>&lt;wal&gt;</code>",
        "tested 1 of the 4 moments",
        "<td>5 s</td>",
        "<li><code>connect",
        // Three points were never tested, and the verdict names one.
        "lists the other 2.",
    ] {
        assert!(html.contains(told), "{told}");
    }
}

#[test]
fn the_kind_of_a_node_is_shown_and_an_unknown_version_is_not() {
    use serde_json::{Value, json};
    let text = fs::read_to_string(testdata("invalid").join("plan.json")).unwrap();
    let mut plan: Value = serde_json::from_str(&text).unwrap();
    plan["version"] = "unknown".into();
    plan["kinds"] = json!([{"name": "filer", "nodes": ["n2"], "budget": {"down": 0, "crash": 0},
        "ports": {"peers": [], "client": 1}, "has_probe": false}]);
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("plan.json"), plan.to_string()).unwrap();

    let html = render(&RunFolder::open(folder.path()).unwrap());
    // `reference` is the name of the system, which the version would follow.
    assert!(html.contains(r#""kinds":{"n2":"filer"}"#) && !html.contains("reference unknown"));
}
