//! Counts what a run has compared across faults. A pass needs most of the requests among that.

use super::object::{ObjectRecord, Reading};
use super::offer::{CREATE, DROP, UNTOUCHED};
use super::tracker::ObjectTracker;
use history::Nanos;
use std::collections::BTreeSet;

/// A pass compares at least one in so many of the objects that came before a fault.
const OBJECTS_FOR_ONE: usize = 10;

/// An object that was read after a fault, and whose state was known before it.
pub(super) struct ComparedObject<'a> {
    pub(super) object: &'a ObjectRecord,
    pub(super) since: Nanos,
    /// The period of that time.
    period: u64,
    pub(super) reading: &'a Reading,
}

pub(super) struct Evidence<'a> {
    tracker: &'a ObjectTracker,
    /// The compared objects. A kind is left out if its reads do not show the effects of its requests.
    pub(super) compared: Vec<ComparedObject<'a>>,
    /// Whether some kind was left out for that reason.
    pub(super) has_blind_reads: bool,
}

impl<'a> Evidence<'a> {
    pub(super) fn of(tracker: &'a ObjectTracker) -> Self {
        let mut evidence = Self { tracker, compared: Vec::new(), has_blind_reads: false };
        for kind in tracker.rules.keys() {
            let rules = &tracker.rules[kind];
            let mut compared = compared_objects(tracker, kind);
            let has_objects = !compared.is_empty() || has_only_changing_fields(tracker, kind);
            compared.retain(|compared| rules.has_content("", &compared.reading.state));
            if shows_requests(tracker, kind, &compared) {
                evidence.compared.extend(compared);
            } else {
                evidence.has_blind_reads |= has_objects;
            }
        }
        evidence
    }

    /// Returns how many accepted requests went to compared objects, and how many to any object.
    pub(super) fn request_counts(&self) -> (usize, usize) {
        let compared = self.compared.iter().map(|compared| accepted(compared.object).count());
        (compared.sum(), self.tracker.objects.iter().map(|object| accepted(object).count()).sum())
    }

    /// Returns the drawn requests that no compared object has accepted, if they are the majority. Creating and dropping an
    /// object tests little, so these two do not count.
    pub(super) fn mostly_uncompared(&self) -> Option<Vec<String>> {
        let mut names = BTreeSet::from_iter(
            self.tracker.drawn.iter().map(|(kind, name)| (kind, name.as_str())),
        );
        names.retain(|(_, name)| ![CREATE, DROP].contains(name));
        let total = names.len();
        for ComparedObject { object, .. } in &self.compared {
            // A drop has erased the effects of the requests before it.
            for name in accepted(object).rev().take_while(|name| *name != DROP) {
                names.remove(&(&object.kind, name));
            }
        }
        let listed = names.iter().map(|(kind, name)| format!("{kind} {name}"));
        (names.len() * 2 > total).then(|| listed.collect())
    }

    /// Returns whether some compared object had its baseline before any fault met it. What a first fault destroys shows only there.
    pub(super) fn has_fresh_object(&self) -> bool {
        self.compared.iter().any(|compared| compared.object.begun_in == Some(compared.period))
    }

    /// Returns whether hardly any object was compared that could have been. Scripts may leave nothing to compare.
    pub(super) fn has_few_objects(&self) -> bool {
        let ObjectTracker { objects, period, drawn, .. } = self.tracker;
        let precedes_fault = |object: &&ObjectRecord| {
            object.written_in < Some(*period) && accepted(object).next().is_some()
        };
        !drawn.is_empty()
            && self.compared.len() * OBJECTS_FOR_ONE < objects.iter().filter(precedes_fault).count()
    }
}

/// Returns the names of the requests that an object has accepted.
pub(super) fn accepted(object: &ObjectRecord) -> impl DoubleEndedIterator<Item = &str> {
    let accepted = object.requests.iter().filter(|request| request.is_accepted);
    accepted.map(|request| request.step.name.as_str())
}

/// Judges by all that the run has learned, so a baseline that was taken too early does not count.
fn compared_objects<'a>(tracker: &'a ObjectTracker, kind: &str) -> Vec<ComparedObject<'a>> {
    let rules = &tracker.rules[kind];
    let mut compared = Vec::new();
    for (position, reading) in &tracker.last_contents {
        let object = &tracker.objects[*position];
        if object.kind != kind {
            continue;
        }
        let guarded = match tracker.allows_losses {
            true => object.written_in.zip(object.rests_since),
            false => object.guarded_since(tracker.nodes.len(), rules),
        };
        if let Some((period, since)) = guarded.filter(|(period, _)| *period < reading.period) {
            compared.push(ComparedObject { object, since, period, reading });
        }
    }
    compared
}

/// Returns whether the states of a kind hold nothing but fields that were left out.
fn has_only_changing_fields(tracker: &ObjectTracker, kind: &str) -> bool {
    let rules = &tracker.rules[kind];
    let mut states = tracker
        .last_contents
        .iter()
        .filter(|(position, _)| tracker.objects[**position].kind == kind);
    !rules.self_changing.is_empty()
        && states.all(|(_, reading)| !rules.has_content("", &reading.state))
}

/// Returns whether the `compared` states differ from that of the untouched object. If fields were left out, what remains
/// must also differ between objects that got different requests.
fn shows_requests(tracker: &ObjectTracker, kind: &str, compared: &[ComparedObject<'_>]) -> bool {
    let rules = &tracker.rules[kind];
    let Some(first) = compared.first() else { return false };
    let differ_from = |name: &str, state| {
        compared.iter().any(|other| {
            rules.tells_apart([name, &other.object.name], [state, &other.reading.state])
        })
    };
    let have_same_requests =
        compared.iter().all(|other| accepted(other.object).eq(accepted(first.object)));
    let may_use_untouched = rules.self_changing.is_empty() || have_same_requests;
    let untouched = if may_use_untouched { tracker.untouched.get(kind) } else { None };
    differ_from(&first.object.name, &first.reading.state)
        || untouched.is_some_and(|state| differ_from(UNTOUCHED, state))
}
