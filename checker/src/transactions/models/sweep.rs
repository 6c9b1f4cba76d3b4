//! Finds all transactions that miss a visible write in one order of the commits.
//!
//! A search from each stale read would take quadratic time during a long partition. So each
//! overwritten version gets one bit, which says that a transaction has seen something newer. One
//! pass over the commits hands on the bits of many versions at once.

use super::committed::Op;
use super::model::{Closure, Isolation};
use super::view::View;
use crate::{Budget, Halt};
use std::ops::Range;

/// A read that was overwritten before its transaction committed.
struct StaleRead {
    /// The position of the first write that the read missed.
    first: u32,
    reader: u32,
    read: Op,
}

/// Returns the places of the transactions that miss a visible write.
pub(super) fn violators(
    view: &mut View<'_>,
    rule: Isolation,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    let committed = view.committed;
    let mut found = Vec::new();
    let mut stale = Vec::new();
    for reader in committed.places() {
        for read in committed.reads(reader) {
            budget.spend(1)?;
            if !view.follows_dependencies(reader, rule) {
                // No chain of dependencies has to be followed, so the read is checked at once.
                if view.cycle(reader, read, rule, budget)?.is_some() {
                    found.push(reader);
                }
            } else if let Some(first) = view.between(read.key, read.writer, reader).first() {
                stale.push(StaleRead { first: view.position(*first), reader, read });
            }
        }
    }

    if !stale.is_empty() {
        found.extend(readers_that_saw_newer(view, stale, rule, budget)?);
    }
    Ok(found)
}

/// Returns the readers of those `stale` reads to which a newer version is visible through a chain
/// of dependencies.
///
/// The versions are handled in batches, with one bit each. The bit is set at the writers of newer
/// versions, handed on along the dependencies, and looked up at what each reader sees directly.
/// `bits` and `edges` identify a transaction by its position in the order of the commits.
fn readers_that_saw_newer(
    view: &View<'_>,
    mut stale: Vec<StaleRead>,
    rule: Isolation,
    budget: &mut Budget<'_>,
) -> Result<Vec<u32>, Halt> {
    let committed = view.committed;
    let mut found = Vec::new();
    let position = |place| view.position(place) as usize;
    let hops = committed.places().flat_map(|place| view.dependencies(place, rule.closure));
    let mut edges = Vec::from_iter(hops.map(|hop| (position(hop.to), position(hop.from))));
    edges.sort_unstable();

    // A version is identified by its key and the `first` write after it. Its latest reader is last.
    stale.sort_unstable_by_key(|stale| (stale.first, stale.read.key, position(stale.reader)));
    let versions =
        Vec::from_iter(stale.chunk_by(|a, b| (a.first, a.read.key) == (b.first, b.read.key)));

    let mut bits = vec![0_u128; committed.transactions.len() + 1];
    for batch in versions.chunks(u128::BITS as usize) {
        let span = mark_newer_writers(view, batch, rule.closure, &mut bits);
        hand_on_bits(&edges, &span, &mut bits, budget)?;
        for (bit, reads) in batch.iter().enumerate() {
            for &StaleRead { reader, read, .. } in *reads {
                let visible = view.directly_visible(reader, read, rule, budget)?;
                let has_seen_newer =
                    visible.iter().any(|hop| bits[position(hop.from)] >> bit & 1 == 1);
                if has_seen_newer {
                    found.push(reader);
                }
            }
        }
        bits[span].fill(0);
    }
    Ok(found)
}

/// Sets the bit of each version at the writers of newer versions. `batch` holds the sorted reads of
/// each version. Returns the positions from the first of these writers up to the last reader.
fn mark_newer_writers(
    view: &View<'_>,
    batch: &[&[StaleRead]],
    closure: Closure,
    bits: &mut [u128],
) -> Range<usize> {
    let position = |place| view.position(place) as usize;
    let reads_of_oldest_version = batch[0];
    let start = reads_of_oldest_version[0].first as usize;
    let mut end = 0;
    for (bit, reads) in batch.iter().enumerate() {
        let StaleRead { reader: last_reader, read, .. } = reads[reads.len() - 1];
        let newer = view.between(read.key, read.writer, last_reader);
        // `ww` dependencies hand the bit on to the later writers.
        let newer = if closure >= Closure::Writes { &newer[..1] } else { newer };
        for writer in newer {
            bits[position(*writer)] |= 1 << bit;
        }
        end = end.max(position(last_reader));
    }
    start..end
}

/// Gives each position in `span` the bits of its dependencies. `edges` are sorted `(to, from)` pairs.
fn hand_on_bits(
    edges: &[(usize, usize)],
    span: &Range<usize>,
    bits: &mut [u128],
    budget: &mut Budget<'_>,
) -> Result<(), Halt> {
    let start = edges.partition_point(|&(to, _)| to < span.start);
    let end = edges.partition_point(|&(to, _)| to < span.end);
    budget.spend((end - start) as u64 / 8)?;
    for &(to, from) in &edges[start..end] {
        bits[to] |= bits[from];
    }
    Ok(())
}
