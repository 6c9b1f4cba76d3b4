//! Notices a wrong answer of a register, a set or a counter as soon as it is recorded.
//!
//! The watch compares by real time alone, and so decides at once, before the next write can replace the evidence. It
//! only chooses which keys are retired and read again. The verdict comes from the checker.

use super::changes::Changes;
use history::{Event, Kind, Nanos, NodeId, Process};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use workloads::{MISMATCH, Object};

const NEVER: Nanos = Nanos(u64::MAX);
/// A node that is right again after it was wrong for this long may also lag for longer than a read-back usually waits.
const LONG_LAG_NANOS: u64 = 1_000_000_000;

/// A value that a register may hold.
struct Version {
    value: Value,
    /// When its write began.
    began: Nanos,
    /// When it was first known to be written.
    known: Nanos,
    /// When it was first known to be overwritten.
    replaced: Nanos,
}

/// A register, or one element of a set.
struct Cell(Vec<Version>);

impl Cell {
    fn new(value: Value) -> Self {
        Self(vec![Version { value, began: Nanos(0), known: Nanos(0), replaced: NEVER }])
    }

    /// Returns the versions that an operation can find if it began at `time`.
    fn possible(&self, time: Nanos) -> impl Iterator<Item = &Version> {
        self.0.iter().filter(move |version| version.replaced >= time)
    }

    /// Notes that the write which began at `began` is known to have happened by `now`.
    fn confirm(&mut self, began: Nanos, now: Nanos) {
        for version in &mut self.0 {
            if version.began == began {
                version.known = version.known.min(now);
            } else if version.known < began {
                version.replaced = version.replaced.min(now);
            }
        }
    }

    /// Notes that an operation which began at `began` has found `value`. Returns whether it could.
    fn find(&mut self, value: &Value, began: Nanos, now: Nanos) -> bool {
        let sources = self.possible(began).filter(|version| version.value == *value);
        let sources = Vec::from_iter(sources.map(|version| version.began));
        if let [only] = sources[..] {
            self.confirm(only, now);
        }
        !sources.is_empty()
    }
}

#[derive(Default)]
struct KeyState {
    /// The register under `None`, or the elements of a set.
    cells: BTreeMap<Option<i64>, Cell>,
    /// The least value of a counter.
    sum: i64,
    /// The last answer to a read of a register, unless a change has ended since.
    last_read: Option<Value>,
    /// When the last read began whose answer was right.
    seen_right: Option<Nanos>,
    /// The times of the first and the last wrong answer of each node. A right answer removes the node.
    wrong_nodes: BTreeMap<Option<NodeId>, (Nanos, Nanos)>,
}

/// An operation in flight.
struct Pending {
    began: Nanos,
    input: Value,
    /// The least value of the counter at that time.
    sum: i64,
}

pub(super) struct AnswerWatch {
    object: Object,
    pending: HashMap<Process, Pending>,
    states: HashMap<String, KeyState>,
    /// All keys, in the order of their first use.
    pub(super) keys: Vec<String>,
    pub(super) changes: Changes,
    /// The keys that have shown a wrong answer, in that order.
    pub(super) failed: Vec<String>,
    /// The keys whose last answer was wrong.
    pub(super) suspects: BTreeSet<String>,
    /// Whether some node was wrong about a key for a long time, and then right again.
    pub(super) has_long_lag: bool,
}

impl AnswerWatch {
    /// Returns `None` for an object that cannot be watched.
    pub(super) fn new(object: Object) -> Option<Self> {
        matches!(object, Object::Register | Object::Set | Object::Counter).then(|| Self {
            object,
            pending: HashMap::new(),
            states: HashMap::new(),
            keys: Vec::new(),
            changes: Changes::default(),
            failed: Vec::new(),
            suspects: BTreeSet::new(),
            has_long_lag: false,
        })
    }

    /// Returns whether a read of `key` that began at or after `time` had a right answer. The key is then no suspect,
    /// even if another node has answered later.
    pub(super) fn clear_if_right(&mut self, key: &str, time: Nanos) -> bool {
        let is_right = self.states.get(key).is_some_and(|state| state.seen_right >= Some(time));
        if is_right {
            self.suspects.remove(key);
        }
        is_right
    }

    /// Returns whether the latest read of `key` through some node was wrong, and was answered at or after `time`.
    pub(super) fn is_wrong_at_some_node(&self, key: &str, time: Nanos) -> bool {
        let mut periods =
            self.states.get(key).into_iter().flat_map(|state| state.wrong_nodes.values());
        periods.any(|(_, last)| *last >= time)
    }

