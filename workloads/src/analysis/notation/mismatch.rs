//! Finds violations that the spelling of an error hides.
//!
//! A compare-and-set that fails with `mismatch` observed another value. With any other error it observed nothing. So a
//! recorder that writes `Mismatch` or `:cas-mismatch` loses these observations, and an invalid history can pass.

use crate::analysis::judge::judge;
use crate::promise::truncated;
use crate::{Alternatives, JudgeOptions, MISMATCH, Workload};
use checker::Verdict;
use history::{History, Name, Operation, Outcome};

/// Judges a valid history again, with each error that resembles `mismatch` taken for one. Returns `None` if there is no
/// such error, or if the history is valid either way.
#[must_use]
pub fn misspelled_mismatches(
    workload: &dyn Workload,
    history: &History,
    options: &JudgeOptions<'_>,
) -> Option<Alternatives> {
    if !workload.is_key_value() {
        return None;
    }

    let first = history.operations.iter().find(|operation| misspelled(operation).is_some())?;
    let mut strict = history.clone();
    for operation in
        strict.operations.iter_mut().filter(|operation| misspelled(operation).is_some())
    {
        if let Outcome::Fail { error, .. } = &mut operation.outcome {
            *error = Some(MISMATCH.into());
        }
    }

    let options = JudgeOptions { certify: false, ..options.clone() };
    let otherwise = match judge(workload, &strict, &options).ok()?.ruling {
        Verdict::Valid => return None,
        Verdict::Invalid => "illegal",
        Verdict::Unknown => "undecided",
    };

    let error = truncated(misspelled(first)?.to_string());
    Some(Alternatives {
        message: format!(
            "legal if a cas that fails with `{error}` observed nothing, {otherwise} if it found another value"
        ),
        hints: vec![
            "`--cas-fail-observes` if every failed cas found another value".to_owned(),
            format!(
                "in JSON Lines, spell the error `{MISMATCH}` if the cas found another value; \
                 otherwise give it a name without that word"
            ),
        ],
        conflict: format!(
            "operation {} fails with `{error}`, which is not `{MISMATCH}`",
            first.index
        ),
    })
}

/// Returns the error of a failed compare-and-set if it contains the word `mismatch`, but is spelled differently.
fn misspelled(operation: &Operation) -> Option<&Name> {
    let Outcome::Fail { error: Some(error), .. } = &operation.outcome else { return None };
    let is_word = |part: &[u8]| part.eq_ignore_ascii_case(MISMATCH.as_bytes());
    let resembles = error != MISMATCH && error.as_bytes().windows(MISMATCH.len()).any(is_word);
    (resembles && operation.f == "cas").then_some(error)
}
