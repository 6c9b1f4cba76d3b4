//! Looks for a legal order of the calls of a set, by alternately choosing when each read takes
//! effect and when each element is in the set.
//!
//! If the moment of each read is known, the elements are independent: each element gets *phases*,
//! in which it is in the set or out of it, that agree with as many reads as possible
//! ([`find_changes`]). If the phases of all elements are known, the reads are independent: each
//! read moves to the moment, between its start and its end, at which the fewest elements differ
//! from what it shows. After a few rounds, the reads and the elements usually agree. A read or an
//! element that keeps disagreeing gains weight. If an element changes more often than its adds and
//! removes allow, the price of those calls rises in the next round.
//!
//! Any order found this way is replayed before it is reported. If none is found, the history may
//! still be legal. The algorithm then looks among the elements that still disagree for a proof that
//! no order exists ([`Refuter`]).

use super::history::{CallKind, SetHistory};
use super::phases::{Change, ReadRun, ReadTimes, Requirement, Time, assign, find_changes};
use super::random::Random;
use super::refute::Refuter;
use crate::budget::{Budget, Halt};

/// The result of the search.
#[derive(Debug)]
pub(super) enum FitResult {
    /// An order of the calls, by index.
    Order(Vec<u32>),
    /// Calls that are illegal on their own, by index.
    Illegal(Vec<u32>),
    Nothing,
}

/// The base limit on rounds.
const LEAST_ROUNDS: usize = 40;
/// The limit on rounds grows by one for every this many calls.
const CALLS_PER_ROUND: usize = 8;
/// The highest round limit, before `EXTENSION` applies.
const MOST_ROUNDS: usize = 600;
/// If the search reaches the limit on rounds without an order or a proof, the limit is multiplied
/// by this factor.
const EXTENSION: usize = 4;
/// A reset caps prices at this value. Resetting them to zero would let scarce calls be overused
/// again.
const KEPT_PRICE: u32 = 200;
/// The round in which to look for a counterexample among the elements that disagree with some read.
const PROOF_ROUND: usize = 15;
/// After this many rounds, the search moves only some of the reads at a time.
const ROUNDS_MOVING_ALL_READS: usize = 30;
/// A history is small if its number of reads times its number of elements is at most this.
const SMALL_HISTORY: usize = 100_000;
/// In a small history, the round in which to look for a counterexample among all elements.
const PROOF_ROUND_IF_SMALL: usize = 2;
/// How often to reset the weights and prices, in rounds, in case the search is stuck in a local
/// minimum.
const ROUNDS_PER_RESET: usize = 100;
/// The initial weight of an element. When the search chooses the moment of a read, each element
/// that disagrees with the read costs its weight.
const ELEMENT_WEIGHT: i64 = 4;
/// The initial weight of a read. When the search chooses the phases of an element, each read that
/// disagrees with the element costs its weight.
const READ_WEIGHT: u64 = 1_000;

/// A read. It is assumed to take effect at the time `at`.
struct Read {
    start: Time,
    end: Time,
    at: Time,
    /// The number of elements that differ from what the read shows.
    wrong: u32,
    /// The penalty for an element whose phases disagree with this read.
    weight: u64,
}

/// The calls on one element, and the times at which the element is assumed to be in the set.
struct Element {
    requirements: Vec<Requirement>,
    changes: Vec<Change>,
    /// The add or remove that makes each change. `None` if there are too few adds and removes.
    assigned: Option<Vec<u32>>,
    /// The runs of consecutive reads that agree on whether the element is in the set.
    runs: Vec<ReadRun>,
    /// The cost of moving a read to a moment at which it disagrees with this element.
    weight: i64,
}

impl Element {
    fn new() -> Self {
        Self {
            requirements: Vec::new(),
            changes: Vec::new(),
            assigned: None,
            runs: Vec::new(),
            weight: ELEMENT_WEIGHT,
        }
    }

