//! The result of [`check`](crate::check), and its text.

use crate::Verdict;
use std::fmt::{self, Debug, Display, Formatter};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::LazyLock;

/// The verdict on a history. Printing it shows the reason, with a drawing if the history is invalid.
///
/// The drawing has a row for each call, with its client, such as `c0`. Of a long counterexample, it
/// shows ten operations: the first impossible answer, the calls that mention its values, and the
/// last calls before it.
///
/// The counterexample is built, and confirmed by a second search, when the report is first printed.
/// That may take longer than the check. If the second search reaches its limit, the report says so.
#[must_use = "a report fails no test by itself: call `assert_valid`"]
pub struct Report {
    verdict: Verdict,
    text: LazyLock<String, Box<dyn FnOnce() -> String + Send>>,
}

impl Report {
    pub(super) fn new(verdict: Verdict, text: impl FnOnce() -> String + Send + 'static) -> Self {
        Self { verdict, text: LazyLock::new(Box::new(text)) }
    }

    /// Returns whether the history is linearizable.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        self.verdict
    }

    /// Asserts that the history is linearizable.
    ///
    /// # Panics
    /// Panics with the text of the report if the verdict is invalid or unknown.
    #[track_caller]
    pub fn assert_valid(&self) {
        assert!(self.verdict() == Verdict::Valid, "{self}");
    }
}

// A panic while the text is built poisons it, so nobody sees a half-built one.
impl UnwindSafe for Report {}
impl RefUnwindSafe for Report {}

impl Display for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

impl Debug for Report {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        Display::fmt(self, f)
    }
}
