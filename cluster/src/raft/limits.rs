//! The limits of a node on messages, memory and the drift of its clock.

/// Limits on messages and memory. `append_entries`, `appends_in_flight` and `apply_entries` are
/// treated as at least 1. A single entry that is larger than a byte limit is still sent, on its
/// own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Limits {
    /// The maximum number of entries in one append.
    pub append_entries: usize,
    /// The maximum number of bytes of commands in one append.
    pub append_bytes: usize,
    /// The maximum number of unanswered appends to one follower. When it is reached, entries
    /// accumulate, so a slow follower gets a few large appends instead of many small ones.
    pub appends_in_flight: usize,
    /// The maximum size of a leader's uncommitted commands, in bytes.
    pub uncommitted_bytes: usize,
    /// The maximum number of entries passed to the state machine at once, so that applying a long
    /// log does not block the node.
    pub apply_entries: usize,
    /// The maximum number of entries kept in the log after a snapshot covers them. These entries
    /// let a follower that is slightly behind catch up without a snapshot. May be 0.
    pub tail_entries: u64,
    /// The maximum total size, in bytes, of the commands kept in the log after a snapshot covers
    /// them.
    pub tail_bytes: usize,
    /// The maximum number of reads awaiting confirmation.
    pub reads_waiting: usize,
    /// How many entries a learner may lag behind and still be promoted to voter.
    pub catch_up_entries: u64,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            append_entries: 1024,
            append_bytes: 1 << 20,
            appends_in_flight: 4,
            uncommitted_bytes: 64 << 20,
            apply_entries: 1024,
            tail_entries: 4096,
            tail_bytes: 16 << 20,
            reads_waiting: 4096,
            catch_up_entries: 256,
        }
    }
}

/// The clock assumptions that lease reads depend on. They must hold on every node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Lease {
    /// The shortest election timeout, in microseconds.
    pub election_us: u64,
    /// The maximum clock drift, in parts per million.
    pub drift_ppm: u64,
}
