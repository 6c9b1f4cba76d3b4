//! The kinds of planted violations, and how each one changes the answers of a history.

use super::answers::AnswerPart;
use crate::PlantedViolation;
use crate::promise::{answer_and_end, precedes};
use history::{History, Operation, Random};
use serde_json::Value;

/// How many earlier answers or operations to search for a match.
const SEARCHED: usize = 2_000;

/// A new value for a part of an answer.
#[derive(Clone, PartialEq)]
pub(super) struct Edit<'a> {
    pub(super) operation: &'a Operation,
    pub(super) pointer: &'a str,
    pub(super) value: Value,
}

/// A place for a violation: one of the answers about an object.
#[derive(Clone, Copy)]
pub(super) struct EditLocation<'a> {
    pub(super) history: &'a History,
    pub(super) answers: &'a [AnswerPart<'a>],
    pub(super) at: usize,
}

/// The edits that plant one violation, or `None` if it does not apply to the site.
type Edits<'a> = Option<Vec<Edit<'a>>>;
/// A function that plants a violation.
type Plant = for<'a> fn(&EditLocation<'a>, &mut Random) -> Edits<'a>;

const LOST: &str = "lost write";
const REORDERED: &str = "reordered pair";
const DOUBLED: &str = "doubled element";

/// Returns the kind under which a violation is counted, and the function that plants it.
pub(super) fn kind(violation: PlantedViolation) -> (&'static str, Plant) {
    match violation {
        PlantedViolation::LostValue => (LOST, lose_value),
        PlantedViolation::LostAmount => (LOST, lose_amount),
        PlantedViolation::LostElement => (LOST, lose_element),
        PlantedViolation::LostMember => (LOST, lose_member),
        PlantedViolation::LostItem => (LOST, lose_item),
        PlantedViolation::StaleRead => ("stale read", stale_read),
        PlantedViolation::SwappedAnswers => (REORDERED, swap_answers),
        PlantedViolation::SwappedElements => (REORDERED, swap_elements),
        PlantedViolation::SwappedItems => (REORDERED, swap_items),
        PlantedViolation::RepeatedAnswer => (DOUBLED, repeat_answer),
        PlantedViolation::DoubledAmount => (DOUBLED, double_amount),
        PlantedViolation::DoubledElement => (DOUBLED, double_element),
        PlantedViolation::InventedValue => ("invented value", invent_value),
    }
}

impl<'a> EditLocation<'a> {
    fn value(&self) -> &'a Value {
        self.answers[self.at].value
    }

    fn operation(&self) -> &'a Operation {
        self.answers[self.at].operation
    }

    fn edit(&self, value: Value) -> Edit<'a> {
        Edit { operation: self.operation(), pointer: &self.answers[self.at].pointer, value }
    }

    /// Returns the answers that precede this one in real time, latest first.
    fn earlier(self) -> impl Iterator<Item = Self> {
        let sites = (0..self.at).rev().take(SEARCHED).map(move |at| Self { at, ..self });
        sites.filter(move |location| precedes(location.operation(), self.operation()))
    }

    /// Returns the latest of the earlier answers that differs from this one.
    fn previous(self) -> Option<Self> {
        self.earlier().find(|location| location.value() != self.value())
    }

    /// Returns this answer and all later ones.
    fn onwards(self) -> impl Iterator<Item = Self> {
        (self.at..self.answers.len()).map(move |at| Self { at, ..self })
    }

    /// Returns the successful operations on this key that precede this answer in real time, latest
    /// first.
    fn acknowledged(self) -> impl Iterator<Item = &'a Operation> {
        let all = &self.history.operations;
        let own = self.operation();
        let before = all[..all.partition_point(|other| other.index < own.index)].iter().rev();
        before.take(SEARCHED).filter(move |other| other.key == own.key && precedes(other, own))
    }

    /// Returns the acknowledged operation that stored the value of this answer.
    fn writer(self) -> Option<&'a Operation> {
        let value = self.value();
        let key = self.key_in_transaction();
        // A write step is `["w", key, value]`, and the argument of a `cas` is `[from, to]`.
        let writes_value =
            |step: &Value| step[0] == "w" && Some(&step[1]) == key && step[2] == *value;
        self.acknowledged().find(|earlier| match earlier.f.as_str() {
            "write" | "enqueue" => earlier.input == *value,
            "cas" => earlier.input[1] == *value,
            "txn" => earlier.input.as_array().is_some_and(|steps| steps.iter().any(writes_value)),
            _ => false,
        })
    }

    /// Returns the key that was read, if this answer is the last item of a step `["r", key, value]`.
    fn key_in_transaction(self) -> Option<&'a Value> {
        let step_pointer = self.answers[self.at].pointer.strip_suffix("/2")?;
        let (steps, _) = answer_and_end(self.operation())?;
        steps.pointer(&format!("{step_pointer}/1"))
    }
}

