//! The `ptrace` requests for one thread of an x86-64 program. Only the tracer's thread may make them.

use super::table::{Nanos, SECOND};
use nix::errno::Errno;
use nix::libc::{self, c_long};
use std::io;
use std::time::{Duration, Instant};

const POLL_INTERVAL: Duration = Duration::from_micros(50);
/// A function may use this many bytes below its stack pointer.
const RED_ZONE_BYTES: u64 = 128;

/// The requests that are used. The C libraries disagree on the type of their constants.
#[derive(Clone, Copy)]
pub(super) enum Request {
    Peek = 2,
    Poke = 5,
    GetRegisters = 12,
    SetRegisters = 13,
    Detach = 17,
    /// Runs the thread until it enters or leaves a system call.
    Resume = 24,
    Seize = 0x4206,
    Interrupt = 0x4207,
    /// Leaves the thread paused until SIGCONT.
    Listen = 0x4208,
}

/// The kernel's `user_regs_struct`.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Registers([u64; 27]);

impl Registers {
    const ARGUMENTS: [usize; 6] = [14, 13, 12, 7, 9, 8];
    const RESULT: usize = 10;
    const CALL: usize = 15;
    const COUNTER: usize = 16;
    const STACK: usize = 19;

    /// Returns the number of the system call. It is negative outside of one.
    pub(super) fn call(&self) -> i64 {
        self.0[Self::CALL].cast_signed()
    }

    pub(super) fn set_call(&mut self, call: i64) {
        self.0[Self::CALL] = call.cast_unsigned();
    }

    pub(super) fn arguments(&self) -> [u64; 6] {
        Self::ARGUMENTS.map(|place| self.0[place])
    }

    pub(super) fn set_argument(&mut self, index: usize, value: u64) {
        self.0[Self::ARGUMENTS[index]] = value;
    }

    /// Returns the error number of the call, 0 if its result is 0, and `None` for any other result.
    pub(super) fn error(&self) -> Option<i32> {
        i32::try_from(self.0[Self::RESULT].wrapping_neg()).ok()
    }

    pub(super) fn set_result(&mut self, result: i64) {
        self.0[Self::RESULT] = result.cast_unsigned();
    }

    /// Makes the thread execute its system call again.
    pub(super) fn repeat_call(&mut self) {
        const SYSCALL_INSTRUCTION_BYTES: u64 = 2;
        // The instruction takes the number of the call from the register of the result.
        self.set_result(self.call());
        self.0[Self::COUNTER] -= SYSCALL_INSTRUCTION_BYTES;
    }

    /// Returns the address of four words that the program does not use during a system call.
    pub(super) fn scratch(&self) -> u64 {
        self.0[Self::STACK].wrapping_sub(RED_ZONE_BYTES + 32)
    }
}

/// The ID of a thread. That of a process is the ID of its first thread.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Thread(pub(super) i32);

impl Thread {
    /// # Safety
    /// If the request takes a pointer in `data`, it must be valid for the request.
    unsafe fn request(self, request: Request, address: u64, data: u64) -> nix::Result<()> {
        let request = request as c_long;
        let thread = c_long::from(self.0);
        // SAFETY: `address` is one of the other process, and the caller vouches for `data`.
        let result = unsafe { libc::syscall(libc::SYS_ptrace, request, thread, address, data) };
        Errno::result(result).map(drop)
    }

    /// Makes a request that takes a signal, options or nothing.
    pub(super) fn control(self, request: Request, data: i32) -> nix::Result<()> {
        assert!(!matches!(request, Request::Peek | Request::GetRegisters));
        // SAFETY: no other request writes to this process.
        unsafe { self.request(request, 0, data.unsigned_abs().into()) }
    }

    /// Traces the thread and its future children, and makes it stop before it returns to its code.
    pub(super) fn seize(self) -> nix::Result<()> {
        let children =
            libc::PTRACE_O_TRACEFORK | libc::PTRACE_O_TRACEVFORK | libc::PTRACE_O_TRACECLONE;
        let options = children | libc::PTRACE_O_TRACEEXEC | libc::PTRACE_O_TRACESYSGOOD;
        // This also fails if the thread is ours already.
        let seized = self.control(Request::Seize, options);
        self.control(Request::Interrupt, 0).or(seized)
    }

