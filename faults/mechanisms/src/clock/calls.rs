//! Makes one system call agree with the node's clocks.
//!
//! * A *reading* gets the node's time as its result.
//! * A wait until a *deadline*, and a new *timer*, get a copy of their argument in the machine's time.
//! * A wait for a *duration* runs unchanged. If it times out and the node's clock has lost time meanwhile, the thread is
//!   held for the difference. That needs no argument, so it also covers sockets and waits that began before the fault.
//!
//! Tracing wakes threads, and some calls then fail with `EINTR`. They are restarted unless a signal handler runs.

use super::table::{Clock, MILLION, Nanos, SECOND, Table};
use super::thread::{Registers, Request, Thread};
use super::timers;
use super::vdso::{CLOCK_GETTIME, GETTIMEOFDAY, TIME};
use faults::clock::ClockReading;
use nix::libc::{self, EAGAIN, EINTR, ETIME, ETIMEDOUT};

// The numbers of x86-64, which `libc` lacks when it is compiled for another processor.
const READ: i64 = 0;
const CLOSE: i64 = 3;
const NANOSLEEP: i64 = 35;
const ALARM: i64 = 37;
const SETITIMER: i64 = 38;
const FUTEX: i64 = 202;
const RESTART_SYSCALL: i64 = 219;
const TIMER_SETTIME: i64 = 223;
const CLOCK_NANOSLEEP: i64 = 230;
const EPOLL_WAIT: i64 = 232;
const MQ_TIMEDSEND: i64 = 242;
const MQ_TIMEDRECEIVE: i64 = 243;
const EPOLL_PWAIT: i64 = 281;
const TIMERFD_SETTIME: i64 = 286;
const IO_URING_ENTER: i64 = 426;
const FUTEX_WAITV: i64 = 449;
const FUTEX_WAIT: i64 = 455;
/// `poll`, `select`, `io_getevents`, `pselect6`, `ppoll`, `io_pgetevents` and `epoll_pwait2`.
const POLLS: [i64; 7] = [7, 23, 208, 270, 271, 333, 441];

/// The kernel's internal errors, with which it restarts an interrupted call.
const RESTARTS: std::ops::RangeInclusive<i32> = 512..=516;
/// Restarts the call with its arguments, unless a signal handler runs.
const ERESTARTNOHAND: i64 = 514;
/// Continues the call as [`RESTART_SYSCALL`], with the deadline that the kernel has stored.
const ERESTART_RESTARTBLOCK: i32 = 516;
/// The kernel's `FUTEX_BITSET_MATCH_ANY`.
const MATCH_ANY_BITS: i32 = -1;
const NANOSECOND: Nanos = 1;
const MICROSECOND: Nanos = 1000;

/// A system call, from its first entry to its last exit.
#[derive(Clone, Copy)]
pub(super) struct Call {
    /// The registers as the program has set them.
    entry: Registers,
    /// The machine's steady time at the first entry, and the node's.
    began: StartTime,
    /// The node's time at which the call times out, if it names one.
    deadline: Option<(Clock, Nanos)>,
    /// The argument that has been replaced.
    replaced: Option<usize>,
}

/// What follows the exit of a call.
pub(super) enum Exit {
    Return,
    /// The call returns when the node's steady clock shows this time.
    ReturnAt(Nanos),
    Restart,
}

/// The same instant on the steady clocks of the machine and of the node.
#[derive(Clone, Copy, Debug)]
struct StartTime {
    machine: Nanos,
    node: Nanos,
}

impl Call {
    pub(super) fn new(registers: &Registers, table: &Table) -> Self {
        let now = Clock::STEADY.now();
        let began = StartTime { machine: now, node: table.node_time(Clock::STEADY, now) };
        Self { entry: *registers, began, deadline: None, replaced: None }
    }

    /// Returns whether the call in `registers` is a restart of this call. A call from a signal handler is not.
    pub(super) fn is_continued_by(&self, registers: &Registers) -> bool {
        [self.entry.call(), RESTART_SYSCALL].contains(&registers.call())
            && self.entry.scratch() == registers.scratch()
    }

