//! Tells how an episode came to its violation.
//!
//! An episode has a hundred thousand steps, and only a few of them break the promise. So
//! [`explain`] runs the episode twice. The first run finds the violation and its [`Subject`], such
//! as the votes of one term. The second run takes the same steps, and its [`Story`] keeps those that
//! concern the subject. `words` describes messages and entries.

use super::node::Node;
use super::world::World;
use super::{ALL_NODES_MAX, Layers, Plan, Time, place, words};
use crate::raft::{
    Batch, Body, Entry, Event, HardState, Index, Message, NodeId, Position, Role, Term,
};

/// How many of the last steps of the proof a story keeps.
const EVIDENCE_MAX: usize = 20;
/// How many of the last faults and elections a story keeps.
const BACKGROUND_MAX: usize = 6;
/// How many of the last messages a story keeps.
const MESSAGES_MAX: usize = 8;

/// A step of a story: its time, and what happened.
pub type Step = (Time, String);

/// Returns the steps that lead to the violation of an episode. Without a violation, there are none.
///
/// # Panics
/// Panics if [`simulate`](super::simulate) would.
pub fn explain(plan: &Plan, layers: Layers) -> Vec<Step> {
    let mut first_run = World::new(plan, layers);
    first_run.run();
    let Some(subject) = first_run.oracle.subject else { return Vec::new() };

    let mut second_run = World::new(plan, layers);
    second_run.oracle.story = Some(Story::new(subject));
    second_run.run();
    second_run.oracle.story.map(Story::into_steps).unwrap_or_default()
}

/// What a violation is about. `node` is the node that breaks the promise.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subject {
    /// The votes of a term.
    Election { node: NodeId, term: Term },
    /// The copies of the entry at an index.
    Entry { node: NodeId, index: Index },
    /// The copies of an entry, and of the entry before it.
    Neighbours { node: NodeId, index: Index },
    /// The snapshots up to an index.
    Snapshot { node: NodeId, index: Index },
    /// The election of a leader that lacks a committed entry.
    MissingEntry { node: NodeId, term: Term, index: Index },
    /// A read, and the entry that it had to see.
    Read { node: NodeId, tag: u64, index: Index },
    /// Two commands on a lease or a lock, which do not go together.
    Commands { node: NodeId, earlier: Index, index: Index },
    /// The last messages of a node that is stuck.
    Progress { node: NodeId },
}

impl Subject {
    fn node(self) -> NodeId {
        match self {
            Subject::Election { node, .. }
            | Subject::Entry { node, .. }
            | Subject::Neighbours { node, .. }
            | Subject::Snapshot { node, .. }
            | Subject::MissingEntry { node, .. }
            | Subject::Read { node, .. }
            | Subject::Commands { node, .. }
            | Subject::Progress { node } => node,
        }
    }

    /// Returns the term whose votes are told.
    fn term(self) -> Option<Term> {
        match self {
            Subject::Election { term, .. } | Subject::MissingEntry { term, .. } => Some(term),
            _ => None,
        }
    }

    /// Returns the log index for which the steps show what each disk holds.
    fn copied_index(self) -> Option<Index> {
        match self {
            Subject::Entry { index, .. } | Subject::MissingEntry { index, .. } => Some(index),
            _ => None,
        }
    }

    /// Returns whether the story tells who appends and deletes the entry at `at`.
    fn follows_log(self, at: Index) -> bool {
        match self {
            Subject::Neighbours { index, .. } => at == index || at + 1 == index,
            _ => self.copied_index() == Some(at),
        }
    }

    /// Returns whether the story tells who commits and acknowledges the entry at `at`.
    fn follows_commit(self, at: Index) -> bool {
        match self {
            Subject::Read { index, .. } | Subject::Snapshot { index, .. } => at == index,
            Subject::Commands { earlier, index, .. } => at == earlier || at == index,
            _ => self.copied_index() == Some(at),
        }
    }
}

/// Why a story has a step. `into_steps` says which steps of each part are kept.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Part {
    /// The step is a part of the proof.
    Evidence,
    /// What made a node take the other steps of its turn: a message, a lease or a seeded bug.
    Cause,
    /// A fault, or an election.
    Background,
    /// The node of the subject restores a snapshot.
    Restore,
    /// A message of a stuck node, or an acknowledgement, with its sender and its receiver.
    Message(NodeId, NodeId),
}

struct NotedStep {
    time: Time,
    turn: u64,
    part: Part,
    text: String,
}

/// Collects the steps that concern one subject. The oracle tells it of every step.
pub(super) struct Story {
    subject: Subject,
    now: Time,
    /// Counts the inputs of all nodes. What one input causes has one number.
    turn: u64,
    /// The nodes that have crashed at `now`, and the position of the step that names them.
    crashed: Vec<NodeId>,
    crash_step: usize,
    steps: Vec<NotedStep>,
    /// Whether the node of the subject is a candidate in the term of the subject.
    is_campaigning: bool,
    /// Whether the entry of the subject is committed. Later acknowledgements of it do not matter.
    is_committed: bool,
    /// For each disk, the vote in the term of the subject, and the term of the copied entry.
    votes: [Option<NodeId>; ALL_NODES_MAX],
    copies: [Option<Term>; ALL_NODES_MAX],
}

