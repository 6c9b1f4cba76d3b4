//! Finds the possible positions of each appended text in the longest read.

use super::{Append, Read};
use crate::budget::{Budget, Halt};
use crate::fast::string::texts::Texts;

/// Stands for a position after the end of the longest read.
pub(super) const BEYOND: u32 = u32::MAX;

/// The possible positions of the texts in the longest read.
pub(super) struct Places {
    /// The length of the longest string that was read, in bytes.
    pub(super) length: u32,
    /// For each position, the texts that can begin there, with their lengths.
    pub(super) texts: Vec<Vec<(u32, u32)>>,
    /// For each text, the positions where it can begin, ascending.
    of: Vec<Vec<u32>>,
    /// For each text, its length.
    lengths: Vec<usize>,
    /// For each append, the last position where its text can begin, or [`BEYOND`] if no read starts
    /// after its end.
    pub(super) last: Vec<u32>,
    /// The starts of all reads, ascending, each with the length of the shortest read that starts
    /// then or later.
    shortest: Vec<(u64, u32)>,
}

impl Places {
    /// Finds where each text can begin in `string`, the longest read.
    pub(super) fn new(
        texts: &Texts<'_>,
        string: &str,
        appends: &[Append],
        reads: &[Read<'_>],
        budget: &mut Budget<'_>,
    ) -> Result<Self, Halt> {
        // For each start of a read, the length of the shortest read that started then or later.
        let mut shortest: Vec<(u64, u32)> =
            reads.iter().map(|read| (read.span.start, read.string.len() as u32)).collect();
        shortest.sort_unstable();
        for place in (1..shortest.len()).rev() {
            shortest[place - 1].1 = shortest[place - 1].1.min(shortest[place].1);
        }
        // For each length, the length of the shortest read that is at least that long.
        let mut next_end = vec![string.len(); string.len() + 1];
        reads.iter().for_each(|read| next_end[read.string.len()] = read.string.len());
        for place in (1..=string.len()).rev() {
            if next_end[place - 1] != place - 1 {
                next_end[place - 1] = next_end[place];
            }
        }
        let mut places = Self {
            length: string.len() as u32,
            texts: vec![Vec::new(); string.len() + 1],
            of: vec![Vec::new(); texts.count()],
            lengths: (0..texts.count() as u32).map(|text| texts.length(text)).collect(),
            last: Vec::with_capacity(appends.len()),
            shortest,
        };
        for place in 0..string.len() {
            // No text extends across the end of a read.
            let rest = &string.as_bytes()[place..next_end[place + 1]];
            budget.spend(1 + texts.steps(rest))?;
            for text in texts.beginnings(rest) {
                places.texts[place].push((text, texts.length(text) as u32));
                places.of[text as usize].push(place as u32);
            }
        }
        // Find the last place of each append: it must fit into every read that started after it
        // ended.
        for append in appends {
            let most = places.most_after(append.span.end);
            let length = texts.length(append.text) as u32;
            let of = &places.of[append.text as usize];
            let fits = of.partition_point(|place| place + length <= most);
            places.last.push(match most {
                BEYOND => BEYOND,
                _ => fits.checked_sub(1).map_or(0, |last| of[last]),
            });
        }
        Ok(places)
    }

    /// Returns the maximum length of the string at a time: the length of the shortest read that
    /// starts later.
    pub(super) fn most_after(&self, time: u64) -> u32 {
        let later = self.shortest.partition_point(|(start, _)| *start <= time);
        self.shortest.get(later).map_or(BEYOND, |(_, length)| *length)
    }

    /// Returns the length of a text.
    pub(super) fn length_of(&self, text: u32) -> usize {
        self.lengths[text as usize]
    }

    /// Counts the positions in `(from, to]` at which a text can begin.
    pub(super) fn between(&self, text: u32, from: u32, to: u32) -> u32 {
        let of = &self.of[text as usize];
        let up_to = |end: u32| of.partition_point(|place| *place <= end);
        up_to(to).saturating_sub(up_to(from)) as u32
    }
}
