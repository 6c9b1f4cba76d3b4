//! Starts QEMU, watches it, and ends it. The emulator dies with this process, however that ends.

use super::channel::{self, Channel, GuestOutcome, Word, memory_file};
use super::record::{Digests, digest};
use super::screen::Screen;
use engine::Signals;
use nix::sys::{prctl, signal::Signal};
use nix::unistd::{getpid, getppid};
use plans::Plan;
use records::RunFolder;
use records::values::duration;
use records::values::exit::Failure;
use records::values::secrets::Secrets;
use records::values::seed::Seed;
use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::os::fd::AsRawFd;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use systems::call;

const PROGRAM: &str = "qemu-system-x86_64";
/// The firmware that runs before the kernel.
const FIRMWARE: [&str; 3] = ["bios-256k.bin", "linuxboot_dma.bin", "kvmvapic.bin"];

/// One instruction takes a nanosecond, and idle time is skipped. Only in the mode `record` does QEMU run its timers in
/// step with the processor; the recording itself is not needed. The omitted features are slow to emulate.
const MACHINE: &str = "-nodefaults -no-user-config -display none -no-reboot -machine pc,accel=tcg -smp 1 -m 3G \
    -cpu max,-la57,-erms -icount shift=0,sleep=off,rr=record,rrfile=/dev/null -rtc base=2030-01-01T00:00:00,clock=vm";
/// A kernel that runs out of memory must panic. If it killed a node or refused it memory, that would count as a crash.
/// It logs fatal signals, so that the run can tell if the processor lacks an instruction.
const KERNEL_OPTIONS: &str = "console=ttyS0 quiet panic=-1 oops=panic sysctl.vm.panic_on_oom=1 random.trust_cpu=on \
    sysctl.vm.overcommit_memory=1 tsc=reliable no_timer_check nokaslr mitigations=off cryptomgr.notests \
    init_on_alloc=0 audit=0 nowatchdog print-fatal-signals=1";

const CALL_LIMIT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const CONSOLE_LIMIT_BYTES: u64 = 16 << 20;
const SHOWN_LINES: usize = 8;

/// The QEMU of this machine.
pub(super) struct Emulator {
    program: PathBuf,
    pub(super) version: String,
}

/// What a machine starts from.
pub(super) struct Boot<'a> {
    pub(super) kernel: &'a Path,
    pub(super) image: File,
    pub(super) timing: Seed,
    pub(super) plan: &'a Plan,
}

impl Emulator {
    pub(super) fn find() -> Result<Self, Failure> {
        let missing = |why: String| {
            Failure::usage(format!("`--exact` needs QEMU, and `{PROGRAM}` {why}"))
                .hint("on Debian and Ubuntu: `apt-get install qemu-system-x86`")
        };
        let program =
            which::which(PROGRAM).map_err(|_| missing("is not on the PATH".to_owned()))?;
        let said = call::capture(Command::new(&program).arg("--version"), CALL_LIMIT);
        let said = said.map_err(|error| missing(format!("does not start: {error}")))?.stdout;
        let number = said.split_whitespace().skip_while(|word| *word != "version").nth(1);
        Ok(Self { program, version: format!("QEMU {}", number.unwrap_or("?")) })
    }

    /// Returns the digests of the program and of its firmware. `-L help` lists the folders of the firmware.
    pub(super) fn digests(&self) -> Result<Digests, Failure> {
        let failed = |error| {
            Failure::environment(format!("cannot read {}: {error}", self.program.display()))
        };
        let folders = call::capture(Command::new(&self.program).args(["-L", "help"]), CALL_LIMIT);
        let folders = folders.map_err(failed)?.stdout;
        let find =
            |name| folders.lines().find_map(|folder| fs::read(Path::new(folder).join(name)).ok());
        let firmware = digest(FIRMWARE.map(|name| find(name).unwrap_or_default()).concat());
        let program = digest(fs::read(&self.program).map_err(failed)?);
        Ok([("QEMU".to_owned(), program), ("the firmware of QEMU".to_owned(), firmware)].into())
    }

