//! Judges the histories of a simulated store with known bugs, and compares the kinds of their failures.

use crate::failures::Finding;
use crate::judging::{CheckInput, CheckOptions, judge};
use history::Nanos;
use records::{LateSending, Observation, Observed};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::ops::Range;

/// The time from one operation to the next.
const STEP_NANOS: u64 = 10_000_000;
/// The steps during which n3 is cut off.
const PARTITION: Range<u64> = 100..250;
/// The step before which all nodes are killed.
const OUTAGE: u64 = 400;
const STEPS: u64 = 600;
/// So many keys are in use at a time. Every [`KEY_STEPS`] steps, one of them comes to rest.
const ACTIVE_KEYS: u64 = 4;
const KEY_STEPS: u64 = 10;
const KEYS: u64 = STEPS / KEY_STEPS + ACTIVE_KEYS;
/// Every key is read twice through each of three nodes.
const FINAL_STEPS: u64 = 2 * 3 * KEYS;

#[derive(Clone, Copy, Debug, PartialEq)]
enum Bug {
    /// n3 answers reads from its own copy while it is cut off.
    ReadsWhileCutOff,
    /// n2 and n3 pass writes on, but read from copies that lag.
    FollowersLag,
    ForgetsInOutage,
    /// n3 loses its copies of the keys that rest at the outage, and never gets them again.
    OneNodeForgets,
    /// n3 acknowledges writes while it is cut off, and drops them.
    DropsWrites,
    AppliesRefused,
    AppliesTwice,
}

/// Returns what a read of `key` finds after the changes in `log`.
fn read(workload: &str, log: &[(u64, Value)], key: u64) -> Value {
    let mut values = log.iter().filter(|(changed, _)| *changed == key).map(|(_, value)| value);
    match workload {
        "counter" => json!(values.count()),
        "set" => values.cloned().collect(),
        _ => json!(values.next_back()),
    }
}

/// Returns a history that ends with reads of every key through every node.
fn history(workload: &str, bugs: &[Bug], seed: u64) -> String {
    let mut random = faults::Random::new(seed, 0);
    let mut text = format!("{}\n", json!({"history": 1, "workload": workload, "initial": null}));
    let has = |bug| bugs.contains(&bug);
    // The leader's changes, and how many of them n3 has copied.
    let mut log = Vec::new();
    let mut copied = 0;
    for step in 0..STEPS + FINAL_STEPS {
        if step == OUTAGE && has(Bug::ForgetsInOutage) {
            log.truncate(log.len() - 30);
        }
        if !PARTITION.contains(&step) {
            copied = log.len();
        }

        let (node, key, draw) = match step.checked_sub(STEPS) {
            Some(read) => (1 + read % 3, read / 3 % KEYS, 0),
            None => (
                1 + random.below(3),
                step / KEY_STEPS + random.below(ACTIVE_KEYS),
                random.below(10),
            ),
        };
        let is_cut_off = node == 3 && PARTITION.contains(&step);
        let (f, input) = match (workload, draw) {
            (_, 0..6) => ("read", Value::Null),
            ("counter", _) => ("add", json!(1)),
            ("set", _) => ("add", json!(step)),
            (_, 6) => ("delete", Value::Null),
            _ => ("write", json!(step)),
        };

        let mut output = input.clone();
        if f == "read" {
            let has_caught_up = step >= STEPS + FINAL_STEPS / 2;
            let lag = if node > 1 && has(Bug::FollowersLag) && !has_caught_up { 3 } else { 0 };
            let known = if is_cut_off { copied } else { log.len().saturating_sub(lag) };
            let has_forgotten = has(Bug::OneNodeForgets) && node == 3 && step >= OUTAGE;
            let is_forgotten = has_forgotten && key < OUTAGE / KEY_STEPS;
            output = read(workload, &log[..if is_forgotten { 0 } else { known }], key);
        } else if !is_cut_off || has(Bug::AppliesRefused) {
            let times = if has(Bug::AppliesTwice) && step % 10 == 0 { 2 } else { 1 };
            log.extend(vec![(key, input.clone()); times]);
        }

        let is_ok =
            !is_cut_off || has(if f == "read" { Bug::ReadsWhileCutOff } else { Bug::DropsWrites });
        let completion = if is_ok { ("ok", &output) } else { ("fail", &input) };
        for (index, (kind, value)) in (2 * step..).zip([("invoke", &input), completion]) {
            let event = json!({"index": index, "time": index * STEP_NANOS / 2, "process": node, "type": kind, "f": f,
                "key": format!("k{key}"), "value": value, "node": format!("n{node}")});
            text += &format!("{event}\n");
        }
    }
    text
}

