//! Puts the operations in order, and gives each a process, which must have one operation open at a time.
//!
//! A client of the file may overlap its operations, or go on after a timeout. Such an operation gets another process,
//! so two operations share a process only if one client ended the first before it began the second.

use super::answers::Refusal;
use crate::{History, Nanos, Operation, Outcome, Process};
use smol_str::SmolStr;
use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap, HashMap};

/// The functions whose meaning depends on which client calls them.
const PERSONAL: [&str; 4] = ["acquire", "release", "poll", "watch"];

/// The clients that a file names.
#[derive(Default)]
pub(super) struct Clients {
    names: Vec<SmolStr>,
    positions: HashMap<SmolStr, usize>,
}

/// The processes of one client.
#[derive(Default)]
struct Client {
    /// The client's own number, until its first operation takes it.
    unused: Option<u64>,
    /// The processes that can go on, each after the end of its last operation.
    ends: BTreeSet<(u64, u64)>,
    /// The start of the client's last operation.
    last_start: Option<u64>,
    /// The latest end of an operation with a known outcome.
    last_end: u64,
    has_overlaps: bool,
}

impl Clients {
    /// Returns the provisional process of an operation of this client.
    pub(super) fn process(&mut self, name: Option<SmolStr>) -> Process {
        let position = name.map(|name| {
            *self.positions.entry(name).or_insert_with_key(|name| {
                self.names.push(name.clone());
                self.names.len() - 1
            })
        });
        Process::Client(position.map_or(u64::MAX, |position| position as u64))
    }

    /// Sorts the operations by their starts. The order of the rows decides only between operations that are alike.
    pub(super) fn sort(&self, operations: &mut [Operation]) {
        operations.sort_by_cached_key(|operation| operation.start);
        for tied in operations.chunk_by_mut(|a, b| a.start == b.start) {
            tied.sort_by_cached_key(|it| {
                let end = completed(it).unwrap_or(u64::MAX);
                (end, self.names.get(position_of(it)), it.key.clone(), it.f.clone())
            });
        }
    }

    /// Replaces the provisional processes of sorted operations.
    pub(super) fn assign(
        &self,
        history: &mut History,
        needs_sessions: bool,
    ) -> Result<(), Refusal> {
        let numbers = self.numbers(&mut history.warnings);
        let mut unused_numbers = numbers.iter().max().map_or(0, |highest| highest + 1)..;
        let mut clients = Vec::from_iter(
            numbers.into_iter().map(|number| Client { unused: Some(number), ..Client::default() }),
        );
        let mut is_personal = false;
        for operation in &history.operations {
            is_personal |= PERSONAL.contains(&&*operation.f);
            if let Some(client) = clients.get_mut(position_of(operation)) {
                client.has_overlaps |= operation.start < client.last_end;
                client.last_end = client.last_end.max(operation.end.unwrap_or(0));
            }
        }

        let mut overlaps = 0;
        for (position, operation) in history.operations.iter_mut().enumerate() {
            let mut unnamed = Client::default();
            let client = clients.get_mut(position_of(operation)).unwrap_or(&mut unnamed);
            // Equal times are concurrent, unless the client is sequential and its starts give the order.
            let starts_later = client.last_start.is_none_or(|last| last < operation.start);
            let may_touch = !client.has_overlaps && starts_later;
            let first_busy_end = if may_touch { operation.start + 1 } else { operation.start };
            // The client's process that ended last before this operation goes on.
            let free = client.ends.range(..(first_busy_end, 0)).next_back().copied();
            if let Some(free) = free {
                client.ends.remove(&free);
                history.has_equal_times |= free.0 == operation.start;
            }

            let own = free.map(|(_, process)| process).or(client.unused.take());
            let is_unordered = own.is_none() && !client.ends.is_empty();
            let is_unnamed = own.is_none() && client.last_start.is_none();
            let lacks_owner = is_personal && own.is_none();
            let lacks_session = needs_sessions && (is_unordered || is_unnamed);
            if lacks_owner || lacks_session {
                let problem = "this check depends on the order within each client, so each operation \
                               needs a `client` whose earlier operations have ended; pass `--field \
                               client=NAME`, use a finer clock, or use a new client after a timeout";
                return Err((position, problem.to_owned()));
            }
            overlaps += u64::from(is_unordered);

            let process = own.or_else(|| unused_numbers.next()).unwrap_or_default();
            operation.process = Process::Client(process);
            client.last_start = Some(operation.start);
            // After an unknown outcome, a process is never used again.
            client.ends.extend(operation.end.map(|end| (end, process)));
        }

        if overlaps > 0 {
            history.warnings.push(format!(
                "some operations of one client overlap or start together, so they count as \
                 concurrent: {overlaps} more client numbers stand for them"
            ));
        }
        Ok(())
    }

    /// Numbers the clients: by the digits that end their names if those differ, and otherwise in the order of the names.
    fn numbers(&self, warnings: &mut Vec<String>) -> Vec<u64> {
        let own_number = |name: &SmolStr| {
            let name = name.trim_matches('"');
            let prefix = name.trim_end_matches(|letter: char| letter.is_ascii_digit());
            name[prefix.len()..].parse::<u32>().ok().map(u64::from)
        };
        let numbers = Vec::from_iter(self.names.iter().filter_map(own_number));
        if BTreeSet::from_iter(&numbers).len() == self.names.len() {
            return numbers;
        }

        let mut sorted = self.names.clone();
        sorted.sort();
        let shown = sorted.iter().zip(0..8).map(|(name, number)| format!("c{number} is {name}"));
        let shown = Vec::from_iter(shown).join(", ");
        warnings.push(format!("the clients are numbered in the order of their names: {shown}"));
        self.names.iter().map(|name| sorted.partition_point(|other| other < name) as u64).collect()
    }
}

/// Returns the position of the client of an operation with a provisional process. It is out of range if there is none.
fn position_of(operation: &Operation) -> usize {
    match operation.process {
        Process::Client(position) => position as usize,
        Process::Nemesis => usize::MAX,
    }
}

/// Returns the time of the completion.
fn completed(operation: &Operation) -> Option<u64> {
    match operation.outcome {
        Outcome::Info { time, .. } => time.map(|Nanos(time)| time),
        Outcome::Ok { .. } | Outcome::Fail { .. } => operation.end,
    }
}

/// Numbers the events of sorted operations by time. At equal times, the events of earlier operations come first.
pub(super) fn number_events(operations: &mut [Operation]) {
    let mut open = BinaryHeap::new();
    let mut next_index = 0;
    for position in 0..=operations.len() {
        let start = operations.get(position).map_or(u64::MAX, |operation| operation.start);
        while let Some(&Reverse((end, earlier))) = open.peek()
            && end <= start
        {
            open.pop();
            let earlier: &mut Operation = &mut operations[earlier];
            match &mut earlier.outcome {
                Outcome::Ok { index, .. } | Outcome::Fail { index, .. } => *index = next_index,
                Outcome::Info { index, .. } => *index = Some(next_index),
            }
            next_index += 1;
        }
        if let Some(operation) = operations.get_mut(position) {
            operation.index = next_index;
            next_index += 1;
            open.extend(completed(operation).map(|end| Reverse((end, position))));
        }
    }
}
