//! Converts a history of registers to the numbered operations that the checker takes.

use crate::decode::register::RegisterDecoder;
use crate::decode::{Decoded, answer, call, impossible_answer};
use crate::promise::{FINAL, answer_and_end};
use crate::{Datum, DecodeError};
use checker::registers::Operation as Numbered;
use checker::specs::register::{Op, Ret};
use checker::{CheckResult, Verdict, Violation};
use history::{History, Operation};
use serde_json::Value;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::hash::Hash;

/// Which operations of a process form a session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Sessions {
    AtOneNode,
    AcrossNodes,
}

/// The operations that may have changed or shown a value.
pub(super) struct Collected<'a> {
    pub(super) history: &'a History,
    pub(super) operations: Vec<Numbered>,
    /// For each of `operations`, the operation as it was recorded.
    pub(super) recorded: Vec<&'a Operation>,
    pub(super) keys: usize,
    /// Whether a process has several sessions.
    pub(super) has_moves: bool,
    /// Whether any read is marked as final.
    pub(super) has_marks: bool,
    /// Whether some key has no final reads, because one node did not answer them.
    pub(super) lacks_final_answers: bool,
    /// The first answer that no register gives.
    pub(super) impossible: Option<Violation>,
}

/// Returns the number of an item. Items are numbered from 0, in the order of their first use.
pub(super) fn number<T: Eq + Hash>(numbers: &mut HashMap<T, u32>, item: T) -> u32 {
    let next = numbers.len() as u32;
    *numbers.entry(item).or_insert(next)
}

impl<'a> Collected<'a> {
    /// Numbers the keys, values and sessions. Leaves out operations that did not happen, reads without a known
    /// result, and impossible answers, of which the first is noted. `scope` says whether a session spans nodes.
    pub(super) fn new(
        decoder: &RegisterDecoder,
        history: &'a History,
        scope: Sessions,
    ) -> Result<Self, DecodeError> {
        let mut keys = HashMap::new();
        let mut values = HashMap::new();
        let mut sessions = HashMap::new();
        let mut initials = Vec::new();
        let mut impossible = None;
        let mut operations = Vec::with_capacity(history.operations.len());
        let mut recorded = Vec::with_capacity(history.operations.len());
        let keys_without_final_answer = unanswered_keys(history);

        for operation in &history.operations {
            let call = match call(decoder, operation)? {
                Decoded::Call(call) => call,
                Decoded::DidNotHappen => continue,
                Decoded::Impossible(_, why) => {
                    impossible.get_or_insert_with(|| impossible_answer(decoder, operation, why));
                    continue;
                }
            };
            let (end, answer) = call.answer.map(|answer| (answer.end, answer.ret)).unzip();
            if history.null_reads_are_unknown && matches!(answer, Some(Ret::Value(None))) {
                continue;
            }
            let Some(access) = RegisterAccess::new(call.op, answer) else { continue };

            let name = operation.key.as_deref();
            let key = number(&mut keys, name);
            initials.resize_with(keys.len(), || Datum::from_json(history.header.initial_of(name)));
            // Keys may have different initial values, but the checker knows each of them as `INITIAL`.
            let mut value_id = |value| match value == initials[key as usize] {
                true => Numbered::INITIAL,
                false => Numbered::INITIAL + 1 + number(&mut values, value),
            };

            let node = if scope == Sessions::AtOneNode { operation.node } else { None };
            let mut numbered =
                Numbered::new(number(&mut sessions, (call.process, node)), key, call.start, end);
            numbered.read = access.read.map(&mut value_id);
            numbered.refused = access.refused.map(&mut value_id);
            numbered.write = access.write.map(&mut value_id);
            numbered.is_final = is_marked(operation) && !keys_without_final_answer.contains(&name);
            operations.push(numbered);
            recorded.push(operation);
        }

        let processes: HashSet<u64> = sessions.keys().map(|(process, _)| *process).collect();
        Ok(Self {
            history,
            recorded,
            keys: keys.len(),
            has_moves: processes.len() < sessions.len(),
            has_marks: !keys_without_final_answer.is_empty()
                || operations.iter().any(|operation| operation.is_final),
            lacks_final_answers: !keys_without_final_answer.is_empty(),
            operations,
            impossible,
        })
    }

