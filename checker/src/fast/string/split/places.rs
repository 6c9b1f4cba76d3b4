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
        let shortest = shortest_later_reads(reads);
        let next_end = next_read_ends(string, reads);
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

        for append in appends {
            let last = places.last_position(append);
            places.last.push(last);
        }
        Ok(places)
    }

    /// Returns the last position at which an append can begin, so that it fits into every read that
    /// started after the append ended. [`BEYOND`] without such a read, and 0 if nothing fits.
    fn last_position(&self, append: &Append) -> u32 {
        let most = self.most_after(append.span.end);
        if most == BEYOND {
            return BEYOND;
        }
        let length = self.length_of(append.text) as u32;
        let positions = &self.of[append.text as usize];
        let fitting = positions.partition_point(|place| place + length <= most);
        positions[..fitting].last().copied().unwrap_or(0)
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

/// Returns the starts of the reads, ascending, each with the length of the shortest read that
/// started then or later.
fn shortest_later_reads(reads: &[Read<'_>]) -> Vec<(u64, u32)> {
    let mut shortest: Vec<(u64, u32)> =
        reads.iter().map(|read| (read.span.start, read.string.len() as u32)).collect();
    shortest.sort_unstable();
    let mut least = u32::MAX;
    for (_, length) in shortest.iter_mut().rev() {
        least = least.min(*length);
        *length = least;
    }
    shortest
}

/// Returns, for each position in the longest read `string`, the next position at which a read ends.
/// Reads of 1 and 3 bytes give `[1, 1, 3, 3]`.
fn next_read_ends(string: &str, reads: &[Read<'_>]) -> Vec<usize> {
    let mut next_end = vec![string.len(); string.len() + 1];
    reads.iter().for_each(|read| next_end[read.string.len()] = read.string.len());
    for place in (0..string.len()).rev() {
        let ends_here = next_end[place] == place;
        if !ends_here {
            next_end[place] = next_end[place + 1];
        }
    }
    next_end
}