impl Story {
    fn new(subject: Subject) -> Story {
        Story {
            subject,
            now: 0,
            turn: 0,
            crashed: Vec::new(),
            crash_step: 0,
            steps: Vec::new(),
            is_campaigning: false,
            is_committed: false,
            votes: [None; ALL_NODES_MAX],
            copies: [None; ALL_NODES_MAX],
        }
    }

    pub(super) fn set_time(&mut self, now: Time) {
        if now != self.now {
            self.now = now;
            self.turn += 1;
            self.crashed.clear();
        }
    }

    fn note(&mut self, part: Part, text: String) {
        self.steps.push(NotedStep { time: self.now, turn: self.turn, part, text });
    }

    pub(super) fn evidence(&mut self, node: NodeId, deed: &str) {
        self.note(Part::Evidence, format!("n{node} {deed}"));
    }

    /// Notes why a node takes the other steps of its turn.
    pub(super) fn cause(&mut self, text: String) {
        self.note(Part::Cause, text);
    }

    /// Notes a fault, or its end.
    pub(super) fn fault(&mut self, text: String) {
        self.note(Part::Background, text);
    }

    /// Notes a crash. Nodes that crash together share one step.
    pub(super) fn crashed(&mut self, id: NodeId) {
        self.crashed.push(id);
        if self.crashed.len() == 1 {
            self.crash_step = self.steps.len();
            self.fault(format!("n{id} crashes"));
        } else {
            self.steps[self.crash_step].text = format!("{} crash", words::nodes(&self.crashed));
        }
    }

    pub(super) fn restarted(&mut self, id: NodeId) {
        if id == self.subject.node() {
            self.fault(format!("n{id} restarts"));
        }
    }

    /// Notes that a seeded bug has changed what a node does.
    pub(super) fn triggered(&mut self, id: NodeId, bug: &str) {
        self.cause(format!("the seeded bug {bug} takes effect on n{id}"));
    }

    /// Begins the turn in which a node handles `event`.
    pub(super) fn handles(&mut self, event: &Event) {
        // The turn of a read has begun when the node received it.
        if !matches!(event, Event::Read(_) | Event::ReadByLease(_)) {
            self.turn += 1;
        }
        let Event::Receive(message) = event else { return };
        if message.to != self.subject.node() {
            return;
        }

        let is_vote = matches!(
            message.body,
            Body::VoteAnswer { granted: true } | Body::PreVoteAnswer { granted: true, .. }
        );
        let acknowledges =
            |index| matches!(message.body, Body::AppendAccepted { matched } if matched >= index);
        let part = match self.subject {
            Subject::Entry { index, .. } if acknowledges(index) && !self.is_committed => {
                Part::Message(message.from, message.to)
            }
            Subject::Election { .. } if is_vote && self.is_campaigning => Part::Evidence,
            Subject::Progress { .. } if is_heartbeat(message) => return,
            Subject::Progress { .. } => Part::Message(message.from, message.to),
            _ => Part::Cause,
        };
        self.note(part, format!("n{} receives {}", message.to, words::incoming(message)));
    }

    /// Notes a message that a node sends. It `is_durable` if the disk holds what it promises.
    pub(super) fn sent(&mut self, message: &Message, is_durable: bool) {
        let part = match self.subject {
            _ if !is_durable => Part::Evidence,
            Subject::Progress { node } if node == message.from && !is_heartbeat(message) => {
                Part::Message(message.from, message.to)
            }
            _ => return,
        };
        self.note(part, format!("n{} sends {}", message.from, words::outgoing(message)));
    }

    pub(super) fn changed_role(&mut self, id: NodeId, node: &Node, role: Role, term: Term) {
        let is_own = id == self.subject.node();
        let is_of_term = self.subject.term() == Some(term);
        if is_own {
            self.is_campaigning = is_of_term && role == Role::Candidate;
        }

        match (role, &node.raft) {
            (Role::Candidate, Some(raft)) if is_own && is_of_term => {
                let log = match raft.last() {
                    Position { index: 0, .. } => "an empty log".to_owned(),
                    last => format!("a log up to {}", words::position(last)),
                };
                self.evidence(id, &format!("campaigns in term {term}, with {log}"));
            }
            (Role::Leader, _) => {
                let part = if is_of_term { Part::Evidence } else { Part::Background };
                self.note(part, format!("n{id} becomes the leader of term {term}"));
            }
            _ => {}
        }
    }

