//! The check `shards`: every group has one leader per term, and its replicas agree.
//!
//! Two replicas of a group that have applied the same entries must report the same digest, and two maps with the same
//! version must be equal. After the clients have stopped, all handovers and transactions must end. Otherwise the
//! verdict is unknown, and the check `recovery` decides whether that is a violation.

use crate::causes::advice::READ_LOGS;
use crate::failures::Finding;
use crate::{Check, CheckName, Doubt, Subject, Verdict};
use faults::class_name;
use records::plan::PlanRecord;
use records::shards::{Contradiction, ShardComparison, ShardEvent, ShardRecord, groups};
use records::values::text::counted;

fn finding(contradiction: Contradiction, check: &Check) -> Finding {
    let (code, title) = match contradiction {
        Contradiction::Maps => ("maps", "two nodes had different maps of one version"),
        Contradiction::Leaders => ("leaders", "a group had two leaders in one term"),
        Contradiction::States => {
            ("states", "replicas hold different states after the same entries")
        }
    };
    Finding::of_check(check, code, title)
}

/// Judges the lines of `shards.jsonl`.
pub(crate) fn shards(records: &[ShardRecord], nodes: u16, is_halted: bool) -> Check {
    let doubted = |doubt| Check::doubted(CheckName::Shards, doubt);
    let untested =
        |text| doubted(Doubt::untested(Subject::of_check(CheckName::Shards), text, READ_LOGS));
    let mut comparison = ShardComparison::default();
    let mut has_ended = false;
    let mut unfinished_at_end = None;
    let mut while_prepared = 0_u64;
    let mut while_in_transit = 0_u64;

    for ShardRecord { time, what } in records {
        if let Some((contradiction, text)) = comparison.add(what) {
            let message = format!("{text} (seen at {:.1} s)", time.as_seconds());
            let mut check = Check::of(CheckName::Shards, Verdict::Invalid, message)
                .figure("differences", vec![text]);
            check.set_findings([finding(contradiction, &check)]);
            return check;
        }

        match what {
            ShardEvent::End { unfinished, .. } => {
                has_ended = true;
                unfinished_at_end = unfinished.as_deref();
            }
            ShardEvent::Fault { prepared, in_transit, .. } => {
                while_prepared += u64::from(*prepared > 0);
                while_in_transit += u64::from(*in_transit);
            }
            _ => {}
        }
    }

    let groups = groups(records);
    let handovers = groups.values().filter(|group| group.handover.is_some()).count() as u64;
    // The first leader of a group does not count as an election.
    let later_terms = groups.values().map(|group| group.leaders.len().saturating_sub(1) as u64);
    let elections = later_terms.sum();
    let agreements = comparison.agreements;

    let check = if !has_ended {
        untested("the run ended before the shards were compared")
    } else if let Some(what) = unfinished_at_end {
        doubted(Doubt::of_outage(is_halted, format!("{what} within the recovery limit"), READ_LOGS))
    } else if agreements == 0 && nodes > 1 {
        untested("no two replicas could be compared at the same index")
    } else {
        let counts = [
            counted(groups.len() as u64, "group"),
            counted(handovers, "handover"),
            counted(elections, "later election"),
            counted(agreements, "equal digest"),
            counted(while_prepared, "fault") + " between prepare and commit",
        ];
        Check::passed(CheckName::Shards, counts.join(" · "))
    };

    check
        .figure("groups", groups.len())
        .figure("handovers", handovers)
        .figure("later_elections", elections)
        .figure("equal_digests", agreements)
        .figure("faults_while_prepared", while_prepared)
        .figure("faults_while_in_transit", while_in_transit)
}

