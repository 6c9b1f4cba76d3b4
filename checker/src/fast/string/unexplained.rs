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

use crate::Call;
use crate::budget::{Budget, Halt};
use crate::fast::layers::Span;
use crate::sort;
use crate::specs::string::{Op, Ret, Text};

/// A write or an append.
struct Mutator<'a> {
    span: Span,
    text: &'a str,
    is_write: bool,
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
    // The writes and appends, sorted by start.
    let (mut answered, mut unknown): (Vec<Mutator<'_>>, Vec<Mutator<'_>>) = Default::default();
    // The running maximum of the ends in `answered`.
    let mut ended: Vec<u64> = Vec::new();
    for (place, call) in calls.iter().enumerate() {
        let span = Span::new(place, call);
        let (text, is_write) = match (&call.op, call.answer.as_ref().map(|answer| &answer.ret)) {
            (Op::Read, Some(Ret::Value(string))) => {
                reads.push((span, string));
                continue;
            }
            (Op::Read, _) => continue,
            (Op::Write(text), _) => (text, true),
            (Op::Append(text), _) => (text, false),
        };
        if span.answered {
            ended.push(ended.last().map_or(span.end, |last| span.end.max(*last)));
        }
        let mutators = if span.answered { &mut answered } else { &mut unknown };
        mutators.push(Mutator { span, text, is_write });
    }
    sort::by_key(&mut reads, |(span, _)| span.end);
    for (read, string) in reads {
        let count_begun =
            |all: &[Mutator<'_>]| all.partition_point(|other| other.span.start <= read.end);
        let open = &unknown[..count_begun(&unknown)];
        let begun = &answered[..count_begun(&answered)];
        // A write that ended before the read hides everything that had ended before it started.
        let is_earlier_write = |other: &&Mutator<'_>| other.is_write && other.span.end < read.start;
        let hider = begun.iter().rfind(is_earlier_write).map(|hider| hider.span.start);
        let is_visible = |other: &&Mutator<'_>| hider.is_none_or(|start| start <= other.span.end);
        let hidden = hider.map_or(0, |start| ended.partition_point(|end| *end < start));
        let visible = begun[hidden.min(begun.len())..].iter().chain(open).filter(is_visible);
        let visible: Vec<&Mutator<'_>> = visible.collect();
        budget.spend(1 + visible.len() as u64)?;
        let writes = visible.iter().filter(|other| other.is_write);
        // The writes that can be the last one before the read, with their texts.
        let mut last_writes: Vec<(Option<Span>, &str)> =
            writes.map(|write| (Some(write.span), write.text)).collect();
        if hider.is_none() {
            // The read may also have seen the empty initial string.
            last_writes.push((None, ""));
        }
        let mut is_explained = false;
        for (write, text) in last_writes {
            let Some(rest) = string.strip_prefix(text) else { continue };
            // Charge the budget for searching `rest` for each text.
            budget.spend(visible.len() as u64 * (1 + rest.len() as u64 / 64))?;
            is_explained = explains(write, rest, read, &visible)
                && is_composed(write, rest, &visible, budget)?;
            if is_explained {
                break;
            }
        }
        if !is_explained {
            return Ok(Some(visible.iter().map(|other| other.span).chain([read]).collect()));
        }
    }
    Ok(None)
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