    /// Returns when a call that changes nothing takes effect: at its start if the element is then
    /// in the required state, and otherwise at the next change. `initial` says whether the element
    /// is in the set initially.
    fn moment_of(&self, requirement: &Requirement, initial: bool) -> Time {
        let next = self.changes.partition_point(|change| change.at <= requirement.start);
        let state_at_start = if next == 0 { initial } else { self.changes[next - 1].value };
        match self.changes.get(next) {
            Some(change) if state_at_start != requirement.value => change.at,
            _ => requirement.start,
        }
    }

    /// Returns how many reads disagree with the phases of the element, and increments
    /// [`Read::wrong`] for each. `order` and `read_times` list the reads by their moments.
    fn mark_wrong_reads(
        &self,
        initial: bool,
        reads: &mut [Read],
        order: &[u32],
        read_times: &ReadTimes,
    ) -> i64 {
        let mut value = initial;
        let mut since = 0;
        let mut run_index = 0;
        let mut wrong_reads = 0;

        // Each pass covers one phase: the reads `since..until`, which should all show `value`.
        for phase in 0..=self.changes.len() {
            let change = self.changes.get(phase);
            let until = match change {
                Some(change) => read_times.at.partition_point(|at| *at < change.at),
                None => read_times.at.len(),
            } as u32;

            // A run is a range of consecutive reads that agree on whether the element is in the
            // set.
            while let Some(current_run) = self.runs.get(run_index) {
                if current_run.value != value {
                    for place in current_run.from.max(since)..current_run.until.min(until) {
                        reads[order[place as usize] as usize].wrong += 1;
                        wrong_reads += 1;
                    }
                }
                if current_run.until > until {
                    break;
                }
                run_index += 1;
            }

            since = until;
            value = change.is_some_and(|change| change.value);
        }
        wrong_reads
    }
}

/// A moment at which an element is added or removed.
#[derive(Clone, Copy)]
struct ElementChange {
    at: Time,
    element: u32,
    is_added: bool,
}

/// Returns the distinct starts and ends of all calls, ascending.
fn distinct_times(history: &SetHistory, budget: &mut Budget<'_>) -> Result<Vec<u64>, Halt> {
    let mut times: Vec<u64> = Vec::with_capacity(2 * history.calls.len());
    for call in &history.calls {
        times.push(call.span.start);
        times.extend(call.span.answered.then_some(call.span.end));
    }
    budget.spend(times.len() as u64)?;
    times.sort_unstable();
    times.dedup();
    Ok(times)
}

struct OrderFitter<'a> {
    history: &'a SetHistory,
    random: Random,
    elements: Vec<Element>,
    reads: Vec<Read>,
    /// The reads, sorted by the time at which they are assumed to take effect.
    order: Vec<u32>,
    read_times: ReadTimes,
}

/// Looks for a legal order, and for a proof that there is none.
pub(super) fn fit(history: &SetHistory, budget: &mut Budget<'_>) -> Result<FitResult, Halt> {
    let mut fitter = OrderFitter::new(history, budget)?;
    let is_small = fitter.reads.len() * fitter.elements.len() <= SMALL_HISTORY;
    let rounds = (LEAST_ROUNDS + history.calls.len() / CALLS_PER_ROUND).min(MOST_ROUNDS);
    let all_elements: Vec<u32> = (0..fitter.elements.len() as u32).collect();
    let mut disagreeing = all_elements.clone();

    for round in 1..=rounds * EXTENSION {
        fitter.sort(budget)?;
        fitter.find_runs(budget)?;
        for &element in &disagreeing {
            if !fitter.choose_changes(element, budget)? {
                let proof = fitter.refuter().of_element(element, budget)?;
                return Ok(proof.map_or(FitResult::Nothing, FitResult::Illegal));
            }
        }

        disagreeing = fitter.find_disagreeing(budget)?;
        if disagreeing.is_empty() {
            return Ok(FitResult::Order(fitter.order_calls()));
        }

        // Only two rounds try to refute these elements: an early one and round `rounds`.
        let suspects = match round {
            PROOF_ROUND_IF_SMALL if is_small => &all_elements,
            PROOF_ROUND if !is_small => &disagreeing,
            _ if round == rounds => &all_elements,
            _ => &[][..],
        };
        for &element in suspects {
            if let Some(proof) = fitter.refuter().of_element(element, budget)? {
                return Ok(FitResult::Illegal(proof));
            }
        }

        if round % ROUNDS_PER_RESET == 0 {
            fitter.reset_weights();
        }
        let shakes_up = round > ROUNDS_MOVING_ALL_READS;
        fitter.move_reads(shakes_up, budget)?;
    }
    Ok(FitResult::Nothing)
}

