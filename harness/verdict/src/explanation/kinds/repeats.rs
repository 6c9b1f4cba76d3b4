//! Finds the write that the harness had sent again when an answer showed its value once more.

use super::super::FaultBar;
use super::super::proof::written;
use super::scan::end;
use crate::evidence::facts::completed;
use history::{Nanos, Operation, value_text};
use records::values::text::label;
use records::{Observation, Observed};

/// A client measures its delay from a moment shortly before the history has the end of the operation.
const TOLERANCE_NANOS: u64 = 50_000_000;

/// A request that was sent again after its operation had ended.
#[derive(Clone, Copy)]
pub(crate) struct Repeat<'a> {
    write: &'a Operation,
    sent: Nanos,
    answered: Nanos,
}

impl<'a> Repeat<'a> {
    /// Returns a repeat of `write` that can have undone the change at the time `made`, before the answer `miss`.
    pub(super) fn find(
        write: &'a Operation,
        made: u64,
        miss: &Operation,
        observations: &[Observation],
    ) -> Option<Self> {
        let late = observations.iter().rev().find_map(|seen| match &seen.what {
            Observed::Repeats { late, .. } => Some(late),
            _ => None,
        })?;
        let own = late.iter().find(|repeat| repeat.invoked == write.invoked)?;
        let ended = completed(write)?;
        let [sent, answered] = own.after.map(|delay| Nanos(ended.0.saturating_add(delay.0)));
        let is_between = made <= answered.0.saturating_add(TOLERANCE_NANOS)
            && sent.0.saturating_sub(TOLERANCE_NANOS) <= end(miss);
        is_between.then_some(Self { write, sent, answered })
    }

    fn request(&self) -> String {
        let value = written(self.write).map(value_text).unwrap_or_default();
        format!("the {} of {} by {}", self.write.f, label(&value, 36), self.write.process)
    }

    pub(super) fn sentence(&self) -> String {
        let (request, at) = (self.request(), self.sent.as_seconds());
        format!(
            "The harness sent {request} again at {at:.3} s, so the system has applied it twice."
        )
    }

    pub(in crate::explanation) fn bar(&self) -> FaultBar {
        (format!("repeat of {}", self.request()), self.sent, Some(self.answered))
    }
}
