//! Tries all choices of the sources of ambiguous reads.
//!
//! The search changes one guess after each anomaly. This is dynamic backtracking (Ginsberg, 1993):
//! a candidate stays excluded for as long as the other guesses in its anomaly stay, and unrelated
//! guesses are kept. Each change costs a pass over the history, so `guesses` prepares the search.

use super::anomaly::{Anomaly, AnomalyKind, Link};
use super::execution::{INITIAL, NONE, with_causes};
use super::model::Model;
use super::operation::Operation;
use super::route::judge;
use super::sources::Candidates;
use crate::{Budget, Halt};
use std::collections::BTreeSet;

/// An anomaly that rules out a source of a read, as long as other reads keep their sources.
struct Exclusion {
    read: u32,
    source: u32,
    /// Whether the source is too old, so that older writes are ruled out too.
    is_too_old: bool,
    others: BTreeSet<u32>,
    anomaly: Anomaly,
}

impl Exclusion {
    /// Returns whether `write` is ruled out: it is the excluded source, or that source is too old
    /// and `model` orders `write` before it.
    fn covers(&self, write: u32, operations: &[Operation], model: Model) -> bool {
        let is_older = || {
            let [first, second] = [write, self.source].map(|index| &operations[index as usize]);
            let has_real_time = matches!(model, Model::ReadAfterWrite | Model::OrderedSequential);
            match first.session == second.session {
                // Writes-follow-reads alone does not order two writes of a session.
                true => write < self.source && model != Model::WritesFollowReads,
                false => first.end < second.start && has_real_time,
            }
        };
        // The markers `INITIAL` and `NONE` are greater than every index.
        let are_operations = write.max(self.source) < INITIAL;
        write == self.source || self.is_too_old && are_operations && is_older()
    }
}

/// Returns whether an anomaly uses the source of `read` only as a value that was replaced.
fn is_too_old(anomaly: &Anomaly, read: u32) -> bool {
    let mut steps = anomaly.cases.iter().flatten();
    let is_blamed = match anomaly.kind {
        AnomalyKind::Stale | AnomalyKind::Lost => anomaly.read == Some(read),
        _ => {
            anomaly.cases.len() == 1
                && steps.clone().any(|step| (step.from, step.link) == (read, Link::Overwrite))
        }
    };
    // These links hold whichever write the read saw.
    let is_independent_of_source = |link| matches!(link, Link::Session | Link::RealTime);
    is_blamed
        && !anomaly.has_other_sources
        && steps.all(|step| step.to != read || is_independent_of_source(step.link))
}

/// Returns an anomaly if every choice of the sources has one. The search begins with `sources`, and
/// ignores the reads that have none.
pub(super) fn search(
    candidates: &Candidates<'_>,
    mut sources: Vec<u32>,
    model: Model,
    budget: &mut Budget<'_>,
) -> Result<Option<Anomaly>, Halt> {
    let operations = candidates.operations;
    let mut exclusions = Vec::<Exclusion>::new();
    'guess: while let Some(mut anomaly) = judge(operations, &sources, model, budget)? {
        // Blame the guesses among the operations of the anomaly, the last one first.
        let is_guess =
            |index: &u32| sources[*index as usize] != NONE && candidates.is_ambiguous(*index);
        let mut others: BTreeSet<u32> =
            anomaly.operations.iter().copied().filter(is_guess).collect();

        // If the last guess has no candidate left, its exclusions together rule out an earlier one.
        while let Some(read) = others.pop_last() {
            let source = sources[read as usize];
            let is_too_old = is_too_old(&anomaly, read);
            budget.spend((exclusions.len() + anomaly.operations.len()) as u64)?;

            // The source of this read changes, so the exclusions that assumed it no longer hold.
            exclusions.retain(|exclusion| !exclusion.others.contains(&read));
            exclusions.push(Exclusion { read, source, is_too_old, others, anomaly });
            let read_exclusions: Vec<&Exclusion> =
                exclusions.iter().filter(|exclusion| exclusion.read == read).collect();

            // Continue with the first candidate that is not excluded.
            for write in candidates.of(read) {
                let Some(at) = read_exclusions
                    .iter()
                    .position(|exclusion| exclusion.covers(write, operations, model))
                else {
                    sources[read as usize] = write;
                    continue 'guess;
                };
                budget.spend(1 + at as u64)?;
            }

            // All candidates are excluded. Merge their anomalies, and blame the guesses in those.
            others =
                read_exclusions.iter().flat_map(|exclusion| &exclusion.others).copied().collect();
            let operations = read_exclusions
                .iter()
                .flat_map(|exclusion| &exclusion.anomaly.operations)
                .copied()
                .collect();
            let combined = Anomaly {
                operations,
                has_other_sources: true,
                ..read_exclusions[0].anomaly.clone()
            };
            anomaly = with_causes(combined, &[]);
        }

        return Ok(Some(anomaly));
    }
    Ok(None)
}
