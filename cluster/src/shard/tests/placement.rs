//! Where shards begin, and how they follow the voters.

use std::assert_matches;
use std::collections::BTreeSet;

use super::bytes;
use crate::shard::{Refused, SHARDS_MAX, ShardMap, Voters};

fn voters(count: u64) -> Voters {
    (1..=count).collect()
}

fn completed(map: ShardMap) -> ShardMap {
    map.switched().map_or(map, |switched| switched.cleared())
}

fn loads(map: &ShardMap, count: u64) -> Vec<usize> {
    let load = |node| map.shards.iter().filter(|shard| shard.nodes.contains(&node)).count();
    (1..=count).map(load).collect()
}

fn rebalanced(map: ShardMap, voters: &Voters) -> ShardMap {
    rebalanced_without(map, voters, &Voters::new())
}

fn rebalanced_without(mut map: ShardMap, voters: &Voters, silent: &Voters) -> ShardMap {
    for _ in 0..100 {
        let Some(next) = map.rebalanced(voters, silent) else { return map };
        map = completed(next);
    }
    panic!("the shards never come to rest: {map:?}");
}

#[test]
fn founding_shards_cover_all_keys_and_spread_their_first_leaders() {
    for count in [1, 2, 4, 200, SHARDS_MAX] {
        let map = ShardMap::founding(count, &voters(3));
        assert!(map.shards[0].range.start.is_empty() && map.shard_of(&[255]).range.end.is_empty());
        for pair in map.shards.windows(2) {
            assert!(pair[0].range.start < pair[1].range.start);
            assert_eq!(pair[0].range.end, pair[1].range.start);
            assert_eq!(map.shard_of(&pair[1].range.start), &pair[1]);
            assert_eq!(map.first_range(pair[1].group).as_ref(), Some(&pair[1].range));
        }

        let leaders: BTreeSet<_> = map.shards.iter().map(|shard| shard.nodes[0]).collect();
        assert_eq!(leaders.len(), count.min(3) as usize);
    }

    assert_eq!(
        loads(&ShardMap::founding(4, &voters(12)), 12),
        [1; 12],
        "four shards of three replicas use each of twelve nodes once"
    );
}

#[test]
fn a_split_takes_effect_when_the_map_is_switched() {
    let started = ShardMap::founding(2, &voters(5)).split(bytes("c"), vec![], &voters(5)).unwrap();
    assert_eq!(started.shard_of(b"d").group, 1, "the source keeps the key until the switch");
    assert_eq!(
        started.relocate(b"z", vec![], &voters(5)),
        Err(Refused::Pending),
        "only one handover runs at a time"
    );

    let done = completed(started);
    assert_eq!(
        [b"b", b"c", b"z"].map(|key| done.shard_of(key).group),
        [1, 3, 2],
        "the new group 3 has the keys from `c` on"
    );
    assert_eq!(done.first_range(3), None, "group 3 is no founding group");

    // A shard begins at `c` already. The others name too few nodes, a node twice, and a non-voter.
    for (at, nodes) in
        [("c", vec![]), ("d", vec![1, 2]), ("d", vec![1, 2, 2]), ("d", vec![1, 2, 9])]
    {
        assert_matches!(done.split(bytes(at), nodes, &voters(5)), Err(Refused::Invalid(_)));
    }
}

#[test]
fn a_new_voter_gets_its_share_and_a_removed_one_loses_it() {
    let grown = rebalanced(ShardMap::founding(8, &voters(3)), &voters(4));
    assert_eq!(loads(&grown, 4), [6; 4], "24 replicas are shared by four nodes");
    assert_eq!(
        loads(&rebalanced(grown, &(2..=4).collect()), 4),
        [0, 8, 8, 8],
        "three voters must each hold every shard"
    );
    assert_eq!(
        loads(&rebalanced(ShardMap::founding(2, &voters(1)), &voters(3)), 3),
        [2; 3],
        "each shard grows to three replicas"
    );
}

#[test]
fn no_new_group_gets_a_silent_voter_and_its_share_waits_for_it() {
    let founded = ShardMap::founding(8, &voters(6));
    let silent = Voters::from([2]);
    let shrunk = rebalanced_without(founded, &voters(5), &silent);
    assert_eq!(loads(&shrunk, 6)[5], 0, "node 6 was removed");
    assert!(shrunk.shards.iter().all(|shard| shard.group <= 8 || !shard.nodes.contains(&2)));

    let founded = ShardMap::founding(8, &voters(3));
    let silent = Voters::from([4]);
    let waiting = rebalanced_without(founded, &voters(4), &silent);
    assert_eq!(loads(&waiting, 4), [8, 8, 8, 0], "the silent node 4 gets nothing yet");
    assert_eq!(
        waiting.rebalanced(&(2..=4).collect(), &silent),
        None,
        "only the silent node could replace node 1"
    );
    assert_eq!(loads(&rebalanced(waiting, &voters(4)), 4), [6; 4]);
}

#[test]
fn an_operators_move_is_not_undone() {
    let map = ShardMap::founding(2, &voters(6));
    let moved = completed(map.relocate(b"z", vec![1, 2, 3], &voters(6)).unwrap());
    assert_eq!(moved.rebalanced(&voters(6), &Voters::new()), None);
}

#[test]
fn the_target_of_a_handover_needs_its_majority_too() {
    let map = ShardMap::founding(1, &voters(5)).relocate(b"", vec![3, 4, 5], &voters(5)).unwrap();
    let lost =
        |members: &[u64]| map.group_lost_with(&members.iter().copied().collect()).map(|s| s.group);
    // The source is group 1 on nodes 1 to 3, and the target is group 2 on nodes 3 to 5.
    assert_eq!([lost(&[2, 3, 4]), lost(&[3, 4, 5]), lost(&[1, 2, 3])], [None, Some(1), Some(2)]);
}
