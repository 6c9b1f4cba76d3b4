//! The traced threads of one node: how they are attached, what happens when they stop, and how they are let go.
//!
//! To detach a waiting thread would interrupt its wait. So a thread is let go only when it returns from a call.

use super::calls::{self, Call, Exit};
use super::process::Process;
use super::table::{Clock, MILLION, Nanos, Table};
use super::thread::{Registers, Request, Thread, has_ended, numbers_in};
use super::timers::{self, Timer};
use super::vdso::Vdso;
use faults::clock::{ClockReading, Skew};
use nix::libc::{self, SIGTRAP};
use std::collections::BTreeMap;
use std::io;
use std::time::{Duration, Instant};

/// How long the threads of a process may take to get a processor and stop.
pub(super) const STOP_LIMIT: Duration = Duration::from_millis(500);
/// The status of a thread that enters or leaves a system call.
const CALL_STOP: i32 = SIGTRAP | 0x80;
const NO_SIGNAL: i32 = 0;

/// What a thread was doing at its last stop.
#[derive(Clone, Copy, Default)]
enum Activity {
    /// It has not stopped yet.
    #[default]
    Unknown,
    Running,
    Calling(Call),
    Restarting(Call),
    /// It stays stopped until the node's steady clock shows this time, and then gets this signal or none.
    Held(Nanos, i32),
}

#[derive(Default)]
struct Tracee {
    activity: Activity,
    /// Whether it was patched in the middle of a reading, which will return the machine's time.
    is_reading: bool,
    /// For a process: how far the steady clock was ahead when it last asked for SIGALRM or got it.
    alarm_ahead: Nanos,
    /// For a process: whether it has got SIGALRM since it last asked for it.
    has_rung: bool,
}

/// The state of the tracer's thread.
pub(super) struct Tracees {
    vdso: &'static Vdso,
    threads: BTreeMap<Thread, Tracee>,
    table: Table,
    /// Whether threads stay traced, and new programs are patched.
    is_active: bool,
    /// Whether the steady clocks may be off.
    has_drift: bool,
    reading: ClockReading,
    /// Up to which steady time of the machine the reading includes the current drift.
    drifted: Nanos,
    /// Whether a drift has ever met a timer that cannot be moved from outside.
    pub(super) has_fixed_timers: bool,
}

/// Returns whether a thread with this status was stopped by SIGSTOP or the like.
pub(super) fn is_pause(status: i32) -> bool {
    status >> 8 == libc::PTRACE_EVENT_STOP && status & 0xff != SIGTRAP
}

/// Lets a thread go on as if it were not traced: a paused thread stays paused, and a signal is
/// passed on.
fn continue_after_stop(thread: Thread, status: i32) -> nix::Result<()> {
    if is_pause(status) {
        return thread.control(Request::Listen, NO_SIGNAL);
    }
    let is_signal = status < CALL_STOP;
    thread.control(Request::Resume, if is_signal { status } else { NO_SIGNAL })
}

/// If the ending call reads a clock, gives it the node's time and counts it in `reading`. If that
/// was a wrong steady time, also adds the drift since `drift_counted_until`.
fn answer_reading(
    thread: Thread,
    registers: &mut Registers,
    table: &Table,
    reading: &mut ClockReading,
    drift_counted_until: &mut Nanos,
) {
    let drifted_readings_before = reading.steady_off;
    if calls::answer(thread, registers, table, reading).is_some() {
        reading.pid = thread.0.unsigned_abs().into();
    }
    if reading.steady_off != drifted_readings_before {
        let now = Clock::STEADY.now();
        let gained = (now - *drift_counted_until) * Nanos::from(table.skew.rate_ppm) / MILLION;
        reading.steady_ahead_ns += gained as i64;
        *drift_counted_until = now;
    }
}

impl Tracees {
    pub(super) fn new(vdso: &'static Vdso) -> Self {
        let (threads, table, is_active, has_drift, reading, drifted) = Default::default();
        Self {
            vdso,
            threads,
            table,
            is_active,
            has_drift,
            reading,
            drifted,
            has_fixed_timers: false,
        }
    }

    pub(super) fn reading(&self) -> ClockReading {
        let pid = Thread(self.reading.pid as i32).process().0.unsigned_abs().into();
        ClockReading { pid, ..self.reading }
    }

    /// Forgets the threads whose end was not reported, and returns whether any others remain.
    pub(super) fn prune(&mut self) -> bool {
        self.threads.retain(|thread, _| thread.exists());
        !self.threads.is_empty()
    }

    fn processes(&self) -> Vec<i32> {
        self.threads.keys().filter(|thread| thread.is_process()).map(|thread| thread.0).collect()
    }

