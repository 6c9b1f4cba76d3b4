//! Members and leaders change under load, and nodes are killed. No acknowledged write may be lost,
//! and the cluster must continue to make progress. The test makes 12 changes, or the number in the
//! environment variable `CHANGES`.
//!
//! Each round makes four changes: it adds a new node, makes it a voter, transfers leadership, and
//! removes an old node, which is sometimes the leader. After the first two changes, a member is
//! killed and restarted. The removed node is killed for good.

#![expect(clippy::unwrap_used, reason = "a test may fail where it stands")]

use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use cluster::proto::admin_client::AdminClient;
use cluster::proto::change_request::Change;
use cluster::proto::{
    AddLearner, ChangeRequest, Request, Role, StatusRequest, StatusResponse, TransferRequest,
};
use tokio::time::{sleep, timeout};

use crate::node::nodes::processes::Processes;
use crate::node::nodes::{Answer, Client, read, write};
use crate::simulated_time::is_alone;

/// The maximum time without an acknowledged write.
const WRITE_GAP_MAX: Duration = Duration::from_secs(10);
/// The timeout for a membership change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(60);
const WRITERS: u64 = 2;

/// The state that the writers share with the test.
#[derive(Default)]
struct Load {
    /// The client addresses of the members.
    members: Mutex<Vec<std::net::SocketAddr>>,
    attempted: [AtomicU64; WRITERS as usize],
    acknowledged: [AtomicU64; WRITERS as usize],
    /// The longest time without an acknowledgement, in milliseconds.
    longest: AtomicU64,
}

/// Writes 1, 2, 3 … to its own key until it is aborted. Each value is written once, through
/// whichever node is the leader.
async fn keep_writing(number: usize, session: u64, load: Arc<Load>) {
    let mut sequence = 1;
    let mut last = Instant::now();
    let mut at = 0;

    loop {
        let members = load.members.lock().unwrap().clone();
        at += 1;
        let client =
            timeout(Duration::from_millis(500), Client::connect(members[at % members.len()]));
        let Ok(Some(mut client)) = client.await else { continue };
        client.forward = true;
        client.deadline_ms = 500;

        loop {
            load.attempted[number].store(sequence, SeqCst);
            let request = write(&format!("k{number}"), &sequence.to_string());
            let request = Request { session, sequence, acknowledged: sequence - 1, ..request };
            let answer = timeout(Duration::from_secs(1), client.attempt(request)).await;
            if answer != Ok(Some(Answer::Done)) {
                sleep(Duration::from_millis(5)).await;
                break;
            }

            load.acknowledged[number].store(sequence, SeqCst);
            load.longest.fetch_max(last.elapsed().as_millis() as u64, SeqCst);
            sequence += 1;
            last = Instant::now();
        }
    }
}

async fn status(
    nodes: &Processes,
    id: u64,
) -> Option<(AdminClient<tonic::transport::Channel>, StatusResponse)> {
    let address = format!("http://{}", nodes.client_address(id));
    let mut admin = AdminClient::connect(address).await.ok()?;
    let status =
        timeout(Duration::from_secs(1), admin.status(StatusRequest {})).await.ok()?.ok()?;
    Some((admin, status.into_inner()))
}

/// Returns the leader of the highest term, and its status.
async fn leader(
    nodes: &Processes,
    members: &[u64],
) -> (AdminClient<tonic::transport::Channel>, StatusResponse) {
    let start = Instant::now();
    while start.elapsed() < CHANGE_TIMEOUT {
        let mut newest = None;
        for id in members {
            let Some((admin, status)) = status(nodes, *id).await else { continue };
            let is_newer = |(_, known): &(_, StatusResponse)| known.term < status.term;
            if status.role() == Role::Leader && newest.as_ref().is_none_or(is_newer) {
                newest = Some((admin, status));
            }
        }
        if let Some(found) = newest {
            return found;
        }
        sleep(Duration::from_millis(10)).await;
    }
    panic!("nobody leads {members:?}")
}

/// Requests a membership change repeatedly, until the leader's committed configuration matches.
async fn change(
    nodes: &Processes,
    members: &[u64],
    change: Change,
    done: impl Fn(&StatusResponse) -> bool,
) {
    let start = Instant::now();
    while start.elapsed() < CHANGE_TIMEOUT {
        let (mut admin, status) = leader(nodes, members).await;
        let request = ChangeRequest { deadline_ms: 2000, change: Some(change.clone()) };
        if done(&status) && status.outgoing.is_empty() && status.commit == status.last {
            return;
        }
        let answer = timeout(Duration::from_secs(3), admin.change(request)).await;
        let answered = answer.is_ok_and(|a| a.is_ok_and(|a| a.into_inner().error.is_none()));
        if !answered {
            sleep(Duration::from_millis(20)).await;
        }
    }
    panic!("{change:?} was never done")
}

