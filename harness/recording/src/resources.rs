//! Samples the memory and the descriptors of the nodes that descend from this process.
//!
//! Only the kernel's counters are read, so a disk that hangs cannot block a sample.

use history::NodeId;
use mechanisms::clock::process_tree;
use records::growth::{Growth, Resource};
use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

const INTERVAL: Duration = Duration::from_secs(2);

/// The samples of a node between a start and the next exit.
struct Series {
    first: Instant,
    length: Duration,
    memory_mib: Vec<u64>,
    descriptors: Vec<u64>,
}

#[derive(Default)]
pub struct ResourceMeter {
    series: BTreeMap<(NodeId, i32), Series>,
    sampled: Option<Instant>,
}

impl ResourceMeter {
    /// Samples the processes that `running` returns, together with their descendants, unless the last sample is recent.
    pub fn sample(&mut self, running: impl FnOnce() -> Vec<(NodeId, i32)>) {
        let now = Instant::now();
        // The first call only starts the interval.
        let last_sample = *self.sampled.get_or_insert(now);
        if now < last_sample + INTERVAL {
            return;
        }
        self.sampled = Some(now);
        let descendants = process_tree(std::process::id().cast_signed());
        for (node, pid) in running().into_iter().filter(|(_, pid)| descendants.contains(pid)) {
            let processes = process_tree(pid);
            let series = self.series.entry((node, pid)).or_insert_with(|| Series {
                first: now,
                length: Duration::ZERO,
                memory_mib: Vec::new(),
                descriptors: Vec::new(),
            });
            let total_kib: u64 = processes.iter().copied().filter_map(memory_kib).sum();
            series.length = now - series.first;
            series.memory_mib.push(total_kib / 1024);
            series.descriptors.push(processes.into_iter().map(descriptors).sum());
        }
    }

    /// Returns the largest steady growth of each resource.
    pub fn growth(&self) -> Vec<Growth> {
        let largest = |resource| {
            let all = self.series.iter().filter_map(|((node, _), series)| {
                let samples = match resource {
                    Resource::MemoryMib => &series.memory_mib,
                    Resource::Descriptors => &series.descriptors,
                };
                Growth::find(*node, resource, samples, series.length)
            });
            all.max_by_key(|growth| growth.to - growth.from)
        };
        [Resource::Descriptors, Resource::MemoryMib].into_iter().filter_map(largest).collect()
    }
}

/// Returns the resident memory of a process, without mapped files.
fn memory_kib(pid: i32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let (_, rest) = status.split_once("RssAnon:")?;
    rest.split_whitespace().next()?.parse().ok()
}

fn descriptors(pid: i32) -> u64 {
    let entries = fs::read_dir(format!("/proc/{pid}/fd"));
    entries.map_or(0, |entries| entries.map_while(Result::ok).count() as u64)
}
