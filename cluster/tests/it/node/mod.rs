//! Tests of three nodes in one process, each with its own thread and runtime. They use gRPC like
//! any client: writes, reads, redirects, forwarding, sessions, restarts and snapshots.

mod backups;
mod changes;
mod full;
mod kill;
mod nodes;
mod operations;
mod relays;
mod shards;
mod starts;
mod streams;

use std::assert_matches;
use std::time::Duration;

use crate::simulated_time::{simulate_time, stand_still_until};
use cluster::bug::{Bug, Bugs};
use cluster::bug_counters;
use cluster::proto::{
    ErrorCode, OpenSessionRequest, ReadKind, Reason, Request, Role, StatusResponse,
};
use nodes::{Answer, ELECTION, Nodes, cas, delete, lease_read, read, stale_read, write};

#[tokio::test(start_paused = true)]
async fn a_cluster_serves_redirects_forwards_and_survives_a_restart() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(read("k")).await, Answer::Value(None));
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);
    assert_eq!(client.execute(cas("k", Some("1"), "2")).await, Answer::Swapped);
    assert_eq!(client.execute(cas("k", Some("1"), "3")).await, Answer::Mismatch);
    assert_eq!(client.execute(read("k")).await, Answer::value("2"));
    assert_eq!(client.execute(delete("k")).await, Answer::Done);
    assert_eq!(client.execute(cas("k", None, "4")).await, Answer::Swapped);

    let follower = nodes.ids().find(|id| *id != leader).unwrap();
    let mut other = nodes.client(follower).await;
    let redirect = other.execute(write("k", "5")).await;
    assert_eq!(redirect, Answer::Error(ErrorCode::NotLeader, Reason::Unspecified, leader));
    other.forward = true;
    assert_eq!(other.execute(write("k", "5")).await, Answer::Done);
    assert_eq!(other.execute(read("k")).await, Answer::value("5"));
    assert_eq!(
        other.last.as_ref().map(|last| last.node),
        Some(leader),
        "the leader has executed the request"
    );

    let session = other.open_session().await.unwrap();
    let retry = Request { session, sequence: 1, ..write("once", "a") };
    assert_eq!(other.execute(retry.clone()).await, Answer::Done);
    assert_eq!(client.execute(write("once", "b")).await, Answer::Done);

    nodes.restart_all();
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(retry).await, Answer::Done);
    assert!(client.last.as_ref().is_some_and(|last| last.replayed), "executed twice");
    assert_eq!(client.execute(read("once")).await, Answer::value("b"));
    assert_eq!(client.execute(read("k")).await, Answer::value("5"));

    let lost = Request { session: 1 << 60, sequence: 1, ..write("k", "6") };
    let expired = Answer::Error(ErrorCode::SessionExpired, Reason::Unspecified, 0);
    assert_eq!(client.execute(lost).await, expired);

    let status = nodes.status(leader).await.unwrap();
    assert_eq!((status.id, status.role(), status.members), (leader, Role::Leader, vec![1, 2, 3]));
    // At least ten entries precede the restart: a no-op, a session and eight changes.
    assert!(status.commit >= 10, "{}", status.commit);
    // The followers alone are a majority, so an entry can commit before the leader has synced it.
    nodes.until(leader, |later| later.durable >= status.commit).await;
}

#[tokio::test(start_paused = true)]
async fn without_a_quorum_a_write_is_unknown_a_read_is_not_and_later_both_work() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);

    let others: Vec<u64> = nodes.ids().filter(|id| *id != leader).collect();
    others.iter().for_each(|id| nodes.stop(*id));
    client.deadline_ms = 100;
    let unknown = client.execute(write("k", "2")).await;
    assert_matches!(unknown, Answer::Error(ErrorCode::UnknownOutcome, ..));
    let failed = client.execute(read("k")).await;
    let Answer::Error(code, ..) = failed else { panic!("{failed:?}") };
    assert!([ErrorCode::DefinitelyNotApplied, ErrorCode::NotLeader].contains(&code));

    others.iter().for_each(|id| nodes.start_again(*id));
    let mut client = nodes.client(nodes.leader().await).await;
    let value = client.execute(read("k")).await;
    assert!([Answer::value("1"), Answer::value("2")].contains(&value), "{value:?}");
}

