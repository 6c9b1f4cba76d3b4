//! Tests the client and the set-up against servers on loopback that give prepared answers.

use super::super::tables;
use super::*;
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use systems::samples::client_settings;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

/// A time limit that a busy machine does not reach.
const PATIENCE: Duration = Duration::from_secs(60);
const APPEND: &str = r#"[["append",1,2]]"#;
const READ: &str = r#"[["r",1,null]]"#;

#[derive(Default)]
struct Script {
    /// A part of a query, and the answer to it. The last matching entry counts.
    answers: Vec<(&'static str, &'static str)>,
    /// The startup messages and the queries.
    requests: Vec<String>,
}

struct Server {
    address: SocketAddr,
    script: Arc<Mutex<Script>>,
}

impl Server {
    /// Starts a primary whose tables are empty.
    async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self { address: listener.local_addr().unwrap(), script: Arc::default() };
        server.answer("select", "C SELECT 0");
        server.answer("show", "D off; C SHOW");
        server.answer("commit", "C COMMIT");
        let script = Arc::clone(&server.script);
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                tokio::spawn(serve(stream, Arc::clone(&script)));
            }
        });
        server
    }

    /// Sets the answer to the queries that contain `part`: messages as for [`encode`], separated by `; `.
    fn answer(&self, part: &'static str, messages: &'static str) {
        self.script.lock().answers.push((part, messages));
    }

    fn take_requests(&self) -> String {
        std::mem::take(&mut self.script.lock().requests).join("\n")
    }
}

/// Encodes a message that is written as its type, a space, and its fields separated by `|`.
fn encode(message: &str) -> Vec<u8> {
    let (kind, text) = message.split_once(' ').unwrap();
    let body = match (kind, text) {
        ("D", "NULL") => b"\0\x01\xff\xff\xff\xff".to_vec(),
        ("D", _) => {
            let mut body = vec![0, text.split('|').count() as u8];
            for column in text.split('|') {
                body.extend((column.len() as u32).to_be_bytes());
                body.extend(column.bytes());
            }
            body
        }
        ("E" | "N", _) => format!("{}\0\0", text.replace('|', "\0")).into(),
        ("C", _) => format!("{text}\0").into(),
        _ => text.into(),
    };
    [kind.as_bytes(), &(body.len() as u32 + 4).to_be_bytes(), &body].concat()
}

async fn read_request(stream: &mut TcpStream, script: &Mutex<Script>) -> io::Result<String> {
    let mut bytes = vec![0; stream.read_u32().await? as usize - 4];
    stream.read_exact(&mut bytes).await?;
    let request = String::from_utf8(bytes).unwrap();
    script.lock().requests.push(request.clone());
    Ok(request)
}

async fn serve(mut stream: TcpStream, script: Arc<Mutex<Script>>) -> io::Result<()> {
    read_request(&mut stream, &script).await?;
    stream.write_all(&["R \0\0\0\0", "Z I"].map(encode).concat()).await?;
    let mut ready = "Z I";
    while stream.read_u8().await? == b'Q' {
        let query = read_request(&mut stream, &script).await?;
        if query.ends_with("commit\0") || query.ends_with("rollback\0") {
            ready = "Z I";
        } else if query.starts_with("begin") {
            ready = "Z T";
        }
        let found = script.lock().answers.iter().copied().rfind(|(part, _)| query.contains(part));
        let messages = found.map_or("C OK", |(_, messages)| messages).split("; ");
        let bytes: Vec<u8> = messages.chain([ready]).flat_map(encode).collect();
        stream.write_all(&bytes).await?;
    }
    Ok(())
}

fn client(workload: &'static str, servers: &[&Server], login: Login) -> PostgresClient {
    let addresses = Vec::from_iter(servers.iter().map(|server| server.address));
    let settings = client_settings(workload, &addresses, PATIENCE);
    PostgresClient::new(&settings, Isolation::Serializable, login).primary_only()
}

/// Performs a transaction, or a read of `bank` for `null`. Returns `ok`, or the class and the code of the error.
async fn perform(client: &mut PostgresClient, steps: &str) -> String {
    let steps: Value = serde_json::from_str(steps).unwrap();
    let f = if steps.is_null() { "read" } else { "txn" };
    match client.request(&Invocation::on_key(f, "k", steps), PATIENCE).await {
        Ok(_) => "ok".to_owned(),
        Err(error) => format!("{:?} {}", error.class, error.code),
    }
}

