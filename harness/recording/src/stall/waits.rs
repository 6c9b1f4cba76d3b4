//! Measures how long the processes of a run had to wait for the machine.
//!
//! For each thread, the kernel adds up the time in which it was ready to run but had no processor. A node that is stuck
//! sleeps or spins, so it loses little, however busy the machine is. A request passes through several threads, so their
//! waits are added up. The process that lost most counts, because it may have held up all the others.

use super::Stalls;
use crate::ProcessStat;
use std::collections::BTreeMap;
use std::fs::{self, read_to_string};
use std::time::{Duration, Instant};

/// A blocked thread is taken to wait for a disk if some task did so for at least one of so many parts of the time.
const DISK_PARTS: u32 = 10;

/// What one sample found.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct MachineWait {
    /// The most that a process can have lost.
    pub lost: Duration,
    /// The longest wait of a single thread. The kernel counts a wait when it ends, so it may exceed the sample.
    pub longest: Duration,
}

/// Measures this process and all its descendants, which include the nodes and the client programs.
pub struct WaitMeter {
    /// The total wait of each thread at the last sample, in nanoseconds.
    threads: BTreeMap<i32, u64>,
    disk_wait: Duration,
    sampled: Instant,
}

impl WaitMeter {
    pub fn start() -> Self {
        let mut meter =
            Self { threads: BTreeMap::new(), disk_wait: Duration::ZERO, sampled: Instant::now() };
        meter.sample(&[], &Stalls::default());
        meter
    }

    /// Returns the waits since the last sample. `others` are processes that do not descend from this one. `stalls`
    /// shows what no thread counts: that the whole machine stood still.
    pub fn sample(&mut self, others: &[i32], stalls: &Stalls) -> MachineWait {
        let interval = std::mem::replace(&mut self.sampled, Instant::now()).elapsed();
        let (lost, longest) = self.sample_processor_waits(others);
        let previous_disk_wait =
            std::mem::replace(&mut self.disk_wait, disk_wait().unwrap_or_default());
        // A blocked thread is taken to wait for a disk if some task of the machine did so for a large
        // enough part of the interval.
        let waits_for_disk = self.disk_wait.saturating_sub(previous_disk_wait)
            >= interval / DISK_PARTS
            && self.threads.keys().any(|id| is_blocked(*id));
        // Some kernels count no waits. If the harness was starved on such a kernel, the whole interval counts as lost.
        let is_unmeasured = self.threads.values().all(|total| *total == 0) && stalls.starved;
        let lost =
            if waits_for_disk || is_unmeasured { interval } else { Duration::from_nanos(lost) };
        let stolen = interval.mul_f64(stalls.cpu_steal.unwrap_or(0.0));
        MachineWait {
            lost: (lost + stolen).max(stalls.longest()),
            longest: Duration::from_nanos(longest),
        }
    }

    /// Returns the longest wait of a process and that of a single thread since the last sample, in nanoseconds.
    fn sample_processor_waits(&mut self, others: &[i32]) -> (u64, u64) {
        let own = std::process::id().cast_signed();
        let before = std::mem::take(&mut self.threads);
        let mut lost = 0;
        let mut longest = 0;
        for pid in mechanisms::clock::process_tree(own).iter().chain(others) {
            let totals = thread_waits(*pid);
            let mut process_wait = 0;
            for (id, total) in &totals {
                let wait = total.saturating_sub(*before.get(id).unwrap_or(&0));
                longest = u64::max(longest, wait);
                process_wait += wait;
            }
            // In a test, this process also has threads that are no part of the run, so their waits are not added up.
            // It comes first in the tree, so `longest` is then the longest wait of its own threads.
            lost = lost.max(if *pid == own { longest } else { process_wait });
            self.threads.extend(totals);
        }
        (lost, longest)
    }
}

/// Returns the threads of a process, each with the nanoseconds that it has waited for a processor.
fn thread_waits(pid: i32) -> Vec<(i32, u64)> {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let read = |thread: fs::DirEntry| {
        let text = read_to_string(thread.path().join("schedstat")).ok()?;
        let id = thread.file_name().to_str()?.parse().ok()?;
        // The wait is the second field.
        let wait_nanos = text.split(' ').nth(1)?.parse().ok()?;
        Some((id, wait_nanos))
    };
    threads.filter_map(read).collect()
}

/// Returns for how long some task of the machine has waited for a disk since the boot.
fn disk_wait() -> Option<Duration> {
    let text = read_to_string("/proc/pressure/io").ok()?;
    let (_, micros) = text.lines().next()?.rsplit_once("total=")?;
    micros.parse().ok().map(Duration::from_micros)
}

/// Returns whether a thread is in an uninterruptible sleep, as during disk I/O.
fn is_blocked(thread: i32) -> bool {
    ProcessStat::read(thread).is_some_and(|stat| stat.state == 'D')
}

#[cfg(test)]
mod tests {
    use super::*;
    use nix::sched::{CpuSet, sched_getcpu, sched_setaffinity};
    use nix::unistd::Pid;
    use std::process::Command;

    #[test]
    fn a_process_that_shares_its_processor_loses_time() {
        const WAIT: Duration = Duration::from_millis(100);
        let mut meter = WaitMeter::start();
        let mut one_processor = CpuSet::new();
        one_processor.set(sched_getcpu().unwrap()).unwrap();
        let spin = "ulimit -t 5; while :; do :; done";
        let children = [(); 2].map(|()| Command::new("sh").args(["-c", spin]).spawn().unwrap());
        let pids = children.each_ref().map(|child| child.id().cast_signed());
        for pid in pids {
            sched_setaffinity(Pid::from_raw(pid), &one_processor).unwrap();
        }
        let end = Instant::now() + Duration::from_secs(60);
        while Duration::from_nanos(thread_waits(pids[0])[0].1) < WAIT && Instant::now() < end {
            std::thread::sleep(WAIT / 10);
        }
        let seen = meter.sample(&[], &Stalls::default());
        for mut child in children {
            child.kill().and_then(|()| child.wait()).unwrap();
        }
        assert!(seen.lost >= WAIT && seen.longest >= WAIT, "{seen:?}");
    }
}
