//! Loses, repeats and reorders single packets, by seeded chance. Also holds or resets single connections.

use super::connections::key;
use super::frame::Packet;
use super::lane::{PacketInFlight, QUEUE_LIMIT_BYTES};
use faults::{Disturbance, Link, PacketCounts, Random};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddrV4;
use std::time::{Duration, Instant};

/// One disturbance in effect.
#[derive(Debug)]
struct Active {
    disturbance: Disturbance,
    percent: u8,
    /// Each link has a random stream of its own, so that its fate does not depend on other links.
    links: BTreeMap<Link, (Random, PacketCounts)>,
    /// The ends of the connection that a disturbance of one connection has picked.
    connection: Option<[SocketAddrV4; 2]>,
    held: Vec<PacketInFlight>,
    held_bytes: usize,
}

/// What happens to a packet of a picked connection.
pub(super) enum Interception {
    Held,
    /// The packet is lost, because too many are held.
    Overflow,
    Reset,
}

/// A packet that waits so that others can pass it.
#[derive(Debug)]
struct Delayed {
    parcel: PacketInFlight,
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
    /// The packets of connections whose hold has ended.
    released: VecDeque<PacketInFlight>,
}

impl Disturbances {
    /// Starts a disturbance that hits each packet on `links` with a chance of `percent`. Each link has its own random
    /// stream.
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
        let active = Active {
            disturbance,
            percent,
            links: links.collect(),
            connection: None,
            held: Vec::new(),
            held_bytes: 0,
        };
        self.active.insert(id, active);
    }

    pub(super) fn end(&mut self, id: u64) -> BTreeMap<Link, PacketCounts> {
        let Some(active) = self.active.remove(&id) else { return BTreeMap::new() };
        self.released.extend(active.held);
        active.links.into_iter().map(|(link, (_, counts))| (link, counts)).collect()
    }

    pub(super) fn end_all(&mut self) {
        let ended = std::mem::take(&mut self.active).into_values();
        self.released.extend(ended.flat_map(|active| active.held));
    }

    /// Applies the disturbances that hold or reset one connection. Each picks its connection by chance, at a packet
    /// with a payload. A hold then takes all later packets of that connection, whereas a reset acts once. Returns
    /// `None` if the packet goes on. `parcel` is called if the packet has to wait.
    pub(super) fn intercept(
        &mut self,
        link: Link,
        packet: &Packet,
        parcel: impl Fn() -> PacketInFlight,
    ) -> Option<Interception> {
        // Only TCP segments belong to a connection.
        packet.segment?;
        for active in self.active.values_mut() {
            let holds = match active.disturbance {
                Disturbance::HoldConnection => true,
                Disturbance::ResetConnection => false,
                _ => continue,
            };
            let Some((random, counts)) = active.links.get_mut(&link) else { continue };

            let is_hit = match active.connection {
                Some(ends) => holds && ends == key(packet),
                None => packet.payload_bytes > 0 && random.chance(active.percent.into()),
            };
            if !is_hit {
                continue;
            }

            active.connection = Some(key(packet));
            counts.sent += 1;
            counts.affected += 1;
            if !holds {
                return Some(Interception::Reset);
            }

            if active.held_bytes >= QUEUE_LIMIT_BYTES {
                return Some(Interception::Overflow);
            }
            let parcel = parcel();
            active.held_bytes += parcel.frame.len();
            active.held.push(parcel);
            return Some(Interception::Held);
        }
        None
    }

    /// Returns how many copies of a packet go on now. `parcel` is called if the packet has to wait.
    pub(super) fn copies(
        &mut self,
        link: Link,
        now: Instant,
        parcel: impl Fn() -> PacketInFlight,
    ) -> usize {
        let mut copies = 1;
        for (&id, Active { disturbance, percent, links, .. }) in &mut self.active {
            let Some((random, counts)) = links.get_mut(&link) else { continue };
            counts.sent += 1;
            if copies == 0 || !random.chance((*percent).into()) {
                continue;
            }

            match *disturbance {
                Disturbance::HoldConnection | Disturbance::ResetConnection => {}
                Disturbance::Lose => {
                    copies = 0;
                    counts.affected += 1;
                }
                Disturbance::Repeat => {
                    copies += 1;
                    counts.affected += 1;
                }
                Disturbance::Reorder(_) if self.delayed_bytes >= QUEUE_LIMIT_BYTES => {}
                Disturbance::Reorder(longest) => {
                    let due = now + random.between(Duration::from_millis(1), longest);
                    let parcel = parcel();
                    // The count shows later whether other packets have overtaken this one.
                    let passed = *self.passed.entry(link).or_default();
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

    /// Takes a packet whose hold has ended, or else a delayed packet that is due.
    pub(super) fn pop(&mut self, now: Instant) -> Option<PacketInFlight> {
        if let Some(parcel) = self.released.pop_front() {
            return Some(parcel);
        }
        let first = self.delayed.first_entry().filter(|first| first.key().0 <= now)?;
        let Delayed { parcel, id, passed } = first.remove();
        self.delayed_bytes -= parcel.frame.len();
        let link = self.active.get_mut(&id).and_then(|active| active.links.get_mut(&parcel.link));
        if let Some((_, counts)) = link {
            let was_overtaken = self.passed.get(&parcel.link) != Some(&passed);
            counts.affected += u64::from(was_overtaken);
        }
        Some(parcel)
    }

    /// Returns when the next delayed packet is due.
    pub(super) fn next_due(&self) -> Option<Instant> {
        self.delayed.first_key_value().map(|((due, _), _)| *due)
    }
}
