//! Tests the model of the file system under the nodes against an oracle that replays only synced changes.

use faults::Random;
use faults::disk::{Promises, Torn};
use mechanisms::disk::Image;
use mechanisms::disk::model::{ROOT, Tree};
use nix::errno::Errno;
use std::collections::BTreeMap;

const NAMES: [&str; 5] = ["a", "b", "c", "d", "e"];

/// An operation on a tree with two directories, `0` and `1`, and files in them.
#[derive(Clone, Copy, Debug)]
enum Action {
    Create(usize, usize),
    Write(u64, u64, u8, usize),
    Resize(u64, u64),
    Rename((usize, usize), (usize, usize)),
    Unlink(usize, usize),
    SyncFile(u64),
    SyncDirectory(usize),
}

fn draw(random: &mut Random) -> Action {
    let mut below = |bound: u64| random.below(bound);
    let pick = |value: u64| usize::try_from(value).unwrap();
    let directory = pick(below(2));
    let name = pick(below(5));
    // Inodes 1 to 3 are the root and the two directories, so the first file is inode 4.
    let file = 4 + below(8);
    match below(12) {
        0 | 1 => Action::Create(directory, name),
        2..=5 => Action::Write(
            file,
            below(12_000),
            u8::try_from(below(255) + 1).unwrap(),
            pick(below(6000)),
        ),
        6 => Action::Resize(file, below(14_000)),
        7 => Action::Rename((directory, name), (pick(below(2)), pick(below(5)))),
        8 => Action::Unlink(directory, name),
        9 | 10 => Action::SyncFile(file),
        _ => Action::SyncDirectory(directory),
    }
}

/// The reference implementation: a log of all operations, which each method replays to compute its result.
#[derive(Default)]
struct Oracle(Vec<Action>);

impl Oracle {
    /// Returns the content of a file after the first `upto` operations.
    fn bytes(&self, file: u64, upto: usize) -> Vec<u8> {
        let mut bytes = Vec::new();
        for action in &self.0[..upto] {
            match *action {
                Action::Write(inode, offset, value, length) if inode == file => {
                    let (from, to) = (offset as usize, offset as usize + length);
                    bytes.resize(bytes.len().max(to), 0);
                    bytes[from..to].fill(value);
                }
                Action::Resize(inode, size) if inode == file => bytes.resize(size as usize, 0),
                _ => {}
            }
        }
        bytes
    }

    /// Returns the names and files in both directories after the first `upto` operations.
    fn names(&self, upto: usize) -> [BTreeMap<usize, u64>; 2] {
        let mut names: [BTreeMap<usize, u64>; 2] = Default::default();
        let mut next = 4;
        for action in &self.0[..upto] {
            match *action {
                Action::Create(directory, name) => {
                    names[directory].insert(name, next);
                    next += 1;
                }
                Action::Rename((from, old), (to, new)) => {
                    let file = names[from].remove(&old).unwrap();
                    names[to].insert(new, file);
                }
                Action::Unlink(directory, name) => {
                    names[directory].remove(&name);
                }
                _ => {}
            }
        }
        names
    }

    /// Returns, for each directory, the length of the log prefix whose names are durable. A rename between the
    /// directories makes them sync together.
    fn synced(&self) -> [usize; 2] {
        let mut synced = [0; 2];
        let mut together = false;
        for (place, action) in self.0.iter().enumerate() {
            match *action {
                Action::Rename((from, _), (to, _)) if from != to => together = true,
                Action::SyncDirectory(_) if together => {
                    synced = [place + 1; 2];
                    together = false;
                }
                Action::SyncDirectory(directory) => synced[directory] = place + 1,
                _ => {}
            }
        }
        synced
    }

    /// Returns the image that a power loss leaves.
    fn left(&self) -> Image {
        let mut image = Image::default();
        for (directory, upto) in self.synced().into_iter().enumerate() {
            image.directory(directory.to_string());
            for (name, file) in &self.names(upto)[directory] {
                let is_sync = |action: &Action| matches!(action, Action::SyncFile(synced_file) if synced_file == file);
                let last = self.0.iter().rposition(is_sync).map_or(0, |place| place + 1);
                image.file(format!("{directory}/{}", NAMES[*name]), self.bytes(*file, last));
            }
        }
        image
    }
}

