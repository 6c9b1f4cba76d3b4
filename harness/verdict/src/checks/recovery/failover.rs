//! The claim `survives`: while a minority is cut off, killed or paused, the other nodes must serve.
//!
//! A silence is a violation only if the system states a limit, the cluster was whole, and every remaining node was asked
//! after the limit. Any other long silence is a doubt, unless the run has also seen the claim kept.

use super::absences::{Absence, Finder, SHORTEST_SILENCE, Silence};
use super::proof::doubt_of_load;
use super::stalls::is_overcome_panic;
use super::{after_crash, roll_call};
use crate::causes::errors::ErrorCounts;
use crate::evidence::RunEvidence;
use crate::evidence::facts::Facts;
use crate::failures::{FailureKind, Finding};
use crate::{Check, CheckName, Doubt, Reason, Subject, Turn, Verdict, Violation};
use faults::class_name;
use history::{Kind, Nanos, NodeId};
use records::event::Phase;
use records::plan::PlanRecord;
use records::recovery::{RecoveryClaim, Refusals, Wait, is_redirect, time_between};
use records::values::duration::short;
use records::values::text::capitalized;
use records::{ExitCause, Observed};
use std::collections::BTreeSet;
use std::time::Duration;

/// A silence is unusual if it lasts so many times as long as the slowest failover of the run.
const FAILOVERS_PER_SILENCE: u32 = 3;
const NO_FAILOVER_HINT: &str = "if no node of this system ever takes over from another, write `failover = \"none\"` in its file";

/// Adds to the check of the calm periods what the absences of a minority have shown.
pub(crate) fn add_to(mut check: Check, evidence: &RunEvidence<'_>, plan: &PlanRecord) -> Check {
    // The client programs of old releases do not say which node was asked.
    let is_old = !evidence.facts.own_clients && evidence.facts.lacks_opening();
    if !plan.survives_some_loss() || is_old {
        return check;
    }

    let claim = super::claim(&evidence.facts, &evidence.properties(), &plan.kinds);
    let review = Review::new(evidence, plan, &claim);
    if plan.pacing.is_leaderless {
        check.warnings.extend(review.warning_without_leader());
        return check;
    }

    roll_call::note(&mut check, &evidence.watched, plan, &claim, &review.finder, &review.absences);

    let suspect = review.suspect();
    let is_seen = review.has_seen_failover();
    match (review.missed_limit(), suspect) {
        (Some(late), _) => check = check.join(late),
        (None, Some((absence, silence))) => {
            let class = &absence.fault.fault;
            let subject = if is_seen { failover_in(class) } else { Subject::failover() };
            let text = format!(
                "no failover happened, so `survives` is unproven: {}",
                describe(absence, silence)
            );
            // Without a limit, one failover is all that the system claims.
            if is_seen && (plan.failover_limit().is_none() || !plan.draws_rounds()) {
                check.warnings.push(format!("{text}; {}", review.remedy()));
            } else {
                let turn = plan.draws_rounds().then(|| Turn::Round(Some(class.clone())));
                check.add_doubt(Doubt { turn, ..Doubt::untested(subject, text, review.remedy()) });
            }
        }
        (None, None) if !is_seen && review.must_test_failover() => {
            check.details.unjudged.push(review.why_untested());
        }
        (None, None) if !is_seen => check.details.unjudged.extend(review.idle_majority()),
        (None, None) => {}
    }

    if after_crash::stays_silent(&evidence.facts, plan, &claim, SHORTEST_SILENCE.min(claim.limit)) {
        check.add_doubt(Doubt::untested(
            Subject::failover(),
            "no write has succeeded since a crash that the system claims to survive",
            "fix the crash, or add faults that kill, pause or cut off the leader",
        ));
    } else if is_seen {
        let failovers = review.absences.iter().filter(|absence| absence.is_failover);
        check.tested.extend(failovers.map(|absence| failover_in(&absence.fault.fault)));
        check.tested.insert(Subject::failover());
    }
    if (!is_seen || suspect.is_some()) && check.verdict() != Verdict::Invalid {
        check.details.untested_kinds.push(FailureKind::Reason(Reason::NoFailover));
    }
    check.figure("failover_seen", is_seen)
}

