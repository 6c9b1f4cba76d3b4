//! The methods and traits that earlier releases gave the journal and the recorder.

#![allow(deprecated, reason = "released items name each other")]

use crate::recorder::{Journal, Recorder};
use history::Nanos;
use records::released::Observed;
use std::panic::{RefUnwindSafe, UnwindSafe};

impl Journal {
    /// Appends an observation made now.
    pub fn observe(&self, what: Observed) {
        self.record(what.into());
    }

    /// Appends an observation made at `time`.
    pub fn observe_at(&self, time: Nanos, what: Observed) {
        self.record_at(time, what.into());
    }
}

// The recorder was released as unwind safe, which a lock without poisoning is not by itself.
impl RefUnwindSafe for Recorder {}
impl UnwindSafe for Recorder {}
