//! Searches for an order of the commits in which no read misses a visible write.
//!
//! A forbidden cycle rests on *premises*: orders of two commits that no read shows. One of them must
//! be false. If the graph implies all premises but one, the opposite of that one is added. If it
//! implies all of them, the model is violated. These deductions take polynomial time and come
//! first. For what they leave, the search assumes orders of writes and backjumps as `solver` does.

use super::committed::{Cause, Committed, Hop};
use super::model::{Closure, Isolation, Scope};
use super::sweep::violators;
use super::view::View;
use crate::transactions::dependencies::Kind;
use crate::transactions::history::TxnId;
use crate::transactions::solver::{Reason, Reasons};
use crate::{Budget, Halt, sort};
use std::collections::BTreeSet;

/// The estimated memory of an added edge without its reason, in bytes.
const BYTES_PER_EDGE: u64 = 300;

/// The proof that no order fits.
pub(super) struct Refutation {
    /// A forbidden cycle in one order of the versions. It has no `Cause::Commit`.
    pub(super) cycle: Vec<Hop>,
    /// For the premises of the cycle that follow from chains of reads, the cycle of the opposite order.
    pub(super) opposites: Vec<Vec<Hop>>,
    /// The transactions that contradict each other in every order, in ascending order.
    pub(super) support: Vec<TxnId>,
}

/// Returns a refutation of the model, or `None` if some order of the commits satisfies `rule`.
pub(super) fn decide(
    committed: &Committed<'_>,
    rule: Isolation,
    budget: &mut Budget<'_>,
) -> Result<Option<Refutation>, Halt> {
    let mut search = Search {
        committed,
        view: View::new(committed),
        reasons: Reasons::default(),
        assumptions: Vec::new(),
        pending: BTreeSet::new(),
        bytes: 0,
    };

    // What is visible through reads does not depend on the order, so deductions decide this part.
    let by_reads =
        Isolation { writes: Scope::Nothing, closure: rule.closure.min(Closure::Reads), ..rule };
    if violators(&mut search.view, rule, budget)?.is_empty() {
        return Ok(None);
    }

    // Three stages: deduce from the reads alone, deduce by the whole rule, and then also assume.
    for (rule, can_assume) in [(by_reads, false), (rule, false), (rule, true)] {
        if let Some(refutation) = search.run(rule, can_assume, budget)? {
            return Ok(Some(refutation));
        }
    }
    Ok(None)
}

/// An assumed order of two writes, with the edges and bytes that the search had before.
struct Assumption {
    order: Hop,
    edges: usize,
    bytes: u64,
}

struct Search<'a> {
    committed: &'a Committed<'a>,
    view: View<'a>,
    reasons: Reasons,
    assumptions: Vec<Assumption>,
    /// The transactions to examine. The earliest goes first, so that a wrong assumption shows soon.
    pending: BTreeSet<u32>,
    /// The memory of the added edges.
    bytes: u64,
}

