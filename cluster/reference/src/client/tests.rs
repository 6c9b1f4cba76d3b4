//! Tests of the client against a scripted node, over a real connection.

use super::*;
use cluster::proto::kv_server::{Kv, KvServer};
use cluster::proto::response::Outcome;
use cluster::proto::{
    Done, Error, ErrorCode, OpenSessionResponse, ReadResult, Reason, Response, SessionRequest,
    SessionResponse, WatchRequest, WatchResponse, open_session_response,
};
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::Arc;
use systems::samples::{client_settings, read, write};
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Status, Streaming};

const DEADLINE: Duration = Duration::from_millis(1500);

/// A node that gives these answers in order, and then stops responding.
#[derive(Clone)]
struct ScriptedNode(Arc<Mutex<VecDeque<Outcome>>>);

#[tonic::async_trait]
impl Kv for ScriptedNode {
    type SessionStream = Streaming<SessionResponse>;

    async fn open_session(
        &self,
        _: tonic::Request<OpenSessionRequest>,
    ) -> Result<tonic::Response<OpenSessionResponse>, Status> {
        let outcome = Some(open_session_response::Outcome::Session(7));
        Ok(tonic::Response::new(OpenSessionResponse { node: 1, term: 1, outcome }))
    }

    async fn execute(
        &self,
        _: tonic::Request<Request>,
    ) -> Result<tonic::Response<Response>, Status> {
        let outcome = self.0.lock().pop_front();
        if outcome.is_none() {
            std::future::pending::<()>().await;
        }
        Ok(tonic::Response::new(Response { node: 1, term: 1, outcome, replayed: false }))
    }

    async fn session(
        &self,
        _: tonic::Request<Streaming<SessionRequest>>,
    ) -> Result<tonic::Response<Self::SessionStream>, Status> {
        Err(Status::unimplemented("the client makes single calls"))
    }

    type WatchStream = Streaming<WatchResponse>;

    async fn watch(
        &self,
        _: tonic::Request<WatchRequest>,
    ) -> Result<tonic::Response<Self::WatchStream>, Status> {
        Err(Status::unimplemented("the client does not watch"))
    }
}

/// Starts a node with a script, and creates a client that is pinned to it.
fn client(script: &[Outcome]) -> (ReferenceClient, ScriptedNode) {
    systems::samples::step_paused_time();
    let node = ScriptedNode(Arc::new(Mutex::new(script.to_vec().into())));
    let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
    let address = incoming.local_addr().unwrap();
    tokio::spawn(
        Server::builder()
            .serve_with_incoming(KvServer::new(node.clone()), incoming.with_nodelay(Some(true))),
    );
    let settings = client_settings("kv", &[address], Duration::from_millis(300));
    (ReferenceClient::new(&settings), node)
}

fn refusal() -> Outcome {
    let code = ErrorCode::DefinitelyNotApplied.into();
    let reason = Reason::Overloaded.into();
    Outcome::Error(Error { code, reason, leader: 0, message: "too much is waiting".to_owned() })
}

fn value(text: &'static str) -> Outcome {
    Outcome::Read(ReadResult { value: Some(text.into()), ..ReadResult::default() })
}

#[tokio::test(start_paused = true)]
async fn another_attempt_hides_a_refusal_and_without_retries_it_is_the_outcome() {
    let script = [refusal(), Outcome::Done(Done {})];
    let (mut retrying, _) = client(&script);
    assert_eq!(retrying.call(&write(), DEADLINE).await, Ok(KvAnswer::Done));
    let (mut single, node) = client(&script);
    single.stop_retrying();
    let error = single.call(&write(), DEADLINE).await.unwrap_err();
    assert_eq!((error.class, error.code), (ErrorClass::Definite, "overloaded"));
    assert_eq!(node.0.lock().len(), 1, "a second attempt was made");
}

#[tokio::test(start_paused = true)]
async fn without_retries_a_read_is_still_asked_again() {
    let (mut client, _) = client(&[refusal(), value("3")]);
    client.stop_retrying();
    assert_eq!(client.call(&read(), DEADLINE).await, Ok(KvAnswer::Value(Some(3))));
}

/// A node's refusal of a write might not arrive until just before the deadline. A client that makes
/// a single attempt therefore waits until the deadline.
#[tokio::test(start_paused = true)]
async fn a_single_attempt_waits_until_the_deadline() {
    let (mut client, _node) = client(&[]);
    client.stop_retrying();
    let start = Instant::now();
    let error = client.call(&write(), DEADLINE).await.unwrap_err();
    assert_eq!((error.class, error.code), (ErrorClass::Indefinite, "timeout"));
    assert!(start.elapsed() >= DEADLINE - Duration::from_millis(100), "{:?}", start.elapsed());
}

#[tokio::test(start_paused = true)]
async fn an_answer_of_the_wrong_kind_is_described() {
    for (operation, answer, description) in [
        (read(), value("seven"), "the value \"seven\""),
        (write(), value("3"), "a value"),
        (read(), Outcome::Done(Done {}), "a confirmation and nothing else"),
    ] {
        let (mut client, _) = client(&[answer]);
        let error = client.call(&operation, DEADLINE).await.unwrap_err();
        assert_eq!((error.code, error.message.as_str()), ("protocol", description));
    }
}
