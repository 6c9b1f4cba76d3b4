//! Looks for a proof without assumptions by saturating the graph of a small set of transactions.

use super::{Contradiction, Dependency, Solver, choice};
use crate::Halt;

impl Solver<'_, '_> {
    /// Looks for a contradiction without assumptions. This takes time in proportion to the number
    /// of reads times the number of writers, and may miss a contradiction that
    /// [`solve`](Self::solve) finds.
    pub(in crate::transactions) fn saturate(&mut self) -> Result<Option<Contradiction>, Halt> {
        let mut choices = Vec::new();
        let places = 0..self.order.graph.transactions.len() as u32;
        for (reader, other) in
            places.clone().flat_map(|one| places.clone().map(move |other| (one, other)))
        {
            for read in self.accesses.reads(reader) {
                let is_rival = other != reader && other != read.writer;
                if is_rival && self.accesses.writes(other).binary_search(&read.key).is_ok() {
                    choices.push(choice(reader, read.writer, other, read.key));
                }
            }
        }
        loop {
            let before = self.order.graph.edges.len();
            for choice in &choices {
                if self.is_certain(choice.first)? || self.is_certain(Some(choice.second))? {
                    continue;
                }
                if let Some(contradiction) = self.conclude(choice, false)? {
                    return Ok(Some(contradiction));
                }
            }
            if self.order.graph.edges.len() == before {
                return Ok(None);
            }
        }
    }

    /// Returns whether a dependency follows from what is known.
    fn is_certain(&mut self, wanted: Option<Dependency>) -> Result<bool, Halt> {
        let Some(Dependency { from, to, kind, .. }) = wanted else { return Ok(false) };
        let (from, to) = self.order.graph.ends(from, to, kind);
        Ok(self.order.path(from, to, |_| true, self.budget)?.is_some())
    }
}
