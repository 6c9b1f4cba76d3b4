//! The oracle observes the whole cluster and checks Raft's guarantees (Figure 3, §8).
//!
//! It records what no single node knows: the leader of each term, which entries were committed and
//! in which term, all votes, and all acknowledgements to clients. It checks each effect when it
//! happens. Log matching is checked when an entry is written: a position must always have the same
//! entry and the same preceding position. By induction, logs that share a position are then
//! identical up to it.
//!
//! Leader completeness is only checked for leaders of *later* terms. A node can win an election
//! after a leader of a later term has already committed entries. It need not have those entries.

use super::node::Node;
use super::quorums::next_state_hash;
use super::story::{Story, Subject};
use super::{ALL_NODES_MAX, Time, place, words};
use crate::kv::Applied;
use crate::raft::{
    Batch, Body, Configuration, Entry, Index, Message, NodeId, Payload, Position, Term,
};
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

/// A violated guarantee.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The guarantee.
    pub promise: Promise,
    /// The simulated time.
    pub time: Time,
    /// Which node violated the guarantee, and how.
    pub text: String,
}

/// The guarantees that the oracle checks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Promise {
    /// At most one leader is elected in a term, by a quorum of its configuration.
    ElectionSafety,
    /// A leader never deletes or overwrites entries in its log.
    LeaderAppendOnly,
    /// Logs that share a position are identical up to that position.
    LogMatching,
    /// Committed entries are in the logs of all later leaders.
    LeaderCompleteness,
    /// All nodes apply the same entry with the same result at an index, and never go back to an
    /// earlier or different state.
    StateMachineSafety,
    /// A committed entry is on the disks of a quorum of the current configuration, and stays there.
    DurableQuorum,
    /// Votes and acknowledgements are sent only after the data that they promise is durable.
    PersistedBeforePromised,
    /// A node votes for at most one candidate in a term, even across crashes.
    OneVote,
    /// An acknowledged write is committed at its index. No other entry takes its place.
    AcknowledgedWriteKept,
    /// A read sees every write that was acknowledged before the read began.
    LinearizableRead,
    /// A lock has one holder at a time, its fencing tokens increase, and a lease lasts at least its
    /// time to live after each renewal.
    LocksKept,
    /// A healthy majority makes progress under one leader, completes membership changes, and ends
    /// up with equal logs.
    Progress,
}

impl fmt::Display for Promise {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Promise::ElectionSafety => "election safety",
            Promise::LeaderAppendOnly => "leader append-only",
            Promise::LogMatching => "log matching",
            Promise::LeaderCompleteness => "leader completeness",
            Promise::StateMachineSafety => "state machine safety",
            Promise::DurableQuorum => "a durable quorum",
            Promise::PersistedBeforePromised => "persisted before promised",
            Promise::OneVote => "one vote a term",
            Promise::AcknowledgedWriteKept => "acknowledged writes are kept",
            Promise::LinearizableRead => "linearizable reads",
            Promise::LocksKept => "locks and leases are kept",
            Promise::Progress => "progress",
        })
    }
}

/// Counts of what happened in an episode. Without them, "no violation" would mean little.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Facts {
    /// Terms with a leader.
    pub terms_led: u64,
    /// Committed entries.
    pub committed: u64,
    /// Entries that were committed after the first crash.
    pub committed_after_crash: u64,
    /// Reads that were answered.
    pub reads_answered: u64,
    /// Reads that were served from a lease.
    pub lease_reads: u64,
    /// Reads that were rejected.
    pub reads_failed: u64,
    /// Proposals that were rejected.
    pub rejected: u64,
    /// Truncations of a log.
    pub truncations: u64,
    /// Rejected appends.
    pub appends_rejected: u64,
    /// Crashes of nodes.
    pub crashes: u64,
    /// Batches that were lost in a crash.
    pub batches_lost: u64,
    /// Pauses of nodes.
    pub pauses: u64,
    /// Partitions that took effect.
    pub cuts: u64,
    /// Messages that were lost, at random or because of a partition.
    pub messages_lost: u64,
    /// Failed syncs that stopped a node.
    pub failed_syncs: u64,
    /// Snapshots that nodes took of their own state.
    pub snapshots_taken: u64,
    /// Snapshots that nodes installed from another node.
    pub snapshots_installed: u64,
    /// Completed membership changes.
    pub changes: u64,
    /// Committed joint configurations.
    pub joint: u64,
    /// Successful leadership transfers.
    pub transfers: u64,
    /// Leases that ended because they were not renewed.
    pub leases_ended: u64,
}

