//! Finds violations during a run, by judging the history so far again and again.
//!
//! Open operations count as unknown, so a prefix is invalid only if the whole history is. The
//! intervals between the checks of a long history grow geometrically. If keys are independent, only
//! those with new events are judged, in turn, and with little work at a time.

use crate::{DecodeError, JudgeOptions, Workload};
use checker::{CheckResult, Limits, Verdict};
use history::{Event, Header, History, Order, Process};
use std::collections::{HashMap, VecDeque};
use std::sync::atomic::{AtomicU64, Ordering};

/// A key is judged after every new event until it has this many. A whole history is judged once it
/// has this many new events.
const FEW_EVENTS: usize = 1000;
/// The step limit for one key, and the work after which further keys wait for the next events. It
/// amounts to less than 50 ms, so that the judge does not take the processors from the nodes.
const STEPS_AT_A_TIME: u64 = 1_000_000;
/// The work of copying and decoding one event, in steps.
const STEPS_PER_EVENT: u64 = 50;
/// The checker asks `stop` once in so many steps.
const STEPS_PER_QUESTION: u64 = 1_024;

/// Judges a history while it is recorded. There are no false alarms: once the history is invalid, no later event can
/// make it valid.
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
    /// By key. The whole history has no key.
    prefixes: HashMap<Option<String>, Prefix>,
    /// The keys that wait for their check.
    due: VecDeque<Option<String>>,
}

/// The events of one key, or of the whole history.
struct Prefix {
    events: Vec<Event>,
    /// The number of events at which the prefix is due again. `None` while it is due.
    next_check: Option<usize>,
}

impl PrefixJudge {
    /// Creates a judge for a workload whose keys are independent.
    pub(crate) fn by_key(judge: Judge, header: &Header, limits: Limits) -> Self {
        Self::new(judge, Split::ByKey, header, limits)
    }

    fn new(judge: Judge, split: Split, header: &Header, limits: Limits) -> Self {
        Self {
            judge,
            split,
            header: header.clone(),
            limits,
            prefixes: HashMap::new(),
            due: VecDeque::new(),
        }
    }

    fn add(&mut self, event: Event) {
        let (key, first_check) = match (self.split, event.process) {
            (Split::Whole, _) => (None, FEW_EVENTS),
            (Split::ByKey, Process::Client(_)) => (event.key.clone(), 0),
            (Split::ByKey, Process::Nemesis) => return,
        };
        let empty = Prefix { events: Vec::new(), next_check: Some(first_check) };
        let prefix = self.prefixes.entry(key.clone()).or_insert(empty);
        prefix.events.push(event);
        if prefix.next_check.is_some_and(|length| prefix.events.len() >= length) {
            prefix.next_check = None;
            self.due.push_back(key);
        }
    }

    /// Judges one prefix, and adds the steps that this took to `work`.
    fn judge_events(&self, events: &[Event], work: &AtomicU64) -> Result<Verdict, DecodeError> {
        let decoding = STEPS_PER_EVENT * events.len() as u64;
        work.fetch_add(decoding, Ordering::Relaxed);
        let steps = match self.split {
            Split::Whole => self.limits.steps,
            Split::ByKey => self.limits.steps.min(STEPS_AT_A_TIME + decoding),
        };
        let count_work = || {
            work.fetch_add(STEPS_PER_QUESTION, Ordering::Relaxed);
            false
        };
        let limits = Limits { steps, ..self.limits };
        let options = JudgeOptions { limits, stop: &count_work, threads: 1, certify: false };

        match History::from_events(self.header.clone(), events.to_vec(), Order::Time) {
            Ok(history) => Ok((self.judge)(&history, &options)?.ruling),
            // Events that contradict each other are reported when the whole history is read.
            Err(_) => Ok(Verdict::Unknown),
        }
    }
}

impl OnlineJudge for PrefixJudge {
    fn is_violated_after(&mut self, events: Vec<Event>) -> Result<bool, DecodeError> {
        for event in events {
            self.add(event);
        }

        let work = AtomicU64::new(0);
        while work.load(Ordering::Relaxed) < STEPS_AT_A_TIME
            && let Some(key) = self.due.pop_front()
        {
            let events = &self.prefixes[&key].events;
            let length = events.len();
            let pause = match (self.judge_events(events, &work)?, self.split) {
                (Verdict::Invalid, _) => return Ok(true),
                (_, Split::Whole) => FEW_EVENTS.max(length / 3),
                (Verdict::Valid, Split::ByKey) => length.saturating_sub(FEW_EVENTS) / 8,
                (Verdict::Unknown, Split::ByKey) => length / 3,
            };
            self.prefixes.entry(key).and_modify(|prefix| prefix.next_check = Some(length + pause));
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
