//! What the faults did to the nodes, and when. Sentences, drawings, the time axis and the logs all take it from here.
//!
//! A receipt says whether a fault counts as a test, and has one period. A reader needs other facts: a power loss after
//! which the node never starts has had an effect, a rolling crash takes down one node at a time, and a paused node may
//! run again while it is still cut off.

use crate::evidence::facts::{Course, Injection};
use crate::{OperationRow, OutcomeKind};
use faults::{Receipt, class_name, registry};
use history::{Nanos, NodeId};
use records::values::text::duration;
use records::{ExitCause, Observation, Observed};

/// Returns the faults that may have had an effect, with their true nodes and times, in the order of their starts.
pub fn effects(injections: &[Injection], observations: &[Observation]) -> Vec<Injection> {
    let felt = injections.iter().filter(|fault| fault.had_effect(observations) != Some(false));
    let mut effects = Vec::from_iter(felt.flat_map(|fault| fault.as_observed(observations)));
    effects.sort_by_key(|effect| effect.start);
    effects
}

impl Injection {
    /// Returns whether the fault did anything to the system. `None` if that is unknown.
    pub fn had_effect(&self, observations: &[Observation]) -> Option<bool> {
        let is_injected = self.course != Course::NotInjected;
        let stops_nodes = self.ends_processes() || self.fault == class_name::PAUSE;
        if self.course == Course::Unrecorded {
            return None;
        }
        if self.ineffective.is_none() || is_injected && stops_nodes {
            return Some(true);
        }
        // The evidence of an effect is collected when a fault is healed, so an unhealed fault has none.
        let lacks_evidence = is_injected && self.end.is_none();
        let takes_down =
            registry::by_name(&self.fault).is_some_and(|fault| fault.class().takes_down);
        let may_have_ended_node =
            self.exits(observations).any(|(.., cause)| takes_down || cause != ExitCause::Fault);
        let mut crashes = self.during(observations).filter_map(Observation::crash);
        let may_have_crashed_node = crashes.any(|crash| self.nodes.contains(&crash.node));
        if lacks_evidence || may_have_ended_node || may_have_crashed_node {
            None
        } else {
            Some(false)
        }
    }

    /// Returns whether the fault ended the node of an operation before that was answered.
    pub(crate) fn interrupts(&self, row: &OperationRow) -> bool {
        let hits_node = row.node.is_some_and(|node| self.nodes.contains(&node));
        let is_in_progress =
            row.invoked <= self.start && row.completed.is_none_or(|end| self.began <= end);
        self.ends_processes() && row.outcome == OutcomeKind::Info && hits_node && is_in_progress
    }