/// Returns a tree with the two directories, which are durable.
fn tree(promises: Promises) -> Tree {
    let mut tree = Tree::new(promises, 1 << 30);
    assert_eq!(tree.make_directory(ROOT, "0", 0o755), Ok(2));
    assert_eq!(tree.make_directory(ROOT, "1", 0o755), Ok(3));
    tree.sync_directory(ROOT).unwrap();
    tree
}

fn act(tree: &mut Tree, action: Action) -> Result<(), Errno> {
    let directory = |number: usize| number as u64 + 2;
    match action {
        Action::Create(at, name) => tree.create(directory(at), NAMES[name], 0o644).map(drop),
        Action::Write(file, offset, value, length) => {
            tree.write(file, offset, &vec![value; length])
        }
        Action::Resize(file, size) => tree.resize(file, size),
        Action::Rename((from, old), (to, new)) => {
            tree.rename((directory(from), NAMES[old]), (directory(to), NAMES[new]))
        }
        Action::Unlink(at, name) => tree.unlink(directory(at), NAMES[name]),
        Action::SyncFile(file) => tree.sync_file(file),
        Action::SyncDirectory(at) => tree.sync_directory(directory(at)),
    }
}

#[test]
fn after_a_loss_there_is_what_was_synced_and_nothing_else() {
    let mut lost = 0;
    for seed in 0..1500 {
        let mut random = Random::new(seed, 1);
        let mut tree = tree(Promises::Posix);
        let mut oracle = Oracle::default();
        for _ in 0..60 {
            let action = draw(&mut random);
            if act(&mut tree, action).is_ok() {
                oracle.0.push(action);
            }
        }

        let names = oracle.names(oracle.0.len());
        let all = oracle.0.len();
        for (directory, names) in names.iter().enumerate() {
            for (name, file) in names {
                let inode = tree.lookup(directory as u64 + 2, NAMES[*name]).unwrap();
                assert_eq!(inode, *file, "seed {seed}");
                assert_eq!(tree.read(inode, 0, 1 << 20).unwrap(), oracle.bytes(*file, all));
            }
        }

        let left = oracle.left();
        assert_eq!(tree.durable(), left, "seed {seed}: {:#?}", oracle.0);
        let was = tree.lose(Torn::Nothing, &mut random);
        lost += u32::from(was.bytes + was.names > 0);
        assert_eq!(tree.live(), left, "seed {seed}");
        assert_eq!(tree.durable(), left, "seed {seed}");
        assert_eq!(tree.lose(Torn::Nothing, &mut random), Default::default(), "nothing twice");
    }

    assert!(lost > 1200, "{lost} of 1500 had something to lose");
}

/// Returns a tree with one file: 20,000 synced bytes of 1, overwritten by 30,000 unsynced bytes of 2.
fn half_written() -> Tree {
    let mut tree = tree(Promises::Posix);
    let file = tree.create(2, "a", 0o644).unwrap();
    tree.write(file, 0, &[1; 20_000]).unwrap();
    tree.sync_file(file).unwrap();
    tree.sync_directory(2).unwrap();
    tree.write(file, 0, &[2; 30_000]).unwrap();
    tree
}

#[test]
fn a_torn_write_is_cut_between_sectors_or_pages() {
    for (torn, unit) in [(Torn::Sectors, 512), (Torn::Pages, 4096), (Torn::Subset, 512)] {
        let mut prefixes = 0;
        let mut sizes = std::collections::BTreeSet::new();
        for seed in 0..200 {
            let mut tree = half_written();
            let lost = tree.lose(torn, &mut Random::new(seed, 1));
            let bytes = tree.read(4, 0, 1 << 20).unwrap();
            assert!(lost.bytes + lost.torn_bytes == 30_000, "{lost:?}");
            assert!((20_000..=30_000).contains(&bytes.len()));
            for unit in bytes.chunks(unit) {
                let old = unit.iter().filter(|byte| **byte < 2).count();
                // Each unit is entirely old or entirely new, even the unit that contains the end of the synced file.
                assert!(old == 0 || old == unit.len(), "{torn:?}: {unit:?}");
            }

            let cut = bytes.iter().position(|byte| *byte < 2).unwrap_or(bytes.len());
            prefixes += u32::from(!bytes[cut..].contains(&2));
            sizes.insert(cut);
        }

        // Only a subset may keep new data after a gap.
        let all = torn != Torn::Subset;
        assert_eq!(prefixes == 200, all, "{torn:?}: {prefixes}");
        assert!(sizes.len() >= 5, "{torn:?}: {sizes:?}");
    }
}

