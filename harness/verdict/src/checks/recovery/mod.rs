//! The check `recovery`: whenever no fault is in effect, or only a minority is away, the system must serve within its limit.
//!
//! The state machine in `records::recovery` finds the delays. `replay` feeds it, and `proof` puts a delay into words.
//! `stalls` tells one failure from another. This file adds what only the last calm period must show: that every node was seen to serve.
//!
//! `conflicts` finds a time in which nothing was committed, although no answer was wrong.
//!
//! `absences` finds the times in which a minority was away, and `failover` judges them. `after_crash` finds a silence
//! that began with a crash. `roll_call` says which nodes have shown their state.

mod absences;
mod after_crash;
mod conflicts;
pub(super) mod failover;
mod proof;
mod rejoin;
mod replay;
mod roll_call;
mod stalls;
#[cfg(test)]
mod tests;

pub(super) use replay::asked;

use crate::causes::advice::READ_LOGS;
use crate::evidence::facts::Facts;
use crate::{Check, CheckName, Doubt, Subject, Verdict};
use history::{Nanos, NodeId};
use records::Observed;
use records::event::Phase;
use records::plan::KindProfile;
use records::recovery::{
    Access, Delay, Duty, RecoveryClaim, RecoveryMonitor, Service, Streak, time_between,
};
use records::shards::ShardRecord;
use records::values::duration::short;
use records::values::text::counted;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use workloads::Properties;

/// Checks that the system recovered within its limit in every calm period. The verdict is unknown if a busy machine
/// explains a delay, the run ended too soon, no operation was invoked, or the system states no limit.
#[cfg(test)]
pub(crate) fn recovery(facts: &Facts<'_>) -> Check {
    recovery_of(facts, &facts.properties(), &[], &[])
}

/// Judges every calm period of the run, and reports the worst. Unlike [`recovery`], this takes the `properties` of
/// any workload and the lines of `shards.jsonl`. `kinds` is empty if all nodes are alike.
pub(super) fn recovery_of(
    facts: &Facts<'_>,
    properties: &Properties,
    shards: &[ShardRecord],
    kinds: &[KindProfile],
) -> Check {
    let claim = claim(facts, properties, kinds);
    let mut observations = facts.observations.to_vec();
    observations.retain(|seen| !stalls::is_overcome_panic(facts, seen, &claim));
    let facts = &Facts { observations: &observations, ..*facts };

    let machine = replay::replay(facts, claim.clone(), shards);
    let required = required(facts, properties, &machine);
    let last = (machine.period(), final_delays(facts, &machine));
    let periods = machine.earlier_delays().iter().chain([&last]);
    let mut late = Vec::new();
    let mut after_crash = Vec::new();
    for (period, delays) in periods {
        // A crash may explain a delay, so that delay is no failure of its own.
        let (explained, own): (Vec<Delay>, Vec<Delay>) =
            delays.iter().cloned().partition(|delay| stalls::follows_crash(facts, delay));
        after_crash.extend(proof::judge(facts, *period, &explained, &required));
        if let Some(mut check) = proof::judge(facts, *period, &own, &required) {
            proof::add_findings(&mut check, facts, *period, &own, properties.reads);
            check.add_doubts(proof::further_doubts(facts, *period, &own));
            late.push(check);
        }
    }

    // Of the periods with the worst verdict, the earliest with a finding is reported.
    late.sort_by_key(|check| (Reverse(check.verdict()), check.findings.is_empty()));
    let mut check = match late.into_iter().reduce(Check::join) {
        Some(check) => check,
        None if after_crash.is_empty() => last_period(facts, &machine, &required),
        None => Check::passed(CheckName::Recovery, ""),
    };
    // The run sees the delays a little differently than its files show them. The restart must not hide a stall.
    let was_restarted = observations.iter().any(|seen| seen.what == Observed::CureEnded);
    if was_restarted && after_crash.is_empty() && check.verdict() == Verdict::Valid {
        let text = "the cluster seemed stuck, and was restarted";
        check.add_doubt(Doubt::suspicious(text, READ_LOGS));
    }
    for Check { message, .. } in after_crash {
        check.add_doubt(Doubt::untested(
            Subject::Work,
            format!("after a crash, {message}"),
            READ_LOGS,
        ));
    }
    check.add_doubts(
        conflicts::describe(facts, &claim).map(|text| Doubt::suspicious(text, READ_LOGS)),
    );
    check.details.limit_seconds = Some(facts.recovery_limit.as_secs_f64());
    check
}

