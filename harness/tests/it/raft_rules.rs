//! Judges the messages of our simulated Raft by the check `raft`. The simulator knows nothing of that check, and its Raft
//! has pre-votes, pipelining, snapshots and transfers.

use cluster::bug::Bugs;
use cluster::simulator::{Action, Plan, SHORTEST, simulate};
use faults::message::calls::{
    CallEvent, CallRecord, Position, RaftAnswer, RaftCall, RaftRequest, SentEntry,
};
use history::{Nanos, NodeId};
use std::collections::HashMap;
use verdict::{Check, RaftRules, Verdict};

/// Makes calls of the messages that a trace shows as delivered.
#[derive(Default)]
struct TraceReader {
    /// The first delivery of each request, by its nodes, its term, and the index of its last entry if it is an append.
    requests: HashMap<(NodeId, NodeId, i64, Option<i64>), RaftCall>,
}

fn position(text: &str) -> Position {
    let (index, term) = text.split_once('@').unwrap();
    Position { term: term.parse().unwrap(), index: index.parse().unwrap() }
}

fn value(word: &str) -> &str {
    word.split_once('=').unwrap().1
}

/// Reads the entry with which `text` begins: its position, and the first word of its command.
fn sent_entry(text: &str) -> Option<SentEntry> {
    let (place, rest) = text.split_once(' ')?;
    let (index, term) = place.split_once('@')?;
    let word = rest.bytes().take_while(|byte| byte.is_ascii_digit() || byte.is_ascii_lowercase());
    let command = word.map(u32::from).sum();
    Some(SentEntry { term: term.parse().ok()?, index: Some(index.parse().ok()?), command })
}

impl TraceReader {
    fn event(&mut self, line: &str, sent: Nanos) -> Option<CallEvent> {
        let words = Vec::from_iter(line.split_whitespace().skip(1));
        let (sender, to, body) = match words[..] {
            [.., "is", "lost"] => return None,
            [to, "gets", "a", "snapshot", .., from] => {
                return Some(CallEvent::Other { from: from.parse().ok()?, to: to.parse().ok()? });
            }
            [sender, "→", to, ref body @ ..] => (sender, to.parse().unwrap(), body),
            _ => return None,
        };

        let (from, term) = sender.split_once('@').unwrap();
        let (from, term) = (from.parse().unwrap(), term.parse().unwrap());
        let heartbeat = |commit| {
            let previous = Position::default();
            RaftRequest::Append { previous, count: 0, last: previous, commit }
        };

        let mut entries = Vec::<SentEntry>::new();
        let (request, last_index) = match *body {
            ["Vote", last, ..] => (RaftRequest::Vote { last: position(value(last)) }, None),
            ["Heartbeat", commit, ..] => (heartbeat(value(commit).parse().unwrap()), Some(0)),
            ["Append", base, commit, ..] => {
                let parts = line.split('[').flat_map(|part| part.split(", "));
                entries.extend(parts.skip(1).filter_map(sent_entry));
                let previous = position(value(base));
                let count = entries.len() as u32;
                let last_term = entries.last().map_or(previous.term, |entry| entry.term);
                let last = Position { term: last_term, index: previous.index + i64::from(count) };
                let commit = value(commit).parse().unwrap();
                (RaftRequest::Append { previous, count, last, commit }, Some(last.index))
            }
            ["VoteAnswer", "granted"] | ["AppendAccepted", _] => {
                let matched = body[1].strip_prefix("matched=").map(|index| index.parse().unwrap());
                // A follower also answers a snapshot, or an old append, with an index of its own.
                let unknown =
                    RaftCall { sent: Nanos(0), from: to, to: from, term, request: heartbeat(0) };
                let call =
                    self.requests.get(&(to, from, term, matched)).copied().unwrap_or(unknown);
                let answer = RaftAnswer { term, is_accepted: true, matched, is_withheld: false };
                return Some(CallEvent::Answer { call, answer });
            }
            _ => return Some(CallEvent::Other { from, to }),
        };

        let call = RaftCall { sent, from, to, term, request };
        self.requests.entry((from, to, term, last_index)).or_insert(call);
        Some(CallEvent::Request { call, entries, leader: None })
    }
}

/// Simulates an episode without changes of the members, and judges its messages.
fn judge(seed: u64, bugs: Bugs) -> Check {
    // The cluster has 3 to 5 nodes.
    let plan = Plan { length: SHORTEST, ..Plan::new(seed, 3 + seed % 3) };
    let mut actions = simulate(&plan).actions;
    actions.retain(|(_, action)| !matches!(action, Action::Change(_)));
    let outcome = simulate(&Plan { actions: Some(actions), trace: usize::MAX, bugs, ..plan });
    let mut reader = TraceReader::default();
    let mut rules = RaftRules::default();
    for (line, time) in outcome.trace.iter().zip((1..).map(Nanos)) {
        if let Some(event) = reader.event(line, time) {
            rules.push(&CallRecord { time, event });
        }
    }
    rules.check()
}

/// `RAFT_SEEDS` asks for more episodes.
#[test]
fn the_simulated_raft_is_never_accused() {
    let seeds = std::env::var("RAFT_SEEDS").map_or(12, |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let check = judge(seed, Bugs::NONE);
        assert_eq!(
            check.verdict(),
            Verdict::Valid,
            "seed {seed}: {:#?}",
            serde_json::json!(check)["proofs"]
        );
    }
}

#[test]
fn a_simulated_raft_with_a_small_quorum_is_accused() {
    let bugs = Bugs::named("quorum-minus-one").unwrap();
    // Not every episode shows the bug, so one of twelve is enough.
    let mut messages = (0..12).map(|seed| judge(seed, bugs).message);
    assert!(messages.any(|message| message.contains(" committed entry ")));
}
