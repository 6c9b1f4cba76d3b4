//! Finds violations during a run, by judging the history so far again and again.
//!
//! Open operations count as unknown, so a prefix is invalid only if the whole history is. The
//! intervals between the checks of a long history grow geometrically, so the total cost is a small
//! multiple of the last check. If keys are independent, only those with new events are judged.

use crate::{DecodeError, JudgeOptions, Workload};
use checker::{CheckResult, Limits, Verdict};
use history::{Event, Header, History, Order, Process};
use std::collections::{BTreeSet, HashMap};

/// A key is judged after every new event until it has this many. A whole history is judged once it
/// has this many new events.
const FEW_EVENTS: usize = 1000;

/// Judges a history while it is recorded. There are no false alarms: once the history is invalid, no later event can
/// make it valid. The judge does not explain violations.
pub trait OnlineJudge: Send {
    /// Adds the next events, and returns whether it has found the history invalid.
    ///
    /// # Errors
    /// [`DecodeError`] if an event does not belong to the workload.
    fn is_violated_after(&mut self, events: Vec<Event>) -> Result<bool, DecodeError>;
}

/// Creates a judge for a history that is still being recorded. Judges prefixes of the whole history
/// if the workload has no judge of its own.
#[must_use]
pub fn online_judge(
    workload: &'static dyn Workload,
    header: &Header,
    limits: Limits,
) -> Box<dyn OnlineJudge> {
    workload.online(header, limits).unwrap_or_else(|| {
        let judge = Box::new(|history: &History, options: &JudgeOptions<'_>| {
            workload.judge(history, options)
        });
        Box::new(PrefixJudge::new(judge, Split::Whole, header, limits))
    })
}

type Judge = Box<dyn Fn(&History, &JudgeOptions<'_>) -> Result<CheckResult, DecodeError> + Send>;

/// Which events are judged together.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Split {
    Whole,
    ByKey,
}

/// Judges prefixes with the judge of complete histories.
pub(crate) struct PrefixJudge {
    judge: Judge,
    split: Split,
    header: Header,
    limits: Limits,
    prefixes: HashMap<Option<String>, Prefix>,
}

/// The events of one key, or of the whole history.
struct Prefix {
    events: Vec<Event>,
    /// The number of events at which the prefix is judged again.
    next_check: usize,
}

impl PrefixJudge {
    /// Creates a judge for a workload whose keys are independent.
    pub(crate) fn by_key(judge: Judge, header: &Header, limits: Limits) -> Self {
        Self::new(judge, Split::ByKey, header, limits)
    }

    fn new(judge: Judge, split: Split, header: &Header, limits: Limits) -> Self {
        Self { judge, split, header: header.clone(), limits, prefixes: HashMap::new() }
    }

    /// Stores an event. Returns the name of its prefix, if that is due for a check.
    fn add(&mut self, event: Event) -> Option<Option<String>> {
        let (name, next_check) = match (self.split, event.process) {
            (Split::Whole, _) => (None, FEW_EVENTS),
            (Split::ByKey, Process::Client(_)) => (event.key.clone(), 0),
            (Split::ByKey, Process::Nemesis) => return None,
        };
        let prefix =
            self.prefixes.entry(name.clone()).or_insert(Prefix { events: Vec::new(), next_check });
        prefix.events.push(event);
        (prefix.events.len() >= prefix.next_check).then_some(name)
    }
}

impl OnlineJudge for PrefixJudge {
    fn is_violated_after(&mut self, events: Vec<Event>) -> Result<bool, DecodeError> {
        let due: BTreeSet<_> = events.into_iter().filter_map(|event| self.add(event)).collect();
        let options =
            JudgeOptions { limits: self.limits, stop: &|| false, threads: 1, certify: false };

        for name in due {
            let prefix = self.prefixes.get_mut(&name).expect("`add` has stored it");
            let verdict =
                match History::from_events(self.header.clone(), prefix.events.clone(), Order::Time)
                {
                    Ok(history) => (self.judge)(&history, &options)?.ruling,
                    // Events that contradict each other are reported when the whole history is read.
                    Err(_) => Verdict::Unknown,
                };

            let length = prefix.events.len();
            prefix.next_check = match (verdict, self.split) {
                (Verdict::Invalid, _) => return Ok(true),
                (Verdict::Valid, Split::ByKey) => length + length.saturating_sub(FEW_EVENTS) / 8,
                // A key that is too hard must not take the processors from the nodes.
                _ => length + FEW_EVENTS.max(length / 3),
            };
        }
        Ok(false)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::{Kind, Nanos};
    use serde_json::{Value, json};

    /// Returns the event at which the judge of `kv` first sees a violation. Each event is given as
    /// (process, kind, function, key, value).
    fn first_alarm(events: &[(u64, Kind, &str, &str, Value)]) -> Option<u64> {
        let kv = crate::by_name("kv").unwrap();
        let header = Header { initial: json!(4), ..Header::new("kv") };
        let mut judge = online_judge(kv, &header, Limits::default());
        (0..).zip(events).find_map(|(index, (process, kind, f, key, value))| {
            let event = Event {
                index,
                time: Nanos(index),
                process: Process::Client(*process),
                kind: *kind,
                f: (*f).to_owned(),
                key: Some((*key).to_owned()),
                value: value.clone(),
                node: None,
                error: None,
            };
            judge.is_violated_after(vec![event]).unwrap().then_some(index)
        })
    }

    #[test]
    fn a_key_fails_at_the_first_event_that_proves_it() {
        for (read, end_of_write, expected, why) in [
            (7, Kind::Ok, None, "the open write may have taken effect"),
            (7, Kind::Info, None, "so may a write that timed out"),
            (7, Kind::Fail, Some(5), "the read is wrong once the write has failed"),
            (4, Kind::Fail, None, "4 is the initial value"),
            (9, Kind::Ok, Some(4), "9 was written to another key"),
        ] {
            let events = [
                (1, Kind::Invoke, "write", "x", json!(7)),
                (2, Kind::Invoke, "write", "y", json!(9)),
                (2, Kind::Ok, "write", "y", json!(9)),
                (2, Kind::Invoke, "read", "x", Value::Null),
                (2, Kind::Ok, "read", "x", json!(read)),
                (1, end_of_write, "write", "x", json!(7)),
            ];
            assert_eq!(first_alarm(&events), expected, "{why}");
        }
    }

    #[test]
    fn a_long_key_is_judged_soon_after_its_violation() {
        let read = |place| {
            let value = if place == 1_500 { 5 } else { 4 };
            [(1, Kind::Invoke, "read", "x", Value::Null), (1, Kind::Ok, "read", "x", json!(value))]
        };
        let events: Vec<_> = (0..2_000).flat_map(read).collect();
        let alarm = first_alarm(&events).expect("nobody wrote 5");
        assert!((3_001..3_300).contains(&alarm), "{alarm} is later by more than a tenth");
    }
}
