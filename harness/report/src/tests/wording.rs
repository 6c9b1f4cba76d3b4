//! Judges small histories, and reads what the terminal says about them.

use crate::terminal::style::Style;
use crate::terminal::summary;
use history::{Nanos, NodeId};
use records::crash_states::{CrashState, StateFailure, StateFailureKind, StateRecord, TrialResult};
use verdict::VerdictDocument;
use verdict::checks::crash_states;
use verdict::samples::{judged, kill};

fn told(document: &VerdictDocument) -> String {
    summary::render(document, &summary::SummaryContext::default(), &Style::default())
}

#[test]
fn one_line_says_what_holds_in_a_foreign_history_and_what_does_not() {
    let history = r#"txn [["append","x",1]]; txn [["r","x",[]]]; txn [["r","x",[1]]]"#;
    let text = told(&judged("append", history, &[]));
    let line =
        text.lines().find(|line| line.contains("Strongest level that holds: ")).expect(&text);
    assert!(
        line.contains("not strict-serializable: ") && text.contains("`--consistency "),
        "{text}"
    );
}

#[test]
fn the_terminal_does_not_repeat_the_objection_of_the_drawing() {
    let document = judged("kv", "read null; read null 5", &[]);
    let text = told(&document);
    let violation = document.violations().next().unwrap();
    let why = &violation.blocked[0].why;
    assert_eq!(text.matches(why).count(), 1, "{text}");
    assert!(!text.contains("These states count"), "{text}");
    assert!(violation.explanation.as_ref().unwrap().reasons.concat().contains(why));
}

#[test]
fn a_value_that_was_served_before_its_sync_is_told_and_drawn() {
    // A kill interrupts the write of 2. n1 serves 2 from 20 to 25 ms, and the server on the copy has only 1.
    let history = "write 1; write 2 timeout 2; n1:read null 2; n1:read null 1";
    let trial = judged("kv", history, &[]).checks.remove(0);
    let what = trial.violations[0].explanation.clone().unwrap().headline;
    let kind = StateFailureKind::WrongAnswer;
    let check = Some(serde_json::json!(trial));
    let failure = StateFailure { kind, what, details: Vec::new(), check, killed: None };
    let told = |form, killed| {
        let moment = "before sync log".to_owned().try_into().unwrap();
        let state = CrashState {
            node: NodeId(1),
            time: Nanos(27_000_000),
            moment,
            form,
            survived: String::new(),
            is_first_start: false,
        };
        let result = TrialResult::Invalid(StateFailure { killed, ..failure.clone() });
        let records = [StateRecord::Trial { state, result }];
        let check = crash_states::judge(&records, true, &[kill(1, 12, 17)]).unwrap();
        let document = VerdictDocument::of("run", vec![check]);
        let text =
            summary::render(&document, &summary::SummaryContext::default(), &Style::default());
        Vec::from_iter(text.split_whitespace()).join(" ")
    };

    // The kill lasts from 12 to 17 ms, and the power fails at 27 ms.
    let text = told(CrashState::SYNCED, None);
    for expected in [
        "n1 served data that it had not synced: read → 2 for k7 before a simulated power loss, and read → 1 after it",
        "read → 1 (on the copy)",
        "Fault: n1 killed, from 15.0 ms to 10.0 ms before the power loss. It interrupted c1's write 2",
    ] {
        assert!(text.contains(expected), "{expected}: {text}");
    }

    let text = told(CrashState::WHOLE + 1, None);
    let headline = "After a simulated power loss, two answers for k7 cannot both be right";
    assert!(text.contains(headline), "a torn write may have destroyed synced data: {text}");

    let text = told(CrashState::SYNCED, Some(Nanos(28_000_000)));
    let headline = "After a simulated power loss and a further restart, two answers";
    assert!(text.contains(headline), "the data was there at the first start: {text}");
}
