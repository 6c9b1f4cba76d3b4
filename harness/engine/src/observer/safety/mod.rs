//! Checks the nodes' status responses against Raft's safety invariants.
//!
//! A lost vote or an entry that was committed too early harms a client only if several further faults follow at the
//! right moments. The nodes' own answers reveal the bug at once.
//!
//! Nodes answer at different times, so every rule here is a stable property: a term has one leader, a persisted vote is
//! never lost, and a node that has stored a committed entry keeps it. A leader's claim to a majority is compared only
//! with answers to requests that were sent after the claim had arrived. Polling can miss a violation, but has no false
//! positives.

use faults::Member;
use std::collections::{BTreeMap, VecDeque};
use systems::RaftState;

/// How many claims and how many terms are remembered.
const REMEMBERED: usize = 64;

/// What the nodes have reported so far.
#[derive(Default)]
pub(super) struct SafetyMonitor {
    /// The last answer of each member.
    states: BTreeMap<Member, RaftState>,
    /// The leaders of the latest terms.
    leaders: BTreeMap<u64, Member>,
    claims: VecDeque<Claim>,
    answers: u64,
}

/// A leader's status, which implies that a majority of voters has persisted a vote or an entry.
struct Claim {
    kind: ClaimKind,
    leader: RaftState,
    /// The number of answers received up to and including this one.
    arrival: u64,
    /// The voters whose later answers show that they had not stored the vote or entry.
    lacking: Vec<Member>,
}

#[derive(Clone, Copy)]
enum ClaimKind {
    Elected,
    Committed,
}

impl SafetyMonitor {
    /// Returns how many answers have arrived. The caller reads this before it sends a request.
    pub(super) fn answers(&self) -> u64 {
        self.answers
    }

    /// Records an answer, and returns the violation that it proves, if any. `asked` is the value of [`Self::answers`]
    /// before the request was sent.
    pub(super) fn add(&mut self, state: &RaftState, asked: u64) -> Option<String> {
        self.answers += 1;
        let before = self.states.insert(state.member, state.clone());
        let violation = self
            .second_leader(state)
            .or_else(|| lost_data(before.as_ref()?, state))
            .or_else(|| inconsistency(state))
            .or_else(|| change_within_term(before.as_ref()?, state))
            .or_else(|| disruption(before.as_ref()?, state))
            .or_else(|| self.states.values().find_map(|other| disagreement(state, other)))
            .or_else(|| {
                // An answer can refute only the claims that had arrived before its request was sent.
                let mut earlier = self.claims.iter_mut().filter(|claim| claim.arrival <= asked);
                earlier.find_map(|claim| claim.compare(state))
            });
        if let Some(before) = before
            && state.leads()
        {
            self.add_claims(&before, state);
        }
        violation
    }

    /// Remembers the leader that an answer names, and checks that its term had no other leader.
    fn second_leader(&mut self, state: &RaftState) -> Option<String> {
        let term = state.term;
        let leader = state.leader?;
        let first = *self.leaders.entry(term).or_insert(leader);
        if self.leaders.len() > REMEMBERED {
            self.leaders.pop_first();
        }
        (first != leader).then(|| format!("term {term} has two leaders, {first} and {leader}"))
    }

    /// Records that a leader claims to have won an election or committed an entry. Skips a claim whose quorum may
    /// have come from another set of voters.
    fn add_claims(&mut self, before: &RaftState, leader: &RaftState) {
        // `configured` is the log index at which the set of voters is known to apply.
        let same_voters =
            (before.configured, &before.voters) == (leader.configured, &leader.voters);
        let is_new = before.term < leader.term || !before.leads();
        let has_committed = leader.commit > before.commit && leader.commit > leader.configured;
        if is_new && same_voters {
            self.add_claim(ClaimKind::Elected, leader);
        }
        if has_committed {
            self.add_claim(ClaimKind::Committed, leader);
        }
        let surplus = self.claims.len().saturating_sub(REMEMBERED);
        self.claims.drain(..surplus);
    }

    fn add_claim(&mut self, kind: ClaimKind, leader: &RaftState) {
        let arrival = self.answers;
        let mut claim = Claim { kind, leader: leader.clone(), arrival, lacking: Vec::new() };
        claim.count(leader);
        self.claims.push_back(claim);
    }
}

impl Claim {
    /// Notes the member as lacking if it is a voter and has not stored the claimed vote or entry.
    fn count(&mut self, state: &RaftState) {
        let RaftState { member, term, commit, ref voters, .. } = self.leader;
        let lacks = match self.kind {
            ClaimKind::Elected if state.stored_term == term => state.stored_vote != Some(member),
            ClaimKind::Elected => state.stored_term < term,
            ClaimKind::Committed => state.stored < commit,
        };
        if lacks && voters.contains(&state.member) && !self.lacking.contains(&state.member) {
            self.lacking.push(state.member);
        }
    }

