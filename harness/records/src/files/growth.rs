//! `growth.json`: the nodes whose memory or descriptors only grew. Other runs have no such file.
//!
//! A healthy server grows too, as its data and its caches fill. So growth counts only if it is large, and as steady at the
//! end of a process as at its beginning.

use crate::record::read_json;
use crate::{ResultsError, RunFolder, write_json};
use history::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::time::Duration;

const FORMAT: u32 = 1;
const NAME: &str = "growth.json";
/// A younger process may be warming up.
const LEAST_TIME: Duration = Duration::from_secs(30);
/// Into how many parts the samples are divided. The lowest of each part counts, which ignores bursts and garbage.
const PARTS: usize = 6;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Resource {
    MemoryMib,
    Descriptors,
}

/// How much of a resource a node used after one of its starts, at first and at last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    pub node: NodeId,
    pub resource: Resource,
    pub from: u64,
    pub to: u64,
    pub seconds: u64,
}

impl Growth {
    /// Returns the growth in samples that are spread over `time`, if it looks like a leak.
    pub fn find(node: NodeId, resource: Resource, samples: &[u64], time: Duration) -> Option<Self> {
        // The lowest sample of each part of the run ignores short peaks.
        let border = |part: usize| samples.len() * part / PARTS;
        let lowest = |part| samples[border(part)..border(part + 1)].iter().min().copied();
        let floors: Vec<u64> = (0..PARTS).map(lowest).collect::<Option<_>>()?;
        let from = floors[0];
        let to = floors[PARTS - 1];
        let increase = to.checked_sub(from)?;
        let least_increase = match resource {
            Resource::MemoryMib => 512,
            Resource::Descriptors => 100,
        };
        let mean_step = increase / PARTS as u64;
        let least_step = mean_step / 3;
        let is_steady = floors.windows(2).all(|pair| pair[1] > pair[0] + least_step);
        let has_doubled = increase >= from;
        let is_leak = is_steady && time >= LEAST_TIME && has_doubled && increase >= least_increase;
        is_leak.then_some(Self { node, resource, from, to, seconds: time.as_secs() })
    }
}

impl fmt::Display for Growth {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { node, resource, from, to, seconds } = self;
        let unit = match resource {
            Resource::MemoryMib => "MiB of memory",
            Resource::Descriptors => "open descriptors",
        };
        write!(formatter, "{node} grew steadily from {from} to {to} {unit} within {seconds} s")
    }
}

#[derive(Serialize, Deserialize)]
struct GrowthFile {
    growth: u32,
    nodes: Vec<Growth>,
}

pub fn write(folder: &RunFolder, nodes: Vec<Growth>) -> Result<(), ResultsError> {
    if nodes.is_empty() {
        return Ok(());
    }
    write_json(&folder.root().join(NAME), &GrowthFile { growth: FORMAT, nodes })
}

/// An unreadable file counts as empty, because no verdict depends on it.
pub fn read(folder: &RunFolder) -> Vec<Growth> {
    let file = read_json::<GrowthFile>(&folder.root().join(NAME), "growth", FORMAT);
    file.present().map(|file| file.nodes).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_large_and_steady_growth_counts() {
        let grows = |seconds, sample: fn(u64) -> u64| {
            let samples = Vec::from_iter((0..seconds).map(sample));
            let time = Duration::from_secs(seconds);
            Growth::find(NodeId(1), Resource::Descriptors, &samples, time).is_some()
        };
        assert!(
            grows(60, |second| second * 10 + second % 2 * 900),
            "a steady rise counts in spite of spikes"
        );
        assert!(!grows(0, |_| 0) && !grows(20, |second| second * 10), "too young");
        assert!(!grows(60, |second| second), "too little");
        assert!(!grows(60, |second| 9_000 + second * 10), "too little for its size");
        assert!(!grows(60, |second| second.min(30) * 50 + second), "a pool has filled");
    }
}
