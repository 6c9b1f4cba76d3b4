//! Finds the writes and appends that a read can show.

use super::timeline::NOTHING;
use crate::Call;
use crate::fast::string::texts::Texts;
use crate::fast::zones::Zone;
use crate::specs::string::{Op, Text};

/// The maximum number of calls of unknown outcome that are considered for each text.
const MOST_UNKNOWN: usize = 64;

/// All writes, or all appends, of one text. Sorted by start.
#[derive(Clone, Default)]
struct Group {
    answered: Vec<u32>,
    unknown: Vec<u32>,
}

/// All writes and appends, by text.
pub(super) struct Changes<'a> {
    pub(super) texts: &'a Texts<'a>,
    /// The time constraints of each call. The last entry is for the initial state, which ended
    /// before everything else.
    pub(super) spans: Vec<Zone>,
    /// For each text, one group for its appends and one for its writes. The last group is for the
    /// writes that make the string empty.
    groups: Vec<Group>,
    /// The group of each write and append.
    group_of: Vec<u32>,
    /// The ends of the writes, ascending, each with the running maximum of their starts.
    ended: Vec<(u64, u64)>,
    /// The longest duration of a completed write or append.
    longest: u64,
}

impl<'a> Changes<'a> {
    /// Indexes the writes and appends by text and by time. The span after those of the calls stands
    /// for the initial state.
    pub(super) fn new(calls: &[Call<Text>], texts: &'a Texts<'a>) -> Self {
        // The times are shifted by one, because the initial state comes before them.
        let end = |call: &Call<Text>| call.answer.as_ref().map_or(u64::MAX, |answer| answer.end);
        let span = |call: &Call<Text>| Zone {
            first_end: end(call).saturating_add(1),
            last_start: call.start.saturating_add(1),
        };
        let spans: Vec<Zone> =
            calls.iter().map(span).chain([Zone { last_start: 0, first_end: 0 }]).collect();
        let groups = Self::groups_by_text(texts, &spans);
        let mut group_of = vec![0; calls.len()];
        for (number, group) in (0..).zip(&groups) {
            for call in group.answered.iter().chain(&group.unknown) {
                group_of[*call as usize] = number;
            }
        }
        let ended = Self::write_ends(calls, &spans);
        let changes = calls.iter().zip(&spans).filter(|(call, _)| call.op != Op::Read);
        let answered = changes.filter(|(call, _)| call.answer.is_some());
        let longest = answered.map(|(_, span)| span.first_end - span.last_start).max().unwrap_or(0);
        Self { texts, spans, groups, group_of, ended, longest }
    }

    /// Returns the groups of all texts, followed by the group of the writes of the empty string.
    fn groups_by_text(texts: &Texts<'_>, spans: &[Zone]) -> Vec<Group> {
        let group = |places: &[u32]| {
            let is_answered = |place: &u32| spans[*place as usize].first_end < u64::MAX;
            let (answered, unknown) = places.iter().copied().partition(is_answered);
            Group { answered, unknown }
        };
        // Each text has two groups: its appends, and then its writes.
        let mut groups: Vec<Group> = Vec::with_capacity(2 * texts.count() + 1);
        for text in 0..texts.count() as u32 {
            let appends = texts.appends(text);
            let writes = &texts.writers_of(text)[appends.len()..];
            groups.push(group(appends));
            groups.push(group(writes));
        }
        groups.push(group(&texts.emptying));
        groups
    }

    /// Returns the ends of the answered writes in order, each with the latest start among the
    /// writes that had ended by then.
    fn write_ends(calls: &[Call<Text>], spans: &[Zone]) -> Vec<(u64, u64)> {
        let writes = calls.iter().zip(spans).filter(|(call, _)| matches!(call.op, Op::Write(_)));
        let times = writes.map(|(_, span)| (span.first_end, span.last_start));
        let mut ended: Vec<(u64, u64)> = times.filter(|(end, _)| *end < u64::MAX).collect();
        ended.sort_unstable();
        let mut latest = 0;
        for (_, start) in &mut ended {
            latest = latest.max(*start);
            *start = latest;
        }
        ended
    }

    pub(super) fn span(&self, call: u32) -> Zone {
        self.spans.get(call as usize).copied().unwrap_or(NOTHING)
    }

    pub(super) fn is_answered(&self, call: u32) -> bool {
        self.span(call).first_end < u64::MAX
    }

    /// Returns the start of the last write that certainly replaced the string before the read, or 0
    /// if there is no such write. The read cannot show a call that ended before this time.
    pub(super) fn visible_from(&self, read: u32) -> u64 {
        let start = self.span(read).last_start;
        let before = self.ended.partition_point(|(end, _)| *end < start);
        before.checked_sub(1).map_or(0, |last| self.ended[last].1)
    }

    /// Returns the writes of a text that overlap this period. `None` stands for the empty text.
    pub(super) fn writes(
        &self,
        text: Option<u32>,
        from: u64,
        to: u64,
    ) -> impl Iterator<Item = u32> {
        let text = text.map_or(self.groups.len() - 1, |text| 2 * text as usize + 1);
        self.open(&self.groups[text], from, to)
    }

    /// Returns the appends of a text that overlap this period.
    pub(super) fn appends(&self, text: u32, from: u64, to: u64) -> impl Iterator<Item = u32> {
        self.open(&self.groups[2 * text as usize], from, to)
    }

    /// Returns the calls with the same operation and text as `change` that overlap this period.
    pub(super) fn alike(&self, change: u32, from: u64, to: u64) -> impl Iterator<Item = u32> {
        let group = self.group_of[change as usize];
        self.open(&self.groups[group as usize], from, to)
    }

    /// Returns the calls of a group that overlap `from..=to`, latest start first: the answered
    /// ones, and then at most [`MOST_UNKNOWN`] of unknown outcome.
    fn open<'b>(&'b self, group: &'b Group, from: u64, to: u64) -> impl Iterator<Item = u32> + 'b {
        let begun = |calls: &'b [u32]| {
            let count = calls.partition_point(|call| self.span(*call).last_start <= to);
            calls[..count].iter().rev().copied()
        };
        // No answered call lasts longer than `longest`, so calls that started earlier ended before
        // `from`. For a single call, `last_start` and `first_end` are its start and end.
        let earliest = from.saturating_sub(self.longest);
        let answered = begun(&group.answered)
            .take_while(move |call| self.span(*call).last_start >= earliest)
            .filter(move |call| self.span(*call).first_end >= from);
        answered.chain(begun(&group.unknown).take(MOST_UNKNOWN))
    }
}
