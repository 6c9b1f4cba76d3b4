//! The traffic of each link, as `network.json` has it.

use history::Nanos;
use mechanisms::packets::{Bucket, LinkTraffic, host_name};
use serde_json::{Value, json};

/// Returns the traffic on the run's clock, which reads `now`. Times are in nanoseconds.
pub fn traffic(traffic: &LinkTraffic, now: Nanos) -> Value {
    let links = traffic.links.iter().map(|(link, buckets)| {
        let series = |field: fn(&Bucket) -> u64| buckets.iter().map(field).collect::<Vec<_>>();
        json!({
            "from": host_name(link.from),
            "to": host_name(link.to),
            "bytes": series(|sample| sample.bytes),
            "held": series(|sample| sample.held),
            "dropped": series(|sample| sample.dropped),
        })
    });
    let start = now.0.saturating_sub(traffic.start.elapsed().as_nanos() as u64);
    json!({"start": start, "bucket": traffic.bucket.as_nanos() as u64, "links": links.collect::<Vec<_>>()})
}