/// A stale read is served even without a quorum, and is marked as stale.
#[tokio::test(start_paused = true)]
async fn a_stale_read_says_so_and_needs_nobody() {
    simulate_time!();
    let mut nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);
    assert_eq!(client.execute(read("k")).await, Answer::value("1"));
    assert_eq!(client.read_kind(), Some(ReadKind::Index));

    let follower = nodes.ids().find(|id| *id != leader).unwrap();
    let others: Vec<u64> = nodes.ids().filter(|id| *id != follower).collect();
    let mut client = nodes.client(follower).await;
    let mut value = client.execute(stale_read("k")).await;
    for _ in 0..100 {
        if value == Answer::value("1") {
            break;
        }
        tokio::time::sleep(Duration::from_millis(10)).await;
        value = client.execute(stale_read("k")).await;
    }

    others.iter().for_each(|id| nodes.stop(*id));
    assert_eq!(client.execute(stale_read("k")).await, Answer::value("1"));
    assert_eq!(client.read_kind(), Some(ReadKind::Stale));
    client.deadline_ms = 100;
    assert_matches!(
        client.execute(read("k")).await,
        Answer::Error(..),
        "an ordinary read needs a quorum"
    );
}

/// A recently confirmed leader serves reads from its lease. It does so only on request, only if
/// leases are enabled, and not after the lease has expired.
#[tokio::test(start_paused = true)]
async fn a_lease_read_says_so_and_a_lease_ends() {
    simulate_time!();
    let mut nodes =
        Nodes::start_with(3, Bugs::NONE, |config| config.lease_drift_ppm = Some(50_000));
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    assert_eq!(client.execute(write("k", "1")).await, Answer::Done);

    let mut by_lease = 0;
    for _ in 0..100 {
        assert_eq!(client.execute(lease_read("k")).await, Answer::value("1"));
        by_lease += usize::from(client.read_kind() == Some(ReadKind::Lease));
    }
    assert!(by_lease > 0, "a busy machine may cost it some of them");
    assert_eq!(client.execute(read("k")).await, Answer::value("1"));
    assert_eq!(client.read_kind(), Some(ReadKind::Index));

    let follower = nodes.ids().find(|id| *id != leader).unwrap();
    let mut other = nodes.client(follower).await;
    let redirect = other.execute(lease_read("k")).await;
    assert_matches!(redirect, Answer::Error(ErrorCode::NotLeader, ..));
    other.forward = true;
    assert_eq!(other.execute(lease_read("k")).await, Answer::value("1"));

    let others: Vec<u64> = nodes.ids().filter(|id| *id != leader).collect();
    others.iter().for_each(|id| nodes.stop(*id));
    // A lease is measured by the real clock.
    let stopped = std::time::Instant::now();
    stand_still_until(|| stopped.elapsed() > ELECTION);
    client.deadline_ms = 100;
    let failed = client.execute(lease_read("k")).await;
    assert_matches!(failed, Answer::Error(..));
}

#[tokio::test(start_paused = true)]
async fn without_leases_a_lease_read_is_a_read_like_any_other() {
    simulate_time!();
    let nodes = Nodes::start(1, Bugs::NONE);
    let mut client = nodes.client(nodes.leader().await).await;
    for _ in 0..3 {
        assert_eq!(client.execute(lease_read("k")).await, Answer::Value(None));
        assert_eq!(client.read_kind(), Some(ReadKind::Index));
    }
}

