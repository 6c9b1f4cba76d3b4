//! The first process of the machine: prepares it, starts the run, and then wakes every few milliseconds.
//!
//! At each tick it changes the priority of a thread, as the timing seed says, and looks whether it has to stop. It
//! executes the same instructions whatever the time of the stop is, so asking for a stop changes nothing before it. A
//! timer for that time would: the kernel keeps its timers in order.

use super::{handover, wall_clock_ns};
use crate::exact::channel::{self, Channel, GuestOutcome, Job, Word};
use crate::exact::record::Stop;
use nix::errno::Errno;
use nix::mount::{MsFlags, mount};
use nix::sys::prctl;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::sys::socket::{AddressFamily, SockFlag, SockType, socket};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::Rng;
use records::values::exit::Failure;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::symlink;
use std::process::{Command, Stdio};
use std::time::Duration;

/// The time between two ticks. A stop is early by at most this much.
const TICK_NANOS: Range<u64> = 2_000_000..10_000_000;
/// More than the time that this process needs to wake up.
const WAKE_NANOS: u64 = 200_000;
/// How late the timers of the run may fire. Timers that fire together save switches, which are slow to emulate.
const TIMER_SLACK_NANOS: u64 = 1_000_000;
/// The nice values that threads get. The most favoured thread gets about six times the share of the least.
const NICE_VALUES: Range<u64> = 0..9;
/// The hard limit on open files. The kernel begins with 4,096, which a large run exceeds.
const OPEN_FILES_LIMIT: u64 = 1 << 20;
/// How often the newest process id is read, in ticks.
const PID_TICKS: u64 = 32;

/// Starts the run, ticks until it is over, and hands its folder to the host. Returns only after an error.
pub(super) fn execute() -> io::Result<()> {
    prepare()?;
    let channel = Channel::open()?;
    let job: Job = channel.receive()?;

    let mut command = Command::new(channel::INIT);
    command.arg("guest").env_clear().envs(&job.variables).current_dir(&job.setup.directory);
    // The run inherits this slack. This process then takes the smallest one, a nanosecond.
    prctl::set_timerslack(TIMER_SLACK_NANOS)?;
    let run = Pid::from_raw(command.stdin(Stdio::null()).spawn()?.id().cast_signed());
    prctl::set_timerslack(1)?;

    // A real-time priority lets each tick come on time. The kernel's `sched_param` is only this number.
    let priority: libc::c_int = 1;
    // SAFETY: the call only reads the parameter. It is made directly, because musl does not implement it.
    Errno::result(unsafe {
        libc::syscall(libc::SYS_sched_setscheduler, 0, libc::SCHED_FIFO, &raw const priority)
    })?;

    let outcome = tick(&channel, run, job.setup.timing.stream("threads"))?;
    handover::execute(&channel, outcome, job.plan.nodes)?;
    // SAFETY: a plain call on the console. It waits until the host has the last line.
    unsafe { libc::tcdrain(libc::STDERR_FILENO) };
    channel.set(Word::Done, 1);
    // The host ends the emulator. If this process returned, the kernel would panic.
    loop {
        std::thread::park();
    }
}

