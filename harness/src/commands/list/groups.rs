//! The groups in which `harness list` shows faults, workloads and bugs.

use crate::args::ListTopic;

/// A heading, and the names below it.
type Group = (&'static str, &'static str);
/// A name, and one sentence about it.
type Row = (String, String);

const FAULTS: &[Group] = &[
    (
        "Network",
        "partition flap slow unreachable client-cut message packet-loss packet-duplicate packet-reorder",
    ),
    ("Processes and clocks", "kill crash pause starve clock upgrade"),
    ("Disks", "power-loss disk-error disk-full disk-slow disk-hang bit-flip truncate"),
    ("Administration", "membership transfer snapshot restore split move"),
];

const WORKLOADS: &[Group] = &[
    ("Keys and objects", "kv register set counter lock watch porcupine-kv"),
    ("Transactions", "append rw-register long-fork causal predicate bank bank-overdraft"),
    ("Queues and logs", "queue unordered-queue kafka ordered-broadcast"),
    ("Maelstrom's challenges", "echo unique-ids broadcast g-set g-counter pn-counter"),
    ("Without a model", "api"),
];

const BUGS: &[Group] = &[
    (
        "Reads",
        "local-read follower-read readindex-no-term readindex-early-ack read-after-step-down range-from-any-node \
         lease-no-margin lease-wall-clock transfer-keeps-lease",
    ),
    (
        "Elections",
        "double-vote no-election-restriction elect-by-index stale-vote pre-vote-counts vote-lost-on-restart \
         vote-before-fsync transfer-stuck",
    ),
    (
        "Replication",
        "ack-on-append quorum-minus-one fig8 ae-truncates-tail no-truncate-on-conflict no-prev-term-check \
         follower-commit-max stale-ae-reply stale-append backtrack-stuck relay-acks-for-others",
    ),
    (
        "Disks and restarts",
        "ack-before-fsync fsync-retry enospc-ack replay-uncommitted torn-tail-is-damage",
    ),
    (
        "Snapshots",
        "snapshot-drops-sessions snapshot-off-by-one snapshot-in-place snapshot-regress snapshot-not-retried \
         snapshot-keeps-config snapshot-detaches-leases",
    ),
    (
        "Membership",
        "single-change-no-commit joint-new-only joint-stuck learner-counts removed-disrupts",
    ),
    (
        "Writes and retries",
        "retry-double-apply retry-forgets-answer cas-at-leader apply-stops-at-noop skip-unchanged-write \
         transaction-at-leader transaction-in-halves",
    ),
    (
        "Locks and watches",
        "release-ignores-token token-from-lease lease-ends-at-election expiry-ignores-renewal watch-drops-change \
         watch-repeats-change watch-skips-gap",
    ),
    ("Backups", "backup-from-any-node backup-torn archive-stops-early"),
    (
        "Shards",
        "lock-released-early read-passes-prepare prepare-not-durable shard-aborts-alone moved-range-serves \
         split-drops-sessions handover-skips-locks handover-misses-changes prepared-stays-locked",
    ),
];

/// Returns the groups of a topic, or `None` if its list has no groups.
pub(super) fn of(topic: ListTopic) -> Option<&'static [Group]> {
    match topic {
        ListTopic::Faults => Some(FAULTS),
        ListTopic::Workloads => Some(WORKLOADS),
        ListTopic::Bugs => Some(BUGS),
        ListTopic::Systems | ListTopic::Runs => None,
    }
}

/// Sorts the rows below their headings. Rows that no group names come last, below `Other`.
pub(super) fn arrange(groups: &[Group], mut rows: Vec<Row>) -> Vec<(&'static str, Vec<Row>)> {
    let mut arranged = Vec::new();
    for (heading, names) in groups {
        let take = |name: &str| Some(rows.remove(rows.iter().position(|row| row.0 == name)?));
        arranged.push((*heading, Vec::from_iter(names.split(' ').filter_map(take))));
    }
    arranged.push(("Other", rows));
    arranged.retain(|(_, rows)| !rows.is_empty());
    arranged
}

#[cfg(all(test, feature = "reference"))]
mod tests {
    use super::*;

    #[test]
    fn the_groups_name_only_what_exists_and_lose_nothing() {
        for topic in [ListTopic::Faults, ListTopic::Workloads, ListTopic::Bugs] {
            let mut rows = super::super::rows(topic, "results".as_ref()).unwrap();
            let groups = of(topic).unwrap();
            for name in groups.iter().flat_map(|(_, names)| names.split(' ')) {
                assert!(rows.iter().any(|row| row.0 == name), "there is no {name}");
            }

            rows.push(("new".to_owned(), String::new()));
            let arranged = arrange(groups, rows.clone());
            assert_eq!(arranged.iter().map(|(_, rows)| rows.len()).sum::<usize>(), rows.len());
            assert_eq!(arranged.last().unwrap().0, "Other", "no group names `new`");
        }
    }
}
