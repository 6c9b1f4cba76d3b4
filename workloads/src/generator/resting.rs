//! Sends a share of the writes to keys that then rest, so that nothing overwrites the evidence of a loss.
//!
//! A resting key is written once. Half of them get one more change later, which shows a store that brings old values
//! back. The run reads the new keys after each recovery, so their share shrinks the longer it has not done so.
//! The first writes of each fault all rest, because a node that is about to be deposed takes them.
//!
//! If the keys are bounded, a fixed few rest. Each is written once between two read-backs.

use crate::generator::keys::ActiveKeys;
use crate::{Completion, Invocation};
use history::Random;
use std::collections::HashSet;

/// At least this many writes go to the active keys between two changes of resting keys.
const SHORTEST_GAP: u64 = 3;
/// How many writes in a row go to new keys when a fault begins.
const WRITES_PER_FAULT: u64 = 2;
/// The gap grows with the square of the changes since the last read-back, in these units.
const GAP_UNIT: u64 = 8;
/// One in so many changes is the second change of a key.
const SECOND_CHANGE_ONE_IN: u64 = 3;
/// The final reads cover this many of the latest keys, and at most as many of the earlier ones.
const FINAL_KEYS: usize = 100;
/// The id of the random stream. The workers' streams have their numbers.
const STREAM: u64 = u64::MAX;

/// What takes the place of a write to an active key.
pub(super) enum RestingChange {
    First(String),
    Second(String),
}

pub(super) struct RestingKeys {
    draw: Random,
    /// How many more writes go to the active keys.
    gap: u64,
    /// How many more writes go to new keys before that, because a fault has begun.
    writes_of_fault: u64,
    changes_since_read_back: u64,
    /// The keys whose first write is in flight.
    opened: HashSet<String>,
    /// Keys with a first write that was acknowledged or is waiting for a late answer, oldest first.
    written: Vec<String>,
    /// Every second one of them, until it gets its second change.
    changeable: Vec<String>,
    /// Under a bound, the only keys that may rest.
    reused: Option<Vec<String>>,
    /// Those of them that hold no acknowledged write which the run has yet to read.
    free: Vec<String>,
}

impl RestingKeys {
    pub(super) fn new(seed: u64, keys: &mut ActiveKeys) -> Self {
        let reused = keys.set_aside();
        Self {
            draw: Random::new(seed, STREAM),
            gap: 0,
            writes_of_fault: 0,
            changes_since_read_back: 0,
            opened: HashSet::new(),
            written: Vec::new(),
            changeable: Vec::new(),
            free: reused.clone().unwrap_or_default(),
            reused,
        }
    }

    /// Counts a write. Returns the change that takes its place, if one is due.
    pub(super) fn divert_write(&mut self, keys: &mut ActiveKeys) -> Option<RestingChange> {
        if self.writes_of_fault > 0 {
            self.writes_of_fault -= 1;
            return Some(self.open_new_key(keys));
        }
        if self.gap > 0 {
            self.gap -= 1;
            return None;
        }
        if self.reused.is_some() {
            self.gap = SHORTEST_GAP;
            let key = self.free.pop()?;
            self.opened.insert(key.clone());
            return Some(RestingChange::First(key));
        }

        self.changes_since_read_back += 1;
        // The gap grows with the square of the changes since the last read-back, so ever fewer writes are diverted.
        self.gap = SHORTEST_GAP + (self.changes_since_read_back / GAP_UNIT).pow(2);
        if !self.changeable.is_empty() && self.draw.below(SECOND_CHANGE_ONE_IN) == 0 {
            let place = self.draw.below(self.changeable.len() as u64) as usize;
            return Some(RestingChange::Second(self.changeable.swap_remove(place)));
        }
        Some(self.open_new_key(keys))
    }

    fn open_new_key(&mut self, keys: &mut ActiveKeys) -> RestingChange {
        let key = keys.unused_key();
        self.opened.insert(key.clone());
        RestingChange::First(key)
    }

    pub(super) fn note_fault(&mut self) {
        if self.reused.is_none() {
            self.writes_of_fault = WRITES_PER_FAULT;
        }
    }

    pub(super) fn complete(&mut self, invocation: &Invocation, completion: &Completion) {
        let Some(key) = self.opened.take(invocation.key_text()) else { return };
        let is_acknowledged = matches!(completion, Completion::Ok(_));
        if let Some(reused) = &self.reused {
            if !is_acknowledged && reused.contains(&key) {
                self.free.push(key);
            }
        } else if is_acknowledged {
            self.written.push(key.clone());
            if self.written.len().is_multiple_of(2) {
                self.changeable.push(key);
            }
        }
    }

    /// Has the final reads cover `key` if this is its first write, which may still be acknowledged.
    pub(super) fn leave_open(&mut self, key: &str) {
        if self.reused.is_none() {
            self.written.extend(self.opened.take(key));
        }
    }