/// Returns the case of a failover during a fault of this class.
fn failover_in(class: &str) -> Subject {
    Subject::Case(format!("failover-in-{class}"))
}

/// Returns when nodes were ready again after a crash, or after the restart of a stuck cluster.
fn restarts_outside_faults(facts: &Facts<'_>) -> Vec<Nanos> {
    let mut crashed = BTreeSet::new();
    let mut times = Vec::new();
    for seen in facts.observations {
        crashed.extend(seen.crash().map(|crash| crash.node));
        match seen.what {
            Observed::Ready { node } if crashed.remove(&node) => times.push(seen.time),
            Observed::CureEnded => times.push(seen.time),
            _ => {}
        }
    }
    times
}

/// The absences of a run.
struct Review<'a> {
    facts: &'a Facts<'a>,
    plan: &'a PlanRecord,
    claim: &'a RecoveryClaim,
    finder: Finder<'a>,
    absences: Vec<Absence<'a>>,
}

impl<'a> Review<'a> {
    fn new(evidence: &'a RunEvidence<'a>, plan: &'a PlanRecord, claim: &'a RecoveryClaim) -> Self {
        let finder = Finder::new(evidence, plan, claim);
        Self { facts: &evidence.facts, plan, claim, absences: finder.absences(), finder }
    }

    /// Returns the silences, except those that a further node explains which was down.
    fn silences(&self) -> impl Iterator<Item = (&Absence<'a>, &Silence)> {
        let all =
            self.absences.iter().filter_map(|absence| Some((absence, absence.silence.as_ref()?)));
        all.filter(|(absence, silence)| {
            silence.span.length() >= SHORTEST_SILENCE.min(self.claim.limit)
                && !self.lacks_further_node(absence, silence.span)
        })
    }

    /// Returns whether the other nodes served without the leader, or without each node in turn.
    fn has_seen_failover(&self) -> bool {
        let served = self.absences.iter().filter(|absence| absence.served_after.is_some());
        let spared = BTreeSet::from_iter(served.flat_map(|absence| &absence.away));
        self.absences.iter().any(|absence| absence.is_failover)
            || self.claim.serving.iter().all(|node| spared.contains(node))
    }

    /// Returns whether the harness chose faults that can take a leader away.
    fn must_test_failover(&self) -> bool {
        let can_depose = |class: &String| {
            [class_name::PARTITION, class_name::KILL, class_name::PAUSE].contains(&class.as_str())
        };
        self.plan.draws_rounds() && self.plan.faults.iter().any(can_depose)
    }

    /// Returns the longest silence that lasted until its fault ended, unless other faults of its class have shown that
    /// it was only too brief.
    fn suspect(&self) -> Option<(&Absence<'a>, &Silence)> {
        let is_suspect = |(absence, silence): &(&Absence<'_>, &Silence)| {
            let failovers = self.absences.iter().filter(|other| other.is_failover);
            let is_alike = |other: &Absence<'_>| other.fault.fault == absence.fault.fault;
            let slowest = failovers.clone().filter_map(|other| other.served_after).max();
            let length = silence.span.length();
            let may_keep_leader = silence.is_minority_serving && self.has_seen_failover();
            let is_unusual = !silence.span.has_ended
                && !may_keep_leader
                && !failovers.clone().any(is_alike)
                && slowest.is_none_or(|time| length > time * FAILOVERS_PER_SILENCE);
            let is_unmatched = !silence.span.has_ended && self.exceeds_survived_losses(absence);
            is_unusual || is_unmatched || self.outlasts_limit(silence)
        };
        self.silences().filter(is_suspect).max_by_key(|(_, silence)| silence.span.length())
    }

    /// Returns whether a system with a limit never served while so many nodes were away. A failover without fewer nodes
    /// does not show that it can.
    fn exceeds_survived_losses(&self, absence: &Absence<'_>) -> bool {
        let mut served = self.absences.iter().filter(|other| other.served_after.is_some());
        self.plan.failover_limit().is_some()
            && served.all(|other| other.away.len() < absence.away.len())
    }

    fn outlasts_limit(&self, silence: &Silence) -> bool {
        self.plan.failover_limit().is_some_and(|limit| silence.span.length() >= limit)
    }