impl Facts {
    /// Adds the counts of two episodes.
    #[must_use]
    pub fn plus(self, other: Facts) -> Facts {
        Facts {
            terms_led: self.terms_led + other.terms_led,
            committed: self.committed + other.committed,
            committed_after_crash: self.committed_after_crash + other.committed_after_crash,
            reads_answered: self.reads_answered + other.reads_answered,
            lease_reads: self.lease_reads + other.lease_reads,
            reads_failed: self.reads_failed + other.reads_failed,
            rejected: self.rejected + other.rejected,
            truncations: self.truncations + other.truncations,
            appends_rejected: self.appends_rejected + other.appends_rejected,
            crashes: self.crashes + other.crashes,
            batches_lost: self.batches_lost + other.batches_lost,
            pauses: self.pauses + other.pauses,
            cuts: self.cuts + other.cuts,
            messages_lost: self.messages_lost + other.messages_lost,
            failed_syncs: self.failed_syncs + other.failed_syncs,
            snapshots_taken: self.snapshots_taken + other.snapshots_taken,
            snapshots_installed: self.snapshots_installed + other.snapshots_installed,
            changes: self.changes + other.changes,
            joint: self.joint + other.joint,
            transfers: self.transfers + other.transfers,
            leases_ended: self.leases_ended + other.leases_ended,
        }
    }
}

/// A committed entry.
#[derive(Clone, Debug)]
pub(super) struct CommittedEntry {
    pub(super) term: Term,
    payload: Payload,
    /// The term in which the entry was first seen to be committed. Leaders of later terms must have
    /// it.
    seen: Term,
    answer: Option<Applied>,
    /// The hash of the state after the entry was applied.
    pub(super) state_hash: u64,
}

/// An entry that a node has written at some index.
#[derive(Clone, Debug)]
struct WrittenEntry {
    term: Term,
    before: Term,
    payload: Payload,
}

/// What the oracle has observed.
#[derive(Default)]
pub(super) struct Oracle {
    pub(super) now: Time,
    leaders: BTreeMap<Term, NodeId>,
    pub(super) committed: Vec<CommittedEntry>,
    /// The newest committed configuration.
    pub(super) configuration: Arc<Configuration>,
    /// The entries that were written at each index, starting with index 1.
    written: Vec<Vec<WrittenEntry>>,
    pub(super) applied: [Index; ALL_NODES_MAX],
    /// Entries that were acknowledged before they were committed.
    early: BTreeMap<Index, Term>,
    acknowledged: Index,
    pub(super) votes: BTreeMap<(NodeId, Term), NodeId>,
    /// For each pending read, the node that received it and the lowest index at which it may be
    /// served.
    reads: BTreeMap<u64, (NodeId, Index)>,
    pub(super) violation: Option<Violation>,
    /// What the violation is about.
    pub(super) subject: Option<Subject>,
    /// Set only in a run that explains a violation.
    pub(super) story: Option<Story>,
    pub(super) facts: Facts,
}

impl Oracle {
    /// Creates an oracle for a cluster with these initial voters.
    pub(super) fn new(voters: impl IntoIterator<Item = NodeId>) -> Oracle {
        Oracle { configuration: Arc::new(Configuration::of(voters)), ..Oracle::default() }
    }

    /// Records a violation if `holds` is false, unless there already is one.
    pub(super) fn check(
        &mut self,
        holds: bool,
        promise: Promise,
        subject: Subject,
        text: impl FnOnce() -> String,
    ) {
        if !holds && self.violation.is_none() {
            self.violation = Some(Violation { promise, time: self.now, text: text() });
            self.subject = Some(subject);
        }
    }

