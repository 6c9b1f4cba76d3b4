//! Notes when the kernel kills a process for an instruction that the emulated processor lacks.
//!
//! The process may be any child of a node, whose parent need not tell how it ended. So the kernel is asked: with
//! `print-fatal-signals`, it logs each such death.

use super::wall_clock_ns;
use history::Nanos;
use records::RunFolder;
use records::limits::{Limit, LimitNote};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::sync::mpsc::{self, Receiver};

const DETAIL: &str = "a process was killed for an instruction that the emulated processor lacks, such as one of AVX-512";
/// The most that one message of the kernel takes. A shorter read fails.
const MESSAGE_BYTES: usize = 8192;

/// Starts a thread that notes the first such death, and then sends a hint for a run that has failed. `origin_ns` is the
/// start of the run on the wall clock.
pub(super) fn watch(folder: &RunFolder, origin_ns: u64) -> io::Result<Receiver<String>> {
    let log = File::open("/dev/kmsg")?;
    let notes = folder.limits();
    let (sender, hints) = mpsc::channel();
    std::thread::Builder::new().spawn(move || {
        await_death(log)?;
        let _ = sender.send(format!("{DETAIL}; build the program for x86-64-v3 or older"));
        let time = Nanos(wall_clock_ns().saturating_sub(origin_ns));
        LimitNote { time, ..LimitNote::of_run(Limit::IllegalInstruction, DETAIL) }.append_to(&notes)
    })?;
    Ok(hints)
}

/// Reads the log of the kernel until it reports a death by SIGILL. The wait ends with the run's process.
fn await_death(mut log: impl Read) -> io::Result<()> {
    let report = format!("unexpected fatal signal {}.", libc::SIGILL);
    let mut message = [0; MESSAGE_BYTES];
    loop {
        match log.read(&mut message) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(count) if String::from_utf8_lossy(&message[..count]).contains(&report) => {
                return Ok(());
            }
            Ok(_) => {}
            // The first error means that older messages were overwritten.
            Err(error)
                if matches!(error.kind(), ErrorKind::BrokenPipe | ErrorKind::Interrupted) => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_sigill_is_the_fault_of_the_emulator() {
        for (signal, expected) in [(libc::SIGILL, true), (libc::SIGSEGV, false)] {
            let message =
                format!("6,412,9713411,-;potentially unexpected fatal signal {signal}.\n");
            assert_eq!(await_death(message.as_bytes()).is_ok(), expected, "{message}");
        }
    }
}
