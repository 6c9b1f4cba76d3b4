//! Finds the times at which one key can have had its restored value.
//!
//! A value cannot stand before its write was invoked. It cannot stand after an operation was acknowledged that
//! certainly came later and left or saw another value. Between the two lies a *window*. A value that was written
//! several times has a window for each write.

use super::Objection;
use super::accesses::{Access, shown};
use history::Nanos;
use serde_json::Value;
use std::collections::{HashMap, HashSet};

/// An interval, with both ends, in which a key can have had a value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Window<'a> {
    /// The value cannot have stood before this operation was invoked. `None` for the initial value.
    pub(super) opener: Option<&'a Access<'a>>,
    /// The value was gone when this operation was acknowledged. `None` if it may have stayed.
    pub(super) closer: Option<&'a Access<'a>>,
}

impl Window<'_> {
    pub(super) fn from(&self) -> Nanos {
        self.opener.map_or(Nanos(0), |opener| opener.operation.invoked)
    }

    pub(super) fn until(&self) -> Nanos {
        self.closer.and_then(Access::acknowledged).unwrap_or(Nanos(u64::MAX))
    }
}

/// What the history says about the restored value of one key.
#[derive(Debug)]
pub(super) struct KeyEvidence<'a> {
    pub(super) value: Value,
    /// The windows, sorted by their start. Never empty.
    pub(super) windows: Vec<Window<'a>>,
    /// The operations whose writes the value shows, so that they certainly took effect before the backup's instant.
    pub(super) included: Vec<&'a Access<'a>>,
    /// The operations that certainly did not take effect before the backup's instant, by index.
    pub(super) excluded: HashSet<u64>,
}

/// Finds the windows in which a register can have had the restored `value`. Fails if nothing wrote that value.
///
/// If the value has a single origin, the result also says which write the backup includes, and which later operations
/// it excludes.
pub(super) fn of_register<'a>(
    key: &str,
    value: Value,
    accesses: &'a [Access<'a>],
) -> Result<KeyEvidence<'a>, Objection> {
    // The writes that the value can come from. `None` stands for the initial state.
    let mut origins: Vec<Option<&Access<'_>>> = Vec::new();
    if value.is_null() {
        origins.push(None);
    }
    origins.extend(accesses.iter().filter(|access| access.written == Some(&value)).map(Some));
    // A read of the value says when it was written only if the value has a single origin.
    let is_unique = origins.len() == 1;
    let saw_only_origin = |access: &Access<'_>| is_unique && access.found == Some(&value);
    let first_seen = accesses
        .iter()
        .filter(|access| saw_only_origin(access))
        .filter_map(Access::acknowledged)
        .min();
    // Returns the accesses that certainly came after an origin, and left another value.
    let later_than = |origin: Option<&Access<'_>>| -> Vec<&'a Access<'a>> {
        let in_effect_by =
            origin.and_then(Access::acknowledged).into_iter().chain(first_seen).min();
        let is_later = |access: &Access<'_>| {
            origin.is_none()
                || saw_only_origin(access)
                || in_effect_by.is_some_and(|at| at < access.operation.invoked)
        };
        let leaves_other_value = |access: &Access<'_>| {
            access.written.or(access.found).is_some_and(|left| *left != value)
        };
        accesses.iter().filter(|access| leaves_other_value(access) && is_later(access)).collect()
    };
    let window = |&opener| Window { opener, closer: first_acknowledged(later_than(opener)) };
    let windows = origins.iter().map(window).collect();
    let (included, excluded) = match origins[..] {
        [] => return Err(unwritten(key, &value)),
        [only] => (Vec::from_iter(only), indexes(&later_than(only))),
        _ => Default::default(),
    };
    Ok(KeyEvidence { value, windows, included, excluded })
}