    pub(super) fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }

    pub(super) fn may_read_timer(&self) -> bool {
        self.entry.call() == READ
    }

    /// The argument of a timer is replaced only if the timer is armed, and on a clock that can be off.
    pub(super) fn may_use_fixed_timer(&self) -> bool {
        let call = self.entry.call();
        call == IO_URING_ENTER || (call == TIMER_SETTIME && self.replaced.is_some())
    }

    /// Handles the entry of the call: converts its time argument, if any, to the machine's time.
    pub(super) fn enter(&mut self, thread: Thread, registers: &mut Registers, table: &Table) {
        self.replaced = self.translate(thread, registers, table).map(|(index, value)| {
            registers.set_argument(index, value);
            index
        });
    }

    /// Converts the deadline, timeout or timer setting of a call to the machine's time. Returns the
    /// index of the argument to replace and its new value, or `None` to leave the call alone.
    fn translate(
        &mut self,
        thread: Thread,
        registers: &Registers,
        table: &Table,
    ) -> Option<(usize, u64)> {
        let arguments = registers.arguments();
        let copy = registers.scratch();
        if let Some((index, clock)) = deadline_argument(registers) {
            let deadline = thread.read_time(arguments[index], NANOSECOND)?;
            self.deadline = Some((clock, deadline));
            thread.write_time(copy, table.machine_time(clock, deadline), NANOSECOND)?;
            return Some((index, copy));
        }
        if matches!(registers.call(), EPOLL_WAIT | EPOLL_PWAIT) {
            // The kernel would begin the whole timeout again after each restart.
            const TIMEOUT_ARGUMENT: usize = 3;
            let waited_ms = (Clock::STEADY.now() - self.began.machine) / MILLION;
            let timeout_ms = Nanos::from(arguments[TIMEOUT_ARGUMENT] as i32);
            return (waited_ms > 0 && timeout_ms > 0)
                .then(|| (TIMEOUT_ARGUMENT, (timeout_ms - waited_ms).max(0) as u64));
        }
        Self::translate_timer(thread, registers, table)
    }

    /// If the call arms a timer, writes a copy of its setting in the machine's time to the thread's
    /// scratch memory. Returns the index of the setting among the arguments, and the copy's address.
    fn translate_timer(
        thread: Thread,
        registers: &Registers,
        table: &Table,
    ) -> Option<(usize, u64)> {
        // A timer's setting holds its interval, and then its first expiry.
        const EXPIRY_OFFSET: u64 = 16;

        let copy = registers.scratch();
        let TimerSetting { index, unit, clock, is_absolute } = timer_setting(thread, registers)?;
        let setting = registers.arguments()[index];
        let interval = thread.read_time(setting, unit)?;
        let expiry = thread.read_time(setting + EXPIRY_OFFSET, unit)?;

        // An expiry of 0 disarms the timer, which needs no translation.
        let arms_timer = expiry > 0;
        if !arms_timer {
            return None;
        }

        let expiry = if is_absolute {
            table.machine_time(clock, expiry)
        } else {
            table.stretch(clock, expiry)
        };

        // Only the interval of a descriptor can be set back after the fault.
        let is_descriptor = registers.call() == TIMERFD_SETTIME;
        let interval = if is_descriptor { table.stretch(clock, interval) } else { interval };

        thread.write_time(copy, interval, unit)?;
        // `write_time` rounds down to the unit, and the timer must not expire early.
        let rounded_up = expiry + unit - 1;
        thread.write_time(copy + EXPIRY_OFFSET, rounded_up, unit)?;
        Some((index, copy))
    }

    /// Handles the exit of the call: restores its argument, and keeps a wait from timing out early
    /// by the node's clock.
    pub(super) fn exit(&self, thread: Thread, registers: &mut Registers, table: &Table) -> Exit {
        let arguments = self.entry.arguments();
        if let Some(index) = self.replaced {
            registers.set_argument(index, arguments[index]);
        }
        // The number is negative outside a system call.
        if registers.call() < 0 {
            return Exit::Return;
        }
        // A result of 0 counts as the error 0. A positive result is neither a timeout nor an
        // interruption.
        let Some(error) = registers.error() else {
            return Exit::Return;
        };

        let call = self.entry.call();
        let now = Clock::STEADY.now();
        // `due` is what the node's clock would show if it had kept pace with the machine's during
        // the call. `lost` is how far it is behind that.
        let due = self.began.node + (now - self.began.machine);
        let lost = due - table.node_time(Clock::STEADY, now);
        let is_interrupted_sleep =
            error == ERESTART_RESTARTBLOCK && matches!(call, NANOSLEEP | CLOCK_NANOSLEEP);
        if is_interrupted_sleep && lost > 0 {
            self.extend_remaining_sleep(thread, lost);
        }

        if restart(thread, registers) {
            return Exit::Restart;
        }

        let has_timed_out = is_timeout(call, error);
        match self.deadline {
            Some((clock, deadline))
                if has_timed_out && table.node_time(clock, clock.now()) < deadline =>
            {
                registers.repeat_call();
                Exit::Restart
            }
            // There is no deadline to wait for again, so the thread is held until its clock has caught up.
            None if lost > 0 && (has_timed_out || matches!(error, EAGAIN | ETIME)) => {
                Exit::ReturnAt(due)
            }
            _ => Exit::Return,
        }
    }

    /// Adds `lost` to the remaining time that an interrupted sleep reports. After a signal, the
    /// program sleeps for that time.
    fn extend_remaining_sleep(&self, thread: Thread, lost: Nanos) {
        let remaining_argument = if self.entry.call() == NANOSLEEP { 1 } else { 3 };
        let address = self.entry.arguments()[remaining_argument];
        if let Some(remaining) = thread.read_time(address, NANOSECOND) {
            thread.write_time(address, remaining + lost, NANOSECOND);
        }
    }
}

