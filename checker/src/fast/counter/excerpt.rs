//! Shortens the proof of an illegal counter history: a starting value replaces all earlier calls.
//!
//! The proof is about one read, the *late* read, and an earlier point at which the value is known.
//! That point is either another read that had ended when the late read started, or the start of the
//! late read itself. In the second case, the known value is the initial value plus all adds that
//! had ended. In addition to the known value,
//!
//! - the late read *must* count an add that started after the point and ended before the late read
//!   started;
//! - the late read *may* count an add that had not ended before the point and started before the
//!   late read ended.
//!
//! Suppose that the late read is too low: it shows less than the sum of the known value, the
//! positive amounts that it must count and the negative amounts that it may count. The proof
//! contains
//!
//! - every negative amount that the late read may count;
//! - just enough of the positive amounts that it must count for a contradiction, often none.
//!
//! *The proof is illegal on its own*: in every order of its calls, the late read would have to show
//! more than it does. *The proof is sound*: in a legal order of all calls, the late read shows the
//! known value and what was added since, which is no less than the sum above. The calls that are
//! left out do not change that. For example, the earlier read may or may not have counted a
//! positive amount that was added during it. If it did, the amount is part of the known value. If
//! not, the late read could only show more. Negating all amounts gives the proof for a read that is
//! too high.
//!
//! A read may also show a value that no sum of the adds can produce, such as 7 where all amounts
//! are even. The proof then begins at the start of that read and contains every add that the read
//! may count.

use super::reading::UNENDED;
use crate::specs::counter::{Counter, Op, Ret};
use crate::{Call, Excerpt, sort};
use std::cmp::Reverse;

/// A proof starts either from the value of an earlier read or from the sum of the earlier adds. An
/// earlier read is preferred if the proof then has at most this many adds.
const FEW_ADDS: i128 = 6;

/// An add that the late read can have counted, because the add started before that read ended.
#[derive(Clone, Copy)]
struct Add {
    place: u32,
    start: u64,
    end: u64,
    amount: i128,
}

/// A point at which the value is known: either a completed read or the start of the late read. In
/// the second case, `place` is `None`, and the value is the initial value plus all adds that had
/// ended.
#[derive(Clone, Copy)]
struct KnownValuePoint {
    place: Option<u32>,
    start: u64,
    end: u64,
    value: i128,
}

/// Returns a short proof that the last read in `proof` is wrong; see [`crate::Spec::excerpt`].
pub(crate) fn excerpt(
    initial: Counter,
    calls: &[Call<Counter>],
    proof: &[u32],
) -> Option<Excerpt<Counter>> {
    let late = proof.iter().filter_map(|place| read(calls, *place)).max_by_key(|read| read.end)?;
    let adds: Vec<Add> = (0..calls.len() as u32)
        .filter_map(|place| add(calls, place))
        .filter(|add| add.start <= late.end)
        .collect();

    let ended = adds.iter().filter(|add| add.end < late.start);
    let value = i128::from(initial.0) + ended.map(|add| add.amount).sum::<i128>();
    let start_of_late = KnownValuePoint { place: None, start: late.start, end: late.start, value };
    let reads = (0..calls.len() as u32).filter_map(|place| read(calls, place));
    let points: Vec<KnownValuePoint> =
        reads.filter(|read| read.end < late.start).chain([start_of_late]).collect();

    let (point, chosen) = match shortest_bound_proof(&adds, late, &points) {
        Some(found) => found,
        // The read is neither too low nor too high, so only divisibility can refute it.
        None => (start_of_late, indivisible(&adds, late, value)?),
    };
    let mut places: Vec<u32> =
        chosen.iter().map(|add| add.place).chain(point.place).chain(late.place).collect();
    places.sort_unstable();

    // Count the adds that the starting value replaces. Only a point that is a read has a `place`.
    let is_earlier = |add: &&Add| match point.place {
        Some(_) => add.start <= point.end,
        None => add.end < point.start,
    };
    let is_left_out = |add: &&Add| places.binary_search(&add.place).is_err();
    let earlier = adds.iter().filter(is_earlier).filter(is_left_out).count() as u64;
    let start = Counter(i64::try_from(point.value).ok()?);
    Some(Excerpt { start, calls: places, earlier })
}

/// Returns the starting point and the adds of the best proof that `late` is too low or too high.
/// `None` if no point contradicts the read.
fn shortest_bound_proof(
    adds: &[Add],
    late: KnownValuePoint,
    points: &[KnownValuePoint],
) -> Option<(KnownValuePoint, Vec<Add>)> {
    // The late read may be too low (sign 1) or too high (sign -1).
    let bounds = [1, -1].map(|sign| Bound::new(adds, late, sign));
    let mut best = None;
    for point in points {
        for bound in &bounds {
            let Some(cost) = bound.cost(point) else { continue };
            // Prefer a short proof that starts with a read: an observed value is more convincing
            // than a sum of omitted adds.
            let is_short_from_read = point.place.is_some() && cost <= FEW_ADDS;
            let rank = (!is_short_from_read, cost, Reverse(point.end));
            match best {
                Some((best_rank, _, _)) if rank >= best_rank => {}
                _ => best = Some((rank, point, bound)),
            }
        }
    }
    let (_, point, bound) = best?;
    Some((*point, bound.choose(point)))
}