#[test]
fn after_a_failed_sync_the_new_bytes_are_in_memory_alone() {
    let mut tree = half_written();
    // Inode 4 is the file: 20,000 synced bytes of 1, overwritten by 30,000 unsynced bytes of 2.
    assert!(tree.has_news(4));
    tree.fail_sync(4).unwrap();
    assert!(!tree.has_news(4), "it counts as written");
    tree.sync_file(4).unwrap();
    assert_eq!(tree.read(4, 0, 30_000).unwrap(), [2; 30_000], "processes read what they wrote");
    let left = [vec![1; 20_000], vec![0; 10_000]].concat();

    let mut evicted = tree.clone();
    evicted.evict();
    assert_eq!(evicted.read(4, 0, 30_000).unwrap(), left);

    let lost = tree.lose(Torn::Subset, &mut Random::new(1, 1));
    assert_eq!((lost.bytes, lost.torn_bytes), (30_000, 0), "the failed sync has written nothing");
    assert_eq!(tree.read(4, 0, 30_000).unwrap(), left);
}

/// A write to a file, or a sync of the file.
#[derive(Clone, Copy, Debug)]
enum FileOperation {
    Write { offset: usize, value: u8, length: usize },
    Sync { fails: bool },
}

const PAGE: usize = 4096;
const PAGES: usize = 6;

/// Returns the content of the file after these steps, as processes see it.
fn written(steps: &[FileOperation]) -> Vec<u8> {
    let mut bytes = vec![0; PAGES * PAGE];
    for step in steps {
        if let FileOperation::Write { offset, value, length } = *step {
            bytes[offset..offset + length].fill(value);
        }
    }
    bytes
}

/// Returns the number of steps up to the last sync that persisted this page. Only the first sync after a write to the
/// page can persist it, and only if that sync succeeds.
fn on_disk(steps: &[FileOperation], page: usize) -> usize {
    let mut is_dirty = false;
    let mut last = 0;
    for (place, step) in steps.iter().enumerate() {
        match *step {
            FileOperation::Write { offset, length, .. } => {
                is_dirty |= offset < (page + 1) * PAGE && offset + length > page * PAGE;
            }
            FileOperation::Sync { fails } => {
                if is_dirty && !fails {
                    last = place + 1;
                }
                is_dirty = false;
            }
        }
    }
    last
}

#[test]
fn a_page_is_on_the_disk_if_the_first_sync_after_a_write_succeeded() {
    let mut stale = 0;
    for seed in 0..400 {
        let mut random = Random::new(seed, 1);
        let mut tree = tree(Promises::Posix);
        let file = tree.create(2, "a", 0o644).unwrap();
        tree.resize(file, (PAGES * PAGE) as u64).unwrap();
        tree.sync_file(file).unwrap();
        tree.sync_directory(2).unwrap();

        let mut steps = Vec::new();
        for value in 1..=30 {
            let length = 1 + random.below(2 * PAGE as u64) as usize;
            let offset = random.below((PAGES * PAGE - length) as u64) as usize;
            let step = match random.below(4) {
                0 => FileOperation::Sync { fails: true },
                1 => FileOperation::Sync { fails: false },
                _ => FileOperation::Write { offset, value, length },
            };
            steps.push(step);
            match step {
                FileOperation::Write { .. } => {
                    tree.write(file, offset as u64, &vec![value; length])
                }
                FileOperation::Sync { fails: true } => tree.fail_sync(file),
                FileOperation::Sync { fails: false } => tree.sync_file(file),
            }
            .unwrap();
        }

        let page = |bytes: Vec<u8>, page: usize| bytes[page * PAGE..][..PAGE].to_vec();
        let all = written(&steps);
        assert_eq!(tree.read(file, 0, PAGES * PAGE).unwrap(), all, "seed {seed}: {steps:?}");

        // After this sync, the disk has all pages except for those that a failed sync has marked as clean.
        tree.sync_file(file).unwrap();
        steps.push(FileOperation::Sync { fails: false });
        let synced: Vec<u8> =
            (0..PAGES).flat_map(|n| page(written(&steps[..on_disk(&steps, n)]), n)).collect();
        stale += u32::from(synced != all);

        let mut evicted = tree.clone();
        evicted.evict();
        assert_eq!(evicted.read(file, 0, PAGES * PAGE).unwrap(), synced, "seed {seed}: {steps:?}");
        tree.lose(Torn::Nothing, &mut random);
        assert_eq!(tree.read(file, 0, PAGES * PAGE).unwrap(), synced, "seed {seed}: {steps:?}");
    }

    assert!(stale > 200, "{stale} of 400 kept something in memory alone");
}