/// Mounts the file systems of the kernel, loads its modules, and brings up the loopback device.
fn prepare() -> io::Result<()> {
    if !fs::exists(channel::LAST_FILE)? {
        return Err(io::Error::other(
            "the image is too large or damaged; name fewer files, or try `harness clean`",
        ));
    }

    for (kind, place) in
        [("proc", "/proc"), ("sysfs", "/sys"), ("devtmpfs", "/dev"), ("tmpfs", "/dev/shm")]
    {
        fs::create_dir_all(place)?;
        mount(Some(kind), place, Some(kind), MsFlags::empty(), None::<&str>)?;
    }
    // A full file system would make nodes fail. Without its limit, the kernel runs out of memory first, and panics.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REMOUNT, Some("size=1t"))?;

    symlink("/proc/self/fd", "/dev/fd")?;
    for (number, name) in ["stdin", "stdout", "stderr"].into_iter().enumerate() {
        symlink(format!("/proc/self/fd/{number}"), format!("/dev/{name}"))?;
    }

    for module in fs::read_dir(channel::MODULES)? {
        let path = module?.path();
        let file = File::open(&path)?;
        // SAFETY: the descriptor is open, and the parameters are an empty string.
        Errno::result(unsafe {
            libc::syscall(libc::SYS_finit_module, file.as_raw_fd(), c"".as_ptr(), 0)
        })
        .map_err(|error| io::Error::other(format!("cannot load {}: {error}", path.display())))?;
    }

    let (soft_limit, _) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, soft_limit, OPEN_FILES_LIMIT)?;
    nix::unistd::sethostname("exact")?;
    fs::create_dir(channel::RUN)?;
    start_loopback()
}

fn start_loopback() -> io::Result<()> {
    let socket = socket(AddressFamily::Inet, SockType::Datagram, SockFlag::SOCK_CLOEXEC, None)?;
    // SAFETY: all zeros are a valid request.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name[..2].copy_from_slice(&[b'l' as _, b'o' as _]);
    request.ifr_ifru.ifru_flags = libc::IFF_UP as _;
    // SAFETY: the call only reads the request.
    Errno::result(unsafe {
        libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS as _, &raw const request)
    })?;
    Ok(())
}

fn draw(random: &mut ChaCha8Rng, range: Range<u64>) -> u64 {
    range.start + random.next_u64() % (range.end - range.start)
}

/// Ticks until the run has ended, or must be stopped. Each tick reaps ended processes, gives a random thread a random
/// priority, and publishes the clock. `run` is the process of the run.
fn tick(channel: &Channel, run: Pid, mut random: ChaCha8Rng) -> io::Result<GuestOutcome> {
    let start = wall_clock_ns();
    let first_pid = run.as_raw() as u64;
    let mut last_pid = first_pid;
    let mut ticks = 0_u64;

    loop {
        // The first process inherits all orphans.
        while let Ok(status) = waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            match status {
                WaitStatus::StillAlive => break,
                WaitStatus::Exited(pid, 0) if pid == run => return channel.receive(),
                _ if status.pid() == Some(run) => {
                    let why = format!("the harness has crashed in the machine: {status:?}");
                    return Ok(Failure::environment(why)
                        .hint("console.log in the run folder has its last words")
                        .into());
                }
                _ => {}
            }
        }

        if ticks.is_multiple_of(PID_TICKS) {
            // The last field is the id of the newest process or thread.
            let loadavg = fs::read_to_string("/proc/loadavg")?;
            let newest = loadavg.split_whitespace().last().and_then(|pid| pid.parse().ok());
            last_pid = last_pid.max(newest.unwrap_or(0));
        }
        ticks += 1;

        let thread = draw(&mut random, first_pid..last_pid + 1);
        let nice = draw(&mut random, NICE_VALUES);
        // SAFETY: the call takes no pointer. It fails if the thread has ended.
        unsafe { libc::setpriority(libc::PRIO_PROCESS as _, thread as _, nice as _) };

        let pause = draw(&mut random, TICK_NANOS);
        let now = wall_clock_ns();
        channel.set(Word::Clock, now - start);
        let origin = channel.get(Word::Origin);
        if channel.get(Word::Abandon) != 0 {
            return Ok(GuestOutcome::Abandoned);
        } else if now + pause + WAKE_NANOS >= origin + channel.get(Word::Stop) {
            // The next tick might come after the time of the stop.
            let time_ns = now.saturating_sub(origin);
            return Ok(GuestOutcome::Stopped(Stop { time_ns, ..Stop::default() }));
        }
        std::thread::sleep(Duration::from_nanos(pause));
    }
}