    /// Traces and patches these processes for `skew`. Returns whether any of them was new.
    ///
    /// Processes that have ended are skipped. After any other failure, the remaining processes are
    /// still adopted, and the last error is returned.
    pub(super) fn adopt(&mut self, pids: &[i32], skew: Skew) -> io::Result<bool> {
        let had_threads = self.prune();
        self.is_active = true;
        self.has_drift |= skew.rate_ppm != 0;
        let mut result = Ok(false);
        for &pid in pids {
            self.has_fixed_timers |= self.has_drift && timers::has_posix_timer(pid);
            match self.adopt_process(pid) {
                Ok(is_new) => result = result.map(|had_new| had_new || is_new),
                Err(error) if has_ended(&error) || Thread(pid).is_ending() => {}
                Err(error) => {
                    result = Err(io::Error::new(error.kind(), format!("process {pid}: {error}")))
                }
            }
        }
        // Without threads, the node was down. Its new container may already have read the machine's
        // time, so a steady clock that lags drops its lag, or it would seem to go back.
        if !had_threads && self.table.ahead(Clock::STEADY) < 0 {
            self.table = Table::default().changed_to(self.table.skew);
        }
        result
    }

    /// Traces all threads of a process, and patches its vDSO. Returns whether the patch is new.
    fn adopt_process(&mut self, pid: i32) -> io::Result<bool> {
        let is_traced = |id| self.threads.contains_key(&Thread(id));
        match Process::open(self.vdso, pid, self.has_drift) {
            Ok(process) if process.is_patched && numbers_in(pid, "task").all(is_traced) => {
                return Ok(false);
            }
            Err(error) if !has_ended(&error) => return Err(error),
            _ => {}
        }
        let places = self.hold(pid)?;
        let process = Process::open(self.vdso, pid, self.has_drift)?;
        for (thread, place) in &places {
            // A reading that has begun before the patch will still return the machine's time.
            self.threads.entry(*thread).or_default().is_reading |= process.is_reading_at(*place);
        }
        process.patch(places.into_values()).map(|()| !process.is_patched)
    }

    /// Keeps all threads of a process from running its code until their stops are handled. Returns
    /// the program counter of each thread that has not ended.
    ///
    /// A running thread can start others, so the threads are listed until no new one appears.
    fn hold(&mut self, pid: i32) -> io::Result<BTreeMap<Thread, u64>> {
        let deadline = Instant::now() + STOP_LIMIT;
        let mut program_counters = BTreeMap::new();
        loop {
            let threads = numbers_in(pid, "task").map(Thread);
            let new_threads: Vec<Thread> =
                threads.filter(|thread| !program_counters.contains_key(thread)).collect();
            if new_threads.is_empty() {
                let alive = program_counters.into_iter().filter_map(
                    |(thread, counter): (Thread, Option<u64>)| Some((thread, counter?)),
                );
                return Ok(alive.collect());
            }

            for &thread in &new_threads {
                let activity = self.threads.get(&thread).map(|tracee| &tracee.activity);
                // A thread in a traced call stops by itself before it returns to its code.
                if matches!(activity, Some(Activity::Calling(call)) if !call.may_read_timer()) {
                    continue;
                }
                match thread.seize() {
                    Ok(()) => _ = self.threads.entry(thread).or_default(),
                    // A thread that is ending cannot be traced.
                    Err(_) if matches!(thread.place(deadline), Ok(None)) => {}
                    Err(errno) => return Err(errno.into()),
                }
            }

            for thread in new_threads {
                program_counters.insert(thread, thread.place(deadline)?);
            }
        }
    }

    /// Changes the skew. A slow clock does not begin while a reading of the machine's time is under way.
    pub(super) fn set(&mut self, skew: Skew) {
        let must_wait = skew.rate_ppm < 0 && self.threads.values().any(|tracee| tracee.is_reading);
        let skew = if must_wait { Skew { rate_ppm: 0, ..skew } } else { skew };
        if skew != self.table.skew {
            self.change(|table| table.changed_to(skew));
        }
    }

    /// Replaces the table, and moves all deadlines that the kernel holds.
    fn change(&mut self, next: impl FnOnce(Table) -> Table) {
        let mut armed = Vec::new();
        for pid in self.processes() {
            let descriptors = timers::descriptors(pid);
            if !descriptors.is_empty() && self.hold(pid).is_ok() {
                armed.extend(descriptors);
            }
        }
        // Processes may share a timer, so all timers are read before any is set.
        let armed: Vec<Timer> =
            armed.into_iter().filter_map(|fd| Timer::read(fd, &self.table)).collect();
        self.table = next(self.table);
        self.drifted = Clock::STEADY.now();
        armed.iter().for_each(|timer| timer.set(&self.table));
        for (thread, tracee) in &self.threads {
            // An interrupted call starts again, and its deadline is then converted by the new
            // table.
            if matches!(&tracee.activity, Activity::Calling(call) if call.has_deadline()) {
                let _ = thread.control(Request::Interrupt, 0);
            }
        }
    }

    /// Restores the processes if their clocks agree with the machine's. Returns whether that is done.
    pub(super) fn release(&mut self) -> bool {
        if self.is_active && self.table.is_settled() {
            self.change(|_| Table::default());
            self.is_active = false;
            self.has_drift = false;
            for pid in self.processes() {
                // A process that keeps the patch reads the right time, only more slowly.
                let _ = self
                    .hold(pid)
                    .and_then(|_| Process::open(self.vdso, pid, self.has_drift)?.restore());
            }
        }
        !self.is_active
    }

