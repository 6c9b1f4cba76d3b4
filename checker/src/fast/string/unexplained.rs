//! Finds reads that are wrong regardless of the other reads.
//!
//! In a legal order, a read shows the text of the last write before it, followed by the texts of
//! the appends in between. For each write that can be the last one, real time determines which
//! appends must be in between and which can be:
//!
//! - A write cannot be the last one if another write started after it had ended, and ended before
//!   the read started.
//! - An append must be in between if it started after the write had ended, and ended before the
//!   read started.
//! - An append can be in between if it had not ended when the write started, and started before the
//!   read ended.
//!
//! The *rest* is what the read shows after the text of the write. The rest must contain the text of
//! each append that must be in between, and each letter at least as often as these texts together.
//! The rest must not contain more of any letter than the texts of all appends that can be in
//! between. Finally, the rest must be a concatenation of such texts, in an order that respects real
//! time. If no write satisfies this, the read is wrong. The initial state counts as a write that
//! ended before everything else.
//!
//! Let M be the write with the latest start among those that ended before the read started. M hides
//! everything that ended before M started. So the proof consists of the read, M, and all writes and
//! appends that ended later and started before the read ended.
//!
//! Repeated texts are no problem here, so this finds stale reads where the other algorithms
//! decline. The running time is proportional to the number of reads times the number of writes and
//! appends.

use crate::budget::{Budget, Halt};
use crate::fast::layers::Span;
use crate::specs::string::{Op, Ret, Text};
use crate::{Call, sort};

/// A write or an append.
struct Mutator<'a> {
    span: Span,
    text: &'a str,
    is_write: bool,
}

/// The writes and appends, sorted by start.
#[derive(Default)]
struct Mutators<'a> {
    answered: Vec<Mutator<'a>>,
    unknown: Vec<Mutator<'a>>,
    /// The running maximum of the ends in `answered`.
    latest_ends: Vec<u64>,
}

impl<'a> Mutators<'a> {
    fn push(&mut self, mutator: Mutator<'a>) {
        if mutator.span.answered {
            let latest_end = self.latest_ends.last().copied().unwrap_or(0);
            self.latest_ends.push(latest_end.max(mutator.span.end));
            self.answered.push(mutator);
        } else {
            self.unknown.push(mutator);
        }
    }

    /// Returns the latest start of a write that ended before the read. That write hides the initial
    /// string, and every call that had ended before this time.
    fn hidden_before(&self, read: Span) -> Option<u64> {
        let begun = &self.answered[..count_begun(&self.answered, read.end)];
        let is_earlier_write = |other: &&Mutator<'_>| other.is_write && other.span.end < read.start;
        begun.iter().rfind(is_earlier_write).map(|write| write.span.start)
    }

    /// Returns the calls that overlap the period `from..=until`.
    fn overlapping(&self, from: u64, until: u64) -> Vec<&Mutator<'a>> {
        let begun = count_begun(&self.answered, until);
        let ended = self.latest_ends.partition_point(|end| *end < from);
        let answered = &self.answered[ended.min(begun)..begun];
        let unknown = &self.unknown[..count_begun(&self.unknown, until)];
        answered.iter().chain(unknown).filter(|other| from <= other.span.end).collect()
    }
}

