//! Tests reads, writes and disk faults on a real mount.

use crate::lab::LIMIT;
use faults::disk::{DiskCommand, DiskReply, Promises, Sightings, Torn, WatchCommand};
use mechanisms::disk::mount::Mount;
use mechanisms::disk::namespace::{IdMaps, probe};
use mechanisms::disk::{Image, listener};
use nix::errno::Errno;
use std::fs::{self, File, OpenOptions};
use std::io::{BufRead, BufReader, Seek, SeekFrom, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::FileExt;
use std::os::unix::net::{UnixDatagram, UnixStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// A mount that only this thread can see, and the connection to its controller.
pub(crate) struct Mounted {
    place: tempfile::TempDir,
    line: BufReader<UnixStream>,
}

impl Mounted {
    fn new() -> Self {
        Self::with(Promises::Posix, |mount, _| mount)
    }

    pub(crate) fn with(promises: Promises, set_up: impl FnOnce(Mount, &Path) -> Mount) -> Self {
        let place = tempfile::tempdir().unwrap();
        let mount = set_up(Mount::new(place.path(), promises, 64 << 20).unwrap(), place.path());
        let (line, theirs) = UnixStream::pair().unwrap();
        std::thread::spawn(move || mount.serve(theirs));
        line.set_read_timeout(Some(LIMIT)).unwrap();
        let mut mounted = Self { place, line: BufReader::new(line) };
        mounted.hear().unwrap();
        mounted
    }

    fn hear(&mut self) -> Result<DiskReply, String> {
        let mut text = String::new();
        self.line.read_line(&mut text).unwrap();
        serde_json::from_str(&text).unwrap()
    }

    pub(crate) fn tell(&mut self, order: DiskCommand) -> Result<DiskReply, String> {
        writeln!(self.line.get_mut(), "{}", serde_json::to_string(&order).unwrap()).unwrap();
        self.hear()
    }

    pub(crate) fn path(&self, name: &str) -> PathBuf {
        self.place.path().join(name)
    }
}

impl Drop for Mounted {
    /// Heals the disk. Otherwise a test that fails while the disk hangs could never remove its folder.
    fn drop(&mut self) {
        drop(writeln!(self.line.get_mut(), "{}", serde_json::json!(DiskCommand::Heal)));
    }
}

/// Runs a test on a thread in its own mount namespace, or prints why it is skipped.
pub(crate) fn with_mounts(test: impl FnOnce() + Send + 'static) {
    // A child that another test has just forked would keep the files of this test open.
    if !crate::simulated_time::is_alone() {
        return;
    }
    let mut output = std::io::stderr().lock();
    if !nix::unistd::geteuid().is_root() {
        return writeln!(output, "skipped [root]: only root mounts from one thread of several")
            .unwrap();
    }
    if let Err(why) = probe() {
        return writeln!(output, "skipped: {why}").unwrap();
    }
    drop(output);
    let thread = std::thread::spawn(|| {
        IdMaps::new().enter().unwrap();
        test();
    });
    if let Err(panic) = thread.join() {
        std::panic::resume_unwind(panic);
    }
}

/// Kills a process, and waits until it has ended.
fn kill(child: &mut Child) {
    child.kill().unwrap();
    let deadline = Instant::now() + LIMIT;
    while child.try_wait().unwrap().is_none() {
        assert!(Instant::now() < deadline, "it still waits for its disk");
        std::thread::sleep(Duration::from_millis(5));
    }
}

fn sync(folder: &Path) {
    File::open(folder).unwrap().sync_all().unwrap();
}

#[test]
fn a_mounted_disk_loses_what_was_not_synced_and_a_process_reads_the_rest() {
    with_mounts(|| {
        let mut mounted = Mounted::new();
        let root = mounted.place.path().to_owned();
        fs::create_dir(mounted.path("sub")).unwrap();
        for (name, synced) in [("one", true), ("two", false), ("sub/three", true)] {
            let mut file = File::create(mounted.path(name)).unwrap();
            file.write_all(&[1; 10_000]).unwrap();
            file.sync_data().unwrap();
            file.seek(SeekFrom::Start(4000)).unwrap();
            file.write_all(&[2; 100]).unwrap();
            if synced {
                file.sync_all().unwrap();
            }
        }

        sync(&root);
        fs::rename(mounted.path("one"), mounted.path("renamed")).unwrap();
        File::create(mounted.path("never-named")).unwrap().sync_all().unwrap();
        OpenOptions::new().write(true).open(mounted.path("two")).unwrap().set_len(7).unwrap();

        // Before the power loss, processes see the unsynced changes too.
        assert_eq!(fs::read(mounted.path("two")).unwrap(), [1; 7]);
        let open = File::open(mounted.path("two")).unwrap();
        let early = mounted.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 });
        assert_eq!(early.unwrap_err(), "1 of its files are still open");
        drop(open);

        let answer = mounted.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 }).unwrap();
        let image = Image::of(&root).unwrap();
        assert_eq!(answer.digest, Some(image.digest()));

        let mut left = Image::default();
        let mut content = vec![1; 10_000];
        left.file("two".to_owned(), content.clone());
        content[4000..4100].fill(2);
        left.file("one".to_owned(), content);
        left.directory("sub".to_owned());
        assert_eq!(image, left, "the name in `sub` was not synced, nor the rename");
        let lost = answer.lost.unwrap();
        assert_eq!(
            (lost.bytes, lost.names),
            (9993, 4),
            "a cut, a name each, and the old one is back"
        );
        mounted.tell(DiskCommand::Keep).unwrap();
    });
}

