//! Finds reads that are wrong no matter how the string is split into texts.

use super::{Append, Read};
use crate::budget::{Budget, Halt};
use crate::fast::layers::{LayerOrderResult, LayeredCall, Span, arrange};
use crate::fast::string::texts::Texts;

/// Returns the longest string that was read, or a counterexample. `reads` is sorted by end.
pub(super) fn find<'a>(
    texts: &Texts<'_>,
    appends: &[Append],
    reads: &[Read<'a>],
    budget: &mut Budget<'_>,
) -> Result<Result<&'a str, Vec<Span>>, Halt> {
    let mut longest: Option<Read<'a>> = None;
    for &read in reads {
        budget.spend(1 + read.string.len() as u64 / 8)?;
        match longest {
            Some(longest) if longest.string.starts_with(read.string) => {}
            Some(shorter) if !read.string.starts_with(shorter.string) => {
                return Ok(Err(with_appends(appends, &[shorter, read])));
            }
            _ => longest = Some(read),
        }
    }

    let placed =
        reads.iter().map(|read| LayeredCall { layer: read.string.len() as u64, span: read.span });
    if let LayerOrderResult::Conflict { early, late } = arrange(placed.collect(), budget)? {
        // One read ended before the other started, but shows the longer string.
        let both = reads.iter().filter(|read| [early.span, late.span].contains(&read.span));
        return Ok(Err(with_appends(appends, &both.copied().collect::<Vec<Read<'_>>>())));
    }

    if let Some(calls) = wrong_length(texts, appends, reads, budget)? {
        return Ok(Err(calls));
    }
    Ok(Ok(longest.map_or("", |longest| longest.string)))
}

/// Returns these reads and all appends that they may show.
fn with_appends(appends: &[Append], reads: &[Read<'_>]) -> Vec<Span> {
    let last = reads.iter().map(|read| read.span.end).max().unwrap_or(0);
    let shown = appends.iter().map(|append| append.span).filter(|span| span.start <= last);
    shown.chain(reads.iter().map(|read| read.span)).collect()
}

/// Finds a read with an impossible length, and returns it with the appends that prove this. The
/// lower bound is the total length of the appends that had ended when the read started. The upper
/// bound is the total length of those that had started when the read ended.
fn wrong_length(
    texts: &Texts<'_>,
    appends: &[Append],
    reads: &[Read<'_>],
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<Span>>, Halt> {
    budget.spend(4 * (appends.len() + reads.len()) as u64)?;
    let begun = AppendedBytes::new(texts, appends, |span| span.start);
    let ended = AppendedBytes::new(texts, appends, |span| span.end);
    for read in reads {
        if read.string.len() < ended.before(read.span.start) {
            let spans = appends.iter().map(|append| append.span);
            let earlier = spans.filter(|span| span.end < read.span.start);
            return Ok(Some(earlier.chain([read.span]).collect()));
        }
        // The 1 includes an append that starts just as the read ends, because the two overlap.
        if read.string.len() > begun.before(read.span.end.saturating_add(1)) {
            return Ok(Some(with_appends(appends, &[*read])));
        }
    }
    Ok(None)
}

/// The starts or the ends of the appends in order, each with the total length so far.
struct AppendedBytes(Vec<(u64, usize)>);

impl AppendedBytes {
    fn new(texts: &Texts<'_>, appends: &[Append], time_of: fn(&Span) -> u64) -> Self {
        let answered = appends.iter().filter(|append| time_of(&append.span) < u64::MAX);
        let mut sums: Vec<(u64, usize)> =
            answered.map(|append| (time_of(&append.span), texts.length(append.text))).collect();
        sums.sort_unstable();
        let mut sum = 0;
        for (_, length) in &mut sums {
            sum += *length;
            *length = sum;
        }
        Self(sums)
    }

    /// Returns the total length of the appends with an earlier time.
    fn before(&self, time: u64) -> usize {
        let count = self.0.partition_point(|(other, _)| *other < time);
        self.0[..count].last().map_or(0, |(_, total)| *total)
    }
}
