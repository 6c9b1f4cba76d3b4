//! Collects the moments that a node has reached, from its disk, its messages, its log and its links.

use crate::disk::{Sightings, WatchCommand};
use crate::environment::Environment;
use crate::moments::Moment;
use crate::moments::names::contains;
use crate::network::link::Link;
use history::NodeId;

/// What a node was doing since it was last watched.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Stage {
    Running,
    Restart,
}

/// Sends a command to the node's disk and relays, and adds all that the node has done since the last call to the catalog. Returns the
/// moment at which either has stopped, or else the first of the `wanted` ones that came, each with its index.
pub(super) async fn watch(
    environment: &Environment<'_>,
    node: NodeId,
    command: WatchCommand,
    stage: Stage,
    wanted: &[Moment],
) -> Option<(usize, Moment)> {
    let log = environment.moments?;
    let of_messages = environment.messages.map(|relays| relays.watch(node, &command));
    let Sightings { mut seen, mut reached, .. } = match environment.disks {
        // A disk that is broken fails the next fault that needs it.
        Some(disks) => disks.watch(node, command).await.unwrap_or_default(),
        None => Sightings::default(),
    };
    if let Some(of_messages) = of_messages {
        seen.extend(of_messages.seen);
        reached = reached.or(of_messages.reached);
    }

    let mut add = |moment: Moment, log_line: Option<&str>| {
        let is_wanted = |candidate: &Moment| {
            *candidate == moment || log_line.is_some_and(|line| describes_line(candidate, line))
        };
        if reached.is_none() {
            reached = wanted.iter().position(is_wanted).map(|place| (place, moment.clone()));
        }
        *seen.entry(moment).or_default() += 1;
    };
    for line in environment.processes.new_log_lines(node) {
        add(Moment::of_line(&line), Some(line.as_str()));
    }

    let mut log = log.lock();
    let counts = connections(environment, node);
    let [opened, accepted] = counts;
    let [opened_before, accepted_before] = log.connections.insert(node, counts).unwrap_or(counts);
    if opened > opened_before {
        add(Moment::Connect, None);
    }
    if accepted > accepted_before {
        add(Moment::Accept, None);
    }

    // Only a new process has a first operation. In a running one, the disk has just begun to watch.
    if stage != Stage::Restart {
        seen.retain(|moment, _| !matches!(moment, Moment::Between(None, _)));
    }

    for (moment, count) in &seen {
        log.catalog.update(moment, |record| {
            let sum = if stage == Stage::Restart {
                &mut record.seen_in_restart
            } else {
                &mut record.seen
            };
            *sum = sum.saturating_add(*count);
        });
    }
    reached
}

/// Returns whether `moment` is a text that matches this line of a log.
fn describes_line(moment: &Moment, line: &str) -> bool {
    matches!(moment, Moment::Log(text) if !line.is_empty() && contains(text, line))
}

/// Like [`watch`], for several nodes and no wanted moment.
pub(super) async fn watch_all(
    environment: &Environment<'_>,
    nodes: &[NodeId],
    command: WatchCommand,
    stage: Stage,
) {
    for node in nodes {
        watch(environment, *node, command.clone(), stage, &[]).await;
    }
    if let Some(mut log) = environment.moments.map(|log| log.lock()) {
        log.note_growth(environment.run.now());
    }
}

/// Returns how many connections the node has opened to its peers, and accepted from them.
fn connections(environment: &Environment<'_>, node: NodeId) -> [u64; 2] {
    let peers = environment.processes.nodes().into_iter().filter(|peer| *peer != node);
    let opened = |from, to| environment.network.opened_connections(Link::new(from, to));
    peers.fold([0, 0], |[out, into], peer| [out + opened(node, peer), into + opened(peer, node)])
}