#[test]
fn a_mounted_disk_fails_fills_slows_and_hangs_as_it_is_told() {
    with_mounts(|| {
        let mut mounted = Mounted::new();
        let mut file = File::create(mounted.path("a")).unwrap();
        sync(mounted.place.path());
        file.write_all(b"before").unwrap();
        file.sync_data().unwrap();

        mounted.tell(DiskCommand::FailSync).unwrap();
        // A sync without new data does not fail.
        file.sync_data().unwrap();
        file.write_all(b" lost").unwrap();
        assert_eq!(file.sync_data().unwrap_err().raw_os_error(), Some(Errno::EIO as i32));
        // The retry succeeds, but the data is only in memory.
        file.sync_data().unwrap();
        assert_eq!(fs::read(mounted.path("a")).unwrap(), b"before lost");
        mounted.tell(DiskCommand::Evict).unwrap();
        assert_eq!(fs::read(mounted.path("a")).unwrap(), b"before\0\0\0\0\0");

        mounted.tell(DiskCommand::Fill).unwrap();
        assert_eq!(
            file.write_all_at(b"BEFORE", 0).ok(),
            Some(()),
            "an overwrite needs no new space"
        );
        // The kernel may split a write. If a first part fitted, the rest would be refused twice.
        let full = file.write_all_at(&[1; 9000], 4096).unwrap_err();
        assert_eq!(full.raw_os_error(), Some(Errno::ENOSPC as i32));
        mounted.tell(DiskCommand::Heal).unwrap();
        file.write_all_at(&[1; 9000], 0).unwrap();

        mounted.tell(DiskCommand::Slow { ms: 150 }).unwrap();
        let begin = Instant::now();
        file.sync_data().unwrap();
        assert!(begin.elapsed() >= Duration::from_millis(150));

        mounted.tell(DiskCommand::Hang).unwrap();
        let hung = std::thread::spawn(move || {
            file.write_all_at(b"late", 0).unwrap();
            Instant::now()
        });
        while mounted.tell(DiskCommand::Look).unwrap().figures.held == 0 {
            std::thread::yield_now();
        }

        let healed = Instant::now();
        let answer = mounted.tell(DiskCommand::Heal).unwrap();
        assert!(hung.join().unwrap() >= healed, "it ended before the disk did");

        let figures = answer.figures;
        assert_eq!(
            (figures.failed_syncs, figures.slow_syncs, figures.held),
            (1, 1, 1),
            "each of these faults has met one call"
        );
        assert_eq!(
            (figures.refused, figures.overflowed),
            (1, 0),
            "one write was refused, and none went beyond the limit"
        );
    });
}

