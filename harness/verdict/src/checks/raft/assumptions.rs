//! What a violation may rest on, besides the messages: the names of fields, and the habits of most Rafts.
//!
//! A violation that rests on such a guess is only a suspicion. Each guess has a key that confirms or corrects it.

use super::proof::RaftMessage;
use crate::RaftRule;
use faults::message::calls::{FieldSource, RaftField, RaftReading, RaftRequest};

/// A guess without which some messages would break no rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Guess {
    /// The field has an unusual name, and means what the paper says.
    Name(RaftField),
    /// The field counts from the same index as prevLogIndex.
    Base(RaftField),
    /// The field means what the paper says, although no message has obeyed the rule.
    Meaning(RaftField),
    /// No other method does the work of this one.
    OnlyMethod(RaftField),
    /// Only a leader sends appends. No field says so if the appends do not name their leader.
    SenderLeads,
    /// A command has the same bytes whenever it is sent.
    Encoding,
    /// The log is not cleaned, which would leave gaps among its committed entries.
    NoCleaning,
    /// Every node that grants a vote is a voter, the cluster drops no silent voter, and every quorum is a majority.
    Voters,
}

/// What the system file and the `.proto` file say.
#[derive(Clone, Debug, Default)]
pub(super) struct Assumptions(pub(super) RaftReading);

impl Assumptions {
    /// Returns why a rule cannot be judged with the fields that were found.
    pub(super) fn missing_for(&self, rule: RaftRule) -> Option<&str> {
        rule.fields().iter().find_map(|field| match self.0.fields.get(field) {
            Some(FieldSource::Missing { why }) => Some(why.as_str()),
            _ => None,
        })
    }

    /// Returns a guessed name that the rule, or one of these messages, depends on.
    pub(super) fn guessed_name(&self, rule: RaftRule, messages: &[RaftMessage]) -> Option<Guess> {
        let mut fields = Vec::from(rule.fields());
        fields.push(RaftField::Term);
        for message in messages {
            fields.extend(match (message.call.request, message.answer) {
                (RaftRequest::Vote { .. }, None) => &[RaftField::PreVote][..],
                (RaftRequest::Vote { .. }, Some(_)) => {
                    &[RaftField::PreVote, RaftField::VoteGranted]
                }
                (RaftRequest::Append { .. }, None) => &[],
                (RaftRequest::Append { .. }, Some(_)) => &[RaftField::Success],
            });
        }

        let is_guessed = |field: &RaftField| {
            matches!(self.0.fields.get(field), Some(FieldSource::Guessed { .. }))
        };
        fields.into_iter().find(is_guessed).map(Guess::Name)
    }

    /// Returns whether the system file says what would otherwise be guessed.
    pub(super) fn confirms(&self, guess: Guess) -> bool {
        let field = match guess {
            Guess::Voters => return self.0.voters.is_some(),
            Guess::SenderLeads => RaftField::AppendEntries,
            Guess::Encoding => RaftField::Command,
            Guess::NoCleaning => RaftField::Index,
            Guess::Name(field)
            | Guess::Base(field)
            | Guess::Meaning(field)
            | Guess::OnlyMethod(field) => field,
        };
        self.0.confirmed.contains(&field)
    }

    /// Returns the name that a field has in the `.proto` file, or else in the paper.
    pub(super) fn name(&self, field: RaftField) -> &str {
        match self.0.fields.get(&field) {
            Some(FieldSource::Recognized { name }) => name,
            _ => field.key(),
        }
    }

    /// Returns a warning that a field is taken to count from another base.
    pub(super) fn explain_shift(&self, field: RaftField) -> String {
        let (name, key) = (self.name(field), field.key());
        format!(
            "`{name}` differs by one from prevLogIndex, which is taken for a convention; if it is none, add \"{key}\" to the list `raft.confirm`"
        )
    }

    /// Returns the guess as a sentence, with the keys that settle it.
    pub(super) fn explain(&self, guess: Guess) -> String {
        let settle = |field: RaftField, doubt: &str| {
            let (name, key) = (self.name(field), field.key());
            // Without terms, nothing could be read.
            let correction = match field {
                RaftField::Term => "name the right field as `raft.term`".to_owned(),
                _ => format!("write `raft.{key} = false`"),
            };
            format!(
                "`{name}` {doubt}. To rule that out, add \"{key}\" to the list `raft.confirm`; if it is so, {correction}. Then run again"
            )
        };

        match guess {
            Guess::Name(field) => match self.0.fields.get(&field) {
                Some(FieldSource::Guessed { guess }) => guess.clone(),
                _ => settle(field, "may mean something else than in the paper"),
            },
            Guess::Base(field) => settle(field, "may count from another index than prevLogIndex"),
            Guess::Meaning(field) => settle(
                field,
                "may mean something else than in the paper, because no message has obeyed this rule",
            ),
            Guess::OnlyMethod(field) => {
                settle(field, "may share its work with another method, which was called just before")
            }
            Guess::SenderLeads => format!(
                "`{}` names no leader, so a follower may have passed it on. If only leaders send it, add \"{}\" to the list `raft.confirm`, and run again",
                self.name(RaftField::AppendEntries),
                RaftField::AppendEntries.key()
            ),
            Guess::Encoding => {
                settle(RaftField::Command, "may give one command different bytes when it is sent again")
            }
            Guess::NoCleaning => settle(RaftField::Index, "may skip committed entries that were cleaned from the log"),
            Guess::Voters => "the cluster may have learners or other quorums, or may have dropped a silent voter. If it always needs a majority \
                of the same voters, write `raft.voters = \"all\"` or list them; if not, `raft.leaderCommit = false` and `raft.voteGranted = false`"
                .to_owned(),
        }
    }
}
