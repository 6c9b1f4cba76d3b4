//! Finds the timers of a process, and moves those of `timerfd` when the node's clocks change.

use super::table::{Clock, Nanos, SECOND, Table};
use super::thread::numbers_in;
use nix::libc;
use nix::sys::time::TimeSpec;
use nix::sys::timerfd::{Expiration, TimerFd, TimerSetTimeFlags};
use std::fs;
use std::os::fd::{AsFd, AsRawFd, FromRawFd, OwnedFd};
use std::time::Duration;

const TFD_IOC_SET_TICKS: libc::Ioctl = 0x4008_5400;

fn field<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    Some(text.lines().find_map(|line| line.strip_prefix(name))?.trim())
}

pub(super) fn clock_of_descriptor(pid: i32, fd: i32) -> Option<Clock> {
    let text = fs::read_to_string(format!("/proc/{pid}/fdinfo/{fd}")).ok()?;
    Clock::new(field(&text, "clockid:")?.parse().ok()?)
}

/// Returns the clock of a timer from `timer_create`.
pub(super) fn clock_of_timer(pid: i32, id: i32) -> Option<Clock> {
    let text = fs::read_to_string(format!("/proc/{pid}/timers")).ok()?;
    let (_, timer) = text.split_once(&format!("ID: {id}\nsignal"))?;
    Clock::new(field(timer, "ClockID:")?.parse().ok()?)
}

/// Returns whether a process has a timer from `timer_create` on a clock that can be off.
pub(super) fn has_posix_timer(pid: i32) -> bool {
    let text = fs::read_to_string(format!("/proc/{pid}/timers")).unwrap_or_default();
    text.lines()
        .any(|line| field(line, "ClockID:").and_then(|id| Clock::new(id.parse().ok()?)).is_some())
}

/// Returns copies of the timer descriptors of a process. Linux has allowed that since 5.6.
pub(super) fn descriptors(pid: i32) -> Vec<TimerFd> {
    let is_timer =
        |path: String| fs::read_link(path).is_ok_and(|to| to.as_os_str() == "anon_inode:[timerfd]");
    let valid = |fd: libc::c_long| i32::try_from(fd).ok().filter(|fd| *fd >= 0);
    // SAFETY: the calls take only numbers, and each returns a new descriptor.
    let copy = |fd: i32| unsafe {
        let process = OwnedFd::from_raw_fd(valid(libc::syscall(libc::SYS_pidfd_open, pid, 0))?);
        let copy = libc::syscall(libc::SYS_pidfd_getfd, process.as_raw_fd(), fd, 0);
        Some(TimerFd::from_raw_fd(valid(copy)?))
    };
    numbers_in(pid, "fd")
        .filter(|fd| is_timer(format!("/proc/{pid}/fd/{fd}")))
        .filter_map(copy)
        .collect()
}

/// An armed timer, in the node's time.
pub(super) struct Timer {
    fd: TimerFd,
    clock: Clock,
    flags: i32,
    deadline: Nanos,
    interval: Nanos,
    /// The expirations that the program has not read yet.
    ticks: u64,
}

impl Timer {
    /// Reads a timer's setting from `/proc`, and converts it to the node's time. Returns `None` if
    /// the timer is not armed. The program must not use the timer until [`Self::set`].
    pub(super) fn read(fd: TimerFd, table: &Table) -> Option<Self> {
        // This also advances a periodic timer that has expired.
        fd.get().ok()?;
        let text =
            fs::read_to_string(format!("/proc/self/fdinfo/{}", fd.as_fd().as_raw_fd())).ok()?;
        let time_field = |name| {
            let (seconds, nanos) = field(&text, name)?.trim_matches(['(', ')']).split_once(", ")?;
            Some(seconds.parse::<Nanos>().ok()? * SECOND + nanos.parse::<Nanos>().ok()?)
        };
        let flags = i32::from_str_radix(field(&text, "settime flags:")?, 8).ok()?;
        let clock = Clock::new(field(&text, "clockid:")?.parse().ok()?)?;
        let clock = if flags & libc::TFD_TIMER_ABSTIME == 0 { Clock::STEADY } else { clock };
        let interval = time_field("it_interval:")?;
        let ticks = field(&text, "ticks:")?.parse().ok()?;
        let left = match time_field("it_value:")? {
            left if left > 0 => left,
            // A periodic timer that has just expired is still armed.
            _ if ticks > 0 && interval > 0 => interval,
            _ => return None,
        };
        let deadline = table.node_time(clock, clock.now() + left);
        Some(Self { fd, clock, flags, deadline, interval: table.unstretch(clock, interval), ticks })
    }

    /// Arms the timer by the clocks of `table`, and gives it its unread expirations back.
    pub(super) fn set(&self, table: &Table) {
        let spec =
            |time: Nanos| TimeSpec::from(Duration::from_nanos(time.try_into().unwrap_or(u64::MAX)));
        let origin = if self.flags & libc::TFD_TIMER_ABSTIME == 0 { self.clock.now() } else { 0 };
        // A value of 0 would disarm the timer.
        let value = (table.machine_time(self.clock, self.deadline) - origin).max(1);
        let times = Expiration::IntervalDelayed(
            spec(value),
            spec(table.stretch(self.clock, self.interval)),
        );
        if self.fd.set(times, TimerSetTimeFlags::from_bits_retain(self.flags)).is_ok()
            && self.ticks > 0
        {
            // SAFETY: the request reads one 64-bit number.
            unsafe {
                libc::ioctl(self.fd.as_fd().as_raw_fd(), TFD_IOC_SET_TICKS, &raw const self.ticks)
            };
        }
    }
}