/// Returns everything that `0/a` can hold after these steps and a power loss, with how often in 1,000 losses. It holds a
/// synced `old` before.
fn outcomes(promises: Promises, steps: impl Fn(&mut Tree, u64)) -> BTreeMap<String, u32> {
    let mut tree = tree(promises);
    let file = tree.create(2, "a", 0o644).unwrap();
    tree.write(file, 0, b"old").unwrap();
    tree.sync_all();
    steps(&mut tree, file);
    let mut outcomes = BTreeMap::new();
    for seed in 0..1000 {
        let mut tree = tree.clone();
        let torn = [Torn::Nothing, Torn::Sectors, Torn::Pages, Torn::Subset];
        tree.lose(torn[seed % 4], &mut Random::new(seed as u64, 1));
        let bytes =
            tree.lookup(2, "a").map_or(b"gone".to_vec(), |file| tree.read(file, 0, 99).unwrap());
        *outcomes.entry(String::from_utf8(bytes).unwrap().replace('\0', "0")).or_default() += 1;
    }
    outcomes
}

/// Asserts that exactly these outcomes occur, and none of them rarely.
#[track_caller]
fn assert_outcomes(promises: Promises, expected: &[&str], steps: impl Fn(&mut Tree, u64)) {
    let found = outcomes(promises, steps);
    assert!(
        found.keys().eq(expected) && found.values().all(|count| *count >= 30),
        "{promises:?}: {found:?}"
    );
}

fn write_new_file(tree: &mut Tree) -> u64 {
    let new = tree.create(2, "b", 0o644).unwrap();
    tree.write(new, 0, b"newer").unwrap();
    new
}

#[test]
fn a_file_that_is_rewritten_in_place_may_be_left_empty() {
    for promises in [Promises::Posix, Promises::Ext4] {
        let rewrite = |tree: &mut Tree, file| {
            tree.resize(file, 0).unwrap();
            tree.write(file, 0, b"newer").unwrap();
            tree.close(file);
        };

        // The truncation, the new length and the data may each be the last to survive.
        assert_outcomes(promises, &["", "00000", "newer", "old"], rewrite);
        assert_outcomes(promises, &["newer"], |tree, file| {
            rewrite(tree, file);
            tree.sync_data(file).unwrap();
        });
    }
}

/// Real ext4 leaves this: the page that has its block counts at once, and the next one only when it is written.
#[test]
fn the_length_of_a_file_may_stop_in_the_middle_of_a_write() {
    let mut tree = tree(Promises::Ext4);
    let file = write_new_file(&mut tree);
    tree.sync_all();
    tree.write(file, 5, &[1; 6000]).unwrap();

    let has_one_page_without_data = |seed| {
        let mut tree = tree.clone();
        tree.lose(Torn::Pages, &mut Random::new(seed, 1));
        tree.read(file, 5, 6000).unwrap() == [0; 4091]
    };
    assert!((0..1000).any(has_one_page_without_data));
}

#[test]
fn a_rename_may_survive_without_the_data_unless_that_was_synced_first() {
    let replace = |tree: &mut Tree| tree.rename((2, "b"), (2, "a")).unwrap();
    let unsynced = |tree: &mut Tree, _| {
        write_new_file(tree);
        replace(tree);
        tree.sync_directory(2).unwrap();
    };

    // ext4 starts to write a file that replaces another one, so that file is never empty.
    assert_outcomes(Promises::Posix, &["", "00000", "newer"], unsynced);
    assert_outcomes(Promises::Ext4, &["00000", "newer"], unsynced);

    for promises in [Promises::Posix, Promises::Ext4] {
        assert_outcomes(promises, &["newer", "old"], |tree, _| {
            let new = write_new_file(tree);
            tree.sync_file(new).unwrap();
            replace(tree);
        });
    }
}

