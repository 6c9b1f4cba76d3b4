//! Tests with shell scripts as clients: correct ones, and one for each way to break the protocol.

use super::ChildClient;
use crate::patience::{self, Patience};
use crate::samples::client_settings;
use crate::{ClientNotes, ClientSettings, NodeCommand, ProtocolBreach, Route};
use history::NodeId;
use parking_lot::Mutex;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use workloads::{ClientError, ErrorClass, KvAnswer, KvClient, KvOperation};

/// A timeout that is longer than any step of a successful test.
const PATIENCE: Duration = Duration::from_secs(60);

#[derive(Default)]
struct Notes {
    findings: Mutex<Vec<String>>,
    answers: Mutex<usize>,
    said: Mutex<Vec<u8>>,
    has_ready_line: Mutex<bool>,
}

impl ClientNotes for Notes {
    fn finding(&self, finding: ProtocolBreach) {
        self.findings.lock().push(finding.to_string());
    }

    fn answered(&self) {
        *self.answers.lock() += 1;
    }

    fn said_ready(&self) {
        *self.has_ready_line.lock() = true;
    }

    fn has_ready_line(&self) -> bool {
        *self.has_ready_line.lock()
    }

    fn log_output(&self, bytes: &[u8]) {
        self.said.lock().extend_from_slice(bytes);
    }
}

impl Notes {
    fn findings(&self) -> Vec<String> {
        self.findings.lock().clone()
    }
}

/// Creates a client that runs `line` in a shell.
fn client(line: &str, route: Route) -> (ChildClient, Arc<Notes>) {
    let args = vec!["-c".to_owned(), line.to_owned()];
    let command = NodeCommand { program: PathBuf::from("/bin/sh"), args, env: Vec::new() };
    let notes = Arc::new(Notes::default());
    let addresses = [SocketAddr::from(([127, 0, 0, 1], 9)); 2];
    let attempt = Duration::from_millis(500);
    let settings = ClientSettings { route, ..client_settings("kv", &addresses, attempt) };
    (ChildClient::new(command.into(), &settings, Arc::clone(&notes) as Arc<dyn ClientNotes>), notes)
}

fn write(value: i64) -> KvOperation {
    KvOperation::Write { key: "k".to_owned(), value }
}

/// Returns a shell script that answers each operation with the next of these lines.
fn answering(lines: &[&str]) -> String {
    let answers: String = lines.iter().map(|line| format!("read q; printf '{line}'; ")).collect();
    format!("read init; {answers} read end")
}

fn unknown(code: &str) -> impl Fn(&Result<KvAnswer, ClientError>) -> bool {
    move |ended| matches!(ended, Err(error) if error.class == ErrorClass::Indefinite && error.code == code)
}

#[tokio::test]
async fn a_client_that_keeps_to_it_is_asked_again_and_again() {
    let lines = [
        r#"{"id":1,"type":"ok","node":"n2"}\n"#,
        r#"{"id":2,"type":"fail","error":"READONLY"}\n"#,
        r#"{"id":3,"type":"info","error":"cut"}\n"#,
        r#"{"id":4,"type":"ok","value":7}\n"#,
    ];
    let line = format!("echo hello >&2; {}", answering(&lines));
    let (mut client, notes) = client(&line, Route::Leader);

    assert_eq!(client.node(), None);
    assert_eq!(client.call(&write(1), PATIENCE).await, Ok(KvAnswer::Done));
    assert_eq!(client.node(), Some(NodeId(2)));
    let fail = client.call(&write(2), PATIENCE).await.unwrap_err();
    assert_eq!((fail.class, fail.code), (ErrorClass::Definite, "READONLY"));
    assert!(unknown("cut")(&client.call(&write(3), PATIENCE).await));
    let read = KvOperation::Read { key: "k".to_owned() };
    assert_eq!(client.call(&read, PATIENCE).await, Ok(KvAnswer::Value(Some(7))));

    until("the log", || notes.said.lock().as_slice() == b"hello\n").await;
    drop(client);
    assert_eq!(notes.findings(), Vec::<String>::new());
    assert_eq!(*notes.answers.lock(), 4, "each is an answer, whatever it says");
}

