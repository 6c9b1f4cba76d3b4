//! Tests a node on a real disk that appears full. Other users of the machine are not affected,
//! because the test limits the file size of the running process.

use std::process::Command;
use std::time::Duration;

use cluster::proto::{ErrorCode, Reason, Request};
use tokio::time::sleep;

use super::nodes::processes::Processes;
use super::nodes::{Answer, Client, read, write};
use crate::simulated_time::is_alone;

/// The file size limit in bytes. An existing segment can still be written, but no larger one can be
/// created.
const FILE_SIZE_LIMIT: u64 = 32 << 10;

/// Limits the file size of a process. Returns false if `prlimit` is not installed.
fn limit_files(process: u32, most: &str) -> bool {
    let arguments = [format!("--pid={process}"), format!("--fsize={most}:")];
    match Command::new("prlimit").args(arguments).status() {
        Ok(status) => {
            assert!(status.success(), "prlimit: {status}");
            true
        }
        Err(error) => {
            assert_eq!(error.kind(), std::io::ErrorKind::NotFound, "{error}");
            false
        }
    }
}

/// Repeats a request until the node answers as the leader. A node steps down if its log's thread
/// waits too long for a core.
async fn as_leader(client: &mut Client, request: Request) -> Answer {
    for _ in 0..6000 {
        match client.execute(request.clone()).await {
            Answer::Error(ErrorCode::NotLeader, ..)
            | Answer::Error(_, Reason::LeadershipLost, _) => {}
            answer => return answer,
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("the node does not lead")
}

/// Retries a write until the node answers with `wanted`. Any other error fails the test.
async fn write_until(client: &mut Client, wanted: &Answer, value: &str) -> u64 {
    for number in 0..3000 {
        let answer = as_leader(client, write("k", value)).await;
        if answer == *wanted {
            return number;
        }
        assert!(answer == Answer::Done || *wanted == Answer::Done, "{answer:?}");
        if answer != Answer::Done {
            sleep(Duration::from_millis(10)).await;
        }
    }
    panic!("it was never {wanted:?}")
}

#[tokio::test]
async fn a_node_whose_files_may_not_grow_refuses_writes_and_recovers() {
    if !is_alone() {
        return;
    }

    let full = Answer::Error(ErrorCode::DefinitelyNotApplied, Reason::DiskFull, 0);
    let mut nodes = Processes::start(1);
    let mut client = nodes.connect(1).await;
    write_until(&mut client, &Answer::Done, "first").await;

    nodes.kill_all();
    // Once the limit is set, the node can fill its present segment but cannot create the next.
    nodes.segment_size = 2 * FILE_SIZE_LIMIT;
    nodes.start_all();
    let mut client = nodes.connect(1).await;
    write_until(&mut client, &Answer::Done, "second").await;

    let process = nodes.process_id(1);
    if !limit_files(process, &FILE_SIZE_LIMIT.to_string()) {
        crate::print_uncaptured(
            "skipped: there is no prlimit here to limit the files of a process",
        );
        return;
    }
    let written = write_until(&mut client, &full, &"x".repeat(100)).await;
    assert!(written > 10, "the first segment had room: {written}");
    assert_eq!(as_leader(&mut client, read("k")).await, Answer::value(&"x".repeat(100)));

    limit_files(process, "unlimited");
    write_until(&mut client, &Answer::Done, "third").await;
    nodes.kill_all();
    nodes.start_all();
    let mut client = nodes.connect(1).await;
    assert_eq!(as_leader(&mut client, read("k")).await, Answer::value("third"));
}
