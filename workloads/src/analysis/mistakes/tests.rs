//! Tests the explanation of each common mistake. Also checks, for random invalid histories, that a counterexample
//! gives the same sentences when it is judged alone.

use super::*;
use crate::by_name;
use crate::promise::tests::options;
use history::{Random, read_jsonl, write_counterexample};
use std::fmt::Write;

/// An operation: (process, function, key, input, outcome, answer or error).
type Row = (u64, &'static str, &'static str, &'static str, &'static str, &'static str);

/// Returns a history without overlapping operations. Successive events are 3 ms apart.
fn rows(workload: &str, rows: &[Row]) -> History {
    let mut text = format!("{{\"history\":1,\"workload\":\"{workload}\"}}\n");
    for (number, (process, f, key, input, kind, end)) in rows.iter().enumerate() {
        let end = match *kind {
            "ok" => format!("\"value\":{end}"),
            _ => format!("\"value\":{input},\"error\":\"{end}\""),
        };
        let invoke = format!("\"value\":{input}");
        for (index, kind, rest) in [(2 * number, "invoke", invoke), (2 * number + 1, *kind, end)] {
            let time = 3_000_000 * index;
            writeln!(
                text,
                "{{\"index\":{index},\"time\":{time},\"process\":{process},\"type\":\"{kind}\",\"f\":\"{f}\",\
                 \"key\":\"{key}\",{rest}}}"
            )
            .expect("a string takes everything");
        }
    }
    read_jsonl(text.as_bytes()).expect("a history")
}

fn explained(history: &History) -> CheckResult {
    let workload = by_name(&history.header.workload).expect("it is listed");
    let mut judgement = workload.judge(history, &options()).expect("its operations");
    explain(workload, history, &mut judgement, &options());
    judgement
}

/// Writes the counterexample of a violation as a file, and judges it again.
fn again(history: &History, violation: &Violation) -> (String, Vec<Violation>) {
    let kept = violation.operations.iter().copied().collect();
    let excerpt =
        by_name(&history.header.workload).and_then(|workload| workload.excerpt(history, &kept));
    let mut history = excerpt.unwrap_or_else(|| part(history, &kept));
    history.header = starting_header(&history.header, violation);
    let file = write_counterexample(Vec::new(), &history, &kept).expect("memory");
    let violations = explained(&read_jsonl(&file[..]).expect("a history")).violations;
    (String::from_utf8(file).expect("JSON"), violations)
}

const DOUBTFUL: &str = "but a client that gets no answer cannot know whether it happened";

/// A workload, a history, the operations of the violation, and parts of the sentences that explain it.
type Mistake = (&'static str, &'static [Row], &'static [u64], &'static [&'static str]);

const MISTAKES: &[Mistake] = &[
    (
        "lock",
        &[
            (0, "acquire", "a", "null", "ok", "null"),
            (0, "release", "a", "null", "fail", "timeout"),
            (1, "acquire", "a", "null", "ok", "null"),
        ],
        &[0, 2, 4],
        &["could follow if release (c0) had happened.", DOUBTFUL],
    ),
    (
        "register",
        &[
            (0, "write", "a", "1", "ok", "1"),
            (1, "write", "a", "38", "fail", ":timeout"),
            (0, "read", "a", "null", "ok", "38"),
        ],
        &[2, 4],
        &[
            "read → 38 (c0) could follow if write 38 (c1) had happened.",
            "That is recorded as `fail` (:timeout)",
            DOUBTFUL,
            "lost connection as `info`",
        ],
    ),
    (
        "kv",
        &[
            (0, "write", "a", "1", "ok", "1"),
            (1, "cas", "a", "[1,2]", "fail", "conflict"),
            (0, "read", "a", "null", "ok", "2"),
        ],
        &[0, 2, 4],
        &["read → 2 (c0) could follow if cas 1 → 2 (c1) had happened.", "certainly did not"],
    ),
    (
        "kv",
        &[
            (0, "write", "a", "1", "ok", "1"),
            (1, "cas", "a", "[1,2]", "fail", "mismatch"),
            (0, "read", "a", "null", "ok", "2"),
        ],
        &[0, 2, 4],
        &["cas 1 → 2 mismatch (c1)", "recorded as `fail` (mismatch)"],
    ),
    (
        "counter",
        &[
            (0, "add", "a", "1", "ok", "1"),
            (1, "add", "a", "5", "fail", "connection reset"),
            (0, "read", "a", "null", "ok", "6"),
        ],
        &[0, 2, 4],
        &["read → 6 (c0) could follow if add 5 (c1) had happened.", DOUBTFUL],
    ),
    (
        "register",
        &[(0, "write", "a", "4", "ok", "4"), (0, "read", "a", "null", "ok", "\"4\"")],
        &[0, 2],
        &["read → \"4\" (c0) shows \"4\" where 4 was written, by write 4 (c0)"],
    ),
    (
        "kv",
        &[
            (0, "write", "a", "4", "ok", "4"),
            (0, "write", "b", "7", "ok", "7"),
            (0, "read", "a", "null", "ok", "7"),
        ],
        &[2, 4],
        &["shows 7, which only write 7 (c0) wrote, under key b: are keys mixed up?"],
    ),
    (
        "queue",
        &[(1, "dequeue", "a", "null", "ok", "7"), (0, "enqueue", "a", "7", "ok", "7")],
        &[0, 2],
        &["dequeue → 7 (c1) shows 7 before enqueue 7 (c0) began", "the clocks"],
    ),
];

#[test]
fn the_usual_mistake_is_named_first() {
    let mut wrong = Vec::new();
    for (workload, history, operations, advice) in MISTAKES {
        let history = rows(workload, history);
        let violation = &explained(&history).violations[0];
        let told = violation.sentences.join(" ");
        let (file, again) = again(&history, violation);
        if advice.iter().any(|part| !told.contains(*part))
            || operations.iter().any(|index| !violation.operations.contains(index))
            || again[0].sentences != violation.sentences
        {
            wrong.push(format!("{workload}, {advice:?}:\n{told}\n{file}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// The counterexample contains the write that a stale read saw, even if a later write is enough to prove that the
/// read is stale.
#[test]
fn the_write_that_a_stale_read_saw_is_told() {
    let mut operations = vec![(0, "write", "a", "30", "ok", "30")];
    operations.push((0, "cas", "a", "[30,31]", "ok", "[30,31]"));
    operations.extend([(1, "write", "a", "40", "ok", "40"), (1, "read", "a", "null", "ok", "31")]);
    let history = rows("kv", &operations);
    let violation = &explained(&history).violations[0];
    let told = violation.sentences.join(" ");
    assert!(!told.contains("No operation ever produced"), "{told}");
    assert_eq!(violation.operations, [0, 2, 4, 6], "{told}");
    let (file, again) = again(&history, violation);
    assert_eq!(again[0].sentences, violation.sentences, "{file}");
}

/// After many adds, the counterexample starts with the sum of the adds that it leaves out. It contains the failed add
/// that explains the violation.
#[test]
fn a_mistake_is_named_also_where_the_proof_begins_later() {
    let mut operations = vec![(0, "add", "a", "1", "ok", "1"); 20];
    operations.push((1, "add", "a", "5", "fail", "timeout"));
    operations.push((0, "read", "a", "null", "ok", "25"));
    let history = rows("counter", &operations);

    let violation = &explained(&history).violations[0];
    assert_eq!(violation.operations, [40, 42], "the failed add and the read");
    assert_eq!(
        violation.earlier.as_ref().map(|earlier| earlier.operations),
        Some(20),
        "the 20 successful adds are summed up"
    );
    let told = violation.sentences.join(" ");
    assert!(told.contains("read → 25 (c0) could follow if add 5 (c1) had happened."), "{told}");
    let (file, again) = again(&history, violation);
    assert_eq!(again, std::slice::from_ref(violation), "{file}");
}

#[test]
fn a_violation_with_a_mistake_comes_before_a_smaller_one() {
    let operations = [
        (0, "read", "a", "null", "ok", "7"),
        (0, "write", "b", "1", "ok", "1"),
        (1, "write", "b", "38", "fail", "timeout"),
        (0, "read", "b", "null", "ok", "38"),
    ];
    let violations = explained(&rows("kv", &operations)).violations;
    let keys: Vec<Option<&str>> =
        violations.iter().map(|violation| violation.key.as_deref()).collect();
    assert_eq!(keys, [Some("b"), Some("a")], "the mistake is in key b");
    assert!(violations[0].operations.len() > violations[1].operations.len());
}

/// The function, the key and the input of an open operation.
type OpenOperation = (String, String, String);

/// Generates random events of three processes that use few different values.
fn random(workload: &str, draw: &mut Random, clock: u64) -> String {
    let value = |draw: &mut Random| match (workload, draw.below(12)) {
        ("porcupine-kv", value) => format!("\"{}\"", value % 3),
        ("register" | "kv", 0) => "\"1\"".to_owned(),
        (_, value) => (value % 4).to_string(),
    };

    let mut text = format!("{{\"history\":1,\"workload\":\"{workload}\"}}\n");
    let mut open: Vec<(u64, Option<OpenOperation>)> = (0..3).map(|at| (at, None)).collect();
    let mut fresh = 3;
    let functions = match workload {
        "lock" => crate::decode::lock::FUNCTIONS,
        _ => by_name(workload).expect("it is listed").functions(),
    };

    for index in 0..8 + draw.below(16) {
        let place = usize::try_from(draw.below(3)).expect("small");
        let (process, operation) = &mut open[place];
        let number = *process;
        let (kind, (f, key, _), rest) = match operation.take() {
            None => {
                let f =
                    functions[usize::try_from(draw.below(functions.len() as u64)).expect("small")];
                let argument = value(draw);
                let input = match f {
                    "read" | "dequeue" | "acquire" | "release" | "delete" => "null".to_owned(),
                    "cas" => format!("[{argument},{}]", value(draw)),
                    "txn" if draw.below(2) == 0 => "[[\"r\",\"x\",null]]".to_owned(),
                    "txn" => format!("[[\"append\",\"x\",{argument}]]"),
                    _ => argument,
                };
                let key = if draw.below(4) == 0 { "b" } else { "a" };
                let new = (f.to_owned(), key.to_owned(), input.clone());
                *operation = Some(new.clone());
                ("invoke", new, format!("\"value\":{input}"))
            }
            Some(done) => {
                let reason = ["timeout", "conflict", "mismatch"][draw.below(3) as usize];
                let (f, _, input) = &done;
                let list: Vec<String> = (0..draw.below(3)).map(|_| value(draw)).collect();
                let answer = match (f.as_str(), workload) {
                    ("read", "set") => format!("[{}]", list.join(",")),
                    ("read" | "dequeue", _) => value(draw),
                    ("contains", _) => (draw.below(2) == 0).to_string(),
                    ("txn", _) if input.contains("null") => {
                        input.replace("null", &format!("[{}]", list.join(",")))
                    }
                    _ => input.clone(),
                };
                match draw.below(6) {
                    0 => {
                        ("fail", done.clone(), format!("\"value\":{input},\"error\":\"{reason}\""))
                    }
                    1 => {
                        *process = fresh;
                        fresh += 1;
                        ("info", done.clone(), format!("\"value\":{input}"))
                    }
                    _ => ("ok", done.clone(), format!("\"value\":{answer}")),
                }
            }
        };

        let time = index * clock;
        writeln!(
            text,
            "{{\"index\":{index},\"time\":{time},\"process\":{number},\"type\":\"{kind}\",\"f\":\"{f}\",\
             \"key\":\"{key}\",{rest}}}"
        )
        .expect("a string takes everything");
    }
    text
}

#[test]
fn a_counterexample_tells_the_same_story() {
    const WORKLOADS: [&str; 8] =
        ["kv", "register", "set", "counter", "queue", "lock", "append", "porcupine-kv"];
    let mut told = 0;
    let mut differ = Vec::new();

    for (stream, workload) in (0..).zip(WORKLOADS) {
        let mut draw = Random::new(11, stream);
        for round in 0..200 {
            // In every second history the time equals the index, as if the client had no clock.
            let text = random(workload, &mut draw, [1, 1_000][round % 2]);
            let history = read_jsonl(text.as_bytes()).expect("a history");
            for violation in &explained(&history).violations {
                told += 1;
                let (file, again) = again(&history, violation);
                // The lists in a counterexample are shorter, because they omit the elements of
                // other transactions.
                let is_same = |found: &Violation| {
                    workload == "append" || found.sentences == violation.sentences
                };
                if !again.iter().any(is_same) {
                    let again = again.into_iter().map(|found| found.sentences).collect::<Vec<_>>();
                    differ.push((workload, text.clone(), violation.clone(), file, again));
                }
            }
        }
    }

    assert!(told > 500, "{told}");
    if let Some((workload, text, violation, file, again)) = differ.first() {
        let count = |name: &str| differ.iter().filter(|case| case.0 == name).count();
        let counts = WORKLOADS.map(|name| (name, count(name)));
        panic!(
            "{} of {told} differ, {counts:?}; the first, of {workload}:\n{text}{violation:#?}\n{file}{again:#?}",
            differ.len()
        );
    }
}
