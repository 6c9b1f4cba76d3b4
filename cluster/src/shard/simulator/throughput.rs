//! Measures in simulated time how the writes grow with the number of groups, and beside readers.
//!
//! Each group has three nodes of its own. Every node can send 4 MB/s and write 4 MB/s, and clients
//! send values of 1 KiB to any node, which routes them.

use bytes::Bytes;

use super::world::{Hardware, Observation, World};
use crate::bug::Bugs;
use crate::kv::{Operation, Transaction};
use crate::raft::Limits;
use crate::shard::{SessionTag, TransactionEnd, founding_key};
use crate::simulator::random::{Purpose, Random};
use crate::simulator::{MS, SECOND, Time};

const CLIENTS_PER_GROUP: u64 = 64;
const WARM_UP: Time = SECOND;

fn hardware() -> Hardware {
    Hardware {
        latency: (200, 300),
        sync: (MS, 2 * MS),
        losses_per_thousand: 0,
        rate: Some(4_000_000),
        checkpoint_every: usize::MAX,
        limits: Limits::default(),
    }
}

/// Returns the rate of writes to `groups` groups during the time `measured`, after a warm-up. Each
/// client sends its next write, to a random key, as soon as the previous one is answered.
fn writes_per_second(groups: u32, measured: Time) -> f64 {
    let nodes = 3 * u64::from(groups);
    let mut world =
        World::new(nodes, groups, hardware(), Bugs::NONE, Random::new(1, 0, Purpose::Timers));

    let value = Bytes::from(vec![7; 1024]);
    let mut sequence = 0;
    let mut write = |world: &mut World, client: u64| {
        let group = world.random.below(groups.into()) as u32;
        let first_key_of_group = founding_key(group, groups);
        let suffix = b'0' + world.random.below(32) as u8;
        let key = [&first_key_of_group[..], &[suffix]].concat().into();
        let then = vec![Operation::Write { key, value: value.clone(), lease: 0 }];
        sequence += 1;
        let session = SessionTag { session: client, sequence, acknowledged: sequence - 1 };
        let node = 1 + world.random.below(nodes);
        let deadline = world.now + 5 * SECOND;
        world.submit(
            node,
            client,
            session,
            Transaction { then, ..Transaction::default() },
            deadline,
        );
    };

    world.run_until(WARM_UP / 2);
    (1..=CLIENTS_PER_GROUP * u64::from(groups)).for_each(|client| write(&mut world, client));

    let mut writes = 0_u32;
    while world.now < WARM_UP + measured {
        for observation in world.run_until(WARM_UP + measured) {
            if let Observation::Outcome(client, outcome) = observation {
                assert!(matches!(outcome, TransactionEnd::Executed { .. }), "{outcome:?}");
                if world.now >= WARM_UP {
                    writes += 1;
                }
                write(&mut world, client);
            }
        }
    }

    f64::from(writes) * SECOND as f64 / measured as f64
}

fn assert_nearly_linear(counts: &[u32], measured: Time) {
    let baseline = writes_per_second(1, measured);
    assert!(
        baseline > 1500.0 && baseline < 2000.0,
        "the leader's link sends each value twice: {baseline}"
    );
    println!("1 group: {baseline:.0} writes/s");
    for &groups in counts {
        let writes = writes_per_second(groups, measured);
        let share = writes / baseline / f64::from(groups);
        println!("{groups} groups: {writes:.0} writes/s, {share:.2} of linear");
        assert!(share >= 0.8);
    }
}

#[test]
fn readers_across_shards_do_not_keep_a_writer_out() {
    const NODES: u64 = 6;
    const SHARDS: u32 = 2;
    const WRITER: u64 = 0;
    const READERS: u64 = 20;

    let random = Random::new(1, 0, Purpose::Timers);
    let mut world = World::new(NODES, SHARDS, hardware(), Bugs::NONE, random);
    let submit = |world: &mut World, client: u64| {
        let then = match client {
            WRITER => vec![Operation::Delete("a".into())],
            _ => vec![Operation::Read("a".into()), Operation::Read("z".into())],
        };
        let transaction = Transaction { then, ..Transaction::default() };
        let deadline = world.now + SECOND;
        world.submit(1 + client % NODES, client, SessionTag::default(), transaction, deadline);
    };

    world.run_until(WARM_UP);
    submit(&mut world, WRITER);
    for reader in 1..=READERS {
        submit(&mut world, reader);
    }

    let mut writes = 0;
    while world.now < WARM_UP + SECOND / 2 {
        for observation in world.run_until(WARM_UP + SECOND) {
            if let Observation::Outcome(client, TransactionEnd::Executed { .. }) = observation {
                writes += u32::from(client == WRITER);
                submit(&mut world, client);
            }
        }
    }

    assert!(writes >= 10, "{writes}");
}

#[test]
fn four_groups_write_nearly_four_times_as_much() {
    assert_nearly_linear(&[4], SECOND);
}

#[test]
#[ignore = "simulates 192 nodes; the night runs it"]
fn writes_grow_with_up_to_64_groups() {
    assert_nearly_linear(&[4, 16, 64], 2 * SECOND);
}