#[tokio::test(start_paused = true)]
async fn a_value_over_the_limit_is_refused_with_its_size() {
    simulate_time!();
    let nodes = Nodes::start(1, Bugs::NONE);
    let mut client = nodes.client(nodes.leader().await).await;
    let large = "x".repeat(cluster::node::VALUE_MAX + 1);
    let refused = Answer::Error(ErrorCode::DefinitelyNotApplied, Reason::TooLarge, 0);
    assert_eq!(client.execute(write("k", &large)).await, refused);
    assert!(client.message().contains("1048577 bytes; the limit is 1048576"));
}

/// The deliberate bugs that a few requests to a healthy cluster reach. The other bugs need faults.
const ALWAYS_REACHED: [Bug; 9] = [
    Bug::LocalRead,
    Bug::FollowerRead,
    Bug::AckOnAppend,
    Bug::QuorumMinusOne,
    Bug::RetryDoubleApply,
    Bug::CasAtLeader,
    Bug::ReadIndexNoTerm,
    Bug::ReadIndexEarlyAck,
    Bug::Fig8,
];

#[tokio::test(start_paused = true)]
async fn with_each_bug_a_cluster_still_serves_and_counts() {
    simulate_time!();
    for bug in Bug::ALL {
        serves_and_counts(bug).await;
    }
}

async fn serves_and_counts(bug: Bug) {
    let nodes = Nodes::start_with(3, bug.into(), |config| {
        let of_snapshots = config.bugs.iter().any(|bug| bug.name().starts_with("snapshot-"));
        config.snapshot_entries = u64::from(of_snapshots);
    });
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    let session = client.open_session().await.expect("a session");
    let retry = Request { session, sequence: 1, ..write("k", "1") };
    assert_eq!(client.execute(retry.clone()).await, Answer::Done, "{bug}");
    assert_eq!(client.execute(retry).await, Answer::Done, "{bug}");
    assert_eq!(client.execute(cas("k", Some("1"), "2")).await, Answer::Swapped, "{bug}");
    assert_eq!(client.execute(read("k")).await, Answer::value("2"), "{bug}");
    let counts = bug_counters::read(&nodes.bug_counters(leader)).expect("the counters");
    let reached = counts.iter().find(|count| count.bug == bug).expect("its counter").reached;
    let always = ALWAYS_REACHED.contains(&bug);
    assert!(reached > 0 || !always, "{bug} was not reached");
    assert!(counts.iter().all(|count| count.bug == bug || count.reached == 0), "{bug}");
}

/// A node that was down catches up from a snapshot, and then leads with the state from the
/// snapshot.
#[tokio::test(start_paused = true)]
async fn a_follower_that_was_down_comes_back_by_snapshot_and_may_lead() {
    simulate_time!();
    const LAGGING: u64 = 3;
    let mut nodes = Nodes::start_with(3, Bugs::NONE, |config| {
        config.snapshot_entries = 40;
        config.segment_size = 4096;
    });

    nodes.leader().await;
    nodes.stop(LAGGING);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    let session = client.open_session().await.unwrap();
    let retry = Request { session, sequence: 1, ..write("once", "a") };
    assert_eq!(client.execute(retry.clone()).await, Answer::Done);
    assert_eq!(client.execute(write("once", "b")).await, Answer::Done);

    for number in 0..300 {
        let request = write(&format!("k{}", number % 50), &format!("{number}"));
        assert_eq!(client.execute(request).await, Answer::Done);
    }

    let covers = |status: &StatusResponse| status.snapshot.unwrap_or_default().index >= 200;
    let before = nodes.until(leader, |status| status.first > 150 && covers(status)).await;
    let snapshot = before.snapshot.unwrap();
    assert!(snapshot.taken >= 3 && snapshot.bytes > 500, "{snapshot:?}");
    assert!(before.wal.unwrap().segments < 10, "old segments are deleted");

    nodes.start_again(LAGGING);
    let commit = before.commit;
    let after = nodes.until(LAGGING, |status| status.applied >= commit).await;
    let snapshot = after.snapshot.unwrap();
    assert!(snapshot.installed >= 1 && after.first > 150 && covers(&after), "{after:?}");
    assert_eq!(after.keys, before.keys);

    // A leader that is stopped may choose either follower as its successor.
    assert_eq!(nodes.transfer(leader, LAGGING).await.error, None);
    nodes.stop(leader);
    assert_eq!(nodes.leader().await, LAGGING);
    let mut client = nodes.client(LAGGING).await;
    for number in 250..300 {
        let value = client.execute(read(&format!("k{}", number % 50))).await;
        assert_eq!(value, Answer::value(&format!("{number}")));
    }
    assert_eq!(client.execute(retry).await, Answer::Done);
    assert!(client.last.as_ref().is_some_and(|last| last.replayed), "executed twice");
    assert_eq!(client.execute(read("once")).await, Answer::value("b"));
}

