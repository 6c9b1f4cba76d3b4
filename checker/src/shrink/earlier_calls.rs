//! Summarises the calls before a *window*: the last few calls before the horizon at which the
//! history is cut.

use super::call_summary::CallSummary;
use super::dependencies::CallDependencies;
use super::left_out::LeftOutCalls;
use crate::hash::Table;
use crate::key::{KeyHistory, StateId};

/// A summary of the first calls on a key, shared by many windows of later calls.
#[derive(Debug)]
pub(crate) struct EarlierCalls {
    /// The number of calls in the summary.
    len: usize,
    /// The calls whose effect is the same in every window: those answered by the first horizon, and
    /// those never answered.
    settled: LeftOutCalls<Table<StateId, u64>>,
    /// The calls answered after the first horizon. A later window may include their answers.
    others: Vec<usize>,
}

impl CallDependencies {
    /// Collects all calls that started up to `horizon`.
    pub(crate) fn new(history: &KeyHistory<'_>, horizon: u64) -> Self {
        Self::ending(history, horizon, usize::MAX)
    }

    /// Collects only the last `most` calls that started up to the horizon.
    pub(crate) fn ending(history: &KeyHistory<'_>, horizon: u64, most: usize) -> Self {
        EarlierCalls::before(history, horizon, most).window(history, horizon, most)
    }
}

impl EarlierCalls {
    /// Summarises the calls that started up to `horizon`, except the last `most`. The windows must
    /// end at `horizon` or later.
    pub(crate) fn before(history: &KeyHistory<'_>, horizon: u64, most: usize) -> Self {
        let len = history.calls.started_by(horizon).saturating_sub(most);
        let mut settled = LeftOutCalls::default();
        let mut others = Vec::new();
        for (place, call) in history.spans().take(len).enumerate() {
            // A later window may include this answer, so the call cannot be summarised yet.
            if call.end.is_some_and(|end| end > horizon) {
                others.push(place);
            } else if let Some(item) = CallSummary::new(history, place, horizon) {
                settled.add(&item);
            }
        }
        Self { len, settled, others }
    }

    /// Collects the last `most` calls that started up to `horizon`, except those in the summary.
    pub(crate) fn window(
        &self,
        history: &KeyHistory<'_>,
        horizon: u64,
        most: usize,
    ) -> CallDependencies {
        let started = history.calls.started_by(horizon);
        let first = started.saturating_sub(most).max(self.len);
        let summarize = |place: usize| CallSummary::new(history, place, horizon);
        // The calls before the window that `settled` does not cover.
        let mut unsettled: LeftOutCalls<Table<StateId, u64>> = LeftOutCalls::default();
        let between = self.others.iter().copied().chain(self.len..first);
        between.filter_map(summarize).for_each(|item| unsettled.add(&item));
        let mut items: Vec<CallSummary> = (first..started).filter_map(summarize).collect();
        // Each call records the latest end among its possible dependencies before the window.
        for item in &mut items {
            item.before = self.settled.latest_for(item).max(unsettled.latest_for(item));
        }
        let omits_earlier_calls = first > 0;
        CallDependencies::of(items, horizon, omits_earlier_calls)
    }

    /// Returns how many steps [`Self::window`] takes.
    pub(crate) fn steps(&self, history: &KeyHistory<'_>, horizon: u64) -> u64 {
        (self.others.len() + history.calls.started_by(horizon).saturating_sub(self.len)) as u64 + 1
    }
}