    /// Takes the next event of a client. Returns whether it is a wrong answer.
    pub(super) fn add(&mut self, event: &Event) -> bool {
        let Some(key) = &event.key else { return false };
        if event.kind == Kind::Invoke {
            self.invoke(key, event);
            return false;
        }

        let Some(pending) = self.pending.remove(&event.process) else { return false };
        let is_change = !matches!(event.f.as_str(), "read" | "contains");
        if is_change {
            self.changes.add(key, event.time);
        }

        // No pending operation began before `oldest`, so versions that were replaced earlier can be dropped.
        let oldest = self.pending.values().map(|other| other.began).min().unwrap_or(event.time);
        let state = self.states.entry(key.clone()).or_default();
        let is_right = match self.object {
            Object::Counter => state.complete_counter(event, &pending),
            _ if is_change => state.complete_change(event, &pending, oldest),
            _ => event.kind != Kind::Ok || state.complete_read(event, &pending, self.object),
        };

        let is_answered_read = event.f == "read" && event.kind == Kind::Ok;
        if is_answered_read {
            self.has_long_lag |= state.note_node(event, is_right) >= LONG_LAG_NANOS;
        }

        // A change with an unknown outcome may show only now, and only in the copy of this node.
        if is_change {
            state.last_read = None;
        } else if is_answered_read && self.object == Object::Register {
            let earlier = state.last_read.replace(event.value.clone());
            if earlier.is_some_and(|earlier| earlier != event.value) {
                self.changes.add(key, event.time);
            }
        }

        if !is_right {
            if !self.failed.contains(key) {
                self.failed.push(key.clone());
            }
            self.suspects.insert(key.clone());
        } else if is_answered_read {
            state.seen_right = state.seen_right.max(Some(pending.began));
            self.suspects.remove(key);
        }
        !is_right
    }

    fn invoke(&mut self, key: &str, event: &Event) {
        if !self.states.contains_key(key) {
            self.keys.push(key.to_owned());
        }
        let state = self.states.entry(key.to_owned()).or_default();
        let pending = Pending { began: event.time, input: event.value.clone(), sum: state.sum };
        self.pending.insert(event.process, pending);

        // A change may take effect at once, so its value is a possible answer from now on.
        let (element, value) = match event.f.as_str() {
            _ if self.object == Object::Counter => return,
            "write" => (None, event.value.clone()),
            "cas" => (None, event.value[1].clone()),
            "delete" => (None, Value::Null),
            "add" => (event.value.as_i64(), Value::Bool(true)),
            "remove" => (event.value.as_i64(), Value::Bool(false)),
            _ => return,
        };
        let version = Version { value, began: event.time, known: NEVER, replaced: NEVER };
        state.cell(element).0.push(version);
    }
}

/// Each `complete_` method returns whether the answer can be right.
impl KeyState {
    fn cell(&mut self, element: Option<i64>) -> &mut Cell {
        let initial = if element.is_some() { Value::Bool(false) } else { Value::Null };
        self.cells.entry(element).or_insert_with(|| Cell::new(initial))
    }

    /// Notes whether the node of a `read` is right. If that ends a lag, returns for how many nanoseconds it was seen.
    fn note_node(&mut self, read: &Event, is_right: bool) -> u64 {
        if is_right {
            return self.wrong_nodes.remove(&read.node).map_or(0, |(first, last)| last.0 - first.0);
        }
        self.wrong_nodes.entry(read.node).or_insert((read.time, read.time)).1 = read.time;
        0
    }

    /// `oldest` is when the oldest operation began that is still in flight.
    fn complete_change(&mut self, event: &Event, pending: &Pending, oldest: Nanos) -> bool {
        let Pending { began, input, .. } = pending;
        let is_of_set = matches!(event.f.as_str(), "add" | "remove");
        let cell = self.cell(if is_of_set { input.as_i64() } else { None });
        let mut is_right = true;
        if event.kind == Kind::Ok {
            is_right = event.f != "cas" || cell.find(&input[0], *began, event.time);
            cell.confirm(*began, event.time);
        } else if event.kind == Kind::Fail {
            let own = cell.0.iter().position(|version| version.began == *began);
            // A refused change that a read has seen has taken effect.
            is_right = own.is_none_or(|own| cell.0.remove(own).known == NEVER);
            if event.error.as_deref() == Some(MISMATCH) {
                is_right &= cell.possible(*began).any(|version| version.value != input[0]);
            }
        }
        cell.0.retain(|version| version.replaced >= oldest);
        is_right
    }