impl<'a> OrderFitter<'a> {
    /// Converts the times to ranks (see [`Time`]), groups the calls by element, and assumes that
    /// each read takes effect halfway between its start and its end.
    fn new(history: &'a SetHistory, budget: &mut Budget<'_>) -> Result<Self, Halt> {
        let times = distinct_times(history, budget)?;
        let rank = |time: u64| times.partition_point(|other| *other < time) as Time;
        let after_all_times = times.len() as Time + 1.0;

        let mut elements: Vec<Element> = history.initial.iter().map(|_| Element::new()).collect();
        let mut reads = Vec::with_capacity(history.reads.len());
        for (place, call) in (0..).zip(&history.calls) {
            budget.spend(1)?;
            let answered = call.span.answered;
            let start = rank(call.span.start);
            // The half makes calls overlap if they share a time.
            let end = if answered { rank(call.span.end) + 0.5 } else { after_all_times };

            let (element, value) = match call.kind {
                CallKind::Change { element, value } | CallKind::Contains { element, value } => {
                    (element, value)
                }
                CallKind::Read { .. } => {
                    let at = start + (end - start) / 2.0;
                    reads.push(Read { start, end, at, wrong: 0, weight: READ_WEIGHT });
                    continue;
                }
            };
            let changes = matches!(call.kind, CallKind::Change { .. });
            let requirement =
                Requirement { start, end, answered, value, changes, call: place, price: 0 };
            elements[element as usize].requirements.push(requirement);
        }

        let order = (0..reads.len() as u32).collect();
        let random = Random::new(1);
        let read_times = ReadTimes::default();
        Ok(Self { history, random, elements, reads, order, read_times })
    }