#[test]
fn only_ext4_keeps_the_order_of_different_names() {
    for (promises, is_ordered) in [(Promises::Posix, false), (Promises::Ext4, true)] {
        let mut tree = tree(promises);
        tree.create(2, "a", 0o644).unwrap();
        tree.create(2, "b", 0o644).unwrap();
        let has_only_the_second = |seed| {
            let mut tree = tree.clone();
            tree.lose(Torn::Pages, &mut Random::new(seed, 1));
            tree.lookup(2, "a").is_err() && tree.lookup(2, "b").is_ok()
        };
        assert_eq!((0..200).any(has_only_the_second), !is_ordered);
    }
}

#[test]
fn a_sync_on_ext4_commits_a_rename_only_if_its_inode_changed_with_it_or_later() {
    let rename = |tree: &mut Tree| tree.rename((2, "a"), (2, "c")).unwrap();
    assert_outcomes(Promises::Ext4, &["gone"], |tree, file| {
        rename(tree);
        tree.sync_file(file).unwrap();
    });
    assert_outcomes(Promises::Ext4, &["gone", "old"], |tree, file| {
        rename(tree);
        tree.write(file, 0, b"old").unwrap();
        tree.sync_data(file).unwrap();
        tree.sync_directory(3).unwrap();
    });
    assert_outcomes(Promises::Ext4, &["gone"], |tree, file| {
        rename(tree);
        tree.write(file, 3, b"er").unwrap();
        tree.sync_data(file).unwrap();
    });
}

/// Files only move here, and each is synced, so every one must have exactly one name afterwards.
#[test]
fn no_power_loss_drops_or_doubles_a_file_that_was_moved() {
    for seed in 0..2000 {
        let mut random = Random::new(seed, 1);
        let mut tree = tree(if seed % 2 == 0 { Promises::Posix } else { Promises::Ext4 });
        let mut files = [(2, "a".to_owned()), (3, "b".to_owned())];
        let made = files.clone().map(|(at, name)| tree.create(at, &name, 0o644).unwrap());
        tree.sync_all();

        let mut directories = vec![2, 3];
        for step in 0..8 {
            let to = directories[random.below(directories.len() as u64) as usize];
            let name = step.to_string();
            if random.chance(25) {
                directories.push(tree.make_directory(to, &name, 0o755).unwrap());
            } else {
                let file = &mut files[random.below(2) as usize];
                tree.rename((file.0, &file.1), (to, &name)).unwrap();
                *file = (to, name);
            }
        }

        tree.lose(Torn::Subset, &mut random);
        let mut next = vec![ROOT];
        let mut found = Vec::new();
        while let Some(inode) = next.pop() {
            match tree.entries(inode) {
                Ok(entries) => next.extend(entries.into_iter().map(|(_, inode)| inode)),
                Err(_) => found.push(inode),
            }
        }
        found.sort_unstable();
        assert_eq!(found, made, "seed {seed}");
    }
}

#[test]
fn a_removed_file_takes_no_space_although_it_may_come_back() {
    let mut tree = tree(Promises::Ext4);
    let file = write_new_file(&mut tree);
    tree.unlink(2, "b").unwrap();
    tree.sweep(|_| false);
    assert_eq!(tree.taken(), 0);

    let is_back = |seed| {
        let mut tree = tree.clone();
        tree.lose(Torn::Pages, &mut Random::new(seed, 1));
        tree.lookup(2, "b") == Ok(file) && tree.taken() == 4096
    };
    assert!((0..200).any(is_back));
}