    /// Boots the machine, and returns when the emulator has ended.
    pub(super) fn run(
        &self,
        boot: &Boot<'_>,
        channel: &Channel,
        folder: &RunFolder,
        screen: &Screen<'_>,
        signals: &Signals,
    ) -> Result<GuestOutcome, Failure> {
        let failed = |error| Failure::environment(format!("the emulator cannot run: {error}"));
        let mut console = Console::create(folder, Secrets::known()).map_err(failed)?;
        let mut errors = memory_file().map_err(failed)?;
        let mut process = self.spawn(boot, channel, &console.serial, &errors).map_err(failed)?;

        let ending =
            watch(&mut process, channel, &mut console, screen, signals, Limits::of(boot.plan.time));
        drop(process);
        console.relay(screen).map_err(failed)?;

        let why = match ending.map_err(failed)? {
            Ending::Done => match channel.receive() {
                Ok(outcome) => return Ok(outcome),
                Err(error) => format!("has sent no outcome: {error}"),
            },
            Ending::Interrupted => return Ok(GuestOutcome::Abandoned),
            Ending::Broken(why) => why,
        };

        // The failure quotes what QEMU wrote to stderr, if that can be read.
        let mut said = String::new();
        let _ = errors.rewind().and_then(|()| errors.take(4096).read_to_string(&mut said));
        let failure = Failure::environment(format!("the emulated machine {why}"))
            .details(console.last_lines.into_iter().chain(said.lines().map(str::to_owned)))
            .hint(format!("nothing was judged; the console is in {}", folder.console().display()));
        Ok(GuestOutcome::Broken(failure))
    }

    /// Starts QEMU, which opens the image, the channel and the serial port through inherited descriptors.
    fn spawn(
        &self,
        boot: &Boot<'_>,
        channel: &Channel,
        serial: &File,
        errors: &File,
    ) -> io::Result<Process> {
        let inherited = [&boot.image, &channel.file, serial].map(AsRawFd::as_raw_fd);
        let [image, memory, serial] = inherited.map(|fd| format!("/proc/self/fd/{fd}"));
        let size = channel::SIZE;
        let slot = channel::SLOT;
        let init = channel::INIT;

        let mut command = Command::new(&self.program);
        command.args(MACHINE.split_whitespace());
        command.args(["-seed", &boot.timing.derive("machine").to_string()]);
        command.arg("-kernel").arg(boot.kernel).args(["-initrd", &image]);
        command.args(["-append", &format!("{KERNEL_OPTIONS} rdinit={init} -- guest")]);
        command.args([
            "-object",
            &format!("memory-backend-file,id=channel,share=on,size={size},mem-path={memory}"),
        ]);
        command.args(["-device", &format!("ivshmem-plain,memdev=channel,addr={slot}")]);
        // A file takes every byte at once. A full pipe would let the host's timing into the machine.
        command.args(["-serial", &format!("file:{serial}")]);
        // Huge pages make the look-up of translated code faster.
        command.env("GLIBC_TUNABLES", "glibc.malloc.hugetlb=1");
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(errors.try_clone()?);

        let parent = getpid();
        let prepare = move || {
            // Clear close-on-exec, so that QEMU inherits the descriptors.
            for fd in inherited {
                // SAFETY: a plain system call on a descriptor that is open until the spawn has returned.
                nix::errno::Errno::result(unsafe { libc::fcntl(fd, libc::F_SETFD, 0) })?;
            }
            prctl::set_pdeathsig(Signal::SIGKILL)?;
            // No signal comes if the parent has died before the call above.
            if getppid() == parent { Ok(()) } else { Err(io::ErrorKind::BrokenPipe.into()) }
        };

        // SAFETY: the closure only makes system calls, and allocates nothing.
        unsafe { command.process_group(0).pre_exec(prepare) };
        tracing::debug!("starting {command:?}");
        command.spawn().map(Process)
    }
}

