//! Measures how long a cluster is unavailable after its leader is killed.
//!
//! Two writers for each surviving node retry continuously, with a deadline of 100 ms. The
//! unavailability ends with the first acknowledged write that *started* after the kill. Most of
//! this time is the election timeout, which is the same for this cluster and for etcd. The
//! benchmark therefore also reports the time from a surviving node's first election timeout to the
//! recovery.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use crate::Result;
use crate::client::Client;
use crate::processes::Cluster;

/// The number of writers for each surviving node.
const WRITERS: usize = 2;
/// The timeout of a write, after which the writer retries.
const WRITE_TIMEOUT: Duration = Duration::from_millis(100);
/// The pause between two writes.
const WRITE_PAUSE: Duration = Duration::from_millis(2);
/// How long the writers run before the leader is killed, and how long the cluster rests after it
/// has recovered.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// How long to wait for the cluster to recover.
const RECOVERY_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of killing a leader once.
#[derive(Clone, Copy)]
pub(crate) struct Downtime {
    /// The time from the kill to the first acknowledged write.
    pub(crate) whole: Duration,
    /// The part of `whole` that follows the first election timeout of a surviving node.
    pub(crate) from_timeout: Duration,
}

/// The start and end of each acknowledged write.
type Acknowledged = Arc<Mutex<Vec<(Instant, Instant)>>>;

/// Kills the leader, waits until a write succeeds, and restarts the killed node.
pub(crate) async fn kill_leader(cluster: &mut Cluster) -> Result<Downtime> {
    let leader = cluster.leader().await?;
    let acknowledged = Acknowledged::default();
    let mut writers = JoinSet::new();
    for (place, member) in cluster.members.iter().enumerate() {
        for _ in 0..if place == leader { 0 } else { WRITERS } {
            let client = member.connect(cluster.system).await?;
            writers.spawn(write(client, Arc::clone(&acknowledged)));
        }
    }

    sleep(SETTLE_TIME).await;
    let killed = Instant::now();
    cluster.members[leader].kill();

    // Only a write that began after the kill shows that the cluster serves again.
    let after = async {
        loop {
            sleep(WRITE_PAUSE).await;
            let acknowledged = acknowledged.lock().unwrap_or_else(PoisonError::into_inner);
            let after = acknowledged.iter().filter(|(began, _)| *began > killed);
            if let Some(first) = after.map(|(_, ended)| *ended).min() {
                break first;
            }
        }
    };
    let first = timeout(RECOVERY_TIMEOUT, after).await.map_err(|_| "no write was acknowledged")?;
    writers.shutdown().await;

    let campaigns = cluster.members.iter().filter_map(|member| member.campaigned_after(killed));
    let campaign = campaigns.min().ok_or("no survivor said that its election timer had fired")?;

    cluster.start_member(leader)?;
    cluster.leader().await?;
    sleep(SETTLE_TIME).await;
    Ok(Downtime { whole: first - killed, from_timeout: first.saturating_duration_since(campaign) })
}

/// Writes continuously and records the acknowledged writes.
async fn write(mut client: Client, acknowledged: Acknowledged) {
    loop {
        let began = Instant::now();
        let put = client.put(Bytes::from_static(b"failover"), Bytes::from_static(b"value"));
        if let Ok(Ok(())) = timeout(WRITE_TIMEOUT, put).await {
            let ended = Instant::now();
            acknowledged.lock().unwrap_or_else(PoisonError::into_inner).push((began, ended));
        }
        sleep(WRITE_PAUSE).await;
    }
}
