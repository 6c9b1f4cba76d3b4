//! Brings etcd into the states that it reaches only after hours by default: maintenance on demand, and small thresholds.

use super::api::{HashKvRequest, RangeRequest, Stub};
use faults::{OwnClass, Random};
use prost::Message;
use std::time::Duration;
use systems::Choice;
use tonic::Status;

const COMPACT: &str = "compact";
const BACKUP: &str = "backup";
/// The longest wait for each call of a compaction. etcd drops a proposal in an election, but says so only after seven
/// seconds, and no further faults would be played meanwhile.
const CALL_LIMIT: Duration = Duration::from_millis(1500);

#[derive(Clone, PartialEq, Eq, Message)]
struct CompactionRequest {
    #[prost(int64, tag = "1")]
    revision: i64,
}

pub(super) fn classes() -> Vec<&'static OwnClass> {
    [COMPACT, "defragment", BACKUP].map(|name| OwnClass::new(name, None, false, None, None)).into()
}

/// Carries out one of the [`classes`].
pub(super) async fn perform(mut stub: Stub, class: &str, random: Random) -> Result<String, Status> {
    match class {
        COMPACT => compact(stub, random).await,
        BACKUP => back_up(stub, random).await,
        // The remaining class is defragmentation.
        _ => {
            let path = "/etcdserverpb.Maintenance/Defragment";
            stub.call(path, ()).await.map(|()| "rewrote its database file".to_owned())
        }
    }
}

/// Downloads the member's database, or hangs up after the first piece.
async fn back_up(mut stub: Stub, mut random: Random) -> Result<String, Status> {
    let mut pieces = stub.snapshot().await?;
    pieces.message().await?.ok_or_else(|| Status::internal("an empty backup"))?;
    if random.chance(25) {
        return Ok("began a backup, which the client abandoned".to_owned());
    }
    while pieces.message().await?.is_some() {}
    Ok("sent a backup".to_owned())
}

/// Compacts up to any revision after the last compaction. All members delete in the background, after the answer.
async fn compact(mut stub: Stub, mut random: Random) -> Result<String, Status> {
    let oldest = limited(stub.hash_kv(HashKvRequest {})).await?.compact_revision.max(0) + 1;
    // Any key will do, because only the revision in the header is needed.
    let read = limited(stub.range(RangeRequest { key: vec![0], range_end: Vec::new() })).await?;
    let newest = read.header.map_or(0, |header| header.revision);
    // The draw favours the extremes: keeping no old revision, or all of them.
    let kept_revisions = random.extreme(u64::try_from(newest - oldest).unwrap_or(0));
    let revision = newest.saturating_sub_unsigned(kept_revisions);
    let path = "/etcdserverpb.KV/Compact";
    let compacted = limited(stub.call(path, CompactionRequest { revision })).await;
    compacted.map(|()| format!("compacted up to revision {revision} of {newest}"))
}

async fn limited<T>(call: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let late = || Status::deadline_exceeded(format!("no answer within {CALL_LIMIT:?}"));
    tokio::time::timeout(CALL_LIMIT, call).await.map_err(|_| late())?
}

/// Returns the thresholds that this version accepts. Without a version, returns those that all versions accept.
pub(super) fn thresholds(version: Option<&str>) -> Vec<Choice> {
    let numbers = version.unwrap_or_default().split('.').map_while(|part| part.parse::<u32>().ok());
    // Each version accepts the first `count` flags below.
    let (prefix, count) = match Vec::from_iter(numbers)[..] {
        [3, 6..=u32::MAX, _] => ("--", 6),
        [3, 5, 14..=u32::MAX] => ("--experimental-", 6),
        [3, 5, _] => ("--experimental-", 5),
        [3, 4, _] => ("--experimental-", 4),
        _ => ("", 1),
    };
    let snapshots = Choice::new("--snapshot-count", &["200", "500", "1000"]);
    let all = [
        Choice { is_snapshot_interval: true, ..snapshots },
        Choice::new("--backend-batch-interval", &["10ms", "100ms", "100ms", "1s"]),
        Choice::new("--backend-batch-limit", &["20", "10000", "10000"]),
        Choice::new(&format!("{prefix}compaction-batch-limit"), &["10", "50", "1000"]),
        Choice::new("--backend-bbolt-freelist-type", &["array", "map"]),
        Choice::new(&format!("{prefix}snapshot-catchup-entries"), &["100", "1000"]),
    ];
    all.into_iter().take(count).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::api::channel;

    #[tokio::test(start_paused = true)]
    async fn a_compaction_soon_gives_up_on_a_silent_member() {
        let member = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let stub = Stub::new(channel(member.local_addr().unwrap(), Duration::from_secs(60)));
        let compaction = perform(stub, COMPACT, Random::new(1, 1));
        let ended = tokio::time::timeout(Duration::from_secs(2), compaction).await.unwrap();
        assert_eq!(ended.unwrap_err().message(), "no answer within 1.5s");
    }

    #[test]
    fn a_version_gets_only_the_flags_that_it_knows() {
        for (version, last) in [
            (None, "--snapshot-count"),
            (Some("3.3.25"), "--snapshot-count"),
            (Some("3.4.7"), "--experimental-compaction-batch-limit"),
            (Some("3.5.13"), "--backend-bbolt-freelist-type"),
            (Some("3.5.14"), "--experimental-snapshot-catchup-entries"),
            (Some("3.6.0"), "--snapshot-catchup-entries"),
        ] {
            assert_eq!(thresholds(version).pop().unwrap().name, last);
        }
    }
}