pub(super) fn sets_alarm(registers: &Registers) -> bool {
    matches!(registers.call(), ALARM | SETITIMER | TIMER_SETTIME)
}

/// Returns whether `call` has timed out if it ends with `error`. Sleeps and polls then return 0.
fn is_timeout(call: i64, error: i32) -> bool {
    let is_sleep =
        matches!(call, NANOSLEEP | CLOCK_NANOSLEEP | EPOLL_WAIT | EPOLL_PWAIT | RESTART_SYSCALL);
    error == ETIMEDOUT || (error == 0 && (is_sleep || POLLS.contains(&call)))
}

/// Where a call has the setting of a timer, and how to read it.
struct TimerSetting {
    /// Which argument points to the setting.
    index: usize,
    /// The unit of the fractions of a second.
    unit: Nanos,
    clock: Clock,
    /// Whether the expiry is a time on `clock`, and not a duration.
    is_absolute: bool,
}

/// Returns `None` unless the call sets a timer on a clock that can be off.
/// Otherwise says which argument (`index`) points to the new setting, and how to read it.
fn timer_setting(thread: Thread, registers: &Registers) -> Option<TimerSetting> {
    let [timer, flags, ..] = registers.arguments();
    let timer = timer as i32;
    let timer_clock = match registers.call() {
        TIMERFD_SETTIME => timers::clock_of_descriptor(thread.0, timer)?,
        TIMER_SETTIME => timers::clock_of_timer(thread.0, timer)?,
        SETITIMER if timer == libc::ITIMER_REAL => {
            let clock = Clock::STEADY;
            return Some(TimerSetting { index: 1, unit: MICROSECOND, clock, is_absolute: false });
        }
        _ => return None,
    };
    let is_absolute = (flags as i32) & libc::TIMER_ABSTIME != 0;
    // A relative timer measures elapsed time, which a step of the wall clock does not change.
    let clock = if is_absolute { timer_clock } else { Clock::STEADY };
    Some(TimerSetting { index: 2, unit: NANOSECOND, clock, is_absolute })
}

