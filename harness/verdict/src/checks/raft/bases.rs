//! Finds out whether lastLogIndex and leaderCommit count from the same index as prevLogIndex.
//!
//! A correct store may send a length in one field, and a position in another. Then every such message is off by one.

use super::assumptions::Guess;
use super::results::RuleResults;
use faults::message::calls::RaftField;

/// How many exact matches it takes, for each difference of one, to show that the difference is no convention. A shifted
/// index matches by chance when the node is one entry further than its messages show.
const MATCHES_PER_DIFFERENCE: u64 = 3;

/// What the messages show about the base of one field.
#[derive(Debug, Default)]
pub(super) struct Base {
    matches: IndexCount,
    differences: IndexCount,
    is_shifted: bool,
}

/// Counts indexes. One that is repeated, as in the requests to several nodes, counts once.
#[derive(Debug, Default)]
struct IndexCount {
    count: u64,
    last: Option<i64>,
}

impl IndexCount {
    fn add(&mut self, index: i64) {
        self.count += u64::from(self.last.replace(index) != Some(index));
    }
}

impl Base {
    /// Returns by how much the field is known to differ from prevLogIndex: 0 or 1.
    pub(super) fn shift(&self) -> i64 {
        self.is_shifted.into()
    }

    /// Notes that the field had exactly the index that the appends call for.
    pub(super) fn note_match(&mut self, index: i64) {
        self.matches.add(index);
    }

    /// Notes a message that only a shift explains. That is a convention, unless the file or earlier messages say otherwise.
    pub(super) fn note_shift(&mut self, field: RaftField, results: &mut RuleResults) {
        if !self.is_shifted && !self.is_known() && !results.assumptions.confirms(Guess::Base(field))
        {
            self.is_shifted = true;
            results.adopt_shift(field);
        }
    }

    /// Notes that the field was off by one at `index`. Returns the guess on which a violation would rest.
    pub(super) fn note_difference(&mut self, field: RaftField, index: i64) -> Option<Guess> {
        self.differences.add(index);
        self.guess(field)
    }

    pub(super) fn guess(&self, field: RaftField) -> Option<Guess> {
        (!self.is_known()).then_some(Guess::Base(field))
    }

    fn is_known(&self) -> bool {
        self.matches.count >= MATCHES_PER_DIFFERENCE * self.differences.count.max(1)
    }
}
