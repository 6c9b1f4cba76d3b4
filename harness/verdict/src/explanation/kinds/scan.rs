//! Finds the wrong answers of a key by real time alone, without a search.
//!
//! Each value that a register shows was written within some period. An answer *misses* a change if that period had
//! ended before the change began, and the change was known before the answer was asked for. Each element of a set is
//! a register that holds true or false. A counter misses a change if it shows less than is known to have been added.

use super::super::proof::{answer, has_failed, observed, written};
use super::{AnswerKind, WrongAnswer};
use crate::evidence::facts::completed;
use history::{NodeId, Operation, Outcome};
use serde_json::Value;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::rc::Rc;

/// The maximum number of a set's elements times its reads. Further elements are not examined.
const SET_LIMIT: usize = 2_000_000;

/// How many later reads of a counter are searched for a missed amount.
const COUNTER_READS: usize = 1_000;

/// Values that become known over time, folded so that any prefix can be looked up.
struct Timeline<T>(Vec<(u64, T)>);

impl<T: Copy> Timeline<T> {
    fn new(values: impl IntoIterator<Item = (u64, T)>, fold: fn(T, T) -> T) -> Self {
        let mut values = Vec::from_iter(values);
        values.sort_by_key(|(time, _)| *time);
        for place in 1..values.len() {
            values[place].1 = fold(values[place - 1].1, values[place].1);
        }
        Self(values)
    }

    fn before(&self, time: u64) -> Option<T> {
        let known = &self.0[..self.0.partition_point(|(at, _)| *at < time)];
        known.last().map(|(_, value)| *value)
    }

    fn by_end_of(&self, operation: &Operation) -> Option<T> {
        self.before(end(operation).saturating_add(1))
    }
}

/// An operation that wrote or found a value, with the period in which that value was written.
#[derive(Clone, Copy)]
struct Sighting<'a> {
    operation: &'a Operation,
    earliest: u64,
    latest: u64,
}

impl Sighting<'_> {
    /// The initial value has the period from 0 to 0. It is older even than a write that began at 0.
    fn is_older_than(&self, other: &Sighting<'_>) -> bool {
        self.latest < other.earliest || (self.latest == 0 && other.latest > 0)
    }
}

/// A change, with the answers that lack it.
pub(super) struct MissedChange<'a> {
    /// The earliest time at which the change can have been made.
    pub(super) made: u64,
    /// The misses, sorted by their starts.
    pub(super) misses: Vec<Miss<'a>>,
    /// All answered reads of the register, the element or the counter, sorted by their starts.
    pub(super) reads: Rc<[&'a Operation]>,
    pub(super) last_showings: Showings,
    /// Whether real time does not show which value is the older one. The earlier answer may be the wrong one then.
    pub(super) is_ambiguous: bool,
    /// Whether the write of the older value was in flight until after the change, and so may have been applied again.
    pub(super) may_be_undone_by_repeat: bool,
    /// Whether a failed write explains the first miss, if it took effect.
    follows_refusal: bool,
}

impl MissedChange<'_> {
    /// Returns whether the node of `miss` showed the change afterwards.
    pub(super) fn shows_again_at_node(&self, miss: &Operation) -> bool {
        self.last_showings.get(&miss.node).is_some_and(|start| *start > end(miss))
    }
}

/// An answer that lacks a change.
pub(super) struct Miss<'a> {
    pub(super) operation: &'a Operation,
    /// The operation that last made or showed the change before.
    pub(super) last_seen: &'a Operation,
    /// Where the change showed again afterwards.
    pub(super) returned: Returned,
    /// The only write of the value that the answer shows.
    pub(super) old_write: Option<&'a Operation>,
    /// Whether it showed again, and nothing else can have taken its place. In a sum, a late add can.
    pub(super) is_return_certain: bool,
}

/// Where a change showed again after a miss. A greater value is better evidence that the change is not lost.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Returned {
    Nowhere,
    /// The node that missed the change may still have lost its copy.
    AtOtherNode,
    AtSameNode,
}