#[test]
fn a_process_on_a_hung_disk_can_be_killed() {
    with_mounts(|| {
        let mut mounted = Mounted::new();
        mounted.tell(DiskCommand::Hang).unwrap();
        let mut child = Command::new("/bin/sh")
            .args(["-c", "echo x > \"$0\""])
            .arg(mounted.path("file"))
            .spawn()
            .unwrap();
        while mounted.tell(DiskCommand::Look).unwrap().figures.held == 0 {
            std::thread::yield_now();
        }

        assert!(child.try_wait().unwrap().is_none(), "it waits");
        kill(&mut child);
        mounted.tell(DiskCommand::Heal).unwrap();
        assert!(
            fs::read_dir(mounted.place.path()).unwrap().next().is_none(),
            "the killed process's request was not carried out"
        );
    });
}

#[test]
fn a_broken_disk_fails_every_sync_of_new_data_until_it_is_healed() {
    with_mounts(|| {
        let mut mounted = Mounted::new();
        let mut file = File::create(mounted.path("a")).unwrap();
        sync(mounted.place.path());

        mounted.tell(DiskCommand::FailEverySync).unwrap();
        for _ in 0..3 {
            file.write_all(b"new").unwrap();
            assert!(
                file.sync_data().is_err() && file.sync_data().is_ok(),
                "the retry has no new data, so it succeeds"
            );
        }

        mounted.tell(DiskCommand::Heal).unwrap();
        file.write_all(b"new").unwrap();
        file.sync_data().unwrap();
    });
}

#[test]
fn a_failed_sync_can_be_aimed_at_a_new_file() {
    with_mounts(|| {
        let mut mounted = Mounted::new();
        let old = File::create(mounted.path("old")).unwrap();
        sync(mounted.place.path());
        let new = File::create(mounted.path("new")).unwrap();
        mounted.tell(DiskCommand::FailNewFileSync).unwrap();
        let succeeded = [&old, &new, &new].map(|mut file| {
            file.write_all(b"data").unwrap();
            file.sync_data().is_ok()
        });
        assert_eq!(succeeded, [true, false, true], "only the first sync of the new file fails");
    });
}

#[test]
fn a_disk_stops_at_its_crash_point() {
    with_mounts(|| {
        let mut mounted = Mounted::new();
        let file = File::create(mounted.path("a")).unwrap();

        let syncs = mounted.tell(DiskCommand::HangAfterRename { syncs: 2 }).unwrap().figures.syncs;
        let (from, to) = (mounted.path("a"), mounted.path("b"));
        let writer = std::thread::spawn(move || {
            (0..4).for_each(|_| file.sync_data().unwrap());
            fs::rename(from, to).unwrap();
            (0..4).for_each(|_| file.sync_data().unwrap());
        });
        while mounted.tell(DiskCommand::Look).unwrap().figures.held == 0 {
            assert!(!writer.is_finished(), "the disk never stopped");
        }
        assert_eq!(
            mounted.tell(DiskCommand::Look).unwrap().figures.syncs,
            syncs + 4 + 2,
            "four syncs before the rename, and two after it"
        );
        mounted.tell(DiskCommand::Heal).unwrap();
        writer.join().unwrap();
    });
}

/// Runs Python in the mounted folder. Python has a call for everything that the tests below need.
pub(crate) fn python(mounted: &Mounted, program: &str) -> Command {
    python_in(mounted.place.path(), program)
}

pub(crate) fn python_in(folder: &Path, program: &str) -> Command {
    let mut command = Command::new("python3");
    let imports = "import ctypes, fcntl, mmap, os, socket, stat, sys\n";
    command.args(["-I", "-c", &format!("{imports}{program}")]).current_dir(folder);
    command
}