#[tokio::test]
async fn the_answers_to_a_write_and_its_commit_decide_the_outcome() {
    let unconfirmed = "Indefinite commit-unconfirmed";
    for (part, answer, expected) in [
        // An answer lists messages by their types: N is a notice, C a completed command and E an error.
        ("commit", "N C01000|Mthe disk is nearly full; C COMMIT", "ok"),
        ("commit", "C ROLLBACK", "Definite not-applied"),
        // A serialization failure has certainly rolled the transaction back.
        ("commit", "E C40001", "Definite conflict"),
        // After any other error or an unknown tag, the commit may have happened.
        ("commit", "E C40003", unconfirmed),
        ("commit", "E C57P01", unconfirmed),
        ("commit", "E C58030", unconfirmed),
        ("commit", "C QUEUED", unconfirmed),
        // The wait for the replicas was cancelled, in whatever language the server says so.
        ("commit", "N C01000|Mcanceling wait for synchronous replication; C COMMIT", unconfirmed),
        ("commit", "N C01000|Mannulation|RSyncRepWaitForLSN; C COMMIT", unconfirmed),
        ("commit", "N C01000|Mstorniere Warten auf synchrone Replikation; C COMMIT", unconfirmed),
        // The server warns that no transaction was in progress.
        ("commit", "N C25P01; C COMMIT", unconfirmed),
        // An error before the commit is definite.
        ("insert", "E C57P01", "Definite server-error"),
        ("insert", "C INSERT 0 0", "Definite not-applied"),
        // The session has left its transaction, so the insert may have been committed by itself.
        ("insert", "C INSERT 0 1; Z I", unconfirmed),
    ] {
        let server = Server::start().await;
        server.answer(part, answer);
        let mut client = client("append", &[&server], Login::superuser(""));
        assert_eq!(perform(&mut client, APPEND).await, expected, "{part}: {answer}");
    }
}

#[tokio::test]
async fn no_value_is_made_of_an_answer_that_holds_none() {
    for (workload, steps, answer) in [
        ("append", READ, "D NULL; C SELECT 1"),
        ("append", READ, "D ; C SELECT 1"),
        ("append", READ, "C SELECT 1"),
        ("append", READ, "C OK"),
        ("rw-register", READ, "D null; C SELECT 1"),
        ("predicate", r#"[["r",[0,9],null]]"#, "D NULL; C SELECT 1"),
        ("bank", "null", "D a|1; D a|2; C SELECT 2"),
    ] {
        let server = Server::start().await;
        server.answer("select", answer);
        let outcome = perform(&mut client(workload, &[&server], Login::superuser("")), steps).await;
        assert!(outcome.ends_with(workloads::WRONG_ANSWER), "{answer}: {outcome}");
    }
}

#[tokio::test]
async fn reads_and_writes_leave_a_server_that_turns_read_only_on_an_open_connection() {
    // A fenced primary begins a serializable transaction, and a replica refuses to.
    for (steps, begun) in [(READ, "D on"), (APPEND, "D on"), (APPEND, "E C0A000")] {
        let old = Server::start().await;
        let new = Server::start().await;
        let mut client = client("append", &[&old, &new], Login::superuser(""));
        assert_eq!(perform(&mut client, steps).await, "ok");
        assert!(!old.take_requests().contains("read write"));

        old.answer("show", "D on");
        old.answer("begin isolation", begun);
        assert_eq!(perform(&mut client, steps).await, "ok");
        assert_eq!(client.node(), Some(NodeId(2)));

        new.answer("show", "D on");
        assert_eq!(perform(&mut client, steps).await, "Definite read-only");
    }
}

#[tokio::test]
async fn a_user_needs_only_the_schema_and_leaves_nothing_in_the_session() {
    let server = Server::start().await;
    server.answer("pg_namespace", "D 1");
    for refused in ["deadlock_timeout", "create schema", "drop schema", "cascade"] {
        server.answer(refused, "E C42501");
    }

    let login = Login::superuser("");
    let mut sql = Connection::open(server.address, &login).await.unwrap();
    tables::create(&mut sql, &login).await.unwrap();
    let set_up = server.take_requests();
    assert_eq!(perform(&mut client("append", &[&server], login), APPEND).await, "ok");

    let transaction = server.take_requests();
    assert!(transaction.contains("; set local lock_timeout"), "{transaction}");
    for forbidden in ["options", " txn", " numbers", " accounts"] {
        assert!(!set_up.contains(forbidden) && !transaction.contains(forbidden), "{forbidden}");
    }
}

#[tokio::test]
async fn a_request_is_rejected_only_for_its_content() {
    let request = Invocation::on_key("request", "o1", serde_json::json!({ "command": "vacuum" }));
    for (answer, outcome) in [
        ("C VACUUM", Ok(Value::Null)),
        // A missing table is due to the request.
        ("E C42P01|Mno table", Ok(api::rejected("no table"))),
        // A shutdown or a cancelled wait for replicas says nothing about the request.
        ("E C57P01|Mshutdown", Err(ErrorClass::Indefinite)),
        ("N RSyncRepWaitForLSN; C VACUUM", Err(ErrorClass::Indefinite)),
    ] {
        let server = Server::start().await;
        server.answer("vacuum", answer);
        let mut client = client("api", &[&server], Login::superuser(""));
        assert_eq!(client.request(&request, PATIENCE).await.map_err(|error| error.class), outcome);
    }
}
