//! Compares every line that the terminal can print with snapshots, so that a change in the output shows as one diff.

use super::style::Style;
use super::{ScreenState, Terminal, files, render_failure, status, summary, wrap};
use crate::assert_snapshot;
use history::{Nanos, NodeId};
use records::event::{Event, Phase, WorkProgress};
use records::plan::PlanRecord;
use records::values::exit::Failure;
use std::time::Duration;
use verdict::{
    Blocked, Check, EventPositions, Explanation, NodeRole, OperationRow, OutcomeCounts,
    OutcomeKind, Overlap, Seconds, UnknownKey, Verdict, VerdictDocument, Violation,
};

fn beat() -> WorkProgress {
    WorkProgress {
        elapsed: Duration::from_secs(41),
        total: Duration::from_secs(60),
        operations: 51_004,
        rate_per_second: 1244.4,
        p99: Some(Duration::from_millis(31)),
        leader: Some(NodeId(4)),
        term: 6,
        faults: vec!["kill n2".to_owned()],
    }
}

/// At least one event of every kind.
fn events() -> Vec<Event> {
    let word = str::to_owned;
    let phases = [
        Phase::Deploy,
        Phase::Elect,
        Phase::Work,
        Phase::Heal,
        Phase::Settle,
        Phase::FinalReads,
        Phase::Stop,
        Phase::Check,
        Phase::Report,
    ];
    let mut events = vec![
        Event::Planned {
            workload: word("register"),
            system: word("reference"),
            nodes: 5,
            clients: 10,
            seed: word("5eed-a0b3-9d44"),
        },
        Event::SeededBug(word("local-read")),
        Event::NodeNames(word("n1 is n0 in the program's messages")),
        Event::Omitted { fault: word("partition"), reason: word("there is only one node") },
        Event::Deployed { nodes: (1..=5).map(NodeId).collect(), links: 20 },
        Event::Elected { leader: NodeId(2), term: 1 },
        Event::Working { faults: vec![word("kill"), word("partition")] },
        Event::Working { faults: Vec::new() },
        Event::Injected { fault: word("partition"), detail: word("n1 n3 ┃ n2 n4 n5") },
        Event::Healed { fault: word("partition"), detail: word("n1 n3 ┃ n2 n4 n5") },
        Event::Progress(beat()),
        Event::Progress(WorkProgress { total: Duration::from_secs(60), ..WorkProgress::default() }),
        Event::Simulated {
            simulated: Duration::from_secs(32_400),
            total: Duration::from_secs(200_000),
            clusters: 54,
        },
        Event::Busy {
            word: "Checking",
            with: word("1,204,331 operations"),
            elapsed: Duration::from_millis(12_400),
        },
        Event::Warning(word("n3 did not answer for 4 s")),
        Event::AllHealed { first_ok: Some(Duration::from_millis(600)) },
        Event::AllHealed { first_ok: None },
        Event::FinalReads { ok: 315, asked: 320 },
        Event::Stopping,
        Event::Checking { operations: 73_110, keys: 64 },
        Event::Checked { took: Duration::from_millis(1300), operations: 73_110, keys: 64 },
        Event::Checked { took: Duration::from_millis(20), operations: 1, keys: 0 },
    ];
    events.extend(phases.map(Event::Started));
    events
}

#[test]
fn golden_status_lines() {
    let at = Duration::from_millis(8_140);
    let mut text = String::new();
    for style in [Style::default(), Style { dumb: true, ..Style::default() }] {
        for event in events() {
            let left = status::line(&event, at).map(|line| style.status(&line));
            let live = status::live(&event, at).map(|line| style.live(&line));
            if let Some(line) = left {
                assert_fits(&line, 80);
                text.push_str(&format!("      |{line}\n"));
            }
            if let Some(line) = live {
                // A live line leaves the last column free, so that it cannot wrap.
                assert_fits(&line, 79);
                text.push_str(&format!("live  |{line}\n"));
            }
        }
    }
    assert_snapshot("status_lines", &text);
}

