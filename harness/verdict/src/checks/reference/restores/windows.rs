//! Finds the times at which one key can have had its restored value.
//!
//! A value cannot stand before its write was invoked. It cannot stand after an operation was acknowledged that
//! certainly came later and left or saw another value. Between the two lies a *window*. A value that was written
//! several times has a window for each write.

use super::accesses::{Access, shown};
use super::{Defect, Objection};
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
    if origins.is_empty() {
        return Err(unwritten(key, &value));
    }

    let is_only_origin = origins.len() == 1;
    let mut windows = Vec::new();
    let mut included = Vec::new();
    let mut excluded = HashSet::new();
    for origin in origins {
        let later = superseding_accesses(&value, origin, is_only_origin, accesses);
        if is_only_origin {
            included.extend(origin);
            excluded = indexes(&later);
        }
        windows.push(Window { opener: origin, closer: first_acknowledged(later) });
    }
    Ok(KeyEvidence { value, windows, included, excluded })
}

/// Returns the accesses that certainly came after `origin` wrote `value`, and left another value. An `origin` of
/// `None` is the initial state.
fn superseding_accesses<'a>(
    value: &Value,
    origin: Option<&Access<'_>>,
    is_only_origin: bool,
    accesses: &'a [Access<'a>],
) -> Vec<&'a Access<'a>> {
    // A read of the value says when it was written only if the value has a single origin.
    let saw_origin = |access: &Access<'_>| is_only_origin && access.found == Some(value);
    let readers = accesses.iter().filter(|access| saw_origin(access));
    let first_seen = readers.filter_map(Access::acknowledged).min();
    let acknowledged = origin.and_then(Access::acknowledged);
    let in_effect_by = [acknowledged, first_seen].into_iter().flatten().min();

    let mut superseding = Vec::new();
    for access in accesses {
        let began_later = in_effect_by.is_some_and(|at| at < access.operation.invoked);
        let is_later = origin.is_none() || began_later || saw_origin(access);
        let left_behind = access.written.or(access.found);
        if is_later && left_behind.is_some_and(|left| left != value) {
            superseding.push(access);
        }
    }
    superseding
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
            return Err(Objection {
                defect: Defect::ContradictsRead,
                key: Some(key.to_owned()),
                claim,
                reasons,
            });
        }

        let appends_missing_element =
            access.appended.iter().any(|element| !present.contains(element));
        let saw_longer_list = found.is_some_and(|found| found.len() > list.len());
        let saw_shorter_list = found.is_some_and(|found| found.len() < list.len());
        if appends_missing_element || saw_longer_list {
            later.push(access);
        } else if saw_shorter_list {
            earlier.push(access);
        }
    }

    // The list cannot have had its value before the last of the earlier accesses began.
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
    // Among the appends of the elements so far, the append that was invoked last.
    let mut last_invoked = None::<&Access<'_>>;

    for (place, element) in list.iter().enumerate() {
        let Some(append) = unused.remove(element) else {
            if list[..place].contains(element) {
                return Err(duplicated(key, element));
            }
            return Err(unwritten(key, element));
        };

        if let Some(before) = last_invoked
            && append.acknowledged().is_some_and(|at| at < before.operation.invoked)
        {
            return Err(misordered(key, before, append));
        }
        if last_invoked.is_none_or(|last| last.operation.invoked <= append.operation.invoked) {
            last_invoked = Some(append);
        }
        appends.push(append);
    }
    Ok(appends)
}

fn duplicated(key: &str, element: &Value) -> Objection {
    let claim = format!("holds the element {} of key {key} twice", shown(element));
    Objection { defect: Defect::Duplicated, key: Some(key.to_owned()), claim, reasons: Vec::new() }
}

fn misordered(key: &str, before: &Access<'_>, after: &Access<'_>) -> Objection {
    let claim = format!("holds the elements of key {key} in a wrong order");
    let before = before.describe();
    let after = after.describe();
    let reasons = vec![format!("The {before} stands before the {after}.")];
    Objection { defect: Defect::Misordered, key: Some(key.to_owned()), claim, reasons }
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
        defect: Defect::Unwritten,
        key: Some(key.to_owned()),
        claim: format!("holds {value} for key {key}, which no operation left there"),
        reasons: vec![format!(
            "No client wrote {value} to this key, or the write failed, or its own transaction overwrote it."
        )],
    }
}