    /// Compares a leader's claim with a later answer. Returns a violation if a later leader lacks a committed entry,
    /// or if so many voters lack the vote or the entry that it cannot have had a quorum.
    fn compare(&mut self, state: &RaftState) -> Option<String> {
        self.count(state);
        let RaftState { member, term, commit, ref voters, .. } = self.leader;
        if state.leads() && state.term > term && state.last < commit {
            let new = state.member;
            let new_term = state.term;
            return Some(format!(
                "{new} leads term {new_term} without entry {commit}, which {member} had committed in term {term}"
            ));
        }

        let may_have_quorum = self.lacking.len() * 2 < voters.len().max(1);
        if may_have_quorum {
            return None;
        }

        let lacking: Vec<String> = self.lacking.iter().map(Member::to_string).collect();
        let lacking =
            format!("{} of {} voters ({})", lacking.len(), voters.len(), lacking.join("; "));
        Some(match self.kind {
            ClaimKind::Elected => {
                format!(
                    "{member} led term {term}, but {lacking} had no vote for it on disk afterwards"
                )
            }
            ClaimKind::Committed => format!(
                "{member} committed entry {commit}, but {lacking} did not have it on disk afterwards"
            ),
        })
    }
}

/// Checks whether a member lost persisted state between two of its answers.
fn lost_data(before: &RaftState, now: &RaftState) -> Option<String> {
    let member = now.member;
    let term = before.stored_term;
    // A later leader may overwrite uncommitted entries, so only those that were stored and committed must stay.
    let kept = before.stored.min(before.commit);
    if now.stored_term < term {
        return Some(format!(
            "{member} had term {term} on disk, and later term {}",
            now.stored_term
        ));
    }
    if now.last < kept {
        return Some(format!(
            "{member} had the committed entry {kept} on disk, and later its log ended at entry {}",
            now.last
        ));
    }
    let vote = before.stored_vote?;
    // A vote binds only within its term.
    if now.stored_term != term || now.stored_vote == Some(vote) {
        return None;
    }
    let later = now.stored_vote.map_or("no vote".to_owned(), |other| format!("a vote for {other}"));
    Some(format!("{member} had a vote for {vote} in term {term} on disk, and later {later}"))
}

/// Finds a contradiction within one answer.
fn inconsistency(state: &RaftState) -> Option<String> {
    let RaftState { member, term, commit, commit_term, last, last_term, .. } = *state;
    if state.applied > commit {
        return Some(format!(
            "{member} has applied entry {}, but committed only entry {commit}",
            state.applied
        ));
    }

    let furthest = commit.max(state.durable);
    if furthest > last {
        return Some(format!(
            "{member} counts entry {furthest} as committed or on disk, but its log ends at entry {last}"
        ));
    }

    if last_term < commit_term {
        return Some(format!(
            "the log of {member} has entry {last} of term {last_term} after entry {commit} of term {commit_term}"
        ));
    }

    let vote = state.stored_vote?;
    if state.stored_term != term || state.vote == Some(vote) {
        return None;
    }
    Some(format!("{member} has a vote for {vote} in term {term} on disk, but does not honour it"))
}

/// Checks two answers from one member in the same term for an illegal change.
fn change_within_term(before: &RaftState, now: &RaftState) -> Option<String> {
    let RaftState { member, term, commit, commit_term, .. } = *now;
    if before.term != term {
        return None;
    }
    // A `commit_term` of 0 means that the term is unknown.
    let has_committed_old_entry = commit > before.commit && (1..term).contains(&commit_term);
    if before.leads() && now.leads() && has_committed_old_entry {
        return Some(format!(
            "{member} led term {term}, and committed entry {commit} of term {commit_term} before any of its own"
        ));
    }
    // A log that ends with an entry of this term is a prefix of the leader's log, so nothing in it can conflict.
    let matched = before.last_term == term && before.durable >= before.last;
    if matched && now.truncations > before.truncations {
        return Some(format!(
            "{member} removed entries in term {term}, although its log agreed with that of the leader"
        ));
    }
    None
}

/// Checks whether a learner or a removed member has campaigned. Skips the check if the log has changed, because the
/// member may then have been a voter between the two answers.
fn disruption(before: &RaftState, now: &RaftState) -> Option<String> {
    let RaftState { member, term, configured, .. } = *now;
    let log = |state: &RaftState| (state.last, state.last_term, state.truncations);
    let has_campaigned = term > before.term && now.vote == Some(member);
    let has_same_knowledge = log(before) == log(now) && now.commit >= before.commit;
    if before.is_non_voter && has_campaigned && has_same_knowledge {
        return Some(format!(
            "{member} campaigned in term {term}, although it knew that it is no voter as of entry {configured}"
        ));
    }
    None
}

/// Checks that two members agree on what is committed.
fn disagreement(a: &RaftState, b: &RaftState) -> Option<String> {
    let mut pair = [a, b];
    pair.sort_by_key(|state| (state.commit, std::cmp::Reverse(state.commit_term)));
    let [low, high] = pair;
    // Terms never decrease along a log. At equal indexes the greater term sorts first, so any difference shows.
    if high.commit_term > 0 && low.commit_term > high.commit_term {
        let [low, high] = pair.map(|state| {
            format!("{} has entry {} of term {}", state.member, state.commit, state.commit_term)
        });
        return Some(format!("two nodes have committed different logs: {low}, and {high}"));
    }
    // A node that has just joined knows no voters.
    let knows_voters =
        |state: &RaftState| state.configured <= low.commit && !state.voters.is_empty();
    if knows_voters(low) && knows_voters(high) && low.voters != high.voters {
        return Some(format!(
            "{} and {} have both committed entry {}, but know different voters as of it",
            low.member, high.member, low.commit
        ));
    }
    None
}

#[cfg(test)]
mod tests;