/// Returns the delays of the last calm period, including the services for which a client hung until the run ended.
fn final_delays(facts: &Facts<'_>, machine: &RecoveryMonitor) -> Vec<Delay> {
    // After the work, a node is asked until its limit has passed, even if its client then hangs.
    // A run that ended during the work never asked. Without recorded phases, all of the time counts.
    let end = facts.end();
    let asked_since = match facts.phase(Phase::Settle) {
        Some(settle) => settle,
        None if facts.phase(Phase::Work).is_some() => end,
        None => Nanos(0),
    };
    let has_run_ended = true;
    let mut delays = machine.delays(has_run_ended);
    for (service, streak) in machine.services() {
        let is_open_within_limit =
            streak.took().is_none() && streak.wait().length() < facts.recovery_limit;
        if is_open_within_limit
            && time_between(streak.from.max(asked_since), end) >= facts.recovery_limit
        {
            delays.push(streak.delay(Duty::Serve(service)));
        }
    }
    delays
}

/// Returns what the system must do to count as recovered.
fn claim(facts: &Facts<'_>, properties: &Properties, kinds: &[KindProfile]) -> RecoveryClaim {
    let without_clients = KindProfile::without_clients(kinds);
    RecoveryClaim {
        limit: facts.recovery_limit,
        is_stated: facts.recovery_claimed,
        serving: (1..=facts.nodes)
            .map(NodeId)
            .filter(|node| !without_clients.contains(node))
            .collect(),
        replicas: Vec::new(),
        kinds: match kinds {
            [] => vec![(1..=facts.nodes).map(NodeId).collect()],
            _ => kinds.iter().map(|profile| profile.kind.nodes.clone()).collect(),
        },
        functions: *properties,
        waiting: facts.effects.map(|effects| effects.waiting.clone()),
        // Client programs may follow redirects. Runs of old releases (`lacks_opening`) do not say which node was asked.
        may_redirect: !facts.own_clients && !facts.lacks_opening(),
    }
}

/// Returns what must be seen to succeed after the last heal. A workload may be read-only or write-only.
fn required(facts: &Facts<'_>, properties: &Properties, machine: &RecoveryMonitor) -> Vec<Service> {
    let has_writes = facts.functions.iter().any(|f| !properties.reads.contains(f));
    let has_reads =
        facts.functions.iter().any(|f| properties.reads.contains(f) && !facts.may_wait(f));
    let mut services = Vec::new();
    for node in (1..=facts.nodes).map(NodeId).filter(|node| machine.must_serve(*node)) {
        if has_writes {
            services.push(Service::Through(node, Access::Write));
        }
        if has_reads {
            services.push(Service::Through(node, Access::Read));
        }
    }
    services
}

/// Judges the time after the last heal, in a run in which no delay exceeded the limit.
///
/// The verdict is valid if there was no fault, or if every `required` service was seen to work in time. Otherwise it
/// is unknown, and the message names the first gap in the evidence.
fn last_period(facts: &Facts<'_>, machine: &RecoveryMonitor, required: &[Service]) -> Check {
    let doubted = |doubt| Check::doubted(CheckName::Recovery, doubt);
    let untested = |text: &str| doubted(Doubt::untested(Subject::Work, text, READ_LOGS));

    if facts.has_no_work() {
        return untested("the run ended before its work began");
    }
    if facts.injections.is_empty() {
        return Check::passed(
            CheckName::Recovery,
            "no fault was injected, so nothing had to recover",
        );
    }
    let Some(healed) = facts.last_heal() else { return untested(&unhealed(facts)) };
    if let Some(gap) = gap_in_evidence(facts, machine, required, healed) {
        return untested(&gap);
    }

    let Some(took) = machine.services().filter_map(|(_, streak)| streak.took()).max() else {
        return untested("no node was left to serve after the last heal");
    };
    if let Some(text) = failing_function(machine).or_else(|| unread_keys(facts)) {
        return doubted(Doubt::of_outage(machine.has_lost_node(), text, READ_LOGS));
    }

    let limit = short(facts.recovery_limit);
    let mut message = format!("{} after the last heal, limit {limit}", short(took));
    // An earlier recovery is mentioned if it was slower and took more than half the limit.
    if machine.longest_earlier > took.max(facts.recovery_limit / 2) {
        message += &format!(" · {} after an earlier one", short(machine.longest_earlier));
    }
    let mut check = Check::passed(CheckName::Recovery, message);
    check.details.seconds = Some(took.as_secs_f64());
    check
}