#[test]
fn a_log_sums_up_the_faults_and_a_terminal_keeps_no_line_of_them() {
    // Returns the permanent lines for 40 s of work, with a fault each second.
    let shown = |live, verbose| {
        let terminal = Terminal { style: Style::default(), live, verbose, ..Terminal::new(false) };
        let mut state = ScreenState::default();
        let mut lines = Vec::new();
        for elapsed in (1..=40).map(Duration::from_secs) {
            let fault = Event::Injected { fault: "kill".to_owned(), detail: "n2".to_owned() };
            let events = [fault, Event::Progress(WorkProgress { elapsed, ..beat() })];
            lines.extend(
                events.iter().filter_map(|event| terminal.show(&mut state, elapsed, event)),
            );
        }
        lines.extend(terminal.show(
            &mut state,
            Duration::MAX,
            &Event::AllHealed { first_ok: None },
        ));
        lines.retain(|line| line.ends_with('\n'));
        lines
    };

    let working = |at| format!("     Working {at} s / 60 s   1,244 op/s   {at} faults so far\n");
    assert_eq!(shown(false, false), [working(15), working(30)], "a log gets one line every 15 s");
    assert!(shown(true, false).is_empty(), "a terminal shows all of it on the live line");
    assert_eq!(shown(true, true).len(), 41, "verbose output keeps the 40 faults and the heal");
}

#[test]
fn only_omissions_that_fit_the_system_keep_a_line_of_their_own() {
    let plan =
        include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../testdata/runs/valid/plan.json"));
    let mut plan: PlanRecord = serde_json::from_str(plan).unwrap();
    for (fault, reason) in [
        ("clock", "not claimed"),
        ("partition", "one node"),
        ("power-loss", "unavailable here, because there is no /dev/fuse"),
        ("starve", "other seeds play these"),
    ] {
        plan.omitted.push(
            serde_json::from_value(serde_json::json!({"fault": fault, "reason": reason})).unwrap(),
        );
    }

    // The two flags are `is_verbose` and `is_series`.
    let events = status::omissions(&plan, false, false);
    let lines = events.iter().filter_map(|event| status::line(event, Duration::ZERO));
    let expected = [
        "    Omitting clock, partition: these faults do not fit this setup; the report says why",
        "    Omitting starve: other seeds play these",
        "     Warning power-loss cannot be tested: there is no /dev/fuse",
    ];
    assert_eq!(Vec::from_iter(lines), expected);
    assert_eq!(
        status::omissions(&plan, true, false).len(),
        4,
        "verbose output has a line for each omission"
    );
    assert_eq!(status::omissions(&plan, false, true).len(), 2, "a series plays `starve` too");
}

fn document(verdict: Verdict, mut check: Check) -> VerdictDocument {
    verdict::migrate::add_fault_bars(&mut check);
    let counts = OutcomeCounts { ok: 70_911, fail: 1_852, info: 41 };
    let checks = vec![check, Check::new("crashes", Verdict::Valid, "every exit was injected (7)")];
    VerdictDocument {
        verdict,
        counts: std::iter::once(("read".to_owned(), counts)).collect(),
        seconds: Seconds { run: 60.0, work: 58.0, check: 1.3 },
        ..VerdictDocument::of("20261120-152419-register-7", checks)
    }
}

/// Returns an operation of a proof, with times in ms. Without `to`, its outcome is unknown.
fn row(
    operation: u64,
    process: &str,
    node: u16,
    text: &str,
    from: u64,
    to: Option<u64>,
) -> OperationRow {
    OperationRow {
        operation,
        process: process.to_owned(),
        node: Some(NodeId(node)),
        text: text.to_owned(),
        outcome: if to.is_some() { OutcomeKind::Ok } else { OutcomeKind::Info },
        invoked: Nanos(from * 1_000_000),
        completed: to.map(|to| Nanos(to * 1_000_000)),
        error: None,
        place: None,
    }
}

fn violation() -> Violation {
    Violation {
        key: Some("k17".to_owned()),
        exact: true,
        unconfirmed: false,
        explanation: None,
        operations: vec![
            row(4, "c5", 2, "write 3", 8100, Some(8114)),
            row(7, "c3", 2, "write 7", 8120, Some(8134)),
            row(8, "c9", 4, "write 9", 8125, None),
            row(12, "c1", 3, "read → 3", 8142, Some(8150)),
        ],
        earlier: None,
        steps: Vec::new(),
        blocked: vec![Blocked {
            operation: 12,
            text: "read → 3".to_owned(),
            why: "needs 3, finds 7".to_owned(),
        }],
        cycle: Vec::new(),
        sentences: vec!["write 7 had finished 8 ms before read → 3 began.".to_owned()],
        faults: vec![Overlap {
            fault: "partition".to_owned(),
            detail: "n1 n3 ┃ n2 n4 n5".to_owned(),
            start: Nanos(8_118_000_000),
            end: None,
        }],
    }
}

/// Returns [`violation`] as it would be found in a foreign history, which has an order of events
/// but no clock.
fn violation_by_place() -> Violation {
    let mut violation = violation();
    for (row, (start, end)) in violation.operations.iter_mut().zip([
        (6, Some(7)),
        (8, Some(9)),
        (10, None),
        (11, Some(14)),
    ]) {
        row.node = None;
        row.place = Some(EventPositions { start, end });
    }
    violation
}

