//! Cuts off random sequences of file operations on a real ext4 image, and looks for each outcome among those of the model.
//!
//! The shutdown ioctl stops the file system without a last commit, and the next mount replays the journal. Between the
//! operations, the real side also gets commits and writebacks of which the model hears nothing. `EXT4_SEQUENCES` sets the
//! number of sequences.

use crate::mounted_disk::with_mounts;
use faults::Random;
use faults::disk::model::{ROOT, Tree};
use faults::disk::{Image, Promises, Torn};
use nix::errno::Errno;
use nix::libc;
use std::fs::{self, File};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The first two files exist at the start, and so does the directory `d`.
const FILES: [&str; 4] = ["a", "d/b", "c", "e/f"];
const DIRECTORIES: [&str; 3] = ["", "d", "e"];
/// How many power losses of the model to try for one real outcome.
const ATTEMPTS: u64 = 3_000_000;

/// An operation. Each one opens and closes its file.
#[derive(Clone, Copy, Debug)]
enum Step {
    /// Creates the file if it is missing. Without an offset, it appends.
    Write {
        file: &'static str,
        truncates: bool,
        offset: Option<u64>,
        length: usize,
        value: u8,
    },
    Resize(&'static str, u64),
    /// Preallocates this many bytes at the end.
    Allocate(&'static str, u64),
    Rename(&'static str, &'static str),
    Unlink(&'static str),
    MakeDirectory,
    Fsync(&'static str),
    Fdatasync(&'static str),
    Syncfs,
    UnaskedCommit,
    UnaskedWriteback {
        file: &'static str,
        waits: bool,
    },
}

fn draw(random: &mut Random, value: u8) -> Step {
    let mut pick = |names: &[&'static str]| names[random.below(names.len() as u64) as usize];
    let (file, other, directory) = (pick(&FILES), pick(&FILES), pick(&DIRECTORIES));
    let (longest, place) = (if random.chance(30) { 6000 } else { 300 }, random.below(9000));
    let length = 1 + random.below(longest) as usize;
    let write = |truncates, offset| Step::Write { file, truncates, offset, length, value };
    let steps = [
        (14, write(false, None)),
        (10, write(false, Some(place))),
        (10, write(true, None)),
        (6, Step::Resize(file, place)),
        (3, Step::Allocate(file, 1 + place)),
        (14, Step::Rename(file, other)),
        (5, Step::Unlink(file)),
        (4, Step::MakeDirectory),
        (5, Step::Fsync(file)),
        (4, Step::Fsync(directory)),
        (5, Step::Fdatasync(file)),
        (1, Step::Syncfs),
        (9, Step::UnaskedCommit),
        (10, Step::UnaskedWriteback { file, waits: random.chance(70) }),
    ];
    random.weighted(&steps).unwrap()
}

fn find(tree: &Tree, path: &str) -> Result<u64, Errno> {
    path.split_terminator('/').try_fold(ROOT, |directory, name| tree.lookup(directory, name))
}

fn place<'a>(tree: &Tree, path: &'a str) -> Result<(u64, &'a str), Errno> {
    let (directory, name) = path.rsplit_once('/').unwrap_or(("", path));
    Ok((find(tree, directory)?, name))
}

fn play_in_model(tree: &mut Tree, step: Step) -> Result<(), Errno> {
    match step {
        Step::Write { file, truncates, offset, length, value } => {
            let (directory, name) = place(tree, file)?;
            let inode = match tree.lookup(directory, name) {
                Ok(inode) if truncates => tree.resize(inode, 0).map(|()| inode)?,
                Ok(inode) => inode,
                Err(_) => tree.create(directory, name, 0o644)?,
            };
            tree.write(
                inode,
                offset.unwrap_or(tree.attributes(inode)?.size),
                &vec![value; length],
            )?;
            tree.close(inode);
            Ok(())
        }
        Step::Resize(file, size) => {
            let inode = find(tree, file)?;
            tree.resize(inode, size).map(|()| tree.close(inode))
        }
        Step::Allocate(file, length) => {
            let inode = find(tree, file)?;
            tree.allocate(inode, (tree.attributes(inode)?.size, length), false)
        }
        Step::Rename(from, to) => tree.rename(place(tree, from)?, place(tree, to)?),
        Step::Unlink(file) => place(tree, file).and_then(|(at, name)| tree.unlink(at, name)),
        Step::MakeDirectory => tree.make_directory(ROOT, "e", 0o755).map(drop),
        Step::Fsync(path) if DIRECTORIES.contains(&path) => tree.sync_directory(find(tree, path)?),
        Step::Fsync(file) => tree.sync_file(find(tree, file)?),
        Step::Fdatasync(file) => tree.sync_data(find(tree, file)?),
        Step::Syncfs => {
            tree.sync_all();
            Ok(())
        }
        Step::UnaskedCommit => Ok(()),
        Step::UnaskedWriteback { file, .. } => find(tree, file).map(drop),
    }
}

fn play_on_ext4(root: &Path, step: Step) -> std::io::Result<()> {
    let open = |file| File::options().write(true).open(root.join(file));
    match step {
        Step::Write { file, truncates, offset, length, value } => {
            let file = File::options()
                .write(true)
                .create(true)
                .truncate(truncates)
                .open(root.join(file))?;
            file.write_all_at(&vec![value; length], offset.unwrap_or(file.metadata()?.len()))
        }
        Step::Resize(file, size) => open(file)?.set_len(size),
        Step::Allocate(file, length) => {
            let file = open(file)?;
            Ok(nix::fcntl::posix_fallocate(
                &file,
                file.metadata()?.len().cast_signed(),
                length.cast_signed(),
            )?)
        }
        Step::Rename(from, to) => fs::rename(root.join(from), root.join(to)),
        Step::Unlink(file) => fs::remove_file(root.join(file)),
        Step::MakeDirectory => fs::create_dir(root.join("e")),
        Step::Fsync(path) => File::open(root.join(path))?.sync_all(),
        Step::Fdatasync(file) => open(file)?.sync_data(),
        Step::Syncfs => Ok(nix::unistd::syncfs(File::open(root)?)?),
        Step::UnaskedCommit => {
            let other = root.with_file_name("other");
            File::create(&other)?.sync_all()?;
            fs::remove_file(other)
        }
        Step::UnaskedWriteback { file, waits } => {
            let wait = if waits { libc::SYNC_FILE_RANGE_WAIT_AFTER } else { 0 };
            // SAFETY: the arguments are plain numbers.
            let result = unsafe {
                libc::sync_file_range(
                    open(file)?.as_raw_fd(),
                    0,
                    0,
                    libc::SYNC_FILE_RANGE_WRITE | wait,
                )
            };
            Ok(Errno::result(result).map(drop)?)
        }
    }
}

/// An ext4 image with the default options, mounted in the namespace of this thread.
struct Ext4 {
    folder: tempfile::TempDir,
    mount_point: PathBuf,
}

impl Ext4 {
    fn new() -> Result<Self, String> {
        let folder = tempfile::tempdir().unwrap();
        let disk = Self { mount_point: folder.path().join("mounted"), folder };
        disk.run("truncate -s 32M image && mkdir mounted && PATH=$PATH:/usr/sbin:/sbin mkfs.ext4 -q -b 4096 image")?;
        disk.run("mount -o loop image mounted").map(|()| disk)
    }

    fn run(&self, script: &str) -> Result<(), String> {
        let output =
            Command::new("sh").args(["-c", script]).current_dir(&self.folder).output().unwrap();
        let error = String::from_utf8_lossy(&output.stderr).trim().to_owned();
        if output.status.success() { Ok(()) } else { Err(error) }
    }

    fn cut_power(&self) {
        const EXT4_IOC_SHUTDOWN: u32 = 0x8004_587d;
        const NO_LOG_FLUSH: u32 = 2;
        let root = File::open(&self.mount_point).unwrap();
        let outside = self.folder.path().metadata().unwrap().dev();
        assert_ne!(root.metadata().unwrap().dev(), outside, "only the image may be shut down");
        // SAFETY: the request reads one number.
        Errno::result(unsafe {
            libc::ioctl(root.as_raw_fd(), EXT4_IOC_SHUTDOWN as _, &NO_LOG_FLUSH)
        })
        .unwrap();
        drop(root);
        self.run("umount mounted && mount -o loop image mounted").unwrap();
    }
}

impl Drop for Ext4 {
    fn drop(&mut self) {
        let _ = self.run("umount mounted");
    }
}

/// Plays one sequence on both sides. Returns the steps and the two models.
fn play(root: &Path, seed: u64) -> (Vec<Step>, [Tree; 2]) {
    let mut trees = [Promises::Ext4, Promises::Posix].map(|promises| Tree::new(promises, 1 << 30));
    fs::create_dir_all(root.join("d")).unwrap();
    for tree in &mut trees {
        tree.make_directory(ROOT, "d", 0o755).unwrap();
    }
    let first =
        |file, length| Step::Write { file, truncates: false, offset: None, length, value: 99 };
    let mut steps = vec![first(FILES[0], 5000), first(FILES[1], 100), Step::Syncfs];
    let mut random = Random::new(seed, 1);
    steps.extend((1..=4 + random.below(11) as u8).map(|value| draw(&mut random, value)));
    steps.retain(|&step| {
        let is_done = play_on_ext4(root, step).is_ok();
        for tree in &mut trees {
            assert_eq!(play_in_model(tree, step).is_ok(), is_done, "seed {seed}: {step:?}");
        }
        is_done
    });
    (steps, trees)
}

/// Returns how many power losses of the model it took to leave this image.
fn attempts_until(tree: &Tree, real: &Image) -> Option<u64> {
    (1..=ATTEMPTS).find(|&attempt| {
        let torn = [Torn::Pages, Torn::Subset, Torn::Sectors][attempt as usize % 3];
        let mut tree = tree.clone();
        tree.lose(if attempt == 1 { Torn::Nothing } else { torn }, &mut Random::new(attempt, 1));
        tree.live() == *real
    })
}

/// Describes each file by its runs of equal bytes.
fn describe(root: &Path) -> String {
    let files = FILES.iter().filter_map(|file| Some((file, fs::read(root.join(file)).ok()?)));
    let runs =
        |bytes: Vec<u8>| Vec::from_iter(bytes.chunk_by(u8::eq).map(|run| (run[0], run.len())));
    format!("{:?}", Vec::from_iter(files.map(|(file, bytes)| (file, runs(bytes)))))
}

#[test]
fn both_models_can_leave_whatever_real_ext4_leaves() {
    with_mounts(|| {
        let say = |text: String| writeln!(std::io::stderr(), "{text}").unwrap();
        let disk = match Ext4::new() {
            Ok(disk) => disk,
            Err(why) => {
                return say(format!(
                    "skipped [root]: an ext4 image needs mkfs.ext4 and a loop device: {why}"
                ));
            }
        };
        let sequences = std::env::var("EXT4_SEQUENCES").map_or(20, |count| count.parse().unwrap());
        let (mut between, mut most, mut missing) = (0, 0, Vec::new());
        for seed in 0..sequences {
            let root = disk.mount_point.join("root");
            let (steps, trees) = play(&root, seed);
            disk.cut_power();
            let real = Image::of(&root).unwrap();
            between += u64::from(real != trees[0].durable() && real != trees[0].live());
            for (tree, name) in trees.iter().zip(["ext4", "posix"]) {
                match attempts_until(tree, &real) {
                    Some(attempts) => most = most.max(attempts),
                    None => missing
                        .push(format!("{name}, seed {seed}: {steps:?} left {}", describe(&root))),
                }
            }
            fs::remove_dir_all(root).unwrap();
            assert!(missing.len() < 5, "{missing:#?}");
        }
        assert!(missing.is_empty(), "{missing:#?}");
        println!(
            "{between} of {sequences} outcomes were neither the synced nor the latest state; the rarest took {most} attempts"
        );
    });
}