    /// Returns the observations between the fault's injection and its heal.
    fn during<'a>(&self, observations: &'a [Observation]) -> impl Iterator<Item = &'a Observation> {
        let later = &observations[observations.partition_point(|seen| seen.time < self.began)..];
        later.iter().take_while(|seen| self.end.is_none_or(|end| seen.time < end))
    }

    /// Returns the exits of the fault's nodes between its injection and its heal.
    fn exits(
        &self,
        observations: &[Observation],
    ) -> impl Iterator<Item = (Nanos, NodeId, ExitCause)> {
        self.during(observations).filter_map(|seen| match seen.what {
            Observed::Exit { node, ref cause, .. }
                if self.nodes.contains(&node) && *cause != ExitCause::Stop =>
            {
                Some((seen.time, node, cause.clone()))
            }
            _ => None,
        })
    }

    /// Corrects the times of the receipt by the exits of the nodes. A rolling crash becomes one fault for each node.
    pub fn as_observed(&self, observations: &[Observation]) -> Vec<Self> {
        let mut kills = Vec::from_iter(self.exits(observations));
        kills.retain(|(.., cause)| *cause == ExitCause::Fault);
        let mut fault = self.clone();
        let Some(&(first_kill, ..)) = kills.first() else { return vec![fault] };
        match self.course {
            Course::Rolling | Course::NotInjected | Course::Unrecorded if self.ends_processes() => {
                let turns =
                    kills.iter().map(|(time, node, _)| self.turn(*node, *time, observations));
                return turns.collect();
            }
            Course::PausedUntil(end) => fault.course = Course::PausedUntil(end.min(first_kill)),
            // A node may refuse its damaged files before the injection is complete.
            _ if self.ends_processes() => fault.start = self.start.min(first_kill),
            _ => {}
        }
        vec![fault]
    }

    /// Returns the part of the fault from one kill until that node was ready again.
    fn turn(&self, node: NodeId, start: Nanos, observations: &[Observation]) -> Self {
        let later = &observations[observations.partition_point(|seen| seen.time <= start)..];
        let ready = later.iter().find(|seen| seen.what == Observed::Ready { node });
        let end = ready.map(|seen| seen.time);
        Self { nodes: vec![node], start, end, course: Course::Steady, ..self.clone() }.with_detail()
    }

    /// Returns what the fault had done by `time`. Until the power fails, a power loss only slows down syncs.
    pub(super) fn seen_at(self, time: Nanos) -> Option<Self> {
        if self.start <= time {
            return Some(self);
        }
        let is_slowing = self.course == Course::SlowSyncsFirst && self.began <= time;
        let fault = class_name::DISK_SLOW.to_owned();
        is_slowing.then_some(Self { fault, start: self.began, end: Some(self.start), ..self })
    }

    /// Returns the bars that draw the fault. A pause that also cuts its nodes off has two.
    pub fn bars(&self) -> Vec<Self> {
        let Course::PausedUntil(end) = self.course else { return vec![self.clone()] };
        let mut bars = vec![Self { cut: Vec::new(), end: Some(end), ..self.clone() }];
        if !self.cut.is_empty() {
            bars.push(
                Self { fault: class_name::PARTITION.to_owned(), ..self.clone() }.with_detail(),
            );
        }
        bars
    }

    /// Like [`Self::caption`], but true of the fault's whole period.
    pub(crate) fn summary(&self) -> String {
        match self.course {
            Course::Rolling if self.nodes.len() > 1 => self.caption() + " in turn",
            _ if self.fault == class_name::PAUSE && !self.cut.is_empty() => {
                format!("{} cut off and at first paused", self.detail)
            }
            _ => self.caption(),
        }
    }

    /// Says what the fault did, and how long before the `event` at `failed_at`. `subject` replaces the usual words for the fault.
    ///
    /// If the fault paused a node and also cut it off, the sentence gives the end of each.
    pub(crate) fn sentence(
        &self,
        subject: Option<String>,
        event: &str,
        failed_at: Nanos,
    ) -> String {
        let ago = |time: Nanos| duration(failed_at.0.saturating_sub(time.0));
        let period = |end: Option<Nanos>| match end {
            Some(end) if end < failed_at => {
                format!("from {} to {} before {event}", ago(self.start), ago(end))
            }
            _ => format!("starting {} before {event}", ago(self.start)),
        };

        let Course::PausedUntil(resumed) = self.course else {
            return format!("{}, {}", subject.unwrap_or_else(|| self.summary()), period(self.end));
        };
        let pause =
            format!("{}, {}", subject.unwrap_or_else(|| self.caption()), period(Some(resumed)));
        if self.cut.is_empty() {
            return pause;
        }
        match self.end {
            Some(end) if end < failed_at => {
                format!("{pause}, and cut off until {} before it", ago(end))
            }
            _ => format!("{pause}, and still cut off"),
        }
    }

    /// Describes the moment at which the fault struck, if it had done so by `time`.
    pub(crate) fn strike_sentence(
        &self,
        receipt: &Receipt,
        time: Nanos,
        observations: &[Observation],
    ) -> Option<String> {
        let strike = receipt.strike()?;
        let exits = self.exits(observations).filter(|(exit, ..)| *exit <= time).count();
        // A fault that strikes during a restart ends the node twice, and the strike is the second exit.
        let awaits_second_exit = strike.in_restart && exits < 2;
        if !self.nodes.contains(&strike.node) || awaits_second_exit {
            return None;
        }

        let what = match self.fault.as_str() {
            class_name::POWER_LOSS => "lost power".to_owned(),
            // A kill in a small form is an orderly stop.
            class_name::KILL if self.form.is_some() => "was told to stop".to_owned(),
            class_name::KILL => "was killed".to_owned(),
            class_name::PAUSE => "was paused".to_owned(),
            class_name::PARTITION => "was cut off".to_owned(),
            class => format!("got the fault {class}"),
        };
        let others = listed(self.nodes.iter().filter(|node| **node != strike.node));
        let with = if others.is_empty() { "" } else { ", together with " };
        Some(format!("{} {what} {}{with}{others}", strike.node, strike.describe()))
    }
}

pub(super) fn listed(items: impl IntoIterator<Item = impl ToString>) -> String {
    Vec::from_iter(items.into_iter().map(|item| item.to_string())).join(", ")
}
