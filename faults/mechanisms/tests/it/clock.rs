//! Tests clock faults in real processes: they follow the skew, also as children, and no steady clock goes back.
//!
//! The process is a small C program, which is linked statically if the compiler can do that.

use crate::lab::eventually;
use faults::Capability;
use faults::clock::Skew;
use mechanisms::clock::{NodeClock, process_tree};
use nix::sys::signal::{Signal, kill};
use nix::time::{ClockId, clock_gettime};
use nix::unistd::Pid;
use std::io::{BufRead, BufReader, Lines, Write};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

const DAY: Skew = Skew { step_ms: 86_400_000, rate_ppm: 0 };
const SECOND: i64 = 1_000_000_000;

/// A process that answers each command with a number; see `clock.c`.
struct Reader {
    process: Child,
    answers: Lines<BufReader<ChildStdout>>,
    _folder: TempDir,
}

impl Reader {
    /// Returns a running process and its clocks, or `None` if this machine allows no clock faults.
    fn start() -> Option<(Self, NodeClock)> {
        if let Err(why) = mechanisms::check_machine(Capability::Clock) {
            // A defect of the code would look like such a machine.
            assert!(std::env::var_os("CI").is_none(), "{why}");
            writeln!(std::io::stderr().lock(), "skipped: {why}").unwrap();
            return None;
        }
        let folder = tempfile::tempdir().unwrap();
        let source = folder.path().join("reader.c");
        std::fs::write(&source, include_str!("clock.c")).unwrap();
        let compiles = |flag: &&str| {
            let mut command = Command::new("cc");
            command.args([flag, "-pthread", "-o"]).args([&folder.path().join("reader"), &source]);
            command.output().unwrap().status.success()
        };
        ["-static", "-O0"].into_iter().find(compiles).unwrap();
        let (process, answers) = spawn(&mut Command::new(folder.path().join("reader")));
        let mut reader = Self { process, answers, _folder: folder };
        reader.ask("clock 0");
        let pid = reader.pid().as_raw();
        Some((reader, NodeClock::new(move || process_tree(pid))))
    }

    fn pid(&self) -> Pid {
        Pid::from_raw(self.process.id().cast_signed())
    }

    fn send(&mut self, command: &str) {
        writeln!(self.process.stdin.as_mut().unwrap(), "{command}").unwrap();
    }

    fn ask(&mut self, command: &str) -> i64 {
        self.send(command);
        self.answers.next().unwrap().unwrap().parse().unwrap()
    }

    /// Returns the least and the most that a clock may be ahead, in nanoseconds.
    fn ahead(&mut self, clock: ClockId) -> std::ops::RangeInclusive<i64> {
        let before = now(clock);
        let told = self.ask(&format!("clock {}", clock.as_raw()));
        told - now(clock)..=told - before
    }

    fn is_ahead_by(&mut self, skew: Skew) -> bool {
        self.ahead(ClockId::CLOCK_REALTIME).contains(&(skew.step_ms * 1_000_000))
    }
}