#[tokio::test]
async fn a_patient_process_may_answer_late_and_its_silence_is_no_finding() {
    let line = r#"read init; echo "$init" >&2; read q; sleep 0.3; echo '{"id":1,"type":"ok"}'; read q; read end"#;
    let (mut client, notes) = patience::create_client(|| client(line, Route::Node(NodeId(1))));
    client.ready().await;
    let deadline = Duration::from_millis(50);

    let patience = Patience::default();
    assert_eq!(patience.scope(client.call(&write(1), deadline)).await, Ok(KvAnswer::Done));

    let patience = Patience::default();
    let unanswered = write(2);
    let (ended, ()) = tokio::join!(patience.scope(client.call(&unanswered, deadline)), async {
        assert_eq!(patience.overdue().await, Some(NodeId(1)));
        patience.hang_up();
    });
    assert!(unknown("timeout")(&ended), "{ended:?}");
    assert!(!client.is_reusable() && notes.findings().is_empty(), "the process is ended quietly");

    // A patient process gets the usual timeout of 500 ms, plus 40 s.
    let told = || String::from_utf8_lossy(&notes.said.lock()).contains(r#""attempt_ms":40500"#);
    until("the first line", told).await;
}

/// Checks the `init` line and the first request.
#[tokio::test]
async fn a_client_is_told_whom_to_ask() {
    let line = r#"read init; read q; echo "$init" >&2; echo "$q" >&2; echo '{"id":1,"type":"ok","node":"n2"}'; read end"#;
    let (mut client, notes) = client(line, Route::Node(NodeId(1)));
    assert_eq!(client.node(), Some(NodeId(1)));
    assert_eq!(client.call(&write(3), PATIENCE).await, Ok(KvAnswer::Done));
    assert_eq!(client.node(), Some(NodeId(2)), "the client followed a redirect");
    let said = || String::from_utf8(notes.said.lock().clone()).unwrap();
    until("two lines", || said().matches('\n').count() == 2).await;
    let said = said();
    for part in [r#""type":"init""#, r#""node":"n1""#, r#""n2":"127.0.0.1:9""#, r#""f":"write""#] {
        assert!(said.contains(part), "{part} in {said}");
    }
}

/// After any protocol violation, the operation has an unknown outcome, there is a finding, and the
/// next operation uses a new process that works.
#[tokio::test]
async fn whatever_else_it_does_is_info_and_a_finding_and_a_new_process() {
    // More than the longest line that a client may write, which is 1 MiB.
    let huge = "head -c 1100000 /dev/zero | tr '\\0' x";
    for (does, code, told) in [
        (r#"echo hello"#, "client-answer", "it wrote `hello`, which is not JSON; it was asked `{"),
        (
            r#"echo '{"id":9,"type":"ok"}'"#,
            "client-answer",
            r#"it wrote `{"id":9,"type":"ok"}`, which answers 9, and 1 was asked"#,
        ),
        (
            r#"printf '{"id":1,"type":"ok"}\n{"id":1,"type":"ok"}\n'"#,
            "client-answer",
            r#"it wrote `{"id":1,"type":"ok"}` and then `{"id":1,"type":"ok"}`, where one"#,
        ),
        (
            r#"echo '{"id":1,"type":"fail","error":"mismatch"}'"#,
            "client-answer",
            r#"it wrote `{"id":1,"type":"fail","error":"mismatch"}`, which is a mismatch"#,
        ),
        (huge, "client-answer", "it wrote more than 1048576 bytes without an end of line: `xxx"),
        ("exit 3", "client-ended", "it ended with exit code 3; it was asked `{"),
        (
            "echo one >&2; echo '  no such thing' >&2; exit 3",
            "client-ended",
            "it ended with exit code 3, and said last `no such thing` to standard error; it was",
        ),
        ("printf half; kill -9 $$", "client-ended", "it was ended by SIGKILL after `half`; it"),
        ("exec >&-; sleep 1000", "client-ended", "it closed its standard output; it was asked"),
    ] {
        let flag = tempfile::tempdir().unwrap();
        let flag = flag.path().join("done");
        let good = answering(&[r#"{"id":2,"type":"ok"}\n"#]);
        let path = flag.display();
        // The first process creates the flag and misbehaves. Its successor finds the flag and answers well.
        let line = format!(
            "if [ -e {path} ]; then {good}; fi; read init; read q; : > {path}; {does}; read end"
        );
        std::fs::create_dir_all(flag.parent().unwrap()).unwrap();
        let (mut client, notes) = client(&line, Route::Leader);

        let ended = client.call(&write(1), PATIENCE).await;
        assert!(unknown(code)(&ended), "{does}: {ended:?}");
        assert_eq!(client.call(&write(2), PATIENCE).await, Ok(KvAnswer::Done), "{does}");
        let findings = notes.findings();
        assert_eq!(findings.len(), 1, "{does}: {findings:?}");
        assert!(findings[0].starts_with(told), "{does}: {findings:?}");
    }
}

#[tokio::test]
async fn silence_ends_with_the_deadline_and_so_does_the_process() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pid");
    let first = answering(&[r#"{"id":1,"type":"ok"}\n"#]);
    let line = format!("echo $$ > {}; {first}; sleep 1000", file.display());
    let (mut client, notes) = client(&line, Route::Leader);
    assert_eq!(client.call(&write(1), PATIENCE).await, Ok(KvAnswer::Done));
    assert_silent(&mut client, &write(1)).await;
    assert!(notes.findings()[0].starts_with("it did not answer before the deadline; it was asked"));
    let pid: u32 = std::fs::read_to_string(file).unwrap().trim().parse().unwrap();
    assert_gone(pid).await;
}

/// Returns a client that has answered one operation and then written a line. Its next process answers the second one.
async fn after_an_extra_line(folder: &Path) -> (ChildClient, Arc<Notes>) {
    let line = format!(
        r#"cd {}; read init; read q; [ -e go ] && {{ echo '{{"id":2,"type":"ok"}}'; read end; }}
        echo '{{"id":1,"type":"ok"}}'; while [ ! -e go ]; do sleep 0.01; done; echo more; : > written; read end"#,
        folder.display()
    );
    let (mut client, notes) = client(&line, Route::Leader);
    assert_eq!(client.call(&write(1), PATIENCE).await, Ok(KvAnswer::Done));
    std::fs::write(folder.join("go"), "").unwrap();
    until("the line", || folder.join("written").exists()).await;
    (client, notes)
}

/// Unsolicited output is reported, at the latest when the process is shut down.
#[tokio::test]
async fn a_line_between_two_operations_costs_none_of_them() {
    let folder = tempfile::tempdir().unwrap();
    let (mut client, notes) = after_an_extra_line(folder.path()).await;
    assert_eq!(client.call(&write(2), PATIENCE).await, Ok(KvAnswer::Done));
    let told = "it wrote `more` after operation 1 was answered, although it was asked nothing";
    assert_eq!(notes.findings(), [told]);
}

#[tokio::test]
async fn a_line_after_the_last_operation_is_found_too() {
    let folder = tempfile::tempdir().unwrap();
    let (client, notes) = after_an_extra_line(folder.path()).await;
    drop(client);
    assert_eq!(notes.findings().len(), 1, "the extra line is reported when the client is dropped");
}

#[tokio::test]
async fn a_program_that_is_not_there_did_nothing() {
    let (mut client, notes) = client("read init; read end", Route::Leader);
    client.program.command.program = "/absent/client".into();
    client.conversation = None;
    let error = client.call(&write(1), PATIENCE).await.unwrap_err();
    assert_eq!((error.class, error.code), (ErrorClass::Definite, "client-not-started"));
    assert!(notes.findings()[0].starts_with("the client /absent/client cannot be started: "));
}

/// The client is slow to start and has received no operation, so the outcome is definite.
#[tokio::test]
async fn a_client_that_takes_its_time_to_start_is_waited_for_by_no_operation() {
    let folder = tempfile::tempdir().unwrap();
    let flag = folder.path().join("go");
    let wait = format!("while [ ! -e {} ]; do sleep 0.05; done", flag.display());
    let line = format!("{wait}; {}", answering(&[r#"{"id":1,"type":"ok"}\n"#]));
    let (mut client, notes) = client(&line, Route::Leader);
    tokio::time::pause();
    for _ in 0..2 {
        let error = client.call(&write(1), Duration::from_millis(200)).await.unwrap_err();
        assert_eq!((error.class, error.code), (ErrorClass::Definite, "client-not-ready"));
    }
    tokio::time::resume();
    std::fs::write(flag, "").unwrap();
    assert_eq!(client.call(&write(1), PATIENCE).await, Ok(KvAnswer::Done));
    assert_eq!(notes.findings(), Vec::<String>::new());
}

#[tokio::test]
async fn once_a_process_has_said_ready_every_process_is_waited_for() {
    let folder = tempfile::tempdir().unwrap();
    let flag = folder.path().join("go");
    let line = format!(
        r#"read init; while [ ! -e {} ]; do sleep 0.05; done; echo '{{"type":"ready"}}'
        read q; echo '{{"id":1,"type":"ok"}}'; read end"#,
        flag.display()
    );
    let (mut waiting, notes) = client(&line, Route::Leader);
    notes.said_ready();
    until("the first line", || waiting.conversation.as_ref().unwrap().process.has_read()).await;
    tokio::time::pause();
    assert!(tokio::time::timeout(Duration::from_millis(500), waiting.ready()).await.is_err());
    tokio::time::resume();
    std::fs::write(flag, "").unwrap();
    waiting.ready().await;
    assert_eq!(waiting.call(&write(1), PATIENCE).await, Ok(KvAnswer::Done));
    assert!(!waiting.is_reusable() && notes.findings().is_empty());

    let (mut first, notes) = client(&line, Route::Leader);
    assert_eq!(first.call(&write(1), PATIENCE).await, Ok(KvAnswer::Done));
    assert!(notes.has_ready_line() && notes.findings().is_empty());
}

#[tokio::test]
async fn a_process_says_whether_it_may_be_reused() {
    let lines = [
        r#"{"id":1,"type":"info","error":"cut"}\n"#,
        r#"{"id":2,"type":"info","error":"cut","reuse":true}\n"#,
        r#"{"id":3,"type":"info","error":"cut"}\n"#,
        r#"{"id":4,"type":"info","error":"cut","reuse":false}\n"#,
    ];
    let (mut client, _notes) = client(&answering(&lines), Route::Leader);
    assert!(client.is_reusable(), "it has done nothing yet");
    // No reuse by default. After that, the latest `reuse` holds.
    for expected in [false, true, true, false] {
        assert!(unknown("cut")(&client.call(&write(1), PATIENCE).await));
        assert_eq!(client.is_reusable(), expected);
    }
}

/// The script loads its driver after the first line. Only the same process can answer the second operation.
#[tokio::test]
async fn a_late_answer_is_skipped_and_only_an_info_costs_the_process() {
    for (late, is_kept) in [
        // The process is kept after a definite answer, or if it allows reuse.
        (r#""type":"ok""#, true),
        (r#""type":"info","error":"cut","reuse":true"#, true),
        (r#""type":"info","error":"cut""#, false),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let flag = folder.path().join("go");
        let line = format!(
            r#"read init; [ -e {path} ] && {{ read q; echo '{{"id":2,"type":"fail","error":"new"}}'; read end; }}
            while [ ! -e {path} ]; do : > {path}.waits; sleep 0.05; done
            read q; echo '{{"id":1,{late}}}'; read q; echo '{{"id":2,"type":"ok"}}'; read end"#,
            path = flag.display()
        );
        let (mut client, notes) = client(&line, Route::Leader);
        until("the start", || flag.with_extension("waits").exists()).await;
        assert_silent(&mut client, &write(1)).await;
        assert!(client.is_reusable());
        std::fs::write(flag, "").unwrap();
        client.ready().await;
        let second = client.call(&write(2), PATIENCE).await.map_err(|error| error.code);
        assert_eq!(second, if is_kept { Ok(KvAnswer::Done) } else { Err("new") }, "{late}");
        assert_eq!(notes.findings().len(), 1, "only the lateness");
    }
}

#[tokio::test]
async fn a_client_that_ends_before_it_is_asked_did_nothing() {
    let (mut client, notes) = client("exit 4", Route::Leader);
    let error = client.call(&write(1), PATIENCE).await.unwrap_err();
    assert_eq!((error.class, error.code), (ErrorClass::Definite, "client-not-ready"));
    let told =
        "it ended with exit code 4 before the first operation, although it was asked nothing";
    assert_eq!(notes.findings(), [told]);
}

/// A client that does not read its input cannot block a call beyond its deadline.
#[tokio::test]
async fn a_client_that_does_not_read_is_given_up_in_time() {
    let (mut client, _notes) = client("read init; sleep 1000", Route::Leader);
    let long = KvOperation::Write { key: "k".repeat(1 << 20), value: 1 };
    client.ready().await;
    assert_silent(&mut client, &long).await;
}

#[tokio::test]
async fn a_client_that_is_dropped_ends_with_what_it_started() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("pids");
    let path = file.display();
    let line = format!(
        "sleep 1000 & echo $! >> {path}; setsid sh -c 'echo $$ >> {path}; exec sleep 1000' & \
         while [ $(wc -l < {path}) != 2 ]; do sleep 0.01; done; echo $$ >> {path}; {}",
        answering(&[r#"{"id":1,"type":"ok"}\n"#])
    );
    let (mut client, _notes) = client(&line, Route::Leader);
    assert_eq!(client.call(&write(1), PATIENCE).await, Ok(KvAnswer::Done));
    let pids = std::fs::read_to_string(&file).unwrap();
    assert_eq!(pids.lines().count(), 3, "{pids}");
    drop(client);
    for pid in pids.lines() {
        assert_gone(pid.parse().unwrap()).await;
    }
}

async fn assert_gone(pid: u32) {
    let stat = PathBuf::from(format!("/proc/{pid}/stat"));
    let is_there = |stat: &Path| {
        let stat = std::fs::read_to_string(stat).unwrap_or_default();
        !stat.is_empty() && !stat.contains(") Z ")
    };
    until("the end of the process", || !is_there(&stat)).await;
}

/// Checks in paused time that an operation ends with its deadline.
async fn assert_silent(client: &mut ChildClient, operation: &KvOperation) {
    let deadline = Duration::from_secs(1);
    tokio::time::pause();
    let ended = tokio::time::timeout(2 * deadline, client.call(operation, deadline)).await.unwrap();
    tokio::time::resume();
    assert!(unknown("client-silent")(&ended), "{ended:?}");
}

async fn until(awaited: &str, has_come: impl Fn() -> bool) {
    let begin = Instant::now();
    while !has_come() {
        assert!(begin.elapsed() < PATIENCE, "waited in vain for {awaited}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}
