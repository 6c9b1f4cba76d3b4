//! Tests the check against a store that is executed here, so that its true states are known.

use super::restores;
use crate::evidence::facts::Facts;
use crate::{Check, Verdict};
use faults::{Random, Receipt};
use history::{Event, Header, History, Kind, Nanos, Order, Process};
use serde_json::{Value, json};
use std::collections::BTreeMap;

const WORKLOADS: [&str; 4] = ["kv", "register", "append", "rw-register"];
const KEYS: u64 = 3;
const OPERATIONS: u64 = 14;
/// Operation `n` takes effect at `n * STEP`, counting from 1.
const STEP: u64 = 1_000_000;

type Keys = BTreeMap<String, Value>;

/// A history, and the true state after each number of its operations.
struct Execution {
    history: History,
    states: Vec<Keys>,
}

/// Executes one random operation. Returns its function, key, argument and answer. A refused one has no answer.
fn execute(
    workload: &str,
    number: u64,
    keys: &mut Keys,
    random: &mut Random,
) -> (&'static str, Option<String>, Value, Option<Value>) {
    if workload == "kv" || workload == "register" {
        let key = random.below(KEYS).to_string();
        let new = json!(if workload == "kv" { number } else { random.below(3) });
        let old = keys.get(&key).cloned().unwrap_or_default();
        let (f, input, left) = match random.below(6) {
            0 | 1 => return ("read", Some(key), Value::Null, Some(old)),
            2 if old.is_null() => return ("cas", Some(key), json!([0, new]), None),
            2 => ("cas", json!([old, new]), new),
            3 => ("delete", Value::Null, Value::Null),
            _ => ("write", new.clone(), new),
        };
        keys.insert(key.clone(), left);
        keys.retain(|_, value| !value.is_null());
        return (f, Some(key), input.clone(), Some(input));
    }

    let mut asked = Vec::new();
    let mut answered = Vec::new();
    for step in 0..=random.below(4) {
        let key = random.below(KEYS);
        let new = json!(number * 10 + step);
        let missing = if workload == "append" { json!([]) } else { Value::Null };
        let old = keys.get(&key.to_string()).cloned().unwrap_or(missing);
        if random.below(3) == 0 {
            asked.push(json!(["r", key, null]));
            answered.push(json!(["r", key, old]));
            continue;
        }

        let (f, left) = match old {
            Value::Array(list) => ("append", Value::Array([list, vec![new.clone()]].concat())),
            _ => ("w", new.clone()),
        };
        keys.insert(key.to_string(), left);
        asked.push(json!([f, key, new]));
        answered.push(json!([f, key, new]));
    }
    ("txn", None, json!(asked), Some(json!(answered)))
}

/// Executes operations in order. If they `overlap`, their intervals are wide, some fail, and some have an unknown
/// outcome: those take effect after the client gave up, or never.
fn execution(workload: &str, overlap: bool, random: &mut Random) -> Execution {
    let mut states = vec![Keys::new()];
    let mut events = Vec::new();
    for number in 1..=OPERATIONS {
        let mut keys = states[states.len() - 1].clone();
        let (f, key, input, answer) = execute(workload, number, &mut keys, random);

        let width = if overlap { 4 * STEP } else { STEP / 4 };
        let invoked = (number * STEP).saturating_sub(random.below(width));
        let ended = number * STEP + random.below(width);
        let (kind, ended, value, is_applied) = match (answer, random.below(10)) {
            // The client gives up at once, and the operation takes effect later.
            (Some(_), 0) if overlap => (Kind::Info, invoked, input.clone(), true),
            // The outcome is unknown, and the operation never takes effect.
            (Some(_), 1) if overlap => (Kind::Info, ended, input.clone(), false),
            (None, _) | (_, 2) => (Kind::Fail, ended, input.clone(), false),
            (Some(answer), _) => (Kind::Ok, ended, answer, true),
        };
        states.push(if is_applied { keys } else { states[states.len() - 1].clone() });

        for (time, kind, value) in [(invoked, Kind::Invoke, input), (ended, kind, value)] {
            let process = Process::Client(number);
            let time = Nanos(time);
            let f = f.to_owned();
            let key = key.clone();
            let node = None;
            let error = None;
            events.push(Event { index: 0, time, process, kind, f, key, value, node, error });
        }
    }

    events.sort_by_key(|event| event.time);
    (0..).zip(&mut events).for_each(|(index, event)| event.index = index);
    let history = History::from_events(Header::new(workload), events, Order::Time).unwrap();
    Execution { history, states }
}

