//! Puts the delays of a calm period into words.

use super::{rejoin, stalls};
use crate::causes::advice::READ_LOGS;
use crate::causes::errors::ErrorCounts;
use crate::evidence::facts::Facts;
use crate::failures::Finding;
use crate::{Check, CheckName, Doubt, Reason, Verdict, Violation};
use history::{NodeId, Outcome};
use records::recovery::{Access, CalmPeriod, Delay, Duty, Refusals, Service, ShardDuty, Wait};
use records::values::duration::short;
use records::values::text::{capitalized, label, printable};
use std::collections::BTreeSet;

/// The maximum length of the keys in a sentence, in characters.
const KEYS_LIMIT: usize = 40;
const CLAIM_HINT: &str = "if the system must recover by itself, state a `recovery_limit` in its file; such a run is then invalid";
const REDIRECT_HINT: &str = "if the node's answer means \"not the leader\", list it under `redirect` in the system file, \
    or under `unknown_redirect` if a write may take effect after that answer";
/// How the errors begin that stand for an answer of HTTP or gRPC.
const STATUS_PREFIX: &str = "status-";

/// Judges a calm period by its most convincing delay. Returns `None` if there are no delays.
///
/// The check is invalid, with a proof, if nothing excuses that delay. Otherwise it is unknown.
pub(super) fn judge(
    facts: &Facts<'_>,
    period: CalmPeriod,
    delays: &[Delay],
    required: &[Service],
) -> Option<Check> {
    let limit = facts.recovery_limit;
    let starved_time = facts.lost_time();
    let is_doubtful = |delay: &&Delay| delay.is_doubtful() || rejoin::doubt(facts, delay).is_some();

    // Of the delays that a starved machine does not explain, prefer one that is beyond doubt.
    let unexcused = delays
        .iter()
        .filter(|delay| !delay.is_excused_by(&starved_time, limit))
        .min_by_key(is_doubtful);
    let delay = unexcused.or(delays.first())?;

    let excuse = if unexcused.is_none() {
        doubt_of_load(delay.refusals())
    } else if !facts.recovery_claimed {
        "; but the system claims no limit"
    } else {
        rejoin::doubt(facts, delay).or(delay.doubt()).unwrap_or_default()
    };
    let is_proven = excuse.is_empty() && !delay.is_doubtful();
    let verdict = if is_proven { Verdict::Invalid } else { Verdict::Unknown };

    let from = period.from.as_seconds();
    let limit = short(limit);
    let heal = match period.to {
        Some(_) => format!("the heal at {from:.1} s"),
        None => "the last heal".to_owned(),
    };
    let (reason, message, evidence) =
        describe(facts, delay, delays, required, &format!("within {limit} of {heal}"));

    let span = (from, period.to.unwrap_or_else(|| facts.end()).as_seconds());
    let mut check = Check::of(CheckName::Recovery, verdict, message + excuse);
    check.details.period_seconds = Some(span);
    check.set_reason(Some(reason));
    if may_be_unlisted_redirect(facts, delay) {
        check.hints.push(REDIRECT_HINT.to_owned());
    }

    if verdict != Verdict::Invalid {
        check.warnings = evidence;
        READ_LOGS.clone_into(&mut check.doubts[0].remedy);
        if !facts.recovery_claimed && is_convincing(facts, delay) {
            CLAIM_HINT.clone_into(&mut check.doubts[0].remedy);
            check.set_moment(delay.wait.from);
        }
        return Some(check);
    }

    let violation = violation(facts, period, delay, evidence);
    check.add_violation_at(delay.wait.from, violation);
    Some(check.at_nodes(&delayed_nodes(delays)))
}

