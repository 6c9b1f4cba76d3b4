//! Which faults can be the cause of a failure, and which of them are the likeliest.
//!
//! This is the only ranking of faults. The lines `Fault`, the drawings, the logs, the steering, the key `fault` of a
//! listed failure and the first trials of `shrink` all follow it. It goes by times, targets and classes, so it proves no
//! cause.

use super::circumstances::leader_at;
use super::window::{Symptom, Window};
use crate::evidence::facts::Injection;
use faults::{OwnClass, registry};
use history::{Nanos, NodeId};
use records::Observation;
use std::cmp::Reverse;
use std::collections::BTreeSet;

/// The maximum number of suspects of a failure.
const SUSPECT_LIMIT: usize = 3;
/// How long a node may be catching up after a restart.
const CATCH_UP_NANOS: u64 = 1_000_000_000;
/// How long before its first sign a failure may have come about, if no record tells.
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

/// How well a fault fits a failure. Fields are compared from top to bottom, and only the best fit is named.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    is_restart_in_window_of_loss: bool,
    hits_failure: bool,
    is_harmful: bool,
    is_in_effect: bool,
    /// A loss depends more on the leader, and any other failure on its own node.
    hits_likelier_node: bool,
    /// `None` for the symptoms that a cut explains as well as a restart.
    harm: Option<Harm>,
}

/// The order of suspects, greatest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    /// A node that acknowledges a change while it is cut off has not replicated it.
    isolates_lost_change: bool,
    fit: Fit,
    follows_right_sighting: bool,
    distance: Reverse<u64>,
    start: Nanos,
}

impl Window {
    /// Returns the `effects` that had begun when the failure first showed, as far as they had come.
    pub(super) fn earlier_faults(&self, effects: &[Injection]) -> Vec<Injection> {
        effects.iter().filter_map(|fault| fault.clone().seen_at(self.seen_wrong)).collect()
    }

    /// Returns the `effects` that fit the failure best, the likeliest first. Empty if none can be its cause.
    ///
    /// For a loss, they include the faults that cut off or stopped a node while the change was acknowledged. They end
    /// with the last restart that [belongs to the story](Self::needs_restart) of a wrong answer.
    pub(crate) fn suspects(
        &self,
        effects: &[Injection],
        observations: &[Observation],
    ) -> Vec<Injection> {
        let causes = self.possible_causes(effects).into_iter();
        let mut ranked =
            Vec::from_iter(causes.map(|fault| (self.rank(&fault, observations), fault)));
        ranked.sort_by(|(a, _), (b, _)| b.cmp(a));

        let best_fit = ranked.iter().map(|(rank, _)| rank.fit).max();
        ranked.retain(|(rank, fault)| {
            let may_keep_change_back = self.symptom == Symptom::Loss
                && rank.fit.is_harmful
                && self.is_in_effect_at_acknowledgement(fault);
            Some(rank.fit) == best_fit || may_keep_change_back
        });

        // Of the faults that had ended before the window, the last one says enough.
        let limit = if best_fit.is_some_and(|fit| fit.is_in_effect) { SUSPECT_LIMIT } else { 1 };
        let mut suspects = Vec::from_iter(ranked.into_iter().take(limit).map(|(_, fault)| fault));

        let earlier = self.earlier_faults(effects);
        let mut others = earlier.iter().filter(|fault| !suspects.contains(fault));
        let restart = others.rfind(|fault| self.needs_restart(fault, effects)).cloned();
        suspects.extend(restart);
        suspects
    }

    /// Returns the classes of the `effects` that can be the cause of the failure.
    pub(crate) fn classes(&self, effects: &[Injection]) -> BTreeSet<String> {
        self.possible_causes(effects).into_iter().map(|fault| fault.fault).collect()
    }

    /// Returns whether the data that `node` lost in a fault can explain the failure.
    pub(super) fn may_depend_on_data(&self, node: NodeId, fault: &Injection) -> bool {
        match self.symptom {
            Symptom::WrongAnswer => false,
            Symptom::Loss => self.follows_change(fault) && self.is_in_effect(fault),
            Symptom::Divergence | Symptom::Stall | Symptom::Crash => self.is_at(node),
        }
    }

    fn possible_causes(&self, effects: &[Injection]) -> Vec<Injection> {
        let mut faults = self.earlier_faults(effects);
        faults.retain(|fault| {
            self.is_in_effect(fault)
                || self.has_left_traces(fault)
                || self.needs_restart(fault, effects)
        });
        faults
    }

    /// Returns whether a wrong answer rests on a restart, however long ago that was. That is so if the restart
    /// interrupted an operation of the proof, or if the answering node has been cut off ever since.
    fn needs_restart(&self, fault: &Injection, effects: &[Injection]) -> bool {
        if !fault.ends_processes() || !matches!(self.symptom, Symptom::Loss | Symptom::WrongAnswer)
        {
            return false;
        }
        let restart = fault.end.unwrap_or(fault.start);
        let stays_cut_off = |node: &NodeId| {
            let mut cuts = effects
                .iter()
                .filter(|other| !other.cut.is_empty() && other.targets().contains(node));
            cuts.any(|cut| cut.overlaps(restart, restart) && self.is_in_effect(cut))
        };
        self.rows.iter().any(|row| fault.interrupts(row))
            || self.nodes.iter().filter(|node| fault.nodes.contains(node)).any(stays_cut_off)
    }

