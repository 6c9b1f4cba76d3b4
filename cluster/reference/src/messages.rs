//! Records the messages of a node, and says what they mean. A log position is written as `index@term`.

use super::administrator::decode_id;
use cluster::kv::{Action, Command, Operation};
use cluster::node::tap::{self, Step, Tapped};
use cluster::proto::{Append, Entry, Position, envelope::Body};
use recording::ring::{self, MessageId};
use records::messages::{Content, Weight, numbers};

/// Makes the node in this process record its messages, if it is a node of a run.
pub fn record() {
    if ring::open() {
        tap::install(|step, from, to, bytes| {
            let node = |id| decode_id(id).map_or(0, |member| member.node.0);
            match step {
                // The ID that `sent` returns is not needed: it is computed again from the receiver and the bytes.
                Step::Sent => _ = ring::sent(node(from), node(to), bytes),
                Step::Delivered => {
                    ring::ended(ring::RingStep::Delivered, MessageId::new(node(to), bytes))
                }
                Step::Dropped => {
                    ring::ended(ring::RingStep::Dropped, MessageId::new(node(to), bytes))
                }
            }
        });
    }
}

/// Describes a recorded message.
pub(super) fn describe(bytes: &[u8]) -> Content {
    let (term, mut content) = match tap::decode(bytes) {
        Some(Tapped::Envelope(envelope)) => {
            (envelope.term, envelope.body.map(describe_body).unwrap_or_default())
        }
        Some(Tapped::Snapshot(offer)) => {
            (offer.term, notable("snapshot", format!("up to {}", position(offer.last))))
        }
        _ => return notable("unreadable message", String::new()),
    };
    // An answer refers to a request of its own term, so the term goes into the bits above the log index.
    const INDEX_BITS: u32 = 40;
    for number in content.asks.iter_mut().chain(&mut content.answers) {
        *number ^= term << INDEX_BITS;
    }
    content.text = format!("(term {term}) {}", content.text).trim_end().to_owned();
    content
}

fn notable(kind: &str, text: String) -> Content {
    Content { kind: kind.to_owned(), text, weight: Weight::Notable, ..Content::default() }
}

fn describe_body(body: Body) -> Content {
    let routine = |kind, text| Content { weight: Weight::Routine, ..notable(kind, text) };
    let answer = |is_granted| if is_granted { "granted" } else { "refused" };

    match body {
        Body::PreVote(ask) => notable(
            "pre-vote request",
            format!("for term {}, my log ends at {}", ask.term, position(ask.last)),
        ),
        Body::PreVoteAnswer(vote) => notable(
            &format!("pre-vote {}", answer(vote.granted)),
            format!("for term {}", vote.term),
        ),
        Body::Vote(ask) => {
            notable("vote request", format!("my log ends at {}", position(ask.last)))
        }
        Body::VoteAnswer(vote) => notable(&format!("vote {}", answer(vote.granted)), String::new()),
        Body::Append(append) => describe_append(&append),
        Body::AppendAccepted(ok) => Content {
            weight: Weight::Ordinary,
            answers: Some(ok.matched),
            ..notable("append accepted", format!("up to {}", ok.matched))
        },
        Body::AppendRejected(no) => {
            notable("append rejected", format!("no match at {}, try {}", no.base, no.hint_first))
        }
        Body::Heartbeat(beat) => {
            routine("heartbeat", format!("commit {}, round {}", beat.commit, beat.round))
        }
        Body::HeartbeatAnswer(beat) => routine("heartbeat answer", format!("round {}", beat.round)),
        Body::TimeoutNow(_) => notable("take over", String::new()),
        Body::Hello(_) => routine("hello", String::new()),
        Body::Stranger(_) => notable("notice", "you have lost your data directory".to_owned()),
        Body::NotMember(notice) => {
            notable("notice", format!("you are no member at {}", notice.index))
        }
    }
}

fn position(position: Option<Position>) -> String {
    let Position { index, term } = position.unwrap_or_default();
    format!("{index}@{term}")
}

