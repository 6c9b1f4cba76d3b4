//! The rules of the commit index (§5.3, §5.4).
//!
//! A leader may announce an index that a majority has acknowledged up to an entry of its own term, or that all voters have.
//! It may also announce what an earlier leader could have committed, even if that leader was never seen to.

use super::assumptions::Guess;
use super::bases::Base;
use super::elections::TERM_LIMIT;
use super::proof::{RaftMessage, entry};
use super::results::{RuleResults, Violation, forget_oldest};
use super::voters::{VoterCount, Voters};
use crate::RaftRule::{CommitOfOldTerm, CommitWithoutMajority, CommittedEntryLost};
use faults::message::calls::{Position, RaftAnswer, RaftCall, RaftField, RaftRequest};
use history::NodeId;
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct Commits {
    /// By the term and the name of the leader.
    leaderships: BTreeMap<(i64, NodeId), Leadership>,
    /// What may have been committed before the first append, or in a term that is forgotten.
    inherited: i64,
    /// Whether any entry has shown its term. Opaque entries do not.
    knows_terms: bool,
    /// The last term that was dropped from `leaderships`.
    forgotten_term: Option<i64>,
    /// The base of leaderCommit.
    pub(super) base: Base,
}

#[derive(Debug, Default)]
struct Leadership {
    /// The highest index that was sent to each follower.
    sent: BTreeMap<NodeId, i64>,
    /// The highest index that each follower has acknowledged, and the acknowledgement.
    matches: BTreeMap<NodeId, (i64, RaftMessage)>,
    /// Like `matches`, for the acknowledgements that reach into the leader's own term.
    own_matches: BTreeMap<NodeId, i64>,
    /// The highest entry of this term that each follower has, even if the leader never got the acknowledgement. A follower
    /// may know from this that an entry is committed.
    held: BTreeMap<NodeId, i64>,
    /// The highest index that the leader may have committed, by the voters that were known at that time.
    may_commit: i64,
    /// The highest commit index that it has announced, and the first append with that index.
    announced: Option<(i64, RaftMessage)>,
}

/// Returns the highest index that so many followers have.
fn reach(indexes: impl Iterator<Item = i64>, followers: usize) -> i64 {
    let Some(place) = followers.checked_sub(1) else { return i64::MAX };
    let mut sorted = Vec::from_iter(indexes);
    sorted.sort_by_key(|index| std::cmp::Reverse(*index));
    sorted.get(place).copied().unwrap_or(0)
}

fn raise(indexes: &mut BTreeMap<NodeId, i64>, node: NodeId, index: i64) {
    let known = indexes.entry(node).or_insert(index);
    *known = index.max(*known);
}

/// Returns the index of the last entry of an append. If the entry and the append disagree on it, the higher one accuses less.
fn last_index(request: RaftRequest) -> i64 {
    match request {
        RaftRequest::Append { previous, count, last, .. } => {
            last.index.max(previous.index.saturating_add(count.into()))
        }
        RaftRequest::Vote { last } => last.index,
    }
}

impl Leadership {
    /// Returns the highest index that the acknowledgements allow this leader to commit, if it needs so many followers.
    fn acknowledged(&self, followers: usize, voters: usize) -> i64 {
        let by_quorum = reach(self.own_matches.values().copied(), followers);
        let by_all =
            reach(self.matches.values().map(|(index, _)| *index), voters.saturating_sub(1));
        by_quorum.max(by_all)
    }

    /// Returns the highest index that a later leader may know to be committed in this term.
    fn inheritable(&self, followers: usize) -> i64 {
        self.may_commit.max(reach(self.held.values().copied(), followers))
    }
}

impl Commits {
    pub(super) fn announced_by(&self, term: i64, leader: NodeId) -> Option<(i64, RaftMessage)> {
        self.leaderships.get(&(term, leader))?.announced
    }

    /// Notes the last entry of a candidate's log.
    pub(super) fn on_candidacy(&mut self, candidate: NodeId, last: Position) {
        // Logs may begin with committed entries. The index may count from 0, while commits count from 1.
        if self.leaderships.is_empty() && last.term > 0 {
            self.inherited = self.inherited.max(last.index.saturating_add(1));
        }
        for (_, leadership) in
            self.leaderships.range_mut((last.term, NodeId(0))..=(last.term, NodeId(u16::MAX)))
        {
            if let Some(&sent) = leadership.sent.get(&candidate) {
                raise(&mut leadership.held, candidate, sent.min(last.index));
            }
        }
    }

