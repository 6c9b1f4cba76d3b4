//! Collects the texts that are written or appended.

use crate::Call;
use crate::budget::{Budget, Halt};
use crate::fast::MISMATCHED_RESULT;
use crate::specs::string::{Op, Ret, Text};
use std::ops::Range;

/// A text, with the calls that write or append it.
#[derive(Clone, Debug)]
struct Group<'a> {
    text: &'a str,
    /// The calls, as a range of [`Texts::places`].
    calls: Range<u32>,
    /// The number of calls that append the text.
    appends: u32,
}

/// A write or an append. Changes sort by text, with the appends of a text before its writes.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct TextChange<'a> {
    text: &'a str,
    is_write: bool,
    place: u32,
}

/// Returns a group for each text of the sorted `changes`.
fn group_by_text<'a>(changes: &[TextChange<'a>]) -> Vec<Group<'a>> {
    let mut groups = Vec::new();
    let mut start = 0;
    for same_text in changes.chunk_by(|a, b| a.text == b.text) {
        let end = start + same_text.len() as u32;
        let appends = same_text.iter().filter(|change| !change.is_write).count() as u32;
        groups.push(Group { text: same_text[0].text, calls: start..end, appends });
        start = end;
    }
    groups
}

/// All texts that are written or appended. The number of a text is its index in `groups`.
pub(super) struct Texts<'a> {
    /// Sorted by text.
    groups: Vec<Group<'a>>,
    /// The writes and appends, sorted by text. For each text, the appends come first.
    places: Vec<u32>,
    /// The writes that make the string empty.
    pub(super) emptying: Vec<u32>,
    /// The distinct lengths of the texts in bytes, ascending.
    lengths: Vec<usize>,
}

impl<'a> Texts<'a> {
    /// Collects the texts of all writes and appends. The error is the reason to decline.
    pub(super) fn of(
        calls: &'a [Call<Text>],
        budget: &mut Budget<'_>,
    ) -> Result<Result<Self, &'static str>, Halt> {
        let mut changes: Vec<TextChange<'a>> = Vec::with_capacity(calls.len());
        let mut emptying = Vec::new();
        for (place, call) in (0..).zip(calls) {
            budget.spend(1)?;
            let answer = call.answer.as_ref().map(|answer| &answer.ret);
            let (text, is_write) = match (&call.op, answer) {
                (Op::Read, None | Some(Ret::Value(_))) => continue,
                (Op::Write(text), None | Some(Ret::Done)) => (text, true),
                (Op::Append(text), None | Some(Ret::Done)) => (text, false),
                _ => return Ok(Err(MISMATCHED_RESULT)),
            };
            if !text.is_empty() {
                changes.push(TextChange { text, is_write, place });
            } else if is_write {
                emptying.push(place);
            } else {
                return Ok(Err("an empty text is appended"));
            }
        }

        budget.spend(changes.len() as u64)?;
        changes.sort_unstable();
        let groups = group_by_text(&changes);

        let mut lengths: Vec<usize> = groups.iter().map(|group| group.text.len()).collect();
        lengths.sort_unstable();
        lengths.dedup();
        let places = changes.into_iter().map(|change| change.place).collect();
        Ok(Ok(Self { groups, places, emptying, lengths }))
    }

    /// Returns the number of a text. Some call must write or append that text.
    pub(super) fn number(&self, text: &str) -> u32 {
        self.groups.partition_point(|group| group.text < text) as u32
    }

    /// Returns the calls that write or append a text.
    pub(super) fn writers_of(&self, number: u32) -> &[u32] {
        let calls = &self.groups[number as usize].calls;
        &self.places[calls.start as usize..calls.end as usize]
    }

    /// Returns the calls that append a text.
    pub(super) fn appends(&self, number: u32) -> &[u32] {
        &self.writers_of(number)[..self.groups[number as usize].appends as usize]
    }

    /// Returns whether some call writes the text with this number, rather than appending it.
    pub(super) fn is_written(&self, number: u32) -> bool {
        self.appends(number).len() < self.writers_of(number).len()
    }

    /// Returns all writes and appends whose text is not empty.
    pub(super) fn all(&self) -> &[u32] {
        &self.places
    }

    /// Returns whether no call overwrites the string, so that it changes only by appends.
    pub(super) fn are_only_appended(&self) -> bool {
        let only_appended = |group: &Group<'_>| group.appends as usize == group.calls.len();
        self.emptying.is_empty() && self.groups.iter().all(only_appended)
    }

    /// Returns whether some text is written or appended more than once.
    pub(super) fn are_repeated(&self) -> bool {
        self.groups.len() < self.places.len()
    }

    /// Splits a string into texts as far as possible. Returns the texts and the rest of the string.
    pub(super) fn parts<'s>(&self, mut string: &'s str) -> (Vec<u32>, &'s str) {
        let mut parts = Vec::new();
        while let Some(text) = self.first(string) {
            string = self
                .strip_text_prefix(text, string)
                .expect("the string begins with its first text");
            parts.push(text);
        }
        (parts, string)
    }

    /// Returns the number of texts.
    pub(super) fn count(&self) -> usize {
        self.groups.len()
    }

    /// Returns whether some text is a prefix of another.
    pub(super) fn are_nested(&self) -> bool {
        self.groups.array_windows().any(|[earlier, later]| later.text.starts_with(earlier.text))
    }

    /// Returns the number of steps that [`Self::beginnings`] takes.
    pub(super) fn steps(&self, bytes: &[u8]) -> u64 {
        let lengths = self.lengths.iter().take_while(|length| **length <= bytes.len());
        lengths.map(|length| 1 + *length as u64 / 64).sum()
    }

    /// Returns all texts that are a prefix of these bytes.
    pub(super) fn beginnings<'s>(&'s self, bytes: &'s [u8]) -> impl Iterator<Item = u32> + 's {
        let find = |length| {
            self.groups.binary_search_by(|group| group.text.as_bytes().cmp(&bytes[..length]))
        };
        let lengths = self.lengths.iter().take_while(|length| **length <= bytes.len());
        lengths.filter_map(move |length| find(*length).ok().map(|group| group as u32))
    }

    /// Returns the length of a text, in bytes.
    pub(super) fn length(&self, number: u32) -> usize {
        self.groups[number as usize].text.len()
    }

    /// Returns the rest of a string after this text, if the string begins with it.
    pub(super) fn strip_text_prefix<'s>(&self, number: u32, string: &'s str) -> Option<&'s str> {
        string.strip_prefix(self.groups[number as usize].text)
    }

    /// Returns the number of the text that a string begins with. This requires that no text is a
    /// prefix of another.
    pub(super) fn first(&self, string: &str) -> Option<u32> {
        // If the string begins with a text T, no other text sorts between T and the string, because
        // T would be a prefix of that other text.
        let after = self.groups.partition_point(|group| group.text <= string);
        let number = after.checked_sub(1)?;
        string.starts_with(self.groups[number].text).then_some(number as u32)
    }
}
