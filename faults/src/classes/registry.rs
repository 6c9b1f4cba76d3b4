//! Lists the fault classes, and finds them by name.

use super::ALL;
use crate::fault::{Capability, Fault};
pub use crate::released::registry::*;

/// Returns all fault classes, in the order in which they are listed.
#[must_use]
pub fn all() -> &'static [&'static dyn Fault] {
    ALL
}

/// Finds a class by its name.
#[must_use]
pub fn by_name(name: &str) -> Option<&'static dyn Fault> {
    ALL.iter().copied().find(|fault| fault.name() == name)
}

/// Returns whether the class with this name needs `capability`. An unknown class needs nothing.
#[must_use]
pub fn needs(class: &str, capability: Capability) -> bool {
    by_name(class).is_some_and(|fault| fault.power() == capability)
}