/// Returns a warning about the parts of a run that never reach a shard.
pub(crate) fn map_only_warning(plan: &PlanRecord) -> Option<String> {
    let faults = plan.faults.iter().map(String::as_str);
    let faults =
        faults.filter(|class| matches!(*class, class_name::SNAPSHOT | class_name::TRANSFER));
    let parts: Vec<&str> = faults.chain(plan.relays.map(|_| "--relays")).collect();
    (!parts.is_empty())
        .then(|| format!("`{}` concerned only the group that keeps the map", parts.join("`, `")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use faults::ShardMap;
    use history::NodeId;
    use records::shards::ReplicaReport;
    use records::shards::samples::{leading, split, timed};

    const END: ShardEvent = ShardEvent::End { unfinished: None, is_stuck: false };

    /// Returns the report of `node` that its replica of `group` has this `digest` at the index `applied`.
    fn holding(node: u16, group: u64, applied: u64, digest: u32) -> ShardEvent {
        let replica = ReplicaReport { group, applied, digest: Some(digest), ..Default::default() };
        ShardEvent::Replica { node: NodeId(node), replica }
    }

    /// Judges `events` after those of `split`, which has two groups, one handover and one later election.
    fn judged(events: &[ShardEvent]) -> String {
        let check = shards(&timed([&split(), events].concat()), 3, false);
        format!("{}: {}", check.verdict(), check.message)
    }

    #[test]
    fn digests_count_only_within_one_group_and_index() {
        // The digests differ, but no two of these reports have both the same group and the same index.
        let apart = [holding(1, 1, 9, 7), holding(2, 2, 9, 8), holding(3, 1, 8, 6)];
        let with = |last| judged(&[&apart[..], &[last, END]].concat());

        // n2 agrees with n1 on group 1 at index 9.
        assert_eq!(
            with(holding(2, 1, 9, 7)),
            "valid: 2 groups · 1 handover · 1 later election · 1 equal digest · 0 faults between prepare and commit"
        );
        // n1 only agrees with itself.
        assert!(with(holding(1, 1, 9, 7)).starts_with("unknown: no two replicas"));
        // n2 has the digest 8 where n1 has 7.
        assert!(
            with(holding(2, 1, 9, 8))
                .starts_with("invalid: n2 has applied the same entries of group 1 as n1")
        );
    }

    #[test]
    fn two_leaders_of_a_term_and_two_maps_of_a_version_are_invalid() {
        // n3 claims term 2 of group 1, which n2 has led in `split`.
        assert!(
            judged(&[leading(3, 1, 2)])
                .starts_with("invalid: n2 and n3 both led term 2 of group 1")
        );

        // A follower's word counts too. In `split`, n3 has led term 1 of group 2.
        let replica =
            ReplicaReport { group: 2, term: 1, leader: Some(NodeId(1)), ..Default::default() };
        let follower = ShardEvent::Replica { node: NodeId(2), replica };
        assert!(judged(&[follower]).starts_with("invalid: n3 and n1 both led term 1 of group 2"));

        // In `split`, n1 has reported a version 4 with two shards.
        let other = ShardEvent::Map { node: NodeId(2), map: ShardMap::new(4, Vec::new(), None) };
        assert!(judged(&[other]).starts_with("invalid: n1 and n2 reported different maps"));
    }

    #[test]
    fn faults_that_met_a_prepared_transaction_are_counted() {
        let count = |prepared| {
            let fault = ShardEvent::Fault { id: 1, prepared, in_transit: false };
            shards(&timed([fault]), 3, false).figures["faults_while_prepared"].clone()
        };
        assert_eq!(
            [count(0), count(1)],
            [0, 1],
            "only a fault that met a prepared transaction tests the commit protocol"
        );
    }

    #[test]
    fn a_missing_file_or_end_is_unknown() {
        // The replicas agree, so only the end is in doubt: first it is missing, and then it is unfinished.
        let equal = [holding(1, 1, 9, 7), holding(2, 1, 9, 7)];
        assert!(judged(&equal).starts_with("unknown: the run ended"));
        let stuck = ShardEvent::End {
            unfinished: Some("group 1 had no leader".to_owned()),
            is_stuck: false,
        };
        assert!(judged(&[&equal[..], &[stuck]].concat()).starts_with("unknown: group 1 had no"));

        assert_eq!(shards(&[], 3, false).verdict(), Verdict::Unknown);
    }
}
