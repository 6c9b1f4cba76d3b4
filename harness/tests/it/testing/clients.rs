//! Clients that are async, that misbehave, or that perform a workload of the test's own.

use super::{check, connect, entries, panic_message, store};
use crate::folder::Folder;
use crate::wait::comes_true;
use harness::testing::{Answer, AsyncClient, Client, Invocation, Result, Verdict};
use std::collections::HashMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

include!("tickets.rs");

struct AsyncConnection(BufReader<TcpStream>);

impl AsyncClient for AsyncConnection {
    async fn invoke(&mut self, op: &Invocation) -> Result<Answer> {
        let request = format!("{} {} {}\n", op.f, op.key.as_deref().unwrap(), op.value);
        self.0.write_all(request.as_bytes()).await?;
        let mut line = String::new();
        self.0.read_line(&mut line).await?;
        Ok(match line.trim() {
            "ok" => Answer::Done,
            "mismatch" => Answer::Mismatch,
            value => Answer::Value(value.parse()?),
        })
    }
}

#[tokio::test(flavor = "current_thread")]
async fn an_async_client_runs_inside_a_runtime() {
    let connect = async |address: std::net::SocketAddr| {
        Ok(AsyncConnection(BufReader::new(TcpStream::connect(address).await?)))
    };
    store().async_client(connect).run().assert_valid();
}

struct Function<F>(F);

impl<F: FnMut(&Invocation) -> Result<Answer> + 'static> Client for Function<F> {
    fn invoke(&mut self, op: &Invocation) -> Result<Answer> {
        self.0(op)
    }
}

/// Returns whether a file of the run in `results` contains `text`.
fn has_recorded(results: &std::path::Path, file: &str, text: &str) -> bool {
    let files = entries(results).into_iter().map(|run| run.join(file));
    files.flat_map(std::fs::read_to_string).any(|content| content.contains(text))
}

/// The operations do happen, so calling any of them failed would make the store look wrong.
#[test]
fn errors_timeouts_panics_and_unfit_answers_are_unknown_outcomes() {
    let results = Folder::new();
    let calls = Arc::new(AtomicUsize::new(0));
    let test = store().results(results.path()).timeout(Duration::from_secs(1));
    let root = results.path().to_owned();
    // However short the work is, the run repeats writes until every node has served one.
    let test = test.client(move |address| {
        let root = root.clone();
        let mut connection = connect(address)?;
        let calls = Arc::clone(&calls);
        Ok(Function(move |op: &Invocation| {
            let answer = connection.invoke(op);
            match (op.f == "write").then(|| calls.fetch_add(1, Ordering::Relaxed)) {
                Some(1) => return Err("lost".into()),
                // `panic!` may print a backtrace, which can take longer than the attempt.
                Some(2) => std::panic::resume_unwind(Box::new("a planted panic")),
                Some(3) => return Ok(Answer::Mismatch),
                Some(4) => assert!(comes_true(|| has_recorded(&root, "history.jsonl", "timeout"))),
                _ => {}
            }
            answer
        }))
    });

    let outcome = test.run();
    assert_eq!(check(&outcome, "linearizable"), Some(Verdict::Valid), "{outcome}");
    assert_eq!(check(&outcome, "clients"), Some(Verdict::Unknown), "{outcome}");
    let history = std::fs::read_to_string(outcome.folder().unwrap().join("history.jsonl")).unwrap();
    for error in ["client-error", "client-panic", "client-answer", "timeout"] {
        let line = history.lines().find(|line| line.contains(error));
        assert!(line.is_some_and(|line| line.contains("\"info\"")), "{error}: {line:?}");
    }
    assert!(panic_message(|| outcome.assert_valid()).contains("the verdict is unknown"));
}

#[test]
fn a_workload_of_the_test_is_run_and_judged_by_its_specification() {
    let results = Folder::new();
    // The clients share a ticket machine in this process. It is stuck after `last` tickets.
    let run = |last: u64| {
        let drawn = Arc::new(Mutex::new(HashMap::new()));
        let test = store().own_workload(&TICKETS).results(results.path()).client(move |_| {
            let drawn = Arc::clone(&drawn);
            Ok(Function(move |op: &Invocation| {
                let mut drawn = drawn.lock().unwrap();
                let ticket = drawn.entry(op.key.clone()).or_insert(0);
                *ticket = last.min(*ticket + 1);
                Ok(Answer::Value((*ticket).into()))
            }))
        });
        test.configure(|request| request.keys = 1).run()
    };

    run(u64::MAX).assert_valid();
    let outcome = run(2);
    assert!(outcome.to_string().contains("draw → 2"), "{outcome}");
    outcome.assert_invalid();
    assert!(entries(results.path()).is_empty());
}

#[test]
fn clients_that_hang_do_not_pile_up() {
    let gate = Arc::new(std::sync::RwLock::new(()));
    let opened = Arc::new(AtomicUsize::new(0));
    let shared = Arc::clone(&gate);
    let count = Arc::clone(&opened);
    let closed = gate.write().unwrap();
    let open = move |address: std::net::SocketAddr| {
        count.fetch_add(1, Ordering::Relaxed);
        let gate = Arc::clone(&shared);
        Ok(Function(move |op: &Invocation| match (op.key.as_deref(), op.f) {
            // The work begins only after a first write and read.
            (Some("recovery-n0"), "read") => Ok(Answer::Value("1".parse()?)),
            (Some("recovery-n0"), _) => Ok(Answer::Done),
            _ if gate.try_read().is_ok() => connect(address)?.invoke(op),
            _ => gate.read().map(|_| Err("released".into())).unwrap(),
        }))
    };

    let results = Folder::new();
    let test = store().client(open).clients(40).rate(2_000).timeout(Duration::from_millis(50));
    let test = test.time(Duration::from_secs(1)).results(results.path());
    let run = std::thread::spawn(|| test.run());

    // The clients hang only during the work, or the run would wait for its whole recovery limit.
    assert!(comes_true(|| has_recorded(results.path(), "cluster.jsonl", "\"settle\"")));
    let opened = opened.load(Ordering::Relaxed);
    drop(closed);

    let outcome = run.join().unwrap();
    assert_ne!(outcome.verdict(), Verdict::Valid);
    // A thread that starts after its timeout ends at once, so the number of connections is no upper bound.
    let log = std::fs::read_to_string(outcome.folder().unwrap().join("clients.log")).unwrap();
    let is_limited = log.contains("200 clients still wait for answers");
    assert!(is_limited || opened < 250, "{outcome}");
}
