//! Reads the state of processes from `/proc`, as evidence that a fault took effect.
//!
//! Sending a signal does not prove that it took effect. A node counts as stopped only when `/proc`
//! reports every thread as stopped, within a time limit.

use recording::ProcessStat;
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
        .filter_map(|task| ProcessStat::read(format!("{pid}/task/{}", task.file_name().display())))
        .map(|stat| state_of(&stat))
        .collect()
}

/// Returns the state letter of a process.
///
/// During a clock fault, every stop shows as `t`. The low byte of the wait status tells a pause, which counts as `T`.
fn state_of(stat: &ProcessStat) -> char {
    let signal = stat.wait_status.map(|status| status & 0xff);
    if stat.state == 't' && signal == Some(libc::SIGSTOP) { 'T' } else { stat.state }
}

/// Returns whether the process's first thread is stopped, and the total CPU time of all its
/// threads. `None` if the process does not exist.
#[must_use]
pub fn stopped_and_cpu(pid: i32) -> Option<(bool, Duration)> {
    let stat = ProcessStat::read(pid)?;
    Some((state_of(&stat) == 'T', stat.cpu))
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
    fn a_process_that_is_gone_has_no_states() {
        assert!(thread_states(i32::MAX).is_empty());
        assert_eq!(stopped_and_cpu(i32::MAX), None);
        assert!(await_stopped(i32::MAX, Duration::from_secs(1)).is_err());
    }

    #[test]
    fn this_process_is_running() {
        let own = i32::try_from(std::process::id()).expect("small");
        assert!(await_running(own, Duration::from_secs(1)).is_ok());
        assert!(await_stopped(own, Duration::from_millis(5)).is_err());
    }
}
