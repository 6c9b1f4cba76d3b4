//! Cuts the connection of a write after every byte, in each direction.
//!
//! Only the first connection is cut, so a write that is sent again would reach the server.

use super::servers::Server;
use super::tls::Identity;
use super::{PATIENCE, TestClient, grpc, load, versions};
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use systems::SharedSystem;
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};

/// Only every such number of bytes also gets a silent cut.
const SILENT_STEP: usize = 23;

#[derive(Clone, Copy, Debug)]
struct Cut {
    /// How many bytes may pass to the server, and to the client.
    budgets: [usize; 2],
    /// Whether the client's connection stays open.
    is_silent: bool,
}

/// Carries a connection until a budget is used up or a side closes. Returns the bytes that have passed.
async fn relay(client: &mut TcpStream, server: SocketAddr, budgets: [usize; 2]) -> [usize; 2] {
    let mut server = TcpStream::connect(server).await.unwrap();
    [&*client, &server].iter().for_each(|stream| stream.set_nodelay(true).unwrap());

    let mut passed = [0; 2];
    let mut up = [0; 4096];
    let mut down = [0; 4096];
    loop {
        let (way, read, bytes, to) = tokio::select! {
            read = client.read(&mut up) => (0, read, &up, &mut server),
            read = server.read(&mut down) => (1, read, &down, &mut *client),
        };
        let length = read.unwrap_or(0).min(budgets[way] - passed[way]);
        passed[way] += length;
        if to.write_all(&bytes[..length]).await.is_err()
            || length == 0
            || passed[way] == budgets[way]
        {
            break;
        }
    }

    // The server closes its side once it has executed all that it got.
    let _ = server.shutdown().await;
    let _ = server.read_to_end(&mut Vec::new()).await;
    passed
}

/// One operation against one server.
struct Case {
    system: SharedSystem,
    /// Starts a server. Each cut has its own, so a late request cannot count for the next one.
    server: Box<dyn Fn() -> Server>,
    workload: &'static str,
    f: &'static str,
    value: Value,
    /// The start of the request that makes the operation happen.
    effect: &'static str,
    /// The distance between two cuts, in bytes.
    step: usize,
}

impl Case {
    fn write(keys: &str, server: impl Fn() -> Server + 'static, effect: &'static str) -> Self {
        let system = load(keys, &[]).unwrap();
        Self {
            system,
            server: Box::new(server),
            workload: "kv",
            f: "write",
            value: json!(7),
            effect,
            step: 1,
        }
    }

    /// Returns the outcome, how often the operation happened, and the bytes that have passed.
    async fn play(&self, cut: Cut) -> (String, usize, [usize; 2]) {
        let started = (self.server)();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = started.address;
        let nodes = [listener.local_addr().unwrap()];

        let (sender, mut passed) = tokio::sync::mpsc::channel(1);
        let relays = tokio::spawn(async move {
            let (mut first, _) = listener.accept().await.unwrap();
            sender.send(None).await.unwrap();
            sender.send(Some(relay(&mut first, server, cut.budgets).await)).await.unwrap();
            let _kept = cut.is_silent.then_some(first);
            while let Ok((mut later, _)) = listener.accept().await {
                let _ =
                    copy_bidirectional(&mut later, &mut TcpStream::connect(server).await.unwrap())
                        .await;
            }
        });

        let mut client = TestClient::new(&self.system, self.workload, &nodes);
        let perform = async move { client.perform(self.f, "k", self.value.clone()).await };
        let mut perform = Box::pin(perform);
        // The relay's first message says that the client has connected.
        let (outcome, passed) = tokio::select! {
            biased;
            _ = passed.recv() => tokio::join!(perform, async {
                let passed = passed.recv().await.flatten();
                if cut.is_silent {
                    // Nothing more will reach the client, so skip to its deadline.
                    tokio::time::pause();
                    tokio::time::advance(PATIENCE).await;
                    tokio::time::resume();
                }
                passed
            }),
            outcome = &mut perform => (outcome, None),
        };

        relays.abort();
        let requests = started.take_requests();
        let count = requests.iter().filter(|request| request.starts_with(self.effect)).count();
        (outcome, count, passed.unwrap_or_default())
    }

