//! Gives each operation a process, which must have one operation open at a time.
//!
//! A client of the file may overlap its operations, or go on after a timeout. Such an operation gets another process,
//! so two operations share a process only if one client ended the first before it began the second.

use super::call::Call;
use super::refuse;
use crate::{HistoryError, Kind};
use std::collections::{BTreeMap, BTreeSet};

/// The functions whose meaning depends on which client calls them.
const PERSONAL: [&str; 4] = ["acquire", "release", "poll", "watch"];

/// The processes of one client.
#[derive(Default)]
struct Client {
    /// The client's own number, until its first operation takes it.
    unused: Option<u64>,
    /// The processes that can go on, each after the end of its last operation.
    ends: BTreeSet<(u64, u64)>,
    /// The start of the client's last operation.
    last_start: Option<u64>,
}

/// Sets the process of each call. The calls must be sorted by their starts.
pub(super) fn assign(calls: &mut [Call], warnings: &mut Vec<String>) -> Result<(), HistoryError> {
    let is_personal = calls.iter().any(|call| PERSONAL.contains(&&*call.f));
    let mut clients = numbered(calls, warnings);
    let highest = clients.values().filter_map(|client| client.unused).max();
    let mut next_number = highest.map_or(0, |highest| highest + 1);
    let mut overlaps = 0;

    for call in calls {
        let mut unnamed = Client::default();
        let named = call.client.as_ref().and_then(|name| clients.get_mut(name));
        let client = named.unwrap_or(&mut unnamed);
        // Equal times are concurrent. But the holder of a lock stays one process, if its starts give the order.
        let may_touch = is_personal && client.last_start < Some(call.start);
        // `free` is the client's process that ended last before this call. If there is one, it goes on.
        let free = client.ends.range(..(call.start + u64::from(may_touch), 0)).next_back().copied();
        if let Some(free) = free {
            client.ends.remove(&free);
        }

        call.process = match free.map(|(_, process)| process).or(client.unused.take()) {
            Some(process) => process,
            None if is_personal => {
                let problem = "locks, polls and watches need a `client` for each operation, whose \
                               earlier operations have ended with a known outcome; use a finer \
                               clock, or a new client after a timeout";
                return Err(refuse(call.line, problem));
            }
            None => {
                overlaps += u64::from(!client.ends.is_empty());
                next_number += 1;
                next_number - 1
            }
        };
        client.last_start = Some(call.start);
        // After an unknown outcome, a process is never used again.
        if let Some(end) = call.end.filter(|_| call.kind != Kind::Info) {
            client.ends.insert((end, call.process));
        }
    }

    if overlaps > 0 {
        warnings.push(format!(
            "some operations of one client overlap or touch, so they count as concurrent: \
             {overlaps} more client numbers stand for them, and no order is checked between those"
        ));
    }
    Ok(())
}

/// Numbers the clients: by the digits that end their names if those differ, and otherwise in the order of the names.
fn numbered(calls: &[Call], warnings: &mut Vec<String>) -> BTreeMap<String, Client> {
    let names: BTreeSet<&str> = calls.iter().filter_map(|call| call.client.as_deref()).collect();
    let own_number = |name: &&str| {
        let name = name.trim_matches('"');
        let prefix = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
        name[prefix.len()..].parse::<u32>().ok().map(u64::from)
    };
    let mut numbers = Vec::from_iter(names.iter().filter_map(own_number));
    if BTreeSet::from_iter(&numbers).len() < names.len() {
        numbers = (0..names.len() as u64).collect();
        let shown = names.iter().zip(0..8).map(|(name, number)| format!("c{number} is {name}"));
        let shown = Vec::from_iter(shown).join(", ");
        warnings.push(format!("the clients are numbered in the order of their names: {shown}"));
    }
    let client = |number| Client { unused: Some(number), ..Client::default() };
    names.into_iter().map(str::to_owned).zip(numbers.into_iter().map(client)).collect()
}
