//! Tests of the logs on the page. The recorded run has its wrong answer at about 2.9 s.

use crate::log_text::{shape, shown, without_timestamp};
use crate::page::render;
use records::RunFolder;
use records::logs::LogLine;
use std::fs;
use std::path::Path;
use verdict::samples::write_log;

fn invalid_run() -> (tempfile::TempDir, RunFolder) {
    let copy = tempfile::tempdir().unwrap();
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testdata/runs/invalid");
    for file in fs::read_dir(source).unwrap().flatten() {
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    let folder = RunFolder::open(copy.path()).unwrap();
    (copy, folder)
}

fn section(page: &str) -> &str {
    page.split_once("<section id=\"logs\">").unwrap().1.split_once("</section>").unwrap().0
}

#[test]
fn a_shape_ignores_numbers_ids_and_colours() {
    let of = |text: &str| shape(text.as_bytes());
    let plain = of("12:00:01.5 INFO vote for 8e9e05c5 in [1, 2]");
    assert_eq!(plain, of("9:30:59.25 \x1b[32mINFO\x1b[0m vote for a7 in [10]"));
    assert_ne!(plain, of("12:00:01.5 INFO vote against 8e9e05c5 in [1, 2]"));
    assert_eq!(shape(b"ab\0"), shape(b"cd\xff"), "all binary lines have one shape");
}

#[test]
fn a_line_is_shown_as_plain_text() {
    // Shows at most 30 bytes of a line.
    let of = |bytes: &[u8]| {
        shown(
            &LogLine { bytes: bytes.to_vec(), length: bytes.len() as u64, ..LogLine::default() },
            30,
        )
    };

    // Colours are removed. Other control codes and invalid bytes are escaped.
    assert_eq!(of(b"\x1b[1;31mred\x1b[0m\x1b[2J\xff\0\r"), r"red\u{1b}[2J\xff\u{0}");

    // The limit falls between the two bytes of `ä`, so that letter is left out.
    let split = "a".repeat(29) + "ä";
    assert_eq!(of(split.as_bytes()), "a".repeat(29) + "… (31 bytes in all)");
    assert_eq!(of(&[b'a'; 2_000]), "a".repeat(30) + "… (2,000 bytes in all)");
}

#[test]
fn unusual_lines_are_marked_and_routine_lines_are_folded() {
    let (_copy, run) = invalid_run();
    let lines =
        [(100, "starts"), (2_850, "loses 3 entries"), (2_851, "follows 2"), (9_000, "stops")];
    write_log(&run, "n1", lines.map(|(ms, text)| (ms, text.to_owned())));
    let ticks = (2_800..2_840).map(|ms| (ms, format!("tick {ms}")));
    write_log(
        &run,
        "n2",
        [(5, "follows 1".to_owned()), (6, "tick 6".to_owned())].into_iter().chain(ticks),
    );

    let page = render(&run);
    let section = section(&page);

    // These parts must appear in this order.
    // `follows 2` has no ★, because n2 logged a line of the same shape long before the failure.
    let mut rest = section;
    for part in
        ["<i>fault</i> partition", "★ loses 3 entries", "<span>follows 2", "<i>FAILURE</i> n1 "]
    {
        rest = rest.split_once(part).unwrap_or_else(|| panic!("{part} in {section}")).1;
    }
    assert!(section.contains("ok: write 9002") && !section.contains("stops"), "{section}");

    let is_folded = |text| {
        let before = section.split_once(text).unwrap().0;
        match (before.rfind("<details>"), before.rfind("</details>")) {
            (Some(opened), Some(closed)) => opened > closed,
            (opened, _) => opened.is_some(),
        }
    };
    assert_eq!(
        ["tick 2800", "tick 2820", "tick 2839"].map(is_folded),
        [false, true, false],
        "of a routine message, only the first and the last line are open"
    );
    assert!(page.contains(r#"[9000000,0,"stops"]"#), "the whole run has every line");
}

#[test]
fn a_new_error_is_marked_and_the_lines_of_a_restart_are_not() {
    let (_copy, run) = invalid_run();
    // n1 restarts from 2.81 s to 2.83 s, and logs `replays` meanwhile. The error recurs later, but is new at 2.85 s.
    let lines = [(100, "starts"), (2_820, "replays"), (2_850, "ERROR torn"), (9_000, "ERROR torn")];
    write_log(&run, "n1", lines.map(|(ms, text)| (ms, text.to_owned())));
    let exit = r#"{"time":2810000000,"type":"exit","node":"n1","status":"","cause":"fault"}"#;
    let ready = r#"{"time":2830000000,"type":"ready","node":"n1"}"#;
    fs::write(run.cluster(), format!("{{\"cluster\":1}}\n{exit}\n{ready}\n")).unwrap();

    let page = render(&run);
    assert!(page.contains("★ ERROR torn") && page.contains("<span>replays"), "{}", section(&page));
}

#[test]
fn the_number_of_a_replaced_node_is_explained() {
    let (_copy, run) = invalid_run();
    write_log(&run, "n2", [(2_850, "follows node 1001".to_owned())]);
    assert!(!section(&render(&run)).contains("replaced"));

    // Turn the partition of n1 into a change of members, which replaces that node.
    let receipts = fs::read_to_string(run.faults()).unwrap();
    fs::write(run.faults(), receipts.replacen("partition", "membership", 1)).unwrap();
    assert!(section(&render(&run)).contains("n1 as node 1001, then as 2001"));
}

#[test]
fn a_flood_keeps_the_page_small_and_hides_no_other_line() {
    let (_copy, run) = invalid_run();
    // Each of two nodes logs 4,000 lines at the time of the failure. One line is unlike the rest, and one has 1 MiB.
    let hostile = "</script><img \"&\u{1b}".repeat(40);
    for node in ["n1", "n2"] {
        let line = |at: u64| match at {
            2_001 => (2_850, "the needle".to_owned()),
            2_002 => (2_850, "x".repeat(1 << 20)),
            _ => (2_850, format!("{at} {hostile}")),
        };
        write_log(&run, node, (0..4_000).map(line));
    }

    let page = render(&run);
    assert!(page.len() < 1_000_000 && !page.contains("<img") && !page.contains('\x1b'));
    assert_eq!(page.matches("the needle").count(), 4, "in the window and in the sample");
    // More than 7,000 of the 8,000 lines do not fit.
    assert!(
        page.contains("x… (1,048,576 bytes in all)") && page.contains("The page leaves out 7,")
    );
}

#[test]
fn a_log_without_stamps_shows_its_end_and_says_so() {
    let (_copy, run) = invalid_run();
    write_log(&run, "n1", (0..100).map(|at| (at, format!("line {at}."))));
    fs::remove_file(run.root().join("nodes/n1/log.times")).unwrap();

    let page = render(&run);
    let section = section(&page);
    assert!(section.contains("have no times") && section.contains("<details open>"));
    assert!(section.contains("line 99.") && !section.contains("line 0."));
}

#[test]
fn only_a_leading_timestamp_is_removed() {
    for (line, rest) in [
        ("2026-01-31T14:05:09.339Z info  votes", "info  votes"),
        ("[7] 2026/01/31 14:05:09.339 [INF] ready", "[7] [INF] ready"),
        ("7:M 31 Jan 2026 14:05:09.339 * ready", "7:M * ready"),
        // This time is a part of the message.
        ("expires 2026-01-31 14:05:09 at last", "expires 2026-01-31 14:05:09 at last"),
    ] {
        assert_eq!(without_timestamp(line), rest);
    }
}
