//! Reads and changes the clocks of one process, through `/proc/PID/mem`.
//!
//! The state of a process is in its own memory. So a forked child is found with the clocks of its parent, and a process
//! that has replaced its program is found with the machine's.

use super::Skew;
use super::code::JUMP_BYTES;
use super::hold::hold;
use super::table::Table;
use super::vdso::Vdso;
use nix::libc;
use std::fs::File;
use std::io::{self, ErrorKind};
use std::os::unix::fs::FileExt;

/// An ELF header has this length.
const HEADER_BYTES: usize = 64;
const PAGE_BYTES: u64 = 4096;

/// The memory of one program. If the process ends or replaces the program, the file reaches no other.
pub(super) struct Process {
    vdso: &'static Vdso,
    pid: i32,
    memory: File,
    /// The address of the vDSO.
    base: u64,
    /// The address of the program's file name, at the top of the first stack.
    file_name: u64,
    /// The table, if the time functions jump to the code.
    pub(super) table: Option<Table>,
    /// The epoch of the table, even if that is not in use. A stopped thread may still be in the code.
    epoch: i64,
}

impl Process {
    /// Opens a process. Returns `None` if it has no vDSO like ours, as a 32-bit program or during an `exec`.
    pub(super) fn open(vdso: &'static Vdso, pid: i32) -> io::Result<Option<Self>> {
        #[expect(clippy::disallowed_methods, reason = "the memory of a node is no file")]
        let memory = File::options().read(true).write(true).open(format!("/proc/{pid}/mem"))?;
        let auxiliary = std::fs::read(format!("/proc/{pid}/auxv"))?;
        let words: Vec<u64> =
            auxiliary.as_chunks().0.iter().copied().map(u64::from_ne_bytes).collect();
        let value = |key| words.chunks_exact(2).find(|pair| pair[0] == key).map(|pair| pair[1]);
        let (Some(base), Some(file_name)) = (value(libc::AT_SYSINFO_EHDR), value(libc::AT_EXECFN))
        else {
            return Ok(None);
        };
        let mut image = vec![0; vdso.original.len()];
        let is_read = memory.read_exact_at(&mut image, base).is_ok();
        let is_ours = is_read && image[..HEADER_BYTES] == vdso.original[..HEADER_BYTES];
        let Some((start, table)) = image.split_last_chunk().filter(|_| is_ours) else {
            return Ok(None);
        };
        let table = Table::from_bytes(*table);
        let (epoch, table) = (table.epoch, (start == vdso.patched).then_some(table));
        Ok(Some(Self { vdso, pid, memory, base, file_name, table, epoch }))
    }

    /// Returns how often the process has read a wall clock and a steady clock. The counts wrap around.
    pub(super) fn counts(&self, table: &Table) -> io::Result<[u32; 2]> {
        let mut counts = [[0; 4]; 2];
        self.memory.read_exact_at(counts.as_flattened_mut(), table.counters)?;
        Ok(counts.map(u32::from_ne_bytes))
    }

    /// Gives the process this skew. Fails with `WouldBlock` if a thread is in the way, so that it must be tried again.
    pub(super) fn apply(&mut self, skew: Skew) -> io::Result<()> {
        let is_stepped = i64::from(skew.step_ms != 0);
        match self.table {
            None if skew == Skew::default() => Ok(()),
            Some(table) if table.fits(skew) && table.is_stepped == is_stepped => Ok(()),
            Some(table) if table.fits(skew) => self.write_table(&Table { is_stepped, ..table }),
            _ => hold(self.pid, |threads| self.change(skew, threads)),
        }
    }

    fn change(&mut self, skew: Skew, threads: &[u64]) -> io::Result<()> {
        let (vdso, base) = (self.vdso, self.base);
        let is_between = |start: usize, end: usize| {
            threads.iter().any(|place| (base + start as u64..base + end as u64).contains(place))
        };
        // A thread in the kernel's code will return the machine's time, which a slow clock must not have fallen behind.
        let must_wait = skew.rate_ppm < 0 && is_between(0, vdso.code);
        let skew = if must_wait { Skew { rate_ppm: 0, ..skew } } else { skew };
        if let Some(table) = self.table {
            self.write_table(&table.changed_to(skew))?;
        } else if vdso.entries.iter().any(|entry| is_between(entry + 1, entry + JUMP_BYTES)) {
            return Err(ErrorKind::WouldBlock.into());
        } else {
            let fresh =
                Table { epoch: self.epoch, counters: self.spare_word()?, ..Table::default() };
            self.write_table(&fresh.changed_to(skew))?;
            self.write(vdso.code, &vdso.patched[vdso.code..])?;
            self.write_entries(&vdso.patched)?;
        }
        if must_wait { Err(ErrorKind::WouldBlock.into()) } else { Ok(()) }
    }

    /// Gives the process the kernel's functions back. The code stays, because a thread may be in it.
    pub(super) fn restore(&mut self) -> io::Result<()> {
        hold(self.pid, |_| self.write_entries(&self.vdso.original))?;
        self.table = None;
        Ok(())
    }

    /// Returns the address of the last word of the first stack, which follows the program's file name. The kernel leaves
    /// it unused, and the code needs it because a process cannot write to its vDSO.
    fn spare_word(&self) -> io::Result<u64> {
        let mut name = [0; 2 * libc::PATH_MAX as usize];
        let read = self.memory.read_at(&mut name, self.file_name)?;
        let length =
            name[..read].iter().position(|byte| *byte == 0).ok_or(ErrorKind::UnexpectedEof)?;
        // If the program has overwritten the name, the word behind it may be in use.
        let word = self.file_name + length as u64 + 1;
        let is_last = (word + 8).is_multiple_of(PAGE_BYTES);
        is_last.then_some(word).ok_or_else(|| io::Error::other("its stack has an unusual layout"))
    }

    fn write_table(&mut self, table: &Table) -> io::Result<()> {
        self.write(self.vdso.table(), &table.to_bytes())?;
        self.table = Some(*table);
        Ok(())
    }

    fn write_entries(&self, image: &[u8]) -> io::Result<()> {
        self.vdso.entries.iter().try_for_each(|&at| self.write(at, &image[at..at + JUMP_BYTES]))
    }

    fn write(&self, place: usize, bytes: &[u8]) -> io::Result<()> {
        self.memory.write_all_at(bytes, self.base + place as u64)
    }
}
