//! The part of the check `coverage` about failovers: a partition that ends before the other nodes take over does not
//! test what happens when they do.

use super::add_summary;
use crate::evidence::facts::{Facts, Injection};
use crate::{Check, Doubt, Subject, Turn, VerdictDocument};
use faults::{Receipt, class_name};
use records::Role;
use records::plan::PlanRecord;
use records::values::duration::{short, text};
use records::values::text::counted;
use std::time::Duration;

impl VerdictDocument {
    /// Returns the number of leader changes, or `None` if it cannot be known.
    pub fn leader_changes(&self) -> Option<u64> {
        let is_blind = |check: &Check| check.details.leaders_observed == Some(false);
        (!self.checks.iter().any(is_blind)).then_some(self.coverage.leader_changes)
    }
}

/// Describes the failovers of the run. Adds a doubt if the system is known to fail over, and no partition lasted that long.
pub(super) fn judge(check: &mut Check, facts: &Facts<'_>, plan: &PlanRecord, receipts: &[Receipt]) {
    check.details.leaders_observed = facts.count_leader_changes().is_none().then_some(false);
    if let Some(text) = unprobed_leaders(facts, plan) {
        add_summary(check, &text);
    }

    let mut times: Vec<Duration> = receipts.iter().filter_map(Receipt::failover).collect();
    times.sort_unstable();
    let median = times.get(times.len() / 2).copied();
    if let Some(median) = median {
        check.set_figure("failovers", times.len());
        check.set_figure("failover_ms", median.as_millis() as u64);
    }

    let changes = facts.leader_changes();
    // A system without failover needs no partition that outlasts one.
    if plan.pacing.is_leaderless {
        let warning = "the leader changed, although the system states that it has no failover; \
            faults last until a new leader is elected only without that statement";
        if !changes.is_empty() {
            check.warnings.push(warning.to_owned());
        }
        return;
    }

    let survived = partitions(facts).filter(|fault| plan.serves_during_fault_of(&fault.nodes));
    let Some(longest) = survived.map(length).max() else { return };
    let failover_time = plan.pacing.failover.or(median);
    let has_failovers =
        failover_time.is_some() || (plan.pacing.scales_rounds && !changes.is_empty());
    let is_long_enough = failover_time.is_some_and(|time| longest >= time);
    if has_failovers && !is_long_enough && !has_failover_in_partition(facts, receipts) {
        let time = failover_time.map_or(String::new(), |time| format!(" of {}", short(time)));
        let text =
            format!("no partition outlasted a failover{time}; the longest took {}", short(longest));
        let class = class_name::PARTITION.to_owned();
        let doubt = Doubt::untested(Subject::Fault(class.clone()), text, hint(plan, failover_time));
        check.add_doubt(doubt.with_turn(Turn::Round(Some(class))));
    } else if let Some(median) = median {
        add_summary(check, &format!("median failover time {}", short(median)));
    }
}

/// Says what is known of the leader changes in a cluster from a file that may have a leader, but has no useful probe.
fn unprobed_leaders(facts: &Facts<'_>, plan: &PlanRecord) -> Option<String> {
    let is_leaderless = plan.pacing.is_leaderless || !facts.nodes_with(Role::Running).is_empty();
    let may_fail_over = facts.nodes > 1 && !is_leaderless && !facts.injections.is_empty();
    if !may_fail_over || !plan.has_client_program() || facts.has_leaders() {
        return None;
    }
    Some(match facts.count_leader_changes() {
        Some(count) => counted(count, "leader change") + ", judging by the writes",
        None => "leader changes cannot be told without a `probe` that names the leader".to_owned(),
    })
}

/// Returns whether a receipt or an observed change of leader shows a failover during a partition.
fn has_failover_in_partition(facts: &Facts<'_>, receipts: &[Receipt]) -> bool {
    if receipts.iter().any(|receipt| is_partition(&receipt.fault) && receipt.failover().is_some()) {
        return true;
    }
    let changes = facts.leader_changes();
    partitions(facts).any(|partition| changes.iter().any(|(at, ..)| partition.overlaps(*at, *at)))
}

/// Says how to get a partition that outlasts a failover.
fn hint(plan: &PlanRecord, failover: Option<Duration>) -> String {
    match failover {
        // The harness cannot stretch these rounds, so only the user can lengthen the partition.
        _ if !plan.pacing.scales_rounds => {
            "let a partition of the `--schedule` last longer".to_owned()
        }
        Some(time) if plan.time < time * 4 => {
            format!(
                "`--time {}` leaves room for one",
                text(Duration::from_secs((time * 4).as_secs() + 1))
            )
        }
        _ => "a longer `--time` allows longer partitions".to_owned(),
    }
}

fn is_partition(class: &str) -> bool {
    class == class_name::PARTITION
}

fn partitions<'a>(facts: &Facts<'a>) -> impl Iterator<Item = &'a Injection> + use<'a> {
    facts
        .injections
        .iter()
        .filter(|fault| is_partition(&fault.fault) && fault.ineffective.is_none())
}