/// Returns the failures. `asked` has the read-backs, each with its steps and whether it is final.
fn failures(history: &str, asked: &[(Range<u64>, bool)], late: Vec<LateSending>) -> Vec<Finding> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, history).unwrap();
    let options = CheckOptions::default();
    let mut input = CheckInput::from_file(file.path(), &options).unwrap();

    for (fault, nodes, steps) in
        [("partition", &["n3"][..], PARTITION), ("kill", &["n1", "n2", "n3"], OUTAGE..OUTAGE)]
    {
        let start = steps.start * STEP_NANOS - 2;
        let receipt = json!({"id": start, "fault": fault, "target": "all", "nodes": nodes, "injected": start,
            "in_effect": start, "healed": steps.end * STEP_NANOS - 1, "evidence": {}, "effective": true, "reason": ""});
        input.receipts.push(serde_json::from_value(receipt).unwrap());
    }
    for (steps, is_final) in asked {
        let what = Observed::Asked { from: Nanos(steps.start * STEP_NANOS), is_final: *is_final };
        input.observations.push(Observation { time: Nanos(steps.end * STEP_NANOS - 1), what });
    }
    if !late.is_empty() {
        let what = Observed::Repeats { counts: Default::default(), late };
        input.observations.push(Observation { time: Nanos(u64::MAX), what });
    }

    let found = judge(&input, &options).unwrap().0.failures;
    assert!(found.first().is_none_or(|gravest| gravest.violation == Some(0)), "{found:?}");
    found
}

/// Returns the kinds of the failures. The kinds to which a failure may belong follow it, each after a `|`.
fn kinds(found: Vec<Finding>) -> String {
    let kinds = BTreeSet::from_iter(found.into_iter().map(|failure| {
        let causes = failure.may_belong_to.iter().map(|kind| format!("|{kind}"));
        format!("{}{}", failure.signature.kind, String::from_iter(causes))
    }));
    Vec::from_iter(kinds).join(" ")
}

/// `KIND_SEEDS=30` makes more runs.
#[test]
fn each_bug_gives_its_own_kind_and_no_other() {
    use Bug::*;
    let seeds = std::env::var("KIND_SEEDS").map_or(2, |seeds| seeds.parse().unwrap());
    let all = &["kv", "set", "counter"][..];
    let asked = [(STEPS..STEPS + FINAL_STEPS, true)];
    let mut wrong = Vec::new();

    for (workloads, bugs, expected) in [
        (all, &[ReadsWhileCutOff][..], "stale-read"),
        (all, &[FollowersLag], "stale-read"),
        (all, &[ForgetsInOutage], "lost-write"),
        (all, &[DropsWrites], "lost-write"),
        (all, &[OneNodeForgets], "lost-write"),
        (all, &[FollowersLag, OneNodeForgets], "lost-write stale-read"),
        (all, &[ReadsWhileCutOff, ForgetsInOutage], "lost-write stale-read"),
        (all, &[FollowersLag, ForgetsInOutage], "lost-write stale-read"),
        (&["kv", "set"], &[AppliesRefused], "refused-change"),
        (&["counter"], &[AppliesTwice], "applied-twice"),
    ] {
        for workload in workloads {
            let found = (0..seeds).map(|seed| {
                (seed, kinds(failures(&history(workload, bugs, seed), &asked, Vec::new())))
            });
            let unexpected = found.filter(|(_, found)| found != expected);
            wrong.extend(
                unexpected
                    .map(|(seed, found)| format!("{workload} {bugs:?} [{found}], seed {seed}")),
            );
        }
    }

    assert!(wrong.is_empty(), "{wrong:#?}");
}

/// Judges operations that follow each other after 300 ms, and that are written as `node function[@key] value`. A `?`
/// after the value makes the outcome unknown. Brackets surround a read-back, and braces the final one.
fn kinds_of_script(script: &str) -> String {
    kinds_in("kv", script)
}