    /// Returns the result for the most convincing silence that outlasted the stated limit in a whole cluster.
    fn missed_limit(&self) -> Option<Check> {
        let limit = self.plan.failover_limit()?;
        let late = self.silences().filter(|(absence, silence)| {
            silence.span.length() >= limit && self.was_whole(absence, limit)
        });
        // `min_by_key` takes the first of the worst.
        late.map(|(absence, silence)| self.judge(absence, silence, limit))
            .min_by_key(|check| std::cmp::Reverse(check.verdict()))
    }

    /// Judges a silence that outlasted the `limit`.
    fn judge(&self, absence: &Absence<'_>, silence: &Silence, limit: Duration) -> Check {
        // The verdict is invalid only if no doubt remains.
        let proven = silence.proven.filter(|wait| wait.length() >= limit);
        let doubt = match proven {
            // A system may rightly keep a leader that its clients and its lock service still reach.
            _ if silence.is_minority_serving => "; but clients were served meanwhile",
            None => {
                "; but not every other node was asked for the whole limit; try a longer fault or more `--clients`"
            }
            Some(wait)
                if self.facts.lost_time().explains(Wait { has_ended: true, ..wait }, limit) =>
            {
                doubt_of_load(Refusals::of(&silence.errors))
            }
            Some(_) => "",
        };

        let verdict = if doubt.is_empty() { Verdict::Invalid } else { Verdict::Unknown };
        let message = format!("no failover in time: {}{doubt}", describe(absence, silence));
        let span = silence.span;
        let mut check = Check::of(CheckName::Recovery, verdict, &message);
        check.details.period_seconds = Some((span.from.as_seconds(), span.to.as_seconds()));
        check.details.limit_seconds = Some(limit.as_secs_f64());
        check.set_reason(Some(Reason::NoFailover));

        let errors =
            ErrorCounts::of_failures(&silence.errors).describe("attempts at the other nodes");
        if verdict == Verdict::Invalid || silence.is_minority_serving {
            check.hints.push(NO_FAILOVER_HINT.to_owned());
        }
        if verdict == Verdict::Unknown {
            check.doubts[0].remedy = self.way_to_judge();
            check.warnings.extend(errors);
            return check;
        }

        let remaining = Vec::from_iter(self.remaining(absence));
        let claim = format!(
            "the system claims to survive the loss of {}, and to serve again within {}",
            names(&absence.away),
            short(limit)
        );
        let whole = format!(
            "from {:.1} s to {:.1} s, no other fault was in effect, and {} ran and could reach each other",
            span.from.as_seconds(),
            span.to.as_seconds(),
            names(&remaining)
        );

        let asked = "each of them still failed an attempt that began after the limit".to_owned();
        let not_starved = "the machine was not busy enough to explain the delay".to_owned();
        let sentences = [claim, whole].into_iter().chain(errors).chain([asked, not_starved]);
        let sentences = sentences.map(|text| capitalized(&text) + ".").collect();
        check.add_violation_at(
            span.from,
            Violation { exact: true, sentences, ..Violation::default() },
        );

        check.set_findings([Finding {
            time: Some(span.from),
            headline: message,
            violation: Some(0),
            ..Finding::of_reason(Reason::NoFailover)
        }]);
        check.at_nodes(&remaining)
    }

    fn remaining(&self, absence: &Absence<'_>) -> impl Iterator<Item = NodeId> {
        self.claim.serving.iter().copied().filter(|node| !absence.away.contains(node))
    }

    /// Returns whether the cluster was able to lose a minority when the fault began.
    ///
    /// A node may serve or redirect long before it could take over, as a backup does that is not yet in sync. So the
    /// nodes must have had their whole `limit` since the last heal or restart.
    fn was_whole(&self, absence: &Absence<'_>, limit: Duration) -> bool {
        let began = absence.fault.began;
        let ends = self.facts.injections.iter().filter_map(|fault| fault.end);
        let ends = ends.chain(restarts_outside_faults(self.facts));
        let last_heal = ends.filter(|end| *end <= began).max();
        let calm_from = last_heal.or(self.facts.phase(Phase::Work)).unwrap_or_default();
        let calm = Wait { from: calm_from, to: began, has_ended: true };
        let has_rested = calm.length() >= limit && !self.facts.lost_time().explains(calm, limit);
        let is_first = last_heal.is_none() && self.plan.is_whole_at_start();

        let before =
            || self.finder.attempts(calm_from, began).filter(|attempt| attempt.ended <= began);
        let has_served = before().any(|attempt| {
            self.finder.is_acknowledged_change(&attempt)
                && time_between(attempt.ended, began) < limit
        });
        // A node that only fails has not joined the others, or has not recovered.
        let is_failing = |node: NodeId| {
            let mut asked = before().filter(|attempt| attempt.asked == Some(node)).peekable();
            asked.peek().is_some()
                && asked.all(|attempt| attempt.kind != Kind::Ok && !is_redirect(attempt.error))
        };
        (is_first || has_rested) && has_served && !self.remaining(absence).any(is_failing)
    }

