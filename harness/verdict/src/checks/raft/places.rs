//! The rule that the entries of an append follow its previous index (§5.3).

use super::assumptions::Guess;
use super::proof::RaftMessage;
use super::results::{RuleResults, Violation};
use crate::RaftRule::{
    ForgottenEntries, KeptTail, LogMismatch, MisplacedEntry, VoteForOutdatedLog,
};
use faults::message::calls::{Position, RaftCall, RaftRequest, SentEntry};

#[derive(Debug, Default)]
pub(super) struct Places {
    /// Whether an append has shown the base of the entries' indexes.
    has_compared: bool,
}

impl Places {
    /// Judges the indexes that the entries of an append carry. Returns whether they follow `previous`. A witness need not
    /// get every entry.
    pub(super) fn judge(
        &mut self,
        message: RaftMessage,
        previous: Position,
        entries: &[SentEntry],
        is_to_witness: bool,
        results: &mut RuleResults,
    ) -> bool {
        if entries.iter().all(|sent| sent.index.is_none()) {
            return true;
        }
        let first_misfit = |base: i64| {
            let mut indexes =
                entries.iter().zip(1..).filter_map(|(sent, offset)| Some((sent.index?, offset)));
            indexes.find(|(index, offset)| *index != base.saturating_add(*offset))
        };

        // Systems write an empty log as 0 or as -1, whichever index their first entry has.
        let is_at_start = matches!(previous.index, -1 | 0);
        let fits_start = is_at_start && (first_misfit(-1).is_none() || first_misfit(0).is_none());
        let misfit = if fits_start { None } else { first_misfit(previous.index) };

        // Either the two fields count from different indexes, or an append repeats its previous entry. We cannot tell which.
        let is_first = !fits_start && !std::mem::replace(&mut self.has_compared, true);
        let is_shifted = [-1, 1]
            .iter()
            .any(|shift| first_misfit(previous.index.saturating_add(*shift)).is_none());
        if is_first && is_shifted {
            let needs_places = |rule| {
                matches!(
                    rule,
                    MisplacedEntry | LogMismatch | KeptTail | ForgottenEntries | VoteForOutdatedLog
                )
            };
            let why = "because the indexes of entries and prevLogIndex differ by one from the start; if they count from \
                different indexes, write `raft.index = false`";
            results.leave_out(needs_places, why);
        }

        let RaftCall { from: leader, term, request, .. } = message.call;
        if !is_to_witness
            && results.judges(MisplacedEntry, leader)
            && let Some((index, offset)) = misfit
        {
            let before = previous.index.saturating_add(offset - 1);
            let headline =
                format!("{leader} sent entry {index} to follow entry {before}, in term {term}");
            let skips_committed = matches!(request, RaftRequest::Append { commit, .. } if (-1..index).contains(&before) && index - 1 <= commit);
            let guesses = Vec::from_iter(skips_committed.then_some(Guess::NoCleaning));
            let messages = vec![message];
            results.accuse(Violation {
                rule: MisplacedEntry,
                node: leader,
                headline,
                messages,
                guesses,
            });
        }
        misfit.is_none()
    }
}
