//! The traits of a system, the settings of a deployment and the methods of the journal, as earlier releases had them.
//! `harness` exports them.

#![allow(deprecated, reason = "released items name each other")]

/// Declares a released struct whose fields all exist in its successor, and the conversions between the two. The fields
/// after `new` are those that only the successor has, with their values.
#[macro_export]
macro_rules! predecessor {
    (
        $(#[$attribute:meta])* $old:ident of $new:path {
            $($field:ident: $type:ty,)*
        } $(new { $($added:ident: $default:expr,)* })?
    ) => {
        $(#[$attribute])*
        pub struct $old {
            $(pub $field: $type,)*
        }

        impl From<$old> for $new {
            fn from(old: $old) -> Self {
                Self { $($field: old.$field,)* $($($added: $default,)*)? }
            }
        }

        impl From<$new> for $old {
            fn from(new: $new) -> Self {
                Self { $($field: new.$field,)* }
            }
        }
    };
}

pub mod deploy;
pub mod system;

use crate::recording::recorder::Journal;
use history::Nanos;
use records::released::Observed;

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

/// These types were released as unwind safe, which a lock without poisoning is not by itself.
mod unwinding {
    use crate::deployment::supervisor::Supervisor;
    use crate::recording::recorder::Recorder;
    use std::panic::{RefUnwindSafe, UnwindSafe};

    impl RefUnwindSafe for Supervisor {}
    impl UnwindSafe for Supervisor {}
    impl RefUnwindSafe for Recorder {}
    impl UnwindSafe for Recorder {}
}
