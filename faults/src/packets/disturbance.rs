//! Loses, repeats and reorders single packets, by seeded chance.

use super::lane::{Parcel, QUEUE_LIMIT_BYTES};
use crate::environment::{Disturbance, PacketCounts};
use crate::network::link::Link;
use crate::random::Random;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};

/// One disturbance in effect.
#[derive(Debug)]
struct Active {
    disturbance: Disturbance,
    percent: u8,
    /// Each link has a random stream of its own, so that its fate does not depend on other links.
    links: BTreeMap<Link, (Random, PacketCounts)>,
}

/// A packet that waits so that others can pass it.
#[derive(Debug)]
struct Delayed {
    parcel: Parcel,
    /// The disturbance that delays the packet.
    id: u64,
    /// How many packets had gone on over the link when this one was delayed.
    passed: u64,
}

/// All disturbances in effect.
#[derive(Debug, Default)]
pub(super) struct Disturbances {
    active: BTreeMap<u64, Active>,
    /// The delayed packets, by due time and a number that makes the key unique.
    delayed: BTreeMap<(Instant, u64), Delayed>,
    delayed_bytes: usize,
    last_number: u64,
    /// How many packets have gone on without a delay, for each disturbed link.
    passed: BTreeMap<Link, u64>,
}

impl Disturbances {
    pub(super) fn begin(
        &mut self,
        id: u64,
        links: &[Link],
        disturbance: Disturbance,
        percent: u8,
        seed: u64,
    ) {
        let stream =
            |link: Link| Random::new(seed, u64::from(link.from.0) << 16 | u64::from(link.to.0));
        let links = links.iter().map(|&link| (link, (stream(link), PacketCounts::default())));
        self.active.insert(id, Active { disturbance, percent, links: links.collect() });
    }

    pub(super) fn end(&mut self, id: u64) -> BTreeMap<Link, PacketCounts> {
        let links = self.active.remove(&id).into_iter().flat_map(|active| active.links);
        links.map(|(link, (_, counts))| (link, counts)).collect()
    }

    pub(super) fn end_all(&mut self) {
        self.active.clear();
    }

    /// Returns how many copies of a packet go on now. `parcel` is called if the packet has to wait.
    pub(super) fn copies(
        &mut self,
        link: Link,
        now: Instant,
        parcel: impl Fn() -> Parcel,
    ) -> usize {
        let mut copies = 1;
        for (&id, Active { disturbance, percent, links }) in &mut self.active {
            let Some((random, counts)) = links.get_mut(&link) else { continue };
            counts.sent += 1;
            if copies == 0 || !random.chance((*percent).into()) {
                continue;
            }
            match *disturbance {
                Disturbance::Lose => (copies, counts.affected) = (0, counts.affected + 1),
                Disturbance::Repeat => {
                    (copies, counts.affected) = (copies + 1, counts.affected + 1)
                }
                Disturbance::Reorder(_) if self.delayed_bytes >= QUEUE_LIMIT_BYTES => {}
                Disturbance::Reorder(longest) => {
                    let due = now + random.between(Duration::from_millis(1), longest);
                    let (parcel, passed) = (parcel(), *self.passed.entry(link).or_default());
                    self.delayed_bytes += parcel.frame.len();
                    self.last_number += 1;
                    self.delayed.insert((due, self.last_number), Delayed { parcel, id, passed });
                    copies -= 1;
                }
            }
        }
        if let Some(passed) = self.passed.get_mut(&link) {
            *passed += copies as u64;
        }
        copies
    }

    /// Takes a delayed packet that is due.
    pub(super) fn pop(&mut self, now: Instant) -> Option<Parcel> {
        let first = self.delayed.first_entry().filter(|first| first.key().0 <= now)?;
        let Delayed { parcel, id, passed } = first.remove();
        self.delayed_bytes -= parcel.frame.len();
        let link = self.active.get_mut(&id).and_then(|active| active.links.get_mut(&parcel.link));
        if let Some((_, counts)) = link {
            counts.affected += u64::from(self.passed.get(&parcel.link) != Some(&passed));
        }
        Some(parcel)
    }

    /// Returns when the next delayed packet is due.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.delayed.first_key_value().map(|((due, _), _)| *due)
    }
}