/// Returns whether one node mostly gave the same answer of HTTP or gRPC, and another node served meanwhile.
fn may_be_unlisted_redirect(facts: &Facts<'_>, delay: &Delay) -> bool {
    let (Duty::Serve(service) | Duty::KeepServing(service)) = delay.duty else { return false };
    let (Some(node), Some(streak)) = (service.node(), &delay.attempts) else { return false };

    let failures: u64 = streak.errors.values().sum();
    let has_usual_answer = streak
        .errors
        .iter()
        .any(|(error, count)| error.starts_with(STATUS_PREFIX) && count * 2 > failures);
    let mut later =
        facts.history.operations.iter().filter(|operation| operation.invoked >= delay.wait.from);
    has_usual_answer
        && later.any(|operation| {
            matches!(operation.outcome, Outcome::Ok { .. }) && operation.node != Some(node)
        })
}

/// Says why a delay on a starved machine proves nothing, as the end of a sentence.
pub(super) fn doubt_of_load(refusals: Option<Refusals>) -> &'static str {
    match refusals {
        None => "; but a machine of the run was overloaded",
        Some(_) => {
            "; the nodes answered, but only with refusals; repeat the run on an idle machine to prove that they are stuck"
        }
    }
}

/// Returns the proof of a delay in `period`: the system's claim, the `evidence`, and that the machine is no excuse.
fn violation(
    facts: &Facts<'_>,
    period: CalmPeriod,
    delay: &Delay,
    evidence: Vec<String>,
) -> Violation {
    let limit = short(facts.recovery_limit);
    let claim = format!(
        "the system claims to recover within {limit}, and nothing disturbed it {}",
        when(facts, period)
    );
    let no_excuse = if facts.lost_time().explains(delay.wait, facts.recovery_limit) {
        "the machine was busy, but the nodes had the time to refuse these attempts"
    } else {
        "the machine was not busy enough to explain the delay"
    };
    let sentences = [claim].into_iter().chain(evidence).chain([no_excuse.to_owned()]);
    let sentences = sentences.map(|text| capitalized(&text) + ".").collect();
    Violation { exact: true, sentences, ..Violation::default() }
}

/// Returns the nodes of the delays in order, without repetitions.
fn delayed_nodes(delays: &[Delay]) -> Vec<NodeId> {
    let node = |delay: &Delay| match delay.duty {
        Duty::Serve(service) | Duty::KeepServing(service) => service.node(),
        Duty::CatchUp { node, .. } | Duty::Rejoin(node, _) | Duty::Replace(node) => Some(node),
        Duty::Function { ref function, .. } => function.node,
        _ => None,
    };
    let mut nodes = Vec::from_iter(delays.iter().filter_map(node));
    let mut named = BTreeSet::new();
    nodes.retain(|node| named.insert(*node));
    nodes
}

/// Returns whether neither a busy machine nor the behaviour of a correct system explains a delay.
fn is_convincing(facts: &Facts<'_>, delay: &Delay) -> bool {
    !delay.is_doubtful()
        && rejoin::doubt(facts, delay).is_none()
        && !delay.is_excused_by(&facts.lost_time(), facts.recovery_limit)
}

/// Groups the convincing delays by their reason.
fn by_reason(facts: &Facts<'_>, delays: &[Delay]) -> Vec<(Reason, Vec<Delay>)> {
    let mut groups: Vec<(Reason, Vec<Delay>)> = Vec::new();
    for delay in delays.iter().filter(|delay| is_convincing(facts, delay)) {
        let (reason, ..) = describe(facts, delay, &[], &[], "");
        match groups.iter_mut().find(|(known, _)| *known == reason) {
            Some((_, group)) => group.push(delay.clone()),
            None => groups.push((reason, vec![delay.clone()])),
        }
    }
    // If the system did not serve at all, a stuck key is only a consequence.
    if groups.iter().any(|(reason, _)| *reason == Reason::NotServed) {
        groups.retain(|(reason, _)| *reason != Reason::StuckKey);
    }
    groups
}

/// Returns the doubts about the delays that convince less than others of their period, and have another reason.
pub(super) fn further_doubts(
    facts: &Facts<'_>,
    period: CalmPeriod,
    delays: &[Delay],
) -> Vec<Doubt> {
    let proven = Vec::from_iter(by_reason(facts, delays).into_iter().map(|(reason, _)| reason));
    // If the system did not serve at all, any other delay is only a consequence.
    if proven.is_empty() || proven.contains(&Reason::NotServed) {
        return Vec::new();
    }
    let is_other = |delay: &&Delay| !proven.contains(&describe(facts, delay, &[], &[], "").0);
    let others = Vec::from_iter(delays.iter().filter(is_other).cloned());
    judge(facts, period, &others, &[]).map(|check| check.doubts).unwrap_or_default()
}