/// Like [`kinds_of_script`], for any workload. A `!` after the value makes the operation fail. A last word
/// `+N` says that the harness sent the request again, just after the Nth later operation.
fn kinds_in(workload: &str, script: &str) -> String {
    kinds(failures_in(workload, script))
}

fn failures_in(workload: &str, script: &str) -> Vec<Finding> {
    const GAP: u64 = 30;
    let mut text = format!("{}\n", json!({"history": 1, "workload": workload, "initial": null}));
    let mut asked: Vec<(Range<u64>, bool)> = Vec::new();
    let mut late = Vec::new();
    for (number, operation) in (0_u64..).zip(script.split("; ")) {
        let step = STEPS + number * GAP;
        if operation.starts_with(['(', '{']) {
            asked.push((step..step, operation.starts_with('{')));
        }
        if operation.ends_with([')', '}']) {
            asked.last_mut().unwrap().0.end = step + GAP;
        }

        let words = Vec::from_iter(operation.trim_matches(['(', ')', '{', '}']).split(' '));
        if let Some(later) = words.get(3) {
            let delay = (later.parse::<u64>().unwrap() * GAP + GAP / 2) * STEP_NANOS;
            late.push(LateSending { invoked: Nanos(step * STEP_NANOS), after: [Nanos(delay); 2] });
        }
        let (f, key) = words[1].split_once('@').unwrap_or((words[1], "k"));
        let value: Value = serde_json::from_str(words[2].trim_end_matches(['?', '!'])).unwrap();
        let outcome = match words[2].chars().last() {
            Some('?') => "info",
            Some('!') => "fail",
            _ => "ok",
        };
        for (half, kind) in (0..).zip(["invoke", outcome]) {
            let event = json!({"index": 2 * number + half, "time": (step + half) * STEP_NANOS, "process": number,
                "type": kind, "f": f, "key": key, "value": value, "node": words[0]});
            text += &format!("{event}\n");
        }
    }
    failures(&text, &asked, late)
}

#[test]
fn a_missed_change_has_the_kind_that_later_answers_show() {
    // These two scripts prove a stale read on another key: the node misses 7, and then shows it.
    let stale = "n1 write@x 7; n2 read@x null; n2 read@x 7";
    let stale_elsewhere = "n1 write@x 7; n3 read@x null; n3 read@x 7";
    let (missed, both) = ("missed-write", "missed-write stale-read");
    let lacking = "n2 read 1; n2 read 1; n2 read 1";
    for (later, expected, why) in [
        ("n1 read 1", missed, "the cluster was not asked"),
        ("n2 read 2", "stale-read", "n2 shows the change again"),
        ("n1 read 2", missed, "n2 may have lost its copy"),
        ("n1 cas [2,3]?; n1 cas [3,4]?; n2 read 4", "stale-read", "4 descends from 2"),
        ("n1 cas [1,3]?; n2 read 3", missed, "3 descends from 1"),
        ("(n1 read 1; n2 read 1; n1 read 1)", "lost-write", "it stays away"),
        ("(n1 read 1; n2 read 1); n1 write 3", missed, "it was not asked for long enough"),
        ("(n1 read 1; n2 read 1; n1 read 1); n1 read 2; n2 read 2", "stale-read", "both lagged"),
        ("(n1 read 1; n2 read 1; n1 read 1); n3 read 2", "lost-write", "n1 and n2 have lost it"),
        ("{n1 read 1; n2 read 1}", "lost-write", "all lack it at the end"),
        ("{n1 read 2; n2 read 1; n2 read 1}", "lost-write", "n2 lacks it at the end"),
        ("{n1 read 2; n2 read 1; n2 read 2}", "stale-read", "n2 catches up"),
        ("{n1 read 2}", "stale-read", "n2 serves no reads, so n1 answers for it"),
        (&format!("(n1 read 2; {lacking}); {{n1 read 2}}"), missed, "n2 served, and then left"),
        ("n1 read 2; n1 write 3; {n1 read 3; n2 read 3}", missed, "only n1 showed the change"),
        ("n1 write 3; {n1 read 3}", missed, "the key was overwritten"),
        (&format!("n1 write 3; {stale}"), both, "resting keys may be lost"),
        (&format!("n1 write 3; {stale}; {{n1 read 3}}"), "stale-read", "n2 lags, and lost no key"),
        (&format!("n1 write 3; {stale_elsewhere}; {{n1 read 3}}"), both, "only n3 is seen to lag"),
        (&format!("n1 cas [1,3]; {stale}; {{n1 read 3}}"), both, "a change built on the old value"),
        (&format!("{stale}; {{n1 read@x 7}}"), both, "the key was not read at the end"),
        (
            "n1 read 2; n1 write 3; n1 write@y 5; {n1 read@y null; n2 read 3}",
            "illegal-order lost-write",
            "2 outlived its miss",
        ),
        (
            "n1 write 3; n1 write@y 5; {n1 read@y null; n2 read 3}",
            "lost-write",
            "2 may be lost too",
        ),
        (&format!("{stale}; {{n1 read 1}}"), "lost-write stale-read", "a lag excuses no loss"),
    ] {
        // In every script, n2 first misses the write of 2.
        let script = format!("n1 write 1; n1 write 2; n2 read 1; {later}");
        assert_eq!(kinds_of_script(&script), expected, "{later}: {why}");
    }
}