impl Returned {
    /// Returns the best evidence among the `nodes` that showed a change after `miss`.
    fn of(miss: &Operation, nodes: impl IntoIterator<Item = Option<NodeId>>) -> Self {
        let place = |node| if node == miss.node { Self::AtSameNode } else { Self::AtOtherNode };
        nodes.into_iter().map(place).max().unwrap_or(Self::Nowhere)
    }
}

/// For each node, when the last operation began that showed a change, or a value that descends from it.
pub(super) type Showings = BTreeMap<Option<NodeId>, u64>;

/// What the keys that were scanned have shown.
#[derive(Default)]
pub(super) struct Scan<'a> {
    pub(super) missed: Vec<MissedChange<'a>>,
    /// The wrong answers whose kind needs no further evidence.
    pub(super) classified: Vec<WrongAnswer<'a>>,
}

/// An operation, with the value that it writes or has found.
type Access<'a> = (&'a Operation, &'a Value);

impl<'a> Scan<'a> {
    /// Scans a register. The checker has shown that `culprit` contradicts other operations.
    pub(super) fn register(
        &mut self,
        operations: &[&'a Operation],
        initial: &'a Value,
        culprit: Option<u64>,
    ) {
        let accesses = |value_of: fn(&Operation) -> Option<&Value>| {
            Vec::from_iter(
                operations.iter().filter_map(|&operation| Some((operation, value_of(operation)?))),
            )
        };
        let culprit = operations.iter().copied().find(|operation| Some(operation.index) == culprit);
        // A successful compare-and-set may instead conflict with another one.
        let known_miss = culprit.filter(|culprit| culprit.f == "read" || has_failed(culprit));
        self.cell(&accesses(written), &accesses(observed), initial, known_miss);
    }

    pub(super) fn set(&mut self, operations: &[&'a Operation], initial: &Value) {
        let presence = |is_in| if is_in { &Value::Bool(true) } else { &Value::Bool(false) };
        // Each element is scanned like a register that holds true or false, with its own writes and reads.
        let mut elements: BTreeMap<String, (&Value, Vec<_>, Vec<_>)> = BTreeMap::new();
        let mut whole_reads = Vec::new();
        for &operation in operations {
            let Operation { f, input, .. } = operation;
            if *f == "read" {
                let items = answer(operation).and_then(Value::as_array);
                whole_reads
                    .extend(items.map(|items| (operation, HashSet::<&Value>::from_iter(items))));
                continue;
            }
            let (_, writes, reads) =
                elements.entry(input.to_string()).or_insert((input, Vec::new(), Vec::new()));
            match f.as_str() {
                "contains" => reads.extend(answer(operation).map(|found| (operation, found))),
                f => writes.push((operation, presence(f == "add"))),
            }
        }

        let is_initial =
            |element: &Value| initial.as_array().is_some_and(|all| all.contains(element));
        let named = HashSet::<&Value>::from_iter(elements.values().map(|(element, ..)| *element));
        for (read, items) in &whole_reads {
            if items.iter().any(|item| !named.contains(item) && !is_initial(item)) {
                self.classify(read, AnswerKind::NeverWritten);
            }
        }

        let examined = SET_LIMIT / whole_reads.len().max(1);
        for (element, writes, mut reads) in elements.into_values().take(examined) {
            reads.extend(
                whole_reads.iter().map(|(read, items)| (*read, presence(items.contains(element)))),
            );
            self.cell(&writes, &reads, presence(is_initial(element)), None);
        }
    }

    /// Scans a counter, unless it can decrease.
    pub(super) fn counter(&mut self, operations: &[&'a Operation], initial: &Value) {
        let number = |value: &Value| i128::from(value.as_i64().unwrap_or(0));
        let (adds, mut reads): (Vec<&Operation>, Vec<_>) =
            operations.iter().copied().partition(|operation| operation.f == "add");
        if adds.iter().any(|add| number(&add.input) < 0) {
            return;
        }
        reads.retain(|read| answer(read).is_some_and(|sum| sum.is_i64() || sum.is_null()));

        // Running sums of the adds: those that may count, and the acknowledged ones by their start and by their end.
        let sums = |time: fn(&Operation) -> Option<u64>| {
            let amounts = adds.iter().filter_map(|add| Some((time(add)?, number(&add.input))));
            Timeline::new(amounts, i128::saturating_add)
        };
        let possible = sums(|add| (!has_failed(add)).then_some(add.start));
        let begun = sums(|add| answer(add).map(|_| add.start));
        let acknowledged = sums(|add| answer(add).and(add.end));

        let shown = |read: &Operation| answer(read).map_or(0, number) - number(initial);
        // What a read shows beyond the acknowledged adds comes from adds of unknown outcome, and must stay too.
        let surplus = |read: &Operation| shown(read) - begun.by_end_of(read).unwrap_or(0);
        let surpluses =
            Timeline::new(reads.iter().map(|read| (end(read), surplus(read))), i128::max);
        let highest = Timeline::new(reads.iter().map(|read| (end(read), shown(read))), i128::max);

        let answered = operations.iter().filter(|operation| answer(operation).is_some());
        let last_answers =
            Timeline::new(answered.map(|&operation| (end(operation), operation)), |_, later| later);
        let unknown_adds = adds.iter().filter(|add| add.end.is_none());
        let unknown_adds = Vec::from_iter(unknown_adds.map(|add| add.start));

        let reads: Rc<[_]> = reads.into();
        let mut missed = BTreeMap::new();
        for &read in reads.iter() {
            let owed = surpluses.before(read.start).unwrap_or(0).max(0);
            let least = acknowledged.before(read.start).unwrap_or(0) + owed;
            if shown(read) > possible.by_end_of(read).unwrap_or(0) {
                self.classify(read, AnswerKind::AppliedTwice);
            } else if shown(read) < least.max(highest.before(read.start).unwrap_or(0))
                && let Some(last_seen) = last_answers.before(read.start)
            {
                // A later add of unknown outcome could make up for the missing amount.
                let next_unknown = unknown_adds.partition_point(|start| *start < read.start);
                let until = unknown_adds.get(next_unknown).copied().unwrap_or(u64::MAX);
                let later = &reads[reads.partition_point(|other| other.start <= end(read))..];
                let later = later.iter().take(COUNTER_READS).filter(|other| end(other) < until);
                let mut showings = later.filter(|other| surplus(other) >= owed);
                let returned = Returned::of(read, showings.clone().map(|other| other.node));

                // The return is certain if a later read grew by more than the other adds can explain.
                let settled = acknowledged.before(read.start).unwrap_or(0);
                let late = |other| possible.by_end_of(other).unwrap_or(0) - settled;
                let is_return_certain =
                    showings.any(|other| shown(other) - shown(read) > late(other));

                let change = MissedChange {
                    made: last_seen.start,
                    misses: Vec::new(),
                    reads: Rc::clone(&reads),
                    last_showings: Showings::new(),
                    is_ambiguous: false,
                    may_be_undone_by_repeat: false,
                    follows_refusal: false,
                };

                // A loss makes all later sums wrong, on one node or on all. Each stale read stands alone.
                let shared_by = match returned {
                    Returned::Nowhere => (None, None),
                    Returned::AtOtherNode => (read.node, None),
                    Returned::AtSameNode => (read.node, Some(read.index)),
                };
                let change = missed.entry(shared_by).or_insert(change);
                change.misses.push(Miss {
                    operation: read,
                    last_seen,
                    returned,
                    old_write: None,
                    is_return_certain,
                });
                if returned == Returned::AtSameNode {
                    change.last_showings.insert(read.node, u64::MAX);
                }
            }
        }
        self.missed.extend(missed.into_values());
    }

    /// If the system is seen to apply failed writes, lets them explain the misses that they can. A failed delete that
    /// takes effect would otherwise look like a loss.
    pub(super) fn attribute_to_refusals(&mut self) {
        if self.classified.iter().all(|answer| answer.kind != AnswerKind::RefusedChange) {
            return;
        }
        let explained = self.missed.extract_if(.., |change| {
            let has_returned = change.misses.iter().any(|miss| miss.returned != Returned::Nowhere);
            change.follows_refusal && (change.is_ambiguous || !has_returned)
        });
        for miss in Vec::from_iter(explained.flat_map(|change| change.misses)) {
            self.classify(miss.operation, AnswerKind::RefusedChange);
        }
    }

    fn classify(&mut self, operation: &'a Operation, kind: AnswerKind) {
        self.classified.push(WrongAnswer::new(operation, kind));
    }

    /// Scans one register, or one element of a set.
    fn cell(
        &mut self,
        writes: &[Access<'a>],
        reads: &[Access<'a>],
        initial: &'a Value,
        known_miss: Option<&'a Operation>,
    ) {
        let sources = Sources::new(writes, reads, initial);
        let mut found = Vec::new();
        for &(read, value) in reads {
            match sources.sighting(read, value) {
                Some(sighting) => found.push(sighting),
                None if sources.last_refusal(read, value).is_some() => {
                    self.classify(read, AnswerKind::RefusedChange)
                }
                None => self.classify(read, AnswerKind::NeverWritten),
            }
        }
        // The value that a refused compare-and-set has found is unknown.
        let refused = known_miss.filter(|miss| has_failed(miss));
        found.extend(refused.map(|operation| Sighting { operation, earliest: 0, latest: 0 }));
        found.sort_by_key(|read| read.operation.start);
        self.find_misses(writes, reads, &found, &sources, known_miss);
    }

    /// Divides the sightings of `reads`, which are sorted by their starts, into fresh ones and misses.
    fn find_misses(
        &mut self,
        writes: &[Access<'a>],
        reads: &[Access<'a>],
        found: &[Sighting<'a>],
        sources: &Sources<'a>,
        known_miss: Option<&Operation>,
    ) {
        let newest = newest_values(writes, found, sources);
        let missed_by = |read: &Sighting<'_>| {
            let is_known = known_miss.is_some_and(|miss| miss.index == read.operation.index);
            newest
                .before(read.operation.start)
                .filter(|change| is_known || read.is_older_than(change))
        };

        let fresh = Vec::from_iter(found.iter().copied().filter(|read| missed_by(read).is_none()));
        let values: HashMap<u64, &Value> =
            reads.iter().map(|(read, value)| (read.index, *value)).collect();
        let returns = Returns::new(found, &fresh, &values, sources);
        let plain_reads = found.iter().map(|read| read.operation).filter(|read| read.f == "read");
        let plain_reads: Rc<[_]> = plain_reads.collect();

        let mut missed = BTreeMap::new();
        for sighting in found {
            let Some(change) = missed_by(sighting) else { continue };
            let read = sighting.operation;
            let old = values.get(&read.index);
            let is_ambiguous = !sighting.is_older_than(&change);
            if is_ambiguous
                && sighting.earliest == change.earliest
                && follows_doubtful_read(sighting, found)
            {
                // This read shows the newest acknowledged write, so its node has not lost that write.
                let stale = WrongAnswer::new(read, AnswerKind::StaleRead);
                self.classified.push(WrongAnswer { may_be_lost: true, ..stale });
                continue;
            }

            let refutation = old.and_then(|old| refutation(old, read, writes));
            let showings = returns.nodes_after(read, change).chain(refutation.map(|cas| cas.node));
            let repeated = old.and_then(|old| sources.only_writes.get(old));
            // If several writes have stored the old value, any of them may explain both answers.
            let is_unclear = is_ambiguous && repeated.is_none();
            let returned =
                if is_unclear { Returned::Nowhere } else { Returned::of(read, showings) };
            let given_up = repeated.and_then(|write| completed(write));

            let new_change = || MissedChange {
                made: change.earliest,
                misses: Vec::new(),
                reads: Rc::clone(&plain_reads),
                last_showings: returns
                    .last_showings
                    .get(&change.latest)
                    .cloned()
                    .unwrap_or_default(),
                is_ambiguous,
                may_be_undone_by_repeat: given_up.is_some_and(|time| time.0 > change.latest),
                follows_refusal: old
                    .and_then(|old| sources.last_refusal(read, old))
                    .is_some_and(|refusal| refusal >= change.earliest),
            };

            let is_return_certain = returned != Returned::Nowhere;
            let miss = Miss {
                operation: read,
                last_seen: change.operation,
                returned,
                old_write: repeated.copied(),
                is_return_certain,
            };
            missed
                .entry((change.earliest, is_ambiguous))
                .or_insert_with(new_change)
                .misses
                .push(miss);
        }
        self.missed.extend(missed.into_values());
    }
}

/// Returns, for any time, the last sighting of the newest value that was known by then.
fn newest_values<'a>(
    writes: &[Access<'a>],
    found: &[Sighting<'a>],
    sources: &Sources<'_>,
) -> Timeline<Sighting<'a>> {
    let acknowledged = writes.iter().filter(|(write, _)| answer(write).is_some());
    let made = acknowledged.map(|&(operation, value)| {
        let own = Sighting { operation, earliest: operation.start, latest: end(operation) };
        // The reads of a value must have the same period as its only write.
        let is_only = sources.only_writes.contains_key(value);
        sources.sighting(operation, value).filter(|_| is_only).unwrap_or(own)
    });
    let all = made.chain(found.iter().copied()).map(|sighting| (end(sighting.operation), sighting));
    Timeline::new(all, |a, b| {
        std::cmp::max_by_key(a, b, |sighting| (sighting.earliest, sighting.latest > 0))
    })
}

/// Knows when each value of a register can have been written.
struct Sources<'a> {
    /// For each value, the period of the writes that had begun by a time.
    periods: HashMap<&'a Value, Timeline<(u64, u64)>>,
    /// The write of each value that only one write can have stored.
    only_writes: HashMap<&'a Value, &'a Operation>,
    /// For each value, the last end of the failed writes that had begun by a time.
    refusals: HashMap<&'a Value, Timeline<u64>>,
}

impl<'a> Sources<'a> {
    fn new(writes: &[Access<'a>], reads: &[Access<'a>], initial: &'a Value) -> Self {
        // For each value: the start of each write, and the period in which it took effect. The initial value has 0.
        let mut periods = HashMap::from([(initial, vec![(0, (0, 0))])]);
        let mut refusals: HashMap<_, Vec<_>> = HashMap::new();
        for &(write, value) in writes {
            if has_failed(write) {
                refusals.entry(value).or_default().push((write.start, end(write)));
            } else {
                periods.entry(value).or_default().push((write.start, (write.start, end(write))));
            }
        }

        // The only write of a value had taken effect when the value was first read.
        for &(read, value) in reads {
            if let Some([(_, (earliest, latest))]) = periods.get_mut(value).map(Vec::as_mut_slice) {
                *latest = end(read).max(*earliest).min(*latest);
            }
        }

        let is_only =
            |(write, value): &&Access<'a>| !has_failed(write) && periods[value].len() == 1;
        let only_writes = writes.iter().filter(is_only).map(|&(write, value)| (value, write));
        let only_writes = only_writes.collect();
        let widen = |a: (u64, u64), b: (u64, u64)| (a.0.min(b.0), a.1.max(b.1));
        Self {
            only_writes,
            periods: periods
                .into_iter()
                .map(|(value, all)| (value, Timeline::new(all, widen)))
                .collect(),
            refusals: refusals
                .into_iter()
                .map(|(value, all)| (value, Timeline::new(all, u64::max)))
                .collect(),
        }
    }

    /// Returns `None` if no write explains that `read` has found `value`.
    fn sighting<'h>(&self, read: &'h Operation, value: &Value) -> Option<Sighting<'h>> {
        let (earliest, latest) = self.periods.get(value)?.by_end_of(read)?;
        Some(Sighting { operation: read, earliest, latest })
    }

    /// Returns the value that was replaced by `value`, with the end of its period, if only a compare-and-set can have done that.
    fn predecessor(&self, value: &Value) -> Option<(&'a Value, u64)> {
        let swap = *self.only_writes.get(value).filter(|write| write.f == "cas")?;
        let expected = swap.input.get(0)?;
        Some((expected, self.sighting(swap, expected)?.latest))
    }

    fn last_refusal(&self, read: &Operation, value: &Value) -> Option<u64> {
        self.refusals.get(value)?.by_end_of(read)
    }
}

/// Knows what the reads of a register found after a miss.
struct Returns {
    /// The showings of each value, by the end of the period in which it was written.
    last_showings: HashMap<u64, Showings>,
    /// For each node, by when the oldest value of its fresh reads had been written. The time runs backwards.
    oldest_fresh: BTreeMap<Option<NodeId>, Timeline<u64>>,
}

impl Returns {
    /// The `reads` are sorted by their starts. `values` has what each has found, by its index.
    fn new(
        reads: &[Sighting<'_>],
        fresh: &[Sighting<'_>],
        values: &HashMap<u64, &Value>,
        sources: &Sources<'_>,
    ) -> Self {
        let mut last_showings: HashMap<u64, Showings> = HashMap::new();
        for read in reads.iter().rev() {
            let Operation { index, node, start, .. } = *read.operation;
            let mut shown = values.get(&index).map(|value| (*value, read.latest));
            // A value also shows the values from which a chain of compare-and-sets has led to it.
            while let Some((value, written)) = shown {
                let Entry::Vacant(last) = last_showings.entry(written).or_default().entry(node)
                else {
                    break;
                };
                last.insert(start);
                shown = sources.predecessor(value);
            }
        }

        let mut backwards: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for read in fresh {
            let Operation { node, start, .. } = *read.operation;
            // Time runs backwards here, so that a query for earlier entries finds the later reads.
            backwards.entry(node).or_default().push((u64::MAX - start, read.latest));
        }
        let timelines =
            backwards.into_iter().map(|(node, reads)| (node, Timeline::new(reads, u64::min)));
        Self { last_showings, oldest_fresh: timelines.collect() }
    }

    /// Returns the nodes that after `miss` showed the `change`, or another current value that is older than the miss.
    fn nodes_after(
        &self,
        miss: &Operation,
        change: Sighting<'_>,
    ) -> impl Iterator<Item = Option<NodeId>> {
        let showings = self.last_showings.get(&change.latest).into_iter().flatten();
        let with_change = showings.filter(|(_, start)| **start > end(miss));
        let with_other_value = self.oldest_fresh.iter().filter(|(_, reads)| {
            reads.before(u64::MAX - end(miss)).is_some_and(|written| written < miss.start)
        });
        with_change.map(|(node, _)| *node).chain(with_other_value.map(|(node, _)| *node))
    }
}

/// Returns whether, since the value of `read` was written, an earlier read of its node found another value that only a
/// write of unknown outcome explains.
fn follows_doubtful_read(read: &Sighting<'_>, reads: &[Sighting<'_>]) -> bool {
    let between = read.latest..read.operation.start;
    let mut of_node = reads.iter().filter(|other| other.operation.node == read.operation.node);
    of_node.any(|other| other.latest == u64::MAX && between.contains(&end(other.operation)))
}

/// Returns the compare-and-set which found that `old` was gone again after `miss`, although nothing was written.
fn refutation<'a>(old: &Value, miss: &Operation, writes: &[Access<'a>]) -> Option<&'a Operation> {
    let (earlier, later) =
        writes.split_at(writes.partition_point(|(write, _)| write.start <= end(miss)));
    let ((next, _), rest) = later.split_first()?;
    let is_mismatch = matches!(&next.outcome, Outcome::Fail { error, .. } if error.as_deref() == Some(workloads::MISMATCH));
    let is_alone = rest.first().is_none_or(|(write, _)| write.start > end(next))
        && earlier.iter().rev().all(|(write, _)| end(write) < miss.start);
    (is_mismatch && next.input.get(0) == Some(old) && is_alone).then_some(next)
}

/// An operation of unknown outcome never ends.
pub(super) fn end(operation: &Operation) -> u64 {
    operation.end.unwrap_or(u64::MAX)
}