fn add(calls: &[Call<Counter>], place: u32) -> Option<Add> {
    let call = &calls[place as usize];
    let Op::Add(amount) = call.op else { return None };
    let end = call.answer.as_ref().map_or(UNENDED, |answer| answer.end);
    Some(Add { place, start: call.start, end, amount: amount.into() })
}

fn read(calls: &[Call<Counter>], place: u32) -> Option<KnownValuePoint> {
    let call = &calls[place as usize];
    let answer = call.answer.as_ref()?;
    let Ret::Value(value) = answer.ret else { return None };
    Some(KnownValuePoint {
        place: Some(place),
        start: call.start,
        end: answer.end,
        value: value.into(),
    })
}

/// Computes the minimum value that the read `late` can return, or the maximum if `sign` is -1. All
/// amounts are multiplied by `sign`.
struct Bound {
    sign: i128,
    late: KnownValuePoint,
    /// The adds of negative amounts that started before the read ended, sorted by end.
    may: Vec<Add>,
    /// The adds of positive amounts that ended before the read started, sorted by start.
    must: Vec<Add>,
    /// The suffix sums of the amounts in `may`.
    may_sums: Vec<i128>,
    /// The suffix sums of the amounts in `must`.
    must_sums: Vec<i128>,
}

impl Bound {
    /// Sorts the adds into those that `late` may count and that lower its value, and those that it
    /// must count and that raise its value. A `sign` of -1 swaps lowering and raising.
    fn new(adds: &[Add], late: KnownValuePoint, sign: i128) -> Self {
        let adds = || adds.iter().map(|add| Add { amount: add.amount * sign, ..*add });
        let mut may: Vec<Add> = adds().filter(|add| add.amount < 0).collect();
        let mut must: Vec<Add> =
            adds().filter(|add| add.amount > 0 && add.end < late.start).collect();
        sort::by_key(&mut may, |add| add.end);
        must.sort_unstable_by_key(|add| add.start);
        let may_sums = suffix_sums(&may);
        let must_sums = suffix_sums(&must);
        Self { sign, late, may, must, may_sums, must_sums }
    }

    /// Returns the indices in `may` and `must` of the first adds that the read can count in
    /// addition to the value at this point.
    fn since(&self, point: &KnownValuePoint) -> [usize; 2] {
        [
            self.may.partition_point(|add| add.end < point.start),
            self.must.partition_point(|add| add.start <= point.end),
        ]
    }

    /// Returns how much the adds in `must` can sum to without contradicting the read. The result is
    /// negative if the read is wrong even without those adds.
    fn allowed(&self, point: &KnownValuePoint, may: usize) -> i128 {
        (self.late.value - point.value) * self.sign - self.may_sums[may]
    }

    /// Returns an upper bound for the number of adds in the proof. `None` if the value at this
    /// point does not contradict the read.
    fn cost(&self, point: &KnownValuePoint) -> Option<i128> {
        let [may, must] = self.since(point);
        let allowed = self.allowed(point, may);
        // Every amount is at least 1, so `allowed + 1` adds are enough to exceed `allowed`.
        let adds = (self.may.len() - may) as i128 + (allowed + 1).max(0);
        (self.must_sums[must] > allowed).then_some(adds)
    }

    /// Returns the adds that the proof needs if it begins at this point.
    fn choose(&self, point: &KnownValuePoint) -> Vec<Add> {
        // Take every lowering add that the read may count. Then take the largest adds that it must
        // count, until their sum exceeds what its value allows.
        let [first_may, first_must] = self.since(point);
        let mut allowed = self.allowed(point, first_may);
        let mut chosen = self.may[first_may..].to_vec();
        let mut must = self.must[first_must..].to_vec();
        must.sort_by_key(|add| Reverse(add.amount));
        for add in must {
            if allowed < 0 {
                break;
            }
            allowed -= add.amount;
            chosen.push(add);
        }
        chosen
    }
}

/// Returns the sum of the amounts from each index on. The amounts `[1, 2]` give `[3, 2, 0]`.
fn suffix_sums(adds: &[Add]) -> Vec<i128> {
    let mut sums = vec![0; adds.len() + 1];
    for (place, add) in adds.iter().enumerate().rev() {
        sums[place] = sums[place + 1] + add.amount;
    }
    sums
}

/// Returns the adds that the read may count on top of `value`, if their greatest common divisor
/// shows that they cannot produce the value that was read.
fn indivisible(adds: &[Add], late: KnownValuePoint, value: i128) -> Option<Vec<Add>> {
    let open: Vec<Add> = adds.iter().copied().filter(|add| add.end >= late.start).collect();
    let divisor = open.iter().fold(0, |divisor, add| common_divisor(divisor, add.amount.abs()));
    ((late.value - value).checked_rem(divisor)? != 0).then_some(open)
}

fn common_divisor(mut a: i128, mut b: i128) -> i128 {
    while b > 0 {
        (a, b) = (b, a % b);
    }
    a
}
