//! Tests that a mounted disk notes where it differs from ext4, and nothing else.

use crate::mounted_disk::{Mounted, python, with_mounts};
use faults::disk::{DiskCommand, Limitation, Promises, Torn, WatchCommand};
use mechanisms::disk::{Image, listener};
use std::io::Write;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;

const LOSE: DiskCommand = DiskCommand::Lose { torn: Torn::Nothing, seed: 1 };
const OPENING: &str = "
libc = ctypes.CDLL(None, use_errno=True)
file = os.open('log', os.O_CREAT | os.O_RDWR)
os.fsync(file)
os.write(file, b'new')
";

/// Runs a node that writes `log` and then makes these calls. Returns its disk, unless the kernel has no listeners.
fn run_node(calls: &str) -> Option<Mounted> {
    if !listener::is_available() {
        let mut output = std::io::stderr();
        writeln!(output, "skipped: this kernel has no seccomp listeners").unwrap();
        return None;
    }
    let (sender, inbox) = UnixDatagram::pair().unwrap();
    let mounted = Mounted::with(Promises::Ext4, |mount, _| mount.with_listeners(inbox));
    let install =
        move || listener::send_descriptor(sender.as_raw_fd(), &[], listener::install()?.as_fd());
    let mut node = python(&mounted, &format!("{OPENING}{calls}"));
    // SAFETY: the closure makes only system calls.
    assert!(unsafe { node.pre_exec(install) }.status().unwrap().success(), "{calls}");
    Some(mounted)
}

fn limitations(mounted: &mut Mounted) -> Vec<Limitation> {
    mounted.watch(&WatchCommand::Limitations).limitations.into_keys().collect()
}

#[test]
fn a_disk_notes_the_calls_that_only_it_refuses() {
    const HARMLESS: &str =
        "assert not os.isatty(file) and os.system('cp -a log copy && ls -l copy >list') == 0";
    const REFUSED: &str = r"
import struct
size = ctypes.c_long
assert libc.fallocate(file, 0, size(0), size(1 << 30)) == -1
assert libc.fallocate(file, 0x20, size(0), size(4096)) == -1
assert libc.ioctl(file, 0x40086602, struct.pack('l', 8)) == -1
rights = struct.pack('<I' + 'HHi' * 3, 2, 1, 7, -1, 4, 5, -1, 32, 5, -1)
assert libc.setxattr(b'.', b'system.posix_acl_default', rights, len(rights), 0) == -1
assert libc.renameat2(-100, b'log', -100, b'other', 4) == -1
assert libc.mkdir(b'\xff', 0o755) == -1
";

    with_mounts(|| {
        use Limitation::{AccessList, Encoding, Fallocate, Ioctl, NoSpace, Whiteout};
        for (calls, expected) in [
            (HARMLESS, vec![]),
            (REFUSED, vec![NoSpace, Fallocate, Ioctl, AccessList, Whiteout, Encoding]),
        ] {
            let Some(mut mounted) = run_node(calls) else { return };
            assert_eq!(limitations(&mut mounted), expected);
        }
    });
}

#[test]
fn syncfs_covers_the_disk_only_if_its_descriptor_may_lie_there() {
    with_mounts(|| {
        for (folder, left, is_certain) in
            [(".", "new", true), ("/proc", "", true), ("..", "new", false)]
        {
            let Some(mut mounted) =
                run_node(&format!("assert libc.syncfs(os.open('{folder}', 0)) == 0"))
            else {
                return;
            };
            mounted.tell(LOSE).unwrap();
            assert_eq!(std::fs::read_to_string(mounted.path("log")).unwrap(), left, "{folder}");
            assert_eq!(limitations(&mut mounted).is_empty(), is_certain, "{folder}");
        }
    });
}

#[test]
fn syncfs_on_a_bad_descriptor_keeps_nothing() {
    with_mounts(|| {
        for descriptor in ["-1", "999", "os.open('.', os.O_PATH)"] {
            let call = format!("assert libc.syncfs({descriptor}) == -1");
            let Some(mut mounted) = run_node(&call) else { return };
            mounted.tell(LOSE).unwrap();
            // A call that fails makes nothing durable.
            assert_eq!(std::fs::read(mounted.path("log")).unwrap(), b"", "{descriptor}");
        }
    });
}

#[test]
fn msync_covers_only_its_range_after_many_whole_syncs() {
    const CALLS: &str = "
import mmap
for _ in range(40):
    os.pwrite(file, b'old', 1 << 17)
    os.fdatasync(file)
os.pwrite(file, b'new', 1 << 17)
mmap.mmap(file, 4096).flush()
";
    with_mounts(|| {
        let Some(mut mounted) = run_node(CALLS) else { return };
        mounted.tell(LOSE).unwrap();
        assert!(std::fs::read(mounted.path("log")).unwrap().ends_with(b"old"));
    });
}

#[test]
fn a_disk_notes_the_writes_that_only_it_accepts() {
    const DIRECT: &str = "os.write(os.open('log', os.O_WRONLY | os.O_DIRECT), b'odd')";
    const MAPPED: &str = "
import mmap
file = os.open('log', os.O_RDWR)
os.ftruncate(file, 1 << 18)
pages = mmap.mmap(file, 0)
pages[-1] = 1
pages.flush()
";

    with_mounts(|| {
        let Some(mut mounted) = run_node(DIRECT) else { return };
        assert_eq!(limitations(&mut mounted), [Limitation::UnalignedWrite]);

        mounted.tell(DiskCommand::Fill).unwrap();
        assert!(python(&mounted, MAPPED).status().unwrap().success());
        assert!(limitations(&mut mounted).contains(&Limitation::MappedOverflow));
    });
}

#[test]
fn an_interrupted_sync_is_noted_and_keeps_the_data() {
    const CALLS: &str = "
import signal
signal.signal(signal.SIGALRM, lambda *_: None)
other = os.open('/proc', 0)
signal.setitimer(signal.ITIMER_REAL, 0.0002, 0.0002)
os._exit(all(libc.syncfs(other) == 0 for _ in range(100_000)))
";
    with_mounts(|| {
        let Some(mut mounted) = run_node(CALLS) else { return };
        mounted.tell(LOSE).unwrap();
        assert_eq!(
            limitations(&mut mounted),
            [Limitation::InterruptedSync, Limitation::UnknownRange]
        );
        assert_eq!(std::fs::read(mounted.path("log")).unwrap(), b"new");
    });
}

#[test]
fn a_sparse_file_of_a_terabyte_is_read_back_and_copied() {
    with_mounts(|| {
        let calls = "os.ftruncate(file, 1 << 40); os.pwrite(file, b'far', 1 << 39); os.fsync(file)";
        let Some(mut mounted) = run_node(calls) else { return };
        let digest = mounted.tell(LOSE).unwrap().digest;

        let image = Image::of(&mounted.path("")).unwrap();
        let copy = tempfile::tempdir().unwrap();
        assert_eq!(digest, Some(image.digest()));
        image.write(copy.path()).unwrap();
        assert!(Image::of(copy.path()).unwrap() == image);
    });
}
