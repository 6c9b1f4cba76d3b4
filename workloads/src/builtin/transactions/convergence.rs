//! Judges eventual consistency: the final reads of each key must agree.
//!
//! A write of unknown outcome, or one that overlaps the final reads, may take effect between two of them. So the
//! comparison ignores such elements of a list, and a read of a register that returns such a value.

use super::decode::key_words;
use super::explain::{Focus, Which, WrongRead};
use super::findings::Findings;
use crate::promise::direct_violation;
use crate::{AnomalySummary, Rule, TransactionProof, TransactionVerdict};
use checker::transactions::{DataType, History, KeyId, StoredAccess, TxnId, ValueId};
use std::collections::{BTreeMap, BTreeSet, HashMap};

/// What the final reads of a history show.
pub(super) enum Convergence {
    /// No key has two final reads to compare.
    Untested,
    Reached,
    Missed(Divergence),
}

/// Two final reads that disagree.
pub(super) struct Divergence {
    key: KeyId,
    /// Each reader, with the first value in which it differs from the other.
    reads: [(TxnId, Option<ValueId>); 2],
    /// The readers, and the writers of these values, in ascending order.
    transactions: Vec<TxnId>,
}

impl Convergence {
    /// Compares the reads of the transactions `finals`, which must be in ascending order. Returns the first
    /// divergence, or `Untested` if no key has two comparable reads.
    pub(super) fn of(history: &History, finals: &[TxnId]) -> Self {
        let reads = final_reads(history, finals);
        let writers = writers_by_value(history, &|key| reads.contains_key(&key));

        let mut result = Self::Untested;
        for (key, mut reads) in reads {
            reads.sort_by_key(|(reader, _)| *reader);
            let (first_reader, _) = reads[0];
            let writers = |value| writers.get(&(key, value)).into_iter().flatten().copied();
            let ended_before_reads =
                |txn| history.first_after(txn).is_some_and(|first| first <= first_reader);

            // A write that had not ended before the final reads may show in only some of them.
            // Ignore such an element of a list, and the whole read of a register.
            reads.retain_mut(|(_, values)| {
                let length = values.len();
                values.retain(|value| writers(*value).all(ended_before_reads));
                history.data_type() == DataType::List || values.len() == length
            });

            for ((reader_a, values_a), (reader_b, values_b)) in
                reads.iter().zip(reads.iter().skip(1))
            {
                if values_a != values_b {
                    let [value_a, value_b] = first_difference(values_a, values_b);
                    let reads = [(*reader_a, value_a), (*reader_b, value_b)];
                    let mut involved = BTreeSet::from([*reader_a, *reader_b]);
                    involved.extend(reads.iter().filter_map(|(_, value)| *value).flat_map(writers));
                    let transactions = Vec::from_iter(involved);
                    return Self::Missed(Divergence { key, reads, transactions });
                }
                result = Self::Reached;
            }
        }

        result
    }
}

/// Returns the writers of each value, for the keys that are wanted.
fn writers_by_value(
    history: &History,
    is_wanted: &dyn Fn(KeyId) -> bool,
) -> HashMap<(KeyId, ValueId), Vec<TxnId>> {
    let mut writers = HashMap::<_, Vec<TxnId>>::new();
    for txn in 0..history.len() as TxnId {
        for (key, access) in history.accesses(txn).filter(|(key, _)| is_wanted(*key)) {
            if let StoredAccess::Write(value) = access {
                writers.entry((key, value)).or_default().push(txn);
            }
        }
    }
    writers
}

/// Returns the element of each list that follows their common prefix, or `None` for a list that ends there.
fn first_difference(a: &[ValueId], b: &[ValueId]) -> [Option<ValueId>; 2] {
    let common_length = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    [a.get(common_length).copied(), b.get(common_length).copied()]
}

/// Returns the final readers of each key, with the values that they found.
fn final_reads(history: &History, finals: &[TxnId]) -> BTreeMap<KeyId, Vec<(TxnId, Vec<ValueId>)>> {
    let mut reads = BTreeMap::<_, Vec<_>>::new();
    for txn in finals.iter().copied() {
        for (key, access) in history.accesses(txn) {
            let values = match access {
                StoredAccess::ReadPrefix(length) => history.longest_list(key)[..length].to_vec(),
                StoredAccess::ReadRegister(value) => Vec::from_iter(value),
                _ => continue,
            };
            reads.entry(key).or_default().push((txn, values));
        }
    }

    // A read that is no prefix of the longest list is stored separately.
    for (txn, key, list) in
        history.diverging_reads().filter(|(txn, ..)| finals.binary_search(txn).is_ok())
    {
        reads.entry(key).or_default().push((txn, list.to_vec()));
    }
    reads
}

impl Divergence {
    /// Adds the divergence to `verdict`, as a violation of every level.
    pub(super) fn add_to(&self, verdict: &mut TransactionVerdict, findings: &Findings<'_>) {
        let key = findings.names.key_text(self.key);
        let mut focus = Focus { keys: vec![key.to_owned()], ..Focus::default() };
        let nothing = match findings.data_type {
            DataType::List => "the end of the list",
            DataType::Register => "the initial value",
        };
        let [first, second] = self.reads.map(|(reader, value)| {
            let value = value.map(|value| findings.names.value_text(value));
            focus.values.extend(value.clone().map(|value| (key.to_owned(), value)));
            focus.wrong.push(WrongRead {
                txn: Some(reader),
                key: key.to_owned(),
                which: Which::Last(Vec::new()),
            });
            // The proof numbers its transactions from T1.
            let number = self.transactions.partition_point(|txn| *txn <= reader);
            format!("T{number} found {}", value.as_deref().unwrap_or(nothing))
        });

        let fact = format!("final reads of {} disagree", key_words(key));
        let objection = format!("{first} where {second}");
        let sentences = vec![
            format!("Two {fact}: {objection}."),
            "Final reads follow the last fault and the last write, so the nodes should have converged.".to_owned(),
        ];

        let (operations, culprit) = findings.explainer().descriptions(&self.transactions, &focus);
        let indexes =
            self.transactions.iter().filter_map(|txn| Some((findings.operation)(*txn)?.index));
        let violation =
            direct_violation(Rule::ForbiddenRead.code(), indexes.collect(), sentences.clone());
        let proof = TransactionProof { operations, cycle: Vec::new() };
        verdict.isolation.violate_every_level(
            &format!("not eventual: two {fact}"),
            &fact,
            vec![(violation, proof)],
        );

        let headline = format!("Two {fact}");
        let evidence = findings.explainer().evidence(&self.transactions, culprit, None, &focus);
        verdict.summaries.extend(evidence.map(|evidence| AnomalySummary {
            evidence,
            name: None,
            headline,
            culprit,
            contradicted: None,
            reasons: Vec::new(),
            keys: Vec::new(),
            objection,
            sentences,
        }));
    }
}
