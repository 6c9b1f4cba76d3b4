//! Oracles for workloads that do not promise an order: eventually consistent sets and counters, and
//! unique ids.

use super::object::{Answer, Object, Operation};
use super::random::Random;
use super::record::{Call, RecordedHistory, record};
use std::collections::BTreeSet;

/// The input that marks a final read, which must observe every acknowledged change.
const FINAL: &str = "\"final\"";
const AMOUNTS: [&str; 6] = ["1", "2", "2", "3", "-1", "-5"];

fn read(process: usize, draw: &mut Random) -> Operation {
    let input = if draw.percent(60) { FINAL } else { "null" };
    Operation { f: "read", key: None, input: input.to_owned(), process }
}

/// A set whose elements are never removed.
#[derive(Clone, Default)]
struct Elements(BTreeSet<String>);

impl Object for Elements {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        if draw.percent(50) {
            return read(process, draw);
        }
        Operation { f: "add", key: None, input: draw.value(), process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        if operation.f == "add" {
            self.0.insert(operation.input.clone());
            return Some(Answer::Ok(operation.input.clone()));
        }
        let shown: Vec<String> = self.0.iter().cloned().collect();
        Some(Answer::Ok(format!("[{}]", shown.join(","))))
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        let shown: Vec<String> = (0..draw.below(4)).map(|_| draw.value()).collect();
        (operation.f == "read").then(|| Answer::Ok(format!("[{}]", shown.join(","))))
    }
}

pub(crate) fn record_set(draw: &mut Random) -> RecordedHistory {
    record::<Elements>(draw)
}

/// Returns the reads that were answered, with their answers.
fn reads(recorded: &RecordedHistory) -> impl Iterator<Item = (&Call, &str)> {
    recorded.calls.iter().filter_map(|call| match call.answer() {
        Some(Answer::Ok(shown)) if call.operation.f == "read" => Some((call, shown.as_str())),
        _ => None,
    })
}

/// Returns the adds that may have taken effect when a read was answered.
fn adds<'a>(recorded: &'a RecordedHistory, read: &'a Call) -> impl Iterator<Item = &'a Call> {
    let is_add = |call: &&Call| call.operation.f == "add" && !call.failed();
    recorded.calls.iter().filter(is_add).filter(|add| !read.precedes(add))
}

/// Returns false if a final read lacks an element that was acknowledged before it, or if any read shows an element that
/// was never added, or an element twice.
pub(crate) fn is_complete(recorded: &RecordedHistory) -> Option<bool> {
    let is_wrong = |(read, shown): (&Call, &str)| {
        let shown: Vec<&str> = shown
            .trim_matches(['[', ']'])
            .split(',')
            .filter(|element| !element.is_empty())
            .collect();
        let is_known =
            |element: &&str| adds(recorded, read).any(|add| add.operation.input == **element);
        let is_lost =
            |add: &Call| add.precedes(read) && !shown.contains(&add.operation.input.as_str());
        !shown.iter().all(is_known)
            || shown.iter().collect::<BTreeSet<_>>().len() < shown.len()
            || read.operation.input == FINAL && adds(recorded, read).any(is_lost)
    };
    reads(recorded).any(is_wrong).then_some(false)
}

/// A counter.
#[derive(Clone, Default)]
struct Sum(i64);

impl Object for Sum {
    fn draw(process: usize, draw: &mut Random) -> Operation {
        if draw.percent(50) {
            return read(process, draw);
        }
        Operation { f: "add", key: None, input: (*draw.one(&AMOUNTS)).to_owned(), process }
    }

    fn call(&mut self, operation: &Operation) -> Option<Answer> {
        if operation.f == "read" {
            return Some(Answer::Ok(self.0.to_string()));
        }
        self.0 += operation.input.parse::<i64>().expect("an amount");
        Some(Answer::Ok(operation.input.clone()))
    }

    fn wrong_answer(operation: &Operation, draw: &mut Random) -> Option<Answer> {
        let sum = draw.below(12) as i64 - 5;
        (operation.f == "read").then(|| Answer::Ok(sum.to_string()))
    }
}

pub(crate) fn record_sums(draw: &mut Random) -> RecordedHistory {
    record::<Sum>(draw)
}

/// Returns false if a final read shows a sum that no subset of the adds produces.
pub(crate) fn is_sum(recorded: &RecordedHistory) -> Option<bool> {
    let is_wrong = |(read, shown): (&Call, &str)| {
        let mut sums = BTreeSet::from([0]);
        for add in adds(recorded, read) {
            let amount: i64 = add.operation.input.parse().expect("an amount");
            let with = sums.iter().map(|sum| sum + amount);
            sums = match add.precedes(read) {
                true => with.collect(),
                false => with.chain(sums.iter().copied()).collect(),
            };
        }
        !sums.contains(&shown.parse().expect("a sum"))
    };
    let mut last = reads(recorded).filter(|(read, _)| read.operation.input == FINAL);
    last.any(is_wrong).then_some(false)
}

/// A generator of unique ids that do not fit into 64 bits.
#[derive(Clone, Default)]
struct Names(usize);

fn name(number: usize) -> Answer {
    Answer::Ok(format!("1844674407370955162{number}"))
}

impl Object for Names {
    fn draw(process: usize, _: &mut Random) -> Operation {
        Operation { f: "generate", key: None, input: "null".to_owned(), process }
    }

    fn call(&mut self, _: &Operation) -> Option<Answer> {
        self.0 += 1;
        Some(name(self.0))
    }

    fn wrong_answer(_: &Operation, draw: &mut Random) -> Option<Answer> {
        Some(name(draw.below(6)))
    }
}

pub(crate) fn record_ids(draw: &mut Random) -> RecordedHistory {
    record::<Names>(draw)
}

/// Returns whether no two operations got the same answer.
pub(crate) fn are_unique(recorded: &RecordedHistory) -> Option<bool> {
    let mut seen = Vec::new();
    for answer in recorded.calls.iter().filter_map(Call::answer) {
        if seen.contains(&answer) {
            return Some(false);
        }
        seen.push(answer);
    }
    Some(true)
}
