//! Puts into words, for the check `recovery`, that nodes did not take their places in the cluster again.

use crate::Reason;
use crate::checks::replicas::listed;
use crate::evidence::facts::Facts;
use faults::registry;
use history::NodeId;
use records::recovery::{Deficit, Delay, Duty};
use std::collections::BTreeSet;

/// Returns the end of a message that says why the delay is no violation, if a correct system may look like this.
pub(crate) fn doubt(facts: &Facts<'_>, delay: &Delay) -> Option<&'static str> {
    let Duty::Rejoin(node, deficit) = delay.duty else { return None };
    let was_damaged = facts.injections.iter().any(|fault| {
        fault.nodes.contains(&node)
            && fault.start <= delay.wait.from
            && registry::by_name(&fault.fault).is_some_and(|fault| fault.class().damages_files)
    });
    match deficit {
        Deficit::RivalLeader => Some("; but they may lead different shards, or be fenced"),
        Deficit::Slow { .. } => Some("; but it may only be slow"),
        _ => was_damaged.then_some("; but a node with damaged files need not return"),
    }
}

/// Returns the reason, the message and the evidence for `delay`. The message names all nodes that failed alike.
pub(crate) fn describe(
    facts: &Facts<'_>,
    delay: &Delay,
    all: &[Delay],
    within: &str,
) -> (Reason, String, Vec<String>) {
    let unknown = DelayWords { node: NodeId(0), failure: "", seen: String::new() };
    let DelayWords { node: first, failure, seen } = words(facts, delay).unwrap_or(unknown);

    let mut nodes = BTreeSet::from([first]);
    let mut evidence = Vec::new();
    for other in all.iter().filter(|other| other.is_doubtful() == delay.is_doubtful()) {
        let Some(other_words) = words(facts, other) else { continue };
        let node = other_words.node;
        if other_words.failure == failure {
            nodes.insert(node);
        }
        if matches!(other.duty, Duty::Rejoin(..)) {
            let from = other.wait.from.as_seconds();
            let to = other.wait.to.as_seconds();
            let seen = other_words.seen;
            evidence.push(format!("at least from {from:.1} s to {to:.1} s, {node} {seen}"));
        } else if facts.has_revisions {
            evidence.push(format!(
                "a revision counts changes and is no index of the log, so {node} either lags or has skipped entries"
            ));
        }
    }

    let subject = if nodes.len() == 1 { "it".to_owned() } else { first.to_string() };
    let nodes = listed(nodes.iter().map(ToString::to_string));
    (Reason::NodeBehind, format!("{nodes} did not {failure} {within}: {subject} {seen}"), evidence)
}

/// The parts of a sentence about a delayed node.
struct DelayWords {
    node: NodeId,
    /// What the node failed to do, such as "catch up".
    failure: &'static str,
    /// What the node did, such as "kept claiming to lead".
    seen: String,
}

/// Returns `None` unless the delayed duty is to rejoin or to catch up.
fn words(facts: &Facts<'_>, delay: &Delay) -> Option<DelayWords> {
    // `target` is the position that the node had to reach. The others may have gone further, hence "at least".
    let end = delay.wait.to.as_seconds();
    let behind = |verb, position, index, target| {
        format!("{verb} {position} {index}, and others had reached at least {target} by {end:.1} s")
    };

    let (node, deficit) = match delay.duty {
        Duty::Rejoin(node, deficit) => (node, deficit),
        Duty::CatchUp { node, index, target } => {
            let seen = behind("reached only", facts.position(), index, target);
            return Some(DelayWords { node, failure: "catch up", seen });
        }
        _ => return None,
    };

    let (failure, seen) = match deficit {
        Deficit::Silent => ("rejoin", "reported no role to its probe".to_owned()),
        Deficit::Role(role) => ("rejoin", format!("kept reporting the role `{role}`")),
        Deficit::RivalLeader => ("agree on one leader", "kept claiming to lead".to_owned()),
        Deficit::Stalled { index, target } => {
            ("catch up", behind("stood still at", "index", index, target))
        }
        Deficit::Slow { index, target } => {
            ("catch up", behind("reached only", "index", index, target))
        }
    };
    Some(DelayWords { node, failure, seen })
}
