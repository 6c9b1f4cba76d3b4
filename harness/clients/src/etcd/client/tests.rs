//! Tests of the client against a scripted server, over real connections.

use super::super::api::{
    Codec, Header, Member, MemberListResponse, Pair, PutResponse, RangeResponse, StatusResponse,
    TxnResponse,
};
use super::*;
use history::Header as HistoryHeader;
use parking_lot::Mutex;
use recording::recorder::Recorder;
use std::collections::VecDeque;
use std::convert::Infallible;
use std::io::Seek;
use std::task::{Context, Poll};
use systems::Route;
use systems::samples::{cas, client_settings, read, write};
use tonic::body::Body;
use tonic::codegen::http::{Request, Response};
use tonic::codegen::{BoxFuture as Answering, Service};
use tonic::server::Grpc;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Status, Streaming};

const DEADLINE: Duration = Duration::from_millis(1500);

/// What the server does with the next call to the store.
#[derive(Clone, Debug)]
enum Line {
    /// Never answers.
    Silence,
    /// Answers with an error that has this message.
    Word(&'static str),
    /// Answers a read with this value and revision.
    Value(Option<&'static str>, i64),
    /// Confirms a write with this revision.
    Done(i64),
    /// Answers a transaction: whether the comparison held, and the revision.
    Compared(bool, i64),
    /// Answers a renewal with this time to live and this term. All other answers have term 2.
    Renewed(i64, u64),
}

#[derive(Default)]
struct Script {
    lines: VecDeque<Line>,
    /// The methods that were called, with the member that was asked.
    calls: Vec<String>,
    /// The ID of the leader; 0 if there is none.
    leader: u64,
    /// Whether the next request for the status stays unanswered.
    is_stalled: bool,
}

/// A fake member. Its ID is the number of its node.
#[derive(Clone)]
struct Fake {
    member: u64,
    script: Arc<Mutex<Script>>,
}

/// A service that gives a fixed answer to any request. With `None`, it never answers.
struct Answers<B> {
    answer: Option<Result<B, Status>>,
    /// Whether the call ends with the client's side, as a stream does behind a proxy.
    is_stream: bool,
}

impl<B: Send + 'static> tonic::server::ClientStreamingService<()> for Answers<B> {
    type Response = B;
    type Future = Answering<tonic::Response<B>, Status>;

    fn call(&mut self, request: tonic::Request<Streaming<()>>) -> Self::Future {
        let answer = self.answer.take();
        let is_stream = self.is_stream;
        Box::pin(async move {
            let mut requests = request.into_inner();
            requests.message().await?;
            // In paused time, a call would otherwise end at the moment at which it began.
            tokio::time::sleep(Duration::from_millis(1)).await;
            if is_stream && timeout(Duration::from_millis(1), requests.message()).await.is_ok() {
                return Err(Status::cancelled("the client has ended its side"));
            }
            match answer {
                Some(answer) => answer.map(tonic::Response::new),
                None => std::future::pending().await,
            }
        })
    }
}

async fn reply<B: prost::Message + Default + 'static>(
    request: Request<Body>,
    answer: Option<Result<B, Status>>,
) -> Result<Response<Body>, Infallible> {
    // Decoding the request as an empty message accepts every message type. Only the path is checked.
    let mut grpc = Grpc::new(Codec::<B, ()>::default());
    let is_stream = request.uri().path().ends_with("KeepAlive");
    Ok(grpc.client_streaming(Answers { answer, is_stream }, request).await)
}

fn silent_stream() -> Response<Body> {
    type Piece = Result<hyper::body::Frame<bytes::Bytes>, Status>;
    let pieces = tonic::codegen::tokio_stream::pending::<Piece>();
    Response::new(Body::new(http_body_util::StreamBody::new(pieces)))
}

impl Fake {
    fn header(&self, revision: i64) -> Option<Header> {
        Some(Header { member_id: self.member, revision, raft_term: 2 })
    }

