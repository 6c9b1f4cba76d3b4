//! The layout of the kernel's vDSO, which is the same in all 64-bit processes of a machine.
//!
//! The mapping holds a whole ELF file and is padded to full pages. Programs use only the file's loaded segment, so the
//! code that replaces the time functions goes to the end of the mapping. That code only makes the system call.
//!
//! Most readings are of `CLOCK_MONOTONIC`, and a step leaves that clock alone. So until a drift begins, a *bypass* leads
//! these readings back into the kernel's function.

use std::sync::LazyLock;

// The numbers of the system calls on x86-64.
pub(super) const CLOCK_GETTIME: i64 = 228;
pub(super) const GETTIMEOFDAY: i64 = 96;
pub(super) const TIME: i64 = 201;
const FUNCTIONS: [(&str, i64); 3] = [
    ("__vdso_clock_gettime", CLOCK_GETTIME),
    ("__vdso_gettimeofday", GETTIMEOFDAY),
    ("__vdso_time", TIME),
];
pub(super) const JUMP_BYTES: usize = 5;
/// The length of the code for one function.
const CALL_BYTES: usize = 8;
const BYPASS_BYTES: usize = 24;
// The sizes of the structures of ELF64, and the offsets of their fields, named as in elf(5).
const SEGMENT_HEADER_BYTES: usize = 56;
const SECTION_HEADER_BYTES: usize = 64;
const SYMBOL_BYTES: usize = 24;
const E_PHOFF: usize = 32;
const E_SHOFF: usize = 40;
const E_PHNUM: usize = 56;
const E_SHNUM: usize = 60;
const P_MEMSZ: usize = 40;
const SH_TYPE: usize = 4;
const SH_OFFSET: usize = 24;
const SH_SIZE: usize = 32;
const SH_LINK: usize = 40;
const ST_VALUE: usize = 8;
const ST_SIZE: usize = 16;

const SEGMENT_LOAD: usize = 1;
const SECTION_SYMBOLS: usize = 11;

/// The vDSO as the kernel maps it, and as it is changed. Places are offsets in the mapping.
pub(super) struct Vdso {
    pub(super) original: Vec<u8>,
    /// The mapping with the jumps and the code.
    pub(super) patched: Vec<u8>,
    /// Like `patched`, with a jump to the bypass if this vDSO allows one.
    pub(super) bypassed: Vec<u8>,
    /// The places of the functions that are replaced.
    pub(super) entries: Vec<usize>,
    /// The place of the code, which begins with the bypass.
    pub(super) code: usize,
    /// The place of the system calls in the code.
    pub(super) calls: usize,
}

impl Vdso {
    /// Returns the vDSO of this machine. The error says why it cannot be changed, as a sentence fragment.
    pub(super) fn get() -> Result<&'static Self, String> {
        static VDSO: LazyLock<Result<Vdso, String>> = LazyLock::new(Vdso::read);
        VDSO.as_ref().map_err(String::clone)
    }

    /// Reads this process's vDSO, and builds two images from it. In `patched`, each time function
    /// jumps to a system call. In `bypassed`, `clock_gettime` jumps to the bypass, if there is one.
    fn read() -> Result<Self, String> {
        if !cfg!(target_arch = "x86_64") {
            return Err("clock faults need an x86-64 processor".into());
        }

        let original = own_mapping().ok_or("this kernel maps no vDSO")?;
        let entries: Option<Vec<usize>> =
            FUNCTIONS.iter().map(|(name, _)| function(&original, name)).collect();
        let entries = entries.ok_or("the vDSO of this kernel lacks the usual time functions")?;

        // The mapping ends with the bypass at offset `code`, and the system calls at offset
        // `calls`.
        let calls = original.len().saturating_sub(FUNCTIONS.len() * CALL_BYTES);
        let code = calls.saturating_sub(BYPASS_BYTES);
        if loaded_bytes(&original).is_none_or(|loaded| loaded > code) {
            return Err("the vDSO of this kernel has no room for the code of clock faults".into());
        }

        let clock_gettime = entries[0];
        let bypass = bypass(&original, clock_gettime, code);
        let mut patched = original[..code].to_vec();
        if let Some(bypass) = &bypass {
            patched.extend_from_slice(bypass);
        }

        patched.resize(calls, 0);
        for (&entry, (_, call)) in entries.iter().zip(FUNCTIONS) {
            let call_place = patched.len();
            write_jump(&mut patched, entry, call_place);
            // mov eax, call; syscall; ret
            patched.extend([0xb8, call as u8, 0, 0, 0, 0x0f, 0x05, 0xc3]);
        }

        let mut bypassed = patched.clone();
        let target = if bypass.is_some() { code } else { calls };
        write_jump(&mut bypassed, clock_gettime, target);
        Ok(Self { original, patched, bypassed, entries, code, calls })
    }
}

/// Returns the instruction at `from` that jumps to `to`.
fn jump(from: usize, to: usize) -> [u8; JUMP_BYTES] {
    let [a, b, c, d, ..] = to.wrapping_sub(from + JUMP_BYTES).to_le_bytes();
    [0xe9, a, b, c, d]
}