/// A running emulator. Dropping it kills the emulator.
struct Process(Child);

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[derive(Debug, PartialEq)]
enum Ending {
    Done,
    Interrupted,
    /// What the machine did, as the end of a sentence.
    Broken(String),
}

/// How long the host waits for a machine.
#[derive(Clone, Copy)]
struct Limits {
    /// For the clock of the machine to advance. This includes the boot, and the writing of core files.
    silence: Duration,
    /// For the whole run, by the clock of the machine.
    inside: Duration,
    /// For the whole run, by the clock of the host.
    outside: Duration,
    /// For the files of a run that was abandoned.
    handover: Duration,
}

impl Limits {
    fn of(work: Duration) -> Self {
        let minutes = |count: u64| Duration::from_secs(60 * count);
        Self {
            silence: minutes(5),
            inside: work + minutes(15),
            outside: time_limit(work),
            handover: Duration::from_secs(10),
        }
    }
}

/// Returns how long a machine may run whose work phase lasts `work`.
pub(crate) fn time_limit(work: Duration) -> Duration {
    work.saturating_mul(100).saturating_add(Duration::from_secs(3_600))
}

/// Waits until the machine is done. After a signal or a limit, it gets a short time to hand over its files.
fn watch(
    process: &mut Process,
    channel: &Channel,
    console: &mut Console,
    screen: &Screen<'_>,
    signals: &Signals,
    limits: Limits,
) -> io::Result<Ending> {
    let start = Instant::now();
    let mut guest_clock = Duration::ZERO;
    let mut clock_advanced_at = start;
    // Why and when the machine was told to give up its run.
    let mut abandoned: Option<(Ending, Instant)> = None;
    loop {
        let exit = process.0.try_wait()?;
        let is_over = channel.is_done() || exit.is_some();
        console.relay(screen)?;
        // A machine that has not booted has no files.
        let is_handover_hopeless =
            |since: &Instant| guest_clock.is_zero() || since.elapsed() > limits.handover;
        if let Some((ending, _)) =
            abandoned.take_if(|(_, since)| is_over || is_handover_hopeless(since))
        {
            return Ok(ending);
        } else if channel.is_done() {
            return Ok(Ending::Done);
        } else if let Some(status) = exit {
            // The machine is not done, so even a clean exit of QEMU means that it has crashed.
            let why = if status.success() {
                "has crashed".to_owned()
            } else {
                format!("has failed ({status})")
            };
            return Ok(Ending::Broken(why));
        }

        let guest_now = Duration::from_nanos(channel.get(Word::Clock));
        if guest_now != guest_clock {
            guest_clock = guest_now;
            clock_advanced_at = Instant::now();
        }
        screen.refresh(guest_clock);

        let ending = if signals.any() {
            Some(Ending::Interrupted)
        } else {
            exceeded_limit(limits, start, guest_clock, clock_advanced_at, console)
                .map(Ending::Broken)
        };
        if let Some(ending) = ending
            && abandoned.is_none()
        {
            screen.say("Stopping", "the machine");
            channel.set(Word::Abandon, 1);
            abandoned = Some((ending, Instant::now()));
        }

        std::thread::sleep(POLL_INTERVAL);
    }
}

/// Says which limit the machine has exceeded, if any, as the end of a sentence.
fn exceeded_limit(
    limits: Limits,
    start: Instant,
    guest_clock: Duration,
    clock_advanced_at: Instant,
    console: &Console,
) -> Option<String> {
    if clock_advanced_at.elapsed() > limits.silence {
        Some(format!("has hung for {}", duration::text(limits.silence)))
    } else if guest_clock > limits.inside {
        Some(format!("has not ended its run within {}", duration::text(limits.inside)))
    } else if start.elapsed() > limits.outside {
        Some(format!("has not ended within {}", duration::text(limits.outside)))
    } else if console.is_full() {
        Some("floods its console".to_owned())
    } else {
        None
    }
}