/// Returns which argument of a call points to a deadline, and on which clock.
fn deadline_argument(registers: &Registers) -> Option<(usize, Clock)> {
    let arguments = registers.arguments();
    let flags = arguments[1] as i32;
    let (index, clock) = match registers.call() {
        CLOCK_NANOSLEEP if flags & libc::TIMER_ABSTIME != 0 => (2, Clock::new(arguments[0])?),
        FUTEX => match flags & libc::FUTEX_CMD_MASK {
            libc::FUTEX_LOCK_PI => (3, Clock::WALL),
            libc::FUTEX_WAIT_BITSET | libc::FUTEX_WAIT_REQUEUE_PI | libc::FUTEX_LOCK_PI2 => {
                let is_realtime = flags & libc::FUTEX_CLOCK_REALTIME != 0;
                (3, if is_realtime { Clock::WALL } else { Clock::STEADY })
            }
            _ => return None,
        },
        FUTEX_WAITV => (3, Clock::new(arguments[4])?),
        FUTEX_WAIT => (4, Clock::new(arguments[5])?),
        MQ_TIMEDSEND | MQ_TIMEDRECEIVE => (4, Clock::WALL),
        _ => return None,
    };
    let has_deadline = arguments[index] != 0;
    has_deadline.then_some((index, clock))
}

/// Returns whether a call was interrupted, and if so, makes the kernel start it again.
///
/// Two errors are replaced by `ERESTARTNOHAND`, which repeats the original call: `EINTR`, which
/// would reach the program, and `ERESTART_RESTARTBLOCK` for a call with a deadline, because
/// `restart_syscall` would hide that deadline from the tracer.
pub(super) fn restart(thread: Thread, registers: &mut Registers) -> bool {
    // The number is negative outside a system call.
    if registers.call() < 0 {
        return false;
    }
    let Some(error) = registers.error() else { return false };

    // A wait that an earlier pause interrupted goes on as `restart_syscall`. Only its arguments
    // still show that it is the C library's futex wait for a time of day.
    let [_, flags, .., bits] = registers.arguments().map(|argument| argument as i32);
    let wall_wait = libc::FUTEX_WAIT_BITSET | libc::FUTEX_CLOCK_REALTIME;
    let is_restarted_wall_wait = registers.call() == RESTART_SYSCALL
        && flags & !libc::FUTEX_PRIVATE_FLAG == wall_wait
        && bits == MATCH_ANY_BITS;
    if is_restarted_wall_wait {
        registers.set_call(FUTEX);
    }

    // A `close` has freed its descriptor even if it fails, so it must not run again.
    let must_replace_error = (error == EINTR && registers.call() != CLOSE)
        || (error == ERESTART_RESTARTBLOCK && deadline_argument(registers).is_some());
    // The kernel looks at the internal error only if the thread has something pending.
    if must_replace_error && thread.control(Request::Interrupt, 0).is_ok() {
        registers.set_result(-ERESTARTNOHAND);
    }

    must_replace_error || RESTARTS.contains(&error)
}

/// If the call has read a clock, replaces its result by the node's time, and counts the reading.
///
/// Returns `None` if no result was replaced.
pub(super) fn answer(
    thread: Thread,
    registers: &mut Registers,
    table: &Table,
    reading: &mut ClockReading,
) -> Option<()> {
    let [first, second, ..] = registers.arguments();
    // On success, `error()` is `Some(0)` for the first two calls, and `None` for `time`, which
    // returns a positive number.
    let (clock, address, unit) = match (registers.call(), registers.error()) {
        (CLOCK_GETTIME, Some(0)) => (Clock::new(first)?, second, NANOSECOND),
        (GETTIMEOFDAY, Some(0)) => (Clock::WALL, first, MICROSECOND),
        (TIME, None) => (Clock::WALL, first, SECOND),
        _ => return None,
    };

    let machine_time = clock.now();
    let node_time = table.node_time(clock, machine_time);
    if registers.call() == TIME {
        registers.set_result((node_time / SECOND) as i64);
        // `time` also stores its result. The address may be null, so a failure is ignored.
        thread.write(address, (node_time / SECOND) as i64);
    } else {
        thread.write_time(address, node_time, unit)?;
    }

    if clock.is_wall() {
        reading.wall_answers += 1;
        reading.wall_off += u64::from(node_time != machine_time);
        reading.wall_ahead_ns = (node_time - machine_time) as i64;
    } else {
        reading.steady_answers += 1;
        reading.steady_off += u64::from(table.skew.rate_ppm != 0);
    }
    Some(())
}