    /// Resumes the held threads that are due. Returns the machine's steady time at which the next one is.
    pub(super) fn resume_due(&mut self) -> Option<Nanos> {
        let now = Clock::STEADY.now();
        let later = self.threads.iter_mut().filter_map(|(thread, tracee)| {
            let Activity::Held(due, signal) = tracee.activity else { return None };
            let due = self.table.machine_time(Clock::STEADY, due);
            if due <= now {
                tracee.activity = Activity::Running;
                let _ = thread.control(Request::Resume, signal);
            }
            (due > now).then_some(due)
        });
        later.min()
    }

    pub(super) fn on_end(&mut self, thread: Thread) {
        self.threads.remove(&thread);
    }

    /// Notes that a process gets SIGALRM (`is_signal`), or else that it sets an alarm. For a signal,
    /// returns how much time the node has lost since the last such event. The timers behind SIGALRM cannot be
    /// moved from outside, so the signal is delayed by that much.
    fn mark_alarm(&mut self, thread: Thread, is_signal: bool) -> Nanos {
        let Some(process) = self.threads.get_mut(&thread.process()) else { return 0 };
        // A second signal without a new alarm in between comes from a periodic timer.
        let is_repeated = std::mem::replace(&mut process.has_rung, is_signal) && is_signal;
        self.has_fixed_timers |= self.has_drift && is_repeated;
        let ahead = self.table.ahead(Clock::STEADY);
        let lost = if is_signal { (process.alarm_ahead - ahead).max(0) } else { 0 };
        // The time that is lost during the delay must not delay the next signal.
        process.alarm_ahead = ahead - (self.table.stretch(Clock::STEADY, lost) - lost);
        lost
    }

    /// Handles a ptrace stop, and then resumes, holds or detaches the thread. Fails if the thread
    /// has been killed meanwhile.
    ///
    /// `status` is a signal, a ptrace event, or [`CALL_STOP`] at both the entry and the exit of a
    /// system call. The thread's activity tells these two apart.
    pub(super) fn on_stop(&mut self, thread: Thread, status: i32) -> nix::Result<()> {
        let original_registers = thread.registers()?;
        let is_alarm_signal = status == libc::SIGALRM;
        let sets_alarm = status == CALL_STOP && calls::sets_alarm(&original_registers);
        let alarm_delay = if is_alarm_signal || sets_alarm {
            self.mark_alarm(thread, is_alarm_signal)
        } else {
            0
        };

        let tracee = self.threads.entry(thread).or_default();
        let mut registers = original_registers;
        let table = &self.table;
        let mut must_detach = false;
        if status == CALL_STOP {
            tracee.is_reading = false;
        }

        let is_exec = status >> 8 == libc::PTRACE_EVENT_EXEC;
        tracee.activity = match (tracee.activity, status) {
            // A new program gets a new vDSO, which must be patched again.
            _ if is_exec => {
                let patch = || {
                    Process::open(self.vdso, thread.0, self.has_drift)?.patch(std::iter::empty())
                };
                must_detach = !self.is_active || patch().is_err();
                Activity::Running
            }
            // The exit of a call.
            (Activity::Calling(call), CALL_STOP) => {
                answer_reading(thread, &mut registers, table, &mut self.reading, &mut self.drifted);
                match call.exit(thread, &mut registers, table) {
                    Exit::Restart => Activity::Restarting(call),
                    Exit::ReturnAt(due) => Activity::Held(due, NO_SIGNAL),
                    Exit::Return => {
                        must_detach = !self.is_active;
                        Activity::Running
                    }
                }
            }
            // The kernel presets this error at the entry of a call.
            (last, CALL_STOP) if registers.error() == Some(libc::ENOSYS) => {
                let mut call = match last {
                    Activity::Restarting(call) if call.is_continued_by(&registers) => call,
                    _ => Call::new(&registers, table),
                };
                call.enter(thread, &mut registers, table);
                self.has_fixed_timers |= self.has_drift && call.may_use_fixed_timer();
                Activity::Calling(call)
            }
            (_, libc::SIGALRM) if alarm_delay > 0 => {
                let node_now = table.node_time(Clock::STEADY, Clock::STEADY.now());
                Activity::Held(node_now + alarm_delay, libc::SIGALRM)
            }
            // The call began when the thread had the machine's time.
            (Activity::Unknown, _) if calls::restart(thread, &mut registers) => {
                Activity::Restarting(Call::new(&registers, &Table::default()))
            }
            (Activity::Unknown, _) => Activity::Running,
            (activity, _) => activity,
        };

        if registers != original_registers {
            thread.set_registers(&registers)?;
        }
        if matches!(tracee.activity, Activity::Held(..)) {
            return Ok(());
        }

        if must_detach {
            thread.control(Request::Detach, NO_SIGNAL)?;
            self.on_end(thread);
            return Ok(());
        }
        continue_after_stop(thread, status)
    }
}
