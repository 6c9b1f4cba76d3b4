//! Tests of session streams: every call is answered once, by this node or by the leader, and flow
//! control limits what is read.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::bug::Bugs;
use cluster::proto::session_request::Call;
use cluster::proto::session_response::Answer;
use cluster::proto::{
    ErrorCode, OpenSessionRequest, Reason, Request, SessionRequest, SessionResponse,
    open_session_response, response,
};
use tokio::sync::mpsc;
use tokio::time::timeout;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;

use super::nodes::{self, Client, Nodes, cas, delete, read, write};
use crate::simulated_time::simulate_time;

const TIMEOUT: Duration = Duration::from_secs(20);
/// More calls than can be outstanding on a stream, so that the node must pause reading.
const CALLS: u64 = 3000;

/// Opens a stream and returns its sender and receiver.
async fn open(client: &mut Client) -> (mpsc::Sender<SessionRequest>, Streaming<SessionResponse>) {
    let (sender, calls) = mpsc::channel(CALLS as usize);
    let answers = client.kv.session(ReceiverStream::new(calls));
    (sender, timeout(TIMEOUT, answers).await.unwrap().unwrap().into_inner())
}

/// Creates the call with this id. The calls are of all kinds, including invalid ones.
fn call(id: u64) -> Option<Call> {
    let request = match id % 8 {
        0 => return Some(Call::OpenSession(OpenSessionRequest { deadline_ms: 0, forward: true })),
        1 => read("k"),
        2 => cas(&id.to_string(), None, "x"),
        3 => delete("nothing"),
        4 => return None,
        5 => Request { operation: None, ..Request::default() },
        _ => write(&id.to_string(), "x"),
    };
    Some(Call::Execute(Request { forward: true, deadline_ms: 10_000, ..request }))
}

/// Checks whether `answer` is a possible answer to `call(id)`.
fn fits(id: u64, answer: Option<Answer>) -> bool {
    let outcome = match answer {
        Some(Answer::OpenSession(opened)) => {
            let session =
                matches!(opened.outcome, Some(open_session_response::Outcome::Session(_)));
            return id.is_multiple_of(8) && session;
        }
        Some(Answer::Execute(response)) => response.outcome.unwrap(),
        None => return false,
    };
    match (id % 8, outcome) {
        (1, response::Outcome::Read(read)) => read.value.is_some_and(|value| value == "1"),
        (2, response::Outcome::Cas(cas)) => cas.swapped,
        (3 | 6 | 7, response::Outcome::Done(_)) => true,
        (4 | 5, response::Outcome::Error(error)) => {
            let definite = error.code() == ErrorCode::DefinitelyNotApplied;
            definite && error.reason() == Reason::Malformed
        }
        _ => false,
    }
}

/// Sends the calls to the leader, and to a follower that forwards all of them.
#[tokio::test(start_paused = true)]
async fn a_session_stream_answers_everything_once() {
    simulate_time!();
    let nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let follower = nodes.ids().find(|id| *id != leader).unwrap();
    let mut first = nodes.client(leader).await;
    assert_eq!(first.execute(write("k", "1")).await, nodes::Answer::Done);

    for node in [leader, follower] {
        let (sender, mut answers) = open(&mut nodes.client(node).await).await;
        // Each node gets its own range of ids, which are also used as keys.
        let ids = node * 8000..node * 8000 + CALLS;
        for id in ids.clone() {
            sender.try_send(SessionRequest { id, call: call(id) }).unwrap();
        }
        drop(sender);

        let mut seen: BTreeMap<u64, u64> = BTreeMap::new();
        while let Some(answer) = timeout(TIMEOUT, answers.message()).await.unwrap().unwrap() {
            *seen.entry(answer.id).or_default() += 1;
            assert!(fits(answer.id, answer.answer.clone()), "{answer:?}");
        }

        assert!(seen.values().all(|times| *times == 1), "answered twice");
        assert!(seen.keys().copied().eq(ids), "not everything was answered");
        let last = (node * 8000 + CALLS - 1).to_string();
        assert_eq!(first.execute(read(&last)).await, nodes::Answer::value("x"));
    }
}

#[tokio::test(start_paused = true)]
async fn one_stream_too_many_is_refused_and_a_place_is_free_again() {
    simulate_time!();
    let nodes = Nodes::start(1, Bugs::NONE);
    let mut client = nodes.client(nodes.leader().await).await;
    let mut streams = Vec::new();
    for _ in 0..256 {
        streams.push(open(&mut client).await);
    }
    let (_sender, calls) = mpsc::channel(1);
    let refused = timeout(TIMEOUT, client.kv.session(ReceiverStream::new(calls))).await.unwrap();
    assert_eq!(refused.unwrap_err().code(), tonic::Code::ResourceExhausted);
    streams.pop();
    let again = async {
        loop {
            let (_sender, calls) = mpsc::channel(1);
            match client.kv.session(ReceiverStream::new(calls)).await {
                Ok(_) => break,
                Err(_) => tokio::time::sleep(Duration::from_millis(10)).await,
            }
        }
    };
    timeout(TIMEOUT, again).await.unwrap();
}

/// If a client does not read its answers, the node stops reading its calls, and other clients are
/// not delayed. The stream ends when the client disconnects.
#[tokio::test(start_paused = true)]
async fn a_stream_whose_answers_nobody_takes_is_not_read_without_end() {
    simulate_time!();
    let nodes = Nodes::start(1, Bugs::NONE);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    let large = "x".repeat(64 << 10);
    assert_eq!(client.execute(write("large", &large)).await, nodes::Answer::Done);

    let mut greedy = nodes.client(leader).await;
    let (sender, answers) = open(&mut greedy).await;
    let request = |id| {
        let write = write(&format!("{id}"), "x");
        let operation = if id % 2 == 0 { read("large").operation } else { write.operation };
        let call = Some(Call::Execute(Request { operation, ..Request::default() }));
        SessionRequest { id, call }
    };
    for id in 0..CALLS {
        sender.try_send(request(id)).unwrap();
    }

    // Without flow control, the 3,000 calls would write 1,500 keys. With flow control, the node
    // writes half as many keys as the limit on outstanding calls, plus a few more because some
    // answers fit into the connection's flow control windows.
    let comes_to_rest = async {
        let mut keys = 0;
        let mut unchanged = 0;
        while keys < 500 || unchanged < 20 {
            tokio::time::sleep(Duration::from_millis(50)).await;
            let now = nodes.status(leader).await.unwrap().keys;
            unchanged = if now == keys { unchanged + 1 } else { 0 };
            keys = now;
        }
        keys
    };
    let keys = timeout(TIMEOUT, comes_to_rest).await.expect("at least 500 keys, and then no more");
    assert!(keys < 700, "{keys} keys were written");

    assert_eq!(client.execute(write("k", "1")).await, nodes::Answer::Done);
    drop((sender, answers, greedy));
    nodes.until(leader, |status| status.pending == 0).await;
}