    /// Judges an append. `has_stood` says whether its leader has asked for votes in this term.
    pub(super) fn on_append(
        &mut self,
        message: RaftMessage,
        has_stood: bool,
        voters: &Voters,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, to, term, request, .. } = message.call;
        let RaftRequest::Append { previous, count, last, commit } = request else { return };
        self.knows_terms |= count > 0 && last.term > 0;
        if self.leaderships.is_empty() {
            self.inherited = self.inherited.max(previous.index).max(commit);
        }
        if Some(term) <= self.forgotten_term {
            return;
        }

        let leadership = self.leaderships.entry((term, leader)).or_default();
        raise(&mut leadership.sent, to, last_index(request));
        // No leader commits an entry that it has sent to nobody, so such an index is a length.
        let highest_sent = leadership.sent.values().copied().max().unwrap_or(0);
        let is_length = leadership.may_commit >= highest_sent
            && !leadership.own_matches.is_empty()
            && highest_sent.checked_add(1) == Some(commit);
        if is_length {
            self.base.note_shift(RaftField::LeaderCommit, results);
        }

        let commit = commit.saturating_sub(self.base.shift());
        if commit > leadership.announced.map_or(0, |(index, _)| index) {
            // A leader changes its voters only after it has committed an entry of its own.
            let count = voters.count(term, leader, has_stood && leadership.own_matches.is_empty());
            // A leader without other voters needs no acknowledgement.
            if count.likely > 1 && commit > self.inherited {
                self.judge_commit(
                    message,
                    commit,
                    count,
                    voters.had_other_call(leader, message.time),
                    results,
                );
            }
            let leadership = self.leaderships.entry((term, leader)).or_default();
            leadership.announced = Some((commit, message));
            leadership.may_commit = leadership.may_commit.max(commit);
        }