/// Gives the check of a period its findings. Without a claimed limit, only a delay that lasted until the run ended is one.
pub(super) fn add_findings(
    check: &mut Check,
    facts: &Facts<'_>,
    period: CalmPeriod,
    delays: &[Delay],
    reads: &[&str],
) {
    let mut findings = Vec::new();
    for (reason, mut delays) in by_reason(facts, delays) {
        delays.retain(|delay| {
            facts.recovery_claimed || (period.to.is_none() && !delay.wait.has_ended)
        });
        if let Some(alone) = judge(facts, period, &delays, &[]) {
            let finding = stalls::failure(facts, period, reason, &delays, reads);
            findings.push(Finding { verdict: alone.verdict(), headline: alone.message, ..finding });
        }
    }

    // The check describes its first finding.
    if let Some(first) = findings.first_mut() {
        first.headline.clone_from(&check.message);
        first.violation = (!check.violations.is_empty()).then_some(0);
        check.set_findings(findings);
    }
}

/// Describes the times of a period, and the fault before it unless the period is the last.
fn when(facts: &Facts<'_>, period: CalmPeriod) -> String {
    let from = period.from.as_seconds();
    let Some(to) = period.to else { return format!("after {from:.1} s") };
    let fault = facts.injections.iter().find(|fault| Some(fault.id) == period.after);
    let fault =
        fault.map_or(String::new(), |fault| format!(", after {} {},", fault.fault, fault.detail));
    format!("from {from:.1} s{fault} to {:.1} s", to.as_seconds())
}

/// Returns the reason, the message, and what was seen as sentences without capitals and full stops.
///
/// `within` is a phrase such as "within 5 s of the last heal".
fn describe(
    facts: &Facts<'_>,
    delay: &Delay,
    all_delays: &[Delay],
    required: &[Service],
    within: &str,
) -> (Reason, String, Vec<String>) {
    let describe_errors = |what: &str| {
        let Some(streak) = &delay.attempts else { return Vec::new() };
        let from = streak.from.as_seconds();
        let to = streak.failed_until.as_seconds();
        let attempts = format!("attempts at a {what} from {from:.1} s to {to:.1} s");
        Vec::from_iter(ErrorCounts::of_failures(&streak.errors).describe(&attempts))
    };

    match &delay.duty {
        Duty::Serve(service) => (
            Reason::NotServed,
            format!("{} {within}", unserved(all_delays, required)),
            describe_errors(&name(*service)),
        ),
        Duty::KeepServing(service) => {
            let what =
                if *service == Service::Change { "write".to_owned() } else { name(*service) };
            let length = short(delay.wait.length());
            let message = format!("no {what} succeeded for {length}, without any fault in effect");
            (Reason::NotServed, message, describe_errors(&what))
        }
        Duty::Function { function, .. } => (
            Reason::NotServed,
            format!("no {function} succeeded {within}, although it had worked before"),
            describe_errors(&function.to_string()),
        ),
        Duty::Key(keys, access) => {
            // One stuck key makes every transaction fail that uses it, so the others may be sound.
            let what = match keys.join(", ") {
                names if names.is_empty() => noun(*access).to_owned(),
                name if keys.len() == 1 => {
                    format!("{} of key {}", noun(*access), label(&name, KEYS_LIMIT))
                }
                names => {
                    format!("joint {} of the keys {}", noun(*access), label(&names, KEYS_LIMIT))
                }
            };
            let message = format!("no {what} succeeded for {}", short(delay.wait.length()));
            (Reason::StuckKey, message, describe_errors(&what))
        }
        Duty::CatchUp { .. } | Duty::Rejoin(..) => {
            rejoin::describe(facts, delay, all_delays, within)
        }
        Duty::Replace(node) => {
            (Reason::StuckChange, format!("{node} could not be replaced {within}"), Vec::new())
        }
        Duty::Shard(duty) => describe_shards(duty, delay.wait, within),
    }
}