    pub(super) fn note_read_back(&mut self) {
        self.changes_since_read_back = 0;
        self.gap = self.gap.min(SHORTEST_GAP);
        let idle = self.reused.iter().flatten().filter(|key| !self.opened.contains(*key));
        self.free = idle.cloned().collect();
    }

    /// Keeps `key` from getting a further change.
    pub(super) fn retire(&mut self, key: &str) {
        for keys in [&mut self.changeable, &mut self.free].into_iter().chain(&mut self.reused) {
            keys.retain(|other| other != key);
        }
    }

    /// Returns the keys for the final reads: an even sample of the earlier ones, and then the latest.
    pub(super) fn final_keys(&self) -> impl Iterator<Item = &String> {
        let (earlier, latest) =
            self.written.split_at(self.written.len().saturating_sub(FINAL_KEYS));
        let step = earlier.len().div_ceil(FINAL_KEYS).max(1);
        earlier.iter().step_by(step).chain(latest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Caller, Generator, Settings};
    use std::collections::BTreeMap;

    /// Returns the generator of `kv` after `count` acknowledged operations, and the changes of each key in order.
    fn play(
        count: usize,
        mut after: impl FnMut(usize, &mut dyn Generator, &Invocation),
    ) -> (Box<dyn Generator>, BTreeMap<String, Vec<&'static str>>) {
        let settings =
            Settings { seed: 1, keys: 1, retire_operations: u64::MAX, retire_unknown: 10 };
        let mut generator = crate::by_name("kv").unwrap().generator(&settings).unwrap();
        generator.preserve_writes();
        let caller = Caller { worker: 0, reads_only: false };
        let mut changes = BTreeMap::<_, Vec<_>>::new();
        for step in 0..count {
            let invocation = generator.next(&caller);
            generator.complete(&caller, &invocation, &Completion::Ok(invocation.value.clone()));
            if invocation.f != "read" {
                changes.entry(invocation.key_text().to_owned()).or_default().push(invocation.f);
            }
            after(step, &mut *generator, &invocation);
        }
        changes.retain(|key, _| !["k1", "k900001"].contains(&key.as_str()));
        (generator, changes)
    }

    #[test]
    fn under_a_bound_one_acknowledged_write_rests_between_two_read_backs() {
        let settings =
            Settings { seed: 1, keys: 4, retire_operations: Settings::NEVER, retire_unknown: 1 };
        let mut generator = crate::by_name("kv").unwrap().generator(&settings).unwrap();
        generator.preserve_writes();
        let caller = Caller { worker: 0, reads_only: false };

        for (refusals, why) in [(0, "the first write rests"), (2, "a refused one is repeated")] {
            let mut uses = 0;
            for _ in 0..500 {
                let invocation = generator.next(&caller);
                let is_resting = invocation.key_text() == "k4";
                uses += usize::from(is_resting);
                let completion = if is_resting && uses <= refusals {
                    Completion::Fail { error: "no-leader".to_owned() }
                } else {
                    Completion::Ok(invocation.value.clone())
                };
                generator.complete(&caller, &invocation, &completion);
            }
            assert_eq!(uses, refusals + 1, "{why}");
            generator.note_read_back();
        }
        assert!(generator.final_reads().iter().any(|read| read.key_text() == "k4"));
    }

    #[test]
    fn a_resting_key_is_written_once_and_may_be_deleted() {
        let (generator, changes) = play(20_000, |step, generator, _| {
            if step % 200 == 0 {
                generator.note_read_back();
            }
        });
        let count = |wanted: &[&str]| changes.values().filter(|made| *made == wanted).count();
        let (written, deleted) = (count(&["write"]), count(&["write", "delete"]));
        assert_eq!(written + deleted, changes.len());
        assert!(written > 300 && deleted > 300, "{written} and {deleted}");
        let final_reads = generator.final_reads().len();
        assert!((FINAL_KEYS + 50..=2 * FINAL_KEYS + 2).contains(&final_reads), "{final_reads}");
    }

    #[test]
    fn few_keys_rest_while_nobody_asks_for_them() {
        let (_, changes) = play(20_000, |_, _, _| {});
        assert!((40..120).contains(&changes.len()), "{}", changes.len());
    }

    #[test]
    fn the_first_writes_of_a_fault_go_to_new_keys() {
        let mut written = Vec::new();
        play(2_000, |step, generator, invocation| {
            if step == 1_900 {
                generator.note_fault();
            } else if step > 1_900 && invocation.f == "write" {
                written.push(invocation.key_text().to_owned());
            }
        });
        let are_active = Vec::from_iter(written[..3].iter().map(|key| key == "k1"));
        assert_eq!(are_active, [false, false, true], "two writes rest, and the gap goes on");
    }

    #[test]
    fn a_retired_key_is_never_changed_again() {
        let (_, changes) = play(2_000, |_, generator, invocation| {
            if invocation.f != "read" {
                generator.retire(invocation.key_text());
            }
        });
        assert!(changes.len() > 500, "each change needs a new key");
        assert!(changes.values().all(|made| made.len() == 1), "{changes:?}");
    }
}
