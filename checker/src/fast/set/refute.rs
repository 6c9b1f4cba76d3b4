//! Finds a small counterexample in the history of a set: a few calls that are illegal on their own.
//!
//! Consider one element: it is in the set or not, and every read of the set answers that question.
//! If no order of these answers and of the element's adds and removes is legal, the whole history
//! is illegal ([`find_changes`]). Calls are then removed as long as the rest stays illegal.
//!
//! A proof must be illegal on its own. It must also be chosen soundly: the same choice of calls
//! from a legal history must be legal. So a proof also contains the adds and removes that its reads
//! and `contains` calls rely on, for every element that they mention ([`required_changes`]).

use super::history::{CallKind, SetHistory};
use super::phases::{ReadTimes, Requirement, Time, find_changes};
use super::random::Random;
use crate::budget::{Budget, Halt};

/// Proofs with more answers than this are not minimized.
const MOST_SHRUNK: usize = 256;

/// Looks for calls that prove that the history of a set is illegal.
pub(super) struct Refuter<'a> {
    history: &'a SetHistory,
    /// For each element, its adds, removes and `contains` calls.
    requirements: Vec<&'a [Requirement]>,
    /// The start and the end of each read.
    reads: Vec<(Time, Time)>,
}

/// Returns the time by which the calls on one element are certainly illegal. `None` if they may be
/// legal.
fn illegal_at(initial: bool, requirements: &[Requirement]) -> Option<Time> {
    find_changes(initial, requirements, &[], &ReadTimes::default(), &mut Random::new(0)).err()
}

impl<'a> Refuter<'a> {
    pub(super) fn new(
        history: &'a SetHistory,
        requirements: Vec<&'a [Requirement]>,
        reads: Vec<(Time, Time)>,
    ) -> Self {
        Self { history, requirements, reads }
    }

