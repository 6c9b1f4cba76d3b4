//! Finds the nodes that the kernel may have killed for lack of memory.
//!
//! The kernel counts these kills for the whole machine, and does not say whom they hit. It kills the largest process,
//! whose parent may then exit with any status, or go on. So a node counts as hit if, just after the counter has risen,
//! it exits without an explanation or one of its processes is killed.

use deploy::{Deployment, KillWatch};
use history::{Nanos, NodeId};
use records::ExitCause;
use records::limits::{Limit, LimitNote};
use records::values::exit::Failure;
use std::ops::RangeInclusive;
use std::time::Duration;

/// How long after a kill a node may end because of it. A large process takes a while to end, and its parent to react.
const REACTION_TIME: Duration = Duration::from_secs(3);

/// Follows the counter of the kernel and the processes of the nodes.
pub(super) struct MemoryWatch {
    counter: KillCounter,
    processes: KillWatch,
    /// How many exits of nodes were looked at.
    seen_exits: usize,
}

impl MemoryWatch {
    /// Returns `None` if the counter is missing, or is not that of the nodes' machine.
    pub(super) fn start(deployment: &Deployment) -> Option<Self> {
        let clock = deployment.clock();
        if clock.is_simulated() || !deployment.hosts().is_empty() {
            return None;
        }
        let counter = KillCounter::new(clock.elapsed(), kill_count()?);
        Some(Self { counter, processes: KillWatch::default(), seen_exits: 0 })
    }

    pub(super) fn add_processes(&mut self, deployment: &Deployment) {
        self.processes.add_processes(deployment);
    }

    /// Returns a note for each node that was hit since the last call.
    pub(super) fn poll(&mut self, deployment: &Deployment) -> Vec<LimitNote> {
        // The counter rises before the process dies, so it is read after the deaths.
        let killed = self.processes.take_killed(deployment);
        let exits = deployment.exits().split_off(self.seen_exits);
        self.seen_exits += exits.len();
        let now = deployment.clock().elapsed();
        if let Some(count) = kill_count() {
            self.counter.update(now, count);
        }

        let mut deaths = Vec::from_iter(killed.into_iter().map(|node| (node, now)));
        for exit in exits.iter().filter(|exit| exit.cause == ExitCause::Unexplained) {
            deaths.push((exit.node, Duration::from_nanos(exit.at.0)));
        }
        deaths.retain(|(_, time)| self.counter.has_just_risen(*time));
        deaths.into_iter().map(|(node, time)| note(node, time)).collect()
    }
}

fn note(node: NodeId, time: Duration) -> LimitNote {
    LimitNote {
        time: Nanos(time.as_nanos() as u64),
        node: Some(node),
        limit: Limit::OutOfMemory,
        detail: format!("the kernel has killed a process for lack of memory, probably {node}"),
    }
}

/// When the counter of the kernel has risen.
struct KillCounter {
    count: u64,
    read_at: Duration,
    /// Each rise happened between two reads.
    rises: Vec<RangeInclusive<Duration>>,
}

impl KillCounter {
    fn new(now: Duration, count: u64) -> Self {
        Self { count, read_at: now, rises: Vec::new() }
    }

    fn update(&mut self, now: Duration, count: u64) {
        if count > self.count {
            self.rises.push(self.read_at..=now);
        }
        self.count = count;
        self.read_at = now;
    }

    fn has_just_risen(&self, time: Duration) -> bool {
        self.rises.iter().any(|rise| *rise.start() <= time && time <= *rise.end() + REACTION_TIME)
    }
}

/// Returns how many processes the kernel has killed for lack of memory since it started.
pub(crate) fn kill_count() -> Option<u64> {
    let counters = std::fs::read_to_string("/proc/vmstat").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("oom_kill ")?.parse().ok())
}

/// Names the lack of memory in the failure of a run, if the counter has risen above `count_at_start`.
pub(crate) fn note_kills(count_at_start: Option<u64>, failure: Failure) -> Failure {
    if kill_count() <= count_at_start {
        return failure;
    }
    failure.hint(
        "the kernel has killed a process for lack of memory during the run; give the machine more memory, or use fewer `--nodes` or `--jobs`",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rise_explains_only_the_deaths_just_after_it() {
        let at = Duration::from_secs;
        // Seven kills came before the run. Another comes between 10 s and 12 s.
        let mut counter = KillCounter::new(at(0), 7);
        for (second, count) in [(10, 7), (12, 8), (30, 8)] {
            counter.update(at(second), count);
        }

        for (second, expected, why) in [
            (1, false, "earlier kills do not count"),
            (9, false, "the node had ended before the kill"),
            (11, true, "the kill may have come before the read that saw it"),
            (14, true, "a wrapper takes a while"),
            (20, false, "the kill was long ago"),
        ] {
            assert_eq!(counter.has_just_risen(at(second)), expected, "{why}");
        }
    }
}