fn count_begun(mutators: &[Mutator<'_>], time: u64) -> usize {
    mutators.partition_point(|mutator| mutator.span.start <= time)
}

/// The number of occurrences of each byte.
type Letters = [u32; 256];

/// Returns the first read that no order of the writes and appends explains, with the calls that
/// prove this.
pub(crate) fn find(
    calls: &[Call<Text>],
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<Span>>, Halt> {
    let mut reads: Vec<(Span, &str)> = Vec::new();
    let mut mutators = Mutators::default();
    for (place, call) in calls.iter().enumerate() {
        let span = Span::new(place, call);
        match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
            (Op::Read, Some(Ret::Value(string))) => reads.push((span, string)),
            (Op::Read, _) => {}
            (Op::Write(text), _) => mutators.push(Mutator { span, text, is_write: true }),
            (Op::Append(text), _) => mutators.push(Mutator { span, text, is_write: false }),
        }
    }

    sort::by_key(&mut reads, |(span, _)| span.end);
    for (read, string) in reads {
        let hidden_before = mutators.hidden_before(read);
        let visible = mutators.overlapping(hidden_before.unwrap_or(0), read.end);
        budget.spend(1 + visible.len() as u64)?;
        // The initial string is visible only if no write certainly replaced it before the read.
        let sees_initial = hidden_before.is_none();
        if !is_explained(read, string, &visible, sees_initial, budget)? {
            return Ok(Some(visible.iter().map(|other| other.span).chain([read]).collect()));
        }
    }
    Ok(None)
}

/// Returns whether a read can show `string`, as the text of a `visible` write followed by visible
/// appends. With `sees_initial`, the empty initial string may take the place of the write.
fn is_explained(
    read: Span,
    string: &str,
    visible: &[&Mutator<'_>],
    sees_initial: bool,
    budget: &mut Budget<'_>,
) -> Result<bool, Halt> {
    let writes = visible.iter().filter(|other| other.is_write);
    // The writes that can be the last one before the read, with their texts.
    let mut last_writes: Vec<(Option<Span>, &str)> =
        writes.map(|write| (Some(write.span), write.text)).collect();
    if sees_initial {
        last_writes.push((None, ""));
    }
    for (write, text) in last_writes {
        let Some(rest) = string.strip_prefix(text) else { continue };
        // Charge the budget for searching `rest` for each text.
        budget.spend(visible.len() as u64 * (1 + rest.len() as u64 / 64))?;
        if explains(write, rest, read, visible) && is_composed(write, rest, visible, budget)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Returns whether this write can be the last one before a read that shows `rest` after the write's
/// text.
///
/// This is only a necessary condition: it compares how often each byte occurs, and looks for the
/// appends that must be shown. `write` is `None` for the initial string.
fn explains(write: Option<Span>, rest: &str, read: Span, visible: &[&Mutator<'_>]) -> bool {
    // The letters of the appends that must (`least`) and can (`most`) lie between the two calls.
    let mut least: Letters = [0; 256];
    let mut most: Letters = [0; 256];
    for append in visible.iter().filter(|other| !other.is_write) {
        let Span { start, end, .. } = append.span;
        if write.is_none_or(|write| write.start <= end) {
            count(append.text, &mut most);
        }
        if write.is_none_or(|write| write.end < start) && end < read.start {
            if !rest.contains(append.text) {
                return false;
            }
            count(append.text, &mut least);
        }
    }
    let mut shown = [0; 256];
    count(rest, &mut shown);
    (0..256).all(|letter| least[letter] <= shown[letter] && shown[letter] <= most[letter])
}

/// Returns whether appends after this write can make up `rest`. An append may be used repeatedly.
///
/// `write` is `None` for the initial string.
fn is_composed(
    write: Option<Span>,
    rest: &str,
    visible: &[&Mutator<'_>],
    budget: &mut Budget<'_>,
) -> Result<bool, Halt> {
    // For each prefix of `rest` that appends can make up, the latest start among the calls used,
    // minimized over all choices of calls. The next append must not have ended before this time.
    let mut latest: Vec<Option<u64>> = vec![None; rest.len() + 1];
    latest[0] = Some(write.map_or(0, |write| write.start));

    for length in 0..rest.len() {
        let Some(before) = latest[length] else { continue };
        budget.spend(visible.len() as u64)?;
        for append in visible.iter().filter(|other| !other.is_write) {
            let Span { start, end, .. } = append.span;
            if before <= end && rest.as_bytes()[length..].starts_with(append.text.as_bytes()) {
                let latest_with_append = before.max(start);
                let after = &mut latest[length + append.text.len()];
                *after =
                    Some(after.map_or(latest_with_append, |other| other.min(latest_with_append)));
            }
        }
    }
    Ok(latest[rest.len()].is_some())
}

fn count(text: &str, letters: &mut Letters) {
    for byte in text.bytes() {
        letters[byte as usize] += 1;
    }
}