    /// Looks for a counterexample: calls that contradict each other about this element.
    pub(super) fn of_element(
        &self,
        element: u32,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<u32>>, Halt> {
        let initial = self.history.initial[element as usize];
        // `own` holds the adds, removes and `contains` calls of this element.
        let own = self.requirements[element as usize];
        budget.spend((own.len() + self.reads.len()) as u64)?;
        let mut answers = self.answers_about(element);
        let mut all: Vec<Requirement> =
            own.iter().filter(|requirement| requirement.changes).copied().collect();
        all.extend(&answers);
        let Some(time) = illegal_at(initial, &all) else { return Ok(None) };
        // Answers that end after the contradiction is evident are not needed.
        answers.truncate(answers.partition_point(|requirement| requirement.end <= time));
        let Some(answers) = self.needed_answers(element, answers, budget)? else { return Ok(None) };
        Ok(Some(self.complete_proof(element, &answers, budget)?))
    }

    /// Shrinks the answers about an element to a few that are still illegal together with the adds
    /// and removes that they may have seen. `None` if even all `answers` are not enough.
    fn needed_answers(
        &self,
        element: u32,
        mut answers: Vec<Requirement>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Vec<Requirement>>, Halt> {
        let initial = self.history.initial[element as usize];
        let own = self.requirements[element as usize];
        let is_illegal = |answers: &[Requirement], budget: &mut Budget<'_>| {
            let mut requirements = visible_changes(own, answers);
            requirements.extend(answers);
            budget.spend(2 * requirements.len() as u64)?;
            Ok(illegal_at(initial, &requirements).is_some())
        };

        // The last few answers are usually enough, so start with a short suffix and double it.
        let mut count = 1;
        while !is_illegal(&answers[answers.len().saturating_sub(count)..], budget)? {
            if count >= answers.len() {
                return Ok(None);
            }
            count *= 2;
        }
        answers.drain(..answers.len().saturating_sub(count));

        // Remove each answer that the contradiction does not need.
        let mut place = 0;
        while place < answers.len() && answers.len() <= MOST_SHRUNK {
            let removed = answers.remove(place);
            if !is_illegal(&answers, budget)? {
                answers.insert(place, removed);
                place += 1;
            }
        }
        Ok(Some(answers))
    }

    /// Returns what the `contains` calls and the reads say about an element, sorted by end.
    fn answers_about(&self, element: u32) -> Vec<Requirement> {
        let own = self.requirements[element as usize];
        let mut answers: Vec<Requirement> =
            own.iter().filter(|requirement| !requirement.changes).copied().collect();
        for (read, &(start, end)) in (0..).zip(&self.reads) {
            let value = self.history.shows(read, element);
            let call = self.history.reads[read as usize];
            answers.push(Requirement {
                start,
                end,
                answered: true,
                value,
                changes: false,
                call,
                price: 0,
            });
        }
        answers.sort_by(|a, b| a.end.total_cmp(&b.end));
        answers
    }

    /// Returns the calls that gave these answers, and all calls they depend on.
    ///
    /// The answers contradict each other about the element `disputed`. A read shows all other
    /// elements too, so the proof also needs the adds and removes that explain those.
    fn complete_proof(
        &self,
        disputed: u32,
        answers: &[Requirement],
        budget: &mut Budget<'_>,
    ) -> Result<Vec<u32>, Halt> {
        let mut chosen: Vec<u32> = answers.iter().map(|requirement| requirement.call).collect();
        for (element, own) in (0..).zip(&self.requirements) {
            budget.spend((1 + answers.len()) as u64)?;
            let about_element = self.restated_for(element, answers);
            let needed_changes = match element == disputed {
                true => visible_changes(own, &about_element),
                false => {
                    required_changes(self.history.initial[element as usize], own, &about_element)
                }
            };
            chosen.extend(needed_changes.iter().map(|requirement| requirement.call));
        }
        let mut calls: Vec<u32> =
            chosen.iter().map(|call| self.history.calls[*call as usize].span.call).collect();
        calls.sort_unstable();
        calls.dedup();
        Ok(calls)
    }

    /// Returns what the calls that gave these answers say about `element`.
    fn restated_for(&self, element: u32, answers: &[Requirement]) -> Vec<Requirement> {
        let mut about_element: Vec<Requirement> = Vec::new();
        for requirement in answers {
            let value = match self.history.calls[requirement.call as usize].kind {
                CallKind::Read { read } => self.history.shows(read, element),
                CallKind::Contains { element: other, value } if other == element => value,
                _ => continue,
            };
            about_element.push(Requirement { value, ..*requirement });
        }
        about_element
    }
}

/// Returns the adds and removes of an element that a proof must keep. With these calls, the answers
/// about the element stay legal if the whole history is legal.
///
/// - If all answers agree with the initial state, no calls are needed: without adds and removes the
///   element stays as it was.
/// - If all answers say the opposite, some call changed the element before the first answer. The
///   proof needs every call that can have done so: those that started before any answer ended. If
///   one of them ended before all answers started, that one is enough.
/// - If the answers differ, see [`visible_changes`].
fn required_changes(
    initial: bool,
    own: &[Requirement],
    answers: &[Requirement],
) -> Vec<Requirement> {
    if answers.iter().all(|requirement| requirement.value == initial) {
        return Vec::new();
    }
    if answers.iter().any(|requirement| requirement.value == initial) {
        return visible_changes(own, answers);
    }
    let start = answers.iter().map(|requirement| requirement.start).fold(Time::MAX, Time::min);
    let end = answers.iter().map(|requirement| requirement.end).fold(Time::MAX, Time::min);
    let can_explain = |requirement: &&Requirement| {
        requirement.changes && requirement.value != initial && requirement.start <= end
    };
    let changes: Vec<Requirement> = own.iter().filter(can_explain).copied().collect();
    // A change that ended before all the answers started is enough on its own.
    if let Some(change) = changes.iter().find(|change| change.answered && change.end < start) {
        return vec![*change];
    }
    changes
}

/// Returns the adds and removes that the answers about an element may have seen. These changes
/// started before the last answer ended. A change X is excluded if it ended before another change Y
/// started, and Y ended before all answers started: Y, or a later change, is then the last one
/// before any answer.
fn visible_changes(own: &[Requirement], answers: &[Requirement]) -> Vec<Requirement> {
    let start = answers.iter().map(|requirement| requirement.start).fold(Time::MAX, Time::min);
    let end = answers.iter().map(|requirement| requirement.end).fold(0.0, Time::max);
    let changes = own.iter().filter(|requirement| requirement.changes);
    let before =
        changes.clone().filter(|requirement| requirement.answered && requirement.end < start);
    // The latest start of such a change Y.
    let hides = before.map(|requirement| requirement.start).fold(Time::MIN, Time::max);
    changes
        .filter(|requirement| requirement.start <= end && requirement.end >= hides)
        .copied()
        .collect()
}