#[test]
fn every_way_to_sync_outlives_a_power_loss() {
    const PROGRAM: &str = "
def create(name: str, flags: int = 0) -> int:
    return os.open(name, os.O_CREAT | os.O_RDWR | flags)
page = mmap.mmap(-1, 4096)
page[:] = b'x' * 4096
for name, flags in [('sync', os.O_SYNC), ('dsync', os.O_DSYNC), ('direct', os.O_DIRECT | os.O_DSYNC), ('lost', 0)]:
    os.write(create(name, flags), page)
file = create('mapped')
os.posix_fallocate(file, 0, 4096)
mapped = mmap.mmap(file, 4096)
mapped[:] = page[:]
mapped.flush()
file = create('copied')
os.copy_file_range(create('sync'), file, 4096)
os.fdatasync(file)
os.link('copied', 'linked')
os.symlink('copied', 'symbolic')
os.fsync(os.open('.', os.O_RDONLY))
";

    with_mounts(|| {
        let mut mounted = Mounted::new();
        assert!(python(&mounted, PROGRAM).status().unwrap().success());
        let answer = mounted.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 }).unwrap();
        for name in ["sync", "dsync", "direct", "mapped", "copied", "linked", "symbolic"] {
            assert_eq!(fs::read(mounted.path(name)).unwrap(), [b'x'; 4096], "{name}");
        }
        assert_eq!(fs::read(mounted.path("lost")).unwrap(), b"", "this file was never synced");
        assert_eq!(answer.digest, Some(Image::of(mounted.place.path()).unwrap().digest()));
    });
}

#[test]
fn a_mounted_disk_has_the_calls_that_servers_use() {
    const PROGRAM: &str = "
libc = ctypes.CDLL(None)
def content(name: str) -> bytes:
    return open(name, 'rb').read()
for name in 'ab':
    open(name, 'w').write(name * 9000)
assert libc.renameat2(-100, b'a', -100, b'b', 1) == -1, 'no replacement'
assert libc.renameat2(-100, b'a', -100, b'b', 2) == 0 and content('a')[:1] == b'b', 'exchange'
assert libc.renameat2(-100, b'b', -100, b'c', 1) == 0
file = os.open('a', os.O_RDWR)
assert libc.fallocate(file, 3, ctypes.c_long(10), ctypes.c_long(8190)) == 0, 'a hole'
assert content('a') == b'b' * 10 + bytes(8190) + b'b' * 800 and os.stat('a').st_blocks == 16
os.link('a', 'd')
assert os.stat('a').st_nlink == 2 and os.path.samefile('a', 'd')
os.unlink('d')
assert os.stat('a').st_nlink == 1
os.symlink('a', 'e')
assert os.readlink('e') == 'a' and stat.S_ISLNK(os.lstat('e').st_mode)
server = socket.socket(socket.AF_UNIX)
server.bind('socket')
server.listen()
socket.socket(socket.AF_UNIX).connect('socket')
fcntl.flock(file, fcntl.LOCK_EX)
assert libc.flock(os.open('a', os.O_RDWR), fcntl.LOCK_EX | fcntl.LOCK_NB) == -1
fcntl.lockf(file, fcntl.LOCK_EX)
os.mkdir('many')
for number in range(750):
    open(f'many/{number:0240}', 'w')
for entry in os.scandir('many'):
    os.unlink(entry)
os.rmdir('many')
os.chown('a', 12, 34)
os.chmod('.', 0o777)
os.setgid(56)
os.setuid(78)
open('own', 'w').write('x')
assert abs(os.stat('own').st_mtime - os.stat('c').st_mtime) < 3600 < os.stat('own').st_mtime
os.chmod('own', 0o600)
os.utime('own', ns=(1, 2_000_000_003))
own, other = os.stat('own'), os.stat('a')
assert (own.st_uid, own.st_gid, own.st_mode, own.st_mtime_ns) == (78, 56, 0o100600, 2_000_000_003)
assert (other.st_uid, other.st_gid) == (12, 34)
";

    with_mounts(|| assert!(python(&Mounted::new(), PROGRAM).status().unwrap().success()));
}

/// A process that exits waits until its mapped pages are written, and a power loss kills while the disk hangs.
#[test]
fn a_process_with_mapped_pages_dies_on_a_hung_disk() {
    const PROGRAM: &str = "
file = os.open('mapped', os.O_CREAT | os.O_RDWR)
os.ftruncate(file, 4096)
mapped = mmap.mmap(file, 4096)
mapped[:3] = b'new'
print(flush=True)
sys.stdin.read()
";
    with_mounts(|| {
        let mut mounted = Mounted::new();
        let mut command = python(&mounted, PROGRAM);
        let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut String::new()).unwrap();
        mounted.tell(DiskCommand::Hang).unwrap();
        kill(&mut child);
        let answer = mounted.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 }).unwrap();
        assert_eq!(answer.lost.unwrap().bytes, 3, "the page arrived, and was not synced");
        let again =
            python(&mounted, "os.fsync(os.open('mapped', os.O_CREAT | os.O_RDWR))").status();
        assert!(again.unwrap().success(), "no error of the dead process is left");
    });
}