    fn complete_read(&mut self, event: &Event, pending: &Pending, object: Object) -> bool {
        let Event { value, time, .. } = event;
        if object == Object::Register || event.f == "contains" {
            let element = if object == Object::Set { pending.input.as_i64() } else { None };
            return self.cell(element).find(value, pending.began, *time);
        }
        let items = value.as_array().into_iter().flatten();
        let shown = BTreeSet::from_iter(items.map(Value::as_i64));
        let mut is_right = true;
        for (element, cell) in &mut self.cells {
            is_right &= cell.find(&Value::Bool(shown.contains(element)), pending.began, *time);
        }
        is_right
    }

    fn complete_counter(&mut self, event: &Event, pending: &Pending) -> bool {
        if event.kind != Kind::Ok {
            return true;
        }
        if event.f == "add" {
            self.sum = self.sum.saturating_add(pending.input.as_i64().unwrap_or(0));
            return true;
        }
        event.value.as_i64().unwrap_or(0) >= pending.sum
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the positions of the wrong answers. Each event is written as `process kind function value`.
    fn wrong_answers(object: Object, events: &str) -> Vec<u64> {
        let mut watch = AnswerWatch::new(object).unwrap();
        let mut wrong = Vec::new();
        for (index, event) in (1..).zip(events.split("; ")) {
            let [process, kind, f, value] = event.split(' ').collect::<Vec<_>>()[..] else {
                panic!("{event}")
            };
            let event = format!(
                r#"{{"index":{index},"time":{index},"process":{process},"type":"{kind}","f":"{f}","key":"k",
                "value":{value},"error":"mismatch"}}"#
            );
            let mut event: Event = serde_json::from_str(&event).unwrap();
            // Only a cas keeps the error, so that its `fail` means a mismatch.
            event.error.take_if(|_| f != "cas");
            if watch.add(&event) {
                wrong.push(index);
            }
        }
        wrong
    }

    #[test]
    fn an_answer_is_wrong_only_if_real_time_rules_it_out() {
        let start = "1 invoke write 1; 1 ok write 1";
        // `expected` has the numbers of the wrong answers, counting the events from 1.
        for (rest, expected) in [
            ("2 invoke read null; 2 ok read 1", &[][..]),
            // The completed write is missing.
            ("2 invoke read null; 2 ok read null", &[4]),
            // The read overlaps the second write.
            ("2 invoke read null; 1 invoke write 2; 1 ok write 2; 2 ok read 1", &[]),
            // The second write had completed before the read began.
            ("1 invoke write 2; 1 ok write 2; 2 invoke read null; 2 ok read 1", &[6]),
            // A write with an unknown outcome need not have happened.
            ("1 invoke write 2; 1 info write 2; 2 invoke read null; 2 ok read 1", &[]),
            // The value goes back after a read has seen the open write.
            (
                "1 invoke write 2; 2 invoke read null; 2 ok read 2; 2 invoke read null; 2 ok read 1",
                &[7],
            ),
            // A failed write must not be seen.
            ("1 invoke write 2; 1 fail write 2; 2 invoke read null; 2 ok read 2", &[6]),
            // The compare succeeds on a deleted value.
            ("1 invoke delete null; 1 ok delete null; 2 invoke cas [1,2]; 2 ok cas [1,2]", &[6]),
            // The compare fails although the value is 1.
            ("2 invoke cas [1,2]; 2 fail cas [1,2]", &[4]),
            // The open delete may have come first.
            ("1 invoke delete null; 2 invoke cas [1,2]; 2 fail cas [1,2]", &[]),
        ] {
            let found = wrong_answers(Object::Register, &format!("{start}; {rest}"));
            assert_eq!(found, expected, "{rest}");
        }
    }

    #[test]
    fn sets_and_counters_must_show_what_was_added() {
        let start = "1 invoke add 3; 1 ok add 3; 1 invoke add 4; 2 invoke read null";
        for (object, rest, expected) in [
            // The open add of 4 may be missing, but not the completed add of 3.
            (Object::Set, "2 ok read [3]", &[][..]),
            (Object::Set, "2 ok read [4]", &[5]),
            // An element that was seen must stay.
            (Object::Set, "2 ok read [3,4]; 2 invoke contains 4; 2 ok contains false", &[7]),
            // The read overlaps the add of 4, but not the add of 3.
            (Object::Counter, "1 ok add 4; 2 ok read 3", &[]),
            (Object::Counter, "2 ok read 0", &[5]),
        ] {
            assert_eq!(wrong_answers(object, &format!("{start}; {rest}")), expected, "{rest}");
        }
    }
}
