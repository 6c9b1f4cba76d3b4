//! Lists the fault classes, and finds them by name.

use super::{ALL, OwnClasses};
use crate::fault::{Capability, Fault};

/// Returns all built-in fault classes, in the order in which they are listed.
#[must_use]
pub fn all() -> &'static [&'static dyn Fault] {
    ALL
}

/// Like [`all`], with the [`OwnClasses`] that are in scope. Each comes last, or in the place of the class of its name.
#[must_use]
pub fn in_scope() -> Vec<&'static dyn Fault> {
    let mut classes = ALL.to_vec();
    for own in OwnClasses::in_scope() {
        match classes.iter_mut().find(|class| class.name() == own.class().name) {
            Some(class) => *class = own,
            None => classes.push(own),
        }
    }
    classes
}

/// Finds a class by its name, among those [`in_scope`].
#[must_use]
pub fn by_name(name: &str) -> Option<&'static dyn Fault> {
    let own = OwnClasses::in_scope().into_iter().map(|own| own as &dyn Fault);
    own.chain(ALL.iter().copied()).find(|fault| fault.name() == name)
}

/// Returns whether the class with this name needs `capability`. An unknown class needs nothing.
#[must_use]
pub fn needs(class: &str, capability: Capability) -> bool {
    by_name(class).is_some_and(|fault| fault.class().power == capability)
}
