//! Counts the traffic of each link over time, and passes packets to the capture.
//!
//! Buckets double in length whenever there are too many, so the counts do not grow with the length of a run.

use super::capture::{Capture, Fate};
use faults::Link;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

const BUCKETS: usize = 256;
const FIRST_BUCKET: Duration = Duration::from_millis(10);

/// What a link has carried in one period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Bucket {
    /// The delivered bytes, including the headers of IP and above.
    pub bytes: u64,
    /// The packets that came to the link while it was held.
    pub held: u64,
    /// The packets that were dropped.
    pub dropped: u64,
}

/// The traffic of all links.
#[derive(Clone, Debug)]
pub struct LinkTraffic {
    /// When the first bucket begins.
    pub start: Instant,
    /// The length of a bucket.
    pub bucket: Duration,
    /// The buckets of each link that has had a packet, up to its last one.
    pub links: BTreeMap<Link, Vec<Bucket>>,
}

/// The traffic of a part, in a form that does not depend on its clock.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct PastTraffic {
    /// How long ago the first bucket began.
    pub(super) age: Duration,
    pub(super) bucket: Duration,
    pub(super) links: Vec<(Link, Vec<Bucket>)>,
}

/// Everything that watches the switch.
#[derive(Debug)]
pub(super) struct Monitor {
    /// The time of what the switch does.
    pub(super) now: Instant,
    pub(super) traffic: LinkTraffic,
    pub(super) capture: Option<Capture>,
}

impl Monitor {
    pub(super) fn new(now: Instant) -> Self {
        let traffic = LinkTraffic { start: now, bucket: FIRST_BUCKET, links: BTreeMap::new() };
        Self { now, traffic, capture: None }
    }

    /// Counts a packet that has come to a held link.
    pub(super) fn hold(&mut self, link: Link) {
        self.bucket(link).held += 1;
    }

    /// Counts and captures a frame that leaves a link.
    pub(super) fn leave(&mut self, link: Link, frame: &[u8], fate: Fate) {
        match fate {
            Fate::Dropped(_) => self.bucket(link).dropped += 1,
            _ => {
                self.bucket(link).bytes +=
                    super::frame::ip_packet(frame).map_or(0, <[u8]>::len) as u64
            }
        }
        self.capture(frame, fate);
    }

    pub(super) fn capture(&mut self, frame: &[u8], fate: Fate) {
        if let Some(capture) = &mut self.capture {
            capture.add(self.now, frame, fate);
        }
    }

    fn bucket(&mut self, link: Link) -> &mut Bucket {
        self.traffic.bucket_at(link, self.now)
    }
}

impl LinkTraffic {
    /// Adds the traffic that another part of the network has had until `now`.
    pub(super) fn add(&mut self, other: PastTraffic, now: Instant) {
        let start = now.checked_sub(other.age).unwrap_or(self.start);
        for (link, buckets) in other.links {
            for (number, bucket) in buckets.into_iter().enumerate() {
                let own = self.bucket_at(link, start + other.bucket * number as u32);
                *own = merge(&[*own, bucket]);
            }
        }
    }

    /// Returns the bucket of a link for `time`. If that lies beyond the last bucket, all buckets are merged in pairs.
    fn bucket_at(&mut self, link: Link, time: Instant) -> &mut Bucket {
        let Self { start, bucket, links } = self;
        let elapsed = time.saturating_duration_since(*start);
        while elapsed >= *bucket * BUCKETS as u32 {
            *bucket *= 2;
            links.values_mut().for_each(|all| *all = all.chunks(2).map(merge).collect());
        }
        let at = (elapsed.as_nanos() / bucket.as_nanos()) as usize;
        let all = links.entry(link).or_default();
        all.resize(all.len().max(at + 1), Bucket::default());
        &mut all[at]
    }
}

fn merge(buckets: &[Bucket]) -> Bucket {
    let sum = |field: fn(&Bucket) -> u64| buckets.iter().map(field).sum();
    Bucket {
        bytes: sum(|bucket| bucket.bytes),
        held: sum(|bucket| bucket.held),
        dropped: sum(|bucket| bucket.dropped),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::NodeId;

    #[test]
    fn the_traffic_of_a_day_keeps_every_packet_in_few_buckets() {
        let mut monitor = Monitor::new(Instant::now());
        let link = Link::new(NodeId(1), NodeId(2));
        for _ in 0..86_400 {
            monitor.hold(link);
            monitor.now += Duration::from_secs(1);
        }

        let buckets = &monitor.traffic.links[&link];
        // The buckets have grown to about 656 s each, and still count one packet for every second.
        assert_eq!((buckets.len(), merge(buckets).held, buckets[0].held), (132, 86_400, 656));
    }
}
