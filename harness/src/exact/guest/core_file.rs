//! Writes the ELF core file of a stopped process on x86-64.
//!
//! The kernel writes one only when a signal kills the process, and the runtimes of Go and Java catch those signals. Like
//! the kernel's, this one omits memory that a debugger finds in the program and its libraries.

use nix::errno::Errno;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::FileExt;
use std::time::Duration;

const PAGE: u64 = 4096;
const HEADER_BYTES: u64 = 64;
const SEGMENT_BYTES: u64 = 56;
/// The size of `elf_prstatus`, and the offsets of its thread id and its registers.
const STATUS_BYTES: usize = 336;
const STATUS_THREAD: usize = 32;
const STATUS_REGISTERS: std::ops::Range<usize> = 112..328;
/// The places of `rip` and `rsp` among the registers.
const INSTRUCTION_POINTER: usize = 16;
const STACK_POINTER: usize = 19;
/// A thread gets this many milliseconds to stop.
const STOP_MILLIS: u32 = 200;

/// A range of addresses, and how many of its first bytes the core file holds.
struct Mapping {
    start: u64,
    end: u64,
    flags: u32,
    saved_bytes: u64,
}

/// Returns the core file. The threads stay stopped and traced until the calling thread ends. The file has a header, a
/// table of segments, the notes, and from the next page on the saved memory.
pub(super) fn of_process(pid: i32) -> io::Result<Vec<u8>> {
    let notes = process_notes(pid)?;
    let mappings = mappings(&fs::read_to_string(format!("/proc/{pid}/smaps"))?);
    let memory = File::open(format!("/proc/{pid}/mem"))?;

    // One more segment holds the notes.
    let segments = mappings.len() as u64 + 1;
    let mut headers = file_header(segments);
    let notes_at = HEADER_BYTES + segments * SEGMENT_BYTES;
    let notes_segment = ProgramHeader {
        kind: libc::PT_NOTE,
        offset: notes_at,
        file_bytes: notes.len() as u64,
        alignment: 4,
        ..ProgramHeader::default()
    };
    add_segment(&mut headers, notes_segment);

    let memory_at = (notes_at + notes.len() as u64).next_multiple_of(PAGE);
    let mut offset = memory_at;
    for &Mapping { start, end, flags, saved_bytes } in &mappings {
        let segment = ProgramHeader {
            kind: libc::PT_LOAD,
            flags,
            offset,
            address: start,
            file_bytes: saved_bytes,
            memory_bytes: end - start,
            alignment: PAGE,
        };
        add_segment(&mut headers, segment);
        offset += saved_bytes;
    }

    // Memory that is allocated as zeros costs nothing until it is written.
    let mut core = vec![0; offset as usize];
    let mut at = memory_at as usize;
    headers.extend(notes);
    core[..headers.len()].copy_from_slice(&headers);
    for mapping in mappings {
        let end = at + mapping.saved_bytes as usize;
        // What cannot be read stays zero.
        let _ = memory.read_exact_at(&mut core[at..end], mapping.start);
        at = end;
    }
    Ok(core)
}

/// Stops all threads, and returns the notes: the status of each thread, and the auxiliary vector.
fn process_notes(pid: i32) -> io::Result<Vec<u8>> {
    let names = fs::read_dir(format!("/proc/{pid}/task"))?.flatten();
    let mut threads: Vec<i32> =
        names.filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect();
    threads.sort_unstable();
    let mut notes = Vec::new();
    for thread in threads {
        let status = thread_status(thread)
            .map_err(|error| io::Error::other(format!("thread {thread} does not stop: {error}")))?;
        add_note(&mut notes, libc::NT_PRSTATUS, &status);
    }
    add_note(&mut notes, libc::NT_AUXV, &fs::read(format!("/proc/{pid}/auxv"))?);
    Ok(notes)
}

/// Stops a thread by `ptrace`, and returns its `elf_prstatus` with its id and its registers.
fn thread_status(thread: i32) -> nix::Result<[u8; STATUS_BYTES]> {
    let mut status = [0; STATUS_BYTES];
    status[STATUS_THREAD..][..4].copy_from_slice(&thread.to_le_bytes());
    let registers = &mut status[STATUS_REGISTERS];
    let mut buffer =
        libc::iovec { iov_base: registers.as_mut_ptr().cast(), iov_len: registers.len() };
    let trace = |request: libc::c_long, address: usize, data: *mut libc::iovec| {
        // SAFETY: only the request for registers has a pointer, to a buffer that outlives the call.
        Errno::result(unsafe { libc::syscall(libc::SYS_ptrace, request, thread, address, data) })
    };
    trace(libc::PTRACE_SEIZE.into(), 0, std::ptr::null_mut())?;
    trace(libc::PTRACE_INTERRUPT.into(), 0, std::ptr::null_mut())?;
    for _ in 0..STOP_MILLIS {
        match trace(libc::PTRACE_GETREGSET.into(), libc::NT_PRSTATUS as usize, &raw mut buffer) {
            // The thread has not stopped yet.
            Err(Errno::ESRCH) => std::thread::sleep(Duration::from_millis(1)),
            read => return read.map(|_| status),
        }
    }
    read_blocked_registers(thread, &mut status[STATUS_REGISTERS])?;
    Ok(status)
}