fn context() -> summary::SummaryContext {
    summary::SummaryContext {
        workload: "register".to_owned(),
        counterexample: Some(
            "results/20261120-152419-register-5eed-a0b3-9d44/counterexample.jsonl".to_owned(),
        ),
        report: Some("results/20261120-152419-register-5eed-a0b3-9d44/report.html".to_owned()),
        replay: Some("results/20261120-152419-register-5eed-a0b3-9d44".to_owned()),
        seed: Some("7".to_owned()),
        report_arguments: None,
    }
}

fn assert_fits(text: &str, columns: usize) {
    for line in text.lines() {
        assert!(wrap::width(line) <= columns && !line.contains(char::is_control), "{line:?}");
    }
}

/// Returns [`violation`] with an explanation, a long gap, and a value that is hard to print.
fn explained_violation() -> Violation {
    let mut violation = violation();
    violation.operations[2].text = format!("write \"\x1b[2J{}\"", "語".repeat(400_000));
    violation.operations[3] = row(12, "c1", 3, "read → 3", 9142, Some(9150));
    violation.explanation = Some(Explanation {
        headline: "n3 returned 3 for k17 after 7 had been acknowledged".to_owned(),
        promise: "Reads see acknowledged writes.".to_owned(),
        culprit: Some(12),
        objection: "3 was no longer the value".to_owned(),
        roles: vec![NodeRole {
            operation: 12,
            text: "deposed leader, term 1".to_owned(),
            is_deposed: true,
        }],
        ..Explanation::default()
    });
    violation
}

#[test]
fn golden_summaries() {
    for (name, columns) in [("summaries", 80), ("summaries-120", 120)] {
        let style = Style { columns: Some(columns), ..Style::default() };
        let text = summaries(style);
        assert_fits(&text, columns);
        assert_fits(&summaries(Style { dumb: true, ..style }), columns);
        assert_snapshot(name, &text);
    }
}

fn summaries(plain: Style) -> String {
    let valid = Check::new("linearizable", Verdict::Valid, "64 of 64 keys are legal");
    let mut weak = valid.clone();
    weak.warnings.push("no change of leader was observed".to_owned());

    let mut unknown = Check::new("linearizable", Verdict::Unknown, "budget spent on 5 keys")
        .figure("algorithms", "blocks 3, search 56")
        .figure("keys", 64);
    unknown.unknown = (1..=5)
        .map(|key| UnknownKey {
            key: Some(format!("k{key}")),
            reason: "its budget of 60s is spent (no faster algorithm: a value comes twice)"
                .to_owned(),
            explored: 1_204_331,
            reached: "812 of 1000 answered operations were put in order".to_owned(),
        })
        .collect();
    unknown.hints.push("search longer: `harness check … --budget 10m`".to_owned());

    let mut invalid =
        Check::new("linearizable", Verdict::Invalid, "key k17 (the other 63 are valid)");
    invalid.violations.push(explained_violation());
    let failed = document(Verdict::Invalid, invalid.clone());

    let mut foreign = Check::new("linearizable", Verdict::Invalid, "no order is legal")
        .figure("algorithms", "search 1")
        .figure("algorithm", "search");
    foreign.violations.push(violation_by_place());

    let mut text = String::new();
    for check in [valid, weak, unknown, invalid, foreign] {
        let document = document(check.verdict(), check);
        text.push_str(&summary::render(&document, &context(), &plain));
        text.push_str(&summary::one_line(&document, "3/20", "9", "results/x", &plain));
    }
    text.push_str(&summary::render_with(&failed, &context(), &plain, true));
    text.push_str(&files::judged("history.edn", "register", &failed, &plain));
    text.push_str(&summary::first_failure(&failed, &context(), &plain));

    let failure = Failure::environment("n3 did not become ready within 10 s")
        .details(["its last line".to_owned()])
        .hint("its log is results/latest/nodes/n3/log");
    text.push_str(&render_failure(&failure, &plain));
    text
}

#[test]
fn other_violations_are_counted_by_key() {
    // Returns the summary of a check with one violation for each entry of `keys`.
    let told = |keys: &[&str]| {
        let mut check = Check::new("linearizable", Verdict::Invalid, "key k17");
        let of = |key: &&str| Violation { key: Some((*key).to_owned()), ..violation() };
        check.violations.extend(keys.iter().map(of));
        let is_verbose = true;
        let document = document(Verdict::Invalid, check);
        summary::render_with(&document, &context(), &Style::default(), is_verbose)
    };

    assert!(!told(&["a"]).contains("violations") && !told(&["a"]).contains("keys failed"));
    assert!(told(&["a", "a"]).contains("This is the first of 2 violations."));
    assert!(told(&["a", "b", "a", "b"]).contains("on key a (2 keys failed)"));
}

