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
    let mappings = mappings(&fs::read_to_string(format!("/proc/{pid}/smaps"))?);
    let memory = File::open(format!("/proc/{pid}/mem"))?;
    // One more segment holds the notes.
    let segments = mappings.len() as u64 + 1;
    let mut headers = file_header(segments);
    let notes_at = HEADER_BYTES + segments * SEGMENT_BYTES;
    add_segment(&mut headers, libc::PT_NOTE, 0, [notes_at, 0, 0, notes.len() as u64, 0, 4]);
    let memory_at = (notes_at + notes.len() as u64).next_multiple_of(PAGE);
    let mut offset = memory_at;
    for &Mapping { start, end, flags, saved_bytes } in &mappings {
        add_segment(
            &mut headers,
            libc::PT_LOAD,
            flags,
            [offset, start, 0, saved_bytes, end - start, PAGE],
        );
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
            Err(Errno::ESRCH) => std::thread::sleep(Duration::from_millis(1)),
            read => return read.map(|_| status),
        }
    }
    // A thread that waits for a stalled disk shows only its stack pointer and its instruction pointer.
    let call = fs::read_to_string(format!("/proc/{thread}/syscall")).map_err(|_| Errno::ESRCH)?;
    for (word, register) in call.split_whitespace().rev().zip([INSTRUCTION_POINTER, STACK_POINTER])
    {
        let value =
            u64::from_str_radix(word.trim_start_matches("0x"), 16).map_err(|_| Errno::ESRCH)?;
        status[STATUS_REGISTERS][register * 8..][..8].copy_from_slice(&value.to_le_bytes());
    }
    Ok(status)
}

/// Parses `/proc/PID/smaps`. A mapping is saved in full if no file has its content: if it has anonymous pages, is
/// shared memory, or is the vDSO.
fn mappings(smaps: &str) -> Vec<Mapping> {
    let mut all: Vec<Mapping> = Vec::new();
    for line in smaps.lines() {
        let fields = Vec::from_iter(line.split_whitespace());
        let number = |text| u64::from_str_radix(text, 16).ok();
        match (&fields[..], all.last_mut()) {
            (["Anonymous:", size, ..], Some(last)) if *size != "0" => {
                last.saved_bytes = last.end - last.start
            }
            ([range, rights, offset, _, inode, name @ ..], _) => {
                let Some((start, end)) = range.split_once('-') else { continue };
                let (Some(start), Some(end)) = (number(start), number(end)) else { continue };
                let flags = [('x', 1), ('w', 2), ('r', 4)]
                    .map(|(right, flag)| if rights.contains(right) { flag } else { 0 });
                let is_shared_memory = rights.ends_with('s') && name.ends_with(&["(deleted)"]);
                // The first page of a program identifies its build.
                let is_first_page =
                    *inode != "0" && number(offset) == Some(0) && rights.ends_with('p');
                let saved_bytes = if is_shared_memory || name == ["[vdso]"] {
                    end - start
                } else if is_first_page {
                    PAGE
                } else {
                    0
                };
                all.push(Mapping { start, end, flags: flags.iter().sum(), saved_bytes });
            }
            _ => {}
        }
    }
    all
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

/// `fields` are the offset, two addresses, the sizes in the file and in memory, and the alignment.
fn add_segment(core: &mut Vec<u8>, kind: u32, flags: u32, fields: [u64; 6]) {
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
        assert_eq!(found, [(0x1000, 4, PAGE), (0x4000, 5, 0), (0x8000, 6, 0x3000), (0xb000, 0, 0)]);
        assert_eq!(file_header(1).len() as u64, HEADER_BYTES);
    }
}