    fn refuter(&self) -> Refuter<'_> {
        let requirements =
            self.elements.iter().map(|element| element.requirements.as_slice()).collect();
        let reads = self.reads.iter().map(|read| (read.start, read.end)).collect();
        Refuter::new(self.history, requirements, reads)
    }

    /// Sorts the reads by the time at which they are assumed to take effect.
    fn sort(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        budget.spend(self.order.len() as u64)?;
        let Self { order, reads, read_times, .. } = self;
        order.sort_by(|a, b| reads[*a as usize].at.total_cmp(&reads[*b as usize].at));
        read_times.at.clear();
        read_times.at.extend(order.iter().map(|read| reads[*read as usize].at));
        // `costs` holds the prefix sums of the weights, in the new order.
        read_times.costs.clear();
        read_times.costs.push(0);
        let mut sum = 0;
        for read in order {
            sum += reads[*read as usize].weight;
            read_times.costs.push(sum);
        }
        Ok(())
    }

    /// Finds, for each element, the runs of consecutive reads that agree on whether it is in the
    /// set.
    fn find_runs(&mut self, budget: &mut Budget<'_>) -> Result<(), Halt> {
        let Self { history, elements, order, .. } = self;
        elements.iter_mut().for_each(|element| element.runs.clear());

        // For each element, the start of the current run, and whether its reads show the element.
        let mut current_runs = vec![(0, false); elements.len()];
        let mut shown_before: &[u32] = &[];
        for (place, read) in (0..).zip(order.iter()) {
            let shown = history.shown(*read);
            budget.spend(1 + shown.len() as u64 / 4)?;

            // Merge the two sorted lists. An element that is in only one of them begins a new run.
            let mut old_index = 0;
            let mut new_index = 0;
            while old_index < shown_before.len() || new_index < shown.len() {
                let old = shown_before.get(old_index).copied().unwrap_or(u32::MAX);
                let new = shown.get(new_index).copied().unwrap_or(u32::MAX);
                old_index += usize::from(old <= new);
                new_index += usize::from(new <= old);
                if old != new {
                    let element = old.min(new) as usize;
                    let (from, value) = current_runs[element];
                    elements[element].runs.push(ReadRun { value, from, until: place });
                    current_runs[element] = (place, !value);
                }
            }
            shown_before = shown;
        }

        let until = order.len() as u32;
        for (element, (from, value)) in elements.iter_mut().zip(current_runs) {
            element.runs.push(ReadRun { value, from, until });
        }
        Ok(())
    }

    /// Chooses when an element is in the set. Returns false if no choice fits the calls on the
    /// element.
    fn choose_changes(&mut self, element: u32, budget: &mut Budget<'_>) -> Result<bool, Halt> {
        let initial = self.history.initial[element as usize];
        let Element { requirements, changes, assigned, runs, .. } =
            &mut self.elements[element as usize];
        budget.spend((2 * requirements.len() + runs.len()) as u64)?;
        let found = find_changes(initial, requirements, runs, &self.read_times, &mut self.random);
        let Ok(found) = found else { return Ok(false) };
        *assigned = assign(requirements, &found);
        *changes = found;
        Ok(true)
    }

    /// Returns the elements that some read contradicts, or that change more often than their calls
    /// allow. Also counts the wrong elements of each read, and raises the weight of each element
    /// by the number of reads that contradict it.
    fn find_disagreeing(&mut self, budget: &mut Budget<'_>) -> Result<Vec<u32>, Halt> {
        let Self { history, elements, reads, order, read_times, .. } = self;
        reads.iter_mut().for_each(|read| read.wrong = 0);
        let mut disagreeing = Vec::new();
        for (number, element) in (0..).zip(elements) {
            budget.spend((1 + element.changes.len() + element.runs.len()) as u64)?;
            let initial = history.initial[number as usize];
            let wrong_reads = element.mark_wrong_reads(initial, reads, order, read_times);
            budget.spend(wrong_reads as u64)?;
            element.weight += wrong_reads;
            if wrong_reads > 0 || element.assigned.is_none() {
                disagreeing.push(number);
            }
        }
        Ok(disagreeing)
    }

    /// Resets the weights of all reads and elements, and lowers the prices of all calls.
    fn reset_weights(&mut self) {
        self.reads.iter_mut().for_each(|read| read.weight = READ_WEIGHT);
        for element in &mut self.elements {
            element.weight = ELEMENT_WEIGHT;
            element
                .requirements
                .iter_mut()
                .for_each(|requirement| requirement.price = requirement.price.min(KEPT_PRICE));
        }
    }

    /// Raises the weight of each read that disagrees with some element, and moves it to the moment
    /// where the fewest elements disagree. With `shakes_up`, only about half of those reads move,
    /// but so do all reads that agree, which would otherwise pin the phases of the elements.
    fn move_reads(&mut self, shakes_up: bool, budget: &mut Budget<'_>) -> Result<(), Halt> {
        let mut changes: Vec<ElementChange> = Vec::new();
        for (element, of_element) in (0..).zip(&self.elements) {
            for change in &of_element.changes {
                changes.push(ElementChange { at: change.at, element, is_added: change.value });
            }
        }
        budget.spend(changes.len() as u64)?;
        changes.sort_by(|a, b| a.at.total_cmp(&b.at));
        for read in 0..self.reads.len() as u32 {
            let is_wrong = self.reads[read as usize].wrong > 0;
            if is_wrong {
                self.reads[read as usize].weight += READ_WEIGHT;
            }
            let moves = if shakes_up { !is_wrong || self.random.below(2) == 0 } else { is_wrong };
            if moves {
                self.reads[read as usize].at = self.best_time(read, &changes, budget)?;
            }
        }
        Ok(())
    }

    /// Returns a new moment for a read, at which the elements that disagree with it have the lowest
    /// total weight.
    ///
    /// `changes` is sorted by time. Costs are relative to the read's present moment, from which the
    /// function scans forwards and then backwards.
    fn best_time(
        &mut self,
        read: u32,
        changes: &[ElementChange],
        budget: &mut Budget<'_>,
    ) -> Result<Time, Halt> {
        let Self { history, random, elements, reads, .. } = self;
        let Read { start, end, at, .. } = reads[read as usize];
        // The changes `first..later` happen during the read, and those from `here` on follow `at`.
        let here = changes.partition_point(|change| change.at < at);
        let later = here + changes[here..].partition_point(|change| change.at < end);
        let first = changes.partition_point(|change| change.at <= start);
        budget.spend((later - first.min(here)) as u64)?;

        let mut best_rank = (i64::MAX, 0);
        let mut best_time = at;
        let mut consider = |cost_change: i64, from: Time, until: Time| {
            let from = from.max(start);
            let until = until.min(end);
            let tie_breaker = random.below(1 << 20);
            let time = from + (until - from) * random.fraction();
            if (cost_change, tie_breaker) < best_rank {
                best_rank = (cost_change, tie_breaker);
                best_time = time;
            }
        };

        // How much the cost changes if the read moves past a change of an element.
        let cost_change = |change: ElementChange| {
            let weight = elements[change.element as usize].weight;
            let agrees_afterwards = history.shows(read, change.element) == change.is_added;
            if agrees_afterwards { -weight } else { weight }
        };

        // Interval n lies between the changes n - 1 and n.
        let start_of =
            |interval: usize| if interval == 0 { start } else { changes[interval - 1].at };
        let end_of = |interval: usize| changes.get(interval).map_or(end, |change| change.at);

        // Also try another moment in the current interval. The cost is the same, but different
        // calls may be open then.
        consider(0, start_of(here), end_of(here));
        let mut total_change = 0;
        for (place, &change) in (here..).zip(&changes[here..later]) {
            total_change += cost_change(change);
            consider(total_change, start_of(place + 1), end_of(place + 1));
        }

        total_change = 0;
        for place in (first..here).rev() {
            total_change -= cost_change(changes[place]);
            consider(total_change, start_of(place), end_of(place));
        }
        Ok(best_time)
    }

    /// Returns the calls in the order in which they take effect.
    fn order_calls(&self) -> Vec<u32> {
        struct PlacedCall {
            at: Time,
            /// At the same moment, a change comes before the calls that need it.
            is_after_changes: bool,
            call: u32,
        }

        let mut placed = Vec::with_capacity(self.history.calls.len());
        for (read, &call) in self.reads.iter().zip(&self.history.reads) {
            placed.push(PlacedCall { at: read.at, is_after_changes: false, call });
        }

        for (element, initial) in self.elements.iter().zip(&self.history.initial) {
            let Element { requirements, changes, .. } = element;
            let mut used = vec![false; requirements.len()];
            for (change, place) in changes.iter().zip(element.assigned.iter().flatten()) {
                used[*place as usize] = true;
                let call = requirements[*place as usize].call;
                placed.push(PlacedCall { at: change.at, is_after_changes: false, call });
            }

            // An answered call that changed nothing needs a moment too. An unanswered one is left out.
            for (requirement, used) in requirements.iter().zip(used) {
                if used || !requirement.answered {
                    continue;
                }
                let at = element.moment_of(requirement, *initial);
                placed.push(PlacedCall { at, is_after_changes: true, call: requirement.call });
            }
        }

        placed.sort_by(|a, b| {
            a.at.total_cmp(&b.at).then(a.is_after_changes.cmp(&b.is_after_changes))
        });
        placed.iter().map(|placed| self.history.calls[placed.call as usize].span.call).collect()
    }
}
