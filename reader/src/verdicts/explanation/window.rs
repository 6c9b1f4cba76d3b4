//! The window of a failure: from the last time that its state was seen right to the first time that it was seen wrong.
//!
//! [`Window::suspects`] is the only ranking of faults. The lines `Fault`, the drawings, the logs, the steering and the
//! first trials of `shrink` all follow it. It goes by times, targets and classes, so it proves no cause.

use super::circumstances::leader_at;
use super::proof::answer;
use super::{WrongAnswer, divergence};
use crate::verdicts::evidence::facts::{Facts, Injection, completed};
use crate::verdicts::failures::{DistinctFailure, FailureKind, Gravity};
use crate::verdicts::{Check, CheckName, OutcomeKind, Reason, Violation};
use faults::{Fault, OwnClass, registry};
use history::{Nanos, NodeId};
use records::{Observation, Observed};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::mem::discriminant;
use workloads::Rule;

/// The maximum number of suspects of a failure.
const SUSPECT_LIMIT: usize = 3;
/// How long a fault or an exit may have consequences after its end, because nodes restart, elect and catch up.
pub(super) const AFTERMATH_NANOS: u64 = 5_000_000_000;

/// When and where a failure came about.
#[derive(Debug)]
pub(in crate::verdicts) struct Window {
    /// `None` if no record tells.
    pub(in crate::verdicts) seen_right: Option<Nanos>,
    pub(in crate::verdicts) seen_wrong: Nanos,
    /// The nodes at which the failure first showed. Empty if it concerns the whole cluster.
    nodes: Vec<NodeId>,
    symptom: Symptom,
}

/// The groups of failures that different faults lead to.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Symptom {
    /// Data is lost, or may be.
    Loss,
    Divergence,
    Stall,
    Crash,
    /// Any other wrong answer, or a broken assertion.
    WrongAnswer,
}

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
    /// Returns the window of a failure of `check`. `None` if it has no time, or showed only on a copy of the files.
    pub(in crate::verdicts) fn of_failure(
        failure: &DistinctFailure,
        check: &Check,
        facts: &Facts<'_>,
    ) -> Option<Self> {
        if failure.is_of_crash_state() {
            return None;
        }
        let observed = super::first_observed(check, facts.observations);
        let seen_wrong =
            failure.time.or(observed).or_else(|| check.moment(failure.violation.unwrap_or(0)))?;
        let symptom = Symptom::of(failure, check);
        let mut proofs = check.violations.iter().filter_map(Self::of_violation);
        let proof = proofs.find(|proof| proof.seen_wrong == seen_wrong);
        let nodes = match &proof {
            Some(proof) => proof.nodes.clone(),
            None => failed_nodes(symptom, seen_wrong, check, facts),
        };
        let node = nodes.first().copied();
        let seen_right = failure.seen_right.or_else(|| match symptom {
            Symptom::Divergence => divergence::earliest_start(facts),
            Symptom::Stall if check.reason() == Some(Reason::NodeBehind) => {
                last_advance(node, facts)
            }
            Symptom::Stall => last_served(node, seen_wrong, facts),
            Symptom::Crash => {
                last_served(node, seen_wrong, facts).max(last_ready(node?, seen_wrong, facts))
            }
            Symptom::Loss | Symptom::WrongAnswer => {
                let shown = || Self::of_violation(check.violations.get(failure.violation?)?);
                proof.or_else(shown)?.seen_right
            }
        });
        let seen_right = seen_right.map(|time| time.min(seen_wrong));
        Some(Self { seen_right, seen_wrong, nodes, symptom })
    }

    /// Returns the window from the contradicted operation of a proof, or else its first one, to its last answer.
    pub(super) fn of_violation(violation: &Violation) -> Option<Self> {
        let rows = &violation.operations;
        let answered = rows.iter().filter(|row| row.outcome != OutcomeKind::Info);
        let last = answered.max_by_key(|row| row.completed)?;
        let contradicted = violation.explanation.as_ref().and_then(|text| text.contradicted);
        let right = rows.iter().find(|row| Some(row.operation) == contradicted).or(rows.first());
        Some(Self {
            seen_right: right.map(|row| row.invoked),
            seen_wrong: last.completed?,
            nodes: Vec::from_iter(last.node),
            symptom: Symptom::WrongAnswer,
        })
    }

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