/// Returns the outcome of a backup that began after `first` operations and ended after `last`.
fn restored(number: u64, keys: &Keys, first: u64, last: u64) -> Value {
    let text = |value: &Value| match value {
        Value::Array(list) => {
            list.iter().map(|element| [",", &element.to_string()].concat()).collect()
        }
        value => value.to_string(),
    };
    let changes: BTreeMap<String, Option<String>> =
        (0..KEYS).map(|key| (key.to_string(), keys.get(&key.to_string()).map(text))).collect();
    let from = first * STEP + STEP / 3;
    let until = last * STEP + STEP / 2;
    json!({"outcome": "restored", "number": number, "from": from, "until": until, "changes": changes})
}

fn judge(history: &History, backups: &[Value]) -> Check {
    let receipt: Receipt = serde_json::from_value(json!({
        "id": 1, "fault": "restore", "target": "all", "nodes": [], "injected": 0, "in_effect": 0, "healed": 1,
        "evidence": {"backups": backups}, "effective": true, "reason": "",
    }))
    .unwrap();
    let facts = Facts { nodes: 3, own_clients: true, ..Facts::of(history) };
    assert!(restores(&facts, &[]).is_none());
    restores(&facts, &[receipt]).unwrap()
}

#[test]
fn a_true_state_is_never_accused() {
    for (workload, seed) in WORKLOADS.into_iter().cycle().zip(0..400) {
        let Execution { history, states } = execution(workload, true, &mut Random::new(seed, 0));
        // One backup after each number of operations, with the true state of that moment.
        let backups: Vec<Value> =
            (0..).zip(&states).map(|(n, keys)| restored(n + 1, keys, n, n)).collect();
        let check = judge(&history, &backups);
        assert_eq!(check.verdict(), Verdict::Valid, "{workload} {seed}: {}", check.message);
        assert_eq!(serde_json::json!(check)["compared"], states.len());
    }
}

#[test]
fn without_overlap_exactly_the_states_of_the_interval_pass() {
    let mut passed = 0;
    for (workload, seed) in WORKLOADS.into_iter().cycle().zip(0..1200) {
        let mut random = Random::new(seed, 0);
        let Execution { history, states } = execution(workload, false, &mut random);
        let first = random.below(OPERATIONS - 2);
        let last = first + random.below(4);
        let state = |number: u64| &states[usize::try_from(number.min(OPERATIONS)).unwrap()];
        // Each key is copied at its own moment, in or near the interval.
        let copy = |key: u64| {
            let moment = (first + random.below(5)).saturating_sub(1);
            Some((key.to_string(), state(moment).get(&key.to_string())?.clone()))
        };
        let keys: Keys = (0..KEYS).filter_map(copy).collect();

        // The copy is right only if the store had all these values at once within the interval.
        let is_true = (first..=last).any(|number| *state(number) == keys);
        // The first backup is a true state, so only the second can be wrong.
        let backups = [restored(1, state(first), first, first), restored(2, &keys, first, last)];
        let check = judge(&history, &backups);
        let expected = if is_true { Verdict::Valid } else { Verdict::Invalid };
        assert_eq!(check.verdict(), expected, "{workload} {seed}: {keys:?}: {}", check.message);
        passed += u32::from(is_true);
    }

    // Both verdicts must be common among the 1200 cases, or the loop would prove little.
    assert!((150..1050).contains(&passed), "{passed}");
}

/// Returns a history in which each operation is acknowledged before the next is invoked.
fn sequential(workload: &str, operations: &[(&str, Option<&str>, Value)]) -> History {
    let events = (1..).zip(operations).flat_map(|(number, (f, key, value))| {
        [(0, Kind::Invoke), (1, Kind::Ok)].map(|(offset, kind)| Event {
            index: 2 * (number - 1) + offset,
            time: Nanos(number * STEP + offset * 1000),
            process: Process::Client(1),
            kind,
            f: (*f).to_owned(),
            key: key.map(str::to_owned),
            value: value.clone(),
            node: None,
            error: None,
        })
    });
    History::from_events(Header::new(workload), events.collect(), Order::Time).unwrap()
}