fn length(injection: &Injection) -> Duration {
    Duration::from_nanos(injection.end.map_or(0, |end| end.0.saturating_sub(injection.start.0)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Verdict;
    use crate::evidence::injection::injections;
    use history::{Header, History, Order};
    use records::Observation;
    use records::plan::Pacing;
    use serde_json::json;

    fn plan(pacing: Pacing) -> PlanRecord {
        let text =
            include_str!(concat!(env!("CARGO_MANIFEST_DIR"), "/../testdata/runs/valid/plan.json"));
        let faults = ["kill", "partition", "slow"].map(str::to_owned).to_vec();
        PlanRecord { pacing, faults, ..serde_json::from_str(text).unwrap() }
    }

    /// Returns a fault that lasts from 0 to `seconds`. `failover_ms` is how long a failover during it took.
    fn receipt(id: u64, class: &str, seconds: u64, failover_ms: Option<u64>) -> Receipt {
        let receipt = json!({
            "id": id, "fault": class, "target": "one", "nodes": ["n2"], "injected": 0, "in_effect": 0,
            "healed": seconds * 1_000_000_000, "evidence": { "failover_ms": failover_ms },
            "effective": seconds > 0, "reason": "",
        });
        serde_json::from_value(receipt).unwrap()
    }

    /// `stated` is the failover time that the system states, in seconds.
    fn judged(stated: Option<u64>, receipts: &[Receipt]) -> Check {
        let failover = stated.map(Duration::from_secs);
        judged_with(Pacing { failover, scales_rounds: true, ..Pacing::default() }, &[], receipts)
    }

    fn judged_with(pacing: Pacing, observations: &[Observation], receipts: &[Receipt]) -> Check {
        let plan = plan(pacing);
        let history = History::from_events(Header::new("kv"), Vec::new(), Order::Time).unwrap();
        let facts = Facts {
            requested: &plan.faults,
            nodes: 3,
            recovery_claimed: false,
            injections: &injections(receipts, &[]),
            observations,
            ..Facts::of(&history)
        };
        let mut check = Check::new("coverage", Verdict::Valid, "faults");
        judge(&mut check, &facts, &plan, receipts);
        check
    }

    #[test]
    fn partitions_must_outlast_a_failover_that_is_stated_or_seen() {
        let brief = receipt(1, "partition", 2, None);
        let killed = receipt(2, "kill", 9, Some(4000));
        for (stated, receipts, verdict, part) in [
            // The partition of 2 s is shorter than the stated failover.
            (
                Some(5),
                vec![brief.clone()],
                Verdict::Unknown,
                "no partition outlasted a failover of 5",
            ),
            // The kill showed a failover of 4 s.
            (None, vec![brief.clone(), killed.clone()], Verdict::Unknown, "a failover of 4"),
            // The partition outlasts the stated failover.
            (Some(5), vec![receipt(1, "partition", 6, None)], Verdict::Valid, "faults"),
            // A failover happened within the partition.
            (
                Some(5),
                vec![receipt(1, "partition", 2, Some(1500))],
                Verdict::Valid,
                "median failover time 1.5",
            ),
            // There was no partition.
            (Some(5), vec![killed], Verdict::Valid, "faults"),
            // No failover is stated or seen.
            (None, vec![brief], Verdict::Valid, "faults"),
        ] {
            let check = judged(stated, &receipts);
            assert!(check.verdict() == verdict && check.message.contains(part), "{check:?}");
        }
    }

    #[test]
    fn a_system_without_a_failover_need_not_show_one() {
        let leads = |node: &str, seconds: u64| {
            let status = json!({"time": seconds * 1_000_000_000, "type": "status", "node": node,
                "role": "leader", "term": seconds, "commit": 0, "last": 0});
            serde_json::from_value::<Observation>(status).unwrap()
        };
        // n2 takes over at 5 s, after the partition has ended at 2 s.
        let leaders = [leads("n1", 1), leads("n2", 5)];
        let receipts = [receipt(1, "partition", 2, None)];
        // Returns the verdict and the number of warnings. `is_leaderless` states that the system has no failover.
        let judged = |is_leaderless, leaders: &[Observation]| {
            let pacing = Pacing { is_leaderless, scales_rounds: true, ..Pacing::default() };
            let check = judged_with(pacing, leaders, &receipts);
            (check.verdict(), check.warnings.len())
        };

        assert_eq!(
            judged(false, &leaders[..1]),
            (Verdict::Valid, 0),
            "no failover is stated or seen"
        );
        assert_eq!(
            judged(true, &leaders[..1]),
            (Verdict::Valid, 0),
            "without a failover, one leader is expected"
        );
        assert_eq!(
            judged(false, &leaders),
            (Verdict::Unknown, 0),
            "the leader changed, but not within the partition"
        );
        assert_eq!(judged(true, &leaders), (Verdict::Valid, 1), "the statement is false");
    }

    #[test]
    fn leader_changes_are_unknown_if_no_node_ever_led() {
        let mut document = VerdictDocument::provisional("run");
        assert_eq!(
            document.leader_changes(),
            Some(0),
            "without the check, the count is taken as it is"
        );
        document.checks.push(judged(None, &[]));
        assert_eq!(document.leader_changes(), None, "the check saw no leader");
    }
}
