//! Finds the write and the appends that a read shows.

use super::epochs::Epochs;
use super::timeline::{NOTHING, join, length};
use crate::budget::{Budget, Halt};
use crate::fast::zones::Zone;
use crate::hash::hash;
use std::collections::BTreeMap;

/// The score of an explanation. Lower is better.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Rank {
    /// The total weight of the reads that this explanation evicts from their epochs.
    pub(super) displaced: u64,
    /// The minimum duration of the epoch.
    length: u64,
    /// The number of appends that are added to the epoch, plus one for its write. A call of unknown
    /// outcome counts as several, because it could also be used at any later time.
    used: u64,
}

/// The write and the appends that a read may show. While an explanation is being built, its last
/// appends are missing.
#[derive(Clone, Debug)]
pub(super) struct Explanation {
    /// The epoch that the read joins.
    pub(super) epoch: u32,
    /// How many steps of the epoch are kept. A step is a write or an append, with its readers.
    pub(super) keep: usize,
    /// Whether the other readers of the kept steps are evicted.
    pub(super) is_cleared: bool,
    /// The appends that are added to the epoch, each with the length of the string after it.
    pub(super) appends: Vec<(u32, usize)>,
    /// The step of the epoch that the read joins.
    pub(super) at: usize,
    pub(super) rank: Rank,
    /// The total weight of the reads that this explanation displaces by changing their write or
    /// their appends. Conflicts between epochs are not counted here.
    taken: u64,
    /// The time constraints on the epoch so far.
    zone: Zone,
}

/// An append that can come next in an explanation.
struct NextAppend {
    append: u32,
    /// The rank of the explanation with this append, not counting conflicts between epochs.
    rank: Rank,
    /// The earliest and the latest time at which the append can take effect.
    period: (u64, u64),
}

/// The cost of using a call of unknown outcome. A completed call costs 1.
const COST_OF_UNKNOWN: u64 = 5;