    /// Returns whether a node besides those of the absence was down during `span`, or never followed the leader.
    fn lacks_further_node(&self, absence: &Absence<'_>, span: Wait) -> bool {
        let mut down = BTreeSet::new();
        for seen in self.facts.observations {
            match &seen.what {
                Observed::NeverFollowed { node, .. } if !absence.away.contains(node) => {
                    return true;
                }
                _ if seen.time > span.to => {}
                // Only a node that was ready again before the fault began counts as up.
                Observed::Ready { node } if seen.time <= absence.fault.began => {
                    down.remove(node);
                }
                Observed::Exit { cause: ExitCause::Stop, .. } => {}
                _ if is_overcome_panic(self.facts, seen, self.claim) => {}
                Observed::Exit { node, .. } | Observed::SurvivedPanic { node, .. } => {
                    down.insert(*node);
                }
                _ => {}
            }
        }
        down.iter().any(|node| !absence.away.contains(node))
    }

    /// Says what it takes to judge a silence, or to pass without a failover.
    fn remedy(&self) -> String {
        if self.has_seen_failover() {
            return self.way_to_judge();
        }
        format!("{NO_FAILOVER_HINT}; otherwise {}", self.way_to_judge())
    }

    fn way_to_judge(&self) -> String {
        match self.plan.failover_limit() {
            None => {
                "state a `recovery_limit` in the system's file to make a longer silence invalid"
                    .to_owned()
            }
            Some(_) if self.plan.draws_rounds() => {
                "run it again, because a run decides only its first silence".to_owned()
            }
            Some(limit) => format!(
                "to be judged, the fault must outlast the limit of {}, and begin that long after the last heal",
                short(limit)
            ),
        }
    }

    fn why_untested(&self) -> String {
        let why = if self.finder.knows_leader() {
            "no fault kept the leader away until the other nodes served"
        } else {
            "the leader is unknown, and the other nodes were not seen to serve without each node"
        };
        format!("failover: {why}")
    }

    /// Describes a long absence in which the other nodes acknowledged no change, although it had no silence. They may
    /// have answered with conflicts.
    fn idle_majority(&self) -> Option<String> {
        let idle = self.absences.iter().find(|absence| {
            absence.served_after.is_none() && absence.time_alone >= SHORTEST_SILENCE
        })?;
        Some(format!(
            "failover: the other nodes acknowledged no write for {}, with {}",
            short(idle.time_alone),
            idle.fault.caption()
        ))
    }

    /// Warns if a system without a failover never served while any minority was away.
    fn warning_without_leader(&self) -> Option<String> {
        if self.absences.iter().any(|absence| absence.served_after.is_some()) {
            return None;
        }
        let (absence, silence) =
            self.silences().max_by_key(|(_, silence)| silence.span.length())?;
        Some(format!("`survives` is unproven: {}", describe(absence, silence)))
    }
}

/// Describes a silence: `no write succeeded for 12.0 s from 3.1 s, with n1 cut off from n2 n3`.
fn describe(absence: &Absence<'_>, silence: &Silence) -> String {
    let from = silence.span.from.as_seconds();
    let length = short(silence.span.length());
    let fault = absence.fault.caption();
    let what = if silence.is_minority_serving {
        format!("only {} acknowledged writes", names(&absence.away))
    } else {
        "no write succeeded".to_owned()
    };
    format!("{what} for {length} from {from:.1} s, with {fault}")
}

pub(super) fn names(nodes: &[NodeId]) -> String {
    Vec::from_iter(nodes.iter().map(NodeId::to_string)).join(" ")
}
