//! Reads the state of processes from `/proc`, as evidence that a fault took effect.
//!
//! Sending a signal does not prove that it took effect. A node counts as stopped only when `/proc`
//! reports every thread as stopped, within a time limit.

use std::time::{Duration, Instant};

/// How often to poll `/proc`.
const POLL_INTERVAL: Duration = Duration::from_micros(500);

/// Returns the state letter (`R`, `S`, `D`, `T`, …) of every thread of a process. Empty if the
/// process does not exist.
#[must_use]
pub fn thread_states(pid: i32) -> Vec<char> {
    let Ok(tasks) = std::fs::read_dir(format!("/proc/{pid}/task")) else {
        return Vec::new();
    };
    tasks
        .filter_map(Result::ok)
        .filter_map(|task| std::fs::read_to_string(task.path().join("stat")).ok())
        .filter_map(|stat| state_of(&stat))
        .collect()
}

/// Returns the state letter of a process: the third field of its `stat` line. The second field, the
/// name, is in parentheses and may contain any characters.
///
/// During a clock fault, every stop shows as `t`. The low byte of field 52 tells a pause, which counts as `T`.
fn state_of(stat: &str) -> Option<char> {
    let (_, rest) = stat.rsplit_once(')')?;
    let signal = || Some(rest.split_whitespace().nth(49)?.parse::<i32>().ok()? & 0xff);
    let state = rest.trim_start().chars().next()?;
    Some(if state == 't' && signal() == Some(libc::SIGSTOP) { 'T' } else { state })
}

/// Returns whether the process's first thread is stopped, and the total CPU time of all its
/// threads. `None` if the process does not exist.
#[must_use]
pub fn stopped_and_cpu(pid: i32) -> Option<(bool, Duration)> {
    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    Some((state_of(&stat)? == 'T', cpu_of(&stat)?))
}

/// Returns the CPU time of a process: fields 14 and 15 of its `stat` line, for user and system
/// time. The unit is a hundredth of a second on every machine that Linux supports today.
fn cpu_of(stat: &str) -> Option<Duration> {
    let (_, rest) = stat.rsplit_once(')')?;
    let mut fields = rest.split_whitespace().skip(11);
    let user: u64 = fields.next()?.parse().ok()?;
    let system: u64 = fields.next()?.parse().ok()?;
    Some(Duration::from_millis(10 * (user + system)))
}

/// Waits until every thread is stopped. Returns how long that took.
///
/// # Errors
/// Returns the last observed thread states if `limit` expires, or an empty list if the process
/// does not exist.
pub fn await_stopped(pid: i32, limit: Duration) -> Result<Duration, Vec<char>> {
    await_states(pid, limit, |states| states.iter().all(|state| *state == 'T'))
}

/// Waits until no thread is stopped. Returns how long that took.
///
/// # Errors
/// Returns the last observed thread states if `limit` expires, or an empty list if the process
/// does not exist.
pub fn await_running(pid: i32, limit: Duration) -> Result<Duration, Vec<char>> {
    await_states(pid, limit, |states| states.iter().all(|state| *state != 'T'))
}

fn await_states(
    pid: i32,
    limit: Duration,
    wanted: impl Fn(&[char]) -> bool,
) -> Result<Duration, Vec<char>> {
    let begin = Instant::now();
    loop {
        let states = thread_states(pid);
        if !states.is_empty() && wanted(&states) {
            return Ok(begin.elapsed());
        }
        // Without any thread the process is gone, and waiting cannot help.
        if states.is_empty() || begin.elapsed() >= limit {
            return Err(states);
        }
        std::thread::sleep(POLL_INTERVAL);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_state_is_found_behind_a_name_with_parentheses() {
        assert_eq!(state_of("12 (a ) b) T 1 12 12"), Some('T'));
        assert_eq!(state_of("no parenthesis"), None);
    }

    #[test]
    fn processor_time_is_told_in_hundredths() {
        let stat = "7 (a) b) S 1 7 7 0 -1 4194304 100 0 0 0 12 30 0 0 20 0 1 0 5 6 7";
        assert_eq!(
            cpu_of(stat),
            Some(Duration::from_millis(420)),
            "12 ticks of user time and 30 of system time, at 10 ms each"
        );
        assert_eq!(cpu_of("7 (a) S 1"), None, "the line is too short");
        assert_eq!(stopped_and_cpu(i32::MAX), None, "no process has this ID");
    }

    #[test]
    fn a_process_that_is_gone_has_no_states() {
        assert!(thread_states(i32::MAX).is_empty());
        assert!(await_stopped(i32::MAX, Duration::from_secs(1)).is_err());
    }

    #[test]
    fn this_process_is_running() {
        let own = i32::try_from(std::process::id()).expect("small");
        assert!(await_running(own, Duration::from_secs(1)).is_ok());
        assert!(await_stopped(own, Duration::from_millis(5)).is_err());
    }
}
