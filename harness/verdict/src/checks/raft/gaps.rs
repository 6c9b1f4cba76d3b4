//! Says why a rule had no message to judge, and what would give it one.

use super::assumptions::Assumptions;
use super::proof::RaftMessage;
use crate::RaftRule;
use faults::message::calls::RaftField::{self, *};
use faults::message::calls::{RaftRequest, SentEntry};
use std::collections::BTreeSet;

/// The methods that were called, and the fields that were ever more than 0.
#[derive(Debug, Default)]
pub(super) struct FilledFields(BTreeSet<RaftField>);

impl FilledFields {
    pub(super) fn on_message(&mut self, message: RaftMessage, entries: &[SentEntry]) {
        let is_accepted = message.answer.is_some_and(|answer| answer.is_accepted);
        let mut note = |field, is_filled: bool| self.0.extend(is_filled.then_some(field));
        match message.call.request {
            RaftRequest::Vote { last } => {
                note(LastLogIndex, last.index > 0);
                note(LastLogTerm, last.term > 0);
                note(RequestVote, true);
                note(VoteGranted, is_accepted);
            }
            RaftRequest::Append { previous, count, last, commit } => {
                note(AppendEntries, true);
                note(Success, is_accepted);
                note(Entries, count > 0);
                note(PrevLogIndex, previous.index > 0);
                note(LeaderCommit, commit > 0);
                note(EntryTerm, count > 0 && last.term > 0);
                note(Index, entries.iter().any(|entry| entry.index.is_some()));
            }
        }
    }

    /// Returns why a rule that was not left out has judged no message.
    pub(super) fn why_unjudged(&self, rule: RaftRule, assumptions: &Assumptions) -> String {
        let is_empty = |field: &&RaftField| match field {
            // These are rightly 0 in a run with one election.
            LastLogIndex | PrevLogTerm => false,
            LastLogTerm if !self.0.contains(&LastLogIndex) => false,
            _ => !self.0.contains(field),
        };
        let Some(&field) = rule.fields().iter().find(is_empty) else {
            return "too few elections; faults such as `partition` and `kill` bring more"
                .to_owned();
        };

        let (name, key) = (assumptions.name(field), field.key());
        match field {
            RequestVote | AppendEntries => format!(
                "`{name}` was never called; if another method does its work, declare it in the file and name it as `raft.{key}`"
            ),
            _ => format!(
                "`{name}` was empty in every message; if another field holds it, name that as `raft.{key}`"
            ),
        }
    }
}