/// Returns the objection to a backup with these `keys`, which began after `first` operations and ended after `last`.
fn claim(history: &History, keys: Value, first: u64, last: u64) -> String {
    let check = judge(history, &[restored(1, &serde_json::from_value(keys).unwrap(), first, last)]);
    assert_eq!((check.verdict(), check.violations.len()), (Verdict::Invalid, 1));
    check.message.strip_prefix("the backup of 0.0 s holds ").unwrap().to_owned()
}

#[test]
fn a_wrong_register_is_explained() {
    let write = |key, value: u64| ("write", Some(key), json!(value));
    let history = sequential("kv", &[write("0", 1), write("0", 2), write("1", 3)]);

    // The backup began after the second write, which had replaced the 1.
    assert_eq!(
        claim(&history, json!({"0": 1}), 2, 3),
        "1 for key 0, although the write of 2 by c1 had been acknowledged"
    );
    // Each value existed during the backup, but the 1 was gone before the 3 was written.
    assert_eq!(
        claim(&history, json!({"0": 1, "1": 3}), 0, 3),
        "1 for key 0 and 3 for key 1, which did not stand together"
    );
    // The backup ended before the second write.
    assert_eq!(claim(&history, json!({"0": 2}), 0, 1), "2 for key 0, which came only later");
    assert_eq!(
        claim(&history, json!({"0": 9}), 0, 3),
        "9 for key 0, which no operation left there"
    );
}

#[test]
fn a_wrong_list_is_explained() {
    let transactions = [
        json!([["append", 0, 1], ["append", 1, 2]]),
        json!([["append", 0, 3], ["append", 0, 4]]),
        json!([["append", 1, 5]]),
        json!([["r", 0, [1, 3, 4]]]),
    ];
    let history = sequential("append", &transactions.map(|steps| ("txn", None, steps)));

    for (keys, expected) in [
        // The first transaction also appended 2 to key 1.
        (json!({"0": [1]}), "a transaction's write to key 0, but key 1 from before it"),
        // The second transaction appended 3 and 4 together.
        (
            json!({"0": [1, 3], "1": [2]}),
            "a transaction's write to key 0, but key 0 from before it",
        ),
        (json!({"0": [1, 4, 3], "1": [2]}), "[1,4,3] for key 0, which contradicts a read"),
        (json!({"0": [1, 3, 4], "1": [5, 2]}), "the elements of key 1 in a wrong order"),
        (json!({"0": [1], "1": [2, 2]}), "the element 2 of key 1 twice"),
    ] {
        assert_eq!(claim(&history, keys, 0, 4), expected);
    }
}

#[test]
fn only_a_compared_backup_passes_and_only_an_unusable_one_fails() {
    let history = sequential("kv", &[]);
    let good = restored(1, &Keys::new(), 0, 1);
    let down = json!({"outcome": "not-taken", "reason": "no leader"});
    let slow = json!({"outcome": "undecided", "reason": "too slow"});
    let cut = json!({"outcome": "unusable", "at": 5, "reason": "it is cut"});
    let after_gap = restored(2, &Keys::new(), 0, 1);

    for (backups, verdict, ending, warnings) in [
        (vec![], Verdict::Unknown, "none was begun", 0),
        (vec![down.clone()], Verdict::Unknown, "no leader", 0),
        // A backup is recorded as changes to the one before it.
        (vec![after_gap], Verdict::Unknown, "an earlier backup is missing", 0),
        // Failed backups are a warning only if they outnumber those that were checked.
        (vec![down.clone(), down.clone(), good.clone()], Verdict::Valid, "the cluster had", 1),
        (vec![down, good.clone()], Verdict::Valid, "that the cluster had", 0),
        // A complete backup that went unchecked is always a warning.
        (vec![slow, good.clone()], Verdict::Valid, "that the cluster had", 1),
        (vec![cut, good.clone()], Verdict::Invalid, "cannot be restored: it is cut", 0),
    ] {
        let check = judge(&history, &backups);
        assert_eq!((check.verdict(), check.warnings.len()), (verdict, warnings), "{check:?}");
        assert!(check.message.ends_with(ending), "{check:?}");
    }

    // The states of `bank` cannot be compared.
    let check = judge(&sequential("bank", &[]), &[good]);
    assert!(check.verdict() == Verdict::Unknown && check.message.ends_with("not with `bank`"));
}
