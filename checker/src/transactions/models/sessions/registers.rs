//! Decides whether one order of the writes to each register explains the reads of a session.
//!
//! Every write that a read must see precedes the write that it returned. Each entry of a log is a
//! helper vertex that follows all writes up to that entry, so a whole past mostly needs one edge.

use super::logs::{Logs, Past};
use super::proof::{self, Constraint};
use crate::hash::Table;
use crate::transactions::cases::Finding;
use crate::transactions::dependencies::Kind;
use crate::transactions::graph::Graph;
use crate::transactions::history::{NONE, TxnId};
use crate::transactions::models::model::Source;
use crate::transactions::solver::OrderedGraph;
use crate::{Budget, Halt};

/// The estimated memory of an edge with its cause, in bytes.
const BYTES_PER_EDGE: u64 = 150;

/// The order of the writes, as one session sees it.
pub(super) struct WriteOrder<'a> {
    logs: &'a Logs<'a>,
    order: OrderedGraph,
    /// How many edges hold for all sessions.
    common: usize,
    /// For each edge to a write: the past that precedes the write, and the reader that requires it.
    causes: Table<u32, (Past, Option<TxnId>)>,
}

impl<'a> WriteOrder<'a> {
    /// Builds a graph of the writes and the log entries, in which no two writes are ordered yet.
    /// Each entry follows its write and the previous entry of its log.
    pub(super) fn new(logs: &'a Logs<'a>) -> Self {
        let write_count = logs.writes.len();
        let entry_count = logs.indexes.len();
        let mut graph =
            Graph::new(Vec::new(), write_count + entry_count, /* is_split */ false);
        for log in logs.logs.values() {
            for entry in log {
                graph.add(entry.write, entry.number, Kind::Read, NONE);
            }
            for pair in log.windows(2) {
                graph.add(pair[0].number, pair[1].number, Kind::Process, NONE);
            }
        }
        let common = graph.edges.len();
        // The writes start in the order of the history, and each entry comes as early as it can.
        let priority = |vertex: u32| if (vertex as usize) < write_count { vertex + 1 } else { 0 };
        let order = OrderedGraph::new(graph, priority).expect("no edge leads to a write");
        Self { logs, order, common, causes: Table::default() }
    }

    /// Orders each write after the past of its own session, for all readers.
    pub(super) fn follow_sessions(
        &mut self,
        source: Source,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Finding>, Halt> {
        for write in 0..self.logs.writes.len() as u32 {
            if let Some(finding) =
                self.precede(self.logs.before(source, write), write, None, budget)?
            {
                return Ok(Some(finding));
            }
        }
        // The edges so far hold for all sessions.
        self.common = self.order.graph.edges.len();
        Ok(None)
    }

    /// Removes the edges that only the reads of the previous session required.
    pub(super) fn forget_reads(&mut self) {
        self.order.graph.truncate(self.common);
    }

    /// Records that a read returned `write`, and had to see `pasts`.
    ///
    /// Returns the first violation that this causes.
    pub(super) fn read(
        &mut self,
        reader: TxnId,
        write: u32,
        mut pasts: impl Iterator<Item = Past>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Finding>, Halt> {
        budget.hold(BYTES_PER_EDGE * self.causes.len() as u64)?;
        pasts
            .find_map(|past| self.precede(past, write, Some(reader), budget).transpose())
            .transpose()
    }

    /// Orders all other writes of a past to the same key before `write`.
    ///
    /// `reader` is the transaction that requires this order, if any. Returns a violation if the
    /// order closes a cycle.
    fn precede(
        &mut self,
        past: Past,
        write: u32,
        reader: Option<TxnId>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Finding>, Halt> {
        let entries = self.logs.entries(past, self.logs.writes[write as usize].key);
        let own_index = self.logs.index(past, write).unwrap_or(usize::MAX).min(entries.len());

        // One helper vertex stands for the entries before `write`. A later helper follows `write`
        // itself, so each later entry needs an edge from its own write.
        let helper = entries[..own_index].last().map(|entry| entry.number);
        let later_writes = entries.iter().skip(own_index + 1).map(|entry| entry.write);

        for from in later_writes.chain(helper) {
            budget.spend(1)?;
            if let Some(path) = self.order.path(write, from, |_| true, budget)? {
                let mut cycle = Vec::new();
                let mut earlier = write;
                for edge in path {
                    // An edge to a helper vertex has no cause, and is not a constraint.
                    let Some(&(past, reader)) = self.causes.get(&edge) else { continue };
                    let later = self.order.graph.edges[edge as usize].to;
                    cycle.push(Constraint { earlier, later, past, reader });
                    earlier = later;
                }
                cycle.insert(0, Constraint { earlier, later: write, past, reader });
                return Ok(Some(proof::no_order(self.logs, &cycle)));
            }

            self.causes.insert(self.order.graph.edges.len() as u32, (past, reader));
            self.order.add(from, write, Kind::Write, NONE, budget)?;
            self.order.moved.clear();
        }
        Ok(None)
    }
}