#[test]
fn a_single_miss_at_the_end_is_neither_a_loss_nor_a_stale_read() {
    // The stale read is that of x. On the other key, n2 misses 1 in its only final read, so it may lag or have lost it.
    let script = "n1 write@x 7; n2 read@x null; n2 read@x 7; n1 write 1; {n1 read 1; n2 read null}";
    assert_eq!(kinds_of_script(script), "missed-write stale-read");
}

#[test]
fn stale_reads_explain_an_illegal_order_only_if_it_needs_a_read() {
    let stale = "n1 write@x 7; n2 read@x null; n2 read@x 7";
    // Either the read is stale, or the deletion has taken effect and the compare-and-set is wrong.
    let doubtful = "n1 delete null?; n1 write 1; n2 read null; n1 cas [1,2]";
    // Only one of the two can have replaced the 1.
    let competing = "n1 write 1; n1 cas [1,3]?; n1 cas [1,2]; n2 cas [3,4]";

    for (script, expected) in [
        // The stale read of x explains the doubt only if the run also had a final read-back.
        (format!("{doubtful}; {stale}; {{n1 read@x 7}}"), "stale-read"),
        (format!("{doubtful}; {stale}"), "illegal-order stale-read"),
        // No stale read is proven.
        (format!("{doubtful}; {{n1 read 2}}"), "illegal-order"),
        // This conflict needs no read.
        (format!("{competing}; {stale}; {{n1 read@x 7}}"), "illegal-order stale-read"),
    ] {
        assert_eq!(kinds_of_script(&script), expected, "{script}");
    }
}

#[test]
fn a_deletion_is_lost_only_if_the_key_stays() {
    // The deletion was only late if n2 shows it afterwards.
    for (later, expected) in [("", "lost-write"), ("; n2 read null", "stale-read")] {
        let script =
            format!("n1 write 1; n1 delete null; (n2 read 1; n2 read 1; n2 read 1){later}");
        assert_eq!(kinds_of_script(&script), expected, "{later}");
    }
}

#[test]
fn a_failure_of_a_counter_explains_only_the_sums_that_it_can_cause() {
    // Each of these two scripts proves a failure on another key.
    let twice = "n1 add@x 2; n1 read@x 4";
    let lost = "n1 add@x 2; {n1 read@x 0}";
    // After this script, only the sums 2 and 8 are right.
    let open = "n1 add 2; n1 add 6?";
    for (script, expected, why) in [
        (format!("{open}; n1 read 4"), "illegal-order|applied-twice", "no failure is decided"),
        (format!("{open}; n1 read 6"), "illegal-order|lost-write", "no failure is decided"),
        (format!("{open}; n1 read 4; {twice}"), "applied-twice", "2 counts twice"),
        (format!("{open}; n1 read 5; {twice}"), "applied-twice illegal-order", "all adds are even"),
        (
            format!("{open}; n1 read 6; {twice}"),
            "applied-twice illegal-order|lost-write",
            "2 is missing",
        ),
        (format!("{open}; n1 read 6; {lost}"), "lost-write", "2 is lost"),
        (
            format!("{open}; n1 read 4; {lost}"),
            "illegal-order|applied-twice lost-write",
            "no loss adds to a sum",
        ),
        (format!("{open}; n1 add 2!; n1 read 4; {twice}"), "applied-twice", "either 2 may count"),
        (
            format!("n1 add 9?; n1 add 3!; n1 read 3; {twice}"),
            "applied-twice refused-change",
            "only the refused add gives 3",
        ),
        (
            format!("n1 add 2; n1 read 4; {open}; n1 read 7"),
            "applied-twice illegal-order",
            "the first violation of a key hides no later one",
        ),
        (
            format!("n1 add 3?; n1 add 2; n1 read 0; n1 read 3; {lost}"),
            "lost-write",
            "2 is lost, and 3 took effect late",
        ),
        (
            format!("n1 add 2; n1 read 0; n1 read 2; {lost}"),
            "lost-write stale-read",
            "a lost add does not come back",
        ),
    ] {
        assert_eq!(kinds_in("counter", &script), expected, "{script}: {why}");
    }
}

