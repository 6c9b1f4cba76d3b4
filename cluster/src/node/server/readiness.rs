//! Decides whether a node is ready: it is a member, has a leader, and has caught up.
//!
//! A follower cannot tell from its own state that it has caught up. A heartbeat carries the commit
//! index only as far as the follower's log matches, so a follower that waits for a snapshot has
//! applied everything that it knows to be committed. The node therefore asks the leader, with a
//! linearizable read, and then waits until it has applied as much as the leader had. The read also
//! proves that a majority still follows that leader.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::DriverHandle;
use super::forward::Forwarder;
use crate::node::reply::STOPPING;
use crate::node::shards::requests::READ_INDEX_KEY;
use crate::proto::{Range, Request, StatusResponse, request, response};
use crate::raft::Index;

/// How often a node that is behind checks its progress.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Checks within `limit` that the node has applied everything that was committed before this call.
///
/// # Errors
/// Returns the reason why the node is not ready.
pub(super) async fn check(
    driver: &DriverHandle,
    forwarder: &Forwarder,
    limit: Duration,
) -> Result<(), String> {
    let deadline = Instant::now() + limit;
    let StatusResponse { id, members, leader, .. } = status(driver).await?;
    if !members.contains(&id) {
        return Err(format!("node {id} is not a member of a cluster"));
    }
    if leader == 0 {
        return Err(format!("node {id} knows no leader"));
    }

    let needed = read_index(driver, forwarder, deadline).await;
    let needed =
        needed.map_err(|why| format!("leader {leader} has not confirmed a read: {why}"))?;

    loop {
        let applied = status(driver).await?.applied;
        if applied >= needed {
            return Ok(());
        }
        if Instant::now() >= deadline {
            return Err(format!("node {id} has applied {applied} of {needed} committed entries"));
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn status(driver: &DriverHandle) -> Result<StatusResponse, &'static str> {
    driver.sample().await.map(|sample| sample.status).ok_or(STOPPING)
}

/// Returns the index at which the leader answers a linearizable read.
async fn read_index(
    driver: &DriverHandle,
    forwarder: &Forwarder,
    deadline: Instant,
) -> Result<Index, String> {
    // The answer for a range names its index. This range is empty.
    let [start, end] = [READ_INDEX_KEY; 2].map(Bytes::from_static);
    let operation = request::Operation::Range(Range { start, end, ..Range::default() });
    let request = Request { operation: Some(operation), ..Request::default() };
    let reply = driver.execute(request.clone(), deadline).await;
    let answer = match (reply.other_leader(), reply.into_response(driver.id)) {
        (Some(leader), local) => forwarder.execute(leader, request, deadline, local).await,
        (None, local) => local,
    };
    match answer.outcome {
        Some(response::Outcome::Range(range)) => Ok(range.applied),
        Some(response::Outcome::Error(error)) => Err(error.message),
        _ => Err("it answered another question".to_owned()),
    }
}