    async fn answer(self, request: Request<Body>) -> Result<Response<Body>, Infallible> {
        let (service, method) = request.uri().path().rsplit_once('/').unwrap();
        let services = ["KV", "Maintenance", "Cluster", "Lease", "Watch"];
        assert!(services.iter().any(|name| service == format!("/etcdserverpb.{name}")));
        let method = method.to_owned();

        let (line, leader) = {
            let mut script = self.script.lock();
            match method.as_str() {
                "Status" | "MemberList" => (None, script.leader),
                _ => {
                    script.calls.push(format!("n{} {method}", self.member));
                    (script.lines.pop_front(), script.leader)
                }
            }
        };

        let head = |revision| self.header(revision);
        match (method.as_str(), line) {
            ("Watch", _) => Ok(silent_stream()),
            ("Status", _) => {
                let answers = !std::mem::take(&mut self.script.lock().is_stalled);
                let status = StatusResponse { header: head(1), leader, ..Default::default() };
                reply(request, answers.then_some(Ok(status))).await
            }
            ("MemberList", _) => {
                let member = |id| Member {
                    id,
                    name: String::new(),
                    peer_urls: vec![format!("http://10.77.0.{id}:2380")],
                };
                let members = (1..=3).map(member).collect();
                reply(request, Some(Ok(MemberListResponse { members }))).await
            }
            (_, None) => {
                reply::<PutResponse>(request, Some(Err(Status::internal("no line")))).await
            }
            (_, Some(Line::Silence)) => reply::<PutResponse>(request, None).await,
            (_, Some(Line::Word(word))) => {
                reply::<PutResponse>(request, Some(Err(Status::unavailable(word)))).await
            }
            ("Range", Some(Line::Value(value, revision))) => {
                let pair = |value: &str| Pair {
                    key: b"k".to_vec(),
                    value: value.into(),
                    ..Pair::default()
                };
                let pairs = value.into_iter().map(pair).collect();
                reply(request, Some(Ok(RangeResponse { header: head(revision), pairs }))).await
            }
            ("Put", Some(Line::Done(revision))) => {
                reply(request, Some(Ok(PutResponse { header: head(revision) }))).await
            }
            ("Txn", Some(Line::Compared(succeeded, revision))) => {
                let answer =
                    TxnResponse { header: head(revision), succeeded, responses: Vec::new() };
                reply(request, Some(Ok(answer))).await
            }
            ("LeaseKeepAlive", Some(Line::Renewed(ttl_seconds, raft_term))) => {
                let header = Some(api::LeaseHeader { raft_term });
                reply(request, Some(Ok(api::LeaseResponse { header, id: 7, ttl_seconds }))).await
            }
            (_, Some(line)) => panic!("{line:?} for {method}"),
        }
    }
}

impl Service<Request<Body>> for Fake {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answering<Response<Body>, Infallible>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        Box::pin(self.clone().answer(request))
    }
}

struct Members3 {
    script: Arc<Mutex<Script>>,
    settings: ClientSettings,
    revisions: Arc<RevisionLog>,
    file: std::fs::File,
}

/// Starts three members that share a script, and creates the settings for a client.
fn members(route: Route, leader: u64, lines: &[Line]) -> Members3 {
    systems::samples::step_paused_time();
    let script =
        Arc::new(Mutex::new(Script { lines: lines.to_vec().into(), leader, ..Script::default() }));
    let mut addresses = Vec::new();
    for member in 1..=3_u64 {
        let incoming = TcpIncoming::bind(([127, 0, 0, 1], 0).into()).unwrap();
        addresses.push(incoming.local_addr().unwrap());
        let fake = Fake { member, script: Arc::clone(&script) };
        tokio::spawn(
            Server::builder().serve_with_incoming(fake, incoming.with_nodelay(Some(true))),
        );
    }
    let recorder = Recorder::start(tempfile::tempfile().unwrap(), &HistoryHeader::new("kv"));
    let file = tempfile::tempfile().unwrap();
    let revisions = RevisionLog::start(Arc::new(recorder.unwrap()), file.try_clone().unwrap());
    let attempt = Duration::from_millis(300);
    let settings = ClientSettings { route, ..client_settings("kv", &addresses, attempt) };
    Members3 { script, settings, revisions: Arc::new(revisions.unwrap()), file }
}