/// Writes two files, one of them through a mapping that lasts until the end, and then makes a call.
fn write_and_call(mounted: &Mounted, content: &str, call: &str) -> Command {
    let program = format!(
        "
open('written', 'w').write('{content}')
file = os.open('mapped', os.O_CREAT | os.O_RDWR)
os.ftruncate(file, 3)
mapped = mmap.mmap(file, 3)
mapped[:] = b'{content}'
{call}
"
    );
    python(mounted, &program)
}

const SYNCFS: &str = "assert ctypes.CDLL(None).syncfs(file) == 0";

/// Cuts the power, and returns the two files of [`write_and_call`].
fn lose_and_read(mounted: &mut Mounted) -> [String; 2] {
    mounted.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 }).unwrap();
    ["written", "mapped"].map(|name| fs::read_to_string(mounted.path(name)).unwrap_or_default())
}

#[test]
fn a_listener_carries_out_and_holds_sync_and_syncfs() {
    with_mounts(|| {
        let Ok(listener) = listener::install() else {
            return writeln!(std::io::stderr(), "skipped: this kernel has no seccomp listeners")
                .unwrap();
        };

        let (sender, inbox) = UnixDatagram::pair().unwrap();
        listener::send_descriptor(sender.as_raw_fd(), &[], listener.as_fd()).unwrap();
        let mut mounted = Mounted::with(Promises::Posix, |mount, _| mount.with_listeners(inbox));

        let in_child = "os.setuid(78); assert os.system('sync --file-system .') == 0";
        let is_unrestricted = "assert 'NoNewPrivs:\\t0' in open('/proc/self/status').read()";
        for (content, call) in [("one", SYNCFS), ("two", in_child)] {
            assert!(write_and_call(&mounted, content, call).status().unwrap().success());
            assert_eq!(lose_and_read(&mut mounted), [content; 2]);
        }
        assert!(write_and_call(&mounted, "bad", is_unrestricted).status().unwrap().success());
        assert_eq!(lose_and_read(&mut mounted)[0], "two", "nothing has synced the new content");

        mounted.tell(DiskCommand::Slow { ms: 60_000 }).unwrap();
        let mut child = write_and_call(&mounted, "bad", "os.sync()").spawn().unwrap();
        while mounted.tell(DiskCommand::Look).unwrap().figures.slow_syncs == 0 {
            assert!(child.try_wait().unwrap().is_none(), "the call did not wait");
        }
        child.kill().unwrap();
        child.wait().unwrap();
        assert_eq!(
            lose_and_read(&mut mounted)[0],
            "two",
            "a sync that never returned keeps nothing"
        );
    });
}

#[test]
fn a_tripwire_keeps_what_syncfs_covered_and_loses_the_rest() {
    with_mounts(|| {
        let mut mounted =
            Mounted::with(Promises::Posix, |mount, place| mount.with_tripwire(place).unwrap());
        for content in ["one", "two"] {
            assert!(write_and_call(&mounted, content, SYNCFS).status().unwrap().success());
            assert_eq!(lose_and_read(&mut mounted), [content; 2]);
        }

        // Any `sync` on the machine keeps the file, so there are several attempts.
        let is_lost = |attempt: u32| {
            fs::write(mounted.path("written"), attempt.to_string()).unwrap();
            lose_and_read(&mut mounted)[0] != attempt.to_string()
        };
        assert!((0..20).any(is_lost));
        assert_eq!(fs::read_dir(mounted.place.path()).unwrap().count(), 2, "its file is hidden");
    });
}