async fn transfer(nodes: &Processes, members: &[u64]) {
    let (mut admin, before) = leader(nodes, members).await;
    let request = TransferRequest { to: 0, deadline_ms: 2000 };
    // An abandoned transfer is also a valid outcome.
    drop(timeout(Duration::from_secs(3), admin.transfer(request)).await);
    let (_, after) = leader(nodes, members).await;
    assert!(after.term >= before.term);
}

/// Kills a member, restarts it, and waits until it is available.
async fn kill_and_restart(nodes: &mut Processes, id: u64) {
    nodes.kill(id);
    nodes.run(id);
    let start = Instant::now();
    while status(nodes, id).await.is_none() {
        assert!(start.elapsed() < CHANGE_TIMEOUT, "node {id} did not come back");
        sleep(Duration::from_millis(10)).await;
    }
}

async fn open_session(nodes: &Processes) -> u64 {
    let start = Instant::now();
    while start.elapsed() < CHANGE_TIMEOUT {
        let Some(mut client) = nodes.client(1).await else { continue };
        client.forward = true;
        if let Ok(session) = client.open_session().await {
            return session;
        }
        sleep(Duration::from_millis(20)).await;
    }
    panic!("no session")
}

/// Checks that all writes acknowledged so far are present.
async fn check(nodes: &Processes, members: &[u64], load: &Load) {
    for number in 0..WRITERS as usize {
        let acknowledged = load.acknowledged[number].load(SeqCst);
        let start = Instant::now();
        let value = loop {
            let (_, status) = leader(nodes, members).await;
            if let Some(mut client) = nodes.client(status.id).await
                && let Some(Answer::Value(value)) =
                    client.attempt(read(&format!("k{number}"))).await
            {
                break value;
            }
            assert!(start.elapsed() < CHANGE_TIMEOUT, "no read in time");
        };
        let value = value.map_or(0, |value| std::str::from_utf8(&value).unwrap().parse().unwrap());
        let attempted = load.attempted[number].load(SeqCst);
        assert!((acknowledged..=attempted).contains(&value), "{acknowledged} {value} {attempted}");
    }
}

#[tokio::test]
async fn members_come_and_go_under_load_and_nothing_is_lost() {
    if !is_alone() {
        return;
    }

    let rounds = std::env::var("CHANGES").map_or(12, |text| text.parse().unwrap()) / 4;
    let mut nodes = Processes::prepare(3);
    nodes.snapshot_entries = 500;
    nodes.segment_size = 64 << 10;
    nodes.start_all();

    let load = Arc::new(Load::default());
    let mut members = vec![1, 2, 3];
    let addresses = |nodes: &Processes, members: &[u64]| {
        members.iter().map(|id| nodes.client_address(*id)).collect::<Vec<_>>()
    };
    *load.members.lock().unwrap() = addresses(&nodes, &members);
    let mut tasks = tokio::task::JoinSet::new();
    for number in 0..WRITERS as usize {
        let session = open_session(&nodes).await;
        tasks.spawn(keep_writing(number, session, Arc::clone(&load)));
    }

    let start = Instant::now();
    for round in 0..rounds {
        let new = 4 + round;
        nodes.run(new);
        let address = nodes.peer_address(new);
        let add = Change::AddLearner(AddLearner { id: new, address });
        change(&nodes, &members, add, |status| status.members.contains(&new)).await;

        kill_and_restart(&mut nodes, members[round as usize % 3]).await;
        change(&nodes, &members, Change::Promote(new), |s| s.voters.contains(&new)).await;
        members.push(new);
        kill_and_restart(&mut nodes, members[(round as usize + 1) % 4]).await;
        transfer(&nodes, &members).await;

        let old = match round % 2 {
            0 => leader(&nodes, &members).await.1.id,
            _ => members[0],
        };
        let gone = |status: &StatusResponse| !status.members.contains(&old);
        let others: Vec<u64> = members.iter().copied().filter(|id| *id != old).collect();
        change(&nodes, &members, Change::Remove(old), gone).await;
        members = others;
        *load.members.lock().unwrap() = addresses(&nodes, &members);
        nodes.kill(old);

        check(&nodes, &members, &load).await;
        assert!(load.longest.load(SeqCst) < WRITE_GAP_MAX.as_millis() as u64, "round {round}");
    }

    // In the end, all writers must still make progress.
    let before: Vec<u64> = load.acknowledged.iter().map(|count| count.load(SeqCst)).collect();
    let wrote = |number: usize| load.acknowledged[number].load(SeqCst) > before[number];
    let all = async {
        while !(0..WRITERS as usize).all(wrote) {
            sleep(Duration::from_millis(10)).await;
        }
    };
    timeout(WRITE_GAP_MAX, all).await.expect("a writer stands still");

    let written: u64 = load.acknowledged.iter().map(|count| count.load(SeqCst)).sum();
    let longest = load.longest.load(SeqCst);
    let summary = format!(
        "{} changes and {} kills in {:.0} s, {written} writes, at most {longest} ms without one",
        rounds * 4,
        rounds * 3,
        start.elapsed().as_secs_f64(),
    );
    assert!(written > rounds * 10, "{summary}");
    crate::print_uncaptured(&summary);
}
