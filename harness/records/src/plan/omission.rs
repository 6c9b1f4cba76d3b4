//! The classes of faults that a plan leaves out, and why.

use crate::migrate::StoredOmission;
use serde::{Deserialize, Serialize};

/// A class of faults that a plan leaves out.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "StoredOmission")]
pub struct Omission {
    /// The name of the class.
    pub fault: String,
    /// The reason, in words for the user. Code decides by `cause`.
    pub reason: String,
    pub cause: OmissionCause,
}

/// Why a plan leaves out a class.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum OmissionCause {
    /// The class does not fit the system, its claims or the other settings.
    Unfit,
    /// The run is too short for all classes, so other seeds play this one.
    LeftToOtherSeeds,
    /// A value such as `all,-kill` leaves out the class.
    ExcludedByFlag,
    /// Only the machine cannot inject the class. The text says what the machine lacks.
    Unavailable(String),
}

impl Omission {
    /// Returns whether another seed, another machine or plain `--faults all` would have tested the class.
    pub fn fits_system(&self) -> bool {
        self.cause != OmissionCause::Unfit
    }

    pub fn is_left_to_other_seeds(&self) -> bool {
        self.cause == OmissionCause::LeftToOtherSeeds
    }
}