    /// Returns the operations with a guess of the final reads: the last read of a key through each
    /// node, if no write began later. Without nodes, each session counts as one.
    pub(super) fn with_last_reads_final(&self) -> Vec<Numbered> {
        let mut operations = self.operations.clone();
        let mut is_written_later = vec![false; self.keys];
        let mut later_readers = HashSet::new();
        for (numbered, recorded) in operations.iter_mut().zip(&self.recorded).rev() {
            let key = numbered.key as usize;
            is_written_later[key] |= numbered.write.is_some();
            let follows_writes = numbered.read.is_some() && !is_written_later[key];
            let node_or_session = recorded.node.ok_or(numbered.session);
            numbered.is_final =
                follows_writes && later_readers.insert((numbered.key, node_or_session));
        }
        operations
    }

    /// Returns a result on all keys together.
    pub(super) fn result(&self, verdict: Verdict, message: String) -> CheckResult {
        let valid = if verdict == Verdict::Valid { self.keys } else { 0 };
        CheckResult {
            ruling: verdict,
            message,
            partitions: self.keys,
            valid,
            ..CheckResult::default()
        }
    }
}

fn is_marked(operation: &Operation) -> bool {
    operation.input == FINAL && operation.f == "read"
}

/// Returns the keys whose final read one of the last nodes did not answer. A write may have survived there.
fn unanswered_keys(history: &History) -> HashSet<Option<&str>> {
    // `unusual.asked` is the node that the invocation named.
    let asked_node =
        |read: &Operation| read.unusual.as_ref().map_or(read.node, |unusual| unusual.asked);
    let marked = Vec::from_iter(history.operations.iter().filter(|operation| is_marked(operation)));
    let last_reads = history.operations.iter().rev().take_while(|operation| operation.f == "read");
    let all_nodes: HashSet<_> = last_reads.chain(marked.iter().copied()).map(asked_node).collect();
    let mut answering_nodes = HashMap::<_, HashSet<_>>::new();
    for read in marked {
        let nodes = answering_nodes.entry(read.key.as_deref()).or_default();
        if answer(read).is_some() {
            nodes.insert(asked_node(read));
        }
    }
    answering_nodes.retain(|_, nodes| *nodes != all_nodes);
    answering_nodes.into_keys().collect()
}

/// What a register holds: a value, or `None` if it is empty.
type Content = Option<Datum>;

/// What an operation found in a register and stored there.
#[derive(Default)]
struct RegisterAccess {
    read: Option<Content>,
    /// What a refused compare-and-set expected. The register held something else.
    refused: Option<Content>,
    write: Option<Content>,
}

impl RegisterAccess {
    /// Returns `None` for a read without an answer.
    fn new(op: Op<Datum>, answer: Option<Ret<Datum>>) -> Option<Self> {
        const EMPTY: Content = None;
        let mut access = Self::default();
        match (op, answer) {
            (_, Some(Ret::Value(content))) => access.read = Some(content),
            (Op::Read, _) => return None,
            (Op::Write(value), _) => access.write = Some(Some(value)),
            (Op::Delete, _) => access.write = Some(EMPTY),
            (Op::Cas(from, _), Some(Ret::Mismatch)) => access.refused = Some(from),
            (Op::Cas(from, to), _) => {
                access.read = Some(from);
                access.write = Some(Some(to));
            }
        }
        Some(access)
    }
}

/// Returns the value that a read or a compare-and-set found, if it happened.
pub(super) fn found(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "read" => answer(operation),
        "cas" => operation.input.get(0),
        _ => None,
    }
}

/// Returns the value that an operation stored, if it happened.
pub(super) fn stored(operation: &Operation) -> Option<&Value> {
    match operation.f.as_str() {
        "write" => Some(&operation.input),
        "cas" => operation.input.get(1),
        "delete" => Some(&Value::Null),
        _ => None,
    }
}

/// Returns for each key the first value that was found before anybody tried to write it. The key
/// may have held that value from the start.
pub(crate) fn early_values(operations: &[Operation]) -> BTreeMap<String, Value> {
    let mut written = HashMap::new();
    for (write, value) in operations.iter().filter_map(|write| Some((write, stored(write)?))) {
        written.entry((&write.key, Datum::from_json(value))).or_insert(write.start);
    }
    let is_early = |read: &Operation, value: &Value| {
        let start = written.get(&(&read.key, Datum::from_json(value)));
        !value.is_null()
            && answer_and_end(read).is_some_and(|(_, end)| start.is_none_or(|start| end < *start))
    };
    // The map keeps the last entry of a key, so the reverse order makes the first read win.
    let early = operations.iter().rev().filter_map(|read| {
        let value = found(read).filter(|value| is_early(read, value))?;
        Some((read.key.as_deref().unwrap_or_default().to_owned(), value.clone()))
    });
    early.collect()
}
