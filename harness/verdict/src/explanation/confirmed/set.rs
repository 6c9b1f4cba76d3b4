//! A set has or lacks an element as last confirmed, unless an opposite change is possible since then.

use super::super::proof::{Diagnosis, answer, precedes, shown};
use super::{Argument, Case};
use history::Operation;
use serde_json::Value;
use std::collections::{HashMap, HashSet};

pub(super) fn argue<'a>(case: &Case<'a>) -> Option<Argument<'a>> {
    let seen = Sight::of(case.culprit)?;
    let mut changes: HashMap<&Value, Vec<&Operation>> = HashMap::new();
    for &change in &case.changes {
        changes.entry(&change.input).or_default().push(change);
    }

    // The elements of the latest changes come first.
    let changed = case.changes.iter().rev().map(|change| &change.input);
    let listed = items(answer(case.culprit)?).iter().chain(items(case.initial));
    let mut visited = HashSet::new();
    let values = changed.chain([&case.culprit.input]).chain(listed);
    let elements =
        Vec::from_iter(values.filter(|value| visited.insert(*value)).filter_map(|value| {
            let changes = changes.get(value).map_or(&[][..], Vec::as_slice);
            Some(Element { value, is_seen: seen.has(value)?, changes })
        }));

    // An answer is proved wrong without other answers where that is possible, so that they are not suspected.
    let by_changes = || elements.iter().find_map(|element| element.against_change(case));
    let by_start = || elements.iter().find_map(|element| element.against_start(case));
    let by_reads = || {
        let mut reads = case.earlier_reads.iter().take(super::CANDIDATES).chain(&case.other_reads);
        reads.find_map(|read| {
            if !precedes(read, case.culprit) {
                return None;
            }
            let sight = Sight::of(read)?;
            let mut differing = elements.iter().filter(|element| element.differs_in(&sight));
            differing.find_map(|element| element.against_read(case, read))
        })
    };
    by_changes().or_else(by_start).or_else(by_reads).or_else(|| without_order(case))
}

/// What a read has found.
enum Sight<'a> {
    All(HashSet<&'a Value>),
    One(&'a Value, bool),
}

impl<'a> Sight<'a> {
    fn of(read: &'a Operation) -> Option<Self> {
        let answer = answer(read)?;
        if read.f == "read" {
            let is_list = answer.is_array() || answer.is_null();
            return is_list.then(|| Self::All(items(answer).iter().collect()));
        }
        let is_found = answer.as_bool().or(answer.as_u64().map(|number| number == 1))?;
        Some(Self::One(&read.input, is_found))
    }

    /// Returns `None` if the read does not tell.
    fn has(&self, element: &Value) -> Option<bool> {
        match self {
            Self::All(elements) => (!element.is_null()).then(|| elements.contains(element)),
            Self::One(asked, is_found) => (*asked == element).then_some(*is_found),
        }
    }
}

/// An element about which the culprit tells.
struct Element<'a, 'c> {
    value: &'a Value,
    /// Whether the culprit has found it.
    is_seen: bool,
    changes: &'c [&'a Operation],
}

