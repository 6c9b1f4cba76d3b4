//! Writes the ring of files in which a node's process records its messages. `records::messages::ring` has its format.
//!
//! A record is copied into a mapped file, so it survives SIGKILL, and only a new segment costs system calls.

use faults::disk::Confined;
use memmap2::MmapMut;
use parking_lot::Mutex;
pub use records::messages::ring::*;
use records::values::secrets::masked;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{Ordering, compiler_fence};

/// The variable that tells a node's process the folder of its ring.
const VARIABLE: &str = "HARNESS_MESSAGES";

/// How many bytes of a message are kept.
const CONTENT_BYTES: usize = 16 << 10;

/// Where the header of a segment counts the sent messages.
const SENT_COUNT_FIELD: std::ops::Range<usize> = 0..8;
/// Where the header of a segment says that the ring could not be continued.
const BROKEN_FLAG_OFFSET: usize = 8;
/// The size of the length that begins a record. A length of zero follows the last record.
const LENGTH_BYTES: usize = 4;
// The fields that follow the length in the header of a record.
const STEP_OFFSET: usize = 4;
const FROM_FIELD: std::ops::Range<usize> = 5..7;
const TO_FIELD: std::ops::Range<usize> = 7..9;
const TIME_FIELD: std::ops::Range<usize> = 9..17;
const FINGERPRINT_FIELD: std::ops::Range<usize> = 17..25;

const SIZE: Size = Size { segment_bytes: 1 << 20, kept: 32 };

#[derive(Clone, Copy, Debug)]
struct Size {
    segment_bytes: usize,
    /// How many segments are kept at each end.
    kept: u64,
}

/// The ring of this process. `None` if it is no node of a run, or if the ring cannot be written.
static OWN: LazyLock<Option<Mutex<Ring>>> =
    LazyLock::new(|| Ring::open(std::env::var_os(VARIABLE)?.into(), SIZE).ok().map(Mutex::new));

/// Returns the variable that gives the node with this data folder a ring.
pub fn variable(data: &Path) -> (String, String) {
    (VARIABLE.to_owned(), records::node_ring(data).display().to_string())
}

/// Opens the ring of this process, and returns whether there is one.
pub fn open() -> bool {
    OWN.is_some()
}

/// Records that a message was sent.
pub fn sent(from: u16, to: u16, content: &[u8]) -> MessageId {
    sent_as(MessageId::new(to, content), from, content)
}

/// Like [`sent`], for a text that may hold a secret.
pub fn sent_text(from: u16, to: u16, text: &[u8]) -> MessageId {
    let start = String::from_utf8_lossy(&text[..text.len().min(2 * CONTENT_BYTES)]);
    sent_as(MessageId::new(to, text), from, masked(&start).as_bytes())
}

fn sent_as(id: MessageId, from: u16, content: &[u8]) -> MessageId {
    let content = &content[..content.len().min(CONTENT_BYTES)];
    append(RingRecord { step: RingStep::Sent, from, id, time: machine_time(), content });
    id
}

/// Records that a message was delivered or dropped.
pub fn ended(step: RingStep, id: MessageId) {
    append(RingRecord { step, from: 0, id, time: machine_time(), content: &[] });
}

fn append(record: RingRecord<'_>) {
    if let Some(ring) = &*OWN {
        ring.lock().append(record);
    }
}

/// Returns the time of the machine's steady clock in nanoseconds, also in a node whose clocks a fault has changed.
pub fn machine_time() -> u64 {
    type Read = unsafe extern "C" fn(libc::clockid_t, *mut libc::timespec) -> libc::c_int;
    // A static program contains the library of clock faults, and glibc's own function under a second name.
    #[cfg(all(target_env = "gnu", target_feature = "crt-static"))]
    static READ: LazyLock<Read> = LazyLock::new(|| {
        unsafe extern "C" {
            fn __clock_gettime(clock: libc::clockid_t, time: *mut libc::timespec) -> libc::c_int;
        }
        __clock_gettime
    });
    #[cfg(not(all(target_env = "gnu", target_feature = "crt-static")))]
    // A lookup in libc itself passes over the preloaded library of clock faults.
    // SAFETY: both names end with a zero, and the symbol has the type of `clock_gettime`.
    static READ: LazyLock<Read> = LazyLock::new(|| unsafe {
        let library = libc::dlopen(c"libc.so.6".as_ptr(), libc::RTLD_LAZY | libc::RTLD_NOLOAD);
        let found = (!library.is_null()).then(|| libc::dlsym(library, c"clock_gettime".as_ptr()));
        match found.filter(|symbol| !symbol.is_null()) {
            Some(symbol) => std::mem::transmute::<*mut libc::c_void, Read>(symbol),
            None => libc::clock_gettime,
        }
    });

    let mut time = libc::timespec { tv_sec: 0, tv_nsec: 0 };
    // SAFETY: `time` is valid for writing.
    unsafe { (*READ)(libc::CLOCK_MONOTONIC, &raw mut time) };
    time.tv_sec as u64 * 1_000_000_000 + time.tv_nsec as u64
}

#[derive(Debug)]
struct Ring {
    folder: PathBuf,
    size: Size,
    number: u64,
    segment: MmapMut,
    used: usize,
}