    /// Notes what a node writes to its disk. It is not durable yet.
    pub(super) fn wrote(&mut self, id: NodeId, node: &Node, batch: &Batch) {
        let is_own = id == self.subject.node();
        if let Some(HardState { term, vote: Some(vote) }) = batch.hard_state
            && self.subject == (Subject::Election { node: id, term })
        {
            self.evidence(id, &format!("votes for n{vote} in term {term}"));
        }

        if let (Some(from), Some(index)) = (batch.truncate_from, self.subject.copied_index())
            && from <= index
            && (is_own || self.copies[place(id)].is_some())
        {
            self.evidence(id, &format!("deletes its entries from {from} on"));
        }

        // The copies of other followers are told when they are synced.
        if is_own || node.term_led().is_some() {
            for entry in &batch.entries {
                if self.subject.follows_log(entry.index) {
                    self.evidence(id, &format!("appends {}", words::entry(entry)));
                }
            }
        }
    }

    /// Notes what a sync has changed on the disk of a node.
    pub(super) fn synced(&mut self, id: NodeId, node: &Node, truncated: Option<Index>) {
        if let HardState { term, vote: Some(vote) } = node.disk.hard_state
            && self.subject.term() == Some(term)
            && self.votes[place(id)].replace(vote) != Some(vote)
        {
            self.evidence(id, &format!("has its vote for n{vote} in term {term} on disk"));
        }

        let Some(index) = self.subject.copied_index() else { return };
        let before = self.copies[place(id)];
        match node.disk.term_at(index) {
            Some(term) if before != Some(term) => {
                self.copies[place(id)] = Some(term);
                let position = words::position(Position { term, index });
                self.evidence(id, &format!("has {position} on disk"));
            }
            // An entry that a snapshot has replaced is not lost.
            None if before.is_some() && truncated.is_some_and(|from| from <= index) => {
                self.copies[place(id)] = None;
                self.evidence(id, &format!("no longer has entry {index} on disk"));
            }
            _ => {}
        }
    }

    /// Notes an entry that a node applies. The node that `is_first` has committed it.
    pub(super) fn applied(&mut self, id: NodeId, entry: &Entry, is_first: bool) {
        if !self.subject.follows_commit(entry.index) {
            return;
        }

        let is_own_copy = id == self.subject.node() && self.subject.copied_index().is_some();
        if is_first {
            self.is_committed = true;
            self.evidence(id, &format!("commits and applies {}", words::entry(entry)));
        } else if is_own_copy {
            self.evidence(id, &format!("applies {}", words::entry(entry)));
        }
    }

    pub(super) fn acknowledged_early(&mut self, id: NodeId, position: Position) {
        if self.subject.follows_commit(position.index) {
            let entry = words::position(position);
            self.evidence(id, &format!("tells the client that {entry} is committed"));
        }
    }

    pub(super) fn took_snapshot(&mut self, id: NodeId, last: Position) {
        if matches!(self.subject, Subject::Snapshot { index, .. } if index == last.index) {
            self.evidence(id, &format!("takes a snapshot up to {}", words::position(last)));
        }
    }

    /// Notes that a node restores a snapshot, after it has `applied` the entries up to that index.
    pub(super) fn restored(&mut self, id: NodeId, applied: Index, last: Position) {
        if id != self.subject.node() {
            return;
        }

        let snapshot = format!("a snapshot up to {}", words::position(last));
        let text = match applied {
            0 => format!("n{id} restores {snapshot}"),
            _ => format!("n{id} replaces its state at entry {applied} with {snapshot}"),
        };
        self.note(Part::Restore, text);
    }

    pub(super) fn began_read(&mut self, id: NodeId, read: u64) {
        self.turn += 1;
        if matches!(self.subject, Subject::Read { tag, .. } if tag == read) {
            self.evidence(id, "receives a client's read");
        }
    }

    /// Notes the answer to a read. `deed` says what the node does.
    pub(super) fn answered_read(&mut self, id: NodeId, read: u64, deed: &str) {
        if matches!(self.subject, Subject::Read { tag, .. } if tag == read) {
            self.evidence(id, deed);
        }
    }

    /// Chooses the last steps of each part, and returns them in the order of time.
    fn into_steps(self) -> Vec<Step> {
        let is_evidence = |step: &&NotedStep| step.part == Part::Evidence;
        let evidence = self.steps.iter().rev().filter(is_evidence).take(EVIDENCE_MAX);
        let turns: Vec<u64> = evidence.map(|step| step.turn).collect();

        let mut kept: Vec<&NotedStep> = Vec::new();
        for step in self.steps.iter().rev() {
            let alike = kept.iter().filter(|later| later.part == step.part).count();
            let is_kept = match step.part {
                Part::Evidence => alike < EVIDENCE_MAX,
                Part::Cause => turns.contains(&step.turn),
                Part::Background => alike < BACKGROUND_MAX,
                Part::Restore => alike == 0,
                // Only the last message on each link is told.
                Part::Message(..) => {
                    let messages =
                        kept.iter().filter(|later| matches!(later.part, Part::Message(..)));
                    alike == 0 && messages.count() < MESSAGES_MAX
                }
            };
            if is_kept {
                kept.push(step);
            }
        }
        kept.into_iter().rev().map(|step| (step.time, step.text.clone())).collect()
    }
}

fn is_heartbeat(message: &Message) -> bool {
    matches!(message.body, Body::Heartbeat { .. } | Body::HeartbeatAnswer { .. })
}
