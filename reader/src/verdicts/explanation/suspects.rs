//! The only ranking of faults. The lines `Fault`, the drawings, the logs, the steering and the first trials of `shrink`
//! all follow it. It goes by times, targets and classes, so it proves no cause.

use super::circumstances::leader_at;
use super::window::{Symptom, Window};
use crate::verdicts::evidence::facts::Injection;
use faults::{Fault, OwnClass, registry};
use history::Nanos;
use records::Observation;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The maximum number of suspects of a failure.
const SUSPECT_LIMIT: usize = 3;
/// How long a fault or an exit may have consequences after its end, because nodes restart, elect and catch up.
pub(super) const AFTERMATH_NANOS: u64 = 5_000_000_000;

/// The worst that a fault does to its nodes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Harm {
    Disturbs,
    /// The nodes are cut off or stopped.
    Isolates,
    EndsProcesses,
    LosesData,
}

/// The order of suspects, greatest first. Fields are compared from top to bottom.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_restart_in_window_of_loss: bool,
    hits_failure: bool,
    is_harmful: bool,
    is_in_window: bool,
    /// A loss depends more on the leader, and any other failure on its own node.
    hits_likelier_node: bool,
    /// `None` for the symptoms that a cut explains as well as a restart.
    harm: Option<Harm>,
    follows_right_sighting: bool,
    distance: Reverse<u64>,
    start: Nanos,
}

impl Window {
    /// Returns the `effects` that had begun when the failure first showed, as far as they had come.
    pub(super) fn earlier_faults(&self, effects: &[Injection]) -> Vec<Injection> {
        effects.iter().filter_map(|fault| fault.clone().seen_at(self.seen_wrong)).collect()
    }

    /// Returns the few `effects` that the failure most likely needs, the likeliest first. If no fault is near the
    /// window, returns the last one before it.
    pub(in crate::verdicts) fn suspects(
        &self,
        effects: &[Injection],
        observations: &[Observation],
    ) -> Vec<Injection> {
        let earlier = self.earlier_faults(effects);
        let ranked =
            earlier.iter().filter_map(|fault| Some((self.rank(fault, observations)?, fault)));
        let mut ranked = Vec::from_iter(ranked);
        if ranked.is_empty() {
            return Vec::from_iter(earlier.iter().max_by_key(|fault| fault.end).cloned());
        }
        ranked.sort_by(|(a, _), (b, _)| b.cmp(a));
        ranked.into_iter().take(SUSPECT_LIMIT).map(|(_, fault)| fault.clone()).collect()
    }

    /// Returns the classes of the `effects` in the window. A fault that cuts nodes off or ends them also counts in its
    /// aftermath, except for a loss: that fault was over before the lost change was made.
    pub(in crate::verdicts) fn classes(&self, effects: &[Injection]) -> BTreeSet<String> {
        let is_loss = self.symptom == Symptom::Loss;
        let from = self.seen_right.unwrap_or(Nanos(0));
        let is_in_window = |fault: &Injection| {
            let lingers = !is_loss && Harm::of(fault) > Harm::Disturbs;
            let aftermath = if lingers { AFTERMATH_NANOS } else { 0 };
            fault.overlaps(Nanos(from.0.saturating_sub(aftermath)), self.seen_wrong)
        };
        self.earlier_faults(effects)
            .into_iter()
            .filter(is_in_window)
            .map(|fault| fault.fault)
            .collect()
    }

    /// Returns `None` for a fault that had ended before the window, and is unlikely to have had consequences in it.
    fn rank(&self, fault: &Injection, observations: &[Observation]) -> Option<Rank> {
        let Self { seen_right, seen_wrong, symptom, .. } = *self;
        let is_loss = symptom == Symptom::Loss;
        let concerns_files = is_loss || matches!(symptom, Symptom::Divergence | Symptom::Crash);
        // Such a state stays wrong until it is looked at, so the first faults of the window matter more than the last.
        let is_lasting = is_loss || matches!(symptom, Symptom::Divergence | Symptom::Stall);
        let from = seen_right.unwrap_or(if is_lasting { Nanos(0) } else { seen_wrong });
        let is_in_window = fault.overlaps(from, seen_wrong);
        let harm = Harm::of(fault);
        let is_harmful = harm > Harm::Disturbs;
        let is_recent = fault.overlaps(Nanos(from.0.saturating_sub(AFTERMATH_NANOS)), seen_wrong);
        let may_linger = (is_harmful && is_recent) || (concerns_files && harm == Harm::LosesData);
        if !is_in_window && !may_linger {
            return None;
        }

        let targets = fault.targets();
        let hits_node = self.nodes.iter().any(|node| targets.contains(node));
        let hits_leader = leader_at(fault.start, observations)
            .is_some_and(|(_, leader)| targets.contains(&leader));
        // A node may have passed a request on to its leader.
        let involves_leader = is_loss || symptom == Symptom::WrongAnswer || self.nodes.is_empty();
        let hits_failure = hits_node || (involves_leader && hits_leader);
        if !is_in_window && !hits_failure && !self.nodes.is_empty() {
            return None;
        }

        let right_sighting = seen_right.filter(|_| is_lasting);
        let distance = match right_sighting {
            Some(time) => time.0.abs_diff(fault.start.0),
            None => fault.end.map_or(0, |end| seen_wrong.0.saturating_sub(end.0)),
        };
        Some(Rank {
            is_restart_in_window_of_loss: is_loss && is_in_window && harm >= Harm::EndsProcesses,
            hits_failure,
            is_harmful,
            is_in_window,
            hits_likelier_node: if is_loss { hits_leader } else { hits_node },
            harm: concerns_files.then_some(harm),
            follows_right_sighting: right_sighting.is_some_and(|time| time <= fault.start),
            distance: Reverse(distance),
            start: fault.start,
        })
    }
}