impl Search<'_> {
    /// Resolves cycles until none is left, or until the rest needs an assumption that is not allowed.
    ///
    /// Returns a refutation if the model is violated.
    fn run(
        &mut self,
        rule: Isolation,
        can_assume: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Refutation>, Halt> {
        loop {
            self.pending.extend(violators(&mut self.view, rule, budget)?);
            let is_solved = self.pending.is_empty();
            let edges_before = self.edges();

            while let Some(reader) = self.pending.pop_first() {
                for read in self.committed.reads(reader) {
                    if let Some(cycle) = self.view.cycle(reader, read, rule, budget)?
                        && let Some(refutation) = self.resolve(&cycle, can_assume, budget)?
                    {
                        return Ok(Some(refutation));
                    }
                }
            }

            let is_stuck = edges_before == self.edges();
            let needs_assumption = is_stuck && !can_assume;
            if is_solved || needs_assumption {
                return Ok(None);
            }
        }
    }

    fn edges(&self) -> usize {
        self.view.order.graph.edges.len()
    }

    /// Adds an edge that works against a forbidden cycle, or refutes the model.
    ///
    /// If the graph implies all premises but one, the edge is the opposite of that open premise.
    /// Several open premises need an assumption, so without `can_assume` nothing is added.
    fn resolve(
        &mut self,
        cycle: &[Hop],
        can_assume: bool,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Refutation>, Halt> {
        let (mut reason, open) = self.examine_premises(cycle, budget)?;

        // The hops that the new edge stands for.
        let path = match open[..] {
            // All premises hold, so the latest assumption behind them was wrong.
            [] => {
                reason = self.reasons.trace(reason);
                budget.spend(reason.transactions.len() as u64)?;

                let Some(wrong) = reason.assumptions.pop() else {
                    return self.refutation(cycle, reason, budget).map(Some);
                };
                vec![reversed(self.withdraw(wrong))]
            }
            // This premise is always the second hop, and the rest of the cycle leads back.
            [Hop { cause: Cause::Commit, .. }] => [&cycle[2..], &cycle[..1]].concat(),
            [only] => vec![reversed(only)],
            _ if !can_assume => return Ok(None),
            _ => {
                reason = Reason { assumptions: vec![self.assumptions.len()], ..Reason::default() };
                vec![self.assume(open)]
            }
        };

        self.bytes += BYTES_PER_EDGE + 8 * (reason.path.len() + reason.transactions.len()) as u64;
        budget.hold(self.bytes)?;
        self.reasons.push(self.edges(), reason);
        self.pending.insert(cycle[0].from);

        let moved = self.view.add(path, budget)?;
        // A deduction cannot be wrong, so what it moves can wait for the next sweep.
        if can_assume {
            self.pending.extend(moved);
        }
        Ok(None)
    }

    /// Returns what a cycle rests on (its transactions, and the paths that imply its premises), and
    /// the *open* premises, which the graph does not imply.
    fn examine_premises(
        &mut self,
        cycle: &[Hop],
        budget: &mut Budget<'_>,
    ) -> Result<(Reason, Vec<Hop>), Halt> {
        let mut reason = Reason::default();
        let mut open = Vec::<Hop>::new();
        // A hop rests on both its ends, but a miss on its reader and the writer that it read from.
        for hop in cycle {
            let writer = if let Cause::Miss(read) = hop.cause { read.writer } else { hop.to };
            let ids =
                [hop.from, writer].map(|place| self.committed.transactions.get(place as usize));
            reason.transactions.extend(ids.into_iter().flatten());
            let Some(premise) = self.committed.premise(*hop) else { continue };
            match self.path(premise, budget)? {
                Some(path) => reason.path.extend(path),
                None => open.push(premise),
            }
        }
        Ok((reason, open))
    }

    /// Returns the edges by which the graph implies a premise, if it does.
    fn path(&mut self, premise: Hop, budget: &mut Budget<'_>) -> Result<Option<Vec<u32>>, Halt> {
        self.view.order.path(premise.from, premise.to, |_| true, budget)
    }

    /// Gives up the premise that is least likely: if possible, one about concurrent transactions.
    ///
    /// Only orders of writes are assumed, so that each edge stands for dependencies that a proof can
    /// show. Any other premise is given up by assuming the remaining ones.
    fn assume(&mut self, mut open: Vec<Hop>) -> Hop {
        sort::by_keys(&mut open, |hop| {
            let [from, to] =
                [hop.from, hop.to].map(|place| self.committed.transactions[place as usize]);
            let had_ended = self.committed.history.next_after[from as usize] <= to;
            let distance = self.view.position(hop.to) - self.view.position(hop.from);
            (had_ended.into(), distance.into())
        });
        let order =
            if matches!(open[0].cause, Cause::Commit) { open[1] } else { reversed(open[0]) };
        self.assumptions.push(Assumption { order, edges: self.edges(), bytes: self.bytes });
        order
    }

    /// Goes back to the graph before an assumption, and returns what was assumed.
    fn withdraw(&mut self, assumption: usize) -> Hop {
        let Assumption { order, edges, bytes } = self.assumptions[assumption];
        self.assumptions.truncate(assumption);
        self.view.order.graph.truncate(edges);
        self.reasons.truncate(edges);
        self.bytes = bytes;
        order
    }

    /// Builds the proof from a forbidden cycle whose premises all hold without an assumption.
    fn refutation(
        &mut self,
        hops: &[Hop],
        reason: Reason,
        budget: &mut Budget<'_>,
    ) -> Result<Refutation, Halt> {
        let mut cycle = hops.to_vec();
        // Only the second hop can be a bare order of commits. Replace it by the dependencies that
        // imply this order.
        if let Cause::Commit = hops[1].cause {
            let path = self.path(hops[1], budget)?.unwrap_or_default();
            let dependencies =
                path.iter().flat_map(|edge| self.view.meanings[*edge as usize].clone());
            cycle.splice(1..2, dependencies);
        }
        let opposites = self.opposite_cycles(&cycle, budget)?;
        Ok(Refutation { cycle, opposites, support: self.support(reason) })
    }

    /// Returns a cycle for each premise of `cycle` that a chain of reads implies: the opposite of
    /// the premise, followed by that chain. An edge of kind `Read` stands for a single hop.
    fn opposite_cycles(
        &mut self,
        cycle: &[Hop],
        budget: &mut Budget<'_>,
    ) -> Result<Vec<Vec<Hop>>, Halt> {
        let mut opposites = Vec::new();
        for premise in cycle.iter().filter_map(|hop| self.committed.premise(*hop)) {
            let is_read = |kind| kind == Kind::Read;
            if let Some(path) = self.view.order.path(premise.from, premise.to, is_read, budget)? {
                let reads = path.iter().map(|edge| self.view.meanings[*edge as usize][0]);
                opposites.push([reversed(premise)].into_iter().chain(reads).collect());
            }
        }
        Ok(opposites)
    }

    /// Returns the transactions of a reason and of the edges on its path, in ascending order.
    fn support(&self, reason: Reason) -> Vec<TxnId> {
        let supporting_hops =
            reason.path.iter().flat_map(|edge| &self.view.meanings[*edge as usize]);
        let ends = supporting_hops
            .flat_map(|hop| [hop.from, hop.to])
            .map(|place| self.committed.transactions[place as usize]);
        Vec::from_iter(BTreeSet::from_iter(ends.chain(reason.transactions)))
    }
}

fn reversed(hop: Hop) -> Hop {
    Hop { from: hop.to, to: hop.from, ..hop }
}