    pub(super) fn registers(self) -> nix::Result<Registers> {
        let mut words = [0; 27];
        // SAFETY: the array has the size of the kernel's structure.
        unsafe { self.request(Request::GetRegisters, 0, &raw mut words as u64) }?;
        Ok(Registers(words))
    }

    pub(super) fn set_registers(self, registers: &Registers) -> nix::Result<()> {
        // SAFETY: the array has the size of the kernel's structure.
        unsafe { self.request(Request::SetRegisters, 0, &raw const registers.0 as u64) }
    }

    fn read(self, address: u64) -> Option<Nanos> {
        let mut word = 0_i64;
        // SAFETY: the kernel writes one word.
        unsafe { self.request(Request::Peek, address, &raw mut word as u64) }.ok()?;
        Some(word.into())
    }

    pub(super) fn write(self, address: u64, word: i64) -> Option<()> {
        // SAFETY: the word is passed by value.
        unsafe { self.request(Request::Poke, address, word.cast_unsigned()) }.ok()
    }

    /// Reads seconds and their fraction in `unit`s. Returns `None` for a time that the kernel would refuse.
    pub(super) fn read_time(self, address: u64, unit: Nanos) -> Option<Nanos> {
        let seconds = self.read(address)?;
        let fraction = self.read(address + 8)? * unit;
        (seconds >= 0 && (0..SECOND).contains(&fraction)).then_some(seconds * SECOND + fraction)
    }

    pub(super) fn write_time(self, address: u64, time: Nanos, unit: Nanos) -> Option<()> {
        self.write(address, i64::try_from(time / SECOND).unwrap_or(i64::MAX))?;
        self.write(address + 8, (time % SECOND / unit) as i64)
    }

    /// Waits until the thread is blocked in the kernel, and returns its program counter. `None` if it has ended.
    pub(super) fn place(self, deadline: Instant) -> io::Result<Option<u64>> {
        loop {
            let text = match std::fs::read_to_string(format!("/proc/{}/syscall", self.0)) {
                Err(error) if has_ended(&error) || self.is_ending() => return Ok(None),
                text => text?,
            };
            // The line ends with the program counter, unless the thread is running.
            if let Some((_, counter)) = text.trim_end().rsplit_once(" 0x") {
                return Ok(u64::from_str_radix(counter, 16).ok().filter(|counter| *counter != 0));
            } else if Instant::now() >= deadline {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }

    /// Returns the thread's process, or the thread itself if it has ended.
    pub(super) fn process(self) -> Self {
        let status =
            std::fs::read_to_string(format!("/proc/{}/status", self.0)).unwrap_or_default();
        status
            .lines()
            .find_map(|line| line.strip_prefix("Tgid:")?.trim().parse().ok())
            .map_or(self, Self)
    }

    /// Returns whether the thread has given up its memory. Only root may then read most of its files in `/proc`.
    pub(super) fn is_ending(self) -> bool {
        let sizes = std::fs::read(format!("/proc/{}/statm", self.0));
        let has_memory = sizes.is_ok_and(|sizes| !sizes.starts_with(b"0 "));
        !has_memory
    }

    pub(super) fn exists(self) -> bool {
        // SAFETY: the signal 0 is not sent.
        unsafe { libc::syscall(libc::SYS_tkill, self.0, 0) == 0 }
    }

    pub(super) fn is_process(self) -> bool {
        // SAFETY: the signal 0 is not sent.
        unsafe { libc::syscall(libc::SYS_tgkill, self.0, self.0, 0) == 0 }
    }
}

/// Returns the numbers in a folder of a process, such as `task` or `fd`. Nothing if the process has ended.
pub(super) fn numbers_in(pid: i32, folder: &str) -> impl Iterator<Item = i32> + use<> {
    let entries =
        std::fs::read_dir(format!("/proc/{pid}/{folder}")).into_iter().flatten().flatten();
    entries.filter_map(|entry| entry.file_name().to_str()?.parse().ok())
}

/// Returns whether an error of `/proc` means that the process has ended, or has replaced its program.
pub(super) fn has_ended(error: &io::Error) -> bool {
    use io::ErrorKind::{NotFound, UnexpectedEof, WriteZero};
    matches!(error.kind(), NotFound | UnexpectedEof | WriteZero)
        || error.raw_os_error() == Some(libc::ESRCH)
}