/// Fills in the registers of a thread that cannot stop, because it waits for a stalled disk. It
/// shows only its stack pointer and its instruction pointer, at the end of `/proc/TID/syscall`.
fn read_blocked_registers(thread: i32, registers: &mut [u8]) -> nix::Result<()> {
    let call = fs::read_to_string(format!("/proc/{thread}/syscall")).map_err(|_| Errno::ESRCH)?;
    for (word, register) in call.split_whitespace().rev().zip([INSTRUCTION_POINTER, STACK_POINTER])
    {
        let value =
            u64::from_str_radix(word.trim_start_matches("0x"), 16).map_err(|_| Errno::ESRCH)?;
        registers[register * 8..][..8].copy_from_slice(&value.to_le_bytes());
    }
    Ok(())
}

/// Parses `/proc/PID/smaps`. A mapping is saved in full if no file has its content: if it has anonymous pages, is
/// shared memory, or is the vDSO.
fn mappings(smaps: &str) -> Vec<Mapping> {
    let mut all: Vec<Mapping> = Vec::new();
    for line in smaps.lines() {
        let fields = Vec::from_iter(line.split_whitespace());
        if let ["Anonymous:", size, ..] = fields[..]
            && size != "0"
            && let Some(current) = all.last_mut()
        {
            current.saved_bytes = current.end - current.start;
        } else if let Some(mapping) = parse_mapping(&fields) {
            all.push(mapping);
        }
    }
    all
}

/// Parses the first line of a mapping, such as `1000-4000 r--p 00000000 00:02 7 /bin/a`. Returns
/// `None` for other lines.
fn parse_mapping(fields: &[&str]) -> Option<Mapping> {
    let [range, rights, offset, _device, inode, name @ ..] = fields else { return None };
    let number = |text: &str| u64::from_str_radix(text, 16).ok();
    let (start, end) = range.split_once('-')?;
    let start = number(start)?;
    let end = number(end)?;
    let mut flags = 0;
    for (right, flag) in [('x', libc::PF_X), ('w', libc::PF_W), ('r', libc::PF_R)] {
        if rights.contains(right) {
            flags |= flag;
        }
    }
    let is_shared_memory = rights.ends_with('s') && name.ends_with(&["(deleted)"]);
    // The first page of a program identifies its build.
    let is_first_page = *inode != "0" && number(offset) == Some(0) && rights.ends_with('p');
    let saved_bytes = if is_shared_memory || name == ["[vdso]"] {
        end - start
    } else if is_first_page {
        PAGE
    } else {
        0
    };
    Some(Mapping { start, end, flags, saved_bytes })
}

/// Returns the `Elf64_Ehdr` of a little-endian core file with this many segments.
fn file_header(segments: u64) -> Vec<u8> {
    let mut header = b"\x7fELF\x02\x01\x01\0\0\0\0\0\0\0\0\0".to_vec();
    // The type, the machine, and the version in two halves.
    header.extend([libc::ET_CORE, libc::EM_X86_64, 1, 0].map(u16::to_le_bytes).concat());
    // The entry point, and the offsets of the segments and of the sections.
    header.extend([0, HEADER_BYTES, 0].map(u64::to_le_bytes).concat());
    // The flags in two halves, the sizes of both kinds of header, the segments, and three fields for sections.
    header.extend(
        [0, 0, HEADER_BYTES, SEGMENT_BYTES, segments, 0, 0, 0]
            .map(|field| (field as u16).to_le_bytes())
            .concat(),
    );
    header
}

/// An entry of the table of segments (`Elf64_Phdr`).
#[derive(Default)]
struct ProgramHeader {
    kind: u32,
    flags: u32,
    offset: u64,
    address: u64,
    file_bytes: u64,
    memory_bytes: u64,
    alignment: u64,
}

fn add_segment(core: &mut Vec<u8>, segment: ProgramHeader) {
    let ProgramHeader { kind, flags, offset, address, file_bytes, memory_bytes, alignment } =
        segment;
    let physical_address = 0;
    let fields = [offset, address, physical_address, file_bytes, memory_bytes, alignment];
    core.extend([kind, flags].map(u32::to_le_bytes).concat());
    core.extend(fields.map(u64::to_le_bytes).concat());
}

/// Appends an ELF note. Its name `CORE` has five bytes with the final zero, and is padded to eight.
fn add_note(notes: &mut Vec<u8>, kind: i32, content: &[u8]) {
    notes.extend([5, content.len() as u32, kind.cast_unsigned()].map(u32::to_le_bytes).concat());
    notes.extend(b"CORE\0\0\0\0");
    notes.extend(content);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_memory_that_no_file_holds_is_saved() {
        let smaps = "1000-4000 r--p 00000000 00:02 7 /bin/a\nAnonymous: 0 kB\nVmFlags: rd mr mw me sd\n\
                     4000-8000 r-xp 00003000 00:02 7 /bin/a\nAnonymous: 0 kB\n\
                     8000-b000 rw-p 00000000 00:00 0\nAnonymous: 4 kB\n\
                     b000-f000 ---p 00000000 00:00 0\nAnonymous: 0 kB\n";
        let found = Vec::from_iter(
            mappings(smaps)
                .iter()
                .map(|mapping| (mapping.start, mapping.flags, mapping.saved_bytes)),
        );

        // The core holds the first page of a file, and each mapping with written pages, but no code.
        // The flags are those of ELF: 4 to read, 2 to write and 1 to execute.
        assert_eq!(found, [(0x1000, 4, PAGE), (0x4000, 5, 0), (0x8000, 6, 0x3000), (0xb000, 0, 0)]);
        assert_eq!(file_header(1).len() as u64, HEADER_BYTES);
    }
}