    /// Plays all cuts, and returns the outcomes with whether the operation happened.
    async fn outcomes(&self) -> BTreeSet<(String, bool)> {
        let (whole, count, lengths) =
            self.play(Cut { budgets: [usize::MAX; 2], is_silent: false }).await;
        assert!(whole.starts_with("ok") && count == 1, "{whole}, {count} times");
        let mut outcomes = BTreeSet::new();
        for (is_silent, step) in [(false, self.step), (true, self.step * SILENT_STEP)] {
            let requests = (0..=lengths[0]).step_by(step).map(|bytes| [bytes, usize::MAX]);
            let answers = (0..=lengths[1]).step_by(step).map(|bytes| [usize::MAX, bytes]);
            for cut in requests.chain(answers).map(|budgets| Cut { budgets, is_silent }) {
                let (outcome, count, _) = self.play(cut).await;
                let kind = outcome.split(' ').next().unwrap();
                let is_right = match kind {
                    "ok" => count == 1 && outcome == whole,
                    "fail" => count == 0,
                    _ => count <= 1,
                };
                assert!(is_right, "{cut:?}: {outcome}, and it happened {count} times");
                outcomes.insert((kind.to_owned(), count == 1));
            }
        }
        outcomes
    }

    /// Checks all cuts, and that they have hit both the request and the answer.
    async fn check(&self) {
        let outcomes = self.outcomes().await;
        for has_happened in [false, true] {
            assert!(outcomes.contains(&("info".to_owned(), has_happened)), "{outcomes:?}");
        }
    }
}

#[tokio::test]
async fn a_cut_write_of_redis_never_fails_wrongly_and_is_sent_once() {
    for wait in [0, 1] {
        let keys = format!("client = {{ protocol = 'redis', password = 'p', wait = {wait} }}");
        Case::write(&keys, || Server::redis(&[("WAIT", ":1")]), "SET k").check().await;
    }
}

const HTTP: &str = "[client]\nprotocol = 'http'\nrefused = 503\nread = { method = 'GET', path = '/{key}' }\n\
    write = { method = 'PUT', path = '/{key}', body = '{value}' }";

#[tokio::test]
async fn a_cut_write_over_http_never_fails_wrongly_and_is_sent_once() {
    let server = || Server::http("HTTP/1.1 200 OK\r\ncontent-length: 4\r\n\r\ntrue");
    Case::write(HTTP, server, "PUT").check().await;
}

/// The file lists as refusals the statuses that gRPC libraries make up for a broken connection.
#[tokio::test]
async fn a_cut_write_over_grpc_never_fails_wrongly_and_is_sent_once() {
    let server = || Server::grpc(Some(b"\x10\x01"), "0");
    Case::write(&[grpc::STORE, grpc::READ].concat(), server, "/test.KV/Call").check().await;
}

#[tokio::test]
async fn a_cut_cas_by_version_never_fails_wrongly_and_is_sent_once() {
    let case =
        Case::write(versions::STORE, || Server::http(&versions::answer(1, 5, "done")), "PUT");
    Case { f: "cas", value: json!([1, 2]), ..case }.check().await;
}

#[tokio::test]
async fn a_cut_read_over_http_never_returns_the_start_of_a_value() {
    for rest in [
        "content-length: 3\r\n\r\n123",
        "transfer-encoding: chunked\r\n\r\n1\r\n1\r\n2\r\n23\r\n0\r\n\r\n",
        "\r\n\"123\"",
    ] {
        let server = move || Server::http(&format!("HTTP/1.1 200 OK\r\n{rest}"));
        Case { f: "read", value: Value::Null, ..Case::write(HTTP, server, "GET") }.check().await;
    }
}

#[tokio::test]
async fn a_cut_write_with_tls_never_fails_wrongly_and_is_sent_once() {
    let identity = Identity::new("n1", 4000);
    // Each cut needs a handshake. No encrypted record is shorter than this step.
    let step = if std::env::var_os("EXHAUSTIVE").is_some() { 1 } else { 22 };
    let case = |keys: &str, server: fn() -> Server, effect| {
        let acceptor = identity.acceptor();
        let keys = format!("{keys}\n{}", identity.keys(&identity));
        Case { step, ..Case::write(&keys, move || server().behind(acceptor.clone()), effect) }
    };
    case("[client]\nprotocol = 'redis'", || Server::redis(&[]), "SET k").check().await;
    case("[client]\nprotocol = 'etcd'", Server::etcd, "Put").check().await;
    case(HTTP, || Server::http("HTTP/1.1 200 OK\r\n\r\ntrue"), "PUT").check().await;
    #[cfg(feature = "postgres")]
    {
        let case = case("[client]\nprotocol = 'postgres'", Server::postgres, "commit");
        let value = json!([["append", 1, 6]]);
        Case { workload: "append", f: "txn", value, ..case }.check().await;
    }
}

#[tokio::test]
async fn a_cut_write_of_etcd_never_fails_wrongly_and_is_sent_once() {
    Case::write("client.protocol = 'etcd'", Server::etcd, "Put").check().await;
}

#[cfg(feature = "postgres")]
#[tokio::test]
async fn a_cut_transaction_of_postgres_never_fails_wrongly_and_commits_once() {
    let case = Case::write("client.protocol = 'postgres'", Server::postgres, "commit");
    Case { workload: "append", f: "txn", value: json!([["append", 1, 6]]), ..case }.check().await;
}
