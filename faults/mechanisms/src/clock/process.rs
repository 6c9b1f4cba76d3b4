//! Reads and changes the vDSO of one process, through `/proc/PID/mem`.

use super::vdso::{JUMP_BYTES, Vdso};
use nix::libc;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

/// The memory of one program. If the process ends or replaces the program, the file reaches no other.
pub(super) struct Process {
    vdso: &'static Vdso,
    memory: File,
    /// The address of the vDSO.
    base: u64,
    /// What the vDSO should be during the fault.
    patched: &'static [u8],
    pub(super) is_patched: bool,
}

impl Process {
    /// Opens a process. During an `exec`, it fails as for a process that has ended.
    pub(super) fn open(vdso: &'static Vdso, pid: i32, has_drift: bool) -> io::Result<Self> {
        #[allow(clippy::disallowed_methods, reason = "this is no file on a disk")]
        let memory = File::options().read(true).write(true).open(format!("/proc/{pid}/mem"))?;
        let auxiliary = std::fs::read(format!("/proc/{pid}/auxv"))?;
        let words: Vec<u64> =
            auxiliary.as_chunks().0.iter().copied().map(u64::from_ne_bytes).collect();
        // The auxiliary vector consists of pairs of a key and a value.
        let (pairs, _) = words.as_chunks();
        let base = match pairs.iter().find(|[key, _]| *key == libc::AT_SYSINFO_EHDR) {
            Some([_, value]) => *value,
            None if words.iter().all(|word| *word == 0) => return Err(ErrorKind::NotFound.into()),
            None => return Err(io::Error::other("it is not a 64-bit program")),
        };
        let mut image = vec![0; vdso.original.len()];
        memory.read_exact_at(&mut image, base)?;
        // Without a drift, the monotonic clock is right, so its readings may bypass the tracer.
        let patched = if has_drift { &vdso.patched } else { &vdso.bypassed };
        Ok(Self { vdso, memory, base, patched, is_patched: image == *patched })
    }

    /// Returns whether a thread at this place is reading a clock without the kernel.
    pub(super) fn is_reading_at(&self, place: u64) -> bool {
        (self.base..self.base + self.vdso.calls as u64).contains(&place)
    }

    /// Turns the time functions into system calls. All threads must be held, at these places. Fails with `WouldBlock` if
    /// one is in the way.
    pub(super) fn patch(&self, mut places: impl Iterator<Item = u64>) -> io::Result<()> {
        let Vdso { entries, code, .. } = self.vdso;
        // The patch writes a jump at each entry. `places` are program counters, and a thread must
        // not resume in the middle of that jump.
        let is_in_jump =
            |at: usize| entries.iter().any(|entry| (entry + 1..entry + JUMP_BYTES).contains(&at));
        if places.any(|place| is_in_jump(place.wrapping_sub(self.base) as usize)) {
            return Err(ErrorKind::WouldBlock.into());
        }
        self.write(*code, &self.patched[*code..])?;
        self.write_entries(self.patched)
    }

    /// Gives a held process the kernel's functions back. The code stays, because a thread may be in it.
    pub(super) fn restore(&self) -> io::Result<()> {
        self.write_entries(&self.vdso.original)
    }

    fn write_entries(&self, image: &[u8]) -> io::Result<()> {
        self.vdso.entries.iter().try_for_each(|&at| self.write(at, &image[at..at + JUMP_BYTES]))
    }

    fn write(&self, place: usize, bytes: &[u8]) -> io::Result<()> {
        self.memory.write_all_at(bytes, self.base + place as u64)
    }
}