/// Finds the one window in which a list can have had the restored `value`. Each element is appended only once. Fails
/// if the appends cannot produce the list, or if a read contradicts it.
pub(super) fn of_list<'a>(
    key: &str,
    value: Value,
    accesses: &'a [Access<'a>],
) -> Result<KeyEvidence<'a>, Objection> {
    let Some(list) = value.as_array() else { return Err(unwritten(key, &value)) };
    let included = appends_of(key, list, accesses)?;
    let present: HashSet<&Value> = list.iter().collect();
    // The accesses that certainly took effect before the list had this value, and those that did so afterwards.
    let mut earlier = included.clone();
    let mut later = Vec::new();
    for access in accesses {
        let found = access.found.and_then(Value::as_array).map(Vec::as_slice);
        let agrees_with_read =
            found.is_none_or(|found| found.starts_with(list) || list.starts_with(found));
        if !agrees_with_read {
            let reasons = vec![format!("Neither list continues the other: {}.", access.describe())];
            let claim = format!("holds {} for key {key}, which contradicts a read", shown(&value));
            return Err(Objection { key: Some(key.to_owned()), claim, reasons });
        }
        let appends_missing_element =
            access.appended.iter().any(|element| !present.contains(element));
        if appends_missing_element || found.is_some_and(|found| found.len() > list.len()) {
            later.push(access);
        } else if found.is_some_and(|found| found.len() < list.len()) {
            earlier.push(access);
        }
    }
    let opener = earlier.into_iter().max_by_key(|access| access.operation.invoked);
    let excluded = indexes(&later);
    let windows = vec![Window { opener, closer: first_acknowledged(later) }];
    Ok(KeyEvidence { value, windows, included, excluded })
}

/// Returns the append of each element. Their order must agree with real time.
///
/// Fails also if an element was never appended, or appears twice.
fn appends_of<'a>(
    key: &str,
    list: &[Value],
    accesses: &'a [Access<'a>],
) -> Result<Vec<&'a Access<'a>>, Objection> {
    let elements =
        |access: &'a Access<'a>| access.appended.iter().map(move |element| (*element, access));
    let mut unused: HashMap<&Value, &Access<'_>> = accesses.iter().flat_map(elements).collect();
    let mut appends = Vec::new();
    let mut last_invoked = None::<&Access<'_>>;
    for (place, element) in list.iter().enumerate() {
        let Some(append) = unused.remove(element) else {
            if !list[..place].contains(element) {
                return Err(unwritten(key, element));
            }
            let claim = format!("holds the element {} of key {key} twice", shown(element));
            return Err(Objection { key: Some(key.to_owned()), claim, reasons: Vec::new() });
        };
        if let Some(before) = last_invoked
            && append.acknowledged().is_some_and(|at| at < before.operation.invoked)
        {
            let claim = format!("holds the elements of key {key} in a wrong order");
            let before = before.describe();
            let after = append.describe();
            let reasons = vec![format!("The {before} stands before the {after}.")];
            return Err(Objection { key: Some(key.to_owned()), claim, reasons });
        }
        if last_invoked.is_none_or(|last| last.operation.invoked <= append.operation.invoked) {
            last_invoked = Some(append);
        }
        appends.push(append);
    }
    Ok(appends)
}

fn first_acknowledged<'a>(accesses: Vec<&'a Access<'a>>) -> Option<&'a Access<'a>> {
    accesses
        .into_iter()
        .filter(|access| access.acknowledged().is_some())
        .min_by_key(|access| access.acknowledged())
}

fn indexes(accesses: &[&Access<'_>]) -> HashSet<u64> {
    accesses.iter().map(|access| access.operation.index).collect()
}

fn unwritten(key: &str, value: &Value) -> Objection {
    let value = shown(value);
    Objection {
        key: Some(key.to_owned()),
        claim: format!("holds {value} for key {key}, which no operation left there"),
        reasons: vec![format!(
            "No client wrote {value} to this key, or the write failed, or its own transaction overwrote it."
        )],
    }
}