#[test]
fn a_sync_keeps_every_earlier_name_where_that_is_promised() {
    for (promises, kept) in [(Promises::Posix, false), (Promises::Ext4, true)] {
        for syncs_file in [true, false] {
            let mut tree = Tree::new(promises, 1 << 30);
            let outer = tree.make_directory(ROOT, "outer", 0o755).unwrap();
            let beside = tree.make_directory(outer, "beside", 0o755).unwrap();
            let inner = tree.make_directory(outer, "inner", 0o755).unwrap();
            let file = tree.create(inner, "file", 0o644).unwrap();
            let synced = if syncs_file { tree.sync_file(file) } else { tree.sync_directory(inner) };
            synced.unwrap();

            tree.lose(Torn::Nothing, &mut Random::new(1, 1));
            assert_eq!(tree.lookup(ROOT, "outer").is_ok(), kept);
            assert_eq!(tree.lookup(outer, "inner").is_ok_and(|found| found == inner), kept);
            assert_eq!(tree.lookup(outer, "beside").is_ok_and(|found| found == beside), kept);
        }
    }
}

#[test]
fn a_full_disk_takes_what_has_its_place() {
    let mut tree = Tree::new(Promises::Posix, 3 * 4096);
    let file = tree.create(ROOT, "a", 0o644).unwrap();
    tree.allocate(file, (0, 8192), false).unwrap();
    tree.fill(true);
    assert_eq!(
        tree.write(file, 8000, &[1; 200]),
        Err(Errno::ENOSPC),
        "the write ends beyond the two allocated pages"
    );
    assert_eq!(tree.read(file, 8000, 500).unwrap(), [0; 192], "nothing of it was written");
    assert_eq!(tree.write(file, 0, &[1; 8192]), Ok(()), "both pages are allocated");
    tree.resize(file, 4096).unwrap();
    assert_eq!(tree.write(file, 4096, &[1; 10]), Ok(()), "what was given back can be taken");

    tree.fill(false);
    assert_eq!(tree.allocate(file, (4096, 8192), true), Ok(()));
    assert_eq!(tree.attributes(file).unwrap().size, 4106, "the allocation keeps the size");
    assert_eq!(tree.write(file, 12_288, &[1]), Err(Errno::ENOSPC), "the whole of it is taken");
}

#[test]
fn a_page_never_goes_back_to_before_the_sync_of_its_range() {
    let mut lost = 0;
    for seed in 0..2000 {
        let mut random = Random::new(seed, 1);
        let mut tree = tree(if seed % 2 == 0 { Promises::Posix } else { Promises::Ext4 });
        let file = tree.create(2, "a", 0o644).unwrap();
        tree.sync_all();

        let mut synced = [0; PAGES];
        let mut latest = [0; PAGES];
        for value in 1..20 {
            let page = random.below(PAGES as u64) as usize;
            tree.write(file, (page * PAGE) as u64, &[value]).unwrap();
            latest[page] = value;
            if random.chance(30) {
                tree.sync_range(file, ((page * PAGE) as u64, 1)).unwrap();
                synced[page] = value;
            }
        }

        let torn = if seed % 3 == 0 { Torn::Nothing } else { Torn::Subset };
        lost += tree.lose(torn, &mut random).bytes;
        for page in 0..PAGES {
            let left = tree.read(file, (page * PAGE) as u64, 1).unwrap().pop().unwrap_or(0);
            let most = if torn == Torn::Nothing { synced[page] } else { latest[page] };
            assert!((synced[page]..=most).contains(&left), "seed {seed}, page {page}");
        }
    }

    assert!(lost > 2000, "{lost}");
}

#[test]
fn a_sweep_frees_what_has_no_name_and_changes_no_outcome() {
    for seed in 0..500 {
        let mut random = Random::new(seed, 1);
        let mut swept = tree(if seed % 2 == 0 { Promises::Posix } else { Promises::Ext4 });
        let mut unswept = swept.clone();
        let named = |tree: &Tree| [2, 3].map(|at| tree.entries(at).unwrap()).concat();

        for _ in 0..100 {
            let action = draw(&mut random);
            if act(&mut swept, action).is_ok() {
                act(&mut unswept, action).unwrap();
            }
            swept.sweep(|_| false);
            let spaces =
                named(&swept).into_iter().map(|(_, file)| swept.attributes(file).unwrap().taken);
            assert_eq!(swept.taken(), spaces.sum::<u64>(), "seed {seed}");
        }

        assert!(swept.durable() == unswept.durable(), "seed {seed}");
        swept.sync_all();
        swept.sweep(|_| false);
        assert_eq!(
            (4..104).filter(|file| swept.attributes(*file).is_ok()).count(),
            named(&swept).len(),
            "only the files with a name are left"
        );
    }
}