    /// Tells the story of a step, if there is a story. It ends with the violation.
    pub(super) fn tell(&mut self, step: impl FnOnce(&mut Story)) {
        if let Some(story) = &mut self.story
            && self.violation.is_none()
        {
            story.set_time(self.now);
            step(story);
        }
    }

    /// Tells the story that a node applies an entry. This precedes all checks of that entry.
    pub(super) fn tell_applied(&mut self, id: NodeId, entry: &Entry) {
        let is_first = entry.index > self.committed();
        self.tell(|story| story.applied(id, entry, is_first));
    }

    /// Records the start of a read.
    pub(super) fn read_begins(&mut self, id: NodeId, tag: u64) {
        self.tell(|story| story.began_read(id, tag));
        self.reads.insert(tag, (id, self.acknowledged.max(self.committed())));
    }

    /// Records a crash. The node's reads are dropped, and it restarts from its snapshot.
    pub(super) fn crashed(&mut self, id: NodeId) {
        self.tell(|story| story.crashed(id));
        self.facts.crashes += 1;
        self.applied[place(id)] = 0;
        self.reads.retain(|_, (node, _)| *node != id);
    }

    /// Returns the highest index committed on any node.
    pub(super) fn committed(&self) -> Index {
        self.committed.len() as Index
    }

    /// Records an acknowledgement that was sent before the entry was committed.
    pub(super) fn acknowledged_early(&mut self, id: NodeId, position: Position) {
        self.tell(|story| story.acknowledged_early(id, position));
        self.acknowledged = self.acknowledged.max(position.index);
        let known = self.committed.get(position.index as usize - 1).map(|known| known.term);
        let entry = || words::position(position);
        let text = || format!("n{id} acknowledges {}, but another is committed there", entry());
        let subject = Subject::Entry { node: id, index: position.index };
        let kept = known.is_none_or(|term| term == position.term);
        self.check(kept, Promise::AcknowledgedWriteKept, subject, text);
        if known.is_none() {
            // Nothing is committed at this index yet. The check follows when an entry is applied
            // there.
            self.early.insert(position.index, position.term);
        }
    }

    /// Checks a batch that a node is about to write.
    pub(super) fn check_batch(&mut self, id: NodeId, node: &Node, batch: &Batch) {
        self.tell(|story| story.wrote(id, node, batch));
        if let Some(from) = batch.truncate_from {
            self.facts.truncations += 1;
            let text = || format!("n{id} leads, and deletes its entries from {from} on");
            let subject = Subject::Entry { node: id, index: from };
            self.check(node.term_led().is_none(), Promise::LeaderAppendOnly, subject, text);
        }
        let Some(first) = batch.entries.first() else { return };
        let core = node.raft.as_ref();
        let mut before = core.and_then(|core| core.term_at(first.index - 1)).unwrap_or(0);
        for entry in &batch.entries {
            self.check_entry(id, entry, before);
            before = entry.term;
        }
    }

    /// Checks log matching for an entry. `before` is the term of the entry that precedes it.
    fn check_entry(&mut self, id: NodeId, entry: &Entry, before: Term) {
        let place = entry.index as usize - 1;
        if self.written.len() <= place {
            self.written.resize(place + 1, Vec::new());
        }

        match self.written[place].iter().find(|known| known.term == entry.term) {
            None => self.written[place].push(WrittenEntry {
                term: entry.term,
                before,
                payload: entry.payload.clone(),
            }),
            Some(known) => {
                let same = known.before == before && known.payload == entry.payload;
                let other = known.before;
                let subject = Subject::Neighbours { node: id, index: entry.index };
                self.check(same, Promise::LogMatching, subject, || {
                    let entry = words::position(entry.position());
                    if other == before {
                        format!("n{id} has another command in {entry} than other nodes")
                    } else {
                        format!("n{id} has {entry} after an entry of term {before}, but its leader put it after one of term {other}")
                    }
                });
            }
        }
    }

