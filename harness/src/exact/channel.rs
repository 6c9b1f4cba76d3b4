//! What the host and the machine exchange, through memory that the machine sees as a PCI device.
//!
//! The host fills the memory before the boot, and afterwards writes to it only to abandon the run. The memory has no
//! name in the file system, so the values of environment variables never reach a disk.
//!
//! | offset | content |
//! |---|---|
//! | 0 | the numbers of [`Word`] |
//! | `MESSAGE` | JSON: first the [`Job`], then the [`GuestOutcome`] |
//! | `ARCHIVE` | the run folder |

use super::record::{Setup, Stop};
use memmap2::{MmapMut, MmapOptions, MmapRaw};
use nix::sys::memfd::{MFdFlags, memfd_create};
use plans::Plan;
use records::values::exit::{Exit, Failure};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

/// The harness in the machine. Paths there are fixed, because their lengths change the number of instructions.
pub(super) const INIT: &str = "/.harness/harness";
/// The last entry of the image. The kernel boots even if it could not unpack all entries.
pub(super) const LAST_FILE: &str = "/.harness/last";
/// The folder of the kernel's modules in the machine.
pub(super) const MODULES: &str = "/.harness/modules";
/// The run folder in the machine.
pub(super) const RUN: &str = "/.harness/run";
/// The slot of the device on the PCI bus.
pub(super) const SLOT: u8 = 4;
/// The size of the memory. The host allocates only the pages that are written.
pub(super) const SIZE: u64 = 4 << 30;
/// A time in nanoseconds that is never reached. Two such times can be added.
pub(super) const NEVER: u64 = 1 << 62;

const MESSAGE: u64 = 4096;
const ARCHIVE: u64 = 16 << 20;

/// The numbers at the start of the memory. Times are nanoseconds.
#[derive(Clone, Copy)]
pub(super) enum Word {
    /// The time of the run at which the machine stops.
    Stop,
    /// Set by the host: the machine must hand over what it has.
    Abandon,
    /// The machine's wall clock at the start of the run.
    Origin,
    /// The time since the first process of the machine has started.
    Clock,
    MessageBytes,
    ArchiveBytes,
    /// Set by the machine: the outcome and the archive are complete.
    Done,
}

/// What the machine has to do.
#[derive(Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) plan: Plan,
    pub(super) setup: Setup,
    /// The whole environment of the run.
    pub(super) variables: BTreeMap<String, String>,
}

/// How the run in the machine has ended.
#[derive(Debug, Serialize, Deserialize)]
pub(super) enum GuestOutcome {
    Finished {
        code: u8,
    },
    Failed {
        code: u8,
        message: String,
        details: Vec<String>,
        hints: Vec<String>,
    },
    Stopped(Stop),
    Abandoned,
    /// The machine itself has hung or crashed, so nothing in it counts as a verdict.
    #[serde(skip)]
    Broken(Failure),
}

impl From<Failure> for GuestOutcome {
    fn from(Failure { exit, message, details, hints, .. }: Failure) -> Self {
        Self::Failed { code: exit.code(), message, details, hints }
    }
}

pub(super) fn exit(code: u8) -> Exit {
    Exit::ALL.into_iter().find(|exit| exit.code() == code).unwrap_or(Exit::Error)
}

/// Creates a file without a name, in memory.
pub(super) fn memory_file() -> io::Result<File> {
    Ok(memfd_create("harness", MFdFlags::MFD_CLOEXEC)?.into())
}

/// One side's view of the shared memory.
pub(super) struct Channel {
    pub(super) file: File,
    words: MmapRaw,
}

impl Channel {
    /// Creates the memory, on the host.
    pub(super) fn create(job: &impl Serialize, stop: Option<Duration>) -> io::Result<Self> {
        let file = memory_file()?;
        file.set_len(SIZE)?;
        let channel = Self::map(file)?;
        channel
            .set(Word::Stop, stop.map_or(NEVER, |time| time.as_nanos().min(NEVER.into()) as u64));
        channel.set(Word::Origin, NEVER);
        channel.send(job).map(|()| channel)
    }

    /// Opens the device, in the machine.
    #[expect(clippy::disallowed_methods, reason = "a device of the machine's own kernel")]
    pub(super) fn open() -> io::Result<Self> {
        let path = format!("/sys/bus/pci/devices/0000:00:{SLOT:02x}.0/resource2");
        Self::map(File::options().read(true).write(true).open(path)?)
    }

    fn map(file: File) -> io::Result<Self> {
        Ok(Self { words: MmapOptions::new().len(MESSAGE as usize).map_raw(&file)?, file })
    }

    fn word(&self, word: Word) -> &AtomicU64 {
        // SAFETY: the mapping is an aligned page that lives as long as `self`, and both sides access it only atomically.
        unsafe { AtomicU64::from_ptr(self.words.as_mut_ptr().cast::<u64>().add(word as usize)) }
    }

    pub(super) fn get(&self, word: Word) -> u64 {
        self.word(word).load(Ordering::Acquire)
    }

    pub(super) fn set(&self, word: Word, value: u64) {
        self.word(word).store(value, Ordering::Release);
    }

    pub(super) fn is_done(&self) -> bool {
        self.get(Word::Done) != 0
    }

    /// Maps `length` bytes from `offset`, which must end by `end`.
    fn area(&self, offset: u64, length: u64, end: u64) -> io::Result<MmapMut> {
        if length > end - offset {
            return Err(io::Error::other(format!("{length} bytes do not fit")));
        }
        // SAFETY: the two sides take turns. The host uses an area only while no emulator runs.
        unsafe { MmapOptions::new().offset(offset).len(length as usize).map_mut(&self.file) }
    }

    /// Replaces the message.
    pub(super) fn send(&self, message: &impl Serialize) -> io::Result<()> {
        let bytes = serde_json::to_vec(message)?;
        self.area(MESSAGE, bytes.len() as u64, ARCHIVE)?.copy_from_slice(&bytes);
        self.set(Word::MessageBytes, bytes.len() as u64);
        Ok(())
    }

    pub(super) fn receive<T: DeserializeOwned>(&self) -> io::Result<T> {
        Ok(serde_json::from_slice(&self.area(MESSAGE, self.get(Word::MessageBytes), ARCHIVE)?)?)
    }

    /// Lets `write` fill the archive.
    pub(super) fn write_archive<T>(
        &self,
        write: impl FnOnce(&mut dyn Write) -> io::Result<T>,
    ) -> io::Result<T> {
        let mut area = self.area(ARCHIVE, SIZE - ARCHIVE, SIZE)?;
        // Writing advances this slice, so it ends up as the unused part of the area.
        let mut rest = &mut area[..];
        let written = write(&mut rest)?;
        self.set(Word::ArchiveBytes, SIZE - ARCHIVE - rest.len() as u64);
        Ok(written)
    }

    pub(super) fn archive(&self) -> io::Result<MmapMut> {
        self.area(ARCHIVE, self.get(Word::ArchiveBytes), SIZE)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_host_reads_what_was_written_and_trusts_no_length() {
        let channel = Channel::create(&"job", Some(Duration::MAX)).unwrap();
        assert_eq!(channel.get(Word::Stop), NEVER, "a time that is too large means no stop");
        assert_eq!(channel.receive::<String>().unwrap(), "job");

        channel.write_archive(|out| out.write_all(b"files")).unwrap();
        assert_eq!(&channel.archive().unwrap()[..], b"files");

        channel.set(Word::ArchiveBytes, SIZE);
        assert!(channel.archive().is_err(), "the claimed length does not fit into the channel");
    }
}