#[test]
fn a_long_proof_is_drawn_in_part() {
    let mut proof = violation();
    proof.operations =
        (0..70).map(|n| row(n, "c1", 1, "write 3", 10 * n, Some(10 * n + 5))).collect();
    let mut check = Check::new("linearizable", Verdict::Invalid, "key k17");
    check.violations.push(proof);
    let text = summary::render(&document(Verdict::Invalid, check), &context(), &Style::default());

    // A drawing has at most 40 operations. 72,804 is the sum of the counts in `document`.
    assert_eq!(text.matches("c1 → n1  write 3").count(), 40, "{text}");
    assert!(text.contains("… and 30 more"), "{text}");
    assert!(text.contains("Counterexample: 70 of 72,804 operations"), "{text}");
    assert!(text.contains("write 7 had finished"), "{text}");

    // The summary is longer than a screen, so its last lines repeat the headline.
    let end = Vec::from_iter(text.lines().rev().take(6)).concat();
    assert!(end.contains("write 7 had finished"), "the headline has scrolled away: {text}");
}

#[test]
fn colour_changes_no_word() {
    let mut check = Check::new("linearizable", Verdict::Invalid, "key k17");
    check.violations.push(violation());
    let document = document(Verdict::Invalid, check);
    let painted =
        summary::render(&document, &context(), &Style { colour: true, ..Style::default() });

    // Remove each colour code, which runs from `ESC [` to `m`.
    let mut plain = String::new();
    let mut rest = painted.as_str();
    while let Some(at) = rest.find("\x1b[") {
        plain.push_str(&rest[..at]);
        rest = &rest[at + rest[at..].find('m').unwrap() + 1..];
    }
    plain.push_str(rest);

    assert_eq!(plain, summary::render(&document, &context(), &Style::default()));
}

#[test]
fn a_check_that_passed_has_a_row_if_its_facts_limit_the_pass() {
    for has_row in [true, false] {
        let mut check = Check::new("states", Verdict::Valid, "its message");
        check.details.has_news = has_row;
        let document = document(Verdict::Valid, check);
        let text = summary::render(&document, &context(), &Style::default());
        assert_eq!(text.contains("its message"), has_row, "{text}");
    }
}

#[test]
fn only_a_violation_hides_the_warnings_about_the_strength_of_the_test() {
    for (verdict, is_verbose, is_shown) in [
        // Only an invalid verdict hides them, and only without `--verbose`.
        (Verdict::Valid, false, true),
        (Verdict::Invalid, false, false),
        (Verdict::Invalid, true, true),
    ] {
        let mut coverage = Check::new("coverage", Verdict::Valid, "");
        coverage.warnings.push("durability was not tested".to_owned());
        coverage.warn_of_cause("n1 made no sync".to_owned());
        let mut clients = Check::new("clients", Verdict::Valid, "");
        clients.warnings.push("a client was slow".to_owned());
        let checks = vec![Check::new("crashes", verdict, "n1 exited"), clients, coverage];
        let document = VerdictDocument::of("run", checks);

        let text = summary::render_with(&document, &context(), &Style::default(), is_verbose);
        assert_eq!(text.contains("durability was not tested"), is_shown, "{text}");
        assert_eq!(text.matches("n1 made no sync").count(), 1, "this may explain it: {text}");
        assert!(text.contains("a client was slow"), "this may cast doubt on a violation: {text}");
    }
}

#[test]
fn the_summary_does_not_repeat_the_warning_directly_above_it() {
    let terminal = Terminal { live: false, verbose: false, ..Terminal::new(false) };
    let mut state = ScreenState::default();
    let mut coverage = Check::new("coverage", Verdict::Valid, "");
    for text in ["n1 was slow", "the work ended early"] {
        terminal.show(&mut state, Duration::ZERO, &Event::Stopping);
        terminal.show(&mut state, Duration::ZERO, &Event::Warning(text.to_owned()));
        coverage.warn_of_cause(text.to_owned());
    }
    let document = VerdictDocument::of("run", vec![coverage]);

    let text =
        summary::render_below(&state.last_warnings, &document, &context(), &Style::default());

    assert!(!text.contains("the work ended early"), "it is the last line on the screen: {text}");
    assert!(text.contains("n1 was slow"), "other lines may have pushed it out of view: {text}");
}