fn describe_append(Append { base, entries, commit }: &Append) -> Content {
    let mut values = Vec::new();
    let describe = |entry: &Entry| {
        format!("{}@{} {}", entry.index, entry.term, describe_entry(entry, &mut values))
    };
    let described: Vec<String> = entries.iter().map(describe).collect();
    let described = if entries.is_empty() { "no entries".to_owned() } else { described.join("; ") };
    // An entry without a command begins a term or changes the members.
    let is_notable = entries.iter().any(|entry| entry.command.is_none());
    Content {
        kind: "append".to_owned(),
        text: format!("after {}, commit {commit}: {described}", position(*base)),
        weight: if is_notable { Weight::Notable } else { Weight::Ordinary },
        values,
        asks: entries.last().map(|entry| entry.index),
        answers: None,
    }
}

/// Describes an entry, and adds what it writes to `values`.
fn describe_entry(entry: &Entry, values: &mut Vec<String>) -> String {
    if let Some(members) = &entry.configuration {
        let voters = &members.voters;
        let outgoing = &members.outgoing;
        let learners = &members.learners;
        return format!("voters {voters:?}, outgoing {outgoing:?}, learners {learners:?}");
    }
    let Some(command) = &entry.command else { return "no-op".to_owned() };
    let Some(command) = Command::decode(command) else { return "command".to_owned() };

    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut record_written = |bytes: &[u8]| {
        values.extend(numbers(&text(bytes)).map(str::to_owned));
        text(bytes)
    };

    match command.action {
        Action::Write { key, value } | Action::WriteWithLease { key, value, .. } => {
            format!("write {} {}", text(&key), record_written(&value))
        }
        Action::Delete { key } => format!("delete {}", text(&key)),
        Action::Cas { key, from, to, .. } => {
            let from = from.map_or_else(|| "nothing".to_owned(), |from| text(&from));
            format!("cas {} {from} → {}", text(&key), record_written(&to))
        }
        Action::Transaction { transaction, .. } => {
            let steps = transaction.then.iter().filter_map(|step| match step {
                Operation::Write { key, value, .. } => {
                    Some(format!("write {} {}", text(key), record_written(value)))
                }
                Operation::Append { key, value } => {
                    Some(format!("append {} {}", text(key), record_written(value)))
                }
                Operation::Delete(key) => Some(format!("delete {}", text(key))),
                Operation::Read(_) | Operation::Range(_) => None,
            });
            format!("transaction [{}]", steps.collect::<Vec<_>>().join(", "))
        }
        Action::OpenSession => "open session".to_owned(),
        Action::GrantLease { .. } => "grant lease".to_owned(),
        Action::RenewLease { lease } => format!("renew lease {lease}"),
        Action::RevokeLease { lease } => format!("revoke lease {lease}"),
        Action::EndLease { lease, .. } => format!("end lease {lease}"),
        Action::AcquireLock { name, lease, .. } => {
            format!("lock {} with lease {lease}", text(&name))
        }
        Action::ReleaseLock { name, token } => format!("unlock {} with token {token}", text(&name)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster::proto::{AppendAccepted, Envelope};
    use prost::Message;

    fn described(term: u64, body: Body) -> Content {
        let envelope = Envelope { term, body: Some(body), ..Envelope::default() };
        describe(&[&[0][..], &envelope.encode_to_vec()].concat())
    }

    #[test]
    fn messages_of_raft_name_their_values_and_their_answers() {
        let action = Action::Write { key: "k7".into(), value: "69".into() };
        let command = Command { session: 1, sequence: 2, acknowledged: 1, action }.encode();
        let entry = Entry {
            term: 3,
            index: 12,
            command: Some(command.to_vec().into()),
            configuration: None,
        };
        let base = Some(Position { term: 2, index: 11 });
        let append = described(3, Body::Append(Append { base, entries: vec![entry], commit: 10 }));

        assert_eq!(append.text, "(term 3) after 11@2, commit 10: 12@3 write k7 69");
        assert_eq!(append.values, ["69"]);

        let answers =
            |term| described(term, Body::AppendAccepted(AppendAccepted { matched: 12 })).answers;
        assert!(
            append.asks == answers(3) && append.asks != answers(4),
            "only an answer of the same term matches the append"
        );
    }
}