/// Returns the first reason why the time after the last heal, at `healed`, does not prove a recovery.
fn gap_in_evidence(
    facts: &Facts<'_>,
    machine: &RecoveryMonitor,
    required: &[Service],
    healed: Nanos,
) -> Option<String> {
    let streaks = BTreeMap::from_iter(machine.services());
    let mut never_succeeded = Vec::new();
    let mut observed_too_late = Vec::new();
    for (service, streak) in &streaks {
        if streak.took().is_none() {
            never_succeeded.push(*service);
        }
        if is_observed_too_late(facts, streak) {
            observed_too_late.push(*service);
        }
    }

    let mut untried = required.to_vec();
    // If writes were tried, some node must also accept a change: a replica may serve read-only transactions alone.
    if streaks.contains_key(&Service::Anywhere(Access::Write)) {
        untried.push(Service::Change);
    }
    untried.retain(|service| !streaks.contains_key(service));
    let down = Vec::from_iter(machine.left_down().map(|node| node.to_string()));

    let is_unproven = !never_succeeded.is_empty() || !untried.is_empty();
    let message = if is_unproven && super::coverage::has_ended_in_work(facts) {
        "the run was stopped early, before a recovery could be seen".to_owned()
    } else if !never_succeeded.is_empty() {
        let watched = short(time_between(healed, facts.end()));
        let never_succeeded = proof::list("no", &never_succeeded);
        format!("too soon to tell, the run ended {watched} after the last heal ({never_succeeded})")
    } else if !untried.is_empty() {
        format!("{} was tried after the last heal", proof::list("no", &untried))
    } else if !observed_too_late.is_empty() {
        let what = proof::list("a", &observed_too_late);
        let limit = short(facts.recovery_limit);
        format!("no client was ready to see {what} within {limit} of the last heal")
    } else if !down.is_empty() {
        format!("{} still down at the end, due to an injected fault", down.join(", "))
    } else {
        return None;
    };
    Some(message)
}

fn failing_function(machine: &RecoveryMonitor) -> Option<String> {
    let (function, count) = machine.failing_function()?;
    Some(format!(
        "{function} worked before, but has since failed {count} times without a fault, and never succeeded"
    ))
}

/// Says how many keys failed all their final reads. That proves no delay: a drain, for one, may take any time.
fn unread_keys(facts: &Facts<'_>) -> Option<String> {
    let mut reads = super::coverage::unanswered_final_reads(facts);
    reads.retain(|read| !facts.may_wait(&read.f));
    let f = &reads.first()?.f;
    let keys = BTreeSet::from_iter(reads.iter().map(|read| &read.key));
    let keys = counted(keys.len() as u64, "key");
    Some(format!("every final {f} of {keys} failed"))
}

/// Returns whether the attempts at a service began or succeeded too late to show a recovery within the limit.
fn is_observed_too_late(facts: &Facts<'_>, streak: &Streak) -> bool {
    let limit = facts.recovery_limit;
    // A client program may take long to start, also because it waits for the node.
    let settle = if facts.own_clients { None } else { facts.phase(Phase::Settle) };
    let began_late = settle.is_some_and(|settle| time_between(settle, streak.from) > limit);
    began_late || streak.took().is_some_and(|took| took > limit)
}

/// Returns a sentence about the faults that were not healed: `kill n2 at 5.0 s was never healed`.
fn unhealed(facts: &Facts<'_>) -> String {
    let open = facts.injections.iter().filter(|fault| fault.end.is_none());
    let open = open.map(|fault| {
        let at = fault.start.as_seconds();
        format!("{} {} at {at:.1} s was never healed", fault.fault, fault.detail)
    });
    open.collect::<Vec<_>>().join(", ")
}