        if self.leaderships.len() > TERM_LIMIT {
            let oldest = self.leaderships.values().next().map_or(0, |oldest| oldest.may_commit);
            self.inherited = self.inherited.max(oldest);
            self.forgotten_term =
                forget_oldest(&mut self.leaderships, TERM_LIMIT).map(|(term, _)| term);
        }
    }

    /// Notes an answer. Even that to a heartbeat counts, because some leaders count it.
    pub(super) fn on_answer(&mut self, message: RaftMessage, answer: RaftAnswer, voters: &Voters) {
        let RaftCall { from: leader, to: follower, term, request, .. } = message.call;
        let RaftRequest::Append { last, .. } = request else { return };
        if !answer.is_accepted {
            return;
        }
        let index = last_index(request).max(answer.matched.unwrap_or(0));
        let Some(leadership) = self.leaderships.get_mut(&(term, leader)) else {
            self.inherited = self.inherited.max(index);
            return;
        };

        // Entries of an earlier term are not committed by counting replicas (§5.4.2).
        let is_known_as_old = (1..term).contains(&last.term) && index == last.index;
        if !is_known_as_old {
            raise(&mut leadership.held, follower, index);
        }
        // The leader never got a withheld answer, so it cannot commit by it.
        if answer.is_withheld {
            return;
        }
        if !is_known_as_old && index >= 1 {
            raise(&mut leadership.own_matches, follower, index);
        }
        if leadership.matches.get(&follower).is_none_or(|(known, _)| *known < index) {
            leadership.matches.insert(follower, (index, message));
        }

        let voters = voters.count(term, leader, false);
        let acknowledged =
            leadership.acknowledged(voters.likely_followers().max(1), voters.likely.max(2));
        leadership.may_commit = leadership.may_commit.max(acknowledged);
    }

    /// Returns whether the leader of an append may announce `commit`, if it needs so many followers.
    fn allows(&self, call: RaftCall, commit: i64, followers: usize) -> bool {
        let own = &self.leaderships[&(call.term, call.from)];
        let earlier = self.leaderships.range(..=(call.term, NodeId(u16::MAX))).rev();
        let mut others = earlier.filter(|(key, _)| **key != (call.term, call.from));
        commit <= own.may_commit.max(self.inherited)
            || commit <= reach(own.own_matches.values().copied(), followers)
            || others.any(|(_, other)| commit <= other.inheritable(followers))
    }

    /// `had_other_call` says that the leader may have got an acknowledgement by another method.
    fn judge_commit(
        &mut self,
        message: RaftMessage,
        commit: i64,
        voters: VoterCount,
        had_other_call: bool,
        results: &mut RuleResults,
    ) {
        let call @ RaftCall { from: leader, term, .. } = message.call;
        let judges_majority = results.judges(CommitWithoutMajority, leader);
        let judges_term = self.knows_terms && results.judges(CommitOfOldTerm, leader);
        let followers = voters.likely_followers();
        let leadership = &self.leaderships[&(term, leader)];

        // A commit index that equals the acknowledged index shows that both count from the same base.
        if commit == leadership.acknowledged(followers, voters.likely) {
            self.base.note_match(commit);
        }
        if self.allows(call, commit, followers) {
            return;
        }

        // The followers' acknowledgements, highest first. `backing` is the one that completes a majority.
        let mut matches = Vec::from_iter(leadership.matches.values().copied());
        matches.sort_by_key(|(index, _)| std::cmp::Reverse(*index));
        let backing = matches.get(followers - 1).copied();
        let (rule, objection) = match backing {
            Some((index, _)) if index >= commit => {
                (CommitOfOldTerm, "before a majority had any entry of that term".to_owned())
            }
            Some((index, _)) => (
                CommitWithoutMajority,
                format!("but a majority had only acknowledged entry {index}"),
            ),
            None => (CommitWithoutMajority, "before a majority had acknowledged any".to_owned()),
        };
        let is_judged = if rule == CommitOfOldTerm { judges_term } else { judges_majority };
        if !is_judged {
            return;
        }

        // Collect the guesses that, if wrong, would make this commit legal.
        let mut guesses = Vec::new();
        if self.allows(call, commit - 1, followers) {
            guesses.extend(self.base.note_difference(RaftField::LeaderCommit, commit));
        }
        if self.allows(call, commit, voters.fewest_followers()) {
            guesses.push(Guess::Voters);
        }
        if rule == CommitWithoutMajority && had_other_call {
            guesses.push(Guess::OnlyMethod(RaftField::AppendEntries));
        }

        let headline = format!("{leader} committed entry {commit} in term {term}, {objection}");
        let messages =
            Vec::from_iter(backing.map(|(_, answer)| answer).into_iter().chain([message]));
        results.accuse(Violation { rule, node: leader, headline, messages, guesses });
    }

    /// Compares the log with which a leader was elected with what earlier leaders have committed. `base` is that of lastLogIndex.
    pub(super) fn judge_new_leader(
        &self,
        candidacy: RaftMessage,
        append: RaftMessage,
        base: &Base,
        results: &mut RuleResults,
    ) {
        let RaftCall { from: leader, term, request, .. } = candidacy.call;
        let RaftRequest::Vote { last } = request else { return };
        let earlier =
            self.leaderships.range(..(term, NodeId(0))).filter_map(|(_, one)| one.announced);
        let Some((commit, announcement)) = earlier.max_by_key(|(commit, _)| *commit) else {
            return;
        };
        // `lack` is the number of committed entries beyond the end of the new leader's log.
        let lack = commit.saturating_sub(last.index).saturating_sub(base.shift());
        if !results.judges(CommittedEntryLost, leader) || lack <= 0 {
            return;
        }

        // Each of the two fields may be off by one.
        let bases = [base.guess(RaftField::LastLogIndex), self.base.guess(RaftField::LeaderCommit)];
        let mut guesses = Vec::from_iter(bases.into_iter().flatten());
        // A larger lack remains whatever the bases are, so it rests on no guess.
        if usize::try_from(lack).is_ok_and(|lack| lack > guesses.len()) {
            guesses.clear();
        }

        let RaftCall { from: committer, term: earlier_term, .. } = announcement.call;
        let headline = format!(
            "{committer} committed entry {commit} in term {earlier_term}, and {leader} won term {term} with a log that ends at {}",
            entry(last)
        );
        let messages = vec![announcement, candidacy, append];
        results.accuse(Violation {
            rule: CommittedEntryLost,
            node: leader,
            headline,
            messages,
            guesses,
        });
    }
}
