//! Decides which classes can have their first turn together, in a run that needs its time for exploring.
//!
//! A class that has no effect in such company gets further attempts alone.

use crate::classes::registry;
use crate::entry::Entry;
use crate::fault::{Capability, Fault};
use crate::schedule::rounds::is_within_budget;
use crate::schedule::settings::Settings;

/// The most faults in one round.
const MOST_TOGETHER: usize = 3;

/// Adds `entry` to a round if it leaves the other faults their effect, and the system survives them all. If need be, it
/// hits the nodes of the first fault. Returns whether it was added.
pub(super) fn join(round: &mut Vec<Entry>, entry: &Entry, settings: &Settings) -> bool {
    let Some(first) = round.first().cloned() else { return false };
    if round.len() == MOST_TOGETHER || !round.iter().all(|other| can_share(other, entry)) {
        return false;
    }
    let id = round.iter().map(|other| other.id).max().unwrap_or(0) + 1;
    let apart = Entry { id, trigger: first.trigger, ..entry.clone() };
    let on_same_nodes = Entry { target: first.target, same_as: Some(first.id), ..apart.clone() };
    for candidate in [apart, on_same_nodes] {
        let is_valid =
            |fault: &dyn Fault| fault.check(&candidate, settings.nodes, &settings.budget).is_ok();
        if registry::by_name(&candidate.fault).is_some_and(is_valid) {
            round.push(candidate);
            if is_within_budget(round, settings) {
                return true;
            }
            round.pop();
        }
    }
    false
}

/// Returns whether two faults only slow or cut what runs on, each by other means.
fn can_share(one: &Entry, other: &Entry) -> bool {
    let means = |entry: &Entry| {
        let fault = registry::by_name(&entry.fault)?;
        let is_passing = matches!(
            fault.class().power,
            Capability::Cut | Capability::Message | Capability::Disk | Capability::Pause
        );
        // The first partitions measure the system, and so stay alone.
        let is_ordinary = is_passing
            && !fault.class().is_own
            && !fault.class().takes_down
            && !fault.class().has_shapes;
        is_ordinary.then(|| (fault.class().power, fault.class().needs_packets))
    };
    let has_other_means = means(one).zip(means(other)).is_some_and(|(one, other)| one != other);
    has_other_means && one.kind() == other.kind()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::schedule::rounds::{Round, RoundOptions};
    use std::time::Duration;

    #[test]
    fn classes_share_a_round_only_if_they_act_by_other_means_on_running_nodes() {
        let classes = ["client-cut", "unreachable", "packet-loss", "disk-slow", "kill"];
        let settings = Settings::new(&classes, 5, Duration::from_secs(60), 1);
        let rounds = Round::draw(&settings, &RoundOptions::default()).unwrap();
        let entry = |class: &str| {
            let mut entries = rounds.iter().flat_map(|round| &round.schedule.entries);
            entries.find(|entry| entry.fault == class && entry.same_as.is_none()).unwrap().clone()
        };

        let mut round = vec![entry("client-cut")];
        for (class, joins, why) in [
            ("kill", false, "its node does not run"),
            ("unreachable", false, "it cuts connections, as the first fault does"),
            ("packet-loss", true, "it acts on packets"),
            ("disk-slow", true, "it acts on a disk, and a round has room for three"),
        ] {
            assert_eq!(join(&mut round, &entry(class), &settings), joins, "{class}: {why}");
        }
        assert!(is_within_budget(&round, &settings));
    }
}