impl Symptom {
    fn of(failure: &DistinctFailure, check: &Check) -> Self {
        let changed_state = FailureKind::Reason(Reason::Broken(Rule::StateDiffers));
        let may_be_loss =
            [FailureKind::MissedWrite, changed_state].contains(&failure.signature.kind);
        match failure.gravity {
            Gravity::Stall => Self::Stall,
            Gravity::Crash => Self::Crash,
            Gravity::DataLoss => Self::Loss,
            Gravity::WrongAnswer if may_be_loss => Self::Loss,
            Gravity::WrongAnswer if check.reason() == Some(Reason::DifferentStates) => {
                Self::Divergence
            }
            Gravity::WrongAnswer => Self::WrongAnswer,
        }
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

/// Takes the window of each failure from the earliest of the `answers` of its kind. Its proof may be a later one.
pub(in crate::verdicts) fn date_by_first_misses(check: &mut Check, answers: &[WrongAnswer<'_>]) {
    if answers.is_empty() {
        return;
    }
    let of_proofs =
        Vec::from_iter(check.violations.iter().map(|proof| WrongAnswer::of(proof, answers)));
    check.annotate_failures(|failure| {
        let example = match failure.violation {
            Some(number) => of_proofs[number],
            None => answers.iter().find(|answer| completed(answer.operation) == failure.time),
        };
        let kind = example.map(|example| discriminant(&example.kind));
        let alike = answers.iter().filter(|answer| Some(discriminant(&answer.kind)) == kind);
        // An answer may tell of any moment since its invocation.
        let windows =
            alike.filter_map(|miss| Some((completed(miss.operation)?, miss.missed?.invoked)));
        if let Some((seen_wrong, seen_right)) = windows.min()
            && Some(seen_wrong) <= failure.time
        {
            failure.time = Some(seen_wrong);
            failure.seen_right = Some(seen_right);
        }
    });
}

/// Returns the nodes at which a failure showed at `time`, if no proof ends then.
fn failed_nodes(symptom: Symptom, time: Nanos, check: &Check, facts: &Facts<'_>) -> Vec<NodeId> {
    let mut nodes = check.failed_nodes();
    if check.is(CheckName::Crashes) {
        let mut crashes = facts.observations.iter().filter_map(Observation::crash);
        return crashes.find(|crash| crash.time == time).map_or(nodes, |crash| vec![crash.node]);
    }
    match symptom {
        // The first node differs from the others. If only two were compared, either may be the wrong one.
        Symptom::Divergence if nodes.len() > 2 => nodes.truncate(1),
        Symptom::Loss | Symptom::WrongAnswer if nodes.is_empty() => {
            let mut operations = facts.history.operations.iter();
            let wrong = operations.find(|operation| completed(operation) == Some(time));
            nodes.extend(wrong.and_then(|operation| operation.node));
        }
        _ => {}
    }
    nodes
}

/// Returns when the last request before `time` began that `node`, or else any node, has served.
fn last_served(node: Option<NodeId>, time: Nanos, facts: &Facts<'_>) -> Option<Nanos> {
    let asked =
        facts.history.operations.iter().filter(|asked| node.is_none() || asked.node == node);
    let served = asked.filter(|operation| answer(operation).is_some());
    served.map(|operation| operation.invoked).rfind(|invoked| *invoked <= time)
}

fn last_ready(node: NodeId, time: Nanos, facts: &Facts<'_>) -> Option<Nanos> {
    let starts = facts.observations.iter().filter(|seen| seen.what == Observed::Ready { node });
    starts.map(|seen| seen.time).rfind(|ready| *ready <= time)
}

/// Returns when a node first reported its highest commit index.
fn last_advance(behind: Option<NodeId>, facts: &Facts<'_>) -> Option<Nanos> {
    let polls = facts.observations.iter().filter_map(|poll| match poll.what {
        Observed::Status { node, commit, .. } if Some(node) == behind => Some((commit, poll.time)),
        _ => None,
    });
    polls.rev().max_by_key(|(commit, _)| *commit).map(|(_, time)| time)
}

#[cfg(test)]
mod tests {
    use super::*;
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