impl Ring {
    /// Continues after the last record of an earlier process, if there was one.
    fn open(folder: PathBuf, size: Size) -> io::Result<Self> {
        fs::create_dir_all(&folder)?;
        let number = numbers(&folder).last().copied().unwrap_or(0);
        let segment = map(&folder.join(number.to_string()), size)?;
        let lengths = records(&segment).map(|record| RECORD_HEADER + record.content.len());
        let used = SEGMENT_HEADER + lengths.sum::<usize>();
        Ok(Self { folder, size, number, segment, used })
    }

    /// Writes a record. Once a new segment could not be created, sent messages are only counted.
    fn append(&mut self, RingRecord { step, from, id, time, content }: RingRecord<'_>) {
        let sent = sent_count(&self.segment) + u64::from(step == RingStep::Sent);
        self.segment[SENT_COUNT_FIELD].copy_from_slice(&sent.to_le_bytes());
        let length = RECORD_HEADER + content.len();
        let is_full = self.used + length + LENGTH_BYTES > self.size.segment_bytes;
        if is_broken(&self.segment) || (is_full && self.turn().is_err()) {
            self.segment[BROKEN_FLAG_OFFSET] = 1;
            return;
        }
        let place = &mut self.segment[self.used..self.used + length + LENGTH_BYTES];
        place[STEP_OFFSET] = step as u8;
        place[FROM_FIELD].copy_from_slice(&from.to_le_bytes());
        place[TO_FIELD].copy_from_slice(&id.to.to_le_bytes());
        place[TIME_FIELD].copy_from_slice(&time.to_le_bytes());
        place[FINGERPRINT_FIELD].copy_from_slice(&id.fingerprint.to_le_bytes());
        place[RECORD_HEADER..length].copy_from_slice(content);
        // A length of zero marks the end of the records.
        place[length..].copy_from_slice(&[0; LENGTH_BYTES]);
        // The length comes last, so that a killed process leaves no half record.
        compiler_fence(Ordering::Release);
        place[..LENGTH_BYTES].copy_from_slice(&(length as u32).to_le_bytes());
        self.used += length;
    }

    /// Begins the next segment, and removes the one that is no longer among the newest.
    fn turn(&mut self) -> io::Result<()> {
        let next = self.number + 1;
        let kept = self.size.kept;
        // The segment gets its name only when it is complete.
        let fresh = self.folder.join("next");
        let mut segment = map(&fresh, self.size)?;
        segment[SENT_COUNT_FIELD].copy_from_slice(&self.segment[SENT_COUNT_FIELD]);
        let folder = Confined::entry(&self.folder);
        folder.join("next").rename(&folder.join(next.to_string()))?;
        self.number = next;
        self.segment = segment;
        self.used = SEGMENT_HEADER;
        // The first `kept` segments are never removed.
        if next >= 2 * kept {
            folder.join((next - kept).to_string()).remove()?;
        }
        Ok(())
    }
}

fn map(path: &Path, size: Size) -> io::Result<MmapMut> {
    #[expect(clippy::disallowed_methods, reason = "a node continues its own file")]
    let file = File::options().read(true).write(true).create(true).truncate(false).open(path)?;
    // Without reserved blocks, a full disk would end the node with SIGBUS.
    nix::fcntl::posix_fallocate(&file, 0, size.segment_bytes as libc::off_t)?;
    // SAFETY: only the process of this node writes the file, and nothing truncates it.
    unsafe { MmapMut::map_mut(&file) }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Has room for three records.
    const SMALL: Size = Size { segment_bytes: 100, kept: 2 };

    fn record(time: u64) -> RingRecord<'static> {
        RingRecord {
            step: RingStep::Sent,
            from: 1,
            id: MessageId::new(2, b"hi"),
            time,
            content: b"hi",
        }
    }

    fn contents(folder: &Path) -> (Vec<u64>, Vec<(u64, u64)>) {
        let mut times = Vec::new();
        let gaps = read(folder, |found| {
            assert_eq!(found, record(found.time));
            times.push(found.time);
        });
        (times, gaps)
    }

    #[test]
    fn a_ring_of_messages_keeps_both_ends_across_restarts() {
        let folder = tempfile::tempdir().unwrap();
        for time in 1..=20 {
            Ring::open(folder.path().into(), SMALL).unwrap().append(record(time));
        }

        let (times, gaps) = contents(folder.path());
        // A segment holds three records. The first two segments and the last two are kept.
        assert_eq!(times, [1, 2, 3, 4, 5, 6, 16, 17, 18, 19, 20]);
        assert_eq!(
            (gaps, count(folder.path())),
            (vec![(6, 16)], Some(20)),
            "the gap is known, and the count includes the dropped messages"
        );
    }

    #[test]
    fn a_ring_of_messages_that_cannot_grow_says_where_it_ends() {
        let folder = tempfile::tempdir().unwrap();
        assert_eq!(contents(folder.path()).1, [(0, u64::MAX)], "without a ring, all time is a gap");

        let mut ring = Ring::open(folder.path().into(), SMALL).unwrap();
        // A folder in the place of the next file keeps the ring from growing.
        fs::create_dir(folder.path().join("next")).unwrap();
        (1..=5).for_each(|time| ring.append(record(time)));
        assert_eq!(contents(folder.path()), (vec![1, 2, 3], vec![(3, u64::MAX)]));
        assert_eq!(count(folder.path()), Some(5), "the lost messages are counted too");
    }
}
