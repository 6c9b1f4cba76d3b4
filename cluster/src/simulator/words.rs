//! Describes messages, entries and nodes in words, for violations and their stories.

use super::server::{decode_key, decode_value};
use crate::kv::{Action, Command};
use crate::raft::{
    Body, Change, Configuration, Entry, Message, NodeId, Payload, Position, Raft, Role,
};
use bytes::Bytes;

/// Returns a list such as `n1 n3`.
pub(crate) fn nodes<'a>(ids: impl IntoIterator<Item = &'a NodeId>) -> String {
    let names: Vec<String> = ids.into_iter().map(|id| format!("n{id}")).collect();
    if names.is_empty() { "no node".to_owned() } else { names.join(" ") }
}

/// Names the voters of a configuration. A joint one has two sets.
pub(super) fn voters(configuration: &Configuration) -> String {
    let voters = nodes(&configuration.voters);
    if configuration.is_joint() {
        format!("the voters {voters} and the old voters {}", nodes(&configuration.outgoing))
    } else {
        format!("the voters {voters}")
    }
}

/// Continues a sentence that begins with a node.
pub(super) fn status(raft: &Raft) -> String {
    let role = match raft.role() {
        Role::Follower => "a follower",
        Role::PreCandidate | Role::Candidate => "a candidate",
        Role::Leader => "the leader",
    };
    let (term, commit, voters) = (raft.term(), raft.commit(), voters(raft.configuration()));
    format!("is {role} in term {term}, with commit index {commit} and {voters}")
}

pub(super) fn change(change: &Change) -> String {
    match change {
        Change::AddLearner { id, .. } => format!("add n{id} as a learner"),
        Change::Promote { id } => format!("make n{id} a voter"),
        Change::Remove { id } => format!("remove n{id}"),
        Change::Voters(voters) => format!("make {} the voters", nodes(voters)),
    }
}

pub(super) fn position(Position { term, index }: Position) -> String {
    if index == 0 {
        "the start of the log".to_owned()
    } else {
        format!("entry {index} of term {term}")
    }
}

/// Returns the position of an entry with its content.
pub(super) fn entry(entry: &Entry) -> String {
    let content = match &entry.payload {
        Payload::Noop => "empty".to_owned(),
        Payload::Configuration(configuration) => voters(configuration),
        Payload::Command(bytes) => match Command::decode(bytes) {
            Some(command) => action(&command.action),
            None => "a malformed command".to_owned(),
        },
    };
    format!("{} ({content})", position(entry.position()))
}

fn action(action: &Action) -> String {
    let key = |key: &Bytes| format!("k{}", decode_key(key).unwrap_or_default());
    let value = |value: &Bytes| decode_value(value).unwrap_or_default();
    let text = |name: &Bytes| String::from_utf8_lossy(name).into_owned();
    match action {
        Action::Write { key: name, value: to } => format!("write {} = {}", key(name), value(to)),
        Action::Cas { key: name, to, .. } => format!("cas {} to {}", key(name), value(to)),
        Action::Delete { key: name } => format!("delete {}", key(name)),
        Action::OpenSession => "open a session".to_owned(),
        Action::GrantLease { ttl_ms } => format!("grant a lease of {ttl_ms} ms"),
        Action::RenewLease { lease } => format!("renew lease {lease}"),
        Action::RevokeLease { lease } => format!("revoke lease {lease}"),
        Action::EndLease { lease, .. } => format!("end lease {lease}"),
        Action::AcquireLock { name, .. } => format!("acquire {}", text(name)),
        Action::ReleaseLock { name, token } => format!("release {} with token {token}", text(name)),
        Action::Transaction { .. } => "a transaction".to_owned(),
        Action::WriteWithLease { .. } => "a write with a lease".to_owned(),
    }
}

/// Describes a message as its receiver sees it.
pub(super) fn incoming(message: &Message) -> String {
    format!("from n{} {}", message.from, content(message))
}

/// Describes a message as its sender sees it.
pub(super) fn outgoing(message: &Message) -> String {
    format!("n{} {}", message.to, content(message))
}

fn content(Message { term, body, .. }: &Message) -> String {
    match body {
        Body::PreVote { term, .. } => format!("a request for a pre-vote for term {term}"),
        Body::PreVoteAnswer { term, granted: true } => format!("a pre-vote for term {term}"),
        Body::PreVoteAnswer { granted: false, .. } => "the refusal of a pre-vote".to_owned(),
        Body::Vote { .. } => format!("a request for a vote in term {term}"),
        Body::VoteAnswer { granted: true } => format!("a vote in term {term}"),
        Body::VoteAnswer { granted: false } => format!("the refusal of a vote in term {term}"),
        Body::Append { base, entries, commit } => {
            let sent = match entries.len() as u64 {
                0 => "no entries".to_owned(),
                1 => format!("entry {}", base.index + 1),
                count => format!("entries {} to {}", base.index + 1, base.index + count),
            };
            format!(
                "{sent} in term {term}, to follow {}, with commit index {commit}",
                position(*base)
            )
        }
        Body::AppendAccepted { matched } => {
            format!("an acknowledgement up to entry {matched} in term {term}")
        }
        Body::AppendRejected { base, .. } => {
            format!("the refusal of the entries after entry {base}")
        }
        Body::Heartbeat { commit, .. } => {
            format!("a heartbeat in term {term}, with commit index {commit}")
        }
        Body::HeartbeatAnswer { .. } => format!("the answer to a heartbeat in term {term}"),
        Body::TimeoutNow => "the request to campaign at once".to_owned(),
    }
}
