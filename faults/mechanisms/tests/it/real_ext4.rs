//! Cuts off random sequences of file operations on a real ext4 image, and looks for each outcome among those of the model.
//!
//! The shutdown ioctl stops the file system without a last commit, and the next mount replays the journal. Between the
//! operations, the real side also gets commits and writebacks of which the model hears nothing. `EXT4_SEQUENCES` sets the
//! number of sequences.
//!
//! Two more tests run one program on the image and on a mounted model, and compare what it prints.
//!
//! On Linux 7.3, a write, a rename and an fsync of the directory left a file of zeros in 7 of 12
//! trials, and in none if 50 ms passed before the fsync.

use crate::mounted_disk::{Mounted, python_in, with_mounts};
use faults::Random;
use faults::disk::{DiskCommand, Promises, Torn};
use mechanisms::disk::Image;
use mechanisms::disk::model::{ROOT, Tree};
use nix::errno::Errno;
use nix::libc;
use std::fs::{self, File};
use std::io::Write;
use std::os::fd::AsRawFd;
use std::os::unix::fs::{FileExt, MetadataExt, OpenOptionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;

/// The first two files exist at the start, and so does the directory `d`.
const FILES: [&str; 4] = ["a", "d/b", "c", "e/f"];
const DIRECTORIES: [&str; 3] = ["", "d", "e"];
/// How many power losses of the model to try for one real outcome. Under POSIX, each file loses its data on its own, so
/// one outcome of three files can be as rare as one in millions.
const ATTEMPTS: u64 = 50_000_000;

/// An operation. Each one opens and closes its file.
#[derive(Clone, Copy, Debug)]
enum FileOperation {
    /// Creates the file if it is missing. Without an offset, it appends.
    Write {
        file: &'static str,
        truncates: bool,
        offset: Option<u64>,
        length: usize,
        value: u8,
    },
    /// Writes a value with `O_DSYNC`, at an offset and with a length.
    SyncWrite(&'static str, u8, u64, usize),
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

fn draw(random: &mut Random, value: u8) -> FileOperation {
    let mut pick = |names: &[&'static str]| names[random.below(names.len() as u64) as usize];
    let file = pick(&FILES);
    let other = pick(&FILES);
    let directory = pick(&DIRECTORIES);

    let longest = if random.chance(30) { 6000 } else { 300 };
    let place = random.below(9000);
    let length = 1 + random.below(longest) as usize;

    let write = |truncates, offset| FileOperation::Write { file, truncates, offset, length, value };
    let steps = [
        (14, write(false, None)),
        (10, write(false, Some(place))),
        (10, write(true, None)),
        (8, FileOperation::SyncWrite(file, value, place, length)),
        (6, FileOperation::Resize(file, place)),
        (3, FileOperation::Allocate(file, 1 + place)),
        (14, FileOperation::Rename(file, other)),
        (5, FileOperation::Unlink(file)),
        (4, FileOperation::MakeDirectory),
        (5, FileOperation::Fsync(file)),
        (4, FileOperation::Fsync(directory)),
        (5, FileOperation::Fdatasync(file)),
        (1, FileOperation::Syncfs),
        (9, FileOperation::UnaskedCommit),
        (10, FileOperation::UnaskedWriteback { file, waits: random.chance(70) }),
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

fn play_in_model(tree: &mut Tree, step: FileOperation) -> Result<(), Errno> {
    match step {
        FileOperation::Write { file, truncates, offset, length, value } => {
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
        FileOperation::SyncWrite(file, value, offset, length) => {
            let inode = find(tree, file)?;
            tree.write(inode, offset, &vec![value; length])?;
            tree.sync_range(inode, (offset, length as u64))
        }
        FileOperation::Resize(file, size) => {
            let inode = find(tree, file)?;
            tree.resize(inode, size).map(|()| tree.close(inode))
        }
        FileOperation::Allocate(file, length) => {
            let inode = find(tree, file)?;
            tree.allocate(inode, (tree.attributes(inode)?.size, length), false)
        }
        FileOperation::Rename(from, to) => tree.rename(place(tree, from)?, place(tree, to)?),
        FileOperation::Unlink(file) => {
            place(tree, file).and_then(|(at, name)| tree.unlink(at, name))
        }
        FileOperation::MakeDirectory => tree.make_directory(ROOT, "e", 0o755).map(drop),
        FileOperation::Fsync(path) if DIRECTORIES.contains(&path) => {
            tree.sync_directory(find(tree, path)?)
        }
        FileOperation::Fsync(file) => tree.sync_file(find(tree, file)?),
        FileOperation::Fdatasync(file) => tree.sync_data(find(tree, file)?),
        FileOperation::Syncfs => {
            tree.sync_all();
            Ok(())
        }
        FileOperation::UnaskedCommit => Ok(()),
        FileOperation::UnaskedWriteback { file, .. } => find(tree, file).map(drop),
    }
}

fn play_on_ext4(root: &Path, step: FileOperation) -> std::io::Result<()> {
    let open = |file| File::options().write(true).open(root.join(file));
    match step {
        FileOperation::Write { file, truncates, offset, length, value } => {
            let file = File::options()
                .write(true)
                .create(true)
                .truncate(truncates)
                .open(root.join(file))?;
            file.write_all_at(&vec![value; length], offset.unwrap_or(file.metadata()?.len()))
        }
        FileOperation::SyncWrite(file, value, offset, length) => {
            let file =
                File::options().write(true).custom_flags(libc::O_DSYNC).open(root.join(file))?;
            file.write_all_at(&vec![value; length], offset)
        }
        FileOperation::Resize(file, size) => open(file)?.set_len(size),
        FileOperation::Allocate(file, length) => {
            let file = open(file)?;
            Ok(nix::fcntl::posix_fallocate(
                &file,
                file.metadata()?.len().cast_signed(),
                length.cast_signed(),
            )?)
        }
        FileOperation::Rename(from, to) => fs::rename(root.join(from), root.join(to)),
        FileOperation::Unlink(file) => fs::remove_file(root.join(file)),
        FileOperation::MakeDirectory => fs::create_dir(root.join("e")),
        FileOperation::Fsync(path) => File::open(root.join(path))?.sync_all(),
        FileOperation::Fdatasync(file) => open(file)?.sync_data(),
        FileOperation::Syncfs => Ok(nix::unistd::syncfs(File::open(root)?)?),
        FileOperation::UnaskedCommit => {
            let other = root.with_file_name("other");
            File::create(&other)?.sync_all()?;
            fs::remove_file(other)
        }
        FileOperation::UnaskedWriteback { file, waits } => {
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
fn play(root: &Path, seed: u64) -> (Vec<FileOperation>, [Tree; 2]) {
    let mut trees = [Promises::Ext4, Promises::Posix].map(|promises| Tree::new(promises, 1 << 30));
    fs::create_dir_all(root.join("d")).unwrap();
    for tree in &mut trees {
        tree.make_directory(ROOT, "d", 0o755).unwrap();
    }

    let first = |file, length| FileOperation::Write {
        file,
        truncates: false,
        offset: None,
        length,
        value: 99,
    };
    let mut steps = vec![first(FILES[0], 5000), first(FILES[1], 100), FileOperation::Syncfs];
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

fn with_ext4(test: impl FnOnce(Ext4) + Send + 'static) {
    with_mounts(|| match Ext4::new() {
        Ok(disk) => test(disk),
        Err(why) => {
            let needs = "an ext4 image needs mkfs.ext4 and a loop device";
            let mut output = std::io::stderr();
            writeln!(output, "skipped [root]: {needs}: {why}").unwrap();
        }
    });
}

#[test]
fn both_models_can_leave_whatever_real_ext4_leaves() {
    with_ext4(|disk| {
        let sequences = std::env::var("EXT4_SEQUENCES").map_or(20, |count| count.parse().unwrap());
        let mut between = 0;
        let mut most = 0;
        let mut missing = Vec::new();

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

/// Evaluates each line, and prints its value or its error.
const EVALUATOR: &str = "
from os import *
libc, MIB = ctypes.CDLL(None, use_errno=True), 1 << 20
def call(name: str, *values: object) -> int:
    wide = [ctypes.c_long(one) if isinstance(one, int) else one for one in values]
    return getattr(libc, name)(*wide) and ctypes.get_errno()
for line in sys.argv[1].strip().splitlines():
    try:
        print(line, '->', eval(line))
    except OSError as error:
        print(line, '->', error.strerror)
";

fn evaluate(folder: &Path, lines: &str) -> String {
    let output = python_in(folder, EVALUATOR).arg(lines).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

const CALLS: &str = "
mkdir('d'), mkdir('d/e'), mkdir('f'), stat('d').st_nlink, system('ls -a d | grep -qFx ..')
call('renameat2', -100, b'd/e', -100, b'f/e', 1), stat('d').st_nlink, stat('f').st_nlink
mkfifo('d/p'), call('renameat2', -100, b'd/p', -100, b'f/e', 2), stat('d').st_nlink, stat('f').st_nlink
(d := open('d/p', 0)), rmdir('d/p'), fstat(d).st_nlink, stat('d').st_nlink
link('f/e', 'pipe'), stat('pipe').st_nlink, stat('pipe').st_mode
socket.socket(socket.AF_UNIX).bind('socket'), stat('socket').st_nlink, stat('socket').st_mode
mknod('device', 0o20600, makedev(240, 3)), stat('device').st_rdev
(a := open('a', O_CREAT | O_RDWR)), rename('pipe', 'a'), fstat(a).st_nlink, write(a, b'x'), pread(a, 9, 0)
(t := open('.', O_TMPFILE | O_RDWR, 0o600)), write(t, b'x'), fstat(t).st_nlink
call('linkat', t, b'', -100, b't', 0x1000), fstat(t).st_nlink, stat('t').st_size
call('linkat', open('.', O_TMPFILE | O_RDWR | O_EXCL), b'', -100, b'u', 0x1000)
setxattr(t, 'user.a', b'1' * 300), setxattr('d', 'user.b', b''), getxattr(t, 'user.a'), 'user.b' in listxattr('d')
setxattr(t, 'user.a', b'2', XATTR_CREATE)
setxattr(t, 'user.b', b'2', XATTR_REPLACE)
setxattr(t, 'user.b', bytes(9000))
setxattr(t, 'other.b', b'2')
getxattr(t, 'other.b')
removexattr(t, 'other.b')
setxattr(t, 'user.', b'2')
setxattr('f', 'user.b', bytes(4041))
setxattr('f', 'user.b', bytes(4040))
removexattr(t, 'user.a'), getxattr(t, 'user.a')
ftruncate(t, 1 << 40), pwrite(t, b'y', 8 * MIB), fsync(t), fstat(t).st_blocks
lseek(t, 0, SEEK_HOLE), lseek(t, 4 * MIB, SEEK_DATA), lseek(t, 16 * MIB, SEEK_HOLE)
lseek(t, 16 * MIB, SEEK_DATA)
(m := mmap.mmap(t, 4096, offset=32 * MIB)).write(b'z'), lseek(t, 32 * MIB, SEEK_DATA), m.close()
ftruncate(t, 1 << 50)
ftruncate(t, 9000), call('fallocate', t, 1, 0, MIB), fstat(t).st_size, fstat(t).st_blocks
ftruncate(t, 9000), fstat(t).st_blocks, call('fallocate', t, 3, 4096, 4096), fstat(t).st_blocks
call('fallocate', t, 16, 0, 10000), fstat(t).st_size, pread(t, 1, 0), call('sync_file_range', t, 0, 0, 7)
fcntl.flock(t, fcntl.LOCK_EX), fcntl.flock(open('t', 0), fcntl.LOCK_SH | fcntl.LOCK_NB)
len(fcntl.ioctl(t, 0x80086601, bytes(8))), len(fcntl.ioctl(t, 0x80087601, bytes(8))), isatty(t)
utime(t, (1, 2)), stat('t').st_atime, stat('t').st_mtime, stat('t').st_ctime > 2
stat('x' * 256)
chmod(t, 0o6750), chown(t, 1, 2), stat('t').st_mode
chown('d', 1, 2), chmod('d', 0o2755), mkdir('d/g'), stat('d/g').st_gid, stat('d/g').st_mode
setuid(78), open('t', 0)
";

#[test]
fn a_mounted_disk_answers_calls_as_real_ext4_does() {
    with_ext4(|disk| {
        let mounted = Mounted::with(Promises::Ext4, |mount, _| mount);
        let [ours, real] = [&mounted.path(""), &disk.mount_point].map(|root| evaluate(root, CALLS));
        ours.lines().zip(real.lines()).for_each(|(ours, real)| assert_eq!(ours, real));
    });
}

/// Each file gets two changes that no large page holds both of. Only the one at 4 MiB is synced.
const BEFORE_LOSS: &str = "
(f := [open(name, O_CREAT | O_RDWR) for name in 'abcde'])
[(pwrite(one, b'o', 0), pwrite(one, b'o', 4 * MIB), ftruncate(one, 5 * MIB), fsync(one)) for one in f]
(t := open('.', O_TMPFILE | O_RDWR)), write(t, b'n'), call('linkat', t, b'', -100, b't', 0x1000)
setxattr(t, 'user.a', b'n'), fsync(t), [pwrite(one, b'u', 0) for one in f]
pwrite(open('a', O_WRONLY | O_DSYNC), b'n', 4 * MIB)
pwrite(open('b', O_WRONLY | O_SYNC), b'n' * (MIB + 9), 4 * MIB)
pwritev(f[2], [b'n'], 4 * MIB, RWF_DSYNC)
(m := mmap.mmap(f[3], 2 * MIB, offset=3 * MIB)).seek(MIB), m.write(b'n'), m.flush(MIB, 1)
(p := mmap.mmap(-1, 4096)).write(b'n'), pwrite(open('e', O_WRONLY | O_DIRECT | O_DSYNC), p, 4 * MIB)
setxattr(t, 'user.a', b'u')
";
const AFTER_LOSS: &str = "
[(pread(open(name, 0), 1, 0), pread(open(name, 0), 1, 4 * MIB), stat(name).st_size) for name in 'abcdet']
getxattr('t', 'user.a'), stat('t').st_nlink
";

#[test]
fn a_sync_of_a_range_keeps_what_it_keeps_on_real_ext4() {
    with_ext4(|disk| {
        // Either side may keep more on a busy machine, so there are several attempts.
        let attempt = |number: u32| {
            let mut mounted = Mounted::with(Promises::Ext4, |mount, _| mount);
            let roots = [mounted.path(""), disk.mount_point.join(number.to_string())];
            fs::create_dir(&roots[1]).unwrap();
            assert_eq!(evaluate(&roots[0], BEFORE_LOSS), evaluate(&roots[1], BEFORE_LOSS));
            disk.cut_power();
            mounted.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 }).unwrap();
            let [ours, real] = roots.map(|root| evaluate(&root, AFTER_LOSS));
            println!("ours: {ours}real: {real}");
            ours == real && !real.contains("b'u'")
        };
        assert!((0..5).any(attempt));
    });
}