    /// Returns whether a fault was in effect in the window, or while the change was made.
    fn is_in_effect(&self, fault: &Injection) -> bool {
        let is_during_change =
            self.change.is_some_and(|change| fault.overlaps(change.invoked, change.completed));
        is_during_change || fault.overlaps(self.beginning(), self.seen_wrong)
    }

    fn is_in_effect_at_acknowledgement(&self, fault: &Injection) -> bool {
        self.change.is_some_and(|change| fault.overlaps(change.completed, change.completed))
    }

    /// Returns whether a fault that ended before the window can still affect a node of the failure.
    fn has_left_traces(&self, fault: &Injection) -> bool {
        // Such a fault was over before the lost change was last seen.
        if self.symptom == Symptom::Loss {
            return false;
        }
        if !fault.targets().into_iter().any(|node| self.is_at(node)) {
            return false;
        }
        if damages_files(fault) && self.symptom != Symptom::WrongAnswer {
            return true;
        }

        let (least_harm, period) = match self.seen_right {
            Some(_) => (Harm::EndsProcesses, CATCH_UP_NANOS),
            // The window may have begun while the node was cut off.
            None => (Harm::Isolates, AFTERMATH_NANOS),
        };
        let since = Nanos(self.beginning().0.saturating_sub(period));
        Harm::of(fault) >= least_harm && fault.overlaps(since, self.seen_wrong)
    }

    /// Returns whether the failure concerns a node. A failure without nodes concerns all.
    fn is_at(&self, node: NodeId) -> bool {
        self.nodes.is_empty() || self.nodes.contains(&node) || self.proof_nodes.contains(&node)
    }

    /// Returns whether the state stays wrong until it is looked at.
    fn is_lasting(&self) -> bool {
        matches!(self.symptom, Symptom::Loss | Symptom::Divergence | Symptom::Stall)
    }

    fn beginning(&self) -> Nanos {
        match self.seen_right {
            Some(time) => time,
            None if self.is_lasting() => Nanos(0),
            None => self.seen_wrong,
        }
    }

    fn rank(&self, fault: &Injection, observations: &[Observation]) -> Rank {
        // In a lasting failure, the first faults of the window matter more than the last.
        let right_sighting = if self.is_lasting() { self.seen_right } else { None };
        let distance = match right_sighting {
            Some(time) => time.0.abs_diff(fault.start.0),
            None => fault.end.map_or(0, |end| self.seen_wrong.0.saturating_sub(end.0)),
        };
        Rank {
            isolates_lost_change: self.symptom == Symptom::Loss && self.isolates_change(fault),
            fit: self.fit(fault, observations),
            follows_right_sighting: right_sighting.is_some_and(|time| time <= fault.start),
            distance: Reverse(distance),
            start: fault.start,
        }
    }

    fn fit(&self, fault: &Injection, observations: &[Observation]) -> Fit {
        let symptom = self.symptom;
        let is_loss = symptom == Symptom::Loss;
        let concerns_files = is_loss || matches!(symptom, Symptom::Divergence | Symptom::Crash);
        let harm = Harm::of(fault);

        let targets = fault.targets();
        let hits = |nodes: &[NodeId]| nodes.iter().any(|node| targets.contains(node));
        let hits_node = hits(&self.nodes);
        let hits_leader = leader_at(fault.start, observations)
            .is_some_and(|(_, leader)| targets.contains(&leader));
        // A node may have passed a request on to its leader.
        let involves_leader = is_loss || symptom == Symptom::WrongAnswer || self.nodes.is_empty();

        Fit {
            is_restart_in_window_of_loss: is_loss
                && harm >= Harm::EndsProcesses
                && self.follows_change(fault),
            hits_failure: hits_node || hits(&self.proof_nodes) || (involves_leader && hits_leader),
            is_harmful: harm > Harm::Disturbs,
            is_in_effect: self.is_in_effect(fault),
            hits_likelier_node: if is_loss { hits_leader } else { hits_node },
            harm: concerns_files.then_some(harm),
        }
    }

    /// Returns whether the node that made the change was cut off from its invocation to its acknowledgement.
    fn isolates_change(&self, fault: &Injection) -> bool {
        let Some(change) = self.change else { return false };
        let hits_node = change.node.is_some_and(|node| fault.targets().contains(&node));
        let lasts = fault.start <= change.invoked && self.is_in_effect_at_acknowledgement(fault);
        fault.has_sides() && hits_node && lasts
    }

    /// Returns whether a fault began when its nodes may have held the change. A node that was down cannot lose it.
    fn follows_change(&self, fault: &Injection) -> bool {
        self.change.is_none_or(|change| change.invoked <= fault.start)
    }
}

impl Harm {
    fn of(fault: &Injection) -> Self {
        let drops_writes = [faults::class_name::POWER_LOSS, faults::class_name::DISK_ERROR];
        let takes_down =
            registry::by_name(&fault.fault).is_some_and(|fault| fault.class().takes_down);
        if drops_writes.contains(&&*fault.fault) || damages_files(fault) {
            Self::LosesData
        } else if fault.ends_processes() {
            Self::EndsProcesses
        } else if !fault.cut.is_empty() || takes_down {
            Self::Isolates
        } else {
            Self::Disturbs
        }
    }
}

/// Returns whether a fault changes or removes data that was synced. A node may meet that damage at any later time.
pub(super) fn damages_files(fault: &Injection) -> bool {
    fault.fault == OwnClass::WIPE
        || registry::by_name(&fault.fault).is_some_and(|fault| fault.class().damages_files)
}

#[cfg(test)]
mod tests;
