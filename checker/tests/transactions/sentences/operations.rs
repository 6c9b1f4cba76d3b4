//! Checks the sentence of an anomaly that is not a cycle.

use super::facts::{Counterexample, fields, number, shows};
use crate::recorded::Op;
use checker::transactions::Outcome;

pub(super) fn check(part: &Counterexample<'_>, sentence: &str) -> Result<(), String> {
    let text = sentence.replace("appended", "wrote");
    match about_values(part, &text).or_else(|| about_orders(part, &text)) {
        Some(true) => Ok(()),
        Some(false) => Err("the sentence does not follow".to_owned()),
        None => Err("the sentence has an unknown form".to_owned()),
    }
}

fn numbers<const N: usize>(template: &str, text: &str) -> Option<[u32; N]> {
    fields(template, text).map(|names| names.map(number))
}

fn is_before(list: &[u32], earlier: u32, later: u32) -> bool {
    list.iter().skip_while(|value| **value != earlier).skip(1).any(|value| *value == later)
}

fn about_values(part: &Counterexample<'_>, text: &str) -> Option<bool> {
    let has_failed = |txn, key, value| {
        part.writer(key, value) == Some(txn) && part.has_outcome(txn, Outcome::Fail)
    };

    if let Some([txn, key, value]) = numbers("* read * with * in it twice", text) {
        return Some(part.reads(txn, key).iter().any(|read| is_before(read, value, value)));
    }

    if let Some([txn, value, key]) = numbers("* read * from *, but no transaction wrote it", text) {
        let mut all = part.recorded.transactions.iter();
        let is_written = all.any(|txn| txn.ops.contains(&Op::Write(key, value)));
        return Some(part.has_read(txn, key, value) && !is_written);
    }

    if let Some([txn, value, key, writer, failed]) =
        numbers("* read * from *, which * wrote, but * failed", text)
    {
        return Some(
            part.has_read(txn, key, value) && writer == failed && has_failed(failed, key, value),
        );
    }

    let [txn, key, value, writer, failed] =
        numbers("* wrote to * after *, which * wrote, but * failed", text)?;
    let is_shown = |own: &u32| part.all_reads(key).iter().any(|read| is_before(read, value, *own));
    Some(
        writer == failed
            && has_failed(failed, key, value)
            && part.writes(txn, key).iter().any(is_shown),
    )
}

fn about_orders(part: &Counterexample<'_>, text: &str) -> Option<bool> {
    if let Some([txn, key, writer, value, again]) =
        numbers("* read * after * wrote *, but before * wrote to it again", text)
    {
        let writes = part.writes(writer, key);
        let is_intermediate = |read: &&[u32]| {
            read.contains(&value)
                && writes
                    .iter()
                    .any(|later| is_before(&writes, value, *later) && !read.contains(later))
        };
        return Some(
            writer == again && txn != writer && part.reads(txn, key).iter().any(is_intermediate),
        );
    }

    if let Some([txn, value, key, reader]) =
        numbers("* wrote * to * after other elements, but * read it before them", text)
    {
        // The transaction wrote or read the other element before its append.
        let earlier = part.ops(txn, key).into_iter().take_while(|op| **op != Op::Write(key, value));
        let mut others = earlier.flat_map(|op| match op {
            Op::Write(_, other) => vec![*other],
            Op::Read(_, read) => read.clone(),
        });
        let is_missed =
            |read: &&[u32], other| read.contains(&value) && !is_before(read, other, value);
        let reads = part.reads(reader, key);
        return Some(
            part.writer(key, value) == Some(txn)
                && others.any(|other| reads.iter().any(|read| is_missed(read, other))),
        );
    }

    if let Some([txn, value, key]) = numbers("* read * from * before it wrote it", text) {
        let mut earlier =
            part.ops(txn, key).into_iter().take_while(|op| **op != Op::Write(key, value));
        let is_read = earlier.any(|op| matches!(op, Op::Read(_, read) if read.contains(&value)));
        return Some(is_read && part.writer(key, value) == Some(txn));
    }

    if let Some([reader, other, key]) =
        numbers("* and * read the same version of *, and both wrote to it", text)
    {
        let [first, second] = [reader, other].map(|txn| part.ops(txn, key).first().copied());
        let have_written = [reader, other].iter().all(|txn| !part.writes(*txn, key).is_empty());
        return Some(
            reader != other
                && first == second
                && matches!(first, Some(Op::Read(..)))
                && have_written,
        );
    }

    if let Some([reader, key, first, other, second]) =
        fields("* read * as *, but * read it as *", text)
    {
        let other = if other == "it also" { reader } else { other };
        let reads = |txn, text| {
            let all = part.reads(number(txn), number(key)).into_iter();
            Vec::from_iter(all.filter(|read| shows(text, read)))
        };
        let diverge = |a: &[u32], b: &[u32]| !a.starts_with(b) && !b.starts_with(a);
        return Some(
            reads(reader, first).iter().any(|a| reads(other, second).iter().any(|b| diverge(a, b))),
        );
    }

    let [txn, first, second] = fields("* *, and then *", text)?;
    let is = |text: &str, op: &Op| match op {
        Op::Write(key, value) => text == format!("wrote {value} to k{key}"),
        Op::Read(key, read) => {
            text.strip_prefix(&format!("read k{key} as ")).is_some_and(|text| shows(text, read))
        }
    };

    let [key, _] = fields("read * as *", second)?;
    let ops = part.ops(number(txn), number(key));
    let mut later = ops.iter().skip_while(|op| !is(first, op)).skip(1);
    Some(later.any(|op| is(second, op)))
}
