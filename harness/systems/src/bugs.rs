//! The bugs that a system can be started with on purpose.

/// A seeded bug: a deliberate mistake that the harness should find.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SeededBug {
    /// The bug's name on the command line.
    pub name: &'static str,
    /// What the bug changes, in one sentence.
    pub about: &'static str,
    /// The maximum clock drift that the nodes must assume, in parts per million. Set only for bugs
    /// that need lease reads.
    pub lease_drift_ppm: Option<u32>,
    /// The workloads that can reveal the bug, the most effective first. Empty if the bug needs no special
    /// workload.
    pub workloads: &'static [&'static str],
}

/// How often the code of a seeded bug ran on one node, and how often it had an effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BugCount {
    /// The index of the node's file among those that were read.
    pub file: usize,
    /// The bug's name.
    pub bug: &'static str,
    /// How often the code of the bug ran.
    pub reached: u64,
    /// How often the bug changed the behaviour of the node.
    pub triggered: u64,
}