impl Epochs<'_> {
    /// Returns the best explanation of a read, if one is found. Runs a beam search that keeps
    /// `width` explanations per prefix of the read's string.
    ///
    /// `salt` breaks ties between equally good explanations.
    pub(super) fn explain(
        &self,
        read: u32,
        width: usize,
        salt: u64,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Explanation>, Halt> {
        let shown = self.strings[read as usize];
        // The incomplete explanations, by the number of bytes that they explain.
        let mut partial: BTreeMap<usize, Vec<Explanation>> = BTreeMap::new();
        let mut whole = Vec::new();

        // Begin with the steps that an epoch already has.
        for epoch in self.visible_writes(read) {
            budget.spend(2)?;
            for (keep, is_cleared) in self.ways_to_join(epoch, shown) {
                budget.spend(keep as u64)?;
                match self.begin(read, epoch, keep, is_cleared) {
                    Some((begun, length)) if length < shown.len() => {
                        partial.entry(length).or_default().push(begun);
                    }
                    Some((complete, _)) => whole.push(complete),
                    None => {}
                }
            }
        }

        if whole.iter().any(|candidate| candidate.rank.displaced == 0) {
            // The read fits into an epoch without further appends.
            partial.clear();
        }

        // Then add appends, always to the explanations of the shortest prefix.
        while let Some((length, mut begun)) = partial.pop_first() {
            if length == shown.len() {
                whole.append(&mut begun);
                break;
            }
            narrow(&mut begun, width, |begun| (begun.rank, (begun.zone.last_start, 0)));
            for text in self.changes.texts.beginnings(&shown.as_bytes()[length..]) {
                let length = length + self.changes.texts.length(text);
                let longer = partial.entry(length).or_default();
                self.extend(read, &begun, (text, length), width / 2, longer, budget)?;
            }
        }

        let order = |at: usize| (whole[at].rank, hash(salt, &[at as u64]));
        let best = (0..whole.len()).min_by_key(|at| order(*at));
        Ok(best.map(|best| whole.swap_remove(best)))
    }

    /// Returns the candidates for the last write before a read, based on real time and on the
    /// prefix of the read's string.
    fn visible_writes(&self, read: u32) -> Vec<u32> {
        let shown = self.strings[read as usize].as_bytes();
        let from = self.changes.visible_from(read);
        let to = self.changes.span(read).first_end;
        let texts = self.changes.texts.beginnings(shown).map(Some).chain([None]);
        let writes = texts.flat_map(|text| self.changes.writes(text, from, to));
        let initial = (from == 0).then_some(self.strings.len() as u32 - 1);
        writes.chain(initial).collect()
    }

    /// Returns the ways in which a read of `shown` can join an epoch: how many steps to keep, and
    /// whether to evict their readers.
    fn ways_to_join(&self, epoch: u32, shown: &str) -> Vec<(usize, bool)> {
        let steps = &self.steps[epoch as usize];
        let common = steps.iter().take_while(|step| shown.starts_with(step.string)).count();
        let has_whole_string = common > 0 && steps[common - 1].string.len() == shown.len();
        let mut ways = vec![(common, false)];
        if has_whole_string && common < steps.len() {
            ways.push((steps.len(), false));
        }
        // The read may also take the write for itself and evict everything else.
        if steps.len() > 1 || !steps[0].readers.is_empty() {
            ways.push((1, true));
        }
        ways
    }

    /// Begins an explanation with the first `keep` steps of an epoch. Also returns how many bytes
    /// of the read string these steps explain. `None` if this explanation would contradict real
    /// time.
    ///
    /// With `is_cleared`, the explanation evicts the present readers of the kept steps too.
    fn begin(
        &self,
        read: u32,
        epoch: u32,
        keep: usize,
        is_cleared: bool,
    ) -> Option<(Explanation, usize)> {
        let steps = &self.steps[epoch as usize];
        let read_length = self.strings[read as usize].len();
        let span = self.changes.span(read);
        let mut zone = NOTHING;
        // The kept step whose string the read shows, if any.
        let mut at = None;
        for (place, step) in steps[..keep].iter().enumerate() {
            let mut readers = if is_cleared { NOTHING } else { step.span };
            if step.string.len() == read_length {
                readers = join(readers, span);
                at = Some(place);
            }
            // The write or append precedes its readers, and both follow all earlier steps.
            for layer in [self.changes.span(step.change), readers] {
                if layer.first_end < zone.last_start {
                    return None;
                }
                zone = join(zone, layer);
            }
        }

        // `taken` weighs the reads evicted from this epoch. `displaced` adds those of conflicting
        // epochs.
        let taken = self.weight_of(if is_cleared { steps } else { &steps[keep..] });
        let used = self.cost(epoch);
        let zone_with_read = join(zone, span);
        let displaced = taken + self.displaced(epoch, &[], zone_with_read);
        let rank = Rank { displaced, length: length(zone_with_read), used };

        let appends = Vec::new();
        let explained_bytes = if at.is_some() { read_length } else { steps[keep - 1].string.len() };
        let at = at.unwrap_or(0);
        Some((
            Explanation { epoch, keep, is_cleared, appends, at, rank, taken, zone },
            explained_bytes,
        ))
    }

    /// Adds an append of this text to each explanation. Tries at most `width` appends for each.
    ///
    /// The results explain `new_length` bytes of the read, and go to `longer`. Taking an append
    /// from another epoch displaces the reads that show it there.
    fn extend(
        &self,
        read: u32,
        begun: &[Explanation],
        (text, new_length): (u32, usize),
        width: usize,
        longer: &mut Vec<Explanation>,
        budget: &mut Budget<'_>,
    ) -> Result<(), Halt> {
        let span = self.changes.span(read);
        let from = self.changes.visible_from(read);
        let appends: Vec<(u32, u64)> = self
            .changes
            .appends(text, from, span.first_end)
            .map(|append| (append, self.weight_behind(append)))
            .collect();

        for begun in begun {
            budget.spend(1 + appends.len() as u64)?;
            let mut possible: Vec<NextAppend> = Vec::new();
            for &(append, weight) in &appends {
                possible.extend(self.as_next_append(begun, append, weight, span));
            }
            narrow(&mut possible, width, |next| (next.rank, next.period));

            for NextAppend { append, rank, .. } in possible {
                let zone = join(begun.zone, self.changes.span(append));
                // The read must not have ended before one of the calls that it shows started.
                if span.first_end < zone.last_start {
                    continue;
                }
                let mut next = Explanation { zone, taken: rank.displaced, rank, ..begun.clone() };
                next.appends.push((append, new_length));
                next.at = next.keep + next.appends.len() - 1;
                next.rank.displaced += self.displaced(next.epoch, &next.appends, join(zone, span));
                longer.push(next);
            }
        }
        Ok(())
    }

    /// Ranks `append` as the next append of the explanation `begun`. `weight` is that of the reads
    /// that show the append now. `None` if the append ended too early or is already used.
    fn as_next_append(
        &self,
        begun: &Explanation,
        append: u32,
        weight: u64,
        read_span: Zone,
    ) -> Option<NextAppend> {
        let append_span = self.changes.span(append);
        if append_span.first_end < begun.zone.last_start || self.has(begun, append) {
            return None;
        }
        let is_in_same_epoch = self.of[append as usize] == begun.epoch;
        let displaced = begun.taken + if is_in_same_epoch { 0 } else { weight };
        let length = length(join(join(begun.zone, append_span), read_span));
        let used = begun.rank.used + self.cost(append);
        let earliest = append_span.last_start.max(begun.zone.last_start);
        let period = (earliest, append_span.first_end);
        Some(NextAppend { append, rank: Rank { displaced, length, used }, period })
    }

    fn cost(&self, change: u32) -> u64 {
        if self.changes.is_answered(change) { 1 } else { COST_OF_UNKNOWN }
    }

    /// Returns whether an append is already part of an explanation.
    fn has(&self, begun: &Explanation, append: u32) -> bool {
        let kept = &self.steps[begun.epoch as usize][..begun.keep];
        begun.appends.iter().any(|(other, _)| *other == append)
            || self.of[append as usize] == begun.epoch
                && kept.iter().any(|step| step.change == append)
    }

    /// Returns the total weight of the reads that show this append.
    fn weight_behind(&self, append: u32) -> u64 {
        let steps = |(epoch, at)| &self.steps[epoch as usize][at..];
        self.position(append).map_or(0, |position| self.weight_of(steps(position)))
    }

    /// Returns the total weight of the epochs that would conflict with `epoch` if its zone were
    /// `zone`. The epochs of `appends` are not counted.
    fn displaced(&self, epoch: u32, appends: &[(u32, usize)], zone: Zone) -> u64 {
        let rivals = self.timeline.conflicts(zone, epoch);
        let others = rivals.filter(|rival| appends.iter().all(|(append, _)| append != rival));
        others.map(|rival| self.weight_of_epoch(rival)).sum()
    }
}

/// Keeps the best `width` entries. Half of them are chosen by rank. The rest are chosen by the
/// weight of the displaced reads and then by start, because more appends fit after an early start.
fn narrow<T>(all: &mut Vec<T>, width: usize, key: impl Fn(&T) -> (Rank, (u64, u64))) {
    all.sort_by_key(|candidate| key(candidate).0);
    if all.len() > width {
        all[width / 2..].sort_by_key(|candidate| {
            let (rank, start) = key(candidate);
            (rank.displaced, start)
        });
        all.truncate(width);
    }
}