/// A follower that was sent a snapshot holds the same state as the other nodes, unless a bug leaves
/// something out of snapshots.
#[tokio::test(start_paused = true)]
async fn the_digests_show_whether_a_follower_holds_the_same_state() {
    simulate_time!();
    const LATE: u64 = 3;
    for bugs in [Bugs::NONE, Bug::SnapshotDropsSessions.into()] {
        let mut nodes = Nodes::start_with(3, bugs, |config| config.snapshot_entries = 10);
        nodes.leader().await;
        nodes.stop(LATE);
        let leader = nodes.leader().await;
        let mut client = nodes.client(leader).await;
        client.open_session().await.unwrap();

        for number in 0..60 {
            assert_eq!(client.execute(write("k", &format!("{number}"))).await, Answer::Done);
        }
        nodes.until(leader, |status| status.first > 30).await;

        nodes.start_again(LATE);
        nodes.until(LATE, |status| status.snapshot.unwrap_or_default().installed > 0).await;
        let states = nodes.states().await;
        assert_eq!(states.len(), 3);

        let late = states.iter().find(|state| state.node == LATE).unwrap();
        for other in &states {
            assert_eq!((other.data, other.members), (late.data, late.members));
            assert_eq!(other.content, late.content);
            let is_equal = other.node == LATE || bugs.is_empty();
            assert_eq!(other.sessions == late.sessions, is_equal, "{bugs:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_cluster_starts_again_from_snapshots_and_the_log_after_them() {
    simulate_time!();
    let mut nodes = Nodes::start_with(3, Bugs::NONE, |config| config.snapshot_entries = 30);
    let leader = nodes.leader().await;
    let mut client = nodes.client(leader).await;
    for number in 0..130 {
        let request = write(&format!("k{}", number % 20), &format!("{number}"));
        assert_eq!(client.execute(request).await, Answer::Done);
    }
    nodes.until(leader, |status| status.snapshot.unwrap_or_default().index >= 90).await;
    nodes.restart_all();
    let leader = nodes.leader().await;
    let status = nodes.status(leader).await.unwrap();
    assert!(status.first > 50 && status.snapshot.unwrap().index >= 50, "{status:?}");
    let mut client = nodes.client(leader).await;
    for number in 110..130 {
        let value = client.execute(read(&format!("k{}", number % 20))).await;
        assert_eq!(value, Answer::value(&format!("{number}")));
    }
}

#[tokio::test(start_paused = true)]
async fn sessions_open_through_a_follower_too() {
    simulate_time!();
    let nodes = Nodes::start(3, Bugs::NONE);
    let leader = nodes.leader().await;
    let follower = nodes.ids().find(|id| *id != leader).unwrap();
    let mut client = nodes.client(follower).await;
    assert_eq!(client.open_session().await.unwrap_err().leader, leader);
    client.forward = true;
    assert!(client.open_session().await.is_ok());
    let request = OpenSessionRequest { deadline_ms: 1, forward: false };
    assert!(client.kv.open_session(request).await.is_ok(), "a typed answer, not a status");
}

#[test]
#[ignore = "a node for the tests that kill processes, which start it themselves"]
fn node_process() {
    nodes::processes::run_as_node();
}
