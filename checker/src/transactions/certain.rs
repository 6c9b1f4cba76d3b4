//! The dependencies that hold in every order of the versions: reads, process order and real time.

use super::accesses::{Accesses, INITIAL};
use super::dependencies::Kind;
use super::graph::Graph;
use super::history::{History, NONE, TxnId};
use super::level::{Isolation, Level, Order};

/// Returns the graph of `transactions` with the process order and real time that a level keeps.
pub(super) fn ordered(history: &History, transactions: &[TxnId], level: Level) -> Graph {
    with_reads(history, transactions, None, level)
}

/// Returns the same graph as [`ordered`], with a `wr` edge for each read in `accesses`.
///
/// Transactions are numbered by their index in `transactions`. The graph has process order and real
/// time if `level` requires them.
pub(super) fn with_reads(
    history: &History,
    transactions: &[TxnId],
    accesses: Option<&Accesses>,
    level: Level,
) -> Graph {
    let count = transactions.len() as u32;
    let has_real_time = level.order() == Order::RealTime;
    let helper_vertices = if has_real_time { count as usize } else { 0 };
    let splits_start_and_commit = level.isolation() == Isolation::Snapshot;
    let mut graph = Graph::new(transactions.to_vec(), helper_vertices, splits_start_and_commit);

    for (place, txn) in (0..count).zip(transactions) {
        for read in accesses.map_or(&[][..], |accesses| accesses.reads(place)) {
            // A read of the initial state or of the transaction's own write depends on no other transaction.
            if read.writer != INITIAL && read.writer != place {
                graph.connect(read.writer, place, Kind::Read, read.key);
            }
        }

        if level.order() >= Order::Process
            && let Some(next) = next_in_process(history, transactions, *txn)
        {
            graph.connect(place, next, Kind::Process, NONE);
        }

        if has_real_time {
            let end = history.next_after[*txn as usize];
            let first_after_end = transactions.partition_point(|txn| *txn < end) as u32;
            add_real_time(&mut graph, place, first_after_end);
        }
    }
    graph
}

/// Adds the real-time edges of the transaction at `place`. The transactions from `first_after_end`
/// on began after it had ended.
///
/// A *moment* is a helper vertex just before a transaction began. A transaction precedes the first
/// moment after its end, and a moment precedes its transaction and the next moment.
fn add_real_time(graph: &mut Graph, place: u32, first_after_end: u32) {
    let count = graph.transactions.len() as u32;
    let moment_before = |place: u32| count + place;
    if first_after_end < count {
        graph.connect(place, moment_before(first_after_end), Kind::RealTime, NONE);
    }
    graph.connect(moment_before(place), place, Kind::RealTime, NONE);
    if place + 1 < count {
        graph.connect(moment_before(place), moment_before(place + 1), Kind::RealTime, NONE);
    }
}

/// Returns the graph for snapshot isolation in a store that commits in the order of processes and
/// of real time, but whose snapshots may be of any age.
pub(super) fn with_ordered_commits(
    history: &History,
    transactions: &[TxnId],
    accesses: &Accesses,
) -> Graph {
    let strong = with_reads(history, transactions, Some(accesses), Level::StrongSnapshotIsolation);
    let mut graph = Graph::new(transactions.to_vec(), transactions.len(), /* is_split */ true);
    // Both graphs begin with the edges from each start to its commit.
    for edge in &strong.edges[graph.edges.len()..] {
        // Process and real-time edges now end at the commit. Its vertex is the transaction's place.
        let commit = if edge.kind == Kind::Read { None } else { strong.place(edge.to) };
        graph.add(edge.from, commit.unwrap_or(edge.to), edge.kind, edge.key);
    }
    graph
}

/// Returns the index in `transactions` of the next transaction of a process.
fn next_in_process(history: &History, transactions: &[TxnId], txn: TxnId) -> Option<u32> {
    let mut next = history.next_in_process[txn as usize];
    while next != NONE {
        if let Ok(place) = transactions.binary_search(&next) {
            return Some(place as u32);
        }
        next = history.next_in_process[next as usize];
    }
    None
}