impl<'a> Element<'a, '_> {
    fn differs_in(&self, sight: &Sight<'_>) -> bool {
        sight.has(self.value) == Some(!self.is_seen)
    }

    /// Returns whether a change leads to what the culprit has found.
    fn explains(&self, change: &Operation) -> bool {
        (change.f == "add") == self.is_seen
    }

    /// Returns whether every change that could explain the culprit had ended before `confirmation` began.
    fn stays_after(&self, confirmation: &Operation) -> bool {
        self.changes.iter().all(|change| !self.explains(change) || precedes(change, confirmation))
    }

    /// Proves the culprit wrong by an acknowledged change.
    fn against_change(&self, case: &Case<'a>) -> Option<Argument<'a>> {
        let mut changes = self.changes.iter().copied();
        let change =
            changes.rfind(|change| !self.explains(change) && precedes(change, case.culprit))?;
        if !self.stays_after(change) {
            return None;
        }
        let mut later_reads = case.earlier_reads.iter().copied();
        let confirmation = later_reads.find(|read| {
            precedes(change, read) && Sight::of(read).is_some_and(|sight| self.differs_in(&sight))
        });
        let noun = if self.is_seen { "removal" } else { "add" };
        let headline = format!("{}, although its {noun} was acknowledged", self.describe(case));
        let earlier = format!("{} had finished", case.name(change));
        let diagnosis = self.diagnosis(case, change, &earlier, headline);
        Some(self.argument(case, Some(change), confirmation, diagnosis))
    }

    /// Proves that the culprit and an earlier read cannot both be right.
    fn against_read(&self, case: &Case<'a>, read: &'a Operation) -> Option<Argument<'a>> {
        if !self.stays_after(read) {
            return None;
        }
        let mut changes = self.changes.iter().copied();
        let change = changes.rfind(|change| !self.explains(change) && !precedes(read, change));
        let found = if self.is_seen { "not found" } else { "found" };
        let earlier = format!("{} had {found} {}", read.process, shown(self.value));
        let diagnosis = self.diagnosis(case, read, &earlier, String::new());
        let (_, key) = case.place(" for ");
        let headline = format!(
            "Two answers{key} cannot both be right: {earlier}, and then {}",
            self.describe_answer(case, "the set")
        );
        let diagnosis = Diagnosis { headline, ..case.with_rivals(&[read], diagnosis) };
        Some(self.argument(case, change, Some(read), diagnosis))
    }

    /// Proves that nothing has led from the initial state to what the culprit has found.
    fn against_start(&self, case: &Case<'a>) -> Option<Argument<'a>> {
        let is_initial = items(case.initial).contains(self.value);
        if is_initial == self.is_seen || self.changes.iter().any(|change| self.explains(change)) {
            return None;
        }

        let element = shown(self.value);
        let (f, done) = if self.is_seen { ("add", "added") } else { ("remove", "removed") };
        let failure = case.failure(|change| change.input == *self.value && self.explains(change));
        let (why, reason) = match failure {
            Some(failure) => (
                format!("although its {f} had failed"),
                format!("Nothing {done} {element} but {}.", case.name_failure(failure)),
            ),
            None => (
                format!("which nobody had {done}"),
                format!("No {f} of {element} had begun when this answer came."),
            ),
        };

        let diagnosis = Diagnosis {
            objection: Some(format!("{element} was never {done}")),
            // The advice names the failed change too.
            reasons: Vec::from_iter((failure.is_none() || !case.has_advice).then_some(reason)),
            ..Diagnosis::new(format!("{}, {why}", self.describe(case)))
        };
        let start = self.state(case.culprit, is_initial);
        Some(case.argument(start, failure, diagnosis))
    }

    /// `earlier` is a clause about the `contradicted` operation.
    fn diagnosis(
        &self,
        case: &Case<'_>,
        contradicted: &Operation,
        earlier: &str,
        headline: String,
    ) -> Diagnosis {
        let element = shown(self.value);
        let (objection, conclusion) = match self.is_seen {
            true => ("had been removed", format!("added {element} since, so it must not")),
            false => ("is missing", format!("removed {element} since, so it must still")),
        };
        let Operation { process, f, .. } = case.culprit;
        Diagnosis {
            contradicted: Some(contradicted.index),
            objection: Some(format!("{element} {objection}")),
            reasons: vec![format!(
                "{earlier} before {process}'s {f} began. Nothing {conclusion} be there."
            )],
            ..Diagnosis::new(headline)
        }
    }

    /// Returns the argument with a `change` that the culprit lacks, and a `read` that has shown it.
    fn argument(
        &self,
        case: &Case<'a>,
        change: Option<&'a Operation>,
        read: Option<&'a Operation>,
        mut diagnosis: Diagnosis,
    ) -> Argument<'a> {
        let whole_read = read.filter(|read| read.f == "read");
        let source =
            self.changes.iter().copied().rfind(|change| self.is_seen && self.explains(change));
        let is_at_start = source.is_none() && self.is_seen == change.is_some();
        let start = self.state(whole_read.unwrap_or(case.culprit), is_at_start);

        // Two reads of the whole set also differ in other elements. Only the file needs the changes of these.
        let mut others = Vec::new();
        if let Some(before) = whole_read.and_then(Sight::of)
            && let Some(after @ Sight::All(_)) = Sight::of(case.culprit)
        {
            let since = case.since(whole_read);
            others = [since.certain, since.possible].concat();
            others.retain(|Operation { f, input, .. }| {
                // Keep the changes of other elements that the second read shows and the first does not.
                let is_there = Some(*f == "add");
                input != self.value && before.has(input) != is_there && after.has(input) == is_there
            });
        }
        diagnosis.unneeded = others.iter().map(|change| change.index).collect();
        case.argument(start, others.into_iter().chain(source).chain(change).chain(read), diagnosis)
    }

    /// Returns the set that `read` has found, with or without this element. Returns `None` if it has read one element,
    /// which does as well from the initial state.
    fn state(&self, read: &Operation, has_element: bool) -> Option<Value> {
        let found = items(answer(read).filter(|_| read.f == "read")?);
        let others = found.iter().filter(|item| *item != self.value);
        Some(others.chain(has_element.then_some(self.value)).cloned().collect())
    }

    /// Returns a clause such as "n2 returned the set k without 3".
    fn describe(&self, case: &Case<'_>) -> String {
        self.describe_answer(case, &format!("the set{}", case.place(" ").1))
    }

    fn describe_answer(&self, case: &Case<'_>, set: &str) -> String {
        let (node, _) = case.place("");
        let element = shown(self.value);
        match (case.culprit.f == "read", self.is_seen) {
            (true, true) => format!("{node} returned {set} with {element}"),
            (true, false) => format!("{node} returned {set} without {element}"),
            (false, true) => format!("{node} said that {set} has {element}"),
            (false, false) => format!("{node} said that {set} lacks {element}"),
        }
    }
}

/// Keeps the checker's counterexample, but does not draw the earlier changes that all its answers agree with.
fn without_order<'a>(case: &Case<'a>) -> Option<Argument<'a>> {
    let reads = Vec::from_iter(case.other_reads.iter().copied().chain([case.culprit]));
    let sights: Vec<_> = reads.iter().map(|read| Sight::of(read)).collect::<Option<_>>()?;
    let is_agreed = |change: &Operation| {
        let is_there = change.f == "add";
        reads.iter().all(|read| precedes(change, read))
            && sights.iter().all(|sight| sight.has(&change.input).is_none_or(|has| has == is_there))
    };
    let disputed = case.shown.iter().filter(|change| !is_agreed(change));
    let disputed = HashSet::<&Value>::from_iter(disputed.map(|change| &change.input));
    let agreed = case.shown.iter().filter(|change| !disputed.contains(&change.input));
    let unneeded = agreed.map(|change| change.index).collect();
    Some(case.argument(None, case.shown.clone(), Diagnosis { unneeded, ..case.without_order() }))
}

fn items(set: &Value) -> &[Value] {
    set.as_array().map_or(&[], Vec::as_slice)
}