#[test]
fn a_loss_hides_no_invented_value() {
    // 1 is still missing at the end, and no client has written 9.
    for (workload, script) in [
        ("kv", "n1 write 1; n1 read null; n1 read 9; {n1 read null}"),
        ("set", "n1 add 1; n1 read []; n1 read [9]; {n1 read []}"),
    ] {
        assert_eq!(kinds_in(workload, script), "lost-write unwritten-state", "{script}");
    }
    assert_eq!(
        kinds_in("set", "n1 add 1; n1 read [9]"),
        "missed-write unwritten-state",
        "without a read-back, the missing 1 is not proven lost"
    );

    // 1 is lost, and no set can hold 2 twice.
    let repeated = "n1 add 1; n1 add 2; n1 read [2]; n1 read [2,2]; {n1 read [2]}";
    assert_eq!(kinds_in("set", repeated), "impossible-answer lost-write");
}

#[test]
fn a_loss_of_a_linearizable_queue_explains_only_answers_that_lack_a_lost_item() {
    // Every script ends with this proven loss in another queue.
    let lost = "n1 enqueue@x 1; n1 drain@x []";
    for (rest, expected, why) in [
        ("n1 enqueue 1; n1 dequeue null", "message-lost", "1 never came out"),
        (
            "n1 enqueue 1; n1 dequeue null; n1 drain [1]",
            "illegal-order message-lost",
            "1 was there",
        ),
        ("n1 enqueue 1; n1 drain [9]", "message-lost message-unexpected", "no client enqueued 9"),
    ] {
        assert_eq!(kinds_in("queue", &format!("{rest}; {lost}")), expected, "{rest}: {why}");
    }
}

#[test]
fn an_overtaken_message_may_belong_to_a_loss_only_if_it_never_came_out() {
    for (last, expected) in
        [("", "message-overtaken|message-lost"), ("; n1 dequeue 1", "message-overtaken")]
    {
        let script = format!("n1 enqueue 1; n1 enqueue 2; n1 dequeue 2{last}");
        assert_eq!(kinds_in("queue", &script), expected, "{script}");
    }
}

#[test]
fn a_value_that_returns_after_its_repeat_was_applied_twice() {
    for (repeat, expected, why) in [
        (" +1", "applied-twice", "the repeat came between the overwrite and the read"),
        (" +0", "lost-write", "the repeat came before the overwrite"),
        (" +3", "lost-write", "the repeat came after the reads"),
        ("", "lost-write", "nothing was sent again"),
    ] {
        let script = format!("n1 write 1{repeat}; n1 write 2; {{n1 read 1; n2 read 1}}");
        assert_eq!(kinds_of_script(&script), expected, "{why}");
    }
}

#[test]
fn the_answers_of_other_nodes_do_not_date_a_loss_at_one_node() {
    let seen_right = |last_answers: &str| {
        let script = format!("n1 write 1; n1 write 2; n1 read 2; n2 read 1; {last_answers}");
        failures_in("kv", &script)[0].seen_right.unwrap()
    };
    let at_one_node = seen_right("{n1 read 2; n2 read 1; n2 read 1}");
    let everywhere = seen_right("{n1 read 1; n2 read 1}");
    assert!(at_one_node < everywhere, "n2 may have lacked the write from the start");
}