    /// Checks the state after a batch has become durable. `truncated` is the index from which the
    /// batch truncated the log.
    pub(super) fn check_synced(&mut self, id: NodeId, nodes: &[Node], truncated: Option<Index>) {
        self.tell(|story| story.synced(id, &nodes[place(id)], truncated));
        let hard_state = nodes[place(id)].disk.hard_state;
        if let Some(vote) = hard_state.vote {
            let earlier = *self.votes.entry((id, hard_state.term)).or_insert(vote);
            let term = hard_state.term;
            let text = || format!("n{id} voted for n{earlier} and n{vote} in term {term}");
            self.check(
                earlier == vote,
                Promise::OneVote,
                Subject::Election { node: id, term },
                text,
            );
        }
        // If the truncation reaches into the committed entries, a quorum must still have them on disk.
        if let Some(index) = truncated
            && let Some(known) = self.committed.get(index as usize - 1)
        {
            let position = Position { term: known.term, index };
            self.check_still_durable(id, nodes, position);
        }
    }

    /// Checks that the sender's disk holds the vote or the entries that a message promises.
    pub(super) fn check_message(&mut self, node: &Node, message: &Message) {
        let disk = &node.disk;
        // A node with a later term on its disk can never vote in the message's term again.
        let is_vote_durable = |candidate| {
            let stored = &disk.hard_state;
            (stored.term == message.term && stored.vote == Some(candidate))
                || stored.term > message.term
        };
        let is_durable = match &message.body {
            Body::Vote { last, .. } => {
                is_vote_durable(message.from) && disk.term_at(last.index) == Some(last.term)
            }
            Body::VoteAnswer { granted: true } => is_vote_durable(message.to),
            Body::AppendAccepted { matched } => node.raft.as_ref().is_some_and(|core| {
                match core.term_at(*matched) {
                    Some(term) => disk.holds(Position { term, index: *matched }),
                    // An entry that is no longer in the log was applied, and the snapshot covers it.
                    None => *matched < core.first(),
                }
            }),
            Body::AppendRejected { .. } => {
                self.facts.appends_rejected += 1;
                true
            }
            _ => true,
        };

        self.tell(|story| story.sent(message, is_durable));
        let id = message.from;
        let subject = match message.body {
            Body::AppendAccepted { matched } => Subject::Entry { node: id, index: matched },
            Body::Vote { last, .. } if is_vote_durable(id) => {
                Subject::Entry { node: id, index: last.index }
            }
            _ => Subject::Election { node: id, term: message.term },
        };
        self.check(is_durable, Promise::PersistedBeforePromised, subject, || {
            let lacking = match subject {
                Subject::Entry { index, .. } => format!("entry {index}"),
                _ => "its vote".to_owned(),
            };
            format!("n{id} sends {}, but {lacking} is not on its disk", words::outgoing(message))
        });
    }

    /// Checks election safety and leader completeness for a new leader.
    pub(super) fn check_leader(&mut self, id: NodeId, term: Term, node: &Node) {
        let first_leader = *self.leaders.entry(term).or_insert_with(|| {
            self.facts.terms_led += 1;
            id
        });
        let text = || format!("n{first_leader} and n{id} both lead term {term}");
        let subject = Subject::Election { node: id, term };
        self.check(first_leader == id, Promise::ElectionSafety, subject, text);

        let Some(core) = &node.raft else { return };
        self.check_votes(id, term, core.configuration());

        // Only entries that are still in the log are compared. The snapshot covers earlier entries.
        // The core also knows the term of the entry just before its first one.
        let compacted = core.first().saturating_sub(2) as usize;
        let mut missing = None;
        for (index, entry) in (1..).zip(&self.committed).skip(compacted) {
            let was_committed_in_earlier_term = entry.seen < term;
            if was_committed_in_earlier_term && core.term_at(index) != Some(entry.term) {
                missing = Some(Position { term: entry.term, index });
                break;
            }
        }

        let Some(missing) = missing else { return };
        let subject = Subject::MissingEntry { node: id, term, index: missing.index };
        self.check(false, Promise::LeaderCompleteness, subject, || {
            format!("n{id} leads term {term} without the committed {}", words::position(missing))
        });
    }

