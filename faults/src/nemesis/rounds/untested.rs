//! Plans further attempts for the classes that have had no effect.

use crate::classes::Unreachable;
use crate::entry::{Entry, Trigger};
use crate::environment::Receipt;
use crate::fault::Fault;
use crate::schedule::Schedule;
use crate::schedule::rounds::Round;
use crate::target::Target;
use std::collections::BTreeMap;
use std::time::Duration;

/// The maximum number of extra attempts for a class that has had no effect. Each attempt plays a single fault.
const MAX_ATTEMPTS: u32 = 4;

#[derive(Default)]
struct UntestedClass<'a> {
    attempts: u32,
    /// The entries of the class from all rounds.
    entries: Vec<&'a Entry>,
}

/// The classes that have had no effect so far, by name.
pub(super) struct UntestedClasses<'a>(BTreeMap<&'a str, UntestedClass<'a>>);

impl<'a> UntestedClasses<'a> {
    pub(super) fn new(rounds: &'a [Round]) -> Self {
        let mut classes = Self(BTreeMap::new());
        for entry in rounds
            .iter()
            .filter(|round| round.name != Round::WRITTEN)
            .flat_map(|round| &round.schedule.entries)
        {
            classes.0.entry(&entry.fault).or_default().entries.push(entry);
        }
        classes
    }

    pub(super) fn record(&mut self, receipts: &[Receipt]) {
        for receipt in receipts.iter().filter(|receipt| receipt.effective) {
            self.0.remove(receipt.fault.as_str());
        }
    }

    pub(super) fn contains(&self, class: &str) -> bool {
        self.0.contains_key(class)
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    pub(super) fn has_attempts(&self) -> bool {
        self.0.values().any(|class| class.attempts < MAX_ATTEMPTS)
    }

    /// Returns a schedule with a single fault, from the class with the fewest attempts. The fault's duration is
    /// multiplied by the attempt number and capped at `left`. Each attempt chooses its nodes again.
    pub(super) fn next_attempt(&mut self, left: Duration) -> Option<Schedule> {
        let open = self.0.values_mut().filter(|class| class.attempts < MAX_ATTEMPTS);
        let class = open.min_by_key(|class| class.attempts)?;
        let entry = class.entries[class.attempts as usize % class.entries.len()];
        class.attempts += 1;
        // In many systems only the leader dials, so a cut of the calls to it has nothing to act on.
        let tries_follower = entry.fault == Unreachable.name()
            && entry.target == Target::Leader
            && !class.attempts.is_multiple_of(2);
        let attempt = Entry {
            target: if tries_follower { Target::Follower } else { entry.target },
            id: 1,
            trigger: Trigger::At { time: Duration::ZERO },
            duration: (entry.duration * class.attempts).min(left),
            same_as: None,
            seed: entry.seed ^ u64::from(class.attempts),
            ..entry.clone()
        };
        (!left.is_zero()).then(|| Schedule { entries: vec![attempt] })
    }
}