/// Overwrites the code at offset `from` with a jump to offset `to`.
fn write_jump(image: &mut [u8], from: usize, to: usize) {
    image[from..][..JUMP_BYTES].copy_from_slice(&jump(from, to));
}

/// Returns the machine code of the bypass, to be stored at offset `place`.
///
/// The patch overwrites the first instructions of the function at offset `entry`. The bypass runs
/// copies of them, and then jumps to the rest of the function. Returns `None` if one of them is not
/// known to be safe to copy.
fn bypass(elf: &[u8], entry: usize, place: usize) -> Option<Vec<u8>> {
    // cmp edi, CLOCK_MONOTONIC; jne to the system call that follows the bypass
    let mut code = vec![0x83, 0xff, 1, 0x75, BYPASS_BYTES as u8 - 5];
    let mut next = entry;
    while (entry..entry + JUMP_BYTES).contains(&next) {
        // These are pushes, moves between registers, `endbr64`, and a jump.
        let length = match elf[next..] {
            [0x50..=0x57, ..] => 1,
            [0x41, 0x50..=0x57, ..] | [0x89, 0xc0..=0xff, ..] => 2,
            [0x48 | 0x49, 0x89, 0xc0..=0xff, ..] => 3,
            [0xf3, 0x0f, 0x1e, 0xfa, ..] => 4,
            [0xe9, a, b, c, d, ..] => {
                next = (next + JUMP_BYTES)
                    .checked_add_signed(i32::from_le_bytes([a, b, c, d]) as isize)?;
                break;
            }
            _ => return None,
        };
        code.extend(&elf[next..][..length]);
        next += length;
    }
    code.extend(jump(place + code.len(), next));
    Some(code)
}

/// Returns a copy of this process's vDSO.
fn own_mapping() -> Option<Vec<u8>> {
    let maps = std::fs::read_to_string("/proc/self/maps").ok()?;
    let line = maps.lines().find(|line| line.ends_with(" [vdso]"))?;
    let mut ends = line.split(['-', ' ']).map(|end| usize::from_str_radix(end, 16).ok());
    let (start, end) = (ends.next()??, ends.next()??);
    // Without root, a process that may not dump its core cannot open its own `mem`.
    // SAFETY: the kernel has mapped this range for reading, for the life of the process.
    Some(unsafe { std::slice::from_raw_parts(start as *const u8, end - start) }.to_vec())
}

/// Reads a little-endian number of `bytes` bytes.
fn number(elf: &[u8], at: usize, bytes: usize) -> Option<usize> {
    Some(elf.get(at..at + bytes)?.iter().rfold(0, |sum, byte| sum << 8 | usize::from(*byte)))
}

/// Returns the end of the loaded segment. The vDSO has only one.
fn loaded_bytes(elf: &[u8]) -> Option<usize> {
    let first = number(elf, E_PHOFF, 8)?;
    let count = number(elf, E_PHNUM, 2)?;
    let mut headers = (0..count).map(|index| first + SEGMENT_HEADER_BYTES * index);
    let header = headers.find(|at| number(elf, *at, 4) == Some(SEGMENT_LOAD))?;
    number(elf, header + P_MEMSZ, 8)
}

/// Returns the place of a function that is long enough for a jump.
fn function(elf: &[u8], name: &str) -> Option<usize> {
    let symbol = find_symbol(elf, name)?;
    let place = number(elf, symbol + ST_VALUE, 8)?;
    let length = number(elf, symbol + ST_SIZE, 8)?;
    let can_hold_jump = length >= JUMP_BYTES && place + length <= loaded_bytes(elf)?;
    can_hold_jump.then_some(place)
}

/// Returns the offset of the entry for `name` in the table of dynamic symbols.
fn find_symbol(elf: &[u8], name: &str) -> Option<usize> {
    let first_header = number(elf, E_SHOFF, 8)?;
    let section_count = number(elf, E_SHNUM, 2)?;
    let header_of = |section: usize| first_header + SECTION_HEADER_BYTES * section;
    let holds_symbols = |header: &usize| number(elf, header + SH_TYPE, 4) == Some(SECTION_SYMBOLS);
    let symbols_header = (0..section_count).map(header_of).find(holds_symbols)?;
    let symbols_start = number(elf, symbols_header + SH_OFFSET, 8)?;
    let symbols_end = symbols_start + number(elf, symbols_header + SH_SIZE, 8)?;

    // A symbol begins with the offset of its name in a linked section of NUL-terminated strings.
    let names_section = number(elf, symbols_header + SH_LINK, 4)?;
    let names_start = number(elf, header_of(names_section) + SH_OFFSET, 8)?;
    let name_of = |symbol: usize| {
        let name_start = names_start + number(elf, symbol, 4)?;
        elf.get(name_start..)?.split(|byte| *byte == 0).next()
    };
    let mut symbols = (symbols_start..symbols_end).step_by(SYMBOL_BYTES);
    symbols.find(|symbol| name_of(*symbol) == Some(name.as_bytes()))
}