/// Copies the serial port of the machine to the screen and to the run folder.
struct Console {
    /// The file to which the emulator writes.
    serial: File,
    reader: io::Take<BufReader<File>>,
    /// The line that has not ended yet.
    partial: Vec<u8>,
    log: File,
    secrets: Secrets,
    last_lines: Vec<String>,
}

impl Console {
    fn create(folder: &RunFolder, secrets: Secrets) -> io::Result<Self> {
        let serial = memory_file()?;
        let log = File::create_new(folder.console())?;
        // The emulator opens the file anew, so it has its own position.
        let reader = BufReader::new(serial.try_clone()?).take(CONSOLE_LIMIT_BYTES);
        Ok(Self { serial, reader, partial: Vec::new(), log, secrets, last_lines: Vec::new() })
    }

    fn is_full(&self) -> bool {
        self.reader.limit() == 0
    }

    /// Passes the new complete lines to the screen, and logs those that are worth keeping.
    fn relay(&mut self, screen: &Screen<'_>) -> io::Result<()> {
        while self.reader.read_until(b'\n', &mut self.partial)? > 0 && self.partial.ends_with(b"\n")
        {
            let mut line = String::from_utf8_lossy(&self.partial).trim_end().to_owned();
            self.secrets.mask(&mut line);
            let is_worth_keeping = screen.relay(&line);
            if is_worth_keeping {
                writeln!(self.log, "{line}")?;
                // The stack trace after a panic would push its reason out.
                if !self.last_lines.last().is_some_and(|last| last.contains("Kernel panic")) {
                    self.last_lines.push(line);
                    self.last_lines.drain(..self.last_lines.len().saturating_sub(SHOWN_LINES));
                }
            } else {
                // Lines of progress do not count towards the limit.
                self.reader.set_limit(self.reader.limit() + self.partial.len() as u64);
            }
            self.partial.clear();
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use records::values::secrets::Secret;
    use report::terminal::Terminal;

    /// Watches a script in place of the emulator. Returns how it ended, and the console that was kept.
    fn watch_script(script: &str, clock: Duration) -> (Ending, String) {
        let top = tempfile::tempdir().unwrap();
        let folder = RunFolder::at(top.path());
        let secret = Secret::new("password", "open-sesame");
        let mut console = Console::create(&folder, Secrets::new(vec![secret])).unwrap();
        let channel = Channel::create(&(), None).unwrap();
        channel.set(Word::Clock, clock.as_nanos() as u64);
        fs::write(format!("/proc/self/fd/{}", console.serial.as_raw_fd()), "said open-sesame\r\n")
            .unwrap();
        let mut process = Process(Command::new("sh").args(["-c", script]).spawn().unwrap());
        // A script that exits must not count as hung on a busy machine.
        let silence =
            if script == "exit" { Duration::from_secs(60) } else { Duration::from_millis(200) };
        let limits = Limits { silence, handover: Duration::ZERO, ..Limits::of(Duration::ZERO) };
        let terminal = Terminal::new(true);
        let signals = Signals::none();
        let screen = Screen::new(&terminal, true);
        let ending =
            watch(&mut process, &channel, &mut console, &screen, &signals, limits).unwrap();
        (ending, fs::read_to_string(folder.console()).unwrap())
    }

    #[test]
    fn a_machine_that_hangs_or_crashes_is_ended_and_keeps_its_console() {
        // `clock` is the time in the machine, in seconds. It never advances, so a script that sleeps counts as hung.
        for (script, clock, why) in [
            ("exec sleep 60", 1, "has hung for 200ms"),
            // The machine's clock is already beyond the limit of its run.
            ("exec sleep 60", 1000, "has not ended its run within 15m"),
            ("exit", 1, "has crashed"),
        ] {
            let (ending, console) = watch_script(script, Duration::from_secs(clock));
            assert_eq!(ending, Ending::Broken(why.to_owned()));
            assert_eq!(console, "said [masked password]\n");
        }
    }
}
