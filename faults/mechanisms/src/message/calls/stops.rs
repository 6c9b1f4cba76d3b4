//! Counts the moments of Raft's messages, and stops a node's messages at one until a fault has struck.
//!
//! A stop at `vote` or `ack` holds the requests to the node, so that the fault meets the state of that moment. A stop at
//! `append` holds the further appends from the node, so that its newest entry reaches only one follower.

use faults::disk::{Sightings, WatchCommand};
use faults::{Link, Moment};
use history::NodeId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

/// How long a message waits at most for the end of a stop.
const LONGEST_STOP: Duration = Duration::from_secs(2);

#[derive(Debug, Default)]
pub(super) struct Stops {
    nodes: Mutex<BTreeMap<NodeId, NodeStop>>,
    released: Notify,
}

#[derive(Debug, Default)]
struct NodeStop {
    /// How often each moment came since the last report.
    seen: BTreeMap<Moment, u64>,
    /// The moments to stop at, each with the time from which it counts.
    wanted: Vec<(Moment, Instant)>,
    /// The moment at which the node is stopped, with its place among the wanted ones.
    reached: Option<(usize, Moment)>,
}

impl Stops {
    /// Carries out a command as a disk would, and reports the moments since the last one.
    pub(super) fn command(&self, node: NodeId, command: &WatchCommand) -> Sightings {
        let mut nodes = self.nodes.lock();
        let stop = nodes.entry(node).or_default();
        let reached = stop.reached.clone();
        let wanted = match command {
            WatchCommand::StopAt(wanted, _) => Some(&wanted[..]),
            WatchCommand::Release => Some(&[][..]),
            _ => None,
        };
        if let Some(wanted) = wanted {
            let now = Instant::now();
            stop.wanted = wanted.iter().map(|(one, delay)| (one.clone(), now + *delay)).collect();
            stop.reached = None;
            self.released.notify_waiters();
        }
        Sightings { seen: std::mem::take(&mut stop.seen), reached, ..Sightings::default() }
    }

    pub(super) fn release_all(&self) {
        self.nodes.lock().clear();
        self.released.notify_waiters();
    }

    /// Counts a moment, and stops the node if the moment is wanted.
    pub(super) fn note(&self, node: NodeId, moment: Moment) {
        let mut nodes = self.nodes.lock();
        let stop = nodes.entry(node).or_default();
        let now = Instant::now();
        let place = stop.wanted.iter().position(|(one, from)| *one == moment && *from <= now);
        if let Some(place) = place {
            stop.reached.get_or_insert((place, moment.clone()));
        }
        *stop.seen.entry(moment).or_default() += 1;
    }

    /// Waits until no stop holds the requests of a link.
    pub(super) async fn await_passage(&self, link: Link) {
        let passage = async {
            loop {
                let released = self.released.notified();
                if !self.holds(link) {
                    return;
                }
                released.await;
            }
        };
        let _ = timeout(LONGEST_STOP, passage).await;
    }

    fn holds(&self, link: Link) -> bool {
        let nodes = self.nodes.lock();
        let moment_of = |node| Some(&nodes.get(&node)?.reached.as_ref()?.1);
        moment_of(link.from) == Some(&Moment::Append)
            || matches!(moment_of(link.to), Some(Moment::Vote | Moment::Ack))
    }
}