impl Harm {
    fn of(fault: &Injection) -> Self {
        let class = registry::by_name(&fault.fault);
        let drops_writes = [faults::PowerLoss.name(), faults::DiskError.name(), OwnClass::WIPE];
        if drops_writes.contains(&&*fault.fault) || class.is_some_and(Fault::damages_files) {
            Self::LosesData
        } else if fault.ends_processes() {
            Self::EndsProcesses
        } else if !fault.cut.is_empty() || class.is_some_and(Fault::takes_down) {
            Self::Isolates
        } else {
            Self::Disturbs
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use history::NodeId;
    use serde_json::{from_value, json};

    const SECOND: u64 = 1_000_000_000;

    /// Parses faults, each written as `class node start end` in seconds.
    fn effects(faults: &str) -> Vec<Injection> {
        Vec::from_iter((0..).zip(faults.split("; ")).map(|(id, fault)| {
            let words = Vec::from_iter(fault.split(' '));
            let time = |word: &str| Nanos(word.parse::<u64>().unwrap() * SECOND);
            Injection {
                id,
                fault: words[0].to_owned(),
                nodes: vec![words[1].parse().unwrap()],
                began: time(words[2]),
                start: time(words[2]),
                end: Some(time(words[3])),
                ..Injection::default()
            }
        }))
    }

    /// Returns the window from 20 to 30 s of a failure that showed at n1.
    fn window(symptom: Symptom) -> Window {
        Window {
            seen_right: Some(Nanos(20 * SECOND)),
            seen_wrong: Nanos(30 * SECOND),
            nodes: vec![NodeId(1)],
            symptom,
            change: None,
            proof_nodes: vec![NodeId(1)],
        }
    }

    /// Ranks faults, and returns the positions of the suspects. The leader is n2.
    fn suspects(symptom: Symptom, faults: &str) -> Vec<u64> {
        let poll = json!({"time": 0, "type": "status", "node": "n2", "role": "leader", "term": 1, "commit": 0, "last": 0});
        window(symptom)
            .suspects(&effects(faults), &[from_value(poll).unwrap()])
            .iter()
            .map(|fault| fault.id)
            .collect()
    }

    #[test]
    fn a_window_has_the_faults_in_it_and_those_that_linger() {
        for (symptom, fault, is_in_window, why) in [
            (Symptom::Loss, "slow n3 19 21", true, "it overlaps the window"),
            (Symptom::Loss, "power-loss n1 17 19", false, "it was over before the lost change"),
            (Symptom::Loss, "kill n1 31 32", false, "it came after the first sign"),
            (Symptom::Crash, "kill n1 17 19", true, "the nodes are still catching up"),
            (Symptom::Crash, "slow n1 17 19", false, "it leaves nothing behind"),
            (Symptom::Crash, "kill n1 1 2", false, "it is only the last fault before the window"),
        ] {
            let classes = window(symptom).classes(&effects(fault));
            assert_eq!(!classes.is_empty(), is_in_window, "{fault}: {why}");
        }
    }

    #[test]
    fn a_loss_points_to_restarts_and_lost_data_and_then_to_the_earliest_fault() {
        for (faults, expected) in [
            ("pause n1 21 22; kill n3 23 24; slow n1 29 31; kill n1 31 32", &[1, 0, 2][..]),
            ("kill n1 21 22; kill n2 23 24; power-loss n2 25 26; kill n2 27 28", &[2, 1, 3]),
            ("power-loss n1 1 2; kill n1 3 4; slow n1 18 19; pause n2 25 26", &[3, 0]),
        ] {
            assert_eq!(suspects(Symptom::Loss, faults), expected, "{faults}");
        }
    }

    #[test]
    fn a_wrong_answer_points_to_what_has_lately_stopped_its_node() {
        for (faults, expected) in [
            ("pause n1 21 22; pause n1 28 31; kill n3 29 31; slow n1 29 31", &[1, 0, 3][..]),
            ("power-loss n1 1 2; pause n3 17 19; pause n1 17 19; slow n3 25 31", &[2, 3]),
        ] {
            assert_eq!(suspects(Symptom::WrongAnswer, faults), expected, "{faults}");
        }
    }

    #[test]
    fn a_stall_points_to_the_first_fault_of_its_node_and_a_crash_to_the_last() {
        let faults = "kill n2 21 22; kill n1 23 24; kill n1 27 28";
        assert_eq!(suspects(Symptom::Stall, faults), [1, 2, 0]);
        assert_eq!(suspects(Symptom::Crash, faults), [2, 1, 0]);
    }

    #[test]
    fn without_a_fault_near_the_window_the_last_one_before_it_is_the_suspect() {
        assert_eq!(suspects(Symptom::Loss, "slow n1 1 2; slow n3 3 4; kill n1 31 32"), [1]);
        assert!(suspects(Symptom::Loss, "kill n1 31 32").is_empty());
    }
}
