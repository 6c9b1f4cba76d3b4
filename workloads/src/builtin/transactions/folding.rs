//! Tells the anomalies that a lost commit explains from those that it does not.
//!
//! A system that forgets writes also shows cycles and lost updates. So the history is judged again without the writes
//! that may be lost. Removing a write together with its reads keeps a legal history legal, so what remains is an
//! anomaly of the whole history too.

use super::Transactions;
use super::collect::collect;
use super::decode::{self, Access, full_key};
use super::excerpt::{KeyValue, strip};
use super::judge::judge_collected;
use super::marks::Marks;
use crate::promise::{failed, find};
use crate::{AnomalySummary, Datum, JudgeOptions, Rule, TransactionVerdict};
use checker::Verdict;
use checker::transactions::{AnomalyKind, DataType};
use history::{History, Operation};
use std::collections::{HashMap, HashSet};

/// If a key has no final read, a write must be missing from this many reads.
const FEWEST_MISSES: usize = 2;

/// No loss explains these anomalies, although they vanish with the lost write that they concern.
const NEVER_EXPLAINED: [AnomalyKind; 4] = [
    AnomalyKind::DuplicateElements,
    AnomalyKind::G1b,
    AnomalyKind::FutureRead,
    AnomalyKind::Internal,
];

/// Replaces the anomalies beside a lost commit by those that remain without the lost writes. They stay as they are if
/// that is undecided.
pub(super) fn fold_into_loss(
    verdict: &mut TransactionVerdict,
    workload: Transactions,
    history: &History,
    options: &JudgeOptions<'_>,
) {
    if verdict.lost_writes == 0 || verdict.isolation.judgement.violations.len() < 2 {
        return;
    }
    let data_type = workload.data_type();
    let lost = lost_writes(data_type, history);
    let mut rest = history.clone();
    rest.operations.retain_mut(|operation| strip(data_type, operation, &lost));

    let Ok(collected) = collect(data_type, &rest) else { return };
    let options = JudgeOptions { certify: false, ..options.clone() };
    let Ok((again, _)) = judge_collected(workload, &rest, &collected, &options) else { return };
    if again.isolation.judgement.ruling == Verdict::Unknown {
        return;
    }

    // Keep from the first verdict the loss and what no loss can explain, and all else from the second.
    // Each kind of anomaly is listed once.
    let mut names = HashSet::new();
    let mut kept = Vec::new();
    for judged in [&*verdict, &again] {
        let is_first = std::ptr::eq(judged, &*verdict);
        for (place, violation) in judged.isolation.judgement.violations.iter().enumerate() {
            let name = judged.summary(violation).and_then(AnomalySummary::name);
            let is_kept = match Rule::of(violation) {
                Some(Rule::LostCommit) => is_first,
                _ => !is_first || NEVER_EXPLAINED.iter().any(|kind| Some(kind.name()) == name),
            };
            if is_kept && name.is_none_or(|name| names.insert(name)) {
                // The general search gives no proofs.
                kept.push((
                    violation.clone(),
                    judged.isolation.proofs.get(place).cloned().unwrap_or_default(),
                ));
            }
        }
    }
    let isolation = &mut verdict.isolation;
    (isolation.judgement.violations, isolation.proofs) = kept.into_iter().unzip();
    verdict.summaries.extend(again.summaries);

    // The first violation is the loss. Warn if the others show operations from which writes were stripped.
    let mut shown = isolation.judgement.violations[1..].iter().flat_map(|found| &found.operations);
    if shown.any(|index| find(&rest, *index) != find(history, *index)) {
        let warning =
            "the anomalies beside the lost commit are shown without the writes that may be lost";
        verdict.warnings.push(warning.to_owned());
    }
}

/// The accesses to one key.
#[derive(Default)]
struct KeyHistory<'a> {
    /// The writer of each value, unless it has failed.
    writers: HashMap<Datum, &'a Operation>,
    /// The reads in the order of their starts, each with the values that it shows.
    reads: Vec<(&'a Operation, Vec<Datum>)>,
}

/// Returns the writes that may be lost: reads missed them, and no read showed them afterwards.
fn lost_writes(data_type: DataType, history: &History) -> HashSet<KeyValue> {
    let mut keys: HashMap<String, KeyHistory<'_>> = HashMap::new();
    for operation in history.operations.iter().filter(|operation| !failed(operation)) {
        let Ok(transaction) = decode::transaction(data_type, operation) else { continue };
        for (key, access) in transaction.accesses {
            let key =
                keys.entry(full_key(operation.key.as_deref(), &key).into_owned()).or_default();
            match access {
                Access::Write(value) => drop(key.writers.insert(value, operation)),
                Access::Read(values) => key.reads.extend(values.map(|values| (operation, values))),
            }
        }
    }

    let mut lost = HashSet::new();
    for (name, key) in &keys {
        lost.extend(key.lost_values(data_type).map(|value| (name.clone(), value.clone())));
    }
    lost
}

impl KeyHistory<'_> {
    fn lost_values(&self, data_type: DataType) -> impl Iterator<Item = &Datum> {
        // For each value, when it was first known to be written, and when the last read began that shows it.
        let mut sightings: HashMap<&Datum, (u64, u64)> = HashMap::new();
        for (read, values) in &self.reads {
            let end = read.end.unwrap_or(u64::MAX);
            for value in values {
                let (known, shown) = sightings.entry(value).or_insert((end, 0));
                (*known, *shown) = (end.min(*known), read.start);
            }
        }

        let has_final_read = self.reads.iter().any(|(read, _)| Marks::of(read).is_final);
        let fewest_misses = if has_final_read { 1 } else { FEWEST_MISSES };

        let lost = self.writers.iter().filter(move |(value, writer)| {
            let (known, shown) = sightings.get(value).copied().unwrap_or((u64::MAX, 0));
            let written = known.min(writer.end.unwrap_or(u64::MAX));
            let first = self.reads.partition_point(|(read, _)| read.start <= written.max(shown));
            // A register may have been overwritten instead, by a write that began later.
            let is_overwritten = |values: &[Datum]| {
                let source = values.first().and_then(|value| self.writers.get(value));
                data_type == DataType::Register && source.is_some_and(|other| other.start > written)
            };
            let later = self.reads[first..].iter();
            later.take_while(|(_, values)| !is_overwritten(values)).nth(fewest_misses - 1).is_some()
        });
        lost.map(|(value, _)| value)
    }
}
