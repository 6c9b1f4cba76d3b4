//! Checks strings that are only appended to, possibly with equal texts. Such a string is a list of
//! texts.

use super::NAME;
use super::texts::Texts;
use crate::budget::{Budget, Halt};
use crate::fast::layers::{Span, illegal};
use crate::fast::list::list;
use crate::{Finding, sort};

/// Upper bound for the bytes held per call, excluding what [`list`] holds.
pub(super) const BYTES_PER_CALL: u64 = 100;

/// Checks whether the history of a string without writes is linearizable. The string must be empty
/// initially. Each append comes with the number of its text.
///
/// Splits each read into texts, and passes the resulting lists to the algorithm for lists.
pub(super) fn appended(
    texts: &Texts<'_>,
    appends: &[(Span, u32)],
    mut reads: Vec<(Span, &str)>,
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    sort::by_key(&mut reads, |(span, _)| span.end);
    let mut longest = "";
    // The first read that contradicts an earlier one, because neither string is a prefix of the
    // other. The reads after it are then not needed.
    let mut fork = None;
    for (place, (_, string)) in reads.iter().enumerate() {
        budget.spend(1 + string.len() as u64 / 8)?;
        if string.starts_with(longest) {
            longest = string;
        } else if !longest.starts_with(string) {
            fork = Some(place);
            break;
        }
    }

    let (parts, _) = texts.parts(longest);
    budget.spend(longest.len() as u64)?;
    let texts_in_prefix = texts_by_prefix_length(texts, &parts, longest.len());

    let reads_before_fork = fork.unwrap_or(reads.len());
    let forked_parts;
    let mut lists: Vec<(Span, &[u32])> = Vec::with_capacity(reads_before_fork + 1);
    for &(span, string) in &reads[..reads_before_fork] {
        match texts_in_prefix[string.len()] {
            // The string ends within a text, or with something that is not a text.
            0 if !string.is_empty() => return Ok(illegal(NAME, [span])),
            length => lists.push((span, &parts[..length])),
        }
    }

    if let Some(place) = fork {
        let (span, string) = reads[place];
        let (parts, rest) = texts.parts(string);
        if !rest.is_empty() {
            return Ok(illegal(NAME, [span]));
        }
        forked_parts = parts;
        lists.push((span, forked_parts.as_slice()));
    }

    let appends = appends.iter().map(|(span, text)| (*span, text)).collect();
    Ok(match list(&[], appends, lists, budget)? {
        Finding::Legal { order, .. } => Finding::Legal { by: NAME, order },
        Finding::Illegal { calls, .. } => Finding::Illegal { by: NAME, calls },
        declined => declined,
    })
}

/// Returns the number of texts in each prefix of a string, by byte length, or 0 where no text ends.
/// The string has `length` bytes and begins with `parts`. The parts `ab`, `c` give `[0, 0, 1, 2]`.
fn texts_by_prefix_length(texts: &Texts<'_>, parts: &[u32], length: usize) -> Vec<usize> {
    let mut texts_in_prefix = vec![0; length + 1];
    let mut bytes = 0;
    for (before, part) in parts.iter().enumerate() {
        bytes += texts.length(*part);
        texts_in_prefix[bytes] = before + 1;
    }
    texts_in_prefix
}
