//! Tests of starts on a simulated disk: with right and wrong settings, after crashes, and on
//! directories of older versions.

use std::sync::Arc;

use super::*;
use crate::bug::Bugs;
use crate::node::Options;
use crate::node::data_directory::DataDirectory;
use crate::raft::{Entry, HardState, Position, Snapshot};
use crate::snapshot::SnapshotFiles;
use crate::wal::MemoryDisk;

fn founder(id: NodeId, peers: &[NodeId]) -> Config {
    crate::log::silence();
    let mut config = Config::new(id, "unused");
    config.peers = peers.iter().map(|peer| (*peer, config.listen_peer)).collect();
    config.segment_size = 4096;
    config
}

fn joiner(id: NodeId) -> Config {
    Config { join: true, ..founder(id, &[]) }
}

fn known(ids: &[NodeId]) -> Founders {
    Founders::Known(ids.iter().copied().collect())
}

fn start(disk: &MemoryDisk, config: &Config) -> Result<Founders, String> {
    let disk: Arc<dyn Disk> = Arc::new(disk.clone());
    let files = SnapshotFiles::new(Arc::clone(&disk), config.cluster, Bugs::NONE);
    let opened = DataDirectory::open(config, &Options::default(), &disk, &files);
    opened.map(|directory| directory.founders).map_err(|error| error.to_string())
}

/// Returns the state of a node that has voted for `vote`, with these configurations in its log.
fn voted(vote: NodeId, configurations: &[Configuration]) -> Recovered {
    let entry = |(index, configuration): (u64, &Configuration)| Entry {
        term: 1,
        index,
        payload: Payload::Configuration(Arc::new(configuration.clone())),
    };
    Recovered {
        hard_state: HardState { term: 1, vote: Some(vote) },
        log: (1..).zip(configurations).map(entry).collect(),
        ..Recovered::default()
    }
}

fn with_snapshot(configuration: Configuration) -> Recovered {
    let last = Position { term: 1, index: 9 };
    let configuration = Arc::new(configuration);
    Recovered { snapshot: Some(Snapshot { last, configuration }), ..voted(2, &[]) }
}

fn settle(
    config: &Config,
    disk: &dyn Disk,
    stored: &Stored,
    recovered: &Recovered,
    heard: &NodeIds,
) -> Result<Founders, NodeError> {
    let founders = decide(config, disk, stored, recovered, heard)?;
    store_if_new(config, disk, stored, recovered, &founders).map(|()| founders)
}

/// Starts on the directory of an older version. Returns the founders, and whether they were stored.
fn upgrade(
    config: &Config,
    recovered: &Recovered,
    heard: &[NodeId],
) -> Result<(Founders, bool), String> {
    let disk = MemoryDisk::new();
    let heard = heard.iter().copied().collect();
    let founders = settle(config, &disk, &Stored::OnlyIdentity, recovered, &heard);
    Ok((founders.map_err(|error| error.to_string())?, FILE.read(&disk).unwrap().is_some()))
}

#[test]
fn a_start_with_other_peers_is_refused_and_changes_nothing() {
    let disk = MemoryDisk::new();
    assert_eq!(start(&disk, &founder(1, &[2, 3])), Ok(known(&[1, 2, 3])));
    disk.crash();

    // Every write would fail.
    disk.fail_after(0);
    for peers in [&[][..], &[2], &[2, 4], &[2, 3, 4]] {
        let message = start(&disk, &founder(1, peers)).unwrap_err();
        assert!(message.contains("with `--peer 2=ADDRESS --peer 3=ADDRESS`"), "{message}");
        assert!(message.contains("delete the directory"), "{message}");
    }

    assert!(start(&disk, &founder(2, &[1, 3])).unwrap_err().contains("check `--id`"));
    let other = Config { cluster: 7, ..founder(1, &[2, 3]) };
    assert!(start(&disk, &other).unwrap_err().contains("not to cluster 7"));

    disk.revive();
    // `--join` does no harm to a founder that needs other nodes for a majority.
    assert_eq!(start(&disk, &joiner(1)), Ok(known(&[1, 2, 3])));
    assert_eq!(start(&disk, &founder(1, &[2, 3])), Ok(known(&[1, 2, 3])));
}

#[test]
fn a_sole_founder_takes_neither_peers_nor_join() {
    for config in [founder(1, &[2, 3]), joiner(1)] {
        let message = compare(&config, &known(&[1]), &voted(1, &[])).unwrap_err();
        assert!(message.contains("without `--peer` and `--join`"), "{message}");
        assert!(!message.contains("delete"), "the directory holds data: {message}");
    }
}

#[test]
fn a_node_that_joins_never_founds_a_cluster() {
    let disk = MemoryDisk::new();
    assert_eq!(start(&disk, &joiner(4)), Ok(Founders::Unknown));
    disk.crash();
    for config in [founder(4, &[]), founder(4, &[1, 2, 3])] {
        assert!(start(&disk, &config).unwrap_err().contains("start it with `--join`"));
    }

    // Once the node has learned the founders, they count whatever the flags say.
    save(&disk, 1, &[1, 2, 3].into()).unwrap();
    for config in [founder(4, &[]), founder(4, &[1, 2, 3]), joiner(4)] {
        assert_eq!(start(&disk, &config), Ok(known(&[1, 2, 3])));
    }
}

