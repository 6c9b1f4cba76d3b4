//! Checks invariants key by key, within the budget. The checks must take about linear time and memory.

use crate::generator::is_recovery_key;
use crate::promise::{WorkloadVerdict, truncated};
use crate::{DecodeError, Examination, JudgeOptions};
use checker::{CheckResult, Halt, UnknownKey, Verdict};
use history::{History, Operation};
use serde_json::Value;
use std::collections::BTreeMap;

/// An estimate of the memory that a check needs for one operation.
const BYTES_PER_OPERATION: u64 = 200;

/// Calls `judge` with the initial value and the operations of each key. The worst verdict wins, with the message of its
/// first key. The key that went wrong first comes first. The message of a valid result is left to the caller.
///
/// The keys on which a run probes for recovery are left out: their values repeat, and they have no final reads.
pub(crate) fn judge_keys<'a>(
    history: &'a History,
    options: &JudgeOptions<'_>,
    mut judge: impl FnMut(&Value, Vec<&'a Operation>) -> Result<WorkloadVerdict, DecodeError>,
) -> Result<Examination, DecodeError> {
    let mut keys: BTreeMap<Option<&str>, Vec<&Operation>> = BTreeMap::new();
    for operation in &history.operations {
        keys.entry(operation.key.as_deref()).or_default().push(operation);
    }
    keys.retain(|key, _| !key.is_some_and(is_recovery_key));

    let mut all = CheckResult { partitions: keys.len(), ..CheckResult::default() };
    let mut examined = Vec::new();
    for (key, operations) in keys {
        let of_key = Examination::from(match beyond_budget(key, operations.len(), options) {
            None => judge(history.header.initial_of(key), operations)?,
            Some(unknown) => {
                let reason = unknown.reason.clone();
                all.unknown.push(unknown);
                WorkloadVerdict::Unknown(reason)
            }
        });
        examined.push((key, of_key));
    }

    // A key without a violation has `None`, and so comes before all others.
    examined.sort_by_key(|(_, of_key)| {
        of_key.summaries.iter().map(|(_, summary)| summary.evidence.seen_wrong()).min()
    });

    let mut summaries = Vec::new();
    let mut lacks_evidence = false;
    for (key, examination) in examined {
        let Examination { result: of_key, summaries: of_violations, .. } = examination;
        let is_worse = match (all.ruling, of_key.ruling) {
            (Verdict::Valid, Verdict::Unknown | Verdict::Invalid)
            | (Verdict::Unknown, Verdict::Invalid) => true,
            // A key that shows too little must not hide a suspicious one.
            (Verdict::Unknown, Verdict::Unknown) => lacks_evidence && !examination.lacks_evidence,
            _ => false,
        };
        if is_worse {
            lacks_evidence = examination.lacks_evidence;
            all.ruling = of_key.ruling;
            all.message = of_key.message;
            all.message.extend(key.map(|key| format!(" (key {})", truncated(key.to_owned()))));
        }

        all.valid += of_key.valid;
        for mut violation in of_key.violations {
            violation.key = key.map(str::to_owned);
            all.violations.push(violation);
        }
        for (operations, mut summary) in of_violations {
            summary
                .evidence
                .objects
                .extend(key.map(|key| format!("key {}", truncated(key.to_owned()))));
            summaries.push((operations, summary));
        }
    }

    Ok(Examination { result: all, lacks_evidence, summaries })
}

/// Returns why a key with this many operations cannot be judged, or `None` if it can.
fn beyond_budget(
    key: Option<&str>,
    operations: usize,
    options: &JudgeOptions<'_>,
) -> Option<UnknownKey> {
    let (halt, reason) = if operations as u64 * BYTES_PER_OPERATION > options.limits.bytes {
        (Halt::Bytes, "the memory limit was reached")
    } else if (options.stop)() {
        (Halt::Stopped, "the check was stopped")
    } else {
        return None;
    };
    Some(UnknownKey {
        key: key.map(str::to_owned),
        reason: reason.to_owned(),
        halt: Some(halt),
        declined: None,
        explored: 0,
        reached: "no operation was judged".to_owned(),
    })
}