impl Drop for Reader {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

fn spawn(command: &mut Command) -> (Child, Lines<BufReader<ChildStdout>>) {
    let mut process = command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let answers = BufReader::new(process.stdout.take().unwrap()).lines();
    (process, answers)
}

fn now(clock: ClockId) -> i64 {
    Duration::from(clock_gettime(clock).unwrap()).as_nanos().try_into().unwrap()
}

#[test]
fn every_function_tells_the_stepped_time_and_is_counted() {
    let Some((mut reader, clock)) = Reader::start() else { return };
    for (turn, step_ms) in (1..).zip([-5_999, 86_400_000, 7]) {
        clock.set(Skew { step_ms, rate_ppm: 0 }).unwrap();
        let asked = [("clock 0", 1), ("clock 5", SECOND / 10), ("day 0", 1000), ("time 0", SECOND)];
        for (command, precision) in asked {
            let before = now(ClockId::CLOCK_REALTIME) - precision;
            let told = reader.ask(command) - step_ms * 1_000_000;
            assert!((before..=now(ClockId::CLOCK_REALTIME)).contains(&told), "{command} {step_ms}");
        }
        assert!(reader.ahead(ClockId::CLOCK_MONOTONIC).contains(&0));
        assert!((0..60 * SECOND).contains(&reader.ask("clock 2")), "processor time");
        assert_eq!([reader.ask("clock 10"), reader.ask("clock 99")], [-1, -1], "no such clocks");

        clock.set(Skew::default()).unwrap();
        assert!(reader.is_ahead_by(Skew::default()));
        let reading = clock.reading();
        assert_eq!(
            (reading.wall_off, reading.steady_off),
            (4 * turn, 0),
            "each turn reads the wall clock four times, and a step leaves the steady clocks alone"
        );
    }
}

#[test]
fn children_and_new_programs_follow_and_other_processes_do_not() {
    let Some((mut reader, clock)) = Reader::start() else { return };
    let (mut other, _) = Reader::start().unwrap();

    clock.set(DAY).unwrap();
    reader.ask("fork 0");
    assert!(reader.is_ahead_by(DAY), "a forked child inherits the skew");

    let first = reader.ask("exec 0");
    assert!(first > now(ClockId::CLOCK_REALTIME) + 86_000 * SECOND, "its first reading");
    assert!(reader.is_ahead_by(DAY));
    assert!(other.is_ahead_by(Skew::default()));

    reader.ask("fork 0");
    clock.set(Skew::default()).unwrap();
    assert!(reader.is_ahead_by(Skew::default()));
}

#[test]
fn a_drift_is_given_back_and_then_the_process_is_as_before() {
    let Some((mut reader, clock)) = Reader::start() else { return };
    let original = reader.ask("entry 0");
    for rate_ppm in [400_000, -400_000] {
        let began = Instant::now();
        let before = clock.reading();
        clock.set(Skew { step_ms: 0, rate_ppm }).unwrap();
        std::thread::sleep(Duration::from_millis(200));
        for id in [ClockId::CLOCK_REALTIME, ClockId::CLOCK_MONOTONIC, ClockId::CLOCK_BOOTTIME] {
            let (least, most) = reader.ahead(id).into_inner();
            let (least, most) = if rate_ppm > 0 { (least, most) } else { (-most, -least) };
            // 40% of at least 200 ms is 80 ms. The offset cannot exceed 40% of the time that has passed.
            let allowed = i64::try_from(began.elapsed().as_nanos()).unwrap() * 2 / 5;
            assert!(
                most >= 79_000_000 && least <= allowed,
                "{id} at {rate_ppm}: {least} to {most}"
            );
        }

        clock.set(Skew::default()).unwrap();
        let after = clock.reading();
        assert_eq!(after.steady_off - before.steady_off, 2, "two of the three clocks are steady");
        assert_eq!(after.steady_ahead_ns > before.steady_ahead_ns, rate_ppm > 0);
        assert!(reader.is_ahead_by(Skew::default()));
        // A slow answer would hide a remainder, from which the next drift would start.
        eventually(|| {
            let ahead = reader.ahead(ClockId::CLOCK_MONOTONIC);
            ahead.contains(&0) && ahead.end() - ahead.start() < 900_000
        });
    }

    assert_ne!(
        reader.ask("entry 0"),
        original,
        "the vDSO stays patched for a while after the drift"
    );
    eventually(|| reader.ask("entry 0") == original);
}

#[test]
fn no_thread_sees_time_go_back_or_loses_a_signal_while_the_rate_changes() {
    let Some((mut reader, clock)) = Reader::start() else { return };
    reader.ask("race 2");

    let end = Instant::now() + Duration::from_secs(1);
    let mut signals = 0;
    for rate_ppm in [-500_000, 500_000, 0].into_iter().cycle() {
        // Real-time signals are queued, so each must arrive.
        // SAFETY: the process is a child that has not been reaped.
        assert_eq!(unsafe { nix::libc::kill(reader.pid().as_raw(), nix::libc::SIGRTMAX()) }, 0);
        signals += 1;
        clock.set(Skew { step_ms: 0, rate_ppm }).unwrap();
        std::thread::sleep(Duration::from_millis(2));
        if Instant::now() > end && signals >= 12 {
            break;
        }
    }

    assert_eq!(reader.ask("back 0"), 0, "no thread has seen the time go back");
    eventually(|| reader.ask("signals 0") == signals);
    assert!(clock.reading().steady_off > 0);
}

#[test]
fn no_wait_fails_or_ends_early_during_or_after_a_drift() {
    let Some((mut reader, clock)) = Reader::start() else { return };
    reader.ask("wait 0");
    for rate_ppm in [0, -500_000, 0, 500_000, 0] {
        clock.set(Skew { step_ms: 0, rate_ppm }).unwrap();
        let rounds = reader.ask("rounds 0");
        eventually(|| reader.ask("rounds 0") >= rounds + 3);
        assert_eq!(reader.ask("early 0"), 0, "a bit for each way to wait, at {rate_ppm}");
    }

    let pid = reader.pid();
    let is_free = |task: std::fs::DirEntry| {
        std::fs::read_to_string(task.path().join("status")).unwrap().contains("TracerPid:\t0")
    };
    eventually(|| {
        assert_eq!(reader.ask("early 0"), 0);
        std::fs::read_dir(format!("/proc/{pid}/task")).unwrap().flatten().all(is_free)
    });
}

#[test]
fn a_drift_notes_the_timers_that_cannot_follow_it() {
    let slow = Skew { step_ms: 0, rate_ppm: -100_000 };
    // The timer 2 counts processor time.
    for (command, skew, is_noted) in [
        ("timer 1", slow, true),
        ("repeat 0", slow, true),
        ("ring 0", slow, true),
        ("timer 2", slow, false),
        // A step does not change the rate.
        ("ring 0", DAY, false),
    ] {
        let Some((mut reader, clock)) = Reader::start() else { return };
        clock.set(skew).unwrap();
        eventually(|| {
            reader.ask("clock 0");
            clock.reading().wall_off > 0
        });
        assert_eq!(reader.ask(command), 0);
        clock.set(Skew::default()).unwrap();
        assert_eq!(clock.has_fixed_timers(), is_noted, "{command} under {skew:?}");
    }
}

#[test]
fn a_wait_for_a_time_of_day_follows_the_steps() {
    let Some((mut reader, clock)) = Reader::start() else { return };

    let await_end = |reader: &mut Reader| {
        eventually(|| {
            let late = reader.ask("woken 0");
            assert!(late >= 0, "{late}");
            late > 0
        });
    };

    for step_ms in [DAY.step_ms, -DAY.step_ms] {
        clock.set(Skew { step_ms, rate_ppm: 0 }).unwrap();
        reader.ask("until 100");
        await_end(&mut reader);
    }

    // A wait of an hour ends when the clock jumps ahead by a day.
    reader.ask("until 3600000");
    clock.set(Skew::default()).unwrap();
    await_end(&mut reader);
}

#[test]
fn a_new_program_continues_the_steady_clock_of_its_node() {
    let Some((mut reader, clock)) = Reader::start() else { return };
    clock.set(Skew { step_ms: 0, rate_ppm: 500_000 }).unwrap();
    eventually(|| *reader.ahead(ClockId::CLOCK_MONOTONIC).start() > SECOND / 10);
    let readings = ["clock 1", "exec 1", "clock 1"].map(|command| reader.ask(command));
    assert!(readings.is_sorted(), "{readings:?}");
}

#[test]
fn a_paused_process_stays_paused_and_wakes_up_to_another_time() {
    let Some((mut reader, clock)) = Reader::start() else { return };
    let path = format!("/proc/{0}/task/{0}/stat", reader.pid());
    // A traced process has the state `t` at every stop, and this status only in a pause.
    let paused = format!(" {}\n", nix::libc::PTRACE_EVENT_STOP << 8 | nix::libc::SIGSTOP);
    let is_stopped = || {
        let stat = std::fs::read_to_string(&path).unwrap();
        stat.contains(") T ") || stat.ends_with(&paused)
    };

    kill(reader.pid(), Signal::SIGSTOP).unwrap();
    eventually(is_stopped);
    reader.send("clock 0");
    clock.set(DAY).unwrap();
    eventually(is_stopped);

    kill(reader.pid(), Signal::SIGCONT).unwrap();
    let told: i64 = reader.answers.next().unwrap().unwrap().parse().unwrap();
    assert!(told > now(ClockId::CLOCK_REALTIME) + 86_000 * SECOND);
}