/// Loses an acknowledged write: the reads that returned its value return the previous value
/// instead.
fn lose_value<'a>(location: &EditLocation<'a>, _: &mut Random) -> Edits<'a> {
    let writer = location.writer()?;
    // A transaction may have read the previous value itself.
    let old = location
        .previous()
        .filter(|old| old.operation().index == writer.index || precedes(old.operation(), writer))?;
    let until_next_value = old
        .onwards()
        .skip(1)
        .take_while(|later| later.at < location.at || later.value() == location.value());
    let with_lost_value = until_next_value.filter(|later| later.value() == location.value());
    Some(with_lost_value.map(|later| later.edit(old.value().clone())).collect())
}

/// Makes a read return an old state after an earlier read has observed the next one.
fn stale_read<'a>(location: &EditLocation<'a>, _: &mut Random) -> Edits<'a> {
    let old = location.earlier().next()?.previous()?.value();
    (old != location.value()).then(|| vec![location.edit(old.clone())])
}

fn swap_answers<'a>(location: &EditLocation<'a>, _: &mut Random) -> Edits<'a> {
    let other = location.previous()?;
    Some(vec![other.edit(location.value().clone()), location.edit(other.value().clone())])
}

fn repeat_answer<'a>(location: &EditLocation<'a>, _: &mut Random) -> Edits<'a> {
    Some(vec![location.edit(location.previous()?.value().clone())])
}

/// Flips a high bit of a number, which moves it far from the values that generators write.
fn invent_value<'a>(location: &EditLocation<'a>, random: &mut Random) -> Edits<'a> {
    location.previous()?;
    let value = location.value().as_i64()?;
    let high_bit = 1_i64 << (40 + random.below(2));
    Some(vec![location.edit((value ^ high_bit).into())])
}

/// Makes a dequeue return null instead of an acknowledged item.
fn lose_item<'a>(location: &EditLocation<'a>, _: &mut Random) -> Edits<'a> {
    location.writer().map(|_| vec![location.edit(Value::Null)])
}

/// Swaps the dequeues of two items that were enqueued one after the other.
fn swap_items<'a>(location: &EditLocation<'a>, random: &mut Random) -> Edits<'a> {
    let first_enqueue = location.previous()?.writer()?;
    let second_enqueue = location.writer()?;
    if precedes(first_enqueue, second_enqueue) { swap_answers(location, random) } else { None }
}

fn lose_amount<'a>(location: &EditLocation<'a>, random: &mut Random) -> Edits<'a> {
    shift_sums(location, random, i64::checked_sub)
}

fn double_amount<'a>(location: &EditLocation<'a>, random: &mut Random) -> Edits<'a> {
    shift_sums(location, random, i64::checked_add)
}

/// Changes this sum and all later ones by the amount of a recent add or transfer.
fn shift_sums<'a>(
    location: &EditLocation<'a>,
    random: &mut Random,
    shift: fn(i64, i64) -> Option<i64>,
) -> Edits<'a> {
    const RECENT_AMOUNTS: u64 = 8;
    let amounts = location
        .acknowledged()
        .filter_map(|operation| operation.input.as_i64().or(operation.input["amount"].as_i64()));
    let amount = amounts.filter(|amount| *amount != 0).nth(random.below(RECENT_AMOUNTS) as usize)?;
    location
        .onwards()
        .map(|later| {
            let sum = later.value().as_i64()?;
            let shifted = shift(sum, amount)?;
            Some(later.edit(shifted.into()))
        })
        .collect()
}

/// Edits a list at a random position that is followed by at least `after` elements.
fn change_list<'a>(
    location: &EditLocation<'a>,
    random: &mut Random,
    after: usize,
    change: fn(&mut Vec<Value>, usize),
) -> Edits<'a> {
    let mut list = location.value().as_array().filter(|list| list.len() > after)?.clone();
    let at = random.below((list.len() - after) as u64) as usize;
    change(&mut list, at);
    Some(vec![location.edit(list.into())])
}

/// Removes an element from the middle of a list. Removing it from either end could be legal.
fn lose_element<'a>(location: &EditLocation<'a>, random: &mut Random) -> Edits<'a> {
    change_list(location, random, 2, |list, at| drop(list.remove(at + 1)))
}

fn swap_elements<'a>(location: &EditLocation<'a>, random: &mut Random) -> Edits<'a> {
    change_list(location, random, 1, |list, at| list.swap(at, at + 1))
}

fn double_element<'a>(location: &EditLocation<'a>, random: &mut Random) -> Edits<'a> {
    change_list(location, random, 0, |list, at| list.insert(at, list[at].clone()))
}

/// Removes an acknowledged element from this read of a set and from all later reads.
fn lose_member<'a>(location: &EditLocation<'a>, _: &mut Random) -> Edits<'a> {
    let members = location.value().as_array()?;
    let lost = &location
        .acknowledged()
        .find(|earlier| earlier.f == "add" && members.contains(&earlier.input))?
        .input;
    let without = |later: EditLocation<'a>| {
        let items = later.value().as_array()?;
        let others = items.iter().filter(|item| *item != lost);
        Some(later.edit(others.cloned().collect()))
    };
    Some(location.onwards().filter_map(without).collect())
}