#[test]
fn ext4_writes_the_data_of_an_append_before_its_length_while_a_sync_waits() {
    with_mounts(|| {
        let mut mounted = Mounted::with(Promises::Ext4, |mount, _| mount);
        File::create(mounted.path("log")).unwrap().sync_all().unwrap();

        for seed in 0..25 {
            let before = mounted.tell(DiskCommand::Slow { ms: 60_000 }).unwrap().figures.slow_syncs;
            let mut dd = Command::new("dd");
            dd.args("bs=3000 count=1 conv=notrunc,fdatasync oflag=append of=log".split(' '));
            let mut child =
                dd.current_dir(mounted.place.path()).stdin(Stdio::piped()).spawn().unwrap();
            child.stdin.take().unwrap().write_all(&[1; 3000]).unwrap();
            while mounted.tell(DiskCommand::Look).unwrap().figures.slow_syncs == before {
                assert!(child.try_wait().unwrap().is_none(), "the sync did not wait");
            }
            child.kill().unwrap();
            child.wait().unwrap();
            mounted.tell(DiskCommand::Lose { torn: Torn::Subset, seed }).unwrap();
        }

        let log = fs::read(mounted.path("log")).unwrap();
        assert!(!log.is_empty() && !log.contains(&0), "zeros would be a length without its data");
    });
}

#[test]
fn ext4_finishes_a_replacement_by_itself_within_its_commit_interval() {
    with_mounts(|| {
        let mut mounted = Mounted::with(Promises::Ext4, |mount, _| mount);
        for name in ["written", "new", "mapped"] {
            fs::write(mounted.path(name), name).unwrap();
        }
        fs::rename(mounted.path("new"), mounted.path("written")).unwrap();
        // Together, the two waits outlast the commit interval.
        for _ in 0..2 {
            std::thread::sleep(Duration::from_millis(2600));
            mounted.tell(DiskCommand::Look).unwrap();
        }
        assert_eq!(
            lose_and_read(&mut mounted),
            ["new", ""],
            "only the data of the replacement was written"
        );
    });
}

impl Mounted {
    pub(crate) fn watch(&mut self, command: &WatchCommand) -> Sightings {
        writeln!(self.line.get_mut(), "{}", serde_json::json!(command)).unwrap();
        let mut text = String::new();
        self.line.read_line(&mut text).unwrap();
        serde_json::from_str::<Result<_, String>>(&text).unwrap().unwrap()
    }

    /// Runs a script until the disk stops at a moment, and cuts the power. Returns the moment without wildcards.
    fn lose_power_at(&mut self, moment: &str, script: &str) -> String {
        let wanted = vec![(moment.to_owned().try_into().unwrap(), Duration::ZERO)];
        self.watch(&WatchCommand::StopAt(wanted, 0));
        // The controller's own operations are no moments.
        fs::write(self.path("own"), [1; 600]).unwrap();
        let mut node =
            Command::new("sh").args(["-c", script]).current_dir(self.path("")).spawn().unwrap();
        let reached = loop {
            assert!(node.try_wait().unwrap().is_none(), "the disk did not stop");
            match self.watch(&WatchCommand::Report).reached {
                Some((_, reached)) => break reached,
                None => std::thread::sleep(Duration::from_millis(5)),
            }
        };
        node.kill().and_then(|()| node.wait()).unwrap();
        self.tell(DiskCommand::Lose { torn: Torn::Nothing, seed: 1 }).unwrap();
        reached.to_string()
    }
}

#[test]
fn a_disk_stops_exactly_at_a_moment() {
    with_mounts(|| {
        let mut mounted = Mounted::new();
        let script = "mkdir snap; echo a >snap/7.tmp; sync . snap snap/7.tmp; mv snap/7.tmp snap/7; exec sync snap";
        let reached = mounted.lose_power_at("after rename snap/*, before sync", script);
        assert_eq!(reached, "after rename snap/N.tmp, before sync snap/");
        assert!(mounted.path("snap/7.tmp").exists() && !mounted.path("snap/7").exists());
    });
}

#[test]
fn a_write_is_torn_where_its_file_system_can_tear_it() {
    with_mounts(|| {
        // POSIX allows a tear after the first sector. ext4 tears an append only between pages.
        for (promises, length) in [(Promises::Posix, 512), (Promises::Ext4, 4096)] {
            let mut mounted = Mounted::with(promises, |mount, _| mount);
            let script = ": >log; sync .; exec dd if=/dev/zero of=log bs=100 count=50 status=none";
            assert_eq!(mounted.lose_power_at("during write *", script), "during write log");
            assert_eq!(fs::metadata(mounted.path("log")).unwrap().len(), length);
        }
    });
}