impl Members3 {
    fn client(&self) -> EtcdClient {
        EtcdClient::new(&self.settings, Some(Arc::clone(&self.revisions)))
    }

    /// Performs one operation, and returns its outcome as it would appear in the history.
    async fn ends(&self, operation: &KvOperation) -> String {
        outcome(self.client().call(operation, DEADLINE).await)
    }

    fn calls(&self) -> Vec<String> {
        self.script.lock().calls.clone()
    }

    fn told(&self) -> Vec<Revision> {
        let mut file = self.file.try_clone().unwrap();
        file.rewind().unwrap();
        let lines = std::io::read_to_string(file).unwrap();
        lines.lines().skip(1).map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}

fn outcome(result: Result<KvAnswer, ClientError>) -> String {
    match result {
        Ok(answer) => format!("{answer:?}"),
        Err(ClientError { class: ErrorClass::Definite, code, .. }) => format!("fail {code}"),
        Err(ClientError { class: ErrorClass::Indefinite, code, .. }) => format!("info {code}"),
    }
}

const ONE: Route = Route::Node(NodeId(1));

#[tokio::test(start_paused = true)]
async fn answers_are_answers_and_their_revisions_are_told() {
    let lines = [
        Line::Value(Some("3"), 5),
        Line::Done(6),
        Line::Compared(true, 7),
        Line::Compared(false, 7),
        Line::Value(None, 0),
    ];
    let members = members(ONE, 2, &lines);

    for (operation, end) in [
        (read(), "Value(Some(3))"),
        (write(), "Done"),
        (cas(), "Swapped"),
        (cas(), "Mismatch"),
        (read(), "Value(None)"),
    ] {
        assert_eq!(members.ends(&operation).await, end);
        tokio::time::sleep(Duration::from_millis(1)).await;
    }

    let told = members.told();
    let short: Vec<_> = told.iter().map(|t| (t.f.as_str(), t.revision, t.wrote)).collect();
    let wanted = [("read", 5, false), ("write", 6, true), ("cas", 7, true), ("cas", 7, false)];
    assert_eq!(short, wanted, "a revision of 0 is none");
    assert!(
        told.iter().all(|t| t.node == NodeId(1) && t.key == "k" && t.begin < t.end),
        "each revision names its node, its key and a span of time"
    );
    assert!(
        told.array_windows().all(|[earlier, later]| earlier.end < later.begin),
        "the operations ran one after another"
    );
}

#[tokio::test(start_paused = true)]
async fn an_effect_is_tried_again_only_after_what_certainly_did_nothing() {
    let again = [Line::Word("etcdserver: too many requests"), Line::Done(6)];
    let first = members(ONE, 2, &again);
    assert_eq!(first.ends(&write()).await, "Done");
    assert_eq!(first.calls(), ["n1 Put", "n1 Put"]);

    for (line, end) in [
        (Line::Silence, "info timeout"),
        (Line::Word("etcdserver: request timed out"), "info node-timeout"),
        (Line::Word("etcdserver: mvcc: database space exceeded"), "info no-space"),
        (Line::Word("etcdserver: something new"), "info other-error"),
        (Line::Word("connection reset"), "info connection"),
    ] {
        let refused = Line::Word("etcdserver: not capable");
        for operation in [write(), cas()] {
            let members = members(ONE, 2, &[refused.clone(), line.clone(), Line::Done(6)]);
            assert_eq!(members.ends(&operation).await, end, "{line:?}");
            assert_eq!(members.calls().len(), 2, "{line:?}: tried again after it");
            assert!(members.told().is_empty());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn refusals_alone_are_a_failure_and_a_read_is_asked_again_after_anything() {
    // More refusals than the client can use up before its deadline.
    let refused = vec![Line::Word("etcdserver: too many requests"); 40];
    assert_eq!(members(ONE, 2, &refused).ends(&write()).await, "fail overloaded");

    let large = members(ONE, 2, &[Line::Word("etcdserver: request is too large")]);
    assert_eq!(large.ends(&write()).await, "fail too-large");
    assert_eq!(large.calls().len(), 1, "no attempt can do better");

    let lines =
        [Line::Silence, Line::Word("etcdserver: leader changed"), Line::Value(Some("1"), 9)];
    let members = members(ONE, 2, &lines);
    let operation = read();
    let (end, second_call) = tokio::join!(
        members.ends(&operation),
        timeout(DEADLINE, async {
            while members.calls().len() < 2 {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
            members.revisions.now()
        })
    );

    assert_eq!(end, "Value(Some(1))");
    let told = members.told();
    assert_eq!((told.len(), told[0].revision), (1, 9));
    assert!(told[0].begin > second_call.unwrap(), "the time of the attempt that was answered");
}

#[tokio::test(start_paused = true)]
async fn without_retries_a_refused_write_has_failed_and_a_read_is_still_asked_again() {
    let refused = Line::Word("etcdserver: too many requests");
    for (operation, end, calls) in
        [(write(), "fail overloaded", 1), (cas(), "fail overloaded", 1), (read(), "Value(None)", 2)]
    {
        let members = members(ONE, 2, &[refused.clone(), Line::Value(None, 9)]);
        let mut client = members.client();
        client.stop_retrying();
        assert_eq!(outcome(client.call(&operation, DEADLINE).await), end);
        assert_eq!(members.calls().len(), calls, "{operation:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_value_that_nobody_wrote_is_described() {
    let members = members(ONE, 2, &[Line::Value(Some("seven"), 9)]);
    let error = members.client().call(&read(), DEADLINE).await.unwrap_err();
    assert_eq!((error.code, error.message.as_str()), ("protocol", "the value \"seven\""));
}

#[tokio::test(start_paused = true)]
async fn a_client_that_follows_goes_to_the_leader_and_away_from_one_that_is_silent() {
    let lines = [Line::Done(2), Line::Silence, Line::Value(Some("1"), 2)];
    let members = members(Route::Leader, 3, &lines);
    let mut client = members.client();
    assert_eq!(client.call(&write(), DEADLINE).await, Ok(KvAnswer::Done));
    assert_eq!(client.node(), Some(NodeId(3)));
    assert_eq!(client.call(&read(), DEADLINE).await, Ok(KvAnswer::Value(Some(1))));
    assert_eq!(members.calls(), ["n3 Put", "n3 Range", "n1 Range"]);

    let nobody = self::members(Route::Leader, 0, &[Line::Done(2)]);
    assert_eq!(nobody.ends(&write()).await, "Done", "any member passes it on");
}

#[tokio::test(start_paused = true)]
async fn a_renewal_counts_only_if_the_log_confirms_it() {
    let ended = Line::Word("etcdserver: requested lease not found");
    for (lines, expected) in [
        // The write that follows confirms the renewal.
        ([Line::Renewed(2, 2), Line::Done(5)], Ok(true)),
        // The write finds that the lease has ended.
        ([Line::Renewed(2, 2), ended], Ok(false)),
        // The renewal was answered in an earlier term than the write.
        ([Line::Renewed(2, 1), Line::Done(5)], Err(ErrorClass::Indefinite)),
        // A renewal without a time to live confirms nothing.
        ([Line::Renewed(0, 2), Line::Done(5)], Err(ErrorClass::Indefinite)),
    ] {
        let members = members(Route::Node(NodeId(1)), 1, &lines);
        let renewed = members.client().store(DEADLINE).unwrap().renew(7).await;
        assert_eq!(renewed.map_err(|error| error.class), expected, "{lines:?}");
        assert_eq!(members.told(), [], "the revision of a renewal may be stale");
    }
}

#[tokio::test(start_paused = true)]
async fn a_watch_keeps_its_stream_through_a_stall_of_the_member() {
    let members = members(ONE, 1, &[]);
    members.script.lock().is_stalled = true;
    let batch = members.client().store(DEADLINE).unwrap().watch("k".to_owned(), 5).await;
    assert_eq!(
        batch.unwrap().through,
        4,
        "without changes, the batch ends just before the first revision asked for"
    );
    assert!(!members.script.lock().is_stalled);
    assert_eq!(members.calls(), ["n1 Watch"]);
}