/// Returns the reason, the message and the evidence for a duty that the shards did not fulfil during `wait`.
fn describe_shards(duty: &ShardDuty, wait: Wait, within: &str) -> (Reason, String, Vec<String>) {
    let from = wait.from.as_seconds();
    let to = wait.to.as_seconds();

    match duty {
        ShardDuty::Transaction { node, replica, idle } => {
            let group = replica.group;
            let idle = short(*idle);
            let open = format!(
                "from {from:.1} s to {to:.1} s, the leader of group {group} reported open transactions in every \
                 answer, also while no client worked for {idle}"
            );
            let last = format!(
                "at the end, {node} had {} prepared, whose keys are locked, and {} decided but not delivered",
                replica.prepared, replica.undelivered
            );
            let message = format!("a transaction in group {group} did not end {within}");
            (Reason::StuckTransaction, message, vec![open, last])
        }
        ShardDuty::Handover { node, span, target } => {
            let kind = if span.is_split { "split" } else { "move" };
            let start = span.start.as_seconds();
            let keys = printable(&target.keys());
            let seen = format!(
                "the {kind} began at {start:.1} s, and at {to:.1} s {node} reported that {keys} were still in \
                 transit to {target}"
            );
            let message = format!("the {kind} of group {} did not end {within}", span.source);
            (Reason::StuckHandover, message, vec![seen])
        }
        ShardDuty::Rest(what) => {
            let seen = "after the clients had stopped, all nodes answered every poll for the whole limit, and that did not change";
            (Reason::StuckShard, format!("{what} {within}"), vec![seen.to_owned()])
        }
    }
}

/// Says which operations were late or never succeeded.
fn unserved(delays: &[Delay], required: &[Service]) -> String {
    // Each late service with the time until its first success, or `None` if it never succeeded.
    let mut late = Vec::new();
    for delay in delays {
        if let Duty::Serve(service) = delay.duty
            && let Some(attempts) = &delay.attempts
        {
            let took = if delay.wait.has_ended { attempts.took() } else { None };
            late.push((service, took));
        }
    }

    let never_succeeded = |service: &Service| late.contains(&(*service, None));
    if !required.is_empty() && required.iter().all(never_succeeded) {
        return "nothing was answered".to_owned();
    }

    let services = Vec::from_iter(late.iter().map(|(service, _)| *service));
    let mut texts = Vec::new();
    for (service, took) in late {
        if is_implied(service, &services) {
            continue;
        }
        texts.push(match took {
            Some(took) => format!("no {} (the first took {})", name(service), short(took)),
            None => format!("no {}", name(service)),
        });
    }
    texts.join(", ")
}

/// Names the services, each after `article`.
pub(super) fn list(article: &str, services: &[Service]) -> String {
    let named = services.iter().filter(|service| !is_implied(**service, services));
    Vec::from_iter(named.map(|service| format!("{article} {}", name(*service)))).join(", ")
}

/// Returns whether one of `others` says the same more precisely.
fn is_implied(service: Service, others: &[Service]) -> bool {
    others.iter().any(|other| match (service, *other) {
        (Service::Anywhere(access), Service::Through(_, same)) => access == same,
        (Service::ConditionalChange, Service::Change) => true,
        (
            Service::Change | Service::ConditionalChange,
            Service::Anywhere(access) | Service::Through(_, access),
        ) => access == Access::Write,
        _ => false,
    })
}

fn name(service: Service) -> String {
    match service {
        Service::Through(node, access) => format!("{} through {node}", noun(access)),
        Service::Anywhere(access) => format!("{} through any node", noun(access)),
        Service::Change | Service::ConditionalChange => "change".to_owned(),
    }
}

fn noun(access: Access) -> &'static str {
    if access == Access::Read { "read" } else { "write" }
}
