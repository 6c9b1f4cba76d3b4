//! Finds violations during a run of any workload, by periodically judging the history so far.
//!
//! Open operations count as unknown, so a prefix is invalid only if the whole history is. The
//! intervals between checks grow geometrically, so the total cost is a small multiple of the last
//! check.

use crate::{JudgeOptions, OnlineError, OnlineJudge, Workload};
use checker::{Limits, Verdict};
use history::{Event, Header, History, Nanos, Order};

/// The minimum number of new events between two checks.
const FIRST_CHECK: usize = 1000;

/// Creates a judge for a history that is still being recorded. Falls back to judging prefixes if
/// the workload has no online judge.
#[must_use]
pub fn online_judge(
    workload: &'static dyn Workload,
    header: &Header,
    limits: Limits,
) -> Box<dyn OnlineJudge> {
    workload.online(header, limits).unwrap_or_else(|| {
        let header = header.clone();
        let events = Vec::new();
        Box::new(PrefixJudge {
            workload,
            header,
            limits,
            events,
            next_check: FIRST_CHECK,
            is_violated: false,
        })
    })
}

struct PrefixJudge {
    workload: &'static dyn Workload,
    header: Header,
    limits: Limits,
    events: Vec<Event>,
    next_check: usize,
    is_violated: bool,
}

impl OnlineJudge for PrefixJudge {
    fn push(&mut self, event: &Event) -> Result<(), OnlineError> {
        self.events.push(event.clone());
        if self.is_violated || self.events.len() < self.next_check {
            return Ok(());
        }
        self.next_check += FIRST_CHECK.max(self.next_check / 3);
        // Events that contradict each other are reported when the whole history is read.
        if let Ok(history) =
            History::from_events(self.header.clone(), self.events.clone(), Order::Time)
        {
            let options =
                JudgeOptions { limits: self.limits, stop: &|| false, threads: 1, certify: false };
            self.is_violated = self.workload.judge(&history, &options)?.ruling == Verdict::Invalid;
        }
        Ok(())
    }

    fn wait(&mut self, _: Nanos) -> Result<(), OnlineError> {
        Ok(())
    }

    fn is_violated(&self) -> bool {
        self.is_violated
    }
}