    /// Checks an entry that a node applies, and its result. Returns the new hash of the state.
    pub(super) fn check_applied(
        &mut self,
        id: NodeId,
        nodes: &[Node],
        entry: &Entry,
        answer: Option<Applied>,
    ) -> u64 {
        let last = std::mem::replace(&mut self.applied[place(id)], entry.index);
        let subject = Subject::Entry { node: id, index: entry.index };
        let applies = || format!("n{id} applies {}", words::position(entry.position()));
        let text = || format!("{} directly after entry {last}", applies());
        self.check(entry.index == last + 1, Promise::StateMachineSafety, subject, text);

        let state_hash = next_state_hash(nodes[place(id)].state_hash, entry, answer.as_ref());
        let place_of_entry = entry.index as usize - 1;
        if let Some(known) = self.committed.get(place_of_entry) {
            let is_same_entry = known.term == entry.term && known.payload == entry.payload;
            let is_same_answer = known.answer == answer;
            let is_same_state = known.state_hash == state_hash;
            let term = known.term;
            let text = || format!("{}, but the committed entry there is of term {term}", applies());
            self.check(is_same_entry, Promise::StateMachineSafety, subject, text);
            let text =
                || format!("{} with another result than the node that committed it", applies());
            self.check(is_same_answer, Promise::StateMachineSafety, subject, text);
            let text = || format!("{} to another state than the node that committed it", applies());
            self.check(is_same_state, Promise::StateMachineSafety, subject, text);
        } else {
            self.record_first_application(id, nodes, entry, answer, state_hash);
        }

        state_hash
    }

    /// Records an entry as committed when node `id` is the first to apply it. Checks that it is
    /// durable, and that no other entry at its index was acknowledged before it was committed.
    fn record_first_application(
        &mut self,
        id: NodeId,
        nodes: &[Node],
        entry: &Entry,
        answer: Option<Applied>,
        state_hash: u64,
    ) {
        // The term in which the entry is first seen to be committed.
        let seen = nodes[place(id)].raft.as_ref().map_or(0, crate::raft::Raft::term);
        self.facts.committed += 1;
        self.facts.committed_after_crash += u64::from(self.facts.crashes > 0);
        let term = entry.term;
        let payload = entry.payload.clone();
        self.committed.push(CommittedEntry { term, payload, seen, answer, state_hash });
        self.check_durable(id, nodes, entry);
        self.acknowledged = self.acknowledged.max(entry.index);

        let Some(acknowledged_term) = self.early.remove(&entry.index) else { return };
        let subject = Subject::Entry { node: id, index: entry.index };
        self.check(acknowledged_term == term, Promise::AcknowledgedWriteKept, subject, || {
            let lost = words::position(Position { term: acknowledged_term, index: entry.index });
            format!("{lost} was acknowledged, but n{id} commits one of term {term} in its place")
        });
    }

    /// Checks the answer to a read at `index`. `applied` is the last index applied to the state
    /// machine.
    pub(super) fn check_read(&mut self, id: NodeId, tag: u64, index: Index, applied: Index) {
        self.facts.reads_answered += 1;
        let Some((_, floor)) = self.reads.remove(&tag) else { return };

        let deed = || match applied {
            _ if applied < floor => {
                format!("answers a read from its state at entry {applied}")
            }
            _ if applied < index => format!("answers a read before it has applied entry {index}"),
            _ => format!("answers a read with the read index {index}"),
        };
        self.tell(|story| story.answered_read(id, tag, &deed()));
        let subject = Subject::Read { node: id, tag, index: floor };
        self.check(index >= floor && applied >= index, Promise::LinearizableRead, subject, || {
            format!(
                "n{id} {}, but entry {floor} was committed or acknowledged before the read began",
                deed()
            )
        });
    }

    /// Records a rejected read.
    pub(super) fn read_rejected(&mut self, tag: u64) {
        self.facts.reads_failed += 1;
        self.reads.remove(&tag);
    }
}
