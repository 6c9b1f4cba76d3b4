//! Shrinks an illegal history to a conflict, by leaving out ever shorter runs of parts.
//!
//! Any set of parts is a sound conflict, together with the pops of unknown outcome that may have
//! taken its unclaimed items. The set halves with the runs, so a conflict of a few parts costs a few
//! checks of the whole history.

use super::{NAME, Outcome, Part, decide};
use crate::fast::layers::{Span, illegal};
use crate::{Budget, Finding, Halt, sort};

/// Shrinking ends when it has checked the history this many times over.
const MOST_CHECKS: usize = 16;
/// For that limit, a shorter history counts as this many parts.
const FEWEST_PARTS: usize = 100_000;

/// Returns a conflict among parts that are illegal together.
pub(super) fn conflict(
    mut parts: Vec<Part>,
    unknown_pops: &[Span],
    budget: &mut Budget<'_>,
) -> Result<Finding, Halt> {
    // Late parts are left out first, so that the conflict is an early one.
    sort::by_key(&mut parts, |part| calls(part)[1].end);
    let mut allowance = MOST_CHECKS * parts.len().max(FEWEST_PARTS);
    let mut run = parts.len();
    while run > 1 {
        run = run.div_ceil(2);
        for start in (0..parts.len()).step_by(run).rev() {
            let Some(left) = allowance.checked_sub(parts.len()) else { break };
            allowance = left;
            let rest = [&parts[..start], parts.get(start + run..).unwrap_or_default()].concat();
            if matches!(decide(&rest, unknown_pops, budget)?, Outcome::Illegal) {
                parts = rest;
            }
        }
    }

    let mut conflict: Vec<Span> = parts.iter().flat_map(calls).collect();
    if parts.iter().any(|part| matches!(part, Part::Unclaimed(_))) {
        let last_end = conflict.iter().map(|call| call.end).max().unwrap_or_default();
        conflict.extend(unknown_pops.iter().take_while(|pop| pop.start <= last_end));
    }
    Ok(illegal(NAME, conflict))
}

/// Returns the first and the last call of a part.
fn calls(part: &Part) -> [Span; 2] {
    match *part {
        Part::Popped(item) => [item.push, item.pop],
        Part::Unclaimed(call) | Part::Null(call) => [call, call],
    }
}