#[test]
fn after_a_change_of_members_the_directory_counts() {
    let changed = Configuration::of([1, 2, 4]);
    for recovered in [voted(2, std::slice::from_ref(&changed)), with_snapshot(changed)] {
        let advice = |peers| compare(&founder(1, peers), &known(&[1, 2, 3]), &recovered).unwrap();
        assert_eq!(
            (advice(&[2, 3]), advice(&[2, 4])),
            (None, None),
            "the flags may name the founders or the current members"
        );
        assert!(advice(&[]).unwrap().contains("a cluster of nodes 1, 2, 4"));
    }
}

#[test]
fn a_first_start_may_be_interrupted_at_any_write() {
    for is_power_cut in [false, true] {
        for changes in 0.. {
            let disk = MemoryDisk::new();
            disk.fail_after(changes);
            let first = start(&disk, &founder(1, &[2, 3]));
            disk.restart(is_power_cut);

            if first.is_ok() {
                assert!(changes > 8, "three files are written");
                assert!(start(&disk, &founder(1, &[])).is_err(), "the founders were lost");
                break;
            }

            assert_eq!(start(&disk, &founder(1, &[2, 3])), Ok(known(&[1, 2, 3])), "{changes}");
            disk.crash();
            assert!(start(&disk, &founder(1, &[])).is_err(), "{changes}");
        }
    }
}

#[test]
fn a_directory_that_has_lost_a_file_is_refused() {
    for (name, says) in [("identity", "`identity` is missing"), ("wal-00000001", "log is missing")]
    {
        let disk = MemoryDisk::new();
        start(&disk, &founder(1, &[2, 3])).unwrap();
        disk.remove(name).unwrap();
        for _ in 0..2 {
            let message = start(&disk, &founder(1, &[2, 3])).unwrap_err();
            assert!(message.contains(says), "{message}");
        }
    }
}

#[test]
fn an_older_directory_shows_its_founders_by_the_members_that_it_has_heard() {
    let state = voted(2, &[]);
    let right = founder(1, &[2, 3]);
    assert_eq!(
        upgrade(&right, &state, &[2, 3]),
        Ok((known(&[1, 2, 3]), true)),
        "both peers were heard, so the founders are stored"
    );
    assert_eq!(
        upgrade(&right, &state, &[2]),
        Ok((Founders::Assumed([1, 2, 3].into()), false)),
        "node 3 was never heard, so nothing is stored"
    );
    for wrong in [founder(1, &[]), founder(1, &[2]), joiner(1)] {
        assert!(upgrade(&wrong, &state, &[2, 3]).unwrap_err().contains("nodes 1, 2, 3"));
    }

    // A node that has voted for itself and has heard no member has run alone.
    let alone = voted(1, &[]);
    assert_eq!(upgrade(&founder(1, &[]), &alone, &[]), Ok((known(&[1]), true)));
    assert!(upgrade(&right, &alone, &[]).unwrap_err().contains("node 1 alone"));
    assert_eq!(upgrade(&founder(4, &[]), &state, &[]), Ok((Founders::Unknown, false)));
}

#[test]
fn an_older_directory_shows_its_founders_by_its_first_change_but_not_by_a_snapshot() {
    let learner = Configuration { learners: [4].into(), ..Configuration::of([1, 2, 3]) };
    let joint = Configuration { outgoing: [1, 2, 3].into(), ..Configuration::of([1, 2]) };
    for first in [learner, joint] {
        let state = voted(2, &[first, Configuration::of([1, 2])]);
        assert_eq!(upgrade(&founder(1, &[]), &state, &[2]), Ok((known(&[1, 2, 3]), true)));
    }

    let state = with_snapshot(Configuration::of([1, 2, 4]));
    assert_eq!(upgrade(&founder(1, &[2, 4]), &state, &[2, 4]), Ok((Founders::Unknown, false)));
}

#[test]
fn an_older_directory_opens_on_a_full_disk_but_a_new_one_does_not() {
    let disk = MemoryDisk::new();
    let config = founder(1, &[2]);
    let heard = [2].into();
    disk.fill();
    let settled = |stored, state| settle(&config, &disk, &stored, &state, &heard).ok();
    assert_eq!(
        settled(Stored::OnlyIdentity, voted(2, &[])),
        Some(known(&[1, 2])),
        "the older directory opens"
    );
    assert_eq!(settled(Stored::Nothing, Recovered::default()), None, "the new directory does not");
}

#[test]
fn deleting_the_founders_is_advised_only_if_all_majorities_overlap() {
    let advises = |stored: &[NodeId], peers: &[NodeId], state: &Recovered| {
        let message = compare(&founder(1, peers), &known(stored), state).unwrap_err();
        message.contains("the file `founders`")
    };

    let state = voted(2, &[]);
    assert!(
        advises(&[1, 2], &[2, 3], &state),
        "every majority of three nodes includes node 1 or 2"
    );
    assert!(
        !advises(&[1, 2, 3], &[2, 3, 4, 5], &state),
        "nodes 3, 4 and 5 are a majority without nodes 1 and 2"
    );
    assert!(!advises(&[1, 2], &[3, 4], &state), "node 2 is not among the named nodes");
    assert!(!advises(&[1], &[2], &state), "node 1 was a majority alone");
    assert!(
        !advises(&[1, 2], &[2, 3], &with_snapshot(Configuration::of([1, 2]))),
        "a stored configuration would override the flags"
    );
}
