//! Gives each item a stay, by repeatedly removing a bottom from the earliest group.
//!
//! The start of the earliest group never decreases. So once the push of an item has started by that
//! time, the item remains a *candidate* for a bottom. The best candidate of a group is the one whose
//! pop ends last. If it is not a bottom, the group has none.
//!
//! A segment tree has one leaf for each item, in the order in which the cores start. A core counts
//! +1 at its own leaf, and -1 at the last leaf whose core starts before this core ends. The sum up
//! to a leaf is then the number of cores that cover the start of the next leaf. So the earliest
//! group ends where the sum first returns to zero. An item costs one query and three updates.

use super::{Item, NEVER};
use crate::fast::layers::Span;
use crate::{Budget, Halt, sort};

/// An item, with the instants of its push and its pop.
pub(super) struct Stay {
    pub(super) item: Item,
    pub(super) from: u64,
    pub(super) until: u64,
}

/// Legal instants for all calls.
pub(super) struct Nesting {
    /// The items with a core, in the order of their pushes.
    pub(super) stays: Vec<Stay>,
    /// The pops that returned null, each with its earliest possible instant.
    pub(super) nulls: Vec<(u64, Span)>,
    without_core: Vec<Item>,
}

impl Nesting {
    /// Returns the legal order.
    pub(super) fn order(&self) -> Vec<u32> {
        // The sort is stable. So at one instant, stays end from the inside out, and begin last.
        let mut calls = Vec::new();
        calls.extend(self.stays.iter().rev().map(|stay| (stay.until, stay.item.pop)));
        calls.extend(&self.nulls);
        for Item { push, pop } in &self.without_core {
            let instant = push.start.max(pop.start);
            calls.extend([(instant, *push), (instant, *pop)]);
        }
        calls.extend(self.stays.iter().map(|stay| (stay.from, stay.item.push)));

        calls.retain(|(instant, _)| *instant != NEVER);
        sort::by_key(&mut calls, |(instant, _)| *instant);
        calls.iter().map(|(_, span)| span.call).collect()
    }
}

/// Finds legal instants for the items and the pops that returned null, if there are any.
pub(super) fn nest<'a>(
    items: impl Iterator<Item = &'a Item>,
    nulls: &[Span],
    budget: &mut Budget<'_>,
) -> Result<Option<Nesting>, Halt> {
    let (with_core, without_core): (Vec<Item>, Vec<Item>) =
        items.partition(|item| item.push.end < item.pop.start);
    budget.spend((with_core.len() + without_core.len() + nulls.len()) as u64)?;
    let Some(stays) = remove_bottoms(with_core, budget)? else { return Ok(None) };

    let mut outermost: Vec<&Stay> = stays.iter().collect();
    outermost.dedup_by(|later, outer| later.from < outer.until);
    let mut timed = Vec::new();
    for &pop in nulls {
        let earlier = &outermost[..outermost.partition_point(|stay| stay.from < pop.start)];
        let instant = earlier.last().map_or(pop.start, |stay| stay.until.max(pop.start));
        if pop.end < instant {
            return Ok(None);
        }
        timed.push((instant, pop));
    }
    Ok(Some(Nesting { stays, nulls: timed, without_core }))
}

/// Returns the stays in the order of their pushes, or `None` if some group has no bottom.
fn remove_bottoms(
    mut items: Vec<Item>,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<Stay>>, Halt> {
    sort::by_key(&mut items, |item| item.push.end);
    let mut by_push_start: Vec<usize> = (0..items.len()).collect();
    sort::by_key(&mut by_push_start, |&leaf| items[leaf].push.start);
    let mut waiting = by_push_start.into_iter().peekable();

    let core_starts: Vec<u64> = items.iter().map(|item| item.push.end).collect();
    let last_leaf = |item: &Item| core_starts.partition_point(|&start| start < item.pop.start) - 1;
    let last_leaves: Vec<usize> = items.iter().map(last_leaf).collect();
    let mut tree = Tree::new(&items, &last_leaves);

    let mut stays = Vec::with_capacity(items.len());
    let mut is_removed = vec![false; items.len()];
    for (first, &from) in core_starts.iter().enumerate() {
        while let Some(leaf) = waiting.next_if(|&leaf| items[leaf].push.start <= from) {
            tree.update(leaf, |node| node.candidate = (items[leaf].pop.end, leaf as u32));
        }

        while !is_removed[first] {
            budget.spend(4)?;
            let Node { core_end: until, candidate: (pop_end, bottom), .. } = tree.group(first);
            if pop_end < until {
                return Ok(None);
            }

            let bottom = bottom as usize;
            tree.update(bottom, |node| *node = Node { sum: node.sum - 1, ..Node::default() });
            tree.update(last_leaves[bottom], |node| node.sum += 1);
            is_removed[bottom] = true;
            stays.push(Stay { item: items[bottom], from, until });
        }
    }
    Ok(Some(stays))
}

/// A summary of the remaining items in a range of leaves.
#[derive(Clone, Copy, Default)]
struct Node {
    sum: i32,
    /// The lowest sum of a non-empty prefix of the range.
    lowest_sum: i32,
    /// The latest end of a core.
    core_end: u64,
    /// When the pop of the best candidate ends, and its leaf. Zero if there is no candidate.
    candidate: (u64, u32),
}

impl Node {
    fn followed_by(self, next: Self) -> Self {
        Self {
            sum: self.sum + next.sum,
            lowest_sum: self.lowest_sum.min(self.sum + next.lowest_sum),
            core_end: self.core_end.max(next.core_end),
            candidate: self.candidate.max(next.candidate),
        }
    }
}

/// A segment tree. Node `n` has the children `2n` and `2n + 1`, and the second half are the leaves.
struct Tree(Vec<Node>);

impl Tree {
    fn new(items: &[Item], last_leaves: &[usize]) -> Self {
        let width = items.len().next_power_of_two();
        let mut nodes = vec![Node::default(); 2 * width];
        for (leaf, item) in items.iter().enumerate() {
            nodes[width + last_leaves[leaf]].sum -= 1;
            let node = &mut nodes[width + leaf];
            node.sum += 1;
            node.lowest_sum = node.sum;
            node.core_end = item.pop.start;
        }
        for at in (1..width).rev() {
            nodes[at] = nodes[2 * at].followed_by(nodes[2 * at + 1]);
        }
        Self(nodes)
    }

    fn update(&mut self, leaf: usize, change: impl FnOnce(&mut Node)) {
        let nodes = &mut self.0;
        let mut at = nodes.len() / 2 + leaf;
        change(&mut nodes[at]);
        nodes[at].lowest_sum = nodes[at].sum;
        while at > 1 {
            at /= 2;
            nodes[at] = nodes[2 * at].followed_by(nodes[2 * at + 1]);
        }
    }

    /// Returns the summary of the earliest group. `first` is the first leaf that has an item.
    fn group(&self, first: usize) -> Node {
        let width = self.0.len() / 2;
        let mut group = Node { lowest_sum: i32::MAX, ..Node::default() };
        let mut at = width + first;
        loop {
            let longer = group.followed_by(self.0[at]);
            if longer.lowest_sum > 0 {
                group = longer;
                // Go to the largest node that starts where this one ends.
                at = (at + 1) >> at.trailing_ones();
            } else if at < width {
                at *= 2;
            } else {
                return longer;
            }
        }
    }
}
